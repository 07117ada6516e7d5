//! Operations: what changes a node in several steps. Each runs apart from who asked for it, with a journal and
//! a deadline of its own, so that a lost connection stops nothing; who asks again attaches to it, and what a
//! crash left behind is undone before anything else is begun.
//!
//! Each kind implements [`Operation`]; where they run is `unit`.

pub mod audit;
pub mod cluster_lock;
pub mod copies;
mod deferred;
pub mod journal;
mod kind;
mod run;
pub mod snapshot;
mod unit;

use std::fmt;
use std::time::Duration;

use anyhow::{bail, ensure};
use host::deadline::Expired;
use host::{Deadline, Node, Progress};
use serde::Serialize;
use serde_json::Value;

use crate::audit::Origin;
pub use deferred::Deferred;
#[doc(hidden)]
pub use inventory::submit;
pub use journal::{Journal, State, Step};
pub use kind::{Elsewhere, Kind, Operation};
pub use run::Run;
pub use unit::{
    COMMAND, INSTALLER, NAME as UNIT, install, install_as, installer, program, run_unit, until_gone,
};

const LOCK: &str = "/run/sddc-pve/operation.lock";
/// What undoing, or finishing, may take after the deadline: services stop and start, the API comes back, and a lock of the
/// cluster whose holder was killed is anybody's after 120 s.
const UNDO_TIME: Duration = Duration::from_secs(180);
/// How often the journal of a running operation is looked at: an operation has a step every second or so.
const LOOK: Duration = Duration::from_millis(25);

/// What came of an operation that succeeded.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// Id of its journal.
    pub id: String,
    /// What was done.
    pub steps: Vec<Step>,
    /// What it found in the end.
    pub result: Value,
    /// What else is to be known of it.
    pub warnings: Vec<String>,
    /// It was under way already.
    pub attached: bool,
}

/// An operation that ended without success.
#[derive(Debug)]
pub struct Failed {
    /// Its journal at the end.
    pub journal: Journal,
}

impl Failed {
    /// What went wrong, and what became of this node.
    pub fn cause(&self) -> String {
        let error = self.journal.error.as_deref().unwrap_or("it ended without saying why");
        let step =
            self.journal.steps.iter().find(|step| step.status == "failed" && error.contains(&step.detail));
        let step = step.or_else(|| self.journal.steps.iter().rev().find(|step| step.status == "failed"));
        let what = step.map_or(&self.journal.kind, |step| &step.name);
        let end = match (self.journal.state, self.journal.left()) {
            (State::RolledBack, None) => "; everything was undone, and this node is as it was before",
            (State::RolledBack, Some(_)) => "; this node is as it was before",
            _ => "",
        };
        format!("{what}: {error}{end}")
    }
}

impl fmt::Display for Failed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.journal.left().filter(|_| self.journal.state == State::RolledBack) {
            Some(left) => write!(f, "{}, but {left}", self.cause()),
            None => f.write_str(&self.cause()),
        }
    }
}

impl std::error::Error for Failed {}

/// What an earlier operation means for one that is about to begin.
#[derive(Debug)]
pub enum Standing {
    /// Nothing is in the way.
    Clear,
    /// The same was under way and has now ended well.
    Attached(Report),
    /// What a crash left behind was finished; the text says what.
    Finished(Report, String),
    /// What a crash left behind was undone; the text says what.
    Recovered(String),
    /// In check mode: what has not ended and would be settled first.
    Unsettled(String),
}

