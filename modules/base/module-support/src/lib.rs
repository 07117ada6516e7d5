//! Code shared by the Ansible modules in all feature areas: common option definitions, step records, audit logging and
//! operation execution. This crate does not depend on any feature area.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod audit;
pub mod comma_list;
pub mod disk_lists;
pub mod limits;
pub mod requirements;
pub mod session;
pub mod settings;
pub mod shared_spec;
pub mod steps;
