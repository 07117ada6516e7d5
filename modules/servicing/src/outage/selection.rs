//! Selects the guests that this node starts at the user's request. After a shutdown, these are the guests that were
//! running. After a reinstallation, they are the guests that are started at boot or by HA, provided that their disks
//! exist.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use formats::replication::Job;
use host::Node;
use operation::hold::Hold;
use tools::guests::{self, Kind};
use tools::zfs;
use tools::zpool::{self, Pool};

use super::jobs::Inspector;
use super::replicas::{self, Comparison, Verdict};
use super::restored::{self, HELD_REPLICATION};
use super::start::AT_BOOT;
use super::{disks, replica_advice, resources};
use crate::boot;
use crate::maintenance::StoppedGuest;

/// Which guests to start, which to keep stopped, and which replication jobs to enable.
#[derive(Debug, Default)]
pub struct Selection {
    /// The guests to start.
    pub guests: Vec<StoppedGuest>,
    /// Explanations of why other guests stay stopped, one per line.
    pub notes: Vec<String>,
    /// Guests that HA must not start either.
    kept_stopped: Vec<StoppedGuest>,
    /// Guests that may have newer disks on another node, and must therefore not start at the next boot either.
    outdated: Vec<StoppedGuest>,
    /// The replication jobs of the guests that were compared, each with whether it must be enabled or disabled.
    jobs: Vec<(Job, Option<bool>)>,
}

impl Selection {
    /// Computes the selection without changing anything. The guests in `skip` stay stopped.
    pub fn compute(node: &Node, own_name: &str, skip: &[u32]) -> anyhow::Result<Self> {
        let hold = Hold::load(node)?.unwrap_or_default();
        let mut selection = Self { guests: hold.guests, ..Self::default() };
        if hold.awaits_user {
            selection.add_guests_after_reinstallation(node, own_name)?;
        }
        let (skipped, guests): (Vec<_>, _) =
            selection.guests.drain(..).partition(|guest| skip.contains(&guest.vmid));
        selection.guests = guests;
        selection.kept_stopped.extend(skipped);
        let waiting = resources::waiting_for_lrm(node, own_name)?;
        selection.kept_stopped.extend(waiting.into_iter().filter(|guest| skip.contains(&guest.vmid)));
        let ha_guests = resources::guests_in_state(node, |state| state == "started")?;
        selection.kept_stopped.retain(|guest| ha_guests.contains(&guest.vmid));
        for guest in &selection.kept_stopped {
            selection.notes.push(format!(
                "the HA resource {} will be in the state \"stopped\" until you start it",
                guest.kind.sid(guest.vmid)
            ));
        }
        Ok(selection)
    }

    fn add_guests_after_reinstallation(&mut self, node: &Node, own_name: &str) -> anyhow::Result<()> {
        let local_guests = observe::all_guests(node)?.remove(own_name).unwrap_or_default();
        let local_guests: Vec<_> = local_guests
            .iter()
            .map(|guest| StoppedGuest { vmid: guest.vmid, kind: Kind::from_vmlist(&guest.kind) })
            .collect();
        let managed = boot::managed_guests(node)?;
        let is_restored = restored::is_held(node)?;
        let incomplete = disks::guests_with_missing_disks(node, own_name, &local_guests)?;
        let uncompared = incomplete.iter().filter(|_| !is_restored).map(|(guest, _)| guest.clone());
        let uncompared: Vec<StoppedGuest> = uncompared.collect();
        let comparisons = replicas::compare(node, own_name, false, &uncompared)?;
        let failing = guests_whose_jobs_fail(node, own_name, &uncompared, &comparisons)?;
        let compared: Vec<StoppedGuest> =
            local_guests.iter().filter(|guest| !failing.contains(&guest.vmid)).cloned().collect();
        self.compare_replicas(node, own_name, &compared, is_restored)?;
        let mut unstartable: BTreeSet<u32> = self.outdated.iter().map(|guest| guest.vmid).collect();
        self.kept_stopped.extend(self.outdated.iter().filter(|guest| managed.contains(&guest.vmid)).cloned());
        for (guest, reason) in incomplete {
            let (name, is_managed) = (guest.display_name(), managed.contains(&guest.vmid));
            let advice = comparisons.get(&guest.vmid).map_or_else(String::new, |comparison| {
                replica_advice::for_missing_disk(node, &guest, own_name, comparison, is_managed)
            });
            self.notes.push(if is_managed {
                format!("HA cannot start {name} on {own_name} yet: {reason}{advice}")
            } else {
                format!("{name} on {own_name} stays stopped: {reason}{advice}")
            });
            unstartable.insert(guest.vmid);
        }
        // The HA request state overrides `onboot`. Resources that HA is already managing are left to HA, which may be
        // able to use another copy of their disks.
        let ha_guests = resources::guests_in_state(node, |state| state != "ignored")?;
        let started = resources::guests_in_state(node, |state| state == "started")?;
        for guest in local_guests.into_iter().filter(|guest| !managed.contains(&guest.vmid)) {
            let should_start = if ha_guests.contains(&guest.vmid) {
                started.contains(&guest.vmid)
            } else {
                boot::starts_on_boot(node, own_name, &guest)?
            };
            if unstartable.contains(&guest.vmid) {
                self.kept_stopped.push(guest);
            } else if should_start && !self.guests.contains(&guest) {
                self.guests.push(guest);
            }
        }
        Ok(())
    }

