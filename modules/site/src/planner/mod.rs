//! Turns the inspection results of all nodes into a plan, or into the reasons for refusing the run. Does not access any
//! node. `membership::plan` decides which node creates the cluster and which nodes join it.

mod addresses;
mod guests;
mod host_plan;
mod hosts;
mod joins_with_ha;
mod obstacles;
mod preview;
mod spelling;

use ansible_module::{Diff, Options, Outcome};
use formation::modules::pve_inventory_info;
use formation::side_effects;
use formats::corosync_conf::LinkAddress;
use formats::inventory::{DesiredNode, NodeWithFacts};
use membership::modules::pve_cluster_plan_info;
use membership::plan::{Plan as ClusterPlan, Request};

use super::fields::Failure;
use super::plan::{Cluster, HostPlan, Method, Phase, Plan, UnfinishedOperation};
use super::spec::Output;
use super::step::Step;
use super::{check, probe};
use host_plan::Context;
use hosts::Host;

/// Creates the plan, continuing from this run's previous plan if there is one. If the nodes are locked, also evaluates
/// the checks and measurements made under the lock.
pub(crate) fn plan(step: &mut Step<'_>) -> Result<Output, Failure> {
    let previous = step.args.plan.as_ref();
    let (hosts, mut nodes) = hosts::read(step)?;
    let first = hosts
        .first()
        .ok_or_else(|| Failure::new("no host has responded: run the step \"inspect_node\" first"))?;
    let cluster_name = &first.variables.inventory.cluster_name;
    if previous.is_none() {
        step.outcome.warnings.extend(pve_inventory_info::missing_members_problem(&nodes, cluster_name, &[]));
    }
    let (request, cluster_plan) = decide(step, &hosts, &nodes)?;
    adopt_links(&mut nodes, &hosts, &cluster_plan);
    spelling::refuse_permanent_mistakes(&hosts, &cluster_plan)?;
    obstacles::ensure_none(cluster_name, &hosts, &cluster_plan)?;
    // The diffs for importing guests are shown with the first plan only.
    let (diffs, warnings) = guests::assess(cluster_name, &hosts, &cluster_plan)?;
    step.outcome.diff.extend(diffs.into_iter().filter(|_| previous.is_none()));
    let moves = if previous.is_none() { addresses::assess(&hosts, &nodes)? } else { Vec::new() };
    let is_reinstating = step.args.is_reinstating || previous.is_some_and(|previous| previous.is_reinstating);
    // After a reinstatement, a preview without joins would contradict the joins that the same run has just made.
    let mut shown = if previous.is_none()
        && first.variables.cluster.is_some()
        && (!is_reinstating || cluster_plan.has_joins())
    {
        [preview::lines(cluster_name, &hosts, &cluster_plan), moves, warnings].concat()
    } else {
        moves
    };
    match previous.filter(|previous| previous.phase == Phase::FormCluster && cluster_plan.has_joins()) {
        Some(locked_plan) => {
            ensure_no_member_left(locked_plan, &cluster_plan)?;
            shown = [membership::plan::lines(&cluster_plan), evaluate(step, locked_plan, &hosts)?].concat()
        }
        None if !cluster_plan.has_joins() && previous.is_none() => {
            shown.extend_from_slice(&cluster_plan.notes)
        }
        None => {}
    }

    let completed_phases: Vec<Phase> = previous
        .iter()
        .flat_map(|previous| previous.completed_phases.iter().copied().chain([previous.phase]))
        .collect();
    let updated_stale_member = |previous: &Plan| {
        previous.has_updated_stale_member
            || previous.phase == Phase::PrepareNodes && !previous.facts.is_empty()
    };
    let context = Context {
        hosts: &hosts,
        cluster_plan: &cluster_plan,
        completed_phases: &completed_phases,
        check_mode: step.check_mode,
        has_updated_stale_member: previous.is_some_and(updated_stale_member),
        all_hosts_responded: hosts.len() == nodes.len(),
        has_unfinished_operation: first.variables.cluster.is_some()
            && hosts.iter().any(|host| UnfinishedOperation::from_inspection(&host.inspection).is_some()),
    };
    let mut host_plans: Vec<HostPlan> = hosts.iter().map(|host| context.host_plan(host)).collect();
    ensure_password_is_set(&host_plans)?;
    if previous.is_some_and(|previous| previous.phase == Phase::FormCluster) {
        host_plans.iter_mut().for_each(|host_plan| host_plan.check = None);
    }
    // In check mode, these joins have no member to contact and do not run, so their effects are reported here.
    if previous.is_none()
        && host_plans.iter().filter_map(|host_plan| host_plan.join.as_ref()).any(|join| !join.is_attempted)
    {
        step.outcome.diff.push(Diff::text(
            "changes on each joining node",
            "",
            side_effects::ON_JOIN.concat(),
        ));
    }
    // A host that is neither in this run nor in the node list does not join, so the validation must not expect it.
    let takes_part = |name: &&String| {
        let clusters = hosts.iter().filter_map(|host| host.inspection.facts.cluster.as_ref());
        hosts.iter().any(|host| host.name == **name)
            || clusters.flat_map(|cluster| &cluster.nodes).any(|entry| entry.name == **name)
    };
    let mut expected = Vec::new();
    for name in cluster_plan
        .members
        .iter()
        .chain(cluster_plan.decisions.iter().map(|(name, _)| name).filter(takes_part))
        .chain(&cluster_plan.offline_members)
    {
        expected.extend((!expected.contains(name)).then(|| name.clone()));
    }
    let probes_links =
        |host_plan: &HostPlan| host_plan.variables.as_ref().is_some_and(|variables| variables.pve_probe);
    let ha_change = joins_with_ha::change(&hosts, &cluster_plan);
    let plan = Plan {
        makes_ha_pair: ha_change.is_some() && joins_with_ha::makes_pair_without_device(&cluster_plan),
        ha_change,
        cluster_name: cluster_name.clone(),
        phase: phase(&context, &host_plans),
        has_updated_stale_member: context.has_updated_stale_member,
        is_creating: cluster_plan.is_creating(),
        is_reinstating,
        probes_links: cluster_plan.has_joins()
            && !step.check_mode
            && host_plans.len() > 1
            && host_plans.iter().all(probes_links),
        qdevice_outcome: cluster_plan.device,
        has_incompatible_options: !cluster_plan.incompatible_options.is_empty(),
        absent: cluster_plan
            .offline_members
            .iter()
            .filter(|name| hosts.iter().all(|host| host.name != **name))
            .cloned()
            .collect(),
        nodes: nodes.iter().map(NodeWithFacts::from_node).collect(),
        peers: if host_plans.iter().any(|host_plan| host_plan.check.is_some()) {
            membership::plan::peers(&request, &cluster_plan)
        } else {
            Vec::new()
        },
        facts: nodes
            .iter()
            .filter(|_| !cluster_plan.outdated_members.is_empty())
            .map(NodeWithFacts::from_node)
            .collect(),
        tolerated_failures: cluster_plan.forecast.last().map(|last| last.after.tolerated_failures),
        completed_phases,
        hosts: host_plans.iter().map(|host_plan| host_plan.host.clone()).collect(),
        validated_host_count: host_plans
            .iter()
            .filter(|host_plan| host_plan.validation_timing.is_some())
            .count(),
        host_plans,
        expected_members: expected,
        primary: cluster_plan.primary,
        batches: cluster_plan.batches,
    };
    let shown = (!shown.is_empty()).then(|| shown.join("\n"));
    Ok(Output { shown, ..plan.into_output(step.args.run_id.as_deref())? })
}

