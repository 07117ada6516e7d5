//! Health of a running cluster: the checks, the analysis of root causes, and the metrics for alerting.

pub mod causes;
pub mod modules;
pub mod monitor;
pub mod validate;
