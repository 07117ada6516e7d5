//! Tests of which pool is imported, and how.

use super::*;

/// The arguments with which the role `reinstate` calls the module.
fn reinstatement(pool: &str) -> Value {
    json!({"pool": pool, "state": "imported", "fail_on_refuse": false})
}

fn id_in(recording: &str) -> String {
    let listing = fake::zfs::output(recording, "zpool import");
    listing.lines().find_map(|line| line.trim().strip_prefix("id: ")).unwrap().to_owned()
}

/// Returns the commands that have changed a pool, with `ID` in place of its ID.
fn changes(fake: &Fake, recording: &str) -> Vec<String> {
    let is_change = |line: &&String| {
        ["zpool import ", "zpool export ", "zfs set "].iter().any(|start| line.starts_with(start))
            && !line.ends_with("sddc-pve-preview")
    };
    fake.calls().iter().filter(is_change).map(|line| line.replace(&id_in(recording), "ID")).collect()
}

fn last_used_by(host: &str, recording: &str) -> Fake {
    let fake = node_with(Some(recording));
    let label = fake::zfs::output(recording, "zdb").replace("'pve1'", &format!("'{host}'"));
    fake.answer("zdb -l /dev/vdb1", 0, &label);
    fake
}

#[test]
fn the_label_decides_whether_the_import_is_forced() {
    for (recording, command) in [
        ("exported", "zpool import ID"),
        ("exported-with-spare", "zpool import ID"),
        ("foreign", "zpool import -f ID"),
        ("foreign-resilvering", "zpool import -f ID"),
    ] {
        let fake = node_with(Some(recording));
        let result = call(&fake, reinstatement("tank"), false);
        assert_eq!(result["did"], json!(["import the existing pool tank"]), "{result:?}");
        assert_eq!(changes(&fake, recording), [command]);
        assert!(!json!(result.get("warnings")).to_string().contains("disk5"), "{result:?}");
    }
}

#[test]
fn a_pool_on_other_disks_than_the_listed_ones_is_refused() {
    let expected = "there already is a pool tank on other disks";
    assert_refused(&node_with(Some("exported")), json!({"disks": [disk(3)]}), expected);
}

#[test]
fn the_pool_of_another_host_is_imported_only_if_it_was_exported_and_its_disks_are_listed() {
    let claim = |recording| format!("\"zpool import -f -N -R /mnt/sddc-pve {}\"", id_in(recording));
    for recording in ["foreign", "foreign-resilvering"] {
        assert_refused(&last_used_by("pve2", recording), mirror(), &claim(recording));
    }
    let fake = last_used_by("nas", "exported");
    assert_refused(&fake, json!({}), "last used by the host \"nas\"");
    assert_eq!(count_calls(&fake, "zpool import -"), 0);
    assert_eq!(call(&fake, mirror(), false)["did"][0], "import the existing pool tank");
}

#[test]
fn the_label_of_a_disk_that_dropped_out_does_not_count() {
    let fake = last_used_by("pve2", "foreign");
    let label = fake::zfs::output("foreign", "zdb").replacen("    txg: ", "    txg: 1\n    former: ", 1);
    fake.answer("zdb -l /dev/vdc1", 0, &label);
    assert_refused(&fake, mirror(), "last used by the host \"pve2\"");
}

#[test]
fn a_disk_that_a_guests_notes_mention_does_not_belong_to_the_guest() {
    let fake = node_with(Some("foreign"));
    fake.machine().put_guest(100, "qemu", "pve1", &format!("#the data is on {} and /dev/vdb1\n", disk(2)));
    assert_eq!(call(&fake, json!({}), false)["has_pool"], true);
}

#[test]
fn the_pool_of_a_guest_is_never_imported() {
    for (recording, device) in [("exported", disk(2)), ("foreign", "/dev/vdb1".to_owned())] {
        let fake = node_with(Some(recording));
        let listing = fake::zfs::output(recording, "zpool import");
        fake.answer("zpool import", 0, &listing.replace("pve1-disk1", "pve1-disk1-part1"));
        fake.machine().put_guest(100, "qemu", "pve1", &format!("scsi1: {device},size=8G\n"));
        let result = call(&fake, json!({}), false);
        assert_eq!(result["has_pool"], false, "{result:?}");
        assert!(result["warnings"].to_string().contains("belongs to guest 100"), "{result:?}");
        assert_refused(&fake, mirror(), "choose another name in pve_zfs_pool");
        assert_refused(&fake, json!({"disks": [disk(3)]}), "choose another name in pve_zfs_pool");
        assert_eq!(count_calls(&fake, "zpool import -"), 0);
    }
}

