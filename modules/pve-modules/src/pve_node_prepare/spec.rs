//! The table of `pve_node_prepare`.

use ansible_module::{Kind, Opt, Ret, SeeAlso, Spec};
use pve::formats::inventory::WantedNode;
use pve::prepare::firewall::Ports;
use pve::prepare::{Repository, Request};
use serde::Deserialize;

use crate::vocabulary::{AUTHOR, CLUSTER_NAME, ELAPSED, MSG, NODE, ROOT, STEPS, timeout};

/// Checked arguments.
#[derive(Deserialize)]
pub(super) struct Args {
    cluster_name: String,
    nodes: Vec<WantedNode>,
    repository: Repository,
    packages: Vec<String>,
    hosts: bool,
    time_service: String,
    time_wait: u64,
    firewall: bool,
    tcp_ports: Vec<String>,
    udp_ports: Vec<String>,
    corosync_ports: Vec<String>,
    networks: Vec<String>,
    host_keys: bool,
    audit_rotate: bool,
    audit_keep: u32,
    pub(super) script_mark: Option<String>,
    pub(super) trial: bool,
    pub(super) timeout: u64,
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
            time_wait: (args.time_service == "auto").then_some(args.time_wait),
            host_keys: args.host_keys,
            audit_keep: args.audit_rotate.then_some(args.audit_keep),
        }
    }
}

pub(super) static SPEC: Spec = TABLE.as_sent();

const TABLE: Spec = Spec {
    options: &[
        CLUSTER_NAME,
        Opt::new("nodes", Kind::List, &["All nodes of the cluster, with the facts of those that could be reached."])
            .elements(Kind::Dict)
            .options(&NODE)
            .required(),
        Opt::new(
            "repository",
            Kind::Str,
            &[
                "Where the packages of Proxmox VE come from. V(keep) leaves the sources of apt as they are.",
                "V(no-subscription) adds Proxmox's public repository and switches off the enterprise one, for Ceph too: without a \
                 subscription apt can't read it, and fails. V(enterprise) adds the repository for nodes with a subscription, and \
                 refuses on a node without one.",
                "One file is written, C(/etc/apt/sources.list.d/sddc-pve.sources) (C(.list) before Proxmox VE 9), and only what no other \
                 file has, a mirror included. Whatever else the sources have stays, what is disabled among it.",
            ],
        )
        .default_text("keep")
        .choices(&["keep", "no-subscription", "enterprise"]),
        Opt::new("packages", Kind::List, &["Debian packages that the node should have."])
            .elements(Kind::Str)
            .default("[]"),
        Opt::new(
            "hosts",
            Kind::Bool,
            &["Whether C(/etc/hosts) should name every node, each by the address at which the others reach it. A \
               node's name goes from other addresses, 127.0.1.1 among them; whatever else the file has stays."],
        )
        .default("true"),
        Opt::new(
            "time_service",
            Kind::Str,
            &["V(auto) starts chrony, or systemd-timesyncd where there is no chrony, on a node whose clock is not \
               synchronised. V(none) leaves time alone."],
        )
        .default_text("auto")
        .choices(&["auto", "none"]),
        Opt::new("time_wait", Kind::Int, &["Seconds that a time service may take to synchronise."]).default("30"),
        Opt::new(
            "firewall",
            Kind::Bool,
            &[
                "Whether the ports below should be open to the nodes of the cluster.",
                "The TCP ports are open to the controller too, at the address by which it comes over ssh, where the node's other rules would \
                 drop it. Where an earlier release opened them to everybody and the other rules would drop somebody, they stay open to \
                 everybody, unless pve-firewall filters the node.",
            ],
        )
        .default("true"),
        Opt::new("tcp_ports", Kind::List, &["TCP ports, each single or as FIRST:LAST."]).elements(Kind::Str).default("[]"),
        Opt::new("udp_ports", Kind::List, &["UDP ports, each single or as FIRST:LAST."]).elements(Kind::Str).default("[]"),
        Opt::new("corosync_ports", Kind::List, &["UDP ports of corosync, each single or as FIRST:LAST. Link N is on 5405 + N."])
            .elements(Kind::Str)
            .default("[\"5404:5412\"]"),
        Opt::new(
            "networks",
            Kind::List,
            &["Networks of links whose addresses O(nodes) does not have, as in V(10.10.2.0/24): the ports are open to them too."],
        )
        .elements(Kind::Str)
        .default("[]"),
        Opt::new(
            "host_keys",
            Kind::Bool,
            &["Whether the node should know the ssh host keys of all nodes, in C(/etc/ssh/ssh_known_hosts2). Written \
               only where O(nodes) has the facts of every node."],
        )
        .default("true"),
        Opt::new("audit_rotate", Kind::Bool, &["Whether logrotate should rotate the audit trail each month."]).default("true"),
        Opt::new("audit_keep", Kind::Int, &["How many months of the audit trail are kept."]).default("24"),
        Opt::new(
            "script_mark",
            Kind::Str,
            &["A file that is there once a script of yours has run: RV(is_script_due) says whether it is missing. \
               This module neither runs the script nor makes the file."],
        ),
        Opt::new(
            "trial",
            Kind::Bool,
            &["Whether new rules that take the place of others of this collection are undone after two minutes, \
               unless this module is called again by a new ssh connection from the same address. The role \
               P(sddc.pve.node_prepare#role) calls it again."],
        )
        .default("false"),
        timeout("600", &["Seconds for everything. Packages may have to be downloaded."]),
    ],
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
        .sample("TCP port 22 from 10.10.1.5"),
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
