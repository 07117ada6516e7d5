//! A standalone node: its commands, files and API (golden 01, 02, 70, 80 and 81).

use crate::session::{NO_STATUS, Session};

pub fn commands(session: &mut Session<'_>) {
    session.fresh(&["pve1"]);
    session.all("01-standalone/*");
}

pub fn network(session: &mut Session<'_>) {
    session.fresh(&["pve1"]);
    session.all("70-network/*");
}

pub fn settings(session: &mut Session<'_>) {
    session.fresh(&["pve1"]);
    session.run_ok("pve1", &format!("rm {NO_STATUS}"));
    session.all("80-api/*");
}

pub fn more(session: &mut Session<'_>) {
    session.fresh(&["pve1"]);
    session.run_ok("pve1", &format!("rm {NO_STATUS}"));
    session.all("81-more/*");
}

pub fn api(session: &mut Session<'_>) {
    session.fresh(&["pve1"]);
    let directory = "02-http-standalone";
    session.sequence(directory, "user-admin-pve token-add-privsep0 token-add-privsep1");
    session.sequence(directory, "ticket-good ticket-good-json");
    session.all("02-http-standalone/html*");
    session.all("02-http-standalone/ticket-*");
    session.all("02-http-standalone/token-privsep*");
    session.all("02-http-standalone/*-noauth");
    session.all("02-http-standalone/admin-at-pve-*");
    session.sequence(directory, "bad-ticket token-bad-secret get-access-ticket user-admin-del token-remove");
}
