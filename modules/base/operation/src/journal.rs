//! The journal of an operation. It is a JSON file that is written atomically, so it survives a crash at any point. It
//! is parsed leniently, so other versions of this program can read it. It contains no secrets, and does not depend on
//! how the operation is run.

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use anyhow::Context;
use host::{FileMode, Node};
use result_docs::Documented;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The directory that holds the journals.
pub const DIR: &str = "/var/lib/sddc-pve/operations";
/// The mark of an operation whose rollback failed.
pub const ROLLBACK_MARK: &str = "undo";
/// The value of [`ROLLBACK_MARK`] after the first failed attempt.
pub const ROLLBACK_FAILED_ONCE: &str = "failed";
/// The mark of a failed operation that could not be rolled back yet, and therefore counts as interrupted.
pub(super) const SUSPENDED_MARK: &str = "suspended";
/// The mark that describes what remains on other nodes if the operation is rolled back on this one.
pub(super) const LEFTOVERS_MARK: &str = "left";
/// The mark that describes the state of a node whose operation was neither finished nor left as it was.
pub(super) const ABANDONED_MARK: &str = "abandoned";
/// The mark of an operation that is complete except for publishing its final state.
const CONCLUDED_MARK: &str = "concluded";
/// The number of finished operations whose journals are kept.
const MAX_JOURNALS: usize = 50;

/// The persistent record of one operation.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(default)]
pub struct Journal {
    /// The version of the file format.
    pub version: u32,
    /// The operation ID, which is also the file name without its extension.
    pub id: String,
    /// The sequence number on this node. It determines which operation is the latest, because the clock may be set
    /// back.
    pub number: u64,
    /// The kind of operation, [`super::Operation::KIND`]. It may come from another version of this program.
    pub kind: String,
    /// The node or cluster that the operation affects. The same request always yields the same text.
    pub target: String,
    /// The version of the program that runs the operation.
    #[serde(rename = "program")]
    pub program_version: String,
    /// The start time, as a Unix timestamp.
    pub started: u64,
    /// The time at which the operation times out, as a Unix timestamp.
    pub deadline: u64,
    /// The current state of the operation.
    pub state: State,
    /// The steps so far. While the operation is running, the last one is in progress.
    pub steps: Vec<Step>,
    /// Data needed for a rollback, such as the snapshot ID.
    pub marks: BTreeMap<String, String>,
    /// The value that the operation returned.
    pub result: Value,
    /// The error message, if the operation failed.
    pub error: Option<String>,
    /// Warnings for the caller.
    pub warnings: Vec<String>,
}

/// The state of an operation.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The operation is in progress, or its process was killed.
    Running,
    /// The operation finished successfully.
    Succeeded,
    /// The operation failed and was not rolled back.
    Failed,
    /// The operation failed, and the node was restored to its previous state.
    RolledBack,
    /// A state written by another version of this program.
    #[default]
    #[serde(other)]
    Unknown,
}

impl State {
    /// Returns the name used in the journal file and the audit log.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::RolledBack => "rolled_back",
            Self::Unknown => "unknown",
        }
    }
}

/// A step of an operation.
#[derive(Clone, Debug, Default, Deserialize, Serialize, Documented, PartialEq)]
#[serde(default)]
pub struct Step {
    /// Name of the step.
    pub name: String,
    /// V(ok), V(failed) or, for a step that has not ended, V(running).
    pub status: String,
    /// Duration of the step, in seconds.
    pub elapsed: f64,
    /// What the step found. Empty if there is nothing to report.
    pub detail: String,
}

impl Journal {
    /// Writes the journal to its file.
    pub fn save(&self, node: &Node) -> anyhow::Result<()> {
        node.create_private_dir(DIR)?;
        let text = serde_json::to_vec(self).context("cannot serialise the journal as JSON")?;
        node.write(&path(&self.id), &text, FileMode::Private).map(|_| ())
    }

    /// Saves the final state as a mark, while the journal's state is still `running`. Waiting callers must not see the
    /// final state until it is in the audit log.
    pub(super) fn save_conclusion(&mut self, node: &Node) -> anyhow::Result<()> {
        let final_state = std::mem::replace(&mut self.state, State::Running);
        self.marks.insert(CONCLUDED_MARK.to_owned(), final_state.as_str().to_owned());
        let saved = self.save(node);
        self.state = final_state;
        self.marks.remove(CONCLUDED_MARK);
        saved
    }

