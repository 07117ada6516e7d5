//! Servicing of a running cluster: node maintenance with guest migration, package updates, the major upgrade, and the
//! shutdown and start of the whole cluster.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod boot;
pub mod maintenance;
pub mod modules;
pub mod outage;
mod resumable;
pub mod upgrade;
