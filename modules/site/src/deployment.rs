//! Compares the cluster with the inventory for `deploy`: which of its parts can run, and which differences it leaves to
//! other playbooks. Changes nothing.

use ansible_module::Returns;
use formation::modules::pve_inventory_info;
use formation::preflight::link_networks::parse_networks;
use formats::corosync_conf::{ConfNode, CorosyncConf};
use formats::facts::ClusterState;
use formats::inventory::{DesiredNode, hosts};
use formats::network::Network;
use host::Node;
use repair::links::{ActiveLinks, Change, desired_links};
use repair::qdevice;

use super::fields::Failure;
use super::plan::Variables;
use super::spec::Output;
use super::step::Step;

/// The result fields of the comparison.
#[derive(Debug, Default, Returns)]
pub struct Deployment {
    /// Whether any node is in the cluster.
    has_cluster: bool,
    /// Whether Ceph is set up in the cluster.
    has_ceph: bool,
    /// Whether a new node is in HA maintenance mode until it has the disks of the HA guests.
    has_waiting_node: bool,
    /// Whether the cluster has a quorum device.
    has_qdevice: bool,
    /// Whether the votes call for a quorum device. In check mode, they include those of the nodes that have yet to join.
    needs_qdevice: bool,
    /// The nodes that have responded and are not members.
    joining: Vec<String>,
    /// The members that have not responded, or are not in the play.
    unchecked: Vec<String>,
    /// The differences from the inventory that C(deploy) does not change, each with its remedy.
    differences: Vec<String>,
}

/// Runs the comparison. Runs once, on a member if there is one.
pub(crate) fn compare(node: &Node, step: &mut Step<'_>) -> Result<Output, Failure> {
    let variables = Variables::read(&step.args.variables.clone().unwrap_or_default())
        .map_err(|errors| Failure::new(errors.join("; ")))?
        .inventory;
    let entries = pve_inventory_info::hosts(step.args.hosts.clone().unwrap_or_default())?;
    // Only explicit settings are compared, so the default link of a joining node is discarded.
    let nodes = hosts::nodes(&entries, &variables.cluster_name).into_iter().zip(entries);
    let nodes: Vec<DesiredNode> =
        nodes.map(|(node, host)| DesiredNode { links: host.links, address: String::new(), ..node }).collect();
    let networks = parse_networks(variables.pve_links)?;
    let mut deployment = evaluate(&variables.cluster_name, &nodes, &networks, step.check_mode)?;
    let is_member =
        |node: &DesiredNode| node.facts().is_some_and(|facts| facts.state == ClusterState::Member);
    if nodes.iter().any(is_member) {
        deployment.has_ceph = node.pmxcfs().exists(tools::ceph::CONF)?;
        deployment.has_waiting_node = !ha::awaiting_disks::in_service(node)?.is_empty();
    }
    Ok(Output { deployment: Some(deployment), ..Output::default() })
}

fn evaluate(
    cluster_name: &str,
    nodes: &[DesiredNode],
    networks: &[(u8, Network)],
    check_mode: bool,
) -> anyhow::Result<Deployment> {
    let clusters = nodes.iter().filter_map(|node| node.facts()?.cluster.as_ref());
    let cluster =
        clusters.filter(|cluster| cluster.name == cluster_name).max_by_key(|cluster| cluster.config_version);
    let conf = cluster.map(|cluster| CorosyncConf::parse(&cluster.text)).transpose()?;
    let members = conf.as_ref().map(CorosyncConf::nodes).unwrap_or_default();
    let is_outside = |node: &&DesiredNode| node.facts().is_some_and(|facts| facts.cluster.is_none());
    let joining: Vec<&DesiredNode> = nodes.iter().filter(is_outside).collect();
    let is_listed = |node: &DesiredNode| members.iter().any(|member| member.name == node.name);
    let additions = joining.iter().filter(|node| check_mode && !is_listed(node));
    let voters: Vec<ConfNode> =
        members.iter().cloned().chain(additions.map(|node| node.to_conf_node(0))).collect();
    let has_responded = |name: &String| nodes.iter().any(|node| node.name == *name && node.facts().is_some());
    Ok(Deployment {
        has_cluster: cluster.is_some(),
        has_ceph: false,
        has_waiting_node: false,
        has_qdevice: cluster.is_some_and(|cluster| cluster.qdevice),
        needs_qdevice: qdevice::is_useful(&voters),
        joining: joining.iter().map(|node| node.name.clone()).collect(),
        unchecked: members
            .iter()
            .map(|member| member.name.clone())
            .filter(|name| !has_responded(name))
            .collect(),
        differences: conf.map(|conf| differences(&conf, nodes, networks)).unwrap_or_default(),
    })
}

