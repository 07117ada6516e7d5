//! The restrictions on the IDs of new guests that `next-id` in `datacenter.cfg` can enforce since Proxmox VE 9.3
//! (PVE/GuestID.pm). An import writes the guests' files directly, so Proxmox VE does not check them.

use std::ops::Range;

use formats::pmxcfs::{DATACENTER, datacenter_property, is_datacenter_property_on};
use host::Node;
use serde::{Deserialize, Serialize};

use super::read;

const SETTING: &str = "next-id";
/// The IDs that guests have had. Each line is an ID or an inclusive range, such as `100-105`.
const USED_IDS: &str = "/etc/pve/virtual-guest/used-guest-ids";
const DEFAULT_RANGE: Range<u32> = 100..1_000_000;

/// The enforced restrictions.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub(super) struct IdPolicy {
    allowed: Range<u32>,
    /// The first and last ID of each range that must not be used again.
    used: Vec<(u32, u32)>,
}

impl IdPolicy {
    /// Reads the restrictions. Returns `None` if the cluster enforces none.
    pub(super) fn read(node: &Node) -> anyhow::Result<Option<Self>> {
        let settings = read(node, DATACENTER)?;
        let is_on = |property| is_datacenter_property_on(&settings, SETTING, property);
        if !is_on("enforce") {
            return Ok(None);
        }
        let bound = |property| datacenter_property(&settings, SETTING, property)?.parse().ok();
        let allowed =
            bound("lower").unwrap_or(DEFAULT_RANGE.start)..bound("upper").unwrap_or(DEFAULT_RANGE.end);
        let used_ids = if is_on("unique") { read(node, USED_IDS)? } else { String::new() };
        // Proxmox VE skips invalid lines too.
        let used = used_ids.lines().filter_map(|line| {
            let (first, last) = line.split_once('-').unwrap_or((line, line));
            first.parse().ok().zip(last.parse().ok())
        });
        Ok(Some(Self { allowed, used: used.collect() }))
    }

    /// Returns why the cluster does not accept a new guest with this ID, and the remedy.
    pub(super) fn conflict(&self, vmid: u32) -> Option<String> {
        let reason = if !self.allowed.contains(&vmid) {
            format!("is not between {} and {}", self.allowed.start, self.allowed.end.saturating_sub(1))
        } else if self.used.iter().any(|(first, last)| (*first..=*last).contains(&vmid)) {
            "was used in the cluster before".to_owned()
        } else {
            return None;
        };
        Some(format!(
            "the ID of its guest {vmid} {reason}, which the datacenter option next-id does not allow: back up the guest \
             and restore it under an allowed ID, or turn off \"enforce\" in that option until the node has joined"
        ))
    }
}
