//! The options, return values and documentation of `pve_cluster_join`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::collections::BTreeMap;
use std::net::IpAddr;

use ansible_module::{Choices, Options, Relations, RequiredIf, Returns, SeeAlso, Spec};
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
    /// The value of RV(sddc.pve.pve_cluster_create#module:join_tokens). A node that is not a member yet joins with its
    /// own token from this mapping. A member needs none, so run the task on all nodes.
    #[option(not_secret, version_added = "1.3.0")]
    pub join_tokens: Option<BTreeMap<String, String>>,
    /// Whether this node's token from O(join_tokens) stays valid if the join fails, so that the task can be repeated.
    /// Otherwise the token is revoked. With the collection installed, it is always kept for a task that has C(until) or
    /// C(retries), or is in a block with C(rescue).
    #[option(default = false, not_secret, version_added = "1.4.0")]
    pub keep_token: bool,
    /// V(present) makes this node a member.
    ///
    /// V(requested) generates a key pair for a single join and returns the public key in RV(join_request), for which a
    /// member then encrypts O(join_data) or O(credential). The private key stays on this node under C(/run), is readable
    /// only by root, and is removed by the join.
    #[option(default = "present")]
    pub state: State,
    /// How the node joins. If this option is omitted, O(join_tokens) and O(token) imply V(token), O(password) implies
    /// V(api), and the method is otherwise V(brokered).
    ///
    /// V(token) uses a single-use token from O(join_tokens), O(token) or O(credential). It contacts the members listed in
    /// the token over SSH, and verifies them against the host keys in the token. It needs no password.
    ///
    /// V(brokered) joins with the O(join_data) returned by M(sddc.pve.pve_cluster_member). It needs no password, and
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
    /// V(ssh) runs C(pvecm add --use_ssh) against O(peer), with O(host_keys) pinned and the single-use key in
    /// O(credential). If O(ssh_user) is not root, this node is admitted through that user's sudo rule, and the join
    /// continues like V(brokered).
    pub method: Option<Method>,
    /// The corosync links of this node. On each link of the cluster that is not specified here or in
    /// M(sddc.pve.pve_preflight), the node uses its address in the link's network. If it has none, and the link uses the
    /// members' management addresses, it uses the address that its name resolves to.
    ///
    /// Crossed links, where one link uses the network that the cluster has on another, are refused.
    #[option(options = LINK)]
    pub links: Option<Vec<LinkAddress>>,
    /// The join data for this node, encrypted for its key, from RV(sddc.pve.pve_cluster_member#module:join_data).
    /// Required for O(method=brokered), except in check mode.
    #[option(not_secret, aliases = &["material"])]
    pub join_data: Option<String>,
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
    /// RV(join_request). Required for O(method=ticket) and for O(method=ssh) as root, except in check mode. For
    /// O(method=api) and O(method=expect), it contains a temporary password, and for O(method=token) a token.
    #[option(not_secret)]
    pub credential: Option<String>,
    /// The value of RV(sddc.pve.pve_join_credential#module:token). Line breaks, quotes and a label picked up by
    /// copying and pasting are ignored.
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
    /// option, a node with guests is refused. Requires O(method=brokered), as in the example of
    /// M(sddc.pve.pve_cluster_member).
    ///
    /// A guest ID that is already in use in the cluster is a conflict. So is a storage, mapping, CPU model, firewall
    /// object or VNet that the guests need and that the cluster defines differently. This module only detects conflicts
    /// once the node is in the cluster, and then rolls the join back. The role P(sddc.pve.cluster#role) detects them
    /// before anything changes.
    #[option(default = false)]
    pub with_guests: bool,
    /// Whether the caller has evaluated the networks of O(links) itself, so that crossed links are not refused.
    #[option(internal, default = false)]
    pub are_links_checked: bool,
    /// Whether to wait until the API of this node serves its new certificate. If false, the restart is only triggered,
    /// and the next node can join in the meantime. M(sddc.pve.pve_cluster_validate) checks whether the restart
    /// succeeded.
    #[option(internal, default = "true")]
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
    /// Returns the specified method, or the one that the other options imply.
    pub fn method(&self) -> Method {
        self.method.unwrap_or(match self {
            Self { join_data: Some(_), .. } => Method::Brokered,
            Self { password: Some(_), .. } => Method::Api,
            Self { token: Some(_), .. } | Self { join_tokens: Some(_), .. } => Method::Token,
            _ => Method::Brokered,
        })
    }
}

