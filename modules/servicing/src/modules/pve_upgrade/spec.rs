//! The table of `pve_upgrade`.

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
    /// The major release, as V(9).
    pub to: u32,
    /// V(present) switches the package sources and installs the release. The node must be out of service.
    ///
    /// V(resumed) finishes what an earlier run began on the node, and begins nothing.
    ///
    /// V(finished) closes the upgrade of a node that was rebooted.
    ///
    /// V(complete), after the last node, waits until high availability has turned its groups into rules.
    #[option(default = "present")]
    pub state: State,
    /// Findings that you accept, by id. Those about booting count here, before the reboot.
    #[option(default = [])]
    pub accept: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for the whole operation.
    #[option(default = 7200, range = LONG_TIMEOUT_RANGE)]
    pub timeout: u64,
}

#[derive(Clone, Copy, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    Resumed,
    Finished,
    Complete,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Says whether there is anything to install."],
    supports_diff: false,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new(
            "stage",
            Kind::Str,
            &[
                "V(fetching), V(installing), V(installed) (the reboot is due) or V(rebooted); C(null) before and after an upgrade.",
            ],
        ),
        Ret::new(
            "left",
            Kind::List,
            &["What a person should see to: with V(finished) on this node, with V(complete) in the cluster."],
        )
        .elements(Kind::Str),
        ATTACHED,
        OPERATION,
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Runs detached from the SSH connection. Until all packages are fetched, a failure restores the old sources. Once dpkg has \
         begun there is no way back, and the next run continues.",
        "Network cards are pinned to the names that they have, by files in C(/etc/systemd/network).",
        "Where proxmox-boot-tool keeps the EFI partitions, the package C(systemd-boot) is removed. Its loader and tools stay.",
        "A configuration file that you changed stays. C(lvm.conf) and C(sshd_config) become the maintainer's, with the lines of \
         Proxmox VE, where nobody else has changed a setting.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_upgrade_info", "Says what prevents the upgrade."),
        SeeAlso::Module("sddc.pve.pve_maintenance", "Takes the node out of service before."),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_upgrade",
        "Install the next major release of Proxmox VE on a node",
        &[
            "Installs the next major release of Proxmox VE and of Debian, and checks that the node can boot. Does not reboot.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Upgrade a node that is out of service
  sddc.pve.pve_upgrade:
    cluster_name: sddc-cluster
    to: 9
"#;
