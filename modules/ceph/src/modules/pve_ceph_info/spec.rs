//! The options and documentation of `pve_ceph_info`.

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formats::ceph::CephFacts;
use module_support::shared_spec::{REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;

/// The validated arguments of the module.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// Timeout for each command, in seconds. The module reads the contents of a disk if there is no other sign that the
    /// disk is in use.
    #[option(default = 60, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The Ceph facts of the node.
    pub ceph: CephFacts,
}

/// The specification of the module.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The module never changes anything."],
    examples: "- name: List the node's Ceph daemons and disks\n  sddc.pve.pve_ceph_info:\n  register: node\n",
    notes: &[
        "A disk counts as empty if Proxmox VE reports it as unused, no guest configuration refers to it, it has no \
         signature, and its first 200 MiB and last MiB contain only zeros. Proxmox VE itself treats any disk without \
         a signature as empty.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_ceph", "Sets up Ceph on the node.")],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_ceph_info",
        "List the Ceph daemons and disks of a Proxmox VE node",
        &[
            "Returns the Ceph packages, configuration and daemons of a node, and reports whether each of its disks \
             can hold an OSD.",
        ],
    )
}
.strip_docs();
