//! The daemons that a reinstalled node had. Each comes back under its id and with its key, so neither ceph.conf nor the map of monitors
//! changes: a monitor fetches its store from the others, and an OSD is found by its UUID on a disk that the installation spared.

use std::time::Duration;

use anyhow::Context;
use formats::ceph::Status;
use host::paths::RUNTIME_DIR;
use host::{Cmd, Node};
use operation::Run;
use serde_json::Value;
use tools::{ceph, services};

use super::apply::wait;
use super::look::{installed, status};
use super::missing::has;
use super::{CONF, Service, ceph_json, run_ceph};

const TOOL: Duration = Duration::from_secs(180);
const LOCAL_CONF: &str = "/etc/ceph/ceph.conf";
/// Monitors first: the others need them.
const ORDER: [&str; 4] = ["mon.", "mgr.", "mds.", "osd."];

/// What Ceph knows of a node and does not run there.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Former {
    /// Daemons that can come back, as in `osd.2`.
    pub daemons: Vec<String>,
    /// OSDs that are on none of its disks.
    pub without_disk: Vec<u32>,
}

/// Where the data of an OSD is.
enum Volume {
    Logical { uuid: String },
    Raw { device: String },
}

/// Looks for them on this node.
pub fn look(node: &Node, own: &str) -> anyhow::Result<Former> {
    let mut daemons = ceph::all_daemons_on(node, own)?;
    daemons.sort_by_key(|daemon| ORDER.iter().position(|kind| daemon.starts_with(kind)));
    if daemons.is_empty() || !installed(node)?.1.is_empty() {
        return Ok(Former { daemons, ..Former::default() });
    }
    let (here, status, mut former) = (ceph::local_daemons(node)?, status(node)?, Former::default());
    for daemon in daemons.into_iter().filter(|daemon| !here.contains(daemon) || !runs(&status, daemon, own)) {
        match osd(&daemon) {
            Some(id) if !here.contains(&daemon) && volume(node, id)?.is_none() => {
                former.without_disk.push(id)
            }
            _ => former.daemons.push(daemon),
        }
    }
    Ok(former)
}

/// Sets one of them up, and waits until it is at work.
pub(super) fn bring_back(run: &Run<'_>, daemon: &str, own: &str) -> anyhow::Result<()> {
    let node = run.node;
    let (kind, id) = daemon.split_once('.').with_context(|| format!("{daemon:?} is not a daemon of Ceph"))?;
    // As every node with a daemon has it (PVE/Ceph/Tools.pm, `setup_pve_symlinks`).
    if !node.exists(LOCAL_CONF) {
        node.create_public_dir("/etc/ceph")?;
        std::os::unix::fs::symlink(CONF, node.path(LOCAL_CONF))
            .with_context(|| format!("cannot make {LOCAL_CONF:?}"))?;
    }
    match osd(daemon) {
        Some(number) => activate(node, number)?,
        None if ceph::local_daemons(node)?.iter().any(|there| there == daemon) => {}
        None => make_directory(node, kind, id)?,
    }
    services::systemctl(node, &["enable", "--now", &format!("ceph-{kind}@{id}.service")], TOOL)?;
    wait(run, &format!("{daemon} of {own} to be at work"), |status| runs(status, daemon, own))
}

fn osd(daemon: &str) -> Option<u32> {
    daemon.strip_prefix("osd.")?.parse().ok()
}

fn runs(status: &Status, daemon: &str, own: &str) -> bool {
    let mut services = [Service::Mon, Service::Mgr, Service::Mds].into_iter();
    match services.find(|service| daemon.starts_with(service.word())) {
        Some(service) => has(status, service, own),
        None => osd(daemon).is_some_and(|id| status.is_up(id)),
    }
}

/// It is made beside its place, so that it is there whole or not at all (Ceph's manual, "Adding a monitor (manual)").
fn make_directory(node: &Node, kind: &str, id: &str) -> anyhow::Result<()> {
    let parent = format!("/var/lib/ceph/{kind}");
    let (draft, place) = (format!("{parent}/.sddc-{id}"), format!("{parent}/ceph-{id}"));
    node.create_public_dir(&parent)?;
    node.remove_tree(&draft).with_context(|| format!("cannot remove {draft:?}"))?;
    node.create_private_dir(&draft)?;
    if kind == "mon" {
        let [keyring, map] = ["keyring", "monmap"].map(|name| format!("{RUNTIME_DIR}/ceph-{name}"));
        let store = ["--mkfs", "--conf", CONF, "--id", id, "--mon-data", &draft, "--log-file", "/dev/null"];
        let make =
            Cmd::new("ceph-mon", store.into_iter().chain(["--monmap", &map, "--keyring", &keyring]), TOOL);
        let made = run_ceph(node, &["auth", "get", "mon.", "-o", &keyring])
            .and_then(|()| run_ceph(node, &["mon", "getmap", "-o", &map]))
            .and_then(|()| node.run_ok(&make));
        node.remove(&keyring)?;
        node.remove(&map)?;
        made?;
    } else {
        run_ceph(node, &["auth", "get", &format!("{kind}.{id}"), "-o", &format!("{draft}/keyring")])?;
    }
    node.run_ok(&Cmd::new("chown", ["--recursive", "ceph:ceph", &draft], TOOL))?;
    std::fs::rename(node.path(&draft), node.path(&place)).with_context(|| format!("cannot make {place:?}"))
}

/// May be repeated. Not `activate --all`, which would start the OSDs of another Ceph too.
fn activate(node: &Node, id: u32) -> anyhow::Result<()> {
    let number = id.to_string();
    let volume = volume(node, id)?.with_context(|| format!("osd.{id} is on no disk of this node"))?;
    let args = match &volume {
        Volume::Logical { uuid } => vec!["lvm", "activate", &number, uuid],
        Volume::Raw { device } => vec!["raw", "activate", "--device", device, "--no-systemd", "--no-tmpfs"],
    };
    node.run_ok(&Cmd::new("ceph-volume", args, TOOL)).map(drop)
}

fn volume(node: &Node, id: u32) -> anyhow::Result<Option<Volume>> {
    let map = ceph_json(node, &["osd", "dump"])?;
    let known = map["osds"].as_array().into_iter().flatten().find(|osd| osd["osd"] == id);
    let uuid = known.and_then(|osd| osd["uuid"].as_str()).with_context(|| format!("Ceph has no osd.{id}"))?;
    let list = |kind: &str| -> anyhow::Result<Value> {
        let output = node.run_ok(&Cmd::new("ceph-volume", [kind, "list", "--format", "json"], TOOL))?;
        serde_json::from_str(&output.stdout)
            .with_context(|| format!("ceph-volume {kind} list prints no JSON"))
    };
    let logical = list("lvm")?;
    let mut volumes = logical[id.to_string()].as_array().into_iter().flatten();
    if volumes.any(|volume| volume["tags"]["ceph.osd_fsid"] == uuid) {
        return Ok(Some(Volume::Logical { uuid: uuid.to_owned() }));
    }
    Ok(list("raw")?[uuid]["device"].as_str().map(|device| Volume::Raw { device: device.to_owned() }))
}
