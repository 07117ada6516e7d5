//! Detects conditions that prevent a standalone node from importing its guests into any cluster.

use host::Node;
use tools::guests::Kind;

const ACTIVE_TASKS: &str = "/var/log/pve/tasks/active";
/// Task types that need no configuration once they have started. Any other task may write to `/etc/pve` at any time,
/// whether or not the guest's configuration is locked. For example, moving a VM disk sets no lock, and deletes the new
/// volume if it cannot write (PVE/API2/Qemu.pm).
const HARMLESS_TASKS: [&str; 6] =
    ["vncproxy", "vncshell", "termproxy", "spiceproxy", "spiceshell", "aptupdate"];

/// A running task: its type, and the ID of its guest or other subject.
pub(super) type Task = (String, String);

/// Returns the running tasks that a join could break.
pub(super) fn tasks(node: &Node) -> anyhow::Result<Vec<Task>> {
    let list = node.read_bytes(ACTIVE_TASKS)?.unwrap_or_default();
    let parse_task = |line: &str| {
        // The line for a finished task has more fields (PVE/INotify.pm, `write_active_workers`).
        let [upid, _] = Vec::from_iter(line.split(' '))[..] else { return None };
        let ["UPID", _, pid, ticks, _, kind, id, ..] = Vec::from_iter(upid.split(':'))[..] else {
            return None;
        };
        let (pid, ticks) = (u32::from_str_radix(pid, 16).ok()?, u64::from_str_radix(ticks, 16).ok()?);
        let is_relevant = !HARMLESS_TASKS.contains(&kind) && tools::tasks::is_alive(node, pid, ticks);
        is_relevant.then(|| (kind.to_owned(), id.to_owned()))
    };
    Ok(String::from_utf8_lossy(&list).lines().filter_map(parse_task).collect())
}

/// Returns the obstacles that affect the node as a whole: running tasks, HA and Ceph.
pub(super) fn node_obstacles(node: &Node, name: &str, tasks: &[Task]) -> anyhow::Result<Vec<String>> {
    let mut obstacles = Vec::from_iter(tasks.iter().map(|(kind, id)| {
        format!("its task {} is running: wait until it has finished", format!("{kind} {id}").trim_end())
    }));
    let resources = node.pmxcfs().read_bytes("/etc/pve/ha/resources.cfg")?.unwrap_or_default();
    if !formats::ha_config::parse(&resources).is_empty() || observe::gather::is_ha_active(node, name)? {
        obstacles.push(
            "it uses HA, whose watchdog could reset the node during the join: remove the HA resources, wait until \
             the HA manager is idle, and add them again in the cluster (sddc.pve.ha)"
                .to_owned(),
        );
    }
    if tools::ceph::is_used(node)? {
        obstacles.push(
            "it has its own Ceph cluster, whose configuration and keys a join would replace: create the cluster on \
             this node instead (pve_primary)"
                .to_owned(),
        );
    }
    Ok(obstacles)
}

/// Returns the obstacle that a lock in a guest's configuration represents, if any. The lock of a hibernated VM is
/// permanent and harmless.
pub(super) fn lock_obstacle(vmid: u32, kind: Kind, lock: &str, tasks: &[Task]) -> Option<String> {
    let locked = format!("guest {vmid} is locked ({lock})");
    match lock {
        "suspended" => None,
        _ if !tasks.is_empty() => Some(format!("{locked}: wait until the running tasks have finished")),
        _ => Some(format!(
            "{locked}, but no task is running: check the guest, then remove the lock with \"{} unlock {vmid}\"",
            kind.program()
        )),
    }
}
