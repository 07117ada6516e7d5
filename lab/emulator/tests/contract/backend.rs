//! The interface between a scenario and the nodes on which it runs. There are two backends: local namespaces with a
//! fake corosync and systemd, and the lab's containers with the real ones.

use std::process::Command;

/// A set of nodes that a test can create, power on and off, disconnect and run commands on.
pub trait Backend {
    /// Creates and boots a freshly installed node, replacing any node with the same name. The backend may reuse a
    /// cached disk, unless the node needs new keys.
    fn install(&mut self, node: &str, with_new_keys: bool);
    /// Tells the backend that a fresh node is serving requests, so that it may cache the node's disk.
    fn mark_ready(&mut self, node: &str);
    /// Cuts the node's power.
    fn kill(&mut self, node: &str);
    /// Powers the node on and waits until it has started all the services that it can.
    fn boot(&mut self, node: &str);
    /// Connects or disconnects one link of a node.
    fn set_link(&mut self, node: &str, link: u8, is_plugged: bool);
    /// Builds a command that runs `argv` on a node. The caller sets up its standard streams.
    fn command(&self, node: &str, argv: &[&str], on_terminal: bool) -> Command;
    /// Builds a command that reads a raw request, sends it to the address over TLS and prints the raw response.
    fn https(&self, address: &str) -> Command;
    /// Replaces the recorded addresses in `text` with the nodes' actual addresses, because the recorded ones may belong
    /// to another lab.
    fn to_actual_addresses(&self, text: &str) -> String {
        text.to_owned()
    }
    /// Replaces the nodes' actual addresses in `text` with the recorded ones.
    fn to_recorded_addresses(&self, text: &str) -> String {
        text.to_owned()
    }
    /// Sets the number of disks for nodes created from now on, which also get the Ceph packages. A backend may ignore
    /// this.
    fn set_disk_count(&mut self, _count: u8) {}
    /// Whether corosync and systemd are the real ones.
    fn uses_real_programs(&self) -> bool;
}

/// Returns the address that a node has on a link in all transcripts.
pub fn address(node: &str, link: u8) -> String {
    let number: u8 = node
        .strip_prefix("pve")
        .and_then(|number| number.parse().ok())
        .expect("node names have the form pveN");
    format!("10.{}.0.{}", 88 + link, 10 + number)
}

/// The environment of root's login shell.
pub const ENVIRONMENT: [&str; 5] = [
    "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "HOME=/root",
    "USER=root",
    "LANG=C.UTF-8",
    "TERM=xterm",
];
