//! How far the installation is, and what the way back needs. The file outlives the reboots.

use std::collections::BTreeMap;

use anyhow::Context;
use host::paths::STATE_DIR;
use host::{FileMode, Node};
use serde::{Deserialize, Serialize};

pub(super) const FILE: &str = "/var/lib/sddc-pve/debian.json";

/// A part of the installation.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// Name, sources, updates and Proxmox's kernel.
    #[default]
    Kernel,
    /// Proxmox VE, and the network in its file.
    Packages,
    /// Debian's kernels go.
    Cleanup,
    /// Nothing is left to do.
    Done,
}

/// The installation on this machine.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Record {
    pub(super) version: u32,
    pub(super) stage: Stage,
    /// The stage is done but for its reboot, after which somebody must get in.
    pub(super) is_on_trial: bool,
    /// Packages of the stage may have run their scripts, and nobody has got in since.
    pub(super) is_installing: bool,
    /// Seconds in which somebody must get in.
    pub(super) patience: u64,
    /// Why the last trial failed, until somebody has heard it.
    pub(super) undone: Option<String>,
    /// Proxmox's kernel.
    pub(super) kernel: String,
    /// Files of the network as they were, by their paths.
    pub(super) originals: BTreeMap<String, String>,
    /// Units that managed the network.
    pub(super) managers: Vec<String>,
    /// /etc/network/interfaces from nothing but what the kernel had.
    pub(super) plain: String,
    /// /etc/resolv.conf with the name servers that those units or DHCP gave.
    pub(super) resolver: Option<String>,
}

impl Record {
    pub(super) fn read(node: &Node) -> anyhow::Result<Option<Self>> {
        let Some(text) = node.read(FILE)? else { return Ok(None) };
        serde_json::from_str(&text).map(Some).with_context(|| format!("{FILE:?} can't be read"))
    }

    pub(super) fn save(&mut self, node: &Node) -> anyhow::Result<()> {
        self.version = 1;
        node.create_private_dir(STATE_DIR)?;
        node.write(FILE, &serde_json::to_vec(self)?, FileMode::Private).map(drop)
    }
}
