//! A standalone node: its commands, files and API (golden files in directories 01, 02, 70, 80 and 81).

use crate::session::{NO_STATUS, Session};

pub fn commands(session: &mut Session<'_>) {
    session.install_fresh(&["pve1"]);
    session.replay_all("01-standalone/*");
}

pub fn network(session: &mut Session<'_>) {
    session.install_fresh(&["pve1"]);
    session.replay_all("70-network/*");
}

pub fn settings(session: &mut Session<'_>) {
    session.install_fresh(&["pve1"]);
    session.run_ok("pve1", &format!("rm {NO_STATUS}"));
    session.replay_all("80-api/*");
}

pub fn additional_commands(session: &mut Session<'_>) {
    session.install_fresh(&["pve1"]);
    session.run_ok("pve1", &format!("rm {NO_STATUS}"));
    session.replay_all("81-more/*");
}

pub fn api(session: &mut Session<'_>) {
    session.install_fresh(&["pve1"]);
    let directory = "02-http-standalone";
    session.replay_in_order(directory, "user-admin-pve token-add-privsep0 token-add-privsep1");
    session.replay_in_order(directory, "ticket-good ticket-good-json");
    session.replay_all("02-http-standalone/html*");
    session.replay_all("02-http-standalone/ticket-*");
    session.replay_all("02-http-standalone/token-privsep*");
    session.replay_all("02-http-standalone/*-noauth");
    session.replay_all("02-http-standalone/admin-at-pve-*");
    session.replay_in_order(
        directory,
        "bad-ticket token-bad-secret get-access-ticket user-admin-del token-remove",
    );
}
