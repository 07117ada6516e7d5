//! Options, return values and documentation of `pve_cluster_member`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::collections::{BTreeMap, BTreeSet};

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use formation::admission::NewNode;
use formats::corosync_conf::{LinkAddress, by_number};
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, LINK, NODE_IDS, REQUIRES_ROOT, TIMEOUT_RANGE, VOTES};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::leave::removal::IGNORABLE;

const CHOICES_OF_IGNORE: [&str; 5] = {
    let [node_answers, replication, ceph_services, login_key] = IGNORABLE;
    [node_answers, replication, ceph_services, login_key, formation::preflight::link_networks::CHECK_ID]
};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(present) admits the nodes. It adds them to the cluster configuration and returns the data that they need to
    /// join.
    ///
    /// V(absent) removes nodes from the cluster once they are powered off or separated. It also removes their
    /// leftovers: their directories in C(/etc/pve/nodes) (a copy is kept), their root keys, the host keys for their
    /// names and addresses, and their names in HA rules and groups, and in the status of the HA manager.
    ///
    /// If a node is no longer in corosync.conf, V(absent) removes its leftovers from this member and from C(/etc/pve).
    #[option(default = "present")]
    pub state: State,
    /// The nodes to admit or remove. If there are several, they are admitted in order, and all receive the same final
    /// corosync.conf. They must then be started together.
    #[option(max_items = limits::NODES)]
    pub nodes: Vec<NodeArgs>,
    /// Refuse to remove a node that has been a member, so that only unfinished admissions are rolled back. Used with
    /// O(state=absent).
    #[option(default = false)]
    pub only_pending: bool,
    /// IDs of the guests that may be removed with the nodes. The cluster loses their configuration, which remains only
    /// in the backup copy. The module refuses to remove a node that has any other guest. Used with O(state=absent).
    #[option(default = [], max_items = limits::GUESTS)]
    pub guests: Vec<u32>,
    /// Checks to ignore. V(link-networks) admits a node whose links are crossed, so that one link uses the network that
    /// this member has on another. The other checks are for O(state=absent).
    ///
    /// V(node-answers): a host responds at one of the node's addresses, but you know that it is a different host.
    ///
    /// V(replication): jobs that replicate guests to the node are kept, and will fail.
    ///
    /// V(ceph-services): the node has Ceph daemons. Nodes with OSDs must still be removed one at a time.
    ///
    /// V(login-key): this task logged in with one of the node's SSH keys, which will no longer work afterwards.
    #[option(choices = CHOICES_OF_IGNORE, default = [])]
    pub ignore: Vec<String>,
    /// IDs of the refusals that the caller resolves before the removal, for example by separating the nodes. They are
    /// not reported. Used only in check mode, with O(state=absent).
    #[option(internal, default = [])]
    pub foreseen: Vec<String>,
    /// IDs of the guests that the caller moves to other nodes before the removal. Used only in check mode, with
    /// O(state=absent).
    #[option(internal, default = [], max_items = limits::GUESTS)]
    pub moving_guests: Vec<u32>,
    /// Names of other nodes for which O(nodes[].proven_stopped) holds, and which later tasks remove. Used with
    /// O(state=absent).
    #[option(internal, default = [], max_items = limits::NODES)]
    pub stopped_nodes: Vec<String>,
    /// Fingerprints of root's SSH keys on the remaining members. O(state=absent) does not revoke them, even if a
    /// removed node has the same key.
    #[option(internal, default = [], not_secret)]
    pub member_keys: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout for the whole operation, in seconds. Each admission takes two to three seconds.
    #[option(default = 120, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// Desired state of the nodes.
#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    /// Adds no node, but removes the same quorum options, for nodes that then join with `pvecm add`.
    #[option(internal)]
    Prepared,
    Absent,
}

