//! The options, return values and documentation of `pve_cluster_join`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::net::IpAddr;

use ansible_module::{Choices, Options, OrDefault, Relations, RequiredIf, Returns, SeeAlso, Spec};
use formats::corosync_conf::LinkAddress;
use host::SecretString;
use module_support::audit::AuditPolicy;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, LINK, NODE_IDS, REQUIRES_ROOT, TIMEOUT_RANGE, VOTES};
use serde::{Deserialize, Serialize};

use crate::join::StoppedEvidence;
use crate::modules::pve_cluster_create::spec::Membership;

/// The module's validated arguments. `site` serialises them, without the secrets, for the role's task.
#[derive(Clone, Deserialize, Serialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(present) makes this node a member. V(requested) creates the key for a join. V(recovered) finishes or rolls
    /// back an interrupted join. V(settled) is the former name of V(recovered).
    ///
    /// V(requested) generates a key pair for a single join and returns the public key. The private key stays on this
    /// node under C(/run), is readable only by root, and is removed by the join.
    ///
    /// V(recovered) never starts a join. If a join is in progress, it waits for it. Afterwards the node is either a
    /// member or able to join.
    #[option(default = "present")]
    pub state: State,
    /// V(brokered) joins with the O(material) returned by M(sddc.pve.pve_cluster_member). It needs no password, and
    /// the nodes communicate only through corosync.
    ///
    /// V(ticket) passes O(credential), a ticket that root created on a member, to C(pvecm add) in place of the
    /// password. This also works if root has a second factor or no password at all.
    ///
    /// V(api) verifies root's password with O(peer), whose certificate is pinned, and then passes it to C(pvecm add) on
    /// standard input.
    ///
    /// V(expect) is like V(api), but runs C(pvecm add) on its own terminal. The password is typed at the prompt, the
    /// displayed fingerprint is confirmed only if it matches O(fingerprint), and any other prompt aborts the join.
    ///
    /// V(token) uses a token from M(sddc.pve.pve_join_credential), passed in O(token) or encrypted in O(credential). It
    /// contacts the members listed in the token over SSH, verifies them against the host keys in the token, and
    /// continues like V(brokered). It needs no controller: C(pve pve_cluster_join --token-file FILE) does the same.
    ///
    /// V(ssh) runs C(pvecm add --use_ssh) against O(peer), with O(host_keys) pinned and the single-use key in
    /// O(credential). If O(ssh_user) is not root, this node is admitted through that user's sudo rule, and the join
    /// continues like V(brokered).
    ///
    /// If this option is omitted, O(password) implies V(api), and O(token) implies V(token).
    #[option(default = "brokered")]
    pub method: OrDefault<Method>,
    /// The corosync links of this node, which must use the same link numbers as the cluster. The default is link 0 on
    /// the address that the node's name resolves to. If the cluster has other links, the default is this node's address
    /// in the network of each link.
    #[option(options = LINK)]
    pub links: Option<Vec<LinkAddress>>,
    /// The join data for this node, encrypted for its key, from RV(sddc.pve.pve_cluster_member#module:join_material).
    /// Required for O(method=brokered), except in check mode.
    #[option(not_secret)]
    pub material: Option<String>,
    /// Address or name of a member. Its API must be reachable on port 8006, or its sshd on port 22 for O(method=ssh).
    pub peer: Option<String>,
    /// SHA-256 fingerprint of the certificate that the API of O(peer) serves, as shown by C(pvenode cert info),
    /// C(openssl x509 -fingerprint -sha256) and RV(sddc.pve.pve_cluster_info#module:info). The password is never sent
    /// to a server with a different certificate.
    pub fingerprint: Option<String>,
    /// Password of C(root@pam) on O(peer). O(method=api) and O(method=expect) require either this option or
    /// O(credential), except in check mode.
    #[option(kind = Str, no_log)]
    #[serde(skip_serializing)]
    pub password: Option<SecretString>,
    /// The value of RV(sddc.pve.pve_join_credential#module:credential), encrypted for the key in this node's
    /// RV(ignore:join_request). Required for O(method=ticket) and for O(method=ssh) as root, except in check mode. For
    /// O(method=api) and O(method=expect), it contains a temporary password.
    #[option(not_secret)]
    pub credential: Option<String>,
    /// The value of RV(sddc.pve.pve_join_credential#module:join_string). O(method=token) requires either this option or
    /// O(credential), except in check mode. Line breaks, quotes and a label picked up by copying and pasting are
    /// ignored.
    #[option(kind = Str, no_log)]
    #[serde(skip_serializing)]
    pub token: Option<SecretString>,
    /// The accepted SSH host keys of O(peer), in the format of C(ssh-keyscan), C(known_hosts) or a C(.pub) file. They
    /// are also returned in RV(sddc.pve.pve_cluster_info#module:info). Any other host key is rejected before anything
    /// is sent. Required for O(method=ssh).
    #[option(not_secret)]
    pub host_keys: Option<Vec<String>>,
    /// The account on O(peer) for O(method=ssh). An account other than root must have been created by the role
    /// P(sddc.pve.cluster_admin#role), and requires O(ssh_key).
    #[option(default = "root")]
    pub ssh_user: String,
    /// Path of the private key of O(ssh_user) on this node. The file must be readable only by root.
    #[option(not_secret)]
    pub ssh_key: Option<String>,
    /// The corosync node ID of this node, for every O(method) except V(brokered). The default is the lowest free ID. An
    /// ID that is already in use is refused.
    #[option(range = NODE_IDS)]
    pub nodeid: Option<u32>,
    /// The number of votes of this node, for every O(method) except V(brokered). The default is 1. The methods V(api),
    /// V(expect) and V(ticket) refuse 0, because Proxmox VE would give the node one vote.
    #[option(range = VOTES)]
    pub votes: Option<u32>,
    /// Whether to import the node's guests into the cluster while they keep running. This covers their configurations,
    /// snapshots, firewall rules and SDN leases, the storages that they need, and the node's backup jobs. Without this
    /// option, a node with guests is refused. Requires O(method=brokered).
    ///
    /// A guest ID that is already in use in the cluster is a conflict. So is a storage, mapping, CPU model, firewall
    /// object or VNet that the guests need and that the cluster defines differently. This module only detects conflicts
    /// once the node is in the cluster, and then rolls the join back. The role P(sddc.pve.cluster#role) detects them
    /// before anything changes.
    #[option(default = false)]
    pub with_guests: bool,
    /// Whether to wait until the API of this node serves its new certificate. If false, the restart is only triggered,
    /// and the next node can join in the meantime. M(sddc.pve.pve_cluster_validate) checks whether the restart
    /// succeeded.
    #[option(default = "true")]
    pub wait_for_api: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout for the whole join, in seconds. When it expires, the join is rolled back, and the error includes the
    /// last lines of corosync's log.
    ///
    /// Time spent waiting for other joins does not count. The module waits up to a third longer than this timeout for
    /// each of them, and up to an hour in total.
    #[option(default = 180, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

