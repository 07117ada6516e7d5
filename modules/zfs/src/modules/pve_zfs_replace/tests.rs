//! Tests of `pve_zfs_replace` on a model of a node's disks.

use std::sync::{Arc, Mutex};

use fake::Fake;
use fake::boot_disks::{Mode, SIZE, Server, ZFS, by_id, fat_image, installed, with_data_pool};
use fake::fixtures::{killed_at, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use serde_json::{Map, Value, json};
use tools::boot_tool::{self, LIST};

use super::*;

type Node = (Fake, Arc<Mutex<Server>>);

fn call(fake: &Fake, args: &Value, check_mode: bool) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args.clone()), check_mode)))
}

fn replace(old: &str, new: &str) -> Value {
    json!({"disk": by_id(old), "new_disk": by_id(new)})
}

fn change(node: &Node, change: impl FnOnce(&mut Server, &fake::Machine)) {
    change(&mut node.1.lock().unwrap(), &node.0.machine());
}

fn without(node: Node, disk: &str) -> Node {
    change(&node, |server, machine| server.unplug(machine, disk));
    node
}

/// Returns the commands that write to a disk or change the pool.
fn writes(fake: &Fake) -> Vec<String> {
    let programs =
        ["sgdisk", "zpool replace", "zpool detach", "zpool offline", "proxmox-boot-tool", "unshare"];
    fake.calls().into_iter().filter(|call| programs.iter().any(|program| call.starts_with(program))).collect()
}

/// Asserts that both a preview and a real run are refused, and that neither writes.
fn assert_refused(node: &Node, args: &Value, expected: &str) {
    let before = writes(&node.0);
    for check_mode in [true, false] {
        let result = call(&node.0, args, check_mode);
        assert!(
            result.contains_key("failed") && result["msg"].as_str().unwrap().contains(expected),
            "{expected}: {result:?}"
        );
    }
    assert_eq!(writes(&node.0), before);
}

fn assert_boots_from_new_disk(node: &Node) {
    assert_eq!(boot_tool::registered(&node.0.node()).unwrap().unwrap().len(), 2);
    change(node, |server, machine| server.unplug(machine, "sdb"));
    boot_tool::ensure_a_disk_can_boot(&node.0.node()).unwrap();
}

#[test]
fn a_missing_boot_disk_is_replaced_once_in_the_mode_of_the_other_disk() {
    for (mode, loader) in [
        (Mode::Bios, "GRUB with legacy BIOS"),
        (Mode::SystemdBoot, "systemd-boot with UEFI"),
        (Mode::EfiGrub, "GRUB with UEFI"),
    ] {
        let node = without(installed(mode), "sda");
        let (fake, args) = (&node.0, replace("sda", "sdc"));
        let expected = json!([
            format!("replace ata-Maker_Disk_SDA in pool rpool with {} (33.6 MB)", by_id("sdc")),
            format!("make the new disk bootable ({loader})"),
            "unregister the EFI partition AAAA-0001"
        ]);
        assert_eq!((&call(fake, &args, true)["did"], writes(fake).len()), (&expected, 0));
        let result = call(fake, &args, false);
        assert_eq!(
            (&result["did"], &result["is_finished"], result.get("warnings")),
            (&expected, &json!(true), None)
        );
        let commands = writes(fake);
        assert!(
            commands
                .iter()
                .all(|command| command.to_lowercase().contains("sdc")
                    && !command.to_lowercase().contains("sdb"))
        );
        assert!(
            commands[0].contains(" --new=1:34:2047 ") && commands[0].contains(" --new=3:10240:65501 "),
            "{commands:?}"
        );
        for args in [args, json!({"disk": "ata-Maker_Disk_SDA"})] {
            assert_eq!(call(fake, &args, false)["changed"], false);
        }
        assert_eq!(writes(fake), commands);
        assert_boots_from_new_disk(&node);
    }
}

