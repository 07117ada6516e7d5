//! The rules for the name and the disks of a new pool. Proxmox VE and `zpool create` apply them only while they create it
//! (PVE/API2/Disks/ZFS.pm). Performs no I/O.

use anyhow::{bail, ensure};
use formats::disk::{Disk, format_size};

/// The RAID levels of Proxmox VE, each with its minimum number of disks.
const LEVELS: [(&str, usize); 6] =
    [("single", 1), ("mirror", 2), ("raid10", 4), ("raidz", 3), ("raidz2", 4), ("raidz3", 5)];
/// By how many bytes the disks of a group may differ (OpenZFS `zpool_vdev.c`, `ZPOOL_FUZZ`).
const SIZE_TOLERANCE: u64 = 16 << 20;

/// Fails unless Proxmox VE accepts the name for a new pool or a storage (PVE/JSONSchema.pm, `parse_storage_id`).
pub(crate) fn ensure_valid_name(name: &str) -> anyhow::Result<()> {
    let is_valid = name.len() >= 2
        && name.starts_with(|character: char| character.is_ascii_alphabetic())
        && name.ends_with(|character: char| character.is_ascii_alphanumeric())
        && name.chars().all(|character| character.is_ascii_alphanumeric() || "-_.".contains(character));
    ensure!(
        is_valid,
        "{name:?} is not a valid name for a pool or a storage: use at least two letters, digits, hyphens, underscores or dots, \
         beginning with a letter and ending with a letter or digit"
    );
    Ok(())
}

/// Fails unless an existing pool can have the name. ZFS allows more names than Proxmox VE does (OpenZFS `zfs_namecheck.c`).
pub(crate) fn ensure_possible_name(name: &str) -> anyhow::Result<()> {
    let is_possible = name.starts_with(|character: char| character.is_ascii_alphabetic())
        && name.chars().all(|character| character.is_ascii_alphanumeric() || "-_.: ".contains(character));
    ensure!(
        is_possible,
        "{name:?} is not a valid name for a pool: use letters, digits, hyphens, underscores or dots, beginning with a letter"
    );
    Ok(())
}

/// Returns the RAID level of a new pool, or the reason why ZFS cannot create it.
pub(crate) fn raid_level(
    pool: &str,
    requested: Option<&str>,
    disks: &[&Disk],
) -> anyhow::Result<&'static str> {
    ensure_valid_name(pool)?;
    let is_reserved =
        ["mirror", "raidz", "draid", "spare"].iter().any(|word| pool.starts_with(word)) || pool == "log";
    ensure!(!is_reserved, "ZFS reserves the name {pool:?}: choose another name for the pool");
    let count = disks.len();
    let name = match (requested, count) {
        (Some(name), _) => name,
        (None, 1) => "single",
        (None, 2) => "mirror",
        (None, _) => bail!(
            "{count} disks can form a pool in several ways: set pve_zfs_raid, for example to raid10 or raidz"
        ),
    };
    let Some((level, minimum)) = LEVELS.into_iter().find(|(level, _)| *level == name) else {
        bail!("{name:?} is not a RAID level");
    };
    ensure!(
        count >= minimum,
        "{level} needs at least {minimum} disks: list more disks, or change pve_zfs_raid"
    );
    ensure!(level != "single" || count == 1, "single takes one disk, not {count}: change pve_zfs_raid");
    ensure!(
        level != "raid10" || count.is_multiple_of(2),
        "raid10 needs an even number of disks, not {count}"
    );
    for group in disks.chunks(if level == "raid10" { 2 } else { count }) {
        if let Some(other) = group.iter().find(|disk| disk.size.abs_diff(group[0].size) > SIZE_TOLERANCE) {
            let [first, other] =
                [group[0], other].map(|disk| format!("{} ({})", disk.path, format_size(disk.size)));
            bail!(
                "{first} and {other} differ in size, which Proxmox VE does not accept for {level}: list disks of the same size"
            );
        }
    }
    Ok(level)
}

/// Returns the arguments of `zpool create` that arrange the disks as Proxmox VE does for this level.
pub(crate) fn groups(level: &str, disks: &[Disk]) -> String {
    let paths: Vec<&str> = disks.iter().map(|disk| disk.path.as_str()).collect();
    match level {
        "single" => paths.join(" "),
        "raid10" => {
            paths.chunks(2).map(|pair| format!("mirror {}", pair.join(" "))).collect::<Vec<_>>().join(" ")
        }
        _ => format!("{level} {}", paths.join(" ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_level_must_suit_the_disks() {
        for (level, gigabytes, expected) in [
            (None, &[8][..], "single"),
            (None, &[8, 8], "mirror"),
            (None, &[8, 8, 8], "3 disks can form a pool in several ways"),
            (None, &[8, 9], " (8.0 GB) and  (9.0 GB) differ in size"),
            (Some("raidz"), &[8, 8, 8], "raidz"),
            (Some("raidz2"), &[8, 8, 8], "raidz2 needs at least 4 disks"),
            (Some("single"), &[8, 8], "single takes one disk"),
            (Some("raid10"), &[8, 8, 9, 9], "raid10"),
            (Some("raid10"), &[8, 9, 8, 9], " (8.0 GB) and  (9.0 GB) differ in size"),
            (Some("raid10"), &[8; 5], "raid10 needs an even number"),
        ] {
            let disks: Vec<_> =
                gigabytes.iter().map(|size| Disk { size: size * 1_000_000_000, ..Disk::default() }).collect();
            match raid_level("tank", level, &Vec::from_iter(&disks)) {
                Ok(actual) => assert_eq!(actual, expected),
                Err(error) => {
                    assert!(expected.contains(' ') && error.to_string().starts_with(expected), "{error}")
                }
            }
        }
    }

    #[test]
    fn names_that_proxmox_ve_or_zfs_rejects_are_refused() {
        assert!(ensure_valid_name("tank_1.a-b").is_ok());
        for name in ["", "t", "1tank", "tank-", "rpool/data", "-f", "a b", "tänk"] {
            assert!(ensure_valid_name(name).is_err(), "{name}");
        }
        for name in ["mirror1", "z", "tank_"] {
            assert!(
                ensure_possible_name(name).is_ok() && raid_level(name, None, &[&Disk::default()]).is_err()
            );
        }
        assert!(["", "-f", "rpool/data"].iter().all(|name| ensure_possible_name(name).is_err()));
    }
}
