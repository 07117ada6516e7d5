//! Links that are down are seen from both ends, and by every node at the other end: what they have in common is the cause.

use std::collections::BTreeSet;

use super::{Observed, Problem};

const ID: &str = "links-connected";
const HINT: &str = "check its cable, switch and firewall (UDP 5405 plus the link's number); \"corosync-cfgtool -n\" shows the links";

/// Makes one problem of what several nodes say of links between nodes that answer.
pub(super) fn merge(found: &mut Vec<Problem>, observed: &[Observed]) {
    let is_of_peers = |problem: &Problem| problem.id == ID && !problem.about.is_empty();
    let tellers: BTreeSet<&String> =
        found.iter().filter(|problem| is_of_peers(problem)).flat_map(|problem| &problem.seen_by).collect();
    let cut = cut(observed, &tellers);
    let Some((first, ..)) = cut.first() else { return };
    let (seen_by, severity) = (
        tellers.into_iter().cloned().collect(),
        found.iter().find(|problem| is_of_peers(problem)).map(|problem| problem.severity),
    );
    let numbers: BTreeSet<u8> = cut.iter().map(|(number, ..)| *number).collect();
    let ends: BTreeSet<&String> = cut.iter().flat_map(|(_, one, other)| [one, other]).collect();
    let common: Vec<&&String> = ends
        .iter()
        .filter(|name| cut.iter().all(|(_, one, other)| one == **name || other == **name))
        .collect();
    let links = match numbers.len() {
        1 => format!("link {first}"),
        _ => format!("links {}", numbers.iter().map(u8::to_string).collect::<Vec<_>>().join(" and ")),
    };
    let (finding, about) = match common.as_slice() {
        [node] => (format!("{links} of {node} down"), BTreeSet::from([(**node).clone()])),
        _ => {
            let pairs: BTreeSet<String> =
                cut.iter().map(|(_, one, other)| format!("{one} and {other}")).collect();
            let pairs = pairs.into_iter().collect::<Vec<_>>().join(", ");
            (format!("{links} down between {pairs}"), ends.into_iter().cloned().collect())
        }
    };
    let is = if numbers.len() == 1 { " is down" } else { " are down" };
    let finding = finding.replacen(" down", is, 1);
    found.retain(|problem| !is_of_peers(problem));
    found.extend(severity.map(|severity| Problem {
        id: ID.to_owned(),
        severity,
        finding,
        hint: HINT.to_owned(),
        seen_by,
        follows: Vec::new(),
        about,
    }));
}

/// Each link that is down between two nodes that answer: its number and both ends.
fn cut(observed: &[Observed], tellers: &BTreeSet<&String>) -> BTreeSet<(u8, String, String)> {
    let answers = |name: &str| observed.iter().any(|node| node.node == name && node.facts.is_some());
    let mut cut = BTreeSet::new();
    for node in observed.iter().filter(|node| tellers.contains(&node.node)) {
        let Some(facts) = &node.facts else { continue };
        let Some(cluster) = &facts.cluster else { continue };
        for link in &facts.links {
            for peer in link.peers.iter().filter(|peer| !peer.connected) {
                let Some(other) = cluster.nodes.iter().find(|other| other.nodeid == peer.nodeid) else {
                    continue;
                };
                if answers(&other.name) && other.name != node.node {
                    let (one, two) = (node.node.clone(), other.name.clone());
                    cut.insert((link.number, one.clone().min(two.clone()), one.max(two)));
                }
            }
        }
    }
    cut
}
