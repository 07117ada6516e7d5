//! The table of `pve_shutdown`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Choices, Kind, Options, Ret, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{
    ATTACHED, AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, OPERATION, REQUIRES_ROOT, STEPS,
};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(ready) gives this node the program for its part, and refuses while a backup, a migration or an operation runs here. Every
    /// member needs that first. V(off), on one member, shuts the whole cluster down.
    pub state: State,
    /// Go on whatever is wrong, as a UPS's daemon does.
    #[option(default = false)]
    pub force: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds until the nodes are off. A guest that has not shut down a minute before that is stopped by force.
    #[option(default = 600, range = 60..=86400)]
    pub timeout: u64,
}

#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Ready,
    Off,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Refuses as a real run does. With O(state=ready) it names the guests that run on this node.",
    ],
    supports_diff: false,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("members", Kind::List, &["Names of the nodes that are powering off."])
            .elements(Kind::Str)
            .returned("with O(state=off), except in check mode"),
        ATTACHED,
        OPERATION,
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "It goes on when the controller is one of the guests, and returns when the nodes begin to power off.",
        "It refuses while a member is offline, Ceph has lost redundancy, or high availability can't be disarmed.",
        "At its next boot each node waits for the cluster and for Ceph, and starts the guests that ran on it.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_start", "Starts the guests again.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    version_added: "1.1.0",
    ..Spec::new(
        "pve_shutdown",
        "Shut a whole Proxmox VE cluster down",
        &[
            "Disarms high availability, shuts the guests of all nodes down, sets Ceph's flag C(noout), and powers the nodes off, those \
           with a monitor last.",
        ],
    )
};

const EXAMPLES: &str = r"- name: Get every member ready
  sddc.pve.pve_shutdown:
    cluster_name: sddc-cluster
    state: ready
  any_errors_fatal: true

- name: Shut the cluster down
  sddc.pve.pve_shutdown:
    cluster_name: sddc-cluster
    state: 'off'
  run_once: true
";