#[test]
fn a_run_that_is_killed_at_any_command_is_continued_by_the_next() {
    for number in 1.. {
        let node = without(installed(Mode::SystemdBoot), "sda");
        change(&node, |server, _| server.resilver_seconds = 1);
        let (fake, args) = (&node.0, replace("sda", "sdc"));
        let invocation = invocation(&MODULE, args.clone());
        if killed_at(fake, number, |node| run_module(run, node, &invocation)).is_some() {
            assert!(number > 20);
            break;
        }
        let result = call(fake, &args, false);
        assert_eq!(result.get("is_finished"), Some(&json!(true)), "{number}: {result:?}");
        assert_eq!(node.1.lock().unwrap().places[0].disk.path, format!("{}-part3", by_id("sdc")));
        assert_boots_from_new_disk(&node);
    }
}

#[test]
fn a_working_boot_disk_stays_registered_until_the_resilver_has_finished() {
    let node = installed(Mode::Bios);
    let (fake, mut args) = (&node.0, replace("sda", "sdc"));
    assert_eq!(call(fake, &args, true)["did"][2], "unregister the EFI partition AAAA-0001");
    args["wait"] = json!(false);
    let result = call(fake, &args, false);
    assert!(
        result["msg"].as_str().unwrap().ends_with("resilvering (50.00% done, 00:00:30 to go)"),
        "{result:?}"
    );
    assert_eq!((&result["is_finished"], fake.machine().read(LIST).lines().count()), (&json!(false), 2));
    fake.machine().clock += Duration::from_secs(60);
    let result = call(fake, &args, false);
    assert_eq!(
        result["did"],
        json!([
            "make the new disk bootable (GRUB with legacy BIOS)",
            "unregister the EFI partition AAAA-0001"
        ])
    );
    assert!(
        result["next"][0]
            .as_str()
            .unwrap()
            .starts_with("Remove the old disk (model Maker Disk, serial number SDA) before")
    );
    assert_boots_from_new_disk(&node);
}

#[test]
fn interim_results_show_the_progress_and_keep_the_changes() {
    let node = without(with_data_pool(), "sda");
    change(&node, |server, _| server.resilver_seconds = 1000);
    let (mut args, mut messages) = (replace("sda", "sdd"), Vec::new());
    args["interim"] = json!(400);
    let result = loop {
        let result = call(&node.0, &args, false);
        let Some(resume) = result.get("resume") else { break result };
        args["resume"] = resume.clone();
        messages.push(result["msg"].clone());
    };
    assert_eq!(
        (messages.len(), &messages[1]),
        (3, &json!("pve1: ZFS pool tank is resilvering (50.00% done, 00:00:30 to go)"))
    );
    assert_eq!((&result["changed"], result["did"].as_array().unwrap().len()), (&json!(true), 1));
    assert_eq!(writes(&node.0), [format!("zpool replace -o ashift=12 tank 1001 {}", by_id("sdd"))]);
}

#[test]
fn the_preview_offers_only_disks_that_fit_and_a_real_run_needs_a_choice() {
    let node = without(installed(Mode::Bios), "sda");
    change(&node, |server, machine| {
        server.plug(machine, "sde", "SMALL", SIZE - (8 << 20));
        server.disks.get_mut("sdd").unwrap().sector = 4096;
    });
    let args = json!({"disk": "1002"});
    let preview = call(&node.0, &args, true);
    assert_eq!((&preview["candidates"], &preview["changed"]), (&json!([by_id("sdc")]), &json!(false)));
    let shown = preview["shown"].as_str().unwrap();
    assert!(
        shown.contains("serial number SDA")
            && shown.contains(&format!("-e pve_zfs_new_disk={}", by_id("sdc"))),
        "{shown}"
    );
    assert_eq!((&call(&node.0, &args, false)["failed"], writes(&node.0).len()), (&json!(true), 0));
    assert_refused(&node, &replace("sda", "small"), "it has 25165824 bytes, but needs at least");
    assert_refused(&node, &replace("sda", "sdd"), "those of the other boot disks have 512");
}

#[test]
fn a_slightly_smaller_boot_disk_gets_a_smaller_partition() {
    let node = without(installed(Mode::Bios), "sda");
    change(&node, |server, machine| server.plug(machine, "sda", "NEW", SIZE - (2 << 20)));
    assert_eq!(call(&node.0, &replace("sda", "new"), false)["is_finished"], true);
    assert!(writes(&node.0)[0].contains(" --new=3:10240:61406 "), "{:?}", writes(&node.0));
}

