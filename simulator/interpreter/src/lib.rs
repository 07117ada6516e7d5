//! A deterministic interpreter for the subset of Ansible that the collection's playbooks use.

mod builtin;
mod compare;
mod executor;
mod filters;
mod formation;
mod iterator;
mod load;
mod plugins;
mod strategy;
mod template;
mod variables;

use std::collections::BTreeMap;
use std::time::Duration;

pub use compare::{Recorder, Transcript, compare_with_ansible};
use serde_json::{Map, Value};
pub use strategy::run;

/// One run of a module on a host.
#[derive(Clone, Debug)]
pub struct Call {
    /// The inventory host that runs the module, after `delegate_to`.
    pub host: String,
    /// The host's `ansible_host`, if it has one.
    pub address: Option<String>,
    /// The name of the task.
    pub task: String,
    /// What the binary receives on standard input. `wait_for_connection` calls `ansible.legacy.ping`.
    pub args: Map<String, Value>,
    /// Whether this is the first call to the host, or the connection was reset or lost.
    pub is_new_connection: bool,
}

/// The answer to a call.
#[derive(Clone, Debug)]
pub enum Reply {
    /// The module's result.
    Result(Map<String, Value>),
    /// The connection failed, after any retries of the connection plugin.
    Unreachable(String),
}

/// The controller has died. The run stops at once, without any `always` section.
#[derive(Debug)]
pub struct Interrupted;

/// The world that a playbook acts on.
pub trait Hosts {
    /// Runs the calls concurrently, and returns their replies in the same order.
    fn run(&mut self, calls: Vec<Call>) -> Result<Vec<Reply>, Interrupted>;
    /// Lets time pass.
    fn sleep(&mut self, duration: Duration) -> Result<(), Interrupted>;
    /// Returns random text. This is the only source of randomness.
    fn random_text(&mut self, length: usize) -> String;
}

/// The input of a run.
#[derive(Clone, Debug, Default)]
pub struct Play {
    /// The name of a playbook in `playbooks`, such as `site`, or an absolute path without `.yml`.
    pub playbook: String,
    /// The group `proxmox_nodes`, with the host variables.
    pub hosts: Vec<(String, Map<String, Value>)>,
    /// The variables given with `-e`.
    pub extra_vars: Map<String, Value>,
    /// The files on the controller, by absolute path. The working directory is `/controller`.
    pub files: BTreeMap<String, Vec<u8>>,
}

/// The result of a run.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Whether the controller died.
    pub is_interrupted: bool,
    /// The failures that were neither ignored nor rescued. If there are none, the exit code is 0.
    pub failures: Vec<Failure>,
    /// The names of the tasks that reported a change.
    pub changed_tasks: Vec<String>,
    /// The files on the controller after the run.
    pub files: BTreeMap<String, Vec<u8>>,
}

/// A task that failed on a host, or could not reach it.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The inventory host.
    pub host: String,
    /// The name of the task.
    pub task: String,
    /// The message, even if the task has `no_log`.
    pub message: String,
}

/// Why a task did not produce a result.
#[derive(Debug)]
enum Stop {
    /// The task fails, as it would in Ansible.
    Failed(String),
    /// The interpreter cannot continue.
    Unsupported(anyhow::Error),
    Interrupted,
}

impl From<anyhow::Error> for Stop {
    fn from(error: anyhow::Error) -> Self {
        Self::Unsupported(error)
    }
}

impl From<Interrupted> for Stop {
    fn from(_: Interrupted) -> Self {
        Self::Interrupted
    }
}

fn unsupported<T>(what: impl std::fmt::Display) -> Result<T, Stop> {
    Err(anyhow::anyhow!("the interpreter does not support {what}").into())
}

type Fields = Map<String, Value>;

/// Returns the fields of a JSON object.
fn fields(value: Value) -> Fields {
    if let Value::Object(fields) = value { fields } else { Fields::new() }
}

fn is_set(result: &Fields, flag: &str) -> bool {
    result.get(flag) == Some(&Value::Bool(true))
}

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const WORKING_DIRECTORY: &str = "/controller";
const FORKS: u32 = 20;
