//! The options and documentation of `pve_ceph_plan_info`, including the disk and pool options that it shares with
//! `pve_ceph`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::collections::BTreeMap;

use ansible_module::{Choices, Kind, Opt, Options, Returns, SeeAlso, Spec};
use anyhow::Context;
use formats::ceph::{DesiredOsd, DesiredPool};
use module_support::limits;
use serde::Deserialize;
use serde_json::Value;

use super::removal_order::RemovalOrder;
use crate::plan::Plan;

/// The validated arguments of the module.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// All nodes of the cluster, in inventory order.
    #[option(max_items = limits::NODES)]
    pub nodes: Vec<PlannedNode>,
    /// With V(absent), only RV(removal) is planned.
    #[option(default = "present")]
    pub state: State,
    /// Additional disks from the inventory, for each O(nodes[].host). Each value is either a list in the format of
    /// O(nodes[].osds), or a mapping from node or host names to such lists.
    pub disks: Option<BTreeMap<String, Value>>,
    /// Mapping from alternative names used in the node lists to node names, as determined by
    /// M(sddc.pve.pve_inventory_info).
    pub aliases: Option<BTreeMap<String, String>>,
    /// Pool to create in addition to O(pools). This pool is not created if Ceph already has other pools.
    pub default_pool: Option<String>,
    /// Public network, used by monitors and clients, such as V(10.10.3.0/24). The host part of the address is ignored.
    /// Defaults to the network in which the nodes reach each other. It cannot be changed later.
    pub network: Option<String>,
    /// Network for traffic between OSDs. Defaults to O(network).
    pub cluster_network: Option<String>,
    /// Nodes that run a monitor. Defaults to an odd number of nodes, at most five.
    pub monitors: Option<Vec<String>>,
    /// Nodes that run a manager. Defaults to the nodes that run a monitor.
    pub managers: Option<Vec<String>>,
    /// Nodes that run a metadata server. Defaults to two nodes if O(filesystem) is set.
    pub metadata_servers: Option<Vec<String>>,
    /// Pools that should exist. For an existing pool, only the specified settings are applied.
    #[option(options = POOL, default = [])]
    pub pools: Vec<DesiredPool>,
    /// Name of a CephFS that should exist.
    pub filesystem: Option<String>,
    /// Ceph release to install on nodes with missing packages, such as V(squid). Defaults to the release of the other
    /// nodes, and must not differ from it.
    pub version: Option<String>,
    /// Nodes to remove from Ceph. Their daemons are planned on the other nodes. The list can also contain permanently
    /// lost nodes, and OSDs to remove permanently, such as V(osd.3).
    #[option(default = [])]
    pub drain: Vec<String>,
    /// OSDs whose disks are replaced, each specified by its ID or the name of its disk.
    #[option(default = [])]
    pub replace: Vec<String>,
    /// IDs of the checks whose failure is ignored.
    #[option(choices = [
        "ceph-nodes", "ceph-reinstalled", "ceph-networks", "ceph-clocks", "ceph-memory", "ceph-hosts", "ceph-short-pools",
        "ceph-successors", "ceph-staged-keys", "ceph-encryption",
    ])]
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// The checks whose failure is ignored on certain nodes only, each as C(ID:NODE).
    #[option(default = [])]
    pub ignore_on_nodes: Vec<String>,
    /// Whether the module fails if a check fails. With V(false), failed checks are only reported in RV(refusals).
    #[option(default = true)]
    pub fail_on_refuse: bool,
}

/// Whether to plan the setup or the removal of Ceph.
#[derive(Clone, Copy, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    Absent,
}

#[derive(Clone, Deserialize, Options)]
pub struct PlannedNode {
    /// Node name.
    pub name: String,
    /// Address at which the other nodes reach this node.
    pub address: String,
    /// Name of the node in the inventory.
    pub host: Option<String>,
    #[option(like = OSDS)]
    #[serde(default)]
    pub osds: Vec<Value>,
    /// The RV(sddc.pve.pve_ceph_info#module:ceph) value that M(sddc.pve.pve_ceph_info) returned for this node. Omit it
    /// for a node that could not be checked.
    #[option(kind = Dict)]
    #[serde(default)]
    pub ceph: Option<Value>,
}

