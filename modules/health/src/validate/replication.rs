//! Checks the replication jobs of this node's guests.

use std::collections::{BTreeMap, BTreeSet};

use formats::check::Check;
use formats::finding::Finding;
use host::Node;
use observe::replicas::{self, Replica};
use tools::guests::{self, Kind};
use tools::zfs::{self, Dataset};
use tools::zfs_transfers;

/// Warnings by job ID.
type Notes = BTreeMap<String, String>;

/// The ID, description and remedy of the replication check.
pub(super) const CHECK: Check = Check::error(
    "replication-fresh",
    "No enabled replication job is failing, has missed two runs, or still writes to a recovered guest. A first run, a \
     brief outage of the target, and a missing replica are only warnings. Runs only for alerts and with the option \
     C(check_backups), which C(sddc.pve.check) sets.",
    "Read the job's log in the guest's *Replication* panel, fix the cause, and click *Schedule now*.",
    (),
);

/// Runs the check. Returns `None` if no guest on this node has a replication job, and nothing is left of an earlier one.
pub(super) fn run(node: &Node, own_name: &str, asks_targets: bool) -> Option<anyhow::Result<Finding>> {
    if let Some(finding) = interrupted_runs(node, own_name).transpose() {
        return Some(finding);
    }
    let check = |mut local_jobs: Vec<Replica>| {
        let notes =
            if asks_targets { compare_with_targets(node, own_name, &mut local_jobs)? } else { Notes::new() };
        evaluate(node, &local_jobs, &notes)
    };
    match replicas::local(node, own_name) {
        Ok(local_jobs) if local_jobs.is_empty() => None,
        local_jobs => Some(local_jobs.and_then(check)),
    }
}

/// Reports the runs that this node was receiving when it took their guests over. Their jobs may be gone by now.
fn interrupted_runs(node: &Node, own_name: &str) -> anyhow::Result<Option<Finding>> {
    let guests: Vec<u32> = observe::guests(node, own_name)?.into_iter().collect();
    if guests.is_empty()
        || !observe::storage_list(node)?.used_by(own_name).any(|storage| storage.zfs_pool().is_some())
    {
        return Ok(None);
    }
    let threats = zfs_transfers::threats_to(node, own_name, &guests)?;
    let hint =
        "run that command unchanged, because with another order or signal Proxmox VE rolls the disk back";
    (!threats.is_empty()).then(|| Finding::failed(threats.join("; "), hint)).transpose()
}

/// Replaces the time of each job's last success with that of the snapshots on its target, if they are older. The job's
/// state does not show that the target was reinstalled or rolled back. Returns what is missing or unknown.
fn compare_with_targets(node: &Node, own_name: &str, local_jobs: &mut [Replica]) -> anyhow::Result<Notes> {
    let storages = observe::storage_list(node)?;
    let online = tools::pmxcfs::members(node)?.online();
    let own_guests = observe::all_guests(node)?.remove(own_name);
    let mut listings = BTreeMap::new();
    let mut notes = Notes::new();
    for Replica { job, state, is_running } in local_jobs {
        let guest = own_guests.iter().flatten().find(|guest| guest.vmid == job.vmid);
        let is_settled = state.is_successful() && !*is_running && online.contains(&job.target);
        let Some(guest) = guest.filter(|_| is_settled) else { continue };
        let config = guests::config(node, own_name, Kind::from_vmlist(&guest.kind), job.vmid)?;
        for name in zfs::replicated_datasets(&storages, job.vmid, &config) {
            let listing =
                listings.entry(job.target.clone()).or_insert_with(|| zfs::list(node, &job.target, &storages));
            match listing.as_ref().map(|datasets| datasets.get(&name).and_then(Dataset::replicated_at)) {
                Ok(Some(time)) => state.last_sync = state.last_sync.min(time),
                Ok(None) => {
                    _ = notes.insert(job.id.clone(), format!("has no replica of {name} on that node"))
                }
                Err(error) => _ = notes.insert(job.id.clone(), format!("could not be verified ({error:#})")),
            }
        }
    }
    Ok(notes)
}

/// Lists the age of each replica, oldest first.
fn describe_ages(node: &Node, local_jobs: &[Replica]) -> String {
    let mut sorted = Vec::from_iter(local_jobs);
    sorted.sort_by_key(|replica| replica.state.last_sync);
    let ages = sorted.iter().map(|Replica { job, state, .. }| {
        format!("{} on {}: {}", job.id, job.target, replicas::age(node, state.last_sync))
    });
    ages.collect::<Vec<_>>().join(", ")
}

