//! Builds the module's result from the last inspection. Performs no I/O.

use ansible_module::{Failure, ModuleResult, Outcome};
use formats::finding::{Status, fatal_lines, unaccepted_warning_lines};
use formats::plural;
use module_support::steps::Timing;

use super::spec::{Args, Output};
use crate::forecast::Forecast;
use crate::validate::{Expected, Inspection, WaitResult};

/// `unjoined` lists the nodes that only a real run would have joined, and `elapsed` is the run time in seconds.
pub(super) fn result(
    args: &Args,
    expected: &Expected,
    result: WaitResult,
    forecast: Option<Forecast>,
    unjoined: &[String],
    elapsed: f64,
) -> ModuleResult<Output> {
    let is_healthy = result.inspection.is_healthy() && !result.is_unverified;
    let msg =
        if is_healthy { summary(&result.inspection) } else { problems(args, expected, &result, elapsed) };
    let Inspection { view, checks, facts } = result.inspection;
    let output = Output {
        view,
        checks,
        ok: is_healthy && unjoined.is_empty(),
        info: args.report_only.then_some(facts),
        forecast,
        attempts: result.attempts,
        looks: result.attempts,
    };
    if is_healthy || args.report_only {
        return Ok(Outcome::unchanged(msg).returning(output));
    }
    let headline = args.headline.as_ref().map(|line| format!("{line}\n")).unwrap_or_default();
    Err(Failure::new(headline + &msg).returning(output))
}

pub(super) fn warnings(args: &Args, result: &WaitResult, unjoined: &[String]) -> Vec<String> {
    if args.report_only {
        return Vec::new();
    }
    let mut warnings = unaccepted_warning_lines(&result.inspection.checks);
    if !unjoined.is_empty() {
        warnings.push(format!("check mode: the cluster does not include {} yet", unjoined.join(", ")));
    }
    warnings
}

pub(super) fn not_validated() -> Outcome<Output> {
    let text = "check mode: this node is not in a cluster yet, so nothing was validated";
    Outcome { shared: Some(Timing::default()), ..Outcome::unchanged(text) }
        .returning(Output::default())
        .warn(text)
}

fn summary(inspection: &Inspection) -> String {
    let passed = inspection.checks.iter().filter(|check| check.status == Status::Passed).count();
    let (cluster, members) =
        inspection.view.as_ref().map(|view| (view.cluster.as_str(), view.members.len())).unwrap_or_default();
    let conf_nodes = inspection.facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let all_online = conf_nodes.into_iter().all(|node| node.online == Some(true));
    let online = if all_online { "all online" } else { "but not all nodes are online" };
    format!(
        "cluster {cluster:?} has {}, {online}: {passed} checks passed on {:?}",
        plural::count(members, "member"),
        inspection.facts.node
    )
}

fn problems(args: &Args, expected: &Expected, result: &WaitResult, elapsed: f64) -> String {
    let Args { timeout, stable_for, .. } = args;
    let WaitResult { inspection, attempts, is_unverified } = result;
    let cluster = &expected.cluster_name;
    let own_name = &inspection.facts.node;
    let fatal = fatal_lines(&inspection.checks);
    if args.report_only && cluster.is_empty() {
        // The node is in no cluster, and none was specified.
        fatal.join("\n")
    } else if *is_unverified {
        format!(
            "cluster {cluster:?} is currently healthy, but did not stay healthy for {stable_for} s within the timeout of \
             {timeout} s (seen from {own_name:?}, {attempts} attempts): check for flapping links or members with \
             \"journalctl -u corosync\", or increase the timeout"
        )
    } else {
        format!(
            "cluster {cluster:?} is not healthy as seen from {own_name:?} after {attempts} attempts in {elapsed:.0} s \
             (timeout {timeout} s): {} of {} checks failed\n{}",
            fatal.len(),
            inspection.checks.len(),
            fatal.join("\n")
        )
    }
}
