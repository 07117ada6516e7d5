//! The table of `pve_ceph_plan_info`, and the words for disks and pools that `pve_ceph` shares.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use std::collections::BTreeMap;

use ansible_module::{Choices, Failure, Kind, Opt, Options, Ret, SeeAlso, Spec};
use formats::ceph::{DesiredOsd, DesiredPool};
use module_support::limits;
use module_support::shared_spec::{AUTHOR, ELAPSED, MSG};
use serde::Deserialize;
use serde_json::Value;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// All nodes of the cluster, in the order of the inventory.
    #[option(most = limits::NODES)]
    pub nodes: Vec<PlannedNode>,
    /// With V(absent), only RV(removal) is planned.
    #[option(default = "present")]
    pub state: State,
    /// More disks, as the inventory has them for each O(nodes[].host): a list as O(nodes[].osds), or a mapping of names
    /// of nodes or hosts to such lists.
    pub disks: Option<BTreeMap<String, Value>>,
    /// The node name of each other name in the lists of nodes, as M(sddc.pve.pve_inventory_info) found it.
    pub aliases: Option<BTreeMap<String, String>>,
    /// A pool beside O(pools), unless Ceph has only other pools.
    pub default_pool: Option<String>,
    /// Network of monitors and clients, as in V(10.10.3.0/24); any address in it names it. The one in which the nodes
    /// reach each other when not given. It can't be changed later.
    pub network: Option<String>,
    /// Network of the OSDs among themselves. O(network) when not given.
    pub cluster_network: Option<String>,
    /// Nodes with a monitor. An odd number of nodes, five at most, when not given.
    pub monitors: Option<Vec<String>>,
    /// Nodes with a manager. Those with a monitor when not given.
    pub managers: Option<Vec<String>>,
    /// Nodes with a metadata server. Two where there is O(filesystem), when not given.
    pub metadata_servers: Option<Vec<String>>,
    /// Pools. For an existing pool, only the given settings are applied.
    #[option(options = POOL, default = [])]
    pub pools: Vec<DesiredPool>,
    /// Name of a CephFS.
    pub filesystem: Option<String>,
    /// Release of Ceph for nodes that lack its packages, as in V(squid). That of the other nodes when not given, and
    /// never another one.
    pub version: Option<String>,
    /// Nodes that leave Ceph: what they have is planned for the others. Also OSDs that leave for good, as in V(osd.3),
    /// and nodes that are gone themselves.
    #[option(default = [])]
    pub drain: Vec<String>,
    /// OSDs whose disks are replaced, each by its number or the name of its disk.
    #[option(default = [])]
    pub replace: Vec<String>,
    /// Checks that may fail, by id.
    #[option(choices = [
        "ceph-nodes", "ceph-reinstalled", "ceph-networks", "ceph-clocks", "ceph-memory", "ceph-hosts", "ceph-short-pools",
        "ceph-staged-keys", "ceph-encryption",
    ])]
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// Fail where a check fails. With V(false) it is only reported in RV(refusals).
    #[option(default = true)]
    pub fail_on_refuse: bool,
}

/// What is planned.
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
    /// Address at which the other nodes reach it.
    pub address: String,
    /// Its name in the inventory.
    pub host: Option<String>,
    #[option(like = OSDS)]
    #[serde(default)]
    pub osds: Vec<Value>,
    /// What M(sddc.pve.pve_ceph_info) returned as RV(sddc.pve.pve_ceph_info#module:ceph) for it. Not given for a node
    /// that could not be checked.
    #[option(kind = Dict)]
    #[serde(default)]
    pub ceph: Option<Value>,
}

/// The disks that a person wrote for a node.
pub(crate) fn disks(written: &[Value], node: &str) -> Result<Vec<DesiredOsd>, Failure> {
    let disks: anyhow::Result<Vec<DesiredOsd>> = written.iter().map(DesiredOsd::parse).collect();
    disks.map_err(|error| Failure::new(format!("disks of {node}: {error:#}")))
}

/// Disks of a node.
pub(crate) const OSDS: Opt = Opt::new(
    "osds",
    Kind::List,
    &[
        "Disks to use for OSDs: each the name of a disk below C(/dev/disk/by-id) or C(by-path), or a mapping of C(device) and \
         any of C(class) (device class), C(db_device) and C(db_size) (disk for the database, and its size in GiB), \
         C(encrypted), and C(osds) (OSDs on the disk, 1).",
        "A disk that has OSDs stays as it is. Any other must be empty: nothing here wipes one.",
    ],
)
.elements(Kind::Raw)
.default("[]");

