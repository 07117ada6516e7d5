//! The registry of operation kinds. A crate defines a kind by implementing [`Operation`] for a request type and calling
//! [`register!`](crate::register). The registration lets the program find the implementation for a journal.

use host::Node;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Journal, Run, unit};
use crate::audit::{Entry, Origin};

/// A kind of operation, implemented by its request type. The request may hold secrets, so after a crash only the
/// journal is available.
pub trait Operation: DeserializeOwned + Serialize {
    /// The result, which is stored in the journal. A later release must be able to read it.
    type Output: DeserializeOwned + Serialize;

    /// The name of the kind in journals, messages and the audit log. It is stored on disk, so it must never change.
    const KIND: &'static str;

    /// Whether an interrupted operation is resumed instead of rolled back.
    const RESUMES_AFTER_CRASH: bool = false;

    /// Whether the operation may wait for operations on other nodes. That time does not count towards its own timeout.
    /// See [`Run::wait_for_other_nodes`].
    const MAY_WAIT: bool = false;

    /// Describes what the operation affects. The same request must always yield the same text.
    fn target(&self) -> String;

    /// Returns the operation's entry for the audit log.
    fn audit_entry(&self) -> Entry;

    /// Runs just before the operation starts, when no other one can. It fails if the request has become outdated since
    /// it was planned, and stops anything that conflicts with it.
    fn before_start(&self, _node: &Node) -> anyhow::Result<()> {
        Ok(())
    }

    /// Returns the rollback to perform on other nodes after the operation has been rolled back on this one.
    fn remote_rollback(&self) -> Option<RemoteRollback> {
        None
    }

    /// Performs the operation and returns its result.
    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Self::Output>;

    /// Returns the reason, if any, why an operation that has just failed must not be rolled back now. The operation then
    /// counts as interrupted, and the next run recovers it.
    fn obstacle_to_rollback(_run: &Run<'_>) -> Option<String> {
        None
    }

    /// Fails if recovering an interrupted operation would irreversibly destroy something on the node. `kind` and
    /// `target` describe the newly requested operation.
    fn ensure_recoverable(
        _node: &Node,
        _journal: &Journal,
        _kind: &str,
        _target: &str,
    ) -> anyhow::Result<()> {
        Ok(())
    }

    /// Finishes an operation whose process was killed. Returns `None` if it had not progressed far enough and must be
    /// rolled back.
    fn finish(_run: &mut Run<'_>) -> anyhow::Result<Option<Self::Output>> {
        Ok(None)
    }

    /// Rolls the operation back. Returns true if the node is in its previous state, or false if there is nothing that
    /// can be rolled back on this node.
    fn roll_back(_run: &mut Run<'_>) -> anyhow::Result<bool> {
        Ok(false)
    }
}

/// A function that rolls back an operation on other nodes and returns a message about the result.
pub type RemoteRollback = Box<dyn FnOnce(&mut Run<'_>) -> Option<String>>;

/// A type-erased [`Operation`], for code that has only the operation's journal.
pub struct Kind {
    name: &'static str,
    pub(crate) resumes_after_crash: bool,
    pub(crate) ensure_recoverable: fn(&Node, &Journal, &str, &str) -> anyhow::Result<()>,
    pub(crate) run_request: fn(&Node, Journal) -> anyhow::Result<()>,
    pub(crate) recover: fn(Run<'_>, &Origin) -> anyhow::Result<()>,
}

inventory::collect!(Kind);

/// Registers an [`Operation`] in every binary that links it.
#[macro_export]
macro_rules! register {
    ($request:ty) => {
        $crate::submit!($crate::Kind::of::<$request>());
    };
}

impl Kind {
    /// Returns the kind for a request type.
    pub const fn of<T: Operation>() -> Self {
        Self {
            name: T::KIND,
            resumes_after_crash: T::RESUMES_AFTER_CRASH,
            ensure_recoverable: T::ensure_recoverable,
            run_request: unit::run_request::<T>,
            recover: |run, origin| run.recover::<T>(origin),
        }
    }

    /// Returns the names of all kinds registered in this binary.
    pub fn names() -> impl Iterator<Item = &'static str> {
        inventory::iter::<Self>().map(|kind| kind.name)
    }

    pub(crate) fn by_name(name: &str) -> &'static Self {
        static UNKNOWN: Kind = Kind::of::<UnknownKind>();
        inventory::iter::<Self>().find(|kind| kind.name == name).unwrap_or(&UNKNOWN)
    }
}

/// A placeholder for a kind from another version of this program. Such an operation is neither finished nor rolled
/// back.
#[derive(Deserialize, Serialize)]
enum UnknownKind {}

impl Operation for UnknownKind {
    type Output = ();

    const KIND: &'static str = "";

    fn target(&self) -> String {
        match *self {}
    }

    fn audit_entry(&self) -> Entry {
        match *self {}
    }

    fn run(self, _: &mut Run<'_>) -> anyhow::Result<()> {
        match self {}
    }
}
