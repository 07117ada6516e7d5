//! The Ansible module protocol: the Rust counterpart of Python's `AnsibleModule`.
//!
//! A module consists of a static `Spec`, whose options are derived from a struct with `Options`, and a function that
//! takes an `Invocation` and returns an `Outcome` or a `Failure`. Their fields are those of a struct with `Returns`.
//!
//! `main` does the rest. It selects the module, reads and validates its arguments, redacts secrets, logs the invocation
//! and always prints exactly one JSON object. This crate does not depend on what any particular module does.

// The derived code refers to this crate by name, including in the crate's own tests.
#[cfg(test)]
extern crate self as ansible_module;

pub mod argspec;
pub mod convert;
#[doc(hidden)]
pub mod derived;
#[cfg(feature = "docs")]
pub mod docs;
mod emit;
mod entry;
mod help;
mod input;
pub mod interrupt;
mod invocation;
mod journal;
mod manual;
mod options;
mod outcome;
pub mod python;
pub mod redact;
mod returns;
mod shorten;
pub mod soundness;
mod spec;
pub mod validate;

pub use ansible_module_derive::{Choices, Options, Returns};
pub use entry::{call, main, main_with};
pub use input::{MAX_INPUT_BYTES, MAX_INPUT_VALUES};
pub use invocation::{AnyModule, Invocation, Module};
pub use manual::{Attribute, SeeAlso, Spec, Support};
pub use options::{OptionType, Options};
pub use outcome::{Diff, Failure, ModuleResult, Outcome};
pub use result_docs::{Documented, Field};
pub use returns::Returns;
pub use spec::{DefaultValue, Kind, ListLimit, Opt, Relations, RequiredIf};
