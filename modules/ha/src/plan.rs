//! What is to be done for the resources and rules that are wanted. Pure.

use std::collections::{BTreeMap, BTreeSet};

use formats::ha_config::{Section, DesiredResource, DesiredRule};

use super::{Config, Wanted};

/// One change of the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// In words.
    pub line: String,
    /// The program that makes it, with its arguments.
    pub command: Vec<String>,
    /// Whether high availability has more to do, or other places to do it, once it is made.
    pub is_daring: bool,
}

/// What is to be done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The changes, in their order.
    pub steps: Vec<Step>,
    /// What is configured then.
    pub after: Config,
}

impl Plan {
    /// Whether it asks more of high availability than there is now.
    pub fn is_daring(&self) -> bool {
        self.steps.iter().any(|step| step.is_daring)
    }
}

/// Compares what is wanted with what there is. Resources come before the rules about them, since a rule takes no others.
pub fn plan(there: &Config, wanted: &Wanted) -> Plan {
    let mut plan = Plan { steps: Vec::new(), after: there.clone() };
    wanted.rules.iter().for_each(|rule| drop_rule(&mut plan, rule));
    if let Some(policy) = wanted.shutdown_policy.as_ref().filter(|policy| {
        // PVE/DataCenterConfig.pm: what is not said is `conditional`.
        there.shutdown_policy.as_ref().map_or("conditional", String::as_str) != policy.as_str()
    }) {
        let value = format!("shutdown_policy={policy}");
        plan.steps.push(Step {
            line: format!("set the shutdown policy to {policy}"),
            command: words(&["pvesh", "set", "/cluster/options", "--ha", &value]),
            is_daring: false,
        });
        plan.after.shutdown_policy = Some(policy.clone());
    }
    // The first of a name counts.
    let places: BTreeMap<String, usize> =
        there.resources.iter().map(Section::sid).zip(0..there.resources.len()).rev().collect();
    for resource in wanted.resources.iter().filter(|resource| !resource.is_absent()) {
        plan_resource(&mut plan, resource, places.get(&resource.name).copied());
    }
    wanted.rules.iter().filter(|rule| !rule.is_absent()).for_each(|rule| plan_rule(&mut plan, rule));
    let gone = wanted
        .resources
        .iter()
        .filter(|resource| resource.is_absent() && places.contains_key(&resource.name));
    drop_resources(&mut plan, &Vec::from_iter(gone.map(|resource| resource.name.as_str())));
    plan
}

fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

/// Rules that are not to be, and those of another kind: that can't be changed.
fn drop_rule(plan: &mut Plan, wanted: &DesiredRule) {
    let name = &wanted.name;
    let kind = wanted.to_section().kind;
    let is_gone = |rule: &Section| rule.id == *name && (wanted.is_absent() || rule.kind != kind);
    if plan.after.rules.iter().any(is_gone) {
        plan.after.rules.retain(|rule| !is_gone(rule));
        plan.steps.push(Step {
            line: format!("remove rule {name}"),
            command: words(&["ha-manager", "rules", "remove", name]),
            is_daring: false,
        });
    }
}

/// What differs of a resource, a value each; an empty one is taken away.
fn differing(there: Option<&Section>, wanted: &DesiredResource) -> BTreeMap<&'static str, String> {
    let number = |value: Option<u32>| value.map(|value| value.to_string());
    let failback = wanted.failback.map(|value| u8::from(value).to_string());
    let settings = [
        ("state", wanted.state.clone(), "started"),
        ("max_restart", number(wanted.max_restart), "1"),
        ("max_relocate", number(wanted.max_relocate), "1"),
        ("failback", failback, "1"),
        ("comment", wanted.comment.as_ref().map(|text| text.trim().to_owned()), ""),
    ];
    let is_same = |key: &str, value: &str, usual: &str| match there {
        Some(there) if key == "state" => there.state() == value,
        Some(there) => there.value(key).unwrap_or(usual) == value,
        None => usual == value,
    };
    let shown = settings.into_iter().filter_map(|(key, value, usual)| Some((key, value?, usual)));
    shown
        .filter(|(key, value, usual)| !is_same(key, value, usual))
        .map(|(key, value, _)| (key, value))
        .collect()
}

/// Arguments that set what has a value, and take the rest away.
fn options<'v>(values: impl IntoIterator<Item = (&'v str, &'v str)>) -> Vec<String> {
    let (set, gone): (Vec<_>, Vec<_>) = values.into_iter().partition(|(_, value)| !value.is_empty());
    let mut options: Vec<String> =
        set.iter().flat_map(|(key, value)| [format!("--{key}"), (*value).to_owned()]).collect();
    if !gone.is_empty() {
        let gone: Vec<&str> = gone.iter().map(|(key, _)| *key).collect();
        options.extend(["--delete".to_owned(), gone.join(",")]);
    }
    options
}

