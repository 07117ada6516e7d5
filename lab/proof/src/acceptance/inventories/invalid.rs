//! Runs site.yml on standalone nodes with inventories that have a mistake in one host. A seed determines which host.
//!
//! Each inventory must be refused before any timeout expires, with an error that fits on one screen and mentions the
//! host and the remedy. The nodes must remain unchanged, apart from the cached binary and a line in the audit log.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;

use anyhow::{Result, bail};

use super::builder::InventoryBuilder;
use super::controller::{Controller, output_tail};
use super::faults::{self, Fault};
use crate::acceptance::context::{Baseline, ScenarioContext, has_timed_out};
use crate::independent_check;
use crate::lab::Node;

/// The fixed seed makes the inventories the same in every run. A different seed moves the mistakes to other hosts.
const SEED: usize = 2;
/// The number of playbooks that run concurrently.
const CONCURRENCY: usize = 4;
/// Shell command that lists the files outside /etc and /root/.ssh that only a playbook changes.
const LIST_OTHER_FILES: &str = "find /root /home /opt /srv /usr/local /var/spool /var/lib/sddc-pve /run/sddc-pve /var/log/pve-cluster-audit.jsonl \
    -path /root/.ssh -prune -o -type f -printf '%p %s\\n' 2>/dev/null | sort";
/// Path prefixes of the listed files that a refused run may create or change.
const ALLOWED_CHANGES: [&str; 2] = ["/root/.ansible/tmp/sddc.pve-", "/var/log/pve-cluster-audit.jsonl"];

/// Tests every mistake and reports all failures at the end. Refused runs do not interfere with each other, so several
/// run concurrently. If one of them changes a node, each is repeated alone on fresh nodes.
pub fn run_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let faults = faults::ALL;
    let mut fixture = Fixture::fresh(ctx)?;
    let mut failures = Vec::new();
    let numbered: Vec<(usize, &Fault)> = faults.iter().enumerate().collect();
    for batch in numbered.chunks(CONCURRENCY) {
        let outcomes = fixture.play(batch)?;
        let Some(changed) = fixture.changed()? else {
            failures.extend(
                batch
                    .iter()
                    .zip(outcomes)
                    .filter_map(|((_, fault), problems)| report_outcome(fault, problems)),
            );
            continue;
        };
        println!(
            "  repeating the last {} runs one at a time, because one of them changed a node: {changed}",
            batch.len()
        );
        for entry in batch {
            fixture = Fixture::fresh(ctx)?;
            let mut problems = fixture.play(&[*entry])?.concat();
            problems.extend(fixture.changed()?.map(|changed| format!("the run changed a node:\n{changed}")));
            failures.extend(report_outcome(entry.1, problems));
        }
        fixture = Fixture::fresh(ctx)?;
    }
    if !failures.is_empty() {
        bail!(
            "{} of {} inventories were not refused correctly:\n{}",
            failures.len(),
            faults.len(),
            failures.join("\n\n")
        );
    }
    Ok(())
}

fn report_outcome(fault: &Fault, problems: Vec<String>) -> Option<String> {
    println!(
        "  {:28} {}",
        fault.name,
        problems.first().map_or("ok", |first| first.lines().next().unwrap_or_default())
    );
    (!problems.is_empty()).then(|| format!("{}: {}", fault.name, problems.join("\n  ")))
}

/// The nodes, and their state before any playbook was run.
struct Fixture<'s, 'a> {
    ctx: &'s ScenarioContext<'a>,
    nodes: Vec<Node>,
    baseline: Baseline,
    other_files: BTreeMap<Node, String>,
}

impl<'s, 'a> Fixture<'s, 'a> {
    /// Sets up three standalone nodes and a fourth node that belongs to another cluster.
    fn fresh(ctx: &'s ScenarioContext<'a>) -> Result<Fixture<'s, 'a>> {
        let nodes = ctx.fresh(4)?;
        ctx.sh(faults::foreign_node(), "pvecm create other")?;
        // Proxmox VE keeps writing certificates, keys and its database for a while.
        independent_check::await_healthy(&ctx.lab, &[faults::foreign_node()], 0)?;
        // The files in /etc/pve have different modes until pmxcfs learns of the quorum, a moment after corosync does.
        ctx.wait_until(faults::foreign_node(), "touch /etc/pve/try && rm /etc/pve/try")?;
        let other_files =
            nodes.iter().map(|node| Ok((*node, ctx.sh(*node, LIST_OTHER_FILES)?))).collect::<Result<_>>()?;
        Ok(Fixture { ctx, baseline: ctx.baseline(&nodes)?, nodes, other_files })
    }

