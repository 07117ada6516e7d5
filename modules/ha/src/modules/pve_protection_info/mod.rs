//! `pve_protection_info`: compares the forecast before and after a change. The module is read-only.

pub mod spec;

use std::collections::BTreeMap;
use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use formats::capacity::NodeCapacity;
use formats::corosync_conf::{CorosyncConf, NewCluster};
use formats::facts::{ClusterConfig, ClusterNode, NodeFacts, Quorum};
use host::Node;
use observe::gather::gather;

use crate::forecast::{Cluster, Forecast, Risks, Scope, predict};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Timeout for each command that runs while the node is inspected.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of lines about a change above which the others are left to the summary.
const MAX_SHOWN: usize = 4;

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, _check_mode: bool) -> ModuleResult<Output> {
    let (before, after) = match forecasts(node, &args) {
        Ok(both) => both,
        Err(error) => {
            let warning = format!("it is unknown which failures the cluster survives, because {error:#}");
            return Ok(Outcome::unchanged("there is no forecast").warn(warning).returning(Output::default()));
        }
    };
    let protection = after.protection(before.as_ref());
    let mut output = Output::default();
    if let Some(before) = before.filter(|_| args.change.is_some()) {
        if let Some((failure, remedy)) = after.new_reset(&before).filter(|_| !args.accept_resets) {
            return Err(Failure::new(format!(
                "the change was not started, because afterwards, {failure}. To prevent that, {remedy}. To accept it, add \
                 ha-votes to pve_ignore_checks"
            )));
        }
        output.risks_before = Some(before.into_iter().collect());
        output.shown = protection.is_lowered.then(|| announce(&protection.unprotected));
    }
    let msg = format!("survives {}", protection.survives);
    Ok(Outcome::unchanged(msg).returning(Output { protection: Some(protection), ..output }))
}

/// Returns the risks before the change, if they are known, and the forecast for the time after it.
fn forecasts(node: &Node, args: &Args) -> anyhow::Result<(Option<Risks>, Forecast)> {
    let mut facts = gather(node, COMMAND_TIMEOUT);
    if facts.cluster.is_none() && args.change.as_ref().is_some_and(|change| change.is_joining(&facts.node)) {
        assume_own_cluster(&mut facts);
    }
    let capacities: BTreeMap<String, NodeCapacity> =
        args.nodes.iter().map(|facts| (facts.node.clone(), facts.into())).collect();
    let now = predict(&Cluster::read(node, &facts, capacities.clone(), Scope::Cluster)?);
    let Some(change) = &args.change else {
        return Ok((args.risks_before.as_ref().map(|risks| risks.iter().cloned().collect()), now));
    };
    Ok((Some(now.risks()), predict(&Cluster::after(node, &facts, capacities, change)?)))
}

/// A standalone node that is about to create a cluster survives as much as a cluster that has only this node.
fn assume_own_cluster(facts: &mut NodeFacts) {
    let name = facts.node.clone();
    let conf = CorosyncConf::create(&NewCluster {
        cluster_name: name.clone(),
        node: name.clone(),
        nodeid: 1,
        votes: 1,
        links: Vec::new(),
        token_coefficient: None,
    });
    let nodes = vec![ClusterNode { name, nodeid: 1, votes: 1, online: Some(true), ..ClusterNode::default() }];
    facts.cluster = Some(ClusterConfig { nodes, text: conf.render(), ..ClusterConfig::default() });
    facts.quorum =
        Some(Quorum { quorate: true, expected_votes: 1, total_votes: 1, quorum: 1, members: vec![1] });
}

fn announce(unprotected: &[String]) -> String {
    let lines: Vec<String> = unprotected.iter().take(MAX_SHOWN).map(|line| format!("  {line}")).collect();
    format!("This change lowers the protection against failures. Afterwards:\n{}", lines.join("\n"))
}
