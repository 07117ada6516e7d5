//! `pve_ceph_leave`: takes OSDs and daemons of a node out of Ceph, or all of Ceph with its data.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, Outcome};
use formats::inventory::is_node_name;
use host::{Deadline, Node};
use module_support::session::Session;
use operation::Operation;
use serde_json::{Value, json};

use crate::leave::{self, Request};
use crate::lost::{self, Remains};
use crate::osds::Map;
use crate::{Change, destroy};
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What a step of the operation itself may take, apart from waiting for data.
const WORK: u64 = 1800;

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    match (args.fsid.clone(), args.lost.clone()) {
        (Some(fsid), _) => take_all(node, is_check, args, fsid),
        (None, Some(lost)) => forget(node, is_check, args, lost),
        (None, None) => leave(node, is_check, args),
    }
}

fn begin<'n>(
    node: &'n Node,
    is_check: bool,
    args: &Args,
    target: fn(&str) -> String,
) -> Result<Session<'n>, Failure> {
    let mut session = Session::begin(node, WORK, is_check, Change::KIND, target)?;
    session.audit = args.audit;
    let own = session.facts.node.clone();
    session.describe_attempt(&args.cluster_name, None, vec![own]);
    Ok(session)
}

fn refuse(session: &mut Session<'_>, own: &str, faults: &[String]) -> Failure {
    let what = format!("nothing was changed: Ceph can't be removed from {own}");
    session.refusal(&what, faults).with("refusals", faults)
}

fn leave(node: &Node, is_check: bool, args: Args) -> Result<Outcome, Failure> {
    let mut session = begin(node, is_check, &args, crate::leave_target)?;
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text).with("is_done", false));
    }
    let own = session.facts.node.clone();
    let mut request = Request {
        cluster_name: args.cluster_name,
        own: own.clone(),
        osds: args.osds,
        services: args.services,
        successor: args.successor,
        ..Request::default()
    };
    if !session.inspect("look for Ceph", destroy::is_there)? {
        let outcome = session.outcome(session.attached.is_some(), format!("Ceph is not set up on {own}"));
        return Ok(outcome.with("is_done", true).with("did", json!([])));
    }
    let map = session.inspect("look at the OSDs", Map::look)?;
    let services = session.inspect("look at the daemons", |node| leave::present_services(node, &request))?;
    let leaving: Vec<String> = request.present(&map).iter().map(|osd| format!("osd.{}", osd.id)).collect();
    let names: Vec<String> = leaving
        .iter()
        .cloned()
        .chain(services.iter().map(|service| format!("its {}", service.title())))
        .collect();
    let mut did: Vec<Value> = Vec::new();
    if names.is_empty() {
        let outcome =
            session.outcome(session.attached.is_some(), format!("{own} has none of these any more"));
        return Ok(outcome.with("is_done", true).with("did", did));
    }
    // One whose data has moved needs no place any more.
    let mut moving =
        session.inspect("ask whether the data is elsewhere", |node| leave::left(node, &map, &request))?;
    if let Some(moving) = &moving {
        let faults = leave::faults(&map, &request, moving, is_check);
        if !faults.is_empty() {
            return Err(refuse(&mut session, &own, &faults));
        }
    }
    if is_check {
        return Ok(session
            .outcome(true, format!("would remove from {own}: {}", names.join(", ")))
            .with("is_done", false)
            .with("did", did));
    }
    let mut perform = |session: &mut Session<'_>, request: &Request| -> Result<(), Failure> {
        let result = session.perform(Change::Leave(request.clone()))?;
        did.extend(result["did"].as_array().cloned().unwrap_or_default());
        Ok(())
    };
    if moving.is_some() && request.present(&map).iter().any(|osd| osd.is_in) {
        perform(&mut session, &request)?;
    }
    if moving.is_some() {
        let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
        moving = session.inspect("wait for the data to move", |node| leave::wait(node, &request, deadline))?;
    }
    if let Some(moving) = moving {
        let line = moving.line();
        return Ok(session
            .outcome(!did.is_empty(), format!("{}: {line}", leaving.join(", ")))
            .with("is_done", false)
            .with("did", did));
    }
    request.is_emptied = true;
    request.disks = session.inspect("look at the disks", |node| leave::freed(node, &request))?;
    perform(&mut session, &request)?;
    Ok(session
        .outcome(true, format!("{own} lost {}", names.join(", ")))
        .with("is_done", true)
        .with("did", did))
}

fn forget(node: &Node, is_check: bool, args: Args, lost: String) -> Result<Outcome, Failure> {
    if !is_node_name(&lost) {
        return Err(Failure::new(format!("{lost:?} is not a valid node name")));
    }
    let mut session = begin(node, is_check, &args, crate::forget_target)?;
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text).with("is_done", false));
    }
    let is_there = session.inspect("look for Ceph", destroy::is_there)?;
    let look = |node: &Node| if is_there { Remains::look(node, &lost) } else { Ok(Remains::default()) };
    let remains = session.inspect("check what Ceph knows of it", look)?;
    if remains.is_empty() {
        let outcome = session.outcome(session.attached.is_some(), format!("Ceph does not know {lost}"));
        return Ok(outcome.with("is_done", true).with("did", json!([])));
    }
    let faults = session.inspect("check whether it is gone", |node| lost::faults(node, &lost))?;
    if !faults.is_empty() {
        let what = format!("nothing was changed: {lost} can't be removed from Ceph yet");
        return Err(session.refusal(&what, &faults).with("refusals", &faults));
    }
    let names = remains.names().join(", ");
    if is_check {
        let outcome = session.outcome(true, format!("would remove {names} of {lost} from Ceph"));
        return Ok(outcome.with("is_done", false).with("did", json!([])));
    }
    let own = session.facts.node.clone();
    let request = lost::Request { cluster_name: args.cluster_name, own, lost: lost.clone() };
    let result = session.perform(Change::Forget(request))?;
    let outcome = session.outcome(true, format!("removed {names} of {lost} from Ceph"));
    Ok(outcome.with("is_done", true).with("did", &result["did"]))
}

fn take_all(node: &Node, is_check: bool, args: Args, fsid: String) -> Result<Outcome, Failure> {
    let mut session = begin(node, is_check, &args, crate::end_target)?;
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text).with("is_done", false));
    }
    let own = session.facts.node.clone();
    if !session.inspect("look for Ceph", destroy::is_there)? {
        let outcome = session.outcome(session.attached.is_some(), format!("Ceph is not set up on {own}"));
        return Ok(outcome.with("is_done", true).with("did", json!([])));
    }
    let mut request = destroy::Request {
        cluster_name: args.cluster_name,
        own: own.clone(),
        fsid,
        only_lets_go: args.unmount,
        ..destroy::Request::default()
    };
    let faults = session.inspect("check who uses it", |node| destroy::faults(node, &request))?;
    if !faults.is_empty() {
        return Err(refuse(&mut session, &own, &faults));
    }
    if is_check {
        let text = format!("would remove Ceph from {own}, with its data");
        return Ok(session.outcome(true, text).with("is_done", false).with("did", json!([])));
    }
    if !args.unmount {
        request.disks = session.inspect("look at the disks", |node| destroy::disks_of(node, &own))?;
    }
    let result = session.perform(Change::End(request))?;
    if args.unmount {
        let outcome = session.outcome(true, format!("{own} uses nothing that is on Ceph"));
        return Ok(outcome.with("is_done", false).with("did", &result["did"]));
    }
    Ok(session
        .outcome(true, format!("Ceph was removed from {own}"))
        .with("is_done", true)
        .with("did", &result["did"]))
}

#[cfg(test)]
mod tests;
