//! `pve_shutdown`: gets a node ready for a shutdown of its cluster, or leads one.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, Outcome};
use anyhow::ensure;
use host::paths::RUNTIME_DIR;
use host::{Deadline, Node};
use module_support::session::Session;
use module_support::steps::Steps;
use operation::Operation;
use tools::names;

use crate::maintenance::running_guests;
use crate::outage::member;
use crate::outage::shutdown::{self, Request};
use spec::{Args, State};

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

const FORCE: &str = "to go on anyway, set force (pve_shutdown_force=true)";

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    names::ensure_root(node)?;
    ensure_cluster(node, &args.cluster_name)?;
    match args.state {
        State::Ready => Steps::start(node).finish(node, get_ready(node, &args, is_check)),
        State::Off => lead(node, args, is_check),
    }
}

fn ensure_cluster(node: &Node, wanted: &str) -> anyhow::Result<()> {
    let conf = observe::shared_conf(node)?.unwrap_or_default();
    ensure!(
        conf.cluster_name() == Some(wanted),
        "this node is not in cluster {wanted:?}: nothing was shut down"
    );
    Ok(())
}

fn get_ready(node: &Node, args: &Args, is_check: bool) -> anyhow::Result<Outcome> {
    let own = names::own_name(node)?;
    let obstacles = if args.force { Vec::new() } else { member::obstacles(node)? };
    ensure!(obstacles.is_empty(), "on {own} {}: wait for that; {FORCE}", obstacles.join(", and "));
    // A forced shutdown goes on whatever can't be read.
    let locked = member::locked_guests(node, &own)
        .or_else(|error| if args.force { Ok(Vec::new()) } else { Err(error) })?;
    let outcome = |msg: String| locked.iter().fold(Outcome::unchanged(msg), Outcome::warn);
    if is_check {
        let guests = Vec::from_iter(running_guests(node, &own)?.iter().map(|(vmid, _)| vmid.to_string()));
        let guests = if guests.is_empty() { "no guest".to_owned() } else { guests.join(", ") };
        return Ok(outcome(format!("{own} runs {guests}")));
    }
    // The same copy that every operation leaves there, which is no change of the node.
    let program = operation::install(node)?;
    Ok(outcome(format!("{own} is ready; \"{program} {}\" shuts the cluster down", shutdown::COMMAND)))
}

fn lead(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let cluster = args.cluster_name;
    let _reporting = (!is_check).then(|| {
        // Where an earlier run still holds it, the node waits for that one.
        node.create_private_dir(RUNTIME_DIR)
            .and_then(|()| node.lock(member::REPORTING, Deadline::after(node, Duration::ZERO)))
    });
    let mut session =
        Session::begin(node, args.timeout, is_check, Request::KIND, |_| shutdown::target(&cluster))?;
    session.audit = args.audit;
    session.describe_attempt(&cluster, None, Vec::new());
    let is_forced = args.force || shutdown::has_begun(node);
    if !is_forced && session.attached.is_none() {
        let faults = session.inspect("check the cluster", shutdown::refusals)?;
        if !faults.is_empty() {
            return Err(session.refusal(&format!("nothing was shut down; {FORCE}"), &faults));
        }
    }
    if is_check {
        let members = session.facts.pmxcfs.online.join(", ");
        return Ok(session.outcome(true, format!("the guests would be shut down, and {members} powered off")));
    }
    let result = match session.attached.clone() {
        Some(report) => report.result,
        None => session.perform(Request { cluster_name: cluster.clone(), is_forced })?,
    };
    let msg =
        format!("the nodes of {cluster:?} are powering off. At their next boot they start the same guests");
    Ok(session.outcome(true, msg).with("members", &result["members"]))
}
