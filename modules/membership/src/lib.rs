//! Who is in the cluster: planning it, making it, and every way in and out.
//!
//! Five words for leaving: a node that never came up is *withdrawn*; one that was a member is *removed* by the others; both are
//! *delisted*, which is one entry of corosync.conf. A node that is *separated* runs alone again, and one that is *reset* has
//! nothing left of its cluster.

pub mod admission;
pub mod answer;
pub mod belongings;
pub mod claim;
pub mod create;
pub mod credential;
mod delist;
pub mod dependents;
pub mod effects;
pub mod guests;
mod head_start;
pub mod join;
pub mod links;
pub mod modules;
pub mod plan;
mod pmxcfs_down;
pub mod preflight;
pub mod qdevice;
pub mod recovery;
pub mod reload;
pub mod removal;
pub mod reset;
pub mod revoked_keys;
pub mod separation;
pub mod trust;
pub mod withdrawal;
