//! The table of `pve_node_prepare`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Choices, Kind, Options, Ret, SeeAlso, Spec};
use formats::inventory::WantedNode;
use module_support::limits;
use module_support::vocabulary::{AUTHOR, CLUSTER_NAME, ELAPSED, MSG, NODE, ROOT, SECONDS, STEPS};
use serde::{Deserialize, Serialize};

use crate::prepare::firewall::Ports;
use crate::prepare::{Repository, Request};

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// All nodes of the cluster, with the facts of those that could be reached.
    #[option(options = &NODE, most = limits::NODES)]
    pub nodes: Vec<WantedNode>,
    /// Where the packages of Proxmox VE come from. V(keep) leaves the sources of apt as they are.
    ///
    /// V(no-subscription) adds Proxmox's public repository and switches off the enterprise one, for Ceph too: without a
    /// subscription apt can't read it, and fails. V(enterprise) adds the repository for nodes with a subscription, and
    /// refuses on a node without one.
    ///
    /// One file is written, C(/etc/apt/sources.list.d/sddc-pve.sources) (C(.list) before Proxmox VE 9), and only what no
    /// other file has, a mirror included. Whatever else the sources have stays, what is disabled among it.
    #[option(choices = ["keep", "no-subscription", "enterprise"], default = "keep")]
    pub repository: Repository,
    /// Debian packages that the node should have.
    #[option(default = [])]
    pub packages: Vec<String>,
    /// Whether C(/etc/hosts) should name every node, each by the address at which the others reach it. A node's name goes
    /// from other addresses, 127.0.1.1 among them; whatever else the file has stays.
    #[option(default = true)]
    pub hosts: bool,
    /// V(auto) starts chrony, or systemd-timesyncd where there is no chrony, on a node whose clock is not synchronised.
    /// V(none) leaves time alone.
    #[option(default = "auto")]
    pub time_service: TimeService,
    /// Seconds that a time service may take to synchronise.
    #[option(default = 30, range = 0..=3600)]
    pub time_wait: u64,
    /// Whether the ports below should be open to the nodes of the cluster.
    ///
    /// The TCP ports are open to the controller too, at the address by which it comes over ssh, where the node's other
    /// rules would drop it. Where an earlier release opened them to everybody and the other rules would drop somebody,
    /// they stay open to everybody, unless pve-firewall filters the node.
    #[option(default = true)]
    pub firewall: bool,
    /// TCP ports, each single or as FIRST:LAST.
    #[option(default = [])]
    pub tcp_ports: Vec<String>,
    /// UDP ports, each single or as FIRST:LAST.
    #[option(default = [])]
    pub udp_ports: Vec<String>,
    /// UDP ports of corosync, each single or as FIRST:LAST. Link N is on 5405 + N.
    #[option(default = ["5404:5412"])]
    pub corosync_ports: Vec<String>,
    /// Networks of links whose addresses O(nodes) does not have, as in V(10.10.2.0/24): the ports are open to them too.
    #[option(default = [])]
    pub networks: Vec<String>,
    /// Whether the node should know the ssh host keys of all nodes, in C(/etc/ssh/ssh_known_hosts2). Written only where
    /// O(nodes) has the facts of every node.
    #[option(default = true)]
    pub host_keys: bool,
    /// Whether logrotate should rotate the audit trail each month.
    #[option(default = true)]
    pub audit_rotate: bool,
    /// How many months of the audit trail are kept.
    #[option(default = 24, range = 1..=1200)]
    pub audit_keep: u32,
    /// A file that is there once a script of yours has run: RV(is_script_due) says whether it is missing. This module
    /// neither runs the script nor makes the file.
    pub script_mark: Option<String>,
    /// Whether new rules that take the place of others of this collection are undone after two minutes, unless this
    /// module is called again by a new ssh connection from the same address. The role P(sddc.pve.node_prepare#role) calls
    /// it again.
    #[option(default = false)]
    pub trial: bool,
    /// Seconds for everything. Packages may have to be downloaded.
    #[option(default = 600, range = SECONDS)]
    pub timeout: u64,
}

/// Who keeps the clock.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum TimeService {
    /// A service is installed and started where none runs.
    Auto,
    /// Somebody else.
    None,
}

impl Args {
    /// What is to be open; nothing where the firewall is somebody else's.
    pub(super) fn ports(&self) -> Option<Ports> {
        self.firewall.then(|| Ports {
            tcp: self.tcp_ports.clone(),
            udp: self.udp_ports.clone(),
            corosync: self.corosync_ports.clone(),
        })
    }

    /// Every address that a node of the cluster may speak from, and the networks of its links.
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
            names: args.hosts,
            time_wait: (args.time_service == TimeService::Auto).then_some(args.time_wait),
            host_keys: args.host_keys,
            audit_keep: args.audit_rotate.then_some(args.audit_keep),
        }
    }
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    supports_diff: true,
    check_mode_details: &["Says what would be supplied and shows the diff."],
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("supplied", Kind::List, &["What was lacking and is supplied now, or would be in check mode."])
            .elements(Kind::Str)
            .sample(r#"["/etc/hosts", "open ports"]"#),
        Ret::new("is_script_due", Kind::Bool, &["Whether O(script_mark) is given and there is no such file."]).sample("false"),
        Ret::new(
            "on_trial",
            Kind::Str,
            &["What has to get in by a new connection, or the former rules of the firewall come back; empty if nothing is on trial."],
        )
        .sample(r#""TCP port 22 from 10.10.1.5""#),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Changes nothing where O(nodes) does not match the nodes: a name, an address or a link that a node does not have, two \
         hosts that are one machine, a host that is not among them.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_inventory_info", "Makes O(nodes) of an inventory."),
        SeeAlso::Module("sddc.pve.pve_preflight", "Checks a node and changes nothing."),
    ],
    requirements: &[ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_node_prepare",
        "Supply what a Proxmox VE node lacks to be part of a cluster",
        &[
            "Packages, the nodes' names in C(/etc/hosts), a clock that is synchronised, open ports, the ssh host keys of all \
             nodes, the rotation of the audit trail.",
            "Looks at all of it at once and writes only what is lacking.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Prepare a node
  sddc.pve.pve_node_prepare:
    cluster_name: sddc-cluster
    nodes:
      - name: node1
        address: 10.10.1.21
      - name: node2
        address: 10.10.1.22
    packages: [chrony]
    tcp_ports: ["22", "8006"]
"#;
