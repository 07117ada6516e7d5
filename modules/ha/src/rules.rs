//! Validates HA resources and rules: the guests and nodes must exist, and no rules may conflict. Proxmox VE rejects a
//! new rule that causes a conflict, but ignores an existing rule that comes into conflict later (PVE/HA/Rules.pm). This
//! module performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use formats::ha_config::{RuleIndex, Section};

use super::Config;

/// The nodes and guests that rules can refer to.
#[derive(Clone, Debug, Default)]
pub(super) struct Cluster {
    /// The node names.
    pub(super) nodes: BTreeSet<String>,
    /// The node of each guest, by resource ID such as `vm:100`.
    pub(super) guests: BTreeMap<String, String>,
}

/// Returns a description of every problem in the configuration.
pub(super) fn problems(config: &Config, cluster: &Cluster) -> Vec<String> {
    let mut problems = Vec::new();
    for resource in &config.resources {
        let sid = resource.sid();
        if !cluster.guests.contains_key(&sid) {
            let guest_id = &resource.id;
            let possible_sids = ["vm", "ct"].map(|kind| format!("{kind}:{guest_id}"));
            let other_sid = possible_sids.iter().find(|other_sid| cluster.guests.contains_key(*other_sid));
            let hint = other_sid
                .map_or(String::new(), |other_sid| format!(": ID {guest_id} belongs to {other_sid}"));
            problems.push(format!("guest {sid} does not exist{hint}"));
        }
    }
    let rules: Vec<&Section> = config.rules.iter().filter(|rule| rule.is_enabled()).collect();
    let resource_ids: BTreeSet<String> = config.resources.iter().map(Section::sid).collect();
    for rule in &rules {
        let name = &rule.id;
        let resources = rule.list("resources");
        for sid in resources.iter().filter(|sid| !resource_ids.contains(**sid)) {
            problems.push(format!("rule {name} refers to {sid}, which is not an HA resource"));
        }
        for node in rule.nodes().keys().filter(|node| !cluster.nodes.contains(**node)) {
            problems.push(format!("rule {name} refers to {node}, which is not in the cluster"));
        }
        if rule.kind == "resource-affinity" && resources.len() < 2 {
            problems.push(format!("rule {name} needs at least two resources"));
        }
        if let Some(unknown) = rule.unrecognised() {
            problems.push(format!(
                "rule {name} has {unknown}, which this version of the collection does not recognise"
            ));
        }
        if rule.kind == "resource-affinity" && rule.is_negative() && resources.len() > cluster.nodes.len() {
            let (count, nodes) = (resources.len(), cluster.nodes.len());
            problems.push(format!(
                "rule {name} keeps {count} resources apart, but the cluster has only {nodes} nodes"
            ));
        }
    }
    problems.extend(conflicts(config, &rules, cluster));
    problems
}

