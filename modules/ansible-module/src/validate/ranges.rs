//! Numbers against their ranges, at any depth. ansible-core has no such check.

use serde_json::{Map, Value};

use crate::spec::Opt;

/// The first number among converted arguments that is out of its range, as a message.
#[must_use]
pub fn out_of_range(options: &[Opt], params: &Map<String, Value>) -> Option<String> {
    params.iter().find_map(|(name, value)| fault(options.iter().find(|option| option.name == name)?, value))
}

fn fault(option: &Opt, value: &Value) -> Option<String> {
    match value {
        Value::Number(number) => {
            let (name, (lowest, highest)) = (option.name, option.range?);
            let is_within = number.as_i64().is_some_and(|number| (lowest..=highest).contains(&number));
            (!is_within)
                .then(|| format!("option {name:?} is {number}: it must be from {lowest} to {highest}"))
        }
        Value::Array(values) => values.iter().find_map(|value| fault(option, value)),
        Value::Object(map) => out_of_range(option.options, map),
        _ => None,
    }
}
