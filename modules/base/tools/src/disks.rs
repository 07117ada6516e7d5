//! Lists a node's disks through Proxmox VE and determines whether they are empty. Only [`clear`] and [`clear_ranges`] write to a disk.
//!
//! Proxmox VE considers any disk without a known signature to be empty (PVE/Diskmanage.pm), and `pveceph osd create`
//! overwrites it. However, a disk that a guest writes to directly, or a raw database volume, may have no signature
//! either. This module therefore treats a disk as empty only if it is not in use, no guest configuration refers to it,
//! and it contains only zeros at both ends, where real data would start or end.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Seek, SeekFrom, Write};
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::disk::{Disk, DiskProblem, format_size};
use formats::storages::{self, Storages};
use host::{Access, File};
use host::{Cmd, Node};
use serde_json::Value;

use crate::guests::Kind;

/// The number of bytes at the start of a disk that `pveceph osd create` overwrites.
const HEAD_SIZE: u64 = 200 << 20;
/// The number of bytes at the end of a disk that hold the backup partition table and RAID signatures.
const TAIL_SIZE: u64 = 1 << 20;
const BLOCK_SIZE: usize = 1 << 20;
const NAME_DIRS: [&str; 2] = ["/dev/disk/by-id", "/dev/disk/by-path"];
const ALL_GUESTS: [Kind; 2] = [Kind::Qemu, Kind::Lxc];
/// Timeout for reading the signatures of a device. It must be long enough for a slow disk.
const WIPEFS_TIMEOUT: Duration = Duration::from_secs(20);

/// The reason why a disk cannot be used, as its kind and its description.
type Problem = (DiskProblem, String);

/// Lists all disks that Proxmox VE can use for an OSD or a ZFS pool, whether or not they are empty.
pub fn list(node: &Node, own_name: &str, timeout: Duration) -> anyhow::Result<Vec<Disk>> {
    let disk_entries = entries(node, own_name, timeout)?;
    let referenced = guest_devices(node, own_name, &ALL_GUESTS)?;
    let mut disks = Vec::new();
    for entry in &disk_entries {
        let mut disk = parse(entry);
        if disk.device.is_empty() {
            continue;
        }
        disk.names = persistent_names(node, &disk.device)?;
        disk.path = disk.names.first().cloned().unwrap_or_else(|| disk.device.clone());
        let problem = match reported_use(entry) {
            Some(usage) => Some(active_use(node, &disk)?.map_or(usage, |text| (DiskProblem::InUse, text))),
            None => find_problem(node, &disk, &referenced)?,
        };
        (disk.problem_kind, disk.problem) = problem.unzip();
        let mentions_zfs = |text: &str| text == "ZFS" || text.contains("zfs_member");
        if entry["used"].as_str().into_iter().chain(disk.problem.as_deref()).any(mentions_zfs)
            && let Some(pool) = pool_on(node, &disk.device)
        {
            let usage = if disk.problem_kind == Some(DiskProblem::InUse) { "is in use by" } else { "holds" };
            disk.problem = Some(format!("it {usage} the ZFS pool {pool}"));
        }
        disks.push(disk);
    }
    Ok(disks)
}

/// Returns the persistent name of each disk that holds an OSD on `member`, or `None` for a disk for which Proxmox VE
/// reports no such name.
pub fn osd_disk_names(node: &Node, member: &str, timeout: Duration) -> anyhow::Result<Vec<Option<String>>> {
    let disk_entries = entries(node, member, timeout)?;
    let osd_disks = disk_entries.iter().filter(|entry| !parse(entry).osds.is_empty());
    Ok(osd_disks.map(|entry| entry["by_id_link"].as_str().map(str::to_owned)).collect())
}

fn entries(node: &Node, member: &str, timeout: Duration) -> anyhow::Result<Vec<Value>> {
    let path = format!("/nodes/{member}/disks/list");
    // S.M.A.R.T. data is not needed, and a failing disk may take a long time to provide it.
    let args = ["get", &path, "--skipsmart", "1", "--output-format", "json"];
    let output = node.run_ok(&Cmd::new("pvesh", args, timeout))?;
    serde_json::from_str(output.stdout.trim()).context("cannot parse the disk list that Proxmox VE returned")
}

