//! Turns the inspection results of all nodes into a plan, or into the reasons for refusing the run. Does not access any
//! node. `membership::plan` decides which node creates the cluster and which nodes join it.

mod guests;
mod hosts;
mod host_plan;
mod preview;
mod spelling;

use ansible_module::{Diff, Failure, Options, Outcome};
use formats::inventory::{NodeWithFacts, DesiredNode};
use membership::side_effects;
use membership::modules::pve_cluster_plan_info;
use membership::plan::{Plan as Decided, Request};

use super::fields::Fields;
use super::plan::{Cluster, Method, HostPlan, Phase, Plan, Preparation, UnfinishedOperation};
use super::step::Step;
use super::{check, probe};
use hosts::Host;
use host_plan::Context;

/// Creates the plan, continuing from this run's previous plan if there is one. If the nodes are locked, also evaluates
/// the checks and measurements made under the lock.
pub(crate) fn plan(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let earlier = step.args.plan.as_ref();
    let (hosts, nodes) = hosts::read(step)?;
    let first =
        hosts.first().ok_or_else(|| Failure::new("no host has responded: run the step \"look\" first"))?;
    let cluster_name = &first.variables.inventory.cluster_name;
    let (request, decided) = decide(step, &hosts, &nodes)?;
    spelling::refuse_permanent_mistakes(&hosts, &decided)?;
    // The diffs for importing guests are shown with the first plan only.
    let (diffs, warnings) = guests::assess(cluster_name, &hosts, &decided)?;
    step.outcome.diff.extend(diffs.into_iter().filter(|_| earlier.is_none()));
    let mut shown = Vec::new();
    if earlier.is_none() && first.variables.cluster.is_some() {
        shown = [preview::lines(cluster_name, &hosts, &decided), warnings].concat();
    }
    match earlier.filter(|earlier| earlier.phase == Phase::Form && decided.has_joins()) {
        Some(locked_plan) => shown = [membership::plan::lines(&decided), evaluate(step, locked_plan, &hosts)?].concat(),
        None if !decided.has_joins() && earlier.is_none() => shown.extend_from_slice(&decided.notes),
        None => {}
    }

    let passed: Vec<Phase> =
        earlier.iter().flat_map(|earlier| earlier.passed.iter().copied().chain([earlier.phase])).collect();
    let was_behind =
        |earlier: &Plan| earlier.has_returned || earlier.phase == Phase::Ready && !earlier.facts.is_empty();
    let context = Context {
        hosts: &hosts,
        decided: &decided,
        passed: &passed,
        is_check: step.is_check,
        has_returned: earlier.is_some_and(was_behind),
        all_hosts_responded: hosts.len() == nodes.len(),
        has_unfinished_operation: first.variables.cluster.is_some()
            && hosts.iter().any(|host| UnfinishedOperation::of(&host.inspection).is_some()),
    };
    let mut parts: Vec<HostPlan> = hosts.iter().map(|host| context.host_plan(host)).collect();
    ensure_password_is_set(&parts)?;
    if earlier.is_some_and(|earlier| earlier.phase == Phase::Form) {
        parts.iter_mut().for_each(|part| part.check = None);
    }
    // These joins have no member to contact and do not run, so their effects are reported here.
    if earlier.is_none() && parts.iter().filter_map(|part| part.join.as_ref()).any(|join| !join.is_tried) {
        step.outcome.diff.push(Diff::text(
            "changes on each joining node",
            "",
            side_effects::ON_JOIN.concat(),
        ));
    }
    let mut expected = Vec::new();
    for name in
        decided.members.iter().chain(decided.decisions.iter().map(|(name, _)| name)).chain(&decided.offline_members)
    {
        expected.extend((!expected.contains(name)).then(|| name.clone()));
    }
    let is_probed = |part: &HostPlan| part.variables.as_ref().is_some_and(|variables| variables.pve_probe);
    let plan = Plan {
        cluster_name: cluster_name.clone(),
        phase: phase(&context, &parts),
        has_returned: context.has_returned,
        is_creating: decided.is_creating(),
        is_probed: decided.has_joins() && !step.is_check && parts.len() > 1 && parts.iter().all(is_probed),
        device: decided.device,
        is_outgrown: !decided.incompatible_options.is_empty(),
        absent: decided
            .offline_members
            .iter()
            .filter(|name| hosts.iter().all(|host| host.name != **name))
            .cloned()
            .collect(),
        nodes: nodes.iter().map(NodeWithFacts::from_node).collect(),
        peers: if parts.iter().any(|part| part.check.is_some()) {
            membership::plan::peers(&request, &decided)
        } else {
            Vec::new()
        },
        facts: nodes.iter().filter(|_| !decided.outdated_members.is_empty()).map(NodeWithFacts::from_node).collect(),
        tolerated_failures: decided.forecast.last().map(|last| last.after.tolerated_failures),
        passed,
        hosts: parts.iter().map(|part| part.host.clone()).collect(),
        validated: parts.iter().filter(|part| part.patience.is_some()).count(),
        parts,
        expected,
        primary: decided.primary,
        waves: decided.batches,
    };
    let mut result = plan.into_fields(step.args.run_id.as_deref())?;
    result.extend((!shown.is_empty()).then(|| ("shown".to_owned(), shown.join("\n").into())));
    Ok(result)
}

