//! Jobs that copy the disks of guests to other nodes, from `replication.cfg`. Pure.

use std::collections::BTreeSet;

/// Guests whose disks a job copies, each with the node that they are copied to.
pub fn copies(jobs: &str) -> BTreeSet<(&str, &str)> {
    let copy = |job| {
        let mut lines = str::lines(job).map(|line| line.split_whitespace().collect::<Vec<_>>());
        if lines.clone().any(|words| words.first() == Some(&"disable")) {
            return None;
        }
        let target =
            lines.find_map(|words| if let ["target", node] = words[..] { Some(node) } else { None })?;
        Some((guest(job)?, target))
    };
    jobs.split("\n\n").filter_map(copy).collect()
}

/// Whether a job copies the disks of a guest to a node.
pub fn replicates(jobs: &str, vmid: &str, node: &str) -> bool {
    copies(jobs).contains(&(vmid, node))
}

/// Whether a guest has any job, also one that is disabled.
pub fn has_jobs(jobs: &str, vmid: &str) -> bool {
    jobs.split("\n\n").any(|job| guest(job) == Some(vmid))
}

/// Whose disks it is about: `local: 100-0`.
fn guest(job: &str) -> Option<&str> {
    let (_, id) = job.trim_start().lines().next()?.split_once(": ")?;
    id.trim().split('-').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_that_is_disabled_copies_nothing() {
        let jobs = "local: 100-0\n\ttarget pve2\n\nlocal: 101-0\n\tdisable\n\ttarget pve2\n";
        assert!(replicates(jobs, "100", "pve2") && !replicates(jobs, "100", "pve1"));
        assert!(!replicates(jobs, "101", "pve2") && has_jobs(jobs, "101"));
        assert!(!has_jobs(jobs, "10") && !has_jobs("", "100"));
    }
}
