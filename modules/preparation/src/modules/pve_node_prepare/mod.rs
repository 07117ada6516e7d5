//! `pve_node_prepare`: supplies what a node lacks to be part of a cluster. One look, then one write.

pub mod spec;

use std::time::Duration;

use ansible_module::{Diff, Failure, Module, Outcome};
use host::{Deadline, Node};
use module_support::steps::Steps;
use tools::names;

use crate::prepare::firewall::{self, Opening};
use crate::prepare::{self, Lack, Request};
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| run(&Node::real(), call.args()?, call.check_mode) };

/// How long each small program may take while the node is looked at.
const TOOL_LIMIT: Duration = Duration::from_secs(10);

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let mut steps = Steps::start(node);
    let ended = look_and_supply(node, is_check, args, &mut steps);
    steps.close(node, ended)
}

fn look_and_supply(node: &Node, is_check: bool, args: Args, steps: &mut Steps) -> anyhow::Result<Outcome> {
    names::is_root(node)?;
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let ports = args.ports();
    let sources = args.sources();
    let is_trial = args.trial;
    let is_script_due = args.script_mark.as_ref().is_some_and(|mark| !node.exists(mark));
    let request = Request::from(args);
    let lack = steps.attempt(node, "look", || prepare::look(node, &request, TOOL_LIMIT))?;
    let look_at_ports = || match &ports {
        Some(ports) => firewall::look(node, ports, &sources, TOOL_LIMIT).map(Some),
        None => Ok(None),
    };
    let opening = steps.attempt(node, "look at the open ports", look_at_ports)?;
    if opening.as_ref().is_some_and(|opening| opening.is_postponed) {
        steps
            .warnings
            .push("the datacenter firewall's rules are updated only once this node has quorum".to_owned());
    }
    let is_closed = opening.as_ref().is_some_and(Opening::is_needed);
    let supplied = describe(&lack, is_closed);
    let mut outcome = Outcome::new(!supplied.is_empty(), sentence(&supplied, is_check));
    if !supplied.is_empty() && !is_check {
        let notes = steps.attempt(node, "supply", || prepare::supply(node, &request, &lack, deadline))?;
        outcome = notes.iter().fold(outcome, Outcome::warn);
        if let Some(opening) = opening.as_ref().filter(|opening| opening.is_needed()) {
            if is_trial {
                steps.attempt(node, "put the open ports on trial", || opening.begin_trial(node))?;
            }
            steps.attempt(node, "open the ports", || opening.apply(node, deadline.left(node)))?;
        }
    }
    let on_trial = if is_check { None } else { firewall::trial::settle(node)? }.unwrap_or_default();
    outcome = diffs(&lack, opening.as_ref()).into_iter().fold(outcome, Outcome::diff);
    Ok(outcome.with("supplied", supplied).with("is_script_due", is_script_due).with("on_trial", on_trial))
}

/// What is lacking, a line each.
fn describe(lack: &Lack, is_closed: bool) -> Vec<String> {
    let mut lines: Vec<String> = lack.repositories.iter().map(|file| file.path.clone()).collect();
    if !lack.packages.is_empty() {
        lines.push(format!("packages {}", lack.packages.join(", ")));
    }
    lines.extend(lack.files.iter().map(|file| file.path.clone()));
    if lack.clock.is_some() {
        lines.push("a time service".to_owned());
    }
    if is_closed {
        lines.push("open ports".to_owned());
    }
    lines
}

fn sentence(supplied: &[String], is_check: bool) -> String {
    match (supplied.is_empty(), is_check) {
        (true, _) => "the node has what it needs".to_owned(),
        (false, true) => format!("to be supplied: {}", supplied.join(", ")),
        (false, false) => format!("supplied: {}", supplied.join(", ")),
    }
}

fn diffs(lack: &Lack, opening: Option<&Opening>) -> Vec<Diff> {
    let ports = opening.map(|opening| opening.changes.as_slice()).unwrap_or_default();
    let files = lack.repositories.iter().chain(&lack.files).chain(ports);
    let mut diffs: Vec<Diff> =
        files.map(|file| Diff::text(&file.path, file.before.as_str(), file.after.as_str())).collect();
    if !lack.packages.is_empty() {
        diffs.push(Diff::text("packages", "", lack.packages.join("\n") + "\n"));
    }
    if let Some(state) = &lack.clock {
        diffs.push(Diff::text("clock", format!("{state}\n"), "kept by a time service\n"));
    }
    diffs
}

#[cfg(test)]
mod tests;