#[test]
fn a_disk_that_is_not_free_is_refused() {
    let node = without(installed(Mode::Bios), "sda");
    assert_refused(&node, &replace("sda", "sdb"), "is not empty: it has partitions");
    assert_refused(
        &node,
        &json!({"disk": by_id("sda"), "new_disk": "/dev/sdc"}),
        "may refer to a different disk after a reboot",
    );
    node.0.write("/etc/pve/nodes/pve1/qemu-server/100.conf", format!("scsi0: {}\n", by_id("sdc")));
    assert_refused(&node, &replace("sda", "sdc"), "the configuration of guest 100 refers to it");
    node.0.write("/dev/sdd", vec![1; SIZE as usize]);
    assert_refused(&node, &replace("sda", "sdd"), "there is data on it");
}

#[test]
fn a_disk_that_is_swapped_after_the_plan_is_not_written_to() {
    let node = without(installed(Mode::Bios), "sda");
    let (server, mut has_listed) = (node.1.clone(), false);
    node.0.on(move |_, cmd| {
        has_listed |= cmd.line().contains("disks/list");
        if has_listed && cmd.program == "zpool" {
            server.lock().unwrap().disks.get_mut("sdc").unwrap().serial = "OTHER".to_owned();
        }
        None
    });
    let result = call(&node.0, &replace("sda", "sdc"), false);
    assert!(result["msg"].as_str().unwrap().contains("is no longer the disk that was chosen"), "{result:?}");
    assert_eq!(writes(&node.0), [""; 0]);
}

#[test]
fn a_failed_attempt_is_repeated_unless_the_disk_has_been_put_to_use_since() {
    let node = without(installed(Mode::Bios), "sda");
    let is_broken = Arc::new(Mutex::new(true));
    let shared = is_broken.clone();
    node.0.on(move |_, cmd| {
        let output =
            host::Output { code: Some(1), stderr: "I/O error".to_owned(), ..host::Output::default() };
        (cmd.line().starts_with("zpool replace") && *shared.lock().unwrap()).then_some(Ok(output))
    });
    let args = replace("sda", "sdc");
    assert!(call(&node.0, &args, false)["msg"].as_str().unwrap().contains("run the same command again"));
    *is_broken.lock().unwrap() = false;
    let set_content = |content| {
        change(&node, |server, _| {
            server.disks.get_mut("sdc").unwrap().partitions.get_mut(&3).unwrap().content = content
        })
    };
    set_content(Some("ext4"));
    assert_refused(&node, &args, "is no longer empty");
    set_content(None);
    assert_eq!(call(&node.0, &args, false)["is_finished"], true);
}

#[test]
fn a_partition_that_the_tool_has_not_filled_is_a_failure_and_is_not_registered() {
    let node = without(installed(Mode::SystemdBoot), "sda");
    node.0.on(|_, cmd| {
        (cmd.program == "unshare").then(|| Ok(host::Output { code: Some(0), ..host::Output::default() }))
    });
    let result = call(&node.0, &replace("sda", "sdc"), false);
    assert!(
        result["msg"].as_str().unwrap().contains("/dev/sdc2 cannot boot after proxmox-boot-tool"),
        "{result:?}"
    );
    assert_eq!(node.0.machine().read(LIST), "AAAA-0001\nAAAA-0003\n");
}

#[test]
fn the_failed_disk_of_a_group_comes_first_and_only_one_is_replaced_at_a_time() {
    let node = without(installed(Mode::Bios), "sda");
    assert_refused(&node, &replace("sdb", "sdc"), "replace ata-Maker_Disk_SDA first");
    let mut args = replace("sda", "sdc");
    args["wait"] = json!(false);
    call(&node.0, &args, false);
    for old in ["sda", "sdb"] {
        assert_refused(
            &node,
            &replace(old, "sdd"),
            "ata-Maker_Disk_SDC is replacing a disk of the same group already",
        );
    }
    let node = without(node, "sdc");
    assert_refused(&node, &args, "the new disk has failed too");
}

