//! Cleans up the HA configuration and state of a node that leaves its cluster. Otherwise its HA manager (CRM) would
//! become master, consider the other nodes failed, mark them as fenced in its own status, and send mail about it
//! (PVE/HA/Manager.pm).

use formats::section_file::{Dialect, SectionFile};
use host::{FileMode, Node};
use operation::Run;
use tools::{lrm, services};

const UNIT: &str = "pve-ha-crm";
const RESOURCES: &str = "/etc/pve/ha/resources.cfg";

/// Stops the HA manager if it is the master, so that another node takes over immediately. A master that simply
/// disappears holds its lock for two minutes. A master also has the old cluster's state in memory, and would write it
/// back.
pub(super) fn hand_over(run: &Run<'_>, own_name: &str) -> anyhow::Result<()> {
    // An interrupted reset may have stopped pmxcfs, in which case the handover is already done.
    if run.node.is_pmxcfs_mounted() && lrm::ManagerStatus::read(run.node)?.is_master(own_name) {
        services::systemctl(run.node, &["stop", UNIT], run.deadline.remaining(run.node))
    } else {
        Ok(())
    }
}

/// Starts the HA manager again, even if an earlier, interrupted run stopped it.
pub(super) fn start(run: &Run<'_>) -> anyhow::Result<()> {
    let units = services::query(run.node, &[UNIT], super::TOOL_TIMEOUT)?;
    if units.values().any(|unit| unit.is_enabled() && !unit.is_active()) {
        services::systemctl(run.node, &["start", UNIT], run.deadline.remaining(run.node))
    } else {
        Ok(())
    }
}

/// Keeps only the resources of these guests, without their `group` property, because the groups are removed.
pub(super) fn retain_resources(node: &Node, guests: &[&str]) -> anyhow::Result<()> {
    let Some(before) = node.read_bytes(RESOURCES)? else { return Ok(()) };
    let mut resources = SectionFile::from_bytes(Dialect::HaResources, &before);
    resources.retain(|resource| guests.contains(&resource.id.as_str()));
    resources.sections_mut().for_each(|resource| resource.remove("group"));
    let after = resources.to_bytes();
    match (after == before, resources.sections().count()) {
        (true, _) => Ok(()),
        (_, 0) => node.remove(RESOURCES).map(drop),
        _ => node.write(RESOURCES, &after, FileMode::Private).map(drop),
    }
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn only_the_resources_of_local_guests_are_kept() {
        let fake = Fake::standalone("pve1", "10.0.0.1");
        fake.write(
            RESOURCES,
            "vm: 100\n\tgroup\tnear\n\tstate started\n\nct:101\n\tstate started\n\nvm: 102\n\n",
        );
        retain_resources(&fake.node(), &["100", "102"]).unwrap();
        assert_eq!(fake.machine().read(RESOURCES), "vm: 100\n\tstate started\n\nvm: 102\n\n");
        retain_resources(&fake.node(), &[]).unwrap();
        assert!(!fake.node().exists(RESOURCES));
    }
}