/// Fails if an OSD ID appears on two disks. One of them belongs to another Ceph cluster, and `pveceph osd destroy`
/// would wipe both, because it selects disks by ID alone (ceph-volume lvm zap, `--osd-id`).
pub fn ensure_unique_osd_ids(disks: &[Disk]) -> anyhow::Result<()> {
    for (index, disk) in disks.iter().enumerate() {
        for id in &disk.osds {
            if let Some(other) = disks[index + 1..].iter().find(|other| other.osds.contains(id)) {
                anyhow::bail!(
                    "osd.{id} appears to be on both {} and {}, so one of these disks belongs to another Ceph \
                     cluster: remove that disk from the node, or wipe it if its data is no longer needed",
                    disk.path,
                    other.path
                );
            }
        }
    }
    Ok(())
}

/// Returns advice for a disk that is not empty: the commands that wipe it, unless it is in use. `ceph-volume` is
/// installed with the Ceph packages; on a node without it, no encrypted OSD can be open.
pub fn remedy(disk: &Disk, name: &str, has_ceph_volume: bool) -> String {
    if !has_unused_data(disk) && disk.osds.is_empty() {
        return "specify another disk".to_owned();
    }
    // OSD databases that are in use look the same as those left over from a Ceph cluster that no longer exists.
    let condition = if !(disk.databases + disk.logs > 0 && has_ceph_volume) {
        "if its data is no longer needed".to_owned()
    } else {
        format!(
            "it holds OSD databases, and wiping it destroys those OSDs: specify another disk. If you are sure that \
         no OSD listed by \"ceph-volume lvm list {name}\" still exists in Ceph"
        )
    };
    let wipe = match has_ceph_volume {
        true => format!("ceph-volume lvm zap --destroy {name}"),
        // A volume group that spans other disks is not removed, so this disk remains part of that group.
        false if disk.problem_kind == Some(DiskProblem::UnusedLvm) => format!(
            "vgremove --yes $(pvs --noheadings --options vg_name --select pv_count=1 {name}); wipefs --all {name}"
        ),
        false => format!("wipefs --all {name}"),
    };
    // The wipe command leaves all data after the first 10 MiB in place, including the end of the disk.
    let (head, tail) = (HEAD_SIZE >> 20, TAIL_SIZE >> 9);
    format!(
        "{condition}, wipe it by running \"{wipe} && dd if=/dev/zero of={name} bs=1M count={head} && dd if=/dev/zero \
         of={name} count={tail} seek=$(($(blockdev --getsz {name})-{tail}))\" on the node"
    )
}

/// Whether a disk contains data but is not currently in use.
pub fn has_unused_data(disk: &Disk) -> bool {
    matches!(
        disk.problem_kind,
        Some(DiskProblem::UnusedLvm | DiskProblem::UnusedData | DiskProblem::UnknownData)
    )
}

/// Whether two nodes see the same disk, for example on a SAN. Cheap disks of the same model may all report the same
/// `eui`, and virtual machines may have identical serial numbers. All persistent names must therefore match, and one of
/// them must be globally unique.
pub fn is_shared(disk: &Disk, other: &Disk) -> bool {
    let by_id = |disk: &Disk| -> BTreeSet<String> {
        disk.names.iter().filter(|name| name.starts_with(NAME_DIRS[0])).cloned().collect()
    };
    let names = by_id(disk);
    disk.size == other.size && has_unique_name(disk) && names == by_id(other)
}

/// Whether `name`, which is meant for a disk of another node, identifies this disk on every node.
pub fn is_shared_name(disk: &Disk, name: &str) -> bool {
    name.starts_with(NAME_DIRS[0]) && has_unique_name(disk) && disk.names.iter().any(|own| own == name)
}

fn has_unique_name(disk: &Disk) -> bool {
    disk.names.iter().any(|name| name.contains("/wwn-") || name.contains("-eui."))
}

