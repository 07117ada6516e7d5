//! Cleans up the HA configuration and state of a node that leaves its cluster. Otherwise its HA manager (CRM) would
//! become master, consider the other nodes failed, mark them as fenced in its own status, and send mail about it
//! (PVE/HA/Manager.pm).

use host::{FileMode, Node};
use operation::Run;
use tools::{lrm, services};

const UNIT: &str = "pve-ha-crm";
const RESOURCES: &str = "/etc/pve/ha/resources.cfg";
/// The files that refer to the old cluster's nodes: the manager's status, its command queue, and the placement rules
/// and groups.
const CLUSTER_FILES: [&str; 4] = [
    "/etc/pve/ha/manager_status",
    "/etc/pve/ha/crm_commands",
    "/etc/pve/ha/rules.cfg",
    "/etc/pve/ha/groups.cfg",
];

/// Stops the HA manager if it is the master, so that another node takes over immediately. A master that simply
/// disappears holds its lock for two minutes. A master also has the old cluster's state in memory, and would write it
/// back.
pub(super) fn hand_over(run: &Run<'_>, own_name: &str) -> anyhow::Result<()> {
    // An interrupted reset may have stopped pmxcfs, in which case the handover is already done.
    match run.node.is_pmxcfs_mounted() && lrm::ManagerStatus::read(run.node)?.is_master(own_name) {
        true => services::systemctl(run.node, &["stop", UNIT], run.deadline.remaining(run.node)),
        false => Ok(()),
    }
}

/// Starts the HA manager again, even if an earlier, interrupted run stopped it.
pub(super) fn start(run: &Run<'_>) -> anyhow::Result<()> {
    let units = services::query(run.node, &[UNIT], super::TOOL_TIMEOUT)?;
    match units.values().any(|unit| unit.is_enabled() && !unit.is_active()) {
        true => services::systemctl(run.node, &["start", UNIT], run.deadline.remaining(run.node)),
        false => Ok(()),
    }
}

/// Removes the cluster's HA files, keeping only the resources of guests that stay on this node.
pub(super) fn remove_cluster_state(node: &Node, own_name: &str) -> anyhow::Result<()> {
    for path in CLUSTER_FILES {
        node.remove(path)?;
    }
    let Some(text) = node.read(RESOURCES)? else { return Ok(()) };
    let is_local_guest = |id: &str| {
        ["qemu-server", "lxc"]
            .iter()
            .any(|dir| node.exists(&format!("/etc/pve/nodes/{own_name}/{dir}/{id}.conf")))
    };
    let retained = local_resources(&text, is_local_guest);
    match (retained == text, retained.is_empty()) {
        (true, _) => Ok(()),
        (_, true) => node.remove(RESOURCES).map(drop),
        _ => node.write(RESOURCES, retained.as_bytes(), FileMode::Private).map(drop),
    }
}

/// Returns the sections (such as `vm: 100`) of the guests on this node, without their `group` property, because the
/// groups are removed.
fn local_resources(text: &str, is_local_guest: impl Fn(&str) -> bool) -> String {
    let (mut retained, mut keep_section) = (String::new(), false);
    for line in text.split_inclusive('\n') {
        let is_property = line.starts_with([' ', '\t']);
        if !is_property && let Some((_, id)) = line.split_once(": ") {
            keep_section = is_local_guest(id.trim());
        }
        if keep_section && !(is_property && line.trim().starts_with("group ")) {
            retained.push_str(line);
        }
    }
    retained
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_resources_of_local_guests_are_kept() {
        let text = "vm: 100\n\tgroup near\n\tstate started\n\nct: 101\n\tstate started\n\nvm: 102\n\n";
        let retained = local_resources(text, |id| ["100", "102"].contains(&id));
        assert_eq!(retained, "vm: 100\n\tstate started\n\nvm: 102\n\n");
        assert_eq!(local_resources(text, |_| false), "");
    }
}
