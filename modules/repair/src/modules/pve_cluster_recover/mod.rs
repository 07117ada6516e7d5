//! `pve_cluster_recover`: diagnoses a cluster and applies the safe remedies on this node.

mod report;
pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use host::{Deadline, Node};
use module_support::audit::{AuditPolicy, Entry};
use module_support::steps::Steps;
use tools::names;

use crate::recovery::{self, Action, Problem};
use spec::{Args, Diagnosis, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// The remedies that this module applies on the affected node itself.
const LOCAL_ACTIONS: [Action; 7] = [
    Action::RecoverOperation,
    Action::SyncConfig,
    Action::ShareConfig,
    Action::Reload,
    Action::Start,
    Action::Restart,
    Action::RestartCorosync,
];

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let mut steps = Steps::start(node);
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let diagnosis = recovery::diagnose(&args.cluster_name, &args.nodes);
    let (mut applied, mut failed) = (Vec::new(), Vec::new());
    if args.apply {
        names::ensure_root(node)?;
        let own_name = names::own_name(node)?;
        let local_findings: Vec<&Problem> = diagnosis
            .diagnoses
            .iter()
            .filter(|finding| finding.node == own_name && LOCAL_ACTIONS.contains(&finding.action))
            .collect();
        if !local_findings.is_empty() && !check_mode {
            args.audit.ensure_writable(node)?;
        }
        for finding in local_findings {
            if check_mode {
                applied.push(format!("{own_name} [{}]: {} (would be applied)", finding.id, finding.hint));
                continue;
            }
            let apply_result = steps.attempt(node, finding.id, || {
                recovery::apply(node, finding, diagnosis.newest_conf.as_deref(), deadline)
            });
            let entry = Entry {
                cluster: args.cluster_name.clone(),
                operation: "recover".to_owned(),
                method: Some(finding.id.to_owned()),
                subjects: vec![own_name.clone()],
                duration: steps.elapsed(node),
                ..Entry::default()
            };
            // An audit log failure must neither invalidate a completed repair nor block the next remedy.
            match AuditPolicy::BestEffort.record_result(node, entry, apply_result, &mut steps.warnings) {
                Ok(text) => applied.push(format!("{own_name} [{}]: {text}", finding.id)),
                Err(error) => failed.push(format!("{own_name} [{}]: {error:#}", finding.id)),
            }
        }
    }
    let msg = match (diagnosis.diagnoses.len(), applied.as_slice(), failed.as_slice()) {
        (_, _, [_, ..]) => failed.join("\n"),
        (_, [_, ..], _) => applied.join("; "),
        (0, ..) => format!("no problems found in {:?}", args.cluster_name),
        (count, ..) => format!("{count} problem(s) found in {:?}", args.cluster_name),
    };
    let report = report::lines(&args, &diagnosis);
    let nodes_with = |action| diagnosis.nodes(action).into_iter().map(str::to_owned);
    let output = Output {
        diagnoses: diagnosis.diagnoses.iter().map(describe).collect(),
        shown: if args.show { report.join("\n") } else { String::new() },
        report,
        apply_on: LOCAL_ACTIONS.into_iter().flat_map(nodes_with).collect(),
        withdraw: nodes_with(Action::Withdraw).collect(),
        mend: nodes_with(Action::Repair).collect(),
        member: diagnosis.member.clone(),
        applied,
    };
    let result = if failed.is_empty() {
        Ok(Outcome::new(!output.applied.is_empty(), msg).returning(output))
    } else {
        Err(Failure::new(msg).returning(output))
    };
    steps.finish(node, result)
}

fn describe(problem: &Problem) -> Diagnosis {
    let Problem { id, node, finding, action, .. } = problem.clone();
    Diagnosis { id, node, finding, remedy: problem.remedy(), action }
}

#[cfg(test)]
mod tests;
