//! Restores the Ceph daemons of a reinstalled node.
//!
//! Each daemon keeps its ID and key, so neither ceph.conf nor the monitor map changes. A monitor fetches its store from
//! the other monitors. An OSD is found by its UUID on a disk that the installation left untouched.

use std::time::Duration;

use anyhow::Context;
use formats::ceph::Status;
use host::paths::RUNTIME_DIR;
use host::{Cmd, Node};
use operation::Run;
use serde_json::Value;
use tools::{ceph, services};

use super::daemon_state::{has_daemon, wait_for_status};
use super::facts::{installed, status};
use super::{CONF, LOCAL_CONF, Service, ceph_json, keys, run_ceph};

const TOOL_TIMEOUT: Duration = Duration::from_secs(180);
/// The order in which daemons are restored. Monitors come first because the other daemons depend on them.
const RESTORE_ORDER: [&str; 4] = ["mon.", "mgr.", "mds.", "osd."];

/// The daemons that Ceph has on record for a node but that are not running there.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct MissingDaemons {
    /// The daemons that can be restored, such as `osd.2`.
    pub daemons: Vec<String>,
    /// The OSDs that are not on any disk of the node.
    pub without_disk: Vec<u32>,
    /// The monitor, if it would revoke an old key during a key migration. It cannot simply be postponed like a new
    /// monitor, because the migration cannot be finished while a monitor is down.
    pub unsafe_monitor: Option<String>,
}

impl MissingDaemons {
    /// Returns a warning for each daemon that cannot be restored.
    pub fn warnings(&self, own_name: &str) -> Vec<String> {
        let monitor = self.unsafe_monitor.iter().map(|daemon| {
            format!(
                "{daemon} was not restored, because its Ceph version would revoke old keys that clients may still \
                 use: install the Ceph version of the other nodes on {own_name}, then run sddc.pve.reinstate -e \
                 pve_reinstate={own_name}"
            )
        });
        let osds = self.without_disk.iter().map(|id| {
            format!(
                "osd.{id} was not found on any disk of {own_name}: put its disk back, or run sddc.pve.ceph -e \
                 pve_ceph_replace={id}"
            )
        });
        monitor.chain(osds).collect()
    }
}

/// The volume that holds the data of an OSD.
enum Volume {
    Logical { uuid: String },
    Raw { device: String },
}

/// Finds the daemons that are missing from this node.
pub fn missing_daemons(node: &Node, own_name: &str) -> anyhow::Result<MissingDaemons> {
    let mut daemons = ceph::all_daemons_on(node, own_name)?;
    daemons.sort_by_key(|daemon| RESTORE_ORDER.iter().position(|prefix| daemon.starts_with(prefix)));
    if daemons.is_empty() || !installed(node)?.1.is_empty() {
        return Ok(MissingDaemons { daemons, ..MissingDaemons::default() });
    }
    let (local, status, mut missing) = (ceph::local_daemons(node)?, status(node)?, MissingDaemons::default());
    for daemon in
        daemons.into_iter().filter(|daemon| !local.contains(daemon) || !is_running(&status, daemon, own_name))
    {
        match osd_id(&daemon) {
            Some(id) if !local.contains(&daemon) && find_volume(node, id)?.is_none() => {
                missing.without_disk.push(id)
            }
            None if daemon.starts_with("mon.")
                && !local.contains(&daemon)
                && keys::monitor_would_revoke_keys(node)? =>
            {
                missing.unsafe_monitor = Some(daemon)
            }
            _ => missing.daemons.push(daemon),
        }
    }
    Ok(missing)
}

/// Restores one daemon and waits until it is running.
pub(super) fn restore_daemon(run: &Run<'_>, daemon: &str, own_name: &str) -> anyhow::Result<()> {
    let node = run.node;
    let (kind, id) =
        daemon.split_once('.').with_context(|| format!("{daemon:?} is not a valid Ceph daemon name"))?;
    // Every node with a Ceph daemon has this symlink (PVE/Ceph/Tools.pm, `setup_pve_symlinks`).
    if !node.exists(LOCAL_CONF) {
        node.create_public_dir("/etc/ceph")?;
        node.files()
            .symlink(CONF.as_ref(), LOCAL_CONF)
            .with_context(|| format!("cannot create {LOCAL_CONF:?}"))?;
    }
    match osd_id(daemon) {
        Some(osd_number) => activate(node, osd_number)?,
        None if ceph::local_daemons(node)?.iter().any(|name| name == daemon) => {}
        None => create_data_directory(node, kind, id)?,
    }
    services::systemctl(node, &["enable", "--now", &format!("ceph-{kind}@{id}.service")], TOOL_TIMEOUT)?;
    wait_for_status(run, &format!("{daemon} on {own_name} to start"), |status| {
        is_running(status, daemon, own_name)
    })
}

