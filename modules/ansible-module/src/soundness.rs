//! Checks a spec for mistakes, for use in each module's tests.
//!
//! The entry point trusts the spec, so a default of the wrong type would only be noticed when a user omits the option.
//! Every module's tests should assert that `defects` finds nothing.

use result_docs::Field;

use crate::convert::convert;
use crate::journal::looks_secret;
use crate::manual::Spec;
use crate::python::equal;
use crate::spec::{DefaultValue, Kind, Opt, Relations};
use crate::validate::{default_value, out_of_range, typed_literal};

/// Returns the mistakes in the spec and the result of a module, each with its location.
#[must_use]
pub fn defects(spec: &Spec, result: &[Field]) -> Vec<String> {
    let mut defects = Vec::new();
    if spec.description.is_empty() || spec.short_description.ends_with('.') {
        defects.push(
            "the module needs a description, and its short description must not end with a full stop"
                .to_owned(),
        );
    }
    if spec.examples.trim().is_empty() && !spec.is_internal {
        defects.push("the module needs examples".to_owned());
    }
    options(spec.options, "", &mut defects);
    relations(&spec.relations, spec.options, &mut defects);
    returns(result, "", &mut defects);
    defects
}

fn options(table: &[Opt], prefix: &str, defects: &mut Vec<String>) {
    let mut names: Vec<&str> = Vec::new();
    for opt in table {
        let location = format!("option {prefix}{}", opt.name);
        if names.iter().any(|name| opt.is_named(name)) {
            defects.push(format!("{location}: duplicate name"));
        }
        names.push(opt.name);
        names.extend(opt.aliases);
        defects.extend(option(opt).into_iter().map(|defect| format!("{location}: {defect}")));
        options(opt.options, &format!("{prefix}{}.", opt.name), defects);
    }
}

fn option(opt: &Opt) -> Vec<String> {
    let mut defects = Vec::new();
    let element_kind = opt.elements.unwrap_or(opt.kind);
    if opt.description.is_empty() {
        defects.push("no description".to_owned());
    }
    if opt.no_log.is_none() && (looks_secret(opt.name) || opt.name.contains("secret")) {
        defects.push("the name suggests a secret: set no_log or not_secret".to_owned());
    }
    if (opt.kind == Kind::List) != opt.elements.is_some() {
        defects.push("elements must be set for a list, and only for a list".to_owned());
    }
    if !opt.options.is_empty() && element_kind != Kind::Dict {
        defects.push("only a dict or a list of dicts can have suboptions".to_owned());
    }
    if opt.range.is_some() && element_kind != Kind::Int {
        defects.push("only an int or a list of ints can have a range".to_owned());
    }
    if opt.max_items.is_some() && opt.kind != Kind::List {
        defects.push("only a list can have a length limit".to_owned());
    }
    for choice in opt.choices {
        let value = serde_json::Value::from(*choice);
        if !convert(element_kind, &value)
            .is_ok_and(|converted| equal(&converted, &typed_literal(element_kind, choice)))
        {
            defects.push(format!("the choice {choice:?} is not a valid {}", element_kind.as_str()));
        }
    }
    if let Some(default) = opt.default {
        if opt.required {
            defects.push("a required option cannot have a default".to_owned());
        }
        if let DefaultValue::Json(json) = default
            && serde_json::from_str::<serde_json::Value>(json).is_err()
        {
            defects.push(format!("the default {json} is not JSON: use default_text for a string"));
        }
        if matches!(default, DefaultValue::Text(text) if opt.internal_choices.contains(&text)) {
            defects.push("the default is a former name or an internal choice".to_owned());
        }
        let value = default_value(default);
        match convert(opt.kind, &value) {
            Err(reason) => {
                defects.push(format!("the default is not a valid {}: {reason}", opt.kind.as_str()))
            }
            Ok(value) => {
                let params = serde_json::Map::from_iter([(opt.name.to_owned(), value.clone())]);
                if out_of_range(&[*opt], &params).is_some() {
                    defects.push("the default is out of range".to_owned());
                }
                let items = value.as_array().cloned().unwrap_or_else(|| vec![value]);
                let is_choice =
                    |item| opt.choices.iter().any(|choice| equal(item, &typed_literal(element_kind, choice)));
                if !opt.choices.is_empty() && !items.iter().all(is_choice) {
                    defects.push("the default is not among the choices".to_owned());
                }
            }
        }
    }
    defects
}

