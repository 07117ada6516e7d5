//! The options, return values and documentation of `pve_zfs`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::collections::BTreeMap;

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{AUDIT, REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;
use serde_json::Value;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The name of the pool. Replication needs the same name on every node.
    #[option(default = "tank")]
    pub pool: String,
    /// The empty disks on which the pool is created if it does not exist, by their names in C(/dev/disk/by-id). Without
    /// disks, only an existing pool is used.
    #[option(default = [])]
    pub disks: Vec<String>,
    /// The RAID level of a new pool. Defaults to V(single) for one disk and V(mirror) for two, and is required for more.
    /// V(raid10) pairs the disks in the order of O(disks).
    #[option(choices = ["single", "mirror", "raid10", "raidz", "raidz2", "raidz3"])]
    pub raid: Option<String>,
    /// The sector size of a new pool as a power of two. It cannot be changed later.
    #[option(default = 12, range = 9..=16)]
    pub ashift: u8,
    /// The ID of the storage. Defaults to the pool's existing storage, or else to the name of the pool.
    pub storage: Option<String>,
    /// With V(imported), the module only imports the pool. It neither creates one nor changes a storage.
    #[option(default = "present")]
    pub state: State,
    /// The value of C(pve_zfs_disks) on each inventory host, in place of O(disks).
    #[option(internal)]
    pub inventory_disks: Option<BTreeMap<String, Value>>,
    /// The inventory host of each node.
    #[option(internal)]
    pub hosts: Option<BTreeMap<String, String>>,
    /// With O(state=imported), the datasets that are encrypted in the cluster that the node will join, each with such a member.
    #[option(internal)]
    pub encrypted: Option<BTreeMap<String, String>>,
    /// Whether a refusal makes the module fail. Otherwise it is returned in RV(refusals), unless O(state=imported) and the
    /// node must not join as it is.
    #[option(internal, default = true)]
    pub fail_on_refuse: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout in seconds for creating the pool, and again for adding the storage.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    Imported,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The changes that were made, or would be made in check mode.
    #[result(sample = ["import the existing pool tank", "add node2 to storage tank"])]
    pub did: Vec<String>,
    /// Whether the node has the pool, or would have it after a real run.
    pub has_pool: bool,
    /// The node's disks as lines of YAML, with those that are not empty as comments. Empty with O(state=imported).
    #[result(sample = ["  node1:", "    - /dev/disk/by-id/ata-Maker_Disk_S1  # 1.9 TB ssd"])]
    pub candidates: Vec<String>,
    /// The reasons why the pool cannot be set up, each with its remedy.
    #[result(sample = [])]
    pub refusals: Vec<String>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Lists the disks, and reports what would be changed or refused.",
        "To read the mount points of a pool that would be imported, opens it read-only for a moment. Nothing is written or mounted.",
    ],
    examples: EXAMPLES,
    notes: &[
        "The disks of an existing pool are never changed. If they differ from O(disks) or O(raid), the module warns.",
        "A pool that is on the node's disks is imported if this node used it last, as after a reinstallation, or if it was exported \
         and is on O(disks). A guest's pool is never imported.",
        "A dataset that would be mounted over a directory of the system, such as the root of an earlier installation, gets \
         C(canmount=noauto) during the import.",
        "If the storage's dataset is encrypted on another node, it must be encrypted on this node too.",
        "A disk counts as empty by the rules of M(sddc.pve.pve_ceph_info).",
        "A new storage holds the disks of VMs and containers, and is thin-provisioned like the installer's C(local-zfs).",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_ha", "Replicates the HA guests on the storage."), SeeAlso::Module("sddc.pve.pve_zfs_replace", "Replaces a disk of a pool.")],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.3.0",
    ..Spec::new(
        "pve_zfs",
        "Set up a ZFS pool and its storage on a Proxmox VE node",
        &["Creates a ZFS pool through the Proxmox VE API, or adopts an existing one, and adds the node to the pool's storage."],
    )
}
.strip_docs();

const EXAMPLES: &str = r"- name: Create a mirror and its storage
  sddc.pve.pve_zfs:
    pool: tank
    disks:
      - /dev/disk/by-id/ata-Maker_Disk_S1
      - /dev/disk/by-id/ata-Maker_Disk_S2
";
