//! The order to install a node: by what its machine is known, the answer that it gets, and how far it is. Each is a file, which
//! the service and who arms a node change under one lock.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::Context;
use formats::dates::format_utc;
use host::{Deadline, FileMode, Lock, Node};
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};

use super::machine;

/// Where all of it is.
pub const DIR: &str = "/var/lib/sddc-pve/provision";
const ORDERS: &str = "/var/lib/sddc-pve/provision/nodes";
const LOCK: &str = "/var/lib/sddc-pve/provision/lock";

/// How far a node is, in the words of `/api/status`.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// Armed: its machine gets the answer as soon as it asks.
    Waiting,
    /// It has the answer, and its API does not answer yet.
    Installing,
    /// Installed and up.
    Ready,
    /// A deadline has passed. It gets no answer until it is armed again.
    Failed,
}

/// Seconds that each part may take.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct Limits {
    /// Until the machine has asked for its answer.
    pub start: u64,
    /// Until it has reported that it is installed.
    pub install: u64,
    /// Until its API answers.
    pub boot: u64,
}

/// An order.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Order {
    /// Format.
    pub version: u32,
    /// Node name.
    pub name: String,
    /// The address that it gets.
    pub address: String,
    /// MAC address of its machine.
    pub mac: Option<String>,
    /// Serial number or UUID of its machine.
    pub serial: Option<String>,
    /// MAC addresses of other nodes: a machine that has one of them is not this one, whatever number it shows.
    pub others: Vec<String>,
    /// Whether its machine keeps the address that DHCP gives it, which must be `address` then.
    pub is_by_dhcp: bool,
    /// What its machine is given. Gone once it has it.
    #[serde(serialize_with = "expose")]
    pub answer: Option<SecretString>,
    /// What its report must show.
    #[serde(serialize_with = "expose")]
    pub token: Option<SecretString>,
    /// Whether others than its machine can read the medium: a token from it proves nothing then.
    pub is_open: bool,
    /// How often somebody asked with its MAC address and another serial number.
    pub misses: u32,
    /// Deadlines.
    pub limits: Limits,
    /// When it was armed, in seconds since 1970, as all times here.
    pub armed: u64,
    /// When its machine took the answer.
    pub taken: Option<u64>,
    /// When its machine reported.
    pub reported: Option<u64>,
    /// Its ssh host keys as its machine reported them: type and key.
    pub host_keys: Vec<String>,
    /// Since when its API is awaited, where a later run waits for it once more.
    pub awaited: Option<u64>,
    /// What keeps it from coming up, and what to do about it.
    pub obstacle: Option<String>,
    /// When its API first answered.
    pub up: Option<u64>,
    /// What was seen last.
    pub seen: String,
    /// Who was last refused its answer, and what to do about it.
    pub refused: Option<String>,
}

fn expose<S: serde::Serializer>(secret: &Option<SecretString>, serializer: S) -> Result<S::Ok, S::Error> {
    secret.as_ref().map(|secret| secret.expose_secret()).serialize(serializer)
}

impl Order {
    /// How far it is.
    pub fn phase(&self, now: u64) -> Phase {
        let (begun, limit) = self.part();
        match (self.up, self.taken) {
            (Some(_), _) => Phase::Ready,
            _ if now > begun.saturating_add(limit) => Phase::Failed,
            (None, None) => Phase::Waiting,
            (None, Some(_)) => Phase::Installing,
        }
    }

    /// Seconds that its present part may still take.
    pub fn rest(&self, now: u64) -> u64 {
        let (begun, limit) = self.part();
        begun.saturating_add(limit).saturating_sub(now)
    }

    /// When its present part began, and how long that may take.
    fn part(&self) -> (u64, u64) {
        match (self.taken, self.reported) {
            (None, _) => (self.armed, self.limits.start),
            (Some(taken), None) => (taken, self.limits.install),
            (_, Some(reported)) => (self.awaited.unwrap_or(reported), self.limits.boot),
        }
    }

