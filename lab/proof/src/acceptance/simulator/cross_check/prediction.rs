//! Asks the simulator what happens in a fault case.

use std::fs;

use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::Value;
use xtask::build;
use xtask::command::Cmd;

use super::Case;
use crate::acceptance::context::ScenarioContext;

/// The output of `simulate predict`.
#[derive(Deserialize)]
pub struct Prediction {
    /// The ID that replays the case in the simulator.
    pub case: String,
    pub nodes: Vec<String>,
    pub start: State,
    /// The extra variables of the scenario's playbook.
    pub variables: Value,
    /// The node that the fault strikes.
    pub victim: String,
    /// The playbook runs, starting with the one that the fault strikes.
    pub runs: Vec<PredictedRun>,
    /// The final state in the journal of the operation that the fault struck.
    pub operation_state: String,
    pub end: State,
}

/// The cluster and the guests. Nodes that are not members are standalone.
#[derive(Deserialize)]
pub struct State {
    pub members: Vec<String>,
    pub link_count: u8,
    pub config_version: Option<u64>,
    pub guests: Vec<Guest>,
}

/// The configuration file of a guest.
#[derive(Deserialize)]
pub struct Guest {
    pub node: String,
    pub path: String,
    pub config: String,
}

/// One run of a playbook.
#[derive(Deserialize)]
pub struct PredictedRun {
    /// The commands that the previous run advised.
    pub advice: Vec<Advice>,
    pub playbook: String,
    /// The messages, if the run fails.
    pub failure: Option<String>,
}

/// A command that the administrator runs on a node.
#[derive(Deserialize)]
pub struct Advice {
    pub node: String,
    pub command: String,
}

impl Prediction {
    /// Runs a case in the simulator, and saves the result with the scenario's logs.
    pub fn of(ctx: &ScenarioContext<'_>, case: &Case) -> Result<Self> {
        let (node, operation, step) = case.moment;
        let text = Cmd::new(build::binary(ctx.project, "simulate")?)
            .args(["predict", case.scenario, case.fault.name(), node, operation, step])
            .read()?;
        fs::write(ctx.dir().join("prediction.json"), &text)?;
        serde_json::from_str(&text).context("cannot parse the simulator's prediction")
    }
}
