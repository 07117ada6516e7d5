//! The options, return values and documentation of `pve_ha_disarm`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(present) disarms HA, which releases all watchdogs in the cluster. V(absent) rearms HA if this module disarmed
    /// it.
    #[option(default = "present")]
    pub state: State,
    /// The number of seconds after which the node rearms HA automatically, in case the controller fails.
    #[option(default = 900, range = 10..=3600)]
    pub lifetime: u64,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout in seconds for all watchdogs to be released, or for the manager to be armed. The manager processes
    /// commands every 10 seconds.
    #[option(default = 120, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    Absent,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// Whether HA is disarmed after the task.
    pub disarmed: bool,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reports whether HA would be disarmed or rearmed."],
    examples: EXAMPLES,
    notes: &[
        "While HA is disarmed, guests keep running on their nodes, and no guest is recovered on another node \
         (C(ha-manager crm-command disarm-ha freeze)).",
        "The node that disarms HA also rearms it when O(lifetime) expires or after a reboot, as soon as the cluster \
         has quorum and no operation of this collection is running on that node. Any other member can also rearm HA \
         with O(state=absent).",
        "If a member with HA resources goes offline while HA is disarmed, HA stays disarmed until that member \
         returns or you arm HA manually. In the latter case, its resources stay frozen. O(state=absent) warns about \
         them and explains how to recover them.",
        "A standalone node cannot lose quorum and is left unchanged.",
        "Requires pve-ha-manager 5.1.3 or later on every node. If HA was disarmed outside this collection, it stays \
         disarmed.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_ha", "Configures HA resources and rules."),
        SeeAlso::Module(
            "sddc.pve.pve_cluster_reset",
            "Refuses to run while a loss of quorum would fence the node.",
        ),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_ha_disarm",
        "Temporarily disarm high availability in a Proxmox VE cluster",
        &[
            "Releases all high availability (HA) watchdogs before an operation that may cause a loss of quorum, so \
             that no node fences itself, and rearms HA afterwards.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Disarm high availability
  sddc.pve.pve_ha_disarm:
    cluster_name: prod
  run_once: true

- name: Rearm high availability
  sddc.pve.pve_ha_disarm:
    cluster_name: prod
    state: absent
  run_once: true
"#;
