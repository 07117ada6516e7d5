//! Tests of `pve_zfs` on a fake node with three disks, which replays output of real ZFS.

use std::fs;
use std::os::unix::fs::symlink;

use fake::Fake;
use fake::fixtures::{assert_unchanged, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

mod encryption;
mod import;

const STORAGES: &str = "/etc/pve/storage.cfg";
const SIZE: u64 = 1 << 20;

fn disk(number: u8) -> String {
    format!("/dev/disk/by-id/virtio-pve1-disk{number}")
}

/// Returns a node without an imported pool. `zpool import` prints the recording `importable`, if one is given.
fn node_with(importable: Option<&str>) -> Fake {
    with_zfs(Fake::standalone("pve1", "10.88.0.11"), importable)
}

/// The file `/pool` holds the status of the imported pool, and `/datasets` the list of its datasets.
fn with_zfs(fake: Fake, importable: Option<&str>) -> Fake {
    fs::create_dir_all(fake.path("/dev/disk/by-id")).unwrap();
    let mut entries = Vec::new();
    for (number, name) in (1..).zip(["vdb", "vdc", "vdd"]) {
        fake.write(&format!("/dev/{name}"), vec![0; SIZE as usize]);
        fake.write(&format!("/dev/{name}1"), "");
        symlink(format!("../../{name}"), fake.path(&disk(number))).unwrap();
        symlink(format!("../../{name}1"), fake.path(&format!("{}-part1", disk(number)))).unwrap();
        fake.answer(&format!("wipefs --no-act --noheadings --output TYPE /dev/{name}"), 0, "");
        entries.push(json!({"devpath": format!("/dev/{name}"), "size": SIZE}));
    }
    fake.answer(
        "pvesh get /nodes/pve1/disks/list --skipsmart 1 --output-format json",
        0,
        &json!(entries).to_string(),
    );
    fake.answer("zpool import", 0, "");
    fake.on(|machine, cmd| {
        let args: Vec<_> = cmd.args.iter().map(String::as_str).collect();
        let value = |key: &str| args[args.iter().position(|arg| *arg == key).unwrap() + 1];
        let mut output = Output { code: Some(0), ..Output::default() };
        match (cmd.program.as_str(), &args[..]) {
            ("zdb", _)
            | ("zpool", ["export", _] | ["import", .., "sddc-pve-preview"])
            | ("zfs", ["set", ..]) => {}
            ("zpool", ["status", "-P", name])
                if machine.read("/pool").contains(&format!("pool: {name}\n")) =>
            {
                output.stdout = machine.read("/pool");
            }
            ("zpool", ["status", ..]) => (output.code, output.stderr) = (Some(1), "no such pool".to_owned()),
            ("zpool", ["list", ..]) => output.stdout = "-\t1\n".to_owned(),
            ("zpool", ["import", _, ..]) | ("env", [_, "pvesh", "create", "/nodes/pve1/disks/zfs", ..]) => {
                let name = if machine.path("/is-rpool").exists() { "rpool" } else { "tank" };
                machine.write("/pool", healthy(name));
            }
            ("zfs", ["create", "-p", name]) => {
                machine.write("/datasets", machine.read("/datasets") + &mounted(name))
            }
            ("zfs", ["list", .., name]) => output.stdout = mounted(name) + &machine.read("/datasets"),
            ("env", [_, "pvesh", "create", "/storage", ..]) => {
                let text = format!(
                    "zfspool: {}\n\tpool {}\n\tnodes {}\n",
                    value("--storage"),
                    value("--pool"),
                    value("--nodes")
                );
                machine.write(STORAGES, machine.read(STORAGES) + "\n" + &text);
            }
            ("env", [_, "pvesh", "set", ..]) => {
                machine.write(
                    STORAGES,
                    machine.read(STORAGES).replace("nodes pve2", &format!("nodes {}", value("--nodes"))),
                );
            }
            _ => return None,
        }
        Some(Ok(output))
    });
    fake::zfs::answer_properties(&fake, &[]);
    importable.into_iter().for_each(|name| fake::zfs::replay(&fake, name));
    fake
}

fn healthy(pool: &str) -> String {
    fake::zfs::output("healthy", "zpool status").replace("tank", pool)
}

/// Returns the line with which `zfs list` describes a mounted dataset.
fn mounted(dataset: &str) -> String {
    format!("{dataset}\t/{dataset}\ton\tyes\n")
}

fn call(fake: &Fake, args: Value, check_mode: bool) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args), check_mode)))
}

fn mirror() -> Value {
    json!({"disks": [disk(1), disk(2)]})
}

fn count_calls(fake: &Fake, text: &str) -> usize {
    fake.calls().iter().filter(|line| line.contains(text)).count()
}

/// Asserts that the module refuses with this text, and changes nothing.
fn assert_refused(fake: &Fake, args: Value, expected: &str) {
    let before = state(fake);
    let result = call(fake, args, false);
    assert!(
        result.contains_key("failed") && result["msg"].as_str().unwrap().contains(expected),
        "{result:?}"
    );
    assert_unchanged(fake, &before);
}

#[test]
fn the_first_run_makes_the_previewed_changes_and_the_second_makes_none() {
    let fake = node_with(None);
    let before = state(&fake);
    let preview = call(&fake, mirror(), true);
    assert_unchanged(&fake, &before);
    assert_eq!(preview["candidates"][3], format!("    - {}  # 1.0 MB", disk(3)));
    assert!(preview["did"][0].as_str().unwrap().starts_with("create pool tank (mirror) on /dev/disk/by-id/"));
    assert_eq!(call(&fake, mirror(), false)["did"], preview["did"]);
    let creation = format!("--name tank --raidlevel mirror --devices {},{} --ashift 12", disk(1), disk(2));
    assert_eq!(count_calls(&fake, &creation), 1);
    let second = call(&fake, mirror(), false);
    assert_eq!((&second["changed"], second.get("warnings")), (&json!(false), None));
}

