//! Creating a cluster: requests that are refused, requests that are wrongly accepted, and the resulting state (see the
//! golden transcripts in directories 03 to 06).

use crate::session::Session;

pub fn refusals(session: &mut Session<'_>) {
    session.install_fresh(&["pve1", "pve2"]);
    session.replay_all("03-create-errors/name-*");
    session.replay_all("03-create-errors/nodeid-*");
    session.replay_all("03-create-errors/votes-*");
    session.replay_all("03-create-errors/link0-bad-*");
    session.replay_all("03-create-errors/api-create-*");
    session.replay_in_order("03-create-errors", "extra-arg link8 unknown-option");
    // None of these attempts should have created a cluster.
    session.run_ok("pve1", "test ! -e /etc/pve/corosync.conf");
}

/// Links that PVE accepts but corosync cannot use.
pub fn unusable_links(session: &mut Session<'_>) {
    let nodes = ["pve1", "pve3", "pve4"];
    session.install_fresh(&nodes);
    // These transcripts were recorded in the few seconds after creation during which /etc/pve is not yet writable.
    session.allow_corosync_connection(&nodes, false);
    for (case, node) in
        [("link0-not-local", "pve4"), ("link1-dup-address", "pve3"), ("link0-unresolvable", "pve1")]
    {
        session.replay(&format!("03-create-errors/{case}"));
        session.replay_all(&format!("03-create-errors/{case}--after-write"));
        session.allow_corosync_connection(&[node], true);
        if case != "link0-unresolvable" {
            session.wait_for_quorum(node, 1);
        }
        session.replay_all(&format!("03-create-errors/{case}--after-*"));
    }
}

pub fn success(session: &mut Session<'_>) {
    session.install_fresh(&["pve1"]);
    session.replay("04-create-success/pvecm-create");
    session.wait_for_quorum("pve1", 1);
    session.replay_all("04-create-success/task-log");
    session.replay_all("05-single-node/*");
    let directory = "06-create-again";
    session.replay_in_order(
        directory,
        "pvecm-create-same pvecm-create-other api-create updatecerts updatecerts-force",
    );
    session.replay_in_order(
        directory,
        "cert-after-force expected-1 expected-3 status-after-expected-3 expected-back",
    );
    session.replay_in_order(directory, "delnode-self delnode-unknown");
    session.install_fresh(&["pve1"]);
    session.replay("04-create-success/pvecm-create-2nd-sample");
}
