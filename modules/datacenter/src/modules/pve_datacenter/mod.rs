//! `pve_datacenter`: sets what belongs to a whole cluster, once it is sure that it would work: the network for migrations, who gets
//! Proxmox VE's own mail, and the nightly backup.

pub mod spec;

use ansible_module::{Diff, Failure, Module, Outcome};
use formats::check::Selection;
use formats::facts::NodeFacts;
use formats::finding::{fatal_lines, warning_lines};
use host::Node;
use module_support::comma_list;
use module_support::settings::{self, SettingsUpdate};
use module_support::steps::Steps;
use tools::names;

use crate::checks::{CHECKS, Subject};
use crate::{Config, Setting, Wanted, backup, mail};
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let wanted = wanted(&args)?;
    let mut steps = Steps::start(node);
    let ended = look_and_apply(node, is_check, &args, &wanted, &mut steps);
    steps.finish(node, ended)
}

fn wanted(args: &Args) -> anyhow::Result<Wanted> {
    let job = |storage: &str| {
        let keep = args.backup_keep.as_deref().map(backup::retention).transpose()?;
        Ok(backup::Job {
            storage: storage.to_owned(),
            schedule: args.backup_schedule.trim().to_owned(),
            keep,
        })
    };
    let mail = match &args.mail {
        None => Setting::Kept,
        Some(mail) if mail["state"] == "absent" => Setting::Absent,
        Some(mail) => {
            let route: mail::Route = serde_json::from_value(mail.clone())?;
            route.check()?;
            Setting::Is(route)
        }
    };
    Ok(Wanted {
        migration: setting(args.migration_network.as_deref(), str::parse)?,
        mail,
        backup: setting(args.backup_storage.as_deref(), job)?,
    })
}

fn setting<T>(written: Option<&str>, read: impl Fn(&str) -> anyhow::Result<T>) -> anyhow::Result<Setting<T>> {
    Ok(match written.map(str::trim) {
        None | Some("") => Setting::Kept,
        Some("absent") => Setting::Absent,
        Some(text) => Setting::Is(read(text)?),
    })
}

fn look_and_apply(
    node: &Node,
    is_check: bool,
    args: &Args,
    wanted: &Wanted,
    steps: &mut Steps,
) -> Result<Outcome, Failure> {
    settings::ensure_member(node, &args.cluster_name)?;
    let (name, there) = (names::own_name(node)?, Config::read(node)?);
    let others: Vec<NodeFacts> = args
        .nodes
        .iter()
        .filter(|other| other.name != name)
        .filter_map(|other| other.facts().cloned())
        .collect();
    let ignore = comma_list::split(&args.ignore);
    let subject = Subject { node, name: &name, others: &others, there: &there, wanted };
    let checks = steps.run(node, "check whether it would work", || match node.is_sequential() {
        true => Selection::ignoring(&ignore).run(CHECKS, &subject),
        false => Selection::ignoring(&ignore).run_in_parallel(CHECKS, &subject),
    });
    let refusals = fatal_lines(&checks);
    if !refusals.is_empty() {
        return Err(
            Failure::new(format!("nothing was changed\n{}", refusals.join("\n"))).with("checks", checks)
        );
    }
    steps.warnings.extend(warning_lines(&checks));

    let work = SettingsUpdate {
        operation: "datacenter",
        cluster_name: &args.cluster_name,
        audit: args.audit,
        timeout: args.timeout,
        is_check,
    };
    let mut lines = work.apply(node, steps, || Ok(Config::read(node)?.plan(wanted)))?;
    let is_tested = args.test_mail && wanted.mail.value().is_some() && !is_check;
    if is_tested && steps.attempt(node, "send a test message", || mail::test_once(node))? {
        lines.push(format!("send a test message from {name}"));
    }
    let outcome = work.outcome(&lines, "the cluster's settings are as configured").with("checks", checks);
    let changed = there.compared(wanted).into_iter().filter(|(_, (before, after))| before != after);
    Ok(changed.fold(outcome, |outcome, (file, (before, after))| {
        outcome.diff(Diff::text(&format!("settings in {file}"), before, after))
    }))
}

#[cfg(test)]
mod tests;
