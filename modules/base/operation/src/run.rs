//! The execution of one operation. Each step is written to the journal when it starts and when it finishes. This code
//! is independent of the kind of operation.

use std::time::Duration;

use anyhow::ensure;
use host::deadline::Expired;
use host::{Cmd, Deadline, Node, Progress, RunError};
use serde_json::Value;

use super::journal::{self, Journal, LEFTOVERS_MARK, ROLLBACK_MARK, State, Step};
use super::{Operation, RemoteRollback};
use crate::audit::{self, Entry, Origin};
use crate::cluster_lock;

const SIGTERM_MESSAGE: &str = "it was stopped (SIGTERM)";
/// Maximum total time that an operation may wait for other operations.
pub(super) const MAX_WAIT: Duration = Duration::from_hours(1);
/// Upper limit for work that may continue as long as it makes progress. It protects against hangs.
pub(super) const MAX_WORK_DURATION: Duration = Duration::from_hours(48);
const WAIT_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A running operation.
pub struct Run<'a> {
    /// The node that the operation changes.
    pub node: &'a Node,
    /// The time by which the operation must finish.
    pub deadline: Deadline,
    journal: Journal,
    /// Whether a rollback is in progress. A rollback continues even if the journal cannot be written, because the
    /// journal on disk already marks the operation as unfinished.
    is_rolling_back: bool,
}

impl<'a> Run<'a> {
    /// Creates the run for the operation that a journal describes.
    pub(super) fn new(node: &'a Node, journal: Journal, timeout: Duration) -> Self {
        Self { node, deadline: Deadline::after(node, timeout), journal, is_rolling_back: false }
    }

    /// Runs and records one step. `work` returns its value and a description of what it observed.
    pub fn step<T>(
        &mut self,
        name: &str,
        work: impl FnOnce(&mut Self) -> anyhow::Result<(T, String)>,
    ) -> anyhow::Result<T> {
        let step_start = self.begin_step(name)?;
        match work(self) {
            Ok((value, detail)) => self.end_step(&step_start, "ok", detail).map(|()| value),
            Err(error) => {
                // Report the step's error, not a journal write error with the same cause.
                let _ = self.end_step(&step_start, "failed", format!("{error:#}"));
                Err(error)
            }
        }
    }

    fn save_journal(&self) -> anyhow::Result<()> {
        match self.journal.save(self.node) {
            Err(_) if self.is_rolling_back => Ok(()),
            saved => saved,
        }
    }

    fn begin_step(&mut self, name: &str) -> anyhow::Result<(usize, Duration)> {
        ensure!(!self.node.is_terminating(), "step {name:?} was not started");
        let step_start = (self.journal.steps.len(), self.node.monotonic());
        let step = Step { name: name.to_owned(), status: "running".to_owned(), ..Step::default() };
        self.journal.steps.push(step);
        self.save_journal()?;
        Ok(step_start)
    }

    fn end_step(
        &mut self,
        step_start: &(usize, Duration),
        status: &str,
        detail: String,
    ) -> anyhow::Result<()> {
        let elapsed = self.node.monotonic().saturating_sub(step_start.1).as_secs_f64();
        let step = &mut self.journal.steps[step_start.0];
        step.elapsed = (elapsed * 1000.0).round() / 1000.0;
        status.clone_into(&mut step.status);
        step.detail = detail;
        self.save_journal()
    }

    /// Waits for the operations on other nodes that `poll` reports. The wait does not count towards this operation's
    /// timeout. Each of those operations is allowed this operation's remaining time, plus a third of it for a rollback.
    /// Use this only in operations that set [`super::Operation::MAY_WAIT`].
    pub fn wait_for_other_nodes<T>(
        &mut self,
        mut poll: impl FnMut(&mut Self) -> anyhow::Result<Progress<T>>,
    ) -> anyhow::Result<T> {
        let node = self.node;
        let (own_timeout, wait_deadline) = (self.deadline.remaining(node), Deadline::after(node, MAX_WAIT));
        let (mut blocker, mut has_waited) = (String::new(), false);
        let value = wait_deadline.wait(node, "this node's turn", WAIT_POLL_INTERVAL, || {
            let progress = poll(self)?;
            match &progress {
                Progress::Pending(current) if *current != blocker => {
                    (blocker, has_waited) = (current.clone(), true);
                    self.reset_deadline(own_timeout + own_timeout / 3)?;
                }
                Progress::Pending(_) => ensure!(
                    !self.deadline.is_expired(node),
                    "gave up waiting for this node's turn: {blocker}. Run this again when that has finished"
                ),
                Progress::Done(_) => {}
            }
            Ok(progress)
        })?;
        if has_waited {
            self.reset_deadline(own_timeout)?;
        }
        Ok(value)
    }

