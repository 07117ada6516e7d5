//! From the looks at all nodes to the plan, or to the reasons against it. Pure: calls only modules that look at nothing but their
//! arguments. Who creates the cluster and who joins it is decided in `pve::cluster::plan`.

mod document;
mod jobs;
mod joins;
mod preview;
mod spelling;
mod variables;

use ansible_module::{Diff, Failure, Outcome};
use pve::cluster::effects;
use pve::formats::facts::{ClusterState, NodeFacts};
use pve::formats::inventory;
use serde::Deserialize;
use serde_json::{Value, json};

use super::look::{self, Look};
use super::step::{Fields, Step, field, fields, read};
use super::{check, probe};
use crate::{pve_cluster_plan_info, pve_inventory_info};
pub(super) use document::{Job, Part, Phase, Plan};
use variables::{Method, Variables};

/// A host that has answered.
struct Host {
    host: String,
    name: String,
    look: Look,
    variables: Variables,
    facts: NodeFacts,
}

/// What `pve_cluster_plan_info` has decided.
#[derive(Default, Deserialize)]
struct Decided {
    plan: Fields,
    primary: Option<String>,
    joins: Vec<String>,
    waves: Vec<Vec<String>>,
    nodes: Vec<Fields>,
    peers: Vec<Value>,
    members: Vec<String>,
    absent: Vec<String>,
    behind: Vec<String>,
    disarms_ha: bool,
    outgrown: Vec<String>,
    forecast: Vec<Value>,
    notes: Vec<String>,
    report: Vec<String>,
}

impl Decided {
    fn creates(&self, name: &str) -> bool {
        self.plan.get(name).is_some_and(|decision| decision["action"] == "create")
    }

    fn is_creating(&self) -> bool {
        self.primary.as_ref().is_some_and(|name| self.creates(name))
    }

    fn is_forming(&self) -> bool {
        self.is_creating() || !self.joins.is_empty()
    }

    fn node(&self, name: &str) -> Value {
        self.nodes.iter().find(|node| node["name"] == name).cloned().into()
    }

    /// Why nodes are refused; those with the same reason share a line.
    fn refusals(&self) -> Vec<String> {
        let mut reasons: Vec<(Vec<&str>, &str)> = Vec::new();
        for (name, decision) in self.plan.iter().filter(|(_, decision)| decision["action"] == "refuse") {
            let reason = decision["reason"].as_str().unwrap_or_default();
            match reasons.iter_mut().find(|(_, other)| *other == reason) {
                Some((names, _)) => names.push(name),
                None => reasons.push((vec![name], reason)),
            }
        }
        reasons.iter().map(|(names, reason)| format!("{}: {reason}", names.join(", "))).collect()
    }
}

/// All that the jobs of a host follow from.
struct Situation<'a> {
    hosts: &'a [Host],
    decided: &'a Decided,
    passed: &'a [Phase],
    is_check: bool,
    has_returned: bool,
    /// Every host of the group has answered.
    is_whole: bool,
    /// An earlier run has left a creation or join unfinished.
    is_unsettled: bool,
    /// The links can be measured: all nodes answer each other for that.
    is_probed: bool,
}

