//! `pve_link_probe`: starts and stops the responder that other nodes use to measure the corosync links.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult, Outcome, Returns};
use host::{Deadline, Node};
use module_support::steps::{Steps, Timing, WorkResult};
use tools::names;

use crate::link_probe::datagram::Key;
use crate::link_probe::{Listener, unit};
use crate::modules::probing::own_name;
use crate::modules::{pve_link_findings_info, pve_link_probe_info};
use spec::{Args, Output, State};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let mut steps = Steps::start(node);
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let result = match args.state {
        State::Listening => start_responder(node, args, check_mode, deadline, &mut steps),
        State::Probed => {
            let result = pve_link_probe_info::run(node, args.into(), check_mode);
            return embed(result, |probed| Output { probed: Some(probed), ..Output::default() });
        }
        State::Absent => stop_responder(node, check_mode, deadline, &mut steps),
        State::Compared => {
            let result = pve_link_findings_info::run(node, args.into(), check_mode);
            return embed(result, |compared| Output { compared: Some(compared), ..Output::default() });
        }
    };
    steps.finish(node, result)
}

/// Returns the result of another module as a part of this module's result.
fn embed<R: Returns<Shared = Timing>>(
    result: ModuleResult<R>,
    wrap: fn(R) -> Output,
) -> ModuleResult<Output> {
    match result {
        Ok(Outcome { changed, msg, diff, warnings, output, shared }) => {
            Ok(Outcome { changed, msg, diff, warnings, output: output.map(wrap), shared })
        }
        Err(Failure { msg, changed, warnings, output, shared }) => Err(Failure {
            msg,
            changed,
            warnings,
            output: output.map(|output| Box::new(wrap(*output))),
            shared,
        }),
    }
}

fn output(listener: Option<Listener>) -> Output {
    Output { listener: Some(listener), ..Output::default() }
}

fn start_responder(
    node: &Node,
    args: Args,
    check_mode: bool,
    deadline: Deadline,
    steps: &mut Steps,
) -> WorkResult<Output> {
    names::ensure_root(node)?;
    let node_name = own_name(node, args.node)?;
    let key = Key::new(args.key.unwrap_or_default())?;
    let links = args.links.unwrap_or_default();
    anyhow::ensure!(
        !links.is_empty(),
        "the option \"links\" is empty: specify at least the address of link 0"
    );
    if check_mode {
        let message = format!("{node_name} would listen on {} link(s) for {} s", links.len(), args.lifetime);
        return Ok(Outcome::new(true, message).returning(output(None)));
    }
    let _lock = if args.replace { None } else { Some(unit::lock(node, deadline)?) };
    if !args.replace && unit::is_running(node) {
        return Ok(Outcome::unchanged(format!("another run is measuring the links of {node_name}")));
    }
    let listener = steps.attempt(node, "start the responder", || {
        unit::start(node, &node_name, links, &key, args.lifetime, deadline)
    })?;
    let ports: Vec<String> =
        listener.links.iter().map(|endpoint| format!("{} UDP {}", endpoint.address, endpoint.port)).collect();
    let fallback_links: Vec<String> = listener
        .links
        .iter()
        .filter(|endpoint| endpoint.is_fallback_port)
        .map(|endpoint| endpoint.number.to_string())
        .collect();
    let fallback_note = match fallback_links.as_slice() {
        [] => String::new(),
        numbers => format!(
            "; a fallback port is used for link {} because the corosync port is in use",
            numbers.join(", ")
        ),
    };
    let msg =
        format!("{node_name} is listening for {} s on {}{fallback_note}", args.lifetime, ports.join(", "));
    Ok(Outcome::new(true, msg).returning(output(Some(listener))))
}

fn stop_responder(
    node: &Node,
    check_mode: bool,
    deadline: Deadline,
    steps: &mut Steps,
) -> WorkResult<Output> {
    names::ensure_root(node)?;
    let changed = unit::is_present(node);
    let msg = match (changed, check_mode) {
        (false, _) => "no responder is running",
        (true, false) => "the responder was stopped",
        (true, true) => "the responder would be stopped",
    };
    let listener = if changed && !check_mode {
        steps.attempt(node, "stop the responder", || unit::stop(node, deadline))?
    } else {
        None
    };
    Ok(Outcome::new(changed, msg).returning(output(listener)))
}

impl From<Args> for pve_link_probe_info::spec::Args {
    fn from(args: Args) -> Self {
        let Args { listeners, key, node, count, latency_limit, loss_limit, timeout, .. } = args;
        let (listeners, key) = (listeners.unwrap_or_default(), key.unwrap_or_default());
        Self { listeners, key, node, count, latency_limit, loss_limit, timeout }
    }
}

impl From<Args> for pve_link_findings_info::spec::Args {
    fn from(args: Args) -> Self {
        let Args { rows, listeners, latency_limit, loss_limit, ignore, .. } = args;
        Self { rows: rows.unwrap_or_default(), listeners, latency_limit, loss_limit, ignore }
    }
}

#[cfg(test)]
mod tests;
