//! Lists this node's disks for `GET /nodes/X/disks/list`, and determines from lsblk whether a disk is in use. As on
//! PVE, a disk counts as unused if lsblk recognises no signature on it, even if it holds data.

use std::fs;
use std::io::Read;
use std::os::unix::fs::FileTypeExt;

use serde_json::{Map, Value, json};

use super::volumes::{self, OsdComponent};
use crate::api::{ApiError, ApiResult};
use crate::host::Host;

/// A disk as reported by lsblk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Disk {
    pub path: String,
    size: u64,
    /// What lsblk detects on the disk, in PVE's terms.
    pub usage: Option<String>,
    has_gpt: bool,
}

const COLUMNS: &str = "PATH,SIZE,TYPE,FSTYPE,PTTYPE,MOUNTPOINTS,PARTTYPE";

/// Lists all of the node's disks.
pub fn list_disks(host: &Host) -> Vec<Disk> {
    parse(&host.run(&["lsblk", "--json", "--bytes", "--output", COLUMNS]).stdout)
}

fn parse(listing: &str) -> Vec<Disk> {
    let listing: Value = serde_json::from_str(listing).unwrap_or_default();
    let devices = listing["blockdevices"].as_array().cloned().unwrap_or_default();
    let is_disk = |device: &&Value| ["disk", "loop"].iter().any(|kind| device["type"] == *kind);
    let disk = |device: &Value| Disk {
        path: device["path"].as_str().unwrap_or_default().to_owned(),
        size: device["size"].as_u64().unwrap_or_default(),
        usage: usage(device),
        has_gpt: device["pttype"] == "gpt",
    };
    devices.iter().filter(is_disk).map(disk).collect()
}

fn usage(device: &Value) -> Option<String> {
    let is_mounted = |device: &Value| {
        device["mountpoints"].as_array().is_some_and(|points| points.iter().any(|point| !point.is_null()))
    };
    let children = device["children"].as_array().cloned().unwrap_or_default();
    match device["fstype"].as_str() {
        _ if is_mounted(device) => Some("mounted".to_owned()),
        Some("LVM2_member" | "ceph_bluestore") => Some("LVM".to_owned()),
        Some("zfs_member") => Some("ZFS".to_owned()),
        Some(other) => Some(other.to_owned()),
        None if !children.is_empty() || !device["pttype"].is_null() => Some("partitions".to_owned()),
        None => None,
    }
}

/// Returns the ID of the OSD whose directory links to a whole disk as its data device.
pub fn osd_on(host: &Host, path: &str) -> Option<String> {
    linked_components(host, path)
        .into_iter()
        .find(|component| component.kind == "block")
        .map(|component| component.id)
}

/// Returns the OSD components whose directories link to a whole disk.
fn linked_components(host: &Host, path: &str) -> Vec<OsdComponent> {
    let mut components = Vec::new();
    for directory in fs::read_dir(host.path("/var/lib/ceph/osd")).into_iter().flatten().flatten() {
        let id = directory.file_name().to_string_lossy().trim_start_matches("ceph-").to_owned();
        let is_on_disk = |name: &&str| {
            fs::canonicalize(directory.path().join(name)).is_ok_and(|target| target.as_os_str() == path)
        };
        let kinds = ["block", "block.db", "block.wal"].into_iter().filter(is_on_disk);
        components.extend(kinds.map(|kind| OsdComponent { kind, id: id.clone(), is_encrypted: false }));
    }
    components
}

/// Returns the OSD components on a disk, whether they use the whole disk or logical volumes. PVE reads them from the
/// LVM tags on the disk, so a wiped disk has none, even if a directory still links to it.
fn components_on(host: &Host, path: &str) -> Vec<OsdComponent> {
    let mut label = [0; 512];
    let is_readable = fs::File::open(path).and_then(|mut disk| disk.read_exact(&mut label)).is_ok();
    let is_wiped = is_readable && label == [0; 512];
    let mut components = if is_wiped { Vec::new() } else { linked_components(host, path) };
    components.extend(
        volumes::list_volumes(host)
            .into_iter()
            .filter(|(device, _)| device == path)
            .map(|(_, component)| component),
    );
    components
}

/// `GET /nodes/X/disks/list`.
pub fn list(host: &Host) -> ApiResult {
    let list: Vec<Value> = list_disks(host)
        .into_iter()
        .map(|disk| list_entry(&disk, &components_on(host, &disk.path)))
        .collect();
    Ok(Value::from(list).into())
}

