//! `pve_maintenance`: takes a node out of service or returns it to service.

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

/// Interval between checks for running tasks, such as backups, which take minutes.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Entry point and specification of the module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let own = names::own_name(node).map_err(|error| Failure::new(format!("{error:#}")))?;
    let migrate_back = args.migrate_back.given_or(args.bring_home);
    let action = match (args.state, own == args.node) {
        (State::Present, true) => Action::Leave,
        (State::Absent, true) => Action::Return { with_guests: migrate_back },
        (State::Absent, false) => Action::SendHome { to: args.node.clone() },
        (State::Present, false) => {
            let text = format!("this node is {own}: only {} itself can migrate its guests", args.node);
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
            crate::upgrade::ensure_not_in_progress(node)?;
        }
        // Whatever was allowed for the outbound migration is also allowed for the migration back.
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
    let facts = session.inspect("look at the guests", |node| maintenance::gather_facts(node, &args.nodes, &action))?;
    // Plan even if the node is already out of service, because a caller that repeats the request is about to power it
    // off.
    let plan = plan(&mut session, &facts, &request)?;
    session.warnings.extend(plan.warnings);
    request.stays = plan.stays;
    if session.inspect("look at the node", |node| maintenance::is_done(node, &request, &facts))? {
        let msg = match &action {
            Action::Leave if !request.stays.is_empty() => {
                format!("{own} is out of service: only guests that cannot be migrated are still running on it")
            }
            Action::Leave => format!("{own} is out of service: no guests are running on it"),
            Action::Return { .. } => format!("{own} is in service"),
            Action::SendHome { to } => format!("{own} hosts no guests from {to}"),
        };
        return Ok(session.outcome(session.attached.is_some(), msg).with("report", json!([])));
    }
    if is_check && !plan.obstacles.is_empty() {
        return Err(session.failure(anyhow::anyhow!(maintenance::stranded_message(&plan.obstacles))));
    }
    if is_check {
        let prediction = match &action {
            Action::Leave => format!("{own} would be taken out of service"),
            Action::Return { .. } => format!("{own} would be returned to service"),
            Action::SendHome { to } => format!("the guests of {to} would be migrated back"),
        };
        return Ok(session.outcome(true, prediction).with("report", plan.report));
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
        Action::Leave => maintenance::plan(facts, request).map_err(|refusals| {
            refusal(
                session,
                &format!("{own} cannot be taken out of service"),
                refusals.iter().map(ToString::to_string).collect(),
            )
        }),
        Action::Return { .. } => Ok(Plan::default()),
        Action::SendHome { to } => session.inspect("plan the way back", |node| {
            Ok(maintenance::plan_return(facts, request, to, &maintenance::guests_of(node, to, own)?))
        }),
    }
}

fn refusal(session: &mut Session<'_>, what: &str, refusals: Vec<String>) -> Failure {
    session.refusal(&format!("nothing was changed: {what}"), &refusals).with("refusals", refusals)
}

/// Waits for backups and other tasks before guests leave this node. Returns an interim result if one is due before they
/// finish.
fn wait_for_tasks(
    session: &mut Session<'_>,
    args: &Args,
    request: &Request,
    is_check: bool,
) -> Result<Option<Outcome>, Failure> {
    let (node, own) = (session.node, &request.own);
    let activities = session.inspect("look at the tasks", |node| match &request.action {
        Action::Return { .. } => Ok(Vec::new()),
        Action::SendHome { to } if maintenance::guests_of(node, to, own)?.is_empty() => Ok(Vec::new()),
        _ => busy::activities(node, own),
    })?;
    if activities.is_empty() {
        return Ok(None);
    }
    let is_ignored = request.is_ignored(TASKS_RUNNING);
    let until = args.resume.as_ref().and_then(|resume| resume.until);
    if until.is_none() {
        let verb = if is_ignored { "is not waiting" } else { "is waiting" };
        session.warnings.push(format!("{own} {verb} for {}", activities.join(", ")));
    }
    if is_check || is_ignored {
        return Ok(None);
    }
    let until = until.unwrap_or(unix_seconds(node) + args.timeout);
    let left = Duration::from_secs(until.saturating_sub(unix_seconds(node)));
    let waited = Deadline::after(node, left.min(interim_interval(args))).wait(node, "tasks to finish", POLL_INTERVAL, || {
        let activities = busy::activities(node, own)?;
        Ok(if activities.is_empty() { Progress::Done(()) } else { Progress::Pending(activities.join(", ")) })
    });
    match waited.map_err(anyhow::Error::downcast::<Expired>) {
        Ok(()) => Ok(None),
        Err(Ok(Expired { last, .. })) if interim_interval(args) < left => Ok(Some(interim(
            session,
            &format!("{own} is waiting for {last}"),
            Resume { until: Some(until), operation: None },
        ))),
        Err(Ok(Expired { last, .. })) => {
            let message = format!(
                "[{TASKS_RUNNING}] {last} did not finish within {} s. Run again later, or increase \
                 pve_maintenance_timeout. To continue anyway, set pve_maintenance_ignore={TASKS_RUNNING}",
                args.timeout
            );
            Err(refusal(session, &format!("{own} is busy"), vec![message]))
        }
        Err(Err(error)) => Err(session.failure(error)),
    }
}

/// Waits for the operation and returns its result, or an interim result if it is still running.
fn follow(
    mut session: Session<'_>,
    args: &Args,
    own: &str,
    action: &Action,
    id: &str,
) -> Result<Outcome, Failure> {
    let result = match session.follow(id, interim_interval(args))? {
        Progress::Done(result) => result,
        Progress::Pending(step) => {
            let activities = session.inspect("look at the tasks", |node| busy::activities(node, own))?;
            let text = [vec![format!("{own} is at {step}")], activities].concat().join(": ");
            return Ok(interim(&session, &text, Resume { operation: Some(id.to_owned()), until: None }));
        }
    };
    let msg = match action {
        Action::Leave => format!("{own} is out of service"),
        Action::Return { .. } => format!("{own} is back in service"),
        Action::SendHome { to } => format!("the guests of {to} were migrated back"),
    };
    let outcome = session.outcome(true, msg).with("report", result.get("report").unwrap_or(&json!([])));
    Ok(outcome.with("moved", &result["moved"]).with("stopped", &result["stopped"]))
}

fn interim(session: &Session<'_>, text: &str, resume: Resume) -> Outcome {
    session.outcome(false, text).with("resume", resume)
}

fn interim_interval(args: &Args) -> Duration {
    args.interim.map_or(Duration::MAX, Duration::from_secs)
}

#[cfg(test)]
mod tests;
