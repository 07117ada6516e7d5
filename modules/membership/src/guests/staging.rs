//! A guest import with the contents of its files, kept on the node's own disk from before its database is removed until everything is in
//! the cluster or the join is rolled back. It outlives the join's journal: while it exists, the member is incomplete.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use formats::base64;
use host::{FileMode, Node};
use operation::Run;
use operation::cluster_lock::ClusterLock;
use serde::{Deserialize, Serialize};
use tools::guests::Kind;

use super::{CRON, ClusterResources, GuestImport, JOBS, Scope, restart};
use crate::belongings::{self, COPIES, References, Settings};

const PATH: &str = "/var/lib/sddc-pve/guests.json";
/// Disappears with a reboot.
const SAME_BOOT: &str = "/run/sddc-pve/guests-staged";
/// Proxmox VE's locks of the other files that an import edits (PVE/Cluster.pm, `cfs_lock_file`).
const LOCKS: [&str; 4] =
    ["file-jobs_cfg", "file-vzdump_cron", "file-sdn_pve-ipam-state_json", "file-sdn_mac-cache_json"];
/// Journal mark of a join that has begun to write its guests to the cluster. A rollback would now leave them in two places.
pub(crate) const ARRIVING: &str = "guests";

#[derive(Deserialize, Serialize)]
struct Staged {
    version: u32,
    #[serde(rename = "luggage")]
    import: GuestImport,
    /// Base64, by path.
    files: BTreeMap<String, String>,
    /// Part of it may be in the cluster.
    is_arriving: bool,
    /// The guests that were running, if that is known.
    #[serde(default)]
    running: Option<Vec<u32>>,
    /// For the report at the end, which a later run may have to make.
    #[serde(default)]
    left_behind: Settings,
    #[serde(default)]
    references: References,
}

impl Staged {
    fn read(node: &Node) -> anyhow::Result<Option<Self>> {
        let Some(bytes) = node.read_bytes(PATH)? else { return Ok(None) };
        let mut staged: Self =
            serde_json::from_slice(&bytes).with_context(|| format!("cannot read {PATH:?}"))?;
        // 1.1.0 stored no digests.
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
        content.with_context(|| format!("{PATH:?} lacks {path:?}"))
    }

    fn restore(&self, node: &Node, path: &str) -> anyhow::Result<()> {
        write(node, path, &self.content(path)?)
    }

    /// The cluster's resources after the import. A conflict is an error until something has been written, and a warning afterwards.
    fn merge(&mut self, run: &mut Run<'_>, before: &ClusterResources) -> anyhow::Result<ClusterResources> {
        let (mut after, name) = (before.clone(), self.import.node.clone());
        if self.is_arriving {
            // The earlier attempt may have written these itself.
            after.guests.clear();
            after.orphans.values_mut().for_each(|orphans| orphans.retain(|orphan| !orphan.ends_with(".fw")));
        }
        let assessment = after.add(&self.import);
        if !self.is_arriving {
            ensure!(assessment.conflicts.is_empty(), "{}", assessment.conflicts.join("; "));
        }
        run.mark(ARRIVING, "arriving")?;
        self.is_arriving = true;
        self.save(run.node)?;
        for conflict in assessment.conflicts {
            run.warn(format!(
                "the cluster has changed since {name} began to join: {conflict}. The node's former settings are in {COPIES}"
            ));
        }
        for job in assessment.disabled_jobs {
            run.warn(format!(
                "the backup job {job} of {name} is disabled: enable it once its storage is correct"
            ));
        }
        assessment.warnings.into_iter().for_each(|warning| run.warn(format!("{name}: {warning}")));
        Ok(after)
    }
}

/// Whether an import is unfinished.
pub fn is_pending(node: &Node) -> bool {
    node.exists(PATH)
}

/// The IDs of its guests.
pub(crate) fn guests(node: &Node) -> anyhow::Result<Vec<u32>> {
    Ok(Staged::read(node)?.into_iter().flat_map(|staged| staged.import.guests.into_keys()).collect())
}

/// Removes it: it contains the passwords of storages.
pub(crate) fn discard(node: &Node) -> anyhow::Result<()> {
    node.remove_wholly(PATH)?;
    node.remove(SAME_BOOT).map(drop)
}

