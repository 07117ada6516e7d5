//! Every file of /etc/pve survives a backup and a restore, and a restored cluster acts on none of them by itself.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use proptest::prelude::*;

use super::restoring::{inventory, restore};
use super::*;

/// The list of docs/stored-formats.md, as far as generated paths can meet it.
fn is_documented_as_left_out(path: &str) -> bool {
    let is_status = ["ha/manager_status", "ha/crm_commands"].contains(&path)
        || path.starts_with("nodes/") && path.ends_with("/lrm_status") && path.matches('/').count() == 2;
    is_status || ["sdn/.lock", ".version"].contains(&path) || path.starts_with("priv/lock/")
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
    let names = "(\\.running-config|\\.lock|\\.version|\\.env|lrm_status|manager_status|crm_commands|\\.?f[a-z ä.]{1,6}(\\.tmp\\.7)?)";
    let path = (prop::sample::select(directories.to_vec()), names)
        .prop_map(|(directory, name)| format!("{directory}{name}"));
    prop::collection::btree_map(path, prop::collection::vec(any::<u8>(), 0..40), 1..25)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn every_file_comes_back_unless_it_is_documented_as_left_out(tree in trees()) {
        let (former, fake) = (member(), new(1));
        for (path, content) in &tree {
            former.write(&format!("/etc/pve/{path}"), content);
        }
        let text = sealed(&former);
        let archive = Archive::open(text.as_bytes(), &password()).unwrap();
        assert_says(&restore(&fake, &text, &inventory(&fake)), "pve1 has cluster");
        for (path, content) in &tree {
            let expected = Some(&content[..]).filter(|_| !is_documented_as_left_out(path));
            prop_assert_eq!(archive.file(&format!("etc/pve/{path}")), expected, "{}", path);
            let restored = std::fs::read(fake.path(&format!("/etc/pve/{path}"))).ok();
            prop_assert!(expected.is_none() || restored.as_deref() == expected, "{}", path);
        }
    }
}

#[test]
fn a_file_whose_name_cannot_be_archived_fails_the_backup() {
    let fake = member();
    std::fs::write(fake.path("/etc/pve").join(OsStr::from_bytes(b"n\xe4me")), "x").unwrap();
    assert_says(&back_up(&fake, PASSWORD), "its name is not valid UTF-8");
}

#[test]
fn an_archive_of_1_1_0_restores_and_says_what_it_lacks() {
    let fake = new(1);
    let result = restore(&fake, include_str!("version-1.tar.gz.age"), &inventory(&fake));
    assert_says(&result, "pve1 has cluster");
    assert!(
        result["warnings"].to_string().contains("lacks all files whose names begin with a dot"),
        "{result:?}"
    );
    let fake = new(1);
    assert!(!restore(&fake, &sealed(&member()), &inventory(&fake)).contains_key("warnings"));
}

#[test]
fn no_job_runs_and_no_backup_lock_remains_in_a_restored_cluster() {
    let (former, fake) = (member(), new(1));
    for (path, text) in [
        ("jobs.cfg", "vzdump: nightly\n\tprune-backups keep-last=1\n"),
        ("vzdump.cron", "0 2 * * * root vzdump --all\n"),
        (
            "replication.cfg",
            "local: 100-0\n\ttarget pve2\n \nlocal: 100-1\n\tdisable 0\n\nlocal: 101-0\n\tremove_job full\n\nlocal: 101-1\n\tdisable\n",
        ),
        ("nodes/pve1/qemu-server/100.conf", "lock: backup\nname: web\n\n[old]\nlock: backup\n"),
        ("nodes/pve3/lxc/101.conf", "lock: rollback\n"),
    ] {
        former.write(&format!("/etc/pve/{path}"), text);
    }
    let warnings = restore(&fake, &sealed(&former), &inventory(&fake))["warnings"].to_string();
    let read = |path: &str| fake.machine().read(&format!("/etc/pve/{path}"));
    assert!(read("jobs.cfg").is_empty() && !read("vzdump.cron").contains("--all"));
    assert_eq!(read("priv/sddc-pve/held-jobs/jobs.cfg"), "vzdump: nightly\n\tprune-backups keep-last=1\n");
    assert_eq!(
        read("replication.cfg"),
        "local: 100-0\n\ttarget pve2\n\tdisable 1\n\nlocal: 100-1\n\tdisable 1\n\nlocal: 101-0\n\tdisable 1\n\nlocal: 101-1\n\tdisable 1\n\n"
    );
    assert_eq!(fake.node().list("/etc/pve/priv/sddc-pve/held-replication").unwrap(), ["100-0", "100-1"]);
    assert_eq!(read("nodes/pve1/qemu-server/100.conf"), "name: web\n\n[old]\nlock: backup\n");
    for words in ["jobs 100-0, 100-1 come back disabled", "pvesr delete 101-0", "101 was locked (rollback)"] {
        assert!(warnings.contains(words), "{words}: {warnings}");
    }
}

#[test]
fn a_backup_refuses_a_password_that_nobody_would_type() {
    let fake = member();
    for (given, reason) in [
        ("correct horse battery\n", "begins or ends with white space"),
        (" correct horse battery", "begins or ends with white space"),
        ("correct horse\nbattery", "contains a line break"),
        ("correct\u{a0}horse battery", "a special space"),
        ("corre\u{301}ct horse battery", "Unicode NFD"),
    ] {
        assert_says(&back_up(&fake, given), reason);
    }
    assert_says(&back_up(&fake, "corr\u{e9}ct horse battery"), "2 guests");
}

#[test]
fn a_restore_finds_the_password_that_1_1_0_really_used() {
    let fake = member();
    let archive = Archive::open(sealed(&fake).as_bytes(), &password()).unwrap();
    for (used, written_down) in [
        ("correct horse battery\n", PASSWORD),
        (" correct horse battery ", PASSWORD),
        (PASSWORD, "correct horse battery\n"),
        ("corre\u{301}ct horse battery", "corr\u{e9}ct horse battery"),
        ("718046013230", "012345670123456"),
    ] {
        let result = restore(
            &fake,
            &archive.seal(&used.into()).unwrap(),
            &json!({"only": ["100"], "password": written_down}),
        );
        assert_says(&result, "already");
        assert!(
            result["warnings"].to_string().contains("was encrypted with the given password"),
            "{result:?}"
        );
    }
}