fn differences(conf: &CorosyncConf, nodes: &[DesiredNode], networks: &[(u8, Network)]) -> Vec<String> {
    let mut differences = Vec::new();
    let mut has_all_facts = true;
    for ConfNode { name, nodeid, votes, .. } in conf.nodes() {
        let node = nodes.iter().find(|node| node.name == name);
        has_all_facts &= node.is_some_and(|node| node.facts().is_some_and(|facts| facts.cluster.is_some()));
        let Some(node) = node else {
            differences.push(format!(
                "{name} is a member, but is not in the inventory: add it, or run sddc.pve.remove -e pve_remove={name}"
            ));
            continue;
        };
        if let Some(desired) = node.nodeid.filter(|desired| *desired != nodeid) {
            differences.push(format!(
                "{name} has node ID {nodeid}, but pve_nodeid={desired}: correct the inventory, or run sddc.pve.rejoin -e \
                 pve_rejoin={name}"
            ));
        }
        if let Some(desired) = node.votes.filter(|desired| *desired != votes) {
            differences.push(format!(
                "{name} has quorum_votes {votes}, but pve_votes={desired}: correct the inventory, or change \
                 /etc/pve/corosync.conf and increase its config_version"
            ));
        }
    }
    // An inventory without links accepts those that the cluster has.
    let has_links =
        !networks.is_empty() || nodes.iter().any(|node| node.links.iter().flatten().next().is_some());
    if has_links && has_all_facts {
        differences.extend(link_difference(conf, nodes, networks));
    }
    differences
}

/// Returns what `links` would change, or why it would refuse to.
fn link_difference(conf: &CorosyncConf, nodes: &[DesiredNode], networks: &[(u8, Network)]) -> Option<String> {
    let links = conf.cluster_links();
    let active = ActiveLinks { working: links.keys().copied().collect(), links };
    let changes = desired_links(conf, &active.links, nodes, networks)
        .map_err(|problems| problems.join("; "))
        .and_then(|desired| active.changes(&desired).map_err(|error| format!("{error:#}")));
    let details = match changes {
        Ok(changes) if changes.is_empty() => return None,
        Ok(changes) => changes.iter().map(Change::to_string).collect::<Vec<_>>().join(", "),
        Err(problems) => problems,
    };
    Some(format!("the corosync links differ ({details}): run sddc.pve.links"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use fake::{Fake, golden};
    use formats::corosync_conf::LinkAddress;
    use observe::gather::gather;

    use super::*;

    /// Returns the members of a pair, and then as many standalone nodes as `count` requires.
    fn nodes(count: u8) -> Vec<DesiredNode> {
        let conf = golden::file_in("08-add-success/pve1-files/corosync-conf-pve");
        let node = |number: u8| {
            let (name, address) = (format!("pve{number}"), format!("10.88.0.1{number}"));
            let fake = if number <= 2 {
                Fake::member(&name, &address, &conf)
            } else {
                Fake::standalone(&name, &address)
            };
            let info = Some(Box::new(gather(&fake.node(), Duration::from_secs(1))));
            DesiredNode { name, info, ..DesiredNode::default() }
        };
        (1..=count).map(node).collect()
    }

    fn preview(nodes: &[DesiredNode]) -> Deployment {
        evaluate("oracle", nodes, &[], true).unwrap()
    }

    #[test]
    fn a_preview_counts_the_votes_of_the_nodes_that_have_yet_to_join() {
        assert_eq!([2, 3, 4].map(|count| preview(&nodes(count)).needs_qdevice), [true, false, true]);
        let growing = preview(&nodes(3));
        assert_eq!((growing.has_cluster, growing.joining), (true, vec!["pve3".to_owned()]));
        // After a failed join, the pair still needs its device.
        assert!(evaluate("oracle", &nodes(3), &[], false).unwrap().needs_qdevice);
        let new = preview(&nodes(4)[2..]);
        assert_eq!((new.has_cluster, new.needs_qdevice, new.differences.len()), (false, true, 0));
    }

    #[test]
    fn only_what_the_inventory_specifies_can_differ() {
        let mut nodes = nodes(2);
        assert_eq!(preview(&nodes).differences, Vec::<String>::new());
        let link = |priority| vec![LinkAddress { number: 0, address: "10.88.0.11".to_owned(), priority }];
        (nodes[0].links, nodes[0].nodeid, nodes[1].votes) = (Some(link(None)), Some(1), Some(1));
        assert_eq!(preview(&nodes).differences, Vec::<String>::new());
        (nodes[0].links, nodes[0].nodeid, nodes[1].votes) = (Some(link(Some(5))), Some(7), Some(2));
        let differences = preview(&nodes).differences;
        assert_eq!(differences.len(), 3, "{differences:?}");
        assert!(differences[0].starts_with("pve1 has node ID 1, but pve_nodeid=7"), "{differences:?}");
        assert!(differences[1].starts_with("pve2 has quorum_votes 1, but pve_votes=2"), "{differences:?}");
        assert!(differences[2].ends_with("run sddc.pve.links"), "{differences:?}");
    }

    #[test]
    fn a_member_that_the_inventory_lacks_is_a_difference() {
        let deployment = preview(&nodes(1));
        assert_eq!(deployment.unchecked, ["pve2"]);
        assert_eq!(
            deployment.differences,
            [
                "pve2 is a member, but is not in the inventory: add it, or run sddc.pve.remove -e pve_remove=pve2"
            ]
        );
    }
}
