//! Tests that a single guest or storage is only restored where it belongs.

use fake::fixtures::{assert_unchanged, state};

use super::restoring::restore;
use super::*;

const VM: &str = "/etc/pve/nodes/pve1/qemu-server/100.conf";
const CT: &str = "/etc/pve/nodes/pve3/lxc/101.conf";

/// Restores `only` while the file at `path` contains `current`, from an archive in which the file contained `archived`.
fn restore_over(only: &str, path: &str, archived: &str, current: &str) -> (Fake, Map<String, Value>) {
    let fake = member();
    fake.write(path, archived);
    let text = archive_text(&fake);
    fake.write(path, current);
    fake.machine().guests.running.clear();
    fake.on(|_, cmd| {
        let output = Output { code: Some(0), stdout: "status: stopped\n".to_owned(), stderr: String::new() };
        cmd.line().ends_with("pct status 101").then_some(Ok(output))
    });
    if only.ends_with(".fw") {
        fake.write("/etc/pve/firewall/100.fw", "");
    }
    let before = state(&fake);
    let result = restore(&fake, &text, &json!({"only": [only]}));
    if result.contains_key("failed") {
        assert_unchanged(&fake, &before);
    }
    (fake, result)
}

#[test]
fn different_guest_with_the_same_id_is_not_overwritten() {
    let nic = |last_digit: u8| format!("hostname: db\nnet0: name=eth0,hwaddr=BC:24:11:00:00:0{last_digit}\n");
    for (only, path, archived, current, reason) in [
        ("100", VM, "name: web\nsmbios1: uuid=1\n", "name: web\nsmbios1: uuid=2\n", "its UUID differs"),
        ("firewall/100.fw", VM, "smbios1: uuid=1\n", "smbios1: uuid=2\n", "its UUID differs"),
        ("101", CT, "hostname: db\nmeta: uid=a\n", "hostname: db\nmeta: uid=b\n", "its unique ID differs"),
        ("101", CT, &nic(1), &nic(2), "its MAC addresses differ"),
        ("101", CT, &nic(1), "hostname: other\n", "its name differs"),
        ("100", VM, "name: web\n", "name: web\nlock: migrate\n", "VM 100 is locked (migrate)"),
        (
            "storage:far",
            "/etc/pve/priv/storage/far.enc",
            "old key",
            "new key",
            "differs from the archived one",
        ),
    ] {
        assert_msg_contains(&restore_over(only, path, archived, current).1, reason);
    }
}

#[test]
fn same_guest_is_restored_despite_other_changes_and_without_its_backup_lock() {
    let nic = "net0: name=eth0,hwaddr=BC:24:11:00:00:01\n";
    for (only, path, archived, current) in [
        ("vm:100", VM, "name: web\nsmbios1: base64=1,uuid=A\n", "name: renamed\nsmbios1: uuid=a\n"),
        ("ct:101", CT, "hostname: db\nmeta: uid=a\n", "hostname: renamed\nmeta: uid=a\n"),
        ("ct:101", CT, &format!("hostname: db\n{nic}"), &format!("hostname: renamed\n{nic}")),
        ("100", VM, "name: web\nsmbios1: uuid=1\n", ""),
    ] {
        let (fake, result) = restore_over(only, path, &format!("lock: backup\n{archived}"), current);
        assert_eq!(fake.machine().read(path), archived, "{result:?}");
    }
}

#[test]
fn guest_keeps_the_unique_id_that_it_got_after_the_archive_was_made() {
    let (archived, meta) = ("hostname: db\nswap: 0\n", "meta: rtime=2,uid=a\n");
    let (fake, result) = restore_over("101", CT, archived, &format!("hostname: db\n{meta}swap: 9\n"));
    assert_eq!(fake.machine().read(CT), format!("{archived}{meta}"), "{result:?}");
    let (_, result) = restore_over("101", CT, archived, &format!("hostname: db\n{meta}swap: 0\n"));
    assert_eq!(result["changed"], false, "{result:?}");
}

