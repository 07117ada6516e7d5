//! Records the steps that a Ceph operation has completed, for its result.

use operation::Run;
use serde::{Deserialize, Serialize};

/// The result of a Ceph operation.
#[derive(Debug, Default, Deserialize, Serialize)]
pub struct StepLog {
    /// The names of the steps that have succeeded.
    #[serde(rename = "did")]
    pub completed: Vec<String>,
}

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
        self.completed.push(name);
        Ok(())
    }
}
