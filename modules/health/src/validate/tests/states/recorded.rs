//! The recorded states: the tool output of a real cluster in each state, and the checks that the state must fail.

use std::fs;

use fake::{Fake, golden};

use crate::validate::tests::THREE_NODE_CONF;

/// A recorded state: its description, the node that it was recorded on, and the tool output (transcripts in
/// tests/golden).
pub(super) struct State {
    pub(super) description: &'static str,
    pub(super) node: (&'static str, &'static str),
    pub(super) conf: fn() -> String,
    /// The transcript of corosync-quorumtool, or of `pvecm status`, which includes that output. `None` means that
    /// corosync is down.
    pub(super) quorum: Option<&'static str>,
    /// The transcript of `corosync-cfgtool -s`. If `None`, the output is derived from `quorum`.
    pub(super) links: Option<&'static str>,
    /// The transcript that contains `.members`. If `None`, the file is derived from `quorum`.
    pub(super) members: Option<&'static str>,
    /// Applies any further known details of the state to the fake node.
    pub(super) extra_setup: fn(&Fake),
    /// The exact list of checks that fail, including those that only warn.
    pub(super) failing_checks: &'static [&'static str],
}

const PVE1: (&str, &str) = ("pve1", "10.88.0.11");
const PVE3: (&str, &str) = ("pve3", "10.88.0.13");

/// A healthy state of pve1. The other states override the fields that differ.
const HEALTHY: State = State {
    description: "",
    node: PVE1,
    conf: three_node_conf,
    quorum: None,
    links: None,
    members: None,
    extra_setup: |_| (),
    failing_checks: &[],
};

