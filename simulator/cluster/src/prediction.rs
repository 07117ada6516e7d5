//! Predicts what a fault does when it strikes at a step of an operation. Real nodes can find the same moment in the
//! operation's journal, so the prediction can be checked in the lab or on Proxmox VE.

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use crate::node::corosync::Config;
use crate::node::pmxcfs::{SHARED_CONF, guest_of};
use crate::world::World;
use crate::{Case, Fault, Scenario};

const JOURNALS: &str = "/var/lib/sddc-pve/operations";

/// The moment at which an operation has recorded a step in its journal, but has not changed anything in that step.
pub struct Moment<'a> {
    /// The node on which the operation runs.
    pub node: &'a str,
    /// The kind of operation, such as `join`.
    pub operation: &'a str,
    /// The beginning of the step's name.
    pub step: &'a str,
}

/// Runs the case in which a fault strikes at a moment. Returns its starting state, its playbook runs and its final state.
pub fn predict(scenario: &str, fault: &str, moment: &Moment<'_>) -> anyhow::Result<Value> {
    let scenario = Scenario::named(scenario).with_context(|| format!("there is no scenario {scenario:?}"))?;
    let (number, id) = moment.find(scenario)?;
    let case: Case = format!("{}/{fault}@{number}", scenario.name).parse()?;
    let (report, world) = case.run_and_keep_world();
    ensure!(report.violations.is_empty(), "{case} fails in the simulator: {}", report.violations.join("; "));
    let victim = match case.faults[0].0 {
        Fault::PeerPowerLoss => report.trace.iter().find_map(|line| node_event(line, "loses power")),
        _ => Some((moment.node, "")),
    };
    let node = world.nodes.iter().position(|node| node.name == moment.node);
    let journal = node.and_then(|node| world.journal(node, &format!("{id}.json")));
    Ok(json!({
        "case": case.to_string(),
        "nodes": world.nodes.iter().map(|node| &node.name).collect::<Vec<_>>(),
        "start": state(&scenario.starting_state()),
        "variables": scenario.play().extra_vars,
        "victim": victim.context("no other node lost power")?.0,
        "runs": runs(&report.trace),
        "operation_state": journal.with_context(|| format!("{case} leaves no journal of {id}"))?["state"],
        "end": state(&world),
    }))
}

impl Moment<'_> {
    /// Returns the number of the operation's first effect after this moment, and the operation's ID.
    fn find(&self, scenario: &'static Scenario) -> anyhow::Result<(usize, &'static str)> {
        let Self { node, operation, step } = self;
        let mut effects = scenario.effects().iter().enumerate().filter(|(_, effect)| effect.node == *node);
        let recorded = effects.find_map(|(_, effect)| {
            let (id, name) =
                effect.description.split_once(&format!("{JOURNALS} for "))?.1.split_once(" at ")?;
            (id.contains(&format!("-{operation}-")) && name.starts_with(step))
                .then_some((&effect.process, id))
        });
        let next = recorded.and_then(|(process, id)| {
            effects.find(|(_, effect)| effect.process == *process).map(|(number, _)| (number, id))
        });
        next.with_context(|| format!("in {}, no {operation} on {node} has the step {step:?}", scenario.name))
    }
}

impl World {
    /// Returns the text that follows a directory in the description of its fsync. For the journals, it names the latest
    /// operation and its current step.
    pub(crate) fn step_note(&self, node: usize, directory: &str) -> Option<String> {
        let names = (directory == JOURNALS).then(|| self.list(node, JOURNALS))?.ok()?;
        let journal = self.journal(node, names.iter().max()?)?;
        let step = journal["steps"].as_array()?.last()?;
        Some(format!(" for {} at {}", journal["id"].as_str()?, step["name"].as_str()?))
    }

    fn journal(&self, node: usize, file: &str) -> Option<Value> {
        serde_json::from_str(&self.text(node, &format!("{JOURNALS}/{file}"))?).ok()
    }
}

/// Describes the cluster and the guests.
fn state(world: &World) -> Value {
    let nodes = 0..world.nodes.len();
    let config = nodes.clone().find_map(|node| Config::parse(&world.text(node, SHARED_CONF)?));
    let members = config.as_ref().map_or(&[][..], |config| &config.members);
    let mut guests = Vec::new();
    for (name, pmxcfs) in nodes.filter_map(|node| Some((&world.nodes[node].name, world.pmxcfs(node)?))) {
        let files = pmxcfs.database.tree.iter();
        let own = files.filter(|(path, _)| guest_of(path).is_some_and(|(owner, ..)| owner == name));
        guests.extend(own.map(|(path, file)| json!({"node": name, "path": &**path, "config": file.text()})));
    }
    json!({
        "members": members.iter().map(|member| &member.name).collect::<Vec<_>>(),
        "link_count": members.first().map_or(0, |member| member.links.len()),
        "config_version": config.as_ref().map(|config| config.version),
        "guests": guests,
    })
}

/// Lists the playbook runs in a trace, each with the commands that were run before it because a failure advised them.
fn runs(trace: &[String]) -> Vec<Value> {
    let (mut runs, mut commands) = (Vec::new(), Vec::new());
    for line in trace {
        if let Some((playbook, result)) = line.strip_prefix("PLAYBOOK ").and_then(|rest| rest.split_once(' '))
        {
            let advice = std::mem::take(&mut commands);
            runs.push(
                json!({"advice": advice, "playbook": playbook, "failure": result.strip_prefix("fails: ")}),
            );
        } else if let Some((node, command)) = node_event(line, "ADVICE ") {
            commands.push(json!({"node": node, "command": command}));
        }
    }
    runs
}

/// Returns the node and the rest of a line of the trace, if the line's text begins with `prefix`.
fn node_event<'a>(line: &'a str, prefix: &str) -> Option<(&'a str, &'a str)> {
    let (node, text) = line.trim_start().split_once(' ')?.1.split_once(' ')?;
    Some((node, text.strip_prefix(prefix)?))
}
