//! `pve_ha`: has guests of a cluster under high availability, with rules where they run, once it is sure that it would work.

pub mod spec;

use std::collections::BTreeSet;
use std::time::Duration;

use ansible_module::{Diff, Failure, Module, Outcome};
use anyhow::{bail, ensure};
use formats::check::Selection;
use formats::finding::{Finding, fatal_lines, warning_lines};
use formats::ha_config::{DesiredResource, render};
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::steps::Steps;
use observe::gather::gather;
use tools::names;

use crate::checks::{CHECKS, OF_ALL_NODES, Subject};
use crate::{Config, Plan, Wanted, places};
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// How long each small program may take while the node is looked at.
const TOOL_LIMIT: Duration = Duration::from_secs(10);

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let resources: anyhow::Result<Vec<DesiredResource>> =
        args.resources.iter().map(DesiredResource::parse).collect();
    let wanted = Wanted {
        resources: resources?,
        rules: args.rules.clone(),
        shutdown_policy: args.shutdown_policy.clone(),
    };
    wanted.check()?;
    let mut steps = Steps::start(node);
    let ended = look_and_apply(node, is_check, &args, &wanted, &mut steps);
    steps.finish(node, ended)
}

fn look_and_apply(
    node: &Node,
    is_check: bool,
    args: &Args,
    wanted: &Wanted,
    steps: &mut Steps,
) -> Result<Outcome, Failure> {
    names::ensure_root(node)?;
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let there = steps.attempt(node, "read what is configured", || Config::read(node))?;
    let plan = crate::plan(&there, wanted);
    let releases: BTreeSet<u32> =
        args.nodes.iter().filter_map(|node| Some(node.facts()?.version.as_ref()?.major)).collect();
    // The master may be a node of the older release, which knows no rules and would ignore them.
    if releases.len() > 1 && plan.after.rules != there.rules {
        let text = "nothing was changed: rules wait until all nodes have the same release. Finish sddc.pve.upgrade first";
        return Err(Failure::new(text));
    }
    if wanted.rules.iter().any(|rule| rule.avoids_nodes() && !rule.is_absent())
        && plan.after.rules != there.rules
    {
        ensure_avoiding_is_known(node, args)?;
    }
    let checks = steps.attempt(node, "check whether it would work", || look(node, args, &plan))?;
    let lines: Vec<&str> = plan.steps.iter().map(|step| step.line.as_str()).collect();
    let refusals = fatal_lines(&checks);
    // Whoever takes something back need not wait until all is well.
    if plan.is_daring() && !refusals.is_empty() {
        let text = format!("nothing was changed: high availability would not work\n{}", refusals.join("\n"));
        return Err(Failure::new(text).with("checks", &checks).with("refusals", refusals));
    }
    steps.warnings.extend(warning_lines(&checks));
    steps.warnings.extend(refusals.iter().cloned());
    if !plan.steps.is_empty() && !is_check {
        args.audit.ensure_writable(node)?;
        let done = steps.attempt(node, "change what differs", || crate::apply(node, wanted, deadline));
        let entry = Entry {
            cluster: args.cluster_name.clone(),
            operation: "high_availability".to_owned(),
            subjects: lines.iter().map(|line| (*line).to_owned()).collect(),
            duration: steps.elapsed(node),
            ..Entry::default()
        };
        args.audit.record_result(node, entry, done, &mut steps.warnings)?;
    }
    let msg = match (lines.is_empty(), is_check) {
        (true, _) => "high availability is as configured".to_owned(),
        (_, true) => format!("it would {}", lines.join("; ")),
        (_, false) => format!("done: {}", lines.join("; ")),
    };
    let outcome = Outcome::new(!lines.is_empty(), msg);
    let outcome = diffs(&there, &plan.after).into_iter().fold(outcome, Outcome::diff);
    Ok(outcome.with("did", &lines).with("checks", checks).with("refusals", refusals))
}

/// An older manager would take the nodes to avoid for those to prefer.
fn ensure_avoiding_is_known(node: &Node, args: &Args) -> anyhow::Result<()> {
    let own = gather(node, TOOL_LIMIT);
    for facts in args.nodes.iter().filter_map(|node| node.facts()).chain([&own]) {
        let Some(version) = facts.version.as_ref().map(|version| &version.manager) else { continue };
        let numbers: Vec<u32> = version.split(['.', '-', '~']).map_while(|word| word.parse().ok()).collect();
        ensure!(
            numbers[..] >= [9, 2, 6][..],
            "nothing was changed: a rule with nodes to avoid needs pve-manager 9.2.6, and {} has {version}. Update it, or name \
             the nodes that the resources may use",
            facts.node
        );
    }
    Ok(())
}

/// Makes all checks of high availability as it is to be.
fn look(node: &Node, args: &Args, plan: &Plan) -> anyhow::Result<Vec<Finding>> {
    let facts = gather(node, TOOL_LIMIT);
    let Some(cluster) = facts.cluster.as_ref().filter(|cluster| cluster.name == args.cluster_name) else {
        let own = facts.cluster.as_ref().map(|cluster| cluster.name.as_str()).unwrap_or_default();
        bail!("this node is in cluster {own:?}, not in {:?}", args.cluster_name);
    };
    let subject = Subject {
        node,
        facts: &facts,
        cluster,
        config: &plan.after,
        rooms: places::rooms(&args.nodes),
        timeout: TOOL_LIMIT,
    };
    let selection = Selection::ignoring(&args.ignore);
    let mut found = Vec::new();
    if !args.nodes.is_empty() {
        let listed = cluster.nodes.iter().map(|node| node.name.as_str());
        let is_checked =
            |name: &str| args.nodes.iter().any(|node| node.name == name && node.facts().is_some());
        let unchecked: Vec<&str> = listed.filter(|name| !is_checked(name)).collect();
        found.extend(selection.run(OF_ALL_NODES, unchecked.as_slice()));
    }
    found.extend(selection.run(CHECKS, &subject));
    Ok(found)
}

fn diffs(before: &Config, after: &Config) -> Vec<Diff> {
    let policy = |config: &Config| {
        let text = config.shutdown_policy.as_ref().map(|policy| format!("ha: shutdown_policy={policy}\n"));
        text.unwrap_or_default()
    };
    let texts = [
        (crate::RESOURCES, render(&before.resources), render(&after.resources)),
        (crate::RULES, render(&before.rules), render(&after.rules)),
        (formats::pmxcfs::DATACENTER, policy(before), policy(after)),
    ];
    let changed = texts.into_iter().filter(|(_, before, after)| before != after);
    changed.map(|(path, before, after)| Diff::text(path, before, after)).collect()
}

#[cfg(test)]
mod tests;
