//! Guests: where each one is configured and whether it is running. Guests have no process. A running guest is
//! represented by a state file in its node's directory of the shared store, which is emptied when the node boots.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use crate::api::schema::is_set;
use crate::api::{ApiError, Params};
use crate::ceph::storages;
use crate::delays::Step;
use crate::ha;
use crate::host::Host;
use crate::tasks::epoch;

const RUNNING_DIR: &str = "/var/lib/pve-lab/shared/running";
/// Content of the state file of a paused VM. For a guest that is shutting down slowly, the file contains the time at
/// which it powers off.
const PAUSED: &str = "paused";

/// A guest and its configuration.
#[derive(Clone, Debug)]
pub struct Guest {
    pub id: u32,
    pub is_container: bool,
    pub config: String,
}

impl Guest {
    pub fn directory(&self) -> &'static str {
        if self.is_container { "lxc" } else { "qemu-server" }
    }

    /// Returns the keys and values of the current configuration, excluding snapshots.
    pub fn settings(&self) -> impl Iterator<Item = (&str, &str)> {
        let lines = self.config.lines().take_while(|line| !line.starts_with('['));
        lines.filter_map(|line| line.split_once(": ")).map(|(key, value)| (key, value.trim()))
    }

    pub fn value(&self, key: &str) -> Option<&str> {
        self.settings().find(|(setting_key, _)| *setting_key == key).map(|(_, value)| value)
    }

    /// Returns the values of the numbered keys of one kind, such as `net`, with their numbers.
    pub fn numbered(&self, kind: &str) -> impl Iterator<Item = (u32, &str)> {
        self.settings().filter_map(move |(key, value)| Some((key.strip_prefix(kind)?.parse().ok()?, value)))
    }

    /// Returns the size of the first disk in bytes.
    pub fn boot_disk_size(&self) -> u64 {
        let disks = ["ide", "scsi", "virtio", "sata"].into_iter().flat_map(|kind| self.numbered(kind));
        let disk =
            disks.map(|(_, disk)| disk).find(|disk| !disk.contains("media=cdrom")).or(self.value("rootfs"));
        let size = disk.and_then(|disk| option(disk, "size")).unwrap_or_default();
        let shift = "KMGT".find(|unit| size.ends_with(unit)).map_or(0, |index| 10 * (index + 1));
        size.trim_end_matches(char::is_alphabetic).parse::<u64>().unwrap_or(0) << shift
    }

    /// Returns the name used in messages, such as `VM 100`.
    pub fn title(&self) -> String {
        format!("{} {}", if self.is_container { "CT" } else { "VM" }, self.id)
    }

    /// Returns the HA resource ID, such as `vm:100`.
    pub fn sid(&self) -> String {
        format!("{}:{}", if self.is_container { "ct" } else { "vm" }, self.id)
    }
}

/// Returns the containers or the VMs of this node, sorted by ID.
pub fn local_guests(host: &Host, is_container: bool) -> Vec<Guest> {
    on_node(host, &host.nodename(), is_container)
}

/// Returns a guest of this node, or PVE's error if it does not exist.
pub fn find(host: &Host, is_container: bool, id: &str) -> Result<Guest, ApiError> {
    local_guests(host, is_container).into_iter().find(|guest| id.parse() == Ok(guest.id)).ok_or_else(|| {
        let directory = if is_container { "lxc" } else { "qemu-server" };
        ApiError::errno(
            format!("Configuration file 'nodes/{}/{directory}/{id}.conf' does not exist\n", host.nodename()),
            2,
        )
    })
}

/// Returns the guests of all nodes as pairs of node name and guest.
pub fn cluster_guests(host: &Host) -> Vec<(String, Guest)> {
    let nodes: std::collections::BTreeSet<_> = locations_by_sid(host).into_values().collect();
    let guests_on = |node: String| {
        [false, true]
            .map(|is_container| on_node(host, &node, is_container))
            .concat()
            .into_iter()
            .map(move |guest| (node.clone(), guest))
    };
    nodes.into_iter().flat_map(guests_on).collect()
}

fn on_node(host: &Host, node: &str, is_container: bool) -> Vec<Guest> {
    let directory = format!("/etc/pve/nodes/{node}/{}", if is_container { "lxc" } else { "qemu-server" });
    let mut ids: Vec<u32> = fs::read_dir(host.path(&directory))
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|file| file.file_name().to_str()?.strip_suffix(".conf")?.parse().ok())
        .collect();
    ids.sort_unstable();
    let read = |id| host.read_text(&format!("{directory}/{id}.conf")).unwrap_or_default();
    ids.into_iter().map(|id| Guest { id, is_container, config: read(id) }).collect()
}

