//! The options, return values and documentation of `pve_cluster_quorum`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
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
    /// All nodes of the cluster, with facts for those that were reachable.
    #[option(options = &NODE, max_items = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// The names of the members that are permanently lost.
    pub gone: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout for the changes on this node, in seconds.
    #[option(default = 180, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The names of the nodes that remain in corosync.conf.
    pub survivors: Vec<String>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Runs the same checks as a real run and shows the resulting corosync.conf."],
    supports_diff: true,
    notes: &[
        "Run this module on every surviving member, first in check mode. Each survivor tries to connect to the \
         addresses of the lost members.",
        "B(A node that is only isolated by a network failure looks the same as a lost one.) If it is still running, \
         both partitions start the same guests.",
        "The files of the lost members, including their guest configurations, remain in C(/etc/pve/nodes). Any \
         quorum device is removed.",
    ],
    seealso: &[SeeAlso::Module(
        "sddc.pve.pve_cluster_member",
        "Removes a node from a cluster that has quorum.",
    )],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.1.0",
    ..Spec::new(
        "pve_cluster_quorum",
        "Restore quorum for the surviving members of a Proxmox VE cluster",
        &[
            "Removes permanently lost members from a cluster that has no quorum without them. The module refuses to \
             proceed if any of the lost members responds, or if any other member is unreachable.",
        ],
    )
}
.strip_docs();
