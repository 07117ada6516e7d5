//! Repairs a member's trust relationships after a reinstallation or an accident: the known host keys, the root keys
//! that Proxmox VE shares, and the node's certificate. The node is inspected, a plan is computed without I/O, and the
//! plan is applied.
//!
//! Only the local node's certificate is ever regenerated, and a custom certificate (`pveproxy-ssl.pem`) is never
//! touched. The caller supplies the host keys of the other nodes, which it has obtained over an already trusted
//! connection to each.

mod apply;
mod inspect;
pub mod member_keys;
pub mod revoked_keys;

use formation::credential::authorized_keys::ShadowingLine;
use formats::finding::Finding;
use formats::inventory::DesiredNode;
use formats::known_hosts::{self, Conflict, Identity, Repaired};
use formats::root_keys;
use observe::node_certificate::{CA_REMEDY, CertificateState, EXPIRING, WRONG_ADDRESS};
use tools::sshd;

pub use apply::apply;
pub use inspect::inspect;

/// A request to check and repair trust in a cluster.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// The name of the cluster.
    pub cluster_name: String,
    /// The cluster's nodes, with facts for those that were reachable.
    pub nodes: Vec<DesiredNode>,
    /// A certificate that expires within this many days is renewed.
    pub renew_days: u32,
}

/// The state of the keys and the certificate on this node.
pub struct Facts {
    /// This node's name.
    pub node_name: String,
    /// The members whose host keys are known, including this node.
    pub identities: Vec<Identity>,
    /// Members whose host keys are not known.
    pub unverified: Vec<String>,
    /// The `known_hosts` files that exist on this node.
    pub known_hosts_files: Vec<KnownHosts>,
    /// How root's keys differ from the setup that Proxmox VE creates.
    pub key_problems: Vec<String>,
    /// Observations about root's keys that the administrator should review.
    pub key_notes: Vec<String>,
    /// The base64 keys of former members in root's local `authorized_keys`. They must be dropped when that file becomes
    /// a symlink.
    pub former_keys: Vec<String>,
    /// The fingerprint of root's key, if the cluster cannot tell yet that the key belongs to this node.
    pub unrecorded_key: Option<String>,
    /// Lines in the shared keys that prevent one of this node's keys from granting root access.
    pub shadowing_entries: Vec<ShadowingLine>,
    /// The state of this node's certificate.
    pub certificate: CertificateState,
    /// Why the cluster CA cannot sign a new certificate.
    pub ca_problem: Option<String>,
    /// The state of the certificate that the API serves.
    pub api: ApiCertificate,
}

/// A `known_hosts` file.
pub struct KnownHosts {
    /// The absolute path of the file.
    pub path: String,
    /// The contents of the file.
    pub content: Vec<u8>,
    /// The target, if the file is a symlink.
    pub link_target: Option<String>,
}

/// Which certificate the API of this node serves.
pub enum ApiCertificate {
    /// The API serves the expected certificate, or was not checked.
    Expected,
    /// The API serves a different certificate, with this fingerprint.
    Different(String),
    /// The API does not respond or the expected certificate cannot be read, for this reason.
    Unknown(String),
}

/// The repairs to make on this node. Empty if the member is healthy.
#[derive(Default)]
pub struct Plan {
    /// The `known_hosts` files to rewrite.
    pub edits: Vec<Edit>,
    /// The reasons for running the Proxmox VE setup of root's keys again.
    pub key_problems: Vec<String>,
    /// The fingerprint of root's key, if it must be recorded as this node's.
    pub key_to_record: Option<String>,
    /// The cloud-init entries that block root login and must be removed from the shared keys.
    pub cloud_init_blocks: Vec<ShadowingLine>,
    /// The reason for regenerating this node's certificate.
    pub certificate_problem: Option<Finding>,
    /// The reason for reloading the API, in cases where the certificate is not regenerated.
    pub api_problem: Option<String>,
    /// Problems that are reported but not repaired.
    pub notes: Vec<String>,
}

