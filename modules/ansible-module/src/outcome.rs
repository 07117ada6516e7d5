//! The result of a module run, either an outcome or a failure, before it is redacted and printed.
//!
//! This file defines the structure of a result. Output is handled elsewhere.

use serde::Serialize;
use serde_json::{Map, Value};

/// A description of a change, shown with `--diff`.
#[derive(Clone, Debug, Default)]
pub struct Diff {
    /// The state before the change, as text or structured data.
    pub before: Option<Value>,
    /// The state after the change.
    pub after: Option<Value>,
    /// The heading of the old state, such as a path.
    pub before_header: Option<String>,
    /// The heading of the new state.
    pub after_header: Option<String>,
    /// A preformatted diff to show instead.
    pub prepared: Option<String>,
}

impl Diff {
    /// Creates a diff between two texts. `header` identifies the text and is usually a path.
    #[must_use]
    pub fn text(header: &str, before: impl Into<String>, after: impl Into<String>) -> Diff {
        Diff {
            before: Some(Value::String(before.into())),
            after: Some(Value::String(after.into())),
            before_header: Some(header.to_owned()),
            after_header: Some(header.to_owned()),
            prepared: None,
        }
    }

    /// Creates a diff between two structured values.
    #[must_use]
    pub fn structure(before: Value, after: Value) -> Diff {
        Diff { before: Some(before), after: Some(after), ..Diff::default() }
    }

    /// Creates a diff from preformatted text.
    #[must_use]
    pub fn prepared(text: impl Into<String>) -> Diff {
        Diff { prepared: Some(text.into()), ..Diff::default() }
    }

    fn into_value(self) -> Value {
        let mut map = Map::new();
        let texts = [
            ("before_header", self.before_header),
            ("after_header", self.after_header),
            ("prepared", self.prepared),
        ];
        for (key, value) in [("before", self.before), ("after", self.after)] {
            if let Some(value) = value {
                map.insert(key.to_owned(), value);
            }
        }
        for (key, value) in texts {
            if let Some(value) = value {
                map.insert(key.to_owned(), Value::String(value));
            }
        }
        Value::Object(map)
    }
}

/// The result of a successful run.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Whether anything changed or, in check mode, would change.
    pub changed: bool,
    /// A one-sentence summary of what happened.
    pub msg: String,
    /// The changes to show with `--diff`. Without that option, they are omitted from the result.
    pub diff: Vec<Diff>,
    /// The warnings to show to the user.
    pub warnings: Vec<String>,
    /// Additional result fields.
    pub data: Map<String, Value>,
}

impl Outcome {
    /// Creates an outcome with the given `changed` flag, which usually comes from the plan.
    #[must_use]
    pub fn new(changed: bool, msg: impl Into<String>) -> Outcome {
        Outcome { changed, msg: msg.into(), ..Outcome::default() }
    }

    /// Creates an outcome that reports a change.
    #[must_use]
    pub fn changed(msg: impl Into<String>) -> Outcome {
        Outcome::new(true, msg)
    }

    /// Creates an outcome that reports no change.
    #[must_use]
    pub fn unchanged(msg: impl Into<String>) -> Outcome {
        Outcome::new(false, msg)
    }

    /// Adds a result field. A value that cannot be serialised as JSON is replaced with an error message.
    #[must_use]
    pub fn with(mut self, key: &str, value: impl Serialize) -> Outcome {
        self.data.insert(key.to_owned(), to_value(value));
        self
    }

    /// Adds every field of a struct to the result.
    #[must_use]
    pub fn with_fields(mut self, fields: impl Serialize) -> Outcome {
        match to_value(fields) {
            Value::Object(map) => self.data.extend(map),
            other => {
                self.data.insert("data".to_owned(), other);
            }
        }
        self
    }

    /// Adds a diff. An outcome can have several.
    #[must_use]
    pub fn diff(mut self, diff: Diff) -> Outcome {
        self.diff.push(diff);
        self
    }

    /// Adds a warning for the user.
    #[must_use]
    pub fn warn(mut self, warning: impl Into<String>) -> Outcome {
        self.warnings.push(warning.into());
        self
    }

    pub(crate) fn into_fields(self, diff_mode: bool) -> Fields {
        let mut map = Map::new();
        map.insert("changed".to_owned(), Value::Bool(self.changed));
        map.insert("msg".to_owned(), Value::String(self.msg));
        map.extend(self.data);
        if diff_mode && !self.diff.is_empty() {
            let mut diffs: Vec<Value> = self.diff.into_iter().map(Diff::into_value).collect();
            let diff = if diffs.len() == 1 { diffs.swap_remove(0) } else { Value::Array(diffs) };
            map.insert("diff".to_owned(), diff);
        }
        Fields { map, warnings: self.warnings }
    }
}

/// The result of a failed run.
#[derive(Clone, Debug, Default)]
pub struct Failure {
    /// The error message, which states what went wrong, where, and how to fix it.
    pub msg: String,
    /// Additional result fields.
    pub data: Map<String, Value>,
    /// The warnings to show to the user.
    pub warnings: Vec<String>,
}

impl Failure {
    /// Creates a failure. The message should state what went wrong, where, and how to fix it.
    #[must_use]
    pub fn new(msg: impl Into<String>) -> Failure {
        Failure { msg: msg.into(), ..Failure::default() }
    }

    /// Adds a result field.
    #[must_use]
    pub fn with(mut self, key: &str, value: impl Serialize) -> Failure {
        self.data.insert(key.to_owned(), to_value(value));
        self
    }

    /// Adds every field of a struct to the result.
    #[must_use]
    pub fn with_fields(mut self, fields: impl Serialize) -> Failure {
        match to_value(fields) {
            Value::Object(map) => self.data.extend(map),
            other => {
                self.data.insert("data".to_owned(), other);
            }
        }
        self
    }

    /// Adds a warning for the user.
    #[must_use]
    pub fn warn(mut self, warning: impl Into<String>) -> Failure {
        self.warnings.push(warning.into());
        self
    }

    pub(crate) fn into_fields(self) -> Fields {
        let mut map = Map::new();
        map.insert("changed".to_owned(), Value::Bool(false));
        map.extend(self.data);
        map.insert("failed".to_owned(), Value::Bool(true));
        map.insert("msg".to_owned(), Value::String(self.msg));
        Fields { map, warnings: self.warnings }
    }
}

impl<E: Into<anyhow::Error>> From<E> for Failure {
    /// Uses the whole chain of causes, joined with `: `, as the message.
    fn from(error: E) -> Failure {
        Failure::new(format!("{:#}", error.into()))
    }
}

/// The fields of a result, before the entry point adds its own warnings.
pub(crate) struct Fields {
    pub map: Map<String, Value>,
    pub warnings: Vec<String>,
}

fn to_value(value: impl Serialize) -> Value {
    serde_json::to_value(value)
        .unwrap_or_else(|error| Value::String(format!("cannot serialise the value as JSON: {error}")))
}
