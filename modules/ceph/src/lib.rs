//! Manages Ceph on the nodes of a cluster: gathers its state, creates what is missing, and removes it.
//!
//! Success is determined from the output of `ceph --format json`, never from an exit status, because `pveceph pool
//! create` exits with 0 even when it fails. Only the disks of removed OSDs are ever wiped.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod apply;
mod config_keys;
mod daemon_state;
pub mod destroy;
pub mod facts;
mod failed_osd;
mod firewall;
pub mod keys;
pub mod leave;
pub mod lost;
mod missing;
pub mod modules;
pub mod osds;
pub mod plan;
pub mod refusals;
pub mod reinstall;
pub mod release;
mod reservation;
mod step_log;

use std::time::Duration;

use anyhow::{Context, bail};
use formats::ceph::{DesiredOsd, DesiredPool};
use host::{Cmd, Node, Output};
use operation::audit::Entry;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tools::ceph;
use tools::ceph::{CONF, LOCAL_CONF};

use step_log::StepLog;

pub use missing::{Step, pending_steps};

/// Timeout for a `ceph` command. Busy monitors may respond slowly, for example while data is being moved.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// The journal mark that stores the serialised change.
const JOURNAL_MARK: &str = "ceph";

/// An operation that changes Ceph.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// Creates whatever is missing.
    #[serde(rename = "make")]
    Create(Request),
    /// Removes OSDs and daemons from this node.
    Leave(leave::Request),
    /// Removes the OSDs and daemons of a permanently lost node.
    #[serde(rename = "forget")]
    RemoveLostNode(lost::Request),
    /// Destroys Ceph completely, including its data.
    #[serde(rename = "end")]
    Destroy(destroy::Request),
    /// Replaces keys of the old, insecure type.
    Keys(keys::Request),
}

impl Change {
    /// Returns the cluster name and the name of this node.
    pub fn cluster_and_node(&self) -> (&str, &str) {
        match self {
            Self::Create(request) => (&request.cluster_name, &request.own),
            Self::Leave(request) => (&request.cluster_name, &request.own),
            Self::RemoveLostNode(request) => (&request.cluster_name, &request.own),
            Self::Destroy(request) => (&request.cluster_name, &request.own),
            Self::Keys(request) => (&request.cluster_name, &request.own),
        }
    }
}

/// Returns the journal target of [`Change::Create`].
pub fn target(own_name: &str) -> String {
    format!("Ceph on {own_name}")
}

/// Returns the journal target of [`Change::Leave`].
pub fn leave_target(own_name: &str) -> String {
    format!("{own_name} out of Ceph")
}

/// Returns the journal target of [`Change::RemoveLostNode`].
pub fn lost_node_target(own_name: &str) -> String {
    format!("what a lost node had of Ceph, from {own_name}")
}

/// Returns the journal target of [`Change::Destroy`].
pub fn destroy_target(own_name: &str) -> String {
    format!("all of Ceph from {own_name}")
}

operation::register!(Change);

impl Operation for Change {
    type Output = StepLog;

