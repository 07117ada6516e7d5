//! A deterministic simulation of a Proxmox VE cluster, in which the real playbooks and modules run.
//!
//! A [`Scenario`] is a starting state, a playbook and a goal. A [`Case`] runs the playbook with faults, clears them,
//! runs the playbook again, and checks invariants that are read from the simulated world rather than from the product.

mod advice;
mod api;
mod case;
mod claims;
mod controller;
mod faults;
mod file_calls;
mod invariants;
mod network;
mod node;
mod prediction;
mod process;
mod programs;
mod random;
mod scenarios;
mod scheduler;
mod survey;
#[cfg(test)]
mod tests;
mod world;

pub use case::{Case, Recovery, Report};
pub use faults::Fault;
pub use prediction::{Moment, predict};
pub use scenarios::{SCENARIOS, Scenario};
pub use survey::{run_all, single_faults, table};
pub use world::Effect;
