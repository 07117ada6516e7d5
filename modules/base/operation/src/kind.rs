//! The kinds of operation. Each area brings its own: a request that implements [`Operation`], and [`register!`](crate::register)
//! beside it, by which the program finds the kind of a journal.

use host::Node;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Journal, Run, unit};
use crate::audit::{Entry, Origin};

/// One kind of operation, implemented by its request, which may hold secrets. What a crash has left is known by its journal alone.
pub trait Operation: DeserializeOwned + Serialize {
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

    /// Stops what is in its way, before it begins.
    fn make_way(_node: &Node) -> anyhow::Result<()> {
        Ok(())
    }

    /// What is to be undone on other nodes once it is undone on this one.
    fn elsewhere(&self) -> Option<Elsewhere> {
        None
    }

    /// Does it.
    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value>;

    /// Refuses to settle one that was cut off where that would take from the node what cannot be had again. `kind` and `target` are
    /// those of the operation that is asked for now.
    fn may_settle(_node: &Node, _journal: &Journal, _kind: &str, _target: &str) -> anyhow::Result<()> {
        Ok(())
    }

    /// Finishes one whose process was killed; `None` when it is not that far, and has to be undone.
    fn finish(_run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
        Ok(None)
    }

    /// Undoes one, and returns whether the node is now as it was; `false` when nothing can be undone on this node.
    fn undo(_run: &mut Run<'_>) -> anyhow::Result<bool> {
        Ok(false)
    }
}

/// Undoes an operation on other nodes; returns what came of it.
pub type Elsewhere = Box<dyn FnOnce(&mut Run<'_>) -> Option<String>>;

/// An [`Operation`] as a program knows it that has only its journal.
pub struct Kind {
    name: &'static str,
    pub(crate) goes_on_after_a_crash: bool,
    pub(crate) may_settle: fn(&Node, &Journal, &str, &str) -> anyhow::Result<()>,
    pub(crate) run_assigned: fn(&Node, Journal) -> anyhow::Result<()>,
    pub(crate) recover: fn(Run<'_>, &Origin) -> anyhow::Result<()>,
}

inventory::collect!(Kind);

/// Makes an [`Operation`] known to every program that has it.
#[macro_export]
macro_rules! register {
    ($request:ty) => {
        $crate::submit!($crate::Kind::of::<$request>());
    };
}

impl Kind {
    /// The kind of a request.
    pub const fn of<T: Operation>() -> Self {
        Self {
            name: T::KIND,
            goes_on_after_a_crash: T::GOES_ON_AFTER_A_CRASH,
            may_settle: T::may_settle,
            run_assigned: unit::run_assigned::<T>,
            recover: |run, origin| run.recover::<T>(origin),
        }
    }

    /// The names of all that this program has.
    pub fn names() -> impl Iterator<Item = &'static str> {
        inventory::iter::<Self>().map(|kind| kind.name)
    }

    pub(crate) fn named(name: &str) -> &'static Self {
        static FOREIGN: Kind = Kind::of::<Foreign>();
        inventory::iter::<Self>().find(|kind| kind.name == name).unwrap_or(&FOREIGN)
    }
}

/// Another version's kind: it is neither finished nor undone.
#[derive(Deserialize, Serialize)]
enum Foreign {}

impl Operation for Foreign {
    const KIND: &'static str = "";

    fn target(&self) -> String {
        match *self {}
    }

    fn audit_entry(&self) -> Entry {
        match *self {}
    }

    fn run(self, _: &mut Run<'_>) -> anyhow::Result<Value> {
        match self {}
    }
}