/// In the place of the one of this name, or behind all others.
fn replace_or_add(sections: &mut Vec<Section>, section: Section) {
    let is_it = |there: &Section| there.kind == section.kind && there.id == section.id;
    match sections.iter().position(is_it) {
        Some(at) => sections[at] = section,
        None => sections.push(section),
    }
}

/// `place` is where it stands among the resources, unless it is new.
fn plan_resource(plan: &mut Plan, wanted: &DesiredResource, place: Option<usize>) {
    let sid = &wanted.name;
    let there = place.map(|at| plan.after.resources[at].clone());
    let changes = differing(there.as_ref(), wanted);
    if there.is_some() && changes.is_empty() {
        return;
    }
    let settings_text: Vec<String> = changes
        .iter()
        .map(|(key, value)| if value.is_empty() { format!("no {key}") } else { format!("{key} {value}") })
        .collect();
    let (verb, line) = match &there {
        Some(_) => ("set", format!("set {} of {sid}", settings_text.join(", "))),
        None if settings_text.is_empty() => ("add", format!("add {sid}")),
        None => ("add", format!("add {sid} with {}", settings_text.join(", "))),
    };
    let mut command = words(&["ha-manager", verb, sid]);
    command.extend(options(changes.iter().map(|(key, value)| (*key, value.as_str()))));
    let (kind, id) = sid.split_once(':').unwrap_or(("vm", sid));
    let mut after = there.clone().unwrap_or_else(|| Section {
        kind: kind.to_owned(),
        id: id.to_owned(),
        values: BTreeMap::new(),
    });
    for (key, value) in changes {
        match value.is_empty() {
            true => after.values.remove(key),
            false => after.values.insert(key.to_owned(), value),
        };
    }
    let was_recovered = there.is_some_and(|there| there.is_recovered());
    plan.steps.push(Step { line, command, is_daring: after.is_recovered() && !was_recovered });
    match place {
        Some(at) => plan.after.resources[at] = after,
        None => plan.after.resources.push(after),
    }
}

fn plan_rule(plan: &mut Plan, wanted: &DesiredRule) {
    let name = &wanted.name;
    let mut after = wanted.to_section();
    let there = plan.after.rules.iter().find(|rule| rule.id == *name).cloned();
    // What is not said of the comment leaves it as it is.
    let comment = match &wanted.comment {
        Some(text) => Some(text.trim()),
        None => there.as_ref().and_then(|there| there.value("comment")),
    };
    if let Some(comment) = comment.filter(|comment| !comment.is_empty()) {
        after.values.insert("comment".to_owned(), comment.to_owned());
    }
    if there.as_ref().is_some_and(|there| is_same_rule(there, &after)) {
        return;
    }
    let verb = if there.is_some() { "set" } else { "add" };
    let gone =
        there.iter().flat_map(|there| there.values.keys()).filter(|key| !after.values.contains_key(*key));
    let mut command = words(&["ha-manager", "rules", verb, &after.kind, name]);
    command.extend(options(
        after
            .values
            .iter()
            .map(|(key, value)| (key.as_str(), value.as_str()))
            .chain(gone.map(|key| (key.as_str(), ""))),
    ));
    plan.steps.push(Step {
        line: format!("{verb} rule {name}: {}", describe(&after)),
        command,
        is_daring: true,
    });
    replace_or_add(&mut plan.after.rules, after);
}

fn describe(rule: &Section) -> String {
    let resources = rule.list("resources").join(", ");
    match rule.value("affinity") {
        Some("negative") if !rule.nodes().is_empty() => {
            let how = if rule.is_strict() { "never" } else { "preferably not" };
            format!("{resources} {how} on {}", rule.list("nodes").join(", "))
        }
        Some("positive") => format!("{resources} on one node"),
        Some(_) => format!("{resources} on a node each"),
        None if rule.is_strict() => {
            format!("{resources} on {} only", rule.list("nodes").join(", "))
        }
        None => format!("{resources} preferably on {}", rule.list("nodes").join(", ")),
    }
}

