//! Operations, which change a node in several steps. Each runs detached from its caller, with its own journal and
//! deadline, so a lost connection does not stop it. A repeated request attaches to the running operation. An operation
//! interrupted by a crash is finished or rolled back before another one starts.
//!
//! Each kind of operation implements [`Operation`]. The `unit` module determines where it runs.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod audit;
pub mod cluster_lock;
mod deferred;
pub mod hold;
pub mod journal;
mod kind;
pub mod maintenance_record;
mod run;
pub mod safety_copy;
pub mod snapshot;
mod unit;

use std::fmt;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use host::deadline::Expired;
use host::{Deadline, Node, Progress};
use serde_json::Value;

use crate::audit::Origin;
pub use deferred::Deferred;
#[doc(hidden)]
pub use inventory::submit;
pub use journal::{Journal, State, Step};
pub use kind::{Kind, Operation, RemoteRollback};
pub use run::Run;
pub use unit::{
    COMMAND, INSTALLER, NAME as UNIT, install, install_as, installer_path, is_installed, program_path,
    run_unit, wait_until_unloaded,
};

/// Held from the moment a journal is marked as running until its unit has started.
const LOCK: &str = "/run/sddc-pve/operation.lock";
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
/// Time allowed after the deadline for rolling back or finishing. Services must stop and start, the API must come back,
/// and a cluster lock whose holder was killed takes 120 s to expire.
const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(180);
/// Poll interval for the journal of a running operation, which starts a new step about once a second.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// The report of a successful operation. Its result is plain JSON if the operation may be of any kind.
#[derive(Debug)]
pub struct Report<R = Value> {
    /// The ID of the operation's journal.
    pub id: String,
    /// The kind of the operation.
    pub kind: String,
    /// The steps that were run.
    pub steps: Vec<Step>,
    /// The value that the operation returned.
    pub result: R,
    /// The warnings that the operation issued.
    pub warnings: Vec<String>,
    /// Whether the operation was already in progress when it was requested.
    pub attached: bool,
}

impl Report {
    /// Returns the result if the operation is a `T`.
    pub fn result_of<T: Operation>(&self) -> anyhow::Result<Option<T::Output>> {
        (self.kind == T::KIND).then(|| self.parse_result::<T>()).transpose()
    }

    /// Returns the report of an operation that is known to be a `T`.
    pub fn typed<T: Operation>(self) -> anyhow::Result<Report<T::Output>> {
        let result = self.parse_result::<T>()?;
        let Self { id, kind, steps, warnings, attached, .. } = self;
        Ok(Report { id, kind, steps, result, warnings, attached })
    }

    fn parse_result<T: Operation>(&self) -> anyhow::Result<T::Output> {
        serde_json::from_value(self.result.clone()).with_context(|| {
            format!(
                "the operation has succeeded, but its result in {}/{}.json cannot be read: run again",
                journal::DIR,
                self.id
            )
        })
    }
}

/// The error of an operation that did not succeed.
#[derive(Debug)]
pub struct Failed {
    /// The final state of the operation's journal.
    pub journal: Journal,
}

impl Failed {
    /// Describes what went wrong and the state in which this node was left.
    pub fn cause(&self) -> String {
        let error = self.journal.error.as_deref().unwrap_or("the operation failed without an error message");
        let step =
            self.journal.steps.iter().find(|step| step.status == "failed" && error.contains(&step.detail));
        let step = step.or_else(|| self.journal.steps.iter().rev().find(|step| step.status == "failed"));
        let context = step.map_or(&self.journal.kind, |step| &step.name);
        let node_state = match (self.journal.state, self.journal.remote_leftovers()) {
            (State::RolledBack, None) => {
                "; all changes were rolled back, and this node is in its previous state"
            }
            (State::RolledBack, Some(_)) => "; this node is in its previous state",
            _ => "",
        };
        format!("{context}: {error}{node_state}")
    }
}

