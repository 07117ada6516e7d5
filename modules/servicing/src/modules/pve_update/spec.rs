//! The table of `pve_update`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Choices, Kind, Options, Ret, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{
    LONG_TIMEOUT_RANGE, ATTACHED, AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, OPERATION, REQUIRES_ROOT, STEPS,
};
use serde::Deserialize;

/// Checked arguments.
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
    /// Seconds for the whole operation.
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

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Says which packages have updates. The lists of packages are refreshed, which this needs.",
    ],
    supports_diff: false,
    examples: EXAMPLES,
    returns: RETURNS,
    notes: &[
        "An update runs detached from the SSH connection, and the next run continues one that was interrupted. A \
         configuration file that you changed stays.",
        "An update that would remove Proxmox VE itself is refused: apt proposes that when a package source is missing. So is \
         an upgrade to another release of Proxmox VE, Debian or Ceph.",
        "Waits up to ten minutes for another program that installs packages, then fails and names it.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_maintenance", "Takes the node out of service before.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_update",
        "Update the packages of a Proxmox VE node",
        &[
            "Updates all packages of a node (C(apt-get dist-upgrade)), and says whether a new kernel, a package or a service asks for a \
             reboot. Does not reboot.",
        ],
    )
};

pub(crate) const RETURNS: &[Ret] = &[
    MSG,
    Ret::new(
        "packages",
        Kind::List,
        &["Packages that would change: C(name), C(from), C(to); C(null) where it is not there."],
    )
    .elements(Kind::Dict)
    .sample(r#"[{"name": "pve-manager", "from": "9.1.9", "to": "9.1.10"}]"#),
    Ret::new("reboot", Kind::List, &["Why the node should be rebooted as it is now."])
        .elements(Kind::Str)
        .sample(r#"["kernel 6.17.2-1-pve is installed, 6.14.8-2-pve runs"]"#),
    Ret::new(
        "reboot_after",
        Kind::List,
        &["Why it will have to be rebooted after the update, as far as that is known before."],
    )
    .elements(Kind::Str),
    Ret::new("unfinished", Kind::List, &["Packages that an earlier update has left half configured."])
        .elements(Kind::Str),
    Ret::new(
        "is_due",
        Kind::Bool,
        &["Whether there is anything to do: packages, a reboot, or an unfinished \
                                      maintenance."],
    ),
    Ret::new(
        "has_monitor",
        Kind::Bool,
        &["Whether a monitor of Ceph is on the node: such nodes are updated first."],
    ),
    Ret::new("is_in_maintenance", Kind::Bool, &["Whether the node is out of service."]),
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