#[test]
fn deleted_guest_gets_its_unique_id_back_unless_another_guest_has_it() {
    let archived = "meta: ctime=1,rtime=2,uid=a\n";
    for (other_uid, expected) in [("b", archived), ("a", "meta: ctime=1\n")] {
        let fake = member();
        fake.machine().put_guest(300, "qemu", "pve1", archived);
        let (text, list) = (archive_text(&fake), "/etc/pve/.vmlist");
        let path = "/etc/pve/nodes/pve1/qemu-server/300.conf";
        std::fs::remove_file(fake.path(path)).unwrap();
        let guests = fake.machine().read(list).replace("\"300\"", "\"301\"");
        fake.write(list, guests);
        fake.write(&path.replace("300", "301"), format!("meta: uid={other_uid}\n"));
        let result = restore(&fake, &text, &json!({"only": ["300"]}));
        assert_eq!(fake.machine().read(path), expected, "{result:?}");
    }
}

#[test]
fn emptied_configuration_does_not_get_a_unique_id_that_another_guest_has() {
    let fake = member();
    fake.machine().put_guest(300, "qemu", "pve1", "meta: ctime=1,uid=a\n");
    let (text, path) = (archive_text(&fake), "/etc/pve/nodes/pve1/qemu-server/300.conf");
    fake.write(path, "");
    fake.machine().put_guest(301, "qemu", "pve1", "meta: uid=a\n");
    fake.machine().guests.running.clear();
    let result = restore(&fake, &text, &json!({"only": ["300"]}));
    assert_eq!(fake.machine().read(path), "meta: ctime=1\n", "{result:?}");
}

#[test]
fn cluster_is_identified_by_its_ca_key_or_its_corosync_key() {
    let certificate = |key: &rcgen::KeyPair, name: &str| {
        let der = rcgen::CertificateParams::new([name.to_owned()])
            .unwrap()
            .self_signed(key)
            .unwrap()
            .der()
            .to_vec();
        format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", base64::encode(&der))
    };
    let (key, other_key) = (rcgen::KeyPair::generate().unwrap(), rcgen::KeyPair::generate().unwrap());
    let first = certificate(&key, "first");
    for (current, has_new_authkey, expected) in [
        (certificate(&key, "renewed"), true, "already"),
        (certificate(&other_key, "rotated"), false, "already"),
        (certificate(&other_key, "first"), true, "a different certificate authority"),
    ] {
        let fake = member();
        fake.write("/etc/pve/pve-root-ca.pem", &first);
        let text = archive_text(&fake);
        fake.write("/etc/pve/pve-root-ca.pem", current);
        if has_new_authkey {
            fake.write("/etc/corosync/authkey", [8; 256]);
        }
        assert_msg_contains(&restore(&fake, &text, &json!({"only": ["100"]})), expected);
    }
}

#[test]
fn cluster_id_is_not_restored_into_a_running_cluster() {
    let (_, result) = restore_over("cluster-id", "/etc/pve/cluster-id", "old\n", "new\n");
    assert_msg_contains(&result, "cannot be restored into a running cluster");
}

#[test]
fn replicated_guest_is_restored_on_the_node_that_last_had_it() {
    let fake = member();
    let text = archive_text(&fake);
    fake.write("/etc/pve/.vmlist", r#"{"ids": {}}"#);
    fake.write("/etc/pve/replication.cfg", "local: 100-0\n\ttarget pve1\n\tsource pve2\n");
    assert_eq!(
        restore(&fake, &text, &json!({"only": ["100"]}))["files"],
        json!(["nodes/pve2/qemu-server/100.conf"])
    );
}

#[test]
fn files_that_affect_running_guests_are_restored_with_a_warning() {
    for (path, field, expected) in [
        ("sdn/vnets.cfg", "warnings", "the next boot of any node applies"),
        ("ha/resources.cfg", "warnings", "may start, stop or migrate guests"),
        ("sdn/.running-config", "msg", "nothing was changed"),
    ] {
        let (_, result) = restore_over(path, &format!("/etc/pve/{path}"), "old\n", "new\n");
        assert!(result[field].to_string().contains(expected), "{result:?}");
    }
}
