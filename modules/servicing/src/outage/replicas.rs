//! Compares the copies of a replicated guest's disks after a restore, a reinstallation or the loss of a node. Replication always runs from
//! the node that owns the guest's configuration, and rolls the target back (pve-storage `ZFSPoolPlugin.pm`,
//! `volume_import`). A copy counts as newer only if it has everything that the others have.

use std::collections::{BTreeMap, BTreeSet};

use formats::guest_config::{GuestConfig, Volume};
use formats::replication::Job;
use formats::storages::Storages;
use host::Node;
use tools::guests;
use tools::zfs::{self, Dataset, Datasets};

use crate::maintenance::StoppedGuest;

/// Where the newest copy of a guest's disks is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// No copy that could be compared has data that is missing on this node.
    NoneNewer,
    /// This other node has more than the guest's node, and everything that any node has.
    NewestOn(String),
    /// This node's copy falls short, but no other is known to have everything, for this reason.
    Ambiguous(String),
}

/// The result of the comparison for one guest.
pub struct Comparison {
    /// Where the newest copy is.
    pub verdict: Verdict,
    /// The guest's jobs, each with the reason if its copy could not be compared. `target` is the node that the job would
    /// write to.
    pub jobs: Vec<(Job, Option<String>)>,
    /// The other nodes that have a replica, each with the time of its oldest disk.
    pub replicas: BTreeMap<String, u64>,
    /// The keys of the local disks that no job replicates.
    pub unreplicated_disks: Vec<String>,
    /// Whether the disks on this node were replicated, although the guest has no job.
    pub has_lost_job: bool,
    /// The guest's datasets on the target of each job, or the reason why they are unknown.
    pub copies: BTreeMap<String, Result<Datasets, String>>,
    /// The guest's datasets on its own node. There are none if that node is lost, or has no pool.
    pub own_copy: Result<Datasets, String>,
}

/// The disks of one guest on one node, by the name of their dataset.
type Disks<'d> = BTreeMap<&'d str, &'d Dataset>;
/// The datasets of each node, or the reason why they could not be listed.
type Listings = BTreeMap<String, Result<Datasets, String>>;

/// Compares the disks of these guests with their replicas. Guests that were never replicated are omitted. If their node
/// `own_name` is lost, only the replicas are compared with each other.
pub fn compare(
    node: &Node,
    own_name: &str,
    is_lost: bool,
    guests: &[StoppedGuest],
) -> anyhow::Result<BTreeMap<u32, Comparison>> {
    let (mut jobs, storages) = (observe::replicas::jobs(node)?, observe::storage_list(node)?);
    jobs.retain(|job| guests.iter().any(|guest| guest.vmid == job.vmid));
    if guests.is_empty() || (jobs.is_empty() && storages.iter().all(|storage| storage.zfs_pool().is_none())) {
        return Ok(BTreeMap::new());
    }
    for job in &mut jobs {
        job.target = job.target_from(own_name).to_owned();
    }
    let names: BTreeSet<_> = jobs.iter().map(|job| job.target.as_str()).chain([own_name]).collect();
    let listings: Listings = names
        .into_iter()
        .map(|name| {
            let datasets = if is_lost && name == own_name {
                Ok(storages
                    .iter()
                    .filter_map(|storage| Some((storage.zfs_pool()?.to_owned(), Dataset::default())))
                    .collect())
            } else {
                zfs::list(node, name, &storages).map(|mut datasets| {
                    guests
                        .iter()
                        .for_each(|guest| zfs::forget_housekeeping(node, name, &mut datasets, guest.vmid));
                    datasets
                })
            };
            (name.to_owned(), datasets.map_err(|error| format!("{error:#}")))
        })
        .collect();
    let mut comparisons = BTreeMap::new();
    for guest in guests {
        let config = guests::config(node, own_name, guest.kind, guest.vmid)?;
        let own_jobs: Vec<_> = jobs.iter().filter(|job| job.vmid == guest.vmid).collect();
        let subject = Subject { vmid: guest.vmid, config: &config, own_name, storages: &storages };
        let comparison = subject.compare(&own_jobs, &listings);
        if comparison.has_lost_job || !comparison.jobs.is_empty() {
            comparisons.insert(guest.vmid, comparison);
        }
    }
    Ok(comparisons)
}

struct Subject<'a> {
    vmid: u32,
    config: &'a GuestConfig,
    own_name: &'a str,
    storages: &'a Storages,
}

