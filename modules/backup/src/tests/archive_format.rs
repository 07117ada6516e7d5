//! Tests what an archive contains, and which files are accepted as archives.

use std::io::Write;

use fake::fixtures::{assert_unchanged, records, state};
use flate2::Compression;
use flate2::write::GzEncoder;

use super::*;
use crate::archive::encrypt;

fn encrypted(tar: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(tar).unwrap();
    encrypt(&encoder.finish().unwrap(), &password()).unwrap().into_bytes()
}

fn open_error(file: &[u8]) -> String {
    format!("{:#}", Archive::open(file, &password()).err().expect("the file should be rejected"))
}

#[test]
fn backup_archives_all_persistent_files_and_leaves_the_node_unchanged() {
    let fake = member();
    let before = state(&fake);
    let result = back_up(&fake, PASSWORD);
    assert_unchanged(&fake, &before);
    assert_msg_contains(
        &result,
        "with pve1, pve2, pve3 and the configuration of 2 guests, but no guest disks",
    );
    assert_eq!(
        result["warnings"],
        json!([
            "the archive contains the settings of pve2, except for \"/etc/fstab\" (an unreadable file)",
            "the archive does not contain the network and package settings of pve3: No route"
        ])
    );
    assert!(records(&fake).contains("backup") && !records(&fake).contains(PASSWORD));

    let archive = Archive::open(result["content"].as_str().unwrap().as_bytes(), &password()).unwrap();
    assert_eq!(archive.text("etc/pve/priv/token.cfg"), "root@pam!ci 0123\n");
    assert_eq!(archive.text("nodes/pve2/etc/hostname"), "pve\n");
    assert_eq!(archive.file("etc/corosync/authkey"), Some(&[7; 256][..]));
    let transient = ["/.", "_status", "tmp", "lock"];
    let unexpected: Vec<_> = archive
        .entries
        .keys()
        .filter(|path| transient.iter().any(|fragment| path.contains(fragment)))
        .collect();
    assert!(unexpected.is_empty(), "{unexpected:?}");
}

#[test]
fn backup_is_refused_without_quorum_or_with_a_short_password() {
    let fake = member();
    assert_msg_contains(&back_up(&fake, "short"), "at least 12 characters");
    fake.machine().online = Some(["pve1".to_owned()].into());
    fake.machine().start("pve-cluster.service");
    assert_msg_contains(&back_up(&fake, PASSWORD), "no quorum");
}

#[test]
fn version_1_archive_opens_despite_changed_line_endings() {
    let stored = include_str!("version-1.tar.gz.age");
    let archive = Archive::open(stored.as_bytes(), &password()).unwrap();
    assert_eq!(
        (archive.manifest.cluster.as_str(), archive.manifest.pve_manager.as_str()),
        ("oracle", "9.1.10")
    );
    assert_eq!(archive.guests()[&100].config, GUEST.as_bytes());
    assert_eq!(archive.text("etc/pve/storage.cfg"), STORAGES);
    for copy in
        ["\r\n", "\r", " \n"].map(|line_ending| format!("\u{feff}\n{}\n", stored.replace('\n', line_ending)))
    {
        assert!(Archive::open(copy.as_bytes(), &password()).unwrap() == archive);
    }
}

#[test]
fn invalid_archive_is_rejected_with_the_specific_reason() {
    let (text, archive) = (archive_text(&member()), archive());
    let without = |path: &str| {
        let mut archive = archive.clone();
        archive.entries.remove(path);
        archive.to_encrypted(&password()).unwrap().into_bytes()
    };
    let newer = br#"{"format": "sddc.pve archive", "version": 2}"#;
    for (file, reason) in [
        (Vec::new(), "it is not encrypted with age"),
        (tar(&[("a", b"b")]), "it is not encrypted with age"),
        (text.as_bytes()[..text.len() / 2].to_vec(), "damaged or truncated"),
        (archive.to_encrypted(&"another password".into()).unwrap().into_bytes(), "the password is wrong"),
        (
            encrypt(b"a letter", &password()).unwrap().into_bytes(),
            "not an archive created by sddc.pve.backup",
        ),
        (encrypted(&tar(&[("a", b"b")])), "not an archive created by sddc.pve.backup"),
        (encrypted(&tar(&[("etc/pve/../shadow", b"b")])), "it contains the unsafe path"),
        (encrypted(&tar(&[("/etc/shadow", b"b")])), "it contains the unsafe path"),
        (encrypted(&tar(&[("manifest.json", newer)])), "format version 2: open it with a newer"),
        (encrypted(&vec![0; 2 << 20]), "unpacks to more than"),
        (vec![b'a'; (20 << 20) + 1], "larger than the limit of 20 MiB"),
        (without("etc/corosync/authkey"), "does not contain /etc/corosync/authkey"),
        (without("etc/pve/priv/pve-root-ca.key"), "does not contain /etc/pve/priv/pve-root-ca.key"),
    ] {
        assert!(open_error(&file).contains(reason), "{reason}: {}", open_error(&file));
    }
}

#[test]
fn archive_with_one_changed_character_is_rejected() {
    let stored = include_str!("version-1.tar.gz.age").trim().as_bytes();
    for offset in (0..stored.len()).step_by(7) {
        let mut file = stored.to_vec();
        file[offset] = if file[offset] == b'A' { b'B' } else { b'A' };
        assert!(Archive::open(&file, &password()).is_err(), "at offset {offset}");
    }
}
