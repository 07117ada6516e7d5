//! `pve_link_findings_info`: evaluates the corosync link measurements of all nodes.

pub mod spec;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use formats::finding::{fatal_lines, warning_lines};
use host::Node;
use module_support::steps::Steps;

use crate::link_probe::compare::{Mesh, compare};
use crate::link_probe::{Limits, Listener, Row};
use crate::modules::probing::parse_results;
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    Steps::start(node).finish(node, evaluate(args, check_mode))
}

fn evaluate(args: Args, check_mode: bool) -> ModuleResult<Output> {
    let mesh = Mesh {
        limits: Limits { latency: f64::from(args.latency_limit), loss: f64::from(args.loss_limit) },
        rows: parse_results(&args.rows, Row::from_json),
        listeners: parse_results(&args.listeners.unwrap_or_default(), Listener::from_json),
    };
    if check_mode && mesh.rows.is_empty() {
        return Ok(Outcome::unchanged("nothing was measured in check mode")
            .returning(Output { ok: true, ..Output::default() }));
    }
    let comparison = compare(&mesh, &args.ignore)?;
    let (fatal, warnings) = (fatal_lines(&comparison.checks), warning_lines(&comparison.checks));
    let path_count = mesh.rows.iter().map(|row: &Row| row.paths.len()).sum::<usize>();
    let output = Output { checks: comparison.checks, ok: fatal.is_empty(), report: comparison.report };
    if output.ok {
        let msg = format!("{path_count} paths between {} nodes are fit for corosync", mesh.rows.len());
        return Ok(Outcome { warnings, ..Outcome::unchanged(msg) }.returning(output));
    }
    let msg = format!(
        "the links are not fit for corosync, so its configuration was not changed: {} of {} checks failed\n{}\n{}",
        fatal.len(),
        output.checks.len(),
        fatal.join("\n"),
        output.report.join("\n")
    );
    Err(Failure { warnings, ..Failure::new(msg) }.returning(output))
}
