//! Decides which misspelt variables stop a run: those that would leave a permanent mistake in the cluster. The
//! controller finds the misspellings and has already warned about all of them. Pure.

use ansible_module::Failure;
use membership::plan::Plan as Decided;

use super::hosts::Host;

/// The variables whose values are fixed when the cluster is created.
const CLUSTER_VARIABLES: [&str; 2] = ["cluster_name", "pve_token_coefficient"];
/// The variables, in addition to the links, whose values are fixed when a node becomes a member.
const NODE_VARIABLES: [&str; 3] = ["pve_address", "pve_nodeid", "pve_votes"];

/// Fails if one of these variables is not set but a similarly named one is. Hosts with the same mistake share a line.
pub(super) fn refuse_permanent_mistakes(hosts: &[Host], decided: &Decided) -> Result<(), Failure> {
    let mut mistakes: Vec<(Vec<&str>, &str, &str)> = Vec::new();
    for host in hosts {
        let is_new = host.inspection.facts.cluster.is_none()
            && (decided.is_creating() && decided.primary.as_ref() == Some(&host.name)
                || decided.joins.contains(&host.name));
        for (written, meant) in &host.variables.misspelt {
            let is_node_variable = NODE_VARIABLES.contains(&meant.as_str()) || meant.starts_with("pve_link");
            if !(is_node_variable && is_new || CLUSTER_VARIABLES.contains(&meant.as_str()) && decided.is_creating()) {
                continue;
            }
            match mistakes.iter_mut().find(|(_, other, _)| other == written) {
                Some((hosts, ..)) => hosts.push(&host.host),
                None => mistakes.push((vec![&host.host], written, meant)),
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
    for (hosts, written, meant) in &mistakes {
        lines.push(format!(
            "{}: {written} is set but {meant} is not: did you mean {meant}?",
            hosts.join(", ")
        ));
    }
    let names: Vec<&str> = mistakes.iter().map(|(_, written, _)| *written).collect();
    lines.push(format!(
        "Correct the spelling. If a variable is meant for something else, exempt it with pve_spelling_ignore={}",
        names.join(",")
    ));
    Err(Failure::new(lines.join("\n")))
}