/// A change to a `known_hosts` file.
pub struct Edit {
    /// The absolute path of the file.
    pub path: String,
    /// The current contents.
    pub before: Vec<u8>,
    /// The corrected contents.
    pub after: Vec<u8>,
    /// The entries that have a wrong key.
    pub conflicts: Vec<Conflict>,
}

impl Plan {
    /// Returns whether the plan contains any repair.
    pub fn has_work(&self) -> bool {
        !(self.edits.is_empty()
            && self.key_problems.is_empty()
            && self.key_to_record.is_none()
            && self.cloud_init_blocks.is_empty()
            && self.certificate_problem.is_none()
            && self.api_problem.is_none())
    }

    /// Returns a one-line description of each problem that the plan repairs.
    pub fn descriptions(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for edit in &self.edits {
            for conflict in &edit.conflicts {
                lines.push(format!(
                    "{} line {}: wrong {} key for {}",
                    edit.path, conflict.line, conflict.algorithm, conflict.node
                ));
            }
        }
        lines.extend_from_slice(&self.key_problems);
        lines.extend(self.key_to_record.as_ref().map(|fingerprint| {
            format!("root's key {fingerprint} is not recorded as this node's, so it could not be revoked with the node")
        }));
        lines.extend(self.cloud_init_blocks.iter().map(|block| {
            let path = root_keys::SHARED;
            format!(
                "{path} line {}: cloud-init blocks root login for a key that is authorised on this node",
                block.line
            )
        }));
        lines.extend(self.certificate_problem.as_ref().map(|problem| problem.finding.clone()));
        lines.extend(self.api_problem.clone());
        lines
    }
}

/// Plans the repairs. Fails if a problem cannot be repaired on this node without harming other nodes.
pub fn plan(facts: &Facts) -> anyhow::Result<Plan> {
    let mut plan = Plan {
        key_problems: facts.key_problems.clone(),
        key_to_record: facts.unrecorded_key.clone(),
        notes: facts.key_notes.clone(),
        ..Plan::default()
    };
    for entry in &facts.shadowing_entries {
        if entry.is_cloud_init_block {
            plan.cloud_init_blocks.push(entry.clone())
        } else {
            plan.notes.push(format!(
            "a key authorised for root in {} is restricted to the forced command in {} line {}, which sshd reads \
             first: remove one of the two entries",
            sshd::OWN_KEYS,
            root_keys::SHARED,
            entry.line
        ))
        }
    }
    for KnownHosts { path, content, link_target } in &facts.known_hosts_files {
        let Some(Repaired { content: after, conflicts }) = known_hosts::repair(content, &facts.identities)
        else {
            continue;
        };
        match link_target {
            None => plan.edits.push(Edit { path: path.clone(), before: content.clone(), after, conflicts }),
            Some(target) => plan.notes.push(format!(
                "{path} is a symlink to {target}, which has a wrong key for {}: correct that file",
                conflicts[0].node
            )),
        }
    }
    match (&facts.certificate.problem, &facts.ca_problem) {
        (problem, None) => plan.certificate_problem.clone_from(problem),
        (None, Some(_)) => {}
        // The certificate is still valid, and this CA cannot issue a better one.
        (Some(problem), Some(ca_problem)) if [EXPIRING, WRONG_ADDRESS].contains(&problem.id.as_str()) => {
            plan.notes.push(format!("{}, and {ca_problem}: {CA_REMEDY}", problem.finding));
        }
        (Some(problem), Some(ca_problem)) => {
            anyhow::bail!("{}, and {ca_problem}: {CA_REMEDY}", problem.finding)
        }
    }
    match &facts.api {
        ApiCertificate::Expected => {}
        ApiCertificate::Different(served) => {
            plan.api_problem = Some(format!("the API serves {served}, which is not the node's certificate"))
        }
        ApiCertificate::Unknown(reason) => plan.notes.push(reason.clone()),
    }
    Ok(plan)
}

#[cfg(test)]
mod tests;
