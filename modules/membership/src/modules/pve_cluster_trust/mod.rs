//! `pve_cluster_trust`: repairs by what a member is trusted: host keys in lists of known hosts, root's shared keys, the
//! node's own certificate.

pub mod spec;

use std::time::Duration;

use ansible_module::{Diff, Failure, Module, Outcome};
use host::{Deadline, Node};
use module_support::audit::{AuditPolicy, Entry};
use module_support::steps::Steps;
use tools::names;

use crate::trust::{self, Facts, Plan, Request};
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let mut steps = Steps::start(node);
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let audit = args.audit;
    let request = Request::from(args);
    let outcome = check_and_repair(node, is_check, &request, audit, deadline, &mut steps);
    steps.finish(node, outcome)
}

fn check_and_repair(
    node: &Node,
    is_check: bool,
    request: &Request,
    audit: AuditPolicy,
    deadline: Deadline,
    steps: &mut Steps,
) -> anyhow::Result<Outcome> {
    names::ensure_root(node)?;
    let facts = steps.attempt(node, "check host keys, root's keys and the certificate", || {
        trust::look(node, request, deadline)
    })?;
    let mut plan = trust::plan(&facts)?;
    if plan.has_work() && !is_check {
        audit.ensure_writable(node)?;
        let repaired = steps.attempt(node, "repair it", || trust::apply(node, request, deadline));
        let entry = Entry {
            cluster: request.cluster_name.clone(),
            operation: "mend_trust".to_owned(),
            subjects: vec![facts.own.clone()],
            duration: steps.elapsed(node),
            ..Entry::default()
        };
        plan = audit.record_result(node, entry, repaired, &mut steps.warnings)?;
    }
    let lines = plan.lines();
    let changed = plan.has_work();
    let msg = match (changed, is_check) {
        (false, _) => format!("keys and certificate of node {:?} are correct", facts.own),
        (true, true) => format!("to be repaired: {}", lines.join("; ")),
        (true, false) => format!("repaired: {}", lines.join("; ")),
    };
    let outcome = Outcome::new(changed, msg)
        .with("mended", &lines)
        .with("unverified", &facts.unverified)
        .with("notes", &plan.notes);
    let outcome = diffs(&facts, &plan).into_iter().fold(outcome, Outcome::diff);
    Ok(plan.notes.iter().fold(outcome, Outcome::warn))
}

fn diffs(facts: &Facts, plan: &Plan) -> Vec<Diff> {
    let mut diffs = Vec::new();
    for edit in &plan.edits {
        let (before, after) = (String::from_utf8_lossy(&edit.before), String::from_utf8_lossy(&edit.after));
        diffs.push(Diff::text(&edit.path, before, after));
    }
    if !plan.keys.is_empty() {
        diffs.push(Diff::text("root's keys", plan.keys.join("\n") + "\n", "as PVE sets them up\n"));
    }
    if !plan.refusals.is_empty() {
        let keys: String = plan.refusals.iter().map(|refusal| format!("{} refused\n", refusal.key)).collect();
        diffs.push(Diff::text("/etc/pve/priv/authorized_keys", keys, ""));
    }
    if let Some(fault) = &plan.certificate {
        let path = format!("/etc/pve/nodes/{}/pve-ssl.pem", facts.own);
        diffs.push(Diff::text(
            &path,
            format!("{}\n", fault.finding),
            "a new certificate of the cluster's authority\n",
        ));
    }
    if let Some(shown) = &plan.api {
        diffs.push(Diff::text("pveproxy", format!("{shown}\n"), "the API shows the node's certificate\n"));
    }
    diffs
}

#[cfg(test)]
mod tests;
