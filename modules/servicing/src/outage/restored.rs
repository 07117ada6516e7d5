//! What a restored cluster must not act on until it is released: HA resources and rules, scheduled jobs, and storage replication. The
//! restore writes these files to other places, and the start puts them back.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use formats::section_config::{self, decode, encode};
use formats::{ha_config, replication};
use host::paths::HELD_HA;
use host::{Deadline, FileMode, Node};
use operation::cluster_lock::ClusterLock;

/// Holds `jobs.cfg` and `vzdump.cron`. It exists from every restore until the release. Release 1.1.0 deletes [`HELD_HA`] as a whole.
pub const HELD_JOBS: &str = "/etc/pve/priv/sddc-pve/held-jobs";
/// Has an empty file for each replication job that a restore has disabled, until the guest's node has compared both copies.
pub const HELD_REPLICATION: &str = "/etc/pve/priv/sddc-pve/held-replication";
const CRON: &str = "/etc/pve/vzdump.cron";
/// A lock whose holder was killed expires after 120 s.
const LOCK_TIME: Duration = Duration::from_secs(135);

/// Each file, where it is held, and Proxmox VE's lock for it. Rules come first, so that no guest starts on a wrong node.
const FILES: [(&str, &str, &str); 4] = [
    (ha::RULES, HELD_HA, "domain-ha"),
    (ha::RESOURCES, HELD_HA, "domain-ha"),
    ("/etc/pve/jobs.cfg", HELD_JOBS, "file-jobs_cfg"),
    (CRON, HELD_JOBS, "file-vzdump_cron"),
];

fn held_path(path: &str, directory: &str) -> String {
    format!("{directory}/{}", path.rsplit('/').next().unwrap_or_default())
}

/// Rearranges the files of an archive (by absolute path; `None` for a directory). Returns what the user should know.
pub fn hold_back(files: &mut BTreeMap<String, Option<Vec<u8>>>) -> Vec<String> {
    files.insert(HELD_JOBS.to_owned(), None);
    for (path, directory, _) in FILES {
        let Some(content) = files.remove(path).flatten().filter(|bytes| !bytes.trim_ascii().is_empty())
        else {
            continue;
        };
        // The archive may have been taken between an earlier restore and its release.
        let place = held_path(path, directory);
        let earlier = files.remove(&place).flatten().unwrap_or_default();
        files.insert(place, Some(merge(path, &earlier, &content)));
    }
    let Some(Some(content)) = files.get(replication::JOBS).cloned() else { return Vec::new() };
    let (original, mut notes) = (decode(&content), Vec::new());
    let (mut text, mut disabled) = (original.clone(), Vec::new());
    for job in section_config::sections(&original) {
        // A job that is marked for removal runs although it is disabled, and deletes the copy on its target.
        if job.value("remove_job").is_some() {
            notes.push(format!(
                "replication job {0} was being removed, and comes back disabled: run \"pvesr delete {0}\"",
                job.id
            ));
        } else if !job.is_set("disable") {
            files.insert(format!("{HELD_REPLICATION}/{}", job.id), Some(Vec::new()));
            disabled.push(job.id);
        }
        let kept = section_config::with_value(job.text, "remove_job", None);
        text = section_config::put(&text, &section_config::with_value(&kept, "disable", Some("1")));
    }
    files.insert(replication::JOBS.to_owned(), Some(encode(&text)));
    if !disabled.is_empty() {
        notes.push(format!(
            "the replication jobs {} come back disabled, since a guest may have moved after the archive was taken. Import the ZFS \
             pools on all nodes: sddc.pve.start then compares both copies, and enables each job that is safe",
            disabled.join(", ")
        ));
    }
    notes
}