impl Args {
    /// Returns the method that a password or token implies, or the default method if neither is set.
    pub(super) fn implied_method(&self) -> Method {
        match (&self.password, &self.token) {
            (Some(_), _) => Method::Api,
            (_, Some(_)) => Method::Token,
            _ => self.method.value,
        }
    }
}

/// The desired state of the node.
#[derive(Clone, Copy, Debug, Deserialize, Choices, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    Requested,
    #[serde(alias = "settled")]
    Recovered,
}

/// The join method.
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

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// The data that a member needs to admit this node. Pass it as an element of
    /// O(sddc.pve.pve_cluster_member#module:nodes).
    #[result(returned = "with O(state=requested)")]
    pub join_request: Option<JoinRequest>,
    /// Name of this node.
    #[result(returned = "with O(state=present) and V(recovered)")]
    pub node: Option<String>,
    /// Name of the cluster, or null if the node is not in a cluster.
    #[result(returned = "with O(state=present) and V(recovered)")]
    pub cluster: Option<Option<String>>,
    #[result(flatten, returned = "with O(state=present), except for a join in check mode")]
    pub membership: Option<Membership>,
    #[result(flatten, returned = "when the join fails, and with O(state=recovered)")]
    pub corosync: Option<CorosyncState>,
}

/// The result of the state `requested`.
#[derive(Returns)]
pub struct JoinRequest {
    /// Name of this node.
    pub name: String,
    /// X25519 public key, encoded in base64.
    pub public_key: String,
    /// The address that the node's name resolves to.
    #[result(returned = "if the name resolves")]
    pub address: Option<IpAddr>,
}

/// The state of corosync after a join, for the task that has to remove the node from the cluster's node list.
#[derive(Default, Returns)]
pub struct CorosyncState {
    /// Whether corosync is stopped on this node and has no configuration to start with. If so, a member may remove the
    /// node from the cluster.
    pub stopped: bool,
    /// The observations on which RV(stopped) is based.
    #[result(kind = Dict, returned = "with RV(stopped), if the state could be read")]
    pub stopped_proof: Option<StoppedEvidence>,
    /// Number of nodes that the cluster had before the join.
    #[result(returned = "when the join fails, and with O(state=recovered) after a failed join")]
    pub nodes_before: Option<usize>,
}

