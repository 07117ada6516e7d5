//! The table of `pve_ceph_info`.

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::shared_spec::{AUTHOR, ELAPSED, MSG, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// Seconds for each program. Disks are read where nothing else says that they are in use.
    #[option(default = 60, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reads only."],
    supports_diff: false,
    examples: "- name: List the node's Ceph daemons and disks\n  sddc.pve.pve_ceph_info:\n  register: node\n",
    returns: &[
        MSG,
        Ret::new(
            "ceph",
            Kind::Dict,
            &[
                "What M(sddc.pve.pve_ceph_plan_info) takes: C(version), C(missing) packages, C(conf), C(daemons), C(addresses), \
                 C(clock_offset), C(memory), C(disks), C(status) and C(pools).",
                "A disk has C(path), its persistent name, C(device), C(size), C(kind), C(model), its C(osds), and C(fault): \
                 why nothing may be put on it. C(null) means that it is empty.",
            ],
        ),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "A disk is empty where Proxmox VE calls it unused, no configuration of a guest names it, there is no signature on it, and its \
         first 200 MiB and its last one are zeros. Proxmox VE itself takes a disk without a signature for an empty one.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_ceph_plan_info", "Plans with what this module finds.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_ceph_info",
        "List Ceph's daemons and the disks of a Proxmox VE node",
        &[
            "Returns packages, configuration and daemons of Ceph on a node, and for each of its disks whether it \
             could carry an OSD.",
        ],
    )
};
