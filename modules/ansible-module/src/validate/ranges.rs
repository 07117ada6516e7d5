//! Checks the ranges of numbers at any depth. ansible-core has no such check.

use serde_json::{Map, Value};

use crate::spec::Opt;

/// Returns an error message for the first number in the converted arguments that is out of range.
#[must_use]
pub fn out_of_range(options: &[Opt], params: &Map<String, Value>) -> Option<String> {
    params
        .iter()
        .find_map(|(name, value)| range_error(options.iter().find(|option| option.name == name)?, value))
}

fn range_error(option: &Opt, value: &Value) -> Option<String> {
    match value {
        Value::Number(number) => {
            let (name, (lowest, highest)) = (option.name, option.range?);
            let is_within = number.as_i64().is_some_and(|number| (lowest..=highest).contains(&number));
            (!is_within)
                .then(|| format!("option {name:?} is {number}: it must be from {lowest} to {highest}"))
        }
        Value::Array(values) => values.iter().find_map(|value| range_error(option, value)),
        Value::Object(map) => out_of_range(option.options, map),
        _ => None,
    }
}
