//! The link checks. Each finding specifies the affected nodes, the link and a remedy.

use formats::finding::Finding;

use super::super::{FIRST_PORT, GOOD_LATENCY_MS, LAST_PORT, Path, RoundTrip, Row, SilenceReason, statistics};
use super::Mesh;

/// Maximum number of problems listed in one finding.
const MAX_LISTED_PROBLEMS: usize = 8;
/// Maximum number of node names listed for one problem.
const MAX_LISTED_NODES: usize = 4;

/// Groups nodes that have the same problem. Each entry holds the message prefix, the node names and the message suffix.
#[derive(Default)]
struct Groups(Vec<(String, Vec<String>, String)>);

impl Groups {
    fn add(&mut self, prefix: String, node: &str, suffix: String) {
        let existing = self.0.iter_mut().find(|group| group.0 == prefix && group.2 == suffix);
        match existing {
            Some((_, nodes, _)) => nodes.push(node.to_owned()),
            None => self.0.push((prefix, vec![node.to_owned()], suffix)),
        }
    }

    fn lines(self) -> Vec<String> {
        let groups = self.0.into_iter();
        groups
            .map(|(prefix, nodes, suffix)| match nodes.len() {
                0..=MAX_LISTED_NODES => format!("{prefix}{}{suffix}", nodes.join(", ")),
                count => {
                    format!("{prefix}{count} nodes ({}, …){suffix}", nodes[..MAX_LISTED_NODES].join(", "))
                }
            })
            .collect()
    }
}

fn summarise(mut lines: Vec<String>) -> String {
    let omitted = lines.len().saturating_sub(MAX_LISTED_PROBLEMS);
    lines.truncate(MAX_LISTED_PROBLEMS);
    if omitted > 0 {
        lines.push(format!("and {omitted} more"));
    }
    lines.join("; ")
}

/// Builds a finding that fails if there are failures and otherwise warns if there are warnings. Failures are listed
/// first.
fn build_finding(
    failures: Vec<String>,
    warnings: Vec<String>,
    success_message: &str,
    hint: &str,
) -> anyhow::Result<Finding> {
    let (is_failed, is_passed) = (!failures.is_empty(), failures.is_empty() && warnings.is_empty());
    let message = summarise([failures, warnings].concat());
    match is_failed {
        _ if is_passed => Finding::passed(success_message),
        true => Finding::failed(message, hint),
        false => Finding::warned(message, hint),
    }
}

pub(super) fn links_pass(mesh: &Mesh) -> anyhow::Result<Finding> {
    let (mut failures, mut warnings) = (Groups::default(), Groups::default());
    for (row, path) in mesh.paths().filter(|(row, path)| !mesh.reaches(&row.node, &path.to, path.link)) {
        let (prefix, mut suffix) = describe_blocked(mesh, row, path);
        let groups = if is_conclusive(path) { &mut failures } else { &mut warnings };
        if !is_conclusive(path) {
            suffix.push_str(": only the fallback port was tested, so the corosync port may still be open");
        }
        groups.add(format!("link {}: {prefix}", path.link), &row.node, suffix);
    }
    let hint = format!(
        "allow UDP ports {FIRST_PORT} to {LAST_PORT} from the other nodes (check \"nft list ruleset\", pve-firewall \
         and any firewall between the nodes), and verify cables, VLANs and addresses"
    );
    build_finding(
        failures.lines(),
        warnings.lines(),
        "every node reaches every other node on every link",
        &hint,
    )
}

/// Whether a path that is blocked for the probe is also blocked for corosync. A firewall may allow the corosync port
/// but not the fallback port, as the built-in rule of pve-firewall does.
fn is_conclusive(path: &Path) -> bool {
    !path.is_fallback_port
        || matches!(path.silence_reason, Some(SilenceReason::NotLocal | SilenceReason::NoRoute))
}

