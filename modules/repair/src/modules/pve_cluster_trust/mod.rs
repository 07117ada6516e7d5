//! `pve_cluster_trust`: repairs a member's known host keys, shared root keys and certificate.

pub mod spec;

use std::time::Duration;

use ansible_module::{Diff, Module, ModuleResult, Outcome};
use host::{Deadline, Node};
use module_support::audit::{AuditPolicy, Entry};
use module_support::steps::{Steps, WorkResult};
use tools::names;

use crate::trust::{self, Facts, Plan, Request};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let mut steps = Steps::start(node);
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let audit = args.audit;
    let request = Request::from(args);
    let outcome = check_and_repair(node, check_mode, &request, audit, deadline, &mut steps);
    steps.finish(node, outcome)
}

fn check_and_repair(
    node: &Node,
    check_mode: bool,
    request: &Request,
    audit: AuditPolicy,
    deadline: Deadline,
    steps: &mut Steps,
) -> WorkResult<Output> {
    names::ensure_root(node)?;
    let facts = steps.attempt(node, "check host keys, root's keys and the certificate", || {
        trust::inspect(node, request, deadline)
    })?;
    let mut plan = trust::plan(&facts)?;
    if plan.has_work() && !check_mode {
        audit.ensure_writable(node)?;
        let repair_result =
            steps.attempt(node, "apply the repairs", || trust::apply(node, request, deadline));
        let entry = Entry {
            cluster: request.cluster_name.clone(),
            operation: "mend_trust".to_owned(),
            subjects: vec![facts.node_name.clone()],
            duration: steps.elapsed(node),
            ..Entry::default()
        };
        plan = audit.record_result(node, entry, repair_result, &mut steps.warnings)?;
    }
    let descriptions = plan.descriptions();
    let changed = plan.has_work();
    let msg = match (changed, check_mode) {
        (false, _) => format!("the keys and the certificate of node {:?} are correct", facts.node_name),
        (true, true) => format!("would be repaired: {}", descriptions.join("; ")),
        (true, false) => format!("repaired: {}", descriptions.join("; ")),
    };
    let outcome = Outcome::new(changed, msg).returning(Output {
        mended: descriptions,
        notes: plan.notes.clone(),
        unverified: facts.unverified.clone(),
    });
    let outcome = diffs(&facts, &plan).into_iter().fold(outcome, Outcome::diff);
    Ok(plan.notes.iter().fold(outcome, Outcome::warn))
}

fn diffs(facts: &Facts, plan: &Plan) -> Vec<Diff> {
    let mut diffs = Vec::new();
    for edit in &plan.edits {
        let (before, after) = (String::from_utf8_lossy(&edit.before), String::from_utf8_lossy(&edit.after));
        diffs.push(Diff::text(&edit.path, before, after));
    }
    if !plan.key_problems.is_empty() {
        diffs.push(Diff::text(
            "root's keys",
            plan.key_problems.join("\n") + "\n",
            "as set up by Proxmox VE\n",
        ));
    }
    if let Some(fingerprint) = &plan.key_to_record {
        diffs.push(Diff::text(
            crate::trust::member_keys::RECORD_PATH,
            "",
            format!("{fingerprint} {}\n", facts.node_name),
        ));
    }
    if !plan.cloud_init_blocks.is_empty() {
        let keys: String =
            plan.cloud_init_blocks.iter().map(|block| format!("{} blocked\n", block.key)).collect();
        diffs.push(Diff::text("/etc/pve/priv/authorized_keys", keys, ""));
    }
    if let Some(problem) = &plan.certificate_problem {
        let path = format!("/etc/pve/nodes/{}/pve-ssl.pem", facts.node_name);
        diffs.push(Diff::text(
            &path,
            format!("{}\n", problem.finding),
            "a new certificate signed by the cluster CA\n",
        ));
    }
    if let Some(problem_text) = &plan.api_problem {
        diffs.push(Diff::text(
            "pveproxy",
            format!("{problem_text}\n"),
            "the API serves the node's certificate\n",
        ));
    }
    diffs
}

#[cfg(test)]
mod tests;
