//! `pve_api_address`: lets this node take part in one address for the cluster's API, which follows a living member.

pub mod spec;

use std::net::Ipv4Addr;
use std::time::Duration;

use ansible_module::{Diff, Failure, Module, Outcome};
use anyhow::{Context, ensure};
use formats::check::Selection;
use formats::facts::NodeFacts;
use formats::finding::{fatal_lines, warning_lines};
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::steps::Steps;
use module_support::shared_spec::SIDE_EFFECTS;
use module_support::{comma_list, settings};
use preparation::prepare::packages;
use tools::{names, pve_firewall};

use crate::address::{self, checks, firewall};
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let mut steps = Steps::start(node);
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let ended = match args.address.trim() {
        "absent" => remove(node, is_check, &args, deadline, &mut steps).map_err(Failure::from),
        text => {
            let wrong = || {
                format!(
                    "{text:?} can't be the address of the API: give an IPv4 address without a prefix length, as in 10.10.1.20"
                )
            };
            set_up(node, is_check, &args, text.parse().ok().with_context(wrong)?, deadline, &mut steps)
        }
    };
    steps.finish(node, ended)
}

fn remove(
    node: &Node,
    is_check: bool,
    args: &Args,
    deadline: Deadline,
    steps: &mut Steps,
) -> anyhow::Result<Outcome> {
    names::ensure_root(node)?;
    let (is_there, rules) = (address::is_there(node), firewall::closed(node)?);
    if !is_there && rules.is_none() {
        return Ok(Outcome::unchanged("the API has no address of the cluster here"));
    }
    let mut outcome =
        with_rules(node, Outcome::changed("the cluster's address is removed from this node"), rules)?;
    if is_there {
        let gone = address::paths().into_iter().map(|path| (path, String::new())).collect();
        outcome = with_diffs(node, outcome, gone, "removed")?;
    }
    if !is_check {
        audited(node, args, steps, || {
            if is_there {
                address::remove(node, deadline)?;
            }
            firewall::close(node, deadline)
        })?;
    }
    Ok(outcome)
}

/// Shows what becomes of the firewall's rules.
fn with_rules(node: &Node, outcome: Outcome, rules: Option<String>) -> anyhow::Result<Outcome> {
    let before = node.read(pve_firewall::PATH)?.unwrap_or_default();
    Ok(match rules.filter(|after| *after != before) {
        Some(after) => outcome.diff(Diff::text(pve_firewall::PATH, before, after)),
        None => outcome,
    })
}

/// Shows the files that change, and what becomes of the API's certificate.
fn with_diffs(
    node: &Node,
    mut outcome: Outcome,
    files: Vec<(String, String)>,
    certificate: &str,
) -> anyhow::Result<Outcome> {
    for (path, text) in files {
        let before = node.read(&path)?.unwrap_or_default();
        if before != text {
            outcome = outcome.diff(Diff::text(&path, before, text));
        }
    }
    if address::certificate::is_foreign(node)? {
        return Ok(outcome);
    }
    let folder = format!("/etc/pve/nodes/{}", names::own_name(node)?);
    let line = format!("{folder}/pveproxy-ssl.pem, {folder}/pveproxy-ssl.key: {certificate}\n");
    Ok(outcome.diff(Diff::text("the API's certificate", "", line)))
}

fn set_up(
    node: &Node,
    is_check: bool,
    args: &Args,
    address: Ipv4Addr,
    deadline: Deadline,
    steps: &mut Steps,
) -> Result<Outcome, Failure> {
    let cluster = &args.cluster_name;
    settings::ensure_member(node, cluster)?;
    let instance = checks::instance(address, &names::own_name(node)?, &members(node, args)?)?;
    let migration =
        args.migration_network.as_deref().map(str::trim).filter(|text| !["", "absent"].contains(text));
    let subject = checks::Subject { node, address, migration: migration.map(str::parse).transpose()? };
    let ignore = comma_list::split(&args.ignore);
    let found = steps.run(node, "check whether it would work", || {
        Selection::ignoring(&ignore).run(checks::CHECKS, &subject)
    });
    let refusals = fatal_lines(&found);
    if !refusals.is_empty() {
        return Err(
            Failure::new(format!("nothing was changed\n{}", refusals.join("\n"))).with("checks", found)
        );
    }
    steps.warnings.extend(warning_lines(&found));

    let (is_set_up, rules) = (address::is_set_up(node, cluster, &instance)?, firewall::due(node, &instance)?);
    let is_closed = rules.is_some();
    let is_changed = !is_set_up || is_closed;
    let outcome =
        Outcome::new(is_changed, format!("this node takes part in {address}")).with("checks", found);
    let mut outcome = with_rules(node, outcome, rules)?;
    let missing = tools::packages::missing(node, &["keepalived".to_owned()])?;
    if !is_set_up {
        outcome = with_diffs(node, outcome, address::files(cluster, &instance), "made for the address")?;
        let own = "/etc/iproute2/rt_addrprotos.d/keepalived.conf: a name for its addresses, written by keepalived\n";
        outcome = outcome.diff(Diff::text(SIDE_EFFECTS, "", own));
        if !missing.is_empty() {
            outcome = outcome.diff(Diff::text("packages", "", missing.join("\n") + "\n"));
        }
    }
    if is_check {
        return Ok(outcome);
    }
    if is_changed {
        audited(node, args, steps, || {
            // First, so that keepalived hears the others from its start.
            if is_closed {
                firewall::open(node, &instance, deadline)?;
            }
            if !is_set_up {
                packages::install(node, &missing, deadline)?;
                address::set_up(node, cluster, &instance, deadline)?;
            }
            Ok(())
        })?;
    }
    if args.wait {
        let deadline = deadline.within(node, Duration::from_secs(60));
        outcome = outcome.with(
            "holder",
            steps.attempt(node, "wait for the API", || address::wait_for_holder(node, address, deadline))?,
        );
    }
    Ok(outcome)
}

/// The facts of all members: one that is left out would not be heard by the others.
fn members(node: &Node, args: &Args) -> anyhow::Result<Vec<NodeFacts>> {
    let known: Vec<&NodeFacts> = args.nodes.iter().filter_map(|one| one.facts()).collect();
    let conf = observe::shared_conf(node)?.context("this node is in no cluster")?;
    let mut members = Vec::new();
    for listed in conf.nodes() {
        let facts = known.iter().find(|facts| facts.node == listed.name);
        ensure!(
            facts.is_some(),
            "the addresses of the member {} are not known: add it to the inventory",
            listed.name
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
    let done = steps.attempt(node, "change what differs", change);
    let entry = Entry {
        cluster: args.cluster_name.clone(),
        operation: "api_address".to_owned(),
        subjects: vec![args.address.clone()],
        duration: steps.elapsed(node),
        ..Entry::default()
    };
    args.audit.record_result(node, entry, done, &mut steps.warnings)
}

#[cfg(test)]
mod tests;
