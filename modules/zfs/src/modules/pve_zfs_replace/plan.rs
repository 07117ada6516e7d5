//! Decides what a call is about: a new replacement, one that was started earlier, or the choice of a disk. Changes nothing.

use std::time::Duration;

use anyhow::ensure;
use formats::disk::Disk;
use host::Node;
use tools::disks;
use tools::zpool::{Device, Pool};

use super::spec::Args;
use crate::pool::CEPH_VOLUME;
use crate::replacement::old_disk::{self, OldDisk};
use crate::replacement::{Replacement, Stage};

/// What the call is to do.
pub(super) enum Plan {
    Start(Replacement),
    Continue(Replacement),
    /// The new disk is in a pool and the old one in none, but no journal remembers the replacement.
    Nothing(String),
    /// No new disk is named.
    Choose {
        /// The description of the old disk.
        old: String,
        /// The node's disks. Those that cannot be used have a problem.
        disks: Vec<Disk>,
    },
}

/// `listed` has the disks that the inventory lists for the node.
pub(super) fn plan(
    node: &Node,
    own_name: &str,
    args: &Args,
    listed: &[String],
    notes: &mut Vec<String>,
) -> anyhow::Result<Plan> {
    let pools = old_disk::pools(node)?;
    let named = old_disk::named(&pools, &args.disk);
    if let Some(started) = Replacement::started_for(node, &args.disk)?
        && is_meant(node, args, &started, &pools)
    {
        return Ok(Plan::Continue(started));
    }
    if let Some(name) = args.new_disk.as_ref().filter(|_| named.is_empty())
        && let Some(pool) =
            pools.iter().find(|pool| pool.disks().any(|disk| disk.is_online() && is_on(node, disk, name)))
    {
        return Ok(Plan::Nothing(format!(
            "{name} is in pool {}, and {} is in no pool",
            pool.name, args.disk
        )));
    }
    let old = OldDisk::find(node, &pools, &args.disk)?;
    let mut all_disks = disks::list(node, own_name, Duration::from_secs(args.timeout))?;
    let listed = if args.inventory_pool.as_ref() == Some(&old.pool.name) { listed } else { &[] };
    let Some(name) = args.new_disk.as_deref().or_else(|| only_new_disk(node, old.pool, listed, &all_disks))
    else {
        for disk in all_disks.iter_mut().filter(|disk| disk.problem.is_none()) {
            disk.problem = old.misfit(node, disk);
        }
        return Ok(Plan::Choose { old: old.describe(node), disks: all_disks });
    };
    let disk = disks::find(&all_disks, name)?;
    let is_old_disk = old.disk.is_working() && is_on(node, old.disk, name);
    ensure!(!is_old_disk, "{name} is the old disk, which is still in the pool: choose another disk");
    ensure!(disk.osds.is_empty(), "{name} holds an OSD: choose another disk");
    disks::ensure_empty(disk, name, node.exists(CEPH_VOLUME))?;
    old.plan(node, disk, name, notes).map(Plan::Start)
}

/// Returns whether the call is about a replacement that was started earlier for a disk of the same name.
fn is_meant(node: &Node, args: &Args, started: &Replacement, pools: &[Pool]) -> bool {
    let Some(pool) = pools.iter().find(|pool| pool.name == started.pool) else { return false };
    // The name may have passed to another disk, or to the new one, which can fail in turn.
    let is_other = |disk: &Device| {
        disk.id != started.old_id && !(disk.is_working() && is_on(node, disk, &started.new.path))
    };
    let has_old_disk = pool.disks().any(|disk| disk.id == started.old_id);
    if !has_old_disk && old_disk::named(pools, &args.disk).iter().any(|(_, disk)| is_other(disk)) {
        return false;
    }
    match &args.new_disk {
        Some(name) => started.new.has_name(node, name),
        // If the disk of an attempt has been withdrawn, the user gets to choose another.
        None => {
            !matches!(started.stage(node, pool), Ok(Stage::NotStarted { .. }))
                || started.ensure_ready(node, pool, true).is_ok()
        }
    }
}

/// Returns the disk that the user has put into the inventory in place of the old one, if there is exactly one such disk.
fn only_new_disk<'l>(node: &Node, pool: &Pool, listed: &'l [String], all_disks: &[Disk]) -> Option<&'l str> {
    let is_member = |name: &str| pool.disks().any(|disk| disk.is_working() && is_on(node, disk, name));
    let is_free = |name: &str| disks::find(all_disks, name).is_ok_and(|disk| disk.problem_kind.is_none());
    match listed.iter().filter(|name| !is_member(name) && is_free(name)).collect::<Vec<_>>()[..] {
        [name] => Some(name),
        _ => None,
    }
}

fn is_on(node: &Node, device: &Device, disk: &str) -> bool {
    let resolved = node.canonicalize(device.path()).zip(node.canonicalize(disk));
    resolved.is_some_and(|(device, disk)| disks::is_part_of(&device, &disk))
}
