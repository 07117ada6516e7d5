//! Installs Proxmox VE on a Debian host in three stages, in the order given in the Proxmox guide. The host reboots
//! after each of the first two stages, and rolls back automatically unless a new connection confirms that it is still
//! reachable.

pub mod boot;
pub mod checks;
mod conversion;
mod name;
pub mod preview;
mod record;
mod sources;
mod stages;
mod usage;

use anyhow::Context;
use formats::corosync_conf::{AUTHKEY, LOCAL_CONF};
use host::Node;
use tools::packages;

pub use record::{Record, Stage};
pub use stages::{Request, TARGET};
pub use usage::Usage;

/// Returns the next stage to run, or `None` if Proxmox VE was installed on the node by other means.
pub fn next_stage(node: &Node) -> anyhow::Result<Option<Stage>> {
    match Record::read(node)? {
        Some(record) => Ok(Some(record.stage)),
        None if is_member(node) && packages::pve_version_of_member(node)?.is_some() => Ok(None),
        None => Ok(packages::pve_version(node)?.is_none().then_some(Stage::Kernel)),
    }
}

/// Refuses to resume an unfinished installation if the host has since joined a cluster or has guests.
pub fn ensure_not_in_use(node: &Node, guest_count: usize) -> anyhow::Result<()> {
    let reason = match guest_count {
        _ if is_member(node) => "is a member of a cluster",
        0 => return Ok(()),
        _ => "has guests",
    };
    anyhow::bail!(
        "this host {reason}, but its installation on Debian is unfinished, and resuming it would reboot the host or \
         remove kernels. If the host works as it is, remove {}. Otherwise, migrate its guests, remove it from its \
         cluster and run this again",
        record::FILE
    )
}

/// Returns whether the host is a cluster member. The corosync key is checked too, because Debian's corosync package
/// ships an example configuration but no key.
fn is_member(node: &Node) -> bool {
    node.exists(LOCAL_CONF) && node.exists(AUTHKEY)
}

fn running_kernel(node: &Node) -> anyhow::Result<String> {
    let release = node
        .read("/proc/sys/kernel/osrelease")?
        .context("cannot determine the version of the running kernel")?;
    Ok(release.trim().to_owned())
}

#[cfg(test)]
mod tests;
