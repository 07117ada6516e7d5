//! Tests of the check `zfs-boot`, and of how a failed disk is identified.

use fake::boot_disks::{Mode, by_id, fat_image, installed, with_data_pool};
use tools::boot_tool::LIST;

use super::unmet_lines;

#[test]
fn healthy_nodes_are_silent() {
    for (fake, _) in
        [installed(Mode::Bios), installed(Mode::SystemdBoot), installed(Mode::EfiGrub), with_data_pool()]
    {
        assert_eq!(unmet_lines(&fake), [""; 0]);
    }
}

#[test]
fn a_missing_disk_is_reported_once_with_its_serial_number_and_the_command() {
    let (fake, server) = installed(Mode::Bios);
    server.lock().unwrap().unplug(&fake.machine(), "sda");
    let lines = unmet_lines(&fake);
    let remedy = "(model Maker Disk, serial number SDA): run sddc.pve.zfs --check -e pve_zfs_replace=pve1:ata-Maker_Disk_SDA)";
    assert!(lines.len() == 1 && lines[0].ends_with(remedy), "{lines:?}");
}

#[test]
fn a_kernel_name_never_identifies_a_failed_disk() {
    let (fake, server) = with_data_pool();
    let mut locked = server.lock().unwrap();
    (locked.places[0].disk.path, locked.places[0].disk.state) = ("/dev/sdb1".to_owned(), "FAULTED");
    drop(locked);
    assert!(unmet_lines(&fake)[0].contains("(its model and serial number are no longer known)"));
    fake.answer("zpool get -H -o value devid tank /dev/sdb1", 0, "nvme-Fast_SSD_N123-part1\n");
    assert!(unmet_lines(&fake)[0].contains("(model Fast SSD, serial number N123)"));
}

#[test]
fn a_disk_that_only_zfs_has_replaced_is_found_with_the_partition_that_it_has_displaced() {
    let (fake, server) = installed(Mode::SystemdBoot);
    let mut locked = server.lock().unwrap();
    locked.unplug(&fake.machine(), "sda");
    locked.places[0].disk = locked.leaf(&fake.machine(), &by_id("sdc"));
    drop(locked);
    let lines = unmet_lines(&fake);
    assert_eq!(
        lines,
        [
            "[WARNING zfs-boot] ata-Maker_Disk_SDC in pool rpool has no EFI partition; the registered EFI partition AAAA-0001 no longer \
          exists (replace the disk (model Maker Disk, serial number SDC): run sddc.pve.zfs --check -e \
          pve_zfs_replace=pve1:ata-Maker_Disk_SDC; run \"proxmox-boot-tool clean\")"
        ]
    );
}

#[test]
fn an_unregistered_or_empty_partition_is_to_be_initialised_like_the_others() {
    let (fake, _) = installed(Mode::EfiGrub);
    let list = fake.machine().read(LIST);
    fake.write(LIST, "AAAA-0001\n");
    let remedy = "(run \"proxmox-boot-tool init /dev/sdb2 grub\")";
    assert!(unmet_lines(&fake)[0].ends_with(&format!("has no registered EFI partition {remedy}")));
    fake.write(LIST, list);
    fake.write("/dev/sdb2", fat_image(false, &[]));
    assert!(unmet_lines(&fake)[0].ends_with(&format!("it has no boot loader for UEFI {remedy}")));
}

#[test]
fn it_is_an_error_if_no_disk_has_the_next_kernel() {
    let (fake, _) = installed(Mode::Bios);
    fake.write("/boot/vmlinuz-7.0.1-1-pve", "kernel");
    let line = &unmet_lines(&fake)[0];
    assert!(
        line.starts_with("[ERROR zfs-boot] no disk can boot the node")
            && line.contains("proxmox-boot-tool refresh"),
        "{line}"
    );
}

#[test]
fn a_root_pool_without_the_tool_is_reported_as_unknown() {
    let (fake, _) = installed(Mode::Bios);
    std::fs::remove_file(fake.path(LIST)).unwrap();
    assert!(unmet_lines(&fake)[0].starts_with("[WARNING zfs-boot] proxmox-boot-tool does not manage"));
}

#[test]
fn a_mirror_that_was_added_to_the_root_pool_needs_no_efi_partitions() {
    let (fake, server) = installed(Mode::Bios);
    let mut status =
        "  pool: rpool\n state: ONLINE\nconfig:\n\trpool ONLINE 0 0 0\n\t  mirror-0 ONLINE 0 0 0\n"
            .to_owned();
    status += &format!(
        "\t    {}-part3 ONLINE 0 0 0\n\t    {}-part3 ONLINE 0 0 0\n\t  mirror-1 ONLINE 0 0 0\n",
        by_id("sda"),
        by_id("sdb")
    );
    for name in ["sdc", "sdd"] {
        status += &format!(
            "\t    {} ONLINE 0 0 0\n",
            server.lock().unwrap().leaf(&fake.machine(), &by_id(name)).path
        );
    }
    fake.answer("zpool status -P", 0, &status);
    assert_eq!(unmet_lines(&fake), [""; 0]);
}

#[test]
fn the_advice_installs_the_loader_that_the_firmware_needs() {
    let (fake, _) = installed(Mode::Bios);
    fake.write("/dev/sda", [0; 512]);
    assert!(unmet_lines(&fake)[0].ends_with("lacks GRUB (run \"proxmox-boot-tool init /dev/sda2\")"));
    let (fake, _) = installed(Mode::EfiGrub);
    fake.write("/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c", [6, 0, 0, 0, 1]);
    let (other, _) = installed(Mode::SystemdBoot);
    std::fs::copy(other.path("/dev/sda2"), fake.path("/dev/sda2")).unwrap();
    assert!(
        unmet_lines(&fake)[0]
            .ends_with("not start systemd-boot (run \"proxmox-boot-tool init /dev/sda2 grub\")")
    );
    ["/dev/sda2", "/dev/sdb2"].iter().for_each(|partition| fake.write(partition, fat_image(false, &[])));
    assert!(unmet_lines(&fake)[0].ends_with("init /dev/sdb2 grub\")"));
}

#[test]
fn a_root_pool_on_encrypted_partitions_is_silent() {
    let (fake, server) = installed(Mode::Bios);
    server.lock().unwrap().encrypt(&fake.machine(), 0);
    assert_eq!(unmet_lines(&fake), [""; 0]);
}
