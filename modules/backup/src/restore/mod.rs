//! Gives a freshly installed node the files of an archive, and makes it the first member of that cluster.
//!
//! The files are written while the node is alone, and corosync.conf last: a node that has it has everything. Nothing is undone, since the
//! node had nothing to lose; one that was cut off is begun again, and its hold says from which archive.

pub mod plan;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::base64;
use formats::corosync_conf::{AUTHKEY, LOCAL_CONF, SHARED_CONF};
use formats::pmxcfs;
use host::paths::{HA_DISARMED, OUTAGE, QDEVICE_PAUSED};
use host::{Cmd, FileMode, Node, Progress};
use operation::audit::Entry;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use servicing::outage::{Hold, restored};
use tools::{sdn, services, sshd};

use crate::archive::{self, Archive};
use crate::capture::cluster_files;
use crate::locks;

const SERVICE_TIME: Duration = Duration::from_secs(120);
/// Of the former installation of a node. Without its certificate the cluster takes it for one that has yet to join.
const OF_A_NODE: [&str; 3] = ["pve-ssl.pem", "pve-ssl.key", "ssh_known_hosts"];
/// Of work that was under way in the former cluster.
const UNDER_WAY: [&str; 3] = [HA_DISARMED, OUTAGE, QDEVICE_PAUSED];

/// What the first node gets.
#[derive(Deserialize, Serialize)]
pub struct Request {
    cluster_name: String,
    own: String,
    /// SHA-256 of the archive's file.
    archive: String,
    /// Base64 by absolute path; `None` for a directory.
    files: BTreeMap<String, Option<String>>,
    authkey: String,
    conf: String,
}

/// What a restore is about.
pub fn target(cluster_name: &str) -> String {
    format!("cluster {cluster_name:?}")
}

/// Whether this node has begun to restore this archive, and no guest has been started since.
pub fn has_begun(node: &Node, digest: &str) -> anyhow::Result<bool> {
    Ok(Hold::active(node)?.archive.as_deref() == Some(digest))
}

/// Whether corosync runs, and pmxcfs as a member.
pub fn is_member(node: &Node) -> anyhow::Result<bool> {
    let members = tools::pmxcfs::members_if_mounted(node)?;
    let corosync = services::query(node, &["corosync"], SERVICE_TIME)?;
    Ok(members.is_some_and(|members| members.cluster.is_some())
        && corosync.values().any(|unit| unit.is_active()))
}

/// Files and directories (`None`) by absolute path.
pub type Files = BTreeMap<String, Option<Vec<u8>>>;

/// What /etc/pve gets of an archive, apart from corosync.conf, and what the user should know of it.
pub fn files(archive: &Archive, gone: &[&String]) -> (Files, Vec<String>) {
    let (mut files, mut notes) = (Files::new(), Vec::new());
    for (path, content) in archive.entries.iter().filter(|(path, _)| path.starts_with("etc/pve/")) {
        let is_of_node = matches!(Vec::from_iter(path.split('/'))[..], [_, _, "nodes", _, name] if OF_A_NODE.contains(&name));
        let path = format!("/{path}");
        if !is_of_node && path != SHARED_CONF && !UNDER_WAY.contains(&path.as_str()) {
            files.insert(path, content.clone());
        }
    }
    for (vmid, guest) in archive.guests() {
        let path = format!("/etc/pve/nodes/{}/{}/{vmid}.conf", guest.node, guest.directory);
        files.entry(path).and_modify(|content| *content = Some(locks::without_backup_lock(guest.config)));
        notes.extend(locks::warning(vmid, guest.directory, guest.config));
    }
    notes.extend(restored::hold_back(&mut files));
    let homeless =
        archive.guests().into_iter().filter(|(_, guest)| gone.iter().any(|name| *name == guest.node));
    notes.extend(restored::ignore_resources(&mut files, &Vec::from_iter(homeless.map(|(vmid, _)| vmid))));
    (files, notes)
}