impl Subject<'_> {
    fn compare(&self, jobs: &[&Job], listings: &Listings) -> Comparison {
        let names = self.affected_datasets(listings);
        let own_disks = disks_on(self.own_name, &names, listings);
        let (mut others, mut compared_jobs) = (BTreeMap::new(), Vec::new());
        let mut copies = BTreeMap::new();
        let copy_on = |name: &str| {
            let mut datasets = listings[name].clone()?;
            datasets.retain(|dataset, _| names.contains(dataset));
            Ok(datasets)
        };
        for job in jobs {
            let disks = if job.target == self.own_name {
                Err("the job does not record which node has the other copy".to_owned())
            } else {
                disks_on(&job.target, &names, listings)
            };
            compared_jobs.push(((*job).clone(), own_disks.as_ref().and(disks.as_ref()).err().cloned()));
            copies.insert(job.target.clone(), disks.clone().and_then(|_| copy_on(&job.target)));
            others.extend(disks.ok().map(|disks| (job.target.as_str(), disks)));
        }
        let unknown = compared_jobs.iter().find_map(|(_, reason)| reason.as_deref());
        let is_unreplicated = |volume: &&Volume| {
            let is_local = self.storages.get(&volume.storage).is_none_or(|storage| !storage.is_shared());
            is_local && !volume.is_image && !volume.is_regenerated && self.dataset_of(volume).is_none()
        };
        let unreplicated = self.config.volumes.iter().filter(is_unreplicated);
        let replicas =
            others.iter().filter_map(|(name, disks)| Some(((*name).to_owned(), replicated_at(disks)?)));
        Comparison {
            verdict: match &own_disks {
                Ok(own_disks) => self.verdict(own_disks, &others, unknown),
                Err(_) => Verdict::NoneNewer,
            },
            replicas: replicas.collect(),
            unreplicated_disks: unreplicated.map(|volume| volume.key.clone()).collect(),
            has_lost_job: jobs.is_empty()
                && own_disks.is_ok_and(|disks| disks.values().any(|disk| disk.replicated_at().is_some())),
            jobs: compared_jobs,
            copies,
            own_copy: copy_on(self.own_name),
        }
    }

    fn verdict(&self, own: &Disks<'_>, others: &BTreeMap<&str, Disks<'_>>, unknown: Option<&str>) -> Verdict {
        let ahead: Vec<_> = others.iter().filter(|(_, disks)| has_data_missing_from(disks, own)).collect();
        let Some((first, _)) = ahead.first() else {
            return self.mixed_runs(own).map_or(Verdict::NoneNewer, Verdict::Ambiguous);
        };
        if let Some(reason) = unknown {
            return Verdict::Ambiguous(format!(
                "{first} has data that is missing on {}, and {reason}",
                self.own_name
            ));
        }
        let has_everything = |candidate: &Disks<'_>| {
            others
                .values()
                .chain([own])
                .all(|disks| std::ptr::eq(disks, candidate) || !has_data_missing_from(disks, candidate))
        };
        let complete = ahead.iter().filter(|(_, disks)| has_everything(disks));
        match complete.max_by_key(|(_, disks)| replicated_at(disks)) {
            Some((name, _)) => Verdict::NewestOn((**name).to_owned()),
            None => Verdict::Ambiguous(format!(
                "none of the copies on {} and {} has all the data of the others",
                ahead.iter().map(|(name, _)| **name).collect::<Vec<_>>().join(", "),
                self.own_name
            )),
        }
    }

    /// Describes the disks in use if their last runs differ. This happens if the guest was on another node, and a run from
    /// there stopped between two disks.
    fn mixed_runs(&self, own: &Disks<'_>) -> Option<String> {
        let names = self.config.volumes.iter().filter_map(|volume| self.dataset_of(volume));
        let times: BTreeSet<u64> = names.filter_map(|name| own.get(name.as_str())?.replicated_at()).collect();
        (times.len() > 1)
            .then(|| format!("the disks on {} are from different replication runs", self.own_name))
    }

    fn dataset_of(&self, volume: &Volume) -> Option<String> {
        zfs::replicated_dataset(self.storages, self.vmid, volume)
    }

    /// Returns the datasets that a job would overwrite or delete. A job never touches a cloud-init drive.
    fn affected_datasets(&self, listings: &Listings) -> BTreeSet<String> {
        let mut names = zfs::replicated_datasets(self.storages, self.vmid, self.config);
        names.extend(
            listings.values().flatten().flat_map(|datasets| zfs::replicas_of(datasets, self.vmid)).cloned(),
        );
        names
    }
}

/// Returns those of the datasets that a node has. Fails if it lacks a pool, which may yet be imported with a newer copy.
fn disks_on<'d>(node: &str, names: &BTreeSet<String>, listings: &'d Listings) -> Result<Disks<'d>, String> {
    let datasets = listings[node].as_ref().map_err(String::clone)?;
    let mut pools = names.iter().filter_map(|name| Some(name.rsplit_once('/')?.0));
    if let Some(pool) = pools.find(|pool| !datasets.contains_key(*pool)) {
        return Err(format!("pool {pool} is not imported on {node}"));
    }
    let found = names.iter().filter_map(|name| datasets.get_key_value(name));
    Ok(found.map(|(name, dataset)| (name.as_str(), dataset)).collect())
}

fn has_data_missing_from(disks: &Disks<'_>, other: &Disks<'_>) -> bool {
    disks.iter().any(|(name, disk)| other.get(name).is_none_or(|copy| disk.has_data_missing_from(copy)))
}

fn replicated_at(disks: &Disks<'_>) -> Option<u64> {
    disks.values().filter_map(|disk| disk.replicated_at()).min()
}