#[test]
fn a_run_that_is_killed_at_any_point_is_finished_by_the_next() {
    for command_number in 1.. {
        let (fake, first_call) = (node_with(None), invocation(&MODULE, mirror()));
        let has_finished =
            killed_at(&fake, command_number, |node| run_module(run, node, &first_call)).is_some();
        let result = call(&fake, mirror(), false);
        assert_eq!(
            fake.machine().read(STORAGES).matches("zfspool: tank").count(),
            1,
            "{command_number}: {result:?}"
        );
        if has_finished {
            assert!(command_number > 5, "{command_number}");
            break;
        }
    }
}

#[test]
fn only_a_creation_that_has_lost_the_race_with_udev_is_wiped_and_repeated() {
    for (error, is_repeated) in [
        ("one or more devices is currently unavailable", true),
        ("no such pool or dataset", true),
        ("already in use", false),
    ] {
        let (fake, mut is_first) = (node_with(None), true);
        fake.on(move |machine, cmd| {
            let fails = cmd.line().contains("disks/zfs") && std::mem::take(&mut is_first);
            if fails {
                machine.write("/dev/vdb", vec![1; SIZE as usize]);
            }
            let output = Output { code: Some(0), stdout: String::new(), stderr: error.to_owned() };
            (fails || ["udevadm", "blockdev"].contains(&cmd.program.as_str())).then_some(Ok(output))
        });
        let result = call(&fake, mirror(), false);
        assert_eq!(result.contains_key("changed"), is_repeated, "{result:?}");
        assert_eq!(fs::read(fake.path("/dev/vdb")).unwrap()[0] == 0, is_repeated);
    }
}

#[test]
fn unsafe_requests_are_refused() {
    let fake = node_with(None);
    assert_refused(&fake, json!({"disks": [disk(1), disk(1)]}), "is specified twice");
    assert_refused(&fake, json!({"disks": ["/dev/vdb"]}), "may refer to a different disk after a reboot");
    assert_refused(
        &fake,
        json!({"disks": [disk(1)], "pool": "etc"}),
        "/etc, which is not an empty directory",
    );
    assert_refused(&fake, json!({"disks": [disk(1)], "storage": "local"}), "is not on pool tank");
    let by_node = |disks: Value| json!({"inventory_disks": {"a": disks, "b": disks}, "hosts": {"pve1": "a", "pve2": "b"}});
    assert_refused(&fake, by_node(json!({"pve3": []})), "lists pve3, but there is no such node");
    symlink("../../vdb", fake.path("/dev/disk/by-id/wwn-0x5000")).unwrap();
    assert_refused(
        &fake,
        by_node(json!({"pve1": [disk(1)], "b": ["/dev/disk/by-id/wwn-0x5000"]})),
        "is also listed for pve2",
    );
    fake.write("/dev/vdc", vec![1; SIZE as usize]);
    assert_refused(&fake, mirror(), "disk2 is not empty");
}

#[test]
fn an_existing_pool_is_adopted_with_its_storage_and_differences_are_reported() {
    let fake = node_with(None);
    fake.write("/pool", healthy("tank"));
    fake.write(STORAGES, "zfspool: guests\n\tpool tank/guests\n\tnodes pve2\n");
    let result = call(&fake, json!({"disks": [disk(1), disk(3)], "raid": "raidz"}), false);
    assert_eq!(result["did"], json!(["create dataset tank/guests", "add pve1 to storage guests"]));
    let warnings = result["warnings"].to_string();
    assert!(
        warnings.contains(&format!("does not include {}:", disk(3))) && warnings.contains("stays mirror"),
        "{warnings}"
    );
    assert!(
        fake.machine().read(STORAGES).contains("nodes pve2,pve1") && count_calls(&fake, "disks/zfs") == 0
    );
}

#[test]
fn the_installers_pool_keeps_guests_in_its_data_dataset() {
    let fake = node_with(None);
    fake.write("/pool", healthy("rpool"));
    fake.write("/datasets", mounted("rpool/data"));
    call(&fake, json!({"pool": "rpool", "storage": "local-zfs"}), false);
    assert!(fake.machine().read(STORAGES).contains("zfspool: local-zfs\n\tpool rpool/data\n"));
}

#[test]
fn an_existing_pool_may_have_a_name_that_no_storage_can_have() {
    for name in ["z", "tank_"] {
        let fake = node_with(None);
        fake.write("/pool", healthy(name));
        assert_eq!(call(&fake, json!({"pool": name, "state": "imported"}), false)["has_pool"], true);
        assert_refused(&fake, json!({"pool": name}), "set pve_zfs_storage to another ID");
        let result = call(&fake, json!({"pool": name, "storage": "guests"}), false);
        assert_eq!(result["did"], json!(["add pve1 to the new storage guests"]));
    }
}

#[test]
fn another_pool_that_is_suspended_is_no_obstacle() {
    let fake = node_with(None);
    fake.write("/proc/spl/kstat/zfs/usb/state", "SUSPENDED\n");
    assert_eq!(call(&fake, mirror(), false)["changed"], true);
    assert_refused(&fake, json!({"pool": "usb"}), "ZFS pool usb is suspended");
}
