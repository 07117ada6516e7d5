//! The checks that can prevent adding or removing a quorum device, each with a stable ID.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use formats::check::Check;
use formats::corosync_conf::ConfNode;
use formats::finding::Finding;
use formats::network::addresses_equal;
use formats::votequorum::{Options, votes};
use host::Node;
use tools::lrm::DISARM_HINT;

use super::{Facts, PORT, Request, UNIT, is_useful, qnetd_address};

/// Describes each check that can prevent adding or removing a quorum device, for the documentation.
pub const REFUSALS: &[Check] = &[
    Check::mandatory(
        "not-installed",
        "The package corosync-qdevice is installed on the members, and corosync-qnetd on the QNetd host.",
        "Run `qdevice`, which installs them.",
        (),
    ),
    Check::mandatory(
        "other-device",
        "The cluster has no other quorum device.",
        "First run `qdevice` with `pve_qdevice_state=absent`.",
        (),
    ),
    Check::mandatory(
        "odd-votes",
        "The cluster has an even number of votes. With an odd number, the whole cluster would depend on the \
         device.",
        "Add or remove a node first.",
        (),
    ),
    Check::mandatory(
        "corosync-conf",
        "The cluster's corosync.conf would be valid with the device.",
        "Correct the setting in `/etc/pve/corosync.conf` that is given in the message, and increase \
         `config_version`.",
        (),
    ),
    Check::mandatory(
        "nodes-offline",
        "All members are online. An offline member would come back with an outdated corosync.conf.",
        "Bring all nodes online.",
        (),
    ),
    Check::mandatory(
        "no-quorum",
        "The cluster has quorum.",
        "Bring the members online. See [No quorum](troubleshooting.md#no-quorum).",
        (),
    ),
    Check::mandatory(
        "host-is-member",
        "The address of the QNetd host does not belong to a member.",
        "Use a host outside the cluster.",
        (),
    ),
    Check::mandatory(
        "qnetd-unreachable",
        "Every member can reach TCP port 5403 on the QNetd host.",
        "Check the address and the firewalls.",
        (),
    ),
    Check::mandatory(
        "quorum-forecast",
        "The cluster keeps quorum during and after the removal of the device.",
        "Bring the other members online.",
        (),
    ),
    Check::mandatory(
        "ha-active",
        "HA is not active when the device is removed. Without the device, the next node failure could cost \
         quorum and fence the remaining nodes.",
        "Disarm HA as the message describes, and arm it again afterwards.",
        (),
    ),
];

/// Returns every reason for refusing to add the device or to complete its setup on this member.
pub fn setup_refusals(node: &Node, facts: &Facts, request: &Request) -> anyhow::Result<Vec<Finding>> {
    let mut refusals = Vec::new();
    let nodes = facts.conf.nodes();
    let host = request.host.as_str();
    let mut refuse_if = |condition: bool, id: &'static str, text: String| {
        if condition {
            refusals.push(Finding::error(id, text));
        }
    };
    refuse_if(
        !facts.daemon.is_installed(),
        "not-installed",
        format!("{UNIT} is not installed on this node: run \"apt-get install {UNIT}\""),
    );
    match facts.conf.qdevice_host() {
        Some(current_host) => refuse_if(
            current_host != host,
            "other-device",
            format!(
                "the cluster already has a quorum device at {current_host}: remove it first by running sddc.pve.qdevice \
                 with pve_qdevice_state=absent"
            ),
        ),
        None => {
            refuse_if(
                facts.conf.qdevice_votes() > 0,
                "other-device",
                "the cluster already has a quorum device of a different model: remove it first".to_owned(),
            );
            let (count, votes) = (nodes.len(), facts.conf.expected_votes());
            refuse_if(
                !is_useful(&nodes),
                "odd-votes",
                format!(
                    "the cluster has {count} nodes with {votes} votes, but a quorum device requires even numbers, \
                     because otherwise the whole cluster would depend on it (pvecm(1), \"QDevice\"): add or remove a \
                     node first"
                ),
            );
        }
    }
    for problem in facts.desired_conf(request).problems() {
        // Each problem already includes its remedy.
        refuse_if(true, "corosync-conf", problem);
    }
    let offline = offline_nodes(facts);
    refuse_if(
        !offline.is_empty(),
        "nodes-offline",
        format!(
            "offline members ({}) would come back with an outdated corosync.conf: bring all nodes online first",
            offline.join(", ")
        ),
    );
    refuse_if(
        !facts.status.quorum.quorate,
        "no-quorum",
        "the cluster has no quorum: bring its nodes online first".to_owned(),
    );
    let address = qnetd_address(request)?;
    let has_host_address =
        |node: &ConfNode| node.links.values().any(|link_address| addresses_equal(link_address, host));
    refuse_if(
        nodes.iter().any(has_host_address),
        "host-is-member",
        format!("{host} belongs to a cluster member: use a host outside the cluster"),
    );
    if let Err(error) = node.connect(SocketAddr::new(address, PORT), Duration::from_secs(5)) {
        // Until QNetd has been set up, a refused connection is enough to show that the host is reachable.
        let is_not_started_yet = request.ca.is_none() && error.kind() == ErrorKind::ConnectionRefused;
        refuse_if(
            !is_not_started_yet,
            "qnetd-unreachable",
            format!(
                "this node cannot connect to {host} on port {PORT}/tcp ({error}): check the address and the \
                 firewalls"
            ),
        );
    }
    Ok(refusals)
}

/// Returns every reason for refusing to remove the device.
pub fn removal_refusals(facts: &Facts) -> Vec<Finding> {
    if facts.conf.qdevice_votes() == 0 {
        return Vec::new();
    }
    let mut refusals = Vec::new();
    let nodes = facts.conf.nodes();
    let is_online = |node: &&ConfNode| facts.status.quorum.members.contains(&node.nodeid);
    let online_nodes: Vec<&ConfNode> = nodes.iter().filter(is_online).collect();
    let options = Options { device: None, ..facts.conf.quorum_options() };
    let (online, expected) = (votes(online_nodes.iter().copied()), options.expected(&nodes));
    let needed = options.quorum(&nodes, online_nodes.len());
    if online < needed {
        refusals.push(Finding::error("quorum-forecast", format!(
                "the cluster would lose quorum without the device ({online} of {expected} votes left, {needed} \
                 needed): first bring the other members online ({})",
                offline_nodes(facts).join(", ")
            )));
    }
    // The daemons are stopped first, and the cluster must still have quorum after that to remove the device from
    // corosync.conf.
    let votes_with_device = facts.conf.expected_votes() + facts.conf.qdevice_votes();
    if online >= needed && online < votes_with_device / 2 + 1 {
        refusals.push(Finding::error("quorum-forecast", format!(
                "the cluster would lose quorum while the device is being removed ({online} of {votes_with_device} votes \
                 left): first bring the other members online ({})",
                offline_nodes(facts).join(", ")
            )));
    }
    if facts.is_ha_active {
        refusals.push(Finding::error("ha-active", format!("HA is active on this node, and without the device the next node failure could cost quorum and fence \
             this node: {DISARM_HINT}"
        )));
    }
    refusals
}

/// Returns the names of the nodes in corosync.conf that are not online.
pub fn offline_nodes(facts: &Facts) -> Vec<String> {
    let mut names = Vec::new();
    for node in facts.conf.nodes() {
        if !facts.status.quorum.members.contains(&node.nodeid) {
            names.push(node.name);
        }
    }
    names
}
