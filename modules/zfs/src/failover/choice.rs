//! Decides from which replica a guest may start, and explains why the others fall short. It performs no I/O.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use formats::dates::{format_duration, format_utc};
use ha::eligibility::{HostedGuest, NodeCapabilities};
use servicing::maintenance::StoppedGuest;
use servicing::outage::replicas::Comparison;
use tools::zfs::{self, Datasets};
use tools::zfs_transfers::Transfer;

use super::leftovers::{self, Copies};
use super::runs::{self, Disk};

/// What the remaining members know about a guest of the lost node. Times are Unix times.
pub(super) struct Evidence<'a> {
    pub(super) guest: HostedGuest<'a>,
    pub(super) comparison: &'a Comparison,
    /// The copies on the members that no job of the guest writes to.
    pub(super) leftovers: &'a Copies,
    pub(super) capabilities: &'a NodeCapabilities,
    /// What each node with a replica is still receiving.
    pub(super) transfers: &'a BTreeMap<String, Vec<Transfer>>,
    /// Whether the guest's node is a member again, after a reinstallation.
    pub(super) is_node_online: bool,
    pub(super) config_path: &'a str,
    pub(super) config_changed_at: u64,
    /// When any job of the cluster was last added, changed or deleted.
    pub(super) jobs_changed_at: u64,
    pub(super) now: u64,
}

/// The replicas of a guest, with the best one first.
pub(crate) struct Options {
    vmid: u32,
    name: String,
    replicas: Vec<Replica>,
    /// Why the copies on other nodes are unknown.
    unknown: Vec<String>,
}

/// The copy of a guest's disks on one node.
pub(crate) struct Replica {
    pub(crate) node: String,
    time: u64,
    /// The age, as in `7 minutes old`.
    pub(crate) age: String,
    /// What rules the replica out, each with a remedy.
    obstacles: Vec<String>,
    /// What the user accepts by choosing the replica by name.
    pub(crate) shortfalls: Vec<String>,
    /// What is known beyond that, as a sentence each.
    notes: Vec<String>,
    /// The enabled jobs that would overwrite another copy once the guest is here, each with that copy's node.
    pub(crate) overwriting_jobs: Vec<(String, String)>,
}

impl Options {
    /// Returns the replica on the named node, or the best one if it has no shortfall. The error describes all options.
    pub(crate) fn choose(&self, named: Option<&str>) -> Result<&Replica, String> {
        let Some(named) = named else { return self.flawless().ok_or_else(|| self.describe()) };
        match self.replicas.iter().find(|replica| replica.node == named) {
            Some(replica) if replica.obstacles.is_empty() => Ok(replica),
            Some(_) => Err(format!("{} cannot be started on {named}{}", self.name, self.details())),
            None => Err(format!("no replica of {} was found on {named}\n  {}", self.name, self.describe())),
        }
    }

    /// Names the guest and its newest replica, or says what is wrong with each replica.
    pub(crate) fn describe(&self) -> String {
        let name = &self.name;
        if let Some(replica) = self.flawless() {
            let notes: String = replica.notes.iter().map(|note| format!(". {note}")).collect();
            return format!("{name} has its newest replica on {}{notes}", replica.label());
        }
        match (self.replicas.is_empty(), self.unknown.is_empty()) {
            (false, _) => format!("{name} has no replica that is safe to start{}", self.details()),
            (true, true) => format!(
                "{name} cannot be started from a replica: no node has a replica. Repair its node, or restore it from a \
                 backup"
            ),
            (true, false) => format!(
                "{name} cannot be started from a replica: {}. Correct that, and try again",
                self.unknown.join("; ")
            ),
        }
    }

    fn flawless(&self) -> Option<&Replica> {
        self.replicas.first().filter(|replica| replica.obstacles.is_empty() && replica.shortfalls.is_empty())
    }

    fn details(&self) -> String {
        let line = |replica: &Replica| {
            let entry = format!("{}@{}", self.vmid, replica.node);
            let mut sentences = Vec::new();
            if !replica.shortfalls.is_empty() {
                sentences.push(replica.shortfalls.join("; "));
            }
            sentences.extend(replica.obstacles.iter().cloned());
            if replica.obstacles.is_empty() {
                sentences.push(format!("To start it as it is, list the guest as {entry}"));
            }
            sentences.extend(replica.notes.iter().cloned());
            format!("\n  the replica on {}: {}", replica.label(), sentences.join(". "))
        };
        self.replicas.iter().map(line).collect()
    }
}

impl Replica {
    fn label(&self) -> String {
        format!("{} from {} ({})", self.node, format_utc(self.time), self.age)
    }
}

