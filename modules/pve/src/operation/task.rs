//! What an operation does, as far as running it needs to know. What kinds there are is told by who implements it.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Journal, Kind, Run};
use crate::Node;
use crate::operation::audit::Entry;

/// What an operation is to do, with everything it needs; may hold secrets. What a crash has left is known by its journal alone.
pub trait Task: DeserializeOwned + Serialize {
    /// What is to be had undone elsewhere when the work was undone here.
    type Withdrawal;

    /// Its kind.
    fn kind(&self) -> Kind;

    /// What it is about: the same words whenever the same is asked for.
    fn target(&self) -> String;

    /// What the audit trail says of it.
    fn audit_entry(&self) -> Entry;

    /// What is to be had undone elsewhere when the work was undone here.
    fn to_withdraw(&self) -> Option<Self::Withdrawal>;

    /// Stops what of this product is in the way of every operation.
    fn make_way(node: &Node) -> anyhow::Result<()>;

    /// Does it.
    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value>;

    /// Has it undone elsewhere; tells what came of it.
    fn withdraw(run: &mut Run<'_>, what: &Self::Withdrawal) -> Option<String>;

    /// Undoes what an operation of a kind has done, from its journal alone. Tells whether the node is now as it
    /// was; `false` when there is nothing that can be undone on this node.
    fn undo(kind: Kind, run: &mut Run<'_>) -> anyhow::Result<bool>;

    /// Whether what was cut off can be settled now, beside what is asked for, without taking from the node what cannot be had
    /// again.
    fn may_settle(node: &Node, journal: &Journal, kind: Kind, target: &str) -> anyhow::Result<()>;

    /// Whether what was cut off is not taken back, but goes on.
    fn goes_on_after_a_crash(kind: Kind) -> bool;

    /// Finishes what an operation of a kind has all but done when its process was killed; `None` when it is not that
    /// far, and has to be undone.
    fn finish(kind: Kind, run: &mut Run<'_>) -> anyhow::Result<Option<Value>>;
}
