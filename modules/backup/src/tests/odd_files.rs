//! Tests that an unusual file affects only itself. The commands run in a real shell, on a directory that stands for a
//! member's root.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::Command;

use super::restoring::{inventory, restore};
use super::*;
use crate::member_files::{self, MASKED, MemberFiles};

fn root() -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    for directory in ["etc/modprobe.d", "etc/network", "srv/interfaces"] {
        fs::create_dir_all(root.path().join(directory)).unwrap();
    }
    fs::write(root.path().join("etc/network/interfaces"), "auto lo\n").unwrap();
    root
}

fn read(root: &Path, hangs: impl Fn(&str) -> bool) -> MemberFiles {
    let member = member_files::read_with(|command| {
        anyhow::ensure!(!hangs(command), "timed out");
        let command = command.replace(" /etc", " etc").replace(" /usr", " usr").replace("%p", "/%p");
        let output = Command::new("sh").args(["-c", &command]).current_dir(root).output()?;
        Ok((output.stdout, String::from_utf8(output.stderr)?.replace("find: '", "find: '/")))
    });
    member.unwrap()
}

#[test]
fn each_odd_file_is_archived_or_recorded_and_the_others_are_kept() {
    let root = root();
    let path = |name: &str| root.path().join("etc/modprobe.d").join(name);
    fs::write(root.path().join("srv/interfaces/vlan"), "auto vlan5\n").unwrap();
    symlink("../../srv/interfaces", root.path().join("etc/network/interfaces.d")).unwrap();
    symlink("fstab", root.path().join("etc/fstab")).unwrap();
    fs::write(path("huge"), vec![0; (256 << 10) + 1]).unwrap();
    fs::write(path("").join(OsStr::from_bytes(b"n\xe4me\n")), "latin").unwrap();
    UnixListener::bind(path("socket")).unwrap();
    assert!(Command::new("mkfifo").arg(path("pipe")).status().unwrap().success());
    for (name, target) in [
        ("masked", "/dev/null"),
        ("dangling", "missing"),
        ("loop", "loop"),
        ("directory", "../../srv"),
        ("to-huge", "huge"),
        ("linked", "../network/interfaces"),
    ] {
        symlink(target, path(name)).unwrap();
    }

    let member = read(root.path(), |_| false);

    assert_eq!(
        member.files.iter().map(|(path, bytes)| (path.as_str(), &bytes[..])).collect::<Vec<_>>(),
        [
            ("/etc/modprobe.d/linked", &b"auto lo\n"[..]),
            ("/etc/modprobe.d/n\\xe4me\n", b"latin"),
            ("/etc/network/interfaces", b"auto lo\n"),
            ("/etc/network/interfaces.d/vlan", b"auto vlan5\n"),
        ]
    );
    assert_eq!(
        json!(member.omitted),
        json!({
            "/etc/fstab": "an unreadable path: Too many levels of symbolic links",
            "/etc/modprobe.d/dangling": "a symbolic link to \"missing\"",
            "/etc/modprobe.d/directory": "a symbolic link to \"../../srv\"",
            "/etc/modprobe.d/huge": "a file of more than 256 KiB",
            "/etc/modprobe.d/loop": "a symbolic link to \"loop\"",
            "/etc/modprobe.d/masked": MASKED,
            "/etc/modprobe.d/pipe": "a device, socket or pipe",
            "/etc/modprobe.d/socket": "a device, socket or pipe",
            "/etc/modprobe.d/to-huge": "a symbolic link to \"huge\"",
        })
    );
}

#[test]
fn links_are_not_followed_if_that_hangs() {
    let root = root();
    symlink("../network/interfaces", root.path().join("etc/modprobe.d/linked")).unwrap();
    let member = read(root.path(), |command| command.starts_with("find -L"));
    assert_eq!(member.files.keys().collect::<Vec<_>>(), ["/etc/network/interfaces"]);
    assert_eq!(member.omitted.keys().collect::<Vec<_>>(), ["/etc/modprobe.d/linked"]);
}

#[test]
fn largest_files_are_left_out_of_a_member_that_has_too_much() {
    let root = root();
    for number in 0..5 {
        fs::write(root.path().join(format!("etc/modprobe.d/{number}")), vec![0; (250 + number) << 10])
            .unwrap();
    }
    assert_eq!(read(root.path(), |_| false).omitted.keys().collect::<Vec<_>>(), ["/etc/modprobe.d/4"]);
}

#[test]
fn omitted_files_are_recorded_and_all_but_masks_are_reported() {
    let fake = member();
    let warnings = back_up(&fake, PASSWORD)["warnings"].to_string();
    assert!(warnings.contains("/etc/fstab") && !warnings.contains("masked.conf"), "{warnings}");
    let omitted = archive().manifest.omitted;
    assert_eq!(omitted["nodes/pve2/etc/modprobe.d/masked.conf"], MASKED);
    assert!(omitted.contains_key("nodes/pve3"), "{omitted:?}");
}

#[test]
fn name_in_pmxcfs_that_is_not_utf8_is_reported_by_backup_and_restore() {
    let (original, fake) = (member(), fresh_node(1));
    fs::write(original.path("/etc/pve").join(OsStr::from_bytes(b"n\xe4me")), "x").unwrap();
    let backup = back_up(&original, PASSWORD);
    let restored = restore(&fake, backup["content"].as_str().unwrap(), &inventory(&fake));
    assert_msg_contains(&restored, "pve1 has restored cluster");
    for result in [backup, restored] {
        assert!(result["warnings"].to_string().contains("name is not valid UTF-8"), "{result:?}");
    }
}
