//! The table of `pve_cluster_member`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use std::collections::BTreeMap;

use ansible_module::{Choices, Kind, Options, Ret, SeeAlso, Spec};
use formats::corosync_conf::{LinkAddress, by_number};
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{
    ATTACHED, AUDIT, AUTHOR, CLUSTER_NAME, CONFIG_VERSION, ELAPSED, LINK, MSG, NODE_IDS, OPERATION, REQUIRES_ROOT,
    TIMEOUT_RANGE, STEPS, VOTES,
};
use serde::Deserialize;

use crate::admission::Newcomer;
use crate::leave::removal::IGNORABLE;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(present) admits the nodes: it lists them in the cluster's configuration and returns what they need to join.
    ///
    /// V(prepared) lists nobody, and makes corosync.conf ready for the nodes, which then join by C(pvecm add): it takes
    /// out what V(present) takes out first.
    ///
    /// V(absent) removes nodes from the cluster, once they are off or separated, and removes their leftovers: their
    /// directories in C(/etc/pve/nodes), of which a copy is kept, root's keys of them, host keys under their names and
    /// addresses, their names in HA rules and groups.
    ///
    /// Where a node is not listed any more, V(absent) removes what is left of it, on this member and in C(/etc/pve).
    #[option(default = "present")]
    pub state: State,
    /// The nodes. Several are admitted one after the other, and each gets the same, final corosync.conf; all of them must
    /// then be started together.
    #[option(most = limits::NODES)]
    pub nodes: Vec<Asked>,
    /// Refuse to remove a node that has been a member, so that only unfinished admissions are undone. For
    /// O(state=absent).
    #[option(default = false)]
    pub only_pending: bool,
    /// IDs of guests that may go with the nodes: the cluster forgets their configuration, and only the copy has it. Any
    /// other guest on a node makes the module refuse. For O(state=absent).
    #[option(default = [], most = limits::GUESTS)]
    pub guests: Vec<u32>,
    /// Refusals of O(state=absent) to ignore.
    ///
    /// V(node-answers): a machine answers at an address of the node, and it is known to be another one.
    ///
    /// V(replication): jobs that replicate guests to the node stay, and fail from now on.
    ///
    /// V(ceph-services): Ceph has daemons on the node. Of several nodes with OSDs, one is removed at a time anyway.
    ///
    /// V(login-key): this task has logged in with an ssh key of the node, and cannot log in with it afterwards.
    #[option(choices = IGNORABLE, default = [])]
    pub ignore: Vec<String>,
    /// Fingerprints of root's ssh keys on the remaining members. O(state=absent) does not revoke them, even if a removed node
    /// has the same key.
    #[option(default = [], not_secret)]
    pub member_keys: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for the whole operation. Each admission takes two to three seconds.
    #[option(default = 120, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// Wanted state of the nodes.
#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    Prepared,
    Absent,
}

/// One node of the list.
#[derive(Clone, Default, Deserialize, Options)]
pub struct Asked {
    /// Node name: the host name up to the first dot.
    pub name: String,
    /// Address of link 0 when O(nodes[].links) is not given.
    pub address: Option<String>,
    /// Its links, the same numbers as those of the cluster.
    #[option(options = LINK)]
    pub links: Option<Vec<LinkAddress>>,
    /// corosync's node id. The lowest free one when not given.
    #[option(range = NODE_IDS)]
    pub nodeid: Option<u32>,
    /// Its votes. 1 when not given.
    #[option(range = VOTES)]
    pub votes: Option<u32>,
    /// Public key from RV(sddc.pve.pve_cluster_join#module:join_request) of that node. Needed for O(state=present),
    /// except for a node that is online.
    #[option(not_secret)]
    pub public_key: Option<String>,
    /// That node's own connection has shown that its corosync is stopped and its configuration gone, as
    /// RV(sddc.pve.pve_cluster_join#module:stopped) of a failed join says. For O(state=absent).
    #[option(default = false)]
    pub proven_stopped: bool,
    /// Number of nodes that the cluster had before that node's join, as RV(sddc.pve.pve_cluster_join#module:nodes_before)
    /// of a failed join says. For O(state=absent).
    pub nodes_before: Option<usize>,
    /// Fingerprints of root's ssh keys on that node, from RV(sddc.pve.pve_cluster_info#module:info.root_keys). O(state=absent)
    /// revokes them, in addition to keys with the comment C(root@NAME).
    #[option(default = [], not_secret)]
    pub root_keys: Vec<String>,
    /// The node joins again at once, so O(nodes[].root_keys) stay authorised. For O(state=absent).
    #[option(default = false)]
    pub rejoins: bool,
}

