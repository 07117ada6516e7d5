//! `pve_maintenance`: takes a node out of service and back.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, Outcome};
use host::deadline::Expired;
use host::{Deadline, Node, Progress};
use module_support::session::Session;
use operation::Operation;
use operation::journal::unix_seconds;
use serde_json::json;
use tools::names;

use crate::maintenance::busy::{self, TASKS_RUNNING};
use crate::maintenance::{self, Action, Facts, Plan, Record, Request};
use spec::{Args, Resume, State};

/// A backup takes minutes.
const LOOK: Duration = Duration::from_secs(2);

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let own = names::own_name(node).map_err(|error| Failure::new(format!("{error:#}")))?;
    let migrate_back = args.migrate_back.given_or(args.bring_home);
    let action = match (args.state, own == args.node) {
        (State::Present, true) => Action::Leave,
        (State::Absent, true) => Action::Return { with_guests: migrate_back },
        (State::Absent, false) => Action::SendHome { to: args.node.clone() },
        (State::Present, false) => {
            let text = format!("this is {own}: only {} itself can migrate its guests", args.node);
            return Err(Failure::new(text));
        }
    };
    if let Some(id) = args.resume.as_ref().and_then(|resume| resume.operation.as_ref()) {
        return follow(Session::for_following(node, args.timeout), &args, &own, &action, id);
    }
    let target = |own: &str| maintenance::target(own, &action);
    let mut session = Session::begin(node, args.timeout, is_check, Request::KIND, target)?;
    session.audit = args.audit;
    session.describe_attempt(&args.cluster_name, None, vec![args.node.clone()]);
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text));
    }
    let mut request = Request {
        cluster_name: args.cluster_name.clone(),
        own: own.clone(),
        action: action.clone(),
        shut_down: args.shutdown.clone(),
        brings_home: migrate_back,
        stays_on: args.stays_on,
        local_disks: args.local_disks,
        ignore: args.ignore.clone(),
        ..Request::default()
    };
    session.inspect("look at the cluster", |node| {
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
        // What was allowed on the way out holds on the way back.
        if let Action::SendHome { to } = &action {
            let record = Record::load(node, to)?.unwrap_or_default();
            request.local_disks |= record.local_disks;
            request.ignore.extend(record.ignore);
        }
        Ok(())
    })?;
    if let Some(interim) = wait_for_tasks(&mut session, &args, &request, is_check)? {
        return Ok(interim);
    }
    let facts = session.inspect("look at the guests", |node| maintenance::look(node, &args.nodes, &action))?;
    // Before a node that is out of service already: who asks again is about to switch it off.
    let plan = plan(&mut session, &facts, &request)?;
    session.warnings.extend(plan.warnings);
    request.stays = plan.stays;
    if session.inspect("look at the node", |node| maintenance::is_done(node, &request, &facts))? {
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
    if is_check && !plan.obstacles.is_empty() {
        return Err(session.failure(anyhow::anyhow!(maintenance::stranded(&plan.obstacles))));
    }
    if is_check {
        let would = match &action {
            Action::Leave => format!("{own} would be removed from service"),
            Action::Return { .. } => format!("{own} would come back into service"),
            Action::SendHome { to } => format!("guests of {to} would move back"),
        };
        return Ok(session.outcome(true, would).with("report", plan.report));
    }
    let id = session.start(Request {
        moves: plan.moves,
        stops: plan.stops,
        alternatives: plan.alternatives,
        paused: facts.guests.iter().filter(|guest| guest.is_paused).map(|guest| guest.vmid).collect(),
        report: plan.report,
        obstacles: plan.obstacles,
        ..request
    })?;
    follow(session, &args, &own, &action, &id)
}

fn plan(session: &mut Session<'_>, facts: &Facts, request: &Request) -> Result<Plan, Failure> {
    let own = &facts.own;
    match &request.action {
        Action::Leave => maintenance::plan(facts, request).map_err(|faults| {
            refusal(
                session,
                &format!("{own} can't go out of service"),
                faults.iter().map(ToString::to_string).collect(),
            )
        }),
        Action::Return { .. } => Ok(Plan::default()),
        Action::SendHome { to } => session.inspect("plan the way back", |node| {
            Ok(maintenance::plan_return(facts, request, to, &maintenance::guests_of(node, to, own)?))
        }),
    }
}

