//! `pve_ceph_leave`: removes OSDs and daemons of a node from Ceph, or destroys Ceph together with its data.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, Outcome};
use formats::inventory::is_node_name;
use host::{Deadline, Node};
use module_support::session::Session;
use operation::Operation;
use serde_json::{Value, json};

use crate::leave::{self, Request};
use crate::lost::{self, Leftovers};
use crate::osds::Map;
use crate::{Change, destroy};
use spec::Args;

/// The specification and entry point of the module.
pub static MODULE: Module<Node> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Timeout in seconds for each run of the operation, excluding the wait for data to move.
const OPERATION_TIMEOUT_SECS: u64 = 1800;

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> Result<Outcome, Failure> {
    match (args.fsid.clone(), args.lost.clone()) {
        (Some(fsid), _) => destroy_ceph(node, check_mode, args, fsid),
        (None, Some(lost_node)) => remove_lost_node(node, check_mode, args, lost_node),
        (None, None) => remove_daemons(node, check_mode, args),
    }
}

fn begin<'n>(
    node: &'n Node,
    check_mode: bool,
    args: &Args,
    target: fn(&str) -> String,
) -> Result<Session<'n>, Failure> {
    let mut session = Session::begin(node, OPERATION_TIMEOUT_SECS, check_mode, Change::KIND, target)?;
    session.audit = args.audit;
    let own_name = session.facts.node.clone();
    session.describe_attempt(&args.cluster_name, None, vec![own_name]);
    Ok(session)
}

fn refuse(session: &mut Session<'_>, own_name: &str, problems: &[String]) -> Failure {
    let summary = format!("nothing was changed: Ceph cannot be removed from {own_name}");
    session.refusal(&summary, problems).with("refusals", problems)
}

fn remove_daemons(node: &Node, check_mode: bool, args: Args) -> Result<Outcome, Failure> {
    let mut session = begin(node, check_mode, &args, crate::leave_target)?;
    if let Some(message) = session.unfinished.take() {
        return Ok(session.outcome(true, message).with("is_done", false));
    }
    let own_name = session.facts.node.clone();
    let mut request = Request {
        cluster_name: args.cluster_name,
        own: own_name.clone(),
        osds: args.osds,
        services: args.services,
        successor: args.successor,
        ..Request::default()
    };
    if !session.inspect("check whether Ceph is set up", destroy::is_set_up)? {
        let outcome =
            session.outcome(session.attached.is_some(), format!("Ceph is not set up on {own_name}"));
        return Ok(outcome.with("is_done", true).with("did", json!([])));
    }
    let map = session.inspect("inspect the OSDs", Map::query)?;
    let services = session.inspect("inspect the daemons", |node| leave::existing_services(node, &request))?;
    let leaving: Vec<String> =
        request.existing_osds(&map).iter().map(|osd| format!("osd.{}", osd.id)).collect();
    let names: Vec<String> = leaving
        .iter()
        .cloned()
        .chain(services.iter().map(|service| format!("its {}", service.display_name())))
        .collect();
    let mut completed_steps: Vec<Value> = Vec::new();
    if names.is_empty() {
        let outcome = session.outcome(
            session.attached.is_some(),
            format!("{own_name} has none of the specified OSDs or daemons"),
        );
        return Ok(outcome.with("is_done", true).with("did", completed_steps));
    }
    // Once the data of an OSD has moved, the checks for space elsewhere no longer apply.
    let mut progress = session.inspect("check whether the data is stored elsewhere", |node| {
        leave::pending_recovery(node, &map, &request)
    })?;
    if let Some(progress) = &progress {
        let problems = leave::problems(&map, &request, progress, check_mode);
        if !problems.is_empty() {
            return Err(refuse(&mut session, &own_name, &problems));
        }
    }
    if check_mode {
        return Ok(session
            .outcome(true, format!("would remove from {own_name}: {}", names.join(", ")))
            .with("is_done", false)
            .with("did", completed_steps));
    }
    let mut perform = |session: &mut Session<'_>, request: &Request| -> Result<(), Failure> {
        let result = session.perform(Change::Leave(request.clone()))?;
        completed_steps.extend(result["did"].as_array().cloned().unwrap_or_default());
        Ok(())
    };
    if progress.is_some() && request.existing_osds(&map).iter().any(|osd| osd.is_in) {
        perform(&mut session, &request)?;
    }
    if progress.is_some() {
        let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
        progress = session.inspect("wait for the data to move", |node| {
            leave::wait_for_recovery(node, &request, deadline)
        })?;
    }
    if let Some(progress) = progress {
        let summary = progress.summary();
        return Ok(session
            .outcome(!completed_steps.is_empty(), format!("{}: {summary}", leaving.join(", ")))
            .with("is_done", false)
            .with("did", completed_steps));
    }
    request.is_drained = true;
    request.disks = session.inspect("inspect the disks", |node| leave::freed_disks(node, &request))?;
    perform(&mut session, &request)?;
    Ok(session
        .outcome(true, format!("removed from {own_name}: {}", names.join(", ")))
        .with("is_done", true)
        .with("did", completed_steps))
}

