//! The options and documentation of `pve_shutdown`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, REQUIRES_ROOT};
use serde::Deserialize;

/// The module's validated arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(ready) installs the binary that this node needs for the shutdown, and fails while a backup, a migration or an
    /// operation is running on the node. Run it on every member first. V(off), run on one member, shuts the whole
    /// cluster down.
    pub state: State,
    /// Continue regardless of problems, as a shutdown triggered by a UPS daemon does.
    #[option(default = false)]
    pub force: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Time in seconds until the nodes are powered off. A guest that is still running one minute before then is stopped
    /// forcibly.
    #[option(default = 600, range = 60..=86400)]
    pub timeout: u64,
}

#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Ready,
    Off,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// Names of the nodes that are powering off.
    #[result(returned = "with O(state=off), except in check mode")]
    pub members: Vec<String>,
}

/// The module's specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Fails in the same cases as a real run. With O(state=ready), lists the guests that are running on this node.",
    ],
    examples: EXAMPLES,
    notes: &[
        "The shutdown continues even if the controller is one of the guests. The module returns when the nodes begin \
         to power off.",
        "The module refuses to proceed if a member is offline, Ceph has lost redundancy, or HA cannot be disarmed.",
        "At its next boot, each node waits for the cluster and for Ceph, and then starts the guests that were \
         running on it.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_start", "Starts the guests again.")],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.1.0",
    ..Spec::new(
        "pve_shutdown",
        "Shut down a whole Proxmox VE cluster",
        &[
            "Disarms HA, shuts down the guests of all nodes, sets the Ceph flag C(noout), and powers the nodes off. \
             Nodes with a Ceph monitor are powered off last.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r"- name: Prepare every member
  sddc.pve.pve_shutdown:
    cluster_name: prod
    state: ready
  any_errors_fatal: true

- name: Shut the cluster down
  sddc.pve.pve_shutdown:
    cluster_name: prod
    state: 'off'
  run_once: true
";
