//! Holds back the configuration that a restored cluster must not act on until it is released: HA resources and rules,
//! scheduled jobs, and storage replication. The restore writes these files to other locations, and the start moves them
//! into place.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use formats::encoding::{decode, encode};
use formats::section_file::{Dialect, Section, SectionFile};
use formats::{ha_config, replication, vzdump_cron};
use host::paths::{HELD_HA, HELD_JOBS};
use host::{Deadline, FileMode, Node};
use operation::cluster_lock::ClusterLock;

/// Directory with an empty file for each replication job that a restore has disabled. The file exists until the guest's
/// node has compared its disks with the replica.
pub const HELD_REPLICATION: &str = "/etc/pve/priv/sddc-pve/held-replication";
/// Timeout for taking a cluster lock. A lock whose holder was killed expires after 120 s.
const LOCK_TIMEOUT: Duration = Duration::from_secs(135);

/// The held files, each with the directory that holds it and its Proxmox VE lock. The rules come first, so that no
/// guest starts on the wrong node.
const FILES: [(&str, &str, &str); 4] = [
    (ha::RULES_FILE, HELD_HA, "domain-ha"),
    (ha::RESOURCES_FILE, HELD_HA, "domain-ha"),
    (formats::jobs::PATH, HELD_JOBS, "file-jobs_cfg"),
    (vzdump_cron::PATH, HELD_JOBS, "file-vzdump_cron"),
];

fn held_path(path: &str, directory: &str) -> String {
    format!("{directory}/{}", path.rsplit('/').next().unwrap_or_default())
}

/// Rearranges the files of an archive so that HA, jobs and replication are held back. `files` is keyed by absolute
/// path, with `None` for a directory. Returns notes for the user.
pub fn hold_back(files: &mut BTreeMap<String, Option<Vec<u8>>>) -> Vec<String> {
    files.insert(HELD_JOBS.to_owned(), None);
    for (path, directory, _) in FILES {
        let Some(content) = files.remove(path).flatten().filter(|bytes| !bytes.trim_ascii().is_empty())
        else {
            continue;
        };
        // The archive may have been created after an earlier restore, before the cluster was released.
        let held_file = held_path(path, directory);
        let earlier = files.remove(&held_file).flatten().unwrap_or_default();
        files.insert(held_file, Some(merge(path, &earlier, &content)));
    }
    let Some(Some(content)) = files.get(replication::JOBS).cloned() else { return Vec::new() };
    let mut file = SectionFile::from_bytes(Dialect::Replication, &content);
    let (mut notes, mut disabled) = (Vec::new(), Vec::new());
    for job in file.sections_mut() {
        // A job that is marked for removal runs even if it is disabled, and deletes the copy on its target.
        if job.value("remove_job").is_some() {
            notes.push(format!(
                "replication job {0} was being removed and is restored as disabled: run \"pvesr delete {0}\"",
                job.id
            ));
        } else if !job.is_on("disable") {
            files.insert(format!("{HELD_REPLICATION}/{}", job.id), Some(Vec::new()));
            disabled.push(job.id.clone());
        }
        job.remove("remove_job");
        job.set("disable", "1");
    }
    files.insert(replication::JOBS.to_owned(), Some(file.to_bytes()));
    if !disabled.is_empty() {
        notes.push(format!(
            "the replication jobs {} are restored as disabled, because a guest may have moved after the archive was \
             created. Import the ZFS pools on all nodes. sddc.pve.start then compares both copies and enables each \
             job that is safe",
            disabled.join(", ")
        ));
    }
    notes
}

/// Makes HA ignore these guests, whose node is not being restored. HA would otherwise recover them without checking
/// their disks.
pub fn ignore_resources(files: &mut BTreeMap<String, Option<Vec<u8>>>, guests: &[u32]) -> Option<String> {
    let content = files.get_mut(&held_path(ha::RESOURCES_FILE, HELD_HA))?.as_mut()?;
    let (mut file, mut ignored) = (SectionFile::from_bytes(Dialect::HaResources, content), Vec::new());
    for vmid in guests {
        if let Some(resource) = file.get_mut(&vmid.to_string()) {
            ignored.push(format!("{}:{vmid}", resource.kind));
            resource.set("state", "ignored");
        }
    }
    *content = file.to_bytes();
    (!ignored.is_empty()).then(|| {
        format!("the HA resources {} are restored in the state \"ignored\", because their node no longer exists: set \
             their state again after you have moved them", ignored.join(", "))
    })
}

