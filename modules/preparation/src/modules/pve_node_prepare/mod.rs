//! `pve_node_prepare`: prepares a node for cluster membership. It inspects the node once and then applies all required
//! changes.

pub mod spec;

use std::time::Duration;

use ansible_module::{Diff, Module, ModuleResult, Outcome};
use host::{Deadline, Node};
use module_support::steps::{Steps, WorkResult};
use tools::names;

use crate::prepare::firewall::{self, FirewallPlan};
use crate::prepare::{self, Plan, Request};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Timeout for each external command during the inspection.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    Steps::record(node, |steps| inspect_and_apply(node, check_mode, args, steps))
}

fn inspect_and_apply(node: &Node, check_mode: bool, args: Args, steps: &mut Steps) -> WorkResult<Output> {
    names::ensure_root(node)?;
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let ports = args.ports();
    let sources = args.sources();
    let is_trial = args.trial;
    let is_script_due = args.script_mark.as_ref().is_some_and(|marker| !node.exists(marker));
    let request = Request::from(args);
    let plan =
        steps.attempt(node, "inspect the node", || prepare::inspect(node, &request, COMMAND_TIMEOUT))?;
    steps.warnings.extend(plan.address_obstacle.clone());
    let inspect_firewall = || match &ports {
        Some(ports) => firewall::inspect(node, ports, &sources, COMMAND_TIMEOUT).map(Some),
        None => Ok(None),
    };
    let firewall_plan = steps.attempt(node, "inspect the firewall", inspect_firewall)?;
    if firewall_plan.as_ref().is_some_and(|firewall_plan| firewall_plan.is_postponed) {
        steps
            .warnings
            .push("the datacenter firewall rules cannot be updated until this node has quorum".to_owned());
    }
    let needs_open_ports = firewall_plan.as_ref().is_some_and(FirewallPlan::is_needed);
    let pending_items = describe(&plan, needs_open_ports);
    let mut outcome = Outcome::new(!pending_items.is_empty(), summary(&pending_items, check_mode));
    if !pending_items.is_empty() && !check_mode {
        let warnings =
            steps.attempt(node, "apply the changes", || prepare::apply(node, &request, &plan, deadline))?;
        outcome = warnings.iter().fold(outcome, Outcome::warn);
        if let Some(firewall_plan) = firewall_plan.as_ref().filter(|firewall_plan| firewall_plan.is_needed())
        {
            if is_trial {
                steps.attempt(node, "schedule the firewall rollback", || firewall_plan.begin_trial(node))?;
            }
            steps.attempt(node, "open the ports", || firewall_plan.apply(node, deadline.remaining(node)))?;
        }
    }
    let required_connection =
        if check_mode { None } else { firewall::trial::confirm(node)? }.unwrap_or_default();
    outcome = diffs(&plan, firewall_plan.as_ref()).into_iter().fold(outcome, Outcome::diff);
    Ok(outcome.returning(Output { supplied: pending_items, is_script_due, on_trial: required_connection }))
}

/// Lists the items that have to be installed or configured.
fn describe(plan: &Plan, needs_open_ports: bool) -> Vec<String> {
    let mut lines: Vec<String> = plan.repositories.iter().map(|file| file.path.clone()).collect();
    if !plan.packages.is_empty() {
        lines.push(format!("packages {}", plan.packages.join(", ")));
    }
    lines.extend(plan.files.iter().map(|file| file.path.clone()));
    if let Some(change) = &plan.address {
        lines.push(format!("the address {}, with a restart of pve-cluster", change.to));
    }
    if plan.clock_problem.is_some() {
        lines.push("a time service".to_owned());
    }
    if needs_open_ports {
        lines.push("open ports".to_owned());
    }
    lines
}

fn summary(pending_items: &[String], check_mode: bool) -> String {
    match (pending_items.is_empty(), check_mode) {
        (true, _) => "the node is already prepared".to_owned(),
        (false, true) => format!("would set up: {}", pending_items.join(", ")),
        (false, false) => format!("set up: {}", pending_items.join(", ")),
    }
}

fn diffs(plan: &Plan, firewall_plan: Option<&FirewallPlan>) -> Vec<Diff> {
    let firewall_changes =
        firewall_plan.map(|firewall_plan| firewall_plan.changes.as_slice()).unwrap_or_default();
    let files = plan.repositories.iter().chain(&plan.files).chain(firewall_changes);
    let mut diffs: Vec<Diff> =
        files.map(|file| Diff::text(&file.path, file.before.as_str(), file.after.as_str())).collect();
    if !plan.packages.is_empty() {
        diffs.push(Diff::text("packages", "", plan.packages.join("\n") + "\n"));
    }
    if let Some(change) = &plan.address {
        let after = format!("is restarted, and announces {}\n", change.to);
        diffs.push(Diff::text("pve-cluster", format!("announces {}\n", change.from), after));
    }
    if let Some(state) = &plan.clock_problem {
        diffs.push(Diff::text("clock", format!("{state}\n"), "managed by a time service\n"));
    }
    diffs
}

#[cfg(test)]
mod tests;
