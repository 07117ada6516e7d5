//! Finds what HA and SDN expect of a node that leaves the cluster for good.

use formats::ha_config;
use formats::section_file::{Dialect, SectionFile};
use host::Node;

/// What depends on the node.
#[derive(Debug, Default)]
pub struct Roles {
    /// The EVPN zones that have no other exit node.
    pub sole_exit_of: Vec<String>,
    /// The consequences of the removal that the administrator must deal with.
    pub warnings: Vec<String>,
}

/// Finds the roles of the node `name`, which leaves `remaining` members behind.
pub(super) fn find(node: &Node, name: &str, remaining: usize) -> anyhow::Result<Roles> {
    let read =
        |file: &str| anyhow::Ok(node.pmxcfs().read_bytes(&format!("/etc/pve/{file}"))?.unwrap_or_default());
    let mut roles = Roles::default();
    if tools::lrm::ManagerStatus::read(node)?.is_maintenance_requested(name) {
        roles.warnings.push(format!("the HA maintenance mode of {name:?} ends with its removal"));
    }
    for rule in ha_config::rules(&read("ha/rules.cfg")?) {
        // PVE/HA/Rules/ResourceAffinity.pm, `check_negative_resource_affinity_resources_count`.
        if rule.is_negative() && rule.is_enabled() && rule.list("resources").len() > remaining {
            roles.warnings.push(format!(
                "HA ignores the rule {:?} without {name:?}, because it keeps more resources apart than there are nodes: \
                 remove a resource from the rule",
                rule.id
            ));
        }
    }
    let zones = SectionFile::from_bytes(Dialect::Sdn, &read("sdn/zones.cfg")?);
    let depending = zones.sections().filter(|zone| zone.list("exitnodes") == [name]);
    roles.sole_exit_of = depending.map(|zone| zone.id.clone()).collect();
    Ok(roles)
}
