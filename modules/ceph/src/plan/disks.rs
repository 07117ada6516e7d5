//! Selects the disks that get new OSDs, and lists the disks that could be used.

use std::collections::BTreeMap;

use formats::ceph::{DesiredOsd, Status};
use formats::disk::{Disk, DiskProblem};
use tools::disks;

use super::DesiredState;
use super::leaving::{format_osds, parse_osd_id, without_disk};

/// The disks that get new OSDs, by node.
pub(super) type SelectedDisks = BTreeMap<String, Vec<(DesiredOsd, Disk)>>;

/// The disks that cannot get an OSD, as pairs of node name and reason.
pub(super) type RefusedDisks = Vec<(String, String)>;

/// Resolves the specified disks into those that get new OSDs and those that are refused.
pub(super) fn osds(desired: &DesiredState, status: Option<&Status>) -> (SelectedDisks, RefusedDisks) {
    let (mut selected, mut refused) = (SelectedDisks::new(), RefusedDisks::new());
    for host in desired.hosts.iter().filter(|host| !desired.drain.contains(&host.name)) {
        let Some(facts) = &host.facts else { continue };
        let mut new_osds: Vec<(DesiredOsd, Disk)> = Vec::new();
        let mut refuse = |reason: String| refused.push((host.name.clone(), reason));
        for osd in &host.osds {
            let has_ceph_volume = !facts.missing_packages.iter().any(|name| name == "ceph-volume");
            match find(&facts.disks, osd, status, &host.name, has_ceph_volume) {
                Ok(Some(disk)) if new_osds.iter().any(|(_, other)| other.device == disk.device) => {
                    refuse(format!("{} is specified twice", osd.device));
                }
                Ok(Some(disk)) => match node_sharing_disk(&selected, disk) {
                    Some(other) => refuse(format!(
                        "{} is the same disk as one that gets an OSD on {other}, for example a shared SAN disk: \
                         specify it for only one node",
                        osd.device
                    )),
                    None => new_osds.push((osd.clone(), disk.clone())),
                },
                Ok(None) => {}
                // The missing disk may belong to the OSD that is being removed.
                Err(_)
                    if is_missing_or_unreadable(&facts.disks, &osd.device)
                        && removes_failed_osd(desired, status, &host.name) => {}
                Err(error) => {
                    let diskless =
                        status.map_or_else(Vec::new, |status| without_disk(facts, status, &host.name));
                    refuse(format!("{error:#}{}", missing_disk_advice(&diskless)));
                }
            }
        }
        for (osd, _) in &new_osds {
            let Some(name) = &osd.db_device else { continue };
            let database = disks::find(&facts.disks, name).ok();
            if database.is_some_and(|disk| new_osds.iter().any(|(_, other)| other.device == disk.device)) {
                refuse(format!("{name} cannot hold both an OSD and the database of another OSD"));
            }
        }
        selected.insert(host.name.clone(), new_osds);
    }
    (selected, refused)
}

/// Returns the node that already gets an OSD on the same physical disk, if any.
fn node_sharing_disk<'c>(selected: &'c SelectedDisks, disk: &Disk) -> Option<&'c String> {
    let mut other_nodes = selected.iter();
    other_nodes
        .find(|(_, disks)| disks.iter().any(|(_, other)| disks::is_shared(other, disk)))
        .map(|(name, _)| name)
}

/// Returns advice for OSDs whose disks are missing, since the specified disk may be one of them.
fn missing_disk_advice(diskless: &[u32]) -> String {
    let Some(first) = diskless.first() else { return String::new() };
    format!(
        ". The disk of {} is missing: -e pve_ceph_replace={first} reserves its ID for a replacement disk, and -e \
         pve_ceph_drain=osd.{first} removes it permanently",
        format_osds(diskless)
    )
}

/// Returns whether a disk is missing or unreadable.
fn is_missing_or_unreadable(all_disks: &[Disk], name: &str) -> bool {
    disks::find(all_disks, name).ok().is_none_or(|disk| disk.problem_kind == Some(DiskProblem::Unreadable))
}

/// Returns whether a failed OSD on the node is being replaced or drained.
fn removes_failed_osd(desired: &DesiredState, status: Option<&Status>, name: &str) -> bool {
    let Some(status) = status else { return false };
    let ids = desired.replace.iter().chain(&desired.drain).filter_map(|requested| parse_osd_id(requested));
    let is_on_node = |osds: &BTreeMap<String, Vec<u32>>, id| {
        osds.get(name).is_some_and(|host_osds| host_osds.contains(&id))
    };
    let mut failed = ids.filter(|id| status.destroyed.contains(id) || !status.up_in.contains(id));
    failed.any(|id| is_on_node(&status.osds, id) || is_on_node(&status.destroyed_by_host, id))
}

/// Returns the disk on which to create the OSDs, or `None` if they already exist. `status` is `None` if Ceph does not
/// respond.
pub(crate) fn find<'d>(
    all_disks: &'d [Disk],
    osd: &DesiredOsd,
    status: Option<&Status>,
    own_name: &str,
    has_ceph_volume: bool,
) -> anyhow::Result<Option<&'d Disk>> {
    let disk = disks::find(all_disks, &osd.device)?;
    let is_on_node = |status: &Status, id| status.osds.get(own_name).is_some_and(|ids| ids.contains(id));
    let stray = disk.osds.iter().find(|id| status.is_some_and(|status| !is_on_node(status, id)));
    if let Some((stray, status)) = stray.zip(status) {
        let (name, remedy) = (&osd.device, disks::remedy(disk, &osd.device, has_ceph_volume));
        // The disk may have been moved here with its data, which could be the only replica.
        if let Some((listed_host, _)) = status.osds.iter().find(|(_, ids)| ids.contains(stray)) {
            anyhow::bail!(
                "{name} holds osd.{stray}, but Ceph lists osd.{stray} on {listed_host}. If \"ceph-volume lvm list {name}\" \
                 shows the same cluster fsid as \"ceph fsid\", do not wipe it: if it was moved here, run \
                 \"ceph-volume lvm activate --all\" on {own_name}. Otherwise it belongs to another Ceph cluster: {remedy}"
            );
        }
        anyhow::bail!(
            "{name} holds osd.{stray}, which Ceph does not list on this node. Either it belongs to another Ceph \
             cluster, or its creation was interrupted: {remedy}. If \"ceph osd tree\" lists osd.{stray} without a \
             host, also run \"ceph osd purge-new {stray} --yes-i-really-mean-it\""
        );
    }
    if !disk.osds.is_empty() {
        disks::ensure_unique_osd_ids(all_disks)?;
        return Ok(None);
    }
    disks::ensure_empty(disk, &osd.device, has_ceph_volume)?;
    if let Some(name) = &osd.db_device {
        let database = database(all_disks, name, has_ceph_volume)?;
        anyhow::ensure!(
            database.device != disk.device,
            "{name} cannot be both the data disk and the database device of the same OSD"
        );
    }
    Ok(Some(disk))
}

/// Finds a database disk, which must be empty or already be in use as a database disk.
pub(crate) fn database<'d>(
    all_disks: &'d [Disk],
    name: &str,
    has_ceph_volume: bool,
) -> anyhow::Result<&'d Disk> {
    let disk = disks::find(all_disks, name)?;
    if disk.databases == 0 {
        disks::ensure_empty(disk, name, has_ceph_volume)?;
    }
    Ok(disk)
}
