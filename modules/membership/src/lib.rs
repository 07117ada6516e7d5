//! Cluster membership: planning and creating a cluster, adding and removing nodes, and repairing the cluster.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod admission;
pub mod answer;
pub mod conf_guard;
pub mod create;
pub mod credential;
pub mod dependents;
pub mod guests;
mod head_start;
pub mod join;
pub mod leave;
pub mod link_networks;
pub mod links;
pub mod local_config;
pub mod member_keys;
pub mod modules;
mod newer_release;
pub mod node_lock;
pub mod plan;
mod pmxcfs_down;
pub mod preflight;
pub mod qdevice;
pub mod recovery;
pub mod reload;
pub mod revoked_keys;
pub mod side_effects;
pub mod trust;