fn is_same_rule(there: &Section, wanted: &Section) -> bool {
    let resources = |rule: &Section| -> BTreeSet<String> {
        rule.list("resources").into_iter().map(str::to_owned).collect()
    };
    there.is_enabled()
        && resources(there) == resources(wanted)
        && there.nodes() == wanted.nodes()
        && there.is_strict() == wanted.is_strict()
        && there.is_negative() == wanted.is_negative()
        && there.value("comment") == wanted.value("comment")
}

/// PVE takes the resource out of its rules, and with it a rule that has no other (PVE/HA/Config.pm, `delete_service_from_config`).
fn drop_resources(plan: &mut Plan, sids: &[&str]) {
    if sids.is_empty() {
        return;
    }
    let gone: BTreeSet<&str> = sids.iter().copied().collect();
    plan.after.resources.retain(|resource| !gone.contains(resource.sid().as_str()));
    for rule in &mut plan.after.rules {
        let left: Vec<&str> = rule.list("resources").into_iter().filter(|one| !gone.contains(one)).collect();
        let left = left.join(",");
        rule.values.insert("resources".to_owned(), left);
    }
    plan.after.rules.retain(|rule| !rule.list("resources").is_empty());
    plan.steps.extend(sids.iter().map(|sid| Step {
        line: format!("remove {sid}"),
        command: words(&["ha-manager", "remove", sid]),
        is_daring: false,
    }));
}

#[cfg(test)]
mod tests {
    use formats::ha_config::{parse, render};
    use serde_json::{Value, json};

    use super::*;

    fn there() -> Config {
        Config {
            resources: parse(b"vm: 100\n\tcomment old\n\tmax_restart 2\n\tstate stopped\n\nct: 101\n\n"),
            rules: parse(b"node-affinity: near\n\tnodes pve1:2,pve2\n\tresources vm:100\n\n"),
            ..Config::default()
        }
    }

    fn wanted(resources: &Value, rules: &Value) -> Wanted {
        let resources = resources.as_array().unwrap().iter().map(|one| DesiredResource::parse(one).unwrap());
        Wanted {
            resources: resources.collect(),
            rules: serde_json::from_value(rules.clone()).unwrap(),
            shutdown_policy: None,
        }
    }

    fn commands(plan: &Plan) -> Vec<String> {
        plan.steps.iter().map(|step| step.command.join(" ")).collect()
    }

    #[test]
    fn what_is_not_named_or_not_set_stays() {
        let near = json!({"name": "near", "resources": ["vm:100"], "nodes": ["pve2:0", "pve1:2"]});
        let named = wanted(
            &json!(["vm:100", {"name": "ct:101", "state": "started", "failback": true}]),
            &json!([near]),
        );
        assert_eq!(plan(&there(), &named), Plan { steps: Vec::new(), after: there() });
        let mut default = Wanted { shutdown_policy: Some("conditional".to_owned()), ..Wanted::default() };
        assert!(plan(&there(), &default).steps.is_empty());
        default.shutdown_policy = Some("migrate".to_owned());
        assert_eq!(
            commands(&plan(&there(), &default)),
            ["pvesh set /cluster/options --ha shutdown_policy=migrate"]
        );
    }

    #[test]
    fn resources_come_before_their_rules_and_go_after_them() {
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
        let plan = plan(&there(), &wanted(&resources, &rules));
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
    fn a_rule_is_set_whole_and_in_force() {
        let mut there = there();
        there.rules = parse(b"node-affinity: near\n\tcomment mine\n\tdisable\n\tnodes pve1\n\tresources vm:100\n\tstrict 1\n\n");
        let rule = json!([{"name": "near", "resources": ["vm:100"], "nodes": ["pve1"]}]);
        let plan = plan(&there, &wanted(&json!([]), &rule));
        assert_eq!(
            commands(&plan),
            [
                "ha-manager rules set node-affinity near --comment mine --nodes pve1 --resources vm:100 --delete disable,strict"
            ]
        );
    }

    #[test]
    fn only_what_asks_more_of_high_availability_is_daring() {
        let is_daring = |resource: Value| plan(&there(), &wanted(&json!([resource]), &json!([]))).is_daring();
        assert!(is_daring(json!("vm:102")));
        assert!(!is_daring(json!({"name": "vm:102", "state": "ignored"})));
        assert!(!is_daring(json!({"name": "ct:101", "state": "disabled"})));
        assert!(!is_daring(json!({"name": "ct:101", "state": "absent"})));
    }

    #[test]
    fn a_resource_that_goes_takes_its_rules_along() {
        let plan = plan(&there(), &wanted(&json!([{"name": "vm:100", "state": "absent"}]), &json!([])));
        assert!(plan.after.rules.is_empty() && plan.after.resources.len() == 1);
    }
}
