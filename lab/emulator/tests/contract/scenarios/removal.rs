//! Removing nodes, separating a node without reinstalling it, and rejoining under the same name (golden 17 to 19).

use crate::session::Session;

const NODES: [&str; 3] = ["pve1", "pve2", "pve3"];

pub fn removal(session: &mut Session<'_>) {
    let directory = "17-delnode";
    session.cluster(&NODES);
    session.bench.kill("pve3");
    session.wait_for_quorum("pve1", 2);
    // The transcripts in group 13 left these directories on the recorded cluster.
    session.run_ok("pve1", "mkdir /etc/pve/nodes/pve8 /etc/pve/nodes/pve9");
    session.sequence(directory, "before delnode-offline-success after delnode-again");
    session.sequence(directory, "http-DELETE-no-csrf http-DELETE-self http-DELETE-unknown");
    session.bench.boot("pve3");
    session.all("17-delnode/removed-node-booted-*");
}

/// A node is removed even if it is online, and it keeps its existing state.
pub fn online_node(session: &mut Session<'_>) {
    session.cluster(&NODES);
    session.sequence("17-delnode", "delnode-ONLINE-node delnode-ONLINE-node--pve2-view");
}

pub fn separation(session: &mut Session<'_>) {
    session.cluster(&NODES);
    session.bench.kill("pve3");
    session.wait_for_quorum("pve1", 2);
    session.run_ok("pve1", "pvecm delnode pve3");
    session.bench.boot("pve3");
    session.all("18-separate-node/*");
}

pub fn same_name(session: &mut Session<'_>) {
    session.cluster(&NODES);
    session.bench.kill("pve3");
    session.wait_for_quorum("pve1", 2);
    session.reinstall("pve3");
    let directory = "19-rejoin-same-name";
    session.sequence(
        directory,
        "quorate-fresh-node-same-name quorate-conf-after quorate-fresh-node-same-name-force",
    );
    session.wait_for_quorum("pve1", 3);
    session.sequence(directory, "quorate-conf-after-force quorate-pve3-after-force");
}

/// The cluster's quorum depends on the node that is reinstalled.
pub fn same_name_without_quorum(session: &mut Session<'_>) {
    session.cluster(&["pve1", "pve3"]);
    session.bench.kill("pve3");
    session.wait_until("pve1", "grep -q '\"quorate\": 0' /etc/pve/.members");
    session.reinstall("pve3");
    let directory = "19-rejoin-same-name";
    session.sequence(directory, "fresh-node-same-name-still-in-cluster pve1-status fresh-node-same-name-force");
    session.sequence(directory, "pve1-after-force pve3-after-force");
}
