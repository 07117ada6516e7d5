//! The job that backs up all guests, in jobs.cfg. Other jobs stay, and so does what somebody has added to this one, such as guests that
//! it leaves out.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use formats::ha_config::{self, Section};
use formats::storages;
use host::Node;
use serde::Deserialize;
use tools::pvesh::{self, Change};

use super::Setting;

/// All jobs of the cluster.
pub const JOBS: &str = "/etc/pve/jobs.cfg";
/// Without an id of its own, each run would add another job.
const ID: &str = "sddc-nightly";
/// What a new job keeps where nothing is named, and the storage does not decide.
const KEPT: &str = "keep-daily=7,keep-weekly=4";
const PERIODS: [&str; 7] = ["all", "last", "hourly", "daily", "weekly", "monthly", "yearly"];

/// The job as it is wanted.
#[derive(Clone, Debug)]
pub struct Job {
    /// Where backups go.
    pub storage: String,
    /// When, as a calendar event of Proxmox VE.
    pub schedule: String,
    /// What is kept, as [`retention`] writes it. Without it, a job that exists keeps what it kept.
    pub keep: Option<String>,
}

/// `keep-daily=7,keep-weekly=4` in the order in which Proxmox VE stores it; `keep-` may be left out.
pub fn retention(written: &str) -> anyhow::Result<String> {
    let wrong =
        || format!("{written:?} does not say which backups are kept: write it as {KEPT}, or as keep-all=1");
    let mut counts = BTreeMap::new();
    for part in written.split(',') {
        let (period, count) = part.split_once('=').with_context(wrong)?;
        let period = period.trim().trim_start_matches("keep-");
        let count: u32 =
            count.trim().parse().ok().filter(|_| PERIODS.contains(&period)).with_context(wrong)?;
        ensure!(counts.insert(period, count).is_none(), wrong());
    }
    counts.retain(|_, count| *count > 0);
    ensure!(counts.get("all").map_or(!counts.is_empty(), |all| *all == 1 && counts.len() == 1), wrong());
    Ok(Vec::from_iter(counts.iter().map(|(period, count)| format!("keep-{period}={count}"))).join(","))
}

/// All backup jobs.
pub(super) fn jobs(node: &Node) -> anyhow::Result<Vec<Section>> {
    let sections = ha_config::parse(&node.pmxcfs().read_bytes(JOBS)?.unwrap_or_default());
    Ok(sections.into_iter().filter(|section| section.kind == "vzdump").collect())
}

/// A backup on a storage.
#[derive(Clone, Copy, Debug, Deserialize)]
pub(super) struct Backup {
    /// Of which guest; none for a file that somebody has named otherwise.
    pub(super) vmid: Option<u32>,
    /// When it began.
    pub(super) ctime: Option<u64>,
}

/// The backups on a storage as a node sees it.
pub(super) fn stored(node: &Node, on: &str, storage: &str) -> anyhow::Result<Vec<Backup>> {
    let listed =
        pvesh::get(node, &format!("/nodes/{on}/storage/{storage}/content"), &["--content", "backup"]);
    listed.with_context(|| format!("{on} can't read the storage {storage}"))
}

/// Our job as the cluster has it.
#[derive(Clone, Debug)]
pub(super) struct Config {
    job: Option<Section>,
    /// `storage.cfg`.
    storages: String,
}

impl Config {
    pub(super) fn read(node: &Node) -> anyhow::Result<Self> {
        Ok(Self {
            job: jobs(node)?.into_iter().find(|job| job.id == ID),
            storages: observe::storage_list(node)?,
        })
    }

    /// Whether the job would have a retention of its own.
    pub(super) fn has_retention(&self, job: &Job) -> bool {
        self.wanted(job).contains_key("prune-backups")
    }

    /// Whether the job writes to this storage already.
    pub(super) fn uses(&self, storage: &str) -> bool {
        self.value("storage") == Some(storage)
    }

    pub(super) fn plan(&self, wanted: &Setting<Job>) -> Option<Change> {
        let path = format!("/cluster/backup/{ID}");
        let job = match wanted {
            Setting::Absent if self.job.is_some() => {
                return Some(Change::new(format!("remove the backup job {ID}"), "delete", path));
            }
            Setting::Is(job) if self.settings() != self.wanted(job) => job,
            _ => return None,
        };
        let line = format!("back up all guests to {} at {}", job.storage, job.schedule);
        let change = match self.job {
            Some(_) => Change::new(line, "set", path),
            None => Change::new(line, "create", "/cluster/backup")
                .with("id", ID)
                .with("mode", "snapshot")
                .with("compress", "zstd")
                .with("notes-template", "{{guestname}}")
                .with("notification-mode", "notification-system")
                .with("repeat-missed", "1"),
        };
        Some(self.wanted(job).into_iter().fold(change, |change, (key, value)| change.with(key, value)))
    }

    pub(super) fn compared(&self, wanted: &Setting<Job>) -> (String, String) {
        let text = |all: BTreeMap<&str, String>| {
            all.iter().map(|(key, value)| format!("backup {key}: {value}\n")).collect()
        };
        let after = match wanted {
            Setting::Kept => self.settings(),
            Setting::Absent => BTreeMap::new(),
            Setting::Is(job) => self.wanted(job),
        };
        (text(self.settings()), text(after))
    }

    fn value(&self, key: &str) -> Option<&str> {
        self.job.as_ref()?.value(key)
    }

    /// Those that a [`Job`] decides.
    fn settings(&self) -> BTreeMap<&'static str, String> {
        let keys = ["all", "enabled", "prune-backups", "schedule", "storage"];
        keys.into_iter().filter_map(|key| Some((key, self.value(key)?.to_owned()))).collect()
    }

    fn wanted(&self, job: &Job) -> BTreeMap<&'static str, String> {
        let usual = (!storages::controls_retention(&self.storages, &job.storage)).then_some(KEPT);
        let kept = if self.job.is_some() { self.value("prune-backups") } else { usual };
        let kept = job.keep.as_deref().or(kept).map(|kept| ("prune-backups", kept));
        let all = [("all", "1"), ("enabled", "1"), ("schedule", &job.schedule), ("storage", &job.storage)];
        all.into_iter().chain(kept).map(|(key, value)| (key, value.to_owned())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_kept_is_written_in_one_way() {
        assert_eq!(retention("weekly=4, keep-daily = 7,last=0").unwrap(), "keep-daily=7,keep-weekly=4");
        assert_eq!(retention("keep-all=1").unwrap(), "keep-all=1");
        for wrong in ["7", "", "days=7", "daily=-1", "daily=0", "daily=1,daily=2", "all=1,daily=7", "all=7"] {
            assert!(retention(wrong).unwrap_err().to_string().contains("write it as"), "{wrong}");
        }
    }
}
