//! The steps after a batch of joins. A node whose join failed is brought into a known state, and the member cleans up.
//! The failure is recorded in the plan, and the other nodes continue.

use formation::credential::Kind;
use formation::modules::pve_cluster_join::spec::CorosyncState;
use formation::modules::pve_join_credential;
use membership::modules::pve_cluster_member;
use membership::modules::pve_cluster_member::spec::NodeArgs;
use serde::{Deserialize, Serialize};

use super::admit::{self, Admission};
use super::fields::{Failure, forward, share};
use super::plan::{HostPlan, Plan};
use super::resume;
use super::spec::Output;
use super::step::Step;

/// The data that a node shares after its join has failed.
#[derive(Deserialize, Serialize)]
struct FailedJoin {
    reason: String,
    state_after_failure: StateAfterFailure,
}

/// The state of a node after a failed join, as reported by `pve_cluster_join`.
#[derive(Default, Deserialize, Serialize)]
struct StateAfterFailure {
    /// Whether the node's corosync is stopped. The member needs to know this if the cluster lost quorum because of the
    /// admission.
    stopped: bool,
    /// The number of nodes before the join. It is passed on here because, for a join through the API, no journal on the
    /// member records it.
    nodes_before: Option<usize>,
}

/// Recovers a node that was not admitted or whose join failed. If the join process was killed, corosync may still be
/// running.
pub(crate) fn recover_failed_join(step: &mut Step<'_>) -> Result<Output, Failure> {
    let host_plan = step.host_plan()?;
    let join_error = step.registered(&host_plan.host)?.and_then(|join| join.reason());
    let reason = admission_of(step, host_plan)
        .and_then(|admission| admission.failure.clone())
        .or(join_error)
        .unwrap_or_default();
    let output = match step.try_apply(resume::recovery_args(step, host_plan)?) {
        // The recovery completed the join after all.
        Ok(outcome) if outcome.shared.as_ref().is_some_and(|shared| shared.operation.is_some()) => {
            return Ok(forward(outcome));
        }
        Ok(outcome) => outcome.output,
        // The recovery error is dropped, because the reason for the failed join is more informative.
        Err(failure) => failure.output.map(|output| *output),
    };
    let CorosyncState { stopped, nodes_before, .. } =
        output.and_then(|output| output.corosync).unwrap_or_default();
    Ok(share(FailedJoin { reason, state_after_failure: StateAfterFailure { stopped, nodes_before } }))
}

/// Removes nodes that did not join from the node list, revokes credentials, and returns the plan for the rest of the
/// run. Runs on the member.
pub(crate) fn finish_batch(step: &mut Step<'_>) -> Result<Output, Failure> {
    let (current_plan, batch) = (step.plan()?, admit::current_batch(step)?);
    let mut plan = current_plan.clone();
    let (mut unreachable, mut failed) = (Vec::new(), Vec::new());
    for (host_plan, updated) in current_plan.host_plans.iter().zip(&mut plan.host_plans) {
        updated.disarms_ha = false;
        let Some(join) = &mut updated.join else { continue };
        let Some(recovery_result) = step.registered(&host_plan.host)? else {
            unreachable.push(host_plan.node.name.as_str());
            continue;
        };
        if batch.iter().any(|joiner| joiner.host == host_plan.host) {
            join.needs_key = false;
            // If a failed node shared nothing, the `pve` binary did not exit normally and the node's state is unknown.
            let unknown_state = recovery_result
                .reason()
                .map(|reason| FailedJoin { reason, state_after_failure: StateAfterFailure::default() });
            failed.extend(recovery_result.shared()?.or(unknown_state).map(|failed| (host_plan, failed)));
        }
    }
    let is_refused = batch
        .iter()
        .filter_map(|host_plan| admission_of(step, host_plan))
        .any(|admission| admission.is_refused);
    // A node that still runs with the cluster's configuration must stay in the node list, even if it is cut off now.
    let (failed, unfinished): (Vec<_>, Vec<_>) =
        failed.into_iter().partition(|(_, failed)| is_refused || failed.state_after_failure.stopped);
    let rollback = remove_from_node_list(step, if is_refused { &[] } else { &failed })?;
    for (host_plan, FailedJoin { reason, .. }) in failed {
        let name = &host_plan.node.name;
        plan.record_failed_join(
            name,
            format!("{name} did not join {}: {reason} (rollback: {rollback})", plan.cluster_name),
        );
    }
    for host_plan in batch {
        revoke(step, host_plan)
            .map_err(|failure| Failure { msg: with_failed_joins(&failure.msg, &plan), ..failure })?;
    }
    let mut problems: Vec<_> = unfinished.iter().map(|(host_plan, FailedJoin { reason, .. })| {
        format!(
            "{} did not finish joining {}, and was not rolled back: {reason}. Correct the cause, and run this again to \
             finish the join",
            host_plan.node.name, plan.cluster_name
        )
    }).collect();
    if !unreachable.is_empty() {
        problems.push(format!(
            "{} became unreachable while joining {}, and may already be in its node list: bring the node back online \
             and run this again to finish the join. If the node is permanently lost, run sddc.pve.remove to remove it \
             from the cluster",
            unreachable.join(", "),
            plan.cluster_name
        ));
    }
    if problems.is_empty() {
        return plan.into_output(step.args.run_id.as_deref());
    }
    // Fail here, because any problem that the other members would report is a consequence of these nodes and is less
    // informative.
    Err(Failure::new(with_failed_joins(&problems.join("\n"), &plan)))
}

fn admission_of<'a>(step: &Step<'a>, host_plan: &HostPlan) -> Option<&'a Admission> {
    step.args.admissions.as_ref()?.get(&host_plan.host)
}

/// Revokes the credential that was issued for a node. A failed revocation is an error only for a temporary password.
/// Revoking other credentials requires quorum, and they expire automatically anyway.
fn revoke(step: &mut Step<'_>, host_plan: &HostPlan) -> Result<(), Failure> {
    let variables = host_plan.variables()?;
    let id = admission_of(step, host_plan).and_then(|admission| admission.credential.clone());
    // A ticket cannot be revoked. It stays valid until it expires.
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
    [text]
        .into_iter()
        .chain(plan.host_plans.iter().filter_map(HostPlan::failure))
        .collect::<Vec<_>>()
        .join("\n")
}

/// Removes the failed nodes from the node list, and returns a description of the outcome. A refusal is not an error
/// here: it is reported together with the failed join.
fn remove_from_node_list(step: &mut Step<'_>, failed: &[(&HostPlan, FailedJoin)]) -> Result<String, Failure> {
    let has_member = |host_plan: &HostPlan| host_plan.join.as_ref().is_some_and(|join| join.has_member);
    let Some((first, _)) = failed.first().filter(|(host_plan, _)| has_member(host_plan)) else {
        return Ok("not attempted".to_owned());
    };
    let to_request =
        |(host_plan, FailedJoin { state_after_failure, .. }): &(&HostPlan, FailedJoin)| NodeArgs {
            name: host_plan.node.name.clone(),
            proven_stopped: state_after_failure.stopped,
            nodes_before: state_after_failure.nodes_before,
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
            step.merge(&outcome);
            outcome.msg
        }
    })
}
