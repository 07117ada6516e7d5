//! The steps that a change of Ceph has taken, for its result.

use operation::Run;
use serde_json::{Value, json};

/// A line for each step that has succeeded.
#[derive(Default)]
pub(super) struct Did(Vec<String>);

impl Did {
    /// Takes a step of the operation. What the work returns is its detail in the journal.
    pub(super) fn step(
        &mut self,
        run: &mut Run<'_>,
        line: String,
        work: impl FnOnce(&mut Run<'_>) -> anyhow::Result<String>,
    ) -> anyhow::Result<()> {
        run.step(&line, |run| work(run).map(|detail| ((), detail)))?;
        self.0.push(line);
        Ok(())
    }

    /// The operation's result.
    pub(super) fn into_result(self) -> Value {
        json!({ "did": self.0 })
    }
}
