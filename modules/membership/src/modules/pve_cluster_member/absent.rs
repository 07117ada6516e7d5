//! Implements `state: absent`, which removes members, pending nodes whose join failed, and leftovers from former
//! members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ansible_module::{Diff, Failure, ModuleResult, Outcome};
use formation::admission::withdrawal;
use formation::conf_change::expected_votes;
use formats::corosync_conf::CorosyncConf;
use formats::finding::Finding;
use formats::inventory::is_node_name;
use host::deadline::Expired;
use host::{Deadline, Node, Progress};
use module_support::session::Session;
use module_support::shared_spec::SIDE_EFFECTS;
use observe::replicas;
use operation::{Journal, Operation};
use tools::lrm::MANAGER_STATUS;
use tools::{ceph, root_access, ssh_keys};

use super::spec::{Args, NodeArgs, Output, Removal};
use crate::leave::removal::{self, Facts, Leftovers};

/// The part of the timeout that is reserved for the removal itself.
const REMOVAL_RESERVE: Duration = Duration::from_secs(30);
/// Interval between inspections of offline nodes. Each inspection itself takes a few seconds.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// ID of the check that is also evaluated across all nodes of a request.
const CEPH_CHECK_ID: &str = "ceph-services";

/// The operation that removes one node.
enum Step {
    Withdraw(withdrawal::Request),
    Remove(removal::Request),
}

/// Removes the requested nodes from corosync.conf, and their leftovers from this member. If any node is refused, none
/// is removed.
pub(super) fn remove(node: &Node, check_mode: bool, args: &Args) -> ModuleResult<Output> {
    let args =
        &Args { foreseen: if check_mode { args.foreseen.clone() } else { Vec::new() }, ..args.clone() };
    let Some(first) = args.nodes.first() else { return Ok(Outcome::unchanged("no node was specified")) };
    // The name becomes part of a path that is deleted.
    if let Some(requested) = args.nodes.iter().find(|requested| !is_node_name(&requested.name)) {
        return Err(Failure::new(format!(
            "{:?} is not a valid node name, so nothing was removed",
            requested.name
        )));
    }
    let unfinished =
        operation::unfinished(node).ok().flatten().filter(|journal| concerns_requested_node(journal, args));
    let kind = unfinished.as_ref().map_or(removal::Request::KIND, |journal| &journal.kind);
    let target = |own_name: &str| match &unfinished {
        Some(journal) => journal.target.clone(),
        None => removal_request(args, own_name, first).target(),
    };
    let mut session = Session::begin(node, args.timeout, check_mode, kind, target)?;
    session.audit = args.audit;
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text));
    }
    let own_name = session.facts.node.clone();
    let cluster = &args.cluster_name;
    let names: Vec<String> = args.nodes.iter().map(|requested| requested.name.clone()).collect();
    session.describe_attempt(cluster, None, names.clone());
    let before = observe::shared_conf(node)?.map(|conf| conf.render()).unwrap_or_default();

    let reserve = if check_mode { Duration::ZERO } else { REMOVAL_RESERVE };
    let deadline = Deadline::after(node, session.deadline().remaining(node).saturating_sub(reserve));
    let moving_guests = if check_mode { args.moving_guests.as_slice() } else { &[] };
    let inspection = session.inspect("check whether the nodes can be removed", |node| {
        wait_for_deleted_jobs(node, args, deadline)?;
        inspect_and_wait(node, args, &own_name, moving_guests, deadline)
    })?;
    let has_replicas = inspection.has_replicas;
    let Inspection { steps, findings: mut refusals, warnings, diffs, mut removed, clean, key_files, .. } =
        inspection;
    refusals.retain(|refusal| !args.foreseen.contains(&refusal.id));
    if !refusals.is_empty() {
        let texts: Vec<String> = refusals.iter().map(Finding::to_string).collect();
        let refusals = Some(refusals.into_iter().map(|finding| finding.id).collect());
        let context = format!("member {own_name:?} cannot remove {} from {cluster:?}", names.join(", "));
        return Err(session.refusal(&context, &texts).returning(Output { refusals, ..Output::default() }));
    }

    let lowered_votes = lowered_votes_diff(node, &before, &removed)?;
    let has_work = !steps.is_empty();
    let mut backup_paths = Vec::new();
    if !check_mode {
        for step in steps {
            match step {
                Step::Withdraw(request) => drop(session.perform(request)?),
                Step::Remove(request) => backup_paths.extend(session.perform(request)?.copy),
            }
        }
    }
    // Include the result of an operation that an earlier run started and this run waited for.
    if let Some(report) = &session.attached
        && let Some(removal) = report.result_of::<removal::Request>()?
    {
        removed.push(removal.removed);
        backup_paths.extend(removal.copy);
    }
    session.warnings.extend(warnings);
    let changed = has_work || session.attached.is_some();
    let msg = summary(&names, &removed, cluster, changed, check_mode);
    let after = if !check_mode {
        observe::shared_conf(node)?.map(|conf| conf.render()).unwrap_or_default()
    } else {
        conf_without(&before, &removed)
    };
    let version = CorosyncConf::parse(&after).ok().and_then(|conf| conf.config_version());
    let mut outcome = session.outcome(changed, msg);
    if before != after {
        outcome = outcome.diff(super::conf_diff(before, after));
    }
    outcome = diffs.into_iter().chain(lowered_votes).fold(outcome, Outcome::diff);
    let removal = Some(Removal { removed, clean, copies: backup_paths, key_files, has_replicas });
    Ok(outcome.returning(Output { removal, config_version: Some(version), ..Output::default() }))
}

