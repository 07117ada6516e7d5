//! Installs Proxmox VE on a machine that runs Debian, in the order of Proxmox's guide and in three stages. After each of the first two the
//! machine reboots, and goes back by itself unless somebody gets in.

mod adoption;
pub mod boot;
pub mod checks;
mod name;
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

/// What is to be done next; `None` on a node that got Proxmox VE in another way.
pub fn next_stage(node: &Node) -> anyhow::Result<Option<Stage>> {
    match Record::read(node)? {
        Some(record) => Ok(Some(record.stage)),
        None if is_member(node) && packages::pve_version_of_member(node)?.is_some() => Ok(None),
        None => Ok(packages::pve_version(node)?.is_none().then_some(Stage::Kernel)),
    }
}

/// Refuses to go on with an installation that has not ended, on a machine that is in use as a node by now.
pub fn ensure_idle(node: &Node, guests: usize) -> anyhow::Result<()> {
    let why = match guests {
        _ if is_member(node) => "is a member of a cluster",
        0 => return Ok(()),
        _ => "has guests",
    };
    anyhow::bail!(
        "this machine {why}, and its installation from Debian has not ended: going on would reboot it or remove kernels. If it \
         works as it is, remove {}; else move its guests away, take it out of its cluster, and run this again",
        record::FILE
    )
}

/// Debian's own corosync comes with an example of the configuration, and without a key.
fn is_member(node: &Node) -> bool {
    node.exists(LOCAL_CONF) && node.exists(AUTHKEY)
}

fn running_kernel(node: &Node) -> anyhow::Result<String> {
    let release = node.read("/proc/sys/kernel/osrelease")?.context("the kernel does not say its version")?;
    Ok(release.trim().to_owned())
}

#[cfg(test)]
mod tests;
