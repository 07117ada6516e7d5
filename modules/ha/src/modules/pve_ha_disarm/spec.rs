//! The table of `pve_ha_disarm`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Choices, Kind, Options, Ret, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(present) releases all watchdogs of the cluster. V(absent) arms high availability again where this module
    /// disarmed it.
    #[option(default = "present")]
    pub state: State,
    /// Seconds after which the node arms high availability by itself, in case the controller dies.
    #[option(default = 900, range = 10..=3600)]
    pub lifetime: u64,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds until all watchdogs are released, or the manager is armed. It checks every 10 seconds.
    #[option(default = 120, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    Absent,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Says whether there is anything to disarm or to arm."],
    supports_diff: false,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("disarmed", Kind::Bool, &["Whether high availability is disarmed now."]),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Guests keep running where they are, and none is started elsewhere meanwhile (C(ha-manager crm-command disarm-ha freeze)).",
        "The node that disarms also arms: at the end of O(lifetime) and after a reboot, as soon as there is quorum and no operation of \
         this collection runs there. Any other member arms with O(state=absent) too.",
        "If a member with resources goes offline meanwhile, high availability stays disarmed until it is back, or until you arm it. Its \
         resources then stay frozen: O(state=absent) warns of them, and says how to recover them.",
        "A node in no cluster has no quorum to lose, and is left as it is.",
        "Needs pve-ha-manager 5.1.3 on every node. Where somebody else has disarmed high availability, it stays so.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_ha", "Sets up high availability."),
        SeeAlso::Module("sddc.pve.pve_cluster_reset", "Refuses while losing quorum would reset the node."),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_ha_disarm",
        "Disarm high availability of a Proxmox VE cluster for a while",
        &[
            "Releases all watchdogs of high availability before quorum may be lost, so that no node resets itself, and arms it again.",
        ],
    )
};

const EXAMPLES: &str = r"- name: Disarm high availability
  sddc.pve.pve_ha_disarm:
    cluster_name: sddc-cluster

- name: Arm it again
  sddc.pve.pve_ha_disarm:
    cluster_name: sddc-cluster
    state: absent
";
