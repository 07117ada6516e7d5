//! `pve_failover`: reports the replicas of a lost node's guests, and starts guests from them.

mod plan;
pub mod spec;

use std::collections::BTreeSet;
use std::time::Duration;

use ansible_module::{Module, ModuleResult, Outcome};
use anyhow::{Context, ensure};
use formats::corosync_conf::CorosyncConf;
use host::Node;
use module_support::audit::Entry;
use module_support::comma_list;
use module_support::steps::{Steps, WorkResult};
use observe::membership_state::MembershipState;
use tools::names;

use crate::failover::{self, Stranded};
use plan::{Failover, Planner, Request};
use spec::{Args, During, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    names::ensure_root(node)?;
    Steps::record(node, |steps| fail_over(node, &args, check_mode, steps))
}

fn fail_over(node: &Node, args: &Args, check_mode: bool, steps: &mut Steps) -> WorkResult<Output> {
    let requests = Request::parse_all(&comma_list::split(&args.guests))?;
    if requests.is_empty() && observe::replicas::jobs(node)?.is_empty() {
        return Ok(Outcome::unchanged("the cluster has no replication jobs").returning(Output::default()));
    }
    let conf = observe::shared_conf(node)?
        .context("this node is not in a cluster: run this on a remaining member")?;
    let membership = MembershipState::query(node, &conf)?;
    let lost_nodes = comma_list::split(&args.nodes);
    let known = observe::known_node_names(node)?;
    steps.warnings.extend(failover::threats_to_recovered_guests(node, &lost_nodes, &membership.online)?);
    let mut stranded = Vec::new();
    for lost in &lost_nodes {
        ensure!(args.during.is_some() || known.contains(lost), "the cluster has no node {lost:?}");
        stranded.extend(steps.attempt(node, "compare the replicas", || {
            failover::stranded_guests(node, lost, &membership.online)
        })?);
    }
    let replicas: Vec<String> =
        stranded.iter().filter(|guest| !guest.is_intact).map(|guest| guest.options.describe()).collect();

    let planner = Planner { node, lost_nodes: &lost_nodes, is_removal: args.during == Some(During::Remove) };
    let mut failovers = Vec::new();
    let mut refusals = Vec::new();
    for request in &requests {
        match stranded.iter().find(|stranded| stranded.guest.vmid == request.vmid) {
            Some(Stranded { is_intact: true, lost, .. }) => steps.warnings.push(format!(
                "guest {} stays on {lost}, because no replica is newer than its disks there",
                request.vmid
            )),
            stranded => match planner.plan(request, stranded) {
                Ok(failover) => failovers.push(failover),
                Err(error) => refusals.push(format!("{error:#}")),
            },
        }
    }
    ensure!(refusals.is_empty(), "nothing was changed: {}", refusals.join("\n"));
    // The preview of a reinstatement runs before the nodes have joined.
    if !(check_mode && args.during == Some(During::Reinstate)) {
        ensure_stopped(node, args, &conf, &membership, &failovers).context("nothing was changed")?;
    }

    let did: Vec<String> = failovers.iter().flat_map(Failover::descriptions).collect();
    steps.warnings.extend(failovers.iter().flat_map(Failover::warnings));
    if !did.is_empty() && !check_mode {
        args.audit.ensure_writable(node)?;
        let result = steps.attempt(node, "start the guests", || apply_all(node, args, &failovers));
        let entry = Entry::for_cluster(conf.cluster_name().unwrap_or_default(), did.clone());
        let entry = Entry { operation: "failover".to_owned(), duration: steps.elapsed(node), ..entry };
        args.audit.record_result(node, entry, result, &mut steps.warnings)?;
    }
    let msg = match (did.is_empty(), replicas.is_empty()) {
        (false, _) => format!("{} {}", if check_mode { "a real run would" } else { "done:" }, did.join("; ")),
        (true, false) => replicas.join("; "),
        (true, true) => "no guest needs to be started from a replica".to_owned(),
    };
    let guests = failovers.iter().map(|failover| failover.guest.vmid).collect();
    let targets =
        failovers.iter().map(|failover| (failover.guest.vmid.to_string(), failover.target.clone())).collect();
    Ok(Outcome::new(!did.is_empty(), msg).returning(Output { replicas, did, guests, targets }))
}

/// Fails if a guest that is to move may still be running on its node.
fn ensure_stopped(
    node: &Node,
    args: &Args,
    conf: &CorosyncConf,
    membership: &MembershipState,
    failovers: &[Failover],
) -> anyhow::Result<()> {
    let sources: BTreeSet<&str> = failovers.iter().filter_map(Failover::source).collect();
    if !sources.is_empty() {
        failover::ensure_majority(node, conf, membership)?;
    }
    let is_probed = !args.ignore.iter().any(|id| id == "node-answers");
    for lost in sources.into_iter().filter(|lost| is_probed && !membership.online.contains(*lost)) {
        let addresses = args.addresses.as_ref().and_then(|addresses| addresses.get(lost));
        failover::ensure_powered_off(node, conf, lost, addresses.map_or(&[], Vec::as_slice))?;
    }
    for failover in failovers {
        if let Some(lost) = failover.source().filter(|lost| membership.online.contains(*lost)) {
            let is_running = failover::is_running(node, &failover.guest, lost)?;
            ensure!(!is_running, "guest {} is running on {lost}: shut it down first", failover.guest.vmid);
        }
    }
    Ok(())
}

/// A guest that does not start must not keep the others down.
fn apply_all(node: &Node, args: &Args, failovers: &[Failover]) -> anyhow::Result<()> {
    let (mut done, mut errors) = (Vec::new(), Vec::new());
    for failover in failovers {
        match failover.apply(node, Duration::from_secs(args.timeout)) {
            Ok(()) => done.extend(failover.descriptions()),
            Err(error) => errors.push(format!("{error:#}")),
        }
    }
    let done = if done.is_empty() { String::new() } else { format!("\n  done: {}", done.join("; ")) };
    ensure!(errors.is_empty(), "{}{done}", errors.join("; "));
    Ok(())
}

#[cfg(test)]
mod tests;
