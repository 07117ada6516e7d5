//! The disks of a node, as Proxmox VE lists them, and whether one is empty. Only [`clear`] writes.
//!
//! Proxmox VE takes a disk without a known signature for an empty one (PVE/Diskmanage.pm), and `pveceph osd create` overwrites it.
//! A disk that a guest writes to as it is, or a volume of a database, looks like that. So here a disk is empty where nobody uses it,
//! no configuration of a guest names it, and it holds nothing but zeros where anything of use begins or ends.

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::ceph::Disk;
use host::{Cmd, Node};
use nix::libc;
use serde_json::Value;

use crate::guests::Kind;

/// What `pveceph osd create` overwrites, in front.
const HEAD: u64 = 200 << 20;
/// A backup of a partition table, and the signature of a RAID, are here.
const TAIL: u64 = 1 << 20;
const BLOCK: usize = 1 << 20;
const REMAINS: &str = "there is data on it, without a known signature";
const FOLDERS: [&str; 2] = ["/dev/disk/by-id", "/dev/disk/by-path"];
/// The kernel asks a device of RAM or a slow disk as long.
const SIGNATURES: Duration = Duration::from_secs(20);

/// All disks that Proxmox VE would put an OSD on, or has.
pub fn list(node: &Node, own: &str, limit: Duration) -> anyhow::Result<Vec<Disk>> {
    let listed = entries(node, own, limit)?;
    let named = named_by_guests(node, own)?;
    let mut disks = Vec::new();
    for entry in &listed {
        let mut disk = parse(entry);
        if disk.device.is_empty() {
            continue;
        }
        disk.names = names(node, &disk.device)?;
        disk.path = disk.names.first().cloned().unwrap_or_else(|| disk.device.clone());
        disk.fault = match fault_by_pve(entry) {
            Some(use_of_it) => Some(in_use(node, &disk)?.unwrap_or(use_of_it)),
            None => fault(node, &disk, &named)?,
        };
        disks.push(disk);
    }
    Ok(disks)
}

/// The lasting name of each disk with an OSD on any member; `None` for one of which Proxmox VE knows none.
pub fn with_osds(node: &Node, member: &str, limit: Duration) -> anyhow::Result<Vec<Option<String>>> {
    let listed = entries(node, member, limit)?;
    let used = listed.iter().filter(|entry| !parse(entry).osds.is_empty());
    Ok(used.map(|entry| entry["by_id_link"].as_str().map(str::to_owned)).collect())
}

fn entries(node: &Node, member: &str, limit: Duration) -> anyhow::Result<Vec<Value>> {
    let path = format!("/nodes/{member}/disks/list");
    // Nothing of S.M.A.R.T. is needed, and a disk that fails may take long over it.
    let args = ["get", &path, "--skipsmart", "1", "--output-format", "json"];
    let output = node.run_ok(&Cmd::new("pvesh", args, limit))?;
    serde_json::from_str(output.stdout.trim()).context("pvesh prints no list of disks")
}

/// Refuses where an OSD seems to be on two disks. One of them is of another Ceph, and `pveceph osd destroy` would wipe both: it goes by
/// the number alone (ceph-volume lvm zap, `--osd-id`).
pub fn ensure_distinct(disks: &[Disk]) -> anyhow::Result<()> {
    for (index, disk) in disks.iter().enumerate() {
        for id in &disk.osds {
            if let Some(other) = disks[index + 1..].iter().find(|other| other.osds.contains(id)) {
                anyhow::bail!(
                    "osd.{id} seems to be on {} and on {}: one of them has it from another Ceph. Take that disk out of the node, or wipe it, \
                     if nothing on it is needed",
                    disk.path,
                    other.path
                );
            }
        }
    }
    Ok(())
}

