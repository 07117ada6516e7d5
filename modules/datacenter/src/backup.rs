//! Manages the job in jobs.cfg that backs up all guests. Other jobs are preserved, as is what an administrator
//! has changed in this job: further options, its selection of guests, and whether it is enabled.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use formats::jobs::{BackupJob, Selection};
use formats::storages::Storages;
use host::Node;
use serde::Deserialize;
use tools::pvesh::{self, Change};

use super::Setting;

/// The ID of the managed job. Without a fixed ID, each run would add another job.
const JOB_ID: &str = "sddc-nightly";
/// The retention policy for a new job if none is specified and the storage does not control retention itself.
const DEFAULT_RETENTION: &str = "keep-daily=7,keep-weekly=4";
const PERIODS: [&str; 7] = ["all", "last", "hourly", "daily", "weekly", "monthly", "yearly"];

/// The desired backup job.
#[derive(Clone, Debug)]
pub struct Job {
    /// The ID of the target storage.
    pub storage: String,
    /// The schedule, as a Proxmox VE calendar event.
    pub schedule: String,
    /// The retention policy, as returned by [`normalise_retention`]. If `None`, an existing job keeps its current
    /// policy.
    pub retention: Option<String>,
}

/// Validates a retention setting such as `keep-daily=7,keep-weekly=4` and sorts its entries into the order in which
/// Proxmox VE stores them. The `keep-` prefix is optional in the input.
pub fn normalise_retention(input: &str) -> anyhow::Result<String> {
    let error_message = || {
        format!(
            "{input:?} is not a valid backup retention policy: use the form {DEFAULT_RETENTION} or keep-all=1, with \
             the periods {}",
            PERIODS[1..].join(", ")
        )
    };
    let mut counts = BTreeMap::new();
    for entry in input.split(',') {
        let (period, count) = entry.split_once('=').with_context(error_message)?;
        let period = period.trim().trim_start_matches("keep-");
        let count: u32 =
            count.trim().parse().ok().filter(|_| PERIODS.contains(&period)).with_context(error_message)?;
        ensure!(counts.insert(period, count).is_none(), error_message());
    }
    counts.retain(|_, count| *count > 0);
    ensure!(
        counts.get("all").map_or(!counts.is_empty(), |keep_all| *keep_all == 1 && counts.len() == 1),
        error_message()
    );
    Ok(counts.iter().map(|(period, count)| format!("keep-{period}={count}")).collect::<Vec<_>>().join(","))
}

/// A backup on a storage.
#[derive(Clone, Copy, Debug, Deserialize)]
pub(super) struct Backup {
    /// The guest ID, or `None` for a file that does not have a standard backup name.
    pub(super) vmid: Option<u32>,
    /// The time at which the backup started.
    pub(super) ctime: Option<u64>,
}

/// Lists the backups on a storage, as seen from the node `node_name`.
pub(super) fn list_backups(node: &Node, node_name: &str, storage: &str) -> anyhow::Result<Vec<Backup>> {
    let result =
        pvesh::get(node, &format!("/nodes/{node_name}/storage/{storage}/content"), &["--content", "backup"]);
    result.with_context(|| format!("{node_name} cannot read storage {storage}"))
}

/// The current state of the managed job.
#[derive(Clone, Debug)]
pub(super) struct Config {
    job: Option<BackupJob>,
    storages: Storages,
}

impl Config {
    pub(super) fn read(node: &Node) -> anyhow::Result<Self> {
        Ok(Self {
            job: observe::backup_jobs(node)?.into_iter().find(|job| job.id == JOB_ID),
            storages: observe::storage_list(node)?,
        })
    }

    /// Returns whether the job would have its own retention setting after the change.
    pub(super) fn has_retention(&self, job: &Job) -> bool {
        self.desired_settings(job).contains_key("prune-backups")
    }

    /// Returns whether the job already writes to this storage.
    pub(super) fn uses(&self, storage: &str) -> bool {
        self.job.as_ref().is_some_and(|job| job.storage.as_deref() == Some(storage))
    }

