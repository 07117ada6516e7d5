//! Checks the constraints between options. Each function returns ansible-core's message if its constraint is violated.

use serde_json::{Map, Value};

use super::values::typed_literal_for;
use crate::python::{equal, text};
use crate::spec::{Opt, Relations};

type Params = Map<String, Value>;

/// Checks that at most one option of each group is given. An explicit null counts as given.
pub fn mutually_exclusive(relations: &Relations, params: &Params) -> Option<String> {
    let violated: Vec<String> = relations
        .mutually_exclusive
        .iter()
        .filter(|group| count(group, params) > 1)
        .map(|group| group.join("|"))
        .collect();
    (!violated.is_empty()).then(|| format!("parameters are mutually exclusive: {}", violated.join(", ")))
}

/// Checks that every required option is present. This happens before type conversion.
pub fn required(options: &[Opt], params: &Params, context: &[String]) -> Option<String> {
    let mut missing: Vec<&str> = options
        .iter()
        .filter(|option| option.required && !params.contains_key(option.name))
        .map(|option| option.name)
        .collect();
    missing.sort_unstable();
    let location =
        if context.is_empty() { String::new() } else { format!(" found in {}", context.join(" -> ")) };
    (!missing.is_empty()).then(|| format!("missing required arguments: {}{location}", missing.join(", ")))
}

/// Checks the options that are required when another option has a particular value.
pub fn required_if(relations: &Relations, options: &[Opt], params: &Params) -> Option<String> {
    relations.required_if.iter().find_map(|rule| {
        let trigger = typed_literal_for(options, rule.option, rule.value);
        params.get(rule.option).filter(|given| equal(given, &trigger))?;
        let missing: Vec<&str> =
            rule.requires.iter().filter(|name| !params.contains_key(**name)).copied().collect();
        let threshold = if rule.any { rule.requires.len() } else { 1 };
        (!missing.is_empty() && missing.len() >= threshold).then(|| {
            format!(
                "{} is {} but {} of the following are missing: {}",
                rule.option,
                text(&trigger),
                if rule.any { "any" } else { "all" },
                missing.join(", ")
            )
        })
    })
}

/// Checks the options that are required when another option is given. Here, null counts as not given.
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
