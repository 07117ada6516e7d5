//! `pve_cluster_links`: changes the corosync links of a running cluster.

pub mod spec;

use std::collections::BTreeMap;

use ansible_module::{Diff, Module, ModuleResult};
use anyhow::ensure;
use formation::modules::pve_inventory_info;
use formation::preflight::link_networks;
use formats::corosync_conf::{ClusterLink, LinkAddress, Links, SHARED_CONF};
use formats::inventory::{DesiredNode, hosts};
use host::Node;
use module_support::audit::Entry;
use module_support::session::Session;
use operation::Operation;

use crate::links::reconnect::{self, Reconnection};
use crate::links::{self, Change, LinkStatus, Request};
use crate::recovery;
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let (cluster_name, networks) = (args.cluster_name, link_networks::parse_networks(args.link_networks)?);
    let entries = pve_inventory_info::hosts(args.hosts)?;
    // Only explicit settings may move a link, so the defaults for a joining node are discarded.
    let specified = hosts::nodes(&entries, &cluster_name).into_iter().zip(entries);
    let nodes: Vec<_> = specified
        .map(|(node, host)| DesiredNode { links: host.links, address: String::new(), ..node })
        .collect();

    let mut session =
        Session::begin(node, args.timeout, check_mode, Request::KIND, |_| links::target(&cluster_name))?;
    session.audit = args.audit;
    session.describe_attempt(&cluster_name, None, nodes.iter().map(|node| node.name.clone()).collect());
    let context = format!("the links of {cluster_name:?} were not changed");
    let key_problems: Vec<_> = nodes
        .iter()
        .filter_map(|node| {
            Some(format!("on {}, {}: run sddc.pve.recover", node.name, node.facts()?.authkey_problem()?))
        })
        .collect();
    if !key_problems.is_empty() {
        return Err(session.refusal(&context, &key_problems));
    }
    if args.reconnect
        && let Some(plan) = reconnect::plan(&cluster_name, &nodes, &networks)
            .map_err(|problems| session.refusal(&context, &problems))?
    {
        return add_without_quorum(&mut session, &cluster_name, &plan, check_mode);
    }
    let status =
        session.inspect("query the links of every member", |node| links::inspect(node, &cluster_name))?;
    let desired = links::desired_links(&status.conf, &status.running.links, &nodes, &networks)
        .map_err(|problems| session.refusal(&context, &problems))?;
    let changes = session.inspect("plan the order of the changes", |_| status.running.changes(&desired))?;
    let has_changes = !changes.is_empty() || status.is_rejected;
    let steps: Vec<_> = changes.iter().map(Change::to_string).collect();
    let steps = if steps.is_empty() {
        "update corosync.conf to match the links in use".to_owned()
    } else {
        steps.join(", ")
    };
    let msg = match (has_changes, check_mode) {
        (false, _) => {
            session.unfinished.clone().unwrap_or(format!("{cluster_name:?} already has the requested links"))
        }
        (true, true) => format!("the links of {cluster_name:?} would be changed: {steps}"),
        (true, false) => {
            let armed_members = links::ha_armed_members(node, &status.conf)?.join(", ");
            if !armed_members.is_empty() {
                let problem = format!("HA is armed on {armed_members}: disarm it first with pve_ha_disarm");
                return Err(session.refusal(&context, &[problem]));
            }
            session.perform(Request {
                cluster_name: cluster_name.clone(),
                previous: status.running.links.clone(),
                desired: desired.clone(),
                config_version: status.conf.config_version().unwrap_or_default(),
            })?;
            format!("the links of {cluster_name:?} were changed: {steps}")
        }
    };
    let has_recovered = session.unfinished.is_some() || session.attached.is_some();
    // A link that is already down and is not moved stays down, so it is not expected to work afterwards.
    let is_down = |number: &u8| {
        !status.running.working.contains(number)
            && status
                .running
                .links
                .get(number)
                .is_some_and(|link| link.addresses == desired[number].addresses)
    };
    let (down, expected): (Vec<u8>, Vec<u8>) = desired.keys().copied().partition(is_down);
    for (number, failure) in status.failures.iter().filter(|(number, _)| down.contains(number)) {
        session.warnings.push(format!("link {number} is down ({failure}): repair its network"));
    }
    let links = status.running.links.values().chain(desired.values());
    let output = output(links, &changes, check_mode && (has_changes || has_recovered), Some(expected));
    let outcome = session.outcome(has_changes || has_recovered, msg).returning(output);
    Ok(if has_changes { outcome.diff(diff(&status, &desired, changes.len().max(1))) } else { outcome })
}

