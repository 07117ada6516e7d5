//! The upgrade from one major release of Proxmox VE to the next: the pre-checks, the preceding Ceph upgrade, and the
//! package installation on one node. Everything that differs between releases is data in [`releases`]. Guests and the
//! reboot are handled by [`super::maintenance`].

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

/// Returns the installed major release of Proxmox VE.
pub fn installed(node: &Node) -> anyhow::Result<u32> {
    let message = "pve-manager is not installed, is on hold or is half-configured: to finish an interrupted installation, run \
         \"dpkg --configure -a\"";
    Ok(packages::pve_version(node)?.context(message)?.major)
}

/// Fails if an upgrade has begun and the node is not yet running the new release.
pub fn ensure_not_in_progress(node: &Node) -> anyhow::Result<()> {
    match stage(node)? {
        None | Some(Stage::Rebooted) => Ok(()),
        Some(_) => bail!("the upgrade of this node is not finished: run sddc.pve.upgrade first"),
    }
}

fn has_backup_server(node: &Node) -> anyhow::Result<bool> {
    Ok(packages::unpacked_version(node, "proxmox-backup-server")?.is_some())
}

/// Returns the Proxmox upgrade checklist programs that apply to this node.
fn checklists(node: &Node, release: &releases::Release) -> anyhow::Result<Vec<&'static str>> {
    let backup_checklist = has_backup_server(node)?.then_some(release.backup_checklist);
    Ok([release.checklist].into_iter().chain(backup_checklist).collect())
}
