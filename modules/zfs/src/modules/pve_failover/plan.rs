//! Turns each entry of `guests` into the steps that remain for that guest, and performs them.

use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use formats::inventory::is_node_name;
use formats::replication::Job;
use host::Node;
use servicing::maintenance::StoppedGuest;
use servicing::outage::restored;
use tools::guests;

use crate::failover::{self, HaRole, Stranded};

/// An entry of `guests`.
#[derive(PartialEq, Eq)]
pub(super) struct Request {
    pub(super) vmid: u32,
    /// The node whose replica the user has chosen.
    target: Option<String>,
}

impl Request {
    pub(super) fn parse_all(entries: &[String]) -> anyhow::Result<Vec<Self>> {
        let mut requests: Vec<Self> = Vec::new();
        for entry in entries {
            let request = Self::parse(entry)
                .with_context(|| format!("{entry:?} is not a guest ID such as 105, or 105@NODE"))?;
            match requests.iter().find(|earlier| earlier.vmid == request.vmid) {
                Some(earlier) => ensure!(*earlier == request, "guest {} is listed twice", request.vmid),
                None => requests.push(request),
            }
        }
        Ok(requests)
    }

    fn parse(entry: &str) -> Option<Self> {
        let (vmid, target) = entry.split_once('@').map_or((entry, None), |(vmid, name)| (vmid, Some(name)));
        let vmid = vmid.parse().ok()?;
        target.is_none_or(is_node_name).then(|| Self { vmid, target: target.map(str::to_owned) })
    }
}

/// What remains to be done for one guest.
pub(super) struct Failover {
    pub(super) guest: StoppedGuest,
    /// The node on which the guest is to be.
    pub(super) target: String,
    /// Absent if an earlier run has moved the guest.
    relocation: Option<Relocation>,
    start: Start,
}

struct Relocation {
    source: String,
    replica_age: String,
    accepted: Vec<String>,
    /// The jobs to disable, each with the node whose copy it would overwrite.
    held_jobs: Vec<(String, String)>,
    /// The jobs that are already disabled, each with the node that it would write to.
    disabled_jobs: Vec<(String, String)>,
}

/// Whether the guest is to be started, or why not.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Start {
    Yes,
    AlreadyRunning,
    Template,
    DisabledInHa,
}

pub(super) struct Planner<'a> {
    pub(super) node: &'a Node,
    pub(super) lost_nodes: &'a [String],
    pub(super) is_removal: bool,
}

impl Planner<'_> {
    /// Plans the failover of a requested guest. If it is not stranded, an earlier run may have moved it.
    pub(super) fn plan(&self, request: &Request, stranded: Option<&Stranded>) -> anyhow::Result<Failover> {
        let Some(Stranded { guest, lost, options, .. }) = stranded else { return self.resume(request) };
        let replica = options.choose(request.target.as_deref()).map_err(|reason| anyhow!(reason))?;
        let obsolete_jobs = self.obsolete_jobs(guest.vmid, &replica.node)?;
        // If this replica is in doubt, any other copy may turn out to be the one that the user needs.
        let mut held_jobs = replica.overwriting_jobs.clone();
        held_jobs.retain(|(id, _)| !replica.shortfalls.is_empty() && !obsolete_jobs.contains(id));
        let mut disabled = observe::replicas::jobs(self.node)?;
        disabled.retain(|job| job.vmid == guest.vmid && !job.is_enabled && !obsolete_jobs.contains(&job.id));
        let with_target = |job: &Job| (job.id.clone(), job.target_from(&replica.node).to_owned());
        Ok(Failover {
            guest: guest.clone(),
            target: replica.node.clone(),
            relocation: Some(Relocation {
                source: lost.clone(),
                replica_age: replica.age.clone(),
                accepted: replica.shortfalls.clone(),
                held_jobs,
                disabled_jobs: disabled.iter().map(with_target).collect(),
            }),
            start: self.start(guest, lost)?,
        })
    }

    fn resume(&self, request: &Request) -> anyhow::Result<Failover> {
        let vmid = request.vmid;
        let all_guests = observe::all_guests(self.node)?;
        let owner = all_guests.iter().find(|(_, guests)| guests.iter().any(|guest| guest.vmid == vmid));
        let (owner, _) = owner.with_context(|| format!("there is no guest {vmid}"))?;
        let guest = failover::guests_on(self.node, owner)?.into_iter().find(|guest| guest.vmid == vmid);
        let guest = guest.with_context(|| format!("guest {vmid} has just moved: run this again"))?;
        if self.lost_nodes.contains(owner) {
            ensure!(
                failover::ha_role(self.node, &guest)? != HaRole::Managed,
                "guest {vmid} on {owner} is managed by HA: do not list it. If HA does not recover it, run \"ha-manager \
                 set {} --state disabled\", and try again when its state is \"disabled\"",
                guest.kind.sid(vmid)
            );
            bail!("guest {vmid} on {owner} has no replication job: do not list it");
        }
        if let Some(target) = request.target.as_ref().filter(|target| *target != owner) {
            bail!("guest {vmid} is already on {owner}, so it cannot be started on {target}: do not list it");
        }
        let start = if failover::is_running(self.node, &guest, owner)? {
            Start::AlreadyRunning
        } else {
            self.start(&guest, owner)?
        };
        ensure!(
            start != Start::Yes || !self.jobs_to_lost_nodes(vmid, owner)?.is_empty(),
            "guest {vmid} is on {owner}, and was not replicated from {}: do not list it",
            self.lost_nodes.join(" or ")
        );
        Ok(Failover { guest, target: owner.clone(), relocation: None, start })
    }

    fn start(&self, guest: &StoppedGuest, owner: &str) -> anyhow::Result<Start> {
        if guests::config(self.node, owner, guest.kind, guest.vmid)?.is_template {
            return Ok(Start::Template);
        }
        let is_disabled = failover::ha_role(self.node, guest)? == HaRole::Disabled;
        Ok(if is_disabled { Start::DisabledInHa } else { Start::Yes })
    }

    /// Returns the jobs that the removal replaces afterwards.
    fn obsolete_jobs(&self, vmid: u32, owner: &str) -> anyhow::Result<Vec<String>> {
        if self.is_removal { self.jobs_to_lost_nodes(vmid, owner) } else { Ok(Vec::new()) }
    }

    fn jobs_to_lost_nodes(&self, vmid: u32, owner: &str) -> anyhow::Result<Vec<String>> {
        let mut jobs = observe::replicas::jobs(self.node)?;
        jobs.retain(|job| {
            job.vmid == vmid && self.lost_nodes.iter().any(|lost| lost == job.target_from(owner))
        });
        Ok(jobs.into_iter().map(|job| job.id).collect())
    }
}