#[test]
fn spares_become_spares_again() {
    for count in [1, 2] {
        let node = without(with_data_pool(), "sda");
        change(&node, |server, machine| {
            for name in &["sde", "sdf"][..count] {
                server.plug(machine, name, &name.to_uppercase(), SIZE);
                let spare = server.leaf(machine, &by_id(name));
                server.places[0].spares.push(spare);
            }
        });
        assert_refused(&node, &replace("sde", "sdd"), "is a spare of pool tank");
        assert_eq!(
            call(&node.0, &replace("sda", "sdd"), true)["did"][1],
            "release the spare ata-Maker_Disk_SDE"
        );
        assert_eq!(call(&node.0, &replace("sda", "sdd"), false)["is_finished"], true);
        assert!(node.1.lock().unwrap().places[0].spares.is_empty());
    }
}

#[test]
fn an_unknown_layout_is_refused_with_the_steps_of_the_manual() {
    let args = replace("sda", "sdc");
    let node = without(installed(Mode::Bios), "sda");
    change(&node, |server, machine| server.add_partition(machine, "sdb", 4, ZFS, 60000, 100));
    assert_refused(
        &node,
        &args,
        "\"sgdisk -G NEW_DISK\", \"zpool replace -f rpool 1002 NEW_ZFS_PARTITION\", \"proxmox-boot-tool format",
    );
    let node = without(installed(Mode::Bios), "sda");
    node.0.write("/dev/sdb2", fat_image(false, &[]));
    assert_refused(&node, &args, "so do not reboot the node");
    std::fs::remove_file(node.0.path(LIST)).unwrap();
    assert_refused(&node, &args, "\"grub-install NEW_DISK\"");
}

#[test]
fn secure_boot_is_announced_as_untested() {
    let node = without(installed(Mode::EfiGrub), "sda");
    node.0
        .write("/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c", [6, 0, 0, 0, 1]);
    assert!(
        call(&node.0, &replace("sda", "sdc"), true)["warnings"][0]
            .as_str()
            .unwrap()
            .contains("not been tested with Secure Boot")
    );
}

#[test]
fn the_inventory_may_name_the_new_disk_or_is_told_to() {
    let with_inventory = |mut args: Value, disks: [&str; 3]| {
        args["inventory_disks"] = json!({"node": disks.map(by_id)});
        (args["hosts"], args["inventory_pool"]) = (json!({"pve1": "node"}), json!("tank"));
        let node = without(with_data_pool(), "sda");
        let result = call(&node.0, &args, false);
        assert_eq!(result["is_finished"], true);
        result["next"].clone()
    };
    assert_eq!(with_inventory(json!({"disk": by_id("sda")}), ["sdd", "sdb", "sdc"]), json!([]));
    let line = format!("In pve_zfs_disks, change \"- {}\" to \"- {}\".", by_id("sda"), by_id("sdd"));
    assert_eq!(with_inventory(replace("sda", "sdd"), ["sda", "sdb", "sdc"]), json!([line]));
}

#[test]
fn an_unknown_or_ambiguous_name_is_refused() {
    let node = with_data_pool();
    assert_refused(&node, &replace("typo", "sdd"), "no imported pool has a disk");
    change(&node, |server, _| {
        (server.places[0].disk.path, server.places[0].disk.state) = ("/dev/sdb1".to_owned(), "FAULTED");
        server.places[1].disk.path = "/dev/sdb1".to_owned();
    });
    assert_refused(
        &node,
        &json!({"disk": "sdb1", "new_disk": by_id("sdd")}),
        "give one of the IDs 1001 in pool tank, 1002 in pool tank",
    );
}

#[test]
fn a_later_run_never_formats_the_registered_partition_again() {
    let node = without(installed(Mode::Bios), "sda");
    call(&node.0, &replace("sda", "sdc"), false);
    node.0.write("/boot/vmlinuz-7.0.1-1-pve", "kernel");
    assert_eq!(call(&node.0, &replace("sda", "sdc"), false)["changed"], false);
}

