//! Applies defaults, converts types and checks choices for the options at one level.

use serde_json::{Map, Value};

use super::secrets::{collect_texts, is_truthy};
use super::{Class, Validator};
use crate::convert::{boolean, convert};
use crate::python::{equal, text, type_name};
use crate::spec::{DefaultValue, Kind, Opt};

/// Returns a default as a JSON value, before type conversion.
pub fn default_value(default: DefaultValue) -> Value {
    match default {
        DefaultValue::Text(text) => Value::String(text.to_owned()),
        DefaultValue::Json(json) => {
            serde_json::from_str(json).unwrap_or_else(|_| Value::String(json.to_owned()))
        }
    }
}

/// Converts a literal from the spec, such as a choice or the value in a condition, to the given type.
pub fn typed_literal(kind: Kind, literal: &str) -> Value {
    match kind {
        Kind::Int | Kind::Float | Kind::Bool => convert(kind, &Value::String(literal.to_owned()))
            .unwrap_or_else(|_| Value::String(literal.to_owned())),
        _ => Value::String(literal.to_owned()),
    }
}

/// Converts a literal from the spec to the type of the option called `name`.
pub fn typed_literal_for(options: &[Opt], name: &str, literal: &str) -> Value {
    let kind = options.iter().find(|option| option.name == name).map_or(Kind::Str, |option| option.kind);
    typed_literal(kind, literal)
}

/// Fills in the defaults of options that were not given. The default of a secret option is masked too.
pub fn set_defaults(options: &[Opt], params: &mut Map<String, Value>, secrets: &mut Vec<String>) {
    for option in options {
        let Some(default) = option.default else {
            continue;
        };
        if params.contains_key(option.name) {
            continue;
        }
        let value = default_value(default);
        if option.no_log == Some(true) && is_truthy(&value) {
            collect_texts(&value, secrets);
        }
        params.insert(option.name.to_owned(), value);
    }
}

impl Validator {
    /// Converts every value that is present. A value that cannot be converted is left unchanged and reported as an
    /// error.
    pub(super) fn convert(&mut self, options: &[Opt], params: &mut Map<String, Value>) {
        for option in options {
            let Some(value) = params.get(option.name) else {
                continue;
            };
            if value.is_null() && !option.required && option.default.is_none() {
                continue;
            }
            let converted = convert(option.kind, value);
            match converted {
                Ok(mut converted) => {
                    if let (Some(kind), Value::Array(items)) = (option.elements, &mut converted) {
                        *items = self.convert_elements(option.name, kind, std::mem::take(items));
                    }
                    params.insert(option.name.to_owned(), converted);
                }
                Err(reason) => {
                    let location = self.found_in(".");
                    let msg = format!(
                        "argument '{}' is of type {}{location} and we were unable to convert to {}: {reason}",
                        option.name,
                        type_name(value),
                        option.kind.as_str()
                    );
                    self.report(Class::ArgumentType, msg);
                }
            }
        }
    }

    fn convert_elements(&mut self, option: &str, kind: Kind, items: Vec<Value>) -> Vec<Value> {
        let mut converted = Vec::with_capacity(items.len());
        for item in items {
            match convert(kind, &item) {
                Ok(value) => converted.push(value),
                Err(reason) => {
                    let location = self.found_in("");
                    let msg = format!(
                        "Elements value for option '{option}'{location} is of type {} and we were unable to convert to {}: {reason}",
                        type_name(&item),
                        kind.as_str()
                    );
                    self.report(Class::Element, msg);
                }
            }
        }
        converted
    }

    /// Returns the "found in" clause for a suboption. ansible-core ends it with a full stop for an option, but not for
    /// a list element.
    fn found_in(&self, terminator: &str) -> String {
        if self.context.is_empty() {
            String::new()
        } else {
            format!(" found in '{}'{terminator}", self.context.join(" -> "))
        }
    }

    /// Checks that each value, or each element of a list, is one of the option's choices.
    pub(super) fn check_choices(&mut self, options: &[Opt], params: &mut Map<String, Value>) {
        for option in options.iter().filter(|option| !option.choices.is_empty()) {
            let Some(value) = params.get(option.name) else {
                continue;
            };
            let kind = option.elements.unwrap_or(option.kind);
            let choices: Vec<Value> =
                option.choices.iter().map(|choice| typed_literal(kind, choice)).collect();
            let is_choice = |value: &Value| choices.iter().any(|choice| equal(choice, value));
            let choice_list = || choices.iter().map(text).collect::<Vec<_>>().join(", ");
            let msg = if let Value::Array(items) = value {
                let invalid: Vec<String> = items.iter().filter(|item| !is_choice(item)).map(text).collect();
                if invalid.is_empty() {
                    continue;
                }
                format!(
                    "value of {} must be one or more of: {}. Got no match for: {}",
                    option.name,
                    choice_list(),
                    invalid.join(", ")
                )
            } else if is_choice(value) {
                continue;
            } else if let Some(intended) = intended_choice(value, &choices) {
                params.insert(option.name.to_owned(), intended);
                continue;
            } else {
                format!("value of {} must be one of: {}, got: {}", option.name, choice_list(), text(value))
            };
            let msg = if self.context.is_empty() {
                msg
            } else {
                format!("{msg} found in {}", self.context.join(" -> "))
            };
            self.report(Class::ArgumentValue, msg);
        }
    }
}

/// Expands plain strings into mappings in lists that have a shorthand. A string that contains `=` or `{` is left alone,
/// because ansible-core already reads it as a mapping.
pub fn expand_shorthands(options: &[Opt], params: &mut Map<String, Value>) {
    let is_shorthand = |text: &str| !text.contains(['=', '{']);
    for option in options {
        let (Some(name), Some(value)) = (option.shorthand, params.get_mut(option.name)) else { continue };
        if let Some(joined) = value.as_str().filter(|text| is_shorthand(text)) {
            *value = joined.split(',').collect();
        }
        for item in value.as_array_mut().into_iter().flatten() {
            if let Some(shorthand) = item.as_str().filter(|text| is_shorthand(text)) {
                *item = Value::Object(Map::from_iter([(name.to_owned(), shorthand.trim().into())]));
            }
        }
    }
}

/// Recovers the intended choice after YAML has parsed a word such as `on` as a boolean and `str` has turned that into
/// `True` or `False`. This only works if exactly one choice matches.
fn intended_choice(value: &Value, choices: &[Value]) -> Option<Value> {
    let is_true = match value.as_str()? {
        "True" => true,
        "False" => false,
        _ => return None,
    };
    // Only exact boolean words count here, not variants with spaces or capital letters.
    let is_exact_word = |choice: &Value| {
        choice.as_str().is_none_or(|word| word.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit()))
    };
    let mut matching: Vec<&Value> =
        choices.iter().filter(|choice| is_exact_word(choice) && boolean(choice) == Ok(is_true)).collect();
    matching.dedup();
    if matching.len() == 1 { matching.pop().cloned() } else { None }
}
