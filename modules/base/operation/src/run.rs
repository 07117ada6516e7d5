//! One operation while it runs: its steps go to the journal as they begin and end. Knows no kind of operation.

use std::time::Duration;

use anyhow::ensure;
use host::deadline::Expired;
use host::{Cmd, Deadline, Node, Progress, RunError};
use serde_json::Value;

use super::journal::{self, Journal, LEFT, State, Step, UNDO};
use super::{Elsewhere, Operation};
use crate::audit::{self, Entry, Origin};
use crate::cluster_lock;

const TERMINATING: &str = "it was stopped (SIGTERM)";
/// How long an operation may wait for others in all.
pub(super) const LONGEST_WAIT: Duration = Duration::from_secs(3600);
/// Against hangs of work that takes as long as it makes progress.
pub(super) const LONGEST_WORK: Duration = Duration::from_secs(48 * 3600);
const TURN_LOOK: Duration = Duration::from_secs(1);

/// An operation that runs now.
pub struct Run<'a> {
    /// The node it changes.
    pub node: &'a Node,
    /// When it must have ended.
    pub deadline: Deadline,
    journal: Journal,
    /// What is undone is undone whether or not it can be written down: the journal on the disk says that it is not ended.
    is_undoing: bool,
}

impl<'a> Run<'a> {
    /// Takes up the operation of a journal.
    pub(super) fn new(node: &'a Node, journal: Journal, timeout: Duration) -> Self {
        Self { node, deadline: Deadline::after(node, timeout), journal, is_undoing: false }
    }

    /// Does one step; its detail text is what was seen.
    pub fn step<T>(
        &mut self,
        name: &str,
        work: impl FnOnce(&mut Self) -> anyhow::Result<(T, String)>,
    ) -> anyhow::Result<T> {
        let begun = self.begin(name)?;
        match work(self) {
            Ok((value, detail)) => self.end(&begun, "ok", detail).map(|()| value),
            Err(error) => {
                // Why it failed counts, not that this can't be written down for the same reason.
                let _ = self.end(&begun, "failed", format!("{error:#}"));
                Err(error)
            }
        }
    }

    fn note(&self) -> anyhow::Result<()> {
        match self.journal.save(self.node) {
            Err(_) if self.is_undoing => Ok(()),
            saved => saved,
        }
    }

    fn begin(&mut self, name: &str) -> anyhow::Result<(usize, Duration)> {
        ensure!(!self.node.is_terminating(), "step {name:?} was not begun");
        let begun = (self.journal.steps.len(), self.node.monotonic());
        let step = Step { name: name.to_owned(), status: "running".to_owned(), ..Step::default() };
        self.journal.steps.push(step);
        self.note()?;
        Ok(begun)
    }

    fn end(&mut self, begun: &(usize, Duration), status: &str, detail: String) -> anyhow::Result<()> {
        let elapsed = self.node.monotonic().saturating_sub(begun.1).as_secs_f64();
        let step = &mut self.journal.steps[begun.0];
        step.elapsed = (elapsed * 1000.0).round() / 1000.0;
        status.clone_into(&mut step.status);
        step.detail = detail;
        self.note()
    }

    /// Waits for operations of other nodes, which `look` names. That time does not count: each of them may take as long as this one
    /// has left, and a third more to be undone. Only for a kind that has [`super::Operation::MAY_WAIT`].
    pub fn wait_for_turn<T>(
        &mut self,
        mut look: impl FnMut(&mut Self) -> anyhow::Result<Progress<T>>,
    ) -> anyhow::Result<T> {
        let node = self.node;
        let (own, longest) = (self.deadline.left(node), Deadline::after(node, LONGEST_WAIT));
        let (mut ahead, mut has_waited) = (String::new(), false);
        let waited = longest.wait(node, "this node's turn", TURN_LOOK, || {
            let progress = look(self)?;
            match &progress {
                Progress::Pending(now) if *now != ahead => {
                    (ahead, has_waited) = (now.clone(), true);
                    self.prolong(own + own / 3)?;
                }
                Progress::Pending(_) => ensure!(
                    !self.deadline.is_over(node),
                    "gave up waiting for this node's turn: {ahead}. Run this again when that is over"
                ),
                Progress::Done(_) => {}
            }
            Ok(progress)
        })?;
        if has_waited {
            self.prolong(own)?;
        }
        Ok(waited)
    }

    /// Does work whose time does not count, since it has a measure of its own; it is told what the operation has left. Only for a kind that
    /// has [`super::Operation::GOES_ON_AFTER_A_CRASH`].
    pub fn unhurried<T>(
        &mut self,
        work: impl FnOnce(&mut Self, Duration) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let left = self.deadline.left(self.node);
        self.prolong(LONGEST_WORK)?;
        let done = work(self, left);
        let restored = self.prolong(left);
        done.and_then(|value| restored.map(|()| value))
    }