/// The combined result of inspecting all requested nodes.
#[derive(Default)]
struct Inspection {
    steps: Vec<Step>,
    findings: Vec<Finding>,
    warnings: Vec<String>,
    diffs: Vec<Diff>,
    removed: Vec<String>,
    /// Nodes that are not in corosync.conf and have no leftovers.
    clean: Vec<String>,
    /// Files that authorise a key of one of the nodes.
    key_files: BTreeSet<String>,
    /// Nodes whose findings are expected to clear without intervention.
    awaited_nodes: Vec<String>,
    /// Whether any guest is replicated to one of the nodes.
    has_replicas: bool,
}

/// Waits for the jobs to the nodes that are already marked for removal. A job that remains is refused afterwards.
fn wait_for_deleted_jobs(node: &Node, args: &Args, deadline: Deadline) -> anyhow::Result<()> {
    if args.only_pending || args.ignore.iter().chain(&args.foreseen).any(|id| id == "replication") {
        return Ok(());
    }
    let result = deadline.wait(node, "the removal of replication jobs", POLL_INTERVAL, || {
        let marked = replicas::being_removed(node)?;
        for requested in args.nodes.iter().filter(|_| !marked.is_empty()) {
            if let Some(id) =
                replicas::job_ids_to(node, &requested.name)?.into_iter().find(|id| marked.contains(id))
            {
                return Ok(Progress::Pending(id));
            }
        }
        Ok(Progress::Done(()))
    });
    result.or_else(|error| if error.is::<Expired>() { Ok(()) } else { Err(error) })
}

/// Inspects all nodes, and waits for transient findings to clear. A node that was just powered off still counts as a
/// member, and its HA resources are still assigned to it. Any other finding is reported immediately.
fn inspect_and_wait(
    node: &Node,
    args: &Args,
    own_name: &str,
    moving_guests: &[u32],
    deadline: Deadline,
) -> anyhow::Result<Inspection> {
    let mut ceph_daemons = BTreeMap::new();
    for requested in args.nodes.iter().filter(|_| !args.only_pending) {
        ceph_daemons.insert(requested.name.as_str(), ceph::daemons_on(node, &requested.name)?);
    }
    let started_at = node.monotonic();
    let inspect = || {
        inspect_all(
            node,
            args,
            own_name,
            moving_guests,
            &ceph_daemons,
            node.monotonic().saturating_sub(started_at),
        )
    };
    let mut inspection = inspect()?;
    if inspection.awaited_nodes.is_empty() {
        return Ok(inspection);
    }
    let wait_result =
        deadline.wait(node, "the cluster to notice that the nodes are offline", POLL_INTERVAL, || {
            inspection = inspect()?;
            Ok(if inspection.awaited_nodes.is_empty() {
                Progress::Done(())
            } else {
                Progress::Pending(inspection.awaited_nodes.join(", "))
            })
        });
    match wait_result {
        // A timeout is not an error here, because the findings describe the last observed state.
        Err(error) if !error.is::<Expired>() => Err(error),
        _ => Ok(inspection),
    }
}

