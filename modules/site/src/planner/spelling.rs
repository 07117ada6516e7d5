//! Which misspelt variables stop a run: those that would leave a mistake in the cluster for good. Pure. The controller finds them, and
//! has warned of all.

use ansible_module::Failure;
use membership::plan::Plan as Decided;

use super::hosts::Host;

/// What the creation of a cluster settles.
const OF_CLUSTER: [&str; 2] = ["cluster_name", "pve_token_coefficient"];
/// What its entry into the cluster settles of a node, beside its links.
const OF_NODE: [&str; 3] = ["pve_address", "pve_nodeid", "pve_votes"];

/// Refuses if such a variable is missing, and one of nearly its name is there. Hosts with the same mistake share a line.
pub(super) fn refuse_lasting(hosts: &[Host], decided: &Decided) -> Result<(), Failure> {
    let mut mistakes: Vec<(Vec<&str>, &str, &str)> = Vec::new();
    for host in hosts {
        let is_new = host.look.facts.cluster.is_none()
            && (decided.is_creating() && decided.primary.as_ref() == Some(&host.name)
                || decided.joins.contains(&host.name));
        for (written, meant) in &host.variables.misspelt {
            let is_of_node = OF_NODE.contains(&meant.as_str()) || meant.starts_with("pve_link");
            if !(is_of_node && is_new || OF_CLUSTER.contains(&meant.as_str()) && decided.is_creating()) {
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
        "nothing was changed: these variables look misspelt, and what they set is hard to change later"
            .to_owned(),
    ];
    for (hosts, written, meant) in &mistakes {
        lines.push(format!(
            "{}: {written} is set and {meant} is not: did you mean {meant}?",
            hosts.join(", ")
        ));
    }
    let names: Vec<&str> = mistakes.iter().map(|(_, written, _)| *written).collect();
    lines.push(format!(
        "Correct the spelling. If a variable is meant for something else, name it: pve_spelling_ignore={}",
        names.join(",")
    ));
    Err(Failure::new(lines.join("\n")))
}
