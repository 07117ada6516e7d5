//! The Ansible module protocol: what `AnsibleModule` is to a Python module.
//!
//! A module is a `Spec` (one static table, with the `Options` of a struct) and a function from an `Invocation` to an
//! `Outcome` or a `Failure`.
//!
//! `main` does the rest: finds the module, reads and checks its arguments, redacts, logs, and prints exactly one
//! JSON object whatever happens. This crate knows nothing about what any module does.

// The derived code names this crate.
#[cfg(test)]
extern crate self as ansible_module;

pub mod argspec;
pub mod convert;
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
mod shorten;
pub mod soundness;
mod spec;
pub mod validate;

pub use ansible_module_derive::{Choices, Options};
pub use entry::{main, main_with};
pub use input::{MOST_BYTES, MOST_VALUES};
pub use invocation::{Invocation, Module};
pub use manual::{Attribute, Ret, SeeAlso, Spec, Support};
pub use options::{OptionType, Options, OrDefault, derived};
pub use outcome::{Diff, Failure, Outcome};
pub use spec::{Kind, Most, Opt, Preset, Relations, RequiredIf};