impl Evidence<'_> {
    pub(super) fn options(&self) -> Options {
        let copies = &self.comparison.copies;
        let mut replicas: Vec<Replica> = copies
            .iter()
            .chain(self.leftovers)
            .filter_map(|(node, copy)| self.assess(node, copy.as_ref().ok()?))
            .collect();
        replicas.sort_by_key(|replica| {
            (!replica.obstacles.is_empty(), replica.shortfalls.len(), Reverse(replica.time))
        });
        Options {
            vmid: self.guest.vmid,
            name: StoppedGuest { vmid: self.guest.vmid, kind: self.guest.kind }.display_name(),
            replicas,
            unknown: copies.values().filter_map(|copy| copy.as_ref().err().cloned()).collect(),
        }
    }

    /// Returns nothing if the node has none of the disks that the guest uses.
    fn assess(&self, node: &str, copy: &Datasets) -> Option<Replica> {
        let (disks, absent) = self.disks_in_use(copy);
        let run = runs::last_complete_run(&disks);
        let oldest = disks.iter().filter_map(|(_, disk)| disk.replicated_at()).min()?;
        let time = run.as_ref().map_or(oldest, |run| run.time);
        let has_changed = run.as_ref().is_none_or(|run| !run.changed_disks(&disks).is_empty());

        let (mut shortfalls, mut notes) = (Vec::new(), Vec::new());
        if has_changed && disks.len() > 1 {
            shortfalls.push(format!("its disks are from different times ({})", runs::describe_times(&disks)));
            notes.extend(run.map(|run| run.rollback_advice(node, &disks)));
        } else if has_changed {
            notes.push("Its disk has changed since that time".to_owned());
        }
        match self.doubt_about_origin(time) {
            Some(doubt) => shortfalls.push(doubt),
            None if self.config_changed_at > time => notes.push(format!(
                "The guest's configuration was changed later, at {}",
                format_utc(self.config_changed_at)
            )),
            None => {}
        }
        shortfalls.extend(self.absent_inactive_disks(copy));
        shortfalls.extend(self.better_copies(node, copy));
        shortfalls.extend(self.later_leftovers(node, copy));
        if self.leftovers.contains_key(node) {
            shortfalls.push(format!("no job replicates the guest to {node}"));
        }
        let unlisted = self.leftovers.values().filter_map(|leftover| leftover.as_ref().err());
        notes.extend(unlisted.map(|reason| format!("A node without a job may have another copy: {reason}")));
        let unknown_keys = &self.guest.config.unknown_keys;
        if !unknown_keys.is_empty() {
            shortfalls.push(format!("it is unknown what {} needs on {node}", unknown_keys.join(", ")));
        }
        Some(Replica {
            node: node.to_owned(),
            time,
            age: format!("{} old", format_duration(self.now.saturating_sub(time))),
            obstacles: self.obstacles(node, copy, absent),
            shortfalls,
            notes,
            overwriting_jobs: self.overwriting_jobs(node),
        })
    }

    /// Returns the replicated disks in use that the copy has, and descriptions of those that it lacks.
    fn disks_in_use<'c>(&self, copy: &'c Datasets) -> (Vec<Disk<'c>>, Vec<String>) {
        let (mut disks, mut absent) = (Vec::new(), Vec::new());
        for volume in &self.guest.config.volumes {
            let Some(name) = zfs::replicated_dataset(&self.capabilities.storages, self.guest.vmid, volume)
            else {
                continue;
            };
            // A dataset without a snapshot is still being received, or is not a replica.
            match copy.get_key_value(&name).filter(|(_, disk)| disk.replicated_at().is_some()) {
                Some((name, disk)) => disks.push((name.as_str(), disk)),
                None => absent.push(format!("{name} ({})", volume.key)),
            }
        }
        (disks, absent)
    }

    fn absent_inactive_disks(&self, copy: &Datasets) -> Option<String> {
        let dataset = |volume| zfs::replicated_dataset(&self.capabilities.storages, self.guest.vmid, volume);
        let in_use: BTreeSet<String> = self.guest.config.volumes.iter().filter_map(dataset).collect();
        let mut absent: BTreeSet<String> =
            self.guest.config.inactive_volumes.iter().filter_map(dataset).collect();
        absent.retain(|name| !copy.contains_key(name) && !in_use.contains(name));
        let names = absent.into_iter().collect::<Vec<_>>().join(", ");
        (!names.is_empty()).then(|| format!("it lacks {names}, which is unused or belongs to a snapshot"))
    }

    fn obstacles(&self, node: &str, copy: &Datasets, mut missing: Vec<String>) -> Vec<String> {
        let path = self.config_path;
        let lacks_replicated_disk = !missing.is_empty();
        missing.extend(self.capabilities.missing_for_recovery(self.guest, node));
        let mut obstacles = Vec::new();
        if !missing.is_empty() {
            obstacles.push(format!(
                "{node} lacks {}. To start the guest without that, delete the lines that refer to it from {path}",
                missing.join(", ")
            ));
        }
        // A job deletes the disks that the guest no longer has (PVE/CLI/pvesr.pm, `prepare_local_job`).
        for (id, other) in self.overwriting_jobs(node).iter().filter(|_| lacks_replicated_disk) {
            obstacles.push(format!(
                "First run \"pvesr disable {id}\", or that job would then delete the disk on {other}"
            ));
        }
        for transfer @ Transfer { volume, .. } in self.transfers.get(node).into_iter().flatten() {
            if let Some(dataset) = copy.keys().find(|dataset| dataset.ends_with(&format!("/{volume}"))) {
                let pids = transfer.pids();
                obstacles.push(format!(
                    "An interrupted run is still receiving {dataset}, and would later roll it back: run \"kill {pids}\" on \
                     {node}, and try again"
                ));
            }
        }
        if let Some(lock) = &self.guest.config.lock {
            let lines = if lock == "suspended" { "lines \"lock\" and \"vmstate\"" } else { "line \"lock\"" };
            obstacles.push(format!("The guest is locked ({lock}): delete the {lines} from {path}"));
        }
        if !missing.is_empty() || self.guest.config.lock.is_some() {
            // The edit removes the evidence that the replica is this guest's.
            obstacles.push("After the edit, you may have to choose the replica by name".to_owned());
        }
        obstacles
    }

    /// A replica carries no mark of its guest, and outlives a guest whose job was deleted by force. But a guest cannot be
    /// destroyed while it has a job (PVE/API2/LXC.pm, `destroy_vm`), so the replica is this guest's if either its
    /// configuration or the jobs are older than the replica.
    fn doubt_about_origin(&self, time: u64) -> Option<String> {
        if self.config_changed_at.min(self.jobs_changed_at) <= time {
            return None;
        }
        Some(match self.guest.config.created_at.filter(|created_at| *created_at > time) {
            Some(created_at) => format!(
                "it belongs to an earlier guest with the same ID, because this one was created at {}",
                format_utc(created_at)
            ),
            None => format!(
                "it may belong to an earlier guest with the same ID, because it is older than the last changes to the \
                 guest's configuration ({}) and to the cluster's replication jobs ({})",
                format_utc(self.config_changed_at),
                format_utc(self.jobs_changed_at)
            ),
        })
    }

    /// Describes the other copies that have, or may have, something that this one lacks.
    fn better_copies(&self, node: &str, copy: &Datasets) -> Vec<String> {
        let others = self.comparison.copies.iter().map(|(name, other)| (name.as_str(), other));
        let others = others.chain([(self.guest.current_node, &self.comparison.own_copy)]);
        let describe = |(name, other): (&str, &Result<Datasets, String>)| match other {
            Err(reason) => Some(format!("it is unknown which copy is the newest, because {reason}")),
            Ok(other) => {
                let (dataset, _) = other.iter().find(|(dataset, theirs)| {
                    copy.get(*dataset).is_none_or(|ours| {
                        // A later run can have less data, if the guest was rolled back in between.
                        theirs.has_data_missing_from(ours) || theirs.replicated_at() > ours.replicated_at()
                    })
                })?;
                Some(format!("{name} has a state of {dataset} that this replica lacks"))
            }
        };
        others.filter(|(name, _)| *name != node).filter_map(describe).collect()
    }

    fn later_leftovers(&self, node: &str, copy: &Datasets) -> Vec<String> {
        let describe = |(name, leftover): (&String, &Result<Datasets, String>)| {
            let (dataset, _) = leftover.as_ref().ok()?.iter().find(|(dataset, theirs)| {
                copy.get(*dataset).is_some_and(|ours| leftovers::is_later(theirs, ours))
            })?;
            Some(format!("{name} has a later state of {dataset}"))
        };
        self.leftovers.iter().filter(|(name, _)| *name != node).filter_map(describe).collect()
    }

    /// Proxmox VE reverses the job to the guest's new node, and keeps the others (PVE/ReplicationConfig.pm,
    /// `switch_replication_job_target_nolock`).
    fn overwriting_jobs(&self, node: &str) -> Vec<(String, String)> {
        let is_empty = |copy: &Result<Datasets, String>| copy.as_ref().is_ok_and(Datasets::is_empty);
        let mut jobs = Vec::new();
        for (job, _) in self.comparison.jobs.iter().filter(|(job, _)| job.is_enabled) {
            let (target, has_no_copy) = if job.target == node {
                (self.guest.current_node, self.is_node_online && is_empty(&self.comparison.own_copy))
            } else {
                (job.target.as_str(), self.comparison.copies.get(&job.target).is_some_and(is_empty))
            };
            if !has_no_copy {
                jobs.push((job.id.clone(), target.to_owned()));
            }
        }
        jobs
    }
}
