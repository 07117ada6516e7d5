//! Ceph on the nodes of a cluster: what is there, making what is missing for what is wanted, and taking it away. Success is what
//! `ceph --format json` shows, never an exit status: `pveceph pool create` ends with 0 when it failed. No disk is wiped but those of
//! OSDs that were taken away.

mod apply;
mod attempt;
pub mod destroy;
mod did;
mod firewall;
pub mod former;
pub mod keys;
pub mod leave;
pub mod look;
pub mod lost;
mod missing;
pub mod modules;
pub mod osds;
mod place;
pub mod plan;
pub mod refusals;
pub mod release;
mod succession;

use std::time::Duration;

use anyhow::{Context, bail};
use formats::ceph::{DesiredOsd, DesiredPool};
use host::{Cmd, Node, Output};
use operation::audit::Entry;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tools::ceph;
use tools::ceph::CONF;

pub use missing::{Step, due};

/// Monitors that are busy, as while data moves, may answer late.
const ANSWER: Duration = Duration::from_secs(60);
/// The mark that holds the change.
const MARK: &str = "ceph";

/// What is done to Ceph.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// Makes what is missing.
    Make(Request),
    /// Takes OSDs and daemons of a node away.
    Leave(leave::Request),
    /// Takes out what a node had that is gone for good.
    Forget(lost::Request),
    /// Takes all of Ceph away, with its data.
    End(destroy::Request),
    /// Replaces keys of the old type.
    Keys(keys::Request),
}

impl Change {
    /// Cluster and node.
    pub fn place(&self) -> (&str, &str) {
        match self {
            Self::Make(request) => (&request.cluster_name, &request.own),
            Self::Leave(request) => (&request.cluster_name, &request.own),
            Self::Forget(request) => (&request.cluster_name, &request.own),
            Self::End(request) => (&request.cluster_name, &request.own),
            Self::Keys(request) => (&request.cluster_name, &request.own),
        }
    }
}

/// What [`Change::Make`] is about.
pub fn target(own: &str) -> String {
    format!("Ceph on {own}")
}

/// What [`Change::Leave`] is about.
pub fn leave_target(own: &str) -> String {
    format!("{own} out of Ceph")
}

/// What [`Change::Forget`] is about.
pub fn forget_target(own: &str) -> String {
    format!("what a lost node had of Ceph, from {own}")
}

/// What [`Change::End`] is about.
pub fn end_target(own: &str) -> String {
    format!("all of Ceph from {own}")
}

operation::register!(Change);

impl Operation for Change {
    const KIND: &'static str = "ceph";
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        let (_, own) = self.place();
        match self {
            Self::Make(_) => target(own),
            Self::Leave(_) => leave_target(own),
            Self::Forget(_) => forget_target(own),
            Self::End(_) => end_target(own),
            Self::Keys(_) => keys::target(own),
        }
    }

    fn audit_entry(&self) -> Entry {
        let (cluster, own) = self.place();
        Entry::about(cluster, vec![own.to_owned()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        run.mark(MARK, &serde_json::to_string(&self)?)?;
        phases(run, &self)
    }

    /// Goes on with what was cut off.
    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
        let Some(text) = run.mark_value(MARK).map(str::to_owned) else { return Ok(None) };
        let change: Change = serde_json::from_str(&text).context("the journal's mark \"ceph\"")?;
        place::restore(run)?;
        phases(run, &change).map(Some)
    }
}

fn phases(run: &mut Run<'_>, change: &Change) -> anyhow::Result<Value> {
    match change {
        Change::Make(request) => apply::phases(run, request),
        Change::Leave(request) => leave::phases(run, request),
        Change::Forget(request) => lost::phases(run, request),
        Change::End(request) => destroy::phases(run, request),
        Change::Keys(request) => keys::phases(run, request),
    }
}

/// A daemon that a node may have, apart from OSDs.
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
    /// As `pveceph` and systemd call it.
    pub fn word(self) -> &'static str {
        match self {
            Self::Mon => "mon",
            Self::Mgr => "mgr",
            Self::Mds => "mds",
        }
    }

    /// As a person calls it.
    pub fn title(self) -> &'static str {
        match self {
            Self::Mon => "monitor",
            Self::Mgr => "manager",
            Self::Mds => "metadata server",
        }
    }
}

/// What of Ceph a node should have, or the cluster by this node's hand.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub own: String,
    /// Where its packages come from, where it lacks any.
    pub repository: Option<String>,
    /// Their release, as in `squid`; Proxmox VE's own choice when absent.
    pub version: Option<String>,
    /// Network of monitors and clients, for a Ceph that is not there yet.
    pub network: Option<String>,
    /// Network of the OSDs among themselves.
    pub cluster_network: Option<String>,
    /// Whether the daemons come back that Ceph knows of this node.
    pub reinstalled: bool,
    /// Daemons.
    pub services: Vec<Service>,
    /// Disks with OSDs.
    pub osds: Vec<DesiredOsd>,
    /// OSDs whose data these take over.
    pub replaces: Vec<u32>,
    /// Pools.
    pub pools: Vec<DesiredPool>,
    /// Name of a CephFS.
    pub filesystem: Option<String>,
}

/// What Ceph answers, as JSON.
fn ceph_json(node: &Node, args: &[&str]) -> anyhow::Result<Value> {
    let arguments: Vec<&str> = args.iter().chain(&["--format", "json"]).copied().collect();
    serde_json::from_str(ceph_output(node, &arguments)?.stdout.trim())
        .with_context(|| format!("ceph {} prints no JSON", args.join(" ")))
}

/// Has Ceph do something.
fn run_ceph(node: &Node, args: &[&str]) -> anyhow::Result<()> {
    ceph_output(node, args).map(drop)
}

fn ceph_output(node: &Node, args: &[&str]) -> anyhow::Result<Output> {
    let output = node.run(&ceph::command(args, ANSWER))?;
    if !output.is_success() {
        bail!("ceph {} fails: {}", args.join(" "), output.tail().replace('\n', " | "));
    }
    Ok(output)
}

fn pveceph(run: &Run<'_>, args: &[&str]) -> anyhow::Result<Output> {
    let limit = run.deadline.remaining(run.node).max(Duration::from_secs(30));
    Ok(run.node.run(&Cmd::new("pveceph", args.iter().copied(), limit))?)
}

/// The end of what a program said.
fn last_lines(output: &Output) -> String {
    let text = if output.stderr.trim().is_empty() { &output.stdout } else { &output.stderr };
    text.trim().lines().rev().take(3).collect::<Vec<_>>().into_iter().rev().collect::<Vec<_>>().join(" | ")
}
