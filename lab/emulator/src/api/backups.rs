//! Backup jobs, and the listing of backups and disks in a directory storage. Jobs are stored but never run.

use std::fs;
use std::path::PathBuf;

use serde_json::{Value, json};

use super::{ApiError, ApiResult, Request, lock, sections};
use crate::ceph;
use crate::host::Host;

const JOBS_CFG: &str = "/etc/pve/jobs.cfg";

/// Creates, updates or deletes a backup job.
pub fn change(request: &Request<'_>, id: Option<&str>) -> ApiResult {
    let (host, params) = (request.host, &request.params);
    request.caller.require(host, "/", "Sys.Modify")?;
    let id = id.or(params.get("id").map(String::as_str)).unwrap_or_default();
    let error = match request.method {
        "POST" => ApiError::die(format!("Job '{id}' already exists\n")),
        "DELETE" => ApiError::parameters([("id".to_owned(), format!("No such job '{id}'"))].into()),
        _ => ApiError::die("no such vzdump job\n"),
    };
    lock::with_cluster_lock(host, "file-jobs_cfg", || {
        sections::change(host, JOBS_CFG, &format!("vzdump: {id}"), request.method, params.clone(), error)
    })
}

/// `GET /nodes/NODE/storage/ID/content`, limited to backups.
pub fn list_backups(host: &Host, id: &str) -> ApiResult {
    Ok(Value::from(backups(host, id)?).into())
}

/// Lists a storage's backups and the disk images under `images/VMID` (PVE/Storage/Plugin.pm, `list_images`).
pub fn list_backups_and_disks(host: &Host, id: &str) -> ApiResult {
    let mut volumes = backups(host, id)?;
    for guest_dir in fs::read_dir(content_directory(host, id, "images")?).into_iter().flatten().flatten() {
        let Some(vmid) = guest_dir.file_name().to_str().and_then(|name| name.parse::<u32>().ok()) else {
            continue;
        };
        for file in fs::read_dir(guest_dir.path()).into_iter().flatten().flatten() {
            let volid = format!("{id}:{vmid}/{}", file.file_name().to_string_lossy());
            volumes.push(json!({"content": "images", "vmid": vmid, "volid": volid}));
        }
    }
    Ok(Value::from(volumes).into())
}

fn content_directory(host: &Host, id: &str, name: &str) -> Result<PathBuf, ApiError> {
    let storage = ceph::storages(host).into_iter().find(|storage| storage.name == id);
    let storage = storage.ok_or_else(|| ApiError::die(format!("storage '{id}' does not exist\n")))?;
    Ok(host.path(&format!("{}/{name}", storage.setting("path").unwrap_or_default())))
}

fn backups(host: &Host, id: &str) -> Result<Vec<Value>, ApiError> {
    let directory = content_directory(host, id, "dump")?;
    let parse_backup = |file: fs::DirEntry| {
        // Example: vzdump-lxc-101-2026_12_25-02_00_01.tar.zst
        let name = file.file_name().into_string().ok()?;
        let ["vzdump", kind, vmid, day, time] = name.split('.').next()?.split('-').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let date = format!("{} {}", day.replace('_', "-"), time.replace('_', ":"));
        let ctime: u64 = host.run(&["date", "-d", &date, "+%s"]).stdout.trim().parse().ok()?;
        let vmid: u32 = vmid.parse().ok()?;
        Some(
            json!({"content": "backup", "ctime": ctime, "subtype": kind, "vmid": vmid, "volid": format!("{id}:backup/{name}")}),
        )
    };
    Ok(fs::read_dir(directory).into_iter().flatten().flatten().filter_map(parse_backup).collect())
}
