//! The checks of each node, and the one verdict on all of them. Which checks may fail for now is the plan's to say.

use std::collections::BTreeMap;

use ansible_module::Failure;
use pve::Node;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::password::{self, Trial};
use super::plan::{Job, Part, Phase, Plan, refusal};
use super::step::{Fields, Step, read};

/// Checks that find a node's own ports closed: the other nodes then can't reach it either.
const CLOSING: [&str; 2] = ["packet-filter-open", "pve-firewall-open"];
const REACHING: &str = "peer-ports-reachable";

/// The checks that have not passed on a node.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(super) struct Checked {
    unproven: Vec<Row>,
    password: Trial,
}

#[derive(Clone, Deserialize, Serialize)]
struct Row {
    id: String,
    severity: String,
    status: String,
    finding: String,
    hint: String,
}

/// Checks this node. It fails only for package sources that it can't have: the checks are judged for all nodes at once.
pub(super) fn check(node: &Node, step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, part) = (step.plan()?, step.part()?);
    step.ask(part, Job::CheckSources, json!({ "nodes": plan.nodes }))?;
    let password = password::try_it(node, step)?;
    let checked = run(step, part, Job::Check)?.map(|checked| Checked { password, ..checked });
    Ok(step.sharing(checked))
}

/// Runs the checks of a job; nothing where the plan does not have it.
pub(super) fn run(step: &mut Step<'_>, part: &Part, job: Job) -> Result<Option<Checked>, Failure> {
    let (msg, data) = match step.ask(part, job, json!({ "nodes": step.plan()?.peers })) {
        Ok(None) => return Ok(None),
        Ok(Some(outcome)) => (outcome.msg, outcome.data),
        Err(failure) => (failure.msg, failure.data),
    };
    step.say(msg.lines().next().unwrap_or_default());
    let mut unproven: Vec<Row> = match data.get("checks") {
        Some(checks) => read(checks, "checks")?,
        None => vec![Row {
            id: "preflight".to_owned(),
            severity: "error".to_owned(),
            status: "could_not_check".to_owned(),
            finding: msg,
            hint: String::new(),
        }],
    };
    unproven.retain(|row| row.status == "failed" || row.status == "could_not_check");
    Ok(Some(Checked { unproven, password: Trial::NotMade }))
}

/// Refuses if a check has failed on any node. Else it notes what is left to prove, and claims the node at which controllers meet.
pub(super) fn judge(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let mut plan = step.plan()?.clone();
    let mut found = Vec::new();
    for part in &plan.parts {
        found.extend(step.shared::<Checked>(&part.host)?.map(|checked| (part, checked)));
    }
    verdict(&plan, &found, true)?;
    for (_, checked) in &found {
        if let Trial::Refused(reason) = &checked.password {
            return Err(Failure::new(reason));
        }
    }
    let left: BTreeMap<String, Checked> =
        found.into_iter().map(|(part, left)| (part.host.clone(), left)).collect();
    for part in &mut plan.parts {
        if left.get(&part.host).is_some_and(|left| left.password == Trial::Accepted) {
            part.login = None;
        }
        if let (Some(left), Some(rest)) = (left.get(&part.host), part.jobs.get_mut(&Job::CheckRest)) {
            // Names may have been skipped while /etc/hosts was about to change.
            let ids = left.unproven.iter().map(|row| row.id.as_str()).chain(["names-resolve"]);
            rest.insert("only".to_owned(), ids.collect::<Value>());
        }
    }
    if let Some(first) = plan.first().filter(|_| plan.phase == Phase::Form) {
        step.ask(first, Job::Claim, json!({}))?;
    }
    step.say("every node has passed");
    Ok(plan.into_fields())
}

/// Fails with a table of the checks that stop the run. Nodes with the same finding share a row.
pub(super) fn verdict(plan: &Plan, found: &[(&Part, Checked)], may_postpone: bool) -> Result<(), Failure> {
    let is_postponed = |part: &Part, id: &str| may_postpone && part.postponed.iter().any(|other| other == id);
    let rows =
        || found.iter().flat_map(|(part, checked)| checked.unproven.iter().map(move |row| (*part, row)));
    let is_any_closed = rows().any(|(part, row)| {
        row.status == "failed" && CLOSING.contains(&row.id.as_str()) && is_postponed(part, &row.id)
    });
    let mut table: Vec<(Vec<&str>, &Row)> = Vec::new();
    for (part, row) in rows().filter(|(_, row)| row.severity == "error") {
        if is_postponed(part, &row.id) || is_any_closed && row.id == REACHING {
            continue;
        }
        match table.iter_mut().find(|(_, other)| other.id == row.id && other.finding == row.finding) {
            Some((names, _)) => names.push(&part.name),
            None => table.push((vec![&part.name], row)),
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
