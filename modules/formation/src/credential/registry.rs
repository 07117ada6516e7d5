//! The registry of the tokens that a cluster has issued, stored in a pmxcfs directory that only root can read.
//!
//! It records what each token may do, when it expires and which node spent it. Only a token's public key is stored,
//! never its secret. A token is spent by a `mkdir`, which pmxcfs allows to succeed on exactly one node.

use std::io;

use anyhow::{Context, bail, ensure};
use formats::root_keys;
use host::paths::TOKENS;
use host::{FileMode, Node};
use serde::{Deserialize, Serialize};

use super::{Kind, is_same_secret, unix_time};

/// A token's entry in the registry.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct RegisteredToken {
    /// The token ID.
    pub id: String,
    /// The name of the cluster.
    pub cluster_name: String,
    /// The token's public key, in authorized_keys format.
    pub public_key: String,
    /// The only node that may use the token, if it is restricted to one.
    pub node: Option<String>,
    /// The source addresses from which sshd accepts the token's key. If empty, any address is accepted.
    pub from: Vec<String>,
    /// The time of issue, as a Unix timestamp.
    pub issued: u64,
    /// The expiry time, as a Unix timestamp.
    pub expires: u64,
    /// The member that issued the token.
    pub issued_on: String,
    /// Whether the key is intended for `pvecm add --use_ssh` on its node. Such a key cannot request join data.
    pub for_pvecm: bool,
    /// Whether the issuer allows the join to proceed if the admitting member cannot write its audit log.
    pub is_audit_optional: bool,
    /// The key for which `pve_cluster_create` has encrypted the token. Such a token serves one run of a play, and is revoked
    /// as soon as it is no longer needed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recipient: Option<String>,
}

impl RegisteredToken {
    /// Returns the kind of credential, as it appears in options and in the audit log.
    pub fn kind(&self) -> Kind {
        if self.for_pvecm { Kind::SshKey } else { Kind::Token }
    }
}

/// The node that spent a token.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Spender {
    /// The name of the node.
    pub node: String,
    /// The public key for which the join data is encrypted.
    pub public_key: String,
    /// When the token was spent, as a Unix timestamp.
    pub time: u64,
}

/// Whether a token has been spent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenState {
    /// The token has not been used.
    Unspent,
    /// The token has been used by the given node.
    Spent(Spender),
    /// The token is being spent right now, or the attempt was interrupted before the node was recorded.
    HalfSpent,
}

/// Adds a token to the registry.
pub fn register(node: &Node, token: &RegisteredToken) -> anyhow::Result<()> {
    node.create_private_dir(&dir(&token.id)?)?;
    let text = serde_json::to_vec(token).context("cannot serialise the token")?;
    node.write(&format!("{}/token.json", dir(&token.id)?), &text, FileMode::Private).map(|_| ())
}

/// Looks up a token by ID. Returns `None` if it is not registered.
pub fn find(node: &Node, id: &str) -> anyhow::Result<Option<RegisteredToken>> {
    let text = node.pmxcfs().read(&format!("{}/token.json", dir(id)?))?;
    Ok(text.and_then(|text| serde_json::from_str(&text).ok()))
}

/// Returns the IDs of all registered tokens, including those whose entry is unreadable.
pub fn ids(node: &Node) -> anyhow::Result<Vec<String>> {
    let mut ids = node.pmxcfs().list(TOKENS)?;
    ids.retain(|id| root_keys::is_token_id(id));
    Ok(ids)
}

/// Returns whether a token has been spent, and by which node.
pub fn state(node: &Node, id: &str) -> anyhow::Result<TokenState> {
    let spent_dir = format!("{}/spent", dir(id)?);
    if !node.exists(&spent_dir) {
        return Ok(TokenState::Unspent);
    }
    let text = node.read(&format!("{spent_dir}/by.json"))?;
    Ok(match text.and_then(|text| serde_json::from_str(&text).ok()) {
        Some(spender) => TokenState::Spent(spender),
        None => TokenState::HalfSpent,
    })
}

/// Spends a token for a node and its public key. Repeating the call with the same node and key succeeds.
pub fn spend(node: &Node, id: &str, name: &str, public_key: &str) -> anyhow::Result<()> {
    let spent_dir = format!("{}/spent", dir(id)?);
    match node.files().create_dir(&spent_dir) {
        Ok(()) => {
            let spender =
                Spender { node: name.to_owned(), public_key: public_key.to_owned(), time: unix_time(node) };
            let text = serde_json::to_vec(&spender).context("cannot serialise the record of the token's use")?;
            node.write(&format!("{spent_dir}/by.json"), &text, FileMode::Private).map(|_| ())
        }
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            ensure_spent_by(node, id, name, public_key)
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => bail!("token {id} was revoked"),
        Err(error) => Err(error).with_context(|| {
            format!("cannot mark token {id} as used: /etc/pve is not writable on this member, which may have lost quorum")
        }),
    }
}

/// Fails unless the token was spent by this node with this public key.
pub fn ensure_spent_by(node: &Node, id: &str, name: &str, public_key: &str) -> anyhow::Result<()> {
    match state(node, id)? {
        TokenState::Unspent => bail!("token {id} has not been used"),
        TokenState::HalfSpent => bail!(
            "token {id} is being used by another node right now, or its use was interrupted: issue another"
        ),
        TokenState::Spent(spender) => {
            ensure!(
                spender.node == name && is_same_secret(spender.public_key.as_bytes(), public_key.as_bytes()),
                "token {id} was already used by node {:?} and is valid for one node only: issue another",
                spender.node
            );
            Ok(())
        }
    }
}

/// Removes a token from the registry. Returns whether it was registered.
pub fn unregister(node: &Node, id: &str) -> anyhow::Result<bool> {
    let dir = dir(id)?;
    node.remove_tree(&dir).with_context(|| format!("cannot remove {dir:?}"))
}

fn dir(id: &str) -> anyhow::Result<String> {
    ensure!(
        root_keys::is_token_id(id),
        "{id:?} is not a valid token ID: list the tokens with pve_join_credential_info"
    );
    Ok(format!("{TOKENS}/{id}"))
}
