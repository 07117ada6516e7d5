//! Changes which nodes are members of a cluster: plans the joins, and removes and resets nodes.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod leave;
pub mod modules;
pub mod plan;
