//! The steps around the role's `pve_cluster_validate` task. They repair a member's keys and certificates, and check
//! that all members have the same view of the cluster.

use health::modules::pve_cluster_validate;
use repair::modules::pve_cluster_trust;
use serde::{Deserialize, Serialize};

use super::fields::{Failure, forward, share};
use super::prepare;
use super::spec::Output;
use super::step::Step;

/// The checks that are skipped during the comparison. Every member has just run them, and the views of other members do
/// not affect them.
const CHECKS_SKIPPED_IN_COMPARISON: [&str; 6] = [
    "certificates",
    "time-synchronised",
    "clocks-agree",
    "pmxcfs-writable",
    "no-former-members",
    "guest-services",
];

/// How far a member got in verifying that the cluster is healthy.
#[derive(Clone, Copy, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Verification {
    Failed,
    /// The validation passed, but tolerated a failure that affects guests, jobs, migrations or API requests.
    Unusable,
    /// The member's own checks passed, but some member did not share its view.
    Validated,
    /// The member verified that all members have the same view.
    Compared,
}

impl Verification {
    /// Returns a host's verification result, or `None` if its last task was not a validation.
    pub fn for_host(step: &Step<'_>, host: &str) -> Result<Option<Self>, Failure> {
        let registered = step.registered(host)?.unwrap_or_default();
        if registered.failed && registered.looks.is_some() {
            return Ok(Some(Self::Failed));
        }
        Ok(registered.shared().ok().flatten())
    }
}

/// The fast path for a healthy member, in a single step. Prepares the node, and shares its view if there was nothing to
/// change, repair or wait for. Otherwise the role takes the slow path, which makes the changes and reports them.
pub(crate) fn try_fast_path(step: &mut Step<'_>) -> Result<Output, Failure> {
    let mut result = prepare::prepare(step)?;
    if step.outcome.changed || step.args.reconnect_count > 0 {
        return Ok(result);
    }
    let is_trusted =
        trust_args(step)?.is_none_or(|args| step.preview(args).is_ok_and(|outcome| !outcome.changed));
    let warning_count = step.outcome.warnings.len();
    if is_trusted
        && let Ok(outcome) = step.query(pve_cluster_validate::spec::Args {
            timeout: 1,
            check_storages: true,
            ..validate_args(step)?
        })
    {
        let view = outcome.output.as_ref().and_then(|output| output.view.as_ref());
        // The cause may be on another member that is being repaired right now, so the slow path checks again.
        if view.is_some_and(|view| !view.unusable.is_empty()) {
            step.outcome.warnings.truncate(warning_count);
        } else {
            step.merge(&outcome);
            result.view = outcome.output.map(|output| output.view);
        }
    }
    Ok(result)
}

/// Repairs this member's host keys, root keys and certificate.
pub(crate) fn repair_trust(step: &mut Step<'_>) -> Result<Output, Failure> {
    trust_args(step)?.map_or(Ok(Output::default()), |args| step.apply(args).map(forward))
}

/// Compares the views of all members. Runs on every member, because each must be able to read what the others wrote.
pub(crate) fn compare(step: &mut Step<'_>) -> Result<Output, Failure> {
    let (plan, host_plan) = (step.plan()?, step.host_plan()?);
    let (mut views, mut has_view) = (Vec::new(), false);
    for host in &plan.hosts {
        let view = step.view_of(host)?;
        has_view |= view.is_some() && *host == host_plan.host;
        views.extend(view.map(Some));
    }
    let shared_view_count = views.len();
    let is_unusable = step.view_of(&host_plan.host)?.is_some_and(|view| !view.unusable.is_empty());
    let result = |verification: Option<Verification>| Output {
        has_all_views: Some(shared_view_count == plan.validated_host_count),
        ..share(if is_unusable { Some(Verification::Unusable) } else { verification })
    };
    // With --limit, only some members have shared a view, and each of those has been validated.
    if views.len() < plan.expected_members.iter().filter(|name| !plan.absent.contains(name)).count() {
        step.add_message("comparison skipped: some members did not share their view");
        return Ok(result(has_view.then_some(Verification::Validated)));
    }
    let mut args = pve_cluster_validate::spec::Args {
        views: Some(views),
        timeout: host_plan.variables()?.pve_validate_timeout,
        ..validate_args(step)?
    };
    args.skip.extend(CHECKS_SKIPPED_IN_COMPARISON.map(str::to_owned));
    step.apply(args)?;
    Ok(result(Some(Verification::Compared)))
}

fn trust_args(step: &Step<'_>) -> Result<Option<pve_cluster_trust::spec::Args>, Failure> {
    let (plan, variables) = (step.plan()?, step.host_plan()?.variables()?);
    let args = pve_cluster_trust::spec::Args {
        cluster_name: plan.cluster_name.clone(),
        nodes: step.nodes()?,
        renew_days: variables.pve_trust_renew_days,
        audit: variables.pve_audit,
        timeout: variables.pve_trust_timeout,
    };
    Ok(variables.pve_trust.then_some(args))
}

fn validate_args(step: &Step<'_>) -> Result<pve_cluster_validate::spec::Args, Failure> {
    let plan = step.plan()?;
    let mut args = pve_cluster_validate::spec::Args {
        cluster_name: Some(plan.cluster_name.clone()),
        nodes: Some(plan.expected_members.clone()),
        offline_nodes: plan.absent.clone(),
        skip: plan.skipped_validation_checks().map(str::to_owned).collect(),
        stable_for: 0,
        ..step.defaults()?
    };
    args.ignore.extend_from_slice(&step.host_plan()?.variables()?.ignored_in_validation);
    Ok(args)
}