/// Returns a sender and a receiver between which every link is known to be blocked, if there is such a pair.
pub(super) fn disconnected_pair(mesh: &Mesh) -> Option<(&str, &str)> {
    let is_blocked = |row: &Row, path: &Path| {
        is_conclusive(path)
            && path.answered == 0
            && mesh.probes_received(&path.to, &row.node, path.link) == Some(0)
    };
    let (row, path) = mesh.paths().find(|(row, path)| {
        row.paths.iter().filter(|other| other.to == path.to).all(|other| is_blocked(row, other))
    })?;
    Some((row.node.as_str(), path.to.as_str()))
}

/// Describes why a node's probes do not arrive. Returns the text before and after the node's name.
fn describe_blocked(mesh: &Mesh, row: &Row, path: &Path) -> (String, String) {
    let Path { to, address, port, .. } = path;
    let (took_part, reverse_works) = (mesh.took_part(to), mesh.reaches(to, &row.node, path.link));
    let target = format!("{to} ({address}, UDP {port})");
    match path.silence_reason {
        Some(SilenceReason::NotLocal) => {
            (String::new(), " does not have the address specified in the inventory".to_owned())
        }
        Some(SilenceReason::NoRoute) => (String::new(), format!(" has no route to {to} ({address})")),
        Some(SilenceReason::FilteredLocally) => {
            (String::new(), format!(" cannot send to {target}: the local firewall drops the packets"))
        }
        Some(SilenceReason::HostUnreachable) => {
            let explanation = if took_part {
                "the node is up, so its cable, VLAN or address is wrong"
            } else {
                "the node did not take part in the probe, so it is down or disconnected"
            };
            ("no host responds to ".to_owned(), format!(" at {address}, the address of {to}: {explanation}"))
        }
        Some(SilenceReason::Refused) => ("packets from ".to_owned(), format!(" to {target} are rejected")),
        reason => {
            let explanation = match (took_part, reverse_works) {
                (true, true) => ", although the opposite direction works",
                (true, false) => ", and the opposite direction is blocked too",
                (false, _) if reason == Some(SilenceReason::Dropped) => {
                    ", which did not take part in the probe although it is up"
                }
                (false, _) => {
                    ", which did not take part in the probe and does not respond at all: it is down or disconnected"
                }
            };
            ("no packets from ".to_owned(), format!(" reach {target}{explanation}"))
        }
    }
}

pub(super) fn link_answers(mesh: &Mesh) -> anyhow::Result<Finding> {
    let mut groups = Groups::default();
    for (row, path) in mesh.paths().filter(|(_, path)| path.answered == 0) {
        let (from, to, link) = (&row.node, &path.to, path.link);
        // Replies that are lost because one direction is blocked are already reported by `links_pass`.
        if mesh.reaches(from, to, link)
            && (mesh.reaches(to, from, link) || mesh.path(to, from, link).is_none())
        {
            groups.add(
                format!("link {link}: {to} receives probes from "),
                from,
                ", but its replies do not arrive".to_owned(),
            );
        }
    }
    let hint = "a firewall allows packets to the corosync ports but drops replies to other ports: corosync will work, but \
         the link could not be measured";
    build_finding(
        Vec::new(),
        groups.lines(),
        "every node whose probes arrive also receives the replies",
        hint,
    )
}

/// Returns one round trip per pair of nodes and link. Both nodes measure the same round trip, so the one with the
/// higher `value` is used.
fn round_trips_by_pair<'m>(
    mesh: &'m Mesh,
    value: impl Fn(&RoundTrip) -> f64 + 'm,
) -> impl Iterator<Item = (String, RoundTrip)> + 'm {
    mesh.paths().filter_map(move |(row, path)| {
        let round_trip = path.round_trip?;
        let reverse = mesh.path(&path.to, &row.node, path.link).and_then(|reverse| reverse.round_trip);
        let is_reported = match reverse {
            Some(reverse) => (value(&round_trip), &row.node) > (value(&reverse), &path.to),
            None => true,
        };
        is_reported.then(|| (format!("link {}: {} - {}", path.link, row.node, path.to), round_trip))
    })
}

