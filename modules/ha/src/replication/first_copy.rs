//! Waits for the first run of replication jobs. Proxmox VE's scheduler runs them, so a copy continues if the controller
//! goes away.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use formats::disk::format_size;
use formats::replication::State;
use host::{Deadline, Node, Progress};
use observe::replicas;
use operation::journal::unix_seconds;
use serde::{Deserialize, Serialize};
use tools::zfs::{Dataset, Datasets};

use super::FirstCopy;
use crate::first_run::Members;

const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// How often the amount of copied data is measured, unless the caller asks for interim results.
const MEASUREMENT_INTERVAL: Duration = Duration::from_secs(30);

/// The state of the wait, which outlives an interim result.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Waiting {
    /// Why the replication of a guest was given up, by its resource ID.
    pub failures: BTreeMap<String, String>,
    /// The failed jobs that could not be retried yet, because their guest is busy.
    postponed: BTreeSet<String>,
    progress: Measurement,
}

/// The progress at the last measurement that found any.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
struct Measurement {
    pending_jobs: usize,
    copied: u64,
    time: u64,
}

impl Waiting {
    /// Retries the jobs that have failed, since the user has probably fixed the cause.
    pub(crate) fn retry_failed(&mut self, node: &Node, copies: &[FirstCopy]) -> anyhow::Result<()> {
        self.postponed = copies.iter().map(|copy| copy.job.id.clone()).collect();
        self.retry(node, copies)
    }

    /// Retries the postponed jobs that are still marked as failed, and keeps only the ones whose guest is busy.
    fn retry(&mut self, node: &Node, copies: &[FirstCopy]) -> anyhow::Result<()> {
        if self.postponed.is_empty() {
            return Ok(());
        }
        let due = std::mem::take(&mut self.postponed);
        for (FirstCopy { job, sid, source, .. }, state) in self.pending(node, copies)? {
            if due.contains(&job.id) && has_failed(&state) {
                match replicas::schedule_now(node, source, job) {
                    Ok(true) => {}
                    Ok(false) => _ = self.postponed.insert(job.id.clone()),
                    Err(error) => self.give_up(sid, format!("{error:#}")),
                }
            }
        }
        Ok(())
    }

    /// Stops waiting for the jobs of a guest.
    pub(crate) fn give_up(&mut self, sid: &str, reason: String) {
        self.failures.entry(sid.to_owned()).or_insert(reason);
    }

    /// Waits until each guest's copies have finished or one of them has failed, and gives up the rest if none makes progress
    /// for `stall_timeout`. If they are still running after `interim`, returns a description of the progress instead.
    pub(crate) fn wait(
        &mut self,
        node: &Node,
        copies: &[FirstCopy],
        stall_timeout: Duration,
        interim: Option<Duration>,
    ) -> anyhow::Result<Option<String>> {
        loop {
            let deadline = Deadline::after(node, interim.unwrap_or(MEASUREMENT_INTERVAL));
            let unfinished = deadline.wait(node, "the first replication", POLL_INTERVAL, || {
                let unfinished = self.poll(node, copies)?;
                let is_done = unfinished.is_empty() || deadline.is_expired(node);
                Ok(if is_done { Progress::Done(unfinished) } else { Progress::Pending(String::new()) })
            })?;
            if unfinished.is_empty() {
                return Ok(None);
            }
            let (copied, description) = measure(node, &unfinished)?;
            if (unfinished.len(), copied) != (self.progress.pending_jobs, self.progress.copied) {
                self.progress =
                    Measurement { pending_jobs: unfinished.len(), copied, time: unix_seconds(node) };
            }
            if unix_seconds(node) >= self.progress.time + stall_timeout.as_secs() {
                let reason = format!(
                    "replication made no progress for {} s ({description}): see \"pvesr status\" on the guest's node, and run \
                     this again to keep waiting",
                    stall_timeout.as_secs()
                );
                for (copy, _) in unfinished {
                    self.give_up(&copy.sid, reason.clone());
                }
                return Ok(None);
            }
            if interim.is_some() {
                return Ok(Some(description));
            }
        }
    }

    /// Gives up the guests with a failed job, and returns the copies that remain to be waited for.
    fn poll<'c>(
        &mut self,
        node: &Node,
        copies: &'c [FirstCopy],
    ) -> anyhow::Result<Vec<(&'c FirstCopy, State)>> {
        self.retry(node, copies)?;
        let mut unfinished = self.pending(node, copies)?;
        for (FirstCopy { job, sid, source, .. }, state) in &unfinished {
            if has_failed(state) && !self.postponed.contains(&job.id) {
                let reason = format!(
                    "replication job {0} to {1} failed: fix the cause that /var/log/pve/replicate/{0} on {source} shows, and \
                     run this again. The job's last error was: {2}",
                    job.id,
                    job.target,
                    state.error.trim().replace('\n', " | ")
                );
                self.give_up(sid, reason);
            }
        }
        unfinished.retain(|(copy, _)| !self.failures.contains_key(&copy.sid));
        Ok(unfinished)
    }

    /// Returns the copies that have neither finished nor been given up, each with the state of its job.
    fn pending<'c>(
        &self,
        node: &Node,
        copies: &'c [FirstCopy],
    ) -> anyhow::Result<Vec<(&'c FirstCopy, State)>> {
        let mut states = BTreeMap::new();
        let mut pending = Vec::new();
        for copy in copies.iter().filter(|copy| !self.failures.contains_key(&copy.sid)) {
            if let Entry::Vacant(entry) = states.entry(&copy.source) {
                entry.insert(replicas::states_on(node, &copy.source)?);
            }
            let state = states[&copy.source].for_job(&copy.job);
            pending.extend((!state.is_successful()).then_some((copy, state)));
        }
        Ok(pending)
    }
}

/// `pvesr schedule-now` resets the time of the last attempt, but not the count of failures.
fn has_failed(state: &State) -> bool {
    state.fail_count > 0 && state.last_try > 0 && state.pid.is_none()
}

/// Returns the bytes that the running jobs have on their targets, and a description of all unfinished jobs.
fn measure(node: &Node, unfinished: &[(&FirstCopy, State)]) -> anyhow::Result<(u64, String)> {
    let storages = observe::storage_list(node)?;
    let (mut members, mut all_copied, mut texts, mut waiting) =
        (Members::new(node, &storages), 0, Vec::new(), Vec::new());
    for (FirstCopy { job, source, datasets, .. }, state) in unfinished {
        if state.pid.is_none() {
            waiting.push(job.id.as_str());
            continue;
        }
        let data = |listing: &Datasets| {
            datasets.iter().filter_map(|name| listing.get(name)).map(Dataset::received).sum::<u64>()
        };
        let [total, copied] = members.datasets([source, &job.target])?.map(data);
        all_copied += copied;
        texts.push(format!(
            "replication job {} has copied {} of {} to {}",
            job.id,
            format_size(copied.min(total)),
            format_size(total),
            job.target
        ));
    }
    texts.extend(
        (!waiting.is_empty()).then(|| format!("not started yet: replication job {}", waiting.join(", "))),
    );
    Ok((all_copied, texts.join("; ")))
}
