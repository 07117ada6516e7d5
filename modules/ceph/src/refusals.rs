//! Documents the conditions under which [`crate::leave`], [`crate::lost`] and [`crate::destroy`] refuse to run.

use formats::check::Check;

/// The preconditions for removing OSDs, a lost node or all of Ceph.
pub const REFUSALS: &[Check] = &[
    Check::mandatory(
        "ceph-node",
        "An OSD to be removed is under its own node in the CRUSH map. A node that is specified as lost has no \
         running monitor or OSD.",
        "Move the OSD in the CRUSH map with the command in the message. If a supposedly lost node is still \
         running, add it to the inventory so that its data can be moved first.",
        (),
    ),
    Check::mandatory(
        "ceph-flags",
        "None of the flags C(norebalance), C(nobackfill) and C(norecover) prevents the data from moving.",
        "Clear the flag with `ceph osd unset FLAG` when it is no longer needed.",
        (),
    ),
    Check::mandatory(
        "ceph-hosts",
        "Enough nodes with OSDs remain to hold every replica of the data.",
        "Add OSDs on another node first, or reduce the size of the pool. To [replace a \
         disk](ceph.md#replace-a-disk), add the new one to `pve_ceph_osds` first.",
        (),
    ),
    Check::mandatory(
        "ceph-space",
        "The remaining OSDs have enough free space for the data.",
        "Add disks first, or delete data.",
        (),
    ),
    Check::mandatory(
        "ceph-data",
        "All data can be read without the disks of a lost node.",
        "Bring the node online, or move its disks to another node. `ceph health detail` lists the affected \
         data.",
        (),
    ),
    Check::mandatory(
        "ceph-fsid",
        "When all of Ceph is removed, the specified fsid matches the Ceph cluster on these nodes.",
        "Check that this is the right cluster, and set `pve_ceph_destroy` to the output of `ceph fsid`.",
        (),
    ),
    Check::mandatory(
        "ceph-nodes",
        "When all of Ceph is removed, no monitor or OSD is on a host outside the cluster.",
        "Remove lost nodes with `pve_ceph_drain` first. If the hosts are still in use, they may store other \
         data in this Ceph cluster.",
        (),
    ),
    Check::mandatory(
        "ceph-guests",
        "When all of Ceph is removed, no guest has a disk, an image or a bind mount on it, including unused \
         disks and snapshots, and no backup job writes to it.",
        "Move or delete those, or remove the guests. Copy the backups that you need, and change the job.",
        (),
    ),
];
