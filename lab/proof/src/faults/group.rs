//! A group of three nodes on which cells run, and the transitions from the state that one cell leaves to the state that
//! the next one needs. Nodes whose state cannot be verified are recreated.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::controller::{Attempt, Controller, PROGRAM};
use super::rows::Operation;
use super::verify::{self, sh};
use crate::lab::{Lab, Node};

/// Timeout in seconds for an operation without a fault, allowing for a busy host.
pub const TIMEOUT_SECONDS: u64 = 120;

/// Command that succeeds if no fault from an interrupted cell is still active.
const HAS_NO_FAULT: &str =
    "test ! -e /var/lib/pve-lab/faults.json && test -x /usr/sbin/corosync && ! mountpoint -q /mnt/small";

/// Three nodes that one worker runs cells on.
pub struct Group<'l> {
    /// The lab that the nodes belong to.
    pub lab: &'l Lab<'l>,
    /// The nodes, in the order in which they become members.
    pub nodes: Vec<Node>,
    program: PathBuf,
    /// The number of cluster members, or `None` if the state is unknown.
    member_count: Option<usize>,
}

/// Command that keeps root's systemd user manager running, as logind does for a lingering user.
const ENABLE_LINGER: &str = "mkdir -p /var/lib/systemd/linger && touch /var/lib/systemd/linger/root && systemctl start user@0.service";

