//! Degrades the networks between nodes. It drops packets with a packet filter on the lab's bridges, lowers the MTU, and
//! delays replies with a relay. Everything is restored when the value is dropped. Only the relay is visible inside the
//! nodes.

use anyhow::Result;

use lab_nodes::layout::{Link, Node, prefix};
use lab_nodes::{Lab, cable};
use xtask::command::Cmd;
use xtask::tool;

/// The address on which a node's relay listens.
const RELAY: &str = "127.0.0.1:7405";
/// The emulator binary, which includes the relay.
const EMULATOR: &str = "/usr/lib/pve-lab/pve-lab";
/// The default MTU of the lab's networks.
const DEFAULT_MTU: u32 = 1500;

/// A guard that holds the active network impairments.
pub struct NetworkImpairments<'a> {
    lab: &'a Lab<'a>,
    limited_links: Vec<(Node, Link)>,
    relays: Vec<Node>,
}

impl<'a> NetworkImpairments<'a> {
    /// Creates the guard, without any impairments yet.
    pub fn new(lab: &'a Lab<'a>) -> Result<NetworkImpairments<'a>> {
        tool::require("nft", "nftables")?;
        let impairments = NetworkImpairments { lab, limited_links: Vec::new(), relays: Vec::new() };
        impairments
            .nft(&format!("add table bridge {0}; delete table bridge {0}; add table bridge {0}", table()))?;
        impairments.nft(&format!(
            "add chain bridge {} forward {{ type filter hook forward priority 0; }}",
            table()
        ))?;
        Ok(impairments)
    }

    /// Drops packets that match an nft(8) expression.
    pub fn drop_matching(&self, expression: &str) -> Result<()> {
        self.nft(&format!("add rule bridge {} forward {expression} counter drop", table()))
    }

    /// Limits the MTU of a node's link.
    pub fn limit_mtu(&mut self, node: Node, link: Link, mtu: u32) -> Result<()> {
        self.limited_links.push((node, link));
        cable::limit_mtu(node, link, mtu)
    }

    /// Delays the replies that `node` receives from `from` on link 0 by `delay` milliseconds, plus up to `jitter` more.
    /// The relay does not run as root, so that its own traffic is not redirected back to it.
    pub fn delay(&mut self, node: Node, from: Node, delay: u32, jitter: u32) -> Result<()> {
        self.relays.push(node);
        let (destination, port) = (from.address(Link(0)), 5405);
        let rule = format!(
            "nft add table ip relay && nft add chain ip relay out '{{ type nat hook output priority -100; }}' && nft add \
             rule ip relay out meta skuid 0 ip daddr {destination} udp dport {port} dnat to {RELAY}"
        );
        let start_relay = format!(
            "setsid setpriv --reuid 65534 --clear-groups {EMULATOR} udp-relay {RELAY} {destination}:{port} {delay} {jitter} \
             </dev/null >/dev/null 2>&1 & echo $! >/run/relay.pid"
        );
        self.lab.exec_checked(node, &["sh", "-c", &format!("{rule} && {{ {start_relay}; }}")]).map(drop)
    }

    fn nft(&self, command: &str) -> Result<()> {
        Cmd::new("nft").arg(command).read().map(drop)
    }
}

impl Drop for NetworkImpairments<'_> {
    fn drop(&mut self) {
        let _ = self.nft(&format!("delete table bridge {}", table()));
        for (node, link) in &self.limited_links {
            let _ = cable::limit_mtu(*node, *link, DEFAULT_MTU);
        }
        for node in &self.relays {
            let cleanup = "nft delete table ip relay; kill $(cat /run/relay.pid); rm /run/relay.pid";
            let _ = self.lab.exec(*node, &["sh", "-c", cleanup]);
        }
    }
}

/// Returns the name of the nftables table, which is different for each lab.
fn table() -> String {
    format!("{}bad", prefix()).replace('-', "_")
}
