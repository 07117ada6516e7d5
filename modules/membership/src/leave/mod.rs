//! The ways in which a node leaves a cluster.
//!
//! - [`withdrawal`]: a member deletes a node that was added to `corosync.conf` but never came online.
//! - [`removal`]: a member deletes a node that was a member, along with its files.
//! - `delist`: the change to `corosync.conf` that both of these make.
//! - [`separation`]: a node stops corosync and becomes standalone again.
//! - [`reset`]: a node separates itself and also deletes all data of its former cluster.

mod delist;
pub mod removal;
pub mod reset;
pub mod separation;
pub mod withdrawal;
