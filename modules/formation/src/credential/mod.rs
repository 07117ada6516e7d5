//! Self-expiring credentials that allow a node to join a cluster.
//!
//! This file implements what all kinds have in common: the handover, in which a credential is encrypted for the joining
//! node's public key. The individual kinds are implemented in the submodules.

pub mod authorized_keys;
pub mod client;
mod host_key;
pub mod issue;
mod issuing;
pub mod password;
pub mod protocol;
pub mod registry;
pub mod seal;
mod sshd_rules;
pub mod ticket;
pub mod token;

use std::time::UNIX_EPOCH;

use anyhow::{Context, ensure};
use formats::corosync_conf::LinkAddress;
use host::Node;
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

/// The kind of a join credential.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// An SSH key that can only request a single join.
    Token,
    /// An SSH key that can only run the commands that `pvecm add --use_ssh` needs to join one specific node.
    SshKey,
    /// An API ticket for root. It expires after two hours, as set by Proxmox VE.
    Ticket,
    /// A root password that is set for the duration of one join.
    TemporaryPassword,
}

impl Kind {
    /// Returns the name used for this kind in options and messages.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Token => "token",
            Self::SshKey => "ssh_key",
            Self::Ticket => "ticket",
            Self::TemporaryPassword => "temporary_password",
        }
    }
}

/// A credential and its metadata, in the form in which it is encrypted and sent to the joining node.
#[derive(Deserialize, Serialize)]
pub struct Handover {
    version: u32,
    id: String,
    kind: Kind,
    cluster_name: String,
    node: String,
    secret: Zeroizing<String>,
    created: u64,
    expires: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    links: Vec<LinkAddress>,
}

/// A credential that has been decrypted and validated.
pub struct Decrypted {
    /// The ID that identifies the credential in the audit log.
    pub id: String,
    /// The token, key, ticket or password itself.
    pub secret: SecretString,
    /// The links that the issuer has planned for the node, if any.
    pub links: Vec<LinkAddress>,
}

impl Handover {
    /// Creates a handover for the node `name`, with the current time as its creation time.
    pub fn new(
        node: &Node,
        id: &str,
        kind: Kind,
        cluster_name: &str,
        name: &str,
        secret: &SecretString,
        expires: u64,
    ) -> Self {
        Self {
            version: 1,
            id: id.to_owned(),
            kind,
            cluster_name: cluster_name.to_owned(),
            node: name.to_owned(),
            secret: Zeroizing::new(secret.expose_secret().to_owned()),
            created: unix_time(node),
            expires,
            links: Vec::new(),
        }
    }

    /// Adds the links with which the node is to join.
    #[must_use]
    pub fn with_links(self, links: &[LinkAddress]) -> Self {
        Self { links: links.to_vec(), ..self }
    }

    /// Encrypts the handover for the joining node's public key.
    pub fn seal(&self, node: &Node, public_key: &str) -> anyhow::Result<String> {
        let plaintext = Zeroizing::new(serde_json::to_vec(self).context("cannot serialise the credential")?);
        seal::seal_bytes(node, public_key, &plaintext)
    }
}

/// Decrypts a credential with this node's join key. Fails if it is of the wrong kind, was issued for a different node
/// or cluster, or has expired.
pub fn open(
    node: &Node,
    kind: Kind,
    cluster_name: &str,
    name: &str,
    sealed: &str,
) -> anyhow::Result<Decrypted> {
    let kind_name = kind.as_str();
    let remedy = format!(
        "create a new join request on this node (pve_cluster_join state=requested) and issue another {kind_name} for it \
         with pve_join_credential"
    );
    validate(node, kind, cluster_name, name, seal::open_bytes(node, "the credential", sealed), &remedy)
}

/// Like [`open`], for a token from `pve_cluster_create`, which is encrypted for this node's permanent key.
pub fn open_join_token(
    node: &Node,
    cluster_name: &str,
    name: &str,
    sealed: &str,
) -> anyhow::Result<Decrypted> {
    let plaintext = seal::open_with_permanent_key(node, sealed);
    validate(node, Kind::Token, cluster_name, name, plaintext, "run the play again to issue a new token")
}

fn validate(
    node: &Node,
    kind: Kind,
    cluster_name: &str,
    name: &str,
    plaintext: anyhow::Result<Zeroizing<Vec<u8>>>,
    remedy: &str,
) -> anyhow::Result<Decrypted> {
    let kind_name = kind.as_str();
    let plaintext = plaintext.map_err(|error| anyhow::anyhow!("{error:#}: {remedy}"))?;
    let handover: Option<Handover> =
        std::str::from_utf8(&plaintext).ok().and_then(|text| serde_json::from_str(text).ok());
    let handover = handover.filter(|handover| handover.version == 1);
    let handover = handover.with_context(|| format!("the credential has an unsupported format: {remedy}"))?;
    ensure!(
        handover.kind == kind,
        "the credential is a {}, not a {kind_name}: {remedy}",
        handover.kind.as_str()
    );
    ensure!(
        handover.node == name,
        "the credential is for node {:?}, but this is {name:?}: {remedy}",
        handover.node
    );
    ensure!(
        handover.cluster_name == cluster_name,
        "the credential is for cluster {:?}, not {cluster_name:?}: {remedy}",
        handover.cluster_name
    );
    ensure!(
        seal::is_fresh(node, handover.created, handover.expires),
        "the credential expired, or the nodes' clocks differ: {remedy}, and check that the clocks are synchronised"
    );
    Ok(Decrypted {
        id: handover.id,
        secret: SecretString::from(handover.secret.as_str()),
        links: handover.links,
    })
}

/// Returns the node's current time as a Unix timestamp.
pub fn unix_time(node: &Node) -> u64 {
    node.now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// Compares two secrets in constant time.
pub(crate) fn is_same_secret(a: &[u8], b: &[u8]) -> bool {
    a.ct_eq(b).into()
}
