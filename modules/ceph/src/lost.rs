//! Takes out of Ceph what a node had that is gone for good, by another node's hand. Its disks can't be read any more, so Ceph has to have all
//! data without them; it makes the missing copies as soon as it knows that the OSDs won't come back.

use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use formats::ceph::Status;
use host::deadline::Expired;
use host::{Deadline, Node, Progress};
use operation::Run;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tools::ceph;

use super::did::Did;
use super::leave::is_whole;
use super::look::status;
use super::osds::{self, Osd};
use super::place::REALLY;
use super::{ceph_json, last_lines, pveceph, run_ceph, succession};

/// After 20 s without an answer its neighbours report an OSD (`osd_heartbeat_grace`), and then its data changes hands.
const NOTICE: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_secs(2);

/// What is wanted.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// The node that does it.
    pub own: String,
    /// The node that is gone.
    pub lost: String,
}

/// What Ceph knows of a node that is gone.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Remains {
    osds: Vec<Osd>,
    monitors: Vec<String>,
    metadata_servers: Vec<String>,
    has_place: bool,
}

impl Remains {
    /// Asks Ceph.
    pub fn look(node: &Node, lost: &str) -> anyhow::Result<Self> {
        let monitors = ceph_json(node, &["mon", "dump"])?;
        let names =
            monitors["mons"].as_array().into_iter().flatten().filter_map(|monitor| monitor["name"].as_str());
        let tree = ceph_json(node, &["osd", "tree"])?;
        let places = tree["nodes"].as_array().into_iter().flatten();
        let daemons = ceph::daemons_on(node, lost)?;
        let is_its = |name: &&str| *name == lost || daemons.contains(&format!("mon.{name}"));
        Ok(Self {
            osds: osds::list(node)?.into_iter().filter(|osd| osd.host == lost).collect(),
            monitors: names.filter(is_its).map(str::to_owned).collect(),
            metadata_servers: daemons
                .iter()
                .filter_map(|daemon| daemon.strip_prefix("mds."))
                .map(str::to_owned)
                .collect(),
            has_place: places.into_iter().any(|place| place["type"] == "host" && place["name"] == lost),
        })
    }

    /// Whether nothing is left.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// In words.
    pub fn names(&self) -> Vec<String> {
        let osds = self.osds.iter().map(|osd| format!("osd.{}", osd.id));
        let others = [
            (!self.metadata_servers.is_empty(), "its metadata server"),
            (!self.monitors.is_empty(), "its monitor"),
            (self.has_place && self.osds.is_empty(), "its place in the CRUSH map"),
        ];
        osds.chain(others.iter().filter(|(has_it, _)| *has_it).map(|(_, what)| (*what).to_owned())).collect()
    }
}

/// What prevents it, each with the id of the reason. Ceph needs half a minute to notice that a node is off.
pub fn faults(node: &Node, lost: &str) -> anyhow::Result<Vec<String>> {
    let mut faults = Vec::new();
    let ended = Deadline::after(node, NOTICE).wait(node, "Ceph to notice that the node is off", LOOK, || {
        faults = faults_now(node, lost, &Remains::look(node, lost)?)?;
        Ok(if faults.is_empty() { Progress::Done(()) } else { Progress::Pending(faults.join("; ")) })
    });
    match ended {
        Err(error) if error.downcast_ref::<Expired>().is_none() => Err(error),
        _ => Ok(faults),
    }
}

fn faults_now(node: &Node, lost: &str, remains: &Remains) -> anyhow::Result<Vec<String>> {
    let Status { quorum, .. } = status(node)?;
    let mut running: Vec<String> =
        remains.osds.iter().filter(|osd| osd.is_up).map(|osd| format!("osd.{}", osd.id)).collect();
    running.extend(quorum.iter().filter(|name| *name == lost).map(|name| format!("mon.{name}")));
    let mut faults = Vec::new();
    if !running.is_empty() {
        faults.push(format!(
            "[ceph-node] {lost} is not gone: {} run there. Add the node to the inventory, and its data moves before it leaves",
            running.join(", ")
        ));
    } else if !remains.osds.is_empty() && !is_whole(&ceph_json(node, &["status"])?) {
        faults.push(format!(
            "[ceph-data] some data can't be read without the disks of {lost}, which may have its only copy: bring \
             the node up, or put its disks into another one; \"ceph health detail\" says which data"
        ));
    }
    Ok(faults)
}

/// Does it.
pub(super) fn phases(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
    let lost = &request.lost;
    let remains = Remains::look(run.node, lost)?;
    let faults = faults_now(run.node, lost, &remains)?;
    ensure!(faults.is_empty(), "{}", faults.join("; "));
    let mut did = Did::default();
    for id in remains.osds.iter().map(|osd| osd.id.to_string()) {
        did.step(run, format!("forget osd.{id}"), |run| {
            run_ceph(run.node, &["osd", "purge", &id, REALLY]).map(|()| String::new())
        })?;
    }
    if remains.has_place {
        did.step(run, format!("forget the place of {lost}"), |run| {
            run_ceph(run.node, &["osd", "crush", "rm", lost]).map(|()| String::new())
        })?;
    }
    for id in &remains.metadata_servers {
        did.step(run, format!("forget the metadata server of {lost}"), |run| {
            forget(run, "mds", id).map(|()| String::new())
        })?;
    }
    for id in &remains.monitors {
        did.step(run, format!("forget the monitor of {lost}"), |run| {
            forget(run, "mon", id).map(|()| String::new())
        })?;
    }
    // That of a manager, which Ceph knows no more when it is down.
    run_ceph(run.node, &["auth", "rm", &format!("mgr.{lost}")])?;
    succession::note_gone(run.node, lost)?;
    let left = Remains::look(run.node, lost)?;
    ensure!(left.is_empty(), "Ceph still knows {} of {lost}", left.names().join(", "));
    Ok(did.into_result())
}

/// `pveceph` also takes a daemon out of ceph.conf, and wants to see its folder (PVE/API2/Ceph/MON.pm, `destroymon`), which it removes.
fn forget(run: &Run<'_>, kind: &str, id: &str) -> anyhow::Result<()> {
    let folder = format!("/var/lib/ceph/{kind}/ceph-{id}");
    run.node.create_private_dir(&folder)?;
    let output = pveceph(run, &[kind, "destroy", id])?;
    let is_left = Path::new(&run.node.path(&folder)).exists();
    ensure!(!is_left && output.is_success(), "pveceph {kind} destroy fails: {}", last_lines(&output));
    Ok(())
}
