//! `pve_ceph_leave`: removes OSDs and daemons of a node from Ceph, or destroys Ceph together with its data.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use formats::inventory::is_node_name;
use host::{Deadline, Node};
use module_support::session::Session;
use operation::Operation;

use crate::leave::{self, Request};
use crate::lost::{self, Leftovers};
use crate::osds::Map;
use crate::{Change, destroy};
use spec::{Args, Output};

/// The specification and entry point of the module.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Timeout in seconds for each run of the operation, excluding the wait for data to move.
const OPERATION_TIMEOUT_SECS: u64 = 1800;

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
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
) -> Result<Session<'n, Output>, Failure<Output>> {
    let mut session = Session::begin(node, OPERATION_TIMEOUT_SECS, check_mode, Change::KIND, target)?;
    session.audit = args.audit;
    let own_name = session.facts.node.clone();
    session.describe_attempt(&args.cluster_name, None, vec![own_name]);
    Ok(session)
}

fn status(is_done: bool, did: Vec<String>) -> Output {
    Output { is_done: Some(is_done), did: Some(did), refusals: None }
}

fn unfinished(session: &Session<'_, Output>, message: String) -> Outcome<Output> {
    session.outcome(true, message).returning(Output { is_done: Some(false), ..Output::default() })
}

fn refuse(session: &mut Session<'_, Output>, summary: &str, problems: Vec<String>) -> Failure<Output> {
    let failure = session.refusal(&format!("nothing was changed: {summary}"), &problems);
    failure.returning(Output { refusals: Some(problems), ..Output::default() })
}

fn remove_daemons(node: &Node, check_mode: bool, args: Args) -> ModuleResult<Output> {
    let mut session = begin(node, check_mode, &args, crate::leave_target)?;
    if let Some(message) = session.unfinished.take() {
        return Ok(unfinished(&session, message));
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
        return Ok(outcome.returning(status(true, Vec::new())));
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
    let mut completed_steps = Vec::new();
    if names.is_empty() {
        let outcome = session.outcome(
            session.attached.is_some(),
            format!("{own_name} has none of the specified OSDs or daemons"),
        );
        return Ok(outcome.returning(status(true, completed_steps)));
    }
    // Once the data of an OSD has moved, the checks for space elsewhere no longer apply.
    let mut progress = session.inspect("check whether the data is stored elsewhere", |node| {
        leave::pending_recovery(node, &map, &request)
    })?;
    if let Some(progress) = &progress {
        let problems = leave::problems(&map, &request, progress, check_mode);
        if !problems.is_empty() {
            return Err(refuse(&mut session, &format!("Ceph cannot be removed from {own_name}"), problems));
        }
    }
    if check_mode {
        return Ok(session
            .outcome(true, format!("would remove from {own_name}: {}", names.join(", ")))
            .returning(status(false, completed_steps)));
    }
    let mut perform = |session: &mut Session<'_, Output>, request: &Request| -> Result<(), Failure<Output>> {
        let result = session.perform(Change::Leave(request.clone()))?;
        completed_steps.extend(result.completed);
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
            .returning(status(false, completed_steps)));
    }
    request.is_drained = true;
    request.disks = session.inspect("inspect the disks", |node| leave::freed_disks(node, &request))?;
    perform(&mut session, &request)?;
    Ok(session
        .outcome(true, format!("removed from {own_name}: {}", names.join(", ")))
        .returning(status(true, completed_steps)))
}

fn remove_lost_node(node: &Node, check_mode: bool, args: Args, lost_node: String) -> ModuleResult<Output> {
    if !is_node_name(&lost_node) {
        return Err(Failure::new(format!("{lost_node:?} is not a valid node name")));
    }
    let mut session = begin(node, check_mode, &args, crate::lost_node_target)?;
    if let Some(message) = session.unfinished.take() {
        return Ok(unfinished(&session, message));
    }
    let is_set_up = session.inspect("check whether Ceph is set up", destroy::is_set_up)?;
    let query =
        |node: &Node| if is_set_up { Leftovers::query(node, &lost_node) } else { Ok(Leftovers::default()) };
    let leftovers = session.inspect("find the Ceph entries of the lost node", query)?;
    if leftovers.is_empty() {
        let outcome =
            session.outcome(session.attached.is_some(), format!("Ceph has no entries for {lost_node}"));
        return Ok(outcome.returning(status(true, Vec::new())));
    }
    let problems =
        session.inspect("verify that the node is lost", |node| lost::problems(node, &lost_node))?;
    if !problems.is_empty() {
        return Err(refuse(&mut session, &format!("{lost_node} cannot be removed from Ceph yet"), problems));
    }
    let names = leftovers.names().join(", ");
    if check_mode {
        let outcome =
            session.outcome(true, format!("would remove the Ceph entries for {lost_node}: {names}"));
        return Ok(outcome.returning(status(false, Vec::new())));
    }
    let own_name = session.facts.node.clone();
    let request = lost::Request { cluster_name: args.cluster_name, own: own_name, lost: lost_node.clone() };
    let result = session.perform(Change::RemoveLostNode(request))?;
    let outcome = session.outcome(true, format!("removed the Ceph entries for {lost_node}: {names}"));
    Ok(outcome.returning(status(true, result.completed)))
}

fn destroy_ceph(node: &Node, check_mode: bool, args: Args, fsid: String) -> ModuleResult<Output> {
    let mut session = begin(node, check_mode, &args, crate::destroy_target)?;
    if let Some(message) = session.unfinished.take() {
        return Ok(unfinished(&session, message));
    }
    let own_name = session.facts.node.clone();
    if !session.inspect("check whether Ceph is set up", destroy::is_set_up)? {
        let outcome =
            session.outcome(session.attached.is_some(), format!("Ceph is not set up on {own_name}"));
        return Ok(outcome.returning(status(true, Vec::new())));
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
        return Err(refuse(&mut session, &format!("Ceph cannot be removed from {own_name}"), problems));
    }
    if !args.unmount {
        request.disks = session.inspect("inspect the disks", |node| destroy::osd_disks(node, &own_name))?;
    }
    if check_mode {
        let removed =
            session.inspect("list what would be removed", |node| destroy::describe(node, &request))?;
        let disks = request.disks.iter().map(|disk| format!(", and wipe {disk}"));
        let message = format!("would remove Ceph and its data from {own_name}{}", disks.collect::<String>());
        let outcome = session.outcome(true, message).diff(ansible_module::Diff::text(
            &format!("Ceph on {own_name}"),
            removed,
            "",
        ));
        return Ok(outcome.returning(status(false, Vec::new())));
    }
    let result = session.perform(Change::Destroy(request))?;
    if args.unmount {
        let outcome = session.outcome(true, format!("{own_name} no longer uses any storage on Ceph"));
        return Ok(outcome.returning(status(false, result.completed)));
    }
    Ok(session
        .outcome(true, format!("Ceph was removed from {own_name}"))
        .returning(status(true, result.completed)))
}

#[cfg(test)]
mod tests;