/// An entry of the `nodes` option.
#[derive(Clone, Default, Deserialize, Options)]
pub struct NodeArgs {
    /// Node name: the host name up to the first dot.
    pub name: String,
    /// Address of link 0, used if O(nodes[].links) is not specified.
    pub address: Option<String>,
    /// The node's addresses with their prefix lengths, from RV(sddc.pve.pve_cluster_join#module:join_request). If
    /// O(nodes[].links) is not specified, the node uses its address in the network of each link, and O(nodes[].address)
    /// is only its management address.
    #[option(default = [], version_added = "1.4.0")]
    pub addresses: Vec<String>,
    /// The node's links. Their numbers must match those of the cluster's links.
    #[option(options = LINK)]
    pub links: Option<Vec<LinkAddress>>,
    /// The corosync node ID. Defaults to the lowest free ID.
    #[option(range = NODE_IDS)]
    pub nodeid: Option<u32>,
    /// Number of votes. Defaults to 1.
    #[option(range = VOTES)]
    pub votes: Option<u32>,
    /// Public key from RV(sddc.pve.pve_cluster_join#module:join_request) of the node. Required for O(state=present),
    /// unless the node is online.
    #[option(not_secret)]
    pub public_key: Option<String>,
    /// Whether it has been verified, over a direct connection to the node, that its corosync is stopped and its
    /// configuration is removed. That is the case after M(sddc.pve.pve_cluster_reset), and after a join that was rolled
    /// back. Used with O(state=absent).
    #[option(default = false)]
    pub proven_stopped: bool,
    /// Number of nodes in the cluster before the node's join. A failed join reports this. Used with O(state=absent).
    #[option(internal)]
    pub nodes_before: Option<usize>,
    /// Fingerprints of root's SSH keys on the node, from RV(sddc.pve.pve_cluster_info#module:info.root_keys).
    /// O(state=absent) revokes them, in addition to keys with the comment C(root@NAME).
    #[option(default = [], not_secret)]
    pub root_keys: Vec<String>,
    /// Whether the node rejoins immediately, in which case O(nodes[].root_keys) stay authorised. Used with
    /// O(state=absent).
    #[option(internal, default = false)]
    pub rejoins: bool,
    /// Whether the node is also taken out of the storages, the backup jobs and the replication jobs. Used with
    /// O(state=absent).
    #[option(internal, default = false)]
    pub retires: bool,
}

impl NodeArgs {
    /// Converts the entry to the node that would be added to corosync.conf.
    pub(super) fn to_new_node(&self) -> NewNode {
        let mut links: BTreeMap<u8, String> = by_number(self.links.as_deref().unwrap_or_default());
        if links.is_empty() {
            links.extend(self.address.iter().map(|address| (0, address.clone())));
        }
        NewNode { name: self.name.clone(), links, nodeid: self.nodeid, votes: self.votes }
    }
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    #[result(flatten, returned = "unless O(state=absent)")]
    pub admission: Option<Admission>,
    #[result(flatten, returned = "with O(state=absent)")]
    pub removal: Option<Removal>,
    /// IDs of the checks that prevented the removal.
    #[result(returned = "when O(state=absent) is refused", sample = ["guests", "node-online"])]
    pub refusals: Option<Vec<String>>,
    /// The C(config_version) of corosync.conf.
    #[result(returned = "on success, except for an admission in check mode", sample = 3)]
    pub config_version: Option<Option<u64>>,
}

/// The result of an admission.
#[derive(Default, Returns)]
pub struct Admission {
    /// The join data for each node with O(nodes[].public_key), encrypted with that key. It contains the corosync
    /// authkey, but only the node that generated the key can decrypt it, and only once.
    #[result(returned = "unless O(state=absent), but it is empty in check mode", version_added = "1.3.0")]
    pub join_data: Map<String, Value>,
    /// The former name of RV(join_data).
    #[result(internal)]
    pub join_material: Map<String, Value>,
    /// Nodes that this run added to corosync.conf.
    pub admitted: Vec<String>,
    /// Nodes that were already in corosync.conf and are not online.
    pub pending: Vec<String>,
    /// Nodes that are already members.
    pub online: Vec<String>,
    /// Members that are offline during the admission. They come back with an outdated corosync.conf, cannot reconnect,
    /// and disrupt the other members until C(sddc.pve.site) or C(sddc.pve.recover) gives them the new file.
    #[result(version_added = "1.3.0")]
    pub offline: Vec<String>,
    /// The former name of RV(offline).
    #[result(internal)]
    pub absent: Vec<String>,
}

/// The result of a removal.
#[derive(Returns)]
pub struct Removal {
    /// Nodes that this run removed from the cluster.
    pub removed: Vec<String>,
    /// Nodes that were not in corosync.conf and had no leftovers.
    pub clean: Vec<String>,
    /// Paths, on this member, of the backup copies of the removed directories. Only root can read them. They contain
    /// the nodes' private keys and the guest configurations. The ten newest copies are kept.
    pub copies: Vec<String>,
    /// Files on this member that authorised a key of one of the nodes when the task started.
    pub key_files: BTreeSet<String>,
    /// Whether any guest was replicated to one of the nodes when the task started.
    #[result(internal)]
    pub has_replicas: bool,
}

