//! `pve_ha`: manages the HA resources and rules of a cluster, after checking that HA would work.

pub mod spec;

use std::collections::BTreeSet;
use std::time::Duration;

use ansible_module::{Diff, Failure, Module, ModuleResult, Outcome};
use anyhow::{anyhow, bail, ensure};
use formats::check::Selection;
use formats::finding::{Finding, fatal_lines, warning_lines};
use formats::ha_config::{DesiredResource, render};
use formats::package_version;
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::steps::Steps;
use observe::gather::gather;
use tools::names;

use crate::awaiting_disks;
use crate::checks::{CHECKS, CLUSTER_CHECKS, REPLICATION_CHECK, Subject};
use crate::forecast::HaChange;
use crate::replication::FirstCopy;
use crate::{Config, DesiredConfig, Plan, eligibility, partial, recoverable, replication};
use spec::{Args, Output, Resume};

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
    let Assessment { checks, replication, data_loss, ready_nodes } =
        steps.attempt(node, "run the checks", || assess(node, args, &plan))?;
    let refusals = fatal_lines(&checks);
    // Failed checks do not block changes that only remove resources and rules or scale HA back.
    if plan.extends_ha() && !refusals.is_empty() || !replication.problems.is_empty() {
        let message = format!("nothing was changed: HA would not work\n{}", refusals.join("\n"));
        return Err(Failure::new(message).returning(Output { checks, refusals, ..Output::default() }));
    }
    steps.warnings.extend(warning_lines(&checks));
    steps.warnings.extend(refusals.iter().cloned());
    steps.warnings.extend(replication.warnings.iter().filter(|_| args.resume.is_none()).cloned());
    let disabled = plan.after.rules.iter().filter(|rule| !rule.is_enabled());
    for rule in disabled.filter(|rule| desired.rules.iter().any(|named| named.name == rule.id)) {
        steps.warnings.push(format!(
            "rule {} is disabled and stays so: to enable it, run \"ha-manager rules set {} {} --delete disable\"",
            rule.id, rule.kind, rule.id
        ));
    }
    let mut resume = args.resume.clone().unwrap_or_else(|| {
        let copies = replication.copies.iter().map(|copy| copy.description.clone());
        let releases = ready_nodes.iter().map(|name| describe_release(name));
        Resume { did: copies.chain(ha_changes(&plan)).chain(releases).collect(), ..Resume::default() }
    });
    if !check_mode {
        let progress = apply(node, args, desired, (&plan, &replication), &mut resume, steps)
            .map_err(|error| with_done(error, &resume.done))?;
        if let Some(progress) = progress {
            return Ok(
                Outcome::changed(progress).returning(Output { resume: Some(resume), ..Output::default() })
            );
        }
        release(node, args, &ready_nodes, steps).map_err(|error| with_done(error, &resume.done))?;
    }
    let changes = resume.did;
    let msg = match (changes.is_empty(), check_mode) {
        (true, _) => "the HA configuration is up to date".to_owned(),
        (_, true) => format!("a real run would {}", changes.join("; ")),
        (_, false) => format!("done: {}", changes.join("; ")),
    };
    let outcome = Outcome::new(!changes.is_empty(), msg);
    let outcome = diffs(&current, &plan.after).into_iter().fold(outcome, Outcome::diff);
    Ok(outcome.returning(Output {
        did: Some(changes),
        extends: Some(plan.extends_ha()),
        checks,
        refusals,
        data_loss,
        change: Some(requested_change(args)),
        resume: None,
    }))
}

fn requested_change(args: &Args) -> HaChange {
    HaChange {
        resources: args.resources.clone(),
        rules: args.rules.clone(),
        replication_schedule: args.replicate.then(|| args.replication_schedule.clone()),
    }
}

fn ha_changes(plan: &Plan) -> Vec<String> {
    plan.steps.iter().map(|step| step.description.clone()).collect()
}