fn list_entry(disk: &Disk, components: &[OsdComponent]) -> Value {
    let mut entry: Map<String, Value> = json!({
        "devpath": disk.path, "gpt": u8::from(disk.has_gpt), "health": "UNKNOWN", "model": "unknown", "rpm": -1,
        "osdid": -1, "osdid-list": null, "serial": "unknown", "size": disk.size, "type": "unknown",
        "vendor": "unknown", "wearout": "N/A", "wwn": "unknown",
    })
    .as_object()
    .cloned()
    .unwrap_or_default();
    if let Some(usage) = &disk.usage {
        entry.insert("used".to_owned(), usage.as_str().into());
    }
    // Only a data device counts as an OSD (PVE/Diskmanage.pm, `get_disks`).
    for (kind, key) in [("block.db", "db"), ("block.wal", "wal")] {
        let count = components.iter().filter(|component| component.kind == kind).count();
        if count > 0 {
            entry.insert(key.to_owned(), count.into());
        }
    }
    let data_components: Vec<&OsdComponent> =
        components.iter().filter(|component| component.kind == "block").collect();
    if let Some(last) = data_components.last() {
        let ids: Vec<&str> = data_components.iter().map(|component| component.id.as_str()).collect();
        entry.insert("bluestore".to_owned(), 1.into());
        entry.insert("osdencrypted".to_owned(), u8::from(last.is_encrypted).into());
        entry.insert("osdid".to_owned(), last.id.as_str().into());
        entry.insert("osdid-list".to_owned(), json!(ids));
    }
    Value::Object(entry)
}

/// Resolves symbolic links in `path`, and fails unless the result is a block device.
pub fn block_device(path: &str) -> Result<String, ApiError> {
    let resolved = fs::canonicalize(path).ok();
    let is_block = resolved
        .as_ref()
        .and_then(|resolved| fs::metadata(resolved).ok())
        .is_some_and(|meta| meta.file_type().is_block_device());
    match resolved.filter(|_| is_block) {
        Some(resolved) => Ok(resolved.to_string_lossy().into_owned()),
        None => Err(ApiError::errno("not a valid block device\n", 2)),
    }
}

/// Fails if a disk is in use. A shared DB or WAL disk may already hold other volumes.
pub fn check_unused(host: &Host, path: &str, is_shared: bool) -> Result<(), ApiError> {
    match list_disks(host).into_iter().find(|disk| disk.path == path) {
        None => Err(ApiError::die(format!("unable to get device info for '{path}'\n"))),
        Some(disk) if is_shared && disk.usage.as_deref() == Some("LVM") => Ok(()),
        Some(disk) if disk.usage.is_some() || !components_on(host, path).is_empty() => {
            Err(ApiError::errno(format!("device '{path}' is already in use\n"), 2))
        }
        Some(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_db_disk_is_not_listed_as_an_osd() {
        let component = |kind, id: &str| OsdComponent { kind, id: id.to_owned(), is_encrypted: false };
        let components = [component("block.db", "4"), component("block.db", "5")];
        let db_entry = list_entry(&Disk::default(), &components);
        assert_eq!(
            (&db_entry["db"], &db_entry["osdid"], &db_entry["osdid-list"]),
            (&json!(2), &json!(-1), &Value::Null)
        );
        let data_entry = list_entry(&Disk::default(), &[component("block", "4"), component("block", "5")]);
        assert_eq!((&data_entry["osdid-list"], &data_entry["osdid"]), (&json!(["4", "5"]), &json!("5")));
    }

    #[test]
    fn only_signatures_that_lsblk_recognises_count_as_usage() {
        let usage_with = |extra: &str| {
            let listing =
                format!(r#"{{"blockdevices":[{{"path":"/dev/loop1","size":8,"type":"loop"{extra}}}]}}"#);
            parse(&listing)[0].usage.clone()
        };
        assert_eq!(usage_with(r#","fstype":null,"pttype":null,"mountpoints":[null]"#), None);
        assert_eq!(usage_with(r#","fstype":"ext4","mountpoints":[null]"#).as_deref(), Some("ext4"));
        assert_eq!(usage_with(r#","fstype":"ext4","mountpoints":["/x"]"#).as_deref(), Some("mounted"));
        assert_eq!(usage_with(r#","fstype":"LVM2_member""#).as_deref(), Some("LVM"));
        assert_eq!(usage_with(r#","pttype":"gpt""#).as_deref(), Some("partitions"));
    }
}
