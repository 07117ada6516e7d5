//! `pve_api_address`: configures this node for the cluster's virtual API address, which fails over to a healthy member.

pub mod spec;

use std::net::Ipv4Addr;
use std::time::Duration;

use ansible_module::{Diff, Failure, Module, ModuleResult, Outcome};
use anyhow::{Context, ensure};
use formats::check::Selection;
use formats::facts::NodeFacts;
use formats::finding::{fatal_lines, warning_lines};
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::shared_spec::SIDE_EFFECTS;
use module_support::steps::{Steps, WorkResult};
use module_support::{comma_list, settings};
use preparation::prepare::packages;
use tools::{names, pve_firewall};

use crate::address::{self, checks, firewall};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let mut steps = Steps::start(node);
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let result = match args.address.trim() {
        "absent" => remove(node, check_mode, &args, deadline, &mut steps).map_err(Failure::from),
        text => {
            let error_message = || {
                format!(
                    "{text:?} is not a valid API address: specify an IPv4 address without a prefix length, for \
                     example 10.10.1.20"
                )
            };
            set_up(
                node,
                check_mode,
                &args,
                text.parse().ok().with_context(error_message)?,
                deadline,
                &mut steps,
            )
        }
    };
    steps.finish(node, result)
}

fn remove(
    node: &Node,
    check_mode: bool,
    args: &Args,
    deadline: Deadline,
    steps: &mut Steps,
) -> WorkResult<Output> {
    names::ensure_root(node)?;
    let (is_installed, new_firewall_file) =
        (address::is_installed(node), firewall::content_without_rules(node)?);
    if !is_installed && new_firewall_file.is_none() {
        return Ok(Outcome::unchanged("no cluster address is configured on this node"));
    }
    let mut outcome = with_firewall_diff(
        node,
        Outcome::changed("the cluster address was removed from this node"),
        new_firewall_file,
    )?;
    if is_installed {
        let removed = address::paths().into_iter().map(|path| (path, String::new())).collect();
        outcome = with_file_diffs(node, outcome, removed, "removed")?;
    }
    if !check_mode {
        audited(node, args, steps, || {
            if is_installed {
                address::remove(node, deadline)?;
            }
            firewall::close(node, deadline)
        })?;
    }
    Ok(outcome)
}

/// Adds any firewall rule changes to the diff.
fn with_firewall_diff(
    node: &Node,
    outcome: Outcome<Output>,
    new_content: Option<String>,
) -> WorkResult<Output> {
    let before = node.read(pve_firewall::PATH)?.unwrap_or_default();
    Ok(match new_content.filter(|after| *after != before) {
        Some(after) => outcome.diff(Diff::text(pve_firewall::PATH, before, after)),
        None => outcome,
    })
}

/// Adds the changed files and a note about the API certificate to the diff.
fn with_file_diffs(
    node: &Node,
    mut outcome: Outcome<Output>,
    files: Vec<(String, String)>,
    certificate_note: &str,
) -> WorkResult<Output> {
    for (path, text) in files {
        let before = node.read(&path)?.unwrap_or_default();
        if before != text {
            outcome = outcome.diff(Diff::text(&path, before, text));
        }
    }
    if address::certificate::is_custom(node)? {
        return Ok(outcome);
    }
    let directory = format!("/etc/pve/nodes/{}", names::own_name(node)?);
    let line = format!("{directory}/pveproxy-ssl.pem, {directory}/pveproxy-ssl.key: {certificate_note}\n");
    Ok(outcome.diff(Diff::text("API certificate", "", line)))
}

