//! The steps that recover an interrupted operation, update a member that was offline while the cluster changed, and
//! disarm and rearm HA around a change.

use formation::modules::{pve_cluster_create, pve_cluster_join};
use ha::modules::pve_ha_disarm;
use repair::modules::pve_cluster_recover;

use super::fields::{Failure, forward};
use super::plan::{HostPlan, UnfinishedOperation};
use super::spec::Output;
use super::step::Step;

/// Resumes or rolls back the cluster creation, join or admission that was interrupted on this node.
pub(crate) fn recover(step: &mut Step<'_>) -> Result<Output, Failure> {
    let (plan, host_plan) = (step.plan()?, step.host_plan()?);
    let variables = host_plan.variables()?;
    match host_plan.unfinished_operation {
        Some(UnfinishedOperation::Join) => step.apply(recovery_args(step, host_plan)?).map(forward),
        // Recovering a join closes any interrupted operation first. It fails if another controller's admission is still
        // running, which is no reason to stop: the validation reports an admission that remains unfinished.
        Some(UnfinishedOperation::Admission) => {
            step.apply(recovery_args(step, host_plan)?).map(forward).or_else(|failure| {
                step.add_message(&failure.msg);
                Ok(Output::default())
            })
        }
        Some(UnfinishedOperation::Creation) => step
            .apply(pve_cluster_create::spec::Args {
                cluster_name: plan.cluster_name.clone(),
                audit: variables.pve_audit,
                timeout: variables.pve_create_timeout,
                ..step.defaults()?
            })
            .map(forward),
        None => Ok(Output::default()),
    }
}

pub(crate) fn recovery_args(
    step: &Step<'_>,
    host_plan: &HostPlan,
) -> Result<pve_cluster_join::spec::Args, Failure> {
    let variables = host_plan.variables()?;
    Ok(pve_cluster_join::spec::Args {
        cluster_name: step.plan()?.cluster_name.clone(),
        state: pve_cluster_join::spec::State::Recovered,
        audit: variables.pve_audit,
        timeout: variables.pve_join_timeout,
        ..step.defaults()?
    })
}

/// Updates a member that was offline while nodes joined or left. Its corosync.conf is outdated, so corosync does not
/// let it rejoin the cluster.
pub(crate) fn update_stale_member(step: &mut Step<'_>) -> Result<Output, Failure> {
    let (plan, variables) = (step.plan()?, step.host_plan()?.variables()?);
    step.apply(pve_cluster_recover::spec::Args {
        attempted: None,
        playbook_command: String::new(),
        show: false,
        cluster_name: plan.cluster_name.clone(),
        nodes: plan.facts.iter().map(Into::into).collect(),
        apply: true,
        audit: variables.pve_audit,
        timeout: variables.pve_join_timeout,
    })
    .map(forward)
}

/// Disarms HA if the plan requires it. Runs on the member that admits the nodes.
pub(crate) fn disarm(step: &mut Step<'_>) -> Result<Output, Failure> {
    let plan = step.plan()?;
    let Some(primary) = plan.primary().filter(|host_plan| host_plan.disarms_ha) else {
        return Ok(Output::default());
    };
    let variables = primary.variables()?;
    step.apply(pve_ha_disarm::spec::Args {
        cluster_name: plan.cluster_name.clone(),
        state: pve_ha_disarm::spec::State::Present,
        // The lifetime also covers the recovery of a failed join, which happens before HA is rearmed.
        lifetime: (2 * variables.pve_join_timeout + 360).min(3600),
        audit: variables.pve_audit,
        ..step.defaults()?
    })
    .map(forward)
}

pub(crate) fn arm(step: &mut Step<'_>) -> Result<Output, Failure> {
    let (plan, host_plan) = (step.plan()?, step.host_plan()?);
    if !host_plan.arms_ha {
        return Ok(Output::default());
    }
    step.apply(pve_ha_disarm::spec::Args {
        cluster_name: plan.cluster_name.clone(),
        state: pve_ha_disarm::spec::State::Absent,
        audit: host_plan.variables()?.pve_audit,
        ..step.defaults()?
    })
    .map(forward)
}
