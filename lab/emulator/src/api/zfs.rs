//! ZFS pools and replication jobs. A pool needs real ZFS, which only virtual machines have. Jobs never run.

use serde_json::Value;

use super::worker::{self, TaskRequest};
use super::{ApiError, ApiResult, Params, Request, lock, sections};
use crate::ceph::disks;
use crate::host::Host;

/// `POST /nodes/NODE/disks/zfs` (PVE/API2/Disks/ZFS.pm).
pub fn create(request: &Request<'_>) -> ApiResult {
    let (host, params) = (request.host, request.params.clone());
    request.caller.require(host, "/", "Sys.Modify")?;
    if let Some(key) = ["name", "raidlevel", "devices"].into_iter().find(|key| !params.contains_key(*key)) {
        return Err(ApiError::parameter(key, "property is missing and it is not optional"));
    }
    for device in params["devices"].split(',') {
        disks::check_unused(host, &disks::block_device(device)?, false)?;
    }
    if !host.exists("/usr/sbin/zpool") {
        return Err(ApiError::die("zfsutils-linux not installed\n"));
    }
    let (kind, id, user) = ("zfscreate".to_owned(), params["name"].clone(), request.caller.user.clone());
    Ok(Value::from(worker::start(host, &request.caller, TaskRequest { kind, id, user, params })?).into())
}

pub fn run_create(host: &Host, params: &Params) -> Result<(), ApiError> {
    let (name, devices) = (params["name"].as_str(), params["devices"].split(',').collect::<Vec<_>>());
    let ashift = format!("ashift={}", params.get("ashift").map_or("12", String::as_str));
    let mut create = vec!["/sbin/zpool", "create", "-o", &ashift, name];
    match params["raidlevel"].as_str() {
        "single" => create.extend(&devices),
        "raid10" => create.extend(devices.chunks(2).flat_map(|pair| [&["mirror"], pair].concat())),
        level => create.extend([&[level], &devices[..]].concat()),
    }
    for command in [&create[..], &["/sbin/zfs", "set", "compression=on", name]] {
        let output = host.run(command);
        if !output.succeeded() {
            return Err(ApiError::die(format!(
                "{}command '{}' failed: exit code 1\n",
                output.stderr,
                command.join(" ")
            )));
        }
    }
    host.run(&["udevadm", "settle"]);
    Ok(())
}

/// `DELETE /cluster/replication/ID`. Without `force`, the job's next run would remove it.
pub fn delete_replication_job(request: &Request<'_>, id: &str) -> ApiResult {
    let host = request.host;
    if !request.params.contains_key("force") {
        return Err(super::not_modelled(request));
    }
    request.caller.require(
        host,
        &format!("/vms/{}", id.split('-').next().unwrap_or_default()),
        "VM.Replicate",
    )?;
    lock::with_cluster_lock(host, "file-replication_cfg", || {
        let error = ApiError::die(format!("no such job '{id}'\n"));
        sections::change(
            host,
            "/etc/pve/replication.cfg",
            &format!("local: {id}"),
            "DELETE",
            Params::new(),
            error,
        )
    })
}

/// Removes the jobs of this node's guests that are marked for removal, as `pvescheduler` does (PVE/Replication.pm).
pub fn remove_marked_jobs(host: &Host) -> Result<(), ApiError> {
    const JOBS: &str = "/etc/pve/replication.cfg";
    for (header, settings) in sections::read(host, JOBS) {
        let vmid = header.trim_start_matches("local: ").split('-').next().unwrap_or_default();
        let is_local =
            ["lxc", "qemu-server"].iter().any(|kind| host.exists(&format!("/etc/pve/{kind}/{vmid}.conf")));
        if is_local && settings.contains_key("remove_job") {
            lock::with_cluster_lock(host, "file-replication_cfg", || {
                sections::change(host, JOBS, &header, "DELETE", Params::new(), ApiError::die("no such job\n"))
            })?;
        }
    }
    Ok(())
}
