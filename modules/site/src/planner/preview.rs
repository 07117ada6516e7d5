//! What a person reads before anything changes: the cluster's name, its nodes and their links, and what they lose. Pure.

use std::collections::BTreeMap;

use membership::local_config::{self, BACKUP_DIR};
use membership::plan::Plan as Decided;

use super::hosts::Host;

/// As in the defaults of the role `inventory`.
const DEFAULT_NAME: &str = "sddc-cluster";

/// A headline, and a line for each node: members as the cluster lists them, the others as they are to be.
pub(super) fn lines(cluster_name: &str, hosts: &[Host], decided: &Decided) -> Vec<String> {
    let mut rows: Vec<(String, &str, BTreeMap<u8, String>)> = Vec::new();
    let primary = hosts.iter().find(|host| Some(&host.name) == decided.primary.as_ref());
    let listed =
        primary.and_then(|host| host.look.facts.cluster.as_ref()).into_iter().flat_map(|of| &of.nodes);
    for node in listed.filter(|node| !decided.joins.contains(&node.name)) {
        let part = if node.online == Some(false) { "is offline" } else { "is a member" };
        rows.push((node.name.clone(), part, node.links.clone()));
    }
    let creator = decided.primary.iter().filter(|_| decided.is_creating()).map(|name| (name, "creates it"));
    for (name, part) in creator.chain(decided.joins.iter().map(|name| (name, "joins"))) {
        let node = decided.nodes.iter().find(|node| node.name == *name);
        rows.extend(node.map(|node| (node.name.clone(), part, node.addresses())));
    }

    let mut lines = vec![headline(cluster_name, decided)];
    let name_width = rows.iter().map(|(name, ..)| name.len()).max().unwrap_or(0);
    let part_width = rows.iter().map(|(_, part, _)| part.len()).max().unwrap_or(0);
    for (name, part, links) in rows {
        let links: Vec<String> = links.iter().map(|(number, at)| format!("link {number}: {at}")).collect();
        lines.push(format!("  {name:name_width$}  {part:part_width$}  {}", links.join(", ")));
    }
    for host in hosts.iter().filter(|host| decided.joins.contains(&host.name)) {
        let (name, import) = (&host.name, host.look.import.as_ref());
        lines
            .extend(import.map(|import| {
                format!("{name} takes along: {}. Its guests keep running.", import.describe())
            }));
        let left = import
            .map_or_else(|| host.look.settings.clone(), |import| import.left_behind(&host.look.settings));
        let cluster = primary.map(|primary| &primary.look.settings);
        let lost = local_config::lost(&left, cluster);
        lines.extend(
            lost.map(|lost| format!("{name} loses by joining: {lost}. A copy stays in {BACKUP_DIR} on it.")),
        );
        let consequences = local_config::consequences(&left, cluster, &host.look.references);
        lines.extend(consequences.iter().map(|consequence| format!("{name}: {consequence}.")));
        if let Some(primary) = primary {
            let of_cluster = import.map(|import| import.left_behind(&primary.look.settings));
            lines.extend(local_config::storage_advice(
                name,
                &left,
                of_cluster.as_ref().unwrap_or(&primary.look.settings),
            ));
        }
    }
    lines
}

fn headline(name: &str, decided: &Decided) -> String {
    let is_default = name == DEFAULT_NAME;
    if decided.is_creating() {
        let note = match is_default {
            true => {
                "That is the default name, and it can't be changed later: set cluster_name to choose another."
            }
            false => "Its name can't be changed later.",
        };
        return format!("The cluster {name} will be created. {note}");
    }
    let note = if is_default { " (the default name)" } else { "" };
    match decided.joins.len() {
        0 => format!("The cluster {name}{note} exists, and there is no node left to join."),
        1 => format!("The cluster {name}{note} exists, and 1 node will join it."),
        count => format!("The cluster {name}{note} exists, and {count} nodes will join it."),
    }
}