fn inspect_all(
    node: &Node,
    args: &Args,
    own_name: &str,
    moving_guests: &[u32],
    ceph_daemons: &BTreeMap<&str, Vec<String>>,
    waited: Duration,
) -> anyhow::Result<Inspection> {
    let (mut inspection, mut nodes_with_osds, mut has_permanent_finding) =
        (Inspection::default(), Vec::new(), false);
    let mut cleanups = Vec::new();
    for requested in &args.nodes {
        let request = removal::Request {
            moving_guests: moving_guests.to_vec(),
            removed_before: inspection.removed.clone(),
            ..removal_request(args, own_name, requested)
        };
        let mut facts = removal::inspect(node, &request)?;
        inspection.has_replicas |= !facts.replication_jobs.is_empty();
        facts.forget_guests(moving_guests);
        let has_removed_itself = args.only_pending
            && facts.conf_entry.is_none()
            && withdrawal::has_leftovers(node, &requested.name)?;
        if facts.is_pending || has_removed_itself {
            let request = withdrawal_request(args, own_name, requested);
            withdrawal::decide(node, &request)?;
            // The files of a node that is no longer listed come last, because there may be no quorum until then.
            let steps = if facts.is_pending { &mut inspection.steps } else { &mut cleanups };
            steps.push(Step::Withdraw(request));
            inspection.removed.extend(facts.is_pending.then(|| requested.name.clone()));
            continue;
        }
        if args.only_pending {
            inspection.findings.extend(check_was_never_member(&facts, &requested.name));
            continue;
        }
        inspection.warnings.extend(facts.leftovers.warnings.iter().chain(&facts.roles.warnings).cloned());
        if facts.conf_entry.is_some() {
            inspection.removed.push(requested.name.clone());
            facts.ceph_daemons = ceph_daemons.get(requested.name.as_str()).cloned().unwrap_or_default();
        } else if facts.leftovers.is_clean() && !facts.is_in_ha_state {
            inspection.clean.push(requested.name.clone());
            continue;
        }
        if ceph::has_osd(&facts.ceph_daemons) {
            nodes_with_osds.push(requested.name.as_str());
        }
        facts.revokes_login_key = has_logged_in_with(node, &facts.leftovers.keys.to_revoke);
        inspection.key_files.extend(facts.leftovers.keys.file_edits.iter().map(|edit| edit.path.clone()));
        inspection.key_files.extend(facts.leftovers.keys.files_with_shared_keys.iter().cloned());
        let mut findings = removal::refusals(&facts, &request);
        // The caller replaces the jobs once HA has recovered the node's guests, so they must not end the wait for that.
        findings.retain(|finding| finding.id != "replication" || !args.foreseen.contains(&finding.id));
        if removal::are_transient(&facts, &findings, waited) {
            inspection.awaited_nodes.push(requested.name.clone())
        } else {
            has_permanent_finding |= !findings.is_empty()
        }
        inspection.findings.extend(findings);
        inspection.diffs.extend(leftover_diffs(&facts.leftovers));
        inspection.diffs.extend(facts.is_in_ha_state.then(|| ha_state_diff(&requested.name)));
        inspection.steps.push(Step::Remove(request));
    }
    inspection.steps.append(&mut cleanups);
    // An unfinished admission is always withdrawn, because the cluster may have no quorum until then.
    if !inspection.removed.is_empty() && !args.only_pending {
        // The nodes leave one at a time, so only the first one never needs a new corosync.conf.
        let leaving = Vec::from_iter(args.nodes.first().map(|requested| requested.name.clone()));
        let refusals = formation::conf_change::conf_guard::query(node, &leaving)?;
        has_permanent_finding |= !refusals.is_empty();
        inspection.findings.extend(refusals);
    }
    if nodes_with_osds.len() > 1 {
        has_permanent_finding = true;
        inspection.findings.retain(|finding| finding.id != CEPH_CHECK_ID);
        let text = format!(
            "{} have OSDs, and may hold all replicas of a pool's data: remove one node, wait until \"ceph -s\" \
             reports HEALTH_OK, then remove the next",
            nodes_with_osds.join(" and ")
        );
        inspection.findings.push(Finding::error(CEPH_CHECK_ID, text));
    }
    if has_permanent_finding {
        inspection.awaited_nodes.clear();
    }
    Ok(inspection)
}

/// Whether this task's SSH connection was authenticated with one of the given keys.
fn has_logged_in_with(node: &Node, keys: &[String]) -> bool {
    let connection = operation::audit::ssh_connection(node).filter(|_| !keys.is_empty());
    let login_fingerprint =
        connection.and_then(|connection| root_access::login_fingerprint(node, &connection));
    login_fingerprint.is_some() && keys.iter().any(|key| ssh_keys::fingerprint_of(key) == login_fingerprint)
}