fn refusal(session: &mut Session<'_>, what: &str, faults: Vec<String>) -> Failure {
    session.refusal(&format!("nothing was changed: {what}"), &faults).with("refusals", faults)
}

/// Waits for backups and the like before guests leave this node. Returns an interim result where it is time for one.
fn wait_for_tasks(
    session: &mut Session<'_>,
    args: &Args,
    request: &Request,
    is_check: bool,
) -> Result<Option<Outcome>, Failure> {
    let (node, own) = (session.node, &request.own);
    let work = session.inspect("look at the tasks", |node| match &request.action {
        Action::Return { .. } => Ok(Vec::new()),
        Action::SendHome { to } if maintenance::guests_of(node, to, own)?.is_empty() => Ok(Vec::new()),
        _ => busy::work(node, own),
    })?;
    if work.is_empty() {
        return Ok(None);
    }
    let is_ignored = request.is_ignored(TASKS_RUNNING);
    let until = args.resume.as_ref().and_then(|resume| resume.until);
    if until.is_none() {
        let verb = if is_ignored { "does not wait" } else { "waits" };
        session.warnings.push(format!("{own} {verb} for {}", work.join(", ")));
    }
    if is_check || is_ignored {
        return Ok(None);
    }
    let until = until.unwrap_or(unix_seconds(node) + args.timeout);
    let left = Duration::from_secs(until.saturating_sub(unix_seconds(node)));
    let waited = Deadline::after(node, left.min(interval(args))).wait(node, "tasks to end", LOOK, || {
        let work = busy::work(node, own)?;
        Ok(if work.is_empty() { Progress::Done(()) } else { Progress::Pending(work.join(", ")) })
    });
    match waited.map_err(anyhow::Error::downcast::<Expired>) {
        Ok(()) => Ok(None),
        Err(Ok(Expired { last, .. })) if interval(args) < left => Ok(Some(interim(
            session,
            &format!("{own} waits for {last}"),
            Resume { until: Some(until), operation: None },
        ))),
        Err(Ok(Expired { last, .. })) => {
            let fault = format!(
                "[{TASKS_RUNNING}] {last} did not end within {} s. Run this again later, or raise pve_maintenance_timeout. To go on \
                 anyway: pve_maintenance_ignore={TASKS_RUNNING}",
                args.timeout
            );
            Err(refusal(session, &format!("{own} is busy"), vec![fault]))
        }
        Err(Err(error)) => Err(session.failure(error)),
    }
}

/// The result of the operation, or an interim one.
fn follow(
    mut session: Session<'_>,
    args: &Args,
    own: &str,
    action: &Action,
    id: &str,
) -> Result<Outcome, Failure> {
    let result = match session.follow(id, interval(args))? {
        Progress::Done(result) => result,
        Progress::Pending(step) => {
            let work = session.inspect("look at the tasks", |node| busy::work(node, own))?;
            let text = [vec![format!("{own} is at {step}")], work].concat().join(": ");
            return Ok(interim(&session, &text, Resume { operation: Some(id.to_owned()), until: None }));
        }
    };
    let did = match action {
        Action::Leave => format!("{own} is out of service"),
        Action::Return { .. } => format!("{own} is in service again"),
        Action::SendHome { to } => format!("guests of {to} moved back"),
    };
    let outcome = session.outcome(true, did).with("report", result.get("report").unwrap_or(&json!([])));
    Ok(outcome.with("moved", &result["moved"]).with("stopped", &result["stopped"]))
}

fn interim(session: &Session<'_>, text: &str, resume: Resume) -> Outcome {
    session.outcome(false, text).with("resume", resume)
}

fn interval(args: &Args) -> Duration {
    args.interim.map_or(Duration::MAX, Duration::from_secs)
}

#[cfg(test)]
mod tests;
