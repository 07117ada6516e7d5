//! The table of `pve_cluster_validate`.

use ansible_module::{Kind, Options, Relations, Ret, SeeAlso, Spec};
use module_support::limits;
use module_support::shared_spec::{AUTHOR, CHECKS, ELAPSED, MSG, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS};
use serde::Deserialize;

use crate::validate::{Expected, View, expand_groups};

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// Name that the cluster should have. That of this node's cluster when not given.
    pub cluster_name: Option<String>,
    /// All nodes that the cluster should have, no more and no fewer: their names, with or without a domain, or their
    /// addresses. When neither this nor O(count) is given, the nodes that the cluster lists.
    #[option(most = limits::NODES)]
    pub nodes: Option<Vec<String>>,
    /// Members that are known to be off, as for maintenance. That they are off is a warning.
    #[option(default = [])]
    pub absent: Vec<String>,
    /// Number of nodes that the cluster should have.
    #[option(range = 1..=1024)]
    pub count: Option<usize>,
    /// Numbers of the links that must be connected to every other node. Those that are configured when not given.
    #[option(range = 0..=7)]
    pub links: Option<Vec<u8>>,
    /// What this module returned as RV(view) on the members, to be compared. This node's own may be among them. A
    /// C(null), which a node that is not a member returns, counts as no view of it.
    #[option(kind = Raw, most = limits::NODES)]
    pub views: Option<Vec<Option<View>>>,
    /// IDs of checks to skip. The group names V(ceph) and V(ha) stand for all Ceph checks and all HA checks.
    ///
    /// Skip these groups to validate cluster membership while Ceph or HA is still recovering, for example after a reboot.
    #[option(default = [])]
    pub skip: Vec<String>,
    /// Checks whose failure is known and accepted. They are still made and returned, without failure or warning.
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// Whether guests without a recent backup or replica are named, once after the other checks. It takes some seconds.
    #[option(default = false)]
    pub backups: bool,
    /// Return what was found without failure or warning, with the facts of the node, as
    /// M(sddc.pve.pve_cluster_findings_info) takes it.
    #[option(default = false)]
    pub report_only: bool,
    /// Seconds for which members and links must not have changed when all checks pass, within O(timeout). What corosync
    /// logged before the module began counts; where it logged nothing, all checks must keep passing for as long. A
    /// cluster that does not settle fails.
    #[option(default = 0, range = 0..=86400)]
    pub stable_for: u64,
    /// Seconds after which it gives up. It checks twice a second.
    #[option(default = 60, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

impl From<Args> for Expected {
    fn from(args: Args) -> Self {
        Self {
            cluster_name: args.cluster_name.unwrap_or_default(),
            nodes: args.nodes,
            absent: args.absent,
            count: args.count,
            links: args.links,
            views: args.views.map(|views| views.into_iter().flatten().collect()),
            skip: expand_groups(args.skip),
            ignore: args.ignore,
            is_read_only: false,
        }
    }
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    relations: Relations { mutually_exclusive: &[&["nodes", "count"]], ..Relations::NONE },
    supports_check_mode: true,
    check_mode_details: &[
        "Changes nothing in either mode, except for a file of its own below C(/etc/pve/priv/sddc-pve-seen) that the other \
         members should read, and a lock that it takes and gives back. In check mode both are left out.",
        "Since tasks before this one have not created or joined anything in check mode, a node in no cluster, and O(nodes) \
         that the cluster does not list, are then a warning, with RV(ok=false). Not so with O(report_only).",
    ],
    examples: EXAMPLES,
    returns: RETURNS,
    notes: &[
        "What is compared when O(views) is given: configuration, members, addresses, authority and certificates, the \
         content of C(/etc/pve) (without what changes by itself: C(lrm_status), C(manager_status), C(crm_commands), \
         locks, pmxcfs's own dot files), and that what each member wrote is read here.",
        "The exit status of C(pvecm add) is 0 even when the join failed. This module checks the result.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_info", "Describes instead of judging."),
        SeeAlso::Module(
            "sddc.pve.pve_cluster_findings_info",
            "Reports what all members found, causes first.",
        ),
        SeeAlso::Module("sddc.pve.pve_preflight", "Checks a node before it joins."),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_cluster_validate",
        "Prove that a Proxmox VE cluster is healthy",
        &[
            "Runs on a member and retries until every check passes or O(timeout) is over, and then fails with what it saw \
             last.",
            "Run it on every member, then once with what they returned as C(view): the members must see the same.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Check the cluster that this node is in
  sddc.pve.pve_cluster_validate:

- name: Wait until each member sees a healthy cluster
  sddc.pve.pve_cluster_validate:
    cluster_name: sddc-cluster
    nodes: [node1, node2, node3, node4]
  register: seen

- name: Compare what the members see
  sddc.pve.pve_cluster_validate:
    cluster_name: sddc-cluster
    nodes: [node1, node2, node3, node4]
    views: "{{ ansible_play_hosts | map('extract', hostvars, ['seen', 'view']) | list }}"
  run_once: true

- name: Check that both links stay up for ten seconds
  sddc.pve.pve_cluster_validate:
    cluster_name: sddc-cluster
    count: 4
    links: [0, 1]
    stable_for: 10
"#;

const RETURNS: &[Ret] = &[
    Ret::new(
        "view",
        Kind::Dict,
        &["What this member sees, for the comparison; C(null) when it is not in a cluster of that name."],
    )
    .returned("always")
    .contains(&[
        Ret::new("node", Kind::Str, &["Who saw it."]),
        Ret::new("cluster", Kind::Str, &["Cluster name."]),
        Ret::new("config_version", Kind::Int, &["Config version."]),
        Ret::new("digest", Kind::Str, &["SHA-256 of corosync.conf."]),
        Ret::new("members", Kind::List, &["Nodes in corosync's membership."]).elements(Kind::Str),
        Ret::new("rings", Kind::Dict, &["Address of each node on each link."]),
        Ret::new(
            "ca_fingerprint",
            Kind::Str,
            &["SHA-256 fingerprint of the cluster's certificate authority."],
        ),
        Ret::new("fingerprints", Kind::Dict, &["SHA-256 fingerprint of each node's certificate."]),
        Ret::new("pve_digest", Kind::Str, &["SHA-256 over the content of C(/etc/pve)."]),
        Ret::new("nonce", Kind::Str, &["What it wrote for the others to read; C(null) in check mode."]),
        Ret::new("room", Kind::Dict, &["All that it has for guests, where high availability has any; else C(null)."]),
        Ret::new("memory_available", Kind::Int, &["MiB of memory that guests could still take on the node."]),
    ]),
    CHECKS,
    Ret::new("ok", Kind::Bool, &["Whether every check passed."]),
    Ret::new(
        "info",
        Kind::Dict,
        &["The facts of the node, as M(sddc.pve.pve_cluster_info) returns them, with the round trips of links."],
    )
    .returned("with O(report_only)"),
    Ret::new("looks", Kind::Int, &["Number of attempts."]).sample("1"),
    MSG,
    ELAPSED,
    STEPS,
];
