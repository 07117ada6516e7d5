//! Implements `state: absent`, which removes pending nodes after a failed join, members, and the leftovers of former
//! members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ansible_module::{Diff, Failure, Outcome};
use formats::corosync_conf::CorosyncConf;
use formats::finding::Finding;
use formats::inventory::is_node_name;
use host::deadline::Expired;
use host::{Deadline, Node, Progress};
use module_support::session::Session;
use operation::{Journal, Operation};
use tools::{ceph, root_access, ssh_keys};

use super::spec::{Args, NodeArgs};
use crate::leave::removal::{self, Facts, Leftovers};
use crate::leave::withdrawal;

/// The part of the timeout that is reserved for the removal itself.
const REMOVAL_RESERVE: Duration = Duration::from_secs(30);
/// Interval between inspections of offline nodes. Each inspection itself takes a few seconds.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// ID of the refusal that is also checked across all nodes of a request.
const CEPH: &str = "ceph-services";

/// The operation that removes one node.
enum Step {
    Withdraw(withdrawal::Request),
    Remove(removal::Request),
}

/// Removes the requested nodes from corosync.conf, and their leftovers from this member. If any node is refused, none
/// is removed.
pub(super) fn remove(node: &Node, is_check: bool, args: &Args) -> Result<Outcome, Failure> {
    let Some(first) = args.nodes.first() else { return Ok(Outcome::unchanged("no node was specified")) };
    // The name becomes part of a path that is deleted.
    if let Some(requested) = args.nodes.iter().find(|requested| !is_node_name(&requested.name)) {
        return Err(Failure::new(format!(
            "{:?} is not a valid node name, so nothing was removed",
            requested.name
        )));
    }
    let unfinished = operation::unfinished(node).ok().flatten().filter(|journal| concerns_requested_node(journal, args));
    let kind = unfinished.as_ref().map_or(removal::Request::KIND, |journal| &journal.kind);
    let target = |own: &str| match &unfinished {
        Some(journal) => journal.target.clone(),
        None => removal_request(args, own, first).target(),
    };
    let mut session = Session::begin(node, args.timeout, is_check, kind, target)?;
    session.audit = args.audit;
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text));
    }
    let own = session.facts.node.clone();
    let cluster = &args.cluster_name;
    let names: Vec<String> = args.nodes.iter().map(|requested| requested.name.clone()).collect();
    session.describe_attempt(cluster, None, names.clone());
    let before = observe::shared_conf(node)?.map(|conf| conf.render()).unwrap_or_default();

    let reserve = if is_check { Duration::ZERO } else { REMOVAL_RESERVE };
    let deadline = Deadline::after(node, session.deadline().remaining(node).saturating_sub(reserve));
    let observed =
        session.inspect("check whether they may go", |node| inspect_and_wait(node, args, &own, deadline))?;
    let Observed { steps, refusals,notes, diffs, mut removed, clean, key_files, .. } = observed;
    if !refusals.is_empty() {
        let texts: Vec<String> = refusals.iter().map(Finding::to_string).collect();
        let ids: Vec<&str> = refusals.iter().map(|finding| finding.id.as_str()).collect();
        let what = format!("member {own:?} cannot remove {} from {cluster:?}", names.join(", "));
        return Err(session.refusal(&what, &texts).with("refusals", ids));
    }

    let is_needed = !steps.is_empty();
    let mut copies = Vec::new();
    if !is_check {
        for step in steps {
            match step {
                Step::Withdraw(request) => drop(session.perform(request)?),
                Step::Remove(request) => {
                    let result = session.perform(request)?;
                    copies.extend(result["copy"].as_str().map(str::to_owned));
                }
            }
        }
    }
    // Include the result of an operation that an earlier run started and this run waited for.
    if let Some(result) = session.attached.as_ref().map(|report| &report.result) {
        removed.extend(result["removed"].as_str().map(str::to_owned));
        copies.extend(result["copy"].as_str().map(str::to_owned));
    }
    session.warnings.extend(notes);
    let changed = is_needed || session.attached.is_some();
    let msg = summary(&names, &removed, cluster, changed, is_check);
    let after = match is_check {
        false => observe::shared_conf(node)?.map(|conf| conf.render()).unwrap_or_default(),
        true => conf_without(&before, &removed),
    };
    let version = CorosyncConf::parse(&after).ok().and_then(|conf| conf.config_version());
    let mut outcome = session.outcome(changed, msg);
    if before != after {
        outcome = outcome.diff(super::conf_diff(before, after));
    }
    outcome = diffs.into_iter().fold(outcome, Outcome::diff);
    let outcome = outcome.with("removed", removed).with("clean", clean).with("key_files", key_files);
    Ok(outcome.with("copies", copies).with("config_version", version))
}

