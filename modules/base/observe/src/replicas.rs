//! The status of the replication jobs of this node's guests. A job's status is available only on the node that owns the
//! guest.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, ensure};
use formats::dates::{format_duration, format_utc};
use formats::replication::{self, JOBS, Job, STATES, State, States};
use host::Node;
use tools::{calendar, member_ssh, tasks};

const SSH_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a job that is due may be queued behind other jobs, in seconds.
const START_DELAY_SECS: u64 = 600;
/// How long a migration waits for a replication job of its guest, in seconds (PVE/API2/Qemu.pm, `migrate_vm`).
const LOCK_WAIT_SECS: f64 = 10.0;
/// How long HA takes to report a failed migration, in seconds.
const HA_REPORT_SECS: f64 = 30.0;

/// An enabled replication job of a guest on this node.
#[derive(Clone, Debug)]
pub struct Replica {
    /// The job's configuration.
    pub job: Job,
    /// The result of the job's recent runs.
    pub state: State,
    /// Whether the job is currently running.
    pub is_running: bool,
}

impl Replica {
    /// Whether the replica is only behind, and the job can be expected to bring it up to date.
    pub fn is_catching_up(&self) -> bool {
        let has_failed = self.state.fail_count > 0 && !self.state.was_target_briefly_unreachable();
        self.state.last_sync > 0 && !has_failed && (self.is_running || self.state.fail_count > 0)
    }

    /// Whether a current or recent run of this job may have caused a migration of its guest to fail.
    pub fn may_have_blocked_migration(&self, node: &Node) -> bool {
        let State { last_try, duration, .. } = self.state;
        self.is_running
            || (duration >= LOCK_WAIT_SECS
                && last_try as f64 + duration + HA_REPORT_SECS >= unix_time(node) as f64)
    }
}

/// Returns all replication jobs of the cluster.
pub fn jobs(node: &Node) -> anyhow::Result<Vec<Job>> {
    Ok(replication::jobs(&node.pmxcfs().read_bytes(JOBS)?.unwrap_or_default()))
}

/// Returns the IDs of the jobs that are marked for removal.
pub fn being_removed(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    Ok(replication::being_removed(&node.pmxcfs().read_bytes(JOBS)?.unwrap_or_default()))
}

/// Returns the IDs of the jobs that write to a node, or will do so once Proxmox VE has reversed them after a failover.
pub fn job_ids_to(node: &Node, target: &str) -> anyhow::Result<Vec<String>> {
    let mut jobs = jobs(node)?;
    jobs.retain(|job| job.target == target || job.source.as_deref() == Some(target));
    let guests = if jobs.is_empty() { Default::default() } else { crate::all_guests(node)? };
    let is_on_its_target =
        |job: &Job| guests.get(&job.target).into_iter().flatten().any(|guest| guest.vmid == job.vmid);
    Ok(jobs
        .into_iter()
        .filter(|job| job.target == target || is_on_its_target(job))
        .map(|job| job.id)
        .collect())
}

/// Returns the enabled jobs of the guests on this node, with their status.
pub fn local(node: &Node, own_name: &str) -> anyhow::Result<Vec<Replica>> {
    let mut jobs = jobs(node)?;
    if jobs.is_empty() {
        return Ok(Vec::new());
    }
    let guests = crate::guests(node, own_name)?;
    jobs.retain(|job| job.is_enabled && job.target != own_name && guests.contains(&job.vmid));
    let states = States::parse(&node.read(STATES)?.unwrap_or_default())
        .with_context(|| format!("cannot read {STATES}"))?;
    let replica = |job| {
        let state = states.for_job(&job);
        let is_running =
            state.pid.zip(state.ptime).is_some_and(|(pid, ticks)| tasks::is_alive(node, pid, ticks));
        Replica { job, state, is_running }
    };
    Ok(jobs.into_iter().map(replica).collect())
}

/// Returns the states of the jobs that run on a member.
pub fn states_on(node: &Node, member: &str) -> anyhow::Result<States> {
    let output = member_ssh::run_on(node, member, &["cat", STATES], SSH_TIMEOUT)?;
    // The file does not exist until the first job has run.
    let is_valid = output.is_success() || output.stderr.contains("No such file");
    ensure!(is_valid, "cannot read {STATES} on {member}: {}", output.tail());
    States::parse(&output.stdout).with_context(|| format!("cannot read {STATES} on {member}"))
}

/// Makes a member run one of its jobs within a minute. A failed job would otherwise wait for up to half an hour. Returns
/// `false` if the guest is busy, which it is for the whole run of another of its jobs: the command then gives up on the
/// guest's lock after ten seconds (PVE/ReplicationState.pm, `schedule_job_now`).
pub fn schedule_now(node: &Node, member: &str, job: &Job) -> anyhow::Result<bool> {
    let output = member_ssh::run_on(node, member, &["pvesr", "schedule-now", &job.id], SSH_TIMEOUT)?;
    let is_busy = output.stderr.contains("can't lock file") && output.stderr.contains("got timeout");
    ensure!(
        output.is_success() || is_busy,
        "cannot schedule replication job {} on {member}: {}",
        job.id,
        output.tail()
    );
    Ok(output.is_success())
}