impl Request {
    /// For the [`files`] of this archive, and this corosync.conf.
    pub fn new(archive: &Archive, files: Files, digest: String, own: String, conf: String) -> Self {
        let files =
            files.into_iter().map(|(path, content)| (path, content.as_deref().map(base64::encode))).collect();
        let authkey = base64::encode(archive.file(archive::AUTHKEY).unwrap_or_default());
        Self { cluster_name: archive.manifest.cluster.clone(), own, archive: digest, files, authkey, conf }
    }

    fn write_files(&self, node: &Node) -> anyhow::Result<()> {
        let own = cluster_files(node)?.into_iter().filter(|(_, content)| content.is_some());
        for path in own.map(|(path, _)| format!("/{path}")).filter(|path| !self.files.contains_key(path)) {
            node.remove(&path)?;
        }
        for (path, content) in &self.files {
            let Some(content) = content else {
                node.create_private_dir(path)?;
                continue;
            };
            node.create_private_dir(path.rsplit_once('/').unwrap_or_default().0)?;
            // pmxcfs gives it its mode.
            node.write(path, &decoded(content)?, FileMode::Private)?;
        }
        Ok(())
    }
}

fn decoded(text: &str) -> anyhow::Result<Vec<u8>> {
    base64::decode(text).context("the request has a file that is not base64")
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = "restore";

    fn target(&self) -> String {
        target(&self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        Entry::about(&self.cluster_name, vec![self.own.clone()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        let node = run.node;
        let done = |()| ((), String::new());
        // Cut off in its last step, the node has all files, and perhaps no pmxcfs.
        services::systemctl(node, &["start", "pve-cluster"], SERVICE_TIME)?;
        if !node.exists(SHARED_CONF) {
            if !has_begun(node, &self.archive)? {
                run.step("keep root's keys and this node's database", |_| {
                    sshd::keep_own_keys(node)?;
                    Ok(((), membership::join::backup::dump_database(node)?))
                })?;
            }
            let hold = Hold { awaits_user: true, archive: Some(self.archive.clone()), ..Hold::default() };
            run.step("hold the guests", |_| hold.place(node).map(done))?;
            run.step("write the cluster's files", |_| self.write_files(node).map(done))?;
            run.step("pvecm updatecerts --force", |run| {
                let output =
                    node.run(&Cmd::new("pvecm", ["updatecerts", "--force"], run.deadline.remaining(node)))?;
                let has_certificate = node.exists(&pmxcfs::certificate_path(&self.own));
                ensure!(
                    has_certificate,
                    "this node got no certificate: {}",
                    output.tail().replace('\n', " | ")
                );
                Ok(done(()))
            })?;
            run.step("load the SDN configuration", |run| {
                // The start of the guests tries again.
                sdn::load(node).err().into_iter().for_each(|error| run.warn(format!("{error:#}")));
                Ok(done(()))
            })?;
            run.step("place corosync's configuration", |_| {
                node.create_public_dir("/etc/corosync")?;
                node.write(AUTHKEY, &decoded(&self.authkey)?, FileMode::PrivateReadOnly)?;
                node.write(LOCAL_CONF, self.conf.as_bytes(), FileMode::Public)?;
                node.write(SHARED_CONF, self.conf.as_bytes(), FileMode::Public).map(drop).map(done)
            })?;
        }
        run.step("start corosync and pve-cluster", |run| {
            services::systemctl(node, &["start", "corosync"], SERVICE_TIME)?;
            services::systemctl(node, &["restart", "pve-cluster"], SERVICE_TIME)?;
            run.deadline.wait(node, "pmxcfs to show the cluster", Duration::from_millis(100), || {
                Ok(if is_member(node)? {
                    Progress::Done(())
                } else {
                    Progress::Pending("it shows none".to_owned())
                })
            })?;
            // Validation sees which certificate it serves in the end.
            services::systemctl(
                node,
                &["reload-or-restart", "--no-block", "pvedaemon", "pveproxy"],
                SERVICE_TIME,
            )
            .map(done)
        })?;
        Ok(Value::Null)
    }
}
