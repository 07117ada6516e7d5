//! What options demand of each other. Each check gives ansible-core's message when broken.

use serde_json::{Map, Value};

use super::values::in_type_of;
use crate::python::{equal, text};
use crate::spec::{Opt, Relations};

type Params = Map<String, Value>;

/// At most one of each group; an explicit null counts as given.
pub fn mutually_exclusive(relations: &Relations, params: &Params) -> Option<String> {
    let broken: Vec<String> = relations
        .mutually_exclusive
        .iter()
        .filter(|group| count(group, params) > 1)
        .map(|group| group.join("|"))
        .collect();
    (!broken.is_empty()).then(|| format!("parameters are mutually exclusive: {}", broken.join(", ")))
}

/// Every required option, before types are looked at.
pub fn required(options: &[Opt], params: &Params, context: &[String]) -> Option<String> {
    let mut missing: Vec<&str> = options
        .iter()
        .filter(|option| option.required && !params.contains_key(option.name))
        .map(|option| option.name)
        .collect();
    missing.sort_unstable();
    let place =
        if context.is_empty() { String::new() } else { format!(" found in {}", context.join(" -> ")) };
    (!missing.is_empty()).then(|| format!("missing required arguments: {}{place}", missing.join(", ")))
}

/// Required by a value of another option.
pub fn required_if(relations: &Relations, options: &[Opt], params: &Params) -> Option<String> {
    relations.required_if.iter().find_map(|rule| {
        let wanted = in_type_of(options, rule.option, rule.value);
        params.get(rule.option).filter(|given| equal(given, &wanted))?;
        let missing: Vec<&str> =
            rule.requires.iter().filter(|name| !params.contains_key(**name)).copied().collect();
        let allowed = if rule.any { rule.requires.len() } else { 1 };
        (!missing.is_empty() && missing.len() >= allowed).then(|| {
            format!(
                "{} is {} but {} of the following are missing: {}",
                rule.option,
                text(&wanted),
                if rule.any { "any" } else { "all" },
                missing.join(", ")
            )
        })
    })
}

/// Required by the presence of another option; null counts as absent here.
pub fn required_by(relations: &Relations, params: &Params) -> Option<String> {
    let is_given = |name: &str| params.get(name).is_some_and(|value| !value.is_null());
    relations.required_by.iter().filter(|(option, _)| is_given(option)).find_map(|(option, requires)| {
        let missing: Vec<&str> = requires.iter().filter(|name| !is_given(name)).copied().collect();
        (!missing.is_empty())
            .then(|| format!("missing parameter(s) required by '{option}': {}", missing.join(", ")))
    })
}

fn count(group: &[&str], params: &Params) -> usize {
    group.iter().filter(|name| params.contains_key(**name)).count()
}
