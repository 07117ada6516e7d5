//! The table of `pve_ceph_leave`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{
    ATTACHED, AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, OPERATION, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS,
};
use serde::Deserialize;

use crate::Service;
use crate::plan::Successor;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// Numbers of OSDs on this node. Each is destroyed when all its data is elsewhere.
    #[option(default = [])]
    pub osds: Vec<u32>,
    /// Daemons of this node, which leave after the OSDs: others must be there to do their work.
    #[option(choices = ["mon", "mgr", "mds"], default = [])]
    pub services: Vec<Service>,
    /// Whether the OSDs are replaced: not at all (V(none)), by a disk that is added V(later), by a disk that is in the node
    /// V(now), or by an V(existing) OSD. V(there) is the former name of V(existing).
    ///
    /// V(none): the OSDs are removed permanently, and their disks are empty afterwards.
    ///
    /// V(later) and V(now): another disk takes the place of the OSD. Its number, class and weight stay in Ceph's map
    /// until M(sddc.pve.pve_ceph) creates an OSD on the node. With V(now) that disk is in the node already, so an OSD may
    /// go although its copies have no other place, as long as all data can be read without it. With V(later) this applies
    /// only to an OSD that is down.
    ///
    /// V(existing): the OSD on the other disk already exists, and takes over the data. No place is kept.
    #[option(choices = ["none", "later", "now", "existing", "there"], default = "none")]
    pub successor: Successor,
    /// Id of the cluster's Ceph (C(ceph fsid)). Removes Ceph from this node, and all its storages, file systems and pools
    /// from the cluster, B(with their data). Nodes with a monitor come last, one after the other.
    pub fsid: Option<String>,
    /// With O(fsid), only removes the storages on it and unmounts its file systems on this node. All nodes do so before
    /// the first one loses anything: a remaining mount would hang.
    #[option(default = false)]
    pub unmount: bool,
    /// Name of a node that is gone for good. Takes the OSDs and daemons that it had out of Ceph, which has to have all
    /// data without them.
    pub lost: Option<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds to wait for the data of the OSDs to move. Then RV(is_done) is V(false), and the next call continues. It
    /// fails where nothing has moved in that time.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Says what would be removed, and fails if something prevents it."],
    supports_diff: false,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("is_done", Kind::Bool, &["All that was named is removed from the node."]),
        Ret::new("did", Kind::List, &["What was done, one line each."])
            .elements(Kind::Str)
            .sample(r#"["mark osd.3 out", "destroy osd.3"]"#),
        Ret::new("refusals", Kind::List, &[
            "What prevents it, each with an id: V(ceph-node), V(ceph-hosts), V(ceph-space), V(ceph-data), \
             V(ceph-fsid), V(ceph-guests).",
        ])
        .elements(Kind::Str)
        .returned("on refusal"),
        ATTACHED,
        OPERATION,
        STEPS,
        ELAPSED,
    ],
    notes: &["Ceph itself says whether an OSD may be destroyed (C(ceph osd safe-to-destroy)), and it is asked once more right before."],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_ceph_plan_info", "Plans which nodes do the work instead."),
        SeeAlso::Module("sddc.pve.pve_ceph", "Creates an OSD on the next disk."),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_ceph_leave",
        "Take OSDs and daemons of a Proxmox VE node out of Ceph",
        &["Moves the data of OSDs to others, then destroys them, and removes monitor, manager and metadata server of \
           a node."],
    )
};

const EXAMPLES: &str = r#"- name: Remove OSDs, manager and monitor, again until is_done says that all data has moved
  sddc.pve.pve_ceph_leave:
    cluster_name: sddc-cluster
    osds: [3, 7]
    services: [mgr, mon]

- name: Take a broken disk out, and keep its place for the next one
  sddc.pve.pve_ceph_leave:
    cluster_name: sddc-cluster
    osds: [3]
    successor: later
"#;