impl Failover {
    /// Returns the node that the guest has yet to leave.
    pub(super) fn source(&self) -> Option<&str> {
        self.relocation.as_ref().map(|relocation| relocation.source.as_str())
    }

    pub(super) fn descriptions(&self) -> Vec<String> {
        let (name, target) = (self.guest.display_name(), &self.target);
        let held = self.held_jobs().iter().map(|(id, other)| {
            format!("disable replication job {id}, which would overwrite the copy on {other}")
        });
        let replica = self.relocation.as_ref().map(|Relocation { replica_age, accepted, .. }| {
            let although = if accepted.is_empty() { "" } else { ", although " };
            format!("its replica, which is {replica_age}{although}{}", accepted.join(", and "))
        });
        let action = match (self.start, replica) {
            (Start::Yes, Some(replica)) => Some(format!("start {name} on {target} from {replica}")),
            (Start::Yes, None) => Some(format!("start {name} on {target}")),
            (Start::Template, Some(replica)) => {
                Some(format!("move {name}, a template, to {target} with {replica}"))
            }
            (_, Some(replica)) => Some(format!("move {name} to {target} with {replica}")),
            (_, None) => None,
        };
        held.chain(action).collect()
    }

    /// Returns what is left for the user to do.
    pub(super) fn warnings(&self) -> Vec<String> {
        let name = self.guest.display_name();
        let already_disabled = self.relocation.iter().flat_map(|relocation| &relocation.disabled_jobs);
        let held = self.held_jobs().iter().chain(already_disabled).map(|(id, other)| {
            format!("{name} is not replicated to {other}: once you no longer need the copy there, run \"pvesr enable {id}\"")
        });
        let disabled = (self.start == Start::DisabledInHa).then(|| {
            let sid = self.guest.kind.sid(self.guest.vmid);
            format!("{name} stays stopped, because it is disabled in HA: to start it, run \"ha-manager set {sid} --state started\"")
        });
        held.chain(disabled).collect()
    }

    /// Jobs are disabled first, because they may run as soon as the guest has moved.
    pub(super) fn apply(&self, node: &Node, timeout: Duration) -> anyhow::Result<()> {
        self.held_jobs().iter().try_for_each(|(id, _)| restored::disable_replication(node, id))?;
        if let Some(source) = self.source() {
            failover::move_config(node, &self.guest, source, &self.target)?;
            if self.start == Start::DisabledInHa {
                failover::wait_for_ha(node, &self.guest, source)?;
            }
        }
        if self.start == Start::Yes {
            failover::start(node, &self.guest, &self.target, timeout)?;
        }
        Ok(())
    }

    fn held_jobs(&self) -> &[(String, String)] {
        self.relocation.as_ref().map_or(&[], |relocation| &relocation.held_jobs)
    }
}
