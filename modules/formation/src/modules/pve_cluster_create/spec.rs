//! The options, return values and documentation of `pve_cluster_create`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::collections::BTreeMap;

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use formats::corosync_conf::LinkAddress;
use formats::facts::NodeFacts;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, LINK, NODE_IDS, REQUIRES_ROOT, TIMEOUT_RANGE, VOTES};
use observe::NewMember;
use serde::Deserialize;
use serde_json::{Map, Value};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The registered results of M(sddc.pve.pve_preflight), either of all nodes or only of the host that delegates this
    /// task. The module issues a join token for each of these nodes that is not a member yet, and returns the tokens in
    /// RV(join_tokens).
    ///
    /// The module changes nothing if one of these nodes has failed its checks, was unreachable, or could not join because
    /// of its guests, links, version or clock, or because of the state of the cluster or of sshd on this node.
    ///
    /// The cluster is not created if one of these nodes is already a member. If the task runs on several nodes, only the
    /// first of them may create it. Nor is it created if another host of the play is a member or cannot be reached, even
    /// if C(--limit) excludes that host.
    #[option(max_items = limits::NODES, version_added = "1.3.0")]
    pub preflight_results: Option<Vec<Map<String, Value>>>,
    /// Set by the action plugin to another host of this play that creates the cluster or is a member of it.
    #[option(internal)]
    pub other_founder: Option<String>,
    /// Set by the action plugin if no other host of this play may create the cluster.
    #[option(internal, default = false)]
    pub is_only_founder: bool,
    /// Set by the action plugin if this node has been checked in this play, because the task of another host may be the
    /// first to arrive.
    #[option(internal, kind = Dict)]
    pub own_preflight: Option<OwnPreflight>,
    /// Set by the action plugin to what it has learnt from the hosts that have no usable preflight result in this play.
    #[option(internal, kind = Dict)]
    pub other_hosts: Option<BTreeMap<String, OtherHost>>,
    /// Set by the action plugin if no join task of this play has the option `links`, so that the links are final.
    #[option(internal, default = false)]
    pub are_links_final: bool,
    /// V(locked) and V(unlocked) are the former interface of C(pve_node_lock).
    #[option(internal, default = "present")]
    pub state: State,
    /// The owner of the node's lock. The cluster is created only while this owner holds the lock or, if no owner is
    /// given, while the node is not locked.
    #[option(internal)]
    pub claim: Option<String>,
    /// The lifetime of the lock, in seconds.
    #[option(internal, default = 60, range = 10..=3600)]
    pub lifetime: u64,
    /// The corosync links of this node. Every node that joins later uses its own address in the network of each link.
    ///
    /// By default, the links follow O(sddc.pve.pve_preflight#module:link0) and the other links in O(preflight_results).
    /// Without any, link 0 uses the address that the node's name resolves to.
    #[option(options = LINK)]
    pub links: Option<Vec<LinkAddress>>,
    /// The corosync node ID of this node.
    #[option(default = 1, range = NODE_IDS)]
    pub nodeid: u32,
    /// The number of quorum votes that this node has.
    #[option(default = 1, range = VOTES)]
    pub votes: u32,
    /// Milliseconds added to corosync's token timeout for each node beyond the second (corosync.conf(5)). Proxmox VE 9
    /// uses 125 by default. Older versions do not support this option.
    #[option(range = 0..=60000, not_secret)]
    pub token_coefficient: Option<u32>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout for the whole operation, in seconds. When it expires, the node is separated from the cluster again, and
    /// the error includes the end of the corosync log.
    #[option(default = 120, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The fields of this node's own preflight result that decide how the cluster is created.
#[derive(Clone, Deserialize)]
pub struct OwnPreflight {
    pub ok: bool,
    pub links: Vec<LinkAddress>,
}

/// A host of the play that may be a member of the cluster.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OtherHost {
    /// The host is in a cluster, and has this corosync.conf.
    CorosyncConf(String),
    /// The host's state is unknown, for this reason.
    Error(String),
}

/// The desired state.
#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    #[serde(alias = "claimed")]
    Locked,
    #[serde(alias = "released")]
    Unlocked,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    #[result(flatten, returned = "on success")]
    pub present: Option<Present>,
    /// The join token of each node that is not a member yet, by node name. Pass the whole mapping as
    /// O(sddc.pve.pve_cluster_join#module:join_tokens). It is empty if all nodes are members. In check mode, the tokens
    /// are empty strings.
    ///
    /// Each token is encrypted for its node, so the task does not need C(no_log). A token is valid for one join, and
    /// expires after one hour plus one minute for each joining node. A token that is no longer needed is revoked.
    #[result(returned = "with O(preflight_results)", version_added = "1.3.0")]
    pub join_tokens: Option<BTreeMap<String, String>>,
    /// Whether the module failed because another controller holds the lock on this node. If so, try again later.
    #[result(
        internal,
        returned = "when the lock cannot be taken, or prevents the cluster from being created"
    )]
    pub claimed_by_another: Option<bool>,
}

