//! Probes the corosync links before corosync is running. Each node measures the path to every other node on every link,
//! using the same UDP ports as corosync, and the results of all nodes are then evaluated together.
//!
//! Each node starts a responder with a limited lifetime (`responder`) in a systemd unit (`unit`). It then probes all
//! other nodes: `prober` decides what to send and when, and `measure` does the network I/O. Finally, `compare`
//! evaluates the rows of all nodes. Probes that are not authenticated with the key of the current run, or that are
//! replayed, get no reply (`datagram`, `replay`).

pub mod compare;
pub mod datagram;
pub mod measure;
pub mod prober;
mod record;
mod replay;
pub mod responder;
mod statistics;
pub mod unit;

use std::net::IpAddr;

use anyhow::Context;
use result_docs::Documented;
use serde::{Deserialize, Serialize};

/// The corosync port of link 0. Each further link uses the next port: knet adds the link number to mcastport
/// (corosync.conf(5)).
pub const FIRST_PORT: u16 = 5405;
/// The last port of the range that firewalls open for corosync. If corosync is running, the probe counts down from this
/// port instead.
const LAST_PORT: u16 = 5412;

/// The address and port on which a responder listens for one link.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Documented)]
pub struct Endpoint {
    /// Link number.
    pub number: u8,
    /// The node's address on the link.
    pub address: String,
    /// The UDP port that the responder is bound to.
    pub port: u16,
    /// Whether C(port) is the fallback port, because another program (usually corosync itself) is using the corosync
    /// port.
    #[serde(rename = "is_beside")]
    pub is_fallback_port: bool,
}

/// The state of a responder: where it listens and which probes it has received so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Documented)]
pub struct Listener {
    /// Name of the node.
    pub node: String,
    /// The address and port on each link.
    pub links: Vec<Endpoint>,
    /// The number of probes received from each node on each link.
    #[serde(rename = "heard")]
    pub probe_counts: Vec<ProbeCount>,
}

/// The number of probes received from one node on one link.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Documented)]
pub struct ProbeCount {
    /// Name of the sending node.
    pub node: String,
    /// Link number.
    pub link: u8,
    /// Number of probes received, excluding MTU probes.
    pub count: u32,
}

/// The measurements taken by one node, which form its row of the mesh.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Documented)]
pub struct Row {
    /// Name of the node that took the measurements.
    pub node: String,
    /// One entry for each other node on each link.
    pub paths: Vec<Path>,
    /// The state of each link in corosync, or C(null) if corosync is not running.
    pub corosync: Option<Vec<CorosyncLink>>,
}

/// The status of one link as reported by corosync.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Documented)]
pub struct CorosyncLink {
    /// Link number.
    pub link: u8,
    /// Number of other nodes that are connected over this link.
    pub connected: u32,
    /// Total number of other nodes.
    pub nodes: u32,
}

/// The measurements from one node to another on one link.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Documented)]
pub struct Path {
    /// Link number.
    pub link: u8,
    /// Name of the target node.
    pub to: String,
    /// Address of the target node.
    pub address: String,
    /// UDP port of the target node.
    pub port: u16,
    /// Whether a fallback port was used instead of the corosync port.
    #[serde(rename = "is_beside")]
    pub is_fallback_port: bool,
    /// Number of probes sent.
    pub sent: u32,
    /// Number of replies received.
    pub answered: u32,
    /// Percentage of probes that got no reply.
    pub loss: f64,
    /// The round-trip times in milliseconds, or C(null) if no reply arrived.
    pub round_trip: Option<RoundTrip>,
    /// Size in bytes of the largest packet that got through.
    pub path_mtu: Option<u32>,
    /// MTU of the sending interface, in bytes.
    pub interface_mtu: Option<u32>,
    /// Why no reply arrived, as far as this node can tell: V(not_local), V(no_route), V(filtered_here), V(refused),
    /// V(absent) (no host responds at the address), V(dropped) (the host is up) or V(unknown).
    #[serde(rename = "silence")]
    #[result(kind = Str)]
    pub silence_reason: Option<SilenceReason>,
    /// The rating of the path: V(good), V(fair), V(bad) or V(silent).
    #[result(kind = Str)]
    pub grade: Grade,
}

/// Round-trip time statistics, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Documented)]
pub struct RoundTrip {
    /// The minimum.
    pub fastest: f64,
    /// The 50th percentile.
    pub median: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The mean difference between consecutive round-trip times.
    pub jitter: f64,
}

/// The reason why no reply arrived on a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum SilenceReason {
    /// The link address is not configured on the sending node.
    NotLocal,
    /// The sending node has no route to the target.
    NoRoute,
    /// The sending node's own firewall blocks the probe.
    #[serde(rename = "filtered_here")]
    FilteredLocally,
    /// The target or a device on the path reported that the port is closed. A firewall that rejects packets has the
    /// same effect.
    Refused,
    /// No host on the target network responds at the address.
    #[serde(rename = "absent")]
    HostUnreachable,
    /// The host responds to other traffic, so it is up, but the probe or the reply is dropped.
    Dropped,
    /// There is no response of any kind.
    Unknown,
}

/// The rating of a path, ordered from best to worst. Proxmox VE requires a latency below 5 ms and considers more than
/// 10 ms unlikely to work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Grade {
    /// The median is below 5 ms and no packet was lost.
    Good,
    /// The path is usable but warrants a warning.
    Fair,
    /// The path is too slow or too lossy for corosync.
    Bad,
    /// No reply arrived.
    #[default]
    Silent,
}

/// The thresholds at which a path is unfit for corosync.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Round-trip time in milliseconds.
    pub latency: f64,
    /// Packet loss in percent.
    pub loss: f64,
}

/// Latency in milliseconds below which a path is good (pvecm(1), "Network Requirements").
const GOOD_LATENCY_MS: f64 = 5.0;

impl Grade {
    fn as_str(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Fair => "fair",
            Self::Bad => "bad",
            Self::Silent => "silent",
        }
    }
}

impl Path {
    /// Rates the path against the limits. Only the minimum round-trip time shows that the network itself is slow,
    /// because a busy host also increases the other statistics.
    pub fn evaluate(&self, limits: Limits) -> Grade {
        let Some(round_trip) = self.round_trip else { return Grade::Silent };
        if round_trip.fastest >= limits.latency || self.loss >= limits.loss || self.has_mtu_mismatch() {
            return Grade::Bad;
        }
        if round_trip.median < GOOD_LATENCY_MS.min(limits.latency)
            && round_trip.jitter < GOOD_LATENCY_MS
            && self.loss == 0.0
        {
            Grade::Good
        } else {
            Grade::Fair
        }
    }

    /// Whether the path MTU is lower than the interface MTU, so that full-size packets are lost.
    fn has_mtu_mismatch(&self) -> bool {
        self.path_mtu.zip(self.interface_mtu).is_some_and(|(path, interface)| path < interface)
    }
}

fn parse_address(text: &str) -> anyhow::Result<IpAddr> {
    text.parse().with_context(|| format!("{text:?} is not an IP address"))
}

/// Returns the corosync port of a link and the fallback port that the probe uses if that port is taken.
fn ports(link: u8) -> [u16; 2] {
    let link = u16::from(link).min(LAST_PORT - FIRST_PORT);
    [FIRST_PORT + link, LAST_PORT - link]
}

#[cfg(test)]
mod tests;
