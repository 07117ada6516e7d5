//! Tracks the secrets of this run and removes them from all output, like `remove_values` in ansible-core.
//!
//! Secrets are kept for the lifetime of the process. This file does not depend on specs.

use std::sync::Mutex;

use serde_json::Value;
use zeroize::Zeroizing;

/// The replacement for a value that is entirely a secret.
pub const MASK: &str = "VALUE_SPECIFIED_IN_NO_LOG_PARAMETER";
/// The replacement for a secret within a longer string.
pub const STARS: &str = "********";

static SECRETS: Mutex<Vec<Zeroizing<String>>> = Mutex::new(Vec::new());

/// Registers a secret that must not appear in the result or the log, such as a password generated or received at run
/// time. An empty string is ignored.
pub fn add(secret: &str) {
    if secret.is_empty() {
        return;
    }
    let mut secrets = lock();
    if secrets.iter().any(|existing| existing.as_str() == secret) {
        return;
    }
    // The list is sorted longest first, so that a secret that contains another is replaced as a whole.
    let index = secrets.partition_point(|existing| existing.len() >= secret.len());
    secrets.insert(index, Zeroizing::new(secret.to_owned()));
}

/// Removes the registered secrets from a string.
#[must_use]
pub fn scrub_text(text: &str) -> String {
    let secrets = lock();
    replace_secrets(text, &secrets)
}

/// Removes the registered secrets from a JSON value. As in Ansible, keys, booleans and nulls are left unchanged.
pub fn scrub(value: &mut Value) {
    let secrets = lock();
    if !secrets.is_empty() {
        remove_values(value, &secrets);
    }
}

fn lock() -> std::sync::MutexGuard<'static, Vec<Zeroizing<String>>> {
    SECRETS.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

/// Removes the given secrets from a JSON value. `secrets` must be sorted longest first.
pub fn remove_values<S: AsRef<str>>(value: &mut Value, secrets: &[S]) {
    match value {
        Value::String(text) => {
            let scrubbed = replace_secrets(text, secrets);
            *text = scrubbed;
        }
        Value::Number(number) => {
            let text = crate::python::number_text(number);
            if secrets.iter().any(|secret| text.contains(secret.as_ref())) {
                *value = Value::String(MASK.to_owned());
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| remove_values(item, secrets)),
        Value::Object(map) => map.values_mut().for_each(|item| remove_values(item, secrets)),
        Value::Bool(_) | Value::Null => {}
    }
}

fn replace_secrets<S: AsRef<str>>(text: &str, secrets: &[S]) -> String {
    if secrets.iter().any(|secret| secret.as_ref() == text) {
        return MASK.to_owned();
    }
    let mut scrubbed = text.to_owned();
    for secret in secrets {
        if scrubbed.contains(secret.as_ref()) {
            scrubbed = scrubbed.replace(secret.as_ref(), STARS);
        }
    }
    scrubbed
}
