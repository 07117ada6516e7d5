//! What an operation does, as far as running it needs to know. What kinds there are is up to its implementation.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Journal, Run};
use crate::Node;
use crate::operation::audit::Entry;

/// One kind of operation, implemented by its request. What a crash has left is known by its journal alone.
pub trait Operation {
    /// Its name in journals, messages and the audit trail. Stored, so it never changes.
    const KIND: &'static str;

    /// Whether one that was interrupted continues, and is not undone.
    const GOES_ON_AFTER_A_CRASH: bool = false;

    /// Whether it may wait for operations of other nodes beside its own time: [`Run::wait_for_turn`].
    const MAY_WAIT: bool = false;

    /// What it is about: the same words whenever the same is asked for.
    fn target(&self) -> String;

    /// What the audit trail says of it.
    fn audit_entry(&self) -> Entry;

    /// Does it.
    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value>;

    /// Finishes one whose process was killed; `None` when it is not that far, and has to be undone.
    fn finish(_run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
        Ok(None)
    }

    /// Undoes one, and returns whether the node is now as it was; `false` when nothing can be undone on this node.
    fn undo(_run: &mut Run<'_>) -> anyhow::Result<bool> {
        Ok(false)
    }
}

/// An [`Operation`] of any kind, with everything it needs; may hold secrets.
pub trait Task: DeserializeOwned + Serialize {
    /// What is to be had undone elsewhere when the work was undone here.
    type Withdrawal;

    /// [`Operation::KIND`] of the kind.
    fn kind(&self) -> &'static str;

    /// [`Operation::target`] of the kind.
    fn target(&self) -> String;

    /// [`Operation::audit_entry`] of the kind.
    fn audit_entry(&self) -> Entry;

    /// What is to be had undone elsewhere when the work was undone here.
    fn to_withdraw(&self) -> Option<Self::Withdrawal>;

    /// Stops what of this product is in the way of every operation.
    fn make_way(node: &Node) -> anyhow::Result<()>;

    /// [`Operation::run`] of the kind.
    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value>;

    /// Has it undone elsewhere; returns what came of it.
    fn withdraw(run: &mut Run<'_>, what: &Self::Withdrawal) -> Option<String>;

    /// [`Operation::undo`] of the kind.
    fn undo(kind: &str, run: &mut Run<'_>) -> anyhow::Result<bool>;

    /// Whether what was cut off can be settled now, beside what is asked for, without taking from the node what cannot be had
    /// again.
    fn may_settle(node: &Node, journal: &Journal, kind: &str, target: &str) -> anyhow::Result<()>;

    /// [`Operation::GOES_ON_AFTER_A_CRASH`] of the kind.
    fn goes_on_after_a_crash(kind: &str) -> bool;

    /// [`Operation::MAY_WAIT`] of the kind.
    fn may_wait(&self) -> bool {
        false
    }

    /// [`Operation::finish`] of the kind.
    fn finish(kind: &str, run: &mut Run<'_>) -> anyhow::Result<Option<Value>>;
}
