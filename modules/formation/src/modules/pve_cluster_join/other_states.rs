//! The states `requested` and `recovered`, which prepare for a join or clean up after one, and never start one.

use std::time::Duration;

use ansible_module::{Failure, ModuleResult, Outcome};
use formats::facts::ClusterState;
use host::Node;
use module_support::audit::AuditPolicy;
use module_support::session::{Session, SessionOutput};
use operation::Operation;
use tools::names;

use super::spec::{Args, CorosyncState, JoinRequest, Output};
use crate::credential::seal;
use crate::guests::staging;
use crate::join::{self, JoinMethod, Request, teardown_status};

/// Generates a key for this join. The key is stored under /run and is valid for one hour, so it does not count as a
/// change.
pub(super) fn request(node: &Node, check_mode: bool, audit: AuditPolicy) -> ModuleResult<Output> {
    names::ensure_root(node)?;
    let name = names::own_name(node)?;
    if !check_mode {
        // This is checked now, because a member admits the node before the join begins.
        audit.ensure_writable(node)?;
    }
    let request = if check_mode { seal::sample_request(node, &name) } else { seal::request(node, &name)? };
    // If the name does not resolve, the join reports that later.
    let address = names::own_address(node).ok();
    let (addresses, _) = tools::network::addresses_and_loopback(node, Duration::from_secs(10))?;
    let addresses = addresses.iter().map(|own| format!("{}/{}", own.address, own.prefix)).collect();
    let join_request =
        Some(JoinRequest { name: request.name, public_key: request.public_key, address, addresses });
    let msg = format!("node {name:?} has a key for receiving join data");
    let outcome = Outcome::unchanged(msg).returning(Output { join_request, ..Output::default() });
    Ok(Outcome { shared: Some(SessionOutput::default()), ..outcome })
}

/// Resumes or rolls back an interrupted join, so that the play continues with a node in a known state.
pub(super) fn recover(node: &Node, check_mode: bool, args: &Args) -> ModuleResult<Output> {
    let target = |own_name: &str| join::target(own_name, &args.cluster_name);
    let begin = || Session::<Output>::begin(node, args.timeout, check_mode, Request::KIND, target);
    let started = match begin() {
        // The join was still running, and has rolled itself back. That leaves the node in a known state too.
        Err(failure) if failure.shared.as_ref().is_some_and(|shared| shared.rolled_back == Some(true)) => {
            let mut restarted = begin();
            if let Ok(session) = &mut restarted {
                session.warnings.push(format!("an earlier join has failed: {}", failure.msg));
                session.warnings.extend(failure.warnings);
            }
            restarted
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

/// Adds to a failure what a member needs to know in order to remove this node from its node list.
pub(super) fn with_corosync_state(node: &Node, name: &str, failure: Failure<Output>) -> Failure<Output> {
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
