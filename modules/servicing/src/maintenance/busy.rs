//! Finds Proxmox VE activity on this node that a migration or a reboot would disrupt: backups, restores and
//! replication.

use host::Node;
use observe::replicas;
use tools::tasks::{self, Task};

/// ID of the check that fails if the node's tasks do not finish in time.
pub const TASKS_RUNNING: &str = "tasks-running";

/// Describes all running tasks and replication jobs, including the progress of each task.
pub fn activities(node: &Node, own_name: &str) -> anyhow::Result<Vec<String>> {
    let describe_task = |task: Task| match task.last_line(node) {
        Some(line) => format!("{task} ({line})"),
        None => task.to_string(),
    };
    let jobs = replicas::local(node, own_name)?.into_iter().filter(|replica| replica.is_running);
    let jobs = jobs.map(|replica| format!("replication job {}", replica.job.id));
    Ok(tasks::running(node)?.into_iter().map(describe_task).chain(jobs).collect())
}

/// Describes the same activities, and also the replication jobs of other nodes that a reboot of this node would abort.
pub fn activities_before_reboot(node: &Node, own_name: &str) -> anyhow::Result<Vec<String>> {
    let incoming = replicas::incoming(node, own_name)?.into_iter();
    let incoming = incoming.map(|id| format!("the incoming replication job {id}"));
    Ok(activities(node, own_name)?.into_iter().chain(incoming).collect())
}

/// Returns the last log line of each outgoing migration. These lines keep changing while the migrations make progress.
pub(super) fn migration_progress(node: &Node) -> anyhow::Result<Vec<String>> {
    let migrations = tasks::running(node)?.into_iter().filter(Task::is_migration);
    Ok(migrations.filter_map(|task| task.last_line(node)).collect())
}

/// Returns whether a task or a replication job is working on the guest, or has only just finished.
pub(super) fn is_guest_busy(node: &Node, own_name: &str, vmid: u32) -> anyhow::Result<bool> {
    let mut jobs = replicas::local(node, own_name)?.into_iter();
    Ok(jobs.any(|replica| replica.job.vmid == vmid && replica.may_have_blocked_migration(node))
        || tasks::running(node)?.iter().any(|task| !task.is_migration() && task.may_hold_lock(vmid)))
}

/// Describes what keeps a member from migrating these guests now. A migration waits only ten seconds for the lock that a
/// replication job holds. The tasks of another member are not known.
pub(super) fn lock_holders(
    node: &Node,
    own_name: &str,
    member: &str,
    vmids: &[u32],
) -> anyhow::Result<Vec<String>> {
    let mut jobs = replicas::jobs(node)?;
    jobs.retain(|job| job.is_enabled && vmids.contains(&job.vmid));
    let mut tasks = Vec::new();
    if member == own_name {
        let local = replicas::local(node, own_name)?;
        jobs.retain(|job| local.iter().any(|replica| replica.job.id == job.id && replica.is_running));
        tasks = tasks::running(node)?;
        tasks.retain(|task| !task.is_migration() && vmids.iter().any(|vmid| task.may_hold_lock(*vmid)));
    } else if !jobs.is_empty() {
        let states = replicas::states_on(node, member)?;
        jobs.retain(|job| states.for_job(job).pid.is_some());
    }
    let jobs = jobs.iter().map(|job| format!("replication job {} on {member}", job.id));
    Ok(tasks.iter().map(Task::to_string).chain(jobs).collect())
}
