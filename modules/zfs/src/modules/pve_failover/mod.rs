//! `pve_failover`: reports the replicas of a lost node's guests, and starts guests from them.

pub mod spec;

use std::time::Duration;

use ansible_module::{Module, ModuleResult, Outcome};
use anyhow::{Context, anyhow, bail, ensure};
use host::Node;
use module_support::audit::Entry;
use module_support::comma_list;
use module_support::steps::{Steps, WorkResult};
use observe::membership_state::MembershipState;
use servicing::maintenance::StoppedGuest;
use tools::names;

use crate::failover::{self, Stranded};
use spec::{Args, During, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// What remains to be done for one guest.
struct Failover {
    guest: StoppedGuest,
    lost: String,
    /// The node on which the guest is to run.
    target: String,
    /// The age of the replica, if the guest has yet to move.
    replica_age: Option<String>,
    is_stopped: bool,
    /// The job that would replicate the guest to a node that is being removed.
    obsolete_job: Option<String>,
}

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    names::ensure_root(node)?;
    Steps::record(node, |steps| fail_over(node, &args, check_mode, steps))
}

fn fail_over(node: &Node, args: &Args, check_mode: bool, steps: &mut Steps) -> WorkResult<Output> {
    let parse_id = |value: &String| value.parse().with_context(|| format!("{value:?} is not a guest ID"));
    let mut requested =
        comma_list::split(&args.guests).iter().map(parse_id).collect::<anyhow::Result<Vec<u32>>>()?;
    if requested.is_empty() && observe::replicas::jobs(node)?.is_empty() {
        return Ok(Outcome::unchanged("the cluster has no replication jobs").returning(Output::default()));
    }
    let conf = observe::shared_conf(node)?
        .context("this node is not in a cluster: run this on a remaining member")?;
    let (membership, lost_nodes) = (MembershipState::query(node, &conf)?, comma_list::split(&args.nodes));
    let (known, mut stranded) = (observe::known_node_names(node)?, Vec::new());
    for lost in &lost_nodes {
        ensure!(args.during.is_some() || known.contains(lost), "the cluster has no node {lost:?}");
        let is_online = membership.online.contains(lost);
        let guests = steps
            .attempt(node, "compare the replicas", || failover::stranded_guests(node, lost, is_online))?;
        for guest in guests {
            let vmid = guest.guest.vmid;
            if !(is_online && guest.is_intact()) {
                stranded.push((lost, guest));
            } else if requested.extract_if(.., |id| *id == vmid).count() > 0 {
                steps.warnings.push(format!(
                    "guest {vmid} stays on {lost}, because no replica is newer than its disks there"
                ));
            }
        }
    }
    let replicas = Vec::from_iter(stranded.iter().map(|(_, guest)| guest.describe(node)));
    let mut failovers = Vec::new();
    for vmid in requested {
        let own = stranded.iter().find(|(_, stranded)| stranded.guest.vmid == vmid);
        let failover = plan(node, args, &lost_nodes, vmid, own).context("nothing was changed")?;
        if failover.replica_age.is_some() && !(check_mode && args.during == Some(During::Reinstate)) {
            let is_verified = args.during == Some(During::Remove);
            failover::ensure_powered_off(node, &failover.lost, &membership, is_verified)
                .context("nothing was changed")?;
            let is_running = membership.online.contains(&failover.lost)
                && failover::is_running(node, &failover.guest, &failover.lost)?;
            ensure!(!is_running, "nothing was changed: guest {vmid} is running on {}", failover.lost);
        }
        failovers.push(failover);
    }
    let did = Vec::from_iter(failovers.iter().flat_map(Failover::descriptions));
    if !did.is_empty() && !check_mode {
        args.audit.ensure_writable(node)?;
        let timeout = Duration::from_secs(args.timeout);
        let result = steps.attempt(node, "start the guests", || {
            // A guest that does not start must not keep the others down.
            let errors = failovers.iter().filter_map(|failover| failover.apply(node, timeout).err());
            let errors = Vec::from_iter(errors.map(|error| format!("{error:#}")));
            ensure!(errors.is_empty(), errors.join("; "));
            Ok(())
        });
        let entry = Entry::for_cluster(conf.cluster_name().unwrap_or_default(), did.clone());
        let entry = Entry { operation: "failover".to_owned(), duration: steps.elapsed(node), ..entry };
        args.audit.record_result(node, entry, result, &mut steps.warnings)?;
    }
    let msg = match (did.is_empty(), replicas.is_empty()) {
        (false, _) => format!("{} {}", if check_mode { "a real run would" } else { "done:" }, did.join("; ")),
        (true, false) => replicas.join("; "),
        (true, true) => "no guest needs to be started from a replica".to_owned(),
    };
    Ok(Outcome::new(!did.is_empty(), msg).returning(Output { replicas, did }))
}