fn conflicts(config: &Config, rules: &[&Section], cluster: &Cluster) -> Vec<String> {
    let mut problems = Vec::new();
    let by_resource = RuleIndex::new(&config.rules);
    let join_names =
        |rules: &[&Section]| rules.iter().map(|rule| rule.id.as_str()).collect::<Vec<_>>().join(" and ");
    let mut seen = BTreeSet::new();
    for resource in &config.resources {
        let group = by_resource.colocated(&resource.sid());
        let node_rules = by_resource.node_affinity_rules(&group);
        if node_rules.len() > 1 && seen.insert(group.clone()) {
            let group: Vec<String> = group.into_iter().collect();
            problems.push(format!(
                "rules {} both specify the nodes on which {} should run",
                join_names(&node_rules),
                group.join(", ")
            ));
        }
    }
    for rule in rules.iter().filter(|rule| rule.kind == "resource-affinity") {
        let resources: BTreeSet<String> = rule.list("resources").into_iter().map(str::to_owned).collect();
        let node_rules = by_resource.node_affinity_rules(&resources);
        let has_priorities = |rule: &&Section| rule.nodes().values().collect::<BTreeSet<_>>().len() > 1;
        if let Some(prioritised) = node_rules.iter().copied().find(has_priorities) {
            problems.push(format!(
                "rule {} gives its nodes different priorities, but rule {} also applies to its resources: give all \
                 of these nodes the same priority",
                prioritised.id, rule.id
            ));
        }
        if !rule.is_negative() {
            continue;
        }
        let is_colocated = |sid: &&String| {
            let colocated = by_resource.colocated(sid);
            resources.iter().filter(|other| colocated.contains(*other)).count() > 1
        };
        if let Some(sid) = resources.iter().find(is_colocated) {
            problems.push(format!(
                "rule {} separates {sid} from a resource that another rule keeps on the same node",
                rule.id
            ));
        }
        let restricted: BTreeSet<&str> = node_rules
            .iter()
            .flat_map(|other| other.list("resources"))
            .filter(|sid| resources.contains(*sid))
            .collect();
        let is_allowed = |node: &&String| node_rules.iter().any(|other| other.priority(node).is_some());
        let nodes: Vec<&String> = cluster.nodes.iter().filter(is_allowed).collect();
        if restricted.len() > nodes.len() {
            problems.push(format!(
                "rule {} keeps {} resources apart, but node affinity ({}) limits them to {} node(s)",
                rule.id,
                restricted.len(),
                join_names(&node_rules),
                nodes.len()
            ));
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use formats::ha_config;

    use super::*;

    fn describe(rules: &str) -> Vec<String> {
        let guests = ["vm:100", "vm:101", "vm:102", "vm:103", "ct:104"];
        let cluster = Cluster {
            nodes: ["pve1", "pve2", "pve3"].map(str::to_owned).into(),
            guests: guests.iter().map(|sid| ((*sid).to_owned(), "pve1".to_owned())).collect(),
        };
        let resources = "vm: 100\n\nvm: 101\n\nvm: 102\n\nvm: 103\n\n";
        let orphan = if rules.is_empty() { "vm: 104\n\n" } else { "" };
        let resources = ha_config::resources(format!("{resources}{orphan}").as_bytes());
        problems(
            &Config { resources, rules: ha_config::rules(rules.as_bytes()), ..Config::default() },
            &cluster,
        )
    }

    #[test]
    fn negative_node_affinity_does_not_separate_resources_and_unknown_types_are_reported() {
        let negative_rule = "node-affinity: away\n\taffinity negative\n\tnodes pve1\n\tresources vm:100,vm:101,vm:102,vm:103\n";
        assert_eq!(describe(negative_rule), [""; 0]);
        let apart = "resource-affinity: apart\n\taffinity negative\n\tresources vm:100,vm:101\n";
        assert_eq!(describe(&format!("{negative_rule}\n{apart}")), [""; 0]);
        assert!(
            describe("rack-affinity: racks\n\tresources vm:100\n")[0].contains("has the type rack-affinity")
        );
    }

    #[test]
    fn rules_that_proxmox_ve_would_ignore_are_reported() {
        let apart = "resource-affinity: apart\n\taffinity negative\n\tresources vm:100,vm:101\n\n";
        let single_node_rule = "node-affinity: on\n\tnodes pve1\n\tresources vm:100,vm:101\n\n";
        let cases = [
            (String::new(), "guest vm:104 does not exist: ID 104 belongs to ct:104"),
            (
                "node-affinity: one\n\tnodes pve1\n\tresources vm:100,vm:9\n".into(),
                "refers to vm:9, which is not an HA resource",
            ),
            (
                "node-affinity: one\n\tnodes pve9\n\tresources vm:100\n".into(),
                "refers to pve9, which is not in the cluster",
            ),
            (
                "resource-affinity: one\n\taffinity positive\n\tresources vm:100\n".into(),
                "needs at least two",
            ),
            (
                "resource-affinity: one\n\taffinity negative\n\tresources vm:100,vm:101,vm:102,vm:103\n"
                    .into(),
                "4 resources apart, but the cluster has only 3 nodes",
            ),
            (
                format!("{single_node_rule}node-affinity: too\n\tnodes pve2\n\tresources vm:100\n"),
                "rules on and too both specify",
            ),
            (
                format!("{apart}{}", single_node_rule.replace("pve1", "pve1:2,pve2")),
                "gives its nodes different priorities",
            ),
            (
                format!("{apart}{single_node_rule}"),
                "2 resources apart, but node affinity (on) limits them to 1 node(s)",
            ),
            (
                format!("{apart}resource-affinity: near\n\taffinity positive\n\tresources vm:100,vm:101\n"),
                "from a resource that another rule keeps on the same node",
            ),
        ];
        for (rules, expected) in cases {
            let reported = describe(&rules);
            assert!(reported.len() == 1 && reported[0].contains(expected), "{rules}: {reported:?}");
        }
        assert!(describe(apart).is_empty());
        assert!(
            describe(&single_node_rule.replace("\tnodes", "\tdisable\n\tnodes").replace("pve1", "pve9"))
                .is_empty()
        );
    }
}
