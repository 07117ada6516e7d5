//! The disks that are to get OSDs, and those that could.

use std::collections::BTreeMap;

use formats::ceph::{Disk, Status, DesiredOsd};
use tools::disks;

use super::Wanted;
use super::leaving::{list, number, without_disk};

/// Disks that are to get OSDs, by node.
pub(super) type Chosen = BTreeMap<String, Vec<(DesiredOsd, Disk)>>;

/// Disks that can't get an OSD: the node, and why.
pub(super) type Refused = Vec<(String, String)>;

/// The disks that are to get OSDs, and what is wrong with those that can't.
pub(super) fn osds(wanted: &Wanted, status: Option<&Status>) -> (Chosen, Refused) {
    let (mut chosen, mut refused) = (Chosen::new(), Refused::new());
    for host in wanted.hosts.iter().filter(|host| !wanted.drain.contains(&host.name)) {
        let Some(facts) = &host.facts else { continue };
        let mut new: Vec<(DesiredOsd, Disk)> = Vec::new();
        let mut refuse = |why: String| refused.push((host.name.clone(), why));
        for osd in &host.osds {
            let has_ceph_volume = !facts.missing.iter().any(|name| name == "ceph-volume");
            match find(&facts.disks, osd, status, &host.name, has_ceph_volume) {
                Ok(Some(disk)) if new.iter().any(|(_, other)| other.device == disk.device) => {
                    refuse(format!("{} is named twice", osd.device));
                }
                Ok(Some(disk)) => match seen_by(&chosen, disk) {
                    Some(other) => refuse(format!(
                        "{} is the same disk as one that {other} gets an OSD on, as where both see it in a SAN: name it for one of them",
                        osd.device
                    )),
                    None => new.push((osd.clone(), disk.clone())),
                },
                Ok(None) => {}
                // The one that is replaced may be this one.
                Err(_)
                    if is_gone(&facts.disks, &osd.device) && loses_a_dead_one(wanted, status, &host.name) => {
                }
                Err(error) => {
                    let gone = status.map_or_else(Vec::new, |status| without_disk(facts, status, &host.name));
                    refuse(format!("{error:#}{}", advice(&gone)));
                }
            }
        }
        for (osd, _) in &new {
            let Some(name) = &osd.db_device else { continue };
            let database = disks::find(&facts.disks, name).ok();
            if database.is_some_and(|disk| new.iter().any(|(_, other)| other.device == disk.device)) {
                refuse(format!("{name} can't be the disk of an OSD and for the database of another"));
            }
        }
        chosen.insert(host.name.clone(), new);
    }
    (chosen, refused)
}

/// The node that gets an OSD on the same disk.
fn seen_by<'c>(chosen: &'c Chosen, disk: &Disk) -> Option<&'c String> {
    let mut others = chosen.iter();
    others
        .find(|(_, disks)| disks.iter().any(|(_, other)| disks::is_shared(other, disk)))
        .map(|(name, _)| name)
}

/// What to do about OSDs whose disks are gone, one of which may be the one that was named.
fn advice(gone: &[u32]) -> String {
    let Some(first) = gone.first() else { return String::new() };
    format!(
        ". The disk of {} is gone: -e pve_ceph_replace={first} keeps its place for the next disk, -e \
         pve_ceph_drain=osd.{first} removes it for good",
        list(gone)
    )
}

/// Whether a disk is not there any more, or can't be read.
fn is_gone(all: &[Disk], name: &str) -> bool {
    let fault = disks::find(all, name).map(|disk| disk.fault.clone().unwrap_or_default());
    fault.map_or(true, |fault| fault.starts_with("it can't be read"))
}

/// Whether an OSD of a node leaves that does not work any more.
fn loses_a_dead_one(wanted: &Wanted, status: Option<&Status>, name: &str) -> bool {
    let Some(status) = status else { return false };
    let ids = wanted.replace.iter().chain(&wanted.drain).filter_map(|asked| number(asked));
    let has = |osds: &BTreeMap<String, Vec<u32>>, id| osds.get(name).is_some_and(|own| own.contains(&id));
    let mut dead = ids.filter(|id| status.kept.contains(id) || !status.working.contains(id));
    dead.any(|id| has(&status.osds, id) || has(&status.kept_by_host, id))
}

