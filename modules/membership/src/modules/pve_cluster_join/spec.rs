//! The table of `pve_cluster_join`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Choices, Kind, Options, OrDefault, Relations, RequiredIf, Ret, SeeAlso, Spec};
use formats::corosync_conf::LinkAddress;
use host::SecretString;
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{
    ATTACHED, AUDIT, AUTHOR, CLUSTER_NAME, CONFIG_VERSION, ELAPSED, FINGERPRINT, LINK, MEMBERS, MSG,
    NODE_IDS, OPERATION, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS, VOTES,
};
use serde::{Deserialize, Serialize};

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(present) makes this node a member. V(requested) creates the key for a join. V(recovered) finishes or rolls back an
    /// interrupted join. V(settled) is the former name of V(recovered).
    ///
    /// V(requested) makes a key for one join and returns its public half. The private half stays on this node, below
    /// C(/run), readable by root only, and is removed by the join.
    ///
    /// V(recovered) never starts a join. It waits for a join that is in progress. Afterwards the node is either a member or
    /// able to join.
    #[option(default = "present")]
    pub state: State,
    /// V(brokered) takes O(material) from M(sddc.pve.pve_cluster_member). Nothing but corosync speaks between the nodes,
    /// and no password is needed.
    ///
    /// V(ticket) takes O(credential), a ticket that root on a member made, and gives it to C(pvecm add) in place of the
    /// password: also where root has a second factor or no password at all.
    ///
    /// V(api) proves root's password to O(peer) under its pinned certificate and then gives it to C(pvecm add) on
    /// standard input.
    ///
    /// V(expect) is V(api) with C(pvecm add) at a terminal of its own: the password is typed where it is asked for, the
    /// fingerprint that is shown is compared with O(fingerprint) before the yes, and any other question ends the join.
    ///
    /// V(token) takes a token of M(sddc.pve.pve_join_credential), in O(token) or sealed in O(credential), asks the
    /// members that it names over ssh under the host keys that it carries, and goes on as V(brokered). It needs no
    /// controller: C(pve pve_cluster_join --token-file FILE) does the same.
    ///
    /// V(ssh) is C(pvecm add --use_ssh) to O(peer), under O(host_keys) and with a key that serves this one join, in
    /// O(credential). With another O(ssh_user) than root, that user's sudo rule admits this node, and the join goes on as
    /// V(brokered).
    ///
    /// When not given, O(password) implies V(api), and O(token) implies V(token).
    #[option(default = "brokered")]
    pub method: OrDefault<Method>,
    /// Corosync links of this node, the same numbers as those of the cluster. When not given, link 0 on the address of
    /// the node's own name; or, if the cluster has other links than that, this node's address in the network of each.
    #[option(options = LINK)]
    pub links: Option<Vec<LinkAddress>>,
    /// RV(sddc.pve.pve_cluster_member#module:join_material) for this node, sealed to its key. Needed by
    /// O(method=brokered), except in check mode.
    #[option(not_secret)]
    pub material: Option<String>,
    /// Address or name of a member. Its API answers on port 8006, or its sshd on port 22 for O(method=ssh).
    pub peer: Option<String>,
    /// SHA-256 fingerprint of the certificate that the API of O(peer) serves, as C(pvenode cert info), C(openssl x509
    /// -fingerprint -sha256) and RV(sddc.pve.pve_cluster_info#module:info) show it. The password is sent to no other.
    pub fingerprint: Option<String>,
    /// Password of C(root@pam) on O(peer). O(method=api) and O(method=expect) need it or O(credential), except in check
    /// mode.
    #[option(kind = Str, no_log)]
    pub password: Option<SecretString>,
    /// RV(sddc.pve.pve_join_credential#module:credential), sealed to the key of this node's RV(ignore:join_request).
    /// Needed by O(method=ticket), and by O(method=ssh) as root, except in check mode. For O(method=api) and
    /// O(method=expect) it is a temporary password.
    #[option(not_secret)]
    pub credential: Option<String>,
    /// RV(sddc.pve.pve_join_credential#module:join_string). O(method=token) needs it or O(credential), except in check
    /// mode. Line breaks, quotes and a label from copying and pasting are ignored.
    #[option(kind = Str, no_log)]
    pub token: Option<SecretString>,
    /// ssh host keys that O(peer) may show, as C(ssh-keyscan), C(known_hosts) or a C(.pub) file has them:
    /// RV(sddc.pve.pve_cluster_info#module:info) has them, too. Another one is refused before anything is sent. Needed by
    /// O(method=ssh).
    #[option(not_secret)]
    pub host_keys: Option<Vec<String>>,
    /// Account on O(peer) for O(method=ssh). Any other than root is one that the role P(sddc.pve.cluster_admin#role) has
    /// made, and needs O(ssh_key).
    #[option(default = "root")]
    pub ssh_user: String,
    /// File on this node with the private key of O(ssh_user), which only root may read.
    #[option(not_secret)]
    pub ssh_key: Option<String>,
    /// corosync's node id of this node, for every O(method) but V(brokered). The lowest free one when not given. A taken
    /// one is refused.
    #[option(range = NODE_IDS)]
    pub nodeid: Option<u32>,
    /// Votes of this node, for every O(method) but V(brokered). 1 when not given.
    #[option(range = VOTES)]
    pub votes: Option<u32>,
    /// Whether the node's guests are carried over, and keep running: their configurations, snapshots, firewall rules and
    /// SDN leases, the storages that they need, and the node's backup jobs. Without it a node with guests is refused. Needs
    /// O(method=brokered).
    ///
    /// A guest ID that is in use is a conflict. So is a storage, mapping, CPU model, firewall object or VNet that the guests
    /// need and that the cluster defines differently. This module sees conflicts only once the node is in the cluster, and
    /// then rolls the join back. The role P(sddc.pve.cluster#role) finds them before anything changes.
    #[option(default = false)]
    pub with_guests: bool,
    /// Whether to wait until the API of this node serves its new certificate. Without, the restart is begun and the next
    /// node may join meanwhile; M(sddc.pve.pve_cluster_validate) sees whether it ended well.
    #[option(default = "true")]
    pub wait_for_api: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for the whole join. After that it is undone, and the end of corosync's log is in the error.
    ///
    /// Waiting for other joins does not count. Each of those may take a third longer than this, and all of them an hour.
    #[option(default = 180, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

