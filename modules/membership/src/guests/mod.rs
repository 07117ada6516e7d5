//! The join of a node with its guests. They keep running: a join replaces only `/etc/pve`, so their configurations and everything that
//! those need are saved before, and written to the cluster afterwards. No disk is touched.

mod cluster;
mod definitions;
pub(crate) mod firewall;
mod import;
mod jobs;
mod leases;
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

const STORAGES: &str = "/etc/pve/storage.cfg";
const JOBS: &str = "/etc/pve/jobs.cfg";
/// Backup jobs of Proxmox VE 6 and before.
const CRON: &str = "/etc/pve/vzdump.cron";

/// A file of `/etc/pve`; empty if it does not exist.
fn read(node: &host::Node, path: &str) -> anyhow::Result<String> {
    Ok(node.pmxcfs().read(path)?.unwrap_or_default())
}

#[cfg(test)]
mod tests;
