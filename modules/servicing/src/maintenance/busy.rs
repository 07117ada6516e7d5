//! What Proxmox VE is doing on this node that a migration or a reboot would spoil: backups, restores, replication.

use host::Node;
use observe::replicas;
use tools::tasks::{self, Task};

/// Refusal of a node whose tasks do not end in time.
pub const TASKS_RUNNING: &str = "tasks-running";

/// All of it in words, with how far each task is.
pub fn work(node: &Node, own: &str) -> anyhow::Result<Vec<String>> {
    let task = |task: Task| match task.last_line(node) {
        Some(line) => format!("{task} ({line})"),
        None => task.to_string(),
    };
    let jobs = replicas::local(node, own)?.into_iter().filter(|replica| replica.is_running);
    let jobs = jobs.map(|replica| format!("replication job {}", replica.job.id));
    Ok(tasks::running(node)?.into_iter().map(task).chain(jobs).collect())
}

/// The last lines of the migrations from this node, which change as long as they make progress.
pub(super) fn migrations(node: &Node) -> anyhow::Result<Vec<String>> {
    let all = tasks::running(node)?.into_iter().filter(Task::is_migration);
    Ok(all.filter_map(|task| task.last_line(node)).collect())
}

/// Whether a task or a replication job has a guest in hand, or had until a moment ago.
pub(super) fn holds(node: &Node, own: &str, vmid: u32) -> anyhow::Result<bool> {
    let mut jobs = replicas::local(node, own)?.into_iter();
    Ok(jobs.any(|replica| replica.job.vmid == vmid && replica.may_have_blocked_migration(node))
        || tasks::running(node)?.iter().any(|task| !task.is_migration() && task.may_hold_lock(vmid)))
}
