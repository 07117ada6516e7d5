//! The request that a joining node sends to a member, and the member's reply. Both sides use these types.

use std::collections::BTreeMap;

use formats::corosync_conf::LinkAddress;
use serde::{Deserialize, Serialize};

/// The `pve` subcommand that handles requests made with a token's key. Its argument is the token ID.
pub const COMMAND: &str = "__token";

/// A request from a joining node to a member.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct PeerRequest {
    /// The requested action.
    pub action: Action,
    /// The cluster that the joining node expects the member to belong to.
    pub cluster_name: String,
    /// The name of the joining node.
    pub node: String,
    /// The public key for which the join data must be encrypted.
    pub public_key: String,
    /// The joining node's corosync links.
    pub links: Vec<LinkAddress>,
    /// The requested node ID.
    pub nodeid: Option<u32>,
    /// The requested number of votes.
    pub votes: Option<u32>,
    /// For a withdrawal: whether the node has stopped corosync and removed its configuration.
    pub is_stopped: bool,
    /// For [`Action::Precheck`] with a key for `pvecm add`: whether to add the node to corosync.conf as well. A member
    /// running release 1.0.0 only performs the check, and adds the node when pvecm requests it.
    #[serde(rename = "lists_for_pvecm")]
    pub admit_for_pvecm: bool,
    /// For [`Action::Join`]: how many seconds the member may wait for other joins before it replies that it is busy.
    pub max_wait: u64,
}

/// The actions that a joining node can request.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Check whether the node would be admitted, without changing anything.
    #[default]
    #[serde(rename = "look")]
    Precheck,
    /// Admit the node and return the join data.
    Join,
    /// Roll back an admission after the join has failed.
    Withdraw,
    /// Revoke a token from `pve_cluster_create`, because its node has given up.
    Revoke,
}

/// A member's reply to a [`PeerRequest`].
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Reply {
    /// Whether the request succeeded.
    pub ok: bool,
    /// The reason why the request failed.
    pub error: Option<String>,
    /// Whether the failure is temporary, so that the request may succeed if it is retried shortly.
    pub is_busy: bool,
    /// The encrypted join data.
    pub material: Option<String>,
    /// The number of nodes in the cluster.
    pub nodes: usize,
    /// The member's own links, in reply to [`Action::Precheck`]. Up to release 1.3.0, only a refusal has them.
    pub links: BTreeMap<u8, String>,
    /// Warnings to pass on to the administrator.
    pub warnings: Vec<String>,
}
