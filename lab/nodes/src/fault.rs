//! Injects, clears and detects the faults that a test can cause on a node.

use anyhow::{Context, Result, ensure};
use serde_json::{Map, Value};

use super::layout::{FAULTS_FILE, LINKS, Link, Node};
use super::{Lab, cable, privileges};

/// The script in the image that simulates a full disk.
const FILL_SCRIPT: &str = "/usr/lib/pve-lab/fill";
/// The key in the emulator's fault file that lists the guests whose migration fails.
const STUCK_GUESTS_KEY: &str = "migration_fails";

/// A fault that can be injected into a node.
#[derive(Debug, Clone)]
pub enum Fault {
    /// The node has lost power.
    PowerOff,
    /// The cable of one link is unplugged, or all cables if no link is given.
    CableUnplugged(Option<Link>),
    /// All writes below a directory fail.
    DiskFull(String),
    /// The disk with this number returns I/O errors.
    DiskBroken(u8),
    /// Migrations of this guest away from the node are aborted.
    GuestStuck(u32),
}

impl Lab<'_> {
    /// Returns whether a fault is fully present, or fully absent if `is_present` is false. A partially applied fault is
    /// neither.
    pub fn fault_state_is(&self, node: Node, fault: &Fault, is_present: bool) -> Result<bool> {
        let is_running = Lab::running()?.contains(&node);
        ensure!(
            is_running || matches!(fault, Fault::PowerOff | Fault::DiskBroken(_)),
            "{node} is powered off: power it on first"
        );
        let has_fault = match fault {
            Fault::PowerOff => !is_running,
            Fault::CableUnplugged(link) => {
                let links = LINKS.into_iter().filter(|candidate| link.is_none_or(|link| link == *candidate));
                let plugged: Vec<bool> =
                    links.map(|link| cable::is_plugged(node, link)).collect::<Result<_>>()?;
                return Ok(!plugged.contains(&is_present));
            }
            Fault::DiskFull(path) => {
                self.exec_checked(node, &[FILL_SCRIPT, "status", path])?.trim() == "full"
            }
            Fault::DiskBroken(number) => self.disks().is_failed(node, *number)?,
            Fault::GuestStuck(vmid) => self.read_emulator_faults(node)?.1.contains(vmid),
        };
        Ok(has_fault == is_present)
    }

    /// Injects a fault that the node does not have yet, or clears one.
    pub fn set_fault(&self, node: Node, fault: &Fault, is_present: bool) -> Result<()> {
        match (fault, is_present) {
            (Fault::PowerOff, true) => self.kill(node),
            (Fault::PowerOff, false) => {
                self.start(node).and_then(|()| self.verify_root_login(&[node], "after booting"))
            }
            // An open connection would be slow to detect the outage and to recover from it.
            (Fault::CableUnplugged(link), true) => {
                self.close_connections(node).and_then(|()| self.unplug(node, *link))
            }
            (Fault::CableUnplugged(link), false) => self.plug_in(node, *link),
            (Fault::DiskFull(path), _) => {
                self.exec_checked(node, &[FILL_SCRIPT, if is_present { "on" } else { "off" }, path]).map(drop)
            }
            (Fault::DiskBroken(number), _) => {
                privileges::require_root("disks")?;
                self.set_disk_failed(node, *number, is_present)
            }
            (Fault::GuestStuck(vmid), _) => {
                let (mut faults, mut stuck_guests) = self.read_emulator_faults(node)?;
                stuck_guests.retain(|other| other != vmid);
                stuck_guests.extend(is_present.then_some(vmid));
                faults.insert(STUCK_GUESTS_KEY.to_owned(), stuck_guests.into());
                self.set_emulator_faults(node, Some(&Value::from(faults).to_string()))
            }
        }
    }

    /// Reads the emulator's faults on a node. Returns the stuck guests separately from all other faults.
    fn read_emulator_faults(&self, node: Node) -> Result<(Map<String, Value>, Vec<u32>)> {
        let text = self.exec_checked(
            node,
            &["sh", "-c", "if [ -e \"$0\" ]; then cat \"$0\"; else echo {}; fi", FAULTS_FILE],
        )?;
        let corrupt_message = || format!("{FAULTS_FILE} on {node} is corrupt: remove it");
        let mut faults: Map<String, Value> = serde_json::from_str(&text).with_context(corrupt_message)?;
        let stuck_guests = faults
            .remove(STUCK_GUESTS_KEY)
            .map(serde_json::from_value)
            .transpose()
            .with_context(corrupt_message)?;
        Ok((faults, stuck_guests.unwrap_or_default()))
    }
}
