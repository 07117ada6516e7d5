//! Applies the planned changes. Each change is self-contained and counts as done only once it appears in the
//! configuration, so the next run can resume after an interruption.

use anyhow::{bail, ensure};
use host::{Cmd, Deadline, Node, Output};

use super::{Config, DesiredConfig, HA_MANAGER_TIMEOUT, Plan, Step, plan};

/// Brings the HA configuration into the desired state, and returns the plan that was applied.
pub fn apply(node: &Node, desired: &DesiredConfig, deadline: Deadline) -> anyhow::Result<Plan> {
    ensure!(
        observe::is_pmxcfs_quorate(node)?,
        "the cluster has no quorum: run sddc.pve.recover to diagnose the problem"
    );
    let planned = plan(&Config::read(node)?, desired);
    let mut rejected: Vec<(&Step, Output)> = Vec::new();
    for step in &planned.steps {
        let output = run_step(node, step, deadline)?;
        if is_pending(node, desired, step)? {
            rejected.push((step, output));
        }
    }
    // Rejected rules are retried once, because a rule may only become valid after another rule has changed.
    for (step, first_output) in rejected {
        ensure!(step.command.iter().any(|arg| arg == "rules"), "{}", failure_message(step, &first_output));
        let output = run_step(node, step, deadline)?;
        ensure!(!is_pending(node, desired, step)?, "{}", failure_message(step, &output));
    }
    let pending = plan(&Config::read(node)?, desired).steps;
    if let Some(step) = pending.first() {
        bail!(
            "the HA configuration is being changed concurrently, and the step to {} is still pending: run this again",
            step.description
        );
    }
    Ok(planned)
}

fn run_step(node: &Node, step: &Step, deadline: Deadline) -> anyhow::Result<Output> {
    ensure!(
        !deadline.is_expired(node),
        "timed out before the step to {}: run this again to continue",
        step.description
    );
    // Without a UTF-8 locale, the command would misread non-ASCII characters in a comment (PVE/JSONSchema.pm,
    // `get_options`).
    let args = std::iter::once("LC_ALL=C.UTF-8").chain(step.command.iter().map(String::as_str));
    Ok(node.run(&Cmd::new("env", args, HA_MANAGER_TIMEOUT))?)
}

/// Returns whether a fresh plan still contains this step.
fn is_pending(node: &Node, desired: &DesiredConfig, step: &Step) -> anyhow::Result<bool> {
    Ok(plan(&Config::read(node)?, desired)
        .steps
        .iter()
        .any(|pending| pending.description == step.description))
}

fn failure_message(step: &Step, output: &Output) -> String {
    let text = if output.stderr.trim().is_empty() { &output.stdout } else { &output.stderr };
    format!("Proxmox VE failed to {}: {}", step.description, text.trim().replace('\n', " | "))
}
