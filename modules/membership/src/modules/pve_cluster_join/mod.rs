//! `pve_cluster_join`: makes this node a member of a cluster, or leaves it as it was.

mod entry;
mod plan;
pub mod spec;
pub mod token_file;

use ansible_module::{Diff, Failure, Module, Outcome};
use formats::facts::ClusterState;
use host::Node;
use module_support::audit::AuditPolicy;
use module_support::session::{Session, links_or_default};
use module_support::shared_spec::SIDE_EFFECTS;
use operation::Operation;
use serde_json::{Value, json};
use tools::names;

use crate::belongings::{self, BACKUP_DIR, References, Settings};
use crate::credential::seal;
use crate::effects;
use crate::guests::{GuestImport, Scope, staging};
use crate::join::{self, How, Request, is_complete, stopped_proof};
use plan::Plan;
use spec::{Args, Method, State};

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, mut args: Args, is_check: bool) -> Result<Outcome, Failure> {
    if !args.method.is_given && args.material.is_none() {
        args.method.value = args.implied_method();
    }
    match args.state {
        State::Requested => request(node, is_check, args.audit),
        State::Present => join(node, is_check, args),
        State::Recovered => settle(node, is_check, &args),
    }
}

/// Makes a key for this join. The key lies below /run and is of use for one hour: no change of the node.
fn request(node: &Node, is_check: bool, audit: AuditPolicy) -> Result<Outcome, Failure> {
    names::ensure_root(node)?;
    let name = names::own_name(node)?;
    if !is_check {
        // Here, since a member admits the node before its join is begun.
        audit.ensure_writable(node)?;
    }
    let request = if is_check { seal::sample_request(&name) } else { seal::request(node, &name)? };
    let mut request = json!(request);
    // A name that does not resolve is the join's to refuse.
    if let Ok(address) = names::own_address(node) {
        request["address"] = json!(address);
    }
    let msg = format!("node {name:?} has a key for join material");
    Ok(Outcome::unchanged(msg).with("join_request", request).with("steps", [0; 0]).with("elapsed", 0))
}

/// Ends what an earlier run began, one way or the other: a play that finds it goes on from a node whose state is certain.
fn settle(node: &Node, is_check: bool, args: &Args) -> Result<Outcome, Failure> {
    let target = |own: &str| join::target(own, &args.cluster_name);
    let begun = Session::begin(node, args.timeout, is_check, Request::KIND, target);
    let mut session = begun.map_err(|failure| match names::own_name(node) {
        Ok(name) => with_stopped(node, &name, failure),
        Err(_) => failure,
    })?;
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text));
    }
    // Its join has failed when some of its guests were in the cluster already.
    let has_guests_to_bring = session.facts.state == ClusterState::Member && staging::is_pending(node);
    if has_guests_to_bring && !is_check {
        session.audit = args.audit;
        session.perform(Request {
            cluster_name: args.cluster_name.clone(),
            node: session.facts.node.clone(),
            links: Vec::new(),
            nodes_before: 0,
            wait_for_api: true,
            with_guests: false,
            how: How::Finish,
        })?;
    }
    let changed = has_guests_to_bring || session.attached.is_some() || !session.warnings.is_empty();
    let name = &session.facts.node;
    let cluster = session.facts.cluster.as_ref().map(|cluster| &cluster.name);
    let msg = match cluster {
        Some(cluster) => format!("no join is unfinished: node {name:?} is in cluster {cluster:?}"),
        None => format!("no join is unfinished: node {name:?} is not in a cluster"),
    };
    let outcome = session.outcome(changed, msg).with("node", name).with("cluster", cluster);
    Ok(left(node, name).into_iter().fold(outcome, |outcome, (key, value)| outcome.with(key, value)))
}

