//! Option and return value definitions shared by several modules, so that a name has the same meaning everywhere.

use std::ops::RangeInclusive;

use ansible_module::{Kind, Opt, Ret};

/// The author of the modules.
pub const AUTHOR: &[&str] = &["The sddc.pve contributors (@sddc-pve)"];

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

/// The `msg` return value: a summary of the run.
pub const MSG: Ret = Ret::new("msg", Kind::Str, &["A one-sentence summary of what was found or done."]);

/// The `elapsed` return value: the run time of the module.
pub const ELAPSED: Ret =
    Ret::new("elapsed", Kind::Float, &["Run time of the module on the node, in seconds."]).sample("0.041");

/// The `steps` return value: the steps of an operation.
pub const STEPS: Ret = Ret::new("steps", Kind::List, &["The steps of the operation, in order."])
    .elements(Kind::Dict)
    .contains(&[
        Ret::new("name", Kind::Str, &["Name of the step."]),
        Ret::new("status", Kind::Str, &["V(ok), V(failed) or V(skipped)."]),
        Ret::new("elapsed", Kind::Float, &["Duration of the step, in seconds."]),
        Ret::new("detail", Kind::Str, &["What the step found. Empty if there is nothing to report."]),
    ])
    .sample(r#"[{"name": "gather facts", "status": "ok", "elapsed": 0.039, "detail": ""}]"#);

/// The `members` return value: the nodes that are online.
pub const MEMBERS: Ret =
    Ret::new("members", Kind::List, &["Names of the nodes that are online, as seen from this node."])
        .elements(Kind::Str)
        .sample(r#"["pve1", "pve2"]"#);

/// The `config_version` return value: the version of corosync.conf.
pub const CONFIG_VERSION: Ret =
    Ret::new("config_version", Kind::Int, &["The C(config_version) of corosync.conf."]).sample("3");

/// The `fingerprint` return value: the fingerprint of the API certificate.
pub const FINGERPRINT: Ret = Ret::new(
    "fingerprint",
    Kind::Str,
    &["SHA-256 fingerprint of the certificate that the node's API serves."],
);

/// The `attached` return value: whether an earlier run started the operation.
pub const ATTACHED: Ret = Ret::new(
    "attached",
    Kind::Bool,
    &["Whether an earlier run had already started the same operation, and this run waited for it to finish."],
);

/// The `audit` option: what to do if the audit log cannot be written.
pub const AUDIT: Opt = Opt::new(
    "audit",
    Kind::Str,
    &["With V(required), no change is made if the audit log C(/var/log/pve-cluster-audit.jsonl) cannot be written, \
         for example because the disk is full. With V(best_effort), the change is made anyway, with a warning."],
)
.default_text("required");

/// The `operation` return value: the ID of an operation.
pub const OPERATION: Ret =
    Ret::new("operation", Kind::Str, &["ID of the operation's journal in C(/var/lib/sddc-pve/operations)."])
        .returned("when an operation fails, or when this run attached to one");

/// The `checks` return value: the result of each check.
pub const CHECKS: Ret =
    Ret::new("checks", Kind::List, &["The result of every check."]).elements(Kind::Dict).contains(&[
        Ret::new("id", Kind::Str, &["Stable ID of the check."]),
        Ret::new("severity", Kind::Str, &["V(error), V(warning) or V(info)."]),
        Ret::new(
            "status",
            Kind::Str,
            &["V(passed), V(failed), V(ignored) (the check failed, but the task is set to ignore it), \
                 V(could_not_check) (the required data could not be read) or V(skipped) (the check does not apply)."],
        ),
        Ret::new("finding", Kind::Str, &["A one-sentence description of what the check found."]),
        Ret::new("hint", Kind::Str, &["How to fix the problem. Empty if no action is needed."]),
        Ret::new("about", Kind::List, &["If the problem is caused entirely by other nodes, the names of those nodes."])
            .elements(Kind::Str),
    ]);

/// The result field of modules whose caller reboots the host.
pub const IS_CONTROLLER: Ret = Ret::new(
    "is_controller",
    Kind::Bool,
    &[
        "Whether Ansible runs on this host, regardless of the connection type. A reboot would then end the play.",
    ],
);
