//! Options, return values and documentation of `pve_node_prepare`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::limits;
use module_support::shared_spec::{CLUSTER_NAME, NODE, REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::{Deserialize, Serialize};

use crate::prepare::firewall::Ports;
use crate::prepare::{Repository, Request};

/// The validated arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// All nodes of the cluster, including the facts of those that were reachable.
    #[option(options = &NODE, max_items = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// The repository to install Proxmox VE packages from. V(keep) leaves the apt sources unchanged.
    ///
    /// V(no-subscription) adds the public Proxmox repository and disables the enterprise repository, because apt cannot
    /// read it on a node without a subscription. The same is done for Ceph. V(enterprise) adds the enterprise
    /// repository, and fails if the node has no subscription.
    ///
    /// New entries are written to C(/etc/apt/sources.list.d/sddc-pve.sources) (C(.list) before Proxmox VE 9), unless
    /// another file already provides the repository or a mirror of it. All other entries, including disabled ones, are
    /// preserved.
    #[option(choices = ["keep", "no-subscription", "enterprise"], default = "keep")]
    pub repository: Repository,
    /// Debian packages to install on the node.
    #[option(default = [])]
    pub packages: Vec<String>,
    /// Whether to list every node in C(/etc/hosts), with the address at which the other nodes reach it. A node's name
    /// is removed from other addresses, including 127.0.1.1. The rest of the file is preserved.
    ///
    /// If a member's address changes, its fully qualified name moves with it, and C(pve-cluster) is restarted to
    /// announce the new address. The module refuses to do so while HA is active on the node, or while a task such as a
    /// backup is running. If the name already resolves to the new address, it only warns in these cases. Afterwards,
    /// M(sddc.pve.pve_cluster_trust) renews the certificate.
    #[option(default = true)]
    pub hosts: bool,
    /// If the clock is not synchronised, V(auto) starts chrony, or systemd-timesyncd if chrony is not available.
    /// V(none) leaves time synchronisation unmanaged.
    #[option(default = "auto")]
    pub time_service: TimeService,
    /// Number of seconds to wait for the time service to synchronise the clock.
    #[option(default = 30, range = 0..=3600)]
    pub time_wait: u64,
    /// Whether to open the TCP, UDP and corosync ports to the nodes of the cluster.
    ///
    /// If the node's other rules would block the controller, the TCP ports are also opened to the source address of its
    /// SSH connection. If an earlier release opened these ports to all sources and the other rules would block some
    /// clients, the ports stay open to all sources, unless pve-firewall filters the node.
    #[option(default = true)]
    pub firewall: bool,
    /// TCP ports to open, each as a single port or as FIRST:LAST.
    #[option(default = [])]
    pub tcp_ports: Vec<String>,
    /// UDP ports to open, each as a single port or as FIRST:LAST.
    #[option(default = [])]
    pub udp_ports: Vec<String>,
    /// UDP ports to open for corosync, each as a single port or as FIRST:LAST. Link N uses port 5405 + N.
    #[option(default = ["5404:5412"])]
    pub corosync_ports: Vec<String>,
    /// The networks of links whose addresses are not in O(nodes), for example V(10.10.2.0/24). The corosync ports are
    /// also opened to these networks.
    #[option(default = [])]
    pub networks: Vec<String>,
    /// Whether to write the SSH host keys of all nodes to C(/etc/ssh/ssh_known_hosts2). The file is written only if
    /// O(nodes) contains the facts of every node.
    #[option(default = true)]
    pub host_keys: bool,
    /// Whether to rotate the audit log monthly with logrotate.
    #[option(default = true)]
    pub audit_rotate: bool,
    /// Number of months of the audit log to keep.
    #[option(default = 24, range = 1..=1200)]
    pub audit_keep: u32,
    /// Path of a marker file that exists once your own script has run. RV(is_script_due) reports whether the file is
    /// missing. This module neither runs the script nor creates the file.
    pub script_mark: Option<String>,
    /// Whether to treat new firewall rules as provisional if they could lock a client out. They are rolled
    /// back after two minutes unless this module is called again over a new SSH connection from the same address. The
    /// role P(sddc.pve.node_prepare#role) makes that second call.
    #[option(default = false)]
    pub trial: bool,
    /// Overall timeout in seconds. Allow time for downloading packages.
    #[option(default = 600, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// How time synchronisation is managed.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum TimeService {
    /// A time service is installed and started if none is running.
    Auto,
    /// Time synchronisation is managed outside this collection.
    None,
}

impl Args {
    /// Returns the ports to open, or `None` if the firewall is managed outside this collection.
    pub(super) fn ports(&self) -> Option<Ports> {
        self.firewall.then(|| Ports {
            tcp: self.tcp_ports.clone(),
            udp: self.udp_ports.clone(),
            corosync: self.corosync_ports.clone(),
        })
    }

    /// Returns every source address that a cluster node may use, and the link networks.
    pub(super) fn sources(&self) -> Vec<String> {
        let mut sources = self.networks.clone();
        for node in &self.nodes {
            sources.push(node.address.clone());
            sources.extend(node.addresses().into_values());
        }
        sources.sort();
        sources.dedup();
        sources
    }
}

impl From<Args> for Request {
    fn from(args: Args) -> Self {
        Self {
            cluster_name: args.cluster_name,
            nodes: args.nodes,
            repository: args.repository,
            packages: args.packages,
            manage_hosts: args.hosts,
            time_wait: (args.time_service == TimeService::Auto).then_some(args.time_wait),
            host_keys: args.host_keys,
            audit_keep: args.audit_rotate.then_some(args.audit_keep),
        }
    }
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The items that were installed or configured, or that would be in check mode.
    #[result(sample = ["/etc/hosts", "open ports"])]
    pub supplied: Vec<String>,
    /// Whether O(script_mark) is set and the file does not exist.
    #[result(sample = false)]
    pub is_script_due: bool,
    /// The new connection that must succeed to prevent a rollback of the firewall rules. Empty if no rules are awaiting
    /// confirmation.
    #[result(sample = "TCP port 22 from 10.10.1.5")]
    pub on_trial: String,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    supports_diff: true,
    check_mode_details: &["Reports what would be changed and shows the diff."],
    notes: &[
        "Nothing is changed if O(nodes) does not match the actual nodes: if it specifies a name, address or link \
         that a node does not have, lists the same node twice, or does not include the current host.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_inventory_info", "Builds O(nodes) from an inventory."),
        SeeAlso::Module("sddc.pve.pve_preflight", "Checks a node without changing it."),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_node_prepare",
        "Prepare a Proxmox VE node for cluster membership",
        &[
            "Installs packages, adds the node names to C(/etc/hosts), synchronises the clock, opens firewall ports, \
             stores the SSH host keys of all nodes and configures rotation of the audit log.",
            "Inspects everything first and then changes only what is necessary.",
        ],
    )
}
.strip_docs();
