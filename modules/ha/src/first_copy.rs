//! Waits for the first run of replication jobs. Proxmox VE's scheduler runs them, so a copy continues if the controller
//! goes away.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::ensure;
use formats::disk::format_size;
use formats::replication::State;
use host::{Deadline, Node, Progress};
use observe::replicas;
use operation::journal::unix_seconds;
use serde::{Deserialize, Serialize};
use tools::zfs::{Dataset, Datasets};

use super::first_run::Members;
use super::replication::FirstCopy;

const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// How often the amount of copied data is measured, unless the caller asks for interim results.
const MEASUREMENT_INTERVAL: Duration = Duration::from_secs(30);

/// The progress at the last measurement that found any.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Measurement {
    pending_jobs: usize,
    copied: u64,
    time: u64,
}

/// Retries the jobs that have failed, since the user has probably fixed the cause. Returns the IDs of those that must be
/// retried later, because their guest is busy.
pub(crate) fn retry_failed(node: &Node, copies: &[FirstCopy]) -> anyhow::Result<BTreeSet<String>> {
    let mut postponed = copies.iter().map(|copy| copy.job.id.clone()).collect();
    retry(node, copies, &mut postponed)?;
    Ok(postponed)
}

/// Retries those of the jobs in `ids` that are still marked as failed, and keeps only the ones whose guest is busy.
fn retry(node: &Node, copies: &[FirstCopy], ids: &mut BTreeSet<String>) -> anyhow::Result<()> {
    if ids.is_empty() {
        return Ok(());
    }
    let mut postponed = BTreeSet::new();
    for (FirstCopy { job, source, .. }, state) in pending(node, copies)? {
        if ids.contains(&job.id) && has_failed(&state) && !replicas::schedule_now(node, source, job)? {
            postponed.insert(job.id.clone());
        }
    }
    *ids = postponed;
    Ok(())
}

/// Waits until all copies have finished, and fails if none makes progress for `stall_timeout`. If they are still running
/// after `interim`, returns a description of the progress instead. The jobs in `postponed` have yet to be retried.
pub(crate) fn wait(
    node: &Node,
    copies: &[FirstCopy],
    postponed: &mut BTreeSet<String>,
    last: &mut Measurement,
    stall_timeout: Duration,
    interim: Option<Duration>,
) -> anyhow::Result<Option<String>> {
    loop {
        let deadline = Deadline::after(node, interim.unwrap_or(MEASUREMENT_INTERVAL));
        let unfinished = deadline.wait(node, "the first replication", POLL_INTERVAL, || {
            retry(node, copies, postponed)?;
            let unfinished = pending(node, copies)?;
            for (FirstCopy { job, source, .. }, state) in &unfinished {
                ensure!(
                    !has_failed(state) || postponed.contains(&job.id),
                    "replication job {0} to {1} failed, so no guest was added to HA: fix the cause that /var/log/pve/replicate/{0} on \
                     {source} shows, and run this again. The job's last error was: {2}",
                    job.id,
                    job.target,
                    state.error.trim().replace('\n', " | ")
                );
            }
            let is_done = unfinished.is_empty() || deadline.is_expired(node);
            Ok(if is_done { Progress::Done(unfinished) } else { Progress::Pending(String::new()) })
        })?;
        if unfinished.is_empty() {
            return Ok(None);
        }
        let (copied, description) = measure(node, &unfinished)?;
        if (unfinished.len(), copied) != (last.pending_jobs, last.copied) {
            *last = Measurement { pending_jobs: unfinished.len(), copied, time: unix_seconds(node) };
        }
        ensure!(
            unix_seconds(node) < last.time + stall_timeout.as_secs(),
            "replication made no progress for {} s, so no guest was added to HA ({description}): see \"pvesr status\" on the guest's \
             node, and run this again to keep waiting",
            stall_timeout.as_secs()
        );
        if interim.is_some() {
            return Ok(Some(description));
        }
    }
}

/// `pvesr schedule-now` resets the time of the last attempt, but not the count of failures.
fn has_failed(state: &State) -> bool {
    state.fail_count > 0 && state.last_try > 0 && state.pid.is_none()
}

/// Returns the copies that have not finished, each with the state of its job.
fn pending<'c>(node: &Node, copies: &'c [FirstCopy]) -> anyhow::Result<Vec<(&'c FirstCopy, State)>> {
    let (mut states, mut pending) = (BTreeMap::new(), Vec::new());
    for copy in copies {
        if let Entry::Vacant(entry) = states.entry(&copy.source) {
            entry.insert(replicas::states_on(node, &copy.source)?);
        }
        let state = states[&copy.source].for_job(&copy.job);
        pending.extend((!state.is_successful()).then_some((copy, state)));
    }
    Ok(pending)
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
