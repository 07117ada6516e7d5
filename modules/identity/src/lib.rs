//! Changes the management address or the name of a cluster member while its guests keep running.
//!
//! Both changes are recorded in /etc/pve before they begin. Every step compares the node with that record, so a run that
//! was interrupted is completed by the next one.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod address;
mod admin_user;
mod edit;
mod members;
mod mentions;
pub mod modules;
mod name;
mod record;
