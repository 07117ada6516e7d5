//! Lists the guests that HA recovers, and the nodes on which it may start them.

use std::collections::BTreeMap;

use formats::facts::ClusterConfig;
use formats::guest_config::GuestConfig;
use formats::ha_config::{RuleIndex, Section};
use host::Node;
use tools::guests::{self, Kind};

use super::Config;
use super::rules::Cluster;

/// A resource that HA recovers on another node if its own node fails.
pub(crate) struct RecoverableResource<'a> {
    pub(crate) resource: &'a Section,
    pub(crate) vmid: u32,
    pub(crate) kind: Kind,
    pub(crate) current_node: String,
    pub(crate) config: GuestConfig,
    /// The other nodes on which the rules allow the resource to run.
    pub(crate) targets: Vec<String>,
}

/// Returns the names of the nodes, and the node of each guest.
pub(crate) fn cluster(node: &Node, cluster: &ClusterConfig) -> anyhow::Result<Cluster> {
    let mut guests = BTreeMap::new();
    for (name, node_guests) in observe::all_guests(node)? {
        guests.extend(
            node_guests.iter().map(|guest| (Kind::from_vmlist(&guest.kind).sid(guest.vmid), name.clone())),
        );
    }
    Ok(Cluster { nodes: cluster.nodes.iter().map(|node| node.name.clone()).collect(), guests })
}

/// Returns the resources of the configuration that HA would recover.
pub(crate) fn resources<'a>(
    node: &Node,
    cluster_config: &ClusterConfig,
    ha_config: &'a Config,
) -> anyhow::Result<Vec<RecoverableResource<'a>>> {
    let (cluster, placement) = (cluster(node, cluster_config)?, ha_config.placement());
    let (rules, mut resources) = (RuleIndex::new(&placement), Vec::new());
    for resource in ha_config.resources.iter().filter(|resource| resource.is_recoverable()) {
        let sid = resource.sid();
        // A guest that does not exist is reported by the `ha-rules` check.
        let Some(current_node) = cluster.guests.get(&sid) else { continue };
        let kind = if resource.kind == "ct" { Kind::Lxc } else { Kind::Qemu };
        let vmid = resource.id.parse()?;
        let config = guests::config(node, current_node, kind, vmid)?;
        let strict_rules = rules.strict_rules(&sid);
        let is_allowed = |node: &&String| strict_rules.iter().all(|rule| rule.priority(node).is_some());
        let targets = cluster.nodes.iter().filter(|node| *node != current_node).filter(is_allowed);
        resources.push(RecoverableResource {
            resource,
            vmid,
            kind,
            current_node: current_node.clone(),
            config,
            targets: targets.cloned().collect(),
        });
    }
    Ok(resources)
}
