//! Restores individual items from an archive into a running cluster: a guest configuration, a storage or a file. They
//! are written through /etc/pve like any other change, and a copy of each replaced file is kept.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::corosync_conf::AUTHKEY;
use formats::section_config::{self, decode, encode};
use formats::{certificate, replication};
use host::{Deadline, FileMode, Node};
use operation::cluster_lock::ClusterLock;
use operation::journal::unix_seconds;
use tools::guests::{self, Kind};
use tools::names;

use crate::archive::{self, Archive, CLUSTER_FS_PATH};
use crate::{identity, locks};

const REPLACED_DIR: &str = "/var/lib/sddc-pve/replaced";
const STORAGE_CONFIG: &str = "storage.cfg";
/// Path prefixes of the files that members use to identify each other. Restoring an old version would split or lock up
/// the cluster.
const CLUSTER_IDENTITY_PREFIXES: [&str; 8] = [
    "cluster-id",
    "corosync.conf",
    "pve-root-ca.",
    "priv/pve-root-ca.",
    "authkey.pub",
    "priv/authkey.key",
    "priv/known_hosts",
    "priv/sddc-pve",
];
const NODE_IDENTITY_FILES: [&str; 3] = ["pve-ssl.pem", "pve-ssl.key", "ssh_known_hosts"];

/// A file that differs from the archive.
pub struct FileChange {
    /// The path, relative to /etc/pve.
    pub path: String,
    /// The current content, or `None` if the file does not exist.
    pub before: Option<Vec<u8>>,
    /// The content to write.
    pub after: Vec<u8>,
}

/// Plans the restore of the given items: guest IDs, `storage:NAME` or paths. Returns the files to write and warnings
/// for the user.
pub fn plan(
    node: &Node,
    archive: &Archive,
    items: &[String],
) -> anyhow::Result<(Vec<FileChange>, Vec<String>)> {
    let ca_certificate = node.pmxcfs().read("/etc/pve/pve-root-ca.pem")?.unwrap_or_default();
    // A renewal of the CA certificate keeps the CA's key, and `pvecm ca rotate` keeps corosync's.
    let has_same_authkey = node.read_bytes(AUTHKEY)?.as_deref() == archive.file(archive::AUTHKEY);
    ensure!(
        has_same_authkey || certificate::have_same_key(&ca_certificate, &archive.ca_certificate())?,
        "the archive belongs to a different cluster with the same name (it has a different certificate authority and \
         corosync key): decrypt it with age and copy what you need"
    );
    let mut plan = Plan { node, archive, writes: Vec::new(), warnings: Vec::new() };
    for item in items {
        // HA resource IDs such as `vm:100` are accepted too.
        let id = item.strip_prefix("vm:").or(item.strip_prefix("ct:")).unwrap_or(item);
        match (id.parse(), item.strip_prefix("storage:")) {
            (Ok(vmid), _) => plan.plan_guest(vmid)?,
            (_, Some(id)) => plan.plan_storage(id)?,
            _ => plan.plan_file(item.strip_prefix("/etc/pve/").unwrap_or(item))?,
        }
    }
    Ok((plan.writes, plan.warnings))
}

/// Takes the lock on storage.cfg, plans again and writes the files. If any files were replaced, returns the directory
/// that holds their copies.
pub fn apply(
    node: &Node,
    archive: &Archive,
    items: &[String],
    deadline: Deadline,
) -> anyhow::Result<Option<String>> {
    // This is the lock that Proxmox VE itself uses (PVE/Cluster.pm, `cfs_lock_file`). All other files are replaced as a
    // whole.
    let _lock = ClusterLock::acquire(node, "file-storage_cfg", deadline)?;
    let (writes, backup_dir) =
        (plan(node, archive, items)?.0, format!("{REPLACED_DIR}/{}", unix_seconds(node)));
    let write_file = |path: String, content: &[u8]| {
        node.create_private_dir(path.rsplit_once('/').unwrap_or_default().0)?;
        node.write(&path, content, FileMode::Private).map(drop)
    };
    for FileChange { path, before, after } in &writes {
        if let Some(before) = before {
            write_file(format!("{backup_dir}/{path}"), before)?;
        }
        write_file(format!("/{CLUSTER_FS_PATH}/{path}"), after)?;
    }
    Ok(writes.iter().any(|write| write.before.is_some()).then_some(backup_dir))
}

struct Plan<'a> {
    node: &'a Node,
    archive: &'a Archive,
    writes: Vec<FileChange>,
    warnings: Vec<String>,
}

