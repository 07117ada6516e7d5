//! Plans the changes needed to reach the desired HA resources and rules. This module performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use formats::ha_config::{DesiredResource, DesiredRule, Section};

use super::{Config, DesiredConfig};

/// One change to the HA configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// A description of the change, in the imperative.
    pub description: String,
    /// The command that makes the change, with its arguments.
    pub command: Vec<String>,
    /// Whether the change gives HA another resource to recover or changes where resources run. Such a change is made
    /// only if the checks pass.
    pub extends_ha: bool,
}

/// The planned changes and their result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The changes, in the order in which they are applied.
    pub steps: Vec<Step>,
    /// The configuration after all changes.
    pub after: Config,
}

impl Plan {
    /// Returns whether any step adds a resource to recover or changes a rule, and therefore requires the checks to
    /// pass.
    pub fn extends_ha(&self) -> bool {
        self.steps.iter().any(|step| step.extends_ha)
    }
}

/// Compares the desired configuration with the current one. Resources are added before rules, because a rule may only
/// refer to existing resources.
pub fn plan(current: &Config, desired: &DesiredConfig) -> Plan {
    let mut plan = Plan { steps: Vec::new(), after: current.clone() };
    plan_rule_removal(&mut plan, &desired.rules);
    if let Some(policy) = desired.shutdown_policy.as_ref().filter(|policy| {
        // The default policy is `conditional` (PVE/DataCenterConfig.pm).
        current.shutdown_policy.as_ref().map_or("conditional", String::as_str) != policy.as_str()
    }) {
        let value = format!("shutdown_policy={policy}");
        plan.steps.push(Step {
            description: format!("set the shutdown policy to {policy}"),
            command: owned_args(&["pvesh", "set", "/cluster/options", "--ha", &value]),
            extends_ha: false,
        });
        plan.after.shutdown_policy = Some(policy.clone());
    }
    // If an ID occurs more than once, the first occurrence is used.
    let indices: BTreeMap<String, usize> =
        current.resources.iter().map(Section::sid).zip(0..current.resources.len()).rev().collect();
    for resource in desired.resources.iter().filter(|resource| !resource.is_absent()) {
        plan_resource(&mut plan, resource, indices.get(&resource.name).copied());
    }
    let rule_indices: BTreeMap<String, usize> =
        plan.after.rules.iter().enumerate().rev().map(|(index, rule)| (rule.id.clone(), index)).collect();
    for rule in desired.rules.iter().filter(|rule| !rule.is_absent()) {
        plan_rule(&mut plan, rule, rule_indices.get(&rule.name).copied());
    }
    let removed = desired
        .resources
        .iter()
        .filter(|resource| resource.is_absent() && indices.contains_key(&resource.name));
    plan_resource_removal(&mut plan, &removed.map(|resource| resource.name.as_str()).collect::<Vec<_>>());
    plan
}

fn owned_args(args: &[&str]) -> Vec<String> {
    args.iter().map(|arg| (*arg).to_owned()).collect()
}

/// Plans the removal of rules that should be absent or have the wrong type. A rule's type cannot be changed in place.
fn plan_rule_removal(plan: &mut Plan, desired: &[DesiredRule]) {
    let by_name: BTreeMap<&str, &DesiredRule> =
        desired.iter().map(|rule| (rule.name.as_str(), rule)).collect();
    let is_removed = |current: &Section| {
        by_name
            .get(current.id.as_str())
            .is_some_and(|rule| rule.is_absent() || rule.to_section().kind != current.kind)
    };
    let (removed, kept): (Vec<Section>, Vec<Section>) = plan.after.rules.drain(..).partition(is_removed);
    plan.after.rules = kept;
    let removed: BTreeSet<String> = removed.into_iter().map(|rule| rule.id).collect();
    plan.steps.extend(desired.iter().filter(|rule| removed.contains(&rule.name)).map(|rule| Step {
        description: format!("remove rule {}", rule.name),
        command: owned_args(&["ha-manager", "rules", "remove", &rule.name]),
        extends_ha: false,
    }));
}

