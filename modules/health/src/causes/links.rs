//! Merges the findings about failed links, which both ends and every peer report, into one problem.

use std::collections::BTreeSet;

use repair::recovery::failed_links::FailedLinks;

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
    let facts = || observations.iter().filter_map(|node| node.facts.as_ref());
    let reports: Vec<_> = facts().filter(|facts| reporters.contains(&facts.node)).collect();
    let failed = FailedLinks::find(&reports, |name| facts().any(|facts| facts.node == name));
    let severity =
        problems.iter().filter(|problem| concerns_peers(problem)).map(|problem| problem.severity).min();
    let Some((failed, severity)) = failed.zip(severity) else { return };
    let seen_by = reporters.into_iter().cloned().collect();
    problems.retain(|problem| !concerns_peers(problem));
    problems.push(Problem {
        id: ID.to_owned(),
        severity,
        finding: failed.finding,
        hint: HINT.to_owned(),
        seen_by,
        consequences: Vec::new(),
        attributed_to: failed.nodes,
    });
}
