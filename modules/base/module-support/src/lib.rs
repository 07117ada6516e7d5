//! Code shared by the modules of all areas: common option definitions, step records, the audit log, and running an
//! operation. This crate does not depend on any area.

pub mod audit;
pub mod comma_list;
pub mod limits;
pub mod requirements;
pub mod session;
pub mod settings;
pub mod shared_spec;
pub mod steps;