fn remove_lost_node(
    node: &Node,
    check_mode: bool,
    args: Args,
    lost_node: String,
) -> Result<Outcome, Failure> {
    if !is_node_name(&lost_node) {
        return Err(Failure::new(format!("{lost_node:?} is not a valid node name")));
    }
    let mut session = begin(node, check_mode, &args, crate::lost_node_target)?;
    if let Some(message) = session.unfinished.take() {
        return Ok(session.outcome(true, message).with("is_done", false));
    }
    let is_set_up = session.inspect("check whether Ceph is set up", destroy::is_set_up)?;
    let query =
        |node: &Node| if is_set_up { Leftovers::query(node, &lost_node) } else { Ok(Leftovers::default()) };
    let leftovers = session.inspect("find the Ceph entries of the lost node", query)?;
    if leftovers.is_empty() {
        let outcome =
            session.outcome(session.attached.is_some(), format!("Ceph has no entries for {lost_node}"));
        return Ok(outcome.with("is_done", true).with("did", json!([])));
    }
    let problems =
        session.inspect("verify that the node is lost", |node| lost::problems(node, &lost_node))?;
    if !problems.is_empty() {
        let summary = format!("nothing was changed: {lost_node} cannot be removed from Ceph yet");
        return Err(session.refusal(&summary, &problems).with("refusals", &problems));
    }
    let names = leftovers.names().join(", ");
    if check_mode {
        let outcome =
            session.outcome(true, format!("would remove the Ceph entries for {lost_node}: {names}"));
        return Ok(outcome.with("is_done", false).with("did", json!([])));
    }
    let own_name = session.facts.node.clone();
    let request = lost::Request { cluster_name: args.cluster_name, own: own_name, lost: lost_node.clone() };
    let result = session.perform(Change::RemoveLostNode(request))?;
    let outcome = session.outcome(true, format!("removed the Ceph entries for {lost_node}: {names}"));
    Ok(outcome.with("is_done", true).with("did", &result["did"]))
}

fn destroy_ceph(node: &Node, check_mode: bool, args: Args, fsid: String) -> Result<Outcome, Failure> {
    let mut session = begin(node, check_mode, &args, crate::destroy_target)?;
    if let Some(message) = session.unfinished.take() {
        return Ok(session.outcome(true, message).with("is_done", false));
    }
    let own_name = session.facts.node.clone();
    if !session.inspect("check whether Ceph is set up", destroy::is_set_up)? {
        let outcome =
            session.outcome(session.attached.is_some(), format!("Ceph is not set up on {own_name}"));
        return Ok(outcome.with("is_done", true).with("did", json!([])));
    }
    let mut request = destroy::Request {
        cluster_name: args.cluster_name,
        own: own_name.clone(),
        fsid,
        detach_only: args.unmount,
        ..destroy::Request::default()
    };
    let problems =
        session.inspect("check whether Ceph is still in use", |node| destroy::problems(node, &request))?;
    if !problems.is_empty() {
        return Err(refuse(&mut session, &own_name, &problems));
    }
    if check_mode {
        let message = format!("would remove Ceph and its data from {own_name}");
        return Ok(session.outcome(true, message).with("is_done", false).with("did", json!([])));
    }
    if !args.unmount {
        request.disks = session.inspect("inspect the disks", |node| destroy::osd_disks(node, &own_name))?;
    }
    let result = session.perform(Change::Destroy(request))?;
    if args.unmount {
        let outcome = session.outcome(true, format!("{own_name} no longer uses any storage on Ceph"));
        return Ok(outcome.with("is_done", false).with("did", &result["did"]));
    }
    Ok(session
        .outcome(true, format!("Ceph was removed from {own_name}"))
        .with("is_done", true)
        .with("did", &result["did"]))
}

#[cfg(test)]
mod tests;
