//! Shuts the whole cluster down and starts it again, in the order of pveceph(1), "Shutdown Proxmox VE + Ceph HCI Cluster". The start
//! also releases the guests of restored and reinstalled nodes.
//!
//! One node leads the shutdown, and needs no controller once it has begun. The start has no leader: each node waits for the cluster at
//! its boot and starts its own guests, since the controller may be one of them.

mod disks;
pub mod failback;
mod hold;
pub mod member;
mod progress;
mod record;
mod replicas;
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

pub use hold::{Hold, hold_services, is_holding};

const TOOL_TIMEOUT: Duration = Duration::from_secs(30);
const LOOK: Duration = Duration::from_secs(1);
