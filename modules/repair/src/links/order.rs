//! Orders the changes from the current links to the desired ones so that a working link remains at all times. Performs
//! no I/O.
//!
//! corosync rejects an entire reload if the address of a link has changed (totemconfig.c,
//! `check_things_have_not_changed`). A link is therefore moved by removing it and adding it again while another link
//! carries the traffic.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Context, ensure};
use formats::corosync_conf::{ClusterLink, Links, MAX_LINK};

/// The links that corosync is currently using.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ActiveLinks {
    /// All links, whether they work or not.
    pub links: Links,
    /// The numbers of the links on which every member can reach every other member.
    pub working: BTreeSet<u8>,
}

/// A single change to the links in corosync.conf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Adds a link with this number.
    Add(u8, ClusterLink),
    /// Removes the link with this number.
    Remove(u8),
    /// Changes the settings of a link, but not its addresses.
    Reconfigure(u8, ClusterLink),
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Add(number, _) => write!(f, "add link {number}"),
            Self::Remove(number) => write!(f, "remove link {number}"),
            Self::Reconfigure(number, link) => {
                write!(f, "give link {number} the priority {}", link.priority().unwrap_or(0))
            }
        }
    }
}

impl ActiveLinks {
    /// Returns the state after `change` has succeeded.
    pub fn after(&self, change: &Change) -> Self {
        let mut next = self.clone();
        match change {
            Change::Add(number, link) => {
                next.links.insert(*number, link.clone());
                next.working.insert(*number);
            }
            Change::Remove(number) => {
                next.links.retain(|existing, _| existing != number);
                next.working.retain(|existing| existing != number);
            }
            Change::Reconfigure(number, link) => _ = next.links.insert(*number, link.clone()),
        }
        next
    }

    /// Returns all changes needed to reach the desired links, assuming that each one succeeds.
    pub fn changes(&self, desired: &Links) -> anyhow::Result<Vec<Change>> {
        let (mut running, mut changes) = (self.clone(), Vec::new());
        while let Some(change) = running.next_change(desired)? {
            running = running.after(&change);
            changes.push(change);
        }
        Ok(changes)
    }

    /// Returns the next change. It depends only on the current state, so an interrupted run can resume at any point.
    pub fn next_change(&self, desired: &Links) -> anyhow::Result<Option<Change>> {
        if let Some((number, link)) = desired.iter().find(|(number, _)| !self.links.contains_key(number)) {
            return Ok(Some(Change::Add(*number, link.clone())));
        }
        let is_removable = |number: u8| self.working.iter().any(|other| *other != number);
        let moved_links =
            desired.iter().filter(|(number, link)| self.links[*number].addresses != link.addresses);
        // Move a broken link first, because it may work on its new addresses.
        if let Some((number, link)) = moved_links.min_by_key(|(number, _)| self.working.contains(number)) {
            return if is_removable(*number) {
                Ok(Change::Remove(*number))
            } else {
                self.add_temporary_link(link)
            }
            .map(Some);
        }
        if let Some((number, link)) = desired.iter().find(|(number, link)| self.links[*number] != **link) {
            return Ok(Some(Change::Reconfigure(*number, link.clone())));
        }
        let Some(number) = self.links.keys().copied().find(|number| !desired.contains_key(number)) else {
            return Ok(None);
        };
        ensure!(
            desired.keys().any(|retained_number| self.working.contains(retained_number)),
            "link {number} cannot be removed, because none of the remaining links connects all members: run \
             sddc.pve.check to find the problem, and repair a link first"
        );
        Ok(Some(Change::Remove(number)))
    }

    /// Returns the change that adds a temporary link on the new addresses, to carry the traffic during a move. Each
    /// link number has its own port, so a node may use the same address on both links.
    fn add_temporary_link(&self, moved: &ClusterLink) -> anyhow::Result<Change> {
        let already_exists = self.links.values().any(|link| link.addresses == moved.addresses);
        ensure!(
            !already_exists,
            "a link on the new addresses does not connect all members: run sddc.pve.check to find the problem"
        );
        let free_number = (0..=MAX_LINK).find(|number| !self.links.contains_key(number));
        let number = free_number.context(
            "only one link works, and no link number is free for a temporary link: remove a link first",
        )?;
        Ok(Change::Add(number, ClusterLink { addresses: moved.addresses.clone(), ..ClusterLink::default() }))
    }
}