impl<'a> Plan<'a> {
    fn archived_file(&self, path: &str) -> Option<&'a [u8]> {
        self.archive.file(&format!("{CLUSTER_FS_PATH}/{path}"))
    }

    /// Plans a write if the file's current content differs from `after`. Returns whether the content differs.
    fn plan_write(&mut self, path: String, after: &[u8]) -> anyhow::Result<bool> {
        let before = self.node.pmxcfs().read_bytes(&format!("/{CLUSTER_FS_PATH}/{path}"))?;
        let differs = before.as_deref() != Some(after);
        ensure!(
            !(differs && before.is_some() && path.starts_with("priv/storage/") && path.ends_with(".enc")),
            "the encryption key /etc/pve/{path} differs from the archived one, and newer backups cannot be read \
             without it: move it to a safe place outside the cluster, then run this again"
        );
        self.writes.retain(|write| write.path != path);
        self.writes.extend(differs.then(|| FileChange { path, before, after: after.to_vec() }));
        Ok(differs)
    }

    /// Plans the restore of a guest. An existing guest is restored on its current node, because pmxcfs does not allow
    /// duplicate IDs.
    fn plan_guest(&mut self, vmid: u32) -> anyhow::Result<()> {
        let node = self.node;
        let guest = self
            .archive
            .guests()
            .remove(&vmid)
            .with_context(|| format!("the archive does not contain guest {vmid}"))?;
        let existing = self.find_matching_guest(vmid)?;
        let (own_name, conf) = (names::own_name(node)?, observe::shared_conf(node)?.unwrap_or_default());
        // A replicated guest may have been migrated since the archive was created. If it were restored on its previous
        // node, its replication job would overwrite the newer disks with the older ones.
        let jobs = replication::jobs(&node.pmxcfs().read_bytes(replication::JOBS)?.unwrap_or_default());
        let source = jobs.iter().filter(|job| job.vmid == vmid).find_map(|job| job.source.as_deref());
        let last_node = source.unwrap_or(guest.node);
        let target_node = match &existing {
            Some((name, _)) => name,
            None if conf.node(last_node).is_some() => last_node,
            None => &own_name,
        };
        // The firewall rules are written first, so that the guest never runs without them.
        let rules_path = format!("firewall/{vmid}.fw");
        match self.archived_file(&rules_path) {
            Some(content) => _ = self.plan_write(rules_path, content)?,
            None if node.pmxcfs().exists(&format!("/{CLUSTER_FS_PATH}/{rules_path}"))? => {
                self.warnings.push(format!(
                    "/etc/pve/{rules_path} is not in the archive and remains in effect for guest {vmid}"
                ));
            }
            None => {}
        }
        self.warnings.extend(existing.is_none().then(|| {
            format!("only the configuration of guest {vmid} is restored: if its disks were deleted, restore it from a backup")
        }));
        self.warnings.extend(locks::warning(vmid, guest.directory, guest.config));
        let config = locks::without_backup_lock(guest.config);
        let differs =
            self.plan_write(format!("nodes/{target_node}/{}/{vmid}.conf", guest.directory), &config)?;
        if let Some((name, kind)) = existing.as_ref().filter(|_| differs) {
            if let Some(lock) = guests::config(node, name, *kind, vmid)?.lock {
                bail!(
                    "{} {vmid} is locked ({lock}): wait for its task to finish, or unlock it",
                    kind.label()
                );
            }
            let is_running = match *name == own_name {
                true => guests::running(node, *kind, Duration::from_secs(30))?.contains(&vmid),
                false => guests::state_on(node, name, *kind, vmid)? != "stopped",
            };
            ensure!(
                !is_running,
                "{} {vmid} is running on {name} with a different configuration: shut it down first",
                kind.label()
            );
        }
        Ok(())
    }

    /// Returns the node and kind of the guest that currently has this ID, if any. Fails if that guest is not the
    /// archived one.
    fn find_matching_guest(&self, vmid: u32) -> anyhow::Result<Option<(String, Kind)>> {
        let find = |(name, node_guests): (String, Vec<formats::facts::Guest>)| {
            Some((name, Kind::from_vmlist(&node_guests.iter().find(|guest| guest.vmid == vmid)?.kind)))
        };
        let existing = observe::all_guests(self.node)?.into_iter().find_map(find);
        let Some(((name, kind), archived)) = existing.clone().zip(self.archive.guests().remove(&vmid)) else {
            return Ok(existing);
        };
        ensure!(
            kind.directory() == archived.directory,
            "ID {vmid} now belongs to a {}, which is not the archived guest",
            kind.label()
        );
        let path = format!("/{CLUSTER_FS_PATH}/nodes/{name}/{}/{vmid}.conf", kind.directory());
        if let Some(reason) =
            identity::difference(archived.config, &self.node.pmxcfs().read_bytes(&path)?.unwrap_or_default())
        {
            bail!(
                "ID {vmid} now belongs to a different guest: {reason}. Restore the archived guest from its backup under \
                 an unused ID. If it is in fact the same guest, move {path} out of /etc/pve and run this again"
            );
        }
        Ok(existing)
    }

    /// Plans the restore of a storage, including its password or key (PVE/Storage: `priv/storage/ID.*`,
    /// `priv/ceph/ID.*`).
    fn plan_storage(&mut self, id: &str) -> anyhow::Result<()> {
        let archived_config = decode(self.archived_file(STORAGE_CONFIG).unwrap_or_default());
        let section = section_config::find(&archived_config, id)
            .with_context(|| format!("the archive does not contain storage {id:?}"))?;
        let belongs_to_storage = |file: &str| {
            file.strip_prefix(id)
                .is_some_and(|suffix| suffix == ".master.pem" || suffix.rfind('.') == Some(0))
        };
        for directory in ["priv/storage", "priv/ceph"] {
            for file in self
                .node
                .pmxcfs()
                .list(&format!("/{CLUSTER_FS_PATH}/{directory}"))?
                .iter()
                .filter(|file| belongs_to_storage(file))
            {
                let path = format!("{directory}/{file}");
                self.warnings.extend(
                    self.archived_file(&path)
                        .is_none()
                        .then(|| format!("/etc/pve/{path} is not in the archive and remains in use")),
                );
            }
            for (path, content) in &self.archive.entries {
                let file = path
                    .strip_prefix(&format!("{CLUSTER_FS_PATH}/{directory}/"))
                    .filter(|file| belongs_to_storage(file));
                if let Some((file, content)) = file.zip(content.as_deref()) {
                    self.plan_write(format!("{directory}/{file}"), content)?;
                }
            }
        }
        let current_config = match self.writes.iter().find(|write| write.path == STORAGE_CONFIG) {
            Some(write) => decode(&write.after),
            None => decode(
                &self
                    .node
                    .pmxcfs()
                    .read_bytes(&format!("/{CLUSTER_FS_PATH}/{STORAGE_CONFIG}"))?
                    .unwrap_or_default(),
            ),
        };
        if section_config::find(&current_config, id)
            .is_none_or(|current_section| current_section.text.trim() != section.text.trim())
        {
            self.plan_write(
                STORAGE_CONFIG.to_owned(),
                &encode(&section_config::upsert(&current_config, section.text)),
            )?;
        }
        Ok(())
    }

    fn plan_file(&mut self, path: &str) -> anyhow::Result<()> {
        let content = self.archived_file(path).with_context(|| {
            format!("the archive does not contain the file /etc/pve/{path}: specify a guest ID, storage:NAME, or a file \
                 in /etc/pve")
        })?;
        let is_identity_file = CLUSTER_IDENTITY_PREFIXES.iter().any(|prefix| path.starts_with(prefix))
            || NODE_IDENTITY_FILES.iter().any(|suffix| path.ends_with(suffix));
        ensure!(
            !is_identity_file,
            "{path} is essential to cluster membership and cannot be restored into a running cluster"
        );
        let is_guest =
            path.starts_with("nodes/") && (path.contains("/qemu-server/") || path.contains("/lxc/"));
        ensure!(!is_guest, "specify the guest by its ID, not by the path {path}");
        if let Some(Ok(vmid)) =
            path.strip_prefix("firewall/").and_then(|file| file.strip_suffix(".fw")).map(str::parse)
        {
            self.find_matching_guest(vmid)?;
        }
        // The keys with which root logs in may have changed since the archive was created.
        if path == "priv/authorized_keys" {
            bail!(
                "restoring {path} would authorise old keys and lock out current ones: decrypt the archive with age \
                 and copy the lines you need"
            );
        }
        ensure!(
            path != "sdn/.running-config",
            "{path} is written when the SDN configuration is applied: restore the .cfg files in sdn instead"
        );
        if self.plan_write(path.to_owned(), content)? {
            self.warnings.extend(consequence(path));
        }
        Ok(())
    }
}

/// Returns a warning if restoring a file affects running guests.
fn consequence(path: &str) -> Option<String> {
    match path.strip_suffix(".cfg")?.rsplit_once('/')?.0 {
        // Every node commits the pending configuration when it boots (pve-manager `bin/pve-sdn-commit`).
        "sdn" => Some(format!(
            "{path} is restored as a pending change, which the next boot of any node applies: review and apply it now \
             under Datacenter, SDN"
        )),
        "ha" => Some(format!(
            "HA acts on the restored {path} within seconds, and may start, stop or migrate guests"
        )),
        _ => None,
    }
}
