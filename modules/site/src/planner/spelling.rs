//! Decides which misspelt variables stop a run: those that would leave a permanent mistake in the cluster. The
//! controller finds the misspellings and has already warned about all of them. This module performs no I/O.

use membership::plan::Plan as ClusterPlan;

use super::hosts::Host;
use crate::fields::Failure;

/// The variables whose values are fixed when the cluster is created.
const CLUSTER_VARIABLES: [&str; 2] = ["cluster_name", "pve_token_coefficient"];
/// The variables, in addition to the links, whose values are fixed when a node becomes a member.
const NODE_VARIABLES: [&str; 3] = ["pve_address", "pve_nodeid", "pve_votes"];

/// Fails if one of these variables is not set but a similarly named one is. Hosts with the same mistake share a line.
pub(super) fn refuse_permanent_mistakes(hosts: &[Host], cluster_plan: &ClusterPlan) -> Result<(), Failure> {
    let mut mistakes: Vec<(Vec<&str>, &str, &str)> = Vec::new();
    for host in hosts {
        let is_new = host.inspection.facts.cluster.is_none()
            && (cluster_plan.is_creating() && cluster_plan.primary.as_ref() == Some(&host.name)
                || cluster_plan.joins.contains(&host.name));
        for (misspelling, intended) in &host.variables.misspelt {
            let is_node_variable =
                NODE_VARIABLES.contains(&intended.as_str()) || intended.starts_with("pve_link");
            if !(is_node_variable && is_new
                || CLUSTER_VARIABLES.contains(&intended.as_str()) && cluster_plan.is_creating())
            {
                continue;
            }
            match mistakes.iter_mut().find(|(_, other, _)| other == misspelling) {
                Some((hosts, ..)) => hosts.push(&host.host),
                None => mistakes.push((vec![&host.host], misspelling, intended)),
            }
        }
    }
    if mistakes.is_empty() {
        return Ok(());
    }
    let mut lines = vec![
        "nothing was changed: these variables appear to be misspelt, and their settings are hard to change later"
            .to_owned(),
    ];
    for (hosts, misspelling, intended) in &mistakes {
        lines.push(format!(
            "{}: {misspelling} is set but {intended} is not: did you mean {intended}?",
            hosts.join(", ")
        ));
    }
    let names: Vec<&str> = mistakes.iter().map(|(_, misspelling, _)| *misspelling).collect();
    lines.push(format!(
        "Correct the spelling. If a variable is meant for something else, exempt it with pve_spelling_ignore={}",
        names.join(",")
    ));
    Err(Failure::new(lines.join("\n")))
}
