//! Restores individual items from an archive into a running cluster: a guest configuration, a storage or a file. They
//! are written through /etc/pve like any other change, and a copy of each replaced file is kept.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::corosync_conf::AUTHKEY;
use formats::etc_pve::Kind::{Certificate, Collection, GuestConfig, HostKey, Identity, Membership};
use formats::etc_pve::{self, Subject};
use formats::section_file::{Dialect, SectionFile};
use formats::{certificate, replication, root_keys};
use host::{Deadline, FileMode, Node};
use operation::cluster_lock::ClusterLock;
use operation::journal::unix_seconds;
use tools::guests::{self, Kind};
use tools::names;

use crate::archive::{self, Archive, CLUSTER_FS_PATH};
use crate::{identity, locks};

const REPLACED_DIR: &str = "/var/lib/sddc-pve/replaced";
const STORAGE_CONFIG: &str = "storage.cfg";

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
    let mut plan = Plan::new(node, archive)?;
    for item in items {
        // HA resource IDs such as `vm:100` are accepted too.
        let id = item.strip_prefix("vm:").or(item.strip_prefix("ct:")).unwrap_or(item);
        match (id.parse(), item.strip_prefix("storage:")) {
            (Ok(vmid), _) => plan.plan_guest(vmid)?,
            (_, Some(id)) => plan.plan_storage(id)?,
            _ => plan.plan_file(item.trim_prefix("/etc/pve/"))?,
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

/// The writes so far, and what every item needs to know about the cluster and the archive.
struct Plan<'a> {
    node: &'a Node,
    archive: &'a Archive,
    archived_guests: BTreeMap<u32, archive::Guest<'a>>,
    /// The node and kind of each guest that exists now.
    current_guests: BTreeMap<u32, (String, Kind)>,
    /// The existing and archived files that are named after a guest or a storage, apart from guests' configurations.
    named_files: BTreeMap<(Subject, String), BTreeSet<String>>,
    /// The unique IDs of the guests that exist now. They are read when they are first needed.
    current_uids: Option<BTreeSet<String>>,
    writes: Vec<FileChange>,
    warnings: Vec<String>,
}

impl<'a> Plan<'a> {
    fn new(node: &'a Node, archive: &'a Archive) -> anyhow::Result<Self> {
        let mut current_guests = BTreeMap::new();
        for (name, node_guests) in observe::all_guests(node)? {
            for guest in node_guests {
                current_guests.insert(guest.vmid, (name.clone(), Kind::from_vmlist(&guest.kind)));
            }
        }
        let archived_files = archive.entries.iter().filter(|(_, content)| content.is_some());
        let archived_files = archived_files.map(|(path, _)| format!("/{path}"));
        let mut named_files: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for path in observe::etc_pve::files(node)?.into_iter().chain(archived_files) {
            for subject in [Subject::Guest, Subject::Storage] {
                if let Some(id) = etc_pve::owner(&path, subject)
                    && etc_pve::kind(&path) != Some(GuestConfig)
                {
                    named_files.entry((subject, id.to_owned())).or_default().insert(path.clone());
                }
            }
        }
        Ok(Self {
            node,
            archive,
            archived_guests: archive.guests(),
            current_guests,
            named_files,
            current_uids: None,
            writes: Vec::new(),
            warnings: Vec::new(),
        })
    }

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

    /// Plans the restore of the files that are named after a guest or a storage, apart from a guest's configuration. If the
    /// archive lacks one that exists now, a warning says that it remains in `state`.
    fn plan_files_of(&mut self, subject: Subject, id: &str, state: &str) -> anyhow::Result<()> {
        for path in self.named_files.get(&(subject, id.to_owned())).cloned().unwrap_or_default() {
            if let Some(content) = self.archive.file(&path[1..]) {
                self.plan_write(path[CLUSTER_FS_PATH.len() + 2..].to_owned(), content)?;
            } else {
                self.warnings.push(format!("{path} is not in the archive and remains {state}"));
            }
        }
        Ok(())
    }

    /// Plans the restore of a guest. An existing guest is restored on its current node, because pmxcfs does not allow
    /// duplicate IDs.
    fn plan_guest(&mut self, vmid: u32) -> anyhow::Result<()> {
        let node = self.node;
        let guest = self
            .archived_guests
            .get(&vmid)
            .cloned()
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
        self.plan_files_of(Subject::Guest, &vmid.to_string(), &format!("in effect for guest {vmid}"))?;
        self.warnings.extend(existing.is_none().then(|| {
            format!("only the configuration of guest {vmid} is restored: if its disks were deleted, restore it from a backup")
        }));
        let kind = Kind::from_directory(guest.directory);
        self.warnings.extend(locks::warning(vmid, kind, guest.config));
        let config = locks::without_backup_lock(kind, guest.config);
        let path = format!("nodes/{target_node}/{}/{vmid}.conf", guest.directory);
        let current = node.pmxcfs().read_bytes(&format!("/{CLUSTER_FS_PATH}/{path}"))?.unwrap_or_default();
        let config = if identity::uid(kind, &current).is_some() {
            identity::with_current_uid(kind, &config, &current)
        } else if self.is_uid_taken(kind, &config)? {
            identity::without_uid(kind, &config)
        } else {
            config
        };
        let differs = self.plan_write(path, &config)?;
        if let Some((name, kind)) = existing.as_ref().filter(|_| differs) {
            if let Some(lock) = guests::config(node, name, *kind, vmid)?.lock {
                bail!(
                    "{} {vmid} is locked ({lock}): wait for its task to finish, or unlock it",
                    kind.label()
                );
            }
            let is_running = if *name == own_name {
                guests::running(node, *kind, Duration::from_secs(30))?.contains(&vmid)
            } else {
                guests::state_on(node, name, *kind, vmid)? != "stopped"
            };
            ensure!(
                !is_running,
                "{} {vmid} is running on {name} with a different configuration: shut it down first",
                kind.label()
            );
        }
        Ok(())
    }

    /// Returns whether a guest has the unique ID of this configuration, as one that was restored from its backup does.
    fn is_uid_taken(&mut self, kind: Kind, config: &[u8]) -> anyhow::Result<bool> {
        let Some(uid) = identity::uid(kind, config) else { return Ok(false) };
        if self.current_uids.is_none() {
            let mut uids = BTreeSet::new();
            for (vmid, (name, kind)) in &self.current_guests {
                uids.extend(guests::config(self.node, name, *kind, *vmid)?.uid);
            }
            self.current_uids = Some(uids);
        }
        Ok(self.current_uids.as_ref().is_some_and(|uids| uids.contains(&uid)))
    }

    /// Returns the node and kind of the guest that currently has this ID, if any. Fails if that guest is not the
    /// archived one.
    fn find_matching_guest(&self, vmid: u32) -> anyhow::Result<Option<(String, Kind)>> {
        let existing = self.current_guests.get(&vmid).cloned();
        let Some(((name, kind), archived)) = existing.clone().zip(self.archived_guests.get(&vmid)) else {
            return Ok(existing);
        };
        ensure!(
            kind.directory() == archived.directory,
            "ID {vmid} now belongs to a {}, which is not the archived guest",
            kind.label()
        );
        let path = format!("/{CLUSTER_FS_PATH}/nodes/{name}/{}/{vmid}.conf", kind.directory());
        if let Some(reason) = identity::difference(
            kind,
            archived.config,
            &self.node.pmxcfs().read_bytes(&path)?.unwrap_or_default(),
        ) {
            bail!(
                "ID {vmid} now belongs to a different guest: {reason}. Restore the archived guest from its backup under \
                 an unused ID. If it is in fact the same guest, move {path} out of /etc/pve and run this again"
            );
        }
        Ok(existing)
    }

    /// Plans the restore of a storage, including its password or key.
    fn plan_storage(&mut self, id: &str) -> anyhow::Result<()> {
        let archived_config =
            SectionFile::from_bytes(Dialect::Storage, self.archived_file(STORAGE_CONFIG).unwrap_or_default());
        let section = archived_config
            .get(id)
            .with_context(|| format!("the archive does not contain storage {id:?}"))?;
        self.plan_files_of(Subject::Storage, id, "in use")?;
        let content = match self.writes.iter().find(|write| write.path == STORAGE_CONFIG) {
            Some(write) => write.after.clone(),
            None => self.node.pmxcfs().read_bytes(formats::storages::PATH)?.unwrap_or_default(),
        };
        let mut config = SectionFile::from_bytes(Dialect::Storage, &content);
        if config.get(id).is_none_or(|current| current.to_string().trim() != section.to_string().trim()) {
            config.upsert(section.clone());
            self.plan_write(STORAGE_CONFIG.to_owned(), &config.to_bytes())?;
        }
        Ok(())
    }

    fn plan_file(&mut self, path: &str) -> anyhow::Result<()> {
        let content = self.archived_file(path).with_context(|| {
            format!("the archive does not contain the file /etc/pve/{path}: specify a guest ID, storage:NAME, or a file \
                 in /etc/pve")
        })?;
        let absolute_path = format!("/{CLUSTER_FS_PATH}/{path}");
        match etc_pve::kind(&absolute_path) {
            // The keys with which root logs in may have changed since the archive was created.
            _ if absolute_path == root_keys::SHARED => bail!(
                "restoring {path} would authorise old keys and lock out current ones: decrypt the archive with age \
                 and copy the lines you need"
            ),
            // This key only protects the sessions of the web interface.
            _ if path == "pve-www.key" => {}
            Some(Identity | Membership | Collection | Certificate | HostKey) => {
                bail!(
                    "{path} is essential to cluster membership and cannot be restored into a running cluster"
                )
            }
            Some(GuestConfig) => bail!("specify the guest by its ID, not by the path {path}"),
            _ => {}
        }
        if let Some(Ok(vmid)) = etc_pve::owner(&absolute_path, Subject::Guest).map(str::parse) {
            self.find_matching_guest(vmid)?;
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
