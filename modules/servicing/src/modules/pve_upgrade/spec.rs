//! The options and documentation of `pve_upgrade`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, LONG_TIMEOUT_RANGE, REQUIRES_ROOT};
use serde::Deserialize;

use crate::upgrade::Stage;

/// The module's validated arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The target major release, such as V(9).
    pub to: u32,
    /// V(present) switches the package sources and installs the release. The node must be out of service.
    ///
    /// V(resumed) finishes an upgrade that an earlier run began on the node, but does not begin a new one.
    ///
    /// V(finished) closes the upgrade of a node that has been rebooted.
    ///
    /// V(complete), run after the last node, waits until HA has converted its groups to rules.
    #[option(default = "present")]
    pub state: State,
    /// IDs of the findings that you accept. This module evaluates the boot-related findings before the reboot.
    #[option(default = [])]
    pub accept: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout in seconds for the whole operation.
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

/// The module's result.
#[derive(Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// The stage of the upgrade: V(fetching), V(installing), V(installed) (a reboot is required) or V(rebooted).
    /// C(null) if no upgrade is in progress.
    #[result(kind = Str)]
    pub stage: Option<Stage>,
    /// The remaining manual steps: for this node with V(finished), and for the cluster with V(complete).
    pub left: Vec<String>,
    /// Whether Ansible runs on this host, regardless of the connection type. A reboot would then end the play.
    pub is_controller: bool,
}

/// The module's specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reports whether there is anything to install."],
    examples: EXAMPLES,
    notes: &[
        "The upgrade runs detached from the SSH connection. Until all packages have been downloaded, a failure \
         restores the old package sources. Once dpkg has started, the upgrade cannot be rolled back, and the next run \
         resumes it.",
        "The current NIC names are pinned with files in C(/etc/systemd/network).",
        "If proxmox-boot-tool manages the EFI partitions, the package C(systemd-boot) is removed. Its boot loader \
         and tools are kept.",
        "Configuration files that you have changed are kept. C(lvm.conf) and C(sshd_config) are replaced with the \
         maintainer's version plus the lines that Proxmox VE adds, unless you have changed a setting in them.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_upgrade_info", "Reports what prevents the upgrade."),
        SeeAlso::Module("sddc.pve.pve_maintenance", "Takes the node out of service beforehand."),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_upgrade",
        "Install the next major release of Proxmox VE on a node",
        &[
            "Installs the next major release of Proxmox VE and Debian, and checks that the node can boot. Does not \
             reboot the node.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Upgrade a node that is out of service
  sddc.pve.pve_upgrade:
    cluster_name: prod
    to: 9
"#;
