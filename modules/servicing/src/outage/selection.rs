//! Selects the guests that this node starts at the user's request. After a shutdown, these are the guests that were
//! running. After a reinstallation, they are the guests that are started at boot or by HA, provided that their disks
//! exist.

use std::collections::BTreeSet;

use formats::replication::Job;
use host::Node;
use tools::guests::{self, Kind};

use super::hold::Hold;
use super::replicas::{self, Verdict};
use super::restored::{self, HELD_REPLICATION};
use super::start::AT_BOOT;
use super::{disks, resources};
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
    /// Guests with newer disks on another node, which must therefore not start at the next boot either.
    outdated: Vec<StoppedGuest>,
    /// Replication jobs of a restored cluster, and whether to enable each.
    jobs: Vec<(Job, bool)>,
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
        let local_guests = Vec::from_iter(
            local_guests
                .iter()
                .map(|guest| StoppedGuest { vmid: guest.vmid, kind: Kind::from_vmlist(&guest.kind) }),
        );
        let managed = resources::managed_guests(node)?;
        let mut unstartable = self.compare_replicas(node, own_name, &local_guests)?;
        self.outdated.extend(local_guests.iter().filter(|guest| unstartable.contains(&guest.vmid)).cloned());
        for (guest, reason) in disks::guests_with_missing_disks(node, own_name, &local_guests)? {
            self.notes.push(match managed.contains(&guest.vmid) {
                true => format!("HA cannot start {} on {own_name} yet: {reason}", guest.display_name()),
                false => format!("{} on {own_name} stays stopped: {reason}", guest.display_name()),
            });
            unstartable.insert(guest.vmid);
        }
        // The HA request state overrides `onboot`. Resources that HA is already managing are left to HA, which may be
        // able to use another copy of their disks.
        let ha_guests = resources::guests_in_state(node, |state| state != "ignored")?;
        let started = resources::guests_in_state(node, |state| state == "started")?;
        for guest in local_guests.into_iter().filter(|guest| !managed.contains(&guest.vmid)) {
            let should_start = match ha_guests.contains(&guest.vmid) {
                true => started.contains(&guest.vmid),
                false => starts_on_boot(node, own_name, &guest)?,
            };
            if unstartable.contains(&guest.vmid) {
                self.kept_stopped.push(guest);
            } else if should_start && !self.guests.contains(&guest) {
                self.guests.push(guest);
            }
        }
        Ok(())
    }

    /// Compares replicated disks after a restore, and returns the guests that have newer disks on another node.
    fn compare_replicas(
        &mut self,
        node: &Node,
        own_name: &str,
        local_guests: &[StoppedGuest],
    ) -> anyhow::Result<BTreeSet<u32>> {
        if !restored::is_held(node)? {
            return Ok(BTreeSet::new());
        }
        let comparison =
            replicas::compare(node, own_name, &Vec::from_iter(local_guests.iter().map(|guest| guest.vmid)))?;
        let (verdicts, previously_enabled_jobs) = (comparison.jobs, node.pmxcfs().list(HELD_REPLICATION)?);
        self.notes.extend(comparison.without_job.iter().map(|vmid| {
            format!("guest {vmid} was replicated by a job that is not in the archive: another node may have a newer copy \
                 of its disks")
        }));
        let outdated = BTreeSet::from_iter(
            verdicts
                .iter()
                .filter(|(_, verdict)| *verdict == Verdict::TargetIsNewer)
                .map(|(job, _)| job.vmid),
        );
        for (job, verdict) in verdicts {
            let Some(guest) = local_guests.iter().find(|guest| guest.vmid == job.vmid) else { continue };
            let (guest_name, directory, Job { id, vmid, target, .. }) =
                (guest.display_name(), guest.kind.directory(), &job);
            self.notes.extend(match &verdict {
                Verdict::Safe => None,
                Verdict::TargetIsNewer => Some(format!(
                    "{guest_name} on {own_name} stays stopped (onboot: 0) and job {id} stays disabled: {target} has a newer \
                     copy of its disks. To use that copy, run \"mv /etc/pve/nodes/{own_name}/{directory}/{vmid}.conf \
                     /etc/pve/nodes/{target}/{directory}/\", then \"pvesr enable {id}\""
                )),
                Verdict::Unknown(reason) => Some(format!(
                    "replication job {id} of {guest_name} stays disabled: {reason}. Make sure that {target} has no newer \
                     copy, which the job would overwrite, then run \"pvesr enable {id}\""
                )),
            });
            let should_enable = verdict == Verdict::Safe && previously_enabled_jobs.contains(&job.id);
            self.jobs.push((job, should_enable));
        }
        Ok(outdated)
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
        for (job, _) in self.jobs.iter().filter(|(_, should_enable)| *should_enable) {
            restored::enable_replication(node, &job.id)?;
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

/// Returns the guests that pve-guests.service starts. It leaves HA guests to HA (PVE/API2/Nodes.pm, `startall`).
pub(crate) fn guests_started_at_boot(node: &Node, own_name: &str) -> anyhow::Result<Vec<StoppedGuest>> {
    let (managed, mut started) = (resources::managed_guests(node)?, Vec::new());
    for guest in observe::all_guests(node)?.remove(own_name).unwrap_or_default() {
        let guest = StoppedGuest { vmid: guest.vmid, kind: Kind::from_vmlist(&guest.kind) };
        if !managed.contains(&guest.vmid) && starts_on_boot(node, own_name, &guest)? {
            started.push(guest);
        }
    }
    Ok(started)
}

/// A template keeps the `onboot` setting of the guest that it was made from, but cannot start.
fn starts_on_boot(node: &Node, own_name: &str, guest: &StoppedGuest) -> anyhow::Result<bool> {
    let config = guests::config(node, own_name, guest.kind, guest.vmid)?;
    Ok(config.starts_on_boot && !config.is_template)
}
