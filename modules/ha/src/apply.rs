//! Makes the changes that were planned. Each is whole in itself, and counts when the configuration shows it: a run that is cut off is
//! taken up by the next.

use anyhow::{bail, ensure};
use host::{Cmd, Deadline, Node, Output};

use super::{Config, Plan, Step, TOOL, Wanted, plan};

/// Has high availability as wanted; returns what was done.
pub fn apply(node: &Node, wanted: &Wanted, deadline: Deadline) -> anyhow::Result<Plan> {
    ensure!(
        observe::is_pmxcfs_quorate(node)?,
        "the cluster has no quorum: sddc.pve.recover says what is wrong"
    );
    let done = plan(&Config::read(node)?, wanted);
    let mut refused: Vec<(&Step, Output)> = Vec::new();
    for step in &done.steps {
        let output = carry_out(node, step, deadline)?;
        if is_left(node, wanted, step)? {
            refused.push((step, output));
        }
    }
    // A rule may fit only once another one has changed.
    for (step, before) in refused {
        ensure!(step.command.iter().any(|word| word == "rules"), "{}", why(step, &before));
        let output = carry_out(node, step, deadline)?;
        ensure!(!is_left(node, wanted, step)?, "{}", why(step, &output));
    }
    let left = plan(&Config::read(node)?, wanted).steps;
    if let Some(step) = left.first() {
        bail!(
            "somebody else is changing high availability at the same time: it remains to {}: run this again",
            step.line
        );
    }
    Ok(done)
}

fn carry_out(node: &Node, step: &Step, deadline: Deadline) -> anyhow::Result<Output> {
    ensure!(!deadline.is_expired(node), "there was no time left to {}: run this again to continue", step.line);
    // Without a locale it would not read the letters of a comment (PVE/JSONSchema.pm, `get_options`).
    let words = std::iter::once("LC_ALL=C.UTF-8").chain(step.command.iter().map(String::as_str));
    Ok(node.run(&Cmd::new("env", words, TOOL))?)
}

/// Whether the same is still to be done.
fn is_left(node: &Node, wanted: &Wanted, step: &Step) -> anyhow::Result<bool> {
    Ok(plan(&Config::read(node)?, wanted).steps.iter().any(|left| left.line == step.line))
}

fn why(step: &Step, output: &Output) -> String {
    let text = if output.stderr.trim().is_empty() { &output.stdout } else { &output.stderr };
    format!("Proxmox VE failed to {}: {}", step.line, text.trim().replace('\n', " | "))
}
