//! The look at the result, around the role's `pve_cluster_validate`: keys and certificates of a member, and whether all members see
//! the same.

use ansible_module::Failure;
use health::modules::pve_cluster_validate;
use health::validate::workload_checks;
use membership::modules::pve_cluster_trust;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::fields::{Fields, fields, sharing};
use super::prepare;
use super::step::Step;

/// Every member has just made these checks, and the views of others say nothing of them.
const NOT_COMPARED: [&str; 3] = ["certificates", "time-synchronised", "clocks-agree"];

/// How far a member has proven that the cluster is healthy.
#[derive(Clone, Copy, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Proof {
    Failed,
    /// Its own checks have passed, and some member has shared no view.
    Validated,
    /// It has found that all members see the same.
    Compared,
}

impl Proof {
    /// Nothing of a host whose last task was another one.
    pub fn of(step: &Step<'_>, host: &str) -> Result<Option<Self>, Failure> {
        let registered = step.registered(host)?.unwrap_or_default();
        if registered.failed && registered.looks.is_some() {
            return Ok(Some(Self::Failed));
        }
        Ok(registered.shared().ok().flatten())
    }
}

/// All that a healthy member needs in one step: it is prepared, and shares its view if there was nothing to supply, to repair or to
/// wait for. Otherwise the role goes the long way, which changes and reports.
pub(crate) fn keep(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let mut result = prepare::prepare(step)?;
    if step.outcome.changed || step.args.connection > 0 {
        return Ok(result);
    }
    let is_trusted =
        repairs(step)?.is_none_or(|args| step.preview(args).is_ok_and(|outcome| !outcome.changed));
    if is_trusted
        && let Ok(seen) = step.apply(pve_cluster_validate::spec::Args { timeout: 1, ..validation(step)? })
    {
        result.extend(seen.into_iter().filter(|(field, _)| field == "view"));
    }
    Ok(result)
}

/// Repairs host keys, root's keys and the certificate of this member.
pub(crate) fn trust(step: &mut Step<'_>) -> Result<Fields, Failure> {
    repairs(step)?.map_or(Ok(Fields::new()), |args| step.apply(args))
}

/// On every member, since each must read what the others wrote.
pub(crate) fn compare(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, part) = (step.plan()?, step.part()?);
    let (mut views, mut has_view) = (Vec::new(), false);
    for host in &plan.hosts {
        let view = step.view_of(host)?;
        has_view |= view.is_some() && *host == part.host;
        views.extend(view.map(Some));
    }
    let views_shared = views.len();
    let result = |proof: Option<Proof>| {
        let mut result = fields(json!({ "is_proven": views_shared == plan.validated }));
        result.extend(sharing(proof));
        result
    };
    // With --limit there are views of some members only, and each of those was validated.
    if views.len() < plan.expected.iter().filter(|name| !plan.absent.contains(name)).count() {
        step.say("not compared: some members have shared no view");
        return Ok(result(has_view.then_some(Proof::Validated)));
    }
    let mut args = pve_cluster_validate::spec::Args {
        views: Some(views),
        timeout: part.variables()?.pve_validate_timeout,
        ..validation(step)?
    };
    args.skip.extend(NOT_COMPARED.map(str::to_owned));
    step.apply(args)?;
    Ok(result(Some(Proof::Compared)))
}

fn repairs(step: &Step<'_>) -> Result<Option<pve_cluster_trust::spec::Args>, Failure> {
    let (plan, variables) = (step.plan()?, step.part()?.variables()?);
    let args = pve_cluster_trust::spec::Args {
        cluster_name: plan.cluster_name.clone(),
        nodes: step.nodes()?,
        renew_days: variables.pve_trust_renew_days,
        audit: variables.pve_audit,
        timeout: variables.pve_trust_timeout,
    };
    Ok(variables.pve_trust.then_some(args))
}

fn validation(step: &Step<'_>) -> Result<pve_cluster_validate::spec::Args, Failure> {
    let plan = step.plan()?;
    Ok(pve_cluster_validate::spec::Args {
        cluster_name: Some(plan.cluster_name.clone()),
        nodes: Some(plan.expected.clone()),
        absent: plan.absent.clone(),
        skip: workload_checks().map(str::to_owned).collect(),
        stable_for: 0,
        ..step.defaults()?
    })
}
