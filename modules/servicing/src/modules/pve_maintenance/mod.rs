//! `pve_maintenance`: takes a node out of service and back.

pub mod spec;

use ansible_module::{Failure, Module, Outcome};
use host::Node;
use operation::Operation;
use serde_json::json;
use shell::operating::Session;
use tools::names;

use crate::maintenance::{self, Action, Plan, Request};
use spec::{Args, State};

/// The module.
pub static MODULE: Module = Module { spec: &spec::SPEC, run: |call| shell::needs::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let own = names::own_name(node).map_err(|error| Failure::new(format!("{error:#}")))?;
    let action = match (args.state, own == args.node) {
        (State::Present, true) => Action::Leave,
        (State::Absent, true) => Action::Return { with_guests: args.bring_home },
        (State::Absent, false) => Action::SendHome { to: args.node.clone() },
        (State::Present, false) => {
            let text = format!("this is {own}: only {} itself can migrate its guests", args.node);
            return Err(Failure::new(text));
        }
    };
    let target = |own: &str| maintenance::target(own, &action);
    let mut session = Session::begin(node, args.timeout, is_check, Request::KIND, target)?;
    session.audit = args.audit;
    session.about(&args.cluster_name, None, vec![args.node.clone()]);
    if let Some(text) = session.unsettled.take() {
        return Ok(session.outcome(true, text));
    }
    let mut request = Request {
        cluster_name: args.cluster_name.clone(),
        own: own.clone(),
        action: action.clone(),
        shut_down: args.shutdown,
        stays_on: args.stays_on,
        local_disks: args.local_disks,
        ignore: args.ignore,
        ..Request::default()
    };
    let facts = session.look("look at the guests", |node| {
        let cluster = observe::shared_conf(node)?;
        let name = cluster.as_ref().and_then(|conf| conf.cluster_name()).unwrap_or_default().to_owned();
        anyhow::ensure!(
            name == args.cluster_name,
            "this node is in cluster {name:?}, not in {:?}",
            args.cluster_name
        );
        if matches!(action, Action::Return { .. }) {
            crate::upgrade::ensure_not_under_way(node)?;
        }
        maintenance::look(node, &args.nodes, &action)
    })?;
    // Before a node that is out of service already: who asks again is about to switch it off.
    let plan = match &action {
        Action::Leave => maintenance::plan(&facts, &request).map_err(|faults| {
            let faults: Vec<String> = faults.iter().map(ToString::to_string).collect();
            let what = format!("nothing was changed: {own} can't go out of service");
            session.refusal(&what, &faults).with("refusals", faults)
        })?,
        _ => Plan::default(),
    };
    request.stays = plan.stays;
    if session.look("look at the node", |node| maintenance::is_done(node, &request, &facts))? {
        let msg = match &action {
            Action::Leave if !request.stays.is_empty() => {
                format!("{own} is out of service: only guests that can't move run there")
            }
            Action::Leave => format!("{own} is out of service: no guest runs there"),
            Action::Return { .. } => format!("{own} is in service"),
            Action::SendHome { to } => format!("{own} has no guest of {to}"),
        };
        return Ok(session.outcome(session.attached.is_some(), msg).with("report", json!([])));
    }
    let (did, would) = match &action {
        Action::Leave => (format!("{own} is out of service"), format!("{own} would be removed from service")),
        Action::Return { .. } => {
            (format!("{own} is in service again"), format!("{own} would come back into service"))
        }
        Action::SendHome { to } => {
            (format!("guests of {to} moved back"), format!("guests of {to} would move back"))
        }
    };
    if is_check {
        return Ok(session.outcome(true, would).with("report", plan.report));
    }
    request.moves = plan.moves;
    request.stops = plan.stops;
    let result = session.perform(request)?;
    let outcome = session.outcome(true, did).with("report", plan.report);
    Ok(outcome.with("moved", &result["moved"]).with("stopped", &result["stopped"]))
}

#[cfg(test)]
mod tests;
