//! Creates and removes OSDs on logical volumes, as Proxmox VE does. This requires a kernel with device-mapper, which a
//! container-based lab may not have.

use serde_json::Value;

use super::daemon;
use super::init::new_uuid;
use crate::api::schema::parse_boolean;
use crate::api::{ApiError, Params};
use crate::host::Host;
use crate::tasks::Task;

/// An OSD's data, DB or WAL device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OsdComponent {
    /// The name of its link in the OSD's directory: `block`, `block.db` or `block.wal`.
    pub kind: &'static str,
    /// The OSD's ID.
    pub id: String,
    pub is_encrypted: bool,
}

/// Returns whether this node's kernel supports logical volumes. The existence of `/dev/mapper/control` does not show
/// this, because the LVM tools create that file if it is missing.
pub fn are_supported(host: &Host) -> bool {
    host.read_text("/proc/misc").is_ok_and(|drivers| drivers.contains("device-mapper"))
}

/// Lists the OSD volumes, each with the disk that holds it.
pub fn list_volumes(host: &Host) -> Vec<(String, OsdComponent)> {
    if !are_supported(host) {
        return Vec::new();
    }
    let columns = ["-o", "devices,lv_name,lv_tags", "--noheadings", "--readonly", "--separator", ";"];
    let command: Vec<&str> = ["lvs", "-S", "lv_name=~^osd-"].into_iter().chain(columns).collect();
    host.run(&command).stdout.lines().filter_map(parse).collect()
}

/// Parses a line of `lvs` output, such as
/// `/dev/vdb(0);osd-block-0b27…;ceph.encrypted=1,ceph.osd_id=0,ceph.type=block`.
fn parse(line: &str) -> Option<(String, OsdComponent)> {
    let mut fields = line.trim().split(';');
    let (device, name, tags) = (fields.next()?, fields.next()?, fields.next().unwrap_or_default());
    let tag = |key: &str| tags.split(',').find_map(|tag| tag.strip_prefix(key)?.strip_prefix('='));
    let kind = match name.strip_prefix("osd-")?.split('-').next()? {
        "db" => "block.db",
        "wal" => "block.wal",
        _ => "block",
    };
    let component = OsdComponent {
        kind,
        id: tag("ceph.osd_id").unwrap_or_default().to_owned(),
        is_encrypted: tag("ceph.encrypted") == Some("1"),
    };
    Some((device.split('(').next()?.to_owned(), component))
}

/// Creates OSDs on a disk: either a single OSD with any DB and WAL volumes, or several OSDs that share the disk.
pub fn create(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let (device, count) = (params["dev"].as_str(), params.get("osds-per-device"));
    let verb = if count.is_some() { "batch" } else { "create" };
    let mut command: Vec<String> = ["ceph-volume", "lvm", verb].map(str::to_owned).to_vec();
    let mut add =
        |arguments: &[&str]| command.extend(arguments.iter().map(|argument| (*argument).to_owned()));
    if let Some(class) = params.get("class") {
        add(&["--crush-device-class", class]);
    }
    task.line(&format!("create OSD on {device} (bluestore)"));
    for (role, divisor) in [("db", 10), ("wal", 100)] {
        let Some(path) = params.get(&format!("{role}_dev")) else { continue };
        task.line(&format!("creating block.{role} on '{path}'"));
        let size = match params.get(&format!("{role}_dev_size")).and_then(|text| text.parse::<f64>().ok()) {
            Some(gib) => format!("{}k", (gib * f64::from(1 << 20)).floor()),
            None => format!("{}k", (size_of(host, device) / divisor) >> 10),
        };
        let volume = create_volume(host, task, path, role, &size)?;
        task.line(&format!("using '{volume}' for block.{role}"));
        add(&[&format!("--block.{role}"), &volume]);
    }
    if count.is_none() {
        add(&["--data", device]);
    }
    if params.get("encrypted").and_then(|text| parse_boolean(text)) == Some(true) {
        add(&["--dmcrypt"]);
    }
    if let Some(count) = count {
        add(&["--osds-per-device", count, "--yes", "--no-auto", "--", device]);
    }
    daemon::wipe(host, task, device)?;
    daemon::run_logged(host, task, &command.iter().map(String::as_str).collect::<Vec<_>>())?;
    daemon::run_or_warn(host, task, &["udevadm", "trigger", device]);
    Ok(())
}

fn size_of(host: &Host, device: &str) -> u64 {
    host.run(&["blockdev", "--getsize64", device]).stdout.trim().parse().unwrap_or(0)
}

/// Creates a DB or WAL volume. The volume group is created along with the first volume on a disk.
fn create_volume(host: &Host, task: &Task, device: &str, role: &str, size: &str) -> Result<String, ApiError> {
    let groups = host.run(&["pvs", "--noheadings", "-o", "vg_name", device]).stdout;
    let group = match groups.trim() {
        "" => {
            let group = format!("ceph-{}", new_uuid(host));
            daemon::run_logged(host, task, &["pvcreate", "--metadatasize", "250k", "-y", "-ff", device])?;
            daemon::run_logged(host, task, &["vgcreate", &group, device])?;
            group
        }
        group if group.starts_with("ceph-") => group.to_owned(),
        _ => return Err(ApiError::die(format!("no ceph vg found on '{device}'\n"))),
    };
    let name = format!("osd-{role}-{}", new_uuid(host));
    let command = ["lvcreate", "-aly", "-Wy", "--yes", "--size", size, "--name", &name];
    let command: Vec<&str> = command.into_iter().chain(["--setautoactivation", "y", &group]).collect();
    daemon::run_logged(host, task, &command)?;
    Ok(format!("{group}/{name}"))
}

/// Removes an OSD's volumes. With `should_wipe`, also removes the LVM structures that existed on the disks only for
/// those volumes.
pub fn destroy(host: &Host, task: &Task, id: &str, should_wipe: bool) {
    let listing = host.run(&["ceph-volume", "lvm", "list", "--format", "json"]).stdout;
    let listing: Value = serde_json::from_str(&listing).unwrap_or_default();
    let components = listing[id].as_array().cloned().unwrap_or_default();
    let zap = ["ceph-volume", "lvm", "zap", "--osd-id", id];
    let zap: Vec<&str> = zap.into_iter().chain(should_wipe.then_some("--destroy")).collect();
    daemon::run_or_warn(host, task, &zap);
    let devices =
        components.iter().flat_map(|component| component["devices"].as_array().cloned().unwrap_or_default());
    for device in devices.filter(|_| should_wipe) {
        let device = device.as_str().unwrap_or_default();
        daemon::run_or_warn(host, task, &["/sbin/pvremove", device]);
        daemon::run_or_warn(host, task, &["udevadm", "trigger", device]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_lvs_line_yields_the_disk_and_the_osd() {
        let line = "  /dev/vdb(0);osd-block-0b27;ceph.block_device=/dev/x,ceph.encrypted=1,ceph.osd_id=12,ceph.type=block";
        let (device, component) = parse(line).unwrap();
        assert_eq!((device.as_str(), component.kind, component.id.as_str()), ("/dev/vdb", "block", "12"));
        assert!(component.is_encrypted);
        assert_eq!(parse("/dev/vdc(25);osd-db-77;").unwrap().1.kind, "block.db");
        assert!(parse("/dev/vdc(25);root;").is_none());
    }
}