/// Decides how the cluster changes. The result is empty if only the `node_prepare` role is running.
fn decide(
    step: &mut Step<'_>,
    hosts: &[Host],
    nodes: &[DesiredNode],
) -> Result<(Request, ClusterPlan), Failure> {
    let first = hosts.first().map(|host| &host.variables);
    let Some((inventory, cluster)) =
        first.and_then(|variables| Some((&variables.inventory, variables.cluster.as_ref()?)))
    else {
        return Ok(Default::default());
    };
    let mut cluster_variables = hosts.iter().filter_map(|host| host.variables.cluster.as_ref());
    let is_brokered = cluster_variables.all(|cluster| cluster.pve_join_method == Method::Brokered);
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
    let cluster_plan = membership::plan::plan(&request);
    let outcome = pve_cluster_plan_info::outcome(&request, &cluster_plan, step.check_mode);
    // Check mode reports the predicted changes with the first plan only.
    step.merge(&if step.args.plan.is_none() { outcome } else { Outcome::unchanged(outcome.msg) });
    match hosts::group_by_reason(cluster_plan.refusals()).as_slice() {
        [] => Ok((request, cluster_plan)),
        reasons => Err(check::refusal(&inventory.cluster_name, reasons)),
    }
}

/// Gives each node the link addresses that the plan has selected or, without a plan, that corosync.conf has for it. Every
/// run must arrive at the same firewall rules and known hosts. A link above 0 that has a network in `pve_links` is admitted
/// by that network instead.
fn adopt_links(nodes: &mut [DesiredNode], hosts: &[Host], cluster_plan: &ClusterPlan) {
    let networks = hosts.first().and_then(|host| host.variables.inventory.pve_links.as_ref());
    let has_network =
        |number: u8| number != 0 && networks.is_some_and(|all| all.contains_key(&number.to_string()));
    let cluster = hosts.iter().find_map(|host| host.inspection.facts.cluster.as_ref());
    for node in nodes {
        let specified = node.addresses();
        let planned = cluster_plan.nodes.iter().find(|planned| planned.name == node.name);
        let mut links = match (planned, cluster.and_then(|cluster| cluster.node(&node.name))) {
            (Some(planned), _) => planned.links(),
            (None, Some(member)) => {
                let further = member.links.iter().filter(|(number, _)| !specified.contains_key(number));
                let further = further.map(|(number, address)| LinkAddress {
                    number: *number,
                    address: address.clone(),
                    priority: None,
                });
                node.links().into_iter().chain(further).collect()
            }
            (None, None) => continue,
        };
        links.retain(|link| specified.contains_key(&link.number) || !has_network(link.number));
        node.links = Some(links);
    }
}