fn osd_id(daemon: &str) -> Option<u32> {
    daemon.strip_prefix("osd.")?.parse().ok()
}

fn is_running(status: &Status, daemon: &str, own_name: &str) -> bool {
    let mut services = [Service::Mon, Service::Mgr, Service::Mds].into_iter();
    match services.find(|service| daemon.starts_with(service.short_name())) {
        Some(service) => has_daemon(status, service, own_name),
        None => osd_id(daemon).is_some_and(|id| status.is_up(id)),
    }
}

/// Creates the data directory of a daemon (Ceph manual, "Adding a monitor (manual)"). The directory is built under a
/// temporary name and then renamed, so it never exists in a partial state.
fn create_data_directory(node: &Node, kind: &str, id: &str) -> anyhow::Result<()> {
    let parent = format!("/var/lib/ceph/{kind}");
    let (staging, destination) = (format!("{parent}/.sddc-{id}"), format!("{parent}/ceph-{id}"));
    node.create_public_dir(&parent)?;
    node.remove_tree(&staging).with_context(|| format!("cannot remove {staging:?}"))?;
    node.create_private_dir(&staging)?;
    if kind == "mon" {
        let [keyring, monmap] = ["keyring", "monmap"].map(|name| format!("{RUNTIME_DIR}/ceph-{name}"));
        let mkfs_args =
            ["--mkfs", "--conf", CONF, "--id", id, "--mon-data", &staging, "--log-file", "/dev/null"];
        let mkfs = Cmd::new(
            "ceph-mon",
            mkfs_args.into_iter().chain(["--monmap", &monmap, "--keyring", &keyring]),
            TOOL_TIMEOUT,
        );
        let result = run_ceph(node, &["auth", "get", "mon.", "-o", &keyring])
            .and_then(|()| run_ceph(node, &["mon", "getmap", "-o", &monmap]))
            .and_then(|()| node.run_ok(&mkfs));
        node.remove(&keyring)?;
        node.remove(&monmap)?;
        result?;
    } else {
        run_ceph(node, &["auth", "get", &format!("{kind}.{id}"), "-o", &format!("{staging}/keyring")])?;
    }
    node.run_ok(&Cmd::new("chown", ["--recursive", "ceph:ceph", &staging], TOOL_TIMEOUT))?;
    node.files().rename(&staging, &destination).with_context(|| format!("cannot create {destination:?}"))
}

/// Activates one OSD, and is safe to repeat. Avoids `activate --all`, which would also start the OSDs of another Ceph
/// cluster.
fn activate(node: &Node, id: u32) -> anyhow::Result<()> {
    let id_arg = id.to_string();
    let volume =
        find_volume(node, id)?.with_context(|| format!("osd.{id} was not found on any disk of this node"))?;
    let args = match &volume {
        Volume::Logical { uuid } => vec!["lvm", "activate", &id_arg, uuid],
        Volume::Raw { device } => vec!["raw", "activate", "--device", device, "--no-systemd", "--no-tmpfs"],
    };
    node.run_ok(&Cmd::new("ceph-volume", args, TOOL_TIMEOUT)).map(drop)
}

fn find_volume(node: &Node, id: u32) -> anyhow::Result<Option<Volume>> {
    let osd_map = ceph_json(node, &["osd", "dump"])?;
    let entry = osd_map["osds"].as_array().into_iter().flatten().find(|osd| osd["osd"] == id);
    let uuid = entry
        .and_then(|osd| osd["uuid"].as_str())
        .with_context(|| format!("osd.{id} does not exist in Ceph"))?;
    let list_volumes = |kind: &str| -> anyhow::Result<Value> {
        let output =
            node.run_ok(&Cmd::new("ceph-volume", [kind, "list", "--format", "json"], TOOL_TIMEOUT))?;
        serde_json::from_str(&output.stdout)
            .with_context(|| format!("ceph-volume {kind} list did not print valid JSON"))
    };
    let lvm_volumes = list_volumes("lvm")?;
    let mut volumes = lvm_volumes[id.to_string()].as_array().into_iter().flatten();
    if volumes.any(|volume| volume["tags"]["ceph.osd_fsid"] == uuid) {
        return Ok(Some(Volume::Logical { uuid: uuid.to_owned() }));
    }
    Ok(list_volumes("raw")?[uuid]["device"].as_str().map(|device| Volume::Raw { device: device.to_owned() }))
}
