//! HA placement rules: their API calls and the checks that reject invalid rules (PVE/HA/Rules.pm).

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::config::{Section, digest_of, render, resources, rules};
use super::{RULES, ensure_ready, with_ha_lock, write};
use crate::api::{ApiError, Params};
use crate::corosync;
use crate::host::Host;

/// Percent-encodes text like `encode_text` in PVE/ParseUtils.pm.
fn escaped(text: &str) -> String {
    let is_unreserved = |byte: &u8| (0x20..=0x7e).contains(byte) && !b"%:".contains(byte);
    text.bytes()
        .map(|byte| if is_unreserved(&byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

fn unescaped(text: &str) -> String {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let code = part.get(..2).and_then(|code| u8::from_str_radix(code, 16).ok());
        bytes.extend(code);
        bytes.extend(part.as_bytes().iter().skip(if code.is_some() { 2 } else { 0 }));
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn nodes(host: &Host) -> BTreeSet<String> {
    let members = corosync::cluster_state(host).map(|state| state.members).unwrap_or_default();
    members.into_iter().map(|member| member.name).chain([host.nodename()]).collect()
}

/// Applies the request's parameters to a rule. Lists are sorted by name.
fn apply(rule: &mut Section, params: &Params) {
    for (key, value) in params {
        let value = match key.as_str() {
            "rule" | "type" | "delete" | "digest" => continue,
            "comment" => escaped(value),
            "disable" if value == "0" => continue,
            "resources" | "nodes" => {
                let entries: BTreeMap<&str, &str> =
                    value.split(',').map(|entry| (entry.split(':').next().unwrap_or(entry), entry)).collect();
                match key.as_str() {
                    "nodes" => entries.into_values().collect::<Vec<_>>().join(","),
                    _ => value.split(',').collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>().join(","),
                }
            }
            _ => value.clone(),
        };
        rule.values.insert(key.clone(), value);
    }
    for key in params.get("delete").iter().flat_map(|list| list.split(',')) {
        rule.values.remove(key);
    }
}

fn check_names(host: &Host, rule: &Section) -> Result<(), ApiError> {
    let managed: Vec<String> = resources(host).iter().map(Section::sid).collect();
    let unknown: Vec<&str> = rule
        .list("resources")
        .into_iter()
        .filter(|sid| !managed.iter().any(|managed_sid| managed_sid == sid))
        .collect();
    if !unknown.is_empty() {
        return Err(ApiError::die(format!("cannot use unmanaged resource(s) {}.\n", unknown.join(", "))));
    }
    let existing = nodes(host);
    let names = rule.list("nodes").into_iter().map(|node| node.split(':').next().unwrap_or(node));
    let unknown: Vec<&str> = names.filter(|node| !existing.contains(*node)).collect();
    if !unknown.is_empty() {
        return Err(ApiError::die(format!("cannot use non-existent node(s) {}.\n", unknown.join(", "))));
    }
    Ok(())
}

/// Returns the conflicts that prevent a rule from taking effect, whether internal or with other rules.
fn conflicts(rule: &Section, all_rules: &[Section], node_count: usize) -> Vec<String> {
    let mut problems = Vec::new();
    let rule_resources = rule.list("resources");
    let others = || {
        let is_relevant =
            |candidate: &&Section| candidate.id != rule.id && candidate.value("disable").is_none();
        all_rules
            .iter()
            .filter(is_relevant)
            .filter(|candidate| candidate.list("resources").iter().any(|sid| rule_resources.contains(sid)))
    };
    let has_multiple_priorities = |candidate: &Section| {
        let priorities = candidate
            .list("nodes")
            .into_iter()
            .map(|node| node.split_once(':').map_or("0", |(_, priority_text)| priority_text));
        priorities.collect::<BTreeSet<_>>().len() > 1
    };
    if rule.kind == "node-affinity" {
        for other in others().filter(|candidate| candidate.kind == "node-affinity") {
            if let Some(sid) = rule_resources.iter().find(|sid| other.list("resources").contains(sid)) {
                problems.push(format!("resource '{sid}' is already used in another node affinity rule"));
            }
        }
        if has_multiple_priorities(rule) && others().any(|candidate| candidate.kind == "resource-affinity") {
            problems.push(
                "resources are in a resource affinity rule and cannot be in a node affinity rule with multiple priorities"
                    .to_owned(),
            );
        }
        return problems;
    }
    if rule_resources.len() < 2 {
        problems.push("rule is ineffective as there are less than two resources".to_owned());
    }
    if rule.value("affinity") == Some("negative") && rule_resources.len() > node_count {
        problems.push("rule defines more resources than available nodes".to_owned());
    }
    if others().any(|candidate| candidate.kind == "node-affinity" && has_multiple_priorities(candidate)) {
        problems.push("resources are in node affinity rules with multiple priorities".to_owned());
    }
    problems
}

fn check(host: &Host, rule: &Section, all_rules: &[Section]) -> Result<(), ApiError> {
    let problems = conflicts(rule, all_rules, nodes(host).len());
    if problems.is_empty() {
        return Ok(());
    }
    let message = format!("Rule '{}' is invalid.\nresources: {}\n", rule.id, problems.join(", "));
    Err(ApiError { status: Some(400), message, exit_code: 255, ..ApiError::default() })
}

pub fn add(host: &Host, params: &Params) -> Result<(), ApiError> {
    ensure_ready(host)?;
    let name = &params["rule"];
    with_ha_lock(host, "create ha rule failed", || {
        let mut all_rules = rules(host);
        if all_rules.iter().any(|rule| rule.id == *name) {
            return Err(ApiError::die(format!("HA rule '{name}' already defined\n")));
        }
        let mut rule = Section { kind: params["type"].clone(), id: name.clone(), ..Section::default() };
        apply(&mut rule, params);
        check_names(host, &rule)?;
        check(host, &rule, &all_rules)?;
        all_rules.push(rule);
        write(host, RULES, &render(&all_rules))
    })
}

pub fn set(host: &Host, name: &str, params: &Params) -> Result<(), ApiError> {
    with_ha_lock(host, "update HA rules failed", || {
        let mut all_rules = rules(host);
        let existing = all_rules.iter_mut().find(|rule| rule.id == name);
        let rule = existing.ok_or_else(|| ApiError::die(format!("HA rule '{name}' does not exist\n")))?;
        apply(rule, params);
        let rule = rule.clone();
        check_names(host, &rule)?;
        check(host, &rule, &all_rules)?;
        write(host, RULES, &render(&all_rules))
    })
}

pub fn remove(host: &Host, name: &str) -> Result<(), ApiError> {
    with_ha_lock(host, "delete ha rule failed", || {
        let mut all_rules = rules(host);
        all_rules.retain(|rule| rule.id != name);
        write(host, RULES, &render(&all_rules))
    })
}

/// Returns the rules in the API's format, optionally filtered by resource or type.
pub fn list(host: &Host, params: &Params) -> Vec<Value> {
    let (all_rules, node_count) = (rules(host), nodes(host).len());
    let matches_filter = |rule: &Section| {
        params.get("type").is_none_or(|kind| *kind == rule.kind)
            && params.get("resource").is_none_or(|sid| rule.list("resources").contains(&sid.as_str()))
    };
    let mut list = Vec::new();
    for (order, rule) in all_rules.iter().enumerate().filter(|(_, rule)| matches_filter(rule)) {
        let mut map = Map::new();
        for (key, value) in &rule.values {
            let value = match key.as_str() {
                "comment" => unescaped(value).into(),
                "disable" | "strict" => Value::from(u8::from(value == "1")),
                _ => value.as_str().into(),
            };
            map.insert(key.clone(), value);
        }
        map.insert("digest".to_owned(), digest_of(host, RULES).into());
        map.insert("order".to_owned(), (order + 1).into());
        map.insert("rule".to_owned(), rule.id.as_str().into());
        map.insert("type".to_owned(), rule.kind.as_str().into());
        let errors = if rule.value("disable").is_none() {
            conflicts(rule, &all_rules, node_count)
        } else {
            Vec::new()
        };
        if !errors.is_empty() {
            map.insert("errors".to_owned(), serde_json::json!({ "resources": errors }));
        }
        list.push(Value::Object(map));
    }
    list
}

/// Returns the nodes on which a resource may run, with its priority on each. These are all online nodes, unless a
/// strict rule restricts them.
pub fn allowed_nodes(rules: &[Section], sid: &str, online: &[String]) -> BTreeMap<String, i64> {
    let rule = rules.iter().find(|rule| {
        rule.kind == "node-affinity"
            && rule.value("disable").is_none()
            && rule.list("resources").contains(&sid)
    });
    let listed_priorities: BTreeMap<&str, i64> = rule
        .iter()
        .flat_map(|rule| rule.list("nodes"))
        .map(|node| {
            node.split_once(':')
                .map_or((node, 0), |(name, priority_text)| (name, priority_text.parse().unwrap_or(0)))
        })
        .collect();
    let is_strict = rule.is_some_and(|rule| rule.value("strict") == Some("1"));
    // Since pve-ha-manager 5.2.5, a rule can list the nodes to avoid.
    let priority = |node: &str| match rule.and_then(|rule| rule.value("affinity")) {
        Some("negative") => (!listed_priorities.contains_key(node)).then_some(0),
        _ => listed_priorities.get(node).copied(),
    };
    let with_priority = |node: &String| match priority(node) {
        Some(priority) => Some((node.clone(), priority)),
        None if is_strict => None,
        None => Some((node.clone(), -1)),
    };
    online.iter().filter_map(with_priority).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ha::config::sections;

    #[test]
    fn negative_rule_lists_the_nodes_to_avoid() {
        let rules =
            sections("node-affinity: a\n\taffinity negative\n\tnodes pve1\n\tresources vm:100\n\tstrict 1\n");
        assert_eq!(
            allowed_nodes(&rules, "vm:100", &["pve1".into(), "pve2".into()]),
            [("pve2".into(), 0)].into()
        );
    }

    #[test]
    fn comments_may_contain_any_character() {
        assert_eq!(escaped("a: 5 % ü"), "a%3A 5 %25 %C3%BC");
        assert_eq!(unescaped("a%3A 5 %25 %C3%BC"), "a: 5 % ü");
    }

    #[test]
    fn strict_rule_excludes_unlisted_nodes() {
        let text = "node-affinity: a\n\tnodes pve1:2,pve2\n\tresources ct:100\n";
        let online = ["pve1", "pve2", "pve3"].map(str::to_owned);
        let priorities = allowed_nodes(&sections(text), "ct:100", &online);
        assert_eq!(priorities.into_values().collect::<Vec<_>>(), [2, 0, -1]);
        let strict = allowed_nodes(&sections(&format!("{text}\tstrict 1\n")), "ct:100", &online);
        assert!(!strict.contains_key("pve3"));
    }
}