/// Notes a reboot since the export for [`restart::after_reboot`].
pub(crate) fn note_reboot(run: &mut Run<'_>) -> anyhow::Result<()> {
    match Staged::read(run.node)?.filter(|_| !run.node.exists(SAME_BOOT)) {
        Some(staged) => restart::note_reboot(run, &staged.import, staged.running.as_deref()),
        None => Ok(()),
    }
}

/// Saves the import. This is the last step before pmxcfs stops.
pub(crate) fn export(run: &mut Run<'_>, name: &str) -> anyhow::Result<()> {
    run.step("pack the guests' configurations", |run| {
        let node = run.node;
        // First, because it takes seconds.
        let own = observe::all_guests(node)?.remove(name).unwrap_or_default();
        let running = restart::running(node, &Vec::from_iter(own.iter().map(|guest| Kind::of(&guest.kind))));
        let left = belongings::settings_with_digests(node)?;
        let (import, mut files) = (GuestImport::read(node, name, Scope::Local)?, BTreeMap::new());
        ensure!(import.faults.is_empty(), "{}", import.faults.join("; "));
        // The snapshot has the node's own files too, but is discarded if the join fails after the import has begun.
        let own_files = belongings::own_files(name);
        for path in import.files().chain(own_files.iter().filter(|path| node.exists(path))) {
            let content =
                node.read_bytes(path)?.with_context(|| format!("{path:?} is gone: run this again"))?;
            files.insert(path.clone(), base64::encode(&content));
        }
        let (detail, left_behind) = (import.describe(), import.left_behind(&left));
        let references = belongings::references(node)?;
        node.create_private_dir(host::paths::RUNTIME_DIR)?;
        node.write(SAME_BOOT, b"", FileMode::Private)?;
        Staged { version: 1, import, files, is_arriving: false, running, left_behind, references }
            .save(node)?;
        Ok(((), detail))
    })
}

/// Writes the saved import to the cluster, if there is one. It can be repeated after an interruption at any point.
pub(crate) fn import(run: &mut Run<'_>) -> anyhow::Result<()> {
    let Some(mut staged) = Staged::read(run.node)? else { return Ok(()) };
    run.step("bring the guests into the cluster", |run| {
        let (node, deadline, name) = (run.node, run.deadline, staged.import.node.clone());
        observe::wait_until_writable(node, deadline)?;
        // This lock also serialises the nodes of a wave.
        let _lock = ClusterLock::take_for(run, "file-storage_cfg", deadline)?;
        let has_leases = !staged.import.leases.is_empty() || !staged.import.cached_macs.is_empty();
        let locks = LOCKS.iter().filter(|lock| has_leases || !lock.contains("sdn"));
        let _locks = locks.map(|lock| ClusterLock::take(node, lock, deadline)).collect::<anyhow::Result<Vec<_>>>()?;
        let before = ClusterResources::read(node, Scope::Local)?;
        let after = staged.merge(run, &before)?;

        // Only a storage that is new to the cluster adds secrets.
        for path in after.secrets.keys().filter(|path| !before.secrets.contains_key(*path)) {
            staged.restore(node, path)?;
        }
        // Storages and leases come before the guests that need them, and jobs last.
        let changed = after.files().into_iter().filter(|file| !before.files().contains(file));
        let (jobs, others): (Vec<_>, Vec<_>) = changed.partition(|(path, _)| [JOBS, CRON].contains(path));
        others.iter().try_for_each(|(path, text)| write(node, path, text.as_bytes()))?;
        for (vmid, files) in &staged.import.guests {
            match before.guests.get(vmid) {
                None => files.iter().try_for_each(|path| staged.restore(node, path))?,
                Some(owner) if *owner == name => {}
                Some(owner) => run.warn(format!(
                    "guest {vmid} is on {owner} by now. If that is another guest, this node's configuration of it is in {COPIES}"
                )),
            }
        }
        jobs.iter().try_for_each(|(path, text)| write(node, path, text.as_bytes()))?;
        for path in belongings::own_files(&name).iter().filter(|path| staged.files.contains_key(*path)) {
            staged.restore(node, path)?;
        }
        for warning in belongings::report(node, &name, &staged.left_behind, &staged.references) {
            run.warn(warning);
        }
        note_reboot(run)?;
        discard(node)?;
        Ok(((), staged.import.describe()))
    })
}

fn write(node: &Node, path: &str, content: &[u8]) -> anyhow::Result<()> {
    node.create_private_dir(path.rsplit_once('/').map_or(path, |(folder, _)| folder))?;
    // pmxcfs sets the mode.
    node.write(path, content, FileMode::Private).map(drop)
}
