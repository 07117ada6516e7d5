//! `pve_cluster_quorum`: takes members that are gone for good out of a cluster that has no quorum without them.

pub mod spec;

use std::time::Duration;

use ansible_module::{Diff, Failure, Module, Outcome};
use anyhow::ensure;
use formats::corosync_conf::SHARED_CONF;
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::comma_list;
use module_support::steps::Steps;
use tools::names;

use crate::recovery::gone::{self, Plan};
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let mut steps = Steps::start(node);
    let ended = go_on(node, &args, is_check, &mut steps);
    steps.finish(node, ended)
}

fn go_on(node: &Node, args: &Args, is_check: bool, steps: &mut Steps) -> anyhow::Result<Outcome> {
    names::ensure_root(node)?;
    let (cluster, gone) = (&args.cluster_name, comma_list::split(&args.gone));
    let refusal = |faults: Vec<String>| format!("nothing has changed:\n- {}", faults.join("\n- "));
    let own = gone::settled(node, &gone)?;
    let plan =
        gone::plan(cluster, &own, &args.nodes, &gone).map_err(|faults| anyhow::anyhow!(refusal(faults)))?;
    let survivors = Vec::from_iter(plan.after.nodes().into_iter().map(|member| member.name));
    let members = format!("{cluster:?} has the members {}", survivors.join(", "));
    if !survivors.contains(&own.node) || !plan.is_due(node)? {
        return Ok(Outcome::unchanged(members).with("survivors", survivors));
    }
    let answers = plan.answers(node, &args.nodes);
    ensure!(answers.is_empty(), refusal(answers));
    let diff = Diff::text(SHARED_CONF, plan.before.render(), plan.after.render());
    let outcome = |msg: String| Outcome::changed(msg).with("survivors", &survivors).diff(diff);
    if is_check {
        return Ok(outcome(format!("{} would go on without {}", survivors.join(", "), gone.join(", "))));
    }
    args.audit.ensure_writable(node)?;
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let applied = steps.attempt(node, "start corosync without them", || plan.apply(node, deadline));
    let entry = Entry {
        operation: "give_up_members".to_owned(),
        duration: steps.elapsed(node),
        ..Entry::about(cluster, gone.clone())
    };
    let is_quorate = args.audit.record_result(node, entry, applied, &mut steps.warnings)?;
    // The members are given up, whether or not their guests can be listed.
    steps.warnings.extend(left_to_do(node, &plan, &gone).unwrap_or_else(|error| vec![format!("{error:#}")]));
    Ok(outcome(if is_quorate {
        format!("{members}, and quorum")
    } else {
        format!("{members}; not all are ready")
    }))
}

fn left_to_do(node: &Node, plan: &Plan, gone: &[String]) -> anyhow::Result<Vec<String>> {
    let mut notes = Vec::new();
    for name in gone {
        let guests = Vec::from_iter(observe::guests(node, name)?.iter().map(u32::to_string)).join(", ");
        if !guests.is_empty() {
            notes.push(format!(
                "{name} had the guests {guests}. High availability recovers its own; move the others out of /etc/pve/nodes/{name}"
            ));
        }
    }
    if plan.before.has_qdevice() && !plan.after.has_qdevice() {
        notes.push("the quorum device was taken out: sddc.pve.qdevice sets it up again".to_owned());
    }
    if tools::ceph::is_used(node)? {
        notes.push("Ceph has a quorum of its own, which this does not restore: see \"ceph -s\"".to_owned());
    }
    Ok(notes)
}

#[cfg(test)]
mod tests;
