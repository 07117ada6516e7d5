//! Prevents a node from starting guests at boot, and records on its local disk which guests to start instead. Proxmox
//! VE starts every guest with `onboot` as soon as there is quorum, even if it was not running before or its disks are
//! unavailable. The scheduler is held back too, because Proxmox VE starts it after the guests and a backup job would
//! interfere with their start.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context;
use host::paths::{RUNTIME_DIR, STATE_DIR};
use host::{FileMode, Node};
use serde::{Deserialize, Serialize};
use tools::services;

use crate::maintenance_record::StoppedGuest;

const TOOL_TIMEOUT: Duration = Duration::from_secs(30);

/// The record of this node.
pub const PATH: &str = "/var/lib/sddc-pve/held.json";
const DROP_IN_DIR: &str = "/etc/systemd/system/pve-guests.service.d";
const DROP_IN: &str = "/etc/systemd/system/pve-guests.service.d/sddc-pve-held.conf";
/// Drop-in that turns the start of pve-guests.service into a no-op. The unit must still become active, because it shuts
/// the guests down with the node and cannot be started manually.
const NO_START_DROP_IN: &str = "# sddc.pve.start starts the guests, and removes this file.\n[Service]\nExecStartPre=\nExecStart=\nExecStart=/bin/true\n";

/// Marks that a shutdown has stopped the scheduler in this boot. It is on a tmpfs, because the disk may be full.
const SCHEDULER_STOPPED: &str = "/run/sddc-pve/scheduler-stopped";
/// The content of that marker if the administrator had stopped the scheduler. A cancelled shutdown leaves it stopped.
const ALREADY_STOPPED: &str = "already stopped\n";
/// The guests that a shutdown could not save in the record, for example because the disk was full.
const UNSAVED: &str = "/run/sddc-pve/unsaved-guests.json";

const SCHEDULER: &str = "pvescheduler";
const LRM: &str = "pve-ha-lrm";

/// The record of which guests this node still has to start, and what to wait for first.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Hold {
    /// Version of the file format.
    pub version: u32,
    /// Guests that were running before the shutdown.
    pub guests: Vec<StoppedGuest>,
    /// Members that were online before the shutdown.
    pub members: BTreeSet<String>,
    /// Number of OSDs that were up before the shutdown.
    pub osds: u64,
    /// Whether the node was reinstalled, in which case its guests with `onboot` start only at the user's request.
    pub awaits_user: bool,
    /// SHA-256 of the archive from which this node is being restored.
    pub archive: Option<String>,
}

/// Returns whether the node is prevented from starting guests at boot.
pub fn is_holding(node: &Node) -> bool {
    node.exists(DROP_IN)
}

/// On a node that is about to join, additionally prevents the local resource manager (LRM) from starting HA guests
/// until the node is released.
pub fn hold_services(node: &Node) -> anyhow::Result<()> {
    // A release starts only the services that have a drop-in, and an earlier run may not have written both.
    [LRM, SCHEDULER].into_iter().try_for_each(|unit| hold_service(node, unit))?;
    services::systemctl(node, &["daemon-reload"], TOOL_TIMEOUT)?;
    services::systemctl(node, &["stop", LRM, SCHEDULER], 4 * TOOL_TIMEOUT)
}

/// Returns whether the LRM is still held by [`hold_services`].
pub fn is_lrm_held(node: &Node) -> bool {
    is_holding(node) && node.exists(&drop_in_path(LRM))
}

/// Stops the scheduler, so that no new jobs start and the running ones are terminated.
pub fn stop_scheduler(node: &Node) -> anyhow::Result<()> {
    let marked = mark_scheduler(node);
    services::systemctl(node, &["stop", "--no-block", SCHEDULER], TOOL_TIMEOUT)?;
    marked
}

fn mark_scheduler(node: &Node) -> anyhow::Result<()> {
    if has_stopped_scheduler(node) {
        return Ok(());
    }
    // The scheduler is also inactive while it is held, and until the node has started its guests at boot.
    let is_active = services::query(node, &[SCHEDULER], TOOL_TIMEOUT)?[SCHEDULER].is_active();
    let was_stopped = !is_active && !is_holding(node) && !is_booting(node)?;
    node.create_private_dir(RUNTIME_DIR)?;
    node.write(
        SCHEDULER_STOPPED,
        if was_stopped { ALREADY_STOPPED } else { "" }.as_bytes(),
        FileMode::Private,
    )
    .map(drop)
}

/// Returns whether a shutdown has stopped the scheduler, which may be all that it did before it was interrupted.
pub fn has_stopped_scheduler(node: &Node) -> bool {
    node.exists(SCHEDULER_STOPPED)
}

/// Remembers guests until the next boot, so that an interrupted shutdown can be repeated or cancelled.
pub fn remember_unsaved(node: &Node, guests: &[StoppedGuest]) -> anyhow::Result<()> {
    let mut unsaved = unsaved_guests(node)?;
    add_guests(&mut unsaved, guests);
    node.create_private_dir(RUNTIME_DIR)?;
    node.write(UNSAVED, &serde_json::to_vec(&unsaved)?, FileMode::Private).map(drop)
}