/// Whether a disk contains only leftover data without a known signature.
pub fn has_leftover_data(disk: &Disk) -> bool {
    disk.osds.is_empty() && disk.problem_kind == Some(DiskProblem::UnknownData)
}

/// Overwrites both ends of a disk with zeros, after its OSD has been removed. Fails if the disk is in use.
pub fn clear(node: &Node, disk: &Disk) -> anyhow::Result<()> {
    clear_ranges(node, disk, &[])
}

/// Like [`clear`], but also overwrites these ranges of bytes.
pub fn clear_ranges(node: &Node, disk: &Disk, ranges: &[(u64, u64)]) -> anyhow::Result<()> {
    let write = || {
        let mut file = node.files().open(&disk.device, Access::WriteDevice)?;
        let size = if disk.size == 0 { file.seek(SeekFrom::End(0))? } else { disk.size };
        let zeros = vec![0; BLOCK_SIZE];
        for &(start, end) in ranges.iter().chain(&edge_ranges(size)) {
            let mut position = file.seek(SeekFrom::Start(start))?;
            while position < end {
                let length = usize::try_from(end - position).unwrap_or(BLOCK_SIZE).min(BLOCK_SIZE);
                file.write_all(&zeros[..length])?;
                position += length as u64;
            }
        }
        file.sync()
    };
    write().with_context(|| format!("cannot write to {}", disk.path))
}

/// Checks an empty disk again. Returns the reason why it is no longer empty, or `None` if it still is.
pub fn current_problem(node: &Node, own_name: &str, disk: &Disk) -> anyhow::Result<Option<String>> {
    Ok(find_problem(node, disk, &guest_devices(node, own_name, &ALL_GUESTS)?)?.map(|(_, text)| text))
}

/// Describes what uses a disk at this moment, if anything does. The disk need not be empty.
pub fn current_use(node: &Node, own_name: &str, disk: &Disk) -> anyhow::Result<Option<String>> {
    let problem = find_problem(node, disk, &guest_devices(node, own_name, &ALL_GUESTS)?)?;
    let is_use = |(kind, _): &Problem| matches!(kind, DiskProblem::InUse | DiskProblem::Unreadable);
    Ok(problem.filter(is_use).map(|(_, text)| text))
}

fn parse(entry: &Value) -> Disk {
    let text = |key: &str| entry[key].as_str().unwrap_or_default().trim().to_owned();
    // The API encodes numbers as strings in some fields and as JSON numbers in others.
    let number = |value: &Value| value.as_u64().or_else(|| value.as_str()?.parse().ok());
    let osds = entry["osdid-list"].as_array().into_iter().flatten();
    let osds: Vec<u32> = osds.filter_map(|id| u32::try_from(number(id)?).ok()).collect();
    let count = |key: &str| number(&entry[key]).and_then(|count| u32::try_from(count).ok()).unwrap_or(0);
    let single_osd = number(&entry["osdid"]).and_then(|id| u32::try_from(id).ok());
    Disk {
        device: text("devpath"),
        size: number(&entry["size"]).unwrap_or(0),
        kind: text("type"),
        model: Some(text("model")).filter(|model| model != "unknown").unwrap_or_default(),
        osds: if osds.is_empty() { single_osd.into_iter().collect() } else { osds },
        databases: count("db"),
        logs: count("wal"),
        ..Disk::default()
    }
}

/// Describes what the disk is used for, according to Proxmox VE.
fn reported_use(entry: &Value) -> Option<Problem> {
    let used = entry["used"].as_str().filter(|used| !used.is_empty())?;
    Some(match used {
        "mounted" => (DiskProblem::InUse, "it is mounted".to_owned()),
        "partitions" => (DiskProblem::UnusedData, "it has partitions".to_owned()),
        "LVM" => (DiskProblem::UnusedLvm, "it is used by LVM".to_owned()),
        other => (DiskProblem::UnusedData, format!("it is used by {other}")),
    })
}

