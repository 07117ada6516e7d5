//! `pve_retire`: moves the guests and replicas off the nodes that leave a cluster.

mod plan;
pub mod spec;

use std::collections::BTreeMap;
use std::time::Duration;

use ansible_module::{Module, ModuleResult, Outcome};
use anyhow::{Context, ensure};
use formats::inventory::is_node_name;
use formats::plural;
use formats::replication::Job;
use ha::replacement::{self, Departure, Replacements};
use host::{Deadline, Node, Progress};
use module_support::audit::Entry;
use module_support::session::Session;
use observe::membership_state::MembershipState;
use operation::Operation;
use tools::names;

use crate::maintenance::busy;
use crate::maintenance::retirement::{self, Request};
use spec::{Args, Output, Resume, Step};

/// ID of the check for a guest that would be left without a replica.
const REPLICATION: &str = "replication";

/// Entry point and specification of the module.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    names::ensure_root(node)?;
    let mut session = Session::follow_only(node, args.timeout);
    let cluster = session.inspect("inspect the cluster", |node| Cluster::inspect(node, &args))?;
    match args.step {
        Step::Replicate | Step::Release if !check_mode => {
            let mut warnings = Vec::new();
            let result = session
                .inspect("replace the replicas", |node| replicate(node, &args, &cluster, &mut warnings));
            let Outcome { changed, msg, output, .. } = result?;
            session.warnings.extend(warnings);
            Ok(Outcome { output, ..session.outcome(changed, msg) })
        }
        Step::Migrate if !check_mode => migrate(session, &args, &cluster),
        _ => plan::preview(session, &args, &cluster),
    }
}

/// The state of the members.
struct Cluster {
    membership: MembershipState,
    /// The remaining members that may receive guests and replicas.
    available: Vec<String>,
    /// The leaving members that are online.
    leaving_online: Vec<String>,
}

impl Cluster {
    fn inspect(node: &Node, args: &Args) -> anyhow::Result<Self> {
        // The names become part of a path.
        ensure!(
            args.leave.iter().all(|name| is_node_name(name)),
            "option \"leave\" has an invalid node name"
        );
        let conf = observe::shared_conf(node)?.context("this node is not in a cluster")?;
        let name = conf.cluster_name().unwrap_or_default();
        ensure!(
            name == args.cluster_name,
            "this node is in cluster {name:?}, not in {:?}",
            args.cluster_name
        );
        let membership = MembershipState::query(node, &conf)?;
        ensure!(membership.is_quorate, "the cluster has no quorum: run sddc.pve.recover to find the cause");
        Ok(Self {
            available: retirement::available_nodes(node, &membership, &args.leave)?,
            leaving_online: args
                .leave
                .iter()
                .filter(|name| membership.online.contains(*name))
                .cloned()
                .collect(),
            membership,
        })
    }

    fn replacements(
        &self,
        node: &Node,
        args: &Args,
        recovered: &BTreeMap<u32, String>,
    ) -> anyhow::Result<Replacements> {
        let departure = Departure {
            leaving: &args.leave,
            moving: &args.guests,
            recovered,
            online: &self.membership.online,
            available: &self.available,
        };
        replacement::plan(node, departure)
    }
}

impl Args {
    fn ignores(&self, id: &str) -> bool {
        self.ignore.iter().any(|ignored| ignored == id)
    }

    fn recovered(&self) -> BTreeMap<u32, String> {
        let entries = self.recovered.iter().flatten();
        entries.filter_map(|(vmid, name)| Some((vmid.parse().ok()?, name.clone()))).collect()
    }

    /// A guest that is started from its only replica has already lost the other copy, and must not stay down for that.
    fn accepts_loss(&self, vmid: u32) -> bool {
        self.ignores(REPLICATION) || self.recovered().contains_key(&vmid)
    }
}