/// Returns the settings of a resource that differ, with their desired values. An empty value means that the setting is
/// deleted.
fn changed_settings(current: Option<&Section>, desired: &DesiredResource) -> BTreeMap<&'static str, String> {
    let number = |value: Option<u32>| value.map(|value| value.to_string());
    let failback = desired.failback.map(|value| u8::from(value).to_string());
    let settings = [
        ("state", desired.state.clone(), "started"),
        ("max_restart", number(desired.max_restart), "1"),
        ("max_relocate", number(desired.max_relocate), "1"),
        ("failback", failback, "1"),
        ("comment", desired.comment.as_ref().map(|text| text.trim().to_owned()), ""),
    ];
    let is_same = |key: &str, value: &str, default_value: &str| match current {
        Some(current) if key == "state" => current.state() == value,
        Some(current) => current.value(key).unwrap_or(default_value) == value,
        None => default_value == value,
    };
    let specified =
        settings.into_iter().filter_map(|(key, value, default_value)| Some((key, value?, default_value)));
    specified
        .filter(|(key, value, default_value)| !is_same(key, value, default_value))
        .map(|(key, value, _)| (key, value))
        .collect()
}

/// Returns the arguments that set the non-empty values and delete the empty ones.
fn options<'v>(values: impl IntoIterator<Item = (&'v str, &'v str)>) -> Vec<String> {
    let (set, removed): (Vec<_>, Vec<_>) = values.into_iter().partition(|(_, value)| !value.is_empty());
    let mut options: Vec<String> =
        set.iter().flat_map(|(key, value)| [format!("--{key}"), (*value).to_owned()]).collect();
    if !removed.is_empty() {
        let removed: Vec<&str> = removed.iter().map(|(key, _)| *key).collect();
        options.extend(["--delete".to_owned(), removed.join(",")]);
    }
    options
}

/// Plans the addition or update of a resource. `index` is its position in the list of resources, or `None` if it is
/// new.
fn plan_resource(plan: &mut Plan, desired: &DesiredResource, index: Option<usize>) {
    let sid = &desired.name;
    let current = index.map(|position| plan.after.resources[position].clone());
    let changes = changed_settings(current.as_ref(), desired);
    if current.is_some() && changes.is_empty() {
        return;
    }
    let settings_text: Vec<String> = changes
        .iter()
        .map(|(key, value)| if value.is_empty() { format!("no {key}") } else { format!("{key} {value}") })
        .collect();
    let (verb, description) = match &current {
        Some(_) => ("set", format!("set {} for {sid}", settings_text.join(", "))),
        None if settings_text.is_empty() => ("add", format!("add {sid}")),
        None => ("add", format!("add {sid} with {}", settings_text.join(", "))),
    };
    let mut command = owned_args(&["ha-manager", verb, sid]);
    command.extend(options(changes.iter().map(|(key, value)| (*key, value.as_str()))));
    let (kind, id) = sid.split_once(':').unwrap_or(("vm", sid));
    let mut after = current.clone().unwrap_or_else(|| Section {
        kind: kind.to_owned(),
        id: id.to_owned(),
        values: BTreeMap::new(),
    });
    for (key, value) in changes {
        if value.is_empty() {
            after.values.remove(key)
        } else {
            after.values.insert(key.to_owned(), value)
        };
    }
    let was_recoverable = current.is_some_and(|current| current.is_recoverable());
    plan.steps.push(Step { description, command, extends_ha: after.is_recoverable() && !was_recoverable });
    match index {
        Some(position) => plan.after.resources[position] = after,
        None => plan.after.resources.push(after),
    }
}

