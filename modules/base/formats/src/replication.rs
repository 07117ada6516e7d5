//! Parses the storage replication jobs in `replication.cfg`, which copy guest disks to other nodes, and the state of
//! each job (PVE/ReplicationState.pm).

use std::collections::{BTreeMap, BTreeSet};

use result_docs::Documented;
use serde::{Deserialize, Serialize};

use crate::section_file::{Dialect, Section, SectionFile};

/// The file that defines the cluster's replication jobs.
pub const JOBS: &str = "/etc/pve/replication.cfg";
/// The file that holds the job states for the node's own guests.
pub const STATES: &str = "/var/lib/pve-manager/pve-replication-state.json";

/// A replication job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Documented)]
pub struct Job {
    /// The job ID, such as C(100-0).
    pub id: String,
    /// The ID of the guest whose disks are replicated.
    pub vmid: u32,
    /// The target node.
    pub target: String,
    /// The node that hosted the guest when Proxmox VE last updated the job.
    pub source: Option<String>,
    /// The schedule, as a calendar event.
    pub schedule: String,
    /// Whether the job is neither disabled nor marked for removal.
    #[serde(skip)]
    pub is_enabled: bool,
}

impl Job {
    /// Returns the node that the job writes to while its guest is on `owner`. Proxmox VE reverses the job of a guest that was
    /// moved to the job's target, but may not have done so yet (PVE/ReplicationState.pm, `job_status`).
    pub fn target_from(&self, owner: &str) -> &str {
        self.source.as_deref().filter(|_| self.target == owner).unwrap_or(&self.target)
    }
}

/// Parses the jobs in `replication.cfg`.
pub fn jobs(bytes: &[u8]) -> Vec<Job> {
    let job = |section: &Section| {
        Some(Job {
            vmid: section.id.split('-').next()?.parse().ok()?,
            target: section.value("target")?.to_owned(),
            source: section.value("source").map(str::to_owned),
            schedule: section.value("schedule").unwrap_or("*/15").to_owned(),
            is_enabled: !section.is_on("disable") && section.value("remove_job").is_none(),
            id: section.id.clone(),
        })
    };
    let file = SectionFile::from_bytes(Dialect::Replication, bytes);
    let mut jobs: Vec<_> =
        file.sections().filter(|section| section.kind == "local").filter_map(job).collect();
    // Of several jobs with the same guest and target, Proxmox VE keeps the one whose ID sorts first.
    let mut first_ids = BTreeMap::new();
    for job in &jobs {
        let id = first_ids.entry((job.vmid, job.target.clone())).or_insert_with(|| job.id.clone());
        *id = job.id.clone().min(id.clone());
    }
    jobs.retain(|job| first_ids[&(job.vmid, job.target.clone())] == job.id);
    jobs
}

/// Returns the IDs of the jobs that are marked for removal. The scheduler of the guest's node removes them.
pub fn being_removed(bytes: &[u8]) -> BTreeSet<String> {
    let sections = SectionFile::from_bytes(Dialect::Replication, bytes).into_sections();
    sections.filter(|section| section.value("remove_job").is_some()).map(|section| section.id).collect()
}

/// Adds a job that has all other settings of the job `model`, such as its rate limit and comment.
pub fn with_copy(bytes: &[u8], model: &str, job: &Job) -> anyhow::Result<Vec<u8>> {
    let mut file = SectionFile::from_bytes(Dialect::Replication, bytes);
    anyhow::ensure!(file.get(&job.id).is_none(), "replication job {} has just been added", job.id);
    let Some(mut section) = file.get(model).cloned() else {
        anyhow::bail!("replication job {model} has just been removed")
    };
    section.rename(&job.id);
    section.set("target", &job.target);
    if let Some(source) = &job.source {
        section.set("source", source);
    }
    file.upsert(section);
    Ok(file.to_bytes())
}

/// Marks jobs for removal. Proxmox VE deletes their snapshots on the guest's node, and leaves the copies on their
/// targets alone (PVE/Replication.pm, `replicate`).
pub fn with_removal(bytes: &[u8], ids: &[String]) -> Vec<u8> {
    let mut file = SectionFile::from_bytes(Dialect::Replication, bytes);
    for section in file.sections_mut().filter(|section| ids.contains(&section.id)) {
        section.set("remove_job", "local");
    }
    file.to_bytes()
}

