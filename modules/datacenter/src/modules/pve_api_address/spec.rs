//! The options, return values and documentation of `pve_api_address`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formats::finding::Finding;
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, NODE, REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// An unused IPv4 address in a network that all nodes share, or V(absent) to remove the cluster address.
    pub address: String,
    /// All members with their facts, which provide the members' addresses.
    #[option(options = &NODE, default = [], max_items = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// The migration network that is about to be set. It must not contain the cluster address.
    pub migration_network: Option<String>,
    /// Whether to wait until the API of the same member has responded at the address for five seconds.
    #[option(default = false)]
    pub wait: bool,
    /// The IDs of checks whose failure is ignored.
    #[option(choices = ["address-ceph", "address-certificate"], default = [])]
    pub ignore: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout in seconds for the whole task, including the installation of keepalived.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The member that responds when this node connects to the address. It must be the same on all nodes.
    #[result(returned = "with O(wait)")]
    pub holder: Option<String>,
    /// The result of every check.
    #[result(returned = "unless O(address=absent)")]
    pub checks: Vec<Finding>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    supports_diff: true,
    notes: &[
        "keepalived assigns the address to one member that has quorum and whose API responds, and moves the address \
         within seconds if that member no longer qualifies. The nodes send VRRP (IP protocol 112) only to each other.",
        "If the Proxmox VE firewall is enabled, rules that allow VRRP between the nodes are added to C(cluster.fw), \
         after your own rules.",
        "A node's own addresses and routes are not changed. V(absent) removes everything except the keepalived \
         package.",
        "The API serves a copy of the node's certificate with the address added, stored as C(pveproxy-ssl.pem), so \
         the API's fingerprint changes. A timer reissues the copy when Proxmox VE renews the node's certificate. A \
         custom certificate is left unchanged.",
        "Run the module again on all members after a node has joined or left the cluster.",
    ],
    seealso: &[SeeAlso::Link(
        "keepalived.conf(5)",
        "https://www.keepalived.org/manpage.html",
        "The daemon that moves the address between nodes.",
    )],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_api_address",
        "Manage a virtual IP address for the API of a Proxmox VE cluster",
        &[
            "Run this module on every member. It first checks that the address is unused and causes no conflicts, \
             and changes nothing if a check fails.",
        ],
    )
}
.strip_docs();
