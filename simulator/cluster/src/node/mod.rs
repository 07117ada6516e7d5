//! One simulated node: its files, its daemons and its units.

pub mod corosync;
pub mod disk;
pub mod files;
pub mod guests;
pub mod identity;
pub mod install;
pub mod pmxcfs;
pub mod power;
pub mod systemd;
pub mod tree;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// The state of a node.
#[derive(Clone, Default)]
pub struct Machine {
    /// The current host name.
    pub name: String,
    /// The addresses of the bridge, followed by the address in the second network.
    pub addresses: Vec<IpAddr>,
    pub gateway: Option<IpAddr>,
    pub is_on: bool,
    /// Whether the node has powered itself off, so that it stays off until someone powers it on.
    pub is_shut_down: bool,
    /// Whether sshd accepts connections.
    pub has_booted: bool,
    pub booted_at: Duration,
    /// Whether the node is cut off from the other nodes. The controller still reaches it.
    pub is_cut_off: bool,
    /// The address to which the controller is connected, and its own port.
    pub controller_connection: Option<(IpAddr, u32)>,
    pub disk: disk::Disk,
    pub units: BTreeMap<String, systemd::Unit>,
    pub guests: guests::Started,
    pub corosync: Option<corosync::Corosync>,
    pub pmxcfs: Option<pmxcfs::Pmxcfs>,
    /// The process that started pmxcfs in local mode.
    pub local_pmxcfs_owner: Option<u32>,
    /// The certificate that pveproxy has loaded.
    pub served_certificate: Option<String>,
}