/// Adds the replacements and waits for them. The step `release` then removes the jobs that they replace.
fn replicate(
    node: &Node,
    args: &Args,
    cluster: &Cluster,
    warnings: &mut Vec<String>,
) -> anyhow::Result<Outcome<Output>> {
    let timeout = Duration::from_secs(args.timeout);
    let mut resume = args.resume.clone().unwrap_or_default();
    let mut plan = cluster.replacements(node, args, &BTreeMap::new())?;
    // A guest can have only one job to each node, and does not migrate to the target of a job that is being removed.
    if !plan.being_removed.is_empty() {
        resume.removed += remove_jobs(node, args, cluster, &plan.being_removed, warnings)?;
        plan = cluster.replacements(node, args, &BTreeMap::new())?;
    }
    if let Some((_, loss)) = plan.losses.iter().find(|(vmid, _)| !args.accepts_loss(*vmid)) {
        anyhow::bail!("{}", plan::loss_refusal(loss));
    }
    let first_runs = plan.first_runs();
    if !first_runs.is_empty() && (args.resume.is_none() || !plan.new_jobs().is_empty()) {
        audited(node, args, &first_runs, warnings, || plan.start(node, &mut resume.waiting))?;
        resume.added += plan.new_jobs().len();
    }
    if let Some(progress) =
        plan.wait(node, &mut resume.waiting, timeout, args.interim.map(Duration::from_secs))?
    {
        return Ok(
            Outcome::unchanged(progress).returning(Output { resume: Some(resume), ..Output::default() })
        );
    }
    let failures: Vec<String> = resume.waiting.failures.into_values().collect();
    ensure!(
        failures.is_empty() || args.ignores(REPLICATION),
        "no job to {} was removed, because {}\n  to continue without that replica, set pve_ignore_checks={REPLICATION}",
        args.leave.join(", "),
        failures.join("; ")
    );
    warnings.extend(failures);
    if args.step == Step::Release && !plan.obsolete.is_empty() {
        resume.removed += remove_jobs(node, args, cluster, &plan.obsolete, warnings)?;
    }
    let changes =
        [(resume.added, "added"), (resume.removed, "removed")].into_iter().filter(|(number, _)| *number > 0);
    let changes: Vec<String> = changes
        .map(|(number, verb)| format!("{} {verb}", plural::count(number, "replication job")))
        .collect();
    let msg = if changes.is_empty() {
        "the replication jobs need no change".to_owned()
    } else {
        changes.join(", ")
    };
    Ok(Outcome::new(!changes.is_empty(), msg).returning(Output::default()))
}

/// Returns the number of jobs.
fn remove_jobs(
    node: &Node,
    args: &Args,
    cluster: &Cluster,
    jobs: &[Job],
    warnings: &mut Vec<String>,
) -> anyhow::Result<usize> {
    let changes: Vec<String> = jobs.iter().map(|job| format!("remove replication job {}", job.id)).collect();
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    audited(node, args, &changes, warnings, || {
        replacement::remove(node, jobs, &cluster.membership.online, deadline)
    })?;
    Ok(changes.len())
}

fn audited(
    node: &Node,
    args: &Args,
    changes: &[String],
    warnings: &mut Vec<String>,
    change: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    args.audit.ensure_writable(node)?;
    let entry = Entry {
        operation: Request::KIND.to_owned(),
        ..Entry::for_cluster(&args.cluster_name, changes.to_vec())
    };
    args.audit.record_result(node, entry, change(), warnings)
}

/// Migrates this node's guests in an operation, or follows the one that an earlier call has started.
fn migrate(session: Session<'_, Output>, args: &Args, cluster: &Cluster) -> ModuleResult<Output> {
    let node = session.node;
    if let Some(id) = args.resume.as_ref().and_then(|resume| resume.operation.as_ref()) {
        return follow(session, args, id);
    }
    let mut session = Session::begin(node, args.timeout, false, Request::KIND, retirement::target)?;
    session.audit = args.audit;
    let own = session.facts.node.clone();
    let present = session.inspect("list the guests", |node| observe::guests(node, &own))?;
    let moves: Vec<_> = args
        .moves
        .iter()
        .filter(|planned| planned.from == own && present.contains(&planned.vmid))
        .cloned()
        .collect();
    if moves.is_empty() {
        let msg = format!("{own} has no more guests to migrate");
        return Ok(session.outcome(session.attached.is_some(), msg).returning(Output::default()));
    }
    let cluster_name = args.cluster_name.clone();
    let id = session.start(Request { cluster_name, own, leaving: cluster.leaving_online.clone(), moves })?;
    follow(session, args, &id)
}

fn follow(mut session: Session<'_, Output>, args: &Args, id: &str) -> ModuleResult<Output> {
    match session.follow::<Request>(id, args.interim.map_or(Duration::MAX, Duration::from_secs))? {
        Progress::Done(result) => {
            let report = result.moved;
            let msg =
                format!("{} left {}", plural::count(report.len(), "guest"), names::own_name(session.node)?);
            Ok(session.outcome(true, msg).returning(Output { report: Some(report), ..Output::default() }))
        }
        Progress::Pending(step) => {
            let own = names::own_name(session.node)?;
            let activities =
                session.inspect("list the running tasks", |node| busy::activities(node, &own))?;
            let message = [vec![format!("{own} is running {step}")], activities].concat().join(": ");
            let resume = Some(Resume { operation: Some(id.to_owned()), ..Resume::default() });
            Ok(session.outcome(false, message).returning(Output { resume, ..Output::default() }))
        }
    }
}

#[cfg(test)]
mod tests;
