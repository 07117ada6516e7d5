//! The options, return values and documentation of `pve_join_credential`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Options, Relations, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{AUDIT, REQUIRES_ROOT};
use module_support::steps::Timing;
use serde::Deserialize;

use crate::credential;

/// The module's validated arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The name of the cluster that this node must be a member of. If it is empty, the node's own cluster is used.
    #[option(default = "")]
    pub cluster_name: String,
    /// V(token) is an SSH key that can only request the admission of one node, once. sshd on every member enforces its
    /// expiry time and its forced command.
    ///
    /// V(ssh_key) is an SSH key that can only run the commands that C(pvecm add --use_ssh) on O(node) sends to a
    /// member. Revoke it with O(state=absent) when the join has finished.
    ///
    /// V(ticket) is an API ticket for C(root@pam), which root can create on a member without a password. It expires
    /// after two hours and cannot be revoked earlier, so it is only returned encrypted.
    ///
    /// V(temporary_password) sets a random root password on this member. The previous password is restored with
    /// O(state=absent), when O(ttl) has elapsed, or at the next boot. If the password has been changed in the meantime,
    /// that change is kept. This type is refused if root has a second factor.
    #[option(choices = ["token", "ssh_key", "ticket", "temporary_password"])]
    pub r#type: credential::Kind,
    /// V(present) issues a new credential on every run.
    ///
    /// V(absent) revokes the token or key given by O(id), or the temporary password.
    ///
    /// V(pruned) cleans up expired credentials.
    #[option(default = "present")]
    pub state: State,
    /// Name of the only node that may use the credential, with or without its domain. Required if O(public_key) is set.
    pub node: Option<String>,
    /// Public key from the RV(sddc.pve.pve_cluster_join#module:join_request) of the joining node. The credential is
    /// encrypted for this key and returned as RV(credential). Required for O(type=ssh_key), O(type=ticket) and
    /// O(type=temporary_password).
    #[option(not_secret)]
    pub public_key: Option<String>,
    /// Lifetime of the credential, in seconds. For a token, the range is 60 to 604800 (7 days) and the default is one
    /// day. For a temporary password or an SSH key, the range is 60 to 3600 and the default is 900.
    pub ttl: Option<u64>,
    /// ID of the token or key to revoke. With O(type=temporary_password), O(state=absent) revokes the password only if
    /// it has this ID. If no ID is given, the current temporary password is revoked.
    pub id: Option<String>,
    /// Source IP addresses from which sshd accepts the token or SSH key. If the list is empty, any address is accepted.
    #[option(default = [])]
    pub from: Vec<String>,
    /// IDs of tokens to revoke once the new token has been issued. Use this option to rotate a token. No token is
    /// issued if any of the IDs is unknown. If exactly one token is replaced, the new token inherits its node, source
    /// addresses and lifetime, unless O(node), O(from) or O(ttl) overrides them. If the replaced tokens cannot be
    /// revoked, the new token is revoked instead.
    #[option(default = [])]
    pub replaces: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
}

/// The desired state of the credential.
#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    Absent,
    Pruned,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// ID that identifies the credential in listings and in the audit log. It is not a secret.
    #[result(returned = "when a credential was issued", sample = "k3x9mqp2ab")]
    pub id: Option<String>,
    /// Time at which the credential expires, in UTC.
    #[result(returned = "when a credential was issued", sample = "2026-11-23T15:00:00Z")]
    pub expires: Option<String>,
    /// The credential, encrypted for O(public_key). Only the joining node can use it, as
    /// O(sddc.pve.pve_cluster_join#module:credential).
    #[result(returned = "with O(public_key), except in check mode")]
    pub credential: Option<String>,
    /// The complete token, which contains its secret, the members' addresses and host keys, the cluster name and the
    /// expiry time. B(This value is secret:) set C(no_log: true) on the task.
    #[result(
        returned = "for O(type=token) without O(public_key), except in check mode",
        version_added = "1.3.0"
    )]
    pub token: Option<String>,
    /// The former name of RV(token).
    #[result(internal, returned = "with RV(token)")]
    pub join_string: Option<String>,
    /// IDs of the tokens that were revoked or pruned.
    #[result(returned = "when tokens or keys are issued, revoked or pruned, and when a password is revoked")]
    pub revoked: Option<Vec<String>>,
}

/// The module's specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    relations: Relations { required_by: &[("public_key", &["node"])], ..Relations::NONE },
    supports_check_mode: true,
    check_mode_details: &["Reports what would be issued or revoked. No credential is returned."],
    examples: EXAMPLES,
    notes: &[
        "A token is registered, without its secret, in C(/etc/pve/priv/sddc-pve), which root can read on every \
         member. If several nodes use a token concurrently, exactly one succeeds. Until the token expires, that node \
         alone can fetch the same join data again, so a lost reply does not leave it stranded.",
        "A temporary password is set while holding the system's password lock, and only the hash in C(/etc/shadow) \
         is changed. Only one can be active at a time. Until it is restored, the original hash is kept in \
         C(/var/lib/sddc-pve/temporary-password.json), which only root can read.",
        "If a run is interrupted while issuing a token, the token is never delivered. The next run of this module on \
         that member revokes it, prints a warning and reports C(changed=true).",
        "Tokens require OpenSSH 9.1 or newer on the members (Proxmox VE 8 and 9), and a C(PermitRootLogin) value \
         other than V(no).",
        "Every credential that is issued, used or revoked is recorded in C(/var/log/pve-cluster-audit.jsonl).",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_join_credential_info", "Lists credentials, without secrets."),
        SeeAlso::Module("sddc.pve.pve_cluster_join", "Uses the credential to join a node to the cluster."),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_join_credential",
        "Issue, revoke and prune credentials for joining a Proxmox VE cluster",
        &[
            "Issues a credential that allows a node to join the cluster. The credential expires automatically, even \
             if the controller fails. The module must run on a quorate member.",
            "Also revokes tokens and cleans up expired ones.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Issue a token that is valid for one hour and for one node
  sddc.pve.pve_join_credential:
    type: token
    node: node4
    ttl: 3600
  run_once: true
  no_log: true
  register: issued

- name: Revoke the token
  sddc.pve.pve_join_credential:
    type: token
    state: absent
    id: "{{ issued.id }}"
  run_once: true

- name: Clean up expired tokens
  sddc.pve.pve_join_credential:
    type: token
    state: pruned
  run_once: true
"#;
