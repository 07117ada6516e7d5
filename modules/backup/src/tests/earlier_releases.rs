//! Restores the archives that earlier releases wrote on lab nodes, which no longer exist. Never change these archives.

use formats::facts::Address;
use host::paths::{HELD_HA, HELD_JOBS};

use super::restoring::restore;
use super::*;

/// Restores an archive on fresh nodes that have the archived names and addresses. Verifies what all stored archives have
/// in common, and returns the first node and the module's result.
fn restore_stored(text: &str) -> (Fake, Map<String, Value>) {
    let archive = Archive::open(text.as_bytes(), &"correct-horse-battery".into()).unwrap();
    let members = archive.conf().unwrap().nodes();
    let mut fakes: Vec<_> = members
        .iter()
        .map(|member| {
            let fake = fake::fixtures::fresh_node(&member.name, &member.links[&0]);
            let first_address = fake.machine().addresses[0].clone();
            fake.machine().addresses.push(Address { address: member.links[&1].clone(), ..first_address });
            fake
        })
        .collect();
    let nodes: Vec<_> = fakes.iter().map(inventory_entry).collect();
    let fake = fakes.remove(0);
    // Decrypting the stored file takes seconds, so the module gets the same content with the tests' low work factor.
    let text = archive.to_encrypted(&password()).unwrap();
    let result = restore(&fake, &text, &json!({"cluster_name": "sddc-cluster", "nodes": nodes}));
    assert_msg_contains(&result, "pve1 has restored cluster \"sddc-cluster\"");

    assert_eq!(fake.machine().corosync_conf().unwrap().nodes(), members);
    for path in ["corosync/authkey", "pve/pve-root-ca.pem", "pve/priv/pve-root-ca.key", "pve/storage.cfg"] {
        let restored = std::fs::read(fake.path(&format!("/etc/{path}"))).unwrap();
        assert_eq!(Some(&restored[..]), archive.file(&format!("etc/{path}")), "{path}");
    }
    assert_file_contains(&fake, "/etc/pve/user.cfg", "user:anna@pve:");
    assert_file_contains(&fake, "/etc/pve/nodes/pve1/lxc/100.conf", "rootfs: shared:100/a.raw\n");
    assert_file_contains(&fake, &format!("{HELD_JOBS}/jobs.cfg"), "vzdump: nightly\n");
    (fake, result)
}

#[track_caller]
fn assert_file_contains(fake: &Fake, path: &str, expected: &str) {
    let text = fake.machine().read(path);
    assert!(text.contains(expected), "{path}: {text}");
}

#[test]
fn archive_of_1_1_0_is_restored_with_a_warning() {
    let (fake, result) = restore_stored(include_str!("release-1.1.0.tar.gz.age"));
    assert_eq!(result["members"], json!(["pve1", "pve3", "pve2", "pve4"]));
    assert!(result["warnings"].to_string().contains("created by sddc.pve 1.1.0"), "{result:?}");
    assert_file_contains(&fake, &format!("{HELD_HA}/resources.cfg"), "ct: 101\n");
    assert_file_contains(&fake, "/etc/pve/nodes/pve4/lxc/104.conf", "four:");
    assert_file_contains(&fake, "/etc/pve/firewall/104.fw", "IN SSH(ACCEPT)");
}

#[test]
fn archive_of_1_2_0_is_restored_with_its_dot_files() {
    let (fake, result) = restore_stored(include_str!("release-1.2.0.tar.gz.age"));
    assert_eq!(result["members"], json!(["pve1", "pve2", "pve3"]));
    assert!(!result["warnings"].to_string().contains("does not contain"), "{result:?}");
    assert_file_contains(&fake, &format!("{HELD_HA}/resources.cfg"), "ct: 100\n");
    assert_eq!(fake.machine().read("/etc/pve/.env"), "A=1\n");
}
