//! Forms a cluster: the preflight checks, creating the cluster, join credentials, admitting a node, and the join.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod admission;
pub mod answer;
pub mod conf_change;
pub mod create;
pub mod credential;
pub mod guests;
pub mod join;
pub mod modules;
pub mod node_lock;
pub mod preflight;
pub mod separation;
pub mod side_effects;
