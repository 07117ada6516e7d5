//! Shuts the whole cluster down and starts it again, in the order given in pveceph(1), "Shutdown Proxmox VE + Ceph HCI
//! Cluster". The startup also releases the guests of restored and reinstalled nodes.
//!
//! One node leads the shutdown and does not need the controller once it has begun. The startup has no leader: at boot,
//! each node waits for the cluster and starts its own guests, because the controller may be one of those guests.

mod disks;
pub mod failback;
mod jobs;
pub mod member;
mod progress;
mod record;
mod replica_advice;
pub mod replicas;
mod resources;
pub mod restored;
pub mod selection;
pub mod shutdown;
pub mod start;
mod starting;
mod stopping;
#[cfg(test)]
mod tests;

use std::time::Duration;

const TOOL_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
