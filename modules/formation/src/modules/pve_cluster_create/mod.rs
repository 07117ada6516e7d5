//! `pve_cluster_create`: creates a cluster on its first node, and issues the tokens with which other nodes join.

mod checked;
mod former_lock;
mod founder;
mod joiners;
mod plan;
mod report;
pub mod spec;
mod tokens;
mod turn;

use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult};
use formats::corosync_conf::SHARED_CONF;
use host::Node;
use module_support::session::Session;
use operation::Operation;

use crate::create::Request;
use checked::CheckedNodes;
use plan::{ClusterPlan, Plan};
use report::Changes;
use spec::{Args, Output, State};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    match args.state {
        State::Present => create(node, &args, check_mode),
        State::Locked | State::Unlocked => former_lock::update(node, args, check_mode),
    }
}

fn create(node: &Node, args: &Args, check_mode: bool) -> ModuleResult<Output> {
    let checked = CheckedNodes::parse(args.preflight_results.as_deref().unwrap_or_default());
    let needs_turn = !check_mode && args.preflight_results.is_some();
    let _turn =
        needs_turn.then(|| turn::take(node, &checked, Duration::from_secs(args.timeout))).transpose()?;
    let target = |own_name: &str| target(&args.cluster_name, own_name);
    let mut session = Session::begin(node, args.timeout, check_mode, Request::KIND, target)?;
    session.audit = args.audit;
    session.describe_attempt(&args.cluster_name, None, vec![session.facts.node.clone()]);
    if let Some(text) = session.unfinished.take() {
        return Ok(report::unfinished(&session, args, text));
    }
    let issuer = tokens::inspect(node, &session.facts, &checked).map_err(|error| session.failure(error))?;

    let plan = plan::plan(&session.facts, &issuer, &checked, args)
        .map_err(|refusal| session.refusal(&refusal.summary, &refusal.problems))?;
    session.warnings.extend_from_slice(&plan.warnings);

    let changes =
        if check_mode { Changes::preview(&session.facts, &plan) } else { apply(&mut session, args, &plan)? };
    Ok(report::outcome(&session, args, &plan, changes))
}

fn apply(session: &mut Session<'_, Output>, args: &Args, plan: &Plan) -> Result<Changes, Failure<Output>> {
    let node = session.node;
    let mut changes = Changes::none(&session.facts);
    if let ClusterPlan::Create { request, .. } = &plan.cluster {
        former_lock::ensure_owned(node, args)?;
        changes.membership = session.perform(request.clone())?.into();
        changes.new_conf = node.read(SHARED_CONF)?;
    }
    changes.revoked = tokens::revoke(node, args, &plan.unneeded_tokens, &mut session.warnings);
    changes.tokens = tokens::issue(node, args, &plan.joiners, &mut session.warnings)
        .map_err(|error| report::failure_after(session, args, plan, &changes, &error))?;
    Ok(changes)
}

/// Returns the target by which a second run recognises the same creation.
fn target(cluster_name: &str, own_name: &str) -> String {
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
