//! Keeps a node from receiving in plain text what a storage encrypts on other nodes. Only the administrator has the key, so
//! the remedy is a command that asks for it.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::anyhow;
use formats::storages::Storages;
use host::Node;
use tools::{zfs, zfs_encryption, zpool};

use crate::import::UnsafeToJoin;
use crate::pool::Action;
use crate::request::Request;

/// Returns the reasons not to give the node the storage on `dataset`, or the other storages on the pool that include it already.
pub(crate) fn objections(
    node: &Node,
    pool: &Request<'_>,
    action: &Action,
    storages: &Storages,
    dataset: &str,
) -> anyhow::Result<Vec<String>> {
    let others = storages.used_by(pool.own_name).filter_map(|storage| storage.zfs_pool());
    let mut encrypted = BTreeMap::new();
    let mut failure = None;
    for dataset in
        others.filter(|other| exists(pool, action, other)).chain([dataset]).collect::<BTreeSet<_>>()
    {
        match zfs_encryption::encrypted_on(node, storages, dataset, &[pool.own_name]) {
            Ok(member) => encrypted.extend(member.map(|member| (dataset.to_owned(), member))),
            // The cause is a member that cannot be asked, whatever the dataset.
            Err(error) => _ = failure.get_or_insert(format!("{error:#}: fix this, and run this again")),
        }
    }
    Ok(problems(node, pool, action, &encrypted)?.into_values().chain(failure).collect())
}

/// Fails if a reinstalled node has a new, plain dataset in place of one that another member encrypts, because the replication
/// jobs resume with the join. If the datasets have volumes, they were plain before, and this returns warnings.
pub(crate) fn before_join(
    node: &Node,
    pool: &Request<'_>,
    action: &Action,
    mut encrypted: BTreeMap<String, String>,
) -> anyhow::Result<Vec<String>> {
    encrypted.retain(|dataset, _| exists(pool, action, dataset));
    let problems = problems(node, pool, action, &encrypted)?;
    let is_new = |dataset: &String| {
        !has_children(action, dataset)
            && problems.keys().any(|other| other == dataset || is_below(dataset, other))
    };
    let is_unsafe = matches!(action, Action::Adopt { .. }) && encrypted.keys().any(is_new);
    let problems: Vec<String> = problems.into_values().collect();
    if is_unsafe {
        return Err(
            anyhow!(problems.join("\n")).context(UnsafeToJoin("replication would resume with the join"))
        );
    }
    Ok(problems)
}

/// Describes the problems of the datasets that another member encrypts, so that each command appears once. The remedy
/// for a dataset also covers those below it.
fn problems(
    node: &Node,
    pool: &Request<'_>,
    action: &Action,
    encrypted: &BTreeMap<String, String>,
) -> anyhow::Result<BTreeMap<String, String>> {
    let mut problems = BTreeMap::<String, String>::new();
    for (dataset, member) in encrypted {
        if !problems.keys().any(|other| is_below(dataset, other)) {
            let problem = problem(node, pool, action, dataset, member, problems.is_empty())?;
            problems.extend(problem.map(|problem| (dataset.clone(), problem)));
        }
    }
    Ok(problems)
}

fn is_below(dataset: &str, ancestor: &str) -> bool {
    dataset.strip_prefix(ancestor).is_some_and(|rest| rest.starts_with('/'))
}

fn has_children(action: &Action, dataset: &str) -> bool {
    action.datasets().iter().any(|other| is_below(&other.name, dataset))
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
    is_first: bool,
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
            remedy(pool, action, dataset, nearest, is_first)
        )
    }))
}

/// `nearest` is the dataset itself if it exists, and otherwise its nearest ancestor that does. Only the first remedy imports
/// the pool.
fn remedy(pool: &Request<'_>, action: &Action, dataset: &str, nearest: &str, is_first: bool) -> String {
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
        Action::Import(import) => commands.extend(import.staging_command().filter(|_| is_first)),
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
    let first = if has_children(action, dataset) { "move the node's guests away, " } else { "" };
    format!("{first}run {} on it, and run this again", commands.join(", then "))
}