/// Makes the planned changes. Returns the progress of the replication if an interim result is due.
fn apply(
    node: &Node,
    args: &Args,
    desired: &DesiredConfig,
    (plan, replication): (&Plan, &replication::Plan),
    resume: &mut Resume,
    steps: &mut Steps,
) -> anyhow::Result<Option<String>> {
    // Only a change that gives HA more to recover has to wait for the replicas.
    if !plan.steps.is_empty() && !plan.extends_ha() {
        configure_ha(node, args, desired, plan, resume, steps)?;
    }
    let progress = replicate(node, args, &replication.copies, resume, steps)?;
    if progress.is_none() && !resume.waiting.failures.is_empty() {
        bail!("{}", configure_other_guests(node, args, desired, resume, steps)?);
    }
    if progress.is_none() && plan.extends_ha() {
        configure_ha(node, args, desired, plan, resume, steps)?;
    }
    Ok(progress)
}

/// Makes the changes that do not depend on a failed replication. Returns the failures and what was left out.
fn configure_other_guests(
    node: &Node,
    args: &Args,
    desired: &DesiredConfig,
    resume: &mut Resume,
    steps: &mut Steps,
) -> anyhow::Result<String> {
    let failures = &resume.waiting.failures;
    let reasons: BTreeSet<String> = failures.values().cloned().collect();
    let mut lines: Vec<String> = reasons.into_iter().collect();
    let current = Config::read(node)?;
    let safe = partial::without(&current, desired, &failures.keys().cloned().collect());
    let plan = crate::plan(&current, &safe);
    if !plan.steps.is_empty()
        && let Err(error) = configure_ha(node, args, &safe, &plan, resume, steps)
    {
        lines.push(format!("{error:#}"));
    }
    let left_out = ha_changes(&crate::plan(&Config::read(node)?, desired));
    if !left_out.is_empty() {
        lines.push(format!("these changes were therefore left out: {}", left_out.join("; ")));
    }
    Ok(lines.join("\n"))
}

fn configure_ha(
    node: &Node,
    args: &Args,
    desired: &DesiredConfig,
    plan: &Plan,
    resume: &mut Resume,
    steps: &mut Steps,
) -> anyhow::Result<()> {
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let changes = ha_changes(plan);
    let result = audited(node, args, "apply the changes", &changes, steps, || {
        crate::apply(node, desired, deadline).map(drop)
    });
    let pending = Config::read(node).map(|config| ha_changes(&crate::plan(&config, desired)));
    if let Ok(pending) = &pending {
        resume.done.extend(changes.into_iter().filter(|change| !pending.contains(change)));
    }
    result.and(pending.map(drop))
}

/// Adds the missing replication jobs and waits for their first run. Returns the progress if an interim result is due.
fn replicate(
    node: &Node,
    args: &Args,
    copies: &[FirstCopy],
    resume: &mut Resume,
    steps: &mut Steps,
) -> anyhow::Result<Option<String>> {
    let is_wanted = |copy: &&FirstCopy| !resume.waiting.failures.contains_key(&copy.sid);
    let copies: Vec<FirstCopy> = copies.iter().filter(is_wanted).cloned().collect();
    if copies.is_empty() {
        return Ok(None);
    }
    let timeout = Duration::from_secs(args.timeout);
    if args.resume.is_none() || copies.iter().any(|copy| copy.is_new) {
        args.audit.ensure_writable(node)?;
        resume.waiting.retry_failed(node, &copies)?;
        let deadline = Deadline::after(node, timeout);
        for copy in copies.iter().filter(|copy| copy.is_new) {
            let add_job = || copy.add_job(node, args.replication_rate, deadline);
            let change = std::slice::from_ref(&copy.description);
            match audited(node, args, "set up replication", change, steps, add_job) {
                Ok(()) => resume.done.push(format!("add replication job {}", copy.job.id)),
                Err(error) => resume.waiting.give_up(&copy.sid, format!("{error:#}")),
            }
        }
    }
    let interim = args.interim.map(Duration::from_secs);
    steps.attempt(node, "wait for the first replication", || {
        resume.waiting.wait(node, &copies, timeout, interim)
    })
}

