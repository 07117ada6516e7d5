//! `pve_debian`: installs Proxmox VE on a machine that runs Debian, up to the next reboot.

pub mod spec;

use ansible_module::{Diff, Failure, Module, Outcome};
use formats::check::Selection;
use formats::finding::{fatal_lines, warning_lines};
use formats::interfaces::FILE;
use host::Node;
use module_support::comma_list;
use module_support::session::Session;
use operation::Operation;
use preparation::prepare;
use tools::names;

use crate::debian::checks::{CHECKS, Subject};
use crate::debian::{self, Request, Stage, Usage, boot};
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| run(&Node::real(), call.args()?, call.check_mode) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    names::ensure_root(node)?;
    let outcome = match debian::next_stage(node)? {
        _ if args.confirm && !is_check => confirm(node)?,
        None | Some(Stage::Done) => Outcome::unchanged("Proxmox VE is installed").with("reboot", false),
        Some(_) => install(node, is_check, args)?,
    };
    let stage = debian::next_stage(node)?;
    Ok(outcome
        .with("is_installed", matches!(stage, None | Some(Stage::Done)))
        .with("is_from_debian", stage.is_some())
        .with("is_member", node.exists("/etc/corosync/corosync.conf")))
}

/// Tells the machine that a connection gets in; fails if it has gone back already.
fn confirm(node: &Node) -> anyhow::Result<Outcome> {
    let is_at_work = boot::got_in(node)?;
    let is_reboot_due = !is_at_work && boot::settle(node)?;
    let msg = if is_at_work { "the packages are still being installed" } else { "a connection got in" };
    Ok(Outcome::unchanged(msg).with("reboot", is_reboot_due).with("is_at_work", is_at_work))
}

fn install(node: &Node, is_check: bool, args: Args) -> Result<Outcome, Failure> {
    let request = args.request();
    request.ensure_no_login()?;
    // Now, since the connection may be gone once a running stage was waited for.
    if !is_check {
        boot::got_in(node)?;
    }
    let mut session =
        Session::begin(node, args.timeout, is_check, Request::KIND, |_| debian::TARGET.to_owned())?;
    session.audit = args.audit;
    session.describe_attempt(&args.cluster_name, None, vec![session.facts.node.clone()]);
    let mut is_reboot_due = !is_check && session.inspect("look at the last reboot", boot::settle)?;
    let stage = session.inspect("look how far it is", debian::next_stage)?;
    if stage != Some(Stage::Done) {
        let guests = session.facts.guests.len();
        session.inspect("look for guests and a cluster", |node| debian::ensure_idle(node, guests))?;
    }
    let mut found = Outcome::changed("");
    if stage == Some(Stage::Kernel) && !is_reboot_due {
        found = look(&mut session, &args, is_check)?;
    }
    let msg = if is_check {
        "it would get Proxmox VE, and reboot twice at most"
    } else {
        if stage == Some(Stage::Cleanup) {
            session.inspect("switch off the enterprise source", prepare::disable_enterprise_unless_subscribed)?;
        }
        if !is_reboot_due && stage != Some(Stage::Done) {
            session.perform(request)?;
            is_reboot_due = stage != Some(Stage::Cleanup);
        }
        if is_reboot_due { "reboot the machine, and run this again" } else { "Proxmox VE is installed" }
    };
    let outcome = session.outcome(true, msg).with_fields(found.data).with("reboot", is_reboot_due);
    Ok(found.diff.into_iter().fold(outcome, Outcome::diff))
}

/// Refuses with every reason; else returns what there is to show.
fn look(session: &mut Session<'_>, args: &Args, is_check: bool) -> Result<Outcome, Failure> {
    let usage = session.inspect("look at services and data", Usage::look)?;
    let request = args.request();
    let subject =
        Subject::new(session.node, &request, &args.interfaces, args.first_bridge.as_deref(), &usage);
    let ignore = comma_list::split(&args.ignore);
    let selection = Selection::ignoring(&ignore);
    let checks = session.inspect("check the machine", |_| {
        selection.ensure_known(CHECKS).map(|()| selection.run(CHECKS, &subject))
    })?;
    session.warnings.extend(warning_lines(&checks));
    let faults = fatal_lines(&checks);
    if !faults.is_empty() {
        return Err(session
            .refusal("Proxmox VE is not installed on this machine", &faults)
            .with("checks", checks));
    }
    let found = Outcome::changed("")
        .with("checks", checks)
        .with("services", usage.services())
        .with("data", &usage.data);
    if !is_check {
        return Ok(found);
    }
    let before = session.node.read(FILE)?.unwrap_or_default();
    Ok(found.diff(Diff::text(FILE, before, subject.network()?)))
}

#[cfg(test)]
mod tests;
