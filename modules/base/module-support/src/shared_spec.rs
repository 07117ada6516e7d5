//! Option definitions shared by several modules, so that a name has the same meaning everywhere.

use std::ops::RangeInclusive;

use ansible_module::{Kind, Opt};

/// The requirement of every module that reads or changes a node.
pub const REQUIRES_ROOT: &str =
    "Runs as root (C(become: true)) on a Proxmox VE node. Python is not required on the node.";

/// The diff heading for changes that accompany the requested one.
pub const SIDE_EFFECTS: &str = "other changes on the node";

/// The valid range of a timeout: up to one day.
pub const TIMEOUT_RANGE: RangeInclusive<i64> = 1..=86400;

/// The valid range of a timeout for work that may take days, such as moving guest disks. A value of 0 means no waiting.
pub const LONG_TIMEOUT_RANGE: RangeInclusive<i64> = 0..=u32::MAX as i64;

/// The valid range of TCP and UDP ports.
pub const PORTS: RangeInclusive<i64> = 1..=65535;

/// The valid range of corosync node IDs.
pub const NODE_IDS: RangeInclusive<i64> = 1..=u32::MAX as i64;

/// The valid range of a node's votes.
pub const VOTES: RangeInclusive<i64> = 0..=1000;

/// The `cluster_name` option.
pub const CLUSTER_NAME: Opt = Opt::new(
    "cluster_name",
    Kind::Str,
    &["Name of the cluster. Like a node name, it consists of letters, digits and hyphens, and it must be 1 to 15 \
         characters long. It cannot be changed later."],
)
.required();

/// The suboptions of a corosync link.
pub const LINK: &[Opt] = &[
    Opt::new(
        "number",
        Kind::Int,
        &["Number of the link. All nodes of a cluster have the same links. corosync uses UDP port 5405 plus \
           this number."],
    )
    .required()
    .choices(&["0", "1", "2", "3", "4", "5", "6", "7"]),
    Opt::new("address", Kind::Str, &["IP address of the node on this link."]).required(),
    Opt::new(
        "priority",
        Kind::Int,
        &["The C(knet_link_priority) of the link. With C(link_mode: passive), which Proxmox VE configures, the \
             connected link with the B(highest) priority carries the traffic (corosync.conf(5)), although the API \
             documentation says the opposite. Applies only when the cluster is created."],
    ).range(0..=255),
];

/// The suboptions of a node in the desired cluster.
pub const NODE: [Opt; 8] = [
    Opt::new("name", Kind::Str, &["Node name, which is the host name up to the first dot."]).required(),
    Opt::new(
        "address",
        Kind::Str,
        &["Address at which the other nodes reach this node's SSH server and API."],
    )
    .required(),
    Opt::new("links", Kind::List, &["The node's corosync links. Defaults to link 0 on O(nodes[].address)."])
        .elements(Kind::Dict)
        .options(LINK),
    Opt::new("nodeid", Kind::Int, &["The node's corosync node ID. Defaults to the lowest free ID."])
        .range(NODE_IDS),
    Opt::new("votes", Kind::Int, &["The node's number of quorum votes. Defaults to 1."]).range(VOTES),
    Opt::new(
        "version",
        Kind::Str,
        &["The node's pve-manager version, if it is known and O(nodes[].info) is not specified."],
    ),
    Opt::new("host", Kind::Str, &["The node's inventory name, for use in messages."]),
    Opt::new(
        "info",
        Kind::Dict,
        &[
            "The RV(sddc.pve.pve_cluster_info#module:info) value that M(sddc.pve.pve_cluster_info) returned for the \
             node. Omitted for a node that is unreachable or excluded by C(--limit).",
        ],
    ),
];

/// The `audit` option: what to do if the audit log cannot be written.
pub const AUDIT: Opt = Opt::new(
    "audit",
    Kind::Str,
    &["With V(required), no change is made if the audit log C(/var/log/pve-cluster-audit.jsonl) cannot be written, \
         for example because the disk is full. With V(best_effort), the change is made anyway, with a warning."],
)
.default_text("required");
