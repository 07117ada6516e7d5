//! Records the steps that a Ceph operation has completed, for its result.

use operation::Run;
use serde_json::{Value, json};

/// The names of the steps that have succeeded.
#[derive(Default)]
pub(super) struct StepLog(Vec<String>);

impl StepLog {
    /// Runs a step of the operation and records its name. The text that `action` returns becomes the step's detail in
    /// the journal.
    pub(super) fn step(
        &mut self,
        run: &mut Run<'_>,
        name: String,
        action: impl FnOnce(&mut Run<'_>) -> anyhow::Result<String>,
    ) -> anyhow::Result<()> {
        run.step(&name, |run| action(run).map(|detail| ((), detail)))?;
        self.0.push(name);
        Ok(())
    }

    /// Returns the result of the operation, with the step names in `did`.
    pub(super) fn into_result(self) -> Value {
        json!({ "did": self.0 })
    }
}
