//! The data that steps pass on as JSON: to the next step through the controller, and from the modules that they call.

use ansible_module::{Documented, Kind, Returns};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::spec::Output;

/// The failure of a step.
pub(crate) type Failure = ansible_module::Failure<Output>;

/// A JSON object.
pub(crate) type Fields = Map<String, Value>;

/// The result fields of a module that a step has called. That module's page documents them.
#[derive(Serialize)]
pub struct Forwarded(Fields);

impl Documented for Forwarded {
    const KIND: Kind = Kind::Dict;
}

/// Returns the fields of a module's outcome as the result of the step.
pub(crate) fn forward<R: Returns>(outcome: ansible_module::Outcome<R>) -> Output {
    Output { forwarded: Some(Forwarded(outcome.fields())), ..Output::default() }
}

/// Turns the failure of a module into the failure of the step.
pub(crate) fn forward_failure<R: Returns>(failure: ansible_module::Failure<R>) -> Failure {
    let output = Output { forwarded: Some(Forwarded(failure.fields())), ..Output::default() };
    Failure { warnings: failure.warnings, ..Failure::new(failure.msg) }.returning(output)
}

/// Serialises an object into fields, omitting those that are null.
pub(crate) fn fields(object: impl Serialize) -> Fields {
    let Value::Object(mut fields) = json!(object) else { return Fields::new() };
    fields.retain(|_, value| !value.is_null());
    fields
}

/// Builds the failure for data that the `pve` binary wrote in an earlier step but that does not match its type.
pub(crate) fn parse_failure(subject: &str, error: &serde_json::Error) -> Failure {
    Failure::new(format!("cannot parse {subject} ({error}): please report this as a bug"))
}

/// Builds a result that shares `value` with the next step as a single string, because Ansible copies, tags and searches
/// every value of a result several times. Do not use this in a step that has a password, because the password is
/// redacted wherever it occurs in a string.
pub(crate) fn share(value: impl Serialize) -> Output {
    let value = json!(value);
    Output { shared_data: (!value.is_null()).then(|| value.to_string().into()), ..Output::default() }
}