/// Gives this member the corosync.conf that reconnects the cluster.
fn add_without_quorum(
    session: &mut Session<'_, Output>,
    cluster_name: &str,
    plan: &Reconnection,
    check_mode: bool,
) -> ModuleResult<Output> {
    let (node, before, after) = (session.node, plan.before.render(), plan.after.render());
    let steps = plan.changes.iter().map(Change::to_string).collect::<Vec<_>>().join(", ");
    let msg = if check_mode {
        let later = plan.later_changes.iter().map(Change::to_string).collect::<Vec<_>>().join(", ");
        let later = if later.is_empty() { later } else { format!(". Afterwards: {later}") };
        format!(
            "the members of {cluster_name:?} are not connected, so each one would be given the new corosync.conf \
             directly: {steps}. corosync would be restarted where it has no quorum{later}"
        )
    } else {
        let deadline = session.deadline();
        session.inspect("check that corosync.conf is unchanged", |node| {
            let shared = observe::shared_conf(node)?.map(|conf| conf.render()).unwrap_or_default();
            ensure!(
                shared == before || shared == after,
                "corosync.conf was changed by another process in the meantime: run this again"
            );
            Ok(())
        })?;
        let (audit, started) = (session.audit, node.monotonic());
        audit.ensure_writable(node)?;
        let result = recovery::install_conf(node, &plan.after, deadline);
        let entry = Entry {
            operation: Request::KIND.to_owned(),
            method: Some("reconnect".to_owned()),
            duration: node.monotonic().saturating_sub(started).as_secs_f64(),
            ..Entry::for_cluster(cluster_name, vec![session.facts.node.clone()])
        };
        audit
            .record_result(node, entry, result, &mut session.warnings)
            .map_err(|error| session.failure(error))?;
        format!("the links of {cluster_name:?} were changed: {steps}")
    };
    let output = output(plan.after.cluster_links().values(), &plan.changes, check_mode, None);
    Ok(session.outcome(true, msg).returning(output).diff(Diff::text(SHARED_CONF, before, after)))
}

/// Builds the result. No links are expected to work if the members are being reconnected.
fn output<'a>(
    links: impl Iterator<Item = &'a ClusterLink>,
    changes: &[Change],
    is_due: bool,
    expected_links: Option<Vec<u8>>,
) -> Output {
    let mut new_links = BTreeMap::<String, Vec<LinkAddress>>::new();
    for change in changes {
        let Change::Add(number, link) = change else { continue };
        for (name, address) in &link.addresses {
            new_links.entry(name.clone()).or_default().push(LinkAddress {
                number: *number,
                address: address.clone(),
                priority: None,
            });
        }
    }
    Output {
        changes: changes.iter().map(Change::to_string).collect(),
        is_due,
        new_links,
        addresses: links.flat_map(|link| link.addresses.values()).cloned().collect(),
        reconnects: expected_links.is_none(),
        expected_links,
    }
}

fn diff(status: &LinkStatus, desired: &Links, write_count: usize) -> Diff {
    let mut after = status.conf.clone();
    after.set_links(desired);
    (0..write_count).for_each(|_| _ = after.increment_version());
    Diff::text(SHARED_CONF, status.conf.render(), after.render())
}

#[cfg(test)]
mod tests;
