//! Checks that a role's `defaults` and `argument_specs` are consistent. It only compares the parsed documents and has
//! no side effects.

use serde_json::Value;

/// The two documents that define a role's variables.
pub struct Role {
    /// `meta/argument_specs.yml`.
    pub specs: Value,
    /// `defaults/main.yml`.
    pub defaults: Value,
}

/// Variable names that are exempt from the `pve_` prefix, because users' existing files already use them.
const UNPREFIXED_NAMES: [&str; 1] = ["cluster_name"];

/// Returns the problems with a role's variables.
pub fn check(role: &Role) -> Vec<String> {
    let mut findings = Vec::new();
    let options = &role.specs["argument_specs"]["main"]["options"];
    for (name, value) in role.defaults.as_object().into_iter().flatten() {
        if !name.starts_with("pve_")
            && !name.starts_with("__pve_")
            && !UNPREFIXED_NAMES.contains(&name.as_str())
        {
            findings.push(format!("{name} does not have the prefix pve_"));
        }
        match &options[name] {
            Value::Null if name.starts_with("__pve_") => {}
            Value::Null => findings.push(format!("{name} has a default but is not in argument_specs.yml")),
            option => {
                let declared = &option["default"];
                // A computed default cannot be declared as a fixed value.
                let is_computed = value.as_str().is_some_and(|text| text.contains("{{"));
                if declared != value && !is_computed {
                    findings
                        .push(format!("{name} is {value} in defaults but {declared} in argument_specs.yml"));
                }
            }
        }
    }
    for (name, option) in options.as_object().into_iter().flatten() {
        if !option["default"].is_null() && role.defaults[name].is_null() {
            findings.push(format!("{name} is declared with a default that defaults/main.yml does not set"));
        }
        if option["description"].is_null() {
            findings.push(format!("{name} is declared without a description"));
        }
    }
    findings.extend(templates(&role.specs).map(|text| {
        format!(
            "{text:?} in argument_specs.yml is a template, which Ansible evaluates before it validates any argument"
        )
    }));
    findings
}

/// Returns the strings in a document that Ansible would evaluate as templates. `ansible.builtin.validate_argument_spec`
/// receives the specification as an argument, which is templated like any other.
fn templates(document: &Value) -> Box<dyn Iterator<Item = &str> + '_> {
    match document {
        Value::String(text) if text.contains("{{") || text.contains("{%") || text.contains("{#") => {
            Box::new(std::iter::once(text.as_str()))
        }
        Value::Array(items) => Box::new(items.iter().flat_map(templates)),
        Value::Object(fields) => Box::new(fields.values().flat_map(templates)),
        _ => Box::new(std::iter::empty()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn findings_for(options: Value, defaults: Value) -> Vec<String> {
        check(&Role { specs: json!({"argument_specs": {"main": {"options": options}}}), defaults })
    }

    #[test]
    fn consistent_documents_have_no_findings() {
        let options = json!({"pve_a": {"description": "A.", "default": [1]}, "pve_b": {"description": "B."}});
        assert!(findings_for(options, json!({"pve_a": [1], "__pve_c": 1})).is_empty());
    }

    #[test]
    fn each_inconsistency_is_reported() {
        let option_with_default = |default: Value| json!({"description": "A.", "default": default});
        assert_eq!(
            findings_for(json!({}), json!({"pve_a": 1})),
            ["pve_a has a default but is not in argument_specs.yml"]
        );
        assert_eq!(
            findings_for(json!({"pve_a": option_with_default(json!(2))}), json!({"pve_a": 1})),
            ["pve_a is 1 in defaults but 2 in argument_specs.yml"]
        );
        assert_eq!(
            findings_for(json!({"pve_a": option_with_default(json!(2))}), json!({})),
            ["pve_a is declared with a default that defaults/main.yml does not set"]
        );
        assert_eq!(
            findings_for(json!({"links": option_with_default(json!(2))}), json!({"links": 2})),
            ["links does not have the prefix pve_"]
        );
        assert_eq!(
            findings_for(json!({"pve_a": {}}), json!({})),
            ["pve_a is declared without a description"]
        );
        let templated_options = json!({"pve_a": {"description": ["As in V({{ pve_b }}/24)."]}});
        assert_eq!(findings_for(templated_options, json!({})).len(), 1);
    }
}
