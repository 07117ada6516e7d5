//! The options, return values and documentation of `pve_cluster_validate`.

use std::collections::BTreeMap;

use ansible_module::{Options, Relations, Returns, SeeAlso, Spec};
use formats::facts::NodeFacts;
use formats::finding::Finding;
use module_support::limits;
use module_support::shared_spec::{REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;

use crate::forecast::Forecast;
use crate::validate::{Expected, View, expand_groups};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The expected cluster name. Defaults to the name of this node's cluster.
    pub cluster_name: Option<String>,
    /// The exact set of nodes that the cluster should have, given by name (with or without a domain) or by address. If
    /// neither this option nor O(node_count) is set, the cluster's own node list is used.
    ///
    /// With the collection installed, inventory names are accepted too, and the module does not wait for a host that has
    /// failed earlier in the play.
    #[option(max_items = limits::NODES)]
    pub nodes: Option<Vec<String>>,
    /// Set by the action plugin: for inventory names in O(nodes) and O(offline_nodes), the node's name or address.
    #[option(internal, kind = Dict)]
    pub host_aliases: Option<BTreeMap<String, String>>,
    /// Set by the action plugin: the entries of O(nodes) whose host has failed earlier in the play.
    #[option(internal, default = [])]
    pub failed_hosts: Vec<String>,
    /// Members that are known to be powered off, for example for maintenance. Their absence is only a warning.
    #[option(default = [], aliases = &["absent"])]
    pub offline_nodes: Vec<String>,
    /// The number of nodes that the cluster should have.
    #[option(range = 1..=limits::NODES.count as i64, aliases = &["count"])]
    pub node_count: Option<usize>,
    /// The numbers of the links that must be connected to every other node. Defaults to all configured links.
    #[option(range = 0..=7, aliases = &["links"])]
    pub link_numbers: Option<Vec<u8>>,
    /// The views to compare, as returned by this module in RV(view) on each member. The list may include this node's
    /// own view. A node that is not a member returns C(null), which counts as a missing view.
    #[option(kind = Raw, max_items = limits::NODES)]
    pub views: Option<Vec<Option<View>>>,
    /// IDs of checks to skip. The group names V(ceph) and V(ha) stand for all Ceph checks and all HA checks.
    ///
    /// Skip these groups to validate cluster membership while Ceph or HA is still recovering, for example after a reboot.
    #[option(default = [])]
    pub skip: Vec<String>,
    /// IDs of checks whose failure is known and accepted. They still run and are returned, but cause neither a failure
    /// nor a warning.
    ///
    /// An entry of the form C(ID:NODE) accepts only the findings that are attributed to that node. V(node-off:NODE)
    /// accepts the consequences of that node being offline, except lost quorum and unavailable Ceph data.
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// Ceph pools that have more replicas than there are nodes with OSDs. Their missing replicas do not fail the checks
    /// C(ceph-copies) and C(ceph-data), which still apply to all other pools.
    #[option(internal, default = [])]
    pub undersized_pools: Vec<String>,
    /// Whether to report guests without a recent backup or replica, and nodes in maintenance. This runs once, after the
    /// other checks, and takes a few seconds.
    #[option(default = false, aliases = &["backups"])]
    pub check_backups: bool,
    /// Whether to report unhealthy ZFS pools, and the storages that this node cannot use. This runs once, and takes up to 20 seconds if
    /// a storage does not respond. It activates the storages as C(pvestatd) does, even in check mode.
    #[option(default = false, aliases = &["storages"])]
    pub check_storages: bool,
    /// Whether to return RV(forecast), which says what the loss of each node and of each corosync network would do. The
    /// module does not fail because of it.
    ///
    /// The memory, bridges, CPUs and local files of other nodes are known only from O(views).
    #[option(default = false, version_added = "1.4.0")]
    pub forecast: bool,
    /// Return the findings and the node's facts without failing or warning.
    #[option(default = false)]
    pub report_only: bool,
    /// A line that precedes the findings if the cluster is not healthy. Use it to say whether the play has already made
    /// its change.
    #[option(internal)]
    pub headline: Option<String>,
    /// How long the members and links must have been unchanged once all checks pass, in seconds. This period must
    /// elapse within O(timeout). Time before the module started counts if corosync's log covers it. Otherwise, all
    /// checks must keep passing for this long. The module fails if the cluster does not become stable.
    #[option(default = 0, range = 0..=86400)]
    pub stable_for: u64,
    /// How long to keep retrying, in seconds. The checks run twice a second. If the cluster has gained a node by the end
    /// of this time, the time starts again.
    #[option(default = 60, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

impl From<Args> for Expected {
    fn from(args: Args) -> Self {
        Self {
            cluster_name: args.cluster_name.unwrap_or_default(),
            nodes: args.nodes,
            not_joining: args.failed_hosts,
            known_offline: args.offline_nodes,
            node_count: args.node_count,
            links: args.link_numbers,
            views: args.views.map(|views| views.into_iter().flatten().collect()),
            skip: expand_groups(args.skip),
            ignore: args.ignore,
            undersized_pools: args.undersized_pools,
            is_read_only: false,
            is_report: args.report_only,
        }
    }
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// This member's view of the cluster, which is passed unchanged in O(views). C(null) if the node is not in a cluster with
    /// the expected name.
    pub view: Option<View>,
    /// The result of every check.
    pub checks: Vec<Finding>,
    /// V(false) if a check of severity V(error) failed and was not ignored, or if the cluster did not stay healthy for
    /// O(stable_for), otherwise V(true).
    pub ok: bool,
    /// The node's facts as returned by M(sddc.pve.pve_cluster_info), including the round-trip times of the links.
    #[result(kind = Dict, returned = "with O(report_only)")]
    pub info: Option<NodeFacts>,
    /// What each single failure would do to quorum, the guests and Ceph. Each entry of C(networks) has the same fields as
    /// one of C(nodes).
    #[result(returned = "with O(forecast), on a member whose corosync responds", version_added = "1.4.0")]
    pub forecast: Option<Forecast>,
    /// The number of attempts.
    #[result(sample = 1, version_added = "1.3.0")]
    pub attempts: u32,
    /// The former name of RV(attempts).
    #[result(internal)]
    pub looks: u32,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    relations: Relations { mutually_exclusive: &[&["nodes", "node_count"]], ..Relations::NONE },
    supports_check_mode: true,
    check_mode_details: &[
        "The module changes nothing in either mode, except that it writes a test file under \
         C(/etc/pve/priv/sddc-pve-seen) for the other members to read, and takes and releases a lock. Check mode \
         skips both.",
        "In check mode, earlier tasks have not actually created a cluster or joined any nodes. A node that is not in \
         a cluster, and O(nodes) that are missing from the node list, therefore cause only a warning and \
         RV(ok=false). This does not apply with O(report_only).",
    ],
    examples: EXAMPLES,
    notes: &[
        "If O(views) is given, the module compares the configuration, members, addresses, CA, certificates and the \
         contents of C(/etc/pve). Files that change automatically are excluded: C(lrm_status), C(manager_status), \
         C(crm_commands), locks and the dot files of pmxcfs. It also checks that this node can read the test file \
         that each member wrote.",
        "C(pvecm add) exits with status 0 even if the join failed. This module checks the actual result.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_info", "Describes a cluster instead of checking its health."),
        SeeAlso::Module("sddc.pve.pve_preflight", "Checks a node before it joins."),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_cluster_validate",
        "Verify that a Proxmox VE cluster is healthy",
        &[
            "Runs on a member and retries until every check passes. If O(timeout) expires first, the module fails \
             with the findings of the last attempt.",
            "Run the module on every member. To also compare the members' files, which is optional, run it once more \
             with the C(view) that each of them returned.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Check the cluster that this node is in
  sddc.pve.pve_cluster_validate:

- name: Wait until each member sees a healthy cluster
  sddc.pve.pve_cluster_validate:
    cluster_name: prod
    nodes: "{{ groups.proxmox_nodes }}"
    check_storages: true
  register: validation

- name: Compare the views of all members
  sddc.pve.pve_cluster_validate:
    cluster_name: prod
    nodes: "{{ groups.proxmox_nodes }}"
    views: "{{ ansible_play_hosts | map('extract', hostvars, ['validation', 'view']) | list }}"
    forecast: true
  run_once: true
  register: compared

- name: Stop unless the cluster survives the loss of any node
  ansible.builtin.assert:
    that: compared.forecast.is_protected
    fail_msg: "Survives: {{ compared.forecast.summary }}"
  run_once: true

- name: Check that both links stay up for ten seconds
  sddc.pve.pve_cluster_validate:
    cluster_name: prod
    node_count: 3
    link_numbers: [0, 1]
    stable_for: 10
"#;
