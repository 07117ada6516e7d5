//! `pve_cluster_recover`: diagnoses a cluster and applies the safe remedies on this node.

pub mod spec;

use std::collections::BTreeSet;
use std::time::Duration;

use ansible_module::{Failure, Module, Outcome};
use formats::finding::{Action, Finding};
use formats::inventory::DesiredNode;
use host::{Deadline, Node};
use module_support::audit::{AuditPolicy, Entry};
use module_support::steps::Steps;
use tools::names;

use crate::recovery::{self, Diagnosis};
use spec::Args;

/// The module's specification and entry point.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// The remedies that this module applies on the affected node itself.
const LOCAL_ACTIONS: [Action; 5] =
    [Action::RecoverOperation, Action::SyncConfig, Action::Reload, Action::Start, Action::Restart];

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> Result<Outcome, Failure> {
    let mut steps = Steps::start(node);
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let diagnosis = recovery::diagnose(&args.cluster_name, &args.nodes);
    let (mut applied, mut failed) = (Vec::new(), Vec::new());
    if args.apply {
        names::ensure_root(node)?;
        let own_name = names::own_name(node)?;
        let local_findings: Vec<&Finding> = diagnosis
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
            let apply_result = steps.attempt(node, &finding.id, || {
                recovery::apply(node, finding, diagnosis.newest_conf.as_deref(), deadline)
            });
            let entry = Entry {
                cluster: args.cluster_name.clone(),
                operation: "recover".to_owned(),
                method: Some(finding.id.clone()),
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
    let fields = serde_json::json!({
        "diagnoses": diagnosis.diagnoses.iter().map(finding_to_json).collect::<Vec<_>>(),
        "report": report(&args.nodes, &diagnosis),
        "apply_on": LOCAL_ACTIONS.iter().flat_map(|action| diagnosis.nodes(*action)).collect::<BTreeSet<_>>(),
        "withdraw": diagnosis.nodes(Action::Withdraw),
        "mend": diagnosis.nodes(Action::Repair),
        "member": diagnosis.member,
        "applied": applied,
    });
    let result = match failed.is_empty() {
        true => Ok(Outcome::new(!applied.is_empty(), msg).with_fields(fields)),
        false => Err(Failure::new(msg).with_fields(fields)),
    };
    steps.finish(node, result)
}

/// Converts a finding into an entry of the `diagnoses` return value.
fn finding_to_json(problem: &Finding) -> serde_json::Value {
    let Finding { id, node, finding, hint, action, .. } = problem;
    serde_json::json!({"id": id, "node": node, "finding": finding, "remedy": hint, "action": action})
}

/// Returns the lines of the report: a table of the members that each node is connected to, followed by each problem and
/// its remedy.
fn report(nodes: &[DesiredNode], diagnosis: &Diagnosis) -> Vec<String> {
    let mut lines = vec![format!("{:16} {:12} {:7} {:9} {}", "NODE", "STATE", "CONFIG", "VOTES", "SEES")];
    for node in nodes {
        let Some(facts) = node.facts() else {
            lines.push(format!("{:16} unreachable", node.name));
            continue;
        };
        let conf = facts.cluster.as_ref();
        let online =
            conf.into_iter().flat_map(|conf| &conf.nodes).filter(|conf_node| conf_node.online == Some(true));
        let online: Vec<&str> = online.map(|conf_node| conf_node.name.as_str()).collect();
        let state = serde_json::json!(facts.state);
        lines.push(format!(
            "{:16} {:12} {:7} {:9} {}",
            node.name,
            state.as_str().unwrap_or_default(),
            conf.map_or_else(|| "-".to_owned(), |conf| conf.config_version.to_string()),
            facts.quorum.as_ref().map_or_else(
                || "-".to_owned(),
                |quorum| format!("{}/{}", quorum.total_votes, quorum.expected_votes)
            ),
            if online.is_empty() { "-".to_owned() } else { online.join(" ") }
        ));
    }
    for finding in &diagnosis.diagnoses {
        let label = if finding.action == Action::Manual { "manual fix" } else { "safe to apply" };
        let node = if finding.node.is_empty() { "cluster" } else { &finding.node };
        lines.push(format!("{node} {finding}"));
        lines.push(format!("    {label}: {}", finding.hint));
    }
    lines
}

#[cfg(test)]
mod tests;
