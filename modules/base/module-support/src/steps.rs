//! The list of steps that every module returns in its result.

use std::time::Duration;

use ansible_module::{Failure, ModuleResult, Outcome, Returns};
use host::Node;
use operation::journal::Step;

/// The result of work that fails with only a message.
pub type WorkResult<R> = anyhow::Result<Outcome<R>>;

/// The result fields that [`Steps::finish`] adds.
#[derive(Clone, Default, Returns)]
pub struct Timing {
    /// The steps of the operation, in order.
    #[result(sample = r#"[{"name": "gather facts", "status": "ok", "elapsed": 0.039, "detail": ""}]"#)]
    pub steps: Vec<Step>,
    /// Run time of the module on the node, in seconds.
    #[result(sample = 0.041)]
    pub elapsed: f64,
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

    /// Runs `work`, and adds the steps that it records to its result.
    pub fn record<R: Returns<Shared: From<Timing>>, E: Into<Failure<R>>>(
        node: &Node,
        work: impl FnOnce(&mut Self) -> Result<Outcome<R>, E>,
    ) -> ModuleResult<R> {
        let mut steps = Self::start(node);
        let result = work(&mut steps);
        steps.finish(node, result)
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

    /// Returns the steps and the elapsed time so far.
    pub fn timing(&self, node: &Node) -> Timing {
        Timing { steps: self.recorded.clone(), elapsed: self.elapsed(node) }
    }

    /// Adds the steps, elapsed time and warnings to the result of the run.
    pub fn finish<R: Returns<Shared: From<Timing>>>(
        &self,
        node: &Node,
        result: Result<Outcome<R>, impl Into<Failure<R>>>,
    ) -> ModuleResult<R> {
        let shared = self.timing(node).into();
        match result {
            Ok(mut outcome) => {
                outcome.warnings.extend_from_slice(&self.warnings);
                Ok(Outcome { shared: Some(shared), ..outcome })
            }
            Err(error) => {
                let mut failure = error.into();
                failure.warnings.extend_from_slice(&self.warnings);
                Err(Failure { shared: Some(Box::new(shared)), ..failure })
            }
        }
    }

    fn push(&mut self, node: &Node, name: &str, status: &str, started: Duration, detail: String) {
        let elapsed = seconds(node.monotonic().saturating_sub(started));
        self.recorded.push(Step { name: name.to_owned(), status: status.to_owned(), elapsed, detail });
    }
}

fn seconds(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 1000.0).round() / 1000.0
}