/// Maps the HA resource ID of every guest in the cluster to its node.
pub fn locations_by_sid(host: &Host) -> BTreeMap<String, String> {
    let names = |path: &str| -> Vec<String> {
        let files = fs::read_dir(host.path(path)).into_iter().flatten().flatten();
        files.filter_map(|file| file.file_name().into_string().ok()).collect()
    };
    let mut locations = BTreeMap::new();
    for node in names("/etc/pve/nodes") {
        for (kind, directory) in [("vm", "qemu-server"), ("ct", "lxc")] {
            let files = names(&format!("/etc/pve/nodes/{node}/{directory}"));
            let ids = files.iter().filter_map(|file| file.strip_suffix(".conf"));
            locations.extend(ids.map(|id| (format!("{kind}:{id}"), node.clone())));
        }
    }
    locations
}

/// Moves a guest's configuration away from a fenced node.
pub fn move_from_fenced_node(host: &Host, sid: &str, from: &str, to: &str) -> std::io::Result<()> {
    let (kind, id) = sid.split_once(':').unwrap_or_default();
    let directory = if kind == "ct" { "lxc" } else { "qemu-server" };
    let file = |node: &str| host.path(&format!("/etc/pve/nodes/{node}/{directory}/{id}.conf"));
    if let Ok(id) = id.parse() {
        let _ = fs::remove_file(state_file(host, from, id));
    }
    fs::rename(file(from), file(to))
}

fn state_file(host: &Host, node: &str, id: u32) -> PathBuf {
    host.path(&format!("{RUNNING_DIR}/{node}/{id}"))
}

pub fn is_running(host: &Host, id: u32) -> bool {
    runs_on(host, &host.nodename(), id)
}

pub fn runs_on(host: &Host, node: &str, id: u32) -> bool {
    fs::read_to_string(state_file(host, node, id))
        .is_ok_and(|state| !state.parse().is_ok_and(|power_off_time: u64| power_off_time <= epoch()))
}

/// Returns the state as QEMU reports it. Guest lists, in contrast, show a paused VM as running.
pub fn qemu_state(host: &Host, id: u32) -> &'static str {
    match fs::read_to_string(state_file(host, &host.nodename(), id)) {
        Ok(state) if state == PAUSED => PAUSED,
        _ if is_running(host, id) => "running",
        _ => "stopped",
    }
}

/// Starts, shuts down, stops, suspends or resumes a guest, and returns the text to print. Starting and stopping an
/// HA-managed guest is delegated to HA.
pub fn change_power_state(
    host: &Host,
    guest: &Guest,
    verb: &str,
    params: &Params,
) -> Result<String, ApiError> {
    let (title, is_forced) = (guest.title(), is_set(params, "forceStop"));
    if verb == "shutdown" && !is_forced && qemu_state(host, guest.id) == PAUSED {
        return Err(ApiError::errno("VM is paused - cannot shutdown\n", 29));
    }
    if ha::is_managed(host, &guest.sid()) && !["suspend", "resume"].contains(&verb) {
        let (action, state) = if verb == "start" { ("start", "started") } else { ("stop", "stopped") };
        ha::config::set(host, &guest.sid(), &Params::from([("state".to_owned(), state.to_owned())]))?;
        return Ok(format!("Requesting HA {action} for {title}\n"));
    }
    let lock_applies = !is_set(params, "skiplock") && (verb == "start" || is_running(host, guest.id));
    let is_tolerated = |lock: &&str| verb != "shutdown" && ["suspended", "mounted"].contains(lock);
    if let Some(lock) = guest.value("lock").filter(|lock| lock_applies && !is_tolerated(lock)) {
        return Err(ApiError::die(format!(
            "{} is locked ({lock})\n",
            if guest.is_container { "CT" } else { "VM" }
        )));
    }
    match (verb, is_running(host, guest.id)) {
        ("start", true) => return Err(ApiError::die(format!("{title} already running\n"))),
        ("start", false) => start(host, guest)?,
        ("shutdown" | "suspend" | "resume", false) => {
            return Err(ApiError::die(format!("{title} not running\n")));
        }
        ("suspend", true) => fs::write(state_file(host, &host.nodename(), guest.id), PAUSED)?,
        ("resume", true) => mark_running(host, guest.id)?,
        _ => {
            if verb == "shutdown" && !shuts_down_in_time(host, guest, params)? && !is_forced {
                return Err(ApiError::die(if guest.is_container {
                    "container did not stop\n"
                } else {
                    "VM quit/powerdown failed - got timeout\n"
                }));
            }
            host.delays.sleep(Step::GuestShutdown);
            stop(host, guest.id);
        }
    }
    Ok(String::new())
}

/// Waits for a slow shutdown. If the wait times out, the guest still continues to shut down (PVE/QemuServer.pm,
/// `_do_vm_stop`).
fn shuts_down_in_time(host: &Host, guest: &Guest, params: &Params) -> std::io::Result<bool> {
    let Some(shutdown_seconds) = host.faults.current().slow_shutdown.remove(&guest.id) else {
        return Ok(true);
    };
    let path = state_file(host, &host.nodename(), guest.id);
    let power_off_time = fs::read_to_string(&path)?.parse().unwrap_or(epoch() + shutdown_seconds);
    fs::write(path, power_off_time.to_string())?;
    let timeout =
        params.get("timeout").map(String::as_str).or_else(|| option(guest.value("startup")?, "down"));
    let (timeout, remaining) =
        (timeout.and_then(|text| text.parse().ok()).unwrap_or(60), power_off_time.saturating_sub(epoch()));
    std::thread::sleep(Duration::from_secs(remaining.min(timeout)));
    Ok(remaining <= timeout)
}

