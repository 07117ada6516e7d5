//! The options, return values and documentation of `pve_node_lock`.

#![allow(missing_docs, reason = "choices are documented in the option descriptions")]

use ansible_module::{Choices, Options, Returns, Spec};
use module_support::shared_spec::REQUIRES_ROOT;
use serde::Deserialize;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// V(locked) takes or renews the lock, and fails while another owner holds it. V(unlocked) releases the lock if
    /// O(owner) holds it.
    #[option(default = "locked")]
    pub state: State,
    /// A unique name for the controller's run.
    pub owner: String,
    /// Seconds after which the lock expires, in case the controller dies.
    #[option(default = 60, range = 10..=3600)]
    pub lifetime: u64,
}

/// The desired state.
#[derive(Clone, Copy, Debug, Deserialize, Choices)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Locked,
    Unlocked,
}

/// The module's result.
#[derive(Returns)]
pub struct Output {
    /// Whether another controller holds the lock. If so, try again later.
    #[result(returned = "on failure")]
    pub claimed_by_another: Option<bool>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The lock is neither taken nor released."],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.3.0",
    ..Spec::new(
        "pve_node_lock",
        "Lock a Proxmox VE node against other controllers",
        &[
            "Reserves this node for a controller that is about to form a cluster or change its members. A controller \
             locks every node and then checks them again, so that it does not act on what it saw before another \
             controller's change.",
            "The lock is stored under C(/run), and does not count as a change.",
        ],
    )
}
.strip_docs();