    /// Runs work that has its own time limit and does not count towards the operation's timeout. `work` receives the
    /// operation's remaining time. Use this only in operations that set [`super::Operation::RESUMES_AFTER_CRASH`].
    pub fn with_deadline_suspended<T>(
        &mut self,
        work: impl FnOnce(&mut Self, Duration) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let remaining = self.deadline.remaining(self.node);
        self.reset_deadline(MAX_WORK_DURATION)?;
        let result = work(self, remaining);
        let restored = self.reset_deadline(remaining);
        result.and_then(|value| restored.map(|()| value))
    }

    /// Moves the deadline and saves it in the journal, from which waiting callers read it.
    fn reset_deadline(&mut self, remaining: Duration) -> anyhow::Result<()> {
        self.deadline = Deadline::after(self.node, remaining);
        self.journal.deadline = journal::unix_seconds(self.node) + remaining.as_secs();
        self.save_journal()
    }

    /// Describes what would remain on other nodes if this node were rolled back now. The text is written to the journal
    /// together with the next step or mark.
    pub fn set_remote_leftovers(&mut self, text: Option<&str>) {
        match text {
            Some(text) => self.journal.marks.insert(LEFTOVERS_MARK.to_owned(), text.to_owned()),
            None => self.journal.marks.remove(LEFTOVERS_MARK),
        };
    }

    /// Describes the node's state and the next step, for a rollback that reverts only part of the operation. The caller
    /// receives the text as a warning, whether the operation failed or was interrupted.
    pub fn abandon(&mut self, text: String) {
        self.journal.marks.insert(journal::ABANDONED_MARK.to_owned(), text.clone());
        self.warn(text);
    }

    /// Whether a rollback would leave anything on other nodes.
    pub fn has_remote_leftovers(&self) -> bool {
        self.journal.remote_leftovers().is_some()
    }

    /// Returns the ID of the operation.
    pub fn id(&self) -> &str {
        &self.journal.id
    }

    /// Returns the start time as a Unix timestamp.
    pub fn started(&self) -> u64 {
        self.journal.started
    }

    /// Saves data needed for a rollback in the journal. Call this before making the change that would have to be rolled
    /// back.
    pub fn mark(&mut self, name: &str, value: &str) -> anyhow::Result<()> {
        self.journal.marks.insert(name.to_owned(), value.to_owned());
        self.journal.save(self.node)
    }

    /// Adds a warning that the caller receives whether the operation succeeds or fails.
    pub fn warn(&mut self, text: String) {
        self.journal.warnings.push(text);
    }

    /// Returns the value of a mark that was set earlier.
    pub fn mark_value(&self, name: &str) -> Option<&str> {
        self.journal.marks.get(name).map(String::as_str)
    }

    /// Runs the operation, rolls it back if it fails, then closes the journal and writes the audit entry.
    pub(super) fn execute<T: Operation>(mut self, operation: T, origin: &Origin) -> anyhow::Result<()> {
        let started = self.node.monotonic();
        let entry = operation.audit_entry();
        let remote_rollback = operation.remote_rollback();
        match operation.run(&mut self) {
            Ok(result) => self.conclude(State::Succeeded, serde_json::to_value(result)?, None),
            Err(error) if self.node.is_terminating() => {
                let error = error.context(SIGTERM_MESSAGE);
                if T::RESUMES_AFTER_CRASH || is_shutting_down(self.node) {
                    return Err(error);
                }
                self.fail::<T>(&error, remote_rollback)?;
            }
            Err(error) => self.fail_or_suspend::<T>(error, remote_rollback)?,
        }
        self.close(entry, origin, started)
    }