pub(super) const STATES: &[State] = &[
    State {
        description: "one node",
        conf: || golden::file_in("05-single-node/files/corosync-conf-pve"),
        quorum: Some("05-single-node/quorumtool-s"),
        links: Some("05-single-node/cfgtool-s"),
        members: Some("05-single-node/files/members"),
        ..HEALTHY
    },
    State {
        description: "one node, created by pvecm create with an address that it does not have",
        node: ("pve4", "10.88.0.14"),
        conf: || golden::file_in("03-create-errors/link0-not-local--after-conf"),
        quorum: Some("03-create-errors/link0-not-local--after-status"),
        failing_checks: &["address-told", "links-connected"],
        ..HEALTHY
    },
    State {
        description: "one node, created by pvecm create with a name that does not resolve",
        conf: || golden::file_in("03-create-errors/link0-unresolvable--after-conf"),
        failing_checks: &["members-complete", "pmxcfs-writable", "quorate", "services-enabled"],
        ..HEALTHY
    },
    State {
        description: "one node, created by pvecm create with the same address on both links, before pmxcfs has connected to \
             corosync",
        node: PVE3,
        conf: || golden::file_in("03-create-errors/link1-dup-address--after-conf"),
        quorum: Some("03-create-errors/link1-dup-address--after-status"),
        extra_setup: |fake| {
            let text = fs::read_to_string(fake.path("/etc/pve/.members")).unwrap();
            let disconnected =
                text.replace("\"quorate\": 1", "\"quorate\": 0").replace("\"online\": 1", "\"online\": 0");
            fake.machine().members = Some(disconnected);
            // At the time of the recording, the real node refused locks with "Permission denied".
            refuse_locks(fake);
        },
        failing_checks: &["config-current", "members-complete", "pmxcfs-writable", "quorate"],
        ..HEALTHY
    },
    State {
        description: "two nodes with the same ID after pvecm add",
        conf: || golden::file_in("07-add-errors/nodeid-taken--after-pve1-corosync-conf"),
        node: ("pve2", "10.88.0.12"),
        failing_checks: &[
            "config-current",
            "links-connected",
            "members-complete",
            "pmxcfs-writable",
            "quorate",
            "services-enabled",
        ],
        ..HEALTHY
    },
    State {
        description: "two nodes",
        node: ("pve2", "10.88.0.12"),
        conf: || golden::file_in("08-add-success/pve1-files/corosync-conf-pve"),
        quorum: Some("09-two-nodes/quorumtool-s"),
        links: Some("09-two-nodes/cfgtool-s"),
        members: Some("08-add-success/pve1-files/members"),
        ..HEALTHY
    },
    State {
        description: "three nodes",
        quorum: Some("12-three-nodes/pve1/quorumtool-s"),
        links: Some("12-three-nodes/pve1/cfgtool-s"),
        members: Some("12-three-nodes/pve1-files/members"),
        ..HEALTHY
    },
    State {
        description: "three nodes, seen from the third",
        node: PVE3,
        quorum: Some("12-three-nodes/pve3/quorumtool-s"),
        links: Some("12-three-nodes/pve3/cfgtool-s"),
        ..HEALTHY
    },
    State {
        description: "a node was admitted but never joined",
        conf: || {
            three_node_conf().replace("}\n\nquorum", "  node {\n    name: pve9\n    nodeid: 4\n    quorum_votes: 1\n    ring0_addr: 10.88.0.19\n  }\n}\n\nquorum")
        },
        quorum: Some("13-addnode-api/status-with-phantom-node"),
        members: Some("13-addnode-api/status-with-phantom-node"),
        failing_checks: &["links-connected", "members-complete"],
        ..HEALTHY
    },
    State {
        description: "one of three nodes is down",
        quorum: Some("14-one-down/quorumtool-s"),
        links: Some("14-one-down/cfgtool-s"),
        members: Some("14-one-down/members"),
        failing_checks: &["links-connected", "members-complete"],
        ..HEALTHY
    },
    State {
        description: "two of three nodes are down",
        quorum: Some("15-no-quorum/quorumtool-s"),
        links: Some("15-no-quorum/cfgtool-s"),
        members: Some("15-no-quorum/members"),
        failing_checks: &["links-connected", "members-complete", "pmxcfs-writable", "quorate"],
        ..HEALTHY
    },
    State {
        description: "one of three nodes is off, and files of two former nodes remain",
        conf: || golden::file_in("17-delnode/before"),
        quorum: Some("17-delnode/before"),
        extra_setup: add_former_node_files,
        failing_checks: &["links-connected", "members-complete", "no-former-members"],
        ..HEALTHY
    },
    State {
        description: "the same cluster after the offline node was removed",
        conf: || golden::file_in("17-delnode/after"),
        quorum: Some("17-delnode/after"),
        members: Some("17-delnode/after"),
        extra_setup: |fake| fake.write("/etc/pve/nodes/pve3/pve-ssl.pem", "left"),
        failing_checks: &["no-former-members"],
        ..HEALTHY
    },
    State {
        description: "a node that was removed while it was off and has booted again",
        node: PVE3,
        quorum: Some("17-delnode/removed-node-booted-pve3-view"),
        links: Some("17-delnode/removed-node-booted-pve3-view"),
        members: Some("17-delnode/removed-node-booted-pve3-view"),
        failing_checks: &["links-connected", "members-complete", "pmxcfs-writable", "quorate"],
        ..HEALTHY
    },
    State {
        description: "a node that was removed while running, which killed its corosync",
        node: ("pve2", "10.88.0.12"),
        failing_checks: &[
            "links-connected",
            "members-complete",
            "pmxcfs-writable",
            "quorate",
            "services-enabled",
        ],
        ..HEALTHY
    },
    State {
        description: "the cluster from which the running node was removed",
        conf: || conf_in("17-delnode/delnode-ONLINE-node"),
        quorum: Some("17-delnode/delnode-ONLINE-node"),
        extra_setup: |fake| fake.write("/etc/pve/nodes/pve2/pve-ssl.pem", "left"),
        failing_checks: &["no-former-members"],
        ..HEALTHY
    },
    State {
        description: "a separated node has rejoined, and files of two former nodes remain",
        conf: || conf_in("18-separate-node/9-after-rejoin"),
        quorum: Some("18-separate-node/9-after-rejoin"),
        extra_setup: add_former_node_files,
        failing_checks: &["no-former-members"],
        ..HEALTHY
    },
    State {
        description: "a reinstalled node was forced to join without quorum, seen from the first member",
        conf: || conf_in("19-rejoin-same-name/pve1-after-force"),
        quorum: Some("19-rejoin-same-name/pve1-after-force"),
        extra_setup: |fake| fake.write("/etc/pve/nodes/pve2/pve-ssl.pem", "left"),
        failing_checks: &[
            "links-connected",
            "members-complete",
            "no-former-members",
            "pmxcfs-writable",
            "quorate",
        ],
        ..HEALTHY
    },
    State {
        description: "a reinstalled node was forced to join with quorum",
        node: PVE3,
        conf: || conf_in("19-rejoin-same-name/quorate-conf-after-force"),
        quorum: Some("19-rejoin-same-name/quorate-pve3-after-force"),
        members: Some("19-rejoin-same-name/quorate-pve3-after-force"),
        ..HEALTHY
    },
    State {
        description: "the cluster after the removed node has booted again",
        conf: || golden::file_in("08-add-success/pve1-files/corosync-conf-pve"),
        quorum: Some("17-delnode/removed-node-booted-pve1-view"),
        ..HEALTHY
    },
    State {
        description: "a member whose peer was reinstalled under the same name",
        conf: || golden::file_in("08-add-success/pve1-files/corosync-conf-pve"),
        quorum: Some("19-rejoin-same-name/pve1-status"),
        failing_checks: &["links-connected", "members-complete", "pmxcfs-writable", "quorate"],
        ..HEALTHY
    },
    State {
        description: "two concurrent joins, seen from the first member",
        conf: concurrent_join_conf,
        quorum: Some("22-concurrent-join/pve1-after"),
        failing_checks: &["links-connected", "members-complete"],
        ..HEALTHY
    },
    State {
        description: "two concurrent joins, seen from the node that succeeded",
        node: PVE3,
        conf: concurrent_join_conf,
        quorum: Some("22-concurrent-join/state-pve3"),
        members: Some("22-concurrent-join/state-pve3"),
        failing_checks: &["links-connected", "members-complete"],
        ..HEALTHY
    },
    State {
        description: "two concurrent joins, seen from the node that hangs",
        node: ("pve4", "10.88.0.14"),
        conf: || {
            let pve3 = "  node {\n    name: pve3\n    nodeid: 4\n    quorum_votes: 1\n    ring0_addr: 10.88.0.13\n  }\n";
            concurrent_join_conf().replace(pve3, "").replace("config_version: 4", "config_version: 3")
        },
        quorum: Some("22-concurrent-join/state-pve4"),
        members: Some("22-concurrent-join/state-pve4"),
        failing_checks: &["links-connected", "members-complete", "pmxcfs-writable", "quorate"],
        ..HEALTHY
    },
    State {
        description: "two concurrent joins, seen from the node that hung, after its recovery",
        node: ("pve4", "10.88.0.14"),
        conf: concurrent_join_conf,
        quorum: Some("22-concurrent-join/recover-3-updatecerts"),
        // This was recorded on pve1, but pmxcfs has the same list on all members.
        members: Some("22-concurrent-join/recover-4-pve1-view"),
        ..HEALTHY
    },
    State {
        description: "the same address on both links after pvecm add",
        conf: duplicate_address_conf,
        quorum: Some("30-dual-link/05d-pve1-state"),
        links: Some("30-dual-link/05d-pve1-state"),
        members: Some("08-add-success/pve1-files/members"),
        failing_checks: &["config-current"],
        ..HEALTHY
    },
    State {
        description: "the same address on both links, seen from the other node",
        node: ("pve2", "10.88.0.12"),
        conf: duplicate_address_conf,
        quorum: Some("30-dual-link/05c-pve2-state"),
        links: Some("30-dual-link/05c-pve2-state"),
        members: Some("08-add-success/pve1-files/members"),
        failing_checks: &["config-current"],
        ..HEALTHY
    },
    State {
        description: "a join that stopped before the certificate was created",
        node: PVE3,
        conf: dual_link_conf,
        quorum: Some("30-dual-link/10-healthy-pve3/quorumtool-s"),
        links: Some("30-dual-link/10-healthy-pve3/cfgtool-s"),
        members: Some("30-dual-link/07c-state-pve3-after"),
        extra_setup: |fake| fs::remove_file(fake.path("/etc/pve/nodes/pve3/pve-ssl.pem")).unwrap(),
        failing_checks: &["certificates"],
    },
    State {
        description: "two links",
        conf: dual_link_conf,
        quorum: Some("30-dual-link/10-healthy-pve1/quorumtool-s"),
        links: Some("30-dual-link/10-healthy-pve1/cfgtool-s"),
        ..HEALTHY
    },
    State {
        description: "two links, seen from a node with a different ID and two votes",
        node: PVE3,
        conf: dual_link_conf,
        quorum: Some("30-dual-link/10-healthy-pve3/quorumtool-s"),
        links: Some("30-dual-link/10-healthy-pve3/cfgtool-s"),
        ..HEALTHY
    },
    State {
        description: "link 1 on a node is down, seen from another node",
        conf: dual_link_conf,
        quorum: Some("30-dual-link/11-link1-of-pve3-down-pve1/quorumtool-s"),
        links: Some("30-dual-link/11-link1-of-pve3-down-pve1/cfgtool-s"),
        failing_checks: &["links-connected"],
        ..HEALTHY
    },
    State {
        description: "link 1 on a node is down, seen from that node",
        node: PVE3,
        conf: dual_link_conf,
        quorum: Some("30-dual-link/11-link1-of-pve3-down-pve3/quorumtool-s"),
        links: Some("30-dual-link/11-link1-of-pve3-down-pve3/cfgtool-s"),
        failing_checks: &["links-connected"],
        ..HEALTHY
    },
];

/// Creates leftovers from two nodes that were removed long ago.
fn add_former_node_files(fake: &Fake) {
    for former in ["pve8", "pve9"] {
        fake.write(&format!("/etc/pve/nodes/{former}/pve-ssl.pem"), "left");
    }
}

/// Makes taking a lock fail, as pmxcfs does without quorum. The tests run as root, which may write anywhere, so the
/// lock directory is replaced with a file.
pub(super) fn refuse_locks(fake: &Fake) {
    let _ = fs::remove_dir_all(fake.path("/etc/pve/priv/lock"));
    fake.write("/etc/pve/priv/lock", "");
}

fn three_node_conf() -> String {
    golden::file_in(THREE_NODE_CONF)
}

fn dual_link_conf() -> String {
    golden::file_in("30-dual-link/10-conf")
}

fn duplicate_address_conf() -> String {
    golden::file_in("30-dual-link/05b-conf-after")
}

fn concurrent_join_conf() -> String {
    conf_in("22-concurrent-join/pve1-after")
}

/// Extracts corosync.conf from the recorded output of a case.
fn conf_in(case: &str) -> String {
    let text = golden::file_in(case);
    text[text.find("logging {").unwrap()..].to_owned()
}
