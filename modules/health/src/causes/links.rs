//! Merges the findings about failed links. A failed link is reported from both ends, and by every peer, so the cause is
//! the node that all of the reports have in common.

use std::collections::BTreeSet;

use super::{NodeObservation, Problem};

const ID: &str = "links-connected";
const HINT: &str = "check the link's cable, switch and firewall (UDP port 5405 plus the link number); \"corosync-cfgtool -n\" shows \
     the state of each link";

/// Replaces the findings about links between responding nodes with a single problem.
pub(super) fn merge(problems: &mut Vec<Problem>, observations: &[NodeObservation]) {
    let concerns_peers = |problem: &Problem| problem.id == ID && !problem.attributed_to.is_empty();
    let reporters: BTreeSet<&String> = problems
        .iter()
        .filter(|problem| concerns_peers(problem))
        .flat_map(|problem| &problem.seen_by)
        .collect();
    let failed = failed_links(observations, &reporters);
    let Some((first_number, ..)) = failed.first() else { return };
    let (seen_by, severity) = (
        reporters.into_iter().cloned().collect(),
        problems.iter().filter(|problem| concerns_peers(problem)).map(|problem| problem.severity).min(),
    );
    let numbers: BTreeSet<u8> = failed.iter().map(|(number, ..)| *number).collect();
    let endpoints: BTreeSet<&String> =
        failed.iter().flat_map(|(_, node_a, node_b)| [node_a, node_b]).collect();
    let common_nodes: Vec<&&String> = endpoints
        .iter()
        .filter(|name| failed.iter().all(|(_, node_a, node_b)| node_a == **name || node_b == **name))
        .collect();
    let link_label = match numbers.len() {
        1 => format!("link {first_number}"),
        _ => format!("links {}", numbers.iter().map(u8::to_string).collect::<Vec<_>>().join(" and ")),
    };
    let hint = match endpoints.iter().any(|name| super::lacks_quorum(observations, name)) {
        true => format!(
            "{HINT}. If the repair takes time, run sddc.pve.recover to reconnect the nodes in another way"
        ),
        false => HINT.to_owned(),
    };
    let (finding, attributed_to) = match common_nodes.as_slice() {
        [node] => (format!("{link_label} on {node} down"), BTreeSet::from([(**node).clone()])),
        _ => {
            let pairs: BTreeSet<String> =
                failed.iter().map(|(_, node_a, node_b)| format!("{node_a} and {node_b}")).collect();
            let pairs = pairs.into_iter().collect::<Vec<_>>().join(", ");
            (format!("{link_label} down between {pairs}"), endpoints.into_iter().cloned().collect())
        }
    };
    let predicate = if numbers.len() == 1 { " is down" } else { " are down" };
    let finding = finding.replacen(" down", predicate, 1);
    problems.retain(|problem| !concerns_peers(problem));
    problems.extend(severity.map(|severity| Problem {
        id: ID.to_owned(),
        severity,
        finding,
        hint,
        seen_by,
        consequences: Vec::new(),
        attributed_to,
    }));
}

/// Returns the number and both ends of each link that is down between two responding nodes.
fn failed_links(
    observations: &[NodeObservation],
    reporters: &BTreeSet<&String>,
) -> BTreeSet<(u8, String, String)> {
    let responds = |name: &str| observations.iter().any(|node| node.node == name && node.facts.is_some());
    let mut failed = BTreeSet::new();
    for node in observations.iter().filter(|node| reporters.contains(&node.node)) {
        let Some(facts) = &node.facts else { continue };
        let Some(cluster) = &facts.cluster else { continue };
        for link in &facts.links {
            for peer in link.peers.iter().filter(|peer| !peer.connected) {
                let Some(other) = cluster.nodes.iter().find(|other| other.nodeid == peer.nodeid) else {
                    continue;
                };
                if responds(&other.name) && other.name != node.node {
                    let (node_a, node_b) = (node.node.clone(), other.name.clone());
                    failed.insert((link.number, node_a.clone().min(node_b.clone()), node_a.max(node_b)));
                }
            }
        }
    }
    failed
}
