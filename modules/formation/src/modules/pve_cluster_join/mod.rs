//! `pve_cluster_join`: makes this node a member of a cluster, or leaves it unchanged if that fails.

mod links;
mod other_states;
mod plan;
mod play_token;
mod precheck;
mod report;
pub mod spec;
pub mod token_file;

use ansible_module::{Failure, Module, ModuleResult};
use host::Node;
use module_support::session::Session;
use operation::Operation;
use serde_json::json;

use crate::admission::join_lock;
use crate::guests::local_config;
use crate::join::{self, Request, is_complete};
use other_states::with_corosync_state;
use plan::{Membership, Plan};
use precheck::Change;
use spec::{Args, Method, Output, State};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with arguments that have already been validated.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    if args.join_tokens.is_some() && !matches!(args.method(), Method::Token) {
        return Err(Failure::new("option \"join_tokens\" is for method=token: omit the option \"method\""));
    }
    match args.state {
        State::Present if check_mode => join(node, &args, check_mode),
        State::Present => {
            join(node, &args, check_mode).map_err(|failure| play_token::revoke_after(node, &args, failure))
        }
        State::Requested => other_states::request(node, check_mode, args.audit),
        State::Recovered => other_states::recover(node, check_mode, &args),
    }
}

fn join(node: &Node, args: &Args, check_mode: bool) -> ModuleResult<Output> {
    let mut session = begin(node, args, check_mode)?;
    if let Some(text) = session.unfinished.take() {
        return Ok(session.outcome(true, text));
    }
    let name = session.facts.node.clone();
    let membership = Membership {
        is_complete: is_complete(node, &name),
        foreign_issuer: play_token::foreign_issuer(node, args, &session.facts),
    };

    let plan = plan::plan(&session.facts, &membership, args, check_mode)
        .map_err(|problems| report::refusal(&mut session, args, &problems))?;
    let change = match plan {
        Plan::Unchanged(reason) => return Ok(report::unchanged(&session, args, reason)),
        Plan::Finish { links } => Change::finish(links),
        Plan::Join { links } => precheck::run(&mut session, args, links, check_mode)
            .map_err(|failure| with_corosync_state(node, &name, failure))?,
    };

    if check_mode {
        return Ok(report::preview(&session, args, &change));
    }
    apply(&mut session, args, change).map_err(|failure| with_corosync_state(node, &name, failure))
}

/// Waits for an earlier join or recovers it, and gathers the node's facts.
fn begin<'a>(node: &'a Node, args: &Args, check_mode: bool) -> Result<Session<'a, Output>, Failure<Output>> {
    let target = |own_name: &str| join::target(own_name, &args.cluster_name);
    // A member may begin to admit another node at any moment, possibly for another host in this very task.
    let has_nothing_to_recover =
        matches!(operation::unfinished(node), Ok(None)) || matches!(join_lock::is_admitting(node), Ok(true));
    let mut session = if has_nothing_to_recover {
        Session::begin_without_recovery(node, args.timeout, check_mode, Request::KIND)?
    } else {
        Session::begin(node, args.timeout, check_mode, Request::KIND, target)?
    };
    session.audit = args.audit;
    session.describe_attempt(
        &args.cluster_name,
        json!(args.method()).as_str(),
        vec![session.facts.node.clone()],
    );
    Ok(session)
}

fn apply(session: &mut Session<'_, Output>, args: &Args, change: Change) -> ModuleResult<Output> {
    let Change { method, links, nodes_before, effects } = change;
    let method = method.map_err(|missing| report::refusal(session, args, &[missing]))?;
    let name = session.facts.node.clone();
    let with_guests = !effects.import.guests.is_empty();
    let membership = session.perform(Request {
        cluster_name: args.cluster_name.clone(),
        node: name.clone(),
        links,
        nodes_before,
        wait_for_api: args.wait_for_api,
        with_guests,
        method,
    })?;
    // If guests are imported, the import produces this report itself.
    if !with_guests {
        let warnings = local_config::post_join_warnings(
            session.node,
            &name,
            &effects.lost_settings,
            &effects.references,
        );
        session.warnings.extend(warnings);
    }
    Ok(report::joined(session, args, &effects, membership.into()))
}

#[cfg(test)]
mod tests;
