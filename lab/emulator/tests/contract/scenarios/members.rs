//! A three-node cluster: healthy, with one node down, without quorum, and admitting further nodes (golden files in
//! directories 12 to 15).

use crate::session::Session;

const NODES: [&str; 3] = ["pve1", "pve2", "pve3"];

pub fn three_nodes(session: &mut Session<'_>) {
    session.form_cluster(&NODES);
    NODES.iter().for_each(|node| session.wait_for_quorum(node, 3));
    session.replay_all("12-three-nodes/*");
}

pub fn admission(session: &mut Session<'_>) {
    let directory = "13-addnode-api";
    session.form_cluster(&NODES);
    session.replay_in_order(
        directory,
        "pvesh-create-nodes-existing pvesh-create-nodes-existing-force conf-after-force",
    );
    session.replay_in_order(
        directory,
        "pvesh-create-nodes-new-no-args conf-after-no-args pvesh-create-nodes-new-apiver",
    );
    // corosync reloads its configuration after the command has exited.
    session.wait_until("pve1", "grep -q '\"pve9\"' /etc/pve/.members");
    session.replay_in_order(directory, "status-with-phantom-node delnode-phantom pvesh-create-nodes-badname");
    session.replay_in_order(
        directory,
        "pvesh-create-nodes-dup-ip pvesh-create-nodes-link1 pvesh-create-nodes-apiver-0",
    );
    session.replay_in_order(
        directory,
        "pvecm-addnode-cli join-info-with-phantom-node join-info-with-phantom-node-http",
    );
    session.replay_in_order(directory, "cluster-status-with-phantom-node-http join-info-phantom-cleanup");
}

pub fn without_quorum(session: &mut Session<'_>) {
    session.form_cluster(&NODES);
    // The recorded cluster had this API token too, and the token file appears in a directory listing.
    session.replay("12-three-nodes/token-on-cluster");
    session.lab.kill("pve3");
    session.wait_for_quorum("pve1", 2);
    session.replay_all("14-one-down/*");
    session.install_fresh(&["pve4"]);
    session.lab.kill("pve2");
    session.wait_until("pve1", "grep -q '\"quorate\": 0' /etc/pve/.members");
    session.replay_all("15-no-quorum/*");
}
