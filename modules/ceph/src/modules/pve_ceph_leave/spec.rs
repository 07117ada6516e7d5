//! The options and documentation of `pve_ceph_leave`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, REQUIRES_ROOT, TIMEOUT_RANGE};
use serde::Deserialize;

use crate::Service;
use crate::plan::Successor;

/// The validated arguments of the module.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// IDs of the OSDs to remove from this node. Each OSD is destroyed once all its data is stored elsewhere.
    #[option(default = [])]
    pub osds: Vec<u32>,
    /// Daemons to remove from this node after the OSDs. Other nodes must already run daemons that can take over.
    #[option(choices = ["mon", "mgr", "mds"], default = [])]
    pub services: Vec<Service>,
    /// Whether and when the OSDs are replaced: not at all (V(none)), by a disk that is added later (V(later)), by a
    /// disk that is already in the node (V(now)), or by an OSD that already exists (V(existing)). V(there) is the
    /// former name of V(existing).
    ///
    /// With V(none), the OSDs are removed permanently and their disks are wiped.
    ///
    /// With V(later) and V(now), the ID, class and weight of each OSD stay reserved in the CRUSH map until
    /// M(sddc.pve.pve_ceph) creates an OSD on the node. With V(now), an OSD can be removed even if its replicas cannot
    /// be moved elsewhere, as long as all data can be read without it. With V(later), this applies only to an OSD that
    /// is down.
    ///
    /// With V(existing), the OSD on the other disk already exists and takes over the data. No ID is reserved.
    #[option(choices = ["none", "later", "now", "existing", "there"], default = "none")]
    pub successor: Successor,
    /// ID of the Ceph cluster (C(ceph fsid)). Removes Ceph from this node, and removes all its storages, file systems
    /// and pools from the cluster, B(including their data). Run this on nodes with a monitor last, one at a time.
    pub fsid: Option<String>,
    /// With O(fsid), only removes the Ceph storages and unmounts the Ceph file systems on this node. Do this on all
    /// nodes before Ceph is removed from any of them, because a remaining mount would hang.
    #[option(default = false)]
    pub unmount: bool,
    /// Name of a permanently lost node whose OSDs and daemons are removed from Ceph. All data must be available without
    /// them.
    pub lost: Option<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Time to wait for the data of the OSDs to move, in seconds. When this time has elapsed, RV(is_done) is V(false)
    /// and the next call resumes the removal. The module fails if no data has moved in that time.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// Whether everything that was specified has been removed from the node.
    #[result(returned = "success")]
    pub is_done: Option<bool>,
    /// The names of the completed steps.
    #[result(returned = "on success, except in check mode with an unfinished operation")]
    #[result(sample = ["mark osd.3 out", "destroy osd.3"])]
    pub did: Option<Vec<String>>,
    /// The reasons for the refusal, each with a check ID: V(ceph-node), V(ceph-flags), V(ceph-hosts), V(ceph-space),
    /// V(ceph-data), V(ceph-fsid), V(ceph-nodes), V(ceph-guests).
    #[result(returned = "on refusal")]
    pub refusals: Option<Vec<String>>,
}

/// The specification of the module.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    supports_diff: true,
    check_mode_details: &["Reports what would be removed, and fails if the removal would be refused."],
    notes: &[
        "Ceph decides whether an OSD can be destroyed (C(ceph osd safe-to-destroy)). The module checks this again \
         immediately before it destroys the OSD.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_ceph_plan_info", "Plans which nodes take over the removed daemons."),
        SeeAlso::Module("sddc.pve.pve_ceph", "Creates an OSD on the replacement disk."),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_ceph_leave",
        "Remove OSDs and daemons of a Proxmox VE node from Ceph",
        &[
            "Moves the data off the specified OSDs, destroys them, and removes the monitor, manager and metadata \
             server of a node.",
        ],
    )
}
.strip_docs();
