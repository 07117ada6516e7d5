//! How far this node's clock is from those of other nodes, by the dates that their APIs give.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, UNIX_EPOCH};

use formats::finding::Finding;
use host::Node;
use host::https::{Ask, Exchange};
use tools::api::PORT;
use tools::time_sync::seconds_of_http_date;

/// PVE takes a ticket that is from the future by no more than this (pve-access-control, `verify_ticket`).
const GRACE: f64 = 300.0;
/// As many each node asks: in a ring every clock is compared with others, and no API is asked by all.
const ASKED: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(2);

/// Compares with the first few of the peers, which are given from the one after this node on.
pub fn compare(node: &Node, peers: &[(&str, IpAddr)]) -> anyhow::Result<Finding> {
    let asked = &peers[..peers.len().min(ASKED)];
    if asked.is_empty() {
        return Finding::skipped("there is no other node to ask");
    }
    let offsets = node.together(asked, ASKED, |(name, address)| Some((*name, offset(node, *address)?)));
    let known: Vec<(&str, f64)> = offsets.into_iter().flatten().collect();
    let Some((name, most)) = known.iter().copied().max_by(|one, other| one.1.abs().total_cmp(&other.1.abs()))
    else {
        return Finding::skipped("no other node's API returns the time");
    };
    let direction = if most > 0.0 { "ahead of" } else { "behind" };
    let finding = format!("the clock is at least {:.1} s {direction} that of {name}", most.abs());
    let hint = "let chrony on both nodes follow the same servers, then \"systemctl restart chrony\"";
    if most.abs() >= GRACE {
        return Finding::failed(format!("{finding}: tickets are refused from {GRACE:.0} s on"), hint);
    }
    if most.abs() >= 1.0 {
        return Finding::warned(finding, hint);
    }
    Finding::passed(format!("within a second of {} other nodes", known.len()))
}

/// How far this clock is ahead of a peer's, as a bound that is certain: the answer's date has whole seconds.
fn offset(node: &Node, address: IpAddr) -> Option<f64> {
    let question = Exchange { address: SocketAddr::new(address, PORT), ask: Ask::Date, timeout: TIMEOUT };
    let clock = || node.now().duration_since(UNIX_EPOCH).map_or(0.0, |since| since.as_secs_f64());
    let before = clock();
    let answered = node.https(&question).ok()?.date?;
    let after = clock();
    let date = seconds_of_http_date(&answered)? as f64;
    // Theirs was in [date, date + 1) at some moment between the two looks.
    let (ahead, behind) = (before - (date + 1.0), date - after);
    Some(if ahead > 0.0 {
        ahead
    } else if behind > 0.0 {
        -behind
    } else {
        0.0
    })
}