/// Looks for an operation that has not ended: waits for the same one, refuses beside another one, undoes one
/// whose process is gone. With `is_check` nothing is waited for and nothing undone, only said.
pub fn settle_earlier(
    node: &Node,
    kind: &str,
    target: &str,
    timeout: Duration,
    is_check: bool,
) -> anyhow::Result<Standing> {
    let Some(journal) = unended(node)? else { return Ok(Standing::Clear) };
    let is_same = journal.kind == kind && journal.target == target;
    if unit::is_alive(node)? {
        ensure!(
            is_same,
            "{} is in progress on this node: wait for it, or see \"systemctl status {}\"",
            journal.title(),
            unit::NAME
        );
        if is_check {
            return Ok(Standing::Unsettled(format!(
                "{} is in progress: a real run would wait for it to finish",
                journal.title()
            )));
        }
        let mut report = wait_for_end(node, &journal.id, timeout + UNDO_TIME)?;
        report.attached = true;
        return Ok(Standing::Attached(report));
    }
    if is_check {
        return Ok(Standing::Unsettled(format!(
            "{} was interrupted: a real run would first finish or undo it",
            journal.title()
        )));
    }
    // The state may have changed between the two looks: it is read again under the lock. After a loss of
    // power the directory of the lock is gone.
    node.create_private_dir(host::paths::RUNTIME_DIR)?;
    let lock = node.lock(LOCK, Deadline::after(node, Duration::from_secs(10)))?;
    let Some(mut journal) = unended(node)?.filter(|current| current.id == journal.id) else {
        return settle_earlier(node, kind, target, timeout, is_check);
    };
    let earlier = Kind::named(&journal.kind);
    if !journal.is_half_undone() {
        (earlier.may_settle)(node, &journal, kind, target)?;
    }
    // Of one that is half undone, too, the end is waited for.
    journal.state = State::Running;
    journal.save(node)?;
    let title = journal.title();
    // What goes on gets as much time as it had: packages and guests may need it.
    let given = Duration::from_secs(journal.deadline.saturating_sub(journal.started));
    // It was cut off while its time did not count.
    let given = if given >= run::LONGEST_WORK { timeout } else { given };
    let limit = if earlier.goes_on_after_a_crash { UNDO_TIME.max(given) } else { UNDO_TIME };
    unit::start_recovery(node, &journal, &Origin::of(node), limit)?;
    drop(lock);
    // Finishing has its time, and undoing another, should it fail.
    match wait_for_end(node, &journal.id, limit + UNDO_TIME) {
        Ok(report) => {
            Ok(Standing::Finished(report, format!("{title} was interrupted: it was finished first")))
        }
        Err(error) => match error.downcast_ref::<Failed>().map(|end| &end.journal) {
            Some(end) if end.state == State::RolledBack => {
                let done =
                    if end.left().is_some() { "this node was restored first" } else { "it was undone first" };
                let warnings = [&[done.to_owned()][..], &end.warnings].concat().join("; ");
                Ok(Standing::Recovered(format!("{title} was interrupted: {warnings}")))
            }
            // What it had done by then is seen in the cluster's configuration, and taken into account.
            Some(end) if !end.marks.contains_key(journal::UNDO) => Ok(Standing::Recovered(format!(
                "{title} was interrupted. What it had changed stays: run it again to finish it"
            ))),
            _ => Err(error.context(format!("{title} was interrupted and can't be undone"))),
        },
    }
}

/// Runs an operation to its end, apart from this process where the host can.
pub fn perform<T: Operation>(node: &Node, work: T, timeout: Duration) -> anyhow::Result<Report> {
    wait_for_end(node, &begin(node, work, timeout)?, timeout + UNDO_TIME)
}

/// Begins an operation, and returns its id.
pub fn begin<T: Operation>(node: &Node, work: T, timeout: Duration) -> anyhow::Result<String> {
    node.create_private_dir(host::paths::RUNTIME_DIR)?;
    let lock = node.lock(LOCK, Deadline::after(node, Duration::from_secs(10)))?;
    if let Some(other) = unended(node)? {
        bail!("{} began at the same moment: run again, which waits for it if it is the same", other.title());
    }
    T::make_way(node)?;
    let started = journal::unix_seconds(node);
    let millis = node.now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default().subsec_millis();
    let journal = Journal {
        version: 1,
        id: format!("{started}-{millis:03}-{}-{}", T::KIND, std::process::id()),
        number: Journal::all(node)?.last().map_or(0, |last| last.number) + 1,
        kind: T::KIND.to_owned(),
        target: work.target(),
        program: env!("CARGO_PKG_VERSION").to_owned(),
        started,
        deadline: started + timeout.as_secs(),
        state: State::Running,
        ..Journal::default()
    };
    journal.save(node)?;
    unit::start(node, &journal, work, &Origin::of(node), timeout)?;
    drop(lock);
    Ok(journal.id)
}

