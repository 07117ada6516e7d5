//! Keeps a node from receiving in plain text what a storage encrypts on other nodes. Only the administrator has the key, so
//! the remedy is a command that asks for it.

use std::collections::BTreeSet;

use anyhow::anyhow;
use formats::storages::Storages;
use host::Node;
use tools::{zfs, zfs_encryption, zpool};

use crate::import::UnsafeToJoin;
use crate::pool::{Action, Request};

/// Returns the reasons not to give the node the storage on `dataset`, or the other storages on the pool that include it already.
pub(crate) fn objections(
    node: &Node,
    pool: &Request<'_>,
    action: &Action,
    storages: &Storages,
    dataset: &str,
) -> anyhow::Result<Vec<String>> {
    let others = storages.used_by(pool.own_name).filter_map(|storage| storage.zfs_pool());
    let mut objections = Vec::new();
    for dataset in
        others.filter(|other| exists(pool, action, other)).chain([dataset]).collect::<BTreeSet<_>>()
    {
        match zfs_encryption::encrypted_on(node, storages, dataset, &[pool.own_name]) {
            Ok(None) => {}
            Ok(Some(member)) => objections.extend(problem(node, pool, action, dataset, &member)?),
            Err(error) => objections.push(format!("{error:#}: fix this, and run this again")),
        }
    }
    Ok(objections)
}

/// Fails if a reinstalled node has a new, plain dataset in place of one that `member` encrypts, because the replication jobs
/// resume with the join. If the dataset has volumes, it was plain before, and this returns a warning.
pub(crate) fn before_join(
    node: &Node,
    pool: &Request<'_>,
    action: &Action,
    dataset: &str,
    member: &str,
) -> anyhow::Result<Option<String>> {
    if !exists(pool, action, dataset) {
        return Ok(None);
    }
    let is_empty = !action.datasets().iter().any(|other| other.name.starts_with(&format!("{dataset}/")));
    match problem(node, pool, action, dataset, member)? {
        Some(problem) if is_empty && matches!(action, Action::Adopt { .. }) => {
            Err(anyhow!(problem).context(UnsafeToJoin("replication would resume with the join")))
        }
        problem => Ok(problem),
    }
}

fn exists(pool: &Request<'_>, action: &Action, dataset: &str) -> bool {
    dataset == pool.name || action.datasets().iter().any(|existing| existing.name == dataset)
}

/// Describes the problem and its remedy, unless the dataset is encrypted on this node, or will inherit that.
fn problem(
    node: &Node,
    pool: &Request<'_>,
    action: &Action,
    dataset: &str,
    member: &str,
) -> anyhow::Result<Option<String>> {
    let mut ancestors = std::iter::successors(Some(dataset), |name| Some(name.rsplit_once('/')?.0));
    let nearest = ancestors.find(|name| exists(pool, action, name)).unwrap_or(zpool::pool_of(dataset));
    let is_encrypted = match action {
        Action::Import(import) => import.encrypted.contains(nearest),
        Action::Adopt { .. } => {
            let properties = zfs::properties_if_present(node, pool.own_name, nearest)?.unwrap_or_default();
            if properties.is_locked && nearest != dataset {
                return Ok(Some(format!(
                    "{dataset} cannot be created, because {nearest} is locked: run \"zfs load-key -r {} && zfs mount -a\"",
                    pool.name
                )));
            }
            properties.is_encrypted
        }
        Action::Skip | Action::Create { .. } => false,
    };
    Ok((!is_encrypted).then(|| {
        format!(
            "{dataset} is encrypted on {member}, but this node would store the replicas in plain text: {}",
            remedy(pool, action, dataset, nearest)
        )
    }))
}

/// `nearest` is the dataset itself if it exists, and otherwise its nearest ancestor that does.
fn remedy(pool: &Request<'_>, action: &Action, dataset: &str, nearest: &str) -> String {
    let (name, ashift) = (pool.name, pool.ashift);
    let mut commands = Vec::new();
    match action {
        Action::Create { level, disks } => {
            let layout = crate::layout::groups(level, disks);
            commands.push(if dataset == name {
                format!("\"zpool create -o ashift={ashift} -O encryption=on -O keyformat=passphrase {name} {layout}\"")
            } else {
                format!("\"zpool create -o ashift={ashift} {name} {layout}\"")
            });
        }
        _ if dataset == name => {
            return "an existing pool cannot be encrypted, so create it anew with encryption, or leave the node out of the storage"
                .to_owned();
        }
        Action::Import(import) => commands.extend(import.staging_command()),
        Action::Skip | Action::Adopt { .. } => {}
    }
    if let Some((parent, _)) = dataset.rsplit_once('/') {
        if nearest == dataset {
            commands.push(format!("\"zfs rename {dataset} {dataset}-plain\""));
        } else if nearest != parent {
            commands.push(format!("\"zfs create -p {parent}\""));
        }
        commands.push(format!("\"zfs create -o encryption=on -o keyformat=passphrase {dataset}\""));
    }
    let prefix = format!("{dataset}/");
    let has_volumes = action.datasets().iter().any(|other| other.name.starts_with(&prefix));
    let first = if has_volumes { "move the node's guests away, " } else { "" };
    format!("{first}run {} on it, and run this again", commands.join(", then "))
}
