//! What prevents a quorum device, and against its removal, each by a stable id.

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

use super::{Facts, PORT, Request, UNIT, address, helps};

/// Describes every refusal to add or remove a quorum device, for the documentation.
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
        "Bring the members online. See [No quorum](trouble.md#no-quorum).",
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

/// Every reason against adding the device, or against what is left to do on this member.
pub fn against_setup(node: &Node, facts: &Facts, request: &Request) -> anyhow::Result<Vec<Finding>> {
    let mut faults = Vec::new();
    let nodes = facts.conf.nodes();
    let host = request.host.as_str();
    let mut refuse_if = |is_so: bool, id: &'static str, text: String| {
        if is_so {
            faults.push(Finding::error(id, text));
        }
    };
    refuse_if(
        !facts.daemon.is_installed(),
        "not-installed",
        format!("{UNIT} is not installed on this node: apt-get install {UNIT}"),
    );
    match facts.conf.qdevice_host() {
        Some(other) => refuse_if(
            other != host,
            "other-device",
            format!(
                "the cluster has a quorum device at {other}: remove it first (sddc.pve.qdevice with \
                 pve_qdevice_state=absent)"
            ),
        ),
        None => {
            refuse_if(
                facts.conf.qdevice_votes() > 0,
                "other-device",
                "the cluster has a quorum device of another model: remove it first".to_owned(),
            );
            let (count, votes) = (nodes.len(), facts.conf.expected_votes());
            refuse_if(
                !helps(&nodes),
                "odd-votes",
                format!(
                    "the cluster has {count} nodes with {votes} votes. A quorum device helps only with an even \
                     number; with an odd number the whole cluster would depend on the device (pvecm(1), \"QDevice\"): add or \
                     remove a node first"
                ),
            );
        }
    }
    for finding in facts.wanted(request).problems() {
        // Each names what to change.
        refuse_if(true, "corosync-conf", finding);
    }
    let offline = offline(facts);
    refuse_if(
        !offline.is_empty(),
        "nodes-offline",
        format!(
            "{} not online, and would come back with an older corosync.conf: bring all nodes up first",
            offline.join(", ")
        ),
    );
    refuse_if(
        !facts.status.quorum.quorate,
        "no-quorum",
        "the cluster has no quorum: bring its nodes up first".to_owned(),
    );
    let address = address(request)?;
    let is_own = |node: &ConfNode| node.links.values().any(|own| addresses_equal(own, host));
    refuse_if(
        nodes.iter().any(is_own),
        "host-is-member",
        format!("{host} is an address of a member: use a host outside of the cluster"),
    );
    if let Err(error) = node.connect(SocketAddr::new(address, PORT), Duration::from_secs(5)) {
        // Before QNetd was told to serve, a host that says no is one that is there.
        let is_to_come = request.authority.is_none() && error.kind() == ErrorKind::ConnectionRefused;
        refuse_if(
            !is_to_come,
            "qnetd-unreachable",
            format!(
                "nothing answers at {host}, port {PORT}/tcp, from this node ({error}): check that the address is right, and \
                 what firewalls let through"
            ),
        );
    }
    Ok(faults)
}

/// Every reason against taking the device away.
pub fn against_removal(facts: &Facts) -> Vec<Finding> {
    if facts.conf.qdevice_votes() == 0 {
        return Vec::new();
    }
    let mut faults = Vec::new();
    let nodes = facts.conf.nodes();
    let is_online = |node: &&ConfNode| facts.status.quorum.members.contains(&node.nodeid);
    let up: Vec<&ConfNode> = nodes.iter().filter(is_online).collect();
    let options = Options { device: None, ..facts.conf.quorum_options() };
    let (online, expected) = (votes(up.iter().copied()), options.expected(&nodes));
    let needed = options.quorum(&nodes, up.len());
    if online < needed {
        faults.push(Finding::error("quorum-forecast", format!(
                "removing the device would cost quorum ({online} of {expected} votes left, {needed} needed): bring the other \
                 members up first ({})",
                offline(facts).join(", ")
            )));
    }
    // Its daemons stop first, and only with quorum can it be taken out of the configuration then.
    let with_device = facts.conf.expected_votes() + facts.conf.qdevice_votes();
    if online >= needed && online < with_device / 2 + 1 {
        faults.push(Finding::error("quorum-forecast", format!(
                "removing the device would cost quorum meanwhile ({online} of {with_device} votes left): bring the other \
                 members up first ({})",
                offline(facts).join(", ")
            )));
    }
    if facts.is_ha_active {
        faults.push(Finding::error("ha-active", format!("high availability is active on this node, and without \
                                                            the device the next node that fails may cost quorum, and \
                                                            this one be fenced: {DISARM_HINT}"
        )));
    }
    faults
}

/// Listed nodes that are not members now.
pub fn offline(facts: &Facts) -> Vec<String> {
    let mut names = Vec::new();
    for node in facts.conf.nodes() {
        if !facts.status.quorum.members.contains(&node.nodeid) {
            names.push(node.name);
        }
    }
    names
}
