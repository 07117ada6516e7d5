//! What goes into the file, and which files are opened.

use std::io::Write;

use fake::fixtures::{assert_unchanged, records, state};
use flate2::Compression;
use flate2::write::GzEncoder;

use super::*;
use crate::archive::encrypt;

fn encrypted(tar: &[u8]) -> Vec<u8> {
    let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
    packer.write_all(tar).unwrap();
    encrypt(&packer.finish().unwrap(), &password()).unwrap().into_bytes()
}

fn refusal(file: &[u8]) -> String {
    format!("{:#}", Archive::open(file, &password()).err().expect("it is refused"))
}

#[test]
fn an_archive_has_all_that_lasts_and_the_node_stays_as_it_is() {
    let fake = member();
    let before = state(&fake);
    let result = back_up(&fake, PASSWORD);
    assert_unchanged(&fake, &before);
    assert_says(&result, "with pve1, pve2, pve3 and the configuration of 2 guests");
    assert_eq!(
        result["warnings"],
        json!(["the archive lacks the network and package settings of pve3: No route"])
    );
    assert!(records(&fake).contains("backup") && !records(&fake).contains(PASSWORD));

    let archive = Archive::open(result["content"].as_str().unwrap().as_bytes(), &password()).unwrap();
    assert_eq!(archive.text("etc/pve/priv/token.cfg"), "root@pam!ci 0123\n");
    assert_eq!(archive.text("nodes/pve2/etc/hostname"), "pve\n");
    assert_eq!(archive.file("etc/corosync/authkey"), Some(&[7; 256][..]));
    let fleeting = ["/.", "_status", "tmp", "lock"];
    let found =
        Vec::from_iter(archive.entries.keys().filter(|path| fleeting.iter().any(|word| path.contains(word))));
    assert!(found.is_empty(), "{found:?}");
}

#[test]
fn no_archive_is_taken_without_quorum_or_with_a_short_password() {
    let fake = member();
    assert_says(&back_up(&fake, "short"), "at least 12 characters");
    fake.machine().online = Some(["pve1".to_owned()].into());
    fake.machine().start("pve-cluster.service");
    assert_says(&back_up(&fake, PASSWORD), "no quorum");
}

#[test]
fn an_archive_of_version_1_opens_whole_however_it_was_copied() {
    let stored = include_str!("version-1.tar.gz.age");
    let archive = Archive::open(stored.as_bytes(), &password()).unwrap();
    assert_eq!(
        (archive.manifest.cluster.as_str(), archive.manifest.pve_manager.as_str()),
        ("oracle", "9.1.10")
    );
    assert_eq!(archive.guests()[&100].config, GUEST.as_bytes());
    assert_eq!(archive.text("etc/pve/storage.cfg"), STORAGES);
    for copy in ["\r\n", "\r", " \n"].map(|end| format!("\u{feff}\n{}\n", stored.replace('\n', end))) {
        assert!(Archive::open(copy.as_bytes(), &password()).unwrap() == archive);
    }
}

#[test]
fn a_file_that_is_no_whole_archive_is_refused_for_its_reason() {
    let (text, archive) = (sealed(&member()), archive());
    let without = |path: &str| {
        let mut archive = archive.clone();
        archive.entries.remove(path);
        archive.seal(&password()).unwrap().into_bytes()
    };
    let newer = br#"{"format": "sddc.pve archive", "version": 2}"#;
    for (file, reason) in [
        (Vec::new(), "it is not encrypted by age"),
        (tar(&[("a", b"b")]), "it is not encrypted by age"),
        (text.as_bytes()[..text.len() / 2].to_vec(), "damaged or cut short"),
        (archive.seal(&"another password".into()).unwrap().into_bytes(), "the password does not open"),
        (encrypt(b"a letter", &password()).unwrap().into_bytes(), "not an archive of sddc.pve.backup"),
        (encrypted(&tar(&[("a", b"b")])), "not an archive of sddc.pve.backup"),
        (encrypted(&tar(&[("etc/pve/../shadow", b"b")])), "it has the path"),
        (encrypted(&tar(&[("/etc/shadow", b"b")])), "it has the path"),
        (encrypted(&tar(&[("manifest.json", newer)])), "format version 2: open it with a newer"),
        (encrypted(&vec![0; 2 << 20]), "unpacks to more than"),
        (vec![b'a'; (20 << 20) + 1], "larger than 20 MiB"),
        (without("etc/corosync/authkey"), "lacks /etc/corosync/authkey"),
        (without("etc/pve/priv/pve-root-ca.key"), "lacks /etc/pve/priv/pve-root-ca.key"),
    ] {
        assert!(refusal(&file).contains(reason), "{reason}: {}", refusal(&file));
    }
}

#[test]
fn no_changed_character_gives_another_archive() {
    let stored = include_str!("version-1.tar.gz.age").trim().as_bytes();
    for place in (0..stored.len()).step_by(7) {
        let mut file = stored.to_vec();
        file[place] = if file[place] == b'A' { b'B' } else { b'A' };
        assert!(Archive::open(&file, &password()).is_err(), "at {place}");
    }
}