impl fmt::Display for Failed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.journal.remote_leftovers().filter(|_| self.journal.state == State::RolledBack) {
            Some(leftovers) => write!(f, "{}, but {leftovers}", self.cause()),
            None => f.write_str(&self.cause()),
        }
    }
}

impl std::error::Error for Failed {}

/// What happened to an earlier, unfinished operation before a new one starts.
#[derive(Debug)]
pub enum PreviousOperation {
    /// There is no unfinished operation.
    Clear,
    /// The same operation was in progress and has now succeeded.
    Attached(Report),
    /// An interrupted operation was finished. The text describes it.
    Finished(Report, String),
    /// An interrupted operation was rolled back, or closed with its changes left in place. The text describes it.
    Recovered(String),
    /// In check mode, an unfinished operation that a real run would handle first. The text describes it.
    Unfinished(String),
}

/// Handles an unfinished operation, if there is one. This function waits for a running operation of the same kind and
/// target, fails if a different operation is running, and finishes or rolls back an operation whose process has died.
/// With `check_mode`, it only reports what it would do.
pub fn recover_previous(
    node: &Node,
    kind: &str,
    target: &str,
    timeout: Duration,
    check_mode: bool,
) -> anyhow::Result<PreviousOperation> {
    let Some((journal, is_alive)) = unfinished_and_alive(node)? else { return Ok(PreviousOperation::Clear) };
    let is_same = journal.kind == kind && journal.target == target;
    if is_alive {
        ensure!(
            is_same,
            "{} is in progress on this node: wait for it to finish, or see \"systemctl status {}\"",
            journal.title(),
            unit::NAME
        );
        if check_mode {
            return Ok(PreviousOperation::Unfinished(format!(
                "{} is in progress: a real run would wait for it to finish",
                journal.title()
            )));
        }
        let mut report = wait_for_completion(node, &journal.id, timeout + ROLLBACK_TIMEOUT)?;
        report.attached = true;
        return Ok(PreviousOperation::Attached(report));
    }
    if check_mode {
        return Ok(PreviousOperation::Unfinished(format!(
            "{} was interrupted: a real run would first finish it or roll it back",
            journal.title()
        )));
    }
    // Another run may have begun the recovery since, so read the state again under the lock. The lock's directory is
    // created first, because it does not survive a power failure.
    node.create_private_dir(host::paths::RUNTIME_DIR)?;
    let lock = node.lock(LOCK, Deadline::after(node, LOCK_TIMEOUT))?;
    let is_alive = unit::is_alive(node)?;
    let Some(mut journal) = unfinished(node)?.filter(|current| current.id == journal.id && !is_alive) else {
        drop(lock);
        return recover_previous(node, kind, target, timeout, check_mode);
    };
    let previous_kind = Kind::by_name(&journal.kind);
    if !journal.is_rollback_incomplete() {
        (previous_kind.ensure_recoverable)(node, &journal, kind, target)?;
    }
    // Mark a partially rolled-back operation as running too, so that the wait below covers it.
    journal.state = State::Running;
    journal.save(node)?;
    let title = journal.title();
    // A resumed operation gets its original timeout again, because installing packages or moving guests may take that
    // long.
    let original_timeout = Duration::from_secs(journal.deadline.saturating_sub(journal.started));
    // Such a long timeout means that the operation was interrupted while its deadline was suspended.
    let original_timeout =
        if original_timeout >= run::MAX_WORK_DURATION { timeout } else { original_timeout };
    let recovery_timeout = if previous_kind.resumes_after_crash {
        ROLLBACK_TIMEOUT.max(original_timeout)
    } else {
        ROLLBACK_TIMEOUT
    };
    unit::start_recovery(node, &journal, &Origin::detect(node), recovery_timeout)?;
    drop(lock);
    // Allow time for finishing the operation, and then for a rollback if that fails.
    match wait_for_completion(node, &journal.id, recovery_timeout + ROLLBACK_TIMEOUT) {
        Ok(report) => {
            Ok(PreviousOperation::Finished(report, format!("{title} was interrupted: it was finished first")))
        }
        Err(error) => match error.downcast_ref::<Failed>().map(|failed| &failed.journal) {
            Some(closed) if closed.state == State::RolledBack => {
                let action = if closed.remote_leftovers().is_some() {
                    "this node was restored first"
                } else {
                    "it was rolled back first"
                };
                let details = [&[action.to_owned()][..], &closed.warnings].concat().join("; ");
                Ok(PreviousOperation::Recovered(format!("{title} was interrupted: {details}")))
            }
            // The changes made so far are visible in the cluster configuration, and are taken into account.
            Some(closed) if !closed.marks.contains_key(journal::ROLLBACK_MARK) => {
                let text = match closed.marks.get(journal::ABANDONED_MARK) {
                    Some(text) => format!("{title} was interrupted: {text}"),
                    None => format!(
                        "{title} was interrupted, and its changes so far remain in place: run it again to finish it"
                    ),
                };
                Ok(PreviousOperation::Recovered([&[text][..], &closed.warnings].concat().join("; ")))
            }
            _ => Err(error.context(format!("{title} was interrupted and cannot be rolled back"))),
        },
    }
}