/// Plans the addition or update of a rule. `index` is its position in the list of rules, or `None` if it is new.
fn plan_rule(plan: &mut Plan, desired: &DesiredRule, index: Option<usize>) {
    let name = &desired.name;
    let mut after = desired.to_section();
    let current = index.map(|position| plan.after.rules[position].clone());
    // If no comment is specified, the existing one is preserved.
    let comment = match &desired.comment {
        Some(text) => Some(text.trim()),
        None => current.as_ref().and_then(|current| current.value("comment")),
    };
    if let Some(comment) = comment.filter(|comment| !comment.is_empty()) {
        after.values.insert("comment".to_owned(), comment.to_owned());
    }
    // Only the administrator disables a rule, and only the administrator enables it again.
    if current.as_ref().is_some_and(|current| !current.is_enabled()) {
        after.values.insert("disable".to_owned(), "1".to_owned());
    }
    if current.as_ref().is_some_and(|current| is_same_rule(current, &after)) {
        return;
    }
    let verb = if current.is_some() { "set" } else { "add" };
    let removed = current
        .iter()
        .flat_map(|current| current.values.keys())
        .filter(|key| !after.values.contains_key(*key));
    let mut command = owned_args(&["ha-manager", "rules", verb, &after.kind, name]);
    command.extend(options(
        after
            .values
            .iter()
            .map(|(key, value)| (key.as_str(), value.as_str()))
            .chain(removed.map(|key| (key.as_str(), ""))),
    ));
    plan.steps.push(Step {
        description: format!("{verb} rule {name}: {}", describe(&after)),
        command,
        extends_ha: true,
    });
    match index {
        Some(position) => plan.after.rules[position] = after,
        None => plan.after.rules.push(after),
    }
}

fn describe(rule: &Section) -> String {
    let resources = rule.list("resources").join(", ");
    match rule.value("affinity") {
        Some("negative") if !rule.nodes().is_empty() => {
            let qualifier = if rule.is_strict() { "never" } else { "preferably not" };
            format!("{resources} {qualifier} on {}", rule.list("nodes").join(", "))
        }
        Some("positive") => format!("{resources} on the same node"),
        Some(_) => format!("{resources} on separate nodes"),
        None if rule.is_strict() => {
            format!("{resources} on {} only", rule.list("nodes").join(", "))
        }
        None => format!("{resources} preferably on {}", rule.list("nodes").join(", ")),
    }
}

fn is_same_rule(current: &Section, desired: &Section) -> bool {
    let resources = |rule: &Section| -> BTreeSet<String> {
        rule.list("resources").into_iter().map(str::to_owned).collect()
    };
    resources(current) == resources(desired)
        && has_same_placement(current, desired)
        && current.value("comment") == desired.value("comment")
}

/// Returns whether two rules would place the same resources alike.
pub(crate) fn has_same_placement(first: &Section, second: &Section) -> bool {
    first.nodes() == second.nodes()
        && first.is_strict() == second.is_strict()
        && first.is_negative() == second.is_negative()
}

/// Plans the removal of resources. Proxmox VE also removes a resource from its rules, and deletes a rule that has no
/// resources left (PVE/HA/Config.pm, `delete_service_from_config`).
fn plan_resource_removal(plan: &mut Plan, sids: &[&str]) {
    if sids.is_empty() {
        return;
    }
    let removed: BTreeSet<&str> = sids.iter().copied().collect();
    plan.after.resources.retain(|resource| !removed.contains(resource.sid().as_str()));
    for rule in &mut plan.after.rules {
        let remaining: Vec<&str> =
            rule.list("resources").into_iter().filter(|listed_sid| !removed.contains(listed_sid)).collect();
        let remaining = remaining.join(",");
        rule.values.insert("resources".to_owned(), remaining);
    }
    plan.after.rules.retain(|rule| !rule.list("resources").is_empty());
    plan.steps.extend(sids.iter().map(|sid| Step {
        description: format!("remove {sid}"),
        command: owned_args(&["ha-manager", "remove", sid]),
        extends_ha: false,
    }));
}

#[cfg(test)]
mod tests {
    use formats::ha_config::{self, render};
    use serde_json::{Value, json};

    use super::*;

    fn current() -> Config {
        Config {
            resources: ha_config::resources(
                b"vm: 100\n\tcomment old\n\tmax_restart 2\n\tstate stopped\n\nct: 101\n\n",
            ),
            rules: ha_config::rules(b"node-affinity: near\n\tnodes pve1:2,pve2\n\tresources vm:100\n\n"),
            ..Config::default()
        }
    }

    fn desired(resources: &Value, rules: &Value) -> DesiredConfig {
        let resources =
            resources.as_array().unwrap().iter().map(|resource| DesiredResource::parse(resource).unwrap());
        DesiredConfig {
            resources: resources.collect(),
            rules: serde_json::from_value(rules.clone()).unwrap(),
            shutdown_policy: None,
        }
    }