/// Options of a pool.
pub(crate) const POOL: &[Opt] = &[
    Opt::new("name", Kind::Str, &["Name of the pool, and of its storage."]).required(),
    Opt::new("size", Kind::Int, &["Copies of each object, on as many nodes. A new pool gets 3 when not given."]),
    Opt::new("min_size", Kind::Int, &["Minimum number of copies for I/O. A new pool gets 2 when not given."]),
    Opt::new("autoscale", Kind::Str, &[
        "Whether Ceph chooses the number of placement groups. It does for a new pool, V(on), when not given.",
    ])
    .choices(&["on", "warn", "off"]),
    Opt::new("pg_num", Kind::Int, &["Placement groups to begin with. A new pool gets 32 when not given."]),
    Opt::new("rule", Kind::Str, &["CRUSH rule, which must exist. Ceph's default when not given."]),
    Opt::new(
        "target_ratio",
        Kind::Float,
        &["Share of the whole that the pool is expected to take, beside the other pools."],
    ),
    Opt::new("storage", Kind::Bool, &["Whether Proxmox VE gets a storage of the pool, for disks of guests."])
        .default("true"),
];

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Changes nothing in either mode. In check mode C(changed) says whether anything is to be done."],
    supports_diff: false,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("steps", Kind::List, &["What each node gets, one line each."]).elements(Kind::Str),
        Ret::new("disks", Kind::List, &["Each node's disks that could be used, ready to be copied into the \
                                         inventory, and why the others can't."])
            .elements(Kind::Str),
        Ret::new("services", Kind::Dict, &["Daemons that each node should have, apart from OSDs."])
            .sample(r#"{"node1": ["mon", "mgr"]}"#),
        Ret::new("first", Kind::Str, &["The node that gets the first monitor; C(null) where there is one."]).sample("\"node1\""),
        Ret::new("install", Kind::List, &["Nodes that lack packages."]).elements(Kind::Str).sample("[]"),
        Ret::new("release", Kind::Str, &["Release that they get; C(null) where Proxmox VE chooses, since no node has Ceph yet."])
            .sample("\"squid\""),
        Ret::new("osds_in_turn", Kind::Bool, &["Whether the nodes have to create their OSDs one after the other, since some replace others."]),
        Ret::new("osd_hosts", Kind::List, &["Nodes that get OSDs."]).elements(Kind::Str).sample(r#"["node1"]"#),
        Ret::new("osds", Kind::Dict, &["Disks that get OSDs, by node, as M(sddc.pve.pve_ceph) takes them."])
            .sample(r#"{"node1": [{"device": "/dev/disk/by-id/ata-Maker_Disk_S1"}]}"#),
        Ret::new("leaving", Kind::Dict, &["What leaves each node, as M(sddc.pve.pve_ceph_leave) takes it: C(osds), C(services), C(successor)."])
            .sample(r#"{"node4": {"osds": [3], "services": ["mon"], "successor": "none"}}"#),
        Ret::new("replaced", Kind::List, &["Nodes whose part of RV(leaving) goes before anything is set up."]).elements(Kind::Str).sample("[]"),
        Ret::new("drained", Kind::List, &["Nodes whose part of RV(leaving) goes when all else is there."]).elements(Kind::Str).sample("[]"),
        Ret::new("waiting", Kind::List, &["OSDs whose next disk is still to come."]).elements(Kind::Str).sample(r#"["osd.3"]"#),
        Ret::new("with_monitor", Kind::List, &["Nodes that have a monitor now."]).elements(Kind::Str).sample(r#"["node1"]"#),
        Ret::new("pools", Kind::List, &["Pools, as M(sddc.pve.pve_ceph) takes them."]).elements(Kind::Dict),
        Ret::new("removal", Kind::List, &["All nodes in the order in which Ceph is removed from them."])
            .elements(Kind::Str)
            .returned("with O(state=absent)"),
        Ret::new("lost", Kind::List, &["Lost nodes that still have entries in Ceph."]).elements(Kind::Str).sample("[]"),
        Ret::new("unknown", Kind::List, &["Names in O(drain) that an earlier run has already removed."]).elements(Kind::Str).sample("[]"),
        Ret::new("let_in", Kind::List, &["Networks from which Proxmox VE's firewall blocks Ceph."]).elements(Kind::Str).sample("[]"),
        Ret::new("out_of_reach", Kind::List, &["Checks of M(sddc.pve.pve_cluster_validate) that can't pass with so few nodes."])
            .elements(Kind::Str)
            .sample("[]"),
        Ret::new("is_without_disks", Kind::Bool, &["There is no OSD, and no disk was named."]),
        Ret::new("network", Kind::Str, &["Network of monitors and clients."]).sample("\"10.10.3.0/24\""),
        Ret::new("cluster_network", Kind::Str, &["Network of the OSDs among themselves."]).sample("\"10.10.4.0/24\""),
        Ret::new("checks", Kind::List, &["Every check and what it found."]).elements(Kind::Dict),
        Ret::new("refusals", Kind::List, &["What prevents it, with the remedy."]).elements(Kind::Str).sample("[]"),
        ELAPSED,
    ],
    notes: &["Looks at nothing but its arguments, so it may run on any host of the play, once."],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_ceph_info", "Gathers what O(nodes[].ceph) takes."),
        SeeAlso::Module("sddc.pve.pve_ceph", "Does what is planned."),
    ],
    author: AUTHOR,
    former_name: Some("pve_ceph_plan"),
    ..Spec::new(
        "pve_ceph_plan_info",
        "Plan Ceph on the nodes of a Proxmox VE cluster",
        &["Says what each node gets, and what prevents it, before anything is changed on any of them."],
    )
};

const EXAMPLES: &str = r#"- name: Look at the node
  sddc.pve.pve_ceph_info:
  register: found

- name: Plan Ceph
  sddc.pve.pve_ceph_plan_info:
    nodes:
      - name: node1
        address: 10.10.1.21
        osds: [/dev/disk/by-id/ata-Maker_Disk_S1]
        ceph: "{{ found.ceph }}"
    pools:
      - name: vm
        size: 1
        min_size: 1
"#;
