//! Plans the migrations and the new replicas together, and collects every reason to refuse them. Changes nothing.

use ansible_module::{Diff, ModuleResult};
use formats::encoding::decode;
use formats::finding::Finding;
use formats::jobs::Selection;
use formats::plural;
use formats::replication::JOBS;
use ha::eligibility;
use ha::replacement::Replacements;
use host::Node;
use module_support::session::Session;

use super::spec::{Args, Output};
use super::{Cluster, REPLICATION};
use crate::maintenance::retirement::{self, Move, Placement};

/// ID of the check for guests that a backup job would no longer cover.
const BACKUP_JOB: &str = "backup-job";

pub(super) fn preview(
    mut session: Session<'_, Output>,
    args: &Args,
    cluster: &Cluster,
) -> ModuleResult<Output> {
    let replacements =
        session.inspect("plan the replicas", |node| cluster.replacements(node, args, &args.recovered()))?;
    let placement = session.inspect("place the guests", |node| place(node, args, cluster, &replacements))?;
    let mut refusals: Vec<Finding> =
        placement.obstacles.iter().map(|text| Finding::error("guests", text)).collect();
    for (vmid, loss) in &replacements.losses {
        if args.accepts_loss(*vmid) {
            session.warnings.push(loss.clone());
        } else {
            refusals.push(loss_refusal(loss));
        }
    }
    if !args.ignores(BACKUP_JOB) {
        refusals
            .extend(session.inspect("read the backup jobs", |node| backup_refusals(node, &placement.moves))?);
    }
    if !refusals.is_empty() {
        let texts: Vec<String> = refusals.iter().map(Finding::to_string).collect();
        return Err(session
            .refusal(&format!("nothing was changed: {} cannot be retired", args.leave.join(", ")), &texts));
    }
    session.warnings.extend(replacements.warnings.iter().chain(&placement.warnings).cloned());
    let (before, after) = session.inspect("read the replication jobs", |node| {
        let before = node.pmxcfs().read_bytes(JOBS)?.unwrap_or_default();
        Ok((decode(&before), decode(&replacements.with_new_jobs(&before)?)))
    })?;
    let report = [replacements.first_runs(), placement.report, replacements.removals.clone()].concat();
    let msg = if report.is_empty() {
        "no guest or replica has to be moved".to_owned()
    } else {
        let guests = plural::count(placement.moves.len(), "guest");
        format!(
            "{guests} would move, and {} would be added",
            plural::count(replacements.new_jobs().len(), "replication job")
        )
    };
    let mut outcome = session.outcome(!report.is_empty(), msg);
    if before != after {
        outcome = outcome.diff(Diff::text(JOBS, before, after));
    }
    let jobs = Some(replacements.new_jobs().to_vec());
    Ok(outcome.returning(Output { report: Some(report), moves: Some(placement.moves), jobs, resume: None }))
}

pub(super) fn loss_refusal(loss: &str) -> Finding {
    Finding::error(REPLICATION, format!("{loss}\n  to accept that, set pve_ignore_checks={REPLICATION}"))
}

fn place(
    node: &Node,
    args: &Args,
    cluster: &Cluster,
    replacements: &Replacements,
) -> anyhow::Result<Placement> {
    if args.guests.is_empty() {
        return Ok(Placement::default());
    }
    let mut capacities = eligibility::capacities(&args.nodes);
    // A node that has no facts must not seem to have reported that it needs nothing.
    let reported: Vec<String> = capacities.keys().cloned().collect();
    replacements.update(node, &mut capacities)?;
    capacities.retain(|name, _| reported.contains(name));
    let sources = retirement::gather_facts(
        node,
        &cluster.membership,
        &args.guests,
        capacities,
        replacements.new_jobs(),
    )?;
    Ok(retirement::place(&sources, &cluster.available, &cluster.leaving_online, &args.ignore))
}

/// A job that is limited to one node skips its guests once they are elsewhere (PVE/VZDump.pm, `get_included_guests`).
fn backup_refusals(node: &Node, moves: &[Move]) -> anyhow::Result<Vec<Finding>> {
    let mut refusals = Vec::new();
    for job in observe::backup_jobs(node)?.iter().filter(|job| job.is_enabled) {
        let is_selected = |vmid: u32| match &job.selection {
            Selection::Pool(_) => true,
            Selection::Guests(ids) => ids.contains(&vmid),
            Selection::AllExcept(ids) => !ids.contains(&vmid),
        };
        let covered = moves
            .iter()
            .filter(|planned| job.node.as_ref() == Some(&planned.from) && is_selected(planned.vmid));
        let covered: Vec<String> = covered.map(|planned| planned.vmid.to_string()).collect();
        if let Some(name) = job.node.as_ref().filter(|_| !covered.is_empty()) {
            let text = format!(
                "backup job {} runs only on {name}, and would no longer back up its guests ({}): edit the job so that it runs \
                 on all nodes and selects them, or set pve_ignore_checks={BACKUP_JOB}",
                job.id,
                covered.join(", ")
            );
            refusals.push(Finding::error(BACKUP_JOB, text));
        }
    }
    Ok(refusals)
}