fn relations(relations: &Relations, table: &[Opt], defects: &mut Vec<String>) {
    let mut names: Vec<&str> = relations.mutually_exclusive.concat();
    for rule in relations.required_if {
        names.push(rule.option);
        names.extend(rule.requires);
        let choices = table.iter().find(|opt| opt.name == rule.option).map_or(&[][..], |opt| opt.choices);
        if !choices.is_empty() && !choices.contains(&rule.value) {
            defects.push(format!("relations of {}: {:?} is not among the choices", rule.option, rule.value));
        }
    }
    for (option, requires) in relations.required_by {
        names.push(option);
        names.extend(*requires);
    }
    for name in names {
        if !table.iter().any(|opt| opt.name == name) {
            defects.push(format!("relations: there is no option {name}"));
        }
    }
}

fn returns(fields: &[Field], prefix: &str, defects: &mut Vec<String>) {
    let mut names = Vec::new();
    for (name, Field { kind, sample, contains, .. }) in Field::by_name(fields) {
        let location = format!("result {prefix}{name}");
        if names.contains(&name) {
            defects.push(format!("{location}: duplicate name"));
        }
        names.push(name);
        if let Some(sample) = sample.filter(|_| kind != Kind::Str) {
            let value = serde_json::from_str::<serde_json::Value>(sample);
            if !value
                .is_ok_and(|value| convert(kind, &value).is_ok_and(|converted| equal(&converted, &value)))
            {
                defects
                    .push(format!("{location}: the sample {sample} is not JSON of type {}", kind.as_str()));
            }
        }
        returns(contains, &format!("{prefix}{name}."), defects);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::RequiredIf;

    #[test]
    fn every_kind_of_defect_is_found() {
        static OPTIONS: &[Opt] = &[
            Opt::new("name", Kind::Str, &["x"]).required().default_text("a"),
            Opt::new("count", Kind::Int, &["x"]).default("\"many\""),
            Opt::new("name", Kind::Str, &["x"]).default("bare"),
            Opt::new("mode", Kind::Str, &["x"]).choices(&["a", "b"]).default_text("c"),
            Opt::new("level", Kind::Int, &[]).choices(&["one"]),
            Opt::new("password", Kind::Str, &["x"]),
            Opt::new("size", Kind::Int, &["x"]).default("0").range(1..=2),
            Opt::new("word", Kind::Str, &["x"]).range(1..=2),
            Opt::new("items", Kind::List, &["x"]),
            Opt::new("map", Kind::Str, &["x"]).options(&[Opt::new("inner", Kind::Str, &["x"])]),
        ];
        static SPEC: Spec = Spec {
            options: OPTIONS,
            relations: Relations {
                required_if: &[RequiredIf { option: "mode", value: "z", requires: &["gone"], any: false }],
                ..Relations::NONE
            },

            examples: "- name: x",

            ..Spec::new("m", "Short", &["Long."])
        };
        let field = Field { name: Some("n"), ..Field::of::<u32>() };
        assert_eq!(
            defects(&SPEC, &[Field { sample: Some("\"a\""), ..field }, field]),
            [
                "option name: a required option cannot have a default",
                "option count: the default is not a valid int: \"'many'\" cannot be converted to an int",
                "option name: duplicate name",
                "option name: the default bare is not JSON: use default_text for a string",
                "option mode: the default is not among the choices",
                "option level: no description",
                "option level: the choice \"one\" is not a valid int",
                "option password: the name suggests a secret: set no_log or not_secret",
                "option size: the default is out of range",
                "option word: only an int or a list of ints can have a range",
                "option items: elements must be set for a list, and only for a list",
                "option map: only a dict or a list of dicts can have suboptions",
                "relations of mode: \"z\" is not among the choices",
                "relations: there is no option gone",
                "result n: the sample \"a\" is not JSON of type int",
                "result n: duplicate name",
            ]
        );
    }
}