/// Returns the name of the ZFS pool on a disk or on one of its partitions. It only improves a message, so it may be unknown.
fn pool_on(node: &Node, device: &str) -> Option<String> {
    let name = device.rsplit('/').next()?;
    let entries = node.list(&format!("/sys/class/block/{name}")).ok()?;
    let partitions =
        entries.iter().filter(|entry| entry.starts_with(name)).map(|entry| format!("/dev/{entry}"));
    let args = ["--no-act", "--noheadings", "--output", "TYPE,LABEL", device].map(str::to_owned);
    let listing =
        node.run_ok(&Cmd::new("wipefs", args.into_iter().chain(partitions), WIPEFS_TIMEOUT)).ok()?.stdout;
    let mut labels = listing.lines().filter_map(|line| line.strip_prefix("zfs_member")).map(str::trim);
    labels.find(|label| !label.is_empty()).map(str::to_owned)
}

/// Describes the active use, if any, of a disk that Proxmox VE reports as used. The kernel does not hold a disk open if
/// it contains only leftovers from an old system, pool or array. It does keep LVM volumes open even if they are unused,
/// so those only count if they are mounted or belong to a Proxmox VE storage.
fn active_use(node: &Node, disk: &Disk) -> anyhow::Result<Option<String>> {
    let name = disk.device.rsplit('/').next().unwrap_or_default();
    let directory = format!("/sys/class/block/{name}");
    let partitions = node.list(&directory)?.into_iter().filter(|device_name| device_name.starts_with(name));
    let mounts = node.read("/proc/mounts")?.unwrap_or_default();
    let mut groups = Vec::new();
    for device_name in partitions.chain([name.to_owned()]) {
        for holder in node.list(&format!("/sys/class/block/{device_name}/holders"))? {
            let dm_attribute = |file: &str| {
                let text = node.read(&format!("/sys/class/block/{holder}/dm/{file}"))?;
                anyhow::Ok(text.unwrap_or_default().trim().to_owned())
            };
            if !dm_attribute("uuid")?.starts_with("LVM-") {
                continue;
            }
            let volume = dm_attribute("name")?;
            if mounts.lines().any(|line| line.split(' ').next() == Some(&format!("/dev/mapper/{volume}"))) {
                return Ok(Some(format!("it holds {volume}, which is mounted")));
            }
            // The name is GROUP-VOLUME, with any dash inside either part doubled (lvm2, `dm_build_dm_name`).
            let group = volume.replace("--", "/");
            groups.extend(group.split_once('-').map(|(group, _)| group.replace('/', "-")));
        }
    }
    let storages = Storages::parse(&node.pmxcfs().read(storages::PATH)?.unwrap_or_default());
    let mut storage_groups = storages.iter().filter_map(|storage| storage.value("vgname"));
    if let Some(group) = storage_groups.find(|group| groups.iter().any(|used_group| used_group == group)) {
        return Ok(Some(format!("it holds a Proxmox VE storage, in volume group {group}")));
    }
    let opened = node.files().open(&disk.device, Access::ReadDevice);
    let is_held = opened.is_err_and(|error| error.kind() == ErrorKind::ResourceBusy);
    Ok((is_held && groups.is_empty()).then(|| "it is in use".to_owned()))
}

/// Returns all names of a device in /dev/disk. The most descriptive one, with vendor, model and serial number, comes
/// first.
pub fn persistent_names(node: &Node, device: &str) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    for directory in NAME_DIRS {
        let mut paths: Vec<String> = Vec::new();
        for name in node.list(directory)? {
            let path = format!("{directory}/{name}");
            // The name that LVM adds disappears when the physical volume is removed from the disk.
            if !name.starts_with("lvm-pv-uuid-") && node.canonicalize(&path).as_deref() == Some(device) {
                paths.push(path);
            }
        }
        // Names such as `wwn-0x5000…` and `nvme-eui.…` are hard to recognise, so they are sorted last.
        paths.sort_by_key(|path| {
            (path.contains("/wwn-") || path.contains("-eui.") || path.contains("-nvme."), path.clone())
        });
        names.extend(paths);
    }
    Ok(names)
}

