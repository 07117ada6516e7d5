//! The progress of the installation and the data needed for a rollback, stored in a file that persists across reboots.

use std::collections::BTreeMap;

use anyhow::Context;
use host::paths::STATE_DIR;
use host::{FileMode, Node};
use serde::{Deserialize, Serialize};

pub(super) const FILE: &str = "/var/lib/sddc-pve/debian.json";

/// A stage of the installation.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// Sets the host name, adds the APT source, updates the packages and installs the Proxmox kernel.
    #[default]
    Kernel,
    /// Moves the network configuration into /etc/network/interfaces and installs Proxmox VE.
    Packages,
    /// Removes the Debian kernels.
    Cleanup,
    /// The installation is complete.
    Done,
}

/// The state of the installation on this host.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Record {
    pub(super) version: u32,
    pub(super) stage: Stage,
    /// Whether the stage is complete except for its reboot, which a new connection must then confirm.
    pub(super) is_on_trial: bool,
    /// Whether the stage's packages may have run their scripts, with no new connection since.
    pub(super) is_installing: bool,
    /// How long to wait for a new connection before rolling back, in seconds.
    #[serde(rename = "patience")]
    pub(super) confirm_timeout: u64,
    /// Why the last trial failed. Cleared once it has been reported.
    #[serde(rename = "undone")]
    pub(super) rollback_reason: Option<String>,
    /// The version of the Proxmox kernel.
    pub(super) kernel: String,
    /// The original content of the network configuration files, by path.
    pub(super) originals: BTreeMap<String, String>,
    /// The units that previously managed the network.
    pub(super) managers: Vec<String>,
    /// An /etc/network/interfaces generated solely from the kernel state.
    #[serde(rename = "plain")]
    pub(super) kernel_config: String,
    /// The content of /etc/resolv.conf with the name servers provided by the network managers or DHCP.
    #[serde(rename = "resolver")]
    pub(super) resolv_conf: Option<String>,
}

impl Record {
    pub(super) fn read(node: &Node) -> anyhow::Result<Option<Self>> {
        let Some(text) = node.read(FILE)? else { return Ok(None) };
        serde_json::from_str(&text).map(Some).with_context(|| format!("cannot parse {FILE:?}"))
    }

    pub(super) fn save(&mut self, node: &Node) -> anyhow::Result<()> {
        self.version = 1;
        node.create_private_dir(STATE_DIR)?;
        node.write(FILE, &serde_json::to_vec(self)?, FileMode::Private).map(drop)
    }
}