/// Decides how the cluster changes. The result is empty if only the `node_prepare` role is running.
fn decide(step: &mut Step<'_>, hosts: &[Host], nodes: &[DesiredNode]) -> Result<(Request, Decided), Failure> {
    let first = hosts.first().map(|host| &host.variables);
    let Some((inventory, cluster)) = first.and_then(|variables| Some((&variables.inventory, variables.cluster.as_ref()?))) else {
        return Ok(Default::default());
    };
    let mut all = hosts.iter().filter_map(|host| host.variables.cluster.as_ref());
    let is_brokered = all.all(|cluster| cluster.pve_join_method == Method::Brokered);
    let args = pve_cluster_plan_info::spec::Args {
        cluster_name: inventory.cluster_name.clone(),
        nodes: nodes.to_vec(),
        primary: cluster.pve_primary.clone(),
        token_coefficient: cluster.pve_token_coefficient,
        link_networks: inventory.pve_links.clone(),
        wave_limit: if is_brokered { cluster.pve_join_wave } else { Some(1) },
        with_guests: hosts
            .iter()
            .filter_map(|host| host.variables.cluster.as_ref())
            .flat_map(Cluster::with_guests)
            .collect(),
        pause_qdevice: true,
        disarm_ha: cluster.pve_ha_disarm,
        fail_on_refuse: false,
    };
    args.check_ranges()?;
    let request = Request::try_from(args)?;
    let decided = membership::plan::plan(&request);
    let outcome = pve_cluster_plan_info::outcome(&request, &decided, step.is_check);
    // Check mode reports the predicted changes with the first plan only.
    step.merge(if step.args.plan.is_none() { outcome } else { Outcome::unchanged(outcome.msg) });
    match hosts::group_by_reason(decided.refusals()).as_slice() {
        [] => Ok((request, decided)),
        reasons => Err(check::refusal(&inventory.cluster_name, reasons)),
    }
}

/// Fails if the checks or measurements made under the lock found a problem. Otherwise returns the table of link
/// measurements.
fn evaluate(step: &mut Step<'_>, locked_plan: &Plan, hosts: &[Host]) -> Result<Vec<String>, Failure> {
    let checked = |host: &Host| {
        Some((locked_plan.parts.iter().find(|part| part.host == host.host)?, host.inspection.unmet.clone()))
    };
    check::ensure_passed(locked_plan, &hosts.iter().filter_map(checked).collect::<Vec<_>>(), false)?;
    probe::evaluate(
        step,
        locked_plan,
        &hosts.iter().filter_map(|host| host.inspection.measured.as_ref()).collect::<Vec<_>>(),
    )
}

/// Selects the next phase. A phase that ends with a new plan never runs twice.
fn phase(context: &Context<'_>, parts: &[HostPlan]) -> Phase {
    let is_new = |phase| !context.passed.contains(&phase);
    if context.has_unfinished_operation && !context.is_check && is_new(Phase::Resume) {
        Phase::Resume
    } else if parts.iter().any(|part| part.runs_script || part.is_behind) && is_new(Phase::Ready) {
        Phase::Ready
    } else if context.decided.has_joins() {
        Phase::Form
    } else if context.is_device_paused() && !context.is_check && is_new(Phase::Device) {
        Phase::Device
    } else if parts.iter().filter_map(|part| part.preparation.as_ref()).any(Preparation::changes_sources) {
        Phase::Sources
    } else {
        Phase::Keep
    }
}

fn ensure_password_is_set(parts: &[HostPlan]) -> Result<(), Failure> {
    let is_given = |part: &HostPlan| part.variables.as_ref().is_some_and(|variables| variables.pve_join_password);
    match parts.iter().find(|part| part.needs_password() && !is_given(part)) {
        None => Ok(()),
        Some(HostPlan { host, .. }) => Err(Failure::new(format!(
            "the join method of {host} requires pve_join_password, the root password on the members: store it in a \
             vault, or use pve_join_method=brokered, which requires no password"
        ))),
    }
}
