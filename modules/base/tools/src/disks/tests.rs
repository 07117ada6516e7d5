//! A node with one disk, which is empty or is not.

use std::fs;
use std::os::unix::fs::{FileExt, symlink};

use fake::Fake;

use super::*;

const LIST: &str = "pvesh get /nodes/pve1/disks/list --skipsmart 1 --output-format json";
const BY_ID: &str = "/dev/disk/by-id/ata-Maker_Disk_S1";
const SIZE: u64 = HEAD + 2 * TAIL;

/// A node with one disk of zeros.
fn with_disk(entry: &str) -> Fake {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fs::create_dir_all(fake.path("/dev/disk/by-id")).unwrap();
    fs::File::create(fake.path("/dev/sdb")).unwrap().set_len(SIZE).unwrap();
    for name in ["wwn-0x5000", "ata-Maker_Disk_S1", "lvm-pv-uuid-8mIkXn"] {
        symlink("../../sdb", fake.path("/dev/disk/by-id").join(name)).unwrap();
    }
    fake.answer(
        LIST,
        0,
        &format!(r#"[{{"devpath":"/dev/sdb","size":{SIZE},"type":"ssd","osdid":-1{entry}}}]"#),
    );
    fake.answer("wipefs --no-act --noheadings --output TYPE /dev/sdb", 0, "");
    fake
}

fn only(fake: &Fake) -> Disk {
    let disks = list(&fake.node(), "pve1", Duration::from_secs(9)).unwrap();
    assert_eq!(disks.len(), 1);
    disks[0].clone()
}

fn put(fake: &Fake, at: u64) {
    let file = fs::OpenOptions::new().write(true).open(fake.path("/dev/sdb")).unwrap();
    file.write_all_at(b"x", at).unwrap();
}

#[test]
fn an_empty_disk_has_its_lasting_name() {
    let disk = only(&with_disk(""));
    assert_eq!((disk.path.as_str(), disk.fault.as_deref(), disk.size), (BY_ID, None, SIZE));
    assert_eq!(disk.names, [BY_ID, "/dev/disk/by-id/wwn-0x5000"]);
    let found = find(std::slice::from_ref(&disk), "/dev/disk/by-id/wwn-0x5000").unwrap();
    assert_eq!(found, &disk);
    let message = find(std::slice::from_ref(&disk), "/dev/sdb").unwrap_err().to_string();
    assert_eq!(message, format!("/dev/sdb may be another disk after a boot: name it {BY_ID}"));
    assert!(find(&[disk], "/dev/disk/by-id/x").is_err());
}

#[test]
fn a_disk_of_osds_is_known() {
    let disk = only(&with_disk(r#","osdid-list":["3","4"],"used":"LVM""#));
    assert_eq!((disk.osds.as_slice(), disk.fault.as_deref()), (&[3, 4][..], Some("it is used by LVM")));
}

#[test]
fn an_osd_on_two_disks_is_of_two_cephs() {
    let disk = |path: &str, osds: &[u32]| Disk { path: path.into(), osds: osds.into(), ..Disk::default() };
    assert!(ensure_distinct(&[disk("a", &[3, 4]), disk("b", &[5]), disk("c", &[])]).is_ok());
    let error = ensure_distinct(&[disk("a", &[3]), disk("b", &[5]), disk("c", &[4, 3])]).unwrap_err();
    assert!(error.to_string().starts_with("osd.3 seems to be on a and on c"), "{error}");
}

#[test]
fn no_command_is_reported_for_a_disk_that_somebody_uses() {
    for (fault, is_reported) in [
        ("there is ext4 on it", true),
        ("it is used by LVM", true),
        ("it is mounted", false),
        ("the configuration of guest 100 names it", false),
    ] {
        let disk = Disk { fault: Some(fault.to_owned()), ..Disk::default() };
        assert_eq!(
            remedy(&disk, BY_ID, true).contains(&format!("--destroy {BY_ID} ")),
            is_reported,
            "{fault}"
        );
        // A node that was just installed.
        let message = remedy(&disk, BY_ID, false);
        assert_eq!(message.contains(&format!("wipefs --all {BY_ID} ")), is_reported, "{fault}");
        assert!(
            !message.contains("ceph-volume") && message.contains("vgremove") == fault.contains("LVM"),
            "{message}"
        );
    }
}

#[test]
fn nobody_is_asked_to_wipe_what_is_in_use() {
    for (uuid, volume, mounts, fault) in [
        // What an old system left.
        ("LVM-x", "old--group-root", "", "it is used by LVM"),
        (
            "LVM-x",
            "my--vms-vm--100--disk--0",
            "",
            "a storage of Proxmox VE is on it, in the volume group my-vms",
        ),
        (
            "LVM-x",
            "old--group-root",
            "/dev/mapper/old--group-root / ext4 rw 0 0\n",
            "old--group-root is on it, and is mounted",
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
        let disk = only(&fake);
        assert_eq!(disk.fault.as_deref(), Some(fault), "{volume}");
        assert_eq!(remedy(&disk, BY_ID, true).contains("dd if"), fault.starts_with("it is used"), "{volume}");
    }
}

#[test]
fn the_databases_of_osds_are_no_old_data() {
    for entry in [r#","used":"LVM","db":3"#, r#","used":"LVM","wal":"2""#] {
        let message = remedy(&only(&with_disk(entry)), BY_ID, true);
        assert!(
            message.starts_with("OSDs have their databases on it") && message.contains("name another disk"),
            "{message}"
        );
    }
}

#[test]
fn two_nodes_see_one_disk_where_all_its_names_agree() {
    let disk = |names: &[&str]| Disk {
        names: names.iter().map(|name| format!("/dev/disk/by-id/{name}")).collect(),
        ..Disk::default()
    };
    let of_san = disk(&["scsi-3600", "wwn-0x600"]);
    assert!(is_shared(&of_san, &disk(&["wwn-0x600", "scsi-3600"])));
    // A series with one `eui`, and virtual machines.
    assert!(!is_shared(&disk(&["nvme-A_1", "nvme-eui.01"]), &disk(&["nvme-A_2", "nvme-eui.01"])));
    assert!(!is_shared(&disk(&["scsi-0QEMU_drive-scsi1"]), &disk(&["scsi-0QEMU_drive-scsi1"])));
}

#[test]
fn a_partition_is_answered_with_its_disk() {
    let disk = only(&with_disk(""));
    let message = find(&[disk], &format!("{BY_ID}-part1")).unwrap_err().to_string();
    assert!(message.ends_with(&format!("is a partition: name the whole disk, {BY_ID}")), "{message}");
}

#[test]
fn a_disk_that_does_not_answer_hides_no_other() {
    let fake = with_disk("");
    fake.answer("wipefs --no-act --noheadings --output TYPE /dev/sdb", 1, "Input/output error");
    assert!(only(&fake).fault.unwrap().starts_with("it can't be read"));
}

#[test]
fn data_without_a_signature_is_data_in_front_and_at_the_end() {
    for at in [0, 4096, HEAD - 1, SIZE - TAIL, SIZE - 1] {
        let fake = with_disk("");
        put(&fake, at);
        let fault = only(&fake).fault.unwrap();
        assert_eq!(fault, format!("there is data on it, without a known signature (at byte {at})"));
    }
}

#[test]
fn a_signature_or_a_holder_is_reported() {
    let fake = with_disk("");
    fake.answer("wipefs --no-act --noheadings --output TYPE /dev/sdb", 0, "gpt\nPMBR\n");
    assert_eq!(only(&fake).fault.as_deref(), Some("there is gpt, PMBR on it"));
    fake.write("/sys/class/block/sdb/holders/dm-1", "");
    assert_eq!(only(&fake).fault.as_deref(), Some("dm-1 is on it"));
}

#[test]
fn a_disk_that_a_guest_has_is_never_empty() {
    for (path, line, is_named) in [
        ("/etc/pve/nodes/pve1/qemu-server/100.conf", "scsi1: /dev/disk/by-id/wwn-0x5000,size=8G", true),
        ("/etc/pve/nodes/pve1/lxc/100.conf", "dev0: /dev/sdb,mode=0660", true),
        // Another node's sdb is another disk; a lasting name is this one, wherever the guest is at present.
        ("/etc/pve/nodes/pve2/qemu-server/100.conf", "scsi1: /dev/sdb", false),
        ("/etc/pve/nodes/pve2/qemu-server/100.conf", "scsi1: file=/dev/disk/by-id/ata-Maker_Disk_S1", true),
    ] {
        let fake = with_disk("");
        fake.write(path, format!("name: web\n{line}\n"));
        let expected = is_named.then_some("the configuration of guest 100 names it");
        assert_eq!(only(&fake).fault.as_deref(), expected, "{line}");
    }
}

#[test]
fn a_partition_is_part_of_its_disk_only() {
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
