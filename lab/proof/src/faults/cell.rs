//! Runs one cell of the matrix. It pauses an operation at a step, injects a fault, clears the fault and reruns the
//! operation. It then verifies that the operation reached its goal and that no data was lost.

use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, anyhow, bail, ensure};
use serde_json::Value;

use super::column::{self, Column};
use super::controller::{Attempt, Controller};
use super::group::{self, Group, TIMEOUT_SECONDS};
use super::record::{Cell, Outcome};
use super::rows::{Operation, Row};
use super::verify;
use crate::lab::{Lab, Node};
use crate::quorum_watch;
use crate::stop_at_step::{self, Paused};
use crate::wait;

/// Timeout in seconds for the operation into which the fault is injected.
const FAULTED_TIMEOUT_SECONDS: u64 = 30;
/// The playbook that a refusal recommends when commands on one node are not enough.
const RECOVER_PLAYBOOK: &str = "sddc.pve.recover";
/// The configuration file of the guest that the joining node imports.
const GUEST_CONFIG: &str = "/etc/pve/local/lxc/300.conf";
/// The size of a clock jump, in seconds.
const DAY: i64 = 86_400;

/// One run of a cell, with the nodes that take part.
struct CellRun<'g> {
    lab: &'g Lab<'g>,
    row: Row,
    column: Column,
    nodes: Vec<Node>,
    target: Node,
    peer: Option<Node>,
    /// The nodes that are powered on before the fault.
    powered_on: Vec<Node>,
    nonce: String,
}

/// Runs a cell. Afterwards, the group's state is either verified or marked as unknown.
pub fn run_cell(group: &mut Group<'_>, row: Row, column: Column) -> Result<Cell> {
    group.bring_to(row.operation.member_counts().0)?;
    group.invalidate();
    let start = Instant::now();
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let (nodes, operation) = (group.nodes.clone(), row.operation);
    let running_count = match operation {
        Operation::Create => 1,
        Operation::AdmitSecond | Operation::JoinSecond | Operation::Remove => 2,
        _ => 3,
    };
    let cell_run = CellRun {
        lab: group.lab,
        row,
        column,
        target: nodes[operation.target_index()],
        peer: operation.peer().map(|index| nodes[index]),
        powered_on: nodes[..running_count].to_vec(),
        nodes,
        nonce: format!("nonce-{}-{}-{now}", row.id(), column.id()),
    };
    let mut cell = cell_run.run()?;
    cell.seconds = start.elapsed().as_secs_f64();
    if column == Column::DiskFull {
        column::remove_small_disk(cell_run.lab, cell_run.target)?;
    }
    match operation {
        Operation::Reset => {
            let (controller, mut attempt) =
                (Controller::new(cell_run.lab, TIMEOUT_SECONDS), Attempt::default());
            let is_removed =
                controller.remove(&mut attempt, &cell_run.nodes[..2], cell_run.nodes[2], true)?;
            ensure!(is_removed, "cannot remove the node that was reset: {}", attempt.text());
        }
        Operation::JoinGuests => {
            _ = verify::sh(cell_run.lab, cell_run.target, &format!("rm {GUEST_CONFIG}"))?
        }
        Operation::Remove => {
            cell_run.lab.plug_in(cell_run.nodes[2], None)?;
            let (controller, mut attempt) =
                (Controller::new(cell_run.lab, TIMEOUT_SECONDS), Attempt::default());
            let is_reset = controller.reset_node(&mut attempt, cell_run.nodes[2], "cluster")?;
            ensure!(is_reset, "cannot reset the node that was removed: {}", attempt.text());
            verify::standalone(cell_run.lab, cell_run.nodes[2])?;
        }
        _ => {}
    }
    if operation == Operation::Reset || column == Column::DiskFull {
        verify::healthy_cluster(cell_run.lab, &cell_run.nodes[..operation.member_counts().1])?;
    }
    // A killed pvecm or pvesh leaves PVE's own lock behind for two minutes, which must not affect the next cell.
    verify::sh(cell_run.lab, cell_run.nodes[0], "rmdir /etc/pve/priv/lock/file-* 2>/dev/null; true")?;
    group.set_verified(operation.member_counts().1);
    Ok(cell)
}

