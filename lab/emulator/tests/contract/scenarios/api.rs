//! Creating and joining a cluster through the API (golden 20 and 21).

use crate::session::Session;

pub fn create(session: &mut Session<'_>) {
    session.fresh(&["pve1"]);
    session.sequence("20-api-create", "POST-cluster-config");
    session.wait_for_quorum("pve1", 1);
    session.wait_for_api("pve1");
    session.issued.forget_tickets();
    session.sequence("20-api-create", "task-log task-list");
    session.all("20-api-create/*");
}

pub fn join(session: &mut Session<'_>) {
    session.cluster(&["pve1"]);
    session.fresh(&["pve2"]);
    session.all("21-api-join/err-*");
    session.all("21-api-join/prep-*");
    session.sequence("21-api-join", "POST-join");
    session.wait_for_quorum("pve2", 2);
    session.wait_until("pve2", "test -e /etc/pve/local/pve-ssl.pem");
    session.wait_for_api("pve2");
    session.case("21-api-join/old-ticket-after");
    session.issued.forget_tickets();
    session.sequence("21-api-join", "task-status-after-new-login task-log-after");
    session.all("21-api-join/*");
}
