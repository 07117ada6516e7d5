//! What a joiner asks of a member, and what it is answered. Both ends know it, so it is neither's.

use std::collections::BTreeMap;

use formats::corosync_conf::LinkAddress;
use serde::{Deserialize, Serialize};

/// The program's word for answering a token's key, followed by the token's id.
pub const COMMAND: &str = "__token";

/// What a joiner asks.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Question {
    /// What is wanted.
    pub action: Action,
    /// Cluster that the joiner takes this for.
    pub cluster_name: String,
    /// Its node name.
    pub node: String,
    /// The key that material must be sealed to.
    pub public_key: String,
    /// Its links.
    pub links: Vec<LinkAddress>,
    /// Wanted node id.
    pub nodeid: Option<u32>,
    /// Wanted votes.
    pub votes: Option<u32>,
    /// For a withdrawal: its corosync is stopped and its configuration gone.
    pub is_stopped: bool,
    /// For a look with a key for `pvecm add`: the node is listed, too. A member of 1.0.0 only looks, and lists it when pvecm asks.
    pub lists_for_pvecm: bool,
}

/// What can be asked.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Whether a join would be let in; changes nothing.
    #[default]
    Look,
    /// Admission and material.
    Join,
    /// Undo an admission whose join failed.
    Withdraw,
}

/// The answer.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Reply {
    /// It was done.
    pub ok: bool,
    /// Why not.
    pub error: Option<String>,
    /// The same question may be answered in a moment.
    pub is_busy: bool,
    /// Sealed join material.
    pub material: Option<String>,
    /// Nodes that the cluster has.
    pub nodes: usize,
    /// The member's own links, where it refuses a look.
    pub links: BTreeMap<u8, String>,
    /// What else is to be known.
    pub warnings: Vec<String>,
}