/// What a person may do about a disk that is not empty: the commands that wipe it, unless somebody uses it. A node gets `ceph-volume` with
/// Ceph's packages; without it nothing of an encrypted OSD is open.
pub fn remedy(disk: &Disk, name: &str, has_ceph_volume: bool) -> String {
    let fault = disk.fault.as_deref().unwrap_or_default();
    if !is_idle(disk) && disk.osds.is_empty() {
        return "name another one".to_owned();
    }
    // Those of OSDs that run look no other than those of a Ceph that is gone.
    let first = match disk.databases + disk.logs > 0 && has_ceph_volume {
        false => "if nothing on it is needed".to_owned(),
        true => format!(
            "OSDs have their databases on it, and are lost without them: name another disk. Only if Ceph has none of the OSDs that \
             \"ceph-volume lvm list {name}\" prints"
        ),
    };
    let wipe = match has_ceph_volume {
        true => format!("ceph-volume lvm zap --destroy {name}"),
        // A volume group that is on other disks, too, stays, and this disk with it.
        false if fault.contains("LVM") => format!(
            "vgremove --yes $(pvs --noheadings --options vg_name --select pv_count=1 {name}); wipefs --all {name}"
        ),
        false => format!("wipefs --all {name}"),
    };
    // That leaves data behind the first 10 MiB, and the end as it is.
    let (head, tail) = (HEAD >> 20, TAIL >> 9);
    format!(
        "{first}, \"{wipe} && dd if=/dev/zero of={name} bs=1M count={head} && dd if=/dev/zero of={name} count={tail} \
         seek=$(($(blockdev --getsz {name})-{tail}))\" on the node wipes it"
    )
}

/// Whether something is on a disk that nobody uses at this moment.
pub fn is_idle(disk: &Disk) -> bool {
    let fault = disk.fault.as_deref().unwrap_or_default();
    ["there is", "it has partitions", "it is used by"].iter().any(|start| fault.starts_with(start))
}

/// Whether two nodes see the same disk, as one of a SAN. A whole series of cheap disks may have the same `eui`, and virtual machines the same
/// serial numbers: so all lasting names count, and one that is the only one in the world must be among them.
pub fn is_shared(disk: &Disk, other: &Disk) -> bool {
    let by_id = |disk: &Disk| -> BTreeSet<String> {
        disk.names.iter().filter(|name| name.starts_with(FOLDERS[0])).cloned().collect()
    };
    let names = by_id(disk);
    disk.size == other.size
        && names.iter().any(|name| name.contains("/wwn-") || name.contains("-eui."))
        && names == by_id(other)
}

/// Whether there is nothing on a disk but data that nobody claims.
pub fn has_remains(disk: &Disk) -> bool {
    disk.osds.is_empty() && disk.fault.as_ref().is_some_and(|fault| fault.starts_with(REMAINS))
}

/// Fills both ends of a disk with zeros: for one whose OSD was just taken away, as long as nobody uses it.
pub fn clear(node: &Node, disk: &Disk) -> anyhow::Result<()> {
    let write = || {
        let mut file =
            OpenOptions::new().write(true).custom_flags(libc::O_EXCL).open(node.path(&disk.device))?;
        let size = if disk.size == 0 { file.seek(SeekFrom::End(0))? } else { disk.size };
        let zeros = vec![0; BLOCK];
        for (from, to) in ends(size) {
            let mut at = file.seek(SeekFrom::Start(from))?;
            while at < to {
                let length = usize::try_from(to - at).unwrap_or(BLOCK).min(BLOCK);
                file.write_all(&zeros[..length])?;
                at += length as u64;
            }
        }
        file.sync_all()
    };
    write().with_context(|| format!("{} can't be written", disk.path))
}

/// Why a disk that was empty is not any more; `None` while it is.
pub fn fault_now(node: &Node, own: &str, disk: &Disk) -> anyhow::Result<Option<String>> {
    fault(node, disk, &named_by_guests(node, own)?)
}

fn parse(entry: &Value) -> Disk {
    let text = |key: &str| entry[key].as_str().unwrap_or_default().trim().to_owned();
    // Numbers come as text in some places and as numbers in others.
    let number = |value: &Value| value.as_u64().or_else(|| value.as_str()?.parse().ok());
    let osds = entry["osdid-list"].as_array().into_iter().flatten();
    let osds: Vec<u32> = osds.filter_map(|id| u32::try_from(number(id)?).ok()).collect();
    let count = |key: &str| number(&entry[key]).and_then(|count| u32::try_from(count).ok()).unwrap_or(0);
    let single = number(&entry["osdid"]).and_then(|id| u32::try_from(id).ok());
    Disk {
        device: text("devpath"),
        size: number(&entry["size"]).unwrap_or(0),
        kind: text("type"),
        model: Some(text("model")).filter(|model| model != "unknown").unwrap_or_default(),
        osds: if osds.is_empty() { single.into_iter().collect() } else { osds },
        databases: count("db"),
        logs: count("wal"),
        ..Disk::default()
    }
}

