//! From one major release of Proxmox VE to the next: what prevents it, Ceph's release before it, and the packages of one node. What
//! differs between releases is data, in [`releases`]. Guests and the reboot are the business of [`super::maintenance`].

pub mod ceph;
mod checklist;
pub mod checks;
mod conffiles;
mod dist_upgrade;
pub mod finish;
pub mod install;
mod record;
pub mod releases;
mod sources;
#[cfg(test)]
mod tests;

use std::time::Duration;

use anyhow::{Context, bail};
use host::Node;
use tools::packages;

pub use record::{Stage, stage};

const TOOL_TIMEOUT: Duration = Duration::from_secs(120);

/// The major release that is installed.
pub fn installed(node: &Node) -> anyhow::Result<u32> {
    let text = "pve-manager is not installed, or is held or half configured: \"dpkg --configure -a\" finishes an installation";
    Ok(packages::pve_version(node)?.context(text)?.major)
}

/// Refuses where an upgrade has begun and the node does not run the new release yet.
pub fn ensure_not_under_way(node: &Node) -> anyhow::Result<()> {
    match stage(node)? {
        None | Some(Stage::Rebooted) => Ok(()),
        Some(_) => bail!("the upgrade of this node is not finished: run sddc.pve.upgrade first"),
    }
}

fn has_backup_server(node: &Node) -> anyhow::Result<bool> {
    Ok(packages::unpacked_version(node, "proxmox-backup-server")?.is_some())
}

/// Proxmox's programs that check this node.
fn checklists(node: &Node, release: &releases::Release) -> anyhow::Result<Vec<&'static str>> {
    let of_backups = has_backup_server(node)?.then_some(release.backup_checklist);
    Ok([release.checklist].into_iter().chain(of_backups).collect())
}
