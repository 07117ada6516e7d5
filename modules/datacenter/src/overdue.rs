//! Finds the guests of a node for which a scheduled backup is overdue. Proxmox VE's own list of guests without a backup
//! only considers whether a job covers the guest, even if that job fails every night.

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use formats::check::Check;
use formats::facts::NodeFacts;
use formats::finding::Finding;
use formats::ha_config::Section;
use formats::user_config::UserConfig;
use formats::{dates, storages};
use host::Node;
use observe::storage_list;
use tools::{calendar, tasks};

use super::backup::{self, Backup};
use crate::access;

/// The grace period, in seconds, for a due job to start. The scheduler polls once a minute.
const START_GRACE_SECS: u64 = 120;

/// The description of the check that [`check_guests`] performs.
pub const CHECK: Check = Check::warning(
    "backups-recent",
    "Each guest in an enabled backup job has a backup on the job's storage from the last scheduled run, or \
     from the previous run while a backup is in progress on its node. Runs only with the option C(backups), \
     which C(sddc.pve.check) sets.",
    "Read the backup job's task log on the guest's node, and run the job again.",
    (),
);

/// Checks the backups of the guests on this node. Returns `None` if no backup job covers any of them.
pub fn check_guests(node: &Node, facts: &NodeFacts) -> Option<anyhow::Result<Finding>> {
    let jobs = match jobs_with_guests(node, facts) {
        Ok(jobs) if jobs.is_empty() => return None,
        Ok(jobs) => jobs,
        Err(error) => return Some(Err(error)),
    };
    let mut problems = Vec::new();
    for (job, guests) in &jobs {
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

/// Returns the enabled jobs that cover guests on this node, each with those guests (PVE/VZDump.pm,
/// `get_included_guests`).
fn jobs_with_guests(node: &Node, facts: &NodeFacts) -> anyhow::Result<Vec<(Section, Vec<u32>)>> {
    let mut covering_jobs = Vec::new();
    for job in backup::jobs(node)? {
        let runs_on_this_node = job.value("node").is_none_or(|name| name == facts.node);
        if job.value("enabled") == Some("0") || !runs_on_this_node || job.value("storage").is_none() {
            continue;
        }
        let pool = match job.value("pool") {
            Some(pool) => {
                let users = node.read_bytes(access::USERS_FILE)?.unwrap_or_default();
                Some(
                    UserConfig::parse(&String::from_utf8_lossy(&users))
                        .pools
                        .remove(pool)
                        .unwrap_or_default(),
                )
            }
            None => None,
        };
        let is_covered = |vmid: &u32| {
            let vmid = vmid.to_string();
            match &pool {
                Some(pool) => pool.contains(&vmid),
                None if job.value("vmid").is_some() => job.list("vmid").contains(&&*vmid),
                None => job.value("all") == Some("1") && !job.list("exclude").contains(&&*vmid),
            }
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
    job: &Section,
    guests: &[u32],
) -> anyhow::Result<Option<String>> {
    let [storage, schedule] = ["storage", "schedule"].map(|key| job.value(key).unwrap_or_default());
    // Listing a storage that does not respond would take until the timeout.
    let is_active = facts.storages.as_ref().is_none_or(|active| active.contains_key(storage));
    anyhow::ensure!(is_active, "storage {storage} is not active on {}", facts.node);
    let mut backups = backup::list_backups(node, &facts.node, storage)?;
    let mut overdue_by_guest = overdue_guests(node, schedule, guests, &backups)?;
    // If the storage is not shared, the backups of a migrated guest remain on the node where it ran before.
    let storage_config = storage_list(node)?;
    for other_node in facts.pmxcfs.online.iter().filter(|name| **name != facts.node) {
        let has_local_storage =
            storages::used_by(&storage_config, other_node).contains(&(storage.to_owned(), false));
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