fn evaluate(node: &Node, local_jobs: &[Replica], notes: &Notes) -> anyhow::Result<Finding> {
    let stale = replicas::stale(node, local_jobs)?;
    let mut lines = Vec::new();
    let mut failed_targets = BTreeSet::new();
    let mut all_targets = BTreeSet::new();
    for Replica { job, state, is_running } in local_jobs {
        let retry_note =
            state.was_target_briefly_unreachable().then_some("could not reach that node and will be retried");
        let problem = stale.get(&job.id).or(notes.get(&job.id));
        let Some(problem) = problem.map(String::as_str).or(retry_note) else { continue };
        let is_initial_sync =
            state.last_sync == 0 && state.fail_count == 0 && (*is_running || state.last_try == 0);
        if stale.contains_key(&job.id) && !is_initial_sync {
            failed_targets.insert(job.target.clone());
        }
        all_targets.insert(job.target.clone());
        lines.push(format!("replication job {} to {} {problem}", job.id, job.target));
    }
    if lines.is_empty() {
        return Finding::passed(describe_ages(node, local_jobs));
    }
    let hint =
        "read the job's log in the guest's Replication panel, fix the cause, and click \"Schedule now\"";
    let (finding, targets) = if failed_targets.is_empty() {
        (Finding::warned(lines.join("; "), hint)?, all_targets)
    } else {
        (Finding::failed(lines.join("; "), hint)?, failed_targets)
    };
    let members = tools::pmxcfs::members(node)?.nodelist;
    if !targets.iter().all(|target| members.get(target).is_some_and(|member| member.online == 0)) {
        return Ok(finding);
    }
    let caused_by: Vec<String> = targets.into_iter().collect();
    Ok(Finding { hint: format!("bring {} online", caused_by.join(", ")), caused_by, ..finding })
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use formats::check::Selection;
    use formats::replication::{JOBS, STATES};

    use super::*;

    #[test]
    fn failing_job_is_an_error_and_job_about_to_recover_is_a_warning() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.machine().put_guest(100, "qemu", "pve1", "");
        assert!(run(&fake.node(), "pve1", false).is_none());
        fake.write(JOBS, "local: 100-0\n\ttarget pve2\n");
        for (state, is_fatal, expected_text) in [
            (r#""last_sync":4000000000"#, false, "100-0 on pve2: 1 minute old"),
            (r#""last_sync":7,"fail_count":1,"error":"out of space""#, true, "100-0 to pve2 is failing"),
            (r#""last_sync":7"#, true, "has not run since 1970"),
            (r#""last_sync":4000000000,"fail_count":1,"error":"exit code 255""#, false, "will be retried"),
            (r#""last_sync":7,"fail_count":1,"error":"exit code 255""#, true, "replica dates from 1970"),
            ("", false, "has not finished a run on this node yet"),
        ] {
            fake.write(STATES, format!(r#"{{"100":{{"local/pve2":{{{state}}}}}}}"#));
            let finding = Selection::default().evaluate(&CHECK, run(&fake.node(), "pve1", false).unwrap());
            assert!(finding.is_fatal() == is_fatal && finding.finding.contains(expected_text), "{finding:?}");
        }
    }

    #[test]
    fn a_run_that_is_still_being_received_for_a_guest_of_this_node_is_an_error() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/etc/pve/storage.cfg", "zfspool: tank\n\tpool tank\n");
        let import =
            "71 1 perl /usr/sbin/pvesm import tank:vm-100-disk-0 zfs - -snapshot __replicate_100-1_17__\n";
        fake.answer("ps -eww -o pid=,ppid=,args=", 0, import);
        fake.machine().put_guest(101, "qemu", "pve1", "");
        assert!(run(&fake.node(), "pve1", false).is_none());
        fake.machine().put_guest(100, "qemu", "pve1", "");
        let finding = Selection::default().evaluate(&CHECK, run(&fake.node(), "pve1", false).unwrap());
        assert!(finding.is_fatal() && finding.finding.contains("\"kill -9 71\""), "{finding:?}");
    }

    #[test]
    fn jobs_that_fail_only_to_an_offline_node_are_attributed_to_it() {
        let conf = fake::golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
        for (last_sync_to_pve2, expected) in [(4_000_000_000_u64, vec!["pve3"]), (7, vec![])] {
            let fake = Fake::member("pve1", "10.88.0.11", &conf);
            fake.machine().online = Some(["pve2".to_owned()].into());
            fake.machine().put_guest(100, "qemu", "pve1", "");
            fake.write(JOBS, "local: 100-0\n\ttarget pve2\n\nlocal: 100-1\n\ttarget pve3\n");
            let states = serde_json::json!({"local/pve2": {"last_sync": last_sync_to_pve2}, "local/pve3": {"fail_count": 1}});
            fake.write(STATES, format!(r#"{{"100":{states}}}"#));
            observe::gather::gather(&fake.node(), std::time::Duration::from_secs(1));
            assert_eq!(run(&fake.node(), "pve1", false).unwrap().unwrap().caused_by, expected);
        }
    }

    #[test]
    fn a_report_believes_the_target_rather_than_the_state_of_the_job() {
        let conf = fake::golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
        for (on_target, expected) in [
            (
                "replica",
                "[ERROR replication-fresh] replication job 100-0 to pve2 has not run since 2023-11-14",
            ),
            (
                "healthy",
                "[WARNING replication-fresh] replication job 100-0 to pve2 has no replica of tank/vm-100-disk-0",
            ),
        ] {
            let fake = Fake::member("pve1", "10.88.0.11", &conf);
            fake.machine().put_guest(100, "qemu", "pve1", "scsi0: tank:vm-100-disk-0\n");
            fake.write("/etc/pve/storage.cfg", "zfspool: tank\n\tpool tank\n");
            fake.write(JOBS, "local: 100-0\n\ttarget pve2\n");
            fake.write(STATES, r#"{"100":{"local/pve2":{"last_sync":4000000000}}}"#);
            fake::zfs::replay_datasets(&fake, &[("pve2", on_target)]);
            observe::gather::gather(&fake.node(), std::time::Duration::from_secs(1));
            let line = Selection::default().evaluate(&CHECK, run(&fake.node(), "pve1", true).unwrap()).line();
            assert!(line.starts_with(expected), "{line}");
        }
    }
}
