//! The one verdict on the checks of all nodes. The role runs `pve_preflight`; which checks may fail for now is the plan's to say.

use ansible_module::Failure;
use formats::finding::{Finding, Severity, Status, warning_lines};
use host::Node;
use membership::modules::pve_preflight;
use serde::Deserialize;

use super::fields::{Fields, read};
use super::password::{self, Trial};
use super::plan::{Part, Phase, Plan};
use super::step::Step;
use super::{claim, prepare};

/// Checks that find a node's own ports closed: the other nodes then can't reach it either.
const CLOSING: [&str; 2] = ["packet-filter-open", "pve-firewall-open"];
const REACHING: &str = "peer-ports-reachable";

/// What `pve_preflight` does not try: the package sources, which fail this node, and the password, which is judged with the checks.
pub(crate) fn try_first(node: &Node, step: &mut Step<'_>) -> Result<Fields, Failure> {
    prepare::try_sources(step)?;
    let trial = password::try_it(node, step)?;
    Ok(step.sharing(trial))
}

/// Refuses if a check has failed on any node. Else it notes what is left to prove, and claims the node at which controllers meet.
pub(crate) fn judge(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let planned = step.plan()?;
    let mut plan = planned.clone();
    let (mut found, mut refused) = (Vec::new(), None);
    for (part, next) in planned.parts.iter().zip(&mut plan.parts) {
        let registered = step.registered(&part.host)?.unwrap_or_default();
        match (registered.shared()?, &mut next.join) {
            (Some(Trial::Refused(reason)), _) => refused = refused.or(Some(reason)),
            (Some(Trial::Accepted), Some(join)) => join.login = None,
            _ => {}
        }
        let (Some(checks), Some(check)) = (registered.checks, &mut next.check) else { continue };
        step.outcome.warnings.extend(warning_lines(&checks));
        let unmet = unmet(checks);
        // Names may have been skipped while /etc/hosts was about to change.
        check.left =
            Some(unmet.iter().map(|found| found.id.clone()).chain(["names-resolve".to_owned()]).collect());
        found.push((part, unmet));
    }
    verdict(planned, &found, true)?;
    if let Some(reason) = refused {
        return Err(Failure::new(reason));
    }
    if let Some(first) = planned.first().filter(|_| planned.phase == Phase::Form) {
        claim::take(step, first)?;
    }
    step.say("every node has passed");
    plan.into_fields(step.args.run_id.as_deref())
}

/// Checks a prepared node for what had not passed, or for all where another controller has changed the cluster meanwhile.
pub(crate) fn again(step: &mut Step<'_>, part: &Part, is_outdated: bool) -> Result<Vec<Finding>, Failure> {
    #[derive(Deserialize)]
    struct Checked {
        checks: Vec<Finding>,
    }

    let Some(check) = part.check.as_ref().filter(|_| !step.is_check) else { return Ok(Vec::new()) };
    let (plan, variables) = (step.plan()?, part.variables()?);
    let peers =
        step.args.peers.as_ref().ok_or_else(|| Failure::new("this step needs the option \"peers\""))?;
    let outcome = step.ask(pve_preflight::spec::Args {
        cluster_name: plan.cluster_name.clone(),
        node: Some(part.node.name.clone()),
        nodes: Some(peers.iter().map(Into::into).collect()),
        purpose: plan.purpose_of(part).into(),
        bridges: variables.pve_bridges.clone().into(),
        ports: variables.pve_ports.clone(),
        method: Some(variables.checked_method().word()),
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
    step.say(outcome.msg.lines().next().unwrap_or_default());
    let Checked { checks } = read(&outcome.data)?;
    step.outcome.warnings.extend(warning_lines(&checks));
    Ok(unmet(checks))
}

fn unmet(mut checks: Vec<Finding>) -> Vec<Finding> {
    checks.retain(|check| matches!(check.status, Status::Failed | Status::CouldNotCheck));
    checks
}

/// Fails with a table of the checks that stop the run. Nodes with the same finding share a row.
pub(crate) fn verdict(
    plan: &Plan,
    found: &[(&Part, Vec<Finding>)],
    may_postpone: bool,
) -> Result<(), Failure> {
    let is_postponed = |part: &Part, id: &str| may_postpone && part.postponed.iter().any(|other| other == id);
    let rows = || found.iter().flat_map(|(part, unmet)| unmet.iter().map(move |row| (*part, row)));
    let is_any_closed = rows().any(|(part, row)| {
        row.status == Status::Failed && CLOSING.contains(&row.id.as_str()) && is_postponed(part, &row.id)
    });
    let mut table: Vec<(Vec<&str>, &Finding)> = Vec::new();
    for (part, row) in rows().filter(|(_, row)| row.severity == Severity::Error) {
        if is_postponed(part, &row.id) || is_any_closed && row.id == REACHING {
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
        lines.extend((!row.hint.is_empty()).then(|| line("", "", &format!("to do: {}", row.hint))));
    }
    Err(refusal(&plan.cluster_name, &lines))
}

/// The reasons stand above the failure, once.
pub(crate) fn refusal(cluster_name: &str, reasons: &[String]) -> Failure {
    Failure::new(format!("{cluster_name} was not formed: the reasons are above"))
        .with("shown", reasons.join("\n"))
}
