//! Stages a guest import, including the content of its files, on the node's local disk.
//!
//! The staging file is written before the node's pmxcfs database is removed, and is kept until everything is in the
//! cluster or the join is rolled back. It outlives the join's journal. As long as it exists, the node's join is
//! incomplete.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use formats::firewall_file;
use formats::{base64, etc_pve};
use host::{FileMode, Node};
use operation::Run;
use operation::cluster_lock::ClusterLock;
use serde::{Deserialize, Serialize};
use tools::guests::Kind;

use super::leases::{IPAM, MAC_CACHE};
use super::{CRON, ClusterResources, GuestImport, JOBS, STORAGES, Scope, restart};
use crate::guests::local_config::{self, BACKUP_DIR, References, Settings};

const PATH: &str = "/var/lib/sddc-pve/guests.json";
/// A marker under /run. Its absence shows that the node has rebooted since the import was staged.
const BOOT_MARKER: &str = "/run/sddc-pve/guests-staged";
/// The journal mark of a join that has started to write its guests to the cluster. From then on, a rollback would leave
/// the guests in two places.
pub(crate) const IMPORT_STARTED: &str = "guests";

#[derive(Deserialize, Serialize)]
struct Staged {
    version: u32,
    #[serde(rename = "luggage")]
    import: GuestImport,
    /// The content of each file in base64, by path.
    files: BTreeMap<String, String>,
    /// Whether part of the import may already have been written to the cluster.
    #[serde(rename = "is_arriving")]
    has_started: bool,
    /// The guests that were running, if that is known.
    #[serde(default)]
    running: Option<Vec<u32>>,
    /// The settings that are not imported. They are stored for the final report, which a later run may have to produce.
    #[serde(default)]
    #[serde(rename = "left_behind")]
    not_imported: Settings,
    #[serde(default)]
    references: References,
}

impl Staged {
    fn read(node: &Node) -> anyhow::Result<Option<Self>> {
        let Some(bytes) = node.read_bytes(PATH)? else { return Ok(None) };
        let mut staged: Self =
            serde_json::from_slice(&bytes).with_context(|| format!("cannot read {PATH:?}"))?;
        // Files written by version 1.1.0 contain no digests.
        for path in staged.import.storages.values().flat_map(|storage| &storage.secrets) {
            let digest = Scope::Local.digest(&staged.content(path)?);
            staged.import.secrets.insert(path.clone(), digest);
        }
        Ok(Some(staged))
    }

    fn save(&self, node: &Node) -> anyhow::Result<()> {
        node.write(PATH, &serde_json::to_vec(self)?, FileMode::Private).map(drop)
    }

    fn content(&self, path: &str) -> anyhow::Result<Vec<u8>> {
        let content = self.files.get(path).and_then(|text| base64::decode(text));
        content.with_context(|| format!("{PATH:?} does not contain {path:?}"))
    }

    fn restore(&self, node: &Node, path: &str) -> anyhow::Result<()> {
        write(node, path, &self.content(path)?)
    }

    /// Returns the cluster's resources as they will be after the import. A conflict is an error if nothing has been
    /// written yet, and a warning otherwise.
    fn merge(&mut self, run: &mut Run<'_>, before: &ClusterResources) -> anyhow::Result<ClusterResources> {
        let mut after = before.clone();
        let name = self.import.node.clone();
        if self.has_started {
            // The previous attempt may have written the guests and their own firewall files.
            after.guests.clear();
            for (vmid, orphans) in &mut after.orphans {
                let path = firewall_file::guest_path(*vmid);
                if !self.files.contains_key(&path) {
                    continue;
                }
                orphans.retain(|orphan| !orphan.ends_with(&path));
                let own_rules = self.content(&path)?;
                if run.node.read_bytes(&path)?.is_some_and(|rules| rules != own_rules) {
                    run.warn(format!(
                        "the cluster has changed since {name} started to join: it has other rules in {path}, which are \
                         replaced by those of this node's guest {vmid}"
                    ));
                }
            }
        }
        let assessment = after.add(&self.import);
        if !self.has_started {
            ensure!(assessment.conflicts.is_empty(), "{}", assessment.conflicts.join("; "));
        }
        run.mark(IMPORT_STARTED, "arriving")?;
        self.has_started = true;
        self.save(run.node)?;
        for conflict in assessment.conflicts {
            run.warn(format!(
                "the cluster has changed since {name} started to join: {conflict}. The node's previous settings are \
                 in {BACKUP_DIR}"
            ));
        }
        for job in assessment.disabled_jobs {
            run.warn(format!(
                "backup job {job} from {name} was disabled: enable it once its storage is configured correctly"
            ));
        }
        for warning in assessment.warnings {
            run.warn(format!("{name}: {warning}"));
        }
        Ok(after)
    }
}

/// Returns whether an unfinished import is staged on this node.
pub fn is_pending(node: &Node) -> bool {
    node.exists(PATH)
}

/// Returns the IDs of the staged guests.
pub(crate) fn guests(node: &Node) -> anyhow::Result<Vec<u32>> {
    Ok(Staged::read(node)?.into_iter().flat_map(|staged| staged.import.guests.into_keys()).collect())
}