/// Merges a held file with the entries that have been configured since the restore.
fn merge(path: &str, held: &[u8], current: &[u8]) -> Vec<u8> {
    // The two are equal if an interrupted release has already written the file.
    if held.is_empty() || held == current {
        return current.to_vec();
    }
    if path == vzdump_cron::PATH {
        let (held, current) = (decode(held), decode(current));
        let added = current.lines().filter(|line| {
            !vzdump_cron::is_boilerplate(line) && !held.lines().any(|held_line| held_line == *line)
        });
        return encode(&held.lines().chain(added).flat_map(|line| [line, "\n"]).collect::<String>());
    }
    let [mut merged, current] =
        [held, current].map(|bytes| SectionFile::from_bytes(Dialect::of(path), bytes));
    current.into_sections().for_each(|section| merged.upsert(section));
    merged.to_bytes()
}

/// Returns whether the cluster was restored and has not been released yet.
pub fn is_held(node: &Node) -> anyhow::Result<bool> {
    Ok(node.pmxcfs().exists(HELD_JOBS)? || node.pmxcfs().exists(HELD_HA)?)
}

/// Returns the HA resources that are held back.
pub(super) fn resources(node: &Node) -> anyhow::Result<Vec<ha_config::Section>> {
    Ok(ha_config::resources(
        &node.pmxcfs().read_bytes(&held_path(ha::RESOURCES_FILE, HELD_HA))?.unwrap_or_default(),
    ))
}

/// Sets the request state of an HA resource that is held back.
pub(super) fn set_state(node: &Node, vmid: u32, state: &str) -> anyhow::Result<()> {
    let path = held_path(ha::RESOURCES_FILE, HELD_HA);
    edit_section(node, &path, "domain-ha", &vmid.to_string(), |resource| resource.set("state", state))
}

/// Enables a replication job, as `pvesr enable` does.
pub(super) fn enable_replication(node: &Node, id: &str) -> anyhow::Result<()> {
    edit_section(node, replication::JOBS, "file-replication_cfg", id, |job| job.remove("disable"))
}

/// Disables a replication job, so that it does not overwrite its target.
pub fn disable_replication(node: &Node, id: &str) -> anyhow::Result<()> {
    edit_section(node, replication::JOBS, "file-replication_cfg", id, |job| job.set("disable", "1"))
}

fn edit_section(
    node: &Node,
    path: &str,
    lock: &str,
    id: &str,
    change: impl FnOnce(&mut Section),
) -> anyhow::Result<()> {
    let _lock = ClusterLock::acquire(node, lock, Deadline::after(node, LOCK_TIMEOUT))?;
    let mut file =
        SectionFile::from_bytes(Dialect::of(path), &node.pmxcfs().read_bytes(path)?.unwrap_or_default());
    change(file.get_mut(id).with_context(|| format!("{path} has no entry {id}: run the playbook again"))?);
    tools::pmxcfs::rewrite_keeping_age(node, path, &file.to_bytes())
}

/// Moves the held files back into place, keeping anything that has been configured since the restore.
pub(super) fn release(node: &Node) -> anyhow::Result<()> {
    for (path, directory, lock) in FILES {
        let _lock = ClusterLock::acquire(node, lock, Deadline::after(node, LOCK_TIMEOUT))?;
        let held_file = held_path(path, directory);
        let Some(held) = node.pmxcfs().read_bytes(&held_file)? else { continue };
        let current = node.pmxcfs().read_bytes(path)?.unwrap_or_default();
        node.create_private_dir(path.rsplit_once('/').unwrap_or_default().0)?;
        node.write(path, &merge(path, &held, &current), FileMode::Private)?;
        node.remove(&held_file)?;
    }
    for directory in [HELD_HA, HELD_JOBS] {
        node.remove_tree(directory).with_context(|| format!("cannot remove {directory:?}"))?;
    }
    Ok(())
}
