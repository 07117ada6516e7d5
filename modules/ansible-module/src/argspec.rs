//! Renders a spec as an Ansible `argument_spec`, for `--argspec` and for comparison with ansible-core.

use serde_json::{Map, Value, json};

use crate::manual::Spec;
use crate::spec::{Opt, Relations};
use crate::validate::{default_value, typed_literal, typed_literal_for};

/// Returns the equivalent arguments of `AnsibleModule`: `{"argument_spec": …, "mutually_exclusive": …, …,
/// "supports_check_mode": …}`.
#[must_use]
pub fn argument_spec(spec: &Spec) -> Value {
    let mut map = Map::new();
    map.insert("argument_spec".to_owned(), options(spec.options));
    relations(&mut map, &spec.relations, spec.options);
    map.insert("supports_check_mode".to_owned(), Value::Bool(spec.supports_check_mode));
    Value::Object(map)
}

fn options(options: &[Opt]) -> Value {
    Value::Object(options.iter().map(|opt| (opt.name.to_owned(), option(opt))).collect())
}

fn option(opt: &Opt) -> Value {
    let mut map = shared_attributes(opt);
    let mut set = |key: &str, value: Value| map.insert(key.to_owned(), value);
    if let Some(no_log) = opt.no_log {
        set("no_log", no_log.into());
    }
    if !opt.options.is_empty() {
        set("options", options(opt.options));
    }
    Value::Object(map)
}

/// Returns the attributes of an option that appear in both the argument spec and the documentation.
pub(crate) fn shared_attributes(opt: &Opt) -> Map<String, Value> {
    let mut map = Map::new();
    let mut set = |key: &str, value: Value| map.insert(key.to_owned(), value);
    set("type", opt.kind.as_str().into());
    if let Some(kind) = opt.elements {
        set("elements", kind.as_str().into());
    }
    if !opt.aliases.is_empty() {
        set("aliases", opt.aliases.into());
    }
    if opt.required {
        set("required", true.into());
    }
    if let Some(default) = opt.default {
        set("default", default_value(default));
    }
    if !opt.choices.is_empty() {
        let kind = opt.elements.unwrap_or(opt.kind);
        set("choices", opt.choices.iter().map(|choice| typed_literal(kind, choice)).collect());
    }
    map
}

fn relations(map: &mut Map<String, Value>, relations: &Relations, options: &[Opt]) {
    if !relations.mutually_exclusive.is_empty() {
        map.insert("mutually_exclusive".to_owned(), json!(relations.mutually_exclusive));
    }
    if !relations.required_if.is_empty() {
        let rules = relations.required_if.iter().map(|rule| {
            let value = typed_literal_for(options, rule.option, rule.value);
            json!([rule.option, value, rule.requires, rule.any])
        });
        map.insert("required_if".to_owned(), rules.collect());
    }
    if !relations.required_by.is_empty() {
        let rules =
            relations.required_by.iter().map(|(option, requires)| ((*option).to_owned(), json!(requires)));
        map.insert("required_by".to_owned(), Value::Object(rules.collect()));
    }
}
