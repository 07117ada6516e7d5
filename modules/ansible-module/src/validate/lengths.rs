//! Lists against their limits. ansible-core has no such check.

use serde_json::{Map, Value};

use super::{Check, Class};
use crate::spec::{Kind, Most, Opt};

impl Check {
    /// Refuses each list that is too long, and empties it, so that no time is spent on its entries.
    pub(super) fn lengths(&mut self, options: &[Opt], params: &mut Map<String, Value>) {
        for option in options.iter().filter(|option| option.kind == Kind::List) {
            let Some(value) = params.get_mut(option.name) else { continue };
            let entries = match value {
                Value::Array(items) => items.len(),
                Value::String(text) => text.split(',').count(),
                _ => 1,
            };
            let (name, Most { count, remedy }) = (option.name, option.most.unwrap_or(Most::ANY));
            if entries > count {
                *value = Value::Array(Vec::new());
                let msg =
                    format!("option {name:?} has {entries} entries, and the limit is {count}: {remedy}");
                self.problem(Class::Length, msg);
            }
        }
    }
}
