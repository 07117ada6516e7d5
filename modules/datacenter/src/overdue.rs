//! Finds the guests of a node for which a scheduled backup is overdue. Proxmox VE's own list of guests without a backup
//! only considers whether a job covers the guest, even if that job fails every night.

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use formats::check::Check;
use formats::dates;
use formats::facts::NodeFacts;
use formats::finding::Finding;
use formats::jobs::{BackupJob, Selection};
use formats::user_config::{self, UserConfig};
use host::Node;
use observe::storage_list;
use tools::{calendar, tasks};

use super::backup::{self, Backup};

/// The grace period, in seconds, for a due job to start. The scheduler polls once a minute.
const START_GRACE_SECS: u64 = 120;

/// The description of the check that [`check_guests`] performs.
pub const CHECK: Check = Check::warning(
    "backups-recent",
    "Each guest in an enabled job of C(jobs.cfg) has a backup on the job's storage from the last scheduled run, or \
     from the previous run while a backup is in progress on its node. No job is restricted to the wrong node. Runs \
     only with the option C(check_backups), which C(sddc.pve.check) sets.",
    "Read the backup job's task log on the guest's node, and run the job again. If the job is restricted to the wrong \
     node, select all nodes in the job.",
    (),
);

/// Checks the backups of the guests on this node. Returns `None` if no backup job concerns any of them.
pub fn check_guests(node: &Node, facts: &NodeFacts) -> Option<anyhow::Result<Finding>> {
    let (jobs, other_jobs): (Vec<_>, Vec<_>) = match jobs_with_guests(node, facts) {
        Ok(jobs) => {
            jobs.into_iter().partition(|(job, _)| job.node.as_deref().is_none_or(|name| name == facts.node))
        }
        Err(error) => return Some(Err(error)),
    };
    let covered: Vec<_> = jobs.iter().flat_map(|(_, guests)| guests).copied().collect();
    let misplaced =
        other_jobs.iter().filter_map(|(job, guests)| describe_misplaced(facts, job, guests, &covered));
    let mut problems: Vec<_> = misplaced.collect();
    if !problems.is_empty() {
        let hint = "edit the job under Datacenter > Backup, and select all nodes";
        return Some(Finding::failed_if_any(&problems, hint));
    }
    if jobs.is_empty() {
        return None;
    }
    for (job, guests) in jobs.iter().filter(|(job, _)| job.storage.is_some()) {
        let problem = describe_missed_backups(node, facts, job, guests);
        problems.extend(
            problem.unwrap_or_else(|error| {
                Some(format!("cannot list the backups of job {}: {error:#}", job.id))
            }),
        );
    }
    let hint = "the node's task history shows why a backup failed. To create one now, select Run now under Datacenter > \
         Backup";
    Some(Finding::failed_if_any(&problems, hint))
}

/// Describes a job that is restricted to another node, if it was meant for guests of this node that no other job
/// covers. Proxmox VE skips such guests without a message.
fn describe_misplaced(facts: &NodeFacts, job: &BackupJob, guests: &[u32], covered: &[u32]) -> Option<String> {
    let name = job.node.as_deref()?;
    let is_member = facts.cluster.as_ref().is_some_and(|cluster| cluster.node(name).is_some());
    let missed: Vec<_> = guests.iter().filter(|vmid| !covered.contains(vmid)).map(u32::to_string).collect();
    // A job for all guests or for a pool is often restricted to a member on purpose.
    (!missed.is_empty() && (!is_member || matches!(job.selection, Selection::Guests(_)))).then(|| {
        let note = if is_member { "" } else { ", which is not a member" };
        format!(
            "backup job {} runs only on {name}{note}, so it skips {} on {}",
            job.id,
            missed.join(", "),
            facts.node
        )
    })
}