/// What Proxmox VE says that the disk is used for.
fn fault_by_pve(entry: &Value) -> Option<String> {
    let used = entry["used"].as_str().filter(|used| !used.is_empty())?;
    Some(match used {
        "mounted" => "it is mounted".to_owned(),
        "partitions" => "it has partitions".to_owned(),
        other => format!("it is used by {other}"),
    })
}

/// Who uses a disk at this moment that Proxmox VE calls used: what is left of an old system, pool or array is not held by the kernel. LVM
/// is, also where nobody needs it; there it counts whether a storage of Proxmox VE is on it.
fn in_use(node: &Node, disk: &Disk) -> anyhow::Result<Option<String>> {
    let name = disk.device.rsplit('/').next().unwrap_or_default();
    let folder = format!("/sys/class/block/{name}");
    let parts = node.list(&folder)?.into_iter().filter(|part| part.starts_with(name));
    let mounts = node.read("/proc/mounts")?.unwrap_or_default();
    let mut groups = Vec::new();
    for part in parts.chain([name.to_owned()]) {
        for holder in node.list(&format!("/sys/class/block/{part}/holders"))? {
            let of_it = |file: &str| {
                let text = node.read(&format!("/sys/class/block/{holder}/dm/{file}"))?;
                anyhow::Ok(text.unwrap_or_default().trim().to_owned())
            };
            if !of_it("uuid")?.starts_with("LVM-") {
                continue;
            }
            let volume = of_it("name")?;
            if mounts.lines().any(|line| line.split(' ').next() == Some(&format!("/dev/mapper/{volume}"))) {
                return Ok(Some(format!("{volume} is on it, and is mounted")));
            }
            // GROUP-VOLUME, with dashes within a name doubled (lvm2, `dm_build_dm_name`).
            let group = volume.replace("--", "/");
            groups.extend(group.split_once('-').map(|(group, _)| group.replace('/', "-")));
        }
    }
    let storages = node.pmxcfs().read("/etc/pve/storage.cfg")?.unwrap_or_default();
    let mut named = storages.lines().filter_map(|line| line.trim().strip_prefix("vgname "));
    if let Some(group) = named.find(|group| groups.iter().any(|one| one == group.trim())) {
        return Ok(Some(format!("a storage of Proxmox VE is on it, in the volume group {}", group.trim())));
    }
    let opened = OpenOptions::new().read(true).custom_flags(libc::O_EXCL).open(node.path(&disk.device));
    let is_held = opened.is_err_and(|error| error.kind() == ErrorKind::ResourceBusy);
    Ok((is_held && groups.is_empty()).then(|| "it is in use".to_owned()))
}

/// Every name of a device below /dev/disk, the one first that says most: maker, model and serial number.
fn names(node: &Node, device: &str) -> anyhow::Result<Vec<String>> {
    let mut found = Vec::new();
    for folder in FOLDERS {
        let mut of_folder: Vec<String> = Vec::new();
        for name in node.list(folder)? {
            let path = format!("{folder}/{name}");
            // That of LVM goes with what LVM has on the disk.
            if !name.starts_with("lvm-pv-uuid-") && node.canonicalize(&path).as_deref() == Some(device) {
                of_folder.push(path);
            }
        }
        // `wwn-0x5000…` and `nvme-eui.…` say nothing to a person.
        of_folder.sort_by_key(|path| {
            (path.contains("/wwn-") || path.contains("-eui.") || path.contains("-nvme."), path.clone())
        });
        found.extend(of_folder);
    }
    Ok(found)
}

/// Devices that configurations of guests name, each with the guest. Those of guests on other nodes count where the name can only be
/// this disk's.
fn named_by_guests(node: &Node, own: &str) -> anyhow::Result<Vec<(String, String)>> {
    let mut found = Vec::new();
    for host in node.pmxcfs().list("/etc/pve/nodes")? {
        for kind in [Kind::Qemu, Kind::Lxc] {
            let folder = format!("/etc/pve/nodes/{host}/{}", kind.directory());
            for file in node.pmxcfs().list(&folder)? {
                let text = node.pmxcfs().read(&format!("{folder}/{file}"))?.unwrap_or_default();
                let words = text.split(|letter: char| letter.is_whitespace() || [',', '='].contains(&letter));
                let devices = words.filter(|word| word.starts_with("/dev/"));
                for device in devices.filter(|device| host == own || device.starts_with(FOLDERS[0])) {
                    if let Some(device) = node.canonicalize(device) {
                        found.push((device, format!("guest {}", file.trim_end_matches(".conf"))));
                    }
                }
            }
        }
    }
    Ok(found)
}

