//! Creating and joining a cluster through the API (see the golden transcripts in 20-api-create and 21-api-join).

use crate::session::Session;

pub fn create(session: &mut Session<'_>) {
    session.install_fresh(&["pve1"]);
    session.replay_in_order("20-api-create", "POST-cluster-config");
    session.wait_for_quorum("pve1", 1);
    session.wait_for_api("pve1");
    session.issued.forget_tickets();
    session.replay_in_order("20-api-create", "task-log task-list");
    session.replay_all("20-api-create/*");
}

pub fn join(session: &mut Session<'_>) {
    session.form_cluster(&["pve1"]);
    session.install_fresh(&["pve2"]);
    session.replay_all("21-api-join/err-*");
    session.replay_all("21-api-join/prep-*");
    session.replay_in_order("21-api-join", "POST-join");
    session.wait_for_quorum("pve2", 2);
    session.wait_until("pve2", "test -e /etc/pve/local/pve-ssl.pem");
    session.wait_for_api("pve2");
    session.replay("21-api-join/old-ticket-after");
    session.issued.forget_tickets();
    session.replay_in_order("21-api-join", "task-status-after-new-login task-log-after");
    session.replay_all("21-api-join/*");
}
