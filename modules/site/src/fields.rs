//! Converts the results of modules and steps between Rust types and JSON.

use ansible_module::Failure;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

/// The fields of a module or step result.
pub(crate) type Fields = Map<String, Value>;

/// Serialises an object into fields, omitting those that are null.
pub(crate) fn fields(object: impl Serialize) -> Fields {
    let Value::Object(mut fields) = json!(object) else { return Fields::new() };
    fields.retain(|_, value| !value.is_null());
    fields
}

/// Deserialises the fields that a step needs from a module's result.
pub(crate) fn read<T: DeserializeOwned>(result: &Fields) -> Result<T, Failure> {
    T::deserialize(result).map_err(|error| parse_failure("a module result", &error))
}

/// Builds the failure for data that the `pve` binary wrote in an earlier step but that does not match its type.
pub(crate) fn parse_failure(subject: &str, error: &serde_json::Error) -> Failure {
    Failure::new(format!("cannot parse {subject} ({error}): please report this as a bug"))
}

/// Builds a result that shares `value` with the next step as a single string, because Ansible copies, tags and searches
/// every value of a result several times. Do not use this in a step that has a password, because the password is
/// redacted wherever it occurs in a string.
pub(crate) fn share(value: impl Serialize) -> Fields {
    let value = json!(value);
    fields(json!({ "shared_data": (!value.is_null()).then(|| value.to_string()) }))
}