/// Returns the enabled jobs that select guests on this node, each with those guests (PVE/VZDump.pm,
/// `get_included_guests`). A job may be restricted to another node.
fn jobs_with_guests(node: &Node, facts: &NodeFacts) -> anyhow::Result<Vec<(BackupJob, Vec<u32>)>> {
    let mut covering_jobs = Vec::new();
    for job in observe::backup_jobs(node)?.into_iter().filter(|job| job.is_enabled) {
        let mut pools = BTreeMap::new();
        if matches!(job.selection, Selection::Pool(_)) {
            pools = UserConfig::parse(&node.read(user_config::PATH)?.unwrap_or_default()).pools;
        }
        let is_covered = |vmid: &u32| match &job.selection {
            Selection::Pool(pool) => {
                pools.get(pool).is_some_and(|members| members.contains(&vmid.to_string()))
            }
            Selection::Guests(ids) => ids.contains(vmid),
            Selection::AllExcept(ids) => !ids.contains(vmid),
        };
        let guests: Vec<u32> = facts.guests.iter().map(|guest| guest.vmid).filter(is_covered).collect();
        if !guests.is_empty() {
            covering_jobs.push((job, guests));
        }
    }
    Ok(covering_jobs)
}

/// Describes the guests for which the job has missed a backup. Returns `None` if there are none.
fn describe_missed_backups(
    node: &Node,
    facts: &NodeFacts,
    job: &BackupJob,
    guests: &[u32],
) -> anyhow::Result<Option<String>> {
    let [storage, schedule] = [&job.storage, &job.schedule].map(|value| value.as_deref().unwrap_or_default());
    // Listing a storage that does not respond would take until the timeout.
    let is_active = facts.storages.as_ref().is_none_or(|active| active.contains_key(storage));
    anyhow::ensure!(is_active, "storage {storage} is not active on {}", facts.node);
    let mut backups = backup::list_backups(node, &facts.node, storage)?;
    let mut overdue_by_guest = overdue_guests(node, schedule, guests, &backups)?;
    // If the storage is not shared, the backups of a migrated guest remain on the node where it ran before.
    let storage_config = storage_list(node)?;
    for other_node in facts.pmxcfs.online.iter().filter(|name| **name != facts.node) {
        let has_local_storage = storage_config.is_shared(storage, other_node) == Some(false);
        if !overdue_by_guest.is_empty() && has_local_storage {
            backups.extend(backup::list_backups(node, other_node, storage)?);
            overdue_by_guest = overdue_guests(node, schedule, guests, &backups)?;
        }
    }
    let describe = |(vmid, last_backup): (&u32, &Option<u64>)| match last_backup {
        Some(last_backup) => format!("{vmid} (last backup {})", dates::format_utc(*last_backup)),
        None => format!("{vmid} (no backup yet)"),
    };
    let descriptions: Vec<String> = overdue_by_guest.iter().map(describe).collect();
    Ok((!descriptions.is_empty()).then(|| {
        format!(
            "guests without a recent backup on {storage} (job {}, at {schedule}): {}",
            job.id,
            descriptions.join(", ")
        )
    }))
}

/// Returns the guests whose backup is overdue, each with the time of its newest backup, if any.
fn overdue_guests(
    node: &Node,
    schedule: &str,
    guests: &[u32],
    backups: &[Backup],
) -> anyhow::Result<BTreeMap<u32, Option<u64>>> {
    let newest = |vmid: u32| {
        backups.iter().filter(|backup| backup.vmid == Some(vmid)).filter_map(|backup| backup.ctime).max()
    };
    let mut last_backups: BTreeMap<u32, Option<u64>> =
        guests.iter().map(|vmid| (*vmid, newest(*vmid))).collect();
    let now = node.now().duration_since(UNIX_EPOCH)?.as_secs();
    let is_backup_running = tasks::running(node)?.iter().any(tasks::Task::is_backup);
    let backup_times: Vec<u64> = last_backups.values().flatten().copied().collect();
    let due_times: BTreeMap<_, _> = backup_times
        .iter()
        .zip(calendar::nth_event_after(node, schedule, 1 + u8::from(is_backup_running), &backup_times)?)
        .collect();
    last_backups.retain(|_, last_backup| {
        last_backup.is_none_or(|last_backup| {
            due_times[&last_backup].is_some_and(|due_time| due_time + START_GRACE_SECS <= now)
        })
    });
    Ok(last_backups)
}
