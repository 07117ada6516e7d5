//! Builds the module's result from what was done or, in check mode, from what would be done. Performs no I/O.

use std::collections::BTreeMap;

use ansible_module::{Diff, Failure, Outcome};
use formats::corosync_conf::SHARED_CONF;
use formats::facts::NodeFacts;
use module_support::session::{Session, own_address};
use module_support::shared_spec::SIDE_EFFECTS;

use super::plan::{ClusterPlan, Plan};
use super::spec::{Args, Membership, Output, Present};
use crate::side_effects;

/// The effects of a run, or the prediction of them.
pub(super) struct Changes {
    is_preview: bool,
    /// The cluster afterwards.
    pub(super) membership: Membership,
    /// The corosync.conf of a new cluster.
    pub(super) new_conf: Option<String>,
    /// The encrypted token of each joining node.
    pub(super) tokens: BTreeMap<String, String>,
    /// The IDs of the revoked tokens of earlier runs.
    pub(super) revoked: Vec<String>,
}

impl Changes {
    /// Describes a node on which nothing has been done yet.
    pub(super) fn none(facts: &NodeFacts) -> Self {
        Self {
            is_preview: false,
            membership: facts.into(),
            new_conf: None,
            tokens: BTreeMap::new(),
            revoked: Vec::new(),
        }
    }

    /// Predicts the effects of a plan.
    pub(super) fn preview(facts: &NodeFacts, plan: &Plan) -> Self {
        let tokens = plan.joiners.iter().map(|joiner| (joiner.name.clone(), String::new())).collect();
        let mut changes =
            Self { is_preview: true, tokens, revoked: plan.unneeded_tokens.clone(), ..Self::none(facts) };
        if let ClusterPlan::Create { conf, .. } = &plan.cluster {
            changes.membership.members = vec![facts.node.clone()];
            changes.new_conf = Some(conf.render());
        }
        changes
    }
}

pub(super) fn outcome(
    session: &Session<'_, Output>,
    args: &Args,
    plan: &Plan,
    changes: Changes,
) -> Outcome<Output> {
    let name = &session.facts.node;
    let is_new = changes.new_conf.is_some();
    let mut msg = cluster_message(name, args, plan, changes.is_preview);
    if !plan.joiners.is_empty() {
        let names: Vec<&str> = plan.joiners.iter().map(|joiner| joiner.name.as_str()).collect();
        let verb = if changes.is_preview { "would issue" } else { "issued" };
        msg += &format!(", and {verb} join tokens for {}", names.join(", "));
    }
    if !changes.revoked.is_empty() {
        let verb = if changes.is_preview { "would revoke" } else { "revoked" };
        msg += &format!(", and {verb} the unneeded tokens {} of earlier runs", changes.revoked.join(", "));
    }
    let changed =
        is_new || !changes.revoked.is_empty() || session.attached.is_some() || !plan.joiners.is_empty();
    let mut outcome = session.outcome(changed, msg);
    if let Some(conf) = changes.new_conf {
        outcome.diff.push(Diff::text(SHARED_CONF, "", conf));
        outcome.diff.push(Diff::text(SIDE_EFFECTS, "", side_effects::ON_CREATE.concat()));
    }
    let present = Present {
        node: if is_new && changes.is_preview { None } else { Some(name.clone()) },
        cluster_name: args.cluster_name.clone(),
        cluster: args.cluster_name.clone(),
        address: own_address(&session.facts),
        membership: changes.membership,
    };
    let join_tokens = args.preflight_results.is_some().then_some(changes.tokens);
    outcome.returning(Output { present: Some(present), join_tokens, claimed_by_another: None })
}

/// Returns the failure of a run that has made the given changes, and could not issue the tokens.
pub(super) fn failure_after(
    session: &Session<'_, Output>,
    args: &Args,
    plan: &Plan,
    changes: &Changes,
    error: &anyhow::Error,
) -> Failure<Output> {
    let done = cluster_message(&session.facts.node, args, plan, false);
    let changed = changes.new_conf.is_some() || !changes.revoked.is_empty() || session.attached.is_some();
    Failure { changed, ..session.failure(anyhow::anyhow!("{done}, but {error:#}")) }
}

/// Says what happens to the cluster itself.
fn cluster_message(name: &str, args: &Args, plan: &Plan, is_preview: bool) -> String {
    let verb = match plan.cluster {
        ClusterPlan::Exists => "is a quorate member of",
        ClusterPlan::Create { .. } if is_preview => "would create",
        ClusterPlan::Create { .. } => "created",
    };
    format!("node {name:?} {verb} cluster {:?}", args.cluster_name)
}

/// Returns the result of check mode on a node with an unfinished operation, whose facts are unreliable.
pub(super) fn unfinished(session: &Session<'_, Output>, args: &Args, text: String) -> Outcome<Output> {
    let join_tokens = args.preflight_results.is_some().then(BTreeMap::new);
    session.outcome(true, text).returning(Output { join_tokens, ..Output::default() })
}