/// Removes the staged import, which contains storage passwords.
pub(crate) fn discard(node: &Node) -> anyhow::Result<()> {
    node.remove_with_temp_files(PATH)?;
    node.remove(BOOT_MARKER).map(drop)
}

/// If the node has rebooted since the export, records that for [`restart::after_reboot`].
pub(crate) fn record_reboot(run: &mut Run<'_>) -> anyhow::Result<()> {
    match Staged::read(run.node)?.filter(|_| !run.node.exists(BOOT_MARKER)) {
        Some(staged) => restart::record_reboot(run, &staged.import, staged.running.as_deref()),
        None => Ok(()),
    }
}

/// Stages the import on disk. This is the last step before pmxcfs is stopped.
pub(crate) fn export(run: &mut Run<'_>, name: &str) -> anyhow::Result<()> {
    run.step("pack the guests' configurations", |run| {
        let node = run.node;
        // The running guests are listed first because that takes several seconds.
        let own_guests = observe::all_guests(node)?.remove(name).unwrap_or_default();
        let running = restart::running(
            node,
            &own_guests.iter().map(|guest| Kind::from_vmlist(&guest.kind)).collect::<Vec<_>>(),
        );
        let settings = local_config::settings_with_digests(node)?;
        let import = GuestImport::read(node, name, Scope::Local)?;
        let mut files = BTreeMap::new();
        ensure!(import.problems.is_empty(), "{}", import.problems.join("; "));
        // The node's own files are staged too. The snapshot has a copy of them, but it is discarded if the join fails
        // after the import has started.
        let own_files = local_config::own_files(name);
        for path in import.files().chain(own_files.iter().filter(|path| node.exists(path))) {
            let content = node
                .read_bytes(path)?
                .with_context(|| format!("{path:?} no longer exists: run this again"))?;
            files.insert(path.clone(), base64::encode(&content));
        }
        let detail = import.describe();
        let not_imported = import.not_imported(&settings);
        let references = local_config::references(node)?;
        node.create_private_dir(host::paths::RUNTIME_DIR)?;
        node.write(BOOT_MARKER, b"", FileMode::Private)?;
        Staged { version: 1, import, files, has_started: false, running, not_imported, references }
            .save(node)?;
        Ok(((), detail))
    })
}

/// Writes the staged import to the cluster, if there is one. This can safely be repeated after an interruption at any
/// point.
pub(crate) fn import(run: &mut Run<'_>) -> anyhow::Result<()> {
    let Some(mut staged) = Staged::read(run.node)? else { return Ok(()) };
    run.step("bring the guests into the cluster", |run| {
        let node = run.node;
        let deadline = run.deadline;
        let name = staged.import.node.clone();
        observe::wait_until_writable(node, deadline)?;
        let has_leases = !staged.import.leases.is_empty() || !staged.import.cached_macs.is_empty();
        let paths = [STORAGES, JOBS, CRON].into_iter().chain([IPAM, MAC_CACHE].into_iter().filter(|_| has_leases));
        let mut locks = paths.filter_map(etc_pve::lock);
        // The first lock also serialises the imports of nodes that join in the same batch.
        let _lock = locks.next().map(|lock| ClusterLock::acquire_for(run, &lock, deadline)).transpose()?;
        let _locks = locks.map(|lock| ClusterLock::acquire(node, &lock, deadline)).collect::<anyhow::Result<Vec<_>>>()?;
        let before = ClusterResources::read(node, Scope::Local)?;
        let after = staged.merge(run, &before)?;

        // Only a storage that is new to the cluster adds secrets.
        for path in after.secrets.keys().filter(|path| !before.secrets.contains_key(*path)) {
            staged.restore(node, path)?;
        }
        // Storages and leases are written before the guests that need them, and jobs are written last.
        let changed = after.files().into_iter().filter(|file| !before.files().contains(file));
        let (jobs, other_files): (Vec<_>, Vec<_>) = changed.partition(|(path, _)| [JOBS, CRON].contains(path));
        for (path, text) in &other_files {
write(node, path, &formats::encoding::encode(text))?;
}
        for (vmid, files) in &staged.import.guests {
            match before.guests.get(vmid) {
                None => { for path in files { staged.restore(node, path)?; } }
                Some(owner) if *owner == name => {}
                Some(owner) => run.warn(format!(
                    "guest {vmid} is now on {owner}. If that is a different guest, the configuration of this node's \
                     guest is in {BACKUP_DIR}"
                )),
            }
        }
        for (path, text) in &jobs {
write(node, path, &formats::encoding::encode(text))?;
}
        for path in local_config::own_files(&name).iter().filter(|path| staged.files.contains_key(*path)) {
            staged.restore(node, path)?;
        }
        for warning in local_config::post_join_warnings(node, &name, &staged.not_imported, &staged.references) {
            run.warn(warning);
        }
        record_reboot(run)?;
        discard(node)?;
        Ok(((), staged.import.describe()))
    })
}

fn write(node: &Node, path: &str, content: &[u8]) -> anyhow::Result<()> {
    node.create_private_dir(path.rsplit_once('/').map_or(path, |(directory, _)| directory))?;
    // pmxcfs sets the mode.
    node.write(path, content, FileMode::Private).map(drop)
}