/// Returns the guests that [`remember_unsaved`] was given in this boot.
pub fn unsaved_guests(node: &Node) -> anyhow::Result<Vec<StoppedGuest>> {
    let Some(bytes) = node.read_bytes(UNSAVED)? else { return Ok(Vec::new()) };
    serde_json::from_slice(&bytes).with_context(|| format!("cannot read {UNSAVED:?}"))
}

/// Appends guests to a list, without creating duplicates.
pub fn add_guests(list: &mut Vec<StoppedGuest>, guests: &[StoppedGuest]) {
    list.retain(|guest| !guests.contains(guest));
    list.extend_from_slice(guests);
}

/// Returns whether pve-guests.service has yet to finish in this boot. It waits for quorum.
pub fn is_booting(node: &Node) -> anyhow::Result<bool> {
    let unit = &services::query(node, &["pve-guests"], TOOL_TIMEOUT)?["pve-guests"];
    Ok(unit.is_enabled() && !["active", "failed"].contains(&unit.active.as_str()))
}

fn drop_in_path(unit: &str) -> String {
    format!("/etc/systemd/system/{unit}.service.d/sddc-pve-held.conf")
}

/// Removes a drop-in, and its directory unless that holds another one. Returns whether the drop-in existed.
fn remove_drop_in(node: &Node, path: &str) -> anyhow::Result<bool> {
    let (has_existed, (directory, _)) = (node.remove(path)?, path.rsplit_once('/').unwrap_or_default());
    if has_existed && node.list(directory)?.is_empty() {
        node.files().remove_dir(directory).with_context(|| format!("cannot remove {directory}"))?;
    }
    Ok(has_existed)
}

/// Prevents a unit from starting while the guests are held. The unit's condition tests for the guests' drop-in, so the
/// hold ends no matter which release of this collection removes that file.
fn hold_service(node: &Node, unit: &str) -> anyhow::Result<()> {
    let text = format!(
        "# sddc.pve.start starts this service, and removes this file.\n[Unit]\nConditionPathExists=!{DROP_IN}\n"
    );
    node.create_public_dir(&format!("/etc/systemd/system/{unit}.service.d"))?;
    node.write(&drop_in_path(unit), text.as_bytes(), FileMode::Public).map(drop)
}

impl Hold {
    /// Reads this node's record, if it has one. It includes the guests that could not be saved.
    pub fn load(node: &Node) -> anyhow::Result<Option<Self>> {
        let parse =
            |bytes: Vec<u8>| serde_json::from_slice(&bytes).with_context(|| format!("cannot read {PATH:?}"));
        let mut hold: Option<Self> = node.read_bytes(PATH)?.map(parse).transpose()?;
        let unsaved = unsaved_guests(node)?;
        if !unsaved.is_empty() {
            add_guests(&mut hold.get_or_insert_default().guests, &unsaved);
        }
        Ok(hold)
    }

    /// Returns the active hold so that it can be extended, or an empty one. Guests left over from an earlier start are
    /// not included.
    pub fn active(node: &Node) -> anyhow::Result<Self> {
        Ok(Self::load(node)?.filter(|_| is_holding(node)).unwrap_or_default())
    }

    /// Saves the record and activates the hold.
    pub fn activate(&self, node: &Node) -> anyhow::Result<()> {
        self.save(node)?;
        hold_service(node, SCHEDULER)?;
        // This file comes last, because it shows that the hold is complete.
        node.create_public_dir(DROP_IN_DIR)?;
        node.write(DROP_IN, NO_START_DROP_IN.as_bytes(), FileMode::Public)?;
        services::systemctl(node, &["daemon-reload"], TOOL_TIMEOUT)
    }

    /// Saves the record without activating the hold.
    pub fn save(&self, node: &Node) -> anyhow::Result<()> {
        node.create_private_dir(STATE_DIR)?;
        let text = serde_json::to_vec(&Self { version: 1, ..self.clone() })?;
        node.write(PATH, &text, FileMode::Private)?;
        node.remove(UNSAVED).map(drop)
    }

    /// Lets the next boot start guests as usual. Only the guests in `unstarted` stay on record.
    pub fn release(node: &Node, unstarted: Vec<StoppedGuest>) -> anyhow::Result<()> {
        let mut has_changed = remove_drop_in(node, DROP_IN)?;
        let is_stopped = |unit: &&str| {
            node.exists(&drop_in_path(unit)) || *unit == SCHEDULER && has_stopped_scheduler(node)
        };
        for unit in [SCHEDULER, LRM].into_iter().filter(is_stopped) {
            let stays_stopped =
                unit == SCHEDULER && node.read(SCHEDULER_STOPPED)?.as_deref() == Some(ALREADY_STOPPED);
            if !stays_stopped && services::query(node, &[unit], TOOL_TIMEOUT)?[unit].is_enabled() {
                services::systemctl(node, &["start", unit], 4 * TOOL_TIMEOUT)?;
            }
            has_changed |= remove_drop_in(node, &drop_in_path(unit))?;
        }
        node.remove(SCHEDULER_STOPPED)?;
        if has_changed {
            services::systemctl(node, &["daemon-reload"], TOOL_TIMEOUT)?;
        }
        if unstarted.is_empty() {
            [PATH, UNSAVED].into_iter().try_for_each(|path| node.remove(path).map(drop))
        } else {
            Self { guests: unstarted, ..Self::default() }.save(node)
        }
    }
}