/// The desired state of the node.
#[derive(Clone, Copy, Debug, Deserialize, Choices, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    Requested,
    /// Finishes or rolls back an interrupted join, and never starts one.
    #[serde(alias = "settled")]
    #[option(internal)]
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
    #[result(returned = "with O(state=present)")]
    pub node: Option<String>,
    /// Name of the cluster.
    #[result(returned = "with O(state=present)", version_added = "1.3.0")]
    pub cluster_name: Option<Option<String>>,
    /// The former name of RV(cluster_name).
    #[result(internal, returned = "with RV(cluster_name)")]
    pub cluster: Option<Option<String>>,
    #[result(flatten, returned = "with O(state=present), except for a join in check mode")]
    pub membership: Option<Membership>,
    #[result(internal, flatten, returned = "when the join fails, and with O(state=recovered)")]
    pub corosync: Option<CorosyncState>,
}

impl Output {
    /// Returns a result that only names the node's cluster.
    pub(super) fn in_cluster(name: Option<String>) -> Self {
        Self { cluster_name: Some(name.clone()), cluster: Some(name), ..Self::default() }
    }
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
    /// All addresses of the node, from which the member chooses its links.
    #[result(sample = ["10.10.1.24/24", "10.10.2.24/24"], version_added = "1.4.0")]
    pub addresses: Vec<String>,
}

/// The state of corosync after a join, for the task that has to remove the node from the cluster's node list.
#[derive(Default, Returns)]
pub struct CorosyncState {
    /// Whether corosync is stopped on this node and has no configuration to start with. If so, a member may remove the
    /// node from the cluster.
    pub stopped: bool,
    /// The observations on which RV(stopped) is based.
    #[result(returned = "with RV(stopped), if the state could be read")]
    pub stopped_proof: Option<StoppedEvidence>,
    /// Number of nodes that the cluster had before the join.
    #[result(returned = "when the join fails, and with O(state=recovered) after a failed join")]
    pub nodes_before: Option<usize>,
}

/// The module's specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    relations: Relations {
        mutually_exclusive: &[
            &["password", "credential"],
            &["token", "credential"],
            &["password", "token"],
            &["join_tokens", "join_data"],
            &["join_tokens", "credential"],
            &["join_tokens", "password"],
            &["join_tokens", "token"],
        ],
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
        SeeAlso::Module("sddc.pve.pve_cluster_create", "Creates the cluster, and returns the join tokens."),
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
            "The usual way is to run the module on all nodes with O(join_tokens), as in the first example. \
             The other options are for other methods.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Form a cluster without a password
  hosts: proxmox_nodes
  gather_facts: false
  tasks:
    - name: Check the node
      sddc.pve.pve_preflight:
        cluster_name: prod
        link0: "{{ pve_link0 | default(omit) }}"
        link1: "{{ pve_link1 | default(omit) }}"
      register: checked

    - name: Create the cluster on the first node, and issue a token for this one
      sddc.pve.pve_cluster_create:
        cluster_name: prod
        preflight_results: ["{{ checked }}"]
      delegate_to: "{{ groups.proxmox_nodes | first }}"
      register: cluster

    - name: Join the cluster
      sddc.pve.pve_cluster_join:
        cluster_name: prod
        join_tokens: "{{ cluster.join_tokens }}"

    - name: Verify the cluster
      sddc.pve.pve_cluster_validate:
        cluster_name: prod

- name: Add a node with root's password
  hosts: node4
  gather_facts: false
  tasks:
    - name: Get the fingerprint of a member
      sddc.pve.pve_cluster_info:
      delegate_to: node1
      register: member

    - name: Join through the member's API
      sddc.pve.pve_cluster_join:
        cluster_name: prod
        peer: 10.10.1.21
        fingerprint: "{{ member.info.fingerprint }}"
        password: "{{ root_password }}"

- name: Add a node with a ticket, which works even if root has a second factor
  hosts: node5
  gather_facts: false
  tasks:
    - name: Get the fingerprint of a member
      sddc.pve.pve_cluster_info:
      delegate_to: node1
      register: member

    - name: Generate a key on the joining node
      sddc.pve.pve_cluster_join:
        cluster_name: prod
        state: requested
      register: request

    - name: Issue a ticket for that key on the member
      sddc.pve.pve_join_credential:
        type: ticket
        node: "{{ request.join_request.name }}"
        public_key: "{{ request.join_request.public_key }}"
      delegate_to: node1
      register: ticket

    - name: Join with the ticket
      sddc.pve.pve_cluster_join:
        cluster_name: prod
        method: ticket
        peer: 10.10.1.21
        fingerprint: "{{ member.info.fingerprint }}"
        credential: "{{ ticket.credential }}"
"#;