/// Makes the plan. After another one of this run it goes on from there; under the claim it judges what the nodes found there.
pub(super) fn plan(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let earlier = step.args.plan.as_ref();
    let (hosts, nodes) = hosts(step)?;
    let first =
        hosts.first().ok_or_else(|| Failure::new("no host has answered: run the step \"look\" first"))?;
    let cluster_name = &first.variables.inventory.cluster_name;
    let decided = decide(step, &hosts, &nodes)?;
    spelling::refuse_lasting(&hosts, &decided)?;
    let mut shown = Vec::new();
    if earlier.is_none() && first.variables.cluster.is_some() {
        shown = preview::lines(cluster_name, &hosts, &decided)?;
    }
    match earlier.filter(|earlier| earlier.phase == Phase::Form && decided.is_forming()) {
        Some(claimed) => shown = [decided.report.clone(), judge(step, claimed, &hosts)?].concat(),
        None if !decided.is_forming() && earlier.is_none() => shown.extend_from_slice(&decided.notes),
        None => {}
    }

    let passed: Vec<Phase> =
        earlier.iter().flat_map(|earlier| earlier.passed.iter().copied().chain([earlier.phase])).collect();
    let was_behind =
        |earlier: &Plan| earlier.has_returned || earlier.phase == Phase::Ready && !earlier.facts.is_empty();
    let is_probed = |host: &Host| host.variables.cluster.as_ref().is_some_and(|cluster| cluster.pve_probe);
    let situation = Situation {
        hosts: &hosts,
        decided: &decided,
        passed: &passed,
        is_check: step.is_check,
        has_returned: earlier.is_some_and(was_behind),
        is_whole: hosts.len() == nodes.len(),
        is_unsettled: first.variables.cluster.is_some()
            && hosts.iter().any(|host| unsettled(&host.facts).is_some()),
        is_probed: !step.is_check && hosts.len() > 1 && hosts.iter().all(is_probed),
    };
    let parts: Vec<Part> = hosts.iter().map(|host| jobs::part(&situation, host)).collect();
    if let Some(host) = hosts.iter().zip(&parts).find_map(|(host, part)| lacks_password(host, part)) {
        return Err(Failure::new(format!(
            "the join method of {host} needs pve_join_password, root's password on the members: keep it in a vault, or use \
             pve_join_method=brokered, which needs none"
        )));
    }
    // Without a member that they could ask, these joins say nothing themselves.
    if step.is_check
        && earlier.is_none()
        && parts.iter().any(|part| part.is_joining && !part.jobs.contains_key(&Job::Join))
    {
        step.outcome.diff.push(Diff::text(
            "what changes on each node that joins",
            "",
            effects::OF_JOIN.concat(),
        ));
    }
    let mut expected = Vec::new();
    for name in decided.members.iter().chain(decided.plan.keys()).chain(&decided.absent) {
        expected.extend((!expected.contains(name)).then(|| name.clone()));
    }
    let plan = Plan {
        cluster_name: cluster_name.clone(),
        phase: phase(&situation, &parts),
        has_returned: situation.has_returned,
        absent: decided
            .absent
            .iter()
            .filter(|name| hosts.iter().all(|host| host.name != **name))
            .cloned()
            .collect(),
        nodes: nodes.iter().map(with_public_facts).collect(),
        facts: if decided.behind.is_empty() { Vec::new() } else { nodes },
        passed,
        parts,
        expected,
        tolerated_failures: decided
            .forecast
            .last()
            .map(|last| read(&last["after"]["tolerated_failures"], "the forecast"))
            .transpose()?,
        primary: decided.primary,
        waves: decided.waves,
        peers: decided.peers,
    };
    let mut result = plan.into_fields();
    result.extend(fields(json!({ "shown": (!shown.is_empty()).then(|| shown.join("\n")) })));
    Ok(result)
}

/// The reasons stand above the failure, once.
pub(super) fn refusal(cluster_name: &str, reasons: &[String]) -> Failure {
    Failure::new(format!("{cluster_name} was not formed: the reasons are above"))
        .with("shown", reasons.join("\n"))
}

/// What must be the same under the claim for a plan to hold.
pub(super) fn standing(facts: &NodeFacts) -> String {
    let version = facts.cluster.as_ref().map(|cluster| cluster.config_version);
    json!([facts.state, version, facts.operation.as_ref().map(|operation| &operation.kind)]).to_string()
}

/// The hosts that have answered, and all nodes of the inventory with what was found on them.
fn hosts(step: &mut Step<'_>) -> Result<(Vec<Host>, Vec<Value>), Failure> {
    let mut written = step.args.hosts.clone().unwrap_or_default();
    let mut looks: Vec<Option<Look>> = Vec::new();
    for host in &mut written {
        let mut look: Option<Look> = step.shared(host["host"].as_str().unwrap_or_default())?;
        if let Some(look) = &mut look {
            host["info"] = look.facts.take();
        }
        looks.push(look);
    }
    valid(&written, &looks)?;
    let Some(first) = looks.iter().flatten().next() else { return Ok((Vec::new(), Vec::new())) };
    let args = json!({ "cluster_name": first.variables["inventory"]["cluster_name"], "hosts": written });
    let completed = step.call(&pve_inventory_info::MODULE, args)?;
    let mut nodes: Vec<Value> = read(&field(Some(completed), "nodes"), "nodes")?;
    let mut hosts = Vec::new();
    for ((node, mut written), look) in nodes.iter_mut().zip(written).zip(looks) {
        node["host"] = written["host"].clone();
        // Facts of a host that is not in this run are those of an earlier play.
        let Some(look) = look else { continue };
        node["info"] = written["info"].take();
        hosts.push(Host {
            host: read(&node["host"], "a host")?,
            name: read(&node["name"], "a name")?,
            variables: read(&look.variables, "variables")?,
            facts: read(&node["info"], "facts")?,
            look,
        });
    }
    Ok((hosts, nodes))
}