    pub(super) fn plan(&self, desired: &Setting<Job>) -> Option<Change> {
        let path = format!("/cluster/backup/{JOB_ID}");
        let job = match desired {
            Setting::Absent if self.job.is_some() => {
                return Some(Change::new(format!("remove the backup job {JOB_ID}"), "delete", path));
            }
            Setting::Present(job) if self.settings() != self.desired_settings(job) => job,
            _ => return None,
        };
        let guests = if self.selection().is_some() { "the selected" } else { "all" };
        let description = format!("back up {guests} guests to {} at {}", job.storage, job.schedule);
        let change = match self.job {
            Some(_) => Change::new(description, "set", path),
            None => Change::new(description, "create", "/cluster/backup")
                .with("id", JOB_ID)
                .with("all", "1")
                .with("enabled", "1")
                .with("mode", "snapshot")
                .with("compress", "zstd")
                .with("notes-template", "{{guestname}}")
                .with("notification-mode", "notification-system")
                .with("repeat-missed", "1"),
        };
        Some(
            self.desired_settings(job)
                .into_iter()
                .fold(change, |change, (key, value)| change.with(key, value)),
        )
    }

    pub(super) fn diff(&self, desired: &Setting<Job>) -> (String, String) {
        let render = |settings: BTreeMap<&str, String>| {
            settings.iter().map(|(key, value)| format!("backup {key}: {value}\n")).collect()
        };
        let after = match desired {
            Setting::Unchanged => self.settings(),
            Setting::Absent => BTreeMap::new(),
            Setting::Present(job) => self.desired_settings(job),
        };
        (render(self.settings()), render(after))
    }

    /// Returns warnings if an administrator has made the job back up fewer guests than it was created for.
    pub(super) fn warnings(&self) -> Vec<String> {
        let disabled = self.job.as_ref().is_some_and(|job| !job.is_enabled).then(|| {
            format!("the backup job {JOB_ID} is disabled, so it backs up no guests: enable it under Datacenter, Backup")
        });
        let selection = self.selection().map(|selection| {
            format!("the backup job {JOB_ID} covers only {selection}: to cover all, edit it under Datacenter, Backup")
        });
        disabled.into_iter().chain(selection).collect()
    }

    /// Describes the guests of a job that does not cover all of them.
    fn selection(&self) -> Option<String> {
        match &self.job.as_ref()?.selection {
            Selection::Pool(pool) => Some(format!("the guests in pool {pool}")),
            Selection::Guests(ids) if ids.is_empty() => Some("an empty selection".to_owned()),
            Selection::Guests(ids) => {
                Some(format!("the guests {}", ids.iter().map(u32::to_string).collect::<Vec<_>>().join(",")))
            }
            Selection::AllExcept(_) => None,
        }
    }

    /// Returns the current values of the settings that a [`Job`] controls.
    fn settings(&self) -> BTreeMap<&'static str, String> {
        let Some(job) = &self.job else { return BTreeMap::new() };
        let values =
            [("prune-backups", &job.retention), ("schedule", &job.schedule), ("storage", &job.storage)];
        values.into_iter().filter_map(|(key, value)| Some((key, value.clone()?))).collect()
    }

    fn desired_settings(&self, job: &Job) -> BTreeMap<&'static str, String> {
        let default_retention =
            (!self.storages.controls_retention(&job.storage)).then_some(DEFAULT_RETENTION);
        let retention = self.job.as_ref().map_or(default_retention, |current| current.retention.as_deref());
        let retention = job.retention.as_deref().or(retention).map(|retention| ("prune-backups", retention));
        let settings = [("schedule", job.schedule.as_str()), ("storage", &job.storage)];
        settings.into_iter().chain(retention).map(|(key, value)| (key, value.to_owned())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_is_validated_and_normalised() {
        assert_eq!(
            normalise_retention("weekly=4, keep-daily = 7,last=0").unwrap(),
            "keep-daily=7,keep-weekly=4"
        );
        assert_eq!(normalise_retention("keep-all=1").unwrap(), "keep-all=1");
        for invalid in ["7", "", "days=7", "daily=-1", "daily=0", "daily=1,daily=2", "all=1,daily=7", "all=7"]
        {
            assert!(
                normalise_retention(invalid).unwrap_err().to_string().contains("use the form"),
                "{invalid}"
            );
        }
    }
}