fn join(node: &Node, is_check: bool, args: Args) -> Result<Outcome, Failure> {
    let cluster = args.cluster_name.clone();
    let target = |own: &str| join::target(own, &cluster);
    let mut session = Session::begin(node, args.timeout, is_check, Request::KIND, target)?;
    session.audit = args.audit;
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text));
    }
    let name = session.facts.node.clone();
    session.describe_attempt(&cluster, json!(args.method.value).as_str(), vec![name.clone()]);
    let mut links = links_or_default(args.links.clone(), &session.facts);
    let wait_for_api = args.wait_for_api;
    let what = format!("node {name:?} can't join cluster {cluster:?}");
    let with_guests = args.with_guests && !session.facts.guests.is_empty();
    let plan = plan::plan(&session.facts, &cluster, &links, is_complete(node, &name), with_guests)
        .map_err(|faults| session.refusal(&what, &faults))?;
    if plan == Plan::Keep {
        let msg = format!("node {name:?} is a member of cluster {cluster:?}");
        let observed = seen(&session);
        return Ok(with_proof(session.outcome(session.attached.is_some(), msg), &observed));
    }
    let import = match plan == Plan::Join && with_guests {
        true => {
            guest_import(&mut session, &args, &what).map_err(|failure| with_stopped(node, &name, failure))?
        }
        false => GuestImport::default(),
    };
    let (how, forecast) = match plan {
        Plan::Finish => (Some(How::Finish), entry::Forecast::default()),
        _ => entry::check(&mut session, is_check, args, &mut links, &what)
            .map_err(|failure| with_stopped(node, &name, failure))?,
    };
    let (own, references) = match plan {
        Plan::Finish => (Settings::new(), References::new()),
        _ => (import.left_behind(&belongings::settings_with_digests(node)?), belongings::references(node)?),
    };
    let diffs = |outcome: Outcome| match outcome.diff(forecast.diff(&name, &cluster)) {
        outcome if plan == Plan::Finish => outcome,
        outcome => outcome.diff(Diff::text(SIDE_EFFECTS, "", effects::OF_JOIN.concat())),
    };
    let Some(how) = how.filter(|_| !is_check) else {
        let msg = match plan {
            Plan::Finish => format!("node {name:?} is a member of {cluster:?} and would be completed"),
            _ => {
                let lost = belongings::lost(&own, None)
                    .map(|lost| format!(", and lose {lost}; a copy stays in {BACKUP_DIR}"));
                let first =
                    format!("node {name:?} would join cluster {cluster:?}{}", lost.unwrap_or_default());
                let consequences = belongings::consequences(&own, None, &references).into_iter();
                Vec::from_iter([first].into_iter().chain(consequences).chain(import.warnings)).join("; ")
            }
        };
        return Ok(diffs(session.outcome(true, msg)).with("cluster", cluster));
    };
    let request = Request {
        cluster_name: cluster.clone(),
        node: name.clone(),
        links,
        nodes_before: forecast.nodes_before,
        wait_for_api,
        with_guests: !import.guests.is_empty(),
        how,
    };
    let result = session.perform(request).map_err(|failure| with_stopped(node, &name, failure))?;
    let msg = match plan {
        Plan::Finish => format!("node {name:?}, a member of {cluster:?} already, was completed"),
        _ if with_guests => {
            format!("node {name:?} joined cluster {cluster:?} with its {}", import.describe())
        }
        _ => format!("node {name:?} joined cluster {cluster:?}"),
    };
    // The import of guests makes this report itself.
    if import.guests.is_empty() {
        session.warnings.extend(belongings::report(node, &name, &own, &references));
    }
    Ok(with_proof(diffs(session.outcome(true, msg)), &result))
}

/// What is carried over with the node's guests, unless the node's own state prevents that.
fn guest_import(session: &mut Session<'_>, args: &Args, what: &str) -> Result<GuestImport, Failure> {
    let name = session.facts.node.clone();
    let mut import =
        session.inspect("list what the guests need", |node| GuestImport::read(node, &name, Scope::Local))?;
    if !matches!(args.method.value, Method::Brokered) {
        import.faults.push("guests come along by the method brokered only: use that".to_owned());
    }
    if import.faults.is_empty() { Ok(import) } else { Err(session.refusal(what, &import.faults)) }
}

fn with_stopped(node: &Node, name: &str, failure: Failure) -> Failure {
    left(node, name).into_iter().fold(failure, |failure, (key, value)| failure.with(key, value))
}

/// What a join leaves of corosync here, for who has to take the node off the cluster's list.
fn left(node: &Node, name: &str) -> Vec<(&'static str, Value)> {
    let before = join::nodes_before(node, name).map(|count| ("nodes_before", json!(count)));
    let proof = stopped_proof(node, name).ok();
    let is_stopped =
        proof.as_ref().is_some_and(|proof| proof.is_corosync_stopped && proof.is_configuration_gone);
    let proof = proof.map(|proof| ("stopped_proof", json!(proof)));
    before.into_iter().chain([("stopped", json!(is_stopped))]).chain(proof).collect()
}

fn seen(session: &Session<'_>) -> Value {
    let cluster = session.facts.cluster.as_ref();
    json!({
        "node": session.facts.node,
        "cluster": cluster.map(|cluster| &cluster.name),
        "config_version": cluster.map(|cluster| cluster.config_version),
        "members": session.facts.pmxcfs.online,
        "fingerprint": session.facts.fingerprint,
    })
}

fn with_proof(outcome: Outcome, result: &Value) -> Outcome {
    let keys = ["node", "cluster", "config_version", "members", "fingerprint"];
    keys.into_iter().fold(outcome, |outcome, key| outcome.with(key, &result[key]))
}

impl entry::Forecast {
    fn diff(&self, name: &str, cluster: &str) -> Diff {
        match &self.corosync_conf {
            Some(text) => Diff::text("/etc/pve/corosync.conf", "", text.clone()),
            None => Diff::structure(
                json!({ "node": name, "cluster": null }),
                json!({ "node": name, "cluster": cluster }),
            ),
        }
    }
}

#[cfg(test)]
mod tests;
