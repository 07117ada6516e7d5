//! Options and documentation of `pve_update`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, LONG_TIMEOUT_RANGE, REQUIRES_ROOT};
use serde::Deserialize;
use tools::apt::Change;

/// Validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(present) updates the packages. V(idle) waits until HA and Ceph are idle. If this option is omitted, the
    /// module only lists the updates, like M(sddc.pve.pve_update_info).
    ///
    /// V(idle) first finishes any operation that an earlier run started on the node. HA and Ceph are idle when no guest is
    /// migrating and no redundancy is lost.
    pub state: Option<State>,
    /// Whether the node will be rebooted in any case, so that the warnings about a reboot apply.
    #[option(internal, default = false)]
    pub will_reboot: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout for the whole operation, in seconds.
    #[option(default = 3600, range = LONG_TIMEOUT_RANGE)]
    pub timeout: u64,
}

#[derive(Clone, Copy, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    #[option(internal)]
    Looked,
    Present,
    #[serde(alias = "settled")]
    Idle,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// Packages that would change.
    #[result(sample = r#"[{"name": "pve-manager", "from": "9.1.9", "to": "9.1.10"}]"#)]
    pub packages: Vec<Change>,
    /// Reasons to reboot the node in its current state.
    #[result(sample = ["kernel 6.17.2-1-pve is installed, 6.14.8-2-pve runs"])]
    pub reboot: Vec<String>,
    /// Reasons why the node will need a reboot after the update, as far as they are known in advance.
    pub reboot_after: Vec<String>,
    /// Reasons why the node may not boot: GRUB was installed since the last boot, but an EFI partition still has
    /// another version.
    pub boot_problems: Vec<String>,
    /// The reason why the node would not boot, if none of the EFI partitions of C(proxmox-boot-tool) has the kernel that is to boot.
    pub missing_kernel: Option<String>,
    /// Problems of the node's ZFS pools: a pool is degraded, suspended, damaged, resilvering or full.
    pub zfs_problems: Vec<String>,
    /// Packages that an earlier update left half-configured.
    pub unfinished: Vec<String>,
    /// Whether the node has pending updates, needs a reboot, or has RV(is_interrupted) set.
    pub is_due: bool,
    /// Whether the node runs a Ceph monitor. Such nodes are updated first.
    pub has_monitor: bool,
    /// Whether Ansible runs on this host, regardless of the connection type. A reboot would then end the play.
    pub is_controller: bool,
    #[result(flatten)]
    pub service: ServiceState,
}

/// The result fields that say whether the node is out of service, and why.
#[derive(Returns)]
pub struct ServiceState {
    /// Whether the node is out of service.
    pub is_in_maintenance: bool,
    /// Whether an earlier update or upgrade has left the node out of service, or guests remain to be migrated back.
    pub is_interrupted: bool,
    /// Whether an administrator has taken the node out of service. Updates and upgrades do not end that maintenance.
    pub stays_in_maintenance: bool,
}

/// Specification of the module.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reports which packages have updates. This requires refreshing the package lists."],
    examples: EXAMPLES,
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
    ..Spec::new(
        "pve_update",
        "Update the packages of a Proxmox VE node",
        &[
            "Updates all packages on a node (C(apt-get dist-upgrade)) and reports whether a new kernel, a package or \
             a service requires a reboot. Does not reboot the node.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Update the node
  sddc.pve.pve_update:
    cluster_name: prod
    state: present
"#;
