//! The list of steps that every module returns in its result.

use std::time::Duration;

use ansible_module::{Failure, Outcome};
use host::Node;
use serde::Serialize;

/// The record of one step.
#[derive(Clone, Debug, Serialize)]
pub struct Step {
    /// The name of the step.
    pub name: String,
    /// `ok`, `failed` or `skipped`.
    pub status: &'static str,
    /// The duration, in seconds.
    pub elapsed: f64,
    /// What the step found, or its error.
    pub detail: String,
}

/// The steps of one run, in order.
#[derive(Clone, Debug)]
pub struct Steps {
    started: Duration,
    recorded: Vec<Step>,
    /// The warnings to return, whether the run succeeds or fails.
    pub warnings: Vec<String>,
}

impl Steps {
    /// Creates an empty list and starts timing the run.
    pub fn start(node: &Node) -> Self {
        Self { started: node.monotonic(), recorded: Vec::new(), warnings: Vec::new() }
    }

    /// Runs and records a step that cannot fail.
    pub fn run<T>(&mut self, node: &Node, name: &str, step: impl FnOnce() -> T) -> T {
        let started = node.monotonic();
        let value = step();
        self.push(node, name, "ok", started, String::new());
        value
    }

    /// Runs a step and records whether it failed.
    pub fn attempt<T>(
        &mut self,
        node: &Node,
        name: &str,
        step: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let started = node.monotonic();
        let result = step();
        match &result {
            Ok(_) => self.push(node, name, "ok", started, String::new()),
            Err(error) => self.push(node, name, "failed", started, format!("{error:#}")),
        }
        result
    }

    /// Returns the seconds since the start, rounded to milliseconds.
    pub fn elapsed(&self, node: &Node) -> f64 {
        seconds(node.monotonic().saturating_sub(self.started))
    }

    /// Returns the steps recorded so far.
    pub fn recorded(&self) -> &[Step] {
        &self.recorded
    }

    /// Adds the steps, elapsed time and warnings to the result of the run.
    pub fn finish(
        &self,
        node: &Node,
        result: Result<Outcome, impl Into<Failure>>,
    ) -> Result<Outcome, Failure> {
        let elapsed = self.elapsed(node);
        match result {
            Ok(outcome) => {
                let outcome = outcome.with("steps", &self.recorded).with("elapsed", elapsed);
                Ok(self.warnings.iter().fold(outcome, Outcome::warn))
            }
            Err(error) => {
                let failure = error.into().with("steps", &self.recorded).with("elapsed", elapsed);
                Err(self.warnings.iter().fold(failure, Failure::warn))
            }
        }
    }

    fn push(&mut self, node: &Node, name: &str, status: &'static str, started: Duration, detail: String) {
        let elapsed = seconds(node.monotonic().saturating_sub(started));
        self.recorded.push(Step { name: name.to_owned(), status, elapsed, detail });
    }
}

fn seconds(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 1000.0).round() / 1000.0
}