fn set_up(
    node: &Node,
    check_mode: bool,
    args: &Args,
    address: Ipv4Addr,
    deadline: Deadline,
    steps: &mut Steps,
) -> ModuleResult<Output> {
    let cluster = &args.cluster_name;
    settings::ensure_member(node, cluster)?;
    let instance = checks::instance(address, &names::own_name(node)?, &members(node, args)?)?;
    let migration =
        args.migration_network.as_deref().map(str::trim).filter(|text| !["", "absent"].contains(text));
    let subject = checks::Subject { node, address, migration: migration.map(str::parse).transpose()? };
    let ignore = comma_list::split(&args.ignore);
    let findings =
        steps.run(node, "run the checks", || Selection::ignoring(&ignore).run(checks::CHECKS, &subject));
    let refusals = fatal_lines(&findings);
    if !refusals.is_empty() {
        let failure = Failure::new(format!("nothing was changed\n{}", refusals.join("\n")));
        return Err(failure.returning(Output { holder: None, checks: findings }));
    }
    steps.warnings.extend(warning_lines(&findings));

    let (is_set_up, new_firewall_file) =
        (address::is_set_up(node, cluster, &instance)?, firewall::pending_content(node, &instance)?);
    let needs_firewall_rules = new_firewall_file.is_some();
    let is_changed = !is_set_up || needs_firewall_rules;
    let outcome =
        Outcome::new(is_changed, format!("this node is configured for the cluster address {address}"));
    let mut outcome = with_firewall_diff(node, outcome, new_firewall_file)?;
    let missing = tools::packages::missing(node, &["keepalived".to_owned()])?;
    if !is_set_up {
        outcome = with_file_diffs(
            node,
            outcome,
            address::files(cluster, &instance),
            "issued for the cluster address",
        )?;
        let side_effect = "/etc/iproute2/rt_addrprotos.d/keepalived.conf: written by keepalived to name the protocol of its \
             addresses\n";
        outcome = outcome.diff(Diff::text(SIDE_EFFECTS, "", side_effect));
        if !missing.is_empty() {
            outcome = outcome.diff(Diff::text("packages", "", missing.join("\n") + "\n"));
        }
    }
    if is_changed && !check_mode {
        audited(node, args, steps, || {
            // Open the firewall first, so that keepalived receives the other nodes' advertisements as soon as it
            // starts.
            if needs_firewall_rules {
                firewall::open(node, &instance, deadline)?;
            }
            if !is_set_up {
                packages::install(node, &missing, deadline)?;
                address::set_up(node, cluster, &instance, deadline)?;
            }
            Ok(())
        })?;
    }
    let mut holder = None;
    if args.wait && !check_mode {
        let deadline = deadline.within(node, Duration::from_secs(60));
        holder = Some(
            steps.attempt(node, "wait for the API", || address::wait_for_holder(node, address, deadline))?,
        );
    }
    Ok(outcome.returning(Output { holder, checks: findings }))
}

/// Returns the facts of all members. Fails if the facts of any member are missing, because a member that is omitted
/// from the peer list could not exchange advertisements with the others.
fn members(node: &Node, args: &Args) -> anyhow::Result<Vec<NodeFacts>> {
    let all_facts: Vec<&NodeFacts> =
        args.nodes.iter().filter_map(|desired_node| desired_node.facts()).collect();
    let conf = observe::shared_conf(node)?.context("this node is not in a cluster")?;
    let mut members = Vec::new();
    for member in conf.nodes() {
        let facts = all_facts.iter().find(|facts| facts.node == member.name);
        ensure!(
            facts.is_some(),
            "the addresses of member {} are unknown: add it to the inventory",
            member.name
        );
        members.extend(facts.copied().cloned());
    }
    Ok(members)
}

fn audited(
    node: &Node,
    args: &Args,
    steps: &mut Steps,
    change: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    args.audit.ensure_writable(node)?;
    let result = steps.attempt(node, "apply the changes", change);
    let entry = Entry {
        cluster: args.cluster_name.clone(),
        operation: "api_address".to_owned(),
        subjects: vec![args.address.clone()],
        duration: steps.elapsed(node),
        ..Entry::default()
    };
    args.audit.record_result(node, entry, result, &mut steps.warnings)
}

#[cfg(test)]
mod tests;
