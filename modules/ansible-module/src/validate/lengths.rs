//! Checks the length limits of lists. ansible-core has no such check.

use serde_json::{Map, Value};

use super::{Class, Validator};
use crate::spec::{Kind, ListLimit, Opt};

impl Validator {
    /// Reports each list that is too long and empties it, so that no time is spent validating its entries.
    pub(super) fn check_lengths(&mut self, options: &[Opt], params: &mut Map<String, Value>) {
        for option in options.iter().filter(|option| option.kind == Kind::List) {
            let Some(value) = params.get_mut(option.name) else { continue };
            let entries = match value {
                Value::Array(items) => items.len(),
                Value::String(text) => text.split(',').count(),
                _ => 1,
            };
            let (name, ListLimit { count, remedy }) =
                (option.name, option.max_items.unwrap_or(ListLimit::DEFAULT));
            if entries > count {
                *value = Value::Array(Vec::new());
                let msg =
                    format!("option {name:?} has {entries} entries, but the limit is {count}: {remedy}");
                self.report(Class::Length, msg);
            }
        }
    }
}
