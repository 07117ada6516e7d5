//! Writes the files of an archive to a freshly installed node, and makes that node the first member of the restored
//! cluster.
//!
//! The files are written while the node is still standalone. corosync.conf is written last, so its presence shows that
//! all files have been written. There is no rollback, because the node had no data to lose. An interrupted restore
//! starts again from the beginning. The node's guest hold records which archive was being restored.

pub mod plan;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::base64;
use formats::corosync_conf::{AUTHKEY, LOCAL_CONF, SHARED_CONF};
use formats::etc_pve::{self, Kind};
use formats::guest_file;
use formats::pmxcfs;
use host::paths::{HA_DISARMED, OUTAGE, QDEVICE_PAUSED};
use host::{Cmd, FileMode, Node, Progress};
use operation::audit::Entry;
use operation::hold::Hold;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use servicing::outage::restored;
use tools::{sdn, services, sshd};

use crate::archive::{self, Archive};
use crate::capture::cluster_files;
use crate::locks;

const SERVICE_TIMEOUT: Duration = Duration::from_secs(120);
/// Markers of work that was in progress in the archived cluster, which are not restored.
const IN_PROGRESS_MARKERS: [&str; 3] = [HA_DISARMED, OUTAGE, QDEVICE_PAUSED];

/// The restore operation, with everything that is written to the first node.
#[derive(Deserialize, Serialize)]
pub struct Request {
    cluster_name: String,
    own: String,
    /// The SHA-256 digest of the archive file.
    #[serde(rename = "archive")]
    archive_digest: String,
    /// File contents in base64, by absolute path. A directory is `None`.
    files: BTreeMap<String, Option<String>>,
    authkey: String,
    conf: String,
}

/// Returns the description of a restore operation's target.
pub fn target(cluster_name: &str) -> String {
    format!("cluster {cluster_name:?}")
}

/// Whether this node has started to restore this archive, and no guest has been started since.
pub fn has_begun(node: &Node, digest: &str) -> anyhow::Result<bool> {
    Ok(Hold::active(node)?.archive.as_deref() == Some(digest))
}

/// Whether corosync is running and pmxcfs is in cluster mode.
pub fn is_member(node: &Node) -> anyhow::Result<bool> {
    let members = tools::pmxcfs::members_if_mounted(node)?;
    let corosync = services::query(node, &["corosync"], SERVICE_TIMEOUT)?;
    Ok(members.is_some_and(|members| members.cluster.is_some())
        && corosync.values().any(|unit| unit.is_active()))
}

/// File contents by absolute path. A directory is `None`.
pub type Files = BTreeMap<String, Option<Vec<u8>>>;

/// Returns the files to write to /etc/pve, except corosync.conf and the cluster's ID, and warnings for the user.
pub fn files_to_restore(archive: &Archive, lost_nodes: &[&String]) -> (Files, Vec<String>) {
    let (mut files, mut warnings) = (Files::new(), Vec::new());
    for (path, content) in archive.entries.iter().filter(|(path, _)| path.starts_with("etc/pve/")) {
        let path = format!("/{path}");
        // These belong to a node's previous installation. Without its certificate, a node counts as not yet joined.
        let is_identity_file = matches!(etc_pve::kind(&path), Some(Kind::Certificate | Kind::HostKey));
        if !is_identity_file && path != SHARED_CONF && !IN_PROGRESS_MARKERS.contains(&path.as_str()) {
            files.insert(path, content.clone());
        }
    }
    // Only pmxcfs may write or remove this file (pve-cluster `cfs-plug-memdb.c`).
    if files.remove(pmxcfs::CLUSTER_ID).is_some() {
        warnings.push(format!(
            "Proxmox VE does not allow {} to be restored, so the cluster gets a new ID: check that any \
             third-party backup software still recognises the guests",
            pmxcfs::CLUSTER_ID
        ));
    }
    let paths = files.iter().filter(|(_, content)| content.is_some()).map(|(path, _)| path);
    warnings.extend(etc_pve::list_unknown(paths).map(|list| {
        format!(
            "this collection does not know {list}: check that these files still apply to the restored cluster"
        )
    }));
    for (vmid, guest) in archive.guests() {
        let path = format!("/etc/pve/nodes/{}/{}/{vmid}.conf", guest.node, guest.directory);
        let kind = guest_file::Kind::from_directory(guest.directory);
        files
            .entry(path)
            .and_modify(|content| *content = Some(locks::without_backup_lock(kind, guest.config)));
        warnings.extend(locks::warning(vmid, kind, guest.config));
    }
    warnings.extend(restored::hold_back(&mut files));
    let orphaned =
        archive.guests().into_iter().filter(|(_, guest)| lost_nodes.iter().any(|name| *name == guest.node));
    warnings
        .extend(restored::ignore_resources(&mut files, &orphaned.map(|(vmid, _)| vmid).collect::<Vec<_>>()));
    (files, warnings)
}

