//! Whether the disks that are wiped are those that were meant, and the file system fits them.

use super::super::answer::{Btrfs, Disks, Lvm, Zfs};
use super::super::disks::doubtful;

/// File system and RAID level, with the fewest disks that it takes.
const RAIDS: [(&str, &str, usize); 9] = [
    ("zfs", "raid0", 1),
    ("zfs", "raid1", 2),
    ("zfs", "raid10", 4),
    ("zfs", "raidz-1", 3),
    ("zfs", "raidz-2", 4),
    ("zfs", "raidz-3", 5),
    ("btrfs", "raid0", 1),
    ("btrfs", "raid1", 2),
    ("btrfs", "raid10", 4),
];

/// What a person should know before these disks are wiped. `count` is how many are meant, if that is known.
pub fn remark(disks: &Disks, count: Option<usize>) -> Option<String> {
    let word = doubtful(disks, count.is_some())?;
    Some(format!(
        "{word} may be another disk when the installer starts, and is wiped then. Where the machine has a disk with data, set pve_install_disks \
         to serial numbers, as in ID_SERIAL_SHORT=S4XX01 (on the disk's label, or by `lsblk --nodeps -o NAME,SERIAL`)"
    ))
}

/// Everything that prevents it. `count` is how many disks are meant, if that is known.
pub fn faults(disks: &Disks, count: Option<usize>, faults: &mut Vec<String>) {
    match (disks.disk_list.is_empty(), disks.filter.is_empty()) {
        (true, true) => faults.push("no disks are given: set pve_install_disks".to_owned()),
        (false, false) => {
            faults.push(
                "the answer file has disk-list and filter, and the installer takes one: remove one"
                    .to_owned(),
            );
        }
        _ => {}
    }
    let names = disks.disk_list.iter().chain(disks.filter.values());
    faults.extend(names.filter_map(|name| crate::provision::disks::ensure_no_card(name).err()));
    for name in &disks.disk_list {
        if !is_disk(name) {
            faults.push(format!(
                "disk {name:?} is not a whole disk by the kernel's name, as in \"sda\" or \"nvme0n1\""
            ));
        }
    }
    for (index, name) in disks.disk_list.iter().enumerate() {
        if disks.disk_list[..index].contains(name) {
            faults.push(format!("disk {name:?} is given twice"));
        }
    }
    for (property, pattern) in &disks.filter {
        super::property(property, pattern, faults);
    }
    let count = count.or(Some(disks.disk_list.len()).filter(|count| *count > 0));
    file_system(disks, count, faults);
    if let Some(lvm) = &disks.lvm {
        sizes(lvm, faults);
    }
    if let Some(zfs) = &disks.zfs {
        of_zfs(zfs, faults);
    }
    if let Some(Btrfs { compress, hdsize, .. }) = &disks.btrfs {
        word("btrfs.compress", compress, &["on", "off", "zlib", "lzo", "zstd"], faults);
        at_least("btrfs.hdsize", *hdsize, 2.0, faults);
    }
    word("filter-match", &disks.filter_match, &["any", "all"], faults);
}

fn of_zfs(zfs: &Zfs, faults: &mut Vec<String>) {
    word("zfs.compress", &zfs.compress, &["on", "off", "lzjb", "lz4", "zle", "gzip", "zstd"], faults);
    word("zfs.checksum", &zfs.checksum, &["on", "fletcher4", "sha256"], faults);
    at_least("zfs.hdsize", zfs.hdsize, 2.0, faults);
    let numbers = [
        ("ashift", zfs.ashift, 9..=16),
        ("copies", zfs.copies, 1..=3),
        ("arc-max", zfs.arc_max, 64..=u32::MAX),
    ];
    for (name, number, range) in numbers {
        if let Some(number) = number.filter(|number| !range.contains(number)) {
            faults.push(format!(
                "zfs.{name} is {number}: the installer takes {} to {}",
                range.start(),
                range.end()
            ));
        }
    }
}

fn word(name: &str, given: &Option<String>, known: &[&str], faults: &mut Vec<String>) {
    if let Some(given) = given.as_ref().filter(|given| !known.contains(&given.as_str())) {
        faults.push(format!("{name} is {given:?}: use one of {}", known.join(", ")));
    }
}

