//! The steps that every change to the corosync.conf of a running cluster shares.

pub mod conf_guard;
pub mod delist;
pub mod expected_votes;
pub mod reload;