impl Asked {
    /// As the cluster would list it.
    pub(super) fn newcomer(&self) -> Newcomer {
        let mut links: BTreeMap<u8, String> = by_number(self.links.as_deref().unwrap_or_default());
        if links.is_empty() {
            links.extend(self.address.iter().map(|address| (0, address.clone())));
        }
        Newcomer { name: self.name.clone(), links, nodeid: self.nodeid, votes: self.votes }
    }
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Runs all checks and shows corosync.conf as it would be. No join material is returned.",
    ],
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new(
            "join_material",
            Kind::Dict,
            &["For each node with O(nodes[].public_key): what it needs, sealed to its key. It holds \
               corosync's authkey, but only the node that made the key can open it, once."],
        )
        .returned("with O(state=present), not in check mode"),
        Ret::new("admitted", Kind::List, &["Nodes that this run listed."]).elements(Kind::Str),
        Ret::new("pending", Kind::List, &["Nodes that were listed already and are not online."]).elements(Kind::Str),
        Ret::new("online", Kind::List, &["Nodes that are members already."]).elements(Kind::Str),
        Ret::new(
            "absent",
            Kind::List,
            &["Members that are off while others are admitted. They come back with an older corosync.conf, stay out and disturb the \
               others until C(sddc.pve.site) or C(sddc.pve.recover) gives them the new one."],
        )
        .elements(Kind::Str),
        Ret::new("removed", Kind::List, &["Nodes that this run removed from the cluster."])
            .elements(Kind::Str)
            .returned("with O(state=absent)"),
        Ret::new("clean", Kind::List, &["Nodes that were not listed and had left nothing behind."])
            .elements(Kind::Str)
            .returned("with O(state=absent)"),
        Ret::new(
            "copies",
            Kind::List,
            &["Paths on this member of copies of the directories that were removed, for root only. They hold the nodes' \
               private keys, and the configuration of guests. The newest ten copies stay."],
        )
        .elements(Kind::Str)
        .returned("with O(state=absent)"),
        Ret::new("key_files", Kind::List, &["Files on this member that authorised a key of the nodes when the task began."])
            .elements(Kind::Str)
            .returned("with O(state=absent)"),
        Ret::new("refusals", Kind::List, &["Ids of the reasons for which it refused."])
            .elements(Kind::Str)
            .returned("when O(state=absent) is refused")
            .sample(r#"["guests", "node-online"]"#),
        CONFIG_VERSION,
        ATTACHED,
        OPERATION,
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Admission refuses what would cost quorum until the new nodes are up: with E expected and O online votes no \
         more than 2 O - E - 1 votes are admitted at once; a cluster of one admits two nodes with a vote each, and \
         has quorum again when either is up. So a member may be off, but no node whose own admission is unfinished.",
        "C(two_node: 1) in C(quorum { }) of corosync.conf gives every part of a cluster of more than two nodes quorum. It is taken \
         out before the third node is listed, and so is C(expected_votes) where it is too low. They come back when that node does \
         not stay.",
        "It refuses a taken name, address or node id and links that differ from the cluster's. A taken node id is \
         accepted by C(pvecm), and then corosync starts on neither side.",
        "Removal is refused, by id: V(own-node); V(node-online), which would come back with its old configuration, and \
         V(node-answers) unless O(nodes[].proven_stopped); V(no-quorum), and V(quorum-forecast) of a node that is online; \
         V(guests); V(ha-resources) that the HA manager has placed on the node, and V(ha-active) while the node may still run \
         them; V(ceph-services); V(replication); V(login-key); V(qdevice), as pvecm(1) has it; V(pending-admission) of another node.",
        "Where nothing answers at the addresses of a node, the module waits for the cluster to notice: corosync, up to 45 \
         seconds, and high availability, up to O(timeout). So a node may be removed right after it was switched off.",
        "Of these O(ignore) takes only what costs neither data nor quorum, and guests must be named one by one. The \
         rest can't be overridden: a lost quorum looks the same as a partition, and a guest that HA may still run \
         elsewhere must not be forgotten.",
        "Removal runs as a transient systemd unit with a journal, as every operation. It goes forward only: one that was \
         interrupted is continued by the next run. Run it on every other member too: each has key files of its own.",
        "A node's ssh keys are revoked in every file that sshd reads for root, whatever options or comment a line has. Their \
         fingerprints are recorded in C(/etc/pve/priv/sddc-pve/revoked-keys), so that the other members can identify them later.",
        "A rule or group of HA that names no other node stays, with a warning, as do names in C(storage.cfg), C(jobs.cfg) and \
         C(replication.cfg).",
        "A node of a wave is removed from the cluster only when every other node that is listed and was never online \
         is proven to be stopped as well: one that starts with an older corosync.conf hangs.",
        "Removing the second node of a cluster without quorum needs C(pvecm expected 1). That is done only when a \
         journal shows that it was the second (the one of the admission on this node, or the one of the join, as \
         O(nodes[].nodes_before) says), and O(nodes[].proven_stopped=true).",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_join", "Makes the key, and takes the material."),
        SeeAlso::Link("pvecm(1)", "https://pve.proxmox.com/pve-docs/pvecm.1.html", "Quorum and removal of nodes."),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_cluster_member",
        "Admit nodes to a Proxmox VE cluster, on one of its members",
        &[
            "Runs on a quorate member. Lists new nodes in the cluster's configuration and returns, sealed to a key \
             that each of them made, what they need to become members.",
            "A node that is listed with the same addresses already gets material again, without a change, whether it \
             is up or not: its join may have been interrupted and starts again.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Ask the joining node for a key
  sddc.pve.pve_cluster_join:
    cluster_name: sddc-cluster
    state: requested
  register: request

- name: Admit all new nodes in one call, so that they can join together
  sddc.pve.pve_cluster_member:
    cluster_name: sddc-cluster
    nodes: "{{ ansible_play_hosts | map('extract', hostvars, ['request', 'join_request']) | list }}"
  delegate_to: node1
  run_once: true
  register: admissions

- name: Admit one node, with links of its own
  sddc.pve.pve_cluster_member:
    cluster_name: sddc-cluster
    nodes:
      - name: node2
        links:
          - number: 0
            address: 10.10.1.22
        public_key: "{{ request.join_request.public_key }}"
  delegate_to: node1
  register: admission

- name: Remove a node that never came up
  sddc.pve.pve_cluster_member:
    cluster_name: sddc-cluster
    state: absent
    only_pending: true
    nodes:
      - name: node2
  delegate_to: node1

- name: Remove a member that is switched off, and its leftovers
  sddc.pve.pve_cluster_member:
    cluster_name: sddc-cluster
    state: absent
    nodes:
      - name: node4
        address: 10.10.1.24
  delegate_to: node1
"#;
