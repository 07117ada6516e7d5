//! Measures the offset between this node's clock and those of other nodes, using the `Date` headers of their APIs.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, UNIX_EPOCH};

use formats::finding::Finding;
use host::Node;
use host::https::{Exchange, Purpose};
use tools::api::PORT;
use tools::time_sync::parse_http_date;

/// How far in the future a ticket's timestamp may be for Proxmox VE to accept it, in seconds (pve-access-control,
/// `verify_ticket`).
const TICKET_TOLERANCE_SECS: f64 = 300.0;
/// The number of peers that each node queries. The nodes form a ring, so every clock is compared with others and no API
/// is queried by all nodes.
const PEER_COUNT: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(2);

/// Compares the clock with those of the first few `peers`, which must be in ring order, starting with the node after
/// this one.
pub fn compare(node: &Node, peers: &[(&str, IpAddr)]) -> anyhow::Result<Finding> {
    let queried = &peers[..peers.len().min(PEER_COUNT)];
    if queried.is_empty() {
        return Finding::skipped("there is no other node to compare with");
    }
    let offsets =
        node.parallel_map(queried, PEER_COUNT, |(name, address)| Some((*name, offset(node, *address)?)));
    let measured: Vec<(&str, f64)> = offsets.into_iter().flatten().collect();
    let Some((name, largest)) = measured.iter().copied().max_by(|a, b| a.1.abs().total_cmp(&b.1.abs()))
    else {
        return Finding::skipped("none of the other nodes' APIs returned the time");
    };
    let direction = if largest > 0.0 { "ahead of" } else { "behind" };
    let finding = format!("the clock is at least {:.1} s {direction} that of {name}", largest.abs());
    let hint =
        "configure chrony on both nodes to use the same servers, then run \"systemctl restart chrony\"";
    if largest.abs() >= TICKET_TOLERANCE_SECS {
        return Finding::failed(
            format!("{finding}: tickets are rejected at an offset of {TICKET_TOLERANCE_SECS:.0} s or more"),
            hint,
        );
    }
    if largest.abs() >= 1.0 {
        return Finding::warned(finding, hint);
    }
    Finding::passed(format!("the clock is within one second of {} other nodes", measured.len()))
}

/// Returns how far this clock is ahead of a peer's, in seconds. The magnitude is a lower bound, because the peer's date
/// has a resolution of one second.
fn offset(node: &Node, address: IpAddr) -> Option<f64> {
    let exchange =
        Exchange { address: SocketAddr::new(address, PORT), purpose: Purpose::Date, timeout: TIMEOUT };
    let local_time = || node.now().duration_since(UNIX_EPOCH).map_or(0.0, |elapsed| elapsed.as_secs_f64());
    let before = local_time();
    let date_header = node.https(&exchange).ok()?.date?;
    let after = local_time();
    let date = parse_http_date(&date_header)? as f64;
    // The peer's clock was in [date, date + 1) at some moment between the two local readings.
    let (min_ahead_secs, min_behind_secs) = (before - (date + 1.0), date - after);
    Some(if min_ahead_secs > 0.0 {
        min_ahead_secs
    } else if min_behind_secs > 0.0 {
        -min_behind_secs
    } else {
        0.0
    })
}
