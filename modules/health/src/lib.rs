//! Monitors the health of a running cluster: health checks, root cause analysis and metrics for alerting.

pub mod causes;
mod ignoring;
pub mod modules;
pub mod monitor;
pub mod validate;