/// Refuses variables that the controller found wrong; hosts with the same mistake share a line.
fn valid(written: &[Value], looks: &[Option<Look>]) -> Result<(), Failure> {
    let mut mistakes: Vec<(Vec<&str>, &str)> = Vec::new();
    for (host, look) in written.iter().zip(looks) {
        let host = host["host"].as_str().unwrap_or_default();
        let invalid = look.as_ref().and_then(|look| look.variables["invalid"].as_array());
        for text in invalid.into_iter().flatten().filter_map(Value::as_str) {
            match mistakes.iter_mut().find(|(_, other)| *other == text) {
                Some((hosts, _)) => hosts.push(host),
                None => mistakes.push((vec![host], text)),
            }
        }
    }
    let line = |(hosts, text): &(Vec<&str>, &str)| {
        let cause = inventory::comment_in(text).map(|cause| format!(": {cause}")).unwrap_or_default();
        format!("{}: {text}{cause}", hosts.join(", "))
    };
    let lines: Vec<String> = mistakes.iter().map(line).collect();
    match lines.is_empty() {
        true => Ok(()),
        false => {
            Err(Failure::new(format!("nothing was changed: correct these variables\n{}", lines.join("\n"))))
        }
    }
}

/// What becomes of the cluster; nothing where only `node_prepare` is at work.
fn decide(step: &mut Step<'_>, hosts: &[Host], nodes: &[Value]) -> Result<Decided, Failure> {
    let Some(Variables { inventory, cluster: Some(cluster), .. }) = hosts.first().map(|host| &host.variables)
    else {
        return Ok(Decided::default());
    };
    let mut methods = hosts.iter().filter_map(|host| host.variables.cluster.as_ref());
    let is_brokered = methods.all(|cluster| cluster.pve_join_method == Method::Brokered);
    let args = json!({
        "cluster_name": inventory.cluster_name,
        "nodes": nodes,
        "primary": cluster.pve_primary,
        "token_coefficient": cluster.pve_token_coefficient,
        "link_networks": inventory.pve_links,
        "wave_limit": if is_brokered { cluster.pve_join_wave.clone() } else { 1.into() },
        "disarm_ha": cluster.pve_ha_disarm,
        "fail_on_refuse": false,
    });
    let outcome = step.call(&pve_cluster_plan_info::MODULE, args)?;
    // Check mode shows what would change once.
    let is_first = step.args.plan.is_none();
    let outcome = if is_first { outcome } else { Outcome { changed: false, diff: Vec::new(), ..outcome } };
    let decided: Decided = read(&step.adopt(outcome).into(), "the plan of the cluster")?;
    match decided.refusals().as_slice() {
        [] => Ok(decided),
        reasons => Err(refusal(&inventory.cluster_name, reasons)),
    }
}

/// Refuses what the nodes found under the claim; else returns the table of their links.
fn judge(step: &mut Step<'_>, claimed: &Plan, hosts: &[Host]) -> Result<Vec<String>, Failure> {
    let checked = |host: &Host| {
        Some((claimed.parts.iter().find(|part| part.host == host.host)?, host.look.checked.clone()?))
    };
    check::verdict(claimed, &hosts.iter().filter_map(checked).collect::<Vec<_>>(), false)?;
    probe::verdict(
        step,
        claimed,
        &hosts.iter().filter_map(|host| host.look.measured.as_ref()).collect::<Vec<_>>(),
    )
}

/// No phase that ends in another plan comes twice.
fn phase(situation: &Situation<'_>, parts: &[Part]) -> Phase {
    let is_new = |phase| !situation.passed.contains(&phase);
    let is_unready = |part: &Part| part.runs_script || part.jobs.contains_key(&Job::Return);
    if situation.is_unsettled && !situation.is_check && is_new(Phase::Resume) {
        Phase::Resume
    } else if parts.iter().any(is_unready) && is_new(Phase::Ready) {
        Phase::Ready
    } else if situation.decided.is_forming() {
        Phase::Form
    } else if parts.iter().any(|part| part.jobs.contains_key(&Job::CheckSources)) {
        Phase::Sources
    } else {
        Phase::Keep
    }
}

/// The job that ends a creation or join that goes on, or whose process was killed.
fn unsettled(facts: &NodeFacts) -> Option<Job> {
    match facts.operation.as_ref()?.kind.as_str() {
        "join" => Some(Job::SettleJoin),
        "create" if facts.state == ClusterState::Member => Some(Job::SettleCreation),
        _ => None,
    }
}

fn lacks_password<'a>(host: &'a Host, part: &Part) -> Option<&'a str> {
    let is_given = host.variables.cluster.as_ref()?.pve_join_password;
    (part.needs_password && !is_given).then_some(&host.host)
}

fn with_public_facts(node: &Value) -> Value {
    let mut node = node.clone();
    if let Some(facts) = node.get_mut("info").filter(|facts| facts.is_object()) {
        *facts = look::public(facts);
    }
    node
}