impl Args {
    /// A password or a token says how the node joins.
    pub(super) fn implied_method(&self) -> Method {
        match (&self.password, &self.token) {
            (Some(_), _) => Method::Api,
            (_, Some(_)) => Method::Token,
            _ => self.method.value,
        }
    }
}

/// Wanted state.
#[derive(Clone, Copy, Debug, Deserialize, Choices)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    Requested,
    #[serde(alias = "settled")]
    Recovered,
}

/// The way in.
#[derive(Clone, Copy, Deserialize, Choices, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Method {
    Brokered,
    Ticket,
    Api,
    Expect,
    Token,
    Ssh,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    relations: Relations {
        mutually_exclusive: &[&["password", "credential"], &["token", "credential"], &["password", "token"]],
        required_if: &[
            RequiredIf {
                option: "method",
                value: "api",
                requires: &["peer", "fingerprint"],
                any: false,
            },
            RequiredIf { option: "method", value: "expect", requires: &["peer", "fingerprint"], any: false },
            RequiredIf { option: "method", value: "ticket", requires: &["peer", "fingerprint"], any: false },
            RequiredIf { option: "method", value: "ssh", requires: &["peer", "host_keys"], any: false },
        ],
        ..Relations::NONE
    },
    supports_check_mode: true,
    check_mode_details: &[
        "Runs all checks that only read, including the login and a look at the cluster where a credential is given, \
         which is not spent by that. With \
         O(state=requested) the key that is returned is a sample and is kept nowhere.",
    ],
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        JOIN_REQUEST,
        Ret::new("node", Kind::Str, &["Name of this node."]).returned("with O(state=present) and V(recovered)"),
        Ret::new("cluster", Kind::Str, &["Name of the cluster; null for a node that is in none."])
            .returned("with O(state=present) and V(recovered)"),
        MEMBERS,
        CONFIG_VERSION,
        FINGERPRINT,
        ATTACHED,
        OPERATION,
        Ret::new("rolled_back", Kind::Bool, &["This node is as it was before."]).returned("on failure of the join"),
        Ret::new(
            "cause",
            Kind::Str,
            &["Why the join failed: RV(msg) without what it says of the node's entry in the cluster."],
        )
        .returned("on failure of the join, if the cluster may still list this node"),
        Ret::new(
            "stopped",
            Kind::Bool,
            &["corosync of this node is stopped and has no configuration to start with, so a member may remove the node from \
               the cluster."],
        )
        .returned("on failure of the join, and with O(state=recovered)"),
        Ret::new("nodes_before", Kind::Int, &["Number of nodes that the cluster had before the join."])
            .returned("on failure of the join, and with O(state=recovered) after one that failed"),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Run it on any number of nodes at once: the joins take turns. Over the API, the node whose turn it is keeps an empty \
         group C(sddc-pve-join-N) in the cluster meanwhile. With O(method=brokered), the nodes that \
         M(sddc.pve.pve_cluster_member) admitted in one call join together.",
        "A join that fails takes the node off the cluster's list again, or says that it is still listed. Two cases need \
         M(sddc.pve.pve_cluster_member) on a member for that: O(method=brokered), and the second node of a cluster over the \
         API, which has no quorum until then. With a token or over ssh, the member restores its quorum by itself.",
        "The join is transactional: a snapshot of C(config.db), C(/etc/corosync), C(sshd_config) and C(/root/.ssh) \
         is taken, and restored when anything fails or O(timeout) is over.",
        "Runs as a transient systemd unit with a journal in C(/var/lib/sddc-pve/operations), so a connection that \
         is cut does not stop it; a second run attaches to it, and undoes first what a crash has left.",
        "Keys that are authorised for root on this node stay valid throughout, in C(/root/.ssh/authorized_keys2), \
         and never enter the cluster's. C(pvecm add) alone loses them.",
        "C(pvecm add) exits 0 on every failure of its worker and waits for quorum forever. Success is what this node shows \
         afterwards.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_member", "Admits this node on a member and gives the material."),
        SeeAlso::Module("sddc.pve.pve_join_credential", "Issues tickets, tokens and keys on a member."),
        SeeAlso::Module("sddc.pve.pve_cluster_validate", "Checks the cluster from every member afterwards."),
        SeeAlso::Link("pvecm(1)", "https://pve.proxmox.com/pve-docs/pvecm.1.html", "Proxmox VE's cluster manager."),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_cluster_join",
        "Make a node a member of a Proxmox VE cluster",
        &[
            "Joins this node to an existing cluster and waits until it is quorate, C(/etc/pve) is the cluster's and the API \
             answers with a certificate of the cluster's CA; or leaves the node as it was and says why.",
            "A node that is a member already is left alone; one whose join was interrupted before it had a \
             certificate is completed.",
        ],
    )
};