fn describe_release(name: &str) -> String {
    format!("end the HA maintenance mode of the new node {name}")
}

/// Lets HA use the new nodes that have got the guests' disks.
fn release(node: &Node, args: &Args, names: &[String], steps: &mut Steps) -> anyhow::Result<()> {
    for name in names {
        let release = || awaiting_disks::release(node, name);
        audited(node, args, "let HA use a new node", &[describe_release(name)], steps, release)?;
    }
    awaiting_disks::forget_ended(node)
}

/// Adds the changes that were made before a failure to its message.
fn with_done(error: anyhow::Error, done: &[String]) -> anyhow::Error {
    if done.is_empty() {
        return error;
    }
    anyhow!("{error:#}\nthese changes were made and stay in effect: {}", done.join("; "))
}

/// Makes changes as one step, and records them in the audit log.
fn audited(
    node: &Node,
    args: &Args,
    step: &str,
    changes: &[String],
    steps: &mut Steps,
    apply: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    args.audit.ensure_writable(node)?;
    let result = steps.attempt(node, step, apply);
    let entry = Entry {
        operation: "high_availability".to_owned(),
        duration: steps.elapsed(node),
        ..Entry::for_cluster(&args.cluster_name, changes.to_vec())
    };
    args.audit.record_result(node, entry, result, &mut steps.warnings)
}

/// Fails unless all nodes support negative node affinity. An older manager would treat the nodes to avoid as the
/// preferred nodes.
fn ensure_negative_node_affinity_supported(node: &Node, args: &Args) -> anyhow::Result<()> {
    let own_facts = gather(node, COMMAND_TIMEOUT);
    for facts in args.nodes.iter().filter_map(|node| node.facts()).chain([&own_facts]) {
        let Some(version) = facts.version.as_ref().map(|version| &version.manager) else { continue };
        ensure!(
            package_version::is_at_least(version, "9.2.6"),
            "nothing was changed: a rule with nodes to avoid requires pve-manager 9.2.6, but {} has {version}. \
             Update that node, or list the nodes that the resources may use instead",
            facts.node
        );
    }
    Ok(())
}

/// What the planned configuration needs, and whether it would work.
struct Assessment {
    checks: Vec<Finding>,
    replication: replication::Plan,
    data_loss: Option<String>,
    /// The new nodes that HA may use afterwards.
    ready_nodes: Vec<String>,
}

/// Plans the replication, and runs all HA checks against the planned configuration.
fn assess(node: &Node, args: &Args, plan: &Plan) -> anyhow::Result<Assessment> {
    let facts = gather(node, COMMAND_TIMEOUT);
    let Some(cluster) = facts.cluster.as_ref().filter(|cluster| cluster.name == args.cluster_name) else {
        let actual_name = facts.cluster.as_ref().map(|cluster| cluster.name.as_str()).unwrap_or_default();
        bail!("this node is in cluster {actual_name:?}, not in {:?}", args.cluster_name);
    };
    let guests = recoverable::resources(node, cluster, &plan.after)?;
    let replication = if args.replicate {
        replication::plan(node, &guests, &args.replication_schedule)?
    } else {
        replication::Plan::default()
    };
    let (mut capacities, new_jobs) = (eligibility::capacities(&args.nodes), replication.new_jobs());
    replication.update(node, &mut capacities)?;
    let ready_nodes = awaiting_disks::ready(node, &facts, &capacities, requested_change(args))?;
    let subject = Subject {
        node,
        facts: &facts,
        cluster,
        config: &plan.after,
        capacities,
        planned_jobs: &new_jobs,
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
    if args.replicate {
        findings
            .push(selection.evaluate(&REPLICATION_CHECK, Finding::failed_if_any(&replication.problems, "")));
    }
    let data_loss = if replication.problems.is_empty() {
        replication::data_loss(node, &guests, &new_jobs)?
    } else {
        None
    };
    Ok(Assessment { checks: findings, replication, data_loss, ready_nodes })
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
