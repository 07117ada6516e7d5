//! Reduces the desired configuration to the part that is safe while some guests lack a replica. This module performs no
//! I/O.

use std::collections::BTreeSet;

use formats::ha_config::{DesiredResource, DesiredRule, RuleIndex, Section};

use super::{Config, DesiredConfig, plan};

/// Returns the desired configuration without the changes that depend on the replication of these guests. HA gets none of
/// them to recover, and those that it has keep their rules. All other guests get their rules, because a strict rule may be
/// what keeps them off a node without a replica.
pub(crate) fn without(current: &Config, desired: &DesiredConfig, failed: &BTreeSet<String>) -> DesiredConfig {
    let after = plan(current, desired).after;
    let held = held_guests(current, &after, failed);
    let is_recovered = |config: &Config, sid: &str| {
        config.resources.iter().any(|resource| resource.sid() == sid && resource.is_recoverable())
    };
    let is_safe = |DesiredResource { name, .. }: &&DesiredResource| {
        !held.contains(name) || is_recovered(current, name) || !is_recovered(&after, name)
    };
    let reduce = |rule: &DesiredRule| {
        let existing = current.rules.iter().find(|existing| existing.id == rule.name);
        let mut kept = existing.map(resources).unwrap_or_default();
        kept.retain(|sid| {
            held.contains(sid) && after.resources.iter().any(|resource| resource.sid() == *sid)
        });
        if !kept.is_empty() && existing.is_some_and(|existing| changes_placement(existing, &after)) {
            return None;
        }
        kept.extend(rule.resources.iter().filter(|sid| !held.contains(*sid)).cloned());
        let minimum = if rule.nodes.is_empty() { 2 } else { 1 };
        let state = if kept.len() < minimum { "absent".to_owned() } else { rule.state.clone() };
        Some(DesiredRule { resources: kept.into_iter().collect(), state, ..rule.clone() })
    };
    DesiredConfig {
        resources: desired.resources.iter().filter(is_safe).cloned().collect(),
        rules: desired.rules.iter().filter_map(reduce).collect(),
        shutdown_policy: desired.shutdown_policy.clone(),
    }
}

/// Returns the failed guests, those that are to stay on the same node as one of them, and those that share a rule with
/// one of them that therefore cannot be changed.
fn held_guests(current: &Config, after: &Config, failed: &BTreeSet<String>) -> BTreeSet<String> {
    let rules = RuleIndex::new(&after.rules);
    let mut held = failed.clone();
    loop {
        let mut extended: BTreeSet<String> = held.iter().flat_map(|sid| rules.colocated(sid)).collect();
        for rule in &current.rules {
            if changes_placement(rule, after) && !resources(rule).is_disjoint(&held) {
                let versions = after.rules.iter().filter(|other| other.id == rule.id).chain([rule]);
                extended.extend(versions.flat_map(resources));
            }
        }
        if extended == held {
            return held;
        }
        held = extended;
    }
}

/// Returns whether the rule is removed, or places its resources differently afterwards. Resources on the same node share
/// their other rules, so any change to such a group counts.
fn changes_placement(rule: &Section, after: &Config) -> bool {
    let Some(other) = after.rules.iter().find(|other| other.id == rule.id) else { return true };
    let is_colocating = rule.nodes().is_empty() && !rule.is_negative();
    !plan::has_same_placement(rule, other) || is_colocating && resources(rule) != resources(other)
}

fn resources(rule: &Section) -> BTreeSet<String> {
    rule.list("resources").into_iter().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use formats::ha_config;
    use serde_json::{Value, json};

    use super::*;

    /// Returns the changes that remain for VMs 101 to 103 if the replication of VM 101 has failed.
    fn changes(resources: &str, rules: &str, desired_rules: Value) -> Vec<String> {
        let current = Config {
            resources: ha_config::resources(resources.as_bytes()),
            rules: ha_config::rules(rules.as_bytes()),
            ..Config::default()
        };
        let desired = DesiredConfig {
            resources: ["vm:101", "vm:102", "vm:103"]
                .map(|sid| DesiredResource::parse(&json!(sid)).unwrap())
                .into(),
            rules: serde_json::from_value(desired_rules).unwrap(),
            shutdown_policy: None,
        };
        let safe = without(&current, &desired, &["vm:101".to_owned()].into());
        plan(&current, &safe).steps.into_iter().map(|step| step.description).collect()
    }

    #[test]
    fn the_other_guests_get_their_rules_unless_they_must_stay_with_the_failed_one() {
        let (two, all) = (["vm:101", "vm:102"], ["vm:101", "vm:102", "vm:103"]);
        for (rule, expected) in [
            (
                json!({"name": "ab", "resources": two, "nodes": ["pve1"], "strict": true}),
                &["add vm:102", "add vm:103", "add rule ab: vm:102 on pve1 only"][..],
            ),
            (json!({"name": "ab", "resources": two, "affinity": "negative"}), &["add vm:102", "add vm:103"]),
            (
                json!({"name": "ab", "resources": all, "affinity": "negative"}),
                &["add vm:102", "add vm:103", "add rule ab: vm:102, vm:103 on separate nodes"],
            ),
            (json!({"name": "ab", "resources": two, "affinity": "positive"}), &["add vm:103"]),
        ] {
            assert_eq!(changes("", "", json!([rule])), expected);
        }
    }

    #[test]
    fn a_failed_guest_that_ha_has_already_keeps_its_rule() {
        let existing = "node-affinity: ab\n\tnodes pve1,pve2\n\tresources vm:101\n\tstrict 1\n";
        let rule = |resources: &[&str], nodes: &[&str]| json!({"name": "ab", "resources": resources, "nodes": nodes, "strict": true});
        let joined = ["add vm:102", "add vm:103", "set rule ab: vm:101, vm:102 on pve1, pve2 only"];
        for (rule, expected) in [
            (rule(&["vm:101", "vm:102"], &["pve1", "pve2"]), &joined[..]),
            (rule(&["vm:102"], &["pve1", "pve2"]), &joined),
            (rule(&["vm:101", "vm:102"], &["pve1", "pve3"]), &["add vm:103"]),
            (json!({"name": "ab", "state": "absent"}), &["add vm:102", "add vm:103"]),
        ] {
            assert_eq!(changes("vm: 101\n", existing, json!([rule])), expected);
        }
    }

    #[test]
    fn a_guest_keeps_its_partner_until_it_can_join_the_failed_one() {
        let existing = "resource-affinity: ab\n\taffinity positive\n\tresources vm:102,vm:103\n";
        let rule = json!({"name": "ab", "resources": ["vm:101", "vm:102"], "affinity": "positive"});
        assert_eq!(changes("vm: 102\n\nvm: 103\n", existing, json!([rule])), [""; 0]);
    }
}