/// Parses the disks that the user specified for a node.
pub(crate) fn disks(specified: &[Value], node: &str) -> anyhow::Result<Vec<DesiredOsd>> {
    let disks: anyhow::Result<Vec<DesiredOsd>> = specified.iter().map(DesiredOsd::parse).collect();
    disks.with_context(|| format!("invalid disks for {node}"))
}

/// The option that lists the OSD disks of a node.
pub(crate) const OSDS: Opt = Opt::new(
    "osds",
    Kind::List,
    &[
        "Disks to use for OSDs. Each entry is the name of a disk under C(/dev/disk/by-id) or C(by-path), or a \
         mapping with C(device) and any of C(class) (device class), C(db_device) and C(db_size) (database disk, and \
         database size in GiB), C(encrypted), and C(osds) (number of OSDs on the disk, 1 by default).",
        "A disk that already holds OSDs is left unchanged. Any other disk must be empty, because the module never \
         wipes a disk to use it.",
    ],
)
.elements(Kind::Raw)
.default("[]");

/// The suboptions of a pool.
pub(crate) const POOL: &[Opt] = &[
    Opt::new("name", Kind::Str, &["Name of the pool and its storage."]).required(),
    Opt::new(
        "size",
        Kind::Int,
        &["Number of replicas of each object, each on a different node. Defaults to 3 for a new pool."],
    ),
    Opt::new(
        "min_size",
        Kind::Int,
        &["Minimum number of replicas required for I/O. Defaults to 2 for a new pool."],
    ),
    Opt::new(
        "autoscale",
        Kind::Str,
        &["Whether Ceph chooses the number of placement groups. Defaults to V(on) for a new pool."],
    )
    .choices(&["on", "warn", "off"]),
    Opt::new("pg_num", Kind::Int, &["Initial number of placement groups. Defaults to 32 for a new pool."]),
    Opt::new("rule", Kind::Str, &["Name of an existing CRUSH rule. If omitted, Ceph uses its default rule."]),
    Opt::new(
        "target_ratio",
        Kind::Float,
        &["Expected share of the total capacity, relative to the other pools."],
    ),
    Opt::new("storage", Kind::Bool, &["Whether to add a Proxmox VE storage for guest disks on the pool."])
        .default("true"),
];

/// The module's result.
#[derive(Default, Returns)]
pub struct Output {
    #[result(flatten, returned = "with O(state=present)")]
    pub planned: Option<Planned>,
    #[result(flatten, returned = "on success, with O(state=present)")]
    pub order: Option<RemovalOrder>,
    /// All nodes in the order in which Ceph is removed from them.
    #[result(returned = "with O(state=absent)")]
    pub removal: Option<Vec<String>>,
}

/// The plan, which is also returned if it is refused.
#[derive(Returns)]
pub struct Planned {
    #[result(flatten)]
    pub plan: Plan,
    /// Pools, in the format that M(sddc.pve.pve_ceph) accepts.
    #[result(kind = Dict)]
    pub pools: Vec<DesiredPool>,
    /// The problems that prevent the changes, each with its remedy.
    #[result(sample = [])]
    pub refusals: Vec<String>,
    /// Run time of the module on the node, in seconds.
    #[result(sample = 0.041)]
    pub elapsed: f64,
}

/// The specification of the module.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "The module never changes anything. In check mode, C(changed) shows whether any changes are planned.",
    ],
    notes: &["The module only uses its arguments, so it can run once on any host of the play."],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_ceph_info", "Gathers the facts for O(nodes[].ceph)."),
        SeeAlso::Module("sddc.pve.pve_ceph", "Applies the plan."),
    ],
    former_name: Some("pve_ceph_plan"),
    ..Spec::new(
        "pve_ceph_plan_info",
        "Plan Ceph on the nodes of a Proxmox VE cluster",
        &[
            "Reports the planned changes for each node and any problems that prevent them, before anything is \
             changed.",
        ],
    )
}
.strip_docs();
