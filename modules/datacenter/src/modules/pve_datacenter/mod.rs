//! `pve_datacenter`: configures the migration network, email notifications and the nightly backup of a cluster, after
//! checking that the settings would work.

pub mod spec;

use ansible_module::{Diff, Failure, Module, ModuleResult};
use formats::check::Selection;
use formats::facts::NodeFacts;
use formats::finding::{fatal_lines, warning_lines};
use host::Node;
use module_support::comma_list;
use module_support::settings::{self, SettingsUpdate};
use module_support::steps::Steps;
use tools::names;

use crate::checks::{CHECKS, Subject};
use crate::{Config, DesiredSettings, Setting, backup, mail};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let desired = desired_settings(&args)?;
    Steps::record(node, |steps| check_and_apply(node, check_mode, &args, &desired, steps))
}

fn desired_settings(args: &Args) -> anyhow::Result<DesiredSettings> {
    let job = |storage: &str| {
        let keep = args.backup_keep.as_deref().map(backup::normalise_retention).transpose()?;
        Ok(backup::Job {
            storage: storage.to_owned(),
            schedule: args.backup_schedule.trim().to_owned(),
            retention: keep,
        })
    };
    let mail = match &args.mail {
        None => Setting::Unchanged,
        Some(mail) if mail["state"] == "absent" => Setting::Absent,
        Some(mail) => {
            let route: mail::Route = serde_json::from_value(mail.clone())?;
            route.validate()?;
            Setting::Present(route)
        }
    };
    Ok(DesiredSettings {
        migration: setting(args.migration_network.as_deref(), str::parse)?,
        mail,
        backup: setting(args.backup_storage.as_deref(), job)?,
    })
}

fn setting<T>(input: Option<&str>, parse: impl Fn(&str) -> anyhow::Result<T>) -> anyhow::Result<Setting<T>> {
    Ok(match input.map(str::trim) {
        None | Some("") => Setting::Unchanged,
        Some("absent") => Setting::Absent,
        Some(text) => Setting::Present(parse(text)?),
    })
}

fn check_and_apply(
    node: &Node,
    check_mode: bool,
    args: &Args,
    desired: &DesiredSettings,
    steps: &mut Steps,
) -> ModuleResult<Output> {
    settings::ensure_member(node, &args.cluster_name)?;
    let (own_name, current) = (names::own_name(node)?, Config::read(node)?);
    let other_members: Vec<NodeFacts> = args
        .nodes
        .iter()
        .filter(|member| member.name != own_name)
        .filter_map(|member| member.facts().cloned())
        .collect();
    let ignore = comma_list::split(&args.ignore);
    let subject =
        Subject { node, own_name: &own_name, other_members: &other_members, current: &current, desired };
    let checks = steps.run(node, "run the checks", || {
        let selection = Selection::ignoring(&ignore);
        let checks: Vec<_> = selection.selected(CHECKS).collect();
        node.parallel_map(&checks, checks.len(), |check| selection.run_one(check, &subject))
    });
    let refusals = fatal_lines(&checks);
    if !refusals.is_empty() {
        let failure = Failure::new(format!("nothing was changed\n{}", refusals.join("\n")));
        return Err(failure.returning(Output { did: None, checks }));
    }
    steps.warnings.extend(warning_lines(&checks));
    steps.warnings.extend(current.warnings(desired));

    let update = SettingsUpdate {
        operation: "datacenter",
        cluster_name: &args.cluster_name,
        audit: args.audit,
        timeout: args.timeout,
        check_mode,
    };
    let mut changes = update.apply(node, steps, || Ok(Config::read(node)?.plan(desired)))?;
    let should_test = args.test_mail && desired.mail.value().is_some() && !check_mode;
    if should_test && steps.attempt(node, "send a test message", || mail::test_once(node))? {
        changes.push(format!("send a test message from {own_name}"));
    }
    let outcome = update
        .outcome(&changes, "the cluster settings are up to date")
        .returning(Output { did: Some(changes), checks });
    let changed = current.diff(desired).into_iter().filter(|(_, (before, after))| before != after);
    Ok(changed.fold(outcome, |outcome, (file, (before, after))| {
        outcome.diff(Diff::text(&format!("settings in {file}"), before, after))
    }))
}

#[cfg(test)]
mod tests;
