//! Servicing of a running cluster: node maintenance with guest migration, package updates, the major upgrade, and the
//! shutdown and start of the whole cluster.

pub mod maintenance;
pub mod modules;
pub mod outage;
pub mod upgrade;