pub(super) fn link_latency(mesh: &Mesh) -> anyhow::Result<Finding> {
    let limit = mesh.limits.latency;
    let (mut failures, mut warnings) = (Vec::new(), Vec::new());
    for (pair, round_trip) in round_trips_by_pair(mesh, |round_trip| round_trip.fastest) {
        let message =
            format!("{pair} {:.1} ms minimum, {:.1} ms median", round_trip.fastest, round_trip.median);
        if round_trip.fastest >= limit {
            failures.push(message);
        } else if round_trip.median >= GOOD_LATENCY_MS.min(limit) {
            warnings.push(message);
        }
    }
    let hint = format!(
        "corosync needs round-trip times below {GOOD_LATENCY_MS} ms and is unlikely to work above {limit} ms: use a dedicated \
         network without routers or a VPN; if only the median is high, the nodes or the network were busy"
    );
    build_finding(failures, warnings, "all round-trip times are low", &hint)
}

pub(super) fn link_jitter(mesh: &Mesh) -> anyhow::Result<Finding> {
    let jittery = round_trips_by_pair(mesh, |round_trip| round_trip.jitter)
        .filter(|(_, round_trip)| round_trip.jitter >= GOOD_LATENCY_MS);
    let warnings = jittery.map(|(pair, round_trip)| {
        format!(
            "{pair} {:.1} ms jitter, with round-trip times of up to {:.1} ms",
            round_trip.jitter, round_trip.p99
        )
    });
    let hint = "keep storage and migration traffic off the corosync network";
    build_finding(Vec::new(), warnings.collect(), "round-trip times are stable", hint)
}

pub(super) fn link_loss(mesh: &Mesh) -> anyhow::Result<Finding> {
    let (mut failures, mut warnings) = (Vec::new(), Vec::new());
    for (row, path) in mesh.paths() {
        let (from, to, link) = (&row.node, &path.to, path.link);
        let reverse = mesh.path(to, from, link);
        let loss_percent =
            match (mesh.probes_received(to, from, link), mesh.probes_received(from, to, link), reverse) {
                // Count this direction only: the probes sent to the peer and the replies to the peer's probes.
                (Some(received), Some(peer_probes), Some(reverse)) if reverse.answered > 0 => {
                    statistics::loss(path.sent + peer_probes, received + reverse.answered)
                }
                (Some(received), ..) => statistics::loss(path.sent, received),
                (None, ..) => path.loss,
            };
        let describe =
            || format!("link {link}: {loss_percent:.1} % of the packets from {from} to {to} are lost");
        if !mesh.reaches(from, to, link) || loss_percent == 0.0 {
            continue;
        }
        if loss_percent >= mesh.limits.loss { failures.push(describe()) } else { warnings.push(describe()) }
    }
    let hint = "check for interface errors (\"ip -statistics link\"), full queues, and mismatched duplex or bond modes";
    build_finding(failures, warnings, "no packets are lost", hint)
}

pub(super) fn path_mtu(mesh: &Mesh) -> anyhow::Result<Finding> {
    let mut groups = Groups::default();
    for (row, path) in mesh.paths().filter(|(_, path)| path.has_mtu_mismatch()) {
        let (largest_passing, interface_mtu) = (path.path_mtu.unwrap_or(0), path.interface_mtu.unwrap_or(0));
        let suffix = format!(
            " are lost on the way to {}, although the MTU of the sending interface is {interface_mtu}",
            path.to
        );
        groups.add(
            format!("link {}: packets of more than {largest_passing} bytes from ", path.link),
            &row.node,
            suffix,
        );
    }
    let hint = "lower the MTU of the interfaces to match the network, or raise the MTU of the network to match the \
         interfaces";
    build_finding(groups.lines(), Vec::new(), "packets as large as the interface MTU get through", hint)
}
