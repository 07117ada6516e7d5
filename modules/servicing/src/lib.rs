//! Work on the nodes of a cluster that runs: out of service and back with their guests, updates, and the major upgrade.

pub mod maintenance;
pub mod modules;
pub mod upgrade;
