//! `pve_cluster_quorum`: restores quorum by removing permanently lost members from a cluster.

pub mod spec;

use std::time::Duration;

use ansible_module::{Diff, Module, ModuleResult, Outcome};
use anyhow::ensure;
use formats::corosync_conf::SHARED_CONF;
use host::{Deadline, Node};
use module_support::audit::Entry;
use module_support::comma_list;
use module_support::steps::{Steps, WorkResult};
use tools::names;

use crate::recovery::lost_members::{self, Plan};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    Steps::record(node, |steps| restore_quorum(node, &args, check_mode, steps))
}

fn restore_quorum(node: &Node, args: &Args, check_mode: bool, steps: &mut Steps) -> WorkResult<Output> {
    names::ensure_root(node)?;
    let (cluster, lost_names) = (&args.cluster_name, comma_list::split(&args.gone));
    let refusal_message =
        |problems: Vec<String>| format!("nothing was changed:\n- {}", problems.join("\n- "));
    let own_facts = lost_members::gather_stable_facts(node, &lost_names)?;
    let plan = lost_members::plan(cluster, &own_facts, &args.nodes, &lost_names)
        .map_err(|problems| anyhow::anyhow!(refusal_message(problems)))?;
    let survivors: Vec<_> = plan.after.nodes().into_iter().map(|member| member.name).collect();
    let description = format!("{cluster:?} consists of {}", survivors.join(", "));
    if !survivors.contains(&own_facts.node) || !plan.has_changes(node)? {
        return Ok(Outcome::unchanged(description).returning(Output { survivors }));
    }
    let reachable = plan.still_reachable(node, &args.nodes)?;
    ensure!(reachable.is_empty(), refusal_message(reachable));
    let diff = Diff::text(SHARED_CONF, plan.before.render(), plan.after.render());
    let outcome =
        |msg: String| Outcome::changed(msg).returning(Output { survivors: survivors.clone() }).diff(diff);
    if check_mode {
        return Ok(outcome(format!(
            "{} would continue without {}",
            survivors.join(", "),
            lost_names.join(", ")
        )));
    }
    args.audit.ensure_writable(node)?;
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let apply_result =
        steps.attempt(node, "start corosync without the lost members", || plan.apply(node, deadline));
    let entry = Entry {
        operation: "give_up_members".to_owned(),
        duration: steps.elapsed(node),
        ..Entry::for_cluster(cluster, lost_names.clone())
    };
    let is_quorate = args.audit.record_result(node, entry, apply_result, &mut steps.warnings)?;
    // The members have already been removed, so a failure to list their guests is only a warning.
    steps
        .warnings
        .extend(follow_up_notes(node, &plan, &lost_names).unwrap_or_else(|error| vec![format!("{error:#}")]));
    Ok(outcome(if is_quorate {
        format!("{description} and has quorum")
    } else {
        format!("{description} but does not have quorum yet")
    }))
}

fn follow_up_notes(node: &Node, plan: &Plan, lost_names: &[String]) -> anyhow::Result<Vec<String>> {
    let mut notes = Vec::new();
    for name in lost_names {
        let guests = observe::guests(node, name)?.iter().map(u32::to_string).collect::<Vec<_>>().join(", ");
        if !guests.is_empty() {
            notes.push(format!(
                "{name} hosted guests {guests}: HA recovers those that it manages; move the others out of \
                 /etc/pve/nodes/{name}"
            ));
        }
    }
    if plan.before.has_qdevice() && !plan.after.has_qdevice() {
        notes.push("the quorum device was removed: run sddc.pve.qdevice to set it up again".to_owned());
    }
    if tools::ceph::is_used(node)? {
        notes.push(
            "Ceph has its own quorum, which this module does not restore: check it with \"ceph -s\""
                .to_owned(),
        );
    }
    Ok(notes)
}

#[cfg(test)]
mod tests;