    /// Whoever waits for the operation follows the journal.
    fn prolong(&mut self, left: Duration) -> anyhow::Result<()> {
        self.deadline = Deadline::after(self.node, left);
        self.journal.deadline = journal::unix_seconds(self.node) + left.as_secs();
        self.note()
    }

    /// Says what would be left on other nodes if this one were restored now. It is written down with the next step or mark.
    pub fn leave(&mut self, text: Option<&str>) {
        match text {
            Some(text) => self.journal.marks.insert(LEFT.to_owned(), text.to_owned()),
            None => self.journal.marks.remove(LEFT),
        };
    }

    /// Whether anything would be left.
    pub fn has_left_something(&self) -> bool {
        self.journal.left().is_some()
    }

    /// Id of the operation.
    pub fn id(&self) -> &str {
        &self.journal.id
    }

    /// When it was begun, in seconds since 1970.
    pub fn started(&self) -> u64 {
        self.journal.started
    }

    /// Notes what undoing must know, before the change that would have to be undone.
    pub fn mark(&mut self, name: &str, value: &str) -> anyhow::Result<()> {
        self.journal.marks.insert(name.to_owned(), value.to_owned());
        self.journal.save(self.node)
    }

    /// What whoever asked for the operation should know, whatever comes of it.
    pub fn warn(&mut self, text: String) {
        self.journal.warnings.push(text);
    }

    /// A note made earlier.
    pub fn marked(&self, name: &str) -> Option<&str> {
        self.journal.marks.get(name).map(String::as_str)
    }

    /// Runs the work to its end, undoes it if it fails, and closes the journal and the audit entry.
    pub(super) fn execute<T: Operation>(mut self, work: T, origin: &Origin) -> anyhow::Result<()> {
        let began = self.node.monotonic();
        let entry = work.audit_entry();
        let elsewhere = work.elsewhere();
        match work.run(&mut self) {
            Ok(result) => self.conclude(State::Succeeded, result, None),
            Err(error) if self.node.is_terminating() => {
                let error = error.context(TERMINATING);
                if T::GOES_ON_AFTER_A_CRASH || is_shutting_down(self.node) {
                    return Err(error);
                }
                self.fail::<T>(&error, elsewhere)?;
            }
            Err(error) => self.fail::<T>(&error, elsewhere)?,
        }
        self.close(entry, origin, began)
    }

    /// Finishes or undoes what an operation left behind whose process is gone.
    pub(super) fn recover<T: Operation>(mut self, origin: &Origin) -> anyhow::Result<()> {
        let began = self.node.monotonic();
        let entry = Entry { subjects: vec![self.journal.target.clone()], ..Entry::default() };
        if let Some(state) = self.journal.concluded() {
            self.journal.state = state;
            return self.close(entry, origin, began);
        }
        if let Some(step) = self.journal.steps.last_mut().filter(|step| step.status == "running") {
            "failed".clone_into(&mut step.status);
            "cut off".clone_into(&mut step.detail);
        }
        for mark in cluster_lock::MARKS.iter().filter_map(|mark| self.marked(mark)) {
            cluster_lock::release(self.node, mark);
        }
        let finished = match self.journal.is_half_undone() {
            true => Ok(None),
            false => T::finish(&mut self),
        };
        match finished {
            Ok(Some(result)) => self.conclude(State::Succeeded, result, None),
            // Its waits have ended early, so nothing follows from them: the next run takes it up once more.
            Ok(None) if self.node.is_terminating() => return Err(anyhow::anyhow!(TERMINATING)),
            Err(error) if self.node.is_terminating() => return Err(error.context(TERMINATING)),
            Ok(None) => self.fail::<T>(&anyhow::anyhow!("its process was killed before it ended"), None)?,
            Err(error) => {
                let text = "its process was killed before it ended, and it could not be finished";
                self.fail::<T>(&error.context(text), None)?;
            }
        }
        self.close(entry, origin, began)
    }