const JOIN_REQUEST: Ret = Ret::new(
    "join_request",
    Kind::Dict,
    &["What a member needs to admit this node: an element of O(sddc.pve.pve_cluster_member#module:nodes)."],
)
.returned("with O(state=requested)")
.contains(&[
    Ret::new("name", Kind::Str, &["Node name."]),
    Ret::new("public_key", Kind::Str, &["X25519 public key, base64."]),
    Ret::new("address", Kind::Str, &["The address of the node's own name."])
        .returned("if that name resolves"),
]);

const EXAMPLES: &str = r#"- name: Join all new nodes with root's password, in turn
  sddc.pve.pve_cluster_join:
    cluster_name: sddc-cluster
    method: api
    peer: 10.10.1.21
    fingerprint: "{{ hostvars['node1'].node.info.fingerprint }}"
    password: "{{ pve_join_password }}"

- name: Ask the joining node for a key
  sddc.pve.pve_cluster_join:
    cluster_name: sddc-cluster
    state: requested
  register: request

- name: Join with the material that a member gave for it
  sddc.pve.pve_cluster_join:
    cluster_name: sddc-cluster
    links:
      - number: 0
        address: 10.10.1.22
    material: "{{ admission.join_material.node2 }}"

- name: Issue a ticket for the joining node on a member
  sddc.pve.pve_join_credential:
    cluster_name: sddc-cluster
    type: ticket
    node: node2
    public_key: "{{ request.join_request.public_key }}"
  delegate_to: node1
  register: ticket

- name: Join with the ticket
  sddc.pve.pve_cluster_join:
    cluster_name: sddc-cluster
    method: ticket
    peer: 10.10.1.21
    fingerprint: "{{ hostvars['node1'].node.info.fingerprint }}"
    credential: "{{ ticket.credential }}"

- name: Issue a key for one pvecm add of the joining node, on a member
  sddc.pve.pve_join_credential:
    cluster_name: sddc-cluster
    type: ssh_key
    node: node2
    public_key: "{{ request.join_request.public_key }}"
    from: [10.10.1.22]
    ttl: 300
  delegate_to: node1
  register: key

- name: Join over ssh with the key
  sddc.pve.pve_cluster_join:
    cluster_name: sddc-cluster
    method: ssh
    peer: 10.10.1.21
    host_keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICLVWHPjk1JdyQdmfQXwktDJzhXLQ30QV4N9U9N7zVoF
    credential: "{{ key.credential }}"

- name: Join with a token
  sddc.pve.pve_cluster_join:
    cluster_name: sddc-cluster
    method: token
    token: "{{ pve_join_token }}"
"#;
