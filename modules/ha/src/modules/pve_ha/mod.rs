//! `pve_ha`: manages the HA resources and rules of a cluster, after checking that HA would work.

pub mod spec;

use std::collections::BTreeSet;
use std::time::Duration;

use ansible_module::{Diff, Failure, Module, ModuleResult, Outcome};
use anyhow::{bail, ensure};
use formats::check::Selection;
use formats::finding::{Finding, fatal_lines, warning_lines};
use formats::ha_config::{DesiredResource, render};
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::steps::Steps;
use observe::gather::gather;
use tools::names;

use crate::checks::{CHECKS, CLUSTER_CHECKS, Subject};
use crate::{Config, DesiredConfig, Plan, eligibility};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Timeout for each command that runs while the node is inspected.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let resources: anyhow::Result<Vec<DesiredResource>> =
        args.resources.iter().map(DesiredResource::parse).collect();
    let desired = DesiredConfig {
        resources: resources?,
        rules: args.rules.clone(),
        shutdown_policy: args.shutdown_policy.clone(),
    };
    desired.validate()?;
    Steps::record(node, |steps| check_and_apply(node, check_mode, &args, &desired, steps))
}

fn check_and_apply(
    node: &Node,
    check_mode: bool,
    args: &Args,
    desired: &DesiredConfig,
    steps: &mut Steps,
) -> ModuleResult<Output> {
    names::ensure_root(node)?;
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let current = steps.attempt(node, "read the HA configuration", || Config::read(node))?;
    let plan = crate::plan(&current, desired);
    let releases: BTreeSet<u32> =
        args.nodes.iter().filter_map(|node| Some(node.facts()?.version.as_ref()?.major)).collect();
    // The HA master may be a node with the older release, which does not support rules and would ignore them.
    if releases.len() > 1 && plan.after.rules != current.rules {
        let message = "nothing was changed: HA rules cannot be changed until all nodes run the same release. Finish \
             sddc.pve.upgrade first";
        return Err(Failure::new(message));
    }
    if desired.rules.iter().any(|rule| rule.avoids_nodes() && !rule.is_absent())
        && plan.after.rules != current.rules
    {
        ensure_negative_node_affinity_supported(node, args)?;
    }
    let checks = steps.attempt(node, "run the checks", || run_checks(node, args, &plan))?;
    let changes: Vec<String> = plan.steps.iter().map(|step| step.description.clone()).collect();
    let refusals = fatal_lines(&checks);
    // Failed checks do not block changes that only remove resources and rules or scale HA back.
    if plan.extends_ha() && !refusals.is_empty() {
        let message = format!("nothing was changed: HA would not work\n{}", refusals.join("\n"));
        return Err(Failure::new(message).returning(Output { did: None, extends: None, checks, refusals }));
    }
    steps.warnings.extend(warning_lines(&checks));
    steps.warnings.extend(refusals.iter().cloned());
    let disabled = plan.after.rules.iter().filter(|rule| !rule.is_enabled());
    for rule in disabled.filter(|rule| desired.rules.iter().any(|named| named.name == rule.id)) {
        steps.warnings.push(format!(
            "rule {} is disabled and stays so: to enable it, run \"ha-manager rules set {} {} --delete disable\"",
            rule.id, rule.kind, rule.id
        ));
    }
    if !plan.steps.is_empty() && !check_mode {
        args.audit.ensure_writable(node)?;
        let result = steps.attempt(node, "apply the changes", || crate::apply(node, desired, deadline));
        let entry = Entry {
            cluster: args.cluster_name.clone(),
            operation: "high_availability".to_owned(),
            subjects: changes.clone(),
            duration: steps.elapsed(node),
            ..Entry::default()
        };
        args.audit.record_result(node, entry, result, &mut steps.warnings)?;
    }
    let msg = match (changes.is_empty(), check_mode) {
        (true, _) => "the HA configuration is up to date".to_owned(),
        (_, true) => format!("a real run would {}", changes.join("; ")),
        (_, false) => format!("done: {}", changes.join("; ")),
    };
    let outcome = Outcome::new(!changes.is_empty(), msg);
    let outcome = diffs(&current, &plan.after).into_iter().fold(outcome, Outcome::diff);
    Ok(outcome.returning(Output { did: Some(changes), extends: Some(plan.extends_ha()), checks, refusals }))
}

/// Fails unless all nodes support negative node affinity. An older manager would treat the nodes to avoid as the
/// preferred nodes.
fn ensure_negative_node_affinity_supported(node: &Node, args: &Args) -> anyhow::Result<()> {
    let own_facts = gather(node, COMMAND_TIMEOUT);
    for facts in args.nodes.iter().filter_map(|node| node.facts()).chain([&own_facts]) {
        let Some(version) = facts.version.as_ref().map(|version| &version.manager) else { continue };
        let numbers: Vec<u32> =
            version.split(['.', '-', '~']).map_while(|component| component.parse().ok()).collect();
        ensure!(
            numbers[..] >= [9, 2, 6][..],
            "nothing was changed: a rule with nodes to avoid requires pve-manager 9.2.6, but {} has {version}. \
             Update that node, or list the nodes that the resources may use instead",
            facts.node
        );
    }
    Ok(())
}

/// Runs all HA checks against the planned configuration.
fn run_checks(node: &Node, args: &Args, plan: &Plan) -> anyhow::Result<Vec<Finding>> {
    let facts = gather(node, COMMAND_TIMEOUT);
    let Some(cluster) = facts.cluster.as_ref().filter(|cluster| cluster.name == args.cluster_name) else {
        let actual_name = facts.cluster.as_ref().map(|cluster| cluster.name.as_str()).unwrap_or_default();
        bail!("this node is in cluster {actual_name:?}, not in {:?}", args.cluster_name);
    };
    let subject = Subject {
        node,
        facts: &facts,
        cluster,
        config: &plan.after,
        capacities: eligibility::capacities(&args.nodes),
        timeout: COMMAND_TIMEOUT,
    };
    let selection = Selection::ignoring(&args.ignore);
    let mut findings = Vec::new();
    if !args.nodes.is_empty() {
        let members = cluster.nodes.iter().map(|node| node.name.as_str());
        let is_checked =
            |name: &str| args.nodes.iter().any(|node| node.name == name && node.facts().is_some());
        let unchecked: Vec<&str> = members.filter(|name| !is_checked(name)).collect();
        findings.extend(selection.run(CLUSTER_CHECKS, unchecked.as_slice()));
    }
    findings.extend(selection.run(CHECKS, &subject));
    Ok(findings)
}

fn diffs(before: &Config, after: &Config) -> Vec<Diff> {
    let policy = |config: &Config| {
        let text = config.shutdown_policy.as_ref().map(|policy| format!("ha: shutdown_policy={policy}\n"));
        text.unwrap_or_default()
    };
    let files = [
        (crate::RESOURCES_FILE, render(&before.resources), render(&after.resources)),
        (crate::RULES_FILE, render(&before.rules), render(&after.rules)),
        (formats::pmxcfs::DATACENTER, policy(before), policy(after)),
    ];
    let changed = files.into_iter().filter(|(_, before, after)| before != after);
    changed.map(|(path, before, after)| Diff::text(path, before, after)).collect()
}

#[cfg(test)]
mod tests;
