//! Gives members new names. The node ID, the keys and the guests' processes stay the same.

mod directory;
mod files;
pub mod follow;
pub mod inspect;
mod operation;
pub mod plan;

use serde::{Deserialize, Serialize};

pub use self::operation::{Request, running_services};

/// The timeout for one node, in seconds. It allows for disarming and arming HA, and for a cluster lock that a killed
/// process has left.
pub const TIMEOUT: u64 = 600;

/// The change of one member's name. This is a stored format.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct Rename {
    pub from: String,
    pub to: String,
    /// Whether the node disarms HA for the change, and must therefore arm it afterwards.
    pub arms_ha: bool,
    /// Whether the node and /etc/pve have the new name, so that only the other members' own files are left.
    pub is_applied: bool,
}

#[cfg(test)]
pub(crate) fn example(from: &str, to: &str) -> Rename {
    Rename { from: from.to_owned(), to: to.to_owned(), arms_ha: false, is_applied: false }
}
