//! Combines the inventory hosts with the facts and variables that each has shared. This module performs no I/O.

use formation::modules::pve_inventory_info;
use formats::inventory::{DesiredNode, hosts};

use crate::fields::Failure;
use crate::inspect::Inspection;
use crate::plan::Variables;
use crate::step::Step;

/// A host that has responded.
pub(super) struct Host {
    pub host: String,
    /// The host's node name.
    pub name: String,
    pub inspection: Inspection,
    pub variables: Variables,
}

/// Returns the hosts that responded, and all nodes in the inventory with the facts gathered from them.
pub(super) fn read(step: &Step<'_>) -> Result<(Vec<Host>, Vec<DesiredNode>), Failure> {
    let mut inventory_hosts = pve_inventory_info::hosts(step.args.hosts.clone().unwrap_or_default())?;
    let (mut responses, mut errors) = (Vec::new(), Vec::new());
    for host in &mut inventory_hosts {
        let inspection: Option<Inspection> = step.shared(&host.host)?;
        responses.push(inspection.and_then(|inspection| {
            host.info = Some(Box::new(inspection.facts.clone()));
            let record_errors =
                |texts: Vec<String>| errors.extend(texts.into_iter().map(|text| (host.host.clone(), text)));
            Some((Variables::read(&inspection.variables).map_err(record_errors).ok()?, inspection))
        }));
    }
    if !errors.is_empty() {
        return Err(Failure::new(format!(
            "nothing was changed: correct the following variables\n{}",
            group_by_reason(errors).join("\n")
        )));
    }
    if let Some(name) = existing_cluster(&inventory_hosts, &responses) {
        for (variables, _) in responses.iter_mut().flatten() {
            variables.inventory.cluster_name.clone_from(&name);
        }
    }
    let Some((first, _)) = responses.iter().flatten().next() else { return Ok((Vec::new(), Vec::new())) };
    let mut nodes = hosts::nodes(&inventory_hosts, &first.inventory.cluster_name);
    let mut responding_hosts = Vec::new();
    for ((node, entry), response) in nodes.iter_mut().zip(inventory_hosts).zip(responses) {
        node.host = Some(entry.host.clone());
        // Any facts of a host that is not part of this run come from an earlier play, so they are discarded.
        node.info = entry.info.filter(|_| response.is_some());
        responding_hosts.extend(response.map(|(variables, inspection)| Host {
            host: entry.host,
            name: node.name.clone(),
            inspection,
            variables,
        }));
    }
    Ok((responding_hosts, nodes))
}

/// Returns the name of the cluster that the nodes are in, if it takes the place of an unset `cluster_name`. A join is
/// hard to reverse, so it does not if the user may have meant another cluster. The plan then refuses the members.
fn existing_cluster(
    inventory_hosts: &[hosts::Host],
    responses: &[Option<(Variables, Inspection)>],
) -> Option<String> {
    let is_unset = responses.iter().flatten().all(|(variables, _)| {
        variables.is_name_unset && variables.misspelt.values().all(|intended| intended != "cluster_name")
    });
    let is_unique = hosts::different_clusters(inventory_hosts).is_none();
    let cluster = hosts::cluster(inventory_hosts).filter(|_| is_unset && is_unique)?;
    let has_only_members =
        responses.iter().flatten().all(|(_, inspection)| inspection.facts.cluster.is_some());
    let nodes = hosts::nodes(inventory_hosts, &cluster.name);
    let lists_all_members =
        cluster.nodes.iter().all(|member| nodes.iter().any(|node| node.name == member.name));
    (has_only_members || lists_all_members).then(|| cluster.name.clone())
}

/// Returns one line for each distinct reason, prefixed with all the names to which it applies.
pub(super) fn group_by_reason<T: AsRef<str> + PartialEq>(reasons: Vec<(T, T)>) -> Vec<String> {
    let mut lines: Vec<(Vec<&str>, &T)> = Vec::new();
    for (name, reason) in &reasons {
        match lines.iter_mut().find(|(_, other)| *other == reason) {
            Some((names, _)) => names.push(name.as_ref()),
            None => lines.push((vec![name.as_ref()], reason)),
        }
    }
    lines.iter().map(|(names, reason)| format!("{}: {}", names.join(", "), reason.as_ref())).collect()
}