/// Makes HA ignore these guests, whose node does not come back: it would recover them without a check of their disks.
pub fn ignore_resources(files: &mut BTreeMap<String, Option<Vec<u8>>>, guests: &[u32]) -> Option<String> {
    let content = files.get_mut(&held_path(ha::RESOURCES, HELD_HA))?.as_mut()?;
    let (mut text, mut ignored) = (decode(content), Vec::new());
    for vmid in guests.iter().map(u32::to_string) {
        if let Some(resource) = section_config::find(&text, &vmid) {
            ignored.push(format!("{}:{vmid}", resource.kind));
            text = section_config::put(
                &text,
                &section_config::with_value(resource.text, "state", Some("ignored")),
            );
            *content = encode(&text);
        }
    }
    (!ignored.is_empty()).then(|| {
        format!("the HA resources {} come back with the state ignored, since their node is gone: set it again once you have moved them", ignored.join(", "))
    })
}

/// The held file with what has been configured since.
fn merge(path: &str, held: &[u8], present: &[u8]) -> Vec<u8> {
    if held.is_empty() {
        return present.to_vec();
    }
    let (held, present) = (decode(held), decode(present));
    encode(&match path {
        CRON => {
            let added = present
                .lines()
                .filter(|line| line.contains(" root ") && !held.lines().any(|known| known == *line));
            held.lines().chain(added).flat_map(|line| [line, "\n"]).collect()
        }
        _ => section_config::sections(&present).fold(held, |text, new| section_config::put(&text, new.text)),
    })
}

/// Whether the cluster was restored, and has not been released.
pub fn is_held(node: &Node) -> anyhow::Result<bool> {
    Ok(node.pmxcfs().exists(HELD_JOBS)? || node.pmxcfs().exists(HELD_HA)?)
}

/// The HA resources that are held back.
pub(super) fn resources(node: &Node) -> anyhow::Result<Vec<ha_config::Section>> {
    Ok(ha_config::parse(&node.pmxcfs().read_bytes(&held_path(ha::RESOURCES, HELD_HA))?.unwrap_or_default()))
}

/// Sets the request state of an HA resource that is held back.
pub(super) fn set_state(node: &Node, vmid: u32, state: &str) -> anyhow::Result<()> {
    set_value(node, &held_path(ha::RESOURCES, HELD_HA), "domain-ha", &vmid.to_string(), "state", Some(state))
}

/// Enables a replication job, as `pvesr enable` does.
pub(super) fn enable_replication(node: &Node, id: &str) -> anyhow::Result<()> {
    set_value(node, replication::JOBS, "file-replication_cfg", id, "disable", None)
}

fn set_value(
    node: &Node,
    path: &str,
    lock: &str,
    id: &str,
    key: &str,
    value: Option<&str>,
) -> anyhow::Result<()> {
    let _lock = ClusterLock::acquire(node, lock, Deadline::after(node, LOCK_TIME))?;
    let text = decode(&node.pmxcfs().read_bytes(path)?.unwrap_or_default());
    let section = section_config::find(&text, id)
        .with_context(|| format!("{path} has no entry {id}: run this again"))?;
    let text = section_config::put(&text, &section_config::with_value(section.text, key, value));
    node.write(path, &encode(&text), FileMode::Private).map(drop)
}

/// Puts the held files back. What has been configured since the restore is kept.
pub(super) fn release(node: &Node) -> anyhow::Result<()> {
    for (path, directory, lock) in FILES {
        let _lock = ClusterLock::acquire(node, lock, Deadline::after(node, LOCK_TIME))?;
        let place = held_path(path, directory);
        let Some(held) = node.pmxcfs().read_bytes(&place)? else { continue };
        let present = node.pmxcfs().read_bytes(path)?.unwrap_or_default();
        node.create_private_dir(path.rsplit_once('/').unwrap_or_default().0)?;
        node.write(path, &merge(path, &held, &present), FileMode::Private)?;
        node.remove(&place)?;
    }
    for directory in [HELD_HA, HELD_JOBS] {
        node.remove_tree(directory).with_context(|| format!("cannot remove {directory:?}"))?;
    }
    Ok(())
}