/// The module's specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    relations: Relations {
        mutually_exclusive: &[&["password", "credential"], &["token", "credential"], &["password", "token"]],
        required_if: &[
            RequiredIf { option: "method", value: "api", requires: &["peer", "fingerprint"], any: false },
            RequiredIf { option: "method", value: "expect", requires: &["peer", "fingerprint"], any: false },
            RequiredIf { option: "method", value: "ticket", requires: &["peer", "fingerprint"], any: false },
            RequiredIf { option: "method", value: "ssh", requires: &["peer", "host_keys"], any: false },
        ],
        ..Relations::NONE
    },
    supports_check_mode: true,
    check_mode_details: &[
        "Runs all read-only checks. If a credential is passed, they include logging in and querying the cluster, \
         which does not spend the credential. With O(state=requested), the returned key is a sample and is not \
         stored.",
    ],
    supports_diff: true,
    examples: EXAMPLES,
    notes: &[
        "The module can run on any number of nodes concurrently, because the joins are serialised. During a join \
         through the API, the joining node holds a lock in the form of an empty group C(sddc-pve-join-N) in the \
         cluster. With O(method=brokered), the nodes that M(sddc.pve.pve_cluster_member) admitted in one call join \
         together.",
        "A failed join removes the node from the cluster's node list again, or reports that it is still listed. In \
         two cases the removal requires M(sddc.pve.pve_cluster_member) on a member: with O(method=brokered), and when \
         the second node joins through the API, because the cluster has no quorum until that node is removed. With a \
         token or over SSH, the member restores its quorum automatically.",
        "The join is transactional. The module takes a snapshot of C(config.db), C(/etc/corosync), C(sshd_config) \
         and C(/root/.ssh), and restores it if any step fails or O(timeout) expires.",
        "The join runs as a transient systemd unit with a journal in C(/var/lib/sddc-pve/operations), so a lost \
         connection does not stop it. A second run attaches to a running join, and first rolls back whatever a crash \
         has left behind.",
        "Keys that are authorised for root on this node stay valid throughout the join. They are kept in \
         C(/root/.ssh/authorized_keys2) and are never added to the cluster's keys. A plain C(pvecm add) loses them.",
        "C(pvecm add) exits with 0 whenever its worker fails, and waits for quorum indefinitely. The module \
         therefore determines success from the node's state afterwards.",
    ],
    seealso: &[
        SeeAlso::Module(
            "sddc.pve.pve_cluster_member",
            "Admits this node on a member and returns the join data.",
        ),
        SeeAlso::Module("sddc.pve.pve_join_credential", "Issues tickets, tokens and keys on a member."),
        SeeAlso::Module("sddc.pve.pve_cluster_validate", "Checks the cluster from every member afterwards."),
        SeeAlso::Link(
            "pvecm(1)",
            "https://pve.proxmox.com/pve-docs/pvecm.1.html",
            "The Proxmox VE cluster manager.",
        ),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_cluster_join",
        "Join a node to a Proxmox VE cluster",
        &[
            "Joins this node to an existing cluster. The module waits until the node is quorate, C(/etc/pve) \
             contains the cluster's files, and the API serves a certificate from the cluster's CA. If the join fails, \
             it restores the node's previous state and reports the reason.",
            "A node that is already a member is left unchanged. If a join was interrupted before the node got its \
             certificate, the module completes it.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Join all new nodes with root's password, one at a time
  sddc.pve.pve_cluster_join:
    cluster_name: sddc-cluster
    method: api
    peer: 10.10.1.21
    fingerprint: "{{ hostvars['node1'].node.info.fingerprint }}"
    password: "{{ pve_join_password }}"

- name: Generate a key on the joining node
  sddc.pve.pve_cluster_join:
    cluster_name: sddc-cluster
    state: requested
  register: request

- name: Join with the join data that a member returned for this key
  sddc.pve.pve_cluster_join:
    cluster_name: sddc-cluster
    links:
      - number: 0
        address: 10.10.1.22
    material: "{{ admission.join_material.node2 }}"

- name: Admit the node on a member
  sddc.pve.pve_cluster_member:
    cluster_name: sddc-cluster
    nodes: ["{{ request.join_request }}"]
  delegate_to: node1
  register: admitted

- name: Join with the node's guests
  sddc.pve.pve_cluster_join:
    cluster_name: sddc-cluster
    material: "{{ admitted.join_material[request.join_request.name] | default(omit) }}"
    with_guests: true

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

- name: Issue a single-use SSH key for the joining node on a member
  sddc.pve.pve_join_credential:
    cluster_name: sddc-cluster
    type: ssh_key
    node: node2
    public_key: "{{ request.join_request.public_key }}"
    from: [10.10.1.22]
    ttl: 300
  delegate_to: node1
  register: key

- name: Join over SSH with the key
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
