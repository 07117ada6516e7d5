//! `pve_maintenance`: takes a node out of service or returns it to service.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use host::deadline::Expired;
use host::{Deadline, Node, Progress};
use module_support::session::Session;
use operation::Operation;
use operation::journal::unix_seconds;
use tools::names;

use crate::maintenance::busy::{self, TASKS_RUNNING};
use crate::maintenance::{self, Action, Facts, Plan, Record, Request};
use spec::{Args, Output, Resume, State};

/// Interval between checks for running tasks, such as backups, which take minutes.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Entry point and specification of the module.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let own_name = names::own_name(node).map_err(|error| Failure::new(format!("{error:#}")))?;
    let migrate_back = args.migrate_back;
    let action = match (args.state, own_name == args.node) {
        (State::Present, true) => Action::Evacuate,
        (State::Absent, true) => Action::Return { with_guests: migrate_back },
        (State::Absent, false) => Action::MigrateBack { to: args.node.clone() },
        (State::Present, false) => {
            let message =
                format!("this node is {own_name}: only {} itself can migrate its guests", args.node);
            return Err(Failure::new(message));
        }
    };
    if let Some(id) = args.resume.as_ref().and_then(|resume| resume.operation.as_ref()) {
        return follow(Session::follow_only(node, args.timeout), &args, &own_name, &action, id);
    }
    let target = |own_name: &str| maintenance::target(own_name, &action);
    let mut session = Session::begin(node, args.timeout, check_mode, Request::KIND, target)?;
    session.audit = args.audit;
    session.describe_attempt(&args.cluster_name, None, vec![args.node.clone()]);
    if let Some(message) = session.unfinished.take() {
        return Ok(session.outcome(true, message));
    }
    let mut request = Request {
        cluster_name: args.cluster_name.clone(),
        own: own_name.clone(),
        action: action.clone(),
        shut_down: args.shutdown.clone(),
        migrates_back: migrate_back,
        stays_on: args.stays_on,
        is_temporary: args.temporary,
        local_disks: args.local_disks,
        ignore: args.ignore.clone(),
        ..Request::default()
    };
    session.inspect("inspect the cluster", |node| {
        let shared_conf = observe::shared_conf(node)?;
        let Some(name) = shared_conf.as_ref().and_then(|conf| conf.cluster_name()) else {
            anyhow::bail!("this node is not in a cluster: run sddc.pve.site first")
        };
        anyhow::ensure!(
            name == args.cluster_name,
            "this node is in cluster {name:?}, not in {:?}",
            args.cluster_name
        );
        if matches!(action, Action::Return { .. }) {
            crate::upgrade::ensure_not_in_progress(node)?;
        }
        // Whatever was allowed for the outbound migration is also allowed for the migration back.
        if let Action::MigrateBack { to } = &action {
            let record = Record::load_for(node, to, args.temporary)?.unwrap_or_default();
            request.local_disks |= record.local_disks;
            request.ignore.extend(record.ignore);
        }
        Ok(())
    })?;
    if let Some(interim) = wait_for_tasks(&mut session, &args, &request, check_mode)? {
        return Ok(interim);
    }
    let facts = session.inspect("inspect the guests", |node| {
        let mut facts = maintenance::gather_facts(node, &args.nodes, &action)?;
        if check_mode {
            maintenance::assume_finished(node, &mut facts, &args.after, migrate_back)?;
        }
        Ok(facts)
    })?;
    // Plan even if the node is already out of service, because a caller that repeats the request is about to power it
    // off.
    let plan = plan(&mut session, &facts, &request)?;
    session.warnings.extend(plan.warnings);
    request.remaining_guests = plan.remaining_guests;
    if session.inspect("inspect the node", |node| maintenance::is_done(node, &request, &facts))? {
        let msg = match &action {
            Action::Evacuate if !request.remaining_guests.is_empty() => {
                format!(
                    "{own_name} is out of service: only guests that cannot be migrated are still running on it"
                )
            }
            Action::Evacuate => format!("{own_name} is out of service: no guests are running on it"),
            Action::Return { .. } if args.temporary => format!("{own_name} is in its previous state"),
            Action::Return { .. } => format!("{own_name} is in service"),
            Action::MigrateBack { to } => format!("{own_name} hosts no guests from {to}"),
        };
        return Ok(session
            .outcome(session.attached.is_some(), msg)
            .returning(Output { report: Some(Vec::new()), ..Output::default() }));
    }
    if check_mode && !plan.obstacles.is_empty() {
        return Err(session.failure(anyhow::anyhow!(maintenance::cannot_return_message(&plan.obstacles))));
    }
    if check_mode {
        let prediction = match &action {
            Action::Evacuate => format!("{own_name} would be taken out of service"),
            Action::Return { .. } => format!("{own_name} would be returned to service"),
            Action::MigrateBack { to } => format!("the guests would be migrated back to {to}"),
        };
        return Ok(session
            .outcome(true, prediction)
            .returning(Output { report: Some(plan.report), ..Output::default() }));
    }
    let id = session.start(Request {
        moves: plan.moves,
        stops: plan.stops,
        fallback_targets: plan.fallback_targets,
        paused: facts.guests.iter().filter(|guest| guest.is_paused).map(|guest| guest.vmid).collect(),
        report: plan.report,
        obstacles: plan.obstacles,
        ..request
    })?;
    follow(session, &args, &own_name, &action, &id)
}