/// Plans the failover of a requested guest. If it is not stranded, an earlier run may have moved it.
fn plan(
    node: &Node,
    args: &Args,
    lost_nodes: &[String],
    vmid: u32,
    stranded: Option<&(&String, Stranded)>,
) -> anyhow::Result<Failover> {
    let jobs = observe::replicas::jobs(node)?;
    let job_to_lost_node = |owner: &str| {
        jobs.iter()
            .find(|job| job.vmid == vmid && lost_nodes.iter().any(|lost| lost == job.target_from(owner)))
    };
    let obsolete_job = |owner: &str| {
        job_to_lost_node(owner).filter(|_| args.during == Some(During::Remove)).map(|job| job.id.clone())
    };
    if let Some((lost, stranded)) = stranded {
        let (target, time) = stranded.newest_replica().map_err(|_| anyhow!(stranded.describe(node)))?;
        return Ok(Failover {
            guest: stranded.guest.clone(),
            lost: (*lost).clone(),
            target: target.to_owned(),
            replica_age: Some(observe::replicas::age(node, time)),
            is_stopped: true,
            obsolete_job: obsolete_job(target),
        });
    }
    let all_guests = observe::all_guests(node)?;
    let owner = all_guests.iter().find(|(_, guests)| guests.iter().any(|guest| guest.vmid == vmid));
    let (owner, _) = owner.with_context(|| format!("there is no guest {vmid}"))?;
    if lost_nodes.contains(owner) {
        bail!("guest {vmid} on {owner} has no replication job, or is managed by HA: do not list it");
    }
    let guest = failover::guests_on(node, owner)?.into_iter().find(|guest| guest.vmid == vmid);
    let guest = guest.with_context(|| format!("guest {vmid} has just moved: run this again"))?;
    let is_stopped = !failover::is_running(node, &guest, owner)?;
    ensure!(
        !is_stopped || job_to_lost_node(owner).is_some(),
        "guest {vmid} is on {owner}, and was not replicated from {}: do not list it",
        lost_nodes.join(" or ")
    );
    Ok(Failover {
        guest,
        lost: String::new(),
        target: owner.clone(),
        replica_age: None,
        is_stopped,
        obsolete_job: obsolete_job(owner),
    })
}

impl Failover {
    fn descriptions(&self) -> Vec<String> {
        let replica = self
            .replica_age
            .as_ref()
            .map(|age| format!(" from its replica, which is {age}"))
            .unwrap_or_default();
        let start = self
            .is_stopped
            .then(|| format!("start {} on {}{replica}", self.guest.display_name(), self.target));
        start
            .into_iter()
            .chain(self.obsolete_job.iter().map(|id| format!("delete replication job {id}")))
            .collect()
    }

    /// The job is deleted last, because it is how the next run recognises a guest that has moved but not started.
    fn apply(&self, node: &Node, timeout: Duration) -> anyhow::Result<()> {
        if self.replica_age.is_some() {
            failover::move_config(node, &self.guest, &self.lost, &self.target)?;
        }
        if self.is_stopped {
            failover::start(node, &self.guest, &self.target, timeout)?;
        }
        self.obsolete_job.iter().try_for_each(|id| failover::delete_job(node, id))
    }
}

#[cfg(test)]
mod tests;
