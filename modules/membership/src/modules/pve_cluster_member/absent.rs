//! `state: absent`: half members of a join that failed, members that are to go, and what is left of those that went.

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

use super::spec::{Args, Asked};
use crate::leave::removal::{self, Facts, Leftovers};
use crate::leave::withdrawal;

/// What of the time is kept for the removal itself.
const REMOVAL: Duration = Duration::from_secs(30);
/// Between two looks at nodes that are off, each of which takes some seconds itself.
const LOOK: Duration = Duration::from_secs(2);
/// The refusal that counts for all nodes together, too.
const CEPH: &str = "ceph-services";

/// What is to be done about a node.
enum Step {
    Withdraw(withdrawal::Request),
    Remove(removal::Request),
}

/// Takes the named nodes off the list, and removes what is left of them here. All of them, or none.
pub(super) fn remove(node: &Node, is_check: bool, args: &Args) -> Result<Outcome, Failure> {
    let Some(first) = args.nodes.first() else { return Ok(Outcome::unchanged("no node was named")) };
    // It becomes part of a path that is removed.
    if let Some(asked) = args.nodes.iter().find(|asked| !is_node_name(&asked.name)) {
        return Err(Failure::new(format!(
            "{:?} is not a valid node name, so nothing was removed",
            asked.name
        )));
    }
    let under_way = operation::unfinished(node).ok().flatten().filter(|journal| is_of(journal, args));
    let kind = under_way.as_ref().map_or(removal::Request::KIND, |journal| &journal.kind);
    let target = |own: &str| match &under_way {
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
    let names: Vec<String> = args.nodes.iter().map(|asked| asked.name.clone()).collect();
    session.describe_attempt(cluster, None, names.clone());
    let before = observe::shared_conf(node)?.map(|conf| conf.render()).unwrap_or_default();

    let reserve = if is_check { Duration::ZERO } else { REMOVAL };
    let deadline = Deadline::after(node, session.deadline().remaining(node).saturating_sub(reserve));
    let observed =
        session.inspect("check whether they may go", |node| look_patiently(node, args, &own, deadline))?;
    let Observed { steps, faults, notes, diffs, mut removed, clean, key_files, .. } = observed;
    if !faults.is_empty() {
        let texts: Vec<String> = faults.iter().map(Finding::to_string).collect();
        let ids: Vec<&str> = faults.iter().map(|fault| fault.id.as_str()).collect();
        let what = format!("{} can't be removed from {cluster:?} by member {own:?}", names.join(", "));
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
    // What an earlier run had begun and this one has seen to its end.
    if let Some(result) = session.attached.as_ref().map(|report| &report.result) {
        removed.extend(result["removed"].as_str().map(str::to_owned));
        copies.extend(result["copy"].as_str().map(str::to_owned));
    }
    session.warnings.extend(notes);
    let changed = is_needed || session.attached.is_some();
    let msg = sentence(&names, &removed, cluster, changed, is_check);
    let after = match is_check {
        false => observe::shared_conf(node)?.map(|conf| conf.render()).unwrap_or_default(),
        true => without(&before, &removed),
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

/// What was found of all nodes together.
#[derive(Default)]
struct Observed {
    steps: Vec<Step>,
    faults: Vec<Finding>,
    notes: Vec<String>,
    diffs: Vec<Diff>,
    removed: Vec<String>,
    /// Nodes that are not listed, and of which nothing is left.
    clean: Vec<String>,
    /// Files that authorise a key of one of the nodes.
    key_files: BTreeSet<String>,
    /// Nodes of which something is to be waited for.
    late: Vec<String>,
}

/// A node that was switched off a moment ago is still a member, and its HA resources are still there: what ends by itself is
/// waited for. Whatever else prevents it is reported at once.
fn look_patiently(node: &Node, args: &Args, own: &str, deadline: Deadline) -> anyhow::Result<Observed> {
    let mut services = BTreeMap::new();
    for asked in args.nodes.iter().filter(|_| !args.only_pending) {
        services.insert(asked.name.as_str(), ceph::daemons_on(node, &asked.name)?);
    }
    let began = node.monotonic();
    let look = || look_at_all(node, args, own, &services, node.monotonic().saturating_sub(began));
    let mut observed = look()?;
    if observed.late.is_empty() {
        return Ok(observed);
    }
    let waited = deadline.wait(node, "the cluster to notice that they are off", LOOK, || {
        observed = look()?;
        Ok(match observed.late.is_empty() {
            true => Progress::Done(()),
            false => Progress::Pending(observed.late.join(", ")),
        })
    });
    match waited {
        // The reasons say what was seen last.
        Err(error) if !error.is::<Expired>() => Err(error),
        _ => Ok(observed),
    }
}

fn look_at_all(
    node: &Node,
    args: &Args,
    own: &str,
    services: &BTreeMap<&str, Vec<String>>,
    waited: Duration,
) -> anyhow::Result<Observed> {
    let (mut observed, mut with_osds, mut is_final) = (Observed::default(), Vec::new(), false);
    for asked in &args.nodes {
        let request = removal_request(args, own, asked);
        let mut facts = removal::look(node, &request)?;
        let has_left_itself =
            args.only_pending && facts.listed.is_none() && withdrawal::has_traces(node, &asked.name)?;
        if facts.is_half || has_left_itself {
            let request = withdrawal_request(args, own, asked);
            withdrawal::decide(node, &request)?;
            observed.steps.push(Step::Withdraw(request));
            observed.removed.extend(facts.is_half.then(|| asked.name.clone()));
            continue;
        }
        if args.only_pending {
            observed.faults.extend(was_member(&facts, &asked.name));
            continue;
        }
        observed.notes.extend(facts.leftovers.notes.iter().cloned());
        if facts.listed.is_some() {
            observed.removed.push(asked.name.clone());
            facts.ceph = services.get(asked.name.as_str()).cloned().unwrap_or_default();
        } else if facts.leftovers.is_clean() {
            observed.clean.push(asked.name.clone());
            continue;
        }
        if ceph::has_osd(&facts.ceph) {
            with_osds.push(asked.name.as_str());
        }
        facts.has_login_key = has_logged_in_with(node, &facts.leftovers.keys.revoked);
        observed.key_files.extend(facts.leftovers.keys.files.iter().map(|edit| edit.path.clone()));
        observed.key_files.extend(facts.leftovers.keys.still_open.iter().cloned());
        let faults = removal::refusals(&facts, &request);
        match removal::will_end(&facts, &request, &faults, waited) {
            true => observed.late.push(asked.name.clone()),
            false => is_final |= !faults.is_empty(),
        }
        observed.faults.extend(faults);
        observed.diffs.extend(leftover_diffs(&facts.leftovers));
        observed.steps.push(Step::Remove(request));
    }
    if with_osds.len() > 1 {
        is_final = true;
        observed.faults.retain(|fault| fault.id != CEPH);
        let text = format!(
            "{} have OSDs, and a pool may have its copies on just these: remove one node, wait until \"ceph -s\" \
             says HEALTH_OK, then the next",
            with_osds.join(" and ")
        );
        observed.faults.push(Finding::error(CEPH, text));
    }
    if is_final {
        observed.late.clear();
    }
    Ok(observed)
}

/// Whether the ssh connection of this task was authenticated with one of these keys.
fn has_logged_in_with(node: &Node, keys: &[String]) -> bool {
    let connection = operation::audit::ssh_connection(node).filter(|_| !keys.is_empty());
    let login = connection.and_then(|connection| root_access::login_fingerprint(node, &connection));
    login.is_some() && keys.iter().any(|key| ssh_keys::fingerprint_of(key) == login)
}

/// Whether an operation is about one of the nodes.
fn is_of(journal: &Journal, args: &Args) -> bool {
    matches!(journal.kind.as_str(), removal::Request::KIND | withdrawal::Request::KIND)
        && args.nodes.iter().any(|asked| removal_request(args, "", asked).target() == journal.target)
}

fn was_member(facts: &Facts, name: &str) -> Option<Finding> {
    facts.listed.as_ref()?;
    let text = match facts.standing.online.contains(name) {
        true => format!("node {name:?} is online, so it is a member"),
        false => format!(
            "node {name:?} has been a member (/etc/pve/nodes/{name}/pve-ssl.pem exists): run sddc.pve.remove -e \
             pve_remove={name} to remove it, or sddc.pve.rejoin -e pve_rejoin={name} to let it leave and join again"
        ),
    };
    Some(Finding::error("was-member", text))
}

fn stopped(args: &Args) -> Vec<String> {
    args.nodes.iter().filter(|asked| asked.proven_stopped).map(|asked| asked.name.clone()).collect()
}

fn withdrawal_request(args: &Args, own: &str, asked: &Asked) -> withdrawal::Request {
    withdrawal::Request {
        cluster_name: args.cluster_name.clone(),
        own_name: own.to_owned(),
        name: asked.name.clone(),
        is_proven_stopped: asked.proven_stopped,
        nodes_before: asked.nodes_before,
        also_stopped: stopped(args),
    }
}

fn removal_request(args: &Args, own: &str, asked: &Asked) -> removal::Request {
    let links = asked.newcomer().links.into_values();
    removal::Request {
        cluster_name: args.cluster_name.clone(),
        own_name: own.to_owned(),
        name: asked.name.clone(),
        addresses: links.chain(asked.address.clone()).collect(),
        is_proven_stopped: asked.proven_stopped,
        also_stopped: stopped(args),
        guests: args.guests.clone(),
        ignore: args.ignore.clone(),
        root_keys: asked.root_keys.clone(),
        member_keys: args.member_keys.clone(),
        rejoins: asked.rejoins,
    }
}

fn sentence(names: &[String], removed: &[String], cluster: &str, changed: bool, is_check: bool) -> String {
    let verb = match (is_check, removed.len()) {
        (true, _) => "would be",
        (false, 0 | 1) => "was",
        (false, _) => "were",
    };
    match (removed.is_empty(), changed) {
        (true, false) => {
            format!("not listed in cluster {cluster:?}, and nothing is left: {}", names.join(", "))
        }
        (true, true) => format!("what was left of {} {verb} removed", names.join(", ")),
        (false, _) => format!("{} {verb} removed from cluster {cluster:?}", removed.join(", ")),
    }
}

fn without(before: &str, removed: &[String]) -> String {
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