    /// Finishes or rolls back an operation whose process has died.
    pub(super) fn recover<T: Operation>(mut self, origin: &Origin) -> anyhow::Result<()> {
        let started = self.node.monotonic();
        let entry = Entry { subjects: vec![self.journal.target.clone()], ..Entry::default() };
        if let Some(state) = self.journal.concluded() {
            self.journal.state = state;
            return self.close(entry, origin, started);
        }
        self.journal.marks.remove(journal::SUSPENDED_MARK);
        if let Some(step) = self.journal.steps.last_mut().filter(|step| step.status == "running") {
            "failed".clone_into(&mut step.status);
            "interrupted".clone_into(&mut step.detail);
        }
        for mark in cluster_lock::MARKS.iter().filter_map(|mark| self.mark_value(mark)) {
            cluster_lock::release(self.node, mark);
        }
        let finished = if self.journal.is_rollback_incomplete() { Ok(None) } else { T::finish(&mut self) };
        match finished {
            Ok(Some(result)) => self.conclude(State::Succeeded, serde_json::to_value(result)?, None),
            // SIGTERM ended the waits early, so their results are meaningless. The next run will retry the recovery.
            Ok(None) if self.node.is_terminating() => return Err(anyhow::anyhow!(SIGTERM_MESSAGE)),
            Err(error) if self.node.is_terminating() => return Err(error.context(SIGTERM_MESSAGE)),
            Ok(None) => {
                self.fail::<T>(&anyhow::anyhow!("its process was killed before it finished"), None)?
            }
            Err(error) => {
                let text = "its process was killed, and the operation could not be finished afterwards";
                self.fail_or_suspend::<T>(error.context(text), None)?;
            }
        }
        self.close(entry, origin, started)
    }

    /// Like [`Self::fail`], but leaves the operation interrupted if it must not be rolled back now.
    fn fail_or_suspend<T: Operation>(
        &mut self,
        error: anyhow::Error,
        remote_rollback: Option<RemoteRollback>,
    ) -> anyhow::Result<()> {
        if let Some(obstacle) = T::obstacle_to_rollback(self) {
            self.mark(journal::SUSPENDED_MARK, &format!("{error:#}; {obstacle}"))?;
            return Err(error);
        }
        self.fail::<T>(&error, remote_rollback)
    }

    /// Rolls back a failed operation. An error means that a rollback is not possible at the moment, and the journal
    /// still marks the operation as interrupted.
    fn fail<T: Operation>(
        &mut self,
        error: &anyhow::Error,
        remote_rollback: Option<RemoteRollback>,
    ) -> anyhow::Result<()> {
        // A rollback is exactly what SIGTERM asks for, so the signal must not cut it short.
        self.node.acknowledge_termination();
        let mut text = format!("{error:#}");
        if is_corosync_timeout(error)
            && let Some(tail) = corosync_log_tail(self.node)
        {
            text.push_str(&format!("; last log lines of corosync: {tail}"));
        }
        self.journal.error = Some(text.clone());
        // The rollback gets its own deadline, because the operation has often failed by exceeding the original one.
        self.deadline = Deadline::after(self.node, super::ROLLBACK_TIMEOUT);
        self.is_rolling_back = true;
        match T::roll_back(self) {
            Ok(true) => {
                if let Some(message) = remote_rollback.and_then(|rollback| rollback(self)) {
                    text.push_str(&format!("; {message}"));
                }
                self.conclude(State::RolledBack, Value::Null, Some(text));
            }
            Ok(false) => self.conclude(State::Failed, Value::Null, Some(text)),
            // Nothing can be started during a shutdown.
            Err(rollback_error) if is_shutting_down(self.node) => {
                return Err(rollback_error.context("this node is shutting down"));
            }
            Err(rollback_error) => {
                let snapshot_dir = format!("{}/{}", crate::snapshot::DIR, self.journal.id);
                let text = format!(
                    "{text}. The rollback failed too: {rollback_error:#}. The original files are in {snapshot_dir}"
                );
                // The next run retries the rollback once. There are no further attempts.
                let mark_value = if self.journal.is_rollback_incomplete() {
                    "failed again"
                } else {
                    journal::ROLLBACK_FAILED_ONCE
                };
                self.journal.marks.insert(ROLLBACK_MARK.to_owned(), mark_value.to_owned());
                self.conclude(State::Failed, Value::Null, Some(text));
            }
        }
        Ok(())
    }

