//! The HA configuration and state that a node takes along when it leaves its cluster. Left as they are, its HA manager (CRM) would
//! become master, take the other nodes for failed, fence them in its own records and mail that it did (PVE/HA/Manager.pm).

use host::{FileMode, Node};
use operation::Run;
use tools::{lrm, services};

const UNIT: &str = "pve-ha-crm";
const RESOURCES: &str = "/etc/pve/ha/resources.cfg";
/// What is about the old cluster's nodes: the manager's record, commands to it, and where resources may run.
const OF_THE_CLUSTER: [&str; 4] = [
    "/etc/pve/ha/manager_status",
    "/etc/pve/ha/crm_commands",
    "/etc/pve/ha/rules.cfg",
    "/etc/pve/ha/groups.cfg",
];

/// Has another node become master at once: one that only vanishes keeps the master's lock for two minutes. A master also has the
/// old cluster in memory, and would write it back.
pub(super) fn hand_over(run: &Run<'_>, own: &str) -> anyhow::Result<()> {
    // A reset that was interrupted may have stopped pmxcfs, after the handover.
    match run.node.is_pmxcfs_mounted() && lrm::ManagerStatus::read(run.node)?.is_master(own) {
        true => services::systemctl(run.node, &["stop", UNIT], run.deadline.remaining(run.node)),
        false => Ok(()),
    }
}

/// Starts the HA manager again, also one that was stopped by a run that was cut off.
pub(super) fn start(run: &Run<'_>) -> anyhow::Result<()> {
    let units = services::query(run.node, &[UNIT], super::TOOL_LIMIT)?;
    match units.values().any(|unit| unit.is_enabled() && !unit.is_active()) {
        true => services::systemctl(run.node, &["start", UNIT], run.deadline.remaining(run.node)),
        false => Ok(()),
    }
}

/// Keeps the HA resources of guests that stay on the node.
pub(super) fn forget(node: &Node, own: &str) -> anyhow::Result<()> {
    for path in OF_THE_CLUSTER {
        node.remove(path)?;
    }
    let Some(text) = node.read(RESOURCES)? else { return Ok(()) };
    let is_here = |id: &str| {
        ["qemu-server", "lxc"].iter().any(|dir| node.exists(&format!("/etc/pve/nodes/{own}/{dir}/{id}.conf")))
    };
    let kept = resources_of(&text, is_here);
    match (kept == text, kept.is_empty()) {
        (true, _) => Ok(()),
        (_, true) => node.remove(RESOURCES).map(drop),
        _ => node.write(RESOURCES, kept.as_bytes(), FileMode::Private).map(drop),
    }
}

/// Sections (`vm: 100`) of guests that are here, without the groups that go.
fn resources_of(text: &str, is_here: impl Fn(&str) -> bool) -> String {
    let (mut kept, mut is_kept) = (String::new(), false);
    for line in text.split_inclusive('\n') {
        let is_property = line.starts_with([' ', '\t']);
        if !is_property && let Some((_, id)) = line.split_once(": ") {
            is_kept = is_here(id.trim());
        }
        if is_kept && !(is_property && line.trim().starts_with("group ")) {
            kept.push_str(line);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resources_stay_with_their_guests() {
        let text = "vm: 100\n\tgroup near\n\tstate started\n\nct: 101\n\tstate started\n\nvm: 102\n\n";
        let kept = resources_of(text, |id| ["100", "102"].contains(&id));
        assert_eq!(kept, "vm: 100\n\tstate started\n\nvm: 102\n\n");
        assert_eq!(resources_of(text, |_| false), "");
    }
}
