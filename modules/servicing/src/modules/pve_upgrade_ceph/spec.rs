//! The options and documentation of `pve_upgrade_ceph`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, LONG_TIMEOUT_RANGE, REQUIRES_ROOT};
use serde::Deserialize;

use crate::upgrade::ceph::Part;

/// The module's validated arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The target Ceph release, such as V(19) for Squid.
    pub to: u32,
    /// V(packages) disables the manager modules that the release lacks, switches the node's Ceph package source, and
    /// installs all updates.
    ///
    /// V(mon), V(mgr), V(osd) and V(mds) restart the node's daemons of that type. Each is refused while any daemon of
    /// an earlier type in the cluster runs an older release.
    ///
    /// V(require), run once at the end, prevents OSDs of older releases from joining.
    #[option(choices = ["packages", "mon", "mgr", "osd", "mds", "require"])]
    pub part: Part,
    /// Restart daemons even if Ceph is unavailable during the restart.
    #[option(default = false)]
    pub may_pause: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout in seconds for the whole operation.
    #[option(default = 3600, range = LONG_TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// The manual steps that remain after V(require).
    pub left: Vec<String>,
}

/// The module's specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reports whether there is anything to do."],
    notes: &[
        "The upgrade cannot be rolled back once a monitor has restarted.",
        "C(noout) is set for the node while its OSDs restart. From the restart of the first metadata server until \
         V(require), each file system has one rank and no standby-replay.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_upgrade_plan_info", "Lists the steps for all nodes.")],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_upgrade_ceph",
        "Perform one step of a Ceph upgrade on a node",
        &[
            "Installs the next Ceph release on a node, or restarts daemons with that release and waits until Ceph \
             has recovered.",
        ],
    )
}
.strip_docs();
