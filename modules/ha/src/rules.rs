//! Whether resources and rules can be as they are configured: guests and nodes are there, and no rule contradicts another. Proxmox VE
//! refuses such a rule when it is made, and ignores it when it came to contradict later (PVE/HA/Rules.pm). Pure.

use std::collections::{BTreeMap, BTreeSet};

use formats::ha_config::{RuleIndex, Section};

use super::Config;

/// The cluster as rules see it.
#[derive(Clone, Debug, Default)]
pub(super) struct Cluster {
    /// Names of its nodes.
    pub(super) nodes: BTreeSet<String>,
    /// Its guests, as in `vm:100`, each with its node.
    pub(super) guests: BTreeMap<String, String>,
}

/// Everything that is wrong.
pub(super) fn faults(config: &Config, cluster: &Cluster) -> Vec<String> {
    let mut faults = Vec::new();
    for resource in &config.resources {
        let sid = resource.sid();
        if !cluster.guests.contains_key(&sid) {
            let number = &resource.id;
            let other = ["vm", "ct"].map(|kind| format!("{kind}:{number}"));
            let other = other.iter().find(|other| cluster.guests.contains_key(*other));
            let is = other.map_or(String::new(), |other| format!(": {number} is {other}"));
            faults.push(format!("there is no guest {sid}{is}"));
        }
    }
    let rules: Vec<&Section> = config.rules.iter().filter(|rule| rule.is_enabled()).collect();
    let known: BTreeSet<String> = config.resources.iter().map(Section::sid).collect();
    for rule in &rules {
        let name = &rule.id;
        let resources = rule.list("resources");
        for sid in resources.iter().filter(|sid| !known.contains(**sid)) {
            faults.push(format!("rule {name} names {sid}, which is not a resource of high availability"));
        }
        for node in rule.nodes().keys().filter(|node| !cluster.nodes.contains(**node)) {
            faults.push(format!("rule {name} names {node}, which is not in the cluster"));
        }
        if rule.kind == "resource-affinity" && resources.len() < 2 {
            faults.push(format!("rule {name} needs two resources"));
        }
        if let Some(unknown) = rule.unrecognised() {
            faults.push(format!(
                "rule {name} has {unknown}, which this version of the collection does not know"
            ));
        }
        if rule.kind == "resource-affinity" && rule.is_negative() && resources.len() > cluster.nodes.len() {
            let (count, nodes) = (resources.len(), cluster.nodes.len());
            faults.push(format!("rule {name} keeps {count} resources apart on {nodes} nodes"));
        }
    }
    faults.extend(contradictions(config, &rules, cluster));
    faults
}

