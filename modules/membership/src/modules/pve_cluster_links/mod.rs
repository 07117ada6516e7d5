//! `pve_cluster_links`: makes corosync's links those that are named, while the cluster runs.

pub mod spec;

use std::collections::{BTreeMap, BTreeSet};

use ansible_module::{Diff, Failure, Module, Outcome};
use formats::corosync_conf::{Links, SHARED_CONF};
use formats::inventory::{DesiredLink, DesiredNode, hosts};
use host::Node;
use module_support::session::Session;
use operation::Operation;

use super::pve_inventory_info;
use crate::links::{self, Change, Request, Seen};
use crate::plan;
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let (cluster_name, networks) = (args.cluster_name, plan::links::parse_networks(args.link_networks)?);
    let written = pve_inventory_info::hosts(args.hosts)?;
    // Only what somebody has named moves a link: none of the defaults of a node that joins.
    let named = hosts::nodes(&written, &cluster_name).into_iter().zip(written);
    let nodes = Vec::from_iter(named.map(|(node, host)| DesiredNode {
        links: host.links,
        address: String::new(),
        ..node
    }));

    let mut session =
        Session::begin(node, args.timeout, is_check, Request::KIND, |_| links::target(&cluster_name))?;
    session.audit = args.audit;
    session.describe_attempt(&cluster_name, None, nodes.iter().map(|node| node.name.clone()).collect());
    let what = format!("the links of {cluster_name:?} were not changed");
    let seen = session.inspect("ask every member for its links", |node| links::look(node, &cluster_name))?;
    let wanted = links::wanted(&seen.conf, &seen.running.links, &nodes, &networks)
        .map_err(|faults| session.refusal(&what, &faults))?;
    let changes = session.inspect("order the changes", |_| seen.running.changes(&wanted))?;
    let is_due = !changes.is_empty() || seen.is_rejected;
    let steps = Vec::from_iter(changes.iter().map(Change::to_string));
    let steps =
        if steps.is_empty() { "corosync.conf gets the links that run".to_owned() } else { steps.join(", ") };
    let msg = match (is_due, is_check) {
        (false, _) => {
            session.unfinished.clone().unwrap_or(format!("{cluster_name:?} has the links that are named"))
        }
        (true, true) => format!("the links of {cluster_name:?} would change: {steps}"),
        (true, false) => {
            let armed = links::armed(node, &seen.conf)?.join(", ");
            if !armed.is_empty() {
                let fault = format!("high availability is armed on {armed}: disarm it first (pve_ha_disarm)");
                return Err(session.refusal(&what, &[fault]));
            }
            session.perform(Request {
                cluster_name: cluster_name.clone(),
                former: seen.running.links.clone(),
                wanted: wanted.clone(),
                config_version: seen.conf.config_version().unwrap_or_default(),
            })?;
            format!("the links of {cluster_name:?} have changed: {steps}")
        }
    };
    let has_settled = session.unfinished.is_some() || session.attached.is_some();
    let outcome = described(session.outcome(is_due || has_settled, msg), &seen, &wanted, &changes)
        .with("is_due", is_check && (is_due || has_settled));
    Ok(if is_due { outcome.diff(diff(&seen, &wanted, changes.len().max(1))) } else { outcome })
}

fn described(outcome: Outcome, seen: &Seen, wanted: &Links, changes: &[Change]) -> Outcome {
    let mut new_links = BTreeMap::<&String, Vec<DesiredLink>>::new();
    for change in changes {
        let Change::Add(number, link) = change else { continue };
        for (name, address) in &link.addresses {
            new_links.entry(name).or_default().push(DesiredLink {
                number: *number,
                address: address.clone(),
                priority: None,
            });
        }
    }
    let addresses =
        seen.running.links.values().chain(wanted.values()).flat_map(|link| link.addresses.values());
    outcome
        .with("changes", Vec::from_iter(changes.iter().map(Change::to_string)))
        .with("new_links", new_links)
        .with("addresses", BTreeSet::from_iter(addresses))
}

fn diff(seen: &Seen, wanted: &Links, writes: usize) -> Diff {
    let mut after = seen.conf.clone();
    after.set_links(wanted);
    (0..writes).for_each(|_| _ = after.increase_version());
    Diff::text(SHARED_CONF, seen.conf.render(), after.render())
}

#[cfg(test)]
mod tests;