    const KIND: &'static str = "ceph";
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        let (_, own_name) = self.cluster_and_node();
        match self {
            Self::Create(_) => target(own_name),
            Self::Leave(_) => leave_target(own_name),
            Self::RemoveLostNode(_) => lost_node_target(own_name),
            Self::Destroy(_) => destroy_target(own_name),
            Self::Keys(_) => keys::target(own_name),
        }
    }

    fn audit_entry(&self) -> Entry {
        let (cluster, own_name) = self.cluster_and_node();
        Entry::for_cluster(cluster, vec![own_name.to_owned()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<StepLog> {
        run.mark(JOURNAL_MARK, &serde_json::to_string(&self)?)?;
        execute(run, &self)
    }

    /// Resumes an interrupted change.
    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<StepLog>> {
        let Some(text) = run.mark_value(JOURNAL_MARK).map(str::to_owned) else { return Ok(None) };
        let change: Change = serde_json::from_str(&text).context("cannot parse the journal mark \"ceph\"")?;
        reservation::restore(run)?;
        execute(run, &change).map(Some)
    }
}

fn execute(run: &mut Run<'_>, change: &Change) -> anyhow::Result<StepLog> {
    match change {
        Change::Create(request) => apply::execute(run, request),
        Change::Leave(request) => leave::execute(run, request),
        Change::RemoveLostNode(request) => lost::execute(run, request),
        Change::Destroy(request) => destroy::execute(run, request),
        Change::Keys(request) => keys::execute(run, request),
    }
}

/// A type of Ceph daemon other than an OSD.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Service {
    /// A monitor.
    Mon,
    /// A manager.
    Mgr,
    /// A metadata server.
    Mds,
}

impl Service {
    /// Returns the short name that `pveceph` and systemd use.
    pub fn short_name(self) -> &'static str {
        match self {
            Self::Mon => "mon",
            Self::Mgr => "mgr",
            Self::Mds => "mds",
        }
    }

    /// Returns the name used in messages.
    pub fn display_name(self) -> &'static str {
        match self {
            Self::Mon => "monitor",
            Self::Mgr => "manager",
            Self::Mds => "metadata server",
        }
    }
}

/// The Ceph components that this node creates: its own daemons and OSDs, and any cluster-wide pools and file system.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// The name of this node.
    pub own: String,
    /// The repository from which missing packages are installed.
    pub repository: Option<String>,
    /// The Ceph release to install, such as `squid`. Proxmox VE chooses one if this is `None`.
    pub version: Option<String>,
    /// The public network, used by monitors and clients. Applies only to a new Ceph cluster.
    pub network: Option<String>,
    /// The network for traffic between OSDs.
    pub cluster_network: Option<String>,
    /// Whether to restore the daemons that Ceph has on record for this node.
    pub reinstalled: bool,
    /// The daemons to run, other than OSDs.
    pub services: Vec<Service>,
    /// The disks that should hold OSDs.
    pub osds: Vec<DesiredOsd>,
    /// The IDs of the OSDs whose data the new OSDs take over.
    pub replaces: Vec<u32>,
    /// The pools that should exist.
    pub pools: Vec<DesiredPool>,
    /// The name of a CephFS that should exist.
    pub filesystem: Option<String>,
}

/// Runs a `ceph` command and parses its JSON output.
fn ceph_json(node: &Node, args: &[&str]) -> anyhow::Result<Value> {
    let json_args: Vec<&str> = args.iter().chain(&["--format", "json"]).copied().collect();
    serde_json::from_str(ceph_output(node, &json_args)?.stdout.trim())
        .with_context(|| format!("ceph {} did not print valid JSON", args.join(" ")))
}

/// Runs a `ceph` command and discards its output.
fn run_ceph(node: &Node, args: &[&str]) -> anyhow::Result<()> {
    ceph_output(node, args).map(drop)
}

fn ceph_output(node: &Node, args: &[&str]) -> anyhow::Result<Output> {
    let output = node.run(&ceph::command(args, COMMAND_TIMEOUT))?;
    if !output.is_success() {
        bail!("ceph {} failed: {}", args.join(" "), output.tail().replace('\n', " | "));
    }
    Ok(output)
}

fn pveceph(run: &Run<'_>, args: &[&str]) -> anyhow::Result<Output> {
    let timeout = run.deadline.remaining(run.node).max(Duration::from_secs(30));
    Ok(run.node.run(&Cmd::new("pveceph", args.iter().copied(), timeout))?)
}

/// Joins the last three lines of a program's standard error, or of its standard output if standard error is empty.
fn last_lines(output: &Output) -> String {
    let text = if output.stderr.trim().is_empty() { &output.stdout } else { &output.stderr };
    text.trim().lines().rev().take(3).collect::<Vec<_>>().into_iter().rev().collect::<Vec<_>>().join(" | ")
}