/// The cluster that was created or found.
#[derive(Returns)]
pub struct Present {
    /// Name of this node, or C(null) in check mode if the cluster does not exist yet.
    pub node: Option<String>,
    /// Name of the cluster.
    #[result(sample = "prod", version_added = "1.3.0")]
    pub cluster_name: String,
    /// The former name of RV(cluster_name).
    #[result(internal)]
    pub cluster: String,
    /// The address that the node's name resolves to, for use as O(sddc.pve.pve_cluster_join#module:peer).
    #[result(sample = "10.10.1.21")]
    pub address: String,
    #[result(flatten)]
    pub membership: Membership,
}

/// The cluster as a member sees it.
#[derive(Returns)]
pub struct Membership {
    /// Names of the nodes that are online, as seen from this node.
    #[result(sample = ["pve1", "pve2"])]
    pub members: Vec<String>,
    /// The C(config_version) of corosync.conf.
    #[result(sample = 3)]
    pub config_version: Option<u64>,
    /// SHA-256 fingerprint of the certificate that the node's API serves.
    pub fingerprint: Option<String>,
}

impl From<NewMember> for Membership {
    fn from(NewMember { view, fingerprint, .. }: NewMember) -> Self {
        Self {
            members: view.members,
            config_version: Some(view.config_version),
            fingerprint: fingerprint.map(String::from),
        }
    }
}

impl From<&NodeFacts> for Membership {
    fn from(facts: &NodeFacts) -> Self {
        Self {
            members: facts.pmxcfs.online.clone(),
            config_version: facts.cluster.as_ref().map(|cluster| cluster.config_version),
            fingerprint: facts.fingerprint.clone(),
        }
    }
}

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Runs all read-only checks and shows the corosync.conf that would be created. No token is issued.",
    ],
    supports_diff: true,
    examples: EXAMPLES,
    notes: &[
        "C(pvecm create) exits with 0 on several failures, such as a link address that is not local. The module \
         therefore determines success from the state of corosync, /etc/pve and the API.",
        "The operation runs in a transient systemd unit with a journal in C(/var/lib/sddc-pve/operations), so a lost \
         connection does not stop it. A second run attaches to it.",
        "A join token contains its own SSH key, so you need not distribute any keys. It requires Proxmox VE 8 or \
         later, and an sshd on this node that lets root log in with a key from C(/etc/pve/priv/authorized_keys).",
        "Existing guests are kept and become guests of the cluster's first node.",
        "Root's authorised keys are first copied to C(/root/.ssh/authorized_keys2), so that SSH access depends on \
         neither /etc/pve nor quorum.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_preflight", "Checks the nodes beforehand."),
        SeeAlso::Module("sddc.pve.pve_cluster_join", "Joins the other nodes to the cluster."),
        SeeAlso::Link(
            "pvecm(1)",
            "https://pve.proxmox.com/pve-docs/pvecm.1.html",
            "The tool that this module runs.",
        ),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_cluster_create",
        "Create a Proxmox VE cluster on its first node",
        &[
            "Creates a single-node cluster and waits until it is quorate, C(/etc/pve) is writable and the API \
             responds with the node's certificate.",
            "If the node is already in a cluster of that name, its configuration is kept, and any differences are \
             reported as warnings. A node that is in another cluster is refused.",
            "With O(preflight_results), the module also issues the tokens with which the other nodes join, so no password \
             is needed. To add a node later, run the same tasks again.",
            "Run the module on one node, either with C(run_once) or by delegating every host's task to that node. \
             Concurrent tasks wait for each other and for joins in progress.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Check the node
  sddc.pve.pve_preflight:
    cluster_name: prod
  register: checked

- name: Create the cluster on the first node, and issue a token for this one
  sddc.pve.pve_cluster_create:
    cluster_name: prod
    preflight_results: ["{{ checked }}"]
    # Optional. The other nodes use their own addresses in the networks of these links.
    links:
      - number: 0
        address: 10.10.1.21
      - number: 1
        address: 10.10.2.21
  delegate_to: "{{ groups.proxmox_nodes | first }}"
  register: cluster

- name: Join the cluster
  sddc.pve.pve_cluster_join:
    cluster_name: prod
    join_tokens: "{{ cluster.join_tokens }}"
"#;