/// Runs an operation to completion, detached from this process if the host supports that.
pub fn perform<T: Operation>(
    node: &Node,
    operation: T,
    timeout: Duration,
) -> anyhow::Result<Report<T::Output>> {
    wait_for_completion(node, &begin(node, operation, timeout)?, timeout + ROLLBACK_TIMEOUT)?.typed::<T>()
}

/// Starts an operation and returns its ID.
pub fn begin<T: Operation>(node: &Node, operation: T, timeout: Duration) -> anyhow::Result<String> {
    node.create_private_dir(host::paths::RUNTIME_DIR)?;
    let lock = node.lock(LOCK, Deadline::after(node, LOCK_TIMEOUT))?;
    if let Some(concurrent) = unfinished(node)? {
        bail!(
            "{} started at the same time: try again; if it is the same operation, the next run will wait for it",
            concurrent.title()
        );
    }
    operation.before_start(node)?;
    let started = journal::unix_seconds(node);
    let millis = node.now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default().subsec_millis();
    let journal = Journal {
        version: 1,
        id: format!("{started}-{millis:03}-{}-{}", T::KIND, node.process_id()),
        number: Journal::all(node)?.last().map_or(0, |latest| latest.number) + 1,
        kind: T::KIND.to_owned(),
        target: operation.target(),
        program_version: env!("CARGO_PKG_VERSION").to_owned(),
        started,
        deadline: started + timeout.as_secs(),
        state: State::Running,
        ..Journal::default()
    };
    journal.save(node)?;
    unit::start(node, &journal, operation, &Origin::detect(node), timeout)?;
    drop(lock);
    Ok(journal.id)
}

/// Waits up to `timeout` for an operation to finish. If it is still running, returns its current step.
pub fn follow(node: &Node, id: &str, timeout: Duration) -> anyhow::Result<Progress<Report>> {
    let (mut journal, deadline) = (Journal::load_existing(node, id)?, Deadline::after(node, timeout));
    while journal.state == State::Running {
        let operation_timeout =
            Duration::from_secs(journal.deadline.saturating_sub(journal::unix_seconds(node)))
                + ROLLBACK_TIMEOUT;
        let is_overdue = journal::unix_seconds(node) > journal.deadline + ROLLBACK_TIMEOUT.as_secs();
        journal = match wait_for_update(node, &journal, operation_timeout.min(deadline.remaining(node))) {
            Err(error) if deadline.is_expired(node) && !is_overdue => {
                return error.downcast::<Expired>().map(|expired| Progress::Pending(expired.last_state));
            }
            update => update?,
        };
    }
    wait_for_completion(node, id, Duration::ZERO).map(Progress::Done)
}

/// Returns the journal of the operation that is marked as running or, failing that, of the latest operation if its
/// rollback is incomplete.
pub fn unfinished(node: &Node) -> anyhow::Result<Option<Journal>> {
    let mut journals = Journal::all(node)?;
    if let Some(running) = journals.iter().rposition(|journal| journal.state == State::Running) {
        return Ok(Some(journals.swap_remove(running)));
    }
    Ok(journals.pop().filter(Journal::is_rollback_incomplete))
}

