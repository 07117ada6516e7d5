//! Tests of the disk checks, on a fake node with one disk.

use std::fs;
use std::os::unix::fs::{FileExt, symlink};

use fake::Fake;

use super::*;

const LIST_COMMAND: &str = "pvesh get /nodes/pve1/disks/list --skipsmart 1 --output-format json";
const BY_ID: &str = "/dev/disk/by-id/ata-Maker_Disk_S1";
const SIZE: u64 = HEAD_SIZE + 2 * TAIL_SIZE;

/// Creates a node with one disk that contains only zeros. `entry` adds fields to the disk's entry in the API.
fn with_disk(entry: &str) -> Fake {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fs::create_dir_all(fake.path("/dev/disk/by-id")).unwrap();
    fs::File::create(fake.path("/dev/sdb")).unwrap().set_len(SIZE).unwrap();
    for name in ["wwn-0x5000", "ata-Maker_Disk_S1", "lvm-pv-uuid-8mIkXn"] {
        symlink("../../sdb", fake.path("/dev/disk/by-id").join(name)).unwrap();
    }
    fake.answer(
        LIST_COMMAND,
        0,
        &format!(r#"[{{"devpath":"/dev/sdb","size":{SIZE},"type":"ssd","osdid":-1{entry}}}]"#),
    );
    fake.answer("wipefs --no-act --noheadings --output TYPE /dev/sdb", 0, "");
    fake
}

fn only_disk(fake: &Fake) -> Disk {
    let disks = list(&fake.node(), "pve1", Duration::from_secs(9)).unwrap();
    assert_eq!(disks.len(), 1);
    disks[0].clone()
}

fn write_byte(fake: &Fake, offset: u64) {
    let file = fs::OpenOptions::new().write(true).open(fake.path("/dev/sdb")).unwrap();
    file.write_all_at(b"x", offset).unwrap();
}

#[test]
fn empty_disk_is_listed_under_its_persistent_name() {
    let disk = only_disk(&with_disk(""));
    assert_eq!((disk.path.as_str(), disk.problem.as_deref(), disk.size), (BY_ID, None, SIZE));
    assert_eq!(disk.names, [BY_ID, "/dev/disk/by-id/wwn-0x5000"]);
    let found = find(std::slice::from_ref(&disk), "/dev/disk/by-id/wwn-0x5000").unwrap();
    assert_eq!(found, &disk);
    let message = find(std::slice::from_ref(&disk), "/dev/sdb").unwrap_err().to_string();
    assert_eq!(
        message,
        format!("/dev/sdb may refer to a different disk after a reboot: specify it as {BY_ID}")
    );
    assert!(find(&[disk], "/dev/disk/by-id/x").is_err());
}

#[test]
fn a_disk_with_a_zfs_pool_is_described_by_the_name_of_the_pool() {
    for used in ["ZFS", "zfs_member", ""] {
        let fake = with_disk(&format!(r#","used":"{used}""#));
        fake.write("/sys/class/block/sdb/sdb1/size", "");
        fake.answer("wipefs --no-act --noheadings --output TYPE /dev/sdb", 0, "zfs_member\n");
        let command = "wipefs --no-act --noheadings --output TYPE,LABEL /dev/sdb /dev/sdb1";
        fake.answer(command, 0, "gpt        \nPMBR       \nzfs_member backup\n");
        assert_eq!(only_disk(&fake).problem.as_deref(), Some("it holds the ZFS pool backup"));
    }
}

#[test]
fn osds_on_a_disk_are_listed() {
    let disk = only_disk(&with_disk(r#","osdid-list":["3","4"],"used":"LVM""#));
    assert_eq!((disk.osds.as_slice(), disk.problem.as_deref()), (&[3, 4][..], Some("it is used by LVM")));
}

#[test]
fn same_osd_id_on_two_disks_is_refused() {
    let disk = |path: &str, osds: &[u32]| Disk { path: path.into(), osds: osds.into(), ..Disk::default() };
    assert!(ensure_unique_osd_ids(&[disk("a", &[3, 4]), disk("b", &[5]), disk("c", &[])]).is_ok());
    let error = ensure_unique_osd_ids(&[disk("a", &[3]), disk("b", &[5]), disk("c", &[4, 3])]).unwrap_err();
    assert!(error.to_string().starts_with("osd.3 appears to be on both a and c"), "{error}");
}

#[test]
fn no_wipe_command_is_suggested_for_a_disk_in_use() {
    for (problem, is_suggested) in [
        (DiskProblem::UnusedData, true),
        (DiskProblem::UnusedLvm, true),
        (DiskProblem::UnknownData, true),
        (DiskProblem::InUse, false),
        (DiskProblem::Unreadable, false),
    ] {
        let disk = Disk { problem_kind: Some(problem), ..Disk::default() };
        assert_eq!(
            remedy(&disk, BY_ID, true).contains(&format!("--destroy {BY_ID} ")),
            is_suggested,
            "{problem:?}"
        );
        // A freshly installed node does not have ceph-volume.
        let message = remedy(&disk, BY_ID, false);
        assert_eq!(message.contains(&format!("wipefs --all {BY_ID} ")), is_suggested, "{problem:?}");
        assert!(
            !message.contains("ceph-volume")
                && message.contains("vgremove") == (problem == DiskProblem::UnusedLvm),
            "{message}"
        );
    }
}

#[test]
fn each_problem_is_classified() {
    for (entry, (code, signatures), kind) in [
        ("", (0, ""), Some(DiskProblem::UnknownData)),
        ("", (1, ""), Some(DiskProblem::Unreadable)),
        ("", (0, "ext4\n"), Some(DiskProblem::UnusedData)),
        ("", (0, "LVM2_member\n"), Some(DiskProblem::UnusedLvm)),
        (r#","used":"LVM""#, (0, ""), Some(DiskProblem::UnusedLvm)),
        (r#","used":"partitions""#, (0, ""), Some(DiskProblem::UnusedData)),
        (r#","used":"mounted""#, (0, ""), Some(DiskProblem::InUse)),
    ] {
        let fake = with_disk(entry);
        fake.answer("wipefs --no-act --noheadings --output TYPE /dev/sdb", code, signatures);
        write_byte(&fake, 0);
        assert_eq!(only_disk(&fake).problem_kind, kind, "{entry} {signatures}");
    }
}

#[test]
fn wiping_is_suggested_only_for_unused_lvm_volumes() {
    for (uuid, volume, mounts, problem) in [
        // Leftovers from an old installation.
        ("LVM-x", "old--group-root", "", "it is used by LVM"),
        ("LVM-x", "my--vms-vm--100--disk--0", "", "it holds a Proxmox VE storage, in volume group my-vms"),
        (
            "LVM-x",
            "old--group-root",
            "/dev/mapper/old--group-root / ext4 rw 0 0\n",
            "it holds old--group-root, which is mounted",
        ),
        ("mpath-3600", "san-1", "", "it is used by LVM"),
    ] {
        let fake = with_disk(r#","used":"LVM""#);
        fake.write("/etc/pve/storage.cfg", "lvmthin: vms\n\tvgname my-vms\n\tthinpool data\n");
        fake.write("/sys/class/block/sdb/sdb3/partition", "3");
        fake.write("/sys/class/block/sdb3/holders/dm-1", "");
        fake.write("/sys/class/block/dm-1/dm/uuid", uuid);
        fake.write("/sys/class/block/dm-1/dm/name", format!("{volume}\n"));
        fake.write("/proc/mounts", mounts);
        let disk = only_disk(&fake);
        assert_eq!(disk.problem.as_deref(), Some(problem), "{volume}");
        assert_eq!(
            remedy(&disk, BY_ID, true).contains("dd if"),
            problem.starts_with("it is used"),
            "{volume}"
        );
    }
}

#[test]
fn osd_databases_are_not_treated_as_old_data() {
    for entry in [r#","used":"LVM","db":3"#, r#","used":"LVM","wal":"2""#] {
        let message = remedy(&only_disk(&with_disk(entry)), BY_ID, true);
        assert!(
            message.starts_with("it holds OSD databases") && message.contains("specify another disk"),
            "{message}"
        );
    }
}

#[test]
fn disk_is_shared_when_all_its_names_match() {
    let disk = |names: &[&str]| Disk {
        names: names.iter().map(|name| format!("/dev/disk/by-id/{name}")).collect(),
        ..Disk::default()
    };
    let san_disk = disk(&["scsi-3600", "wwn-0x600"]);
    assert!(is_shared(&san_disk, &disk(&["wwn-0x600", "scsi-3600"])));
    // Neither different disks with the same `eui` nor identical virtual disks count as shared.
    assert!(!is_shared(&disk(&["nvme-A_1", "nvme-eui.01"]), &disk(&["nvme-A_2", "nvme-eui.01"])));
    assert!(!is_shared(&disk(&["scsi-0QEMU_drive-scsi1"]), &disk(&["scsi-0QEMU_drive-scsi1"])));
}

#[test]
fn partition_is_refused_with_the_name_of_its_disk() {
    let disk = only_disk(&with_disk(""));
    let message = find(&[disk], &format!("{BY_ID}-part1")).unwrap_err().to_string();
    assert!(message.ends_with(&format!("is a partition: specify the whole disk, {BY_ID}")), "{message}");
}

#[test]
fn unreadable_disk_does_not_fail_the_listing() {
    let fake = with_disk("");
    fake.answer("wipefs --no-act --noheadings --output TYPE /dev/sdb", 1, "Input/output error");
    assert!(only_disk(&fake).problem.unwrap().starts_with("it can't be read"));
}

#[test]
fn data_without_a_signature_is_detected_at_both_ends() {
    for offset in [0, 4096, HEAD_SIZE - 1, SIZE - TAIL_SIZE, SIZE - 1] {
        let fake = with_disk("");
        write_byte(&fake, offset);
        let problem = only_disk(&fake).problem.unwrap();
        assert_eq!(problem, format!("there is data on it, without a known signature (at byte {offset})"));
    }
}

#[test]
fn a_signature_or_a_holder_is_reported() {
    let fake = with_disk("");
    fake.answer("wipefs --no-act --noheadings --output TYPE /dev/sdb", 0, "gpt\nPMBR\n");
    assert_eq!(only_disk(&fake).problem.as_deref(), Some("there is a signature on it (gpt, PMBR)"));
    fake.write("/sys/class/block/sdb/holders/dm-1", "");
    assert_eq!(only_disk(&fake).problem.as_deref(), Some("it is held by dm-1"));
}

#[test]
fn disk_assigned_to_a_guest_is_never_empty() {
    for (path, line, is_referenced) in [
        ("/etc/pve/nodes/pve1/qemu-server/100.conf", "scsi1: /dev/disk/by-id/wwn-0x5000,size=8G", true),
        ("/etc/pve/nodes/pve1/lxc/100.conf", "dev0: /dev/sdb,mode=0660", true),
        // On another node, sdb is a different disk. A persistent name refers to this disk wherever the guest currently
        // is.
        ("/etc/pve/nodes/pve2/qemu-server/100.conf", "scsi1: /dev/sdb", false),
        ("/etc/pve/nodes/pve2/qemu-server/100.conf", "scsi1: file=/dev/disk/by-id/ata-Maker_Disk_S1", true),
    ] {
        let fake = with_disk("");
        fake.write(path, format!("name: web\n{line}\n"));
        let expected = is_referenced.then_some("the configuration of guest 100 refers to it");
        assert_eq!(only_disk(&fake).problem.as_deref(), expected, "{line}");
    }
}

#[test]
fn partition_belongs_only_to_its_own_disk() {
    for (device, disk, is_part) in [
        ("/dev/sdb", "/dev/sdb", true),
        ("/dev/sdb1", "/dev/sdb", true),
        ("/dev/sdba", "/dev/sdb", false),
        ("/dev/nvme0n1p2", "/dev/nvme0n1", true),
        ("/dev/nvme0n12", "/dev/nvme0n1", false),
    ] {
        assert_eq!(is_part_of(device, disk), is_part, "{device}");
    }
}
