//! Builds the module's result: for a node that is left unchanged, a preview, a completed join and a refusal.

use ansible_module::{Diff, Failure, Outcome};
use formats::corosync_conf::SHARED_CONF;
use module_support::session::Session;
use module_support::shared_spec::SIDE_EFFECTS;
use serde_json::json;

use super::plan::Reason;
use super::precheck::{Change, Effects};
use super::spec::{Args, Output};
use crate::guests::local_config::{self, BACKUP_DIR};
use crate::modules::pve_cluster_create::spec::Membership;
use crate::side_effects;

pub(super) fn unchanged(session: &Session<'_, Output>, args: &Args, reason: Reason) -> Outcome<Output> {
    let name = &session.facts.node;
    let cluster = &args.cluster_name;
    let msg = match reason {
        Reason::Member => format!("node {name:?} is a member of cluster {cluster:?}"),
        Reason::MemberWithoutQuorum => {
            format!("node {name:?} is a member of cluster {cluster:?}, which has no quorum at the moment")
        }
        Reason::NoToken => {
            let msg = format!("node {name:?} would not join, because no token would be issued for it");
            return session.outcome(false, msg).returning(Output::in_cluster(Some(cluster.clone())));
        }
    };
    let output = member_output(session, args, Membership::from(&session.facts));
    session.outcome(session.attached.is_some(), msg).returning(output)
}

pub(super) fn preview(session: &Session<'_, Output>, args: &Args, change: &Change) -> Outcome<Output> {
    let name = &session.facts.node;
    let cluster = &args.cluster_name;
    let effects = &change.effects;
    let msg = if effects.is_already_member {
        format!("node {name:?} is already a member of {cluster:?}, and its join would be completed")
    } else {
        let lost = local_config::summarise_lost(&effects.lost_settings, None)
            .map(|lost| format!(" and lose {lost}; a copy would be kept in {BACKUP_DIR}"));
        let mut parts =
            vec![format!("node {name:?} would join cluster {cluster:?}{}", lost.unwrap_or_default())];
        parts.extend(local_config::describe_consequences(&effects.lost_settings, None, &effects.references));
        parts.extend(effects.import.warnings.iter().cloned());
        parts.join("; ")
    };
    changed(session, args, effects, msg).returning(Output::in_cluster(Some(cluster.clone())))
}

pub(super) fn joined(
    session: &Session<'_, Output>,
    args: &Args,
    effects: &Effects,
    membership: Membership,
) -> Outcome<Output> {
    let name = &session.facts.node;
    let cluster = &args.cluster_name;
    let msg = if effects.is_already_member {
        format!("node {name:?} was already a member of {cluster:?}, and its join was completed")
    } else if args.with_guests && !session.facts.guests.is_empty() {
        format!("node {name:?} joined cluster {cluster:?} with its {}", effects.import.describe())
    } else {
        format!("node {name:?} joined cluster {cluster:?}")
    };
    changed(session, args, effects, msg).returning(member_output(session, args, membership))
}

pub(super) fn refusal(
    session: &mut Session<'_, Output>,
    args: &Args,
    problems: &[String],
) -> Failure<Output> {
    let summary = format!("node {:?} cannot join cluster {:?}", session.facts.node, args.cluster_name);
    session.refusal(&summary, problems)
}

fn changed(session: &Session<'_, Output>, args: &Args, effects: &Effects, msg: String) -> Outcome<Output> {
    let name = &session.facts.node;
    let mut outcome = session.outcome(true, msg).diff(match &effects.corosync_conf {
        Some(text) => Diff::text(SHARED_CONF, "", text.clone()),
        None => Diff::structure(
            json!({ "node": name, "cluster": null }),
            json!({ "node": name, "cluster": args.cluster_name }),
        ),
    });
    if !effects.is_already_member {
        outcome.diff.push(Diff::text(SIDE_EFFECTS, "", side_effects::ON_JOIN.concat()));
    }
    outcome
}

fn member_output(session: &Session<'_, Output>, args: &Args, membership: Membership) -> Output {
    Output {
        node: Some(session.facts.node.clone()),
        membership: Some(membership),
        ..Output::in_cluster(Some(args.cluster_name.clone()))
    }
}
