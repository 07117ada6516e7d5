//! `pve_cluster_create`: creates a cluster on its first node.

mod plan;
pub mod spec;

use ansible_module::{Diff, Failure, Module, Outcome};
use host::Node;
use module_support::session::{Session, own_address};
use module_support::shared_spec::SIDE_EFFECTS;
use operation::Operation;
use serde_json::{Value, json};
use tools::names;

use crate::create::Request;
use crate::{node_lock, side_effects};
use plan::Plan;
use spec::{Args, State};

/// The module's specification and entry point.
pub static MODULE: Module<Node> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> Result<Outcome, Failure> {
    if args.state != State::Present {
        return update_lock(node, check_mode, &args).map_err(lock_failure);
    }
    let cluster_name = args.cluster_name.clone();
    let target = |own_name: &str| request_target(&cluster_name, own_name);
    let mut session = Session::begin(node, args.timeout, check_mode, Request::KIND, target)?;
    session.audit = args.audit;
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text));
    }
    let name = session.facts.node.clone();
    session.describe_attempt(&cluster_name, None, vec![name.clone()]);
    let context = format!("node {name:?} cannot create cluster {cluster_name:?}");
    let plan = plan::plan(&session.facts, &args).map_err(|problems| session.refusal(&context, &problems))?;
    let address = own_address(&session.facts);
    let outcome: Result<Outcome, Failure> = match plan {
        Plan::AlreadyExists { differences } => {
            let changed = session.attached.is_some();
            session.warnings.extend(differences);
            let msg = format!("node {name:?} is a quorate member of cluster {cluster_name:?}");
            Ok(with_cluster(session.outcome(changed, msg), &existing_cluster(&session)))
        }
        Plan::Create { preview, .. } if check_mode => {
            let msg = format!("node {name:?} would create cluster {cluster_name:?}");
            let outcome = session.outcome(true, msg).diff(Diff::text("/etc/pve/corosync.conf", "", preview));
            let fingerprint = &session.facts.fingerprint;
            Ok(with_cluster(
                outcome,
                &json!({ "cluster": cluster_name, "members": [name], "fingerprint": fingerprint }),
            ))
        }
        Plan::Create { request, .. } => {
            node_lock::check(node, args.claim.as_deref()).map_err(lock_failure)?;
            let result = session.perform(request)?;
            let conf = node.read(formats::corosync_conf::SHARED_CONF)?.unwrap_or_default();
            let msg = format!("node {name:?} created cluster {cluster_name:?}");
            let outcome = session.outcome(true, msg).diff(Diff::text("/etc/pve/corosync.conf", "", conf));
            Ok(with_cluster(outcome, &result))
        }
    };
    let outcome = outcome?.with("address", address);
    Ok(if outcome.diff.is_empty() {
        outcome
    } else {
        outcome.diff(Diff::text(SIDE_EFFECTS, "", side_effects::ON_CREATE.concat()))
    })
}

/// Takes or releases the lock that a controller holds while it creates a cluster or changes its members. The lock is
/// stored under /run, so this does not count as a change.
fn update_lock(node: &Node, check_mode: bool, args: &Args) -> anyhow::Result<Outcome> {
    names::ensure_root(node)?;
    let owner = args.claim.as_deref().unwrap_or_default();
    match args.state {
        _ if check_mode => {}
        State::Locked => node_lock::acquire(node, owner, args.lifetime)?,
        _ => node_lock::release(node, owner)?,
    }
    Ok(Outcome::unchanged("nothing on this node has changed").with("steps", [0; 0]).with("elapsed", 0))
}

/// Converts an error into a failure that tells the caller whether to retry. Retrying only helps if another controller
/// holds the lock.
fn lock_failure(error: anyhow::Error) -> Failure {
    let is_locked = error.is::<node_lock::AlreadyLocked>();
    Failure::from(error).with("claimed_by_another", is_locked)
}

fn request_target(cluster_name: &str, own_name: &str) -> String {
    let request = Request {
        cluster_name: cluster_name.to_owned(),
        node: own_name.to_owned(),
        links: Vec::new(),
        nodeid: 1,
        votes: 1,
        token_coefficient: None,
    };
    request.target()
}

fn existing_cluster(session: &Session<'_>) -> Value {
    let cluster = session.facts.cluster.as_ref();
    json!({
        "cluster": cluster.map(|cluster| &cluster.name),
        "config_version": cluster.map(|cluster| cluster.config_version),
        "members": session.facts.pmxcfs.online,
        "fingerprint": session.facts.fingerprint,
        "node": session.facts.node,
    })
}

fn with_cluster(outcome: Outcome, result: &Value) -> Outcome {
    let keys = ["node", "cluster", "config_version", "members", "fingerprint"];
    keys.into_iter().fold(outcome, |outcome, key| outcome.with(key, &result[key]))
}

#[cfg(test)]
mod tests;