    /// Undoes. An error: that was not possible now, and the journal says still that it was cut off.
    fn fail<T: Operation>(
        &mut self,
        error: &anyhow::Error,
        elsewhere: Option<Elsewhere>,
    ) -> anyhow::Result<()> {
        // Whoever tells it to end wants just this.
        self.node.hear_end();
        let mut text = format!("{error:#}");
        if is_time_out_of_corosync(error)
            && let Some(tail) = corosync_tail(self.node)
        {
            text.push_str(&format!("; last log lines of corosync: {tail}"));
        }
        self.journal.error = Some(text.clone());
        // Undoing has its own time: the deadline of the work is what has often just passed.
        self.deadline = Deadline::after(self.node, super::UNDO_TIME);
        self.is_undoing = true;
        match T::undo(self) {
            Ok(true) => {
                if let Some(message) = elsewhere.and_then(|undo| undo(self)) {
                    text.push_str(&format!("; {message}"));
                }
                self.conclude(State::RolledBack, Value::Null, Some(text));
            }
            Ok(false) => self.conclude(State::Failed, Value::Null, Some(text)),
            // Nothing can be started any more.
            Err(undo) if is_shutting_down(self.node) => return Err(undo.context("this node goes down")),
            Err(undo) => {
                let kept = format!("{}/{}", crate::snapshot::DIR, self.journal.id);
                let text = format!("{text}. Undoing failed too: {undo:#}. The original files are in {kept}");
                // Tried once more by the next run, and then never again.
                let tried = if self.journal.is_half_undone() { "failed again" } else { journal::HALF };
                self.journal.marks.insert(UNDO.to_owned(), tried.to_owned());
                self.conclude(State::Failed, Value::Null, Some(text));
            }
        }
        Ok(())
    }

    fn conclude(&mut self, state: State, result: Value, error: Option<String>) {
        if state == State::Succeeded {
            self.leave(None);
        }
        if state != State::Failed {
            self.journal.marks.remove(UNDO);
        }
        self.journal.state = state;
        self.journal.result = result;
        self.journal.error = error;
        // A lock that could not be given back, as without quorum, is given back by the next operation.
        for mark in cluster_lock::MARKS {
            if !self.marked(mark).is_some_and(|noted| cluster_lock::is_held(self.node, noted)) {
                self.journal.marks.remove(mark);
            }
        }
    }

    /// Writes down what came of it: in the audit trail first, since whoever waits for the journal's end goes on with it.
    /// Cut off in between, it is closed once more, as what it is.
    fn close(mut self, entry: Entry, origin: &Origin, began: Duration) -> anyhow::Result<()> {
        if let Err(error) = self.journal.save_conclusion(self.node) {
            self.warn(format!("the end is not in the journal of the operation: {error:#}"));
        }
        let entry = Entry {
            node: tools::names::own_name(self.node).unwrap_or_default(),
            operation: self.journal.kind.clone(),
            who: origin.clone(),
            result: self.journal.state.word().to_owned(),
            duration: self.node.monotonic().saturating_sub(began).as_secs_f64(),
            id: Some(self.journal.id.clone()),
            ..entry
        };
        if let Err(error) = audit::append(self.node, entry) {
            self.warn(audit::not_audited(&error));
        }
        self.journal.save(self.node)?;
        journal::prune(self.node)
    }
}

/// Whether corosync's log may say why time ran out: guests and Ceph's monitors have their own.
fn is_time_out_of_corosync(error: &anyhow::Error) -> bool {
    let awaited =
        error.chain().find_map(|cause| match (cause.downcast_ref::<Expired>(), cause.downcast_ref()) {
            (Some(expired), _) => Some(expired.what.to_lowercase()),
            (_, Some(RunError::TimedOut { line, .. })) => Some(line.clone()),
            _ => None,
        });
    awaited.is_some_and(|awaited| {
        let has = |words: &[&str]| words.iter().any(|word| awaited.contains(word));
        has(&["corosync", "quor", "votes", "pvecm add", "pvecm create"]) && !has(&["ceph", "monitor"])
    })
}

fn is_shutting_down(node: &Node) -> bool {
    let state = node.run(&Cmd::new("systemctl", ["is-system-running"], Duration::from_secs(5)));
    state.is_ok_and(|output| output.stdout.trim() == "stopping")
}

/// The last lines of corosync's journal, on one line.
pub fn corosync_tail(node: &Node) -> Option<String> {
    tail(node, "corosync", "12")
}

/// The last lines of a unit's journal, on one line.
pub(super) fn tail(node: &Node, unit: &str, lines: &str) -> Option<String> {
    let args = ["-u", unit, "-n", lines, "-o", "cat", "--no-pager", "-q"];
    let output = node.run(&Cmd::new("journalctl", args, Duration::from_secs(5))).ok()?;
    let lines: Vec<&str> = output.stdout.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    (!lines.is_empty()).then(|| lines.join(" | "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wait_for_corosync_gets_its_log() {
        let waited = |what: &str| {
            let expired =
                Expired { what: what.to_owned(), last: "no quorum".to_owned(), waited: Duration::ZERO };
            is_time_out_of_corosync(&anyhow::Error::new(expired).context("a step"))
        };
        assert!(waited("this node to have quorum"));
        assert!(!waited("guest 100 to stop") && !waited("the monitor of pve1 to be in quorum"));
    }
}