/// Returns the journal of the operation whose process is running, if there is one.
pub fn running(node: &Node) -> anyhow::Result<Option<Journal>> {
    Ok(unfinished_and_alive(node)?.and_then(|(journal, is_alive)| is_alive.then_some(journal)))
}

/// Returns the journal of the unfinished operation, and whether its process is running.
fn unfinished_and_alive(node: &Node) -> anyhow::Result<Option<(Journal, bool)>> {
    let Some(journal) = unfinished(node)? else { return Ok(None) };
    if unit::is_alive(node)? {
        return Ok(Some((journal, true)));
    }
    // Another run may be about to start the unit, so wait for its lock. The unit may also have just finished, so the
    // journal is read last.
    let deadline = Deadline::after(node, LOCK_TIMEOUT);
    let _lock = node.exists(LOCK).then(|| node.lock_shared(LOCK, deadline)).transpose()?;
    let is_alive = unit::is_alive(node)?;
    Ok(unfinished(node)?.map(|journal| (journal, is_alive)))
}

fn wait_for_completion(node: &Node, id: &str, timeout: Duration) -> anyhow::Result<Report> {
    let (mut current, mut remaining) = (Journal::load_existing(node, id)?, timeout);
    while current.state == State::Running {
        current = wait_for_update(node, &current, remaining)?;
        remaining = Duration::from_secs(current.deadline.saturating_sub(journal::unix_seconds(node)))
            + ROLLBACK_TIMEOUT;
    }
    match current.state {
        State::Succeeded => {
            let Journal { id, kind, steps, result, warnings, .. } = current;
            Ok(Report { id, kind, steps, result, warnings, attached: false })
        }
        _ => Err(Failed { journal: current }.into()),
    }
}

/// Waits until an operation finishes or changes its deadline.
fn wait_for_update(node: &Node, previous: &Journal, timeout: Duration) -> anyhow::Result<Journal> {
    let (id, mut polls) = (&previous.id, 0);
    Deadline::after(node, timeout).wait(node, &format!("operation {id} to finish"), POLL_INTERVAL, || {
        let journal = Journal::load_existing(node, id)?;
        if journal.state != State::Running || journal.deadline != previous.deadline {
            return Ok(Progress::Done(journal));
        }
        // If the unit is gone while the journal still says "running", the operation was killed. It may also have just
        // finished between the two checks, so the journal is read again. Querying systemd on every poll would be too
        // expensive.
        polls += 1;
        if polls % 80 == 0 && unit::is_confirmed_stopped(node)? {
            let journal = Journal::load_existing(node, id)?;
            if let Some(reason) = journal.marks.get(journal::SUSPENDED_MARK) {
                anyhow::bail!("{reason}");
            }
            ensure!(
                journal.state != State::Running,
                "{} stopped unexpectedly: {}; run again to finish it or roll it back; its journal is {}/{id}.json",
                journal.title(),
                cause_of_stop(node),
                journal::DIR
            );
            return Ok(Progress::Done(journal));
        }
        let last_step = journal.steps.last().map_or("not started yet", |step| step.name.as_str());
        Ok(Progress::Pending(format!("step {last_step:?}")))
    })
}

/// Explains why an operation's unit has exited without closing its journal.
fn cause_of_stop(node: &Node) -> String {
    // On a full disk, the unit's own error may not reach the system log.
    if tools::mounts::free_kib(node, journal::DIR).is_ok_and(|free| free == 0) {
        return format!(
            "there is no space left on the disk that holds {}, so free up space first",
            journal::DIR
        );
    }
    // The last two lines are usually systemd's report of the exit.
    let tail = run::unit_log_tail(node, unit::NAME, "3").map(|tail| format!(" (last output: {tail})"));
    format!("it was killed, or could not record its progress{}", tail.unwrap_or_default())
}

#[cfg(test)]
mod tests;