    fn commands(plan: &Plan) -> Vec<String> {
        plan.steps.iter().map(|step| step.command.join(" ")).collect()
    }

    #[test]
    fn unspecified_resources_and_settings_are_left_unchanged() {
        let rule = json!({"name": "near", "resources": ["vm:100"], "nodes": ["pve2:0", "pve1:2"]});
        let unchanged = desired(
            &json!(["vm:100", {"name": "ct:101", "state": "started", "failback": true}]),
            &json!([rule]),
        );
        assert_eq!(plan(&current(), &unchanged), Plan { steps: Vec::new(), after: current() });
        let mut policy_only =
            DesiredConfig { shutdown_policy: Some("conditional".to_owned()), ..DesiredConfig::default() };
        assert!(plan(&current(), &policy_only).steps.is_empty());
        policy_only.shutdown_policy = Some("migrate".to_owned());
        assert_eq!(
            commands(&plan(&current(), &policy_only)),
            ["pvesh set /cluster/options --ha shutdown_policy=migrate"]
        );
    }

    #[test]
    fn resources_are_added_before_rules_and_removed_after_them() {
        let resources = json!([
            {"name": "vm:100", "comment": "", "max_restart": 1, "state": "started"},
            {"name": "ct:101", "state": "absent"},
            {"name": "vm:102", "comment": "-x; rm"},
        ]);
        let rules = json!([
            {"name": "near", "resources": ["vm:100", "vm:102"], "affinity": "negative"},
            {"name": "far", "resources": ["vm:102"], "nodes": ["pve3"], "strict": true, "comment": "a"},
            {"name": "unknown", "state": "absent"},
        ]);
        let plan = plan(&current(), &desired(&resources, &rules));
        assert_eq!(
            commands(&plan),
            [
                "ha-manager rules remove near",
                "ha-manager set vm:100 --max_restart 1 --state started --delete comment",
                "ha-manager add vm:102 --comment -x; rm",
                "ha-manager rules add resource-affinity near --affinity negative --resources vm:100,vm:102",
                "ha-manager rules add node-affinity far --comment a --nodes pve3 --resources vm:102 --strict 1",
                "ha-manager remove ct:101",
            ]
        );
        assert_eq!(plan.steps[2].command.last().unwrap(), "-x; rm");
        assert_eq!(
            render(&plan.after.resources),
            "vm: 100\n\tmax_restart 1\n\tstate started\n\nvm: 102\n\tcomment -x; rm\n\n"
        );
    }

    #[test]
    fn updating_a_rule_replaces_its_settings_and_enables_it() {
        let mut current = current();
        current.rules = ha_config::rules(b"node-affinity: near\n\tcomment mine\n\tdisable\n\tnodes pve1\n\tresources vm:100\n\tstrict 1\n\n");
        let rule = json!([{"name": "near", "resources": ["vm:100"], "nodes": ["pve1"]}]);
        let plan = plan(&current, &desired(&json!([]), &rule));
        assert_eq!(
            commands(&plan),
            [
                "ha-manager rules set node-affinity near --comment mine --disable 1 --nodes pve1 --resources vm:100 --delete strict"
            ]
        );
    }

    #[test]
    fn only_changes_that_extend_ha_require_the_checks_to_pass() {
        let extends_ha =
            |resource: Value| plan(&current(), &desired(&json!([resource]), &json!([]))).extends_ha();
        assert!(extends_ha(json!("vm:102")));
        assert!(!extends_ha(json!({"name": "vm:102", "state": "ignored"})));
        assert!(!extends_ha(json!({"name": "ct:101", "state": "disabled"})));
        assert!(!extends_ha(json!({"name": "ct:101", "state": "absent"})));
    }

    #[test]
    fn removing_the_last_resource_of_a_rule_removes_the_rule() {
        let plan = plan(&current(), &desired(&json!([{"name": "vm:100", "state": "absent"}]), &json!([])));
        assert!(plan.after.rules.is_empty() && plan.after.resources.len() == 1);
    }
}