/// Waits for the end of an operation for a while; else returns the step that it is at.
pub fn follow(node: &Node, id: &str, patience: Duration) -> anyhow::Result<Progress<Report>> {
    let (mut journal, deadline) = (Journal::of_begun(node, id)?, Deadline::after(node, patience));
    while journal.state == State::Running {
        let own =
            Duration::from_secs(journal.deadline.saturating_sub(journal::unix_seconds(node))) + UNDO_TIME;
        let is_late = journal::unix_seconds(node) > journal.deadline + UNDO_TIME.as_secs();
        journal = match wait_for_news(node, &journal, own.min(deadline.left(node))) {
            Err(error) if deadline.is_over(node) && !is_late => {
                return error.downcast::<Expired>().map(|expired| Progress::Pending(expired.last));
            }
            news => news?,
        };
    }
    wait_for_end(node, id, Duration::ZERO).map(Progress::Done)
}

/// The operation whose journal says that it has not ended; or the last one, where it failed and was undone half.
pub fn unended(node: &Node) -> anyhow::Result<Option<Journal>> {
    let mut journals = Journal::all(node)?;
    if let Some(running) = journals.iter().rposition(|journal| journal.state == State::Running) {
        return Ok(Some(journals.swap_remove(running)));
    }
    Ok(journals.pop().filter(Journal::is_half_undone))
}

fn wait_for_end(node: &Node, id: &str, timeout: Duration) -> anyhow::Result<Report> {
    let (mut ended, mut left) = (Journal::of_begun(node, id)?, timeout);
    while ended.state == State::Running {
        ended = wait_for_news(node, &ended, left)?;
        left = Duration::from_secs(ended.deadline.saturating_sub(journal::unix_seconds(node))) + UNDO_TIME;
    }
    match ended.state {
        State::Succeeded => {
            let Journal { id, steps, result, warnings, .. } = ended;
            Ok(Report { id, steps, result, warnings, attached: false })
        }
        _ => Err(Failed { journal: ended }.into()),
    }
}

/// Until an operation has ended, or has put its deadline off.
fn wait_for_news(node: &Node, known: &Journal, timeout: Duration) -> anyhow::Result<Journal> {
    let (id, mut looks_without_unit) = (&known.id, 0);
    Deadline::after(node, timeout).wait(node, &format!("operation {id} to end"), LOOK, || {
        let journal = Journal::of_begun(node, id)?;
        if journal.state != State::Running || journal.deadline != known.deadline {
            return Ok(Progress::Done(journal));
        }
        // A unit that is gone while its journal still says running was killed. It may also have ended just
        // between the two looks, so one look is not enough; asking systemd each time would cost more than it is worth.
        looks_without_unit += 1;
        if looks_without_unit % 80 == 0 && unit::is_known_to_be_gone(node)? {
            let journal = Journal::of_begun(node, id)?;
            ensure!(
                journal.state != State::Running,
                "{} ended in the middle: it was killed, or could not record its progress{}; run again to finish or undo it; \
                 its journal is {}/{id}.json",
                journal.title(),
                run::tail(node, unit::NAME, "2").map(|last| format!(" (last output: {last})")).unwrap_or_default(),
                journal::DIR
            );
            return Ok(Progress::Done(journal));
        }
        let last = journal.steps.last().map_or("it has not begun", |step| step.name.as_str());
        Ok(Progress::Pending(format!("step {last:?}")))
    })
}

#[cfg(test)]
mod tests;
