//! What is wrong with a cluster that runs: its checks, their causes, and the metrics for alerts.

pub mod causes;
pub mod modules;
pub mod monitor;
pub mod validate;
