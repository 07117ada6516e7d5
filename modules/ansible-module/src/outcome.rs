//! The result of a module run, either an outcome or a failure, before it is redacted and printed.
//!
//! This file defines the structure of a result. Output is handled elsewhere.

use std::fmt;

use serde_json::{Map, Value};

use crate::derived::{merge, to_value};
use crate::returns::Returns;

/// The result of a module whose own fields are those of `R`.
pub type ModuleResult<R> = Result<Outcome<R>, Failure<R>>;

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
pub struct Outcome<R: Returns> {
    /// Whether anything changed or, in check mode, would change.
    pub changed: bool,
    /// A one-sentence summary of what happened.
    pub msg: String,
    /// The changes to show with `--diff`. Without that option, they are omitted from the result.
    pub diff: Vec<Diff>,
    /// The warnings to show to the user.
    pub warnings: Vec<String>,
    /// The module's own fields, or `None` if it returns none of them.
    pub output: Option<R>,
    /// The fields that many modules share.
    pub shared: Option<R::Shared>,
}

impl<R: Returns> Outcome<R> {
    /// Creates an outcome with the given `changed` flag, which usually comes from the plan.
    #[must_use]
    pub fn new(changed: bool, msg: impl Into<String>) -> Self {
        Self { changed, msg: msg.into(), diff: Vec::new(), warnings: Vec::new(), output: None, shared: None }
    }

    /// Creates an outcome that reports a change.
    #[must_use]
    pub fn changed(msg: impl Into<String>) -> Self {
        Self::new(true, msg)
    }

    /// Creates an outcome that reports no change.
    #[must_use]
    pub fn unchanged(msg: impl Into<String>) -> Self {
        Self::new(false, msg)
    }

    /// Sets the module's own fields.
    #[must_use]
    pub fn returning(self, output: R) -> Self {
        Self { output: Some(output), ..self }
    }

    /// Adds a diff. An outcome can have several.
    #[must_use]
    pub fn diff(mut self, diff: Diff) -> Self {
        self.diff.push(diff);
        self
    }

    /// Adds a warning for the user.
    #[must_use]
    pub fn warn(mut self, warning: impl Into<String>) -> Self {
        self.warnings.push(warning.into());
        self
    }

    /// Returns the module's own and the shared fields as JSON.
    pub fn fields(&self) -> Map<String, Value> {
        merge(&mut [(None, Some(to_value(&self.output))), (None, Some(to_value(&self.shared)))])
    }
}

/// The result of a failed run.
pub struct Failure<R: Returns> {
    /// The error message, which states what went wrong, where, and how to fix it.
    pub msg: String,
    /// Whether the run made a change that remains.
    pub changed: bool,
    /// The warnings to show to the user.
    pub warnings: Vec<String>,
    /// The module's own fields, or `None` if it returns none of them.
    pub output: Option<Box<R>>,
    /// The fields that many modules share.
    pub shared: Option<Box<R::Shared>>,
}

impl<R: Returns> Failure<R> {
    /// Creates a failure. The message should state what went wrong, where, and how to fix it.
    #[must_use]
    pub fn new(msg: impl Into<String>) -> Self {
        Self { msg: msg.into(), changed: false, warnings: Vec::new(), output: None, shared: None }
    }

    /// Sets the module's own fields.
    #[must_use]
    pub fn returning(self, output: R) -> Self {
        Self { output: Some(Box::new(output)), ..self }
    }

    /// Adds a warning for the user.
    #[must_use]
    pub fn warn(mut self, warning: impl Into<String>) -> Self {
        self.warnings.push(warning.into());
        self
    }

    /// Returns the module's own and the shared fields as JSON.
    pub fn fields(&self) -> Map<String, Value> {
        merge(&mut [(None, Some(to_value(&self.output))), (None, Some(to_value(&self.shared)))])
    }
}

impl<R: Returns, E: Into<anyhow::Error>> From<E> for Failure<R> {
    /// Uses the whole chain of causes, joined with `: `, as the message.
    fn from(error: E) -> Self {
        Self::new(format!("{:#}", error.into()))
    }
}

impl<R: Returns> fmt::Debug for Outcome<R> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:?}", (self.changed, &self.msg, &self.diff, &self.warnings, self.fields()))
    }
}

impl<R: Returns> fmt::Debug for Failure<R> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:?}", (&self.msg, &self.warnings, self.fields()))
    }
}

/// A result as JSON, before the entry point adds its own warnings.
pub struct Reply {
    pub(crate) map: Map<String, Value>,
    pub(crate) warnings: Vec<String>,
}

impl Reply {
    pub(crate) fn new<R: Returns>(result: ModuleResult<R>, diff_mode: bool) -> Reply {
        match result {
            Ok(outcome) => {
                let fields = outcome.fields();
                let diffs = if diff_mode { outcome.diff } else { Vec::new() };
                Reply {
                    map: succeeded(outcome.changed, outcome.msg, fields, diffs),
                    warnings: outcome.warnings,
                }
            }
            Err(failure) => {
                let fields = failure.fields();
                let mut map = failed(failure.msg, fields);
                map.insert("changed".to_owned(), failure.changed.into());
                Reply { map, warnings: failure.warnings }
            }
        }
    }
}

fn succeeded(changed: bool, msg: String, fields: Map<String, Value>, diffs: Vec<Diff>) -> Map<String, Value> {
    let mut map = Map::from_iter([("changed".to_owned(), changed.into()), ("msg".to_owned(), msg.into())]);
    map.extend(fields);
    if !diffs.is_empty() {
        let mut diffs: Vec<Value> = diffs.into_iter().map(Diff::into_value).collect();
        let diff = if diffs.len() == 1 { diffs.swap_remove(0) } else { Value::Array(diffs) };
        map.insert("diff".to_owned(), diff);
    }
    map
}

/// Returns the JSON of a failed run.
pub(crate) fn failed(msg: String, fields: Map<String, Value>) -> Map<String, Value> {
    let mut map = Map::from_iter([("changed".to_owned(), false.into())]);
    map.extend(fields);
    map.extend([("failed".to_owned(), true.into()), ("msg".to_owned(), msg.into())]);
    map
}