/// A partition of a device has a number behind its name, behind a `p` where that ends in a number itself.
fn is_part_of(device: &str, disk: &str) -> bool {
    device.strip_prefix(disk).is_some_and(|rest| {
        rest.trim_start_matches('p').bytes().all(|letter| letter.is_ascii_digit())
            && (!disk.ends_with(|letter: char| letter.is_ascii_digit())
                || rest.is_empty()
                || rest.starts_with('p'))
    })
}

fn fault(node: &Node, disk: &Disk, named: &[(String, String)]) -> anyhow::Result<Option<String>> {
    let device = disk.device.as_str();
    if let Some((_, guest)) = named.iter().find(|(named, _)| is_part_of(named, device)) {
        return Ok(Some(format!("the configuration of {guest} names it")));
    }
    let holders = format!("/sys/class/block/{}/holders", device.rsplit('/').next().unwrap_or_default());
    if let Some(holder) = node.list(&holders)?.pop() {
        return Ok(Some(format!("{holder} is on it")));
    }
    // The kernel gives it to nobody else while it is mounted or part of something (open(2), O_EXCL).
    let opened = OpenOptions::new().read(true).custom_flags(libc::O_EXCL).open(node.path(device));
    let mut file = match opened {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::ResourceBusy => return Ok(Some("it is in use".to_owned())),
        Err(error) => return Ok(Some(format!("it can't be read: {error}"))),
    };
    let args = ["--no-act", "--noheadings", "--output", "TYPE", device];
    let signatures = match node.run_ok(&Cmd::new("wipefs", args, SIGNATURES)) {
        Ok(output) => output.stdout,
        // The other disks may be well.
        Err(error) => return Ok(Some(format!("it can't be read: {error:#}"))),
    };
    let signatures: Vec<&str> = signatures.split_whitespace().collect();
    if !signatures.is_empty() {
        return Ok(Some(format!("there is {} on it", signatures.join(", "))));
    }
    Ok(match content(&mut file, disk.size) {
        Ok(None) => None,
        Ok(Some(at)) => Some(format!("{REMAINS} (at byte {at})")),
        Err(error) => Some(format!("it can't be read: {error}")),
    })
}

/// The parts of a disk that are looked at.
fn ends(size: u64) -> [(u64, u64); 2] {
    let head = HEAD.min(size);
    [(0, head), (size.saturating_sub(TAIL).max(head), size)]
}

/// Where the first byte is that is not zero, in front and at the end.
fn content(file: &mut File, size: u64) -> std::io::Result<Option<u64>> {
    let size = if size == 0 { file.seek(SeekFrom::End(0))? } else { size };
    for (from, to) in ends(size) {
        file.seek(SeekFrom::Start(from))?;
        let (mut at, mut block, zeros) = (from, vec![0; BLOCK], vec![0; BLOCK]);
        while at < to {
            let wanted = usize::try_from(to - at).unwrap_or(BLOCK).min(BLOCK);
            let read = file.read(&mut block[..wanted])?;
            if read == 0 {
                return Err(std::io::Error::other(format!("it ends at byte {at}")));
            }
            if block[..read] != zeros[..read] {
                let offset = block.iter().position(|byte| *byte != 0).unwrap_or_default();
                return Ok(Some(at + offset as u64));
            }
            at += read as u64;
        }
    }
    Ok(None)
}

/// The disk that a name stands for. An error where it is no lasting name, or no disk's.
pub fn find<'d>(disks: &'d [Disk], name: &str) -> anyhow::Result<&'d Disk> {
    if let Some(disk) = disks.iter().find(|disk| disk.names.iter().any(|known| known == name)) {
        return Ok(disk);
    }
    // Where there is no lasting name at all, the kernel's is the only one.
    let by_kernel = disks.iter().find(|disk| disk.device == name);
    ensure!(
        by_kernel.is_none_or(|disk| disk.names.is_empty()),
        "{name} may be another disk after a boot: name it {}",
        by_kernel.map_or("", |disk| &disk.path)
    );
    by_kernel.with_context(|| match name.rsplit_once("-part") {
        Some((whole, number)) if number.parse::<u32>().is_ok() => {
            format!("{name} is a partition: name the whole disk, {whole}")
        }
        // PVE/Diskmanage.pm, `get_disks`
        _ => format!("there is no disk {name} in Proxmox VE's list, which has no multipath, iSCSI or software RAID devices"),
    })
}

#[cfg(test)]
mod tests;
