//! `pve_cluster_join`: makes this node a member of a cluster, or leaves it unchanged if that fails.

mod plan;
mod precheck;
pub mod spec;
pub mod token_file;

use ansible_module::{Diff, Failure, Module, ModuleResult, Outcome};
use formats::facts::ClusterState;
use host::Node;
use module_support::audit::AuditPolicy;
use module_support::session::{Session, SessionOutput, links_or_default};
use module_support::shared_spec::SIDE_EFFECTS;
use operation::Operation;
use serde_json::json;
use tools::names;

use crate::credential::seal;
use crate::guests::{GuestImport, Scope, staging};
use crate::join::{self, JoinMethod, Request, is_complete, teardown_status};
use crate::local_config::{self, BACKUP_DIR, References, Settings};
use crate::modules::pve_cluster_create::spec::Membership;
use crate::side_effects;
use plan::Plan;
use spec::{Args, CorosyncState, JoinRequest, Method, Output, State};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with arguments that have already been validated.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    if args.join_tokens.is_some() && !matches!(args.method(), Method::Token) {
        return Err(Failure::new("option \"join_tokens\" is for method=token: omit the option \"method\""));
    }
    match args.state {
        State::Requested => request(node, check_mode, args.audit),
        State::Present => join(node, check_mode, args),
        State::Recovered => recover(node, check_mode, &args),
    }
}

/// Generates a key for this join. The key is stored under /run and is valid for one hour, so it does not count as a
/// change.
fn request(node: &Node, check_mode: bool, audit: AuditPolicy) -> ModuleResult<Output> {
    names::ensure_root(node)?;
    let name = names::own_name(node)?;
    if !check_mode {
        // This is checked now, because a member admits the node before the join begins.
        audit.ensure_writable(node)?;
    }
    let request = if check_mode { seal::sample_request(node, &name) } else { seal::request(node, &name)? };
    // If the name does not resolve, the join reports that later.
    let address = names::own_address(node).ok();
    let join_request = Some(JoinRequest { name: request.name, public_key: request.public_key, address });
    let msg = format!("node {name:?} has a key for receiving join data");
    let outcome = Outcome::unchanged(msg).returning(Output { join_request, ..Output::default() });
    Ok(Outcome { shared: Some(SessionOutput::default()), ..outcome })
}

/// Resumes or rolls back an interrupted join, so that the play continues with a node in a known state.
fn recover(node: &Node, check_mode: bool, args: &Args) -> ModuleResult<Output> {
    let target = |own_name: &str| join::target(own_name, &args.cluster_name);
    let begin = || Session::<Output>::begin(node, args.timeout, check_mode, Request::KIND, target);
    let started = match begin() {
        // The join was still running, and has rolled itself back. That leaves the node in a known state too.
        Err(failure) if failure.shared.as_ref().is_some_and(|shared| shared.rolled_back == Some(true)) => {
            begin().map(|mut session| {
                session.warnings.push(format!("an earlier join has failed: {}", failure.msg));
                session.warnings.extend(failure.warnings);
                session
            })
        }
        started => started,
    };
    let mut session = started.map_err(|failure| match names::own_name(node) {
        Ok(name) => with_corosync_state(node, &name, failure),
        Err(_) => failure,
    })?;
    if let Some(message) = session.unfinished.take() {
        return Ok(session.outcome(true, message));
    }
    // The join failed after some of the node's guests had already been imported into the cluster.
    let has_pending_import = session.facts.state == ClusterState::Member && staging::is_pending(node);
    if has_pending_import && !check_mode {
        session.audit = args.audit;
        session.perform(Request {
            cluster_name: args.cluster_name.clone(),
            node: session.facts.node.clone(),
            links: Vec::new(),
            nodes_before: 0,
            wait_for_api: true,
            with_guests: false,
            method: JoinMethod::Finish,
        })?;
    }
    let changed = has_pending_import || session.attached.is_some() || !session.warnings.is_empty();
    let name = &session.facts.node;
    let cluster = session.facts.cluster.as_ref().map(|cluster| &cluster.name);
    let msg = match cluster {
        Some(cluster) => format!("no unfinished join: node {name:?} is in cluster {cluster:?}"),
        None => format!("no unfinished join: node {name:?} is not in a cluster"),
    };
    Ok(session.outcome(changed, msg).returning(Output {
        node: Some(name.clone()),
        corosync: Some(corosync_state(node, name)),
        ..Output::in_cluster(cluster.cloned())
    }))
}