    /// What is awaited or has failed, with what was seen last.
    pub fn detail(&self, now: u64) -> String {
        let (awaited, limit) = match (self.taken, self.reported) {
            _ if self.up.is_some() => return self.seen.clone(),
            (None, _) if self.refused.is_some() => ("nobody was given its answer", self.limits.start),
            (None, _) => ("its machine has not asked for its answer", self.limits.start),
            (Some(_), None) => ("its machine has not reported that it is installed", self.limits.install),
            (_, Some(_)) => ("it is installed, and its API does not answer", self.limits.boot),
        };
        let when = match self.phase(now) {
            // It was ended before its time.
            Phase::Failed if limit == 0 => String::new(),
            Phase::Failed => format!(" within {} min", limit.div_ceil(60)),
            _ => " yet".to_owned(),
        };
        let message = if self.taken.is_none() { &self.refused } else { &self.obstacle };
        let message = message.as_ref().map_or_else(String::new, |message| format!("; {message}"));
        format!("{awaited}{when}{message}; last seen: {}", self.seen)
    }

    /// Whether a machine with these MAC addresses and numbers is the one. Where both are known, both must be right.
    pub fn is_for(&self, macs: &[String], serials: &[String]) -> bool {
        let is = |known: &Option<String>, shown: &[String]| {
            known.as_ref().is_none_or(|known| shown.contains(known))
        };
        let is_known = self.mac.is_some() || self.serial.is_some();
        let is_other = macs.iter().any(|mac| self.others.contains(mac));
        is_known && !is_other && is(&self.mac, macs) && is(&self.serial, serials)
    }

    /// Notes what was seen.
    pub fn note(&mut self, now: u64, what: &str) {
        self.seen = format!("{what} ({})", format_utc(now));
    }

    /// Notes who was refused its answer: that stays to be seen until its machine has it, whatever else is seen.
    pub fn refuse(&mut self, now: u64, why: String) {
        self.note(now, "a request was refused");
        self.refused = Some(why);
    }

    /// Writes it down.
    pub fn save(&self, node: &Node) -> anyhow::Result<()> {
        let text = zeroize::Zeroizing::new(serde_json::to_vec(self).context("an order can't be saved")?);
        node.create_private_dir(ORDERS)?;
        node.write(&format!("{ORDERS}/{}.json", self.name), &text, FileMode::Private).map(drop)
    }
}

/// Seconds since 1970.
pub fn now(node: &Node) -> u64 {
    node.now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs())
}

/// Keeps everybody else from changing orders.
pub fn hold(node: &Node) -> anyhow::Result<Lock> {
    node.create_private_dir(DIR)?;
    node.lock(LOCK, Deadline::after(node, Duration::from_secs(10)))
}

/// All orders, by node name.
pub fn all(node: &Node) -> anyhow::Result<Vec<Order>> {
    let mut orders = Vec::new();
    for name in node.list(ORDERS)?.iter().filter(|name| name.ends_with(".json") && !name.starts_with('.')) {
        let path = format!("{ORDERS}/{name}");
        let Some(text) = node.read(&path)?.map(zeroize::Zeroizing::new) else { continue };
        // The error of the parser may quote what it read.
        let order = serde_json::from_str::<Order>(&text).ok();
        orders
            .push(order.with_context(|| format!("{path:?} is damaged: remove it, and arm the node again"))?);
    }
    Ok(orders)
}

/// Drops the answers that nobody fetched in time: nobody gets them any more.
pub fn drop_expired(node: &Node) -> anyhow::Result<()> {
    let now = now(node);
    let is_over = |order: &Order| order.answer.is_some() && order.phase(now) == Phase::Failed;
    if !all(node)?.iter().any(is_over) {
        return Ok(());
    }
    let _held = hold(node)?;
    for mut order in all(node)?.into_iter().filter(is_over) {
        (order.answer, order.token) = (None, None);
        order.save(node)?;
    }
    Ok(())
}

/// Gives a node that is installed the time to come up once more.
pub fn await_again(node: &Node, name: &str) -> anyhow::Result<()> {
    let Some(mut order) = all(node)?.into_iter().find(|order| order.name == name) else { return Ok(()) };
    if order.reported.is_some() && order.phase(now(node)) == Phase::Failed {
        order.awaited = Some(now(node));
        order.save(node)?;
    }
    Ok(())
}

/// Revokes that a node is to be installed. Its order stays, for who waits for it.
pub fn disarm(node: &Node, name: &str) -> anyhow::Result<()> {
    let Some(mut order) = all(node)?.into_iter().find(|order| order.name == name) else { return Ok(()) };
    (order.answer, order.token, order.armed, order.limits.start) = (None, None, 0, 0);
    order.note(now(node), "a later run did not name it");
    order.save(node)
}

/// A number or name as it is kept to be compared.
pub fn known_by(mac: Option<&str>, serial: Option<&str>) -> (Option<String>, Option<String>) {
    (mac.and_then(machine::mac), serial.and_then(machine::serial))
}
