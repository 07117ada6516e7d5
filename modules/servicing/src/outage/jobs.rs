//! Decides which replication jobs of a guest may run after a restore or a reinstallation. A job is released only if its
//! first run is known to do no harm.

use formats::replication::Job;
use formats::storages::Storages;
use ha::first_run::{Members, Subject};
use host::Node;
use tools::{guests, zfs};

use crate::maintenance::StoppedGuest;

/// Predicts the first runs of the jobs of this node's guests.
pub(super) struct Inspector<'a> {
    node: &'a Node,
    own_name: &'a str,
    storages: &'a Storages,
    members: Members<'a>,
}

impl<'a> Inspector<'a> {
    pub(super) fn new(node: &'a Node, own_name: &'a str, storages: &'a Storages) -> Self {
        Self { node, own_name, storages, members: Members::new(node, storages) }
    }

    /// Returns the reasons why a job must not run once its guest is on `source`, each with its remedy. If that is the job's
    /// target, Proxmox VE reverses the job.
    pub(super) fn objections(&mut self, guest: &StoppedGuest, job: &Job, source: &str) -> Vec<String> {
        let target = if job.target == source { self.own_name } else { &job.target };
        let job = Job { target: target.to_owned(), ..job.clone() };
        self.predict(guest, &job, source)
            .unwrap_or_else(|error| vec![format!("it is unknown what it would do on {target} ({error:#})")])
    }

    fn predict(&mut self, guest: &StoppedGuest, job: &Job, source: &str) -> anyhow::Result<Vec<String>> {
        let config = guests::config(self.node, self.own_name, guest.kind, guest.vmid)?;
        let disks = zfs::replicated_datasets(self.storages, guest.vmid, &config);
        let subject = Subject { job, is_new: false, config: &config, disks: &disks };
        let run = self.members.first_run(subject, source)?;
        let [on_target] = self.members.datasets([&job.target])?;
        let lasting = run.obstacles.iter().filter(|obstacle| !obstacle.is_temporary());
        Ok(lasting.map(|obstacle| obstacle.describe(source, &job.target, on_target)).collect())
    }
}