/// Whether a guest has only just been started.
pub fn is_starting(host: &Host, id: u32) -> bool {
    let started =
        fs::metadata(state_file(host, &host.nodename(), id)).and_then(|metadata| metadata.modified());
    started.is_ok_and(|start_time| {
        start_time.elapsed().unwrap_or_default() < host.delays.duration(Step::ContainerStart)
    })
}

/// Starts a guest, provided that this node has everything that the guest requires.
pub fn start(host: &Host, guest: &Guest) -> Result<(), ApiError> {
    if guest.value("template") == Some("1") {
        return Err(ApiError::die("you can't start a vm if it's a template\n"));
    }
    match required_paths(host, guest, false).into_iter().find(|(path, _)| !host.exists(path)) {
        Some((_, error)) => Err(ApiError::die(error + "\n")),
        None => Ok(mark_running(host, guest.id)?),
    }
}

/// Returns the paths that must exist on a node to start a guest, each with the error to report if it is missing. A
/// live-migrated VM does not regenerate its cloud-init drive (PVE/QemuServer.pm, `vm_start_nolock`).
pub fn required_paths(host: &Host, guest: &Guest, is_live: bool) -> Vec<(String, String)> {
    let configured_storages = storages(host);
    let path_of = |volume: &str| {
        let (id, file) = volume.split_once(':')?;
        Some(format!(
            "{}/{file}",
            configured_storages.iter().find(|storage| storage.name == id)?.setting("path")?
        ))
    };
    let script = guest.value("hookscript").and_then(|volume| {
        let error =
            format!("hookscript error for {} on pre-start: script '{volume}' does not exist", guest.id);
        Some((path_of(volume)?, error))
    });
    let has_cloudinit_drive =
        guest.settings().any(|(_, value)| value.contains(&format!("vm-{}-cloudinit", guest.id)));
    let snippets =
        guest.value("cicustom").filter(|_| has_cloudinit_drive && !is_live).unwrap_or_default().split(',');
    let snippets = snippets.filter_map(|part| {
        let (_, volume) = part.split_once('=')?;
        Some((path_of(volume)?, format!("volume '{volume}' does not exist")))
    });
    let bridges = guest.numbered("net").filter_map(|(_, nic)| option(nic, "bridge"));
    let bridges =
        bridges.map(|name| (format!("/sys/class/net/{name}"), format!("bridge '{name}' does not exist")));
    script.into_iter().chain(snippets).chain(bridges).collect()
}

/// Extracts one option from a property string such as `virtio,bridge=vmbr0`.
pub fn option<'a>(value: &'a str, key: &str) -> Option<&'a str> {
    value.split(',').find_map(|part| part.trim().strip_prefix(key)?.strip_prefix('='))
}

pub fn mark_running(host: &Host, id: u32) -> std::io::Result<()> {
    let path = state_file(host, &host.nodename(), id);
    fs::create_dir_all(path.parent().unwrap_or(&path))?;
    fs::write(path, "")
}

pub fn stop(host: &Host, id: u32) {
    let _ = fs::remove_file(state_file(host, &host.nodename(), id));
}

/// Removes a guest's lock.
pub fn unlock(host: &Host, guest: &mut Guest) -> std::io::Result<()> {
    let Some(lock) = guest.value("lock") else { return Ok(()) };
    guest.config = guest.config.replacen(&format!("lock: {lock}\n"), "", 1);
    host.write(
        &host.node_file(&format!("{}/{}.conf", guest.directory(), guest.id)),
        guest.config.as_bytes(),
        0o640,
    )
}

/// Does what PVE does after a boot: removes backup locks and starts the guests with `onboot`, except for HA-managed
/// ones.
pub fn boot(host: &Host) {
    for mut guest in [false, true].into_iter().flat_map(|is_container| local_guests(host, is_container)) {
        if guest.value("lock") == Some("backup") {
            let _ = unlock(host, &mut guest);
        }
        if guest.value("onboot") == Some("1") && !ha::is_managed(host, &guest.sid()) {
            let _ = start(host, &guest);
        }
    }
}

/// Moves a guest to another node, where it is left running or stopped according to `keep_running`.
pub fn move_to(host: &Host, guest: &Guest, target: &str, keep_running: bool) -> std::io::Result<()> {
    let own_name = host.nodename();
    let file =
        |node: &str| host.path(&format!("/etc/pve/nodes/{node}/{}/{}.conf", guest.directory(), guest.id));
    fs::rename(file(&own_name), file(target))?;
    let state = fs::read(state_file(host, &own_name, guest.id)).unwrap_or_default();
    stop(host, guest.id);
    if !keep_running {
        return Ok(());
    }
    let target_file = state_file(host, target, guest.id);
    fs::create_dir_all(target_file.parent().unwrap_or(&target_file))?;
    fs::write(target_file, state)
}
