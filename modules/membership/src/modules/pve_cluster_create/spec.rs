//! The table of `pve_cluster_create`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Choices, Kind, Options, Ret, SeeAlso, Spec};
use formats::corosync_conf::LinkAddress;
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{
    ATTACHED, AUDIT, AUTHOR, CLUSTER_NAME, CONFIG_VERSION, ELAPSED, FINGERPRINT, LINK, MEMBERS, MSG,
    NODE_IDS, OPERATION, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS, VOTES,
};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(present) creates the cluster. V(locked) and V(unlocked) take and release a lock on this node. V(claimed) and
    /// V(released) are their former names.
    ///
    /// V(locked) reserves this node for a controller that is about to form a cluster with it, and fails while another
    /// controller holds the lock. Until the cluster exists, the nodes share no state that could warn a second controller.
    /// Only the controller that has locked every node, and then checked them again, creates the cluster. Taking the lock
    /// does not count as a change.
    ///
    /// V(unlocked) releases the lock if this controller holds it.
    #[option(default = "present")]
    pub state: State,
    /// Owner of the lock: a unique name for the controller's run. Required for V(locked) and V(unlocked). With V(present), the
    /// cluster is created only while this owner holds the lock or, if no owner is given, while the node is not locked.
    pub claim: Option<String>,
    /// Seconds after which the lock expires, in case the controller dies.
    #[option(default = 60, range = 10..=3600)]
    pub lifetime: u64,
    /// Corosync links of this node. Link 0 on the address of the node's own name when not given. Every node that joins
    /// later needs the same link numbers.
    #[option(options = LINK)]
    pub links: Option<Vec<LinkAddress>>,
    /// corosync's node id of this node.
    #[option(default = 1, range = NODE_IDS)]
    pub nodeid: u32,
    /// Votes of this node in the quorum.
    #[option(default = 1, range = VOTES)]
    pub votes: u32,
    /// Milliseconds by which every node beyond the second lengthens corosync's token time-out (corosync.conf(5)). Proxmox
    /// VE 9 writes 125 when not given; older versions take no such option.
    #[option(range = 0..=60000, not_secret)]
    pub token_coefficient: Option<u32>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for the whole operation. After that, the node is separated again, and the end of corosync's log is in the
    /// error.
    #[option(default = 120, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// Wanted state.
#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    #[serde(alias = "claimed")]
    Locked,
    #[serde(alias = "released")]
    Unlocked,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Runs all checks that only read, and shows corosync.conf as it would be."],
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        CLUSTER,
        MEMBERS,
        CONFIG_VERSION,
        FINGERPRINT,
        Ret::new(
            "address",
            Kind::Str,
            &["The address of the node's own name, for O(sddc.pve.pve_cluster_join#module:peer)."],
        )
        .returned("with O(state=present)")
        .sample(r#""10.10.1.21""#),
        CLAIMED_BY_ANOTHER,
        ATTACHED,
        OPERATION,
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "C(pvecm create) exits 0 on several failures, such as a link address that is not local. Success is what \
         corosync, /etc/pve and the API show afterwards.",
        "Runs as a transient systemd unit with a journal in C(/var/lib/sddc-pve/operations), so a connection that \
         is cut does not stop it; a second run attaches to it.",
        "Guests on the node are kept: they become guests of the cluster's first node.",
        "Root's authorised keys are copied to C(/root/.ssh/authorized_keys2) first, so that ssh needs neither \
         /etc/pve nor quorum.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_plan_info", "Says which node should create the cluster."),
        SeeAlso::Module("sddc.pve.pve_cluster_join", "Makes the other nodes members."),
        SeeAlso::Link(
            "pvecm(1)",
            "https://pve.proxmox.com/pve-docs/pvecm.1.html",
            "The tool that this module runs.",
        ),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_cluster_create",
        "Create a Proxmox VE cluster on its first node",
        &[
            "Creates a cluster of this one node and waits until it is quorate, C(/etc/pve) takes writes and the API answers \
             with the node's certificate.",
            "A node that is in the cluster of that name already is left as it is; differences are reported as \
             warnings. A node that is in another cluster is refused.",
        ],
    )
};

const CLUSTER: Ret = Ret::new("cluster", Kind::Str, &["Name of the cluster."]).sample("\"sddc-cluster\"");

const CLAIMED_BY_ANOTHER: Ret = Ret::new(
    "claimed_by_another",
    Kind::Bool,
    &["Whether it failed because another controller keeps this node for a while: try again."],
)
.returned("when a claim can't be made, or keeps the cluster from being made");

const EXAMPLES: &str = r"- name: Create the cluster on the first node
  sddc.pve.pve_cluster_create:
    cluster_name: sddc-cluster
    links:
      - number: 0
        address: 10.10.1.21
        priority: 20
      - number: 1
        address: 10.10.2.21
        priority: 10
";
