//! The facts about a disk that could become part of Ceph or of a ZFS pool.

use result_docs::Documented;
use serde::{Deserialize, Serialize};

/// A disk in a node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq, Documented)]
#[serde(default)]
pub struct Disk {
    /// The most stable path available. In order of preference: C(/dev/disk/by-id), C(/dev/disk/by-path), the kernel name.
    pub path: String,
    /// The kernel name, which may refer to a different disk after a reboot.
    pub device: String,
    /// All names by which the disk is known.
    pub names: Vec<String>,
    /// The size in bytes.
    pub size: u64,
    /// C(ssd), C(hdd), C(nvme) or C(unknown).
    pub kind: String,
    /// The manufacturer's model name.
    pub model: String,
    /// The OSDs on the disk.
    pub osds: Vec<u32>,
    /// The number of OSD databases on the disk.
    pub databases: u32,
    /// The number of OSD write-ahead logs on the disk.
    pub logs: u32,
    /// The reason why the disk cannot be used, or C(null) if it is empty.
    #[serde(rename = "fault")]
    pub problem: Option<String>,
    /// The kind of that reason: V(in_use), V(unreadable), V(unused_lvm), V(unused_data) or V(unknown_data). Base decisions on
    /// this field, never on the wording of C(fault).
    #[serde(rename = "fault_kind")]
    #[result(kind = Str)]
    pub problem_kind: Option<DiskProblem>,
}

/// The kinds of reason why a disk cannot be used.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum DiskProblem {
    /// The disk is mounted or held open, or it belongs to a storage or a guest.
    InUse,
    /// The disk cannot be read.
    Unreadable,
    /// The disk is an LVM physical volume that no mount or storage uses.
    UnusedLvm,
    /// The disk has partitions or another signature, but is not in use.
    UnusedData,
    /// The disk contains data without a known signature, and is not in use.
    UnknownData,
}

/// Formats a size in decimal units, as disk manufacturers do.
pub fn format_size(bytes: u64) -> String {
    let (divisor, unit) = match bytes {
        1_000_000_000_000.. => (1e12, "TB"),
        1_000_000_000.. => (1e9, "GB"),
        _ => (1e6, "MB"),
    };
    format!("{:.1} {unit}", bytes as f64 / divisor)
}