impl Request {
    /// Creates the request from the result of [`files_to_restore`] and the new corosync.conf.
    pub fn new(archive: &Archive, files: Files, digest: String, own_name: String, conf: String) -> Self {
        let files =
            files.into_iter().map(|(path, content)| (path, content.as_deref().map(base64::encode))).collect();
        let authkey = base64::encode(archive.file(archive::AUTHKEY).unwrap_or_default());
        Self {
            cluster_name: archive.manifest.cluster.clone(),
            own: own_name,
            archive_digest: digest,
            files,
            authkey,
            conf,
        }
    }

    fn write_files(&self, node: &Node) -> anyhow::Result<()> {
        let existing_files =
            cluster_files(node)?.entries.into_iter().filter(|(_, content)| content.is_some());
        let is_obsolete = |path: &String| !self.files.contains_key(path) && path != pmxcfs::CLUSTER_ID;
        for path in existing_files.map(|(path, _)| format!("/{path}")).filter(is_obsolete) {
            node.remove(&path)?;
        }
        for (path, content) in &self.files {
            let Some(content) = content else {
                node.create_private_dir(path)?;
                continue;
            };
            node.create_private_dir(path.rsplit_once('/').unwrap_or_default().0)?;
            // pmxcfs determines the actual file mode.
            node.write(path, &decoded(content)?, FileMode::Private)?;
        }
        Ok(())
    }
}

fn decoded(text: &str) -> anyhow::Result<Vec<u8>> {
    base64::decode(text).context("the request contains a file that is not valid base64")
}

operation::register!(Request);

impl Operation for Request {
    type Output = ();

    const KIND: &'static str = "restore";

    fn target(&self) -> String {
        target(&self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        Entry::for_cluster(&self.cluster_name, vec![self.own.clone()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<()> {
        let node = run.node;
        let no_detail = |()| ((), String::new());
        // If an earlier restore was interrupted in its last step, the node has all files but pmxcfs may not be running.
        services::systemctl(node, &["start", "pve-cluster"], SERVICE_TIMEOUT)?;
        if !node.exists(SHARED_CONF) {
            if !has_begun(node, &self.archive_digest)? {
                run.step("keep root's keys and this node's database", |_| {
                    sshd::keep_own_keys(node)?;
                    Ok(((), formation::join::backup::dump_database(node)?))
                })?;
            }
            let hold =
                Hold { awaits_user: true, archive: Some(self.archive_digest.clone()), ..Hold::default() };
            run.step("hold the guests", |_| hold.activate(node).map(no_detail))?;
            run.step("write the cluster's files", |_| self.write_files(node).map(no_detail))?;
            run.step("pvecm updatecerts --force", |run| {
                let output =
                    node.run(&Cmd::new("pvecm", ["updatecerts", "--force"], run.deadline.remaining(node)))?;
                let has_certificate = node.exists(&pmxcfs::certificate_path(&self.own));
                ensure!(
                    has_certificate,
                    "no certificate was generated for this node: {}",
                    output.tail().replace('\n', " | ")
                );
                Ok(no_detail(()))
            })?;
            run.step("load the SDN configuration", |run| {
                // A failure is only a warning, because this is retried when the guests are started.
                sdn::load(node).err().into_iter().for_each(|error| run.warn(format!("{error:#}")));
                Ok(no_detail(()))
            })?;
            run.step("place corosync's configuration", |_| {
                node.create_public_dir("/etc/corosync")?;
                node.write(AUTHKEY, &decoded(&self.authkey)?, FileMode::PrivateReadOnly)?;
                node.write(LOCAL_CONF, self.conf.as_bytes(), FileMode::Public)?;
                node.write(SHARED_CONF, self.conf.as_bytes(), FileMode::Public).map(drop).map(no_detail)
            })?;
        }
        run.step("start corosync and pve-cluster", |run| {
            services::systemctl(node, &["start", "corosync"], SERVICE_TIMEOUT)?;
            services::systemctl(node, &["restart", "pve-cluster"], SERVICE_TIMEOUT)?;
            run.deadline.wait(node, "pmxcfs to report the cluster", Duration::from_millis(100), || {
                Ok(if is_member(node)? {
                    Progress::Done(())
                } else {
                    Progress::Pending("pmxcfs does not report a cluster yet".to_owned())
                })
            })?;
            // There is no need to wait: the final validation checks which certificate the node serves.
            services::systemctl(
                node,
                &["reload-or-restart", "--no-block", "pvedaemon", "pveproxy"],
                SERVICE_TIMEOUT,
            )
            .map(no_detail)
        })?;
        Ok(())
    }
}
