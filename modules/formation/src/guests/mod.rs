//! Imports a joining node's guests into the cluster.
//!
//! The guests keep running. A join replaces only `/etc/pve`, so the guest configurations and everything they depend on
//! are saved beforehand and written to the cluster afterwards. No disks are modified.

mod aliases;
mod cluster;
mod definitions;
pub(crate) mod firewall;
mod id_policy;
mod import;
mod jobs;
mod leases;
pub mod local_config;
mod obstacles;
mod properties;
pub(crate) mod restart;
mod secrets;
pub mod staging;
mod storages;

pub use cluster::{Assessment, ClusterResources};
pub use import::GuestImport;
pub use secrets::Scope;
pub(crate) use storages::is_public;

const STORAGES: &str = formats::storages::PATH;
const JOBS: &str = formats::jobs::PATH;
/// The file that holds backup jobs in Proxmox VE 6 and earlier.
const CRON: &str = formats::vzdump_cron::PATH;

/// Reads a file in `/etc/pve`. Returns an empty string if the file does not exist.
fn read(node: &host::Node, path: &str) -> anyhow::Result<String> {
    Ok(formats::encoding::decode(&node.pmxcfs().read_bytes(path)?.unwrap_or_default()))
}

#[cfg(test)]
mod tests;