#[test]
fn another_disk_is_offered_after_a_replacement_was_cancelled() {
    let node = without(with_data_pool(), "sda");
    change(&node, |server, machine| server.plug(machine, "sde", "SDE", SIZE));
    call(&node.0, &json!({"disk": by_id("sda"), "new_disk": by_id("sdd"), "wait": false}), false);
    let node = without(node, "sdd");
    change(&node, |server, _| server.places[0].successor = None);
    node.0.machine().clock += Duration::from_secs(60);
    assert_eq!(call(&node.0, &json!({"disk": by_id("sda")}), true)["candidates"], json!([by_id("sde")]));
    assert_eq!(call(&node.0, &replace("sda", "sde"), false)["is_finished"], true);
}

#[test]
fn a_disk_that_was_taken_offline_and_wiped_can_replace_itself() {
    let node = installed(Mode::SystemdBoot);
    change(&node, |server, machine| {
        server.remove_partitions(machine, "sda");
        (server.places[0].disk.path, server.places[0].disk.state) =
            (format!("{}-part1", by_id("sda")), "OFFLINE");
    });
    assert_eq!(call(&node.0, &replace("sda", "sda"), false)["is_finished"], true);
    assert_eq!(call(&node.0, &replace("sda", "sda"), false)["changed"], false);
    assert_boots_from_new_disk(&node);
}

#[test]
fn two_disks_can_replace_each_other_more_than_once() {
    let node = with_data_pool();
    for (old, new) in [("sda", "sdd"), ("sdd", "sda"), ("sda", "sdd")] {
        assert_eq!(call(&node.0, &replace(old, new), false).get("changed"), Some(&json!(true)), "{old}");
        change(&node, |server, machine| server.remove_partitions(machine, old));
    }
}

#[test]
fn the_partitions_of_an_attempt_that_udev_was_too_slow_for_are_made_again() {
    let node = without(with_data_pool(), "sda");
    let (server, mut is_first) = (node.1.clone(), true);
    node.0.on(move |machine, cmd| {
        (cmd.line().starts_with("zpool replace") && std::mem::take(&mut is_first)).then(|| {
            let mut server = server.lock().unwrap();
            server.leaf(machine, &by_id("sdd"));
            server.disks.get_mut("sdd").unwrap().partitions.get_mut(&1).unwrap().content = None;
            let stderr =
                "cannot label 'sdd': failed to detect device partitions on '/dev/sdd1': 19".to_owned();
            Ok(host::Output { code: Some(1), stderr, ..host::Output::default() })
        })
    });
    assert_eq!(
        (call(&node.0, &replace("sda", "sdd"), false).get("is_finished"), writes(&node.0).len()),
        (Some(&json!(true)), 2)
    );
}

#[test]
fn an_encrypted_group_or_a_missing_boot_loader_package_is_refused() {
    let node = without(with_data_pool(), "sda");
    change(&node, |server, machine| server.encrypt(machine, 1));
    assert_refused(&node, &replace("sda", "sdd"), "/dev/dm-0 is neither a disk nor a partition");
    let node = without(installed(Mode::SystemdBoot), "sda");
    std::fs::remove_file(node.0.path("/usr/bin/bootctl")).unwrap();
    assert_refused(&node, &replace("sda", "sdc"), "install the packages systemd-boot-efi");
}

/// Never change this text: it is what 1.4.0 stores.
#[test]
fn the_stored_plan_of_the_first_release_can_be_read() {
    let text = r#"{"pool":"rpool","pool_id":77,"old_id":"1002","old_name":"a","old_names":["a"],"old_identity":null,
        "new":{"path":"/dev/disk/by-id/b","size":33554432,"serial":"B","wwn":null},"ashift":12,
        "boot":{"loader":"efi_grub","partitions":[{"number":2,"kind":"c12a7328","start":1048576,"size":4194304}],"old_partitions":["AAAA-0001"]}}"#;
    let plan: Replacement = serde_json::from_str(text).unwrap();
    assert_eq!(json!(plan), serde_json::from_str::<Value>(text).unwrap());
}

#[test]
fn a_data_disk_needs_its_share_in_whole_mebibytes_and_the_partitions_of_zfs() {
    let node = without(with_data_pool(), "sda");
    let needed = (30 << 20) + 33 * 512;
    change(&node, |server, machine| server.plug(machine, "sde", "SMALL", needed - 512));
    assert_refused(&node, &replace("sda", "small"), &format!("but needs at least {needed} "));
}
