//! Merges the findings about failed links. A failed link is reported from both ends, and by every peer, so the node
//! that the reports have in common is the cause.

use std::collections::BTreeSet;

use super::{NodeObservation, Problem};

const ID: &str = "links-connected";
const HINT: &str = "check the link's cable, switch and firewall (UDP port 5405 plus the link number); \"corosync-cfgtool -n\" shows \
     the state of each link";

/// Replaces the findings about links between responding nodes with a single problem.
pub(super) fn merge(found: &mut Vec<Problem>, observed: &[NodeObservation]) {
    let concerns_peers = |problem: &Problem| problem.id == ID && !problem.about.is_empty();
    let reporters: BTreeSet<&String> =
        found.iter().filter(|problem| concerns_peers(problem)).flat_map(|problem| &problem.seen_by).collect();
    let failed = failed_links(observed, &reporters);
    let Some((first, ..)) = failed.first() else { return };
    let (seen_by, severity) = (
        reporters.into_iter().cloned().collect(),
        found.iter().find(|problem| concerns_peers(problem)).map(|problem| problem.severity),
    );
    let numbers: BTreeSet<u8> = failed.iter().map(|(number, ..)| *number).collect();
    let ends: BTreeSet<&String> = failed.iter().flat_map(|(_, one, other)| [one, other]).collect();
    let common: Vec<&&String> = ends
        .iter()
        .filter(|name| failed.iter().all(|(_, one, other)| one == **name || other == **name))
        .collect();
    let links = match numbers.len() {
        1 => format!("link {first}"),
        _ => format!("links {}", numbers.iter().map(u8::to_string).collect::<Vec<_>>().join(" and ")),
    };
    let (finding, about) = match common.as_slice() {
        [node] => (format!("{links} of {node} down"), BTreeSet::from([(**node).clone()])),
        _ => {
            let pairs: BTreeSet<String> =
                failed.iter().map(|(_, one, other)| format!("{one} and {other}")).collect();
            let pairs = pairs.into_iter().collect::<Vec<_>>().join(", ");
            (format!("{links} down between {pairs}"), ends.into_iter().cloned().collect())
        }
    };
    let is = if numbers.len() == 1 { " is down" } else { " are down" };
    let finding = finding.replacen(" down", is, 1);
    found.retain(|problem| !concerns_peers(problem));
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

/// Returns the number and both ends of each link that is down between two responding nodes.
fn failed_links(observed: &[NodeObservation], reporters: &BTreeSet<&String>) -> BTreeSet<(u8, String, String)> {
    let responds = |name: &str| observed.iter().any(|node| node.node == name && node.facts.is_some());
    let mut failed = BTreeSet::new();
    for node in observed.iter().filter(|node| reporters.contains(&node.node)) {
        let Some(facts) = &node.facts else { continue };
        let Some(cluster) = &facts.cluster else { continue };
        for link in &facts.links {
            for peer in link.peers.iter().filter(|peer| !peer.connected) {
                let Some(other) = cluster.nodes.iter().find(|other| other.nodeid == peer.nodeid) else {
                    continue;
                };
                if responds(&other.name) && other.name != node.node {
                    let (one, two) = (node.node.clone(), other.name.clone());
                    failed.insert((link.number, one.clone().min(two.clone()), one.max(two)));
                }
            }
        }
    }
    failed
}
