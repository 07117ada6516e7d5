//! Results of modules and steps, between their types and JSON.

use ansible_module::Failure;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

/// Fields of a result.
pub(crate) type Fields = Map<String, Value>;

/// The fields of an object that have a value.
pub(crate) fn fields(object: impl Serialize) -> Fields {
    let Value::Object(mut fields) = json!(object) else { return Fields::new() };
    fields.retain(|_, value| !value.is_null());
    fields
}

/// The fields of a module's result that a step needs.
pub(crate) fn read<T: DeserializeOwned>(result: &Fields) -> Result<T, Failure> {
    T::deserialize(result).map_err(|error| unreadable("the result of a module", &error))
}

/// What this program wrote in an earlier step does not fit its type.
pub(crate) fn unreadable(what: &str, error: &serde_json::Error) -> Failure {
    Failure::new(format!("can't read {what}: {error}: please report it"))
}

/// A result that shares this with the next step, as one text: Ansible copies, tags and searches every value of a result several
/// times. Not for a step that has a password, which is removed from texts wherever it stands.
pub(crate) fn sharing(found: impl Serialize) -> Fields {
    let found = json!(found);
    fields(json!({ "share": (!found.is_null()).then(|| found.to_string()) }))
}
