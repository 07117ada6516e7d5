//! Removing nodes, separating a node without reinstalling it, and rejoining under the same name (golden files in
//! directories 17 to 19).

use crate::session::Session;

const NODES: [&str; 3] = ["pve1", "pve2", "pve3"];
/// The transcripts in 13-addnode-api left these directories on the recorded cluster.
const ADD_LEFTOVERS: &str = "mkdir /etc/pve/nodes/pve8 /etc/pve/nodes/pve9";

pub fn removal(session: &mut Session<'_>) {
    let directory = "17-delnode";
    session.form_cluster(&NODES);
    session.lab.kill("pve3");
    session.wait_for_quorum("pve1", 2);
    session.run_ok("pve1", ADD_LEFTOVERS);
    session.replay_in_order(directory, "before delnode-offline-success after delnode-again");
    session.replay_in_order(directory, "http-DELETE-no-csrf http-DELETE-self http-DELETE-unknown");
    session.lab.boot("pve3");
    session.replay_all("17-delnode/removed-node-booted-*");
}

/// A node is removed even if it is online, and it keeps its existing state.
pub fn online_node(session: &mut Session<'_>) {
    session.form_cluster(&NODES);
    session.replay_in_order("17-delnode", "delnode-ONLINE-node delnode-ONLINE-node--pve2-view");
}

pub fn separation(session: &mut Session<'_>) {
    session.form_cluster(&NODES);
    session.run_ok("pve3", ADD_LEFTOVERS);
    session.lab.kill("pve3");
    session.wait_for_quorum("pve1", 2);
    session.run_ok("pve1", "pvecm delnode pve3");
    session.lab.boot("pve3");
    session.replay_all("18-separate-node/*");
}

pub fn same_name(session: &mut Session<'_>) {
    session.form_cluster(&NODES);
    session.lab.kill("pve3");
    session.wait_for_quorum("pve1", 2);
    session.install_fresh(&["pve3"]);
    let directory = "19-rejoin-same-name";
    session.replay_in_order(
        directory,
        "quorate-fresh-node-same-name quorate-conf-after quorate-fresh-node-same-name-force",
    );
    session.wait_for_quorum("pve1", 3);
    session.replay_in_order(directory, "quorate-conf-after-force quorate-pve3-after-force");
}

/// The cluster's quorum depends on the node that is reinstalled.
pub fn same_name_without_quorum(session: &mut Session<'_>) {
    session.form_cluster(&["pve1", "pve3"]);
    session.lab.kill("pve3");
    session.wait_until("pve1", "grep -q '\"quorate\": 0' /etc/pve/.members");
    session.install_fresh(&["pve3"]);
    let directory = "19-rejoin-same-name";
    session.replay_in_order(
        directory,
        "fresh-node-same-name-still-in-cluster pve1-status fresh-node-same-name-force",
    );
    session.replay_in_order(directory, "pve1-after-force pve3-after-force");
}
