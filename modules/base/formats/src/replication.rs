//! Jobs that copy the disks of guests to other nodes, from `replication.cfg`, and how each has fared (PVE/ReplicationState.pm). Pure.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::ha_config;

/// All jobs of the cluster.
pub const JOBS: &str = "/etc/pve/replication.cfg";
/// How the jobs of a node's own guests have fared.
pub const STATES: &str = "/var/lib/pve-manager/pve-replication-state.json";

/// One job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Job {
    /// As in `100-0`.
    pub id: String,
    /// Whose disks it copies.
    pub vmid: u32,
    /// Where to.
    pub target: String,
    /// The node that had the guest when Proxmox VE last updated the job.
    pub source: Option<String>,
    /// When, as a calendar event.
    pub schedule: String,
    /// It is neither disabled nor about to be removed.
    pub is_enabled: bool,
}

/// Reads the jobs.
pub fn jobs(bytes: &[u8]) -> Vec<Job> {
    let job = |section: ha_config::Section| {
        Some(Job {
            vmid: section.id.split('-').next()?.parse().ok()?,
            target: section.value("target")?.to_owned(),
            source: section.value("source").map(str::to_owned),
            schedule: section.value("schedule").unwrap_or("*/15").to_owned(),
            is_enabled: section.is_enabled() && section.value("remove_job").is_none(),
            id: section.id,
        })
    };
    ha_config::parse(bytes).into_iter().filter_map(job).collect()
}

/// The job that copies the disks of a guest to a node.
pub fn job_to<'j>(jobs: &'j [Job], vmid: u32, node: &str) -> Option<&'j Job> {
    jobs.iter().find(|job| job.is_enabled && job.vmid == vmid && job.target == node)
}

/// How a job has fared. Times are seconds since 1970, and 0 for never.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(default)]
pub struct State {
    /// When the last run began that succeeded.
    pub last_sync: u64,
    /// When the last run began.
    pub last_try: u64,
    /// Seconds that it took.
    pub duration: f64,
    /// Runs that have failed since the last one that succeeded.
    pub fail_count: u32,
    /// Why.
    pub error: String,
    /// The process of a run that has not ended.
    pub pid: Option<u32>,
    /// When that process began, in ticks since the boot.
    pub ptime: Option<u64>,
}

impl State {
    /// Whether ssh did not reach the target once or twice, as while that reboots. The job is repeated five minutes later.
    pub fn has_missed_target(&self) -> bool {
        (1..=2).contains(&self.fail_count) && self.error.trim_end().ends_with("exit code 255")
    }
}

/// The states of a node's jobs, by guest and target.
#[derive(Debug, Default)]
pub struct States(BTreeMap<String, BTreeMap<String, State>>);

impl States {
    /// Reads them. Perl writes a number in quotes once it has been used as a text.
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

    /// That of one job.
    pub fn of(&self, job: &Job) -> State {
        let of_guest = self.0.get(&job.vmid.to_string());
        of_guest.and_then(|states| states.get(&format!("local/{}", job.target))).cloned().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_that_is_disabled_or_removed_copies_nothing() {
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
    fn a_number_is_read_also_in_quotes() {
        let text = r#"{"100":{"local/pve2":{"last_sync":"17","ptime":5,"duration":2.5,"error":"28","storeid_list":["tank"]}}}"#;
        let state = States::parse(text).unwrap().of(&jobs(b"local: 100-0\n\ttarget pve2\n")[0]);
        assert_eq!((state.last_sync, state.ptime, state.error.as_str()), (17, Some(5), "28"));
        assert!(States::parse("{").is_err() && States::parse("").is_ok());
    }
}
