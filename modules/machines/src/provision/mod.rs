//! How a bare machine becomes a node: a service hands each machine that is to be installed its answer, once, and hears from
//! it when it is installed.
//!
//! `wanted` completes an answer file, which is a `draft` until then, by what the inventory says; `disks` names disks by what lasts, `check`
//! refuses what would not work, `plan` says whose disks may be wiped. An `order` is kept for each node; the `service` answers by the orders,
//! where `sender` does not doubt who asks, and `unit` has it run.

mod answer;
mod check;
mod disks;
mod draft;
mod machine;
pub mod order;
mod places;
pub mod plan;
mod sender;
mod service;
pub mod unit;
pub mod wanted;

pub use places::Places;