impl CellRun<'_> {
    fn run(&self) -> Result<Cell> {
        let (lab, operation) = (self.lab, self.row.operation);
        if operation == Operation::Remove {
            // To the other members, a disconnected node looks like a powered-off one, and disconnecting it avoids a
            // boot afterwards.
            lab.unplug(self.nodes[2], None)?;
            verify::quorate(lab, &self.nodes[..2], 2)?;
        }
        if operation == Operation::JoinGuests {
            verify::sh(lab, self.target, &format!("echo 'hostname: {}' >{GUEST_CONFIG}", self.nonce))?;
        }
        if operation == Operation::Links {
            let mut attempt = Attempt::default();
            let is_renumbered =
                Controller::new(lab, TIMEOUT_SECONDS).renumber_second_link(&mut attempt, &self.nodes, 2)?;
            ensure!(is_renumbered, "changing the links failed without an injected fault: {}", attempt.text());
        }
        verify::write_shared(lab, self.nodes[0], "nonce", &self.nonce)?;
        if let Some(joiner) = self.joining_node() {
            verify::write_shared(lab, joiner, "nonce-own", &format!("own-{}", self.nonce))?;
        }
        self.column.prepare(lab, &self.powered_on, self.target)?;
        if self.column == Column::DiskFull && operation.member_counts().0 > 0 {
            wait::on(lab, self.nodes[0], verify::IS_WRITABLE)?;
        }
        // Wait until every member has the data. A member cannot lose data that it never received.
        for node in self.powered_on.iter().take(operation.member_counts().0) {
            verify::shared_file(lab, *node, "nonce", &self.nonce).context("before the fault")?;
        }
        let bystanders: Vec<Node> = operation.bystanders().iter().map(|index| self.nodes[*index]).collect();
        let must_keep_quorum = !self.column.breaks_quorum(operation);
        quorum_watch::start(lab, &bystanders, Duration::from_millis(400))?;

        let (first_attempt, paused) = self.first_attempt()?;
        let state = self.state(&paused.id)?;
        self.verify_after_fault(&state).context("before the rerun")?;
        let mut cell = Cell::new(self.row, self.column);
        cell.first_attempt = first_attempt.text();
        if first_attempt.is_success && state == "succeeded" {
            cell.outcome = Outcome::Unaffected;
        } else {
            let rerun = Controller::new(lab, TIMEOUT_SECONDS).perform(operation, &self.nodes)?;
            cell.rerun = rerun.text();
            cell.outcome = outcome(&state, &self.state(&paused.id)?);
            if !rerun.is_success {
                self.apply_remedy(&mut cell)?;
            }
        }
        self.verify_goal().with_context(|| {
            format!("the final state is wrong; first attempt: {}; rerun: {}", cell.first_attempt, cell.rerun)
        })?;
        verify::watched_quorum(lab, &bystanders, must_keep_quorum)?;
        self.verify_data()?;
        lab.verify_root_login(&self.powered_on, "at the end")?;
        verify::sh(lab, self.nodes[0], "rm -f /etc/pve/nonce /etc/pve/nonce-own")?;
        Ok(cell)
    }

    /// Runs the first attempt and injects the fault into it.
    fn first_attempt(&self) -> Result<(Attempt, Paused)> {
        let (lab, operation) = (self.lab, self.row.operation);
        let controller = Controller::new(lab, FAULTED_TIMEOUT_SECONDS);
        let watcher = stop_at_step::watch(self.target, operation.kind(), self.row.step)?;
        thread::scope(|threads| {
            let controller_thread = threads.spawn(|| controller.perform(operation, &self.nodes));
            let injected = watcher.await_paused().and_then(|paused| match paused {
                Some(paused) => self.inject_fault(&controller, &paused).map(|()| paused),
                None => bail!("the operation finished before reaching the step"),
            });
            if injected.is_err() {
                let _ = stop_at_step::resume(lab, self.target);
            }
            let first_attempt =
                controller_thread.join().map_err(|_| anyhow!("the controller's thread panicked"))??;
            let paused =
                injected.with_context(|| format!("the first attempt reported: {}", first_attempt.text()))?;
            if self.column == Column::Clock {
                column::shift_timestamps(lab, self.target, if self.jumps_backwards() { DAY } else { -DAY })?;
            }
            Ok((first_attempt, paused))
        })
    }

    /// Injects the fault into the paused operation. When this returns, the operation has finished and the fault has
    /// been cleared.
    fn inject_fault(&self, controller: &Controller<'_>, paused: &Paused) -> Result<()> {
        let (lab, column) = (self.lab, self.column);
        let name =
            self.nodes.iter().fold(paused.name.clone(), |name, node| name.replace(&node.name(), "NODE"));
        ensure!(
            paused.steps_late == 0,
            "the operation was paused {} steps too late: this host is too busy",
            paused.steps_late
        );
        ensure!(
            name == self.row.name(),
            "step {} is {name:?}, expected {:?}",
            self.row.step,
            self.row.name()
        );
        column.inject(lab, &self.powered_on, self.target, self.peer)?;
        if matches!(column, Column::ControllerKilled | Column::NodeOff) {
            controller.kill()?;
        }
        if !column.kills_operation() {
            stop_at_step::resume(lab, self.target)?;
        }
        if column != Column::NodeOff {
            stop_at_step::await_finished(lab, self.target)?;
        }
        let reachable: Vec<Node> =
            self.powered_on.iter().copied().filter(|node| !self.is_unreachable(*node)).collect();
        let login_result = lab.verify_root_login(&reachable, "during the fault");
        column.clear(lab, &self.powered_on, self.target, self.peer)?;
        login_result
    }

    /// Verifies the conditions that must hold as soon as the fault has been cleared.
    fn verify_after_fault(&self, state: &str) -> Result<()> {
        let lab = self.lab;
        let unreachable: Vec<Node> =
            self.powered_on.iter().copied().filter(|node| self.is_unreachable(*node)).collect();
        lab.verify_root_login(&unreachable, "after the fault")?;
        verify::shared_file(lab, self.nodes[0], "nonce", &self.nonce)?;
        if let Some(joiner) =
            self.joining_node().filter(|joiner| *joiner == self.target && state == "rolled_back")
        {
            verify::shared_file(lab, joiner, "nonce-own", &format!("own-{}", self.nonce))?;
        }
        if matches!(self.column, Column::NodeOff | Column::PeerOff | Column::LinkCut) {
            // A single member that has admitted a second node will not regain quorum on its own, so it gets a shorter
            // timeout.
            let is_single_member =
                matches!(self.row.operation, Operation::AdmitSecond | Operation::JoinSecond);
            let timeout = Duration::from_secs(if is_single_member { 6 } else { 25 });
            wait::at_most(lab, self.nodes[0], verify::IS_WRITABLE, timeout)?;
        }
        Ok(())
    }

    /// Handles a refused rerun: applies the remedy from the refusal, then verifies that the next run succeeds.
    fn apply_remedy(&self, cell: &mut Cell) -> Result<()> {
        let controller = Controller::new(self.lab, TIMEOUT_SECONDS);
        let remedy = match cell.rerun.contains(RECOVER_PLAYBOOK) {
            true => {
                let members = &self.nodes[..self.row.operation.member_counts().1];
                let recovered = controller.recover(members)?;
                ensure!(recovered.is_success, "{RECOVER_PLAYBOOK} failed: {}", recovered.text());
                format!("{RECOVER_PLAYBOOK} -e pve_recover=apply")
            }
            false => self.run_remedy_commands(cell)?,
        };
        let rerun = controller.perform(self.row.operation, &self.nodes)?;
        ensure!(rerun.is_success, "the operation still fails after the remedy {remedy:?}: {}", rerun.text());
        cell.outcome = Outcome::Remedied;
        cell.remedy = remedy;
        Ok(())
    }

    /// Runs the commands that a refusal recommends, as an administrator would, and returns them.
    fn run_remedy_commands(&self, cell: &Cell) -> Result<String> {
        let commands = commands(&cell.rerun);
        ensure!(
            !commands.is_empty(),
            "the rerun failed without suggesting a remedy; first attempt: {}; rerun: {}",
            cell.first_attempt,
            cell.rerun
        );
        // Retry until corosync has noticed the missing node, pmxcfs has noticed the new votes, and the lock left by an
        // interrupted pvecm has expired.
        wait::on(self.lab, self.nodes[0], &commands.join(" && "))?;
        Ok(commands.join("; "))
    }

    fn verify_goal(&self) -> Result<()> {
        let (lab, nodes) = (self.lab, &self.nodes);
        match self.row.operation {
            Operation::Reset => {
                verify::standalone(lab, nodes[2])?;
                verify::quorate(lab, &nodes[..2], 2)
            }
            operation => verify::healthy_cluster(lab, &nodes[..operation.member_counts().1]),
        }
    }

    /// Verifies that no data was lost from /etc/pve, the database backup or the archives.
    fn verify_data(&self) -> Result<()> {
        let (lab, nodes) = (self.lab, &self.nodes);
        for node in &self.powered_on {
            verify::shared_file(lab, *node, "nonce", &self.nonce)?;
        }
        if let Some(joiner) = self.joining_node() {
            verify::backup_contains(lab, joiner, &format!("own-{}", self.nonce))?;
        }
        match self.row.operation {
            Operation::JoinGuests => {
                let file = format!("nodes/{}/lxc/300.conf", self.target);
                verify::shared_file(lab, nodes[0], &file, &format!("hostname: {}", self.nonce))
            }
            Operation::Reset => {
                verify::archive_contains(lab, nodes[2], "/var/lib/sddc-pve/resets", "etc/pve/nonce")
            }
            Operation::Remove => {
                let file = format!("etc/pve/nodes/{}/pve-ssl.key", nodes[2]);
                verify::archive_contains(lab, nodes[0], "/var/lib/sddc-pve/removed", &file)
            }
            _ => Ok(()),
        }
    }

    /// Returns whether the fault cuts the node's power or network.
    fn is_unreachable(&self, node: Node) -> bool {
        match self.column {
            Column::NodeOff | Column::LinkCut => node == self.target,
            Column::PeerOff => Some(node) == self.peer,
            _ => false,
        }
    }

    fn joining_node(&self) -> Option<Node> {
        match self.row.operation {
            Operation::AdmitSecond | Operation::JoinSecond => Some(self.nodes[1]),
            Operation::AdmitThird | Operation::JoinThird | Operation::JoinGuests => Some(self.nodes[2]),
            _ => None,
        }
    }

    /// Returns whether the clock jumps backwards. The direction alternates from step to step.
    fn jumps_backwards(&self) -> bool {
        self.row.step % 2 == 1
    }

    fn state(&self, id: &str) -> Result<String> {
        let journal = group::journal(self.lab, self.target, id)?.unwrap_or(Value::Null);
        Ok(journal["state"].as_str().unwrap_or("gone").to_owned())
    }
}