#[test]
fn the_own_pool_is_imported_beside_a_pool_of_the_same_name_in_a_guests_volume() {
    let fake = node_with(Some("foreign"));
    let listing = fake::zfs::output("foreign", "zpool import");
    let in_volume = listing.replace(&id_in("foreign"), "7").replace("virtio-pve1-disk", "zd");
    fake.write("/dev/zd1", "");
    fake.answer("zdb -l /dev/zd1", 0, &fake::zfs::output("foreign", "zdb").replace(&id_in("foreign"), "7"));
    fake.answer("zpool import", 0, &format!("{in_volume}\n{listing}"));
    call(&fake, reinstatement("tank"), false);
    assert_eq!(changes(&fake, "foreign"), ["zpool import -f ID"]);
}

#[test]
fn a_reinstalled_node_may_join_without_its_pool_unless_proxmox_ve_would_import_another() {
    let result = call(&last_used_by("nas", "foreign"), reinstatement("tank"), true);
    assert!(!result.contains_key("failed") && result["refusals"] != json!([]), "{result:?}");
    assert_refused(
        &last_used_by("nas", "exported"),
        reinstatement("tank"),
        "Proxmox VE would import this pool",
    );
}

#[test]
fn the_root_of_an_earlier_installation_is_never_mounted() {
    let fake = node_with(Some("old-root"));
    fake.write("/is-rpool", "");
    fs::create_dir_all(fake.path("/var/lib/vz/dump")).unwrap();
    fs::create_dir_all(fake.path("/rpool/data/subvol-101-disk-0/dev")).unwrap();
    let preview = call(&fake, reinstatement("rpool"), true);
    assert_eq!(changes(&fake, "old-root"), [""; 0]);
    assert_eq!(count_calls(&fake, "-N -R /mnt/sddc-pve -o readonly=on "), 1);
    assert_eq!(count_calls(&fake, "zpool export sddc-pve-preview"), 1);
    let expected = "import the existing pool rpool, and set canmount=noauto because rpool/ROOT/pve-1 would cover / and \
                    rpool/var-lib-vz would cover /var/lib/vz";
    assert_eq!(preview["did"], json!([expected]));
    assert!(preview["warnings"].to_string().contains("rpool/secret is encrypted"), "{preview:?}");
    call(&fake, reinstatement("rpool"), false);
    assert_eq!(
        changes(&fake, "old-root"),
        [
            "zpool import -f -N -R /mnt/sddc-pve ID",
            "zfs set canmount=noauto rpool/ROOT/pve-1",
            "zfs set canmount=noauto rpool/var-lib-vz",
            "zpool export rpool",
            "zpool import ID",
        ]
    );
}

#[test]
fn a_pool_that_would_hide_a_file_is_refused() {
    let fake = node_with(Some("old-root"));
    fake.write("/rpool/dump/backup.tar", "");
    assert_refused(&fake, json!({"pool": "rpool"}), "the dataset rpool would hide /rpool/dump/backup.tar");
}

#[test]
fn a_pool_that_was_imported_by_hand_gets_no_storage_if_that_would_do_harm() {
    let fake = node_with(None);
    fake.write("/pool", healthy("tank"));
    fake.write("/datasets", "tank/root\t/\ton\tno\n");
    assert_refused(&fake, json!({}), "\"zfs set canmount=noauto tank/root\"");
    fake.write("/datasets", "tank/root\t/\tnoauto\tno\n");
    fake.machine().put_guest(100, "qemu", "pve1", &format!("scsi1: {}\n", disk(1)));
    assert_refused(&fake, json!({}), "although guest 100 has its disks");
}

#[test]
fn a_pool_without_its_log_is_imported_once_the_administrator_has_accepted_that() {
    let fake = node_with(Some("missing-log"));
    let id = id_in("missing-log");
    assert_refused(&fake, mirror(), &format!("\"zpool import -f -m -N -R /mnt/sddc-pve {id}\""));
    fake::zfs::replay(&fake, "without-log");
    fake.write("/pool", fake::zfs::output("without-log", "zpool status"));
    assert_eq!(call(&fake, mirror(), false)["did"][0], "import the existing pool tank");
    assert_eq!(changes(&fake, "missing-log"), ["zpool export tank", "zpool import -m ID"]);
}

#[test]
fn the_pool_that_the_installer_has_renamed_is_reported() {
    let fake = node_with(None);
    fake.write("/pool", healthy("rpool"));
    fake.answer(
        "zpool import",
        0,
        &fake::zfs::output("old-root", "zpool import").replace("rpool", "rpool-OLD-44"),
    );
    let result = call(&fake, reinstatement("rpool"), false);
    assert!(result["warnings"].to_string().contains("the pool rpool-OLD-44 of the previous"), "{result:?}");
}

#[test]
fn a_search_that_fails_silently_reports_its_exit_code() {
    let fake = node_with(None);
    fake.answer("zpool import", 1, "");
    assert_refused(&fake, mirror(), "(exit code 1, without any output)");
}
