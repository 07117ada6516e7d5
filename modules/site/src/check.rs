//! Evaluates the preflight checks of all nodes together. The role runs `pve_preflight`, and the plan determines which
//! checks are allowed to fail until the nodes are prepared.

use ansible_module::Options;
use formation::modules::pve_preflight;
use formats::facts::NodeFacts;
use formats::finding::{Finding, Severity, Status, warning_lines};
use host::Node;

use super::fields::{Failure, forward_failure};
use super::password::{self, PasswordTest};
use super::plan::{HostPlan, Phase, Plan};
use super::spec::Output;
use super::step::{Step, output_of};
use super::{lock, prepare};

/// The checks that fail if a node's own ports are closed. In that case the other nodes cannot reach it either.
const CLOSED_PORT_CHECKS: [&str; 2] = ["packet-filter-open", "pve-firewall-open"];
const REACHABILITY_CHECKS: [&str; 2] = ["peer-ports-reachable", "links-connected"];

/// Runs the tests that `pve_preflight` does not cover: the package sources and the join password. A problem with the
/// sources fails this node. The result of the password test is evaluated together with the checks.
pub(crate) fn test_sources_and_password(node: &Node, step: &mut Step<'_>) -> Result<Output, Failure> {
    prepare::test_sources(step)?;
    let password_test = password::test_login(node, step)?;
    Ok(step.share(password_test))
}

/// Fails if a check failed on any node. Otherwise records which checks must be repeated, and locks the first node.
/// Concurrent controllers detect each other through that lock.
pub(crate) fn evaluate(step: &mut Step<'_>) -> Result<Output, Failure> {
    let current_plan = step.plan()?;
    let mut plan = current_plan.clone();
    let (mut unmet_by_host, mut login_error) = (Vec::new(), None);
    for (host_plan, updated) in current_plan.host_plans.iter().zip(&mut plan.host_plans) {
        let registered = step.registered(&host_plan.host)?.unwrap_or_default();
        match (registered.shared()?, &mut updated.join) {
            (Some(PasswordTest::Refused(reason)), _) => login_error = login_error.or(Some(reason)),
            (Some(PasswordTest::Accepted), Some(join)) => join.login = None,
            _ => {}
        }
        let (Some(checks), Some(check)) = (registered.checks, &mut updated.check) else { continue };
        step.outcome.warnings.extend(warning_lines(&checks));
        let unmet = unmet(checks);
        // The name resolution check may have been skipped because /etc/hosts was about to change.
        check.to_repeat = Some(
            unmet.iter().map(|finding| finding.id.clone()).chain(["names-resolve".to_owned()]).collect(),
        );
        unmet_by_host.push((host_plan, unmet));
    }
    ensure_passed(current_plan, &unmet_by_host, true)?;
    if let Some(reason) = login_error {
        return Err(Failure::new(reason));
    }
    if current_plan.first().is_some() && current_plan.phase == Phase::FormCluster {
        lock::acquire(step)?;
    }
    step.add_message("all nodes passed the checks");
    plan.into_output(step.args.run_id.as_deref())
}

/// Repeats, on a prepared node, the checks that did not pass. Repeats all checks if another controller has changed the
/// cluster in the meantime.
pub(crate) fn recheck(
    step: &mut Step<'_>,
    host_plan: &HostPlan,
    facts: &NodeFacts,
    is_outdated: bool,
) -> Result<Vec<Finding>, Failure> {
    let Some(check) = host_plan.check.as_ref().filter(|_| !step.check_mode) else { return Ok(Vec::new()) };
    let (plan, variables) = (step.plan()?, host_plan.variables()?);
    let peers =
        step.args.peers.as_ref().ok_or_else(|| Failure::new("this step requires the option \"peers\""))?;
    let args = pve_preflight::spec::Args {
        cluster_name: plan.cluster_name.clone(),
        node: Some(host_plan.node.name.clone()),
        nodes: Some(peers.iter().map(Into::into).collect()),
        purpose: plan.purpose_of(host_plan).into(),
        bridges: variables.pve_bridges.clone().into(),
        ports: variables.pve_ports.clone(),
        method: Some(variables.checked_method().name()),
        ignore: variables.ignored_checks(),
        with_guests: host_plan.with_guests,
        skip: variables
            .skipped_checks()
            .into_iter()
            .chain(plan.qdevice_outcome.map(|_| "no-qdevice".to_owned()))
            .collect(),
        only: check.to_repeat.clone().filter(|_| !is_outdated),
        report_only: true,
        ..step.defaults()?
    };
    args.check_ranges()?;
    let outcome = step.caller.check(args, facts).map_err(forward_failure)?;
    step.add_message(outcome.msg.lines().next().unwrap_or_default());
    let checks = output_of(outcome)?.checks;
    step.outcome.warnings.extend(warning_lines(&checks));
    Ok(unmet(checks))
}

fn unmet(mut checks: Vec<Finding>) -> Vec<Finding> {
    checks.retain(|check| matches!(check.status, Status::Failed | Status::CouldNotCheck));
    checks
}

/// Fails with a table of the checks that stop the run, if there are any. Nodes with the same finding share a row.
pub(crate) fn ensure_passed(
    plan: &Plan,
    unmet_by_host: &[(&HostPlan, Vec<Finding>)],
    may_postpone: bool,
) -> Result<(), Failure> {
    let is_postponed = |host_plan: &HostPlan, id: &str| {
        may_postpone && host_plan.postponed_checks.iter().any(|other| other == id)
    };
    let rows =
        || unmet_by_host.iter().flat_map(|(host_plan, unmet)| unmet.iter().map(move |row| (*host_plan, row)));
    let has_closed_ports = rows().any(|(host_plan, row)| {
        row.status == Status::Failed
            && CLOSED_PORT_CHECKS.contains(&row.id.as_str())
            && is_postponed(host_plan, &row.id)
    });
    let mut table: Vec<(Vec<&str>, &Finding)> = Vec::new();
    for (host_plan, row) in rows().filter(|(_, row)| row.severity == Severity::Error) {
        if is_postponed(host_plan, &row.id)
            || has_closed_ports && REACHABILITY_CHECKS.contains(&row.id.as_str())
        {
            continue;
        }
        match table.iter_mut().find(|(_, other)| other.id == row.id && other.finding == row.finding) {
            Some((names, _)) => names.push(&host_plan.node.name),
            None => table.push((vec![&host_plan.node.name], row)),
        }
    }
    if table.is_empty() {
        return Ok(());
    }
    let line = |nodes: &str, id: &str, text: &str| format!("{nodes:16} {id:22} {text}");
    let mut lines = vec![line("NODE", "CHECK", "FINDING")];
    for (names, row) in table {
        lines.push(line(&names.join(", "), &row.id, &row.finding));
        lines.extend((!row.hint.is_empty()).then(|| line("", "", &format!("remedy: {}", row.hint))));
    }
    Err(refusal(&plan.cluster_name, &lines))
}

/// Builds the failure for a refused run. The reasons are printed once, above the failure message.
pub(crate) fn refusal(cluster_name: &str, reasons: &[String]) -> Failure {
    Failure::new(format!("no node was added to cluster {cluster_name}: see the reasons above"))
        .returning(Output { shown: Some(reasons.join("\n")), ..Output::default() })
}
