//! `pve_provision_info`: reports how far the nodes are that are being installed, and waits for a change of it.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, Outcome};
use host::{Deadline, Node, Progress};
use module_support::steps::Steps;
use serde_json::{Value, json};

use crate::provision::order::{self, Phase};
use crate::provision::unit;
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| run(&Node::real(), call.args()?, call.check_mode) };

/// How often the orders are read.
const LOOK: Duration = Duration::from_secs(1);

/// How the nodes are at one moment.
#[derive(Default)]
struct Facts {
    nodes: Vec<Value>,
    lines: Vec<String>,
    is_over: bool,
}

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, _is_check: bool) -> Result<Outcome, Failure> {
    let mut steps = Steps::start(node);
    let seen = steps.attempt(node, "wait for the nodes", || await_change(node, &args))?;
    let msg =
        if seen.lines.is_empty() { "no node is to be installed".to_owned() } else { seen.lines.join("; ") };
    let outcome = Outcome::unchanged(msg).with("nodes", seen.nodes).with("lines", seen.lines);
    steps.finish(node, Ok::<_, Failure>(outcome.with("is_over", seen.is_over)))
}

fn await_change(node: &Node, args: &Args) -> anyhow::Result<Facts> {
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let wait = |deadline: Deadline, seen: &[String]| {
        deadline.wait(node, "a change", LOOK, || {
            let facts = look(node, &args.nodes)?;
            Ok(match facts.is_over || facts.lines != seen || deadline.is_expired(node) {
                true => Progress::Done(facts),
                false => Progress::Pending(facts.lines.join("; ")),
            })
        })
    };
    let facts = wait(deadline, &args.seen)?;
    if facts.is_over || args.interval == 0 {
        return Ok(facts);
    }
    // Changes seldom come alone.
    let soon = deadline.within(node, Duration::from_secs(args.interval));
    soon.wait(node, "further changes", LOOK, || {
        let facts = look(node, &args.nodes)?;
        Ok(match facts.is_over || soon.is_expired(node) {
            true => Progress::Done(facts),
            false => Progress::Pending(facts.lines.join("; ")),
        })
    })
}

fn look(node: &Node, names: &[String]) -> anyhow::Result<Facts> {
    let now = order::now(node);
    let mut facts = Facts { is_over: true, ..Facts::default() };
    for order in unit::orders(node)?.iter().filter(|order| names.is_empty() || names.contains(&order.name)) {
        let (phase, detail) = (order.phase(now), order.detail(now));
        let status = json!(phase);
        facts.is_over &= matches!(phase, Phase::Ready | Phase::Failed);
        facts.lines.push(format!("{}: {}, {detail}", order.name, status.as_str().unwrap_or_default()));
        facts.nodes.push(json!({
            "name": order.name,
            "status": status,
            "detail": detail,
            "address": order.address,
            "host_keys": order.host_keys,
            "is_installed": order.reported.is_some(),
        }));
    }
    Ok(facts)
}
