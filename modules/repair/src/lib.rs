//! Repairs a running cluster and the trust between its members, and changes its links and its quorum device.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod links;
pub mod modules;
pub mod qdevice;
pub mod recovery;
pub mod trust;
