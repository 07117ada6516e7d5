//! Finds what HA and SDN expect of a node that leaves the cluster for good.

use std::time::Duration;

use formats::ha_config;
use formats::section_file::{Dialect, SectionFile};
use host::{Cmd, Node};
use serde_json::Value;

const HA_TIMEOUT: Duration = Duration::from_secs(60);

/// What depends on the node.
#[derive(Debug, Default)]
pub struct Roles {
    /// The EVPN zones that have no other exit node.
    pub sole_exit_of: Vec<String>,
    /// Whether the HA manager has been asked to keep the node in maintenance mode.
    pub is_in_maintenance: bool,
    /// The consequences of the removal that the administrator must deal with.
    pub warnings: Vec<String>,
}

/// Finds the roles of the node `name`, which leaves `remaining` members behind.
pub(super) fn find(node: &Node, name: &str, remaining: usize) -> anyhow::Result<Roles> {
    let read =
        |file: &str| anyhow::Ok(node.pmxcfs().read_bytes(&format!("/etc/pve/{file}"))?.unwrap_or_default());
    // The HA manager keeps this request for a later node of the same name (PVE/HA/Manager.pm, `node_request`).
    let status: Value = serde_json::from_slice(&read("ha/manager_status")?).unwrap_or_default();
    let mut roles = Roles {
        is_in_maintenance: !status["node_request"][name]["maintenance"].is_null(),
        ..Roles::default()
    };
    roles.warnings.extend(
        roles.is_in_maintenance.then(|| format!("the HA maintenance mode of {name:?} ends with its removal")),
    );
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

/// Ends the HA maintenance mode of a node. The node must still be in corosync.conf.
pub(super) fn end_maintenance(node: &Node, name: &str) -> anyhow::Result<()> {
    let output =
        node.run(&Cmd::new("ha-manager", ["crm-command", "node-maintenance", "disable", name], HA_TIMEOUT))?;
    anyhow::ensure!(output.code == Some(0), "cannot end the maintenance mode of {name:?}: {}", output.tail());
    Ok(())
}