/// The disk for new OSDs; `None` where they are there. `status` is what Ceph says of all OSDs, where it answers.
pub(crate) fn find<'d>(
    all: &'d [Disk],
    osd: &DesiredOsd,
    status: Option<&Status>,
    own: &str,
    has_ceph_volume: bool,
) -> anyhow::Result<Option<&'d Disk>> {
    let disk = disks::find(all, &osd.device)?;
    let is_here = |status: &Status, id| status.osds.get(own).is_some_and(|ids| ids.contains(id));
    let stray = disk.osds.iter().find(|id| status.is_some_and(|status| !is_here(status, id)));
    if let Some((stray, status)) = stray.zip(status) {
        let (name, remedy) = (&osd.device, disks::remedy(disk, &osd.device, has_ceph_volume));
        // It may have been moved with its data, which can be the only copy.
        if let Some((home, _)) = status.osds.iter().find(|(_, ids)| ids.contains(stray)) {
            anyhow::bail!(
                "{name} has osd.{stray}, and this Ceph has an osd.{stray} on {home}: see the cluster fsid in \
                 \"ceph-volume lvm list {name}\". If \"ceph fsid\" prints the same, do not wipe it: if it was moved here, run \
                 \"ceph-volume lvm activate --all\" on {own}. Else it belongs to another Ceph: {remedy}"
            );
        }
        anyhow::bail!(
            "{name} has osd.{stray}, which this Ceph does not know on the node: it belongs to another Ceph, or its \
             creation was interrupted: {remedy}"
        );
    }
    if !disk.osds.is_empty() {
        disks::ensure_unique_osd_ids(all)?;
        return Ok(None);
    }
    ensure_empty(disk, &osd.device, has_ceph_volume)?;
    if let Some(name) = &osd.db_device {
        let database = database(all, name, has_ceph_volume)?;
        anyhow::ensure!(
            database.device != disk.device,
            "{name} can't be the disk of an OSD and for its own database"
        );
    }
    Ok(Some(disk))
}

/// The disk for a database: an empty one, or one with databases of other OSDs.
pub(crate) fn database<'d>(all: &'d [Disk], name: &str, has_ceph_volume: bool) -> anyhow::Result<&'d Disk> {
    let disk = disks::find(all, name)?;
    if disk.databases == 0 {
        ensure_empty(disk, name, has_ceph_volume)?;
    }
    Ok(disk)
}

fn ensure_empty(disk: &Disk, name: &str, has_ceph_volume: bool) -> anyhow::Result<()> {
    match &disk.fault {
        None => Ok(()),
        Some(fault) => {
            anyhow::bail!("{name} is not empty: {fault}: {}", disks::remedy(disk, name, has_ceph_volume))
        }
    }
}

/// In a form that can be copied into the inventory.
pub(super) fn candidates(name: &str, disks: &[Disk]) -> Vec<String> {
    let mut lines = vec![format!("  {name}:")];
    for disk in disks.iter().filter(|disk| disk.fault.is_none() && disk.osds.is_empty()) {
        let words = [size(disk.size), disk.kind.clone(), disk.model.clone()];
        let words: Vec<String> =
            words.into_iter().filter(|word| !word.is_empty() && word != "unknown").collect();
        lines.push(format!("    - {}  # {}", disk.path, words.join(" ")));
    }
    for disk in disks.iter().filter(|disk| disk.fault.is_some() || !disk.osds.is_empty()) {
        let why = match disk.osds.as_slice() {
            [] => disk.fault.clone().unwrap_or_default(),
            osds => format!("it has {}", list(osds)),
        };
        lines.push(format!("    # not {} ({}): {why}", disk.path, size(disk.size)));
    }
    if disks.is_empty() {
        lines.push("    # no disk that Proxmox VE would take".to_owned());
    }
    lines
}

/// As makers of disks count.
pub(super) fn size(bytes: u64) -> String {
    let mut value = bytes as f64 / 1e9;
    let mut unit = "GB";
    if value >= 1e3 {
        (value, unit) = (value / 1e3, "TB");
    }
    format!("{value:.1} {unit}")
}