fn contradictions(config: &Config, rules: &[&Section], cluster: &Cluster) -> Vec<String> {
    let mut faults = Vec::new();
    let by_resource = RuleIndex::new(&config.rules);
    let list =
        |rules: &[&Section]| rules.iter().map(|rule| rule.id.as_str()).collect::<Vec<_>>().join(" and ");
    let mut seen = BTreeSet::new();
    for resource in &config.resources {
        let group = by_resource.colocated(&resource.sid());
        let found = by_resource.node_affinity_rules(&group);
        if found.len() > 1 && seen.insert(group.clone()) {
            let group: Vec<String> = group.into_iter().collect();
            faults.push(format!(
                "rules {} both say on which nodes {} should run",
                list(&found),
                group.join(", ")
            ));
        }
    }
    for rule in rules.iter().filter(|rule| rule.kind == "resource-affinity") {
        let resources: BTreeSet<String> = rule.list("resources").into_iter().map(str::to_owned).collect();
        let found = by_resource.node_affinity_rules(&resources);
        let is_graded = |rule: &&Section| rule.nodes().values().collect::<BTreeSet<_>>().len() > 1;
        if let Some(graded) = found.iter().copied().find(is_graded) {
            faults.push(format!(
                "rule {} prefers some of its nodes to others, and {} is about its resources too: give all its nodes one priority",
                graded.id, rule.id
            ));
        }
        if !rule.is_negative() {
            continue;
        }
        let is_together = |sid: &&String| {
            let others = by_resource.colocated(sid);
            resources.iter().filter(|other| others.contains(*other)).count() > 1
        };
        if let Some(sid) = resources.iter().find(is_together) {
            faults.push(format!(
                "rule {} keeps {sid} apart from a resource that another rule keeps with it",
                rule.id
            ));
        }
        let bound: BTreeSet<&str> = found
            .iter()
            .flat_map(|other| other.list("resources"))
            .filter(|sid| resources.contains(*sid))
            .collect();
        let is_wanted = |node: &&String| found.iter().any(|other| other.priority(node).is_some());
        let nodes: Vec<&String> = cluster.nodes.iter().filter(is_wanted).collect();
        if bound.len() > nodes.len() {
            faults.push(format!(
                "rule {} keeps {} resources apart, and {} lets them run on {} nodes",
                rule.id,
                bound.len(),
                list(&found),
                nodes.len()
            ));
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use formats::ha_config::parse;

    use super::*;

    fn describe(rules: &str) -> Vec<String> {
        let guests = ["vm:100", "vm:101", "vm:102", "vm:103", "ct:104"];
        let cluster = Cluster {
            nodes: ["pve1", "pve2", "pve3"].map(str::to_owned).into(),
            guests: guests.iter().map(|sid| ((*sid).to_owned(), "pve1".to_owned())).collect(),
        };
        let resources = "vm: 100\n\nvm: 101\n\nvm: 102\n\nvm: 103\n\n";
        let orphan = if rules.is_empty() { "vm: 104\n\n" } else { "" };
        let resources = parse(format!("{resources}{orphan}").as_bytes());
        faults(&Config { resources, rules: parse(rules.as_bytes()), ..Config::default() }, &cluster)
    }

    #[test]
    fn nodes_to_avoid_keep_no_resources_apart_and_an_unknown_rule_is_named() {
        let avoids = "node-affinity: away\n\taffinity negative\n\tnodes pve1\n\tresources vm:100,vm:101,vm:102,vm:103\n";
        assert_eq!(describe(avoids), [""; 0]);
        let apart = "resource-affinity: apart\n\taffinity negative\n\tresources vm:100,vm:101\n";
        assert_eq!(describe(&format!("{avoids}\n{apart}")), [""; 0]);
        assert!(
            describe("rack-affinity: racks\n\tresources vm:100\n")[0].contains("has the type rack-affinity")
        );
    }

    #[test]
    fn what_proxmox_would_ignore_is_reported() {
        let apart = "resource-affinity: apart\n\taffinity negative\n\tresources vm:100,vm:101\n\n";
        let on_one = "node-affinity: on\n\tnodes pve1\n\tresources vm:100,vm:101\n\n";
        let cases = [
            (String::new(), "there is no guest vm:104: 104 is ct:104"),
            (
                "node-affinity: a\n\tnodes pve1\n\tresources vm:100,vm:9\n".into(),
                "names vm:9, which is not a resource",
            ),
            (
                "node-affinity: a\n\tnodes pve9\n\tresources vm:100\n".into(),
                "names pve9, which is not in the cluster",
            ),
            ("resource-affinity: a\n\taffinity positive\n\tresources vm:100\n".into(), "needs two"),
            (
                "resource-affinity: a\n\taffinity negative\n\tresources vm:100,vm:101,vm:102,vm:103\n".into(),
                "4 resources apart on 3 nodes",
            ),
            (
                format!("{on_one}node-affinity: too\n\tnodes pve2\n\tresources vm:100\n"),
                "rules on and too both say",
            ),
            (format!("{apart}{}", on_one.replace("pve1", "pve1:2,pve2")), "prefers some of its nodes"),
            (format!("{apart}{on_one}"), "2 resources apart, and on lets them run on 1 nodes"),
            (
                format!("{apart}resource-affinity: near\n\taffinity positive\n\tresources vm:100,vm:101\n"),
                "apart from a resource that another rule keeps with it",
            ),
        ];
        for (rules, text) in cases {
            let found = describe(&rules);
            assert!(found.len() == 1 && found[0].contains(text), "{rules}: {found:?}");
        }
        assert!(describe(apart).is_empty());
        assert!(
            describe(&on_one.replace("\tnodes", "\tdisable\n\tnodes").replace("pve1", "pve9")).is_empty()
        );
    }
}
