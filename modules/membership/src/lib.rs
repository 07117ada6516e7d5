//! Who is in the cluster: planning it, making it, and every way in and out.

pub mod admission;
pub mod answer;
pub mod belongings;
pub mod claim;
pub mod create;
pub mod credential;
pub mod dependents;
pub mod effects;
pub mod guests;
mod head_start;
pub mod join;
pub mod leave;
pub mod links;
pub mod modules;
pub mod plan;
mod pmxcfs_down;
pub mod preflight;
pub mod qdevice;
pub mod recovery;
pub mod reload;
pub mod revoked_keys;
pub mod trust;
