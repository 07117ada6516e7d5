//! The ways in which a node leaves a cluster.
//!
//! - [`withdrawal`]: the members delete a node that was added to `corosync.conf` but never came online.
//! - [`removal`]: the members delete a node that was a member, and its files.
//! - `delist`: the edit of `corosync.conf` that both of these make.
//! - [`separation`]: a node stops corosync and runs standalone again.
//! - [`reset`]: a node also deletes all that it has of its cluster.

mod delist;
pub mod removal;
pub mod reset;
pub mod separation;
pub mod withdrawal;
