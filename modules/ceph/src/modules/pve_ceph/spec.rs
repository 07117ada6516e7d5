//! The options and documentation of `pve_ceph`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formats::ceph::DesiredPool;
use module_support::audit::AuditPolicy;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, REQUIRES_ROOT, TIMEOUT_RANGE};
use serde::Deserialize;
use serde_json::Value;

use crate::Service;
use crate::modules::pve_ceph_plan_info::{OSDS, POOL};

/// The validated arguments of the module.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// Proxmox repository from which missing Ceph packages are installed. V(auto) selects V(enterprise) on a node with
    /// a subscription and V(no-subscription) otherwise, but V(manual) if C(ceph.sources) names a mirror. V(manual) uses
    /// the sources that are already configured in apt.
    #[option(choices = ["auto", "enterprise", "no-subscription", "test", "manual"])]
    pub repository: Option<String>,
    /// Ceph release to install, such as V(squid). By default, Proxmox VE chooses the release.
    pub version: Option<String>,
    /// Public network, used by monitors and clients. Setting it creates C(ceph.conf) if the cluster has none. An
    /// existing file is not changed.
    pub network: Option<String>,
    /// Network for traffic between OSDs. Defaults to O(network).
    pub cluster_network: Option<String>,
    /// Whether to restore the daemons that Ceph has on record for this node after a reinstallation. An OSD whose disk
    /// is missing causes a warning. So does a monitor whose Ceph version would revoke old keys while the keys are being
    /// replaced.
    #[option(internal, default = false)]
    pub reinstalled: bool,
    /// Daemons that the node should run: a monitor, a manager or a metadata server.
    #[option(choices = ["mon", "mgr", "mds"], default = [])]
    pub services: Vec<Service>,
    #[option(like = OSDS)]
    pub osds: Vec<Value>,
    /// IDs of the OSDs to remove once their data has moved to the new OSDs. The IDs are recorded in Ceph, so that
    /// the role P(sddc.pve.ceph#role) can resume the replacement after an interruption.
    #[option(default = [])]
    pub replaces: Vec<u32>,
    /// Pools that should exist in the cluster. Any node can create them. For an existing pool, settings that are not
    /// specified remain unchanged.
    #[option(options = POOL, default = [])]
    pub pools: Vec<DesiredPool>,
    /// Name of a CephFS that should exist in the cluster, together with its storage.
    pub filesystem: Option<String>,
    /// IDs of the checks whose failure is ignored. V(ceph-staged-keys) refuses a new monitor while clients have both an
    /// old and a new key.
    #[option(choices = ["ceph-staged-keys"], default = [])]
    pub ignore: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout for the whole operation, in seconds.
    #[option(default = 1800, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// The names of the completed steps.
    #[result(sample = ["make a monitor", "make an OSD of /dev/disk/by-id/ata-Maker_Disk_S1"])]
    pub did: Vec<String>,
}

/// The specification of the module.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reports what is missing."],
    examples: EXAMPLES,
    notes: &[
        "The module only creates what is missing and never removes anything. It verifies each step against the state \
         of Ceph instead of relying on the exit status of C(pveceph).",
        "Monitors must be created one at a time, so set C(throttle: 1) on the task.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_ceph_info", "Lists the usable disks."),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_ceph",
        "Set up Ceph on a Proxmox VE node",
        &[
            "Installs the Ceph packages and creates any missing monitors, managers, metadata servers, OSDs, pools \
             and CephFS.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Create a monitor and a manager on each node, one node at a time
  sddc.pve.pve_ceph:
    cluster_name: prod
    repository: auto
    network: 10.10.2.0/24
    services: [mon, mgr]
  throttle: 1

- name: Create an OSD on a disk of each node
  sddc.pve.pve_ceph:
    cluster_name: prod
    osds:
      - "/dev/disk/by-id/ata-Maker_Disk_S1"

- name: Create a pool and its storage
  sddc.pve.pve_ceph:
    cluster_name: prod
    pools:
      - name: vm
  run_once: true
"#;
