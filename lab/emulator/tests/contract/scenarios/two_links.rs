//! A cluster with two links: creation, joins with wrong links, the healthy state, and a disconnected link on one node
//! (golden files in 30-dual-link).

use crate::session::Session;

/// Returns the options with which the transcripts were recorded. Link 0 is preferred, and the third node has ID 7 and
/// two votes.
fn options(node: &str) -> String {
    let number = &node[3..];
    match node {
        "pve1" => "--link0 10.88.0.11,priority=20 --link1 10.89.0.11,priority=10".to_owned(),
        "pve3" => "--link0 10.88.0.13 --link1 10.89.0.13 --nodeid 7 --votes 2".to_owned(),
        _ => format!("--link0 10.88.0.1{number} --link1 10.89.0.1{number}"),
    }
}

pub fn two_links(session: &mut Session<'_>) {
    let nodes = ["pve1", "pve2", "pve3"];
    session.form_cluster_with(&nodes, options);
    nodes.iter().for_each(|node| session.wait_for_quorum(node, 3));
    session.replay_all("30-dual-link/10-*");
    session.lab.set_link("pve3", 1, false);
    session.wait_until("pve1", "corosync-cfgtool -s | grep disconnected");
    session.wait_until("pve3", "corosync-cfgtool -s | grep disconnected");
    session.replay_all("30-dual-link/11-*");
}

pub fn errors(session: &mut Session<'_>) {
    session.install_fresh(&["pve1", "pve2"]);
    session.replay("30-dual-link/01-create");
    session.wait_for_quorum("pve1", 1);
    session.replay_in_order("30-dual-link", "02-conf 03-join-no-links 04-join-link0-only");
    session.replay("30-dual-link/05-join-link1-address-wrong-net");
    session.wait_for_quorum("pve1", 2);
    session.replay_in_order("30-dual-link", "05b-conf-after 05c-pve2-state 05d-pve1-state");
}

/// A join that starts too early, and one that fails in its last step.
pub fn failing_joins(session: &mut Session<'_>) {
    session.install_fresh(&["pve1", "pve2", "pve3"]);
    // The early join must arrive before pmxcfs has connected to corosync.
    session.allow_corosync_connection(&["pve1"], false);
    session.replay_in_order("30-dual-link", "05e-create-again 06a-join-immediately-after-create-RACE");
    session.allow_corosync_connection(&["pve1"], true);
    session.wait_for_quorum("pve1", 1);
    session.issued.forget_tickets();
    let fault = r#"{"rename_fails":["/etc/pve/priv/authorized_keys"]}"#;
    session.run_ok("pve3", &format!("echo '{fault}' >/var/lib/pve-lab/faults.json"));
    session.replay("30-dual-link/07a-add-nodeid7-votes2-as-second-node");
    session.run_ok("pve3", "rm /var/lib/pve-lab/faults.json");
    session.wait_for_quorum("pve1", 2);
    session.replay("30-dual-link/06-join-both-links-pvesh");
    session.wait_for_quorum("pve1", 3);
    session.replay("30-dual-link/07c-state-pve3-after");
}
