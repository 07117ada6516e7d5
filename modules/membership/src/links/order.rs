//! The order of the changes from the links that run to those that are wanted, so that a working link remains at every moment. Pure.
//!
//! corosync rejects a whole reload in which a link has another address (totemconfig.c, `check_things_have_not_changed`). So a link
//! moves by being removed and added again, while another one carries the traffic.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Context, ensure};
use formats::corosync_conf::{Links, MAX_LINK, ClusterLink};

/// The links that corosync runs with.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Running {
    /// All of them.
    pub links: Links,
    /// Those on which every member reaches every other.
    pub working: BTreeSet<u8>,
}

/// One change of corosync.conf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// A link gets this number.
    Add(u8, ClusterLink),
    /// The link of this number goes.
    Remove(u8),
    /// The link keeps its addresses, and gets this one's settings.
    Set(u8, ClusterLink),
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Add(number, _) => write!(f, "add link {number}"),
            Self::Remove(number) => write!(f, "remove link {number}"),
            Self::Set(number, link) => {
                write!(f, "give link {number} the priority {}", link.priority().unwrap_or(0))
            }
        }
    }
}

impl Running {
    /// What runs after a change that goes well.
    pub fn after(&self, change: &Change) -> Self {
        let mut next = self.clone();
        match change {
            Change::Add(number, link) => {
                next.links.insert(*number, link.clone());
                next.working.insert(*number);
            }
            Change::Remove(number) => {
                next.links.retain(|own, _| own != number);
                next.working.retain(|own| own != number);
            }
            Change::Set(number, link) => _ = next.links.insert(*number, link.clone()),
        }
        next
    }

    /// All changes, if each goes well.
    pub fn changes(&self, wanted: &Links) -> anyhow::Result<Vec<Change>> {
        let (mut running, mut changes) = (self.clone(), Vec::new());
        while let Some(change) = running.next(wanted)? {
            running = running.after(&change);
            changes.push(change);
        }
        Ok(changes)
    }

    /// The next change. It follows from what runs alone, so one that was cut off anywhere goes on from there.
    pub fn next(&self, wanted: &Links) -> anyhow::Result<Option<Change>> {
        if let Some((number, link)) = wanted.iter().find(|(number, _)| !self.links.contains_key(number)) {
            return Ok(Some(Change::Add(*number, link.clone())));
        }
        let can_go = |number: u8| self.working.iter().any(|other| *other != number);
        let moved = wanted.iter().filter(|(number, link)| self.links[*number].addresses != link.addresses);
        // One that does not work goes first: it may work afterwards.
        if let Some((number, link)) = moved.min_by_key(|(number, _)| self.working.contains(number)) {
            return if can_go(*number) { Ok(Change::Remove(*number)) } else { self.spare(link) }.map(Some);
        }
        if let Some((number, link)) = wanted.iter().find(|(number, link)| self.links[*number] != **link) {
            return Ok(Some(Change::Set(*number, link.clone())));
        }
        let Some(number) = self.links.keys().copied().find(|number| !wanted.contains_key(number)) else {
            return Ok(None);
        };
        ensure!(
            wanted.keys().any(|stays| self.working.contains(stays)),
            "link {number} can't be removed: no link that stays connects all members. Repair one first: sddc.pve.check names the \
             faults"
        );
        Ok(Some(Change::Remove(number)))
    }

    /// A link on the new addresses that carries the traffic meanwhile. Each number has a port of its own, so a node may have one
    /// address on both.
    fn spare(&self, like: &ClusterLink) -> anyhow::Result<Change> {
        let is_tried = self.links.values().any(|link| link.addresses == like.addresses);
        ensure!(
            !is_tried,
            "a link on the new addresses does not connect all members: sddc.pve.check names the faults"
        );
        let free = (0..=MAX_LINK).find(|number| !self.links.contains_key(number));
        let number =
            free.context("only one link works, and no number is free for a spare one: remove a link first")?;
        Ok(Change::Add(number, ClusterLink { addresses: like.addresses.clone(), ..ClusterLink::default() }))
    }
}