/// The combined result of inspecting all requested nodes.
#[derive(Default)]
struct Observed {
    steps: Vec<Step>,
    refusals: Vec<Finding>,
    notes: Vec<String>,
    diffs: Vec<Diff>,
    removed: Vec<String>,
    /// Nodes that are not in corosync.conf and have no leftovers.
    clean: Vec<String>,
    /// Files that authorise a key of one of the nodes.
    key_files: BTreeSet<String>,
    /// Nodes whose refusals are expected to clear without intervention.
    awaited: Vec<String>,
}

/// Inspects all nodes, and waits for transient refusals to clear. A node that was just powered off still counts as a
/// member, and its HA resources are still assigned to it. Any other refusal is reported immediately.
fn inspect_and_wait(node: &Node, args: &Args, own: &str, deadline: Deadline) -> anyhow::Result<Observed> {
    let mut services = BTreeMap::new();
    for requested in args.nodes.iter().filter(|_| !args.only_pending) {
        services.insert(requested.name.as_str(), ceph::daemons_on(node, &requested.name)?);
    }
    let began = node.monotonic();
    let inspect = || inspect_all(node, args, own, &services, node.monotonic().saturating_sub(began));
    let mut observed = inspect()?;
    if observed.awaited.is_empty() {
        return Ok(observed);
    }
    let waited = deadline.wait(node, "the cluster to notice that the nodes are offline", POLL_INTERVAL, || {
        observed = inspect()?;
        Ok(match observed.awaited.is_empty() {
            true => Progress::Done(()),
            false => Progress::Pending(observed.awaited.join(", ")),
        })
    });
    match waited {
        // A timeout is not an error here, because the refusals describe the last observed state.
        Err(error) if !error.is::<Expired>() => Err(error),
        _ => Ok(observed),
    }
}

fn inspect_all(
    node: &Node,
    args: &Args,
    own: &str,
    services: &BTreeMap<&str, Vec<String>>,
    waited: Duration,
) -> anyhow::Result<Observed> {
    let (mut observed, mut with_osds, mut is_final) = (Observed::default(), Vec::new(), false);
    for requested in &args.nodes {
        let request = removal_request(args, own, requested);
        let mut facts = removal::inspect(node, &request)?;
        let has_left_itself =
            args.only_pending && facts.listed.is_none() && withdrawal::has_leftovers(node, &requested.name)?;
        if facts.is_pending || has_left_itself {
            let request = withdrawal_request(args, own, requested);
            withdrawal::decide(node, &request)?;
            observed.steps.push(Step::Withdraw(request));
            observed.removed.extend(facts.is_pending.then(|| requested.name.clone()));
            continue;
        }
        if args.only_pending {
            observed.refusals.extend(was_member(&facts, &requested.name));
            continue;
        }
        observed.notes.extend(facts.leftovers.notes.iter().cloned());
        if facts.listed.is_some() {
            observed.removed.push(requested.name.clone());
            facts.ceph = services.get(requested.name.as_str()).cloned().unwrap_or_default();
        } else if facts.leftovers.is_clean() {
            observed.clean.push(requested.name.clone());
            continue;
        }
        if ceph::has_osd(&facts.ceph) {
            with_osds.push(requested.name.as_str());
        }
        facts.has_login_key = has_logged_in_with(node, &facts.leftovers.keys.revoked);
        observed.key_files.extend(facts.leftovers.keys.files.iter().map(|edit| edit.path.clone()));
        observed.key_files.extend(facts.leftovers.keys.still_authorising.iter().cloned());
        let findings = removal::refusals(&facts, &request);
        match removal::are_transient(&facts, &request, &findings, waited) {
            true => observed.awaited.push(requested.name.clone()),
            false => is_final |= !findings.is_empty(),
        }
        observed.refusals.extend(findings);
        observed.diffs.extend(leftover_diffs(&facts.leftovers));
        observed.steps.push(Step::Remove(request));
    }
    if with_osds.len() > 1 {
        is_final = true;
        observed.refusals.retain(|finding| finding.id != CEPH);
        let text = format!(
            "{} have OSDs, and may hold all replicas of a pool's data: remove one node, wait until \"ceph -s\" \
             reports HEALTH_OK, then remove the next",
            with_osds.join(" and ")
        );
        observed.refusals.push(Finding::error(CEPH, text));
    }
    if is_final {
        observed.awaited.clear();
    }
    Ok(observed)
}