/// Sizes are in GiB.
fn at_least(name: &str, size: Option<f64>, least: f64, faults: &mut Vec<String>) {
    if let Some(size) = size.filter(|size| !(*size >= least && size.is_finite())) {
        faults.push(format!("{name} is {size} GiB: {least} at least"));
    }
}

fn file_system(disks: &Disks, count: Option<usize>, faults: &mut Vec<String>) {
    let Disks { filesystem, zfs, btrfs, lvm, .. } = disks;
    let given = [("zfs", zfs.is_some()), ("btrfs", btrfs.is_some()), ("lvm", lvm.is_some())];
    let own = match filesystem.as_str() {
        "ext4" | "xfs" => "lvm",
        "zfs" | "btrfs" => filesystem,
        other => {
            faults.push(format!("file system {other:?} is not one of ext4, xfs, zfs, btrfs"));
            return;
        }
    };
    let raid = zfs.as_ref().and_then(|zfs| zfs.raid.as_ref());
    let raid = raid.or(btrfs.as_ref().and_then(|btrfs| btrfs.raid.as_ref()));
    for (name, _) in given.iter().filter(|(name, is_given)| *is_given && *name != own) {
        faults.push(match raid {
            Some(raid) if own == "lvm" => {
                format!("{filesystem} does not support RAID level {raid:?}: use zfs or btrfs")
            }
            _ => format!(
                "the answer file has settings of {name}, which {filesystem} does not know: remove them"
            ),
        });
    }
    if own == "lvm" {
        if let Some(count) = count.filter(|count| *count > 1) {
            faults.push(format!(
                "{filesystem} takes one disk, and {count} are given: use zfs or btrfs for several"
            ));
        }
        return;
    }
    let Some(level) = raid.map(|raid| raid.to_lowercase()) else {
        faults.push(format!("{filesystem} needs a RAID level, as in \"raid1\": set pve_install_raid"));
        return;
    };
    let Some((.., fewest)) = RAIDS.iter().find(|(of, name, _)| of == filesystem && *name == level) else {
        let levels = RAIDS.iter().filter(|(of, ..)| of == filesystem).map(|(_, name, _)| *name);
        let levels: Vec<&str> = levels.collect();
        faults.push(format!(
            "{filesystem} does not support RAID level {level:?}: use one of {}",
            levels.join(", ")
        ));
        return;
    };
    match count {
        Some(count) if count < *fewest => {
            faults.push(format!("{filesystem} {level} needs {fewest} disks, and {count} are given"));
        }
        Some(count) if level == "raid10" && count % 2 == 1 => {
            faults.push(format!("{filesystem} {level} needs an even number of disks, and {count} are given"));
        }
        _ => {}
    }
}

/// As the installer bounds them.
fn sizes(lvm: &Lvm, faults: &mut Vec<String>) {
    let all = [
        ("lvm.hdsize", lvm.hdsize, 2.0),
        ("lvm.swapsize", lvm.swapsize, 0.0),
        ("lvm.maxroot", lvm.maxroot, 2.0),
        ("lvm.maxvz", lvm.maxvz, 0.0),
        ("lvm.minfree", lvm.minfree, 0.0),
    ];
    for (name, size, least) in all {
        at_least(name, size, least, faults);
    }
    if let (Some(swap), Some(disk)) = (lvm.swapsize, lvm.hdsize)
        && swap > disk / 2.0
    {
        faults.push(format!(
            "lvm.swapsize is {swap} GiB: no more than half of lvm.hdsize, which is {disk} GiB"
        ));
    }
}

/// The installer takes every disk whose path ends so: less than a whole name could be another disk's.
pub(super) fn is_disk(name: &str) -> bool {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|letter| letter.is_ascii_digit());
    if let Some((controller, space)) = name.strip_prefix("nvme").and_then(|rest| rest.split_once('n')) {
        return is_digits(controller) && is_digits(space);
    }
    if let Some(number) = name.strip_prefix("mmcblk") {
        return is_digits(number);
    }
    let letters = ["sd", "vd", "xvd", "hd"].iter().find_map(|start| name.strip_prefix(start));
    letters.is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|letter| letter.is_ascii_lowercase()))
}
