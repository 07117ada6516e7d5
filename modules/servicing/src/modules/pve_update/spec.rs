//! Options and documentation of `pve_update`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Kind, Options, Ret, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{
    ATTACHED, AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, IS_CONTROLLER, LONG_TIMEOUT_RANGE, MSG, OPERATION,
    REQUIRES_ROOT, STEPS,
};
use serde::Deserialize;

/// Validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(present) updates the packages. V(idle) waits until HA and Ceph are idle. V(settled) is the former name of V(idle).
    /// V(looked) only lists the updates: use M(sddc.pve.pve_update_info) instead.
    ///
    /// V(idle) first finishes any operation that an earlier run started on the node. HA and Ceph are idle when no guest is
    /// migrating and no redundancy is lost.
    #[option(default = "looked")]
    pub state: State,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout for the whole operation, in seconds.
    #[option(default = 3600, range = LONG_TIMEOUT_RANGE)]
    pub timeout: u64,
}

#[derive(Clone, Copy, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Looked,
    Present,
    #[serde(alias = "settled")]
    Idle,
}

/// Specification of the module.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reports which packages have updates. This requires refreshing the package lists."],
    supports_diff: false,
    examples: EXAMPLES,
    returns: RETURNS,
    notes: &[
        "The update runs detached from the SSH connection. If it is interrupted, the next run resumes it. \
         Configuration files that you have modified are kept.",
        "The module refuses an update that would remove Proxmox VE itself, which apt proposes when a package source \
         is missing. It also refuses an upgrade to another release of Proxmox VE, Debian or Ceph.",
        "If another program is installing packages, the module waits for up to ten minutes, then fails and reports \
         that program.",
    ],
    seealso: &[SeeAlso::Module(
        "sddc.pve.pve_maintenance",
        "Takes the node out of service before the update.",
    )],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_update",
        "Update the packages of a Proxmox VE node",
        &[
            "Updates all packages on a node (C(apt-get dist-upgrade)) and reports whether a new kernel, a package or \
             a service requires a reboot. Does not reboot the node.",
        ],
    )
};

pub(crate) const IS_INTERRUPTED: Ret = Ret::new(
    "is_interrupted",
    Kind::Bool,
    &[
        "Whether an earlier update or upgrade has left the node out of service, or guests remain to be migrated back.",
    ],
);

pub(crate) const STAYS_IN_MAINTENANCE: Ret = Ret::new(
    "stays_in_maintenance",
    Kind::Bool,
    &[
        "Whether an administrator has taken the node out of service. Updates and upgrades do not end that maintenance.",
    ],
);

pub(crate) const RETURNS: &[Ret] = &[
    MSG,
    Ret::new(
        "packages",
        Kind::List,
        &["Packages that would change, each with C(name), C(from) and C(to). A version is C(null) if the package \
             is not installed before or after the update."],
    )
    .elements(Kind::Dict)
    .sample(r#"[{"name": "pve-manager", "from": "9.1.9", "to": "9.1.10"}]"#),
    Ret::new("reboot", Kind::List, &["Reasons to reboot the node in its current state."])
        .elements(Kind::Str)
        .sample(r#"["kernel 6.17.2-1-pve is installed, 6.14.8-2-pve runs"]"#),
    Ret::new(
        "reboot_after",
        Kind::List,
        &["Reasons why the node will need a reboot after the update, as far as they are known in advance."],
    )
    .elements(Kind::Str),
    Ret::new(
        "boot_problems",
        Kind::List,
        &["Reasons why the node may not boot: GRUB was installed since the last boot, but an EFI partition still \
             has another version."],
    )
    .elements(Kind::Str),
    Ret::new("unfinished", Kind::List, &["Packages that an earlier update left half-configured."])
        .elements(Kind::Str),
    Ret::new(
        "is_due",
        Kind::Bool,
        &["Whether the node has pending updates, needs a reboot, or has RV(is_interrupted) set."],
    ),
    Ret::new(
        "has_monitor",
        Kind::Bool,
        &["Whether the node runs a Ceph monitor. Such nodes are updated first."],
    ),
    Ret::new("is_in_maintenance", Kind::Bool, &["Whether the node is out of service."]),
    IS_INTERRUPTED,
    STAYS_IN_MAINTENANCE,
    IS_CONTROLLER,
    ATTACHED,
    OPERATION,
    STEPS,
    ELAPSED,
];

const EXAMPLES: &str = r#"- name: Update the node
  sddc.pve.pve_update:
    cluster_name: sddc-cluster
    state: present
"#;
