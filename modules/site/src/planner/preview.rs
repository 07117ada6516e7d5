//! The preview that is shown before anything changes: the cluster name, the nodes and their links, and the settings
//! that joining nodes lose. This module performs no I/O.

use std::collections::BTreeMap;

use formation::guests::local_config::{self, BACKUP_DIR};
use membership::plan::Plan as ClusterPlan;

use super::hosts::Host;

/// The default cluster name, as defined in the `inventory` role.
const DEFAULT_NAME: &str = "sddc-cluster";

/// Returns a headline and one line for each node. Members are shown as the cluster has them configured, and other nodes
/// as they are planned.
pub(super) fn lines(cluster_name: &str, hosts: &[Host], cluster_plan: &ClusterPlan) -> Vec<String> {
    let mut rows: Vec<(String, &str, BTreeMap<u8, String>)> = Vec::new();
    let primary = hosts.iter().find(|host| Some(&host.name) == cluster_plan.primary.as_ref());
    let members = primary
        .and_then(|host| host.inspection.facts.cluster.as_ref())
        .into_iter()
        .flat_map(|config| &config.nodes);
    for node in members.filter(|node| !cluster_plan.joins.contains(&node.name)) {
        let role = if node.online == Some(false) { "is offline" } else { "is a member" };
        rows.push((node.name.clone(), role, node.links.clone()));
    }
    let creator =
        cluster_plan.primary.iter().filter(|_| cluster_plan.is_creating()).map(|name| (name, "creates it"));
    for (name, role) in creator.chain(cluster_plan.joins.iter().map(|name| (name, "joins"))) {
        let node = cluster_plan.nodes.iter().find(|node| node.name == *name);
        rows.extend(node.map(|node| (node.name.clone(), role, node.addresses())));
    }

    let mut lines = vec![headline(cluster_name, cluster_plan)];
    let name_width = rows.iter().map(|(name, ..)| name.len()).max().unwrap_or(0);
    let role_width = rows.iter().map(|(_, role, _)| role.len()).max().unwrap_or(0);
    for (name, role, links) in rows {
        let links: Vec<String> =
            links.iter().map(|(number, address)| format!("link {number}: {address}")).collect();
        lines.push(format!("  {name:name_width$}  {role:role_width$}  {}", links.join(", ")));
    }
    for host in hosts.iter().filter(|host| cluster_plan.joins.contains(&host.name)) {
        let (name, import) = (&host.name, host.inspection.import.as_ref());
        lines.extend(import.map(|import| {
            format!("{name} imports into the cluster: {}. Its guests keep running.", import.describe())
        }));
        let discarded_settings = import.map_or_else(
            || host.inspection.settings.clone(),
            |import| import.not_imported(&host.inspection.settings),
        );
        let cluster = primary.map(|primary| &primary.inspection.settings);
        let lost = local_config::summarise_lost(&discarded_settings, cluster);
        lines.extend(
            lost.map(|lost| format!("{name} loses the following when it joins: {lost}. A copy is kept in {BACKUP_DIR} on that node.")),
        );
        let consequences =
            local_config::describe_consequences(&discarded_settings, cluster, &host.inspection.references);
        lines.extend(consequences.iter().map(|consequence| format!("{name}: {consequence}.")));
        if let Some(primary) = primary {
            let cluster_settings = import.map(|import| import.not_imported(&primary.inspection.settings));
            lines.extend(local_config::storage_advice(
                name,
                &discarded_settings,
                cluster_settings.as_ref().unwrap_or(&primary.inspection.settings),
            ));
        }
    }
    lines
}

fn headline(name: &str, cluster_plan: &ClusterPlan) -> String {
    let is_default = name == DEFAULT_NAME;
    if cluster_plan.is_creating() {
        let note = if is_default {
            "This is the default name, and it cannot be changed later: set cluster_name to choose a different \
             one."
        } else {
            "Its name cannot be changed later."
        };
        return format!("The cluster {name} will be created. {note}");
    }
    let note = if is_default { " (the default name)" } else { "" };
    match cluster_plan.joins.len() {
        0 => format!("The cluster {name}{note} exists, and there are no nodes left to join."),
        1 => format!("The cluster {name}{note} exists, and 1 node will join it."),
        count => format!("The cluster {name}{note} exists, and {count} nodes will join it."),
    }
}
