//! The table of `pve_ceph`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use formats::ceph::DesiredPool;
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{
    ATTACHED, AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, OPERATION, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS,
};
use serde::Deserialize;
use serde_json::Value;

use crate::Service;
use crate::modules::pve_ceph_plan_info::{OSDS, POOL};

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// Installs missing packages of Ceph from this repository of Proxmox. V(auto) is V(enterprise) on a node with a
    /// subscription, else V(no-subscription); V(manual) takes the sources that apt has.
    #[option(choices = ["auto", "enterprise", "no-subscription", "test", "manual"])]
    pub repository: Option<String>,
    /// Release of Ceph, as in V(squid). What Proxmox VE chooses when not given.
    pub version: Option<String>,
    /// Network of monitors and clients. Creates C(ceph.conf) if the cluster has none; an existing one stays as it is.
    pub network: Option<String>,
    /// Network of the OSDs among themselves. O(network) when not given.
    pub cluster_network: Option<String>,
    /// Brings back the daemons that Ceph knows of this node, which was reinstalled. An OSD whose disk is not there is a warning.
    #[option(default = false)]
    pub reinstalled: bool,
    /// Daemons that the node should have: a monitor, a manager, a metadata server.
    #[option(choices = ["mon", "mgr", "mds"], default = [])]
    pub services: Vec<Service>,
    #[option(like = OSDS)]
    pub osds: Vec<Value>,
    /// Numbers of OSDs that are removed once the new ones have their data. Ceph remembers this, so that
    /// M(sddc.pve.pve_ceph_plan_info) continues after an interruption.
    #[option(default = [])]
    pub replaces: Vec<u32>,
    /// Pools that the cluster should have. Any node can create them. Settings of an existing pool that are not given stay
    /// as they are.
    #[option(options = POOL, default = [])]
    pub pools: Vec<DesiredPool>,
    /// Name of a CephFS that the cluster should have, with a storage.
    pub filesystem: Option<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for the whole operation.
    #[option(default = 1800, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Says what is missing."],
    supports_diff: false,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("did", Kind::List, &["What was missing and is there now, one line each."])
            .elements(Kind::Str)
            .sample(r#"["make a monitor", "make an OSD of /dev/disk/by-id/ata-Maker_Disk_S1"]"#),
        ATTACHED,
        OPERATION,
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Only what is missing is created, and nothing is removed. What counts is what Ceph shows afterwards, not the exit \
         status of C(pveceph).",
        "Monitors are created one after the other: give the task C(throttle: 1).",
    ],
    seealso: &[
        SeeAlso::Module(
            "sddc.pve.pve_ceph_plan_info",
            "Finds what prevents it, on all nodes, before anything is changed.",
        ),
        SeeAlso::Module("sddc.pve.pve_ceph_info", "Lists the disks that could be used."),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_ceph",
        "Set up Ceph on a Proxmox VE node",
        &[
            "Installs Ceph's packages, creates monitors, managers, metadata servers, OSDs, pools and a CephFS, each where it is missing.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Create a monitor and a manager on each node, one after the other
  sddc.pve.pve_ceph:
    cluster_name: sddc-cluster
    repository: auto
    network: 10.10.3.0/24
    services: [mon, mgr]
  throttle: 1

- name: Create an OSD on a disk
  sddc.pve.pve_ceph:
    cluster_name: sddc-cluster
    osds: [/dev/disk/by-id/ata-Maker_Disk_S1]

- name: Create a pool and its storage
  sddc.pve.pve_ceph:
    cluster_name: sddc-cluster
    pools:
      - name: vm
  run_once: true
"#;
