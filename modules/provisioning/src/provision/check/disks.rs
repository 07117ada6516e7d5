//! Checks that the answer file selects the intended disks, and that the file system settings suit them.

use super::super::answer::{Btrfs, Disks, Lvm, Zfs};
use super::super::disks::unreliable_selector;

/// The supported combinations of file system and RAID level, each with its minimum number of disks.
const RAID_LEVELS: [(&str, &str, usize); 9] = [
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

/// Returns a warning if the selection might wipe the wrong disk. `count` is the number of selected disks, if known.
pub fn selection_warning(disks: &Disks, count: Option<usize>) -> Option<String> {
    let selector = unreliable_selector(disks, count.is_some())?;
    Some(format!(
        "{selector} may select a different disk when the installer starts, and that disk would be wiped. If the machine \
         has a disk with data, set pve_install_disks to serial numbers, such as ID_SERIAL_SHORT=S4XX01 (see the \
         disk's label or `lsblk --nodeps -o NAME,SERIAL`)"
    ))
}

/// Collects every problem with the disk setup. `count` is the number of selected disks, if known.
pub fn validate(disks: &Disks, count: Option<usize>, problems: &mut Vec<String>) {
    match (disks.disk_list.is_empty(), disks.filter.is_empty()) {
        (true, true) => problems.push("no disks are specified: set pve_install_disks".to_owned()),
        (false, false) => {
            problems.push(
                "the answer file has both disk-list and filter, but the installer accepts only one: remove one of \
                 them"
                    .to_owned(),
            );
        }
        _ => {}
    }
    let names = disks.disk_list.iter().chain(disks.filter.values());
    problems.extend(names.filter_map(|name| crate::provision::disks::ensure_not_mmc(name).err()));
    for name in &disks.disk_list {
        if !is_kernel_disk_name(name) {
            problems.push(format!(
                "disk {name:?} is not the kernel name of a whole disk, such as \"sda\" or \"nvme0n1\""
            ));
        }
    }
    for (index, name) in disks.disk_list.iter().enumerate() {
        if disks.disk_list[..index].contains(name) {
            problems.push(format!("disk {name:?} is listed twice"));
        }
    }
    for (property, pattern) in &disks.filter {
        super::check_property(property, pattern, problems);
    }
    let count = count.or(Some(disks.disk_list.len()).filter(|count| *count > 0));
    check_file_system(disks, count, problems);
    if let Some(lvm) = &disks.lvm {
        check_lvm_sizes(lvm, problems);
    }
    if let Some(zfs) = &disks.zfs {
        check_zfs(zfs, problems);
    }
    if let Some(Btrfs { compress, hdsize, .. }) = &disks.btrfs {
        check_choice("btrfs.compress", compress, &["on", "off", "zlib", "lzo", "zstd"], problems);
        check_minimum_size("btrfs.hdsize", *hdsize, 2.0, problems);
    }
    check_choice("filter-match", &disks.filter_match, &["any", "all"], problems);
}

fn check_zfs(zfs: &Zfs, problems: &mut Vec<String>) {
    check_choice(
        "zfs.compress",
        &zfs.compress,
        &["on", "off", "lzjb", "lz4", "zle", "gzip", "zstd"],
        problems,
    );
    check_choice("zfs.checksum", &zfs.checksum, &["on", "fletcher4", "sha256"], problems);
    check_minimum_size("zfs.hdsize", zfs.hdsize, 2.0, problems);
    let numbers = [
        ("ashift", zfs.ashift, 9..=16),
        ("copies", zfs.copies, 1..=3),
        ("arc-max", zfs.arc_max, 64..=u32::MAX),
    ];
    for (name, number, range) in numbers {
        if let Some(number) = number.filter(|number| !range.contains(number)) {
            problems.push(format!(
                "zfs.{name} is {number}: use a value from {} to {}",
                range.start(),
                range.end()
            ));
        }
    }
}

fn check_choice(name: &str, value: &Option<String>, choices: &[&str], problems: &mut Vec<String>) {
    if let Some(value) = value.as_ref().filter(|value| !choices.contains(&value.as_str())) {
        problems.push(format!("{name} is {value:?}: use one of {}", choices.join(", ")));
    }
}

/// Checks that a size in GiB is not below its minimum.
fn check_minimum_size(name: &str, size: Option<f64>, minimum: f64, problems: &mut Vec<String>) {
    if let Some(size) = size.filter(|size| !(*size >= minimum && size.is_finite())) {
        problems.push(format!("{name} is {size} GiB, but must be at least {minimum} GiB"));
    }
}

fn check_file_system(disks: &Disks, count: Option<usize>, problems: &mut Vec<String>) {
    let Disks { filesystem, zfs, btrfs, lvm, .. } = disks;
    let sections = [("zfs", zfs.is_some()), ("btrfs", btrfs.is_some()), ("lvm", lvm.is_some())];
    let options_key = match filesystem.as_str() {
        "ext4" | "xfs" => "lvm",
        "zfs" | "btrfs" => filesystem,
        other => {
            problems.push(format!("file system {other:?} is not one of ext4, xfs, zfs, btrfs"));
            return;
        }
    };
    let raid = zfs.as_ref().and_then(|zfs| zfs.raid.as_ref());
    let raid = raid.or(btrfs.as_ref().and_then(|btrfs| btrfs.raid.as_ref()));
    for (name, _) in sections.iter().filter(|(name, is_given)| *is_given && *name != options_key) {
        problems.push(match raid {
            Some(raid) if options_key == "lvm" => {
                format!("{filesystem} does not support RAID level {raid:?}: use zfs or btrfs")
            }
            _ => format!(
                "the answer file has {name} settings, which do not apply to {filesystem}: remove them"
            ),
        });
    }
    if options_key == "lvm" {
        if let Some(count) = count.filter(|count| *count > 1) {
            problems.push(format!(
                "{filesystem} supports only one disk, but {count} are specified: use zfs or btrfs for several disks"
            ));
        }
        return;
    }
    let Some(level) = raid.map(|raid| raid.to_lowercase()) else {
        problems.push(format!("{filesystem} needs a RAID level, such as \"raid1\": set pve_install_raid"));
        return;
    };
    let Some((.., min_disks)) =
        RAID_LEVELS.iter().find(|(kind, name, _)| kind == filesystem && *name == level)
    else {
        let levels = RAID_LEVELS.iter().filter(|(kind, ..)| kind == filesystem).map(|(_, name, _)| *name);
        let levels: Vec<&str> = levels.collect();
        problems.push(format!(
            "{filesystem} does not support RAID level {level:?}: use one of {}",
            levels.join(", ")
        ));
        return;
    };
    match count {
        Some(count) if count < *min_disks => {
            problems.push(format!(
                "{filesystem} {level} needs at least {min_disks} disks, but the selection has {count}"
            ));
        }
        Some(count) if level == "raid10" && count % 2 == 1 => {
            problems.push(format!(
                "{filesystem} {level} needs an even number of disks, but the selection has {count}"
            ));
        }
        _ => {}
    }
}

/// Checks the LVM sizes against the installer's limits.
fn check_lvm_sizes(lvm: &Lvm, problems: &mut Vec<String>) {
    let sizes = [
        ("lvm.hdsize", lvm.hdsize, 2.0),
        ("lvm.swapsize", lvm.swapsize, 0.0),
        ("lvm.maxroot", lvm.maxroot, 2.0),
        ("lvm.maxvz", lvm.maxvz, 0.0),
        ("lvm.minfree", lvm.minfree, 0.0),
    ];
    for (name, size, minimum) in sizes {
        check_minimum_size(name, size, minimum, problems);
    }
    if let (Some(swap), Some(disk)) = (lvm.swapsize, lvm.hdsize)
        && swap > disk / 2.0
    {
        problems.push(format!(
            "lvm.swapsize is {swap} GiB, but must not exceed half of lvm.hdsize, which is {disk} GiB"
        ));
    }
}

/// Returns whether this is the complete kernel name of a disk. The installer selects every disk whose path ends with
/// the name, so a partial name could match another disk.
pub(super) fn is_kernel_disk_name(name: &str) -> bool {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if let Some((controller, namespace)) = name.strip_prefix("nvme").and_then(|rest| rest.split_once('n')) {
        return is_digits(controller) && is_digits(namespace);
    }
    if let Some(number) = name.strip_prefix("mmcblk") {
        return is_digits(number);
    }
    let letters = ["sd", "vd", "xvd", "hd"].iter().find_map(|prefix| name.strip_prefix(prefix));
    letters.is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|byte| byte.is_ascii_lowercase()))
}