    /// Returns the final state of an operation that was interrupted just before publishing it.
    pub(super) fn concluded(&self) -> Option<State> {
        let name = self.marks.get(CONCLUDED_MARK)?;
        [State::Succeeded, State::Failed, State::RolledBack].into_iter().find(|state| state.as_str() == name)
    }

    /// Loads the journal with the given ID. Returns `None` if it does not exist or cannot be parsed.
    pub fn load(node: &Node, id: &str) -> anyhow::Result<Option<Self>> {
        let text = node.read(&path(id))?;
        Ok(text.and_then(|text| serde_json::from_str(&text).ok()))
    }

    /// Loads the journal of an operation that is known to have started, and fails if it is missing.
    pub(super) fn load_existing(node: &Node, id: &str) -> anyhow::Result<Self> {
        Self::load(node, id)?.with_context(|| {
            format!("the journal of operation {id} is missing from {DIR}: run again to check the result")
        })
    }

    /// Returns all journals, oldest first.
    pub fn all(node: &Node) -> anyhow::Result<Vec<Self>> {
        let names = node.list(DIR)?;
        let ids = names.iter().filter_map(|name| name.strip_suffix(".json"));
        let mut journals = Vec::new();
        for id in ids.filter(|id| !id.starts_with('.')) {
            journals.extend(Self::load(node, id)?);
        }
        journals.sort_by(|a, b| (a.number, a.started, &a.id).cmp(&(b.number, b.started, &b.id)));
        Ok(journals)
    }

    /// Whether the rollback failed and has not been retried yet.
    pub(super) fn is_rollback_incomplete(&self) -> bool {
        self.marks.get(ROLLBACK_MARK).is_some_and(|value| value == ROLLBACK_FAILED_ONCE)
    }

    /// Returns what the operation left on other nodes, and how to clean it up.
    pub fn remote_leftovers(&self) -> Option<&str> {
        self.marks.get(LEFTOVERS_MARK).map(String::as_str)
    }

    /// Returns the description of the operation for use in messages.
    pub fn title(&self) -> String {
        format!("{} of {} (operation {})", self.kind, self.target, self.id)
    }
}

/// Removes the journals of the oldest finished operations.
pub fn prune(node: &Node) -> anyhow::Result<()> {
    let finished: Vec<Journal> =
        Journal::all(node)?.into_iter().filter(|journal| journal.state != State::Running).collect();
    for journal in &finished[..finished.len().saturating_sub(MAX_JOURNALS)] {
        // Also remove any temporary file left by a process that was killed while writing the journal.
        node.remove_with_temp_files(&path(&journal.id))?;
    }
    Ok(())
}

/// Returns the node's current time as a Unix timestamp.
pub fn unix_seconds(node: &Node) -> u64 {
    node.now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

fn path(id: &str) -> String {
    format!("{DIR}/{id}.json")
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn known_fields_are_read_from_a_journal_of_a_later_version() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let text = r#"{"version": 9, "id": "1-merge", "kind": "merge", "state": "paused", "new": [1], "target": "x"}"#;
        fake.write(&path("1-merge"), text);
        let journal = Journal::load(&fake.node(), "1-merge").unwrap().unwrap();
        assert_eq!(
            (journal.kind.as_str(), journal.state, journal.target.as_str()),
            ("merge", State::Unknown, "x")
        );
    }

    #[test]
    fn a_truncated_journal_is_skipped_without_hiding_others() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        Journal { id: "2-join".into(), ..Journal::default() }.save(&node).unwrap();
        fake.write(&path("1-join"), "{\"id\": \"1-jo");
        let ids: Vec<String> = Journal::all(&node).unwrap().into_iter().map(|journal| journal.id).collect();
        assert_eq!(ids, ["2-join"]);
    }

    #[test]
    fn only_the_oldest_finished_journals_are_pruned() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        for number in 0..60 {
            let state = if number == 0 { State::Running } else { State::Succeeded };
            // The clock was set back before the last operation.
            let started = if number == 59 { 1 } else { 100 + number };
            Journal { id: format!("{number:02}"), number, started, state, ..Journal::default() }
                .save(&node)
                .unwrap();
        }
        let temp_file = format!("{DIR}/.05.json.sddc.7");
        fake.write(&temp_file, "{\"id\"");
        prune(&node).unwrap();
        assert!(!node.exists(&temp_file), "the temporary file of a pruned journal was not removed");
        let remaining: Vec<String> =
            Journal::all(&node).unwrap().into_iter().map(|journal| journal.id).collect();
        assert_eq!(
            (remaining.len(), [&*remaining[0], &*remaining[1], &*remaining[50]]),
            (51, ["00", "10", "59"])
        );
    }
}
