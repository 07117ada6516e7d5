//! pmxcfs, the cluster file system mounted on /etc/pve. `tree` holds the data, `store` persists it, and `cfs` decides
//! when it may change. `operations` and `filesystem` implement FUSE, `monitor` watches corosync, and `daemon` is the
//! entry point.

mod cfs;
mod cluster_info;
mod daemon;
mod filesystem;
pub mod listings;
mod monitor;
mod operations;
mod store;
mod tree;
mod virtual_files;

#[cfg(test)]
mod mount_tests;

pub use cfs::{DATABASE, STOPPED_MARKER, now};
pub use cluster_info::QuorumView;
pub use daemon::run;
pub use store::LocalDatabase;
