//! Detects conditions that prevent a standalone node from importing its guests into any cluster.

use host::Node;
use tools::guests::Kind;
use tools::tasks::Task;

/// Returns the obstacles that affect the node as a whole: running tasks, HA and Ceph.
pub(super) fn node_obstacles(node: &Node, name: &str, tasks: &[Task]) -> anyhow::Result<Vec<String>> {
    let mut obstacles: Vec<_> =
        tasks.iter().map(|task| format!("it is busy with {task}: wait until that has finished")).collect();
    let resources = node.pmxcfs().read_bytes("/etc/pve/ha/resources.cfg")?.unwrap_or_default();
    if !formats::ha_config::resources(&resources).is_empty() || observe::gather::is_ha_active(node, name)? {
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