/// Returns the IDs of the jobs that are writing to this node. Their source runs `pvesm import` here, with the name of the
/// job's snapshot (PVE/Storage.pm, `storage_migrate`).
pub fn incoming(node: &Node, own_name: &str) -> anyhow::Result<Vec<String>> {
    let mut jobs = jobs(node)?;
    jobs.retain(|job| job.target == own_name);
    if jobs.is_empty() {
        return Ok(Vec::new());
    }
    let pids = node.list("/proc")?.into_iter().filter(|name| name.parse::<u32>().is_ok());
    // A process may exit while the list is being read.
    let commands = pids.filter_map(|pid| node.read(&format!("/proc/{pid}/cmdline")).ok().flatten());
    let imports: Vec<_> = commands.filter(|command| command.contains("pvesm\0import\0")).collect();
    jobs.retain(|job| imports.iter().any(|command| command.contains(&format!("\0__replicate_{}_", job.id))));
    Ok(jobs.into_iter().map(|job| job.id).collect())
}

/// Maps the ID of each job whose replica is unreliable to a description of the problem. A job that is running, or whose
/// target was unreachable, is judged by the age of its replica: Proxmox VE does not count further failures while the target
/// is offline (PVE/ReplicationState.pm, `job_status`).
pub fn stale(node: &Node, replicas: &[Replica]) -> anyhow::Result<BTreeMap<String, String>> {
    let mut problems = BTreeMap::new();
    let mut by_schedule: BTreeMap<&str, Vec<&Replica>> = BTreeMap::new();
    for replica @ Replica { job, state, .. } in replicas {
        let text = match state {
            // A node that has recovered the guest has no state either, although the target has a replica.
            State { last_sync: 0, fail_count: 0, .. } => "has not finished a run on this node yet".to_owned(),
            State { last_sync: 0, .. } => {
                format!("has not succeeded on this node yet ({})", state.error.trim())
            }
            State { fail_count: 1.., .. } if !state.was_target_briefly_unreachable() => {
                format!(
                    "is failing, and its replica dates from {} ({})",
                    format_utc(state.last_sync),
                    state.error.trim()
                )
            }
            _ if state.last_sync + START_DELAY_SECS <= unix_time(node) => {
                by_schedule.entry(&job.schedule).or_default().push(replica);
                continue;
            }
            _ => continue,
        };
        problems.insert(job.id.clone(), text);
    }
    for (schedule, replicas) in by_schedule {
        let last_syncs: Vec<u64> = replicas.iter().map(|replica| replica.state.last_sync).collect();
        // One missed run is tolerated.
        for (replica, due) in replicas.iter().zip(calendar::nth_event_after(node, schedule, 2, &last_syncs)?)
        {
            if due.is_some_and(|due| due + START_DELAY_SECS <= unix_time(node)) {
                let since = format_utc(replica.state.last_sync);
                let text = match (replica.is_running, replica.state.fail_count) {
                    (true, _) => format!("is running, but its replica dates from {since}"),
                    (false, 0) => format!("has not run since {since}"),
                    (false, _) => format!("could not reach its target, and its replica dates from {since}"),
                };
                problems.insert(replica.job.id.clone(), text);
            }
        }
    }
    Ok(problems)
}

/// Describes the age of a replica from this time, as in `7 minutes old`.
pub fn age(node: &Node, time: u64) -> String {
    format!("{} old", format_duration(unix_time(node).saturating_sub(time)))
}

fn unix_time(node: &Node) -> u64 {
    node.now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn a_replica_is_stale_if_it_is_missing_or_its_job_is_failing_or_overdue() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.machine().put_guest(100, "qemu", "pve1", "");
        fake.machine().put_guest(101, "qemu", "pve2", "");
        fake.write(JOBS, "local: 100-0\n\ttarget pve2\n\nlocal: 101-0\n\ttarget pve3\n");
        fake.machine().begin_process(9);
        let node = fake.node();
        let (recently, long_ago) = (unix_time(&node) - 900, unix_time(&node) - 7200);
        let failed = |error: &str, count: u8| {
            format!(r#""last_sync":{recently},"fail_count":{count},"error":"{error}""#)
        };
        for (state, text) in [
            (format!(r#""last_sync":{recently}"#), None),
            (failed("ssh failed: exit code 255", 1), None),
            (failed("ssh failed: exit code 255", 3), Some("is failing, and its replica dates from ")),
            (failed("No common base snapshot", 1), Some("No common base snapshot")),
            (format!(r#""last_sync":{long_ago}"#), Some("has not run since ")),
            (
                format!(r#""last_sync":{long_ago},"fail_count":1,"error":"exit code 255""#),
                Some("could not reach its target, and its replica dates from "),
            ),
            (format!(r#""last_sync":{recently},"pid":9,"ptime":42"#), None),
            (format!(r#""last_sync":{long_ago},"pid":9,"ptime":42"#), Some("is running, but its replica")),
            (String::new(), Some("has not finished a run on this node yet")),
        ] {
            fake.write(STATES, format!(r#"{{"100":{{"local/pve2":{{{state}}}}}}}"#));
            let problems = stale(&node, &local(&node, "pve1").unwrap()).unwrap();
            assert_eq!(problems.len(), usize::from(text.is_some()), "{state}: {problems:?}");
            assert!(text.is_none_or(|text| problems["100-0"].contains(text)), "{problems:?}");
        }
    }
}