/// Returns the devices that guest configurations refer to, each with its guest. A guest on another node only counts if
/// it uses a name that identifies the disk on every node.
pub fn guest_devices(node: &Node, own_name: &str, kinds: &[Kind]) -> anyhow::Result<Vec<(String, String)>> {
    let mut references = Vec::new();
    for host in node.pmxcfs().list("/etc/pve/nodes")? {
        for kind in kinds {
            let directory = format!("/etc/pve/nodes/{host}/{}", kind.directory());
            for file in node.pmxcfs().list(&directory)? {
                let text = node.pmxcfs().read(&format!("{directory}/{file}"))?.unwrap_or_default();
                // The guest's notes are stored as comments.
                let settings = text.lines().filter(|line| !line.starts_with('#'));
                let is_separator =
                    |character: char| character.is_whitespace() || [',', '='].contains(&character);
                let tokens = settings.flat_map(|line| line.split(is_separator));
                let devices = tokens.filter(|token| token.starts_with("/dev/"));
                for device in devices.filter(|device| host == own_name || device.starts_with(NAME_DIRS[0])) {
                    if let Some(device) = node.canonicalize(device) {
                        references.push((device, format!("guest {}", file.trim_end_matches(".conf"))));
                    }
                }
            }
        }
    }
    Ok(references)
}

/// Whether `device` is `disk` or one of its partitions. A partition's name is the disk's name followed by a number,
/// with a `p` in between if the disk's name ends in a digit.
pub fn is_part_of(device: &str, disk: &str) -> bool {
    device.strip_prefix(disk).is_some_and(|rest| {
        rest.trim_start_matches('p').bytes().all(|byte| byte.is_ascii_digit())
            && (!disk.ends_with(|character: char| character.is_ascii_digit())
                || rest.is_empty()
                || rest.starts_with('p'))
    })
}

fn find_problem(
    node: &Node,
    disk: &Disk,
    referenced: &[(String, String)],
) -> anyhow::Result<Option<Problem>> {
    let device = disk.device.as_str();
    let unreadable =
        |error: anyhow::Error| Some((DiskProblem::Unreadable, format!("it can't be read: {error:#}")));
    if let Some((_, guest)) = referenced.iter().find(|(path, _)| is_part_of(path, device)) {
        return Ok(Some((DiskProblem::InUse, format!("the configuration of {guest} refers to it"))));
    }
    let holders = format!("/sys/class/block/{}/holders", device.rsplit('/').next().unwrap_or_default());
    if let Some(holder) = node.list(&holders)?.pop() {
        return Ok(Some((DiskProblem::InUse, format!("it is held by {holder}"))));
    }
    // An exclusive open fails while the device is mounted or is part of another device (open(2), `O_EXCL`).
    let opened = node.files().open(device, Access::ReadDevice);
    let mut file = match opened {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::ResourceBusy => {
            return Ok(Some((DiskProblem::InUse, "it is in use".to_owned())));
        }
        Err(error) => return Ok(unreadable(error.into())),
    };
    let args = ["--no-act", "--noheadings", "--output", "TYPE", device];
    let signatures = match node.run_ok(&Cmd::new("wipefs", args, WIPEFS_TIMEOUT)) {
        Ok(output) => output.stdout,
        // This is not an error, because the other disks may still be usable.
        Err(error) => return Ok(unreadable(error)),
    };
    let signatures: Vec<&str> = signatures.split_whitespace().collect();
    if !signatures.is_empty() {
        let kind = if signatures.contains(&"LVM2_member") {
            DiskProblem::UnusedLvm
        } else {
            DiskProblem::UnusedData
        };
        return Ok(Some((kind, format!("there is a signature on it ({})", signatures.join(", ")))));
    }
    Ok(match first_nonzero_byte(&mut *file, disk.size) {
        Ok(None) => None,
        Ok(Some(position)) => Some((
            DiskProblem::UnknownData,
            format!("there is data on it, without a known signature (at byte {position})"),
        )),
        Err(error) => unreadable(error.into()),
    })
}

/// Returns the byte ranges at the start and the end of a disk that are checked or cleared.
fn edge_ranges(size: u64) -> [(u64, u64); 2] {
    let head = HEAD_SIZE.min(size);
    [(0, head), (size.saturating_sub(TAIL_SIZE).max(head), size)]
}

