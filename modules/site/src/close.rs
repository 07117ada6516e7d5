//! The steps after a batch of joins. A node whose join failed is brought into a known state, and the member cleans up.
//! The failure is recorded in the plan, and the other nodes continue.

use ansible_module::Failure;
use membership::credential::Kind;
use membership::modules::pve_cluster_member;
use membership::modules::pve_cluster_member::spec::NodeArgs;
use membership::modules::pve_join_credential;
use serde::{Deserialize, Serialize};

use super::admit::{self, Admission};
use super::fields::{Fields, read, share};
use super::plan::{HostPlan, Plan};
use super::resume;
use super::step::Step;

/// The data that a node shares after its join has failed.
#[derive(Deserialize, Serialize)]
struct FailedJoin {
    reason: String,
    left: StateAfterFailure,
}

/// The state of a node after a failed join, as reported by `pve_cluster_join`.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct StateAfterFailure {
    /// Whether the node's corosync is stopped. A cluster that lost quorum because of the admission needs this
    /// information.
    stopped: bool,
    /// The number of nodes before the join. For a join through the API, no journal on the member records it.
    nodes_before: Option<usize>,
}

/// Recovers a node that was not admitted or whose join failed. If the join process was killed, corosync may still be
/// running.
pub(crate) fn stop(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let part = step.host_plan()?;
    let own = step.registered(&part.host)?.and_then(|join| join.reason());
    let reason =
        admission_of(step, part).and_then(|admission| admission.failure.clone()).or(own).unwrap_or_default();
    let left = match resume::recover_join(step, part) {
        // The recovery completed the join after all.
        Ok(result) if result.contains_key("operation") => return Ok(result),
        Ok(result) => result,
        // The recovery error is dropped, because the reason for the failed join is more informative.
        Err(error) => error.data,
    };
    Ok(share(FailedJoin { reason, left: read(&left)? }))
}

/// Removes nodes that did not join from the node list, revokes credentials, and returns the plan for the rest of the
/// run. Runs on the member.
pub(crate) fn close(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (planned, batch) = (step.plan()?, admit::batch(step)?);
    let mut plan = planned.clone();
    let (mut lost, mut failed) = (Vec::new(), Vec::new());
    for (part, next) in planned.parts.iter().zip(&mut plan.parts) {
        next.disarms = false;
        let Some(join) = &mut next.join else { continue };
        let Some(stopped) = step.registered(&part.host)? else {
            lost.push(part.node.name.as_str());
            continue;
        };
        if batch.iter().any(|joiner| joiner.host == part.host) {
            join.needs_key = false;
            // If a failed node shared nothing, the `pve` binary did not exit normally and the node's state is unknown.
            let unknown = stopped.reason().map(|reason| FailedJoin { reason, left: StateAfterFailure::default() });
            failed.extend(stopped.shared()?.or(unknown).map(|failed| (part, failed)));
        }
    }
    let is_refused =
        batch.iter().filter_map(|part| admission_of(step, part)).any(|admission| admission.is_refused);
    let rollback = remove_from_node_list(step, if is_refused { &[] } else { &failed })?;
    for (part, FailedJoin { reason, .. }) in failed {
        let name = &part.node.name;
        plan.record_failed_join(
            name,
            format!("{name} did not join {}: {reason} (rollback: {rollback})", plan.cluster_name),
        );
    }
    for part in batch {
        revoke(step, part)
            .map_err(|failure| Failure { msg: with_failed_joins(&failure.msg, &plan), ..failure })?;
    }
    if lost.is_empty() {
        return plan.into_fields(step.args.run_id.as_deref());
    }
    // Fail here, because any problem that the other members would report is a consequence of this one and is less
    // informative.
    let text = format!(
        "{} became unreachable while joining {}, and may already be in its node list: bring the node back online and \
         run this again to finish the join. If the node is permanently lost, run sddc.pve.remove to remove it from \
         the cluster",
        lost.join(", "),
        plan.cluster_name
    );
    Err(Failure::new(with_failed_joins(&text, &plan)))
}

fn admission_of<'a>(step: &Step<'a>, part: &HostPlan) -> Option<&'a Admission> {
    step.args.admissions.as_ref()?.get(&part.host)
}

/// Revokes the credential that was issued for a node. Only the failure to revoke a temporary password is an error.
/// Other credentials cannot be revoked without quorum, and they expire automatically.
fn revoke(step: &mut Step<'_>, part: &HostPlan) -> Result<(), Failure> {
    let variables = part.variables()?;
    let id = admission_of(step, part).and_then(|admission| admission.credential.clone());
    // A ticket cannot be revoked. It is valid until Proxmox VE lets it expire.
    let Some(kind) = variables.credential().filter(|kind| id.is_some() && *kind != Kind::Ticket) else {
        return Ok(());
    };
    let revoked = step.apply(pve_join_credential::spec::Args {
        cluster_name: step.plan()?.cluster_name.clone(),
        r#type: kind,
        state: pve_join_credential::spec::State::Absent,
        id,
        audit: variables.pve_audit,
        ..step.defaults()?
    });
    match revoked {
        Err(failure) if kind == Kind::TemporaryPassword => return Err(failure),
        Err(failure) => step.add_message(&failure.msg),
        Ok(_) => {}
    }
    Ok(())
}

/// Appends the reasons for all failed joins to a message. A failure on the member ends the run without returning the
/// new plan, so these reasons would otherwise be lost.
fn with_failed_joins(text: &str, plan: &Plan) -> String {
    [text].into_iter().chain(plan.parts.iter().filter_map(HostPlan::failure)).collect::<Vec<_>>().join("\n")
}

/// Removes the failed nodes from the node list, and returns a description of the outcome. A refusal is not an error
/// here: it is reported together with the failed join.
fn remove_from_node_list(step: &mut Step<'_>, failed: &[(&HostPlan, FailedJoin)]) -> Result<String, Failure> {
    let has_member = |part: &HostPlan| part.join.as_ref().is_some_and(|join| join.has_member);
    let Some((first, _)) = failed.first().filter(|(part, _)| has_member(part)) else {
        return Ok("not attempted".to_owned());
    };
    let to_request = |(part, FailedJoin { left, .. }): &(&HostPlan, FailedJoin)| NodeArgs {
        name: part.node.name.clone(),
        proven_stopped: left.stopped,
        nodes_before: left.nodes_before,
        ..NodeArgs::default()
    };
    let args = admit::member_args(
        step,
        first,
        pve_cluster_member::spec::State::Absent,
        failed.iter().map(to_request).collect(),
    )?;
    Ok(match step.query(pve_cluster_member::spec::Args { only_pending: true, ..args }) {
        Err(failure) => failure.msg,
        Ok(outcome) => {
            let text = outcome.msg.clone();
            step.merge(outcome);
            text
        }
    })
}
