//! `pve_link_probe_info`: measures the links from this node to the responders on all other nodes.

pub mod spec;

use std::time::Duration;

use ansible_module::{Module, ModuleResult, Outcome};
use host::{Deadline, Node};
use module_support::steps::{Steps, WorkResult};

use crate::link_probe::datagram::Key;
use crate::link_probe::measure::{self, Request};
use crate::link_probe::{Limits, Listener, Path};
use crate::modules::probing::{own_name, parse_results};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let mut steps = Steps::start(node);
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let result = probe(node, args, check_mode, deadline, &mut steps);
    steps.finish(node, result)
}

fn probe(
    node: &Node,
    args: Args,
    check_mode: bool,
    deadline: Deadline,
    steps: &mut Steps,
) -> WorkResult<Output> {
    let request = Request {
        limits: Limits { latency: f64::from(args.latency_limit), loss: f64::from(args.loss_limit) },
        own_name: own_name(node, args.node)?,
        listeners: parse_results(&args.listeners, Listener::from_json),
        key: Key::new(args.key)?,
        count: args.count,
    };
    if check_mode && request.listeners.is_empty() {
        return Ok(Outcome::unchanged("nothing was measured because no responder is started in check mode")
            .returning(Output { row: None }));
    }
    let row = steps.attempt(node, "measure the links", || measure::measure(node, &request, deadline))?;
    let answered: Vec<&Path> = row.paths.iter().filter(|path| path.answered > 0).collect();
    let medians = answered.iter().filter_map(|path| Some(path.round_trip.as_ref()?.median));
    let latency_summary =
        medians.reduce(f64::max).map(|median| format!(", highest median round-trip time {median:.2} ms"));
    let msg = format!(
        "{}: replies received on {} of {} paths{}",
        row.node,
        answered.len(),
        row.paths.len(),
        latency_summary.unwrap_or_default()
    );
    Ok(Outcome::unchanged(msg).returning(Output { row: Some(row) }))
}
