//! Converts a value to an option type, with the same results and error messages as ansible-core.
//!
//! It follows the `check_type_*` functions in ansible-core's `module_utils/common/validation.py`, and deals only with
//! types, not with options. Deliberate differences are explained in `tests/differential/differences.md`.

mod literal;
mod number;
mod pairs;

use serde_json::Value;

use crate::python::{class_name, repr, strip, text};
use crate::spec::Kind;

pub use literal::parse_literal;

/// Converts a value to the given type.
///
/// # Errors
/// Fails if the value cannot be converted. The error is the text that ansible-core puts after `unable to convert to
/// …:`.
pub fn convert(kind: Kind, value: &Value) -> Result<Value, String> {
    match kind {
        Kind::Str => Ok(Value::String(string(value))),
        Kind::Int => {
            number::int(value).ok_or_else(|| format!("\"{}\" cannot be converted to an int", repr(value)))
        }
        Kind::Float => number::float(value)
            .ok_or_else(|| format!("{} cannot be converted to a float", class_name(value))),
        Kind::Bool => match value {
            Value::Bool(_) | Value::String(_) | Value::Number(_) => boolean(value).map(Value::Bool),
            _ => Err(format!("{} cannot be converted to a bool", class_name(value))),
        },
        Kind::List => list(value),
        Kind::Dict => dict(value),
        Kind::Raw => Ok(value.clone()),
    }
}

/// Converts a value to a string. Null becomes the empty string, as it does in ansible-core to support templates that
/// produce no output.
fn string(value: &Value) -> String {
    if value.is_null() { String::new() } else { text(value) }
}

/// Converts a boolean, or one of the values that Ansible accepts as a boolean.
///
/// # Errors
/// Fails for any other value.
pub fn boolean(value: &Value) -> Result<bool, String> {
    let normalised = match value {
        Value::Bool(flag) => return Ok(*flag),
        Value::String(text) => strip(&text.to_lowercase()).to_owned(),
        Value::Number(number) => match number.as_f64() {
            Some(1.0) => "1".to_owned(),
            Some(0.0) => "0".to_owned(),
            _ => String::new(),
        },
        _ => String::new(),
    };
    match normalised.as_str() {
        "y" | "yes" | "on" | "1" | "true" | "t" => Ok(true),
        "n" | "no" | "off" | "0" | "false" | "f" => Ok(false),
        // ansible-core prints a set here, so its order varies from run to run.
        _ => Err(format!(
            "The value '{}' is not a valid boolean. Valid booleans include: \
             0, 1, 'y', 'yes', 'on', '1', 'true', 't', 'n', 'no', 'off', '0', 'false', 'f'",
            text(value)
        )),
    }
}

fn list(value: &Value) -> Result<Value, String> {
    match value {
        Value::Array(_) => Ok(value.clone()),
        Value::String(joined) => {
            Ok(Value::Array(joined.split(',').map(|element| Value::String(element.to_owned())).collect()))
        }
        Value::Number(_) | Value::Bool(_) => Ok(Value::Array(vec![Value::String(text(value))])),
        _ => Err(format!("{} cannot be converted to a list", class_name(value))),
    }
}

/// Converts a mapping, or a string that represents one.
///
/// # Errors
/// Fails for any other value.
pub fn dict(value: &Value) -> Result<Value, String> {
    match value {
        Value::Object(_) => Ok(value.clone()),
        Value::String(text) if text.starts_with('{') => serde_json::from_str(text)
            .ok()
            .or_else(|| parse_literal(text).filter(Value::is_object))
            .ok_or_else(|| "unable to evaluate string as dictionary".to_owned()),
        Value::String(text) if text.contains('=') => pairs::parse(text)
            .ok_or_else(|| "unable to evaluate string in the \"key=value\" format as dictionary".to_owned()),
        Value::String(_) => Err("dictionary requested, could not parse JSON or key=value".to_owned()),
        _ => Err(format!("{} cannot be converted to a dict", class_name(value))),
    }
}
