//! Monitors the health of a running cluster: health checks, root cause analysis and metrics for alerting.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod causes;
pub mod forecast;
mod ignoring;
pub mod modules;
pub mod monitor;
pub mod validate;
