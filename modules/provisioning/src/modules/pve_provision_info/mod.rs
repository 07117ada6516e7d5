//! `pve_provision_info`: reports the progress of node installations, and waits for it to change.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use host::{Deadline, Node, Progress};
use module_support::steps::Steps;
use serde_json::json;

use crate::provision::job::{self, Phase};
use crate::provision::unit;
use spec::{Args, NodeProgress, Output};

/// Entry point and specification of the module.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Interval at which the installation jobs are read.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, _is_check: bool) -> ModuleResult<Output> {
    let mut steps = Steps::start(node);
    let snapshot = steps.attempt(node, "wait for the nodes", || wait_for_change(node, &args))?;
    let msg = if snapshot.lines.is_empty() {
        "no nodes are being installed".to_owned()
    } else {
        snapshot.lines.join("; ")
    };
    steps.finish(node, Ok::<_, Failure<Output>>(Outcome::unchanged(msg).returning(snapshot)))
}

fn wait_for_change(node: &Node, args: &Args) -> anyhow::Result<Output> {
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let wait = |deadline: Deadline, previous_lines: &[String]| {
        deadline.wait(node, "the installation progress to change", POLL_INTERVAL, || {
            let snapshot = take_snapshot(node, &args.nodes)?;
            Ok(if snapshot.is_over || snapshot.lines != previous_lines || deadline.is_expired(node) {
                Progress::Done(snapshot)
            } else {
                Progress::Pending(snapshot.lines.join("; "))
            })
        })
    };
    let snapshot = wait(deadline, &args.seen)?;
    if snapshot.is_over || args.interval == 0 {
        return Ok(snapshot);
    }
    // Changes tend to come in bursts, so collect further ones before returning.
    let batch_deadline = deadline.within(node, Duration::from_secs(args.interval));
    batch_deadline.wait(node, "further changes", POLL_INTERVAL, || {
        let snapshot = take_snapshot(node, &args.nodes)?;
        Ok(if snapshot.is_over || batch_deadline.is_expired(node) {
            Progress::Done(snapshot)
        } else {
            Progress::Pending(snapshot.lines.join("; "))
        })
    })
}

fn take_snapshot(node: &Node, names: &[String]) -> anyhow::Result<Output> {
    let now = job::now(node);
    let mut snapshot = Output { is_over: true, ..Output::default() };
    for job in unit::jobs(node)?.iter().filter(|job| names.is_empty() || names.contains(&job.name)) {
        let (phase, detail) = (job.phase(now), job.detail(now));
        let status = json!(phase);
        snapshot.is_over &= matches!(phase, Phase::Ready | Phase::Failed);
        snapshot.lines.push(format!("{}: {}, {detail}", job.name, status.as_str().unwrap_or_default()));
        snapshot.nodes.push(NodeProgress {
            name: job.name.clone(),
            status: phase,
            detail,
            address: job.address.clone(),
            host_keys: job.host_keys.clone(),
            is_installed: job.reported_at.is_some(),
        });
    }
    Ok(snapshot)
}
