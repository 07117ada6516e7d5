//! Tests that every file in /etc/pve survives a backup and restore, and that a restored cluster does not act on any of
//! them automatically.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::restoring::{inventory, restore};
use super::*;

/// The exclusion list from docs/backup.md, limited to the entries that generated paths can match.
fn is_documented_as_excluded(path: &str) -> bool {
    let is_status = ["ha/manager_status", "ha/crm_commands"].contains(&path)
        || path.starts_with("nodes/") && path.ends_with("/lrm_status") && path.matches('/').count() == 2;
    let is_temporary = path.ends_with(".env.sddc.x7Qa2B");
    is_status || is_temporary || ["sdn/.lock", ".version"].contains(&path) || path.starts_with("priv/lock/")
}

fn trees() -> impl Strategy<Value = BTreeMap<String, Vec<u8>>> {
    let directories = [
        "",
        "sdn/",
        "ha/",
        "priv/",
        "priv/lock/",
        "nodes/pve2/",
        "ext/.git/objects/",
        "ext/lock/",
        "nodes/pve2/old/",
    ];
    let names = "(\\.running-config|\\.lock|\\.version|\\.env|\\.?env\\.sddc\\.x7Qa2B|lrm_status|manager_status|crm_commands|\\.?f[a-z ä.]{1,6}(\\.tmp\\.7)?)";
    let path = (prop::sample::select(directories.to_vec()), names)
        .prop_map(|(directory, name)| format!("{directory}{name}"));
    prop::collection::btree_map(path, prop::collection::vec(any::<u8>(), 0..40), 1..25)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn every_file_is_restored_unless_it_is_documented_as_excluded(tree in trees()) {
        let (original, fake) = (member(), fresh_node(1));
        for (path, content) in &tree {
            original.write(&format!("/etc/pve/{path}"), content);
        }
        let archive_file = archive_text(&original);
        let archive = Archive::open(archive_file.as_bytes(), &password()).unwrap();
        assert_msg_contains(&restore(&fake, &archive_file, &inventory(&fake)), "pve1 has restored cluster");
        for (path, content) in &tree {
            let expected = (!is_documented_as_excluded(path)).then_some(&content[..]);
            prop_assert_eq!(archive.file(&format!("etc/pve/{path}")), expected, "{}", path);
            let restored = std::fs::read(fake.path(&format!("/etc/pve/{path}"))).ok();
            prop_assert!(expected.is_none() || restored.as_deref() == expected, "{}", path);
        }
    }
}

#[test]
fn archive_from_1_1_0_is_restored_with_a_warning_about_missing_files() {
    let fake = fresh_node(1);
    let result = restore(&fake, include_str!("version-1.tar.gz.age"), &inventory(&fake));
    assert_msg_contains(&result, "pve1 has restored cluster");
    assert!(
        result["warnings"].to_string().contains("does not contain files whose names begin with a dot"),
        "{result:?}"
    );
    let fake = fresh_node(1);
    assert!(!restore(&fake, &archive_text(&member()), &inventory(&fake)).contains_key("warnings"));
}

#[test]
fn restored_cluster_runs_no_jobs_and_has_no_backup_locks() {
    let (original, fake) = (member(), fresh_node(1));
    for (path, text) in [
        ("jobs.cfg", "vzdump: nightly\n\tprune-backups keep-last=1\n"),
        ("vzdump.cron", "0 2 * * * root vzdump --all\n"),
        (
            "replication.cfg",
            "local: 100-0\n\ttarget pve2\n\nlocal: 100-1\n\tdisable 0\n\nlocal: 101-0\n\tremove_job full\n\nlocal: 101-1\n\tdisable\n",
        ),
        ("nodes/pve1/qemu-server/100.conf", "lock: backup\nname: web\n\n[old]\nlock: backup\n"),
        ("nodes/pve3/lxc/101.conf", "lock: rollback\n"),
    ] {
        original.write(&format!("/etc/pve/{path}"), text);
    }
    let warnings = restore(&fake, &archive_text(&original), &inventory(&fake))["warnings"].to_string();
    let read = |path: &str| fake.machine().read(&format!("/etc/pve/{path}"));
    assert!(read("jobs.cfg").is_empty() && !read("vzdump.cron").contains("--all"));
    assert_eq!(read("priv/sddc-pve/held-jobs/jobs.cfg"), "vzdump: nightly\n\tprune-backups keep-last=1\n");
    assert_eq!(
        read("replication.cfg"),
        "local: 100-0\n\ttarget pve2\n\tdisable 1\n\nlocal: 100-1\n\tdisable 1\n\nlocal: 101-0\n\tdisable 1\n\nlocal: 101-1\n\tdisable 1\n"
    );
    assert_eq!(fake.node().list("/etc/pve/priv/sddc-pve/held-replication").unwrap(), ["100-0", "100-1"]);
    assert_eq!(read("nodes/pve1/qemu-server/100.conf"), "name: web\n\n[old]\nlock: backup\n");
    for expected in
        ["jobs 100-0, 100-1 are restored as disabled", "pvesr delete 101-0", "101 was locked (rollback)"]
    {
        assert!(warnings.contains(expected), "{expected}: {warnings}");
    }
}

#[test]
fn backup_rejects_a_password_that_cannot_be_typed_as_it_appears() {
    let fake = member();
    for (given, reason) in [
        ("correct horse battery\n", "begins or ends with white space"),
        (" correct horse battery", "begins or ends with white space"),
        ("correct horse\nbattery", "contains a line break"),
        ("correct\u{a0}horse battery", "a special space"),
        ("corre\u{301}ct horse battery", "Unicode NFD"),
    ] {
        assert_msg_contains(&back_up(&fake, given), reason);
    }
    assert_msg_contains(&back_up(&fake, "corr\u{e9}ct horse battery"), "2 guests");
}

#[test]
fn restore_finds_the_password_variant_that_1_1_0_used() {
    let fake = member();
    let archive = Archive::open(archive_text(&fake).as_bytes(), &password()).unwrap();
    for (actual, recorded) in [
        ("correct horse battery\n", PASSWORD),
        (" correct horse battery ", PASSWORD),
        (PASSWORD, "correct horse battery\n"),
        ("corre\u{301}ct horse battery", "corr\u{e9}ct horse battery"),
        ("718046013230", "012345670123456"),
    ] {
        let result = restore(
            &fake,
            &archive.to_encrypted(&actual.into()).unwrap(),
            &json!({"only": ["100"], "password": recorded}),
        );
        assert_msg_contains(&result, "already");
        assert!(
            result["warnings"].to_string().contains("was encrypted with the given password"),
            "{result:?}"
        );
    }
}
