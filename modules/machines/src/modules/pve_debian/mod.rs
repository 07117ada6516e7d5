//! `pve_debian`: installs Proxmox VE on a Debian host. Each call runs until the next reboot is required.

pub mod spec;

use ansible_module::{Diff, Module, ModuleResult, Outcome};
use formats::check::Selection;
use formats::finding::{fatal_lines, warning_lines};
use formats::interfaces::FILE;
use host::Node;
use module_support::comma_list;
use module_support::session::Session;
use module_support::shared_spec::SIDE_EFFECTS;
use module_support::steps::WorkResult;
use observe::controller::Controller;
use operation::Operation;
use preparation::prepare;
use tools::names;

use crate::debian::checks::{CHECKS, Subject};
use crate::debian::{self, Request, Stage, Usage, boot, preview};
use spec::{Args, HostState, Output};

/// The specification and entry point of `pve_debian`.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    names::ensure_root(node)?;
    let mut outcome = match debian::next_stage(node)? {
        _ if args.confirm && !check_mode => confirm(node)?,
        None | Some(Stage::Done) => Outcome::unchanged("Proxmox VE is installed")
            .returning(Output { reboot: Some(false), ..Output::default() }),
        Some(_) => install(node, check_mode, args)?,
    };
    let stage = debian::next_stage(node)?;
    outcome.output.get_or_insert_default().host = Some(HostState {
        is_installed: matches!(stage, None | Some(Stage::Done)),
        is_from_debian: stage.is_some(),
        is_controller: Controller::detect(node)?.is_this_node,
        is_member: node.exists("/etc/corosync/corosync.conf"),
    });
    Ok(outcome)
}

/// Confirms that a new connection can reach the host. Fails if the host has already rolled back.
fn confirm(node: &Node) -> WorkResult<Output> {
    let is_installing = boot::record_connection(node)?;
    let is_reboot_due = !is_installing && boot::confirm_reboot(node)?;
    let msg = if is_installing {
        "the packages are still being installed"
    } else {
        "a new connection reached the host"
    };
    let output = Output { reboot: Some(is_reboot_due), is_at_work: Some(is_installing), ..Output::default() };
    Ok(Outcome::unchanged(msg).returning(output))
}

fn install(node: &Node, check_mode: bool, args: Args) -> ModuleResult<Output> {
    let request = args.request();
    request.ensure_no_credentials()?;
    // The connection is recorded first, because it may be lost while waiting for a running stage.
    if !check_mode {
        boot::record_connection(node)?;
    }
    let mut session =
        Session::begin(node, args.timeout, check_mode, Request::KIND, |_| debian::TARGET.to_owned())?;
    session.audit = args.audit;
    session.describe_attempt(&args.cluster_name, None, vec![session.facts.node.clone()]);
    let mut is_reboot_due =
        !check_mode && session.inspect("confirm the last reboot", boot::confirm_reboot)?;
    let stage = session.inspect("determine the installation stage", debian::next_stage)?;
    if stage != Some(Stage::Done) {
        let guests = session.facts.guests.len();
        session.inspect("check for guests and cluster membership", |node| {
            debian::ensure_not_in_use(node, guests)
        })?;
    }
    let mut report = Outcome::changed("");
    if stage == Some(Stage::Kernel) && !is_reboot_due {
        report = run_checks(&mut session, &args, check_mode)?;
    }
    let msg = if check_mode {
        let side_effects = preview::side_effects(node, &request, stage.unwrap_or(Stage::Done))?;
        report = report.diff(Diff::text(SIDE_EFFECTS, "", side_effects));
        "Proxmox VE would be installed, with at most two reboots"
    } else {
        if stage == Some(Stage::Cleanup) {
            session.inspect(
                "disable the enterprise repository",
                prepare::disable_enterprise_unless_subscribed,
            )?;
        }
        if !is_reboot_due && stage != Some(Stage::Done) {
            session.perform(request)?;
            is_reboot_due = stage != Some(Stage::Cleanup);
        }
        if is_reboot_due { "reboot the host, then run this again" } else { "Proxmox VE is installed" }
    };
    let output = Output { reboot: Some(is_reboot_due), ..report.output.unwrap_or_default() };
    Ok(Outcome { diff: report.diff, ..session.outcome(true, msg) }.returning(output))
}

/// Runs the checks. Returns their results and the services and data found, or an error that lists all failed checks.
fn run_checks(session: &mut Session<'_, Output>, args: &Args, check_mode: bool) -> ModuleResult<Output> {
    let usage = session.inspect("inspect services and data", Usage::inspect)?;
    let request = args.request();
    let subject =
        Subject::new(session.node, &request, &args.interfaces, args.first_bridge.as_deref(), &usage);
    let ignore = comma_list::split(&args.ignore);
    let selection = Selection::ignoring(&ignore);
    let checks = session.inspect("check the host", |_| {
        selection.ensure_known(CHECKS).map(|()| selection.run(CHECKS, &subject))
    })?;
    session.warnings.extend(warning_lines(&checks));
    let problems = fatal_lines(&checks);
    let output = Output { checks: Some(checks), ..Output::default() };
    if !problems.is_empty() {
        return Err(session.refusal("cannot install Proxmox VE on this host", &problems).returning(output));
    }
    let output = Output { services: Some(usage.services()), data: Some(usage.data.clone()), ..output };
    let mut report = Outcome::changed("").returning(output);
    if !check_mode {
        return Ok(report);
    }
    let mut files = preview::files(session.node, &request)?;
    files.push((FILE.to_owned(), subject.network()?));
    for (path, after) in files {
        let before = session.node.read(&path)?.unwrap_or_default();
        if before != after {
            report = report.diff(Diff::text(&path, before, after));
        }
    }
    Ok(report)
}

#[cfg(test)]
mod tests;
