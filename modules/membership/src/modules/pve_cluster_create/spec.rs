//! The options, return values and documentation of `pve_cluster_create`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use formats::corosync_conf::LinkAddress;
use formats::facts::NodeFacts;
use module_support::audit::AuditPolicy;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, LINK, NODE_IDS, REQUIRES_ROOT, TIMEOUT_RANGE, VOTES};
use serde::Deserialize;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(present) creates the cluster. V(locked) and V(unlocked) take and release a lock on this node. V(claimed) and
    /// V(released) are their former names.
    ///
    /// V(locked) reserves this node for a controller that is about to form a cluster or change its members, and fails while
    /// another controller holds the lock. A controller locks every node and then checks them again, so that it does not act on
    /// what it saw before another controller's change. Taking the lock does not count as a change.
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
    /// The corosync links of this node. By default, link 0 uses the address that the node's name resolves to. Every
    /// node that joins later needs the same link numbers.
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
    #[result(flatten, returned = "with O(state=present)")]
    pub present: Option<Present>,
    /// Whether the module failed because another controller holds the lock on this node. If so, try again later.
    #[result(returned = "when the lock cannot be taken, or prevents the cluster from being created")]
    pub claimed_by_another: Option<bool>,
}

/// The cluster that was created or found.
#[derive(Returns)]
pub struct Present {
    /// Name of this node, or C(null) in check mode if the cluster does not exist yet.
    pub node: Option<String>,
    /// Name of the cluster.
    #[result(sample = "sddc-cluster")]
    pub cluster: String,
    /// The address that the node's name resolves to, for use as O(sddc.pve.pve_cluster_join#module:peer).
    #[result(sample = "10.10.1.21")]
    pub address: String,
    #[result(flatten)]
    pub membership: Membership,
}

/// The cluster as a member sees it. The operations that create and join a cluster store the same fields.
#[derive(Deserialize, Returns)]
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
    check_mode_details: &["Runs all read-only checks and shows the corosync.conf that would be created."],
    supports_diff: true,
    examples: EXAMPLES,
    notes: &[
        "C(pvecm create) exits with 0 on several failures, such as a link address that is not local. The module \
         therefore determines success from the state of corosync, /etc/pve and the API.",
        "The operation runs in a transient systemd unit with a journal in C(/var/lib/sddc-pve/operations), so a lost \
         connection does not stop it. A second run attaches to it.",
        "Existing guests are kept and become guests of the cluster's first node.",
        "Root's authorised keys are first copied to C(/root/.ssh/authorized_keys2), so that SSH access depends on \
         neither /etc/pve nor quorum.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_plan_info", "Determines which node should create the cluster."),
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
            "A node that is already in a cluster of that name is not changed, and any differences are reported as \
             warnings. A node that is in another cluster is refused.",
        ],
    )
}
.strip_docs();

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
