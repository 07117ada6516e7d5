//! What the user asks of a node's pool.

use std::collections::BTreeMap;
use std::time::Duration;

/// The pool that a node should have.
pub(crate) struct Request<'a> {
    pub(crate) own_name: &'a str,
    pub(crate) name: &'a str,
    /// Whether the node has a storage on a pool of this name, or will have one when it has joined.
    pub(crate) has_storage: bool,
    /// The disks for a new pool, as the user has named them.
    pub(crate) listed: &'a [String],
    /// The disks that are listed for the other nodes.
    pub(crate) listed_elsewhere: BTreeMap<&'a str, Vec<String>>,
    pub(crate) raid: Option<&'a str>,
    pub(crate) ashift: u8,
    pub(crate) timeout: Duration,
}