    /// Runs site.yml concurrently for the given mistakes, and returns the problems with each run's output.
    fn play(&self, faults: &[(usize, &Fault)]) -> Result<Vec<Vec<String>>> {
        thread::scope(|threads| {
            let plays: Vec<_> = faults
                .iter()
                .map(|(number, fault)| {
                    threads.spawn(|| run_with_mistake(self.ctx, &self.nodes, fault, *number))
                })
                .collect();
            plays
                .into_iter()
                .map(|handle| handle.join().unwrap_or_else(|_| bail!("a playbook thread panicked")))
                .collect()
        })
    }

    /// Describes how the nodes differ from their initial state, if they do.
    fn changed(&self) -> Result<Option<String>> {
        if let Err(error) = self.ctx.ensure_unchanged(&self.baseline) {
            return Ok(Some(format!("{error:#}")));
        }
        for (node, before) in &self.other_files {
            let after = self.ctx.sh(*node, LIST_OTHER_FILES)?;
            let before: BTreeSet<&str> = before.lines().collect();
            let new_files = after.lines().filter(|line| !before.contains(line));
            let new_files: Vec<&str> = new_files
                .filter(|line| !ALLOWED_CHANGES.iter().any(|prefix| line.starts_with(prefix)))
                .collect();
            if !new_files.is_empty() {
                return Ok(Some(format!("{node} has new or changed files: {}", new_files.join(", "))));
            }
        }
        Ok(None)
    }
}

/// Runs site.yml with one mistake in the inventory, and returns the problems with its output.
fn run_with_mistake(
    ctx: &ScenarioContext<'_>,
    nodes: &[Node],
    fault: &Fault,
    number: usize,
) -> Result<Vec<String>> {
    let mut inventory = InventoryBuilder::valid(&nodes[..3]);
    // Every other mistake is placed in the last host.
    let index = if number.is_multiple_of(2) { 2 } else { (number + SEED) % 3 };
    let other = (index + 1 + (number / 2 + SEED) % 2) % 3;
    (fault.inject)(&mut inventory, index, other);
    let host = |index: usize| inventory.hosts.get(index).map(|(name, _)| name.clone()).unwrap_or_default();
    let (host, other) = (host(index), host(other));
    let controller = Controller::new(ctx, nodes, fault.name)?;
    let (name, text) = inventory.file((number + SEED).is_multiple_of(2));
    controller.write(name, &text)?;
    let play = controller.play("site.yml", "site", name).args(inventory.args.clone());
    let run = play.env("ANSIBLE_CALLBACK_RESULT_FORMAT", "yaml").run()?;

    let output = output_tail(&run);
    let mut problems = Vec::new();
    if run.is_success {
        problems.push("the inventory was not refused".to_owned());
    }
    for alternatives in fault.expected_texts {
        let alternatives = alternatives.replace("HOST", &host).replace("OTHER", &other);
        if !alternatives.split('|').any(|fragment| unwrapped(&output).contains(fragment)) {
            problems.push(format!("the last screen of output does not contain {alternatives:?}"));
        }
    }
    if has_timed_out(&run.output) {
        problems.push("the inventory was only refused after a timeout".to_owned());
    }
    if !problems.is_empty() {
        problems.push(format!("the output was:\n{output}"));
    }
    Ok(problems)
}

/// Undoes the line wrapping that Ansible applies to long values.
fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mistake_changes_the_inventory() {
        let nodes = Node::first(3);
        for fault in faults::ALL {
            let (valid, mut modified) = (InventoryBuilder::valid(&nodes), InventoryBuilder::valid(&nodes));
            (fault.inject)(&mut modified, 2, 0);
            let is_same = valid.file(false) == modified.file(false) && valid.args == modified.args;
            assert!(!is_same, "{} does not change the inventory", fault.name);
        }
    }
}
