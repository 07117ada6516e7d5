//! How the replication jobs of this node's guests fare. Only the node that has a guest knows that.

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use anyhow::Context;
use formats::dates::utc;
use formats::replication::{self, JOBS, Job, STATES, State, States};
use host::Node;
use tools::{calendar, tasks};

/// Seconds until a job that is due runs, if a few others come first.
const START: u64 = 600;
/// Seconds that a migration waits for a job of its guest (PVE/API2/Qemu.pm, `migrate_vm`).
const LOCK: f64 = 10.0;
/// Seconds in which high availability reports a migration that has failed.
const REPORT: f64 = 30.0;

/// An enabled job of a guest of this node.
#[derive(Clone, Debug)]
pub struct Replica {
    /// The job.
    pub job: Job,
    /// How it has fared.
    pub state: State,
    /// Whether it runs now.
    pub is_running: bool,
}

impl Replica {
    /// Whether a migration of its guest may just have failed because of a run.
    pub fn was_in_the_way(&self, node: &Node) -> bool {
        let State { last_try, duration, .. } = self.state;
        self.is_running || (duration >= LOCK && last_try as f64 + duration + REPORT >= now(node) as f64)
    }
}

/// All jobs of the cluster.
pub fn jobs(node: &Node) -> anyhow::Result<Vec<Job>> {
    Ok(replication::jobs(&node.pmxcfs().read_bytes(JOBS)?.unwrap_or_default()))
}

/// Those of this node.
pub fn here(node: &Node, own: &str) -> anyhow::Result<Vec<Replica>> {
    let mut jobs = jobs(node)?;
    if jobs.is_empty() {
        return Ok(Vec::new());
    }
    let guests = crate::guests(node, own)?;
    jobs.retain(|job| job.is_enabled && job.target != own && guests.contains(&job.vmid));
    let states = States::parse(&node.read(STATES)?.unwrap_or_default())
        .with_context(|| format!("can't read {STATES}"))?;
    let replica = |job| {
        let state = states.of(&job);
        let is_running =
            state.pid.zip(state.ptime).is_some_and(|(pid, ticks)| tasks::is_alive(node, pid, ticks));
        Replica { job, state, is_running }
    };
    Ok(jobs.into_iter().map(replica).collect())
}

/// What is wrong with each job whose replica can't be relied on, by its id. A job that has just missed its target is not among them.
pub fn stale(node: &Node, replicas: &[Replica]) -> anyhow::Result<BTreeMap<String, String>> {
    let mut found = BTreeMap::new();
    let mut by_schedule: BTreeMap<&str, Vec<&Replica>> = BTreeMap::new();
    for replica @ Replica { job, state, is_running } in replicas {
        let text = match state {
            State { last_sync: 0, fail_count: 0, .. } => "has made no replica yet".to_owned(),
            State { last_sync: 0, .. } => format!("has never succeeded ({})", state.error.trim()),
            State { fail_count: 1.., .. } if !state.has_missed_target() => {
                format!("fails, and its replica is of {} ({})", utc(state.last_sync), state.error.trim())
            }
            State { fail_count: 0, .. } if !is_running && state.last_sync + START <= now(node) => {
                by_schedule.entry(&job.schedule).or_default().push(replica);
                continue;
            }
            _ => continue,
        };
        found.insert(job.id.clone(), text);
    }
    for (schedule, replicas) in by_schedule {
        let made: Vec<u64> = replicas.iter().map(|replica| replica.state.last_sync).collect();
        // One run may be missed.
        for (replica, due) in replicas.iter().zip(calendar::after(node, schedule, 2, &made)?) {
            if due.is_some_and(|due| due + START <= now(node)) {
                let text = format!("has not run since {}", utc(replica.state.last_sync));
                found.insert(replica.job.id.clone(), text);
            }
        }
    }
    Ok(found)
}

fn now(node: &Node) -> u64 {
    node.now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn a_replica_is_stale_if_it_was_never_made_or_its_job_fails_or_rests() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.machine().put_guest(100, "qemu", "pve1", "");
        fake.machine().put_guest(101, "qemu", "pve2", "");
        fake.write(JOBS, "local: 100-0\n\ttarget pve2\n\nlocal: 101-0\n\ttarget pve3\n");
        let node = fake.node();
        let (lately, long_ago) = (now(&node) - 900, now(&node) - 7200);
        let failed = |error: &str, count: u8| {
            format!(r#""last_sync":{lately},"fail_count":{count},"error":"{error}""#)
        };
        for (state, text) in [
            (format!(r#""last_sync":{lately}"#), None),
            (failed("ssh failed: exit code 255", 1), None),
            (failed("ssh failed: exit code 255", 3), Some("fails, and its replica is of ")),
            (failed("No common base snapshot", 1), Some("No common base snapshot")),
            (format!(r#""last_sync":{long_ago}"#), Some("has not run since ")),
            (String::new(), Some("has made no replica yet")),
        ] {
            fake.write(STATES, format!(r#"{{"100":{{"local/pve2":{{{state}}}}}}}"#));
            let found = stale(&node, &here(&node, "pve1").unwrap()).unwrap();
            assert_eq!(found.len(), usize::from(text.is_some()), "{state}: {found:?}");
            assert!(text.is_none_or(|text| found["100-0"].contains(text)), "{found:?}");
        }
    }
}