impl<'l> Group<'l> {
    /// Creates the group with the given number. Its state is unknown at first.
    pub fn new(program: &Path, lab: &'l Lab<'l>, number: usize) -> Group<'l> {
        let last_number = u8::try_from(3 * number + 3).unwrap_or(99);
        let nodes = Node::first(last_number)[3 * number..].to_vec();
        Group { lab, nodes, program: program.to_owned(), member_count: None }
    }

    /// Returns the current number of members, if it is known.
    pub fn member_count(&self) -> Option<usize> {
        self.member_count
    }

    /// Marks the state of the nodes as unknown.
    pub fn invalidate(&mut self) {
        self.member_count = None;
    }

    /// Records that the group has been verified to have this number of members.
    pub fn set_verified(&mut self, members: usize) {
        self.member_count = Some(members);
    }

    /// Forms a cluster from the first `members` nodes, and makes the remaining nodes standalone.
    pub fn bring_to(&mut self, members: usize) -> Result<()> {
        let Err(error) = self.transition_to(members) else { return Ok(()) };
        println!("  recreating the group that contains {}: {error:#}", self.nodes[0]);
        self.invalidate();
        self.transition_to(members)
    }

    /// Adopts the nodes of an earlier run if they are intact, so that they do not have to boot for every run.
    pub fn adopt_existing(&mut self) -> Result<()> {
        let existing = Lab::nodes()?;
        let is_intact = |node: &Node| {
            existing.contains(node)
                && self.lab.plug_in(*node, None).is_ok()
                && sh(self.lab, *node, HAS_NO_FAULT).is_ok()
        };
        if !self.nodes.iter().all(is_intact) {
            return Ok(());
        }
        let output = sh(self.lab, self.nodes[0], "corosync-quorumtool -s | sed -n 's/^Nodes: *//p'");
        let members = output.ok().and_then(|count| count.trim().parse::<usize>().ok()).unwrap_or(0).min(3);
        let standalone = &self.nodes[members..];
        if (members == 0 || verify::healthy_cluster(self.lab, &self.nodes[..members]).is_ok())
            && standalone.iter().all(|node| verify::standalone(self.lab, *node).is_ok())
        {
            self.nodes.iter().try_for_each(|node| self.lab.install(*node, &self.program, PROGRAM))?;
            self.member_count = Some(members);
        }
        Ok(())
    }

    fn transition_to(&mut self, members: usize) -> Result<()> {
        if self.member_count.is_none() {
            self.recreate(&self.nodes.clone())?;
            self.member_count = Some(0);
        }
        while let Some(current) = self.member_count.filter(|current| *current != members) {
            // The state is unknown until it has been verified again.
            self.member_count = None;
            let next = match current {
                _ if current < members => self.grow(current)?,
                3 => self.remove_third()?,
                _ => self.dissolve(current)?,
            };
            self.member_count = Some(next);
        }
        Ok(())
    }

    fn recreate(&self, nodes: &[Node]) -> Result<()> {
        let existing = Lab::nodes()?;
        let (to_reset, to_add): (Vec<Node>, Vec<Node>) =
            nodes.iter().copied().partition(|node| existing.contains(node));
        if !to_reset.is_empty() {
            self.lab.reset(&to_reset)?;
        }
        if !to_add.is_empty() {
            self.lab.add(&to_add)?;
        }
        nodes.iter().try_for_each(|node| {
            // Without lingering, every login waits needlessly for root's user manager to start. The command has the
            // same effect as loginctl, which cannot be used because logind refuses the request on a node that has just
            // booted.
            sh(self.lab, *node, ENABLE_LINGER)?;
            self.lab.install(*node, &self.program, PROGRAM)
        })
    }

    fn grow(&self, members: usize) -> Result<usize> {
        let operation = [Operation::Create, Operation::JoinSecond, Operation::JoinThird][members];
        let attempt = Controller::new(self.lab, TIMEOUT_SECONDS).perform(operation, &self.nodes)?;
        ensure!(
            attempt.is_success,
            "{} failed without an injected fault: {}",
            operation.id(),
            attempt.text()
        );
        if members > 0 {
            self.verify_rows(Operation::AdmitSecond)?;
        }
        self.verify_rows(operation)?;
        verify::healthy_cluster(self.lab, &self.nodes[..=members])?;
        Ok(members + 1)
    }

    fn remove_third(&self) -> Result<usize> {
        let (controller, mut attempt) = (Controller::new(self.lab, TIMEOUT_SECONDS), Attempt::default());
        let is_removed = controller.reset_node(&mut attempt, self.nodes[2], "leaving")?
            && controller.remove(&mut attempt, &self.nodes[..2], self.nodes[2], true)?;
        ensure!(is_removed, "leaving the cluster failed without an injected fault: {}", attempt.text());
        self.verify_rows(Operation::Reset)?;
        self.verify_rows(Operation::Remove)?;
        verify::healthy_cluster(self.lab, &self.nodes[..2])?;
        verify::standalone(self.lab, self.nodes[2])?;
        Ok(2)
    }

    fn dissolve(&self, members: usize) -> Result<usize> {
        let (controller, mut attempt) = (Controller::new(self.lab, TIMEOUT_SECONDS), Attempt::default());
        for node in &self.nodes[..members] {
            ensure!(
                controller.reset_node(&mut attempt, *node, "cluster")?,
                "dissolving the cluster failed: {}",
                attempt.text()
            );
        }
        self.nodes[..members].iter().try_for_each(|node| verify::standalone(self.lab, *node))?;
        Ok(0)
    }

    /// Verifies that the matrix rows match the steps that the operation actually performed.
    fn verify_rows(&self, operation: Operation) -> Result<()> {
        let journal = newest_journal(self.lab, self.nodes[operation.target_index()], operation.kind())?;
        let journal = journal.context("the operation has no journal")?;
        let names = self.nodes.iter().map(|node| node.name());
        let normalised_name = |step: &Value| {
            let name = step["name"].as_str().unwrap_or_default().to_owned();
            names.clone().fold(name, |name, node| name.replace(&node, "NODE"))
        };
        let steps: Vec<String> =
            journal["steps"].as_array().into_iter().flatten().map(normalised_name).collect();
        ensure!(
            steps == operation.steps(),
            "the matrix rows do not match the steps of {}: {steps:?}",
            operation.id()
        );
        Ok(())
    }
}

/// Returns the newest journal of the given kind on a node.
pub fn newest_journal(lab: &Lab<'_>, node: Node, kind: &str) -> Result<Option<Value>> {
    let command = format!(
        "cd /var/lib/sddc-pve/operations 2>/dev/null && ls -t | grep -e '-{kind}-[0-9]*.json$' | head -1 | xargs -r cat"
    );
    let text = sh(lab, node, &format!("{command}; true"))?;
    Ok(serde_json::from_str(text.trim()).ok())
}

/// Returns the journal of the operation with the given ID.
pub fn journal(lab: &Lab<'_>, node: Node, id: &str) -> Result<Option<Value>> {
    let text = sh(lab, node, &format!("cat /var/lib/sddc-pve/operations/{id}.json 2>/dev/null; true"))?;
    Ok(serde_json::from_str(text.trim()).ok())
}