/// The module's specification, from which its documentation is generated.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Runs all checks and shows the resulting corosync.conf. No join data is returned."],
    supports_diff: true,
    examples: EXAMPLES,
    notes: &[
        "An admission is refused if the cluster would lose quorum until the new nodes are online. With E expected \
         and O online votes, at most 2 * O - E - 1 votes are admitted at a time. A single-node cluster can admit two \
         nodes with one vote each, and regains quorum when either is online. Members may be offline as long as this \
         limit is respected, but all earlier admissions must have finished.",
        "With more than two nodes, C(two_node: 1) in C(quorum { }) of corosync.conf would give every partition \
         quorum. The option is removed before the third node is added, as is C(expected_votes) if it is too low. Both \
         are restored if that node is withdrawn.",
        "The module refuses a name, address or node ID that is already in use, and links that differ from the \
         cluster's. A duplicate node ID is accepted by C(pvecm), after which corosync does not start on either node.",
        "These checks can prevent a removal: V(own-node); V(node-online), because the node would come back with its \
         old configuration; V(node-answers), unless O(nodes[].proven_stopped) is set; V(no-quorum); V(forced-quorum); \
         V(quorum-forecast), for a node that is online; V(guests); V(ha-resources), if the HA manager has placed \
         resources on the node; V(ha-active), while the node may still be running them; V(ceph-services); \
         V(replication); V(exit-node); V(login-key); V(qdevice), as required by pvecm(1); and V(pending-admission), if another \
         node's admission is unfinished.",
        "If nothing responds at a node's addresses, the module waits for the cluster to notice that the node is \
         offline: up to 45 seconds for corosync, and up to O(timeout) for HA. A node can therefore be removed right \
         after it is powered off.",
        "O(ignore) accepts only the checks that risk neither data nor quorum, and guests must be listed \
         individually. The other checks cannot be ignored, because lost quorum is indistinguishable from a partition, \
         and the cluster must not forget a guest that HA may still be running elsewhere.",
        "Like every operation, a removal runs as a transient systemd unit with a journal. It is never rolled back: \
         the next run resumes an interrupted removal. Run the module on every other member too, because each has its \
         own key files.",
        "A node's SSH keys are revoked in every file that sshd reads for root, regardless of the options or comment \
         on the line. Their fingerprints are recorded in C(/etc/pve/priv/sddc-pve/revoked-keys), so that the other \
         members can identify them later.",
        "Only the holder of the HA manager's lock may change its status. If the status mentions a removed node, the \
         module restarts C(pve-ha-crm) on the master to take over that lock for a moment. Guests are not affected.",
        "An HA rule or group that lists no other node is left unchanged, with a warning. So are references to the \
         node in other files, such as C(storage.cfg) and C(jobs.cfg).",
        "A node that was admitted in a batch is only removed if every other node that was admitted but never came \
         online is also verified to be stopped. A node that starts with an outdated corosync.conf hangs.",
        "Removing the second node from a cluster without quorum requires C(pvecm expected 1). The module runs it \
         only with O(nodes[].proven_stopped=true), and only if a journal shows that it was the cluster's second \
         node. After a join through the API, run the commands from the join's error message instead.",
        "corosync forgets lowered expected votes when the node list changes. If quorum still depends on them after a \
         removal, the module lowers them to the same value again.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_join", "Generates the key and consumes the join data."),
        SeeAlso::Link(
            "pvecm(1)",
            "https://pve.proxmox.com/pve-docs/pvecm.1.html",
            "Quorum and removal of nodes.",
        ),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_cluster_member",
        "Admit nodes to a Proxmox VE cluster or remove them, from one of its members",
        &[
            "Runs on a quorate member. Adds new nodes to the cluster configuration, and returns the data that they \
             need to become members, encrypted with a key that each node generated.",
            "A node that is already configured with the same addresses receives join data again, whether or not it \
             is online, and nothing is changed. This allows an interrupted join to start again.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Add a node, with any guests that it has
  hosts: node4
  gather_facts: false
  tasks:
    - name: Generate a key on the joining node
      sddc.pve.pve_cluster_join:
        cluster_name: prod
        state: requested
      register: request

    - name: Admit the node on a member
      sddc.pve.pve_cluster_member:
        cluster_name: prod
        nodes: ["{{ request.join_request }}"]
      delegate_to: node1
      register: admitted

    - name: Join with the data that the member returned
      sddc.pve.pve_cluster_join:
        cluster_name: prod
        join_data: "{{ admitted.join_data[request.join_request.name] | default(omit) }}"
        with_guests: true

- name: Remove a node that has no guests
  hosts: node4
  gather_facts: false
  tasks:
    - name: Separate the node from the cluster
      sddc.pve.pve_cluster_reset:
        confirm: prod
        scope: leaving
      register: separated

    - name: Remove the node from the cluster's configuration, and its keys from each remaining member
      sddc.pve.pve_cluster_member:
        cluster_name: prod
        state: absent
        nodes:
          - name: "{{ separated.node }}"
            proven_stopped: true
      delegate_to: "{{ item }}"
      loop: [node1, node2, node3]
"#;