/// Returns the enabled job that replicates a guest's disks to `node`.
pub fn job_to<'j>(jobs: &'j [Job], vmid: u32, node: &str) -> Option<&'j Job> {
    jobs.iter().find(|job| job.is_enabled && job.vmid == vmid && job.target == node)
}

/// The state of a replication job. Times are Unix times, with 0 meaning never.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(default)]
pub struct State {
    /// The start time of the last successful run.
    pub last_sync: u64,
    /// The start time of the last run.
    pub last_try: u64,
    /// The duration of the last run in seconds.
    pub duration: f64,
    /// The number of failed runs since the last successful one.
    pub fail_count: u32,
    /// The error message of the last failed run.
    pub error: String,
    /// The process ID of an unfinished run.
    pub pid: Option<u32>,
    /// The start time of that process, in clock ticks since boot.
    pub ptime: Option<u64>,
}

impl State {
    /// Returns whether the job has succeeded on this node, and has not failed since.
    pub fn is_successful(&self) -> bool {
        self.last_sync > 0 && self.fail_count == 0
    }

    /// Returns whether the last one or two runs failed because SSH could not reach the target, for example during a
    /// reboot. The job is retried five minutes later.
    pub fn was_target_briefly_unreachable(&self) -> bool {
        (1..=2).contains(&self.fail_count) && self.error.trim_end().ends_with("exit code 255")
    }
}

/// The states of a node's replication jobs, by guest and target.
#[derive(Debug, Default)]
pub struct States(BTreeMap<String, BTreeMap<String, State>>);

impl States {
    /// Parses the state file. Numbers may be quoted, because Perl serialises a number as a string once it has been used
    /// as one.
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        let mut guests: BTreeMap<String, BTreeMap<String, serde_json::Map<_, _>>> =
            serde_json::from_str(text)?;
        let values = guests.values_mut().flat_map(BTreeMap::values_mut).flatten();
        for (_, value) in values.filter(|(key, _)| *key != "error") {
            if let Some(number) = value.as_str().and_then(|text| text.parse().ok()) {
                *value = serde_json::Value::Number(number);
            }
        }
        Ok(Self(serde_json::from_value(serde_json::json!(guests))?))
    }

    /// Returns the state of a job, or the default state if none is recorded.
    pub fn for_job(&self, job: &Job) -> State {
        let guest_states = self.0.get(&job.vmid.to_string());
        let state = guest_states.and_then(|states| states.get(&format!("local/{}", job.target)));
        let mut state = state.cloned().unwrap_or_default();
        // A run records its success before it cleans up, and resets the count only afterwards (`record_sync_end`).
        if state.last_try > 0 && state.last_sync == state.last_try {
            state.fail_count = 0;
        }
        state
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disabled_or_removed_job_does_not_count_as_replicating() {
        let jobs = jobs(
            b"local: 100-0\n\ttarget pve2\n\nlocal: 101-0\n\tdisable\n\ttarget pve2\n\nlocal: 102-0\n\tdisable 0\n\ttarget pve2\n\n\
              local: 103-0\n\ttarget pve2\n\tremove_job full\n",
        );
        assert_eq!(
            [100, 101, 102, 103].map(|vmid| job_to(&jobs, vmid, "pve2").is_some()),
            [true, false, true, false]
        );
        assert_eq!((job_to(&jobs, 100, "pve1"), jobs.len()), (None, 4));
    }

    #[test]
    fn a_run_that_is_only_cleaning_up_has_succeeded() {
        for (last_try, is_successful) in [(17, true), (18, false), (0, false)] {
            let text = format!(
                r#"{{"100":{{"local/pve2":{{"last_sync":17,"last_try":{last_try},"fail_count":1}}}}}}"#
            );
            let state = States::parse(&text).unwrap().for_job(&jobs(b"local: 100-0\n\ttarget pve2\n")[0]);
            assert_eq!(state.is_successful(), is_successful, "{last_try}");
        }
    }

    #[test]
    fn quoted_numbers_are_parsed() {
        let text = r#"{"100":{"local/pve2":{"last_sync":"17","ptime":5,"duration":2.5,"error":"28","storeid_list":["tank"]}}}"#;
        let state = States::parse(text).unwrap().for_job(&jobs(b"local: 100-0\n\ttarget pve2\n")[0]);
        assert_eq!((state.last_sync, state.ptime, state.error.as_str()), (17, Some(5), "28"));
        assert!(States::parse("{").is_err() && States::parse("").is_ok());
    }
}
