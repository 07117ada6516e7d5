//! `pve_cluster_create`: creates a cluster on its first node.

mod plan;
pub mod spec;
mod tokens;

use ansible_module::{Diff, Failure, Module, ModuleResult, Outcome};
use host::Node;
use module_support::session::{Session, SessionOutput, own_address};
use module_support::shared_spec::SIDE_EFFECTS;
use operation::Operation;

use super::pve_node_lock;
use crate::create::Request;
use crate::{node_lock, side_effects};
use plan::Plan;
use spec::{Args, Membership, Output, Present, State};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    if args.state != State::Present {
        return update_lock(node, check_mode, args);
    }
    let cluster_name = args.cluster_name.clone();
    let target = |own_name: &str| request_target(&cluster_name, own_name);
    let mut session = Session::begin(node, args.timeout, check_mode, Request::KIND, target)?;
    session.audit = args.audit;
    if let Some(text) = session.unfinished.take() {
        let join_tokens = args.preflight_results.map(|_| Default::default());
        return Ok(session.outcome(true, text).returning(Output { join_tokens, ..Output::default() }));
    }
    let name = session.facts.node.clone();
    session.describe_attempt(&cluster_name, None, vec![name.clone()]);
    let context = format!("node {name:?} cannot create cluster {cluster_name:?}");
    let plan = plan::plan(&session.facts, &args).map_err(|problems| session.refusal(&context, &problems))?;
    let joining_nodes = tokens::joining_nodes(node, &session.facts, &args)
        .map_err(|problems| session.refusal(&format!("cannot form cluster {cluster_name:?}"), &problems))?;
    let address = own_address(&session.facts);
    let is_predicted = check_mode && matches!(plan, Plan::Create { .. });
    let (mut outcome, membership) = match plan {
        Plan::AlreadyExists { differences } => {
            let changed = session.attached.is_some();
            session.warnings.extend(differences);
            let msg = format!("node {name:?} is a quorate member of cluster {cluster_name:?}");
            (session.outcome(changed, msg), Membership::from(&session.facts))
        }
        Plan::Create { preview, .. } if check_mode => {
            let msg = format!("node {name:?} would create cluster {cluster_name:?}");
            let outcome = session.outcome(true, msg).diff(Diff::text("/etc/pve/corosync.conf", "", preview));
            let fingerprint = session.facts.fingerprint.clone();
            (outcome, Membership { members: vec![name.clone()], config_version: None, fingerprint })
        }
        Plan::Create { request, .. } => {
            node_lock::check(node, args.claim.as_deref()).map_err(lock_failure)?;
            let result = session.perform(request)?;
            let conf = node.read(formats::corosync_conf::SHARED_CONF)?.unwrap_or_default();
            let msg = format!("node {name:?} created cluster {cluster_name:?}");
            let outcome = session.outcome(true, msg).diff(Diff::text("/etc/pve/corosync.conf", "", conf));
            (outcome, serde_json::from_value(result)?)
        }
    };
    let join_tokens = tokens::issue(node, &args, &joining_nodes, check_mode, &mut outcome)?;
    let join_tokens = args.preflight_results.map(|_| join_tokens);
    let (node, cluster) = ((!is_predicted).then_some(name), cluster_name.clone());
    let present = Some(Present { node, cluster_name, cluster, address, membership });
    let outcome = outcome.returning(Output { present, join_tokens, claimed_by_another: None });
    Ok(if outcome.diff.is_empty() {
        outcome
    } else {
        outcome.diff(Diff::text(SIDE_EFFECTS, "", side_effects::ON_CREATE.concat()))
    })
}

/// Does the work of `pve_node_lock`, for plays that were written before that module existed.
fn update_lock(node: &Node, check_mode: bool, args: Args) -> ModuleResult<Output> {
    use pve_node_lock::spec::{Args, State::*};
    let state = if args.state == State::Locked { Locked } else { Unlocked };
    let args = Args { state, owner: args.claim.unwrap_or_default(), lifetime: args.lifetime };
    pve_node_lock::update(node, &args, check_mode).map_err(lock_failure)?;
    Ok(Outcome { shared: Some(SessionOutput::default()), ..Outcome::unchanged(pve_node_lock::MESSAGE) })
}

/// Converts an error into a failure that tells the caller whether to retry. Retrying only helps if another controller
/// holds the lock.
fn lock_failure(error: anyhow::Error) -> Failure<Output> {
    let is_locked = error.is::<node_lock::AlreadyLocked>();
    Failure::from(error).returning(Output { claimed_by_another: Some(is_locked), ..Output::default() })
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

#[cfg(test)]
mod tests;