fn join(node: &Node, check_mode: bool, args: Args) -> ModuleResult<Output> {
    let cluster = args.cluster_name.clone();
    let target = |own_name: &str| join::target(own_name, &cluster);
    let mut session = Session::begin(node, args.timeout, check_mode, Request::KIND, target)?;
    session.audit = args.audit;
    if let Some(message) = session.unfinished.take() {
        return Ok(session.outcome(true, message));
    }
    let name = session.facts.node.clone();
    // In a real run, the node that issued the tokens has created the cluster by now.
    let lacks_token = args.join_tokens.as_ref().is_some_and(|tokens| !tokens.contains_key(&name));
    if check_mode && lacks_token && session.facts.cluster.is_none() {
        let msg = format!("node {name:?} would not join, because no token would be issued for it");
        return Ok(session.outcome(false, msg).returning(Output::in_cluster(Some(cluster))));
    }
    // The first member has no quorum while the second node joins, which may be happening in this very task.
    let is_listed = session.facts.cluster.as_ref().is_some_and(|own| own.name == cluster);
    if lacks_token && is_listed && session.facts.state == ClusterState::NoQuorum {
        let output = Output {
            node: Some(name.clone()),
            membership: Some(Membership::from(&session.facts)),
            ..Output::in_cluster(Some(cluster.clone()))
        };
        let msg =
            format!("node {name:?} is a member of cluster {cluster:?}, which has no quorum at the moment");
        return Ok(session.outcome(session.attached.is_some(), msg).returning(output));
    }
    session.describe_attempt(&cluster, json!(args.method()).as_str(), vec![name.clone()]);
    let mut links = links_or_default(args.links.clone(), &session.facts);
    let wait_for_api = args.wait_for_api;
    let summary = format!("node {name:?} cannot join cluster {cluster:?}");
    let with_guests = args.with_guests && !session.facts.guests.is_empty();
    let plan = plan::plan(&session.facts, &cluster, &links, is_complete(node, &name), with_guests)
        .map_err(|problems| session.refusal(&summary, &problems))?;
    let as_member = |membership| Output {
        node: Some(name.clone()),
        membership: Some(membership),
        ..Output::in_cluster(Some(cluster.clone()))
    };
    if plan == Plan::Unchanged {
        let msg = format!("node {name:?} is a member of cluster {cluster:?}");
        let output = as_member(Membership::from(&session.facts));
        return Ok(session.outcome(session.attached.is_some(), msg).returning(output));
    }
    let import = match plan == Plan::Join && with_guests {
        true => guest_import(&mut session, &args, &summary)
            .map_err(|failure| with_corosync_state(node, &name, failure))?,
        false => GuestImport::default(),
    };
    let (method, preview) = match plan {
        Plan::Finish => (Some(JoinMethod::Finish), precheck::Preview::default()),
        _ => precheck::check(&mut session, check_mode, &args, &mut links, &summary)
            .map_err(|failure| with_corosync_state(node, &name, failure))?,
    };
    let (own_settings, references) = match plan {
        Plan::Finish => (Settings::new(), References::new()),
        _ => (
            import.not_imported(&local_config::settings_with_digests(node)?),
            local_config::references(node)?,
        ),
    };
    let with_diffs = |outcome: Outcome<Output>| match outcome.diff(preview.diff(&name, &cluster)) {
        outcome if plan == Plan::Finish => outcome,
        outcome => outcome.diff(Diff::text(SIDE_EFFECTS, "", side_effects::ON_JOIN.concat())),
    };
    let Some(method) = method.filter(|_| !check_mode) else {
        let msg = match plan {
            Plan::Finish => {
                format!("node {name:?} is already a member of {cluster:?}, and its join would be completed")
            }
            _ => {
                let lost = local_config::summarise_lost(&own_settings, None)
                    .map(|lost| format!(" and lose {lost}; a copy would be kept in {BACKUP_DIR}"));
                let headline =
                    format!("node {name:?} would join cluster {cluster:?}{}", lost.unwrap_or_default());
                let consequences =
                    local_config::describe_consequences(&own_settings, None, &references).into_iter();
                Vec::from_iter([headline].into_iter().chain(consequences).chain(import.warnings)).join("; ")
            }
        };
        let outcome = with_diffs(session.outcome(true, msg));
        return Ok(outcome.returning(Output::in_cluster(Some(cluster))));
    };
    let request = Request {
        cluster_name: cluster.clone(),
        node: name.clone(),
        links,
        nodes_before: preview.nodes_before,
        wait_for_api,
        with_guests: !import.guests.is_empty(),
        method,
    };
    let result = session.perform(request).map_err(|failure| with_corosync_state(node, &name, failure))?;
    let msg = match plan {
        Plan::Finish => {
            format!("node {name:?} was already a member of {cluster:?}, and its join was completed")
        }
        _ if with_guests => {
            format!("node {name:?} joined cluster {cluster:?} with its {}", import.describe())
        }
        _ => format!("node {name:?} joined cluster {cluster:?}"),
    };
    // If guests are imported, the import produces this report itself.
    if import.guests.is_empty() {
        session.warnings.extend(local_config::post_join_warnings(node, &name, &own_settings, &references));
    }
    Ok(with_diffs(session.outcome(true, msg)).returning(as_member(serde_json::from_value(result)?)))
}

/// Determines what is imported with the node's guests. Fails if the node's own state prevents the import.
fn guest_import(
    session: &mut Session<'_, Output>,
    args: &Args,
    summary: &str,
) -> Result<GuestImport, Failure<Output>> {
    let name = session.facts.node.clone();
    let mut import = session.inspect("determine what to import with the guests", |node| {
        GuestImport::read(node, &name, Scope::Local)
    })?;
    if !matches!(args.method(), Method::Brokered) {
        import.problems.push("guests can only be imported with method=brokered: use that method".to_owned());
    }
    if import.problems.is_empty() { Ok(import) } else { Err(session.refusal(summary, &import.problems)) }
}

fn with_corosync_state(node: &Node, name: &str, failure: Failure<Output>) -> Failure<Output> {
    failure.returning(Output { corosync: Some(corosync_state(node, name)), ..Output::default() })
}

fn corosync_state(node: &Node, name: &str) -> CorosyncState {
    let nodes_before = join::nodes_before(node, name);
    let stopped_proof = teardown_status(node, name).ok();
    let stopped = stopped_proof
        .as_ref()
        .is_some_and(|evidence| evidence.is_corosync_stopped && evidence.is_configuration_gone);
    CorosyncState { stopped, stopped_proof, nodes_before }
}

impl precheck::Preview {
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