/// Returns the offset of the first non-zero byte at the start or the end of a disk.
fn first_nonzero_byte(file: &mut dyn File, size: u64) -> std::io::Result<Option<u64>> {
    let size = if size == 0 { file.seek(SeekFrom::End(0))? } else { size };
    for (start, end) in edge_ranges(size) {
        file.seek(SeekFrom::Start(start))?;
        let (mut position, mut block, zeros) = (start, vec![0; BLOCK_SIZE], vec![0; BLOCK_SIZE]);
        while position < end {
            let length = usize::try_from(end - position).unwrap_or(BLOCK_SIZE).min(BLOCK_SIZE);
            let bytes_read = file.read(&mut block[..length])?;
            if bytes_read == 0 {
                return Err(std::io::Error::other(format!("unexpected end of device at byte {position}")));
            }
            if block[..bytes_read] != zeros[..bytes_read] {
                let offset = block.iter().position(|byte| *byte != 0).unwrap_or_default();
                return Ok(Some(position + offset as u64));
            }
            position += bytes_read as u64;
        }
    }
    Ok(None)
}

/// Finds a disk by name. Fails if the name is not persistent or does not refer to a disk.
pub fn find<'d>(disks: &'d [Disk], name: &str) -> anyhow::Result<&'d Disk> {
    if let Some(disk) = disks.iter().find(|disk| disk.names.iter().any(|disk_name| disk_name == name)) {
        return Ok(disk);
    }
    // The kernel's name is accepted only for a disk that has no persistent name.
    let by_kernel_name = disks.iter().find(|disk| disk.device == name);
    ensure!(
        by_kernel_name.is_none_or(|disk| disk.names.is_empty()),
        "{name} may refer to a different disk after a reboot: specify it as {}",
        by_kernel_name.map_or("", |disk| &disk.path)
    );
    by_kernel_name.with_context(|| match name.rsplit_once("-part") {
        Some((whole_disk, number)) if number.parse::<u32>().is_ok() => {
            format!("{name} is a partition: specify the whole disk, {whole_disk}")
        }
        // See PVE/Diskmanage.pm, `get_disks`.
        _ => format!("there is no disk {name} in Proxmox VE's disk list, which excludes multipath, iSCSI and software RAID \
             devices"),
    })
}

/// Fails with a remedy unless the disk, which the user calls `name`, is empty.
pub fn ensure_empty(disk: &Disk, name: &str, has_ceph_volume: bool) -> anyhow::Result<()> {
    match &disk.problem {
        None => Ok(()),
        Some(problem) => {
            anyhow::bail!("{name} is not empty: {problem}: {}", remedy(disk, name, has_ceph_volume))
        }
    }
}

/// Lists the disks of a node as YAML that can be copied into the inventory. Unusable disks appear as comments.
pub fn candidates(name: &str, disks: &[Disk]) -> Vec<String> {
    let mut lines = vec![format!("  {name}:")];
    for disk in disks.iter().filter(|disk| disk.problem.is_none() && disk.osds.is_empty()) {
        let details = [format_size(disk.size), disk.kind.clone(), disk.model.clone()];
        let details: Vec<String> =
            details.into_iter().filter(|detail| !detail.is_empty() && detail != "unknown").collect();
        lines.push(format!("    - {}  # {}", disk.path, details.join(" ")));
    }
    for disk in disks.iter().filter(|disk| disk.problem.is_some() || !disk.osds.is_empty()) {
        let reason = match disk.osds.as_slice() {
            [] => disk.problem.clone().unwrap_or_default(),
            osds => {
                format!(
                    "it holds {}",
                    osds.iter().map(|id| format!("osd.{id}")).collect::<Vec<_>>().join(", ")
                )
            }
        };
        lines.push(format!("    # unusable: {} ({}): {reason}", disk.path, format_size(disk.size)));
    }
    if disks.is_empty() {
        lines.push("    # no disks that Proxmox VE can use".to_owned());
    }
    lines
}

#[cfg(test)]
mod tests;