/// Derives the outcome from the state in the operation's journal before and after the rerun.
fn outcome(before: &str, after: &str) -> Outcome {
    match (before, after) {
        ("succeeded", _) => Outcome::AlreadySucceeded,
        ("rolled_back", _) => Outcome::RolledBack,
        ("running", "succeeded") => Outcome::CompletedByRerun,
        ("running", "rolled_back") => Outcome::RolledBackByRerun,
        _ => Outcome::Continued,
    }
}

/// Extracts the commands from a message: the quoted parts that start with `pvecm` or `systemctl restart`. A
/// quoted command that is followed by "did not" is the subject of an error, not a remedy.
fn commands(text: &str) -> Vec<String> {
    let mut extracted: Vec<String> = Vec::new();
    let mut parts = text.split('"').skip(1);
    while let Some(quoted) = parts.next() {
        let has_failed = parts.next().is_some_and(|following| following.starts_with(" did not "));
        let is_new = !extracted.iter().any(|command| command == quoted);
        let is_command = quoted.starts_with("pvecm ") || quoted.starts_with("systemctl restart ");
        if is_command && !has_failed && !quoted.contains("add") && is_new {
            extracted.push(quoted.to_owned());
        }
    }
    extracted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remedy_commands_are_extracted_once_and_in_order() {
        let text = "no quorum since \"pve2\" was admitted: run \"pvecm expected 1\" and \"pvecm delnode pve2\" here | \
                    then again \"pvecm expected 1\"";
        // Quotes are matched in pairs, so a quoted node name does not affect which commands are found.
        assert_eq!(commands(text), ["pvecm expected 1", "pvecm delnode pve2"]);
        assert!(commands("run again").is_empty());
        assert!(commands("\"pvecm delnode\" did not remove the node: no quorum").is_empty());
    }

    #[test]
    fn outcome_is_derived_from_the_journal_states() {
        assert_eq!(outcome("running", "succeeded"), Outcome::CompletedByRerun);
        assert_eq!(outcome("running", "rolled_back"), Outcome::RolledBackByRerun);
        assert_eq!(outcome("rolled_back", "rolled_back"), Outcome::RolledBack);
        assert_eq!(outcome("failed", "failed"), Outcome::Continued);
    }
}