    /// Compares the guests' disks with their replicas, and decides on their jobs. A restore has disabled the jobs, whereas
    /// on a reinstated node only its scheduler is held.
    fn compare_replicas(
        &mut self,
        node: &Node,
        own_name: &str,
        guests: &[StoppedGuest],
        is_restored: bool,
    ) -> anyhow::Result<()> {
        let mut comparisons = replicas::compare(node, own_name, false, guests)?;
        comparisons.retain(|_, comparison| is_restored || !comparison.has_lost_job);
        let held_jobs = node.pmxcfs().list(HELD_REPLICATION)?;
        let is_wanted = |job: &Job| held_jobs.contains(&job.id) || (job.is_enabled && !is_restored);
        let storages = observe::storage_list(node)?;
        let managed = boot::managed_guests(node)?;
        let mut inspector = Inspector::new(node, own_name, &storages);
        for guest in guests {
            let Some(comparison) = comparisons.remove(&guest.vmid) else { continue };
            let is_current = comparison.verdict == Verdict::NoneNewer;
            let source = match &comparison.verdict {
                Verdict::NoneNewer => Some(own_name),
                Verdict::NewestOn(name) => Some(name.as_str()),
                Verdict::Ambiguous(_) => None,
            };
            let (mut safe_jobs, mut objections) = (Vec::new(), Vec::new());
            for (job, unknown) in &comparison.jobs {
                if let Some(source) = source.filter(|_| is_wanted(job) && unknown.is_none()) {
                    let reasons = inspector.objections(guest, job, source);
                    safe_jobs.extend(reasons.is_empty().then(|| job.id.clone()));
                    objections.extend(replica_advice::for_unsafe_job(guest, job, source, &reasons));
                }
                let may_run = is_current && safe_jobs.contains(&job.id);
                self.jobs
                    .push((job.clone(), (is_wanted(job) && may_run != job.is_enabled).then_some(may_run)));
            }
            let can_fail_over = !is_restored && !managed.contains(&guest.vmid);
            self.notes.extend(replica_advice::after_comparison(
                guest,
                own_name,
                &comparison,
                &safe_jobs,
                can_fail_over,
            ));
            self.notes.extend(objections);
            self.outdated.extend((!is_current).then(|| guest.clone()));
        }
        Ok(())
    }

    /// Records the selection, so that the node starts these guests automatically from now on. This is idempotent.
    pub fn apply(&self, node: &Node) -> anyhow::Result<()> {
        let Some(hold) = Hold::load(node)? else { return Ok(()) };
        for guest in &self.kept_stopped {
            resources::keep_stopped(node, guest)?;
        }
        for guest in &self.outdated {
            guests::disable_on_boot(node, guest.kind, guest.vmid)?;
        }
        for (job, change) in &self.jobs {
            match change {
                Some(true) => restored::enable_replication(node, &job.id)?,
                Some(false) => restored::disable_replication(node, &job.id)?,
                None => {}
            }
        }
        if hold.awaits_user {
            AT_BOOT.schedule_at_boot(node)?;
        }
        Hold { guests: self.guests.clone(), awaits_user: false, archive: None, ..hold }.save(node)?;
        self.jobs
            .iter()
            .try_for_each(|(job, _)| node.remove(&format!("{HELD_REPLICATION}/{}", job.id)).map(drop))
    }
}

/// Returns the guests that have lost a replicated disk for good. Their jobs fail before they send anything, so they can stay
/// enabled, and resume after a failover. Any other missing disk, such as an image, does not stop a job.
fn guests_whose_jobs_fail(
    node: &Node,
    own_name: &str,
    guests: &[StoppedGuest],
    comparisons: &BTreeMap<u32, Comparison>,
) -> anyhow::Result<BTreeSet<u32>> {
    let storages = observe::storage_list(node)?;
    // If the disks cannot be searched, any pool may yet be imported.
    let importable = LazyCell::new(|| zpool::import::importable(node).ok());
    let may_return = |dataset: &String| {
        let has_dataset = |pool: &Pool| dataset.split('/').next() == Some(&pool.name);
        importable.as_ref().is_none_or(|pools| pools.iter().any(has_dataset))
    };
    let mut failing = BTreeSet::new();
    for guest in guests {
        let Some(comparison) = comparisons.get(&guest.vmid) else { continue };
        let config = guests::config(node, own_name, guest.kind, guest.vmid)?;
        let datasets = zfs::replicated_datasets(&storages, guest.vmid, &config);
        let is_lost = comparison.own_copy.as_ref().is_ok_and(|copy| {
            datasets.iter().any(|dataset| !copy.contains_key(dataset) && !may_return(dataset))
        });
        failing.extend(is_lost.then_some(guest.vmid));
    }
    Ok(failing)
}