fn plan(
    session: &mut Session<'_, Output>,
    facts: &Facts,
    request: &Request,
) -> Result<Plan, Failure<Output>> {
    let own_name = &facts.own_name;
    match &request.action {
        Action::Evacuate => maintenance::plan(facts, request).map_err(|refusals| {
            refusal(
                session,
                &format!("{own_name} cannot be taken out of service"),
                refusals.iter().map(ToString::to_string).collect(),
            )
        }),
        Action::Return { .. } => Ok(Plan::default()),
        Action::MigrateBack { to } => session.inspect("plan the migration back", |node| {
            Ok(maintenance::plan_return(
                facts,
                request,
                to,
                &maintenance::guests_migrated_from(node, to, request)?,
            ))
        }),
    }
}

fn refusal(session: &mut Session<'_, Output>, summary: &str, refusals: Vec<String>) -> Failure<Output> {
    session
        .refusal(&format!("nothing was changed: {summary}"), &refusals)
        .returning(Output { refusals: Some(refusals), ..Output::default() })
}

/// Waits for backups and other tasks before guests leave this node. Returns an interim result if the tasks are still
/// running when the next progress report is due.
fn wait_for_tasks(
    session: &mut Session<'_, Output>,
    args: &Args,
    request: &Request,
    check_mode: bool,
) -> Result<Option<Outcome<Output>>, Failure<Output>> {
    let (node, own_name) = (session.node, &request.own);
    let list = match request.action {
        Action::Evacuate => busy::activities_before_reboot,
        _ => busy::activities,
    };
    let activities = session.inspect("list the running tasks", |node| match &request.action {
        Action::Return { .. } => Ok(Vec::new()),
        Action::MigrateBack { to } if maintenance::guests_migrated_from(node, to, request)?.is_empty() => {
            Ok(Vec::new())
        }
        _ => list(node, own_name),
    })?;
    if activities.is_empty() {
        return Ok(None);
    }
    let is_ignored = request.is_ignored(TASKS_RUNNING);
    let until = args.resume.as_ref().and_then(|resume| resume.until);
    if until.is_none() {
        let verb = if is_ignored { "is not waiting" } else { "is waiting" };
        session.warnings.push(format!("{own_name} {verb} for {}", activities.join(", ")));
    }
    if check_mode || is_ignored {
        return Ok(None);
    }
    let until = until.unwrap_or(unix_seconds(node) + args.timeout);
    let remaining = Duration::from_secs(until.saturating_sub(unix_seconds(node)));
    let wait_result = Deadline::after(node, remaining.min(interim_interval(args))).wait(
        node,
        "tasks to finish",
        POLL_INTERVAL,
        || {
            let activities = list(node, own_name)?;
            Ok(if activities.is_empty() {
                Progress::Done(())
            } else {
                Progress::Pending(activities.join(", "))
            })
        },
    );
    match wait_result.map_err(anyhow::Error::downcast::<Expired>) {
        Ok(()) => Ok(None),
        Err(Ok(Expired { last_state: pending_tasks, .. })) if interim_interval(args) < remaining => {
            Ok(Some(interim(
                session,
                &format!("{own_name} is waiting for {pending_tasks}"),
                Resume { until: Some(until), operation: None },
            )))
        }
        Err(Ok(Expired { last_state: pending_tasks, .. })) => {
            let message = format!(
                "[{TASKS_RUNNING}] {pending_tasks} did not finish within {} s. Run again later, or increase \
                 pve_maintenance_timeout. To continue anyway, set pve_ignore_checks={TASKS_RUNNING}",
                args.timeout
            );
            Err(refusal(session, &format!("{own_name} is busy"), vec![message]))
        }
        Err(Err(error)) => Err(session.failure(error)),
    }
}

/// Waits for the operation and returns its result, or an interim result if it is still running.
fn follow(
    mut session: Session<'_, Output>,
    args: &Args,
    own_name: &str,
    action: &Action,
    id: &str,
) -> ModuleResult<Output> {
    let result = match session.follow::<Request>(id, interim_interval(args))? {
        Progress::Done(result) => result,
        Progress::Pending(step) => {
            let activities =
                session.inspect("list the running tasks", |node| busy::activities(node, own_name))?;
            let message = [vec![format!("{own_name} is running {step}")], activities].concat().join(": ");
            return Ok(interim(&session, &message, Resume { operation: Some(id.to_owned()), until: None }));
        }
    };
    let msg = match action {
        Action::Evacuate => format!("{own_name} is out of service"),
        Action::Return { .. } if args.temporary => {
            session.inspect("inspect the node", |node| maintenance::describe_return(node, own_name))?
        }
        Action::Return { .. } => format!("{own_name} is back in service"),
        Action::MigrateBack { to } => format!("the guests were migrated back to {to}"),
    };
    Ok(session.outcome(true, msg).returning(Output {
        report: Some(result.report.unwrap_or_default()),
        moved: Some(result.moved),
        stopped: Some(result.stopped),
        ..Output::default()
    }))
}

fn interim(session: &Session<'_, Output>, message: &str, resume: Resume) -> Outcome<Output> {
    session.outcome(false, message).returning(Output { resume: Some(resume), ..Output::default() })
}

fn interim_interval(args: &Args) -> Duration {
    args.interim.map_or(Duration::MAX, Duration::from_secs)
}

#[cfg(test)]
mod tests;
