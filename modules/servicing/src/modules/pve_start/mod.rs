//! `pve_start`: starts the guests that are held back on this node.

pub mod spec;

use std::time::Duration;

use ansible_module::{Module, ModuleResult, Outcome};
use anyhow::{Context, ensure};
use host::{Deadline, Node};
use module_support::comma_list;
use module_support::session::Session;
use module_support::steps::{Steps, WorkResult};
use tools::{names, sdn};

use crate::boot;
use crate::maintenance::running_guests;
use crate::outage::selection::Selection;
use crate::outage::start::{self, Request, START_TIMEOUT};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    names::ensure_root(node)?;
    let parse_id = |value: &String| value.parse().with_context(|| format!("{value:?} is not a guest ID"));
    let skip = comma_list::split(&args.skip).iter().map(parse_id).collect::<anyhow::Result<Vec<u32>>>()?;
    let (own_name, timeout) = (names::own_name(node)?, Duration::from_secs(args.timeout));
    let will_start = !check_mode && start::is_due(node, true)?;
    if will_start {
        boot::await_node(node, Deadline::after(node, timeout))?;
    }
    ensure_cluster(node, &args.cluster_name)?;
    if !args.wait && !check_mode {
        let mut steps = Steps::start(node);
        let result = start_in_background(node, &args, &own_name, &skip, &mut steps);
        let mut outcome = steps.finish(node, result)?.returning(Output::default());
        outcome.shared.get_or_insert_default().attached = Some(false);
        return Ok(outcome);
    }
    let deadline = Deadline::after(node, timeout);
    let missing = if will_start { start::await_cluster(node, deadline)? } else { Vec::new() };
    let _lock = (!check_mode).then(|| start::lock(node)).transpose()?;
    let mut session = Session::begin(node, START_TIMEOUT.as_secs(), check_mode, start::KIND, start::target)?;
    session.audit = args.audit;
    if !check_mode {
        session.warnings.extend(start::take_warnings(node)?);
        let running_guests = if skip.is_empty() { Vec::new() } else { running_guests(node, &own_name)? };
        let already_running = running_guests.iter().filter(|(vmid, _)| skip.contains(vmid));
        session.warnings.extend(
            already_running.map(|(vmid, _)| format!("guest {vmid} was to be skipped but is already running")),
        );
    }
    session.warnings.extend(
        missing
            .iter()
            .map(|reason| format!("{own_name} timed out waiting for the cluster and continued: {reason}")),
    );
    if !start::is_due(node, true)? {
        let outcome =
            session.outcome(session.attached.is_some(), format!("{own_name} has no guests left to start"));
        return Ok(outcome.returning(Output::default()));
    }
    let selection =
        session.inspect("select the guests", |node| Selection::compute(node, &own_name, &skip))?;
    session.warnings.extend(selection.notes.iter().cloned());
    if check_mode {
        let sdn_note =
            if sdn::is_outdated(node)? { "reload its network configuration for SDN and " } else { "" };
        let msg = format!(
            "{own_name} would {sdn_note}start {}",
            format_ids(selection.guests.iter().map(|guest| guest.vmid))
        );
        return Ok(session.outcome(true, msg).returning(Output::default()));
    }
    args.audit
        .ensure_writable(node)
        .and_then(|()| selection.apply(node))
        .map_err(|error| session.failure(error))?;
    let request = Request {
        cluster_name: args.cluster_name,
        own: own_name.clone(),
        storage_timeout: deadline.remaining(node),
        is_last_attempt: false,
    };
    let start::Started { started, waiting } = session.perform(request)?;
    let waiting = waiting.map(|text| format!("; {text}")).unwrap_or_default();
    let msg = if started.is_empty() {
        format!("{own_name} has no guests left to start{waiting}")
    } else {
        format!("{own_name} has started {}{waiting}", format_ids(started.iter().copied()))
    };
    Ok(session.outcome(true, msg).returning(Output { started }))
}

/// Selects the guests and lets the node's boot unit start them in the background.
fn start_in_background(
    node: &Node,
    args: &Args,
    own_name: &str,
    skip: &[u32],
    steps: &mut Steps,
) -> WorkResult<Output> {
    if !start::is_due(node, true)? {
        return Ok(Outcome::unchanged(format!("{own_name} has no guests left to start")));
    }
    // The boot unit holds the lock only while it is starting guests. Until then, the selection can still be changed.
    let is_needed = !skip.is_empty() || !start::is_unit_running(node)?;
    let Some(_lock) = is_needed.then(|| start::try_lock(node)).transpose()?.flatten() else {
        return Ok(Outcome::unchanged(format!("{own_name} is starting its guests")));
    };
    args.audit.ensure_writable(node)?;
    let selection = steps.attempt(node, "select the guests", || Selection::compute(node, own_name, skip))?;
    steps.warnings.extend(selection.notes.iter().cloned());
    selection.apply(node)?;
    start::start_unit(node)?;
    Ok(Outcome::changed(format!(
        "{own_name} is starting {}",
        format_ids(selection.guests.iter().map(|guest| guest.vmid))
    )))
}

fn format_ids(ids: impl Iterator<Item = u32>) -> String {
    let ids: Vec<_> = ids.map(|vmid| vmid.to_string()).collect();
    if ids.is_empty() { "no guests".to_owned() } else { format!("guest(s) {}", ids.join(", ")) }
}

fn ensure_cluster(node: &Node, expected: &str) -> anyhow::Result<()> {
    let conf = observe::shared_conf(node)?.unwrap_or_default();
    let name = conf.cluster_name().unwrap_or(expected);
    ensure!(
        name == expected,
        "this node is in cluster {name:?}, not in {expected:?}, so nothing was started"
    );
    Ok(())
}
