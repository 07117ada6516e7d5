//! Tells the user how to continue with a replicated guest whose disks are outdated or lost. A command is printed only
//! if ZFS shows that it discards no data.

use formats::dates::format_utc;
use formats::replication::Job;
use host::Node;

use super::replicas::{Comparison, Verdict};
use crate::maintenance::StoppedGuest;

const MANUAL: &str = "See \"Replicated guests\" in the collection's docs/restore.md";

/// Returns the warnings about a guest whose copies were compared. `safe_jobs` are the jobs that may be enabled once the
/// guest is on the node with the newest copy. `can_fail_over` is whether `reinstate` can start the guest from a replica.
pub(super) fn after_comparison(
    guest: &StoppedGuest,
    own_name: &str,
    comparison: &Comparison,
    safe_jobs: &[String],
    can_fail_over: bool,
) -> Vec<String> {
    let name = guest.display_name();
    let held = format!("{name} on {own_name} stays stopped (onboot: 0) and its replication stays disabled");
    if comparison.has_lost_job {
        return vec![format!(
            "guest {} was replicated by a job that is not in the archive: another node may have a newer copy of its \
             disks",
            guest.vmid
        )];
    }
    match &comparison.verdict {
        Verdict::NoneNewer => comparison.jobs.iter().filter_map(|(job, reason)| {
            Some(format!(
                "replication job {} of {name} stays disabled, because it is unknown whether {} has a newer copy: {}. \
                 {MANUAL}",
                job.id,
                job.target,
                reason.as_ref()?
            ))
        }).collect::<Vec<_>>(),
        Verdict::NewestOn(target) if can_fail_over => {
            vec![format!("{held}: {target} has a newer copy of its disks. To use that copy, {}", fail_over(guest))]
        }
        Verdict::NewestOn(target) => {
            let enable: String = safe_jobs.iter().map(|id| format!(", then \"pvesr enable {id}\"")).collect();
            vec![format!(
                "{held}: {target} has a newer copy of its disks. To use that copy, {}{enable}{}",
                move_to(guest, own_name, target),
                unreplicated(comparison)
            )]
        }
        Verdict::Ambiguous(reason) => {
            let has_choice = can_fail_over && !comparison.replicas.is_empty();
            let choice = if has_choice { format!(". To choose a replica, {}", fail_over(guest)) } else { String::new() };
            vec![format!("{held}, because it is unknown which copy of its disks is the newest: {reason}{choice}. {MANUAL}")]
        }
    }
}

/// Returns the warnings about a job that must not run from `source` for these reasons.
pub(super) fn for_unsafe_job(
    guest: &StoppedGuest,
    job: &Job,
    source: &str,
    reasons: &[String],
) -> Vec<String> {
    let (id, name) = (&job.id, guest.display_name());
    let describe = |reason: &String| format!("replication job {id} of {name} stays disabled: {reason}");
    let mut lines: Vec<String> = reasons.iter().map(describe).collect();
    if let Some(last) = lines.last_mut() {
        last.push_str(&format!(
            ". When that is resolved, and the guest is on {source}, run \"pvesr enable {id}\""
        ));
    }
    lines
}

/// Returns what to add to the warning about a missing disk, which is nothing unless the guest has a replica.
pub(super) fn for_missing_disk(
    node: &Node,
    guest: &StoppedGuest,
    own_name: &str,
    comparison: &Comparison,
    is_managed: bool,
) -> String {
    let describe = |(name, time): (&String, &u64)| {
        format!("{name} has a replica from {} ({})", format_utc(*time), observe::replicas::age(node, *time))
    };
    let keep = "Do not restore the guest from a backup first, because Proxmox VE may then delete the replica";
    let newest = match &comparison.verdict {
        Verdict::NewestOn(target) => comparison.replicas.get_key_value(target),
        _ => None,
    };
    if let Some(replica @ (target, _)) = newest {
        // HA accepts a moved configuration only while the resource is stopped (PVE/HA/Manager.pm,
        // `next_state_stopped`).
        let action = if is_managed {
            format!(
                "skip the guest with pve_start_skip, {} and start the guest there",
                move_to(guest, own_name, target)
            )
        } else {
            fail_over(guest)
        };
        return format!(". {}. To use it, {action}{}. {keep}", describe(replica), unreplicated(comparison));
    }
    let reason = match &comparison.verdict {
        Verdict::Ambiguous(reason) => Some(reason),
        _ => comparison.jobs.iter().find_map(|(_, reason)| reason.as_ref()),
    };
    let Some(reason) = reason else { return String::new() };
    let replicas: String = comparison.replicas.iter().map(|replica| describe(replica) + ". ").collect();
    let choice = if is_managed || replicas.is_empty() {
        String::new()
    } else {
        format!(". If the disks on {own_name} are lost, {}", fail_over(guest))
    };
    format!(
        ". {replicas}It is unknown which copy of the guest's disks is the newest: {reason}{choice}. {keep}. {MANUAL}"
    )
}

/// The failover checks all that the guest needs, and explains what is wrong with each replica.
fn fail_over(guest: &StoppedGuest) -> String {
    format!("run sddc.pve.reinstate again with -e pve_failover_guests={}", guest.vmid)
}

fn move_to(guest: &StoppedGuest, own_name: &str, target: &str) -> String {
    let (directory, vmid) = (guest.kind.directory(), guest.vmid);
    format!(
        "run \"mv /etc/pve/nodes/{own_name}/{directory}/{vmid}.conf /etc/pve/nodes/{target}/{directory}/\""
    )
}

fn unreplicated(comparison: &Comparison) -> String {
    if comparison.unreplicated_disks.is_empty() {
        String::new()
    } else {
        format!(". Replication does not cover {}", comparison.unreplicated_disks.join(", "))
    }
}
