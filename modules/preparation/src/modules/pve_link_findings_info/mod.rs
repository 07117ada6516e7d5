//! `pve_link_findings_info`: judges what all nodes have measured of corosync's links.

pub mod spec;

use ansible_module::{Failure, Module, Outcome};
use formats::finding::{fatal_lines, warning_lines};
use host::Node;
use module_support::steps::Steps;

use crate::link_probe::compare::{Mesh, compare};
use crate::link_probe::{Limits, Listener, Row};
use crate::modules::probing::returned;
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| run(&Node::real(), call.args()?, call.check_mode) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    Steps::start(node).close(node, compared(args, is_check))
}

fn compared(args: Args, is_check: bool) -> Result<Outcome, Failure> {
    let mesh = Mesh {
        limits: Limits { latency: f64::from(args.latency_limit), loss: f64::from(args.loss_limit) },
        rows: returned(&args.rows, Row::of_json),
        listeners: returned(&args.listeners.unwrap_or_default(), Listener::of_json),
    };
    if is_check && mesh.rows.is_empty() {
        return Ok(Outcome::unchanged("nothing was measured in check mode")
            .with("checks", [(); 0])
            .with("report", [(); 0])
            .with("ok", true));
    }
    let compared = compare(&mesh, &args.ignore)?;
    let (fatal, warnings) = (fatal_lines(&compared.checks), warning_lines(&compared.checks));
    let paths = mesh.rows.iter().map(|row: &Row| row.paths.len()).sum::<usize>();
    if fatal.is_empty() {
        let msg = format!("{paths} paths between {} nodes are fit for corosync", mesh.rows.len());
        let outcome = Outcome::unchanged(msg)
            .with("checks", &compared.checks)
            .with("report", &compared.report)
            .with("ok", true);
        return Ok(warnings.into_iter().fold(outcome, Outcome::warn));
    }
    let msg = format!(
        "the links are not fit for corosync, whose configuration was not changed: {} of {} checks failed\n{}\n{}",
        fatal.len(),
        compared.checks.len(),
        fatal.join("\n"),
        compared.report.join("\n")
    );
    let failure =
        Failure::new(msg).with("checks", &compared.checks).with("report", &compared.report).with("ok", false);
    Err(warnings.into_iter().fold(failure, Failure::warn))
}
