//! Keeps a node from starting guests at its boot, and remembers on the node's own disk which are to start instead. Proxmox VE starts all
//! with `onboot` as soon as there is quorum, whether or not they ran before and their disks are there. The scheduler is held back
//! with the guests, as Proxmox VE orders it after them: a backup job would get in the way of their start.

use std::collections::BTreeSet;

use anyhow::Context;
use host::paths::STATE_DIR;
use host::{FileMode, Node};
use serde::{Deserialize, Serialize};
use tools::services;

use super::TOOL_TIMEOUT;
use crate::maintenance::Stopped;

pub(super) const PATH: &str = "/var/lib/sddc-pve/held.json";
const DROP_INS: &str = "/etc/systemd/system/pve-guests.service.d";
const DROP_IN: &str = "/etc/systemd/system/pve-guests.service.d/sddc-pve-held.conf";
/// The unit must become active all the same: it is the one that shuts guests down with the node, and can't be started by hand.
const NO_START: &str = "# sddc.pve.start starts the guests, and removes this file.\n[Service]\nExecStartPre=\nExecStart=\nExecStart=/bin/true\n";

const SCHEDULER: &str = "pvescheduler";
const LRM: &str = "pve-ha-lrm";

/// What is still to be started on this node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Hold {
    /// Form of this file.
    pub version: u32,
    /// Guests that ran before a shutdown.
    pub guests: Vec<Stopped>,
    /// Members that were online then.
    pub members: BTreeSet<String>,
    /// How many OSDs were up then.
    pub osds: u64,
    /// The node was installed again: its guests with `onboot` start when the user says so.
    pub awaits_user: bool,
    /// SHA-256 of the archive from which this node is restored.
    pub archive: Option<String>,
}

/// Whether a boot would start no guest.
pub fn is_holding(node: &Node) -> bool {
    node.exists(DROP_IN)
}

/// On a node that is about to join, also keeps its LRM from starting HA guests until the release.
pub fn hold_services(node: &Node) -> anyhow::Result<()> {
    hold_service(node, LRM)?;
    services::systemctl(node, &["daemon-reload"], TOOL_TIMEOUT)?;
    services::systemctl(node, &["stop", LRM, SCHEDULER], 4 * TOOL_TIMEOUT)
}

/// Whether [`hold_services`] still keeps the LRM from starting.
pub(super) fn is_lrm_held(node: &Node) -> bool {
    is_holding(node) && node.exists(&drop_in_of(LRM))
}

/// Keeps new jobs from starting, and ends the running ones.
pub(super) fn stop_scheduler(node: &Node) -> anyhow::Result<()> {
    services::systemctl(node, &["stop", "--no-block", SCHEDULER], TOOL_TIMEOUT)
}

fn drop_in_of(unit: &str) -> String {
    format!("/etc/systemd/system/{unit}.service.d/sddc-pve-held.conf")
}

/// The condition ends with the hold on the guests, whichever release of this collection ends that.
fn hold_service(node: &Node, unit: &str) -> anyhow::Result<()> {
    let text = format!(
        "# sddc.pve.start starts this service, and removes this file.\n[Unit]\nConditionPathExists=!{DROP_IN}\n"
    );
    node.create_public_dir(&format!("/etc/systemd/system/{unit}.service.d"))?;
    node.write(&drop_in_of(unit), text.as_bytes(), FileMode::Public).map(drop)
}

impl Hold {
    /// That of this node.
    pub fn load(node: &Node) -> anyhow::Result<Option<Self>> {
        let parse =
            |bytes: Vec<u8>| serde_json::from_slice(&bytes).with_context(|| format!("cannot read {PATH:?}"));
        node.read_bytes(PATH)?.map(parse).transpose()
    }

    /// The one in force, to add to. Guests that an earlier start has left off are not part of it.
    pub fn in_force(node: &Node) -> anyhow::Result<Self> {
        Ok(Self::load(node)?.filter(|_| is_holding(node)).unwrap_or_default())
    }

    /// Puts it in force.
    pub fn place(&self, node: &Node) -> anyhow::Result<()> {
        self.save(node)?;
        node.create_public_dir(DROP_INS)?;
        node.write(DROP_IN, NO_START.as_bytes(), FileMode::Public)?;
        hold_service(node, SCHEDULER)?;
        services::systemctl(node, &["daemon-reload"], TOOL_TIMEOUT)
    }

    pub(super) fn save(&self, node: &Node) -> anyhow::Result<()> {
        node.create_private_dir(STATE_DIR)?;
        let text = serde_json::to_vec(&Self { version: 1, ..self.clone() })?;
        node.write(PATH, &text, FileMode::Private).map(drop)
    }

    /// Lets the next boot start guests as usual, and remembers only these, which have not started.
    pub(super) fn release(node: &Node, left: Vec<Stopped>) -> anyhow::Result<()> {
        let mut has_changed = node.remove(DROP_IN)?;
        for unit in [SCHEDULER, LRM].into_iter().filter(|unit| node.exists(&drop_in_of(unit))) {
            if services::query(node, &[unit], TOOL_TIMEOUT)?[unit].is_enabled() {
                services::systemctl(node, &["start", unit], 4 * TOOL_TIMEOUT)?;
            }
            has_changed |= node.remove(&drop_in_of(unit))?;
        }
        if has_changed {
            services::systemctl(node, &["daemon-reload"], TOOL_TIMEOUT)?;
        }
        match left.is_empty() {
            true => node.remove(PATH).map(drop),
            false => Self { guests: left, ..Self::default() }.save(node),
        }
    }
}
