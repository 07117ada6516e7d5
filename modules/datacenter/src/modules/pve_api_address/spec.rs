//! The table of `pve_api_address`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{
    AUDIT, AUTHOR, CHECKS, CLUSTER_NAME, ELAPSED, MSG, NODE, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS,
};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// A free IPv4 address in a network that all nodes share, or V(absent).
    pub address: String,
    /// All members with their facts, which have their addresses.
    #[option(options = &NODE, default = [], most = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// The migration network that is about to be set, which must not have the address.
    pub migration_network: Option<String>,
    /// Whether to wait until one member's API has answered at the address for five seconds.
    #[option(default = false)]
    pub wait: bool,
    /// Checks that may fail, by id.
    #[option(choices = ["address-ceph", "address-certificate"], default = [])]
    pub ignore: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for all of it, with the installation of keepalived.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new(
            "holder",
            Kind::Str,
            &["The member that answers this node at the address. It must be the same on all nodes."],
        )
        .returned("with O(wait)"),
        CHECKS.returned("unless O(address=absent)"),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "keepalived gives the address to one member that has quorum and whose API answers, and moves it within seconds when that \
         ends. The nodes send VRRP (IP protocol 112) to each other, and to nobody else.",
        "If Proxmox VE's firewall is on, C(cluster.fw) gets rules for VRRP between the nodes, behind your own.",
        "A node's own addresses and routes stay as they are. V(absent) leaves only the package.",
        "The API shows the node's certificate with the address added, as C(pveproxy-ssl.pem), so its fingerprint changes. A timer \
         follows Proxmox VE's renewals. A certificate of your own stays.",
        "Run it on all members again when one has joined or left.",
    ],
    seealso: &[SeeAlso::Link(
        "keepalived.conf(5)",
        "https://www.keepalived.org/manpage.html",
        "The program that moves the address.",
    )],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_api_address",
        "Give the API of a Proxmox VE cluster one address that follows a living node",
        &[
            "Runs on every member. Checks first that the address is free and harms nothing, and changes nothing where it is not.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Remove the cluster's address; the role sddc.pve.datacenter shows how it is set up
  sddc.pve.pve_api_address:
    cluster_name: sddc-cluster
    address: absent
"#;
