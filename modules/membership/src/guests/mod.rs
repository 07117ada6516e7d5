//! A node's guests come along when it joins. They keep running: a join replaces only `/etc/pve`, so their configurations, and what
//! those need, are packed before and written into the cluster's afterwards. No disk is touched.

mod holdings;
mod luggage;
mod names;
pub mod packed;

pub use holdings::Holdings;
pub use luggage::Luggage;

const STORAGES: &str = "/etc/pve/storage.cfg";
const JOBS: &str = "/etc/pve/jobs.cfg";
/// Backup jobs of Proxmox VE 6 and before.
const CRON: &str = "/etc/pve/vzdump.cron";

#[cfg(test)]
mod tests;
