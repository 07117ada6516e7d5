//! Evaluates the preflight checks of all nodes together. The role runs `pve_preflight`, and the plan determines which
//! checks may fail until the nodes are prepared.

use ansible_module::Failure;
use formats::finding::{Finding, Severity, Status, warning_lines};
use host::Node;
use membership::modules::pve_preflight;
use serde::Deserialize;

use super::fields::{Fields, read};
use super::password::{self, PasswordTest};
use super::plan::{HostPlan, Phase, Plan};
use super::step::Step;
use super::{lock, prepare};

/// The checks that fail if a node's own ports are closed. In that case the other nodes cannot reach it either.
const CLOSED_PORT_CHECKS: [&str; 2] = ["packet-filter-open", "pve-firewall-open"];
const REACHABILITY_CHECK: &str = "peer-ports-reachable";

/// Tests what `pve_preflight` does not: the package sources and the join password. A problem with the sources fails
/// this node. The result of the password test is evaluated together with the checks.
pub(crate) fn test_sources_and_password(node: &Node, step: &mut Step<'_>) -> Result<Fields, Failure> {
    prepare::test_sources(step)?;
    let trial = password::test_login(node, step)?;
    Ok(step.share(trial))
}

/// Fails if a check failed on any node. Otherwise records which checks must be repeated, and locks the first node,
/// where concurrent controllers detect each other.
pub(crate) fn evaluate(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let planned = step.plan()?;
    let mut plan = planned.clone();
    let (mut found, mut refused) = (Vec::new(), None);
    for (part, next) in planned.parts.iter().zip(&mut plan.parts) {
        let registered = step.registered(&part.host)?.unwrap_or_default();
        match (registered.shared()?, &mut next.join) {
            (Some(PasswordTest::Refused(reason)), _) => refused = refused.or(Some(reason)),
            (Some(PasswordTest::Accepted), Some(join)) => join.login = None,
            _ => {}
        }
        let (Some(checks), Some(check)) = (registered.checks, &mut next.check) else { continue };
        step.outcome.warnings.extend(warning_lines(&checks));
        let unmet = unmet(checks);
        // The name resolution check may have been skipped because /etc/hosts was about to change.
        check.left =
            Some(unmet.iter().map(|found| found.id.clone()).chain(["names-resolve".to_owned()]).collect());
        found.push((part, unmet));
    }
    ensure_passed(planned, &found, true)?;
    if let Some(reason) = refused {
        return Err(Failure::new(reason));
    }
    if let Some(first) = planned.first().filter(|_| planned.phase == Phase::Form) {
        lock::acquire(step, first)?;
    }
    step.add_message("all nodes passed the checks");
    plan.into_fields(step.args.run_id.as_deref())
}

/// Repeats, on a prepared node, the checks that did not pass. Repeats all checks if another controller has changed the
/// cluster in the meantime.
pub(crate) fn recheck(step: &mut Step<'_>, part: &HostPlan, is_outdated: bool) -> Result<Vec<Finding>, Failure> {
    #[derive(Deserialize)]
    struct Checked {
        checks: Vec<Finding>,
    }

    let Some(check) = part.check.as_ref().filter(|_| !step.is_check) else { return Ok(Vec::new()) };
    let (plan, variables) = (step.plan()?, part.variables()?);
    let peers =
        step.args.peers.as_ref().ok_or_else(|| Failure::new("this step requires the option \"peers\""))?;
    let outcome = step.query(pve_preflight::spec::Args {
        cluster_name: plan.cluster_name.clone(),
        node: Some(part.node.name.clone()),
        nodes: Some(peers.iter().map(Into::into).collect()),
        purpose: plan.purpose_of(part).into(),
        bridges: variables.pve_bridges.clone().into(),
        ports: variables.pve_ports.clone(),
        method: Some(variables.checked_method().name()),
        ignore: variables.ignored_checks(),
        with_guests: part.with_guests,
        skip: variables
            .skipped_checks()
            .into_iter()
            .chain(plan.device.map(|_| "no-qdevice".to_owned()))
            .collect(),
        only: check.left.clone().filter(|_| !is_outdated),
        report_only: true,
        ..step.defaults()?
    })?;
    step.add_message(outcome.msg.lines().next().unwrap_or_default());
    let Checked { checks } = read(&outcome.data)?;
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
    found: &[(&HostPlan, Vec<Finding>)],
    may_postpone: bool,
) -> Result<(), Failure> {
    let is_postponed = |part: &HostPlan, id: &str| may_postpone && part.postponed.iter().any(|other| other == id);
    let rows = || found.iter().flat_map(|(part, unmet)| unmet.iter().map(move |row| (*part, row)));
    let is_any_closed = rows().any(|(part, row)| {
        row.status == Status::Failed && CLOSED_PORT_CHECKS.contains(&row.id.as_str()) && is_postponed(part, &row.id)
    });
    let mut table: Vec<(Vec<&str>, &Finding)> = Vec::new();
    for (part, row) in rows().filter(|(_, row)| row.severity == Severity::Error) {
        if is_postponed(part, &row.id) || is_any_closed && row.id == REACHABILITY_CHECK {
            continue;
        }
        match table.iter_mut().find(|(_, other)| other.id == row.id && other.finding == row.finding) {
            Some((names, _)) => names.push(&part.node.name),
            None => table.push((vec![&part.node.name], row)),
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
    Failure::new(format!("cluster {cluster_name} was not formed: see the reasons above"))
        .with("shown", reasons.join("\n"))
}