/// Fails if a node that the checked plan counted as a member would join or create the cluster. Another controller has
/// just removed or reset it.
fn ensure_no_member_left(locked_plan: &Plan, cluster_plan: &ClusterPlan) -> Result<(), Failure> {
    let is_new = |name: &String| {
        cluster_plan.joins.contains(name)
            || cluster_plan.is_creating() && cluster_plan.primary.as_ref() == Some(name)
    };
    let has_left = |host_plan: &&HostPlan| host_plan.join.is_none() && is_new(&host_plan.node.name);
    // The node that was to create the cluster joins instead if another controller has created it.
    match locked_plan.host_plans.iter().find(has_left).filter(|_| !locked_plan.is_creating) {
        None => Ok(()),
        Some(HostPlan { host, .. }) => Err(Failure::new(format!(
            "no node was added, because {host} has left the cluster since this run began: remove it from the inventory \
             unless it should join again, and then run this again"
        ))),
    }
}

/// Fails if the checks or measurements made under the lock found a problem. Otherwise returns the table of link
/// measurements.
fn evaluate(step: &mut Step<'_>, locked_plan: &Plan, hosts: &[Host]) -> Result<Vec<String>, Failure> {
    let unmet_checks = |host: &Host| {
        Some((
            locked_plan.host_plans.iter().find(|host_plan| host_plan.host == host.host)?,
            host.inspection.unmet_checks.clone(),
        ))
    };
    check::ensure_passed(locked_plan, &hosts.iter().filter_map(unmet_checks).collect::<Vec<_>>(), false)?;
    probe::evaluate(
        step,
        locked_plan,
        &hosts.iter().filter_map(|host| host.inspection.probe_data.as_ref()).collect::<Vec<_>>(),
    )
}

/// Selects the first phase that has work to do and that the run has not passed yet.
fn phase(context: &Context<'_>, host_plans: &[HostPlan]) -> Phase {
    let previous = context.completed_phases.last().copied();
    let is_ahead = |phase| Some(phase) > previous;
    let has_joins = context.cluster_plan.has_joins();
    if context.has_unfinished_operation && !context.check_mode && is_ahead(Phase::RecoverOperations) {
        Phase::RecoverOperations
    } else if host_plans.iter().any(|host_plan| host_plan.runs_script || host_plan.is_stale)
        && is_ahead(Phase::PrepareNodes)
    {
        Phase::PrepareNodes
    } else if !has_joins
        && context.is_device_paused()
        && !context.check_mode
        && is_ahead(Phase::RestoreQdevice)
    {
        Phase::RestoreQdevice
    } else if has_joins || previous == Some(Phase::FormCluster) {
        // A plan that is confirmed under the lock stays in this phase, even if another controller has made the joins.
        Phase::FormCluster
    } else {
        Phase::MaintainCluster
    }
}

fn ensure_password_is_set(host_plans: &[HostPlan]) -> Result<(), Failure> {
    let has_password = |host_plan: &HostPlan| {
        host_plan.variables.as_ref().is_some_and(|variables| variables.pve_join_password)
    };
    match host_plans.iter().find(|host_plan| host_plan.needs_password() && !has_password(host_plan)) {
        None => Ok(()),
        Some(HostPlan { host, .. }) => Err(Failure::new(format!(
            "the join method of {host} requires pve_join_password, the root password on the members: store it in a \
             vault, or use pve_join_method=brokered, which requires no password"
        ))),
    }
}
