//! The options, return values and documentation of `pve_zfs_replace`.

#![allow(missing_docs, reason = "shared options are documented in the option descriptions")]

use std::collections::BTreeMap;

use ansible_module::{Options, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, REQUIRES_ROOT, TIMEOUT_RANGE};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The disk to replace, by the name or the number that C(zpool status) prints. It may be in any imported pool.
    pub disk: String,
    /// The empty disk that takes its place, by its name in C(/dev/disk/by-id). Without it, check mode lists the disks that
    /// could, and a real run only continues a replacement that was started earlier.
    pub new_disk: Option<String>,
    /// Whether to wait until the resilver has finished, however long that takes. Otherwise run the module again afterwards.
    #[option(default = true)]
    pub wait: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout in seconds for preparing the new disk. The resilver does not count.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
    /// The pool that O(inventory_disks) describes.
    #[option(internal)]
    pub inventory_pool: Option<String>,
    /// The value of C(pve_zfs_disks) on each inventory host. A disk that it lists and the pool lacks is the default of O(new_disk).
    #[option(internal)]
    pub inventory_disks: Option<BTreeMap<String, Value>>,
    /// The inventory host of each node.
    #[option(internal)]
    pub hosts: Option<BTreeMap<String, String>>,
    /// Seconds after which an interim result is returned. The action plugin shows it as progress.
    #[option(internal, range = TIMEOUT_RANGE)]
    pub interim: Option<u64>,
    /// The state returned by the previous interim result.
    #[option(internal, kind = Dict)]
    pub resume: Option<Resume>,
}

/// State that lets the next call continue to wait.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Resume {
    /// The changes so far.
    pub did: Vec<String>,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// The changes that were made, or would be made in check mode.
    #[result(sample = ["replace ata-Maker_Disk_S2 in pool tank with /dev/disk/by-id/ata-Maker_Disk_S3 (1.9 TB)"])]
    pub did: Vec<String>,
    /// Whether the new disk has all data, and the old one has left the pool.
    pub is_finished: bool,
    /// The disks that could replace O(disk), if O(new_disk) is not given.
    #[result(sample = ["/dev/disk/by-id/ata-Maker_Disk_S3"])]
    pub candidates: Vec<String>,
    /// What is left for the administrator to do, in sentences.
    #[result(sample = ["Remove the old disk from node1 (model Maker Disk, serial number S2)."])]
    pub next: Vec<String>,
    /// The list of the node's disks that the action plugin displays.
    #[result(internal, returned = "if O(new_disk) is not given")]
    pub shown: Option<String>,
    /// The value of O(resume) for the next call.
    #[result(internal, kind = Dict, returned = "in an interim result")]
    pub resume: Option<Resume>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reports what would be changed or refused. Without O(new_disk), lists the disks that could be used."],
    examples: EXAMPLES,
    notes: &[
        "Only O(new_disk) is written to. It counts as empty by the rules of M(sddc.pve.pve_ceph_info).",
        "An old disk that still works stays in the pool until the new one has all data.",
        "A disk of the root pool gets the partitions of the other disks, and C(proxmox-boot-tool) makes it bootable. The module \
         refuses any layout but those of the installer and of ZFS itself.",
        "After a lost connection or a power failure, run the module again with the same options.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_zfs", "Creates a pool.")],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.4.0",
    ..Spec::new(
        "pve_zfs_replace",
        "Replace a disk of a ZFS mirror or RAID-Z, including a boot disk",
        &["Replaces a disk that is dead, missing or still working, and waits for the resilver. Guests keep running."],
    )
}
.strip_docs();

const EXAMPLES: &str = r"- name: Replace a disk
  sddc.pve.pve_zfs_replace:
    disk: ata-Maker_Disk_S2
    new_disk: /dev/disk/by-id/ata-Maker_Disk_S4
";