    fn conclude(&mut self, state: State, result: Value, error: Option<String>) {
        if state == State::Succeeded {
            self.set_remote_leftovers(None);
        }
        if state != State::Failed {
            self.journal.marks.remove(ROLLBACK_MARK);
        }
        self.journal.state = state;
        self.journal.result = result;
        self.journal.error = error;
        // Keep the mark of a lock that could not be released, for example without quorum, so that the next operation
        // releases it.
        for mark in cluster_lock::MARKS {
            if !self.mark_value(mark).is_some_and(|recorded| cluster_lock::is_held(self.node, recorded)) {
                self.journal.marks.remove(mark);
            }
        }
    }

    /// Records the result. The audit log is written first, because waiting callers continue as soon as the journal
    /// shows the final state. If the process is interrupted in between, recovery closes the operation again with the
    /// same state.
    fn close(mut self, entry: Entry, origin: &Origin, started: Duration) -> anyhow::Result<()> {
        if let Err(error) = self.journal.save_conclusion(self.node) {
            self.warn(format!("the result could not be saved in the operation's journal: {error:#}"));
        }
        let entry = Entry {
            node: tools::names::own_name(self.node).unwrap_or_default(),
            operation: self.journal.kind.clone(),
            caller: origin.clone(),
            result: self.journal.state.as_str().to_owned(),
            duration: self.node.monotonic().saturating_sub(started).as_secs_f64(),
            id: Some(self.journal.id.clone()),
            ..entry
        };
        if let Err(error) = audit::append(self.node, entry) {
            self.warn(audit::not_audited_message(&error));
        }
        self.journal.save(self.node)?;
        journal::prune(self.node)
    }
}

/// Whether an error is a timeout that corosync's log may explain. Guests and Ceph monitors have their own logs.
fn is_corosync_timeout(error: &anyhow::Error) -> bool {
    let awaited =
        error.chain().find_map(|cause| match (cause.downcast_ref::<Expired>(), cause.downcast_ref()) {
            (Some(expired), _) => Some(expired.description.to_lowercase()),
            (_, Some(RunError::TimedOut { line, .. })) => Some(line.clone()),
            _ => None,
        });
    awaited.is_some_and(|awaited| {
        let mentions_any = |keywords: &[&str]| keywords.iter().any(|keyword| awaited.contains(keyword));
        mentions_any(&["corosync", "quor", "votes", "pvecm add", "pvecm create"])
            && !mentions_any(&["ceph", "monitor"])
    })
}

fn is_shutting_down(node: &Node) -> bool {
    let state = node.run(&Cmd::new("systemctl", ["is-system-running"], Duration::from_secs(5)));
    state.is_ok_and(|output| output.stdout.trim() == "stopping")
}

/// Returns the last lines of corosync's systemd journal, joined into one line.
pub fn corosync_log_tail(node: &Node) -> Option<String> {
    unit_log_tail(node, "corosync", "12")
}

/// Returns the last lines of a unit's systemd journal, joined into one line.
pub(super) fn unit_log_tail(node: &Node, unit: &str, lines: &str) -> Option<String> {
    let args = ["-u", unit, "-n", lines, "-o", "cat", "--no-pager", "-q"];
    let output = node.run(&Cmd::new("journalctl", args, Duration::from_secs(5))).ok()?;
    let lines: Vec<&str> = output.stdout.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    (!lines.is_empty()).then(|| lines.join(" | "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_corosync_timeout_includes_the_corosync_log() {
        let is_corosync_wait = |description: &str| {
            let expired = Expired {
                description: description.to_owned(),
                last_state: "no quorum".to_owned(),
                waited: Duration::ZERO,
            };
            is_corosync_timeout(&anyhow::Error::new(expired).context("a step"))
        };
        assert!(is_corosync_wait("this node to have quorum"));
        assert!(
            !is_corosync_wait("guest 100 to stop")
                && !is_corosync_wait("the monitor of pve1 to be in quorum")
        );
    }
}
