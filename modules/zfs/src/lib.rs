//! Local ZFS: creates or imports a node's pool and adds its storage, replaces a pool's disks, and starts the guests of a
//! lost node from their replicas. Nothing in this crate destroys a pool or a dataset.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod encryption;
mod failover;
mod import;
mod layout;
pub mod modules;
mod mount_points;
mod pool;
mod replacement;
mod request;
mod storage;