/// Whether a journal belongs to the removal or withdrawal of one of the requested nodes.
fn concerns_requested_node(journal: &Journal, args: &Args) -> bool {
    matches!(journal.kind.as_str(), removal::Request::KIND | withdrawal::Request::KIND)
        && args.nodes.iter().any(|requested| removal_request(args, "", requested).target() == journal.target)
}

fn check_was_never_member(facts: &Facts, name: &str) -> Option<Finding> {
    facts.conf_entry.as_ref()?;
    let text = if facts.membership.online.contains(name) {
        format!("node {name:?} is online, so it is a member")
    } else {
        format!(
            "node {name:?} has been a member (/etc/pve/nodes/{name}/pve-ssl.pem exists): run sddc.pve.remove -e \
         pve_remove={name} to remove it, or sddc.pve.rejoin -e pve_rejoin={name} to let it leave and join again"
        )
    };
    Some(Finding::error("was-member", text))
}

fn verified_stopped_nodes(args: &Args) -> Vec<String> {
    args.nodes
        .iter()
        .filter(|requested| requested.proven_stopped)
        .map(|requested| requested.name.clone())
        .chain(args.stopped_nodes.iter().cloned())
        .collect()
}

fn withdrawal_request(args: &Args, own_name: &str, requested: &NodeArgs) -> withdrawal::Request {
    withdrawal::Request {
        cluster_name: args.cluster_name.clone(),
        own_name: own_name.to_owned(),
        name: requested.name.clone(),
        is_verified_stopped: requested.proven_stopped,
        nodes_before: requested.nodes_before,
        also_stopped: verified_stopped_nodes(args),
    }
}

fn removal_request(args: &Args, own_name: &str, requested: &NodeArgs) -> removal::Request {
    let links = requested.to_new_node().links.into_values();
    removal::Request {
        cluster_name: args.cluster_name.clone(),
        own_name: own_name.to_owned(),
        name: requested.name.clone(),
        addresses: links.chain(requested.address.clone()).collect(),
        is_verified_stopped: requested.proven_stopped,
        also_stopped: verified_stopped_nodes(args),
        guests: args.guests.clone(),
        ignore: args.ignore.clone(),
        root_keys: requested.root_keys.clone(),
        member_keys: args.member_keys.clone(),
        rejoins: requested.rejoins,
        retires: requested.retires,
        ..removal::Request::default()
    }
}

fn summary(names: &[String], removed: &[String], cluster: &str, changed: bool, check_mode: bool) -> String {
    let verb = match (check_mode, removed.len()) {
        (true, _) => "would be",
        (false, 0 | 1) => "was",
        (false, _) => "were",
    };
    match (removed.is_empty(), changed) {
        (true, false) => {
            format!("not in cluster {cluster:?}, and no leftovers found: {}", names.join(", "))
        }
        (true, true) => format!("all data left behind by {} {verb} removed", names.join(", ")),
        (false, _) => format!("{} {verb} removed from cluster {cluster:?}", removed.join(", ")),
    }
}

fn conf_without(before: &str, removed: &[String]) -> String {
    let Ok(mut conf) = CorosyncConf::parse(before) else { return before.to_owned() };
    for name in removed {
        if conf.remove_node(name) {
            conf.increment_version();
        }
    }
    conf.render()
}

/// Announces that the expected votes are lowered again, if quorum still depends on that after the first removal.
fn lowered_votes_diff(node: &Node, before: &str, removed: &[String]) -> anyhow::Result<Option<Diff>> {
    let Some(first) = removed.first() else { return Ok(None) };
    let mut conf = CorosyncConf::parse(before)?;
    conf.remove_node(first);
    Ok(expected_votes::needed_after(node, &conf)?.map(|votes| {
        let text = format!("the expected votes are lowered to {votes} again, because corosync resets them\n");
        Diff::text(SIDE_EFFECTS, "", text)
    }))
}

/// The file itself changes every ten seconds, so its content is not shown.
fn ha_state_diff(name: &str) -> Diff {
    let text = format!(
        "{MANAGER_STATUS}: loses every mention of {name}, for which pve-ha-crm is restarted on the master\n"
    );
    Diff::text(SIDE_EFFECTS, "", text)
}

fn leftover_diffs(leftovers: &Leftovers) -> Vec<Diff> {
    let mut diffs = Vec::new();
    if let Some((path, entries)) = &leftovers.directory {
        let listing: String = entries.iter().map(|name| format!("{name}\n")).collect();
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