/// Whether this task's SSH connection was authenticated with one of the given keys.
fn has_logged_in_with(node: &Node, keys: &[String]) -> bool {
    let connection = operation::audit::ssh_connection(node).filter(|_| !keys.is_empty());
    let login = connection.and_then(|connection| root_access::login_fingerprint(node, &connection));
    login.is_some() && keys.iter().any(|key| ssh_keys::fingerprint_of(key) == login)
}

/// Whether a journal belongs to the removal or withdrawal of one of the requested nodes.
fn concerns_requested_node(journal: &Journal, args: &Args) -> bool {
    matches!(journal.kind.as_str(), removal::Request::KIND | withdrawal::Request::KIND)
        && args.nodes.iter().any(|requested| removal_request(args, "", requested).target() == journal.target)
}

fn was_member(facts: &Facts, name: &str) -> Option<Finding> {
    facts.listed.as_ref()?;
    let text = match facts.membership.online.contains(name) {
        true => format!("node {name:?} is online, so it is a member"),
        false => format!(
            "node {name:?} has been a member (/etc/pve/nodes/{name}/pve-ssl.pem exists): run sddc.pve.remove -e \
             pve_remove={name} to remove it, or sddc.pve.rejoin -e pve_rejoin={name} to let it leave and join again"
        ),
    };
    Some(Finding::error("was-member", text))
}

fn stopped(args: &Args) -> Vec<String> {
    args.nodes.iter().filter(|requested| requested.proven_stopped).map(|requested| requested.name.clone()).collect()
}

fn withdrawal_request(args: &Args, own: &str, requested: &NodeArgs) -> withdrawal::Request {
    withdrawal::Request {
        cluster_name: args.cluster_name.clone(),
        own_name: own.to_owned(),
        name: requested.name.clone(),
        is_proven_stopped: requested.proven_stopped,
        nodes_before: requested.nodes_before,
        also_stopped: stopped(args),
    }
}

fn removal_request(args: &Args, own: &str, requested: &NodeArgs) -> removal::Request {
    let links = requested.to_new_node().links.into_values();
    removal::Request {
        cluster_name: args.cluster_name.clone(),
        own_name: own.to_owned(),
        name: requested.name.clone(),
        addresses: links.chain(requested.address.clone()).collect(),
        is_proven_stopped: requested.proven_stopped,
        also_stopped: stopped(args),
        guests: args.guests.clone(),
        ignore: args.ignore.clone(),
        root_keys: requested.root_keys.clone(),
        member_keys: args.member_keys.clone(),
        rejoins: requested.rejoins,
    }
}

fn summary(names: &[String], removed: &[String], cluster: &str, changed: bool, is_check: bool) -> String {
    let verb = match (is_check, removed.len()) {
        (true, _) => "would be",
        (false, 0 | 1) => "was",
        (false, _) => "were",
    };
    match (removed.is_empty(), changed) {
        (true, false) => {
            format!("not in cluster {cluster:?}, and no leftovers found: {}", names.join(", "))
        }
        (true, true) => format!("all leftover data of {} {verb} removed", names.join(", ")),
        (false, _) => format!("{} {verb} removed from cluster {cluster:?}", removed.join(", ")),
    }
}

fn conf_without(before: &str, removed: &[String]) -> String {
    let Ok(mut conf) = CorosyncConf::parse(before) else { return before.to_owned() };
    for name in removed {
        if conf.remove_node(name) {
            conf.increase_version();
        }
    }
    conf.render()
}

fn leftover_diffs(leftovers: &Leftovers) -> Vec<Diff> {
    let mut diffs = Vec::new();
    if let Some((path, content)) = &leftovers.directory {
        let listing: String = content.iter().map(|name| format!("{name}\n")).collect();
        diffs.push(Diff::text(path, listing, ""));
    }
    for edit in leftovers.all_edits() {
        let (before, after) = (String::from_utf8_lossy(&edit.before), String::from_utf8_lossy(&edit.after));
        diffs.push(Diff::text(&edit.path, before, after));
    }
    diffs
}

#[cfg(test)]
mod tests;
