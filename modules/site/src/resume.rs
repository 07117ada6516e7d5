//! What an earlier run has left, a member that was off while the cluster changed, and high availability while it changes.

use ansible_module::Failure;
use ha::modules::pve_ha_disarm;
use membership::modules::{pve_cluster_create, pve_cluster_join, pve_cluster_recover};

use super::fields::Fields;
use super::plan::{Part, Unsettled};
use super::step::Step;

/// Finishes or undoes the creation or join that this node was in.
pub(crate) fn settle(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, part) = (step.plan()?, step.part()?);
    let variables = part.variables()?;
    match part.unsettled {
        Some(Unsettled::Join) => settle_join(step, part),
        Some(Unsettled::Creation) => step.apply(pve_cluster_create::spec::Args {
            cluster_name: plan.cluster_name.clone(),
            audit: variables.pve_audit,
            timeout: variables.pve_create_timeout,
            ..step.defaults()?
        }),
        None => Ok(Fields::new()),
    }
}

pub(crate) fn settle_join(step: &mut Step<'_>, part: &Part) -> Result<Fields, Failure> {
    let variables = part.variables()?;
    step.apply(pve_cluster_join::spec::Args {
        cluster_name: step.plan()?.cluster_name.clone(),
        state: pve_cluster_join::spec::State::Recovered,
        audit: variables.pve_audit,
        timeout: variables.pve_join_timeout,
        ..step.defaults()?
    })
}

/// A member that was off while nodes joined or left has an older corosync.conf, with which corosync keeps it out.
pub(crate) fn bring_back(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, variables) = (step.plan()?, step.part()?.variables()?);
    step.apply(pve_cluster_recover::spec::Args {
        cluster_name: plan.cluster_name.clone(),
        nodes: plan.facts.iter().map(Into::into).collect(),
        apply: true,
        audit: variables.pve_audit,
        timeout: variables.pve_join_timeout,
    })
}

/// On the member that admits, where the plan says so.
pub(crate) fn disarm(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let plan = step.plan()?;
    let Some(primary) = plan.primary().filter(|part| part.disarms) else { return Ok(Fields::new()) };
    let variables = primary.variables()?;
    step.apply(pve_ha_disarm::spec::Args {
        cluster_name: plan.cluster_name.clone(),
        state: pve_ha_disarm::spec::State::Present,
        // A join that fails is settled before it is armed again.
        lifetime: (2 * variables.pve_join_timeout + 360).min(3600),
        audit: variables.pve_audit,
        ..step.defaults()?
    })
}

pub(crate) fn arm(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, part) = (step.plan()?, step.part()?);
    if !part.arms {
        return Ok(Fields::new());
    }
    step.apply(pve_ha_disarm::spec::Args {
        cluster_name: plan.cluster_name.clone(),
        state: pve_ha_disarm::spec::State::Absent,
        audit: part.variables()?.pve_audit,
        ..step.defaults()?
    })
}
