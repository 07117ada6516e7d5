//! Handles the requests that a joining node sends to a member with a token's SSH key. sshd runs this code, and nothing
//! else, for such a key.
//!
//! Everything is validated again here, including the token's expiry. The token is spent before the node is admitted.
//! The node that spent it may request the same join data again, which writes nothing, so a lost reply does not leave
//! that node stranded.

pub mod pvecm;

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::by_number;
use formats::inventory::is_node_name;
use host::{Deadline, Node};
use observe::gather::is_ha_active;
use operation::audit::{self, Entry, Origin};
use operation::{Operation, Report};
use tools::names;

use crate::admission::join_lock::retry_until_quorate;
use crate::admission::{self, Decision, NewNode, withdrawal};
use crate::conf_change::reload;
use crate::credential::protocol::{Action, PeerRequest, Reply};
use crate::credential::registry::{self, RegisteredToken, TokenState};
use crate::credential::{issue, unix_time};

/// The subcommand of the `pve` binary that handles requests from the dedicated user. It is the only command that sudo
/// allows this user to run.
pub const ADMIT: &str = "admit";
/// Maximum size of a request in bytes. No valid request comes close to it.
pub const MAX_REQUEST_SIZE: u64 = 64 << 10;
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(120);
/// The longest time for which a request is held while other nodes join.
const MAX_WAIT: Duration = Duration::from_secs(10);
/// Maximum length of a DNS label (RFC 1035).
const MAX_NAME_LENGTH: usize = 63;
/// Highest link number that corosync supports (`corosync.conf(5)`).
const MAX_LINK_NUMBER: u8 = 7;

/// The result of an admission.
#[derive(Default)]
pub(super) struct Admitted {
    node_count: usize,
    warnings: Vec<String>,
}

/// Handles a request that was authenticated with the key of token `id`.
pub fn respond_to_token_request(node: &Node, id: &str, request: &str) -> Reply {
    parse_and_handle(request, &|request| handle_token_request(node, id, request))
}

/// Handles a request from the dedicated user, whose sudo rule allows it to admit nodes and nothing else.
pub fn respond_to_admin_request(node: &Node, request: &str) -> Reply {
    parse_and_handle(request, &|request| {
        names::ensure_root(node)?;
        let conf = observe::shared_conf(node)?.context("this node is not in a cluster")?;
        let actual_name = conf.cluster_name().unwrap_or_default();
        let requested_name = &request.cluster_name;
        ensure!(
            actual_name == requested_name,
            "this member is in cluster {actual_name:?}, not {requested_name:?}"
        );
        crate::credential::seal::parse_public_key(&request.public_key)?;
        match request.action {
            Action::Precheck => precheck(node, request),
            Action::Join => join(node, None, request),
            Action::Withdraw => withdraw(node, request, &ensure_same_requester),
            Action::Revoke => anyhow::bail!("only a token can be revoked"),
        }
    })
}

/// Ensures that the request was made with the same public key as the node's admission. All nodes share the dedicated
/// user's SSH key, so the SSH key alone must not be enough to remove a node that is about to come up by falsely
/// reporting it as stopped.
fn ensure_same_requester(node: &Node, request: &PeerRequest) -> anyhow::Result<()> {
    let name = &request.node;
    ensure!(
        admission::was_requested_by(node, name, &request.public_key)?,
        "this key did not request the admission of {name:?} from this member, so it cannot withdraw it: run the join \
         again on {name}, or remove the node with sddc.pve.remove"
    );
    Ok(())
}

fn parse_and_handle(request: &str, handle: &dyn Fn(&PeerRequest) -> anyhow::Result<Reply>) -> Reply {
    let outcome = serde_json::from_str(request)
        .map_err(|_| anyhow::anyhow!("this SSH key only accepts requests from pve_cluster_join"))
        .and_then(|request: PeerRequest| {
            validate(&request)?;
            handle(&request)
        });
    outcome.unwrap_or_else(|error| Reply {
        is_busy: error.is::<Busy>(),
        error: Some(format!("{error:#}")),
        ..Reply::default()
    })
}

/// Validates the values that end up in command lines, journals and corosync.conf, before any of them is used.
fn validate(request: &PeerRequest) -> anyhow::Result<()> {
    let name = &request.node;
    ensure!(
        name.len() <= MAX_NAME_LENGTH && is_node_name(name),
        "the request does not contain a valid node name"
    );
    for link in &request.links {
        let is_address = link.address.parse::<std::net::IpAddr>().is_ok();
        ensure!(
            link.number <= MAX_LINK_NUMBER && is_address,
            "link {} of {name:?} does not have a valid number and IP address",
            link.number
        );
    }
    Ok(())
}

/// The member is busy with another operation, or another node is joining.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Busy(String);

fn handle_token_request(node: &Node, id: &str, request: &PeerRequest) -> anyhow::Result<Reply> {
    let token = find_token(node, id)?;
    ensure_token_applies(node, &token, request)?;
    if let TokenState::Spent(_) | TokenState::HalfSpent = registry::state(node, id)? {
        registry::ensure_spent_by(node, id, &request.node, spender_key(&token, request))?;
    } else if request.action == Action::Withdraw {
        // The token is unspent, so its node gave up while waiting for the join lock.
        let is_listed = observe::shared_conf(node)?.is_some_and(|conf| conf.node(&request.node).is_some());
        ensure!(!is_listed, "token {id} was never used, so there is no admission to withdraw");
        return Ok(Reply { ok: true, ..Reply::default() });
    }
    match request.action {
        Action::Precheck if request.admit_for_pvecm && token.for_pvecm => {
            let key = token.public_key.as_str();
            let Admitted { node_count, warnings } =
                admit(node, &token.cluster_name, requested_node(request), key, Some((&token, key)))?;
            // An earlier admission of this node may have been interrupted before corosync loaded it.
            let joining_nodes = std::slice::from_ref(&request.node);
            reload::wait_until_loaded_for(
                node,
                joining_nodes,
                Deadline::after(node, admission::RELOAD_TIMEOUT),
            )?;
            Ok(Reply { ok: true, nodes: node_count, warnings, ..Reply::default() })
        }
        Action::Precheck => precheck(node, request),
        Action::Join => {
            ensure!(
                !token.for_pvecm,
                "key {id} is only valid for \"pvecm add\": use a token to request join data"
            );
            join(node, Some(&token), request)
        }
        // Only the node that spent the token gets this far, and it can only withdraw itself.
        Action::Withdraw => withdraw(node, request, &|_, _| Ok(())),
        Action::Revoke => revoke(node, &token, &request.node),
    }
}

/// Revokes a play's token at the request of its node, whose join has failed.
fn revoke(node: &Node, token: &RegisteredToken, name: &str) -> anyhow::Result<Reply> {
    let id = &token.id;
    ensure!(token.recipient.is_some(), "token {id} can only be revoked by an administrator");
    let _lock = lock_admissions(node)?;
    let conf = observe::shared_conf(node)?.context("this member is not in a cluster")?;
    ensure!(conf.node(name).is_none(), "the cluster still lists {name}, whose next join needs token {id}");
    let membership = observe::membership_state::MembershipState::query(node, &conf)?;
    let joining_nodes = admission::join_lock::other_joining_nodes(node, &membership, name)?;
    ensure!(joining_nodes.is_empty(), Busy(format!("{} is joining", joining_nodes.join(", "))));
    ensure!(membership.is_quorate, Busy("the cluster has no quorum".to_owned()));
    issue::revoke(node, std::slice::from_ref(id))?;
    let audited =
        append_audit_entry(node, &token.cluster_name, "revoke_token", "token", Some(id.clone()), name);
    let warnings = audited.err().map(|error| audit::not_audited_message(&error)).into_iter().collect();
    Ok(Reply { ok: true, warnings, ..Reply::default() })
}

/// Looks up a token by its ID on this member.
pub(super) fn find_token(node: &Node, id: &str) -> anyhow::Result<RegisteredToken> {
    names::ensure_root(node)?;
    registry::find(node, id)?.with_context(|| {
        format!("token {id} is unknown on this member: it was revoked, or it belongs to another cluster")
    })
}

/// Returns the public key that identifies the node that spends a token. For pvecm this is the token's own key, because
/// pvecm has no key for which join data could be encrypted.
fn spender_key<'a>(token: &'a RegisteredToken, request: &'a PeerRequest) -> &'a str {
    if token.for_pvecm { &token.public_key } else { &request.public_key }
}

/// Checks whether the node would be admitted, without changing anything. A node that merely has to wait for the join
/// lock passes.
fn precheck(node: &Node, request: &PeerRequest) -> anyhow::Result<Reply> {
    let conf = observe::shared_conf(node)?.context("this member is not in a cluster")?;
    let outcome =
        retry_until_quorate(node, || decide(node, &requested_node(request))).and_then(|(decision, _)| {
            ensure!(decision.online.is_empty(), "node {:?} is already a member", request.node);
            Ok(())
        });
    let mut links = conf.node(&names::own_name(node)?).map(|own_entry| own_entry.links).unwrap_or_default();
    // The joining node may not know the names that the members use for their links.
    for address in links.values_mut().filter(|address| address.parse::<std::net::IpAddr>().is_err()) {
        if let Some(resolved) = names::resolve(node, address, Duration::from_secs(10))?.into_iter().next() {
            *address = resolved;
        }
    }
    Ok(match outcome {
        Err(error) if !error.is::<Busy>() => {
            Reply { error: Some(format!("{error:#}")), links, ..Reply::default() }
        }
        _ => Reply { ok: true, nodes: conf.nodes().len(), links, ..Reply::default() },
    })
}

/// Checks that the token has not expired and is valid for the requesting node and its cluster.
fn ensure_token_applies(node: &Node, token: &RegisteredToken, request: &PeerRequest) -> anyhow::Result<()> {
    let id = &token.id;
    ensure_not_expired(node, token)?;
    ensure!(
        token.cluster_name == request.cluster_name,
        "token {id} is for cluster {:?}, not {:?}",
        token.cluster_name,
        request.cluster_name
    );
    if let Some(bound_node) = &token.node {
        ensure!(
            bound_node.eq_ignore_ascii_case(&request.node),
            "token {id} is for node {bound_node:?} only, but the request is from {:?}",
            request.node
        );
    }
    crate::credential::seal::parse_public_key(&request.public_key).map(drop)
}

pub(super) fn ensure_not_expired(node: &Node, token: &RegisteredToken) -> anyhow::Result<()> {
    let id = &token.id;
    let expiry = audit::format_utc(token.expires);
    ensure!(unix_time(node) < token.expires, "token {id} expired at {expiry}: issue another token");
    Ok(())
}

fn requested_node(request: &PeerRequest) -> NewNode {
    NewNode {
        name: request.node.clone(),
        links: by_number(&request.links),
        nodeid: request.nodeid,
        votes: request.votes,
    }
}

/// Decides whether the cluster can admit the node now. Also returns the number of nodes in the cluster.
fn decide(node: &Node, new_node: &NewNode) -> anyhow::Result<(Decision, usize)> {
    let conf = observe::shared_conf(node)?.context("this member is not in a cluster")?;
    let membership = observe::membership_state::MembershipState::query(node, &conf)?;
    let joining_nodes = admission::join_lock::other_joining_nodes(node, &membership, &new_node.name)?;
    // Problems that waiting would not resolve are reported immediately.
    let decision =
        admission::decide(&membership.after_joining(&joining_nodes), std::slice::from_ref(new_node))
            .map_err(|problems| anyhow::anyhow!(problems.join("; ")))?;
    ensure!(
        joining_nodes.is_empty() || decision.to_admit.is_empty(),
        Busy(format!("{} is joining", joining_nodes.join(", ")))
    );
    if !decision.to_admit.is_empty()
        && membership.is_single_node()
        && let Some(problem) =
            admission::ha_problem(is_ha_active(node, &names::own_name(node)?)?, &membership)
    {
        anyhow::bail!(problem);
    }
    observe::node_certificate::ensure_ca_usable(node)?;
    Ok((decision, membership.nodes.len()))
}

fn join(node: &Node, token: Option<&RegisteredToken>, request: &PeerRequest) -> anyhow::Result<Reply> {
    admission::join_lock::await_other_joins(
        node,
        &request.node,
        MAX_WAIT.min(Duration::from_secs(request.max_wait)),
    );
    let spender = token.map(|token| (token, request.public_key.as_str()));
    let requester_key = &request.public_key;
    let Admitted { node_count, warnings } =
        admit(node, &request.cluster_name, requested_node(request), requester_key, spender)?;
    let join_data = admission::encrypted_join_data(node, &request.node, &request.public_key)?;
    Ok(Reply { ok: true, material: Some(join_data), nodes: node_count, warnings, ..Reply::default() })
}

/// Admits a node. If the node presents a token, the token is spent first.
pub(super) fn admit(
    node: &Node,
    cluster_name: &str,
    new_node: NewNode,
    requester_key: &str,
    spender: Option<(&RegisteredToken, &str)>,
) -> anyhow::Result<Admitted> {
    // The lock serialises concurrent requests, so later requests see the first request's node in the node list.
    let _lock = lock_admissions(node)?;
    retry_until_quorate(node, || {
        admit_locked(node, cluster_name, new_node.clone(), requester_key, spender).map_err(|error| {
            // Another member may have admitted a node in the meantime.
            decide(node, &new_node).err().filter(|new_error| new_error.is::<Busy>()).unwrap_or(error)
        })
    })
}

fn lock_admissions(node: &Node) -> Result<host::Lock, Busy> {
    admission::join_lock::lock_admissions(node, Deadline::after(node, ADMISSION_TIMEOUT))
        .map_err(|error| Busy(format!("{error:#}")))
}

fn admit_locked(
    node: &Node,
    cluster_name: &str,
    new_node: NewNode,
    requester_key: &str,
    spender: Option<(&RegisteredToken, &str)>,
) -> anyhow::Result<Admitted> {
    let name = new_node.name.clone();
    let operation_request = admission::Request {
        cluster_name: cluster_name.to_owned(),
        nodes: vec![new_node.clone()],
        requester_key: Some(requester_key.to_owned()),
        for_pvecm: false,
    };
    operation::recover_previous(
        node,
        admission::Request::KIND,
        &operation_request.target(),
        ADMISSION_TIMEOUT,
        false,
    )
    .map_err(|error| Busy(format!("{error:#}")))?;
    // This is checked before the token is spent, so that an impossible join does not waste the token.
    let (decision, node_count) = decide(node, &new_node)?;
    ensure!(decision.online.is_empty(), "node {name:?} is already a member");
    let is_first_request = match spender {
        // Requests through sudo are not tied to a token, so each one counts as the first and is audited.
        None => true,
        Some((token, key)) => {
            let is_unspent = registry::state(node, &token.id)? == TokenState::Unspent;
            if !is_unspent {
                // This also covers a token that was spent after the first check. A spent token is only valid for the
                // node that spent it.
                registry::ensure_spent_by(node, &token.id, &name, key)?;
            }
            is_unspent
        }
    };
    if is_first_request {
        ensure_not_offline_member(node, &decision)?;
    }
    // A repeated request writes nothing, so it does not need the audit log.
    if is_first_request || !decision.to_admit.is_empty() {
        ensure_audited(node, spender.map(|(token, _)| token))?;
    }
    let mut admitted = Admitted { node_count, ..Admitted::default() };
    let audit_result = match spender {
        Some((token, key)) if is_first_request => {
            registry::spend(node, &token.id, &name, key)?;
            append_audit_entry(
                node,
                cluster_name,
                "spend_token",
                token.kind().as_str(),
                Some(token.id.clone()),
                &name,
            )
        }
        None if is_first_request => {
            append_audit_entry(node, cluster_name, "admit_by_sudo", "ssh", None, &name)
        }
        _ => Ok(()),
    };
    // It is too late to refuse, so the joining node is warned that the audit log lacks this entry.
    admitted.warnings.extend(audit_result.err().map(|error| audit::not_audited_message(&error)));
    if !decision.to_admit.is_empty() {
        admitted.warnings.extend(perform(node, operation_request)?.warnings);
    }
    Ok(admitted)
}

/// Refuses the name of an offline member. A node that is in the node list but offline is either an unfinished admission
/// or a member. No other host may take over a member's name, and obtain the cluster's key with it.
fn ensure_not_offline_member(node: &Node, decision: &Decision) -> anyhow::Result<()> {
    let has_certificate = |name: &&String| node.exists(&format!("/etc/pve/nodes/{name}/pve-ssl.pem"));
    let Some(name) = decision.pending.iter().find(has_certificate) else { return Ok(()) };
    anyhow::bail!(
        "node {name:?} is an existing member that is offline: start it, or ask an administrator to remove it first \
         (sddc.pve.remove -e pve_remove={name})"
    )
}

/// Ensures that the audit log is writable, unless the token makes it optional. The token's issuer decides this, not the
/// joining node.
fn ensure_audited(node: &Node, token: Option<&RegisteredToken>) -> anyhow::Result<()> {
    match token {
        Some(token) if token.is_audit_optional => Ok(()),
        Some(_) => {
            audit::ensure_writable_or(node, "to join without it, use a token issued with audit=best_effort")
        }
        None => audit::ensure_writable_or(node, "alternatively, let another member admit the node"),
    }
}

/// Runs an operation. Returns `Busy` if another operation occupies the member, to distinguish that from a failure of
/// this one.
fn perform<T: Operation>(node: &Node, member_operation: T) -> anyhow::Result<Report<T::Output>> {
    operation::perform(node, member_operation, ADMISSION_TIMEOUT).map_err(|error| {
        if error.is::<operation::Failed>() { error } else { Busy(format!("{error:#}")).into() }
    })
}

fn withdraw(
    node: &Node,
    peer_request: &PeerRequest,
    ensure_allowed: &dyn Fn(&Node, &PeerRequest) -> anyhow::Result<()>,
) -> anyhow::Result<Reply> {
    let operation_request = withdrawal::Request {
        cluster_name: peer_request.cluster_name.clone(),
        own_name: names::own_name(node)?,
        name: peer_request.node.clone(),
        is_verified_stopped: peer_request.is_stopped,
        also_stopped: Vec::new(),
        nodes_before: None,
    };
    operation::recover_previous(
        node,
        withdrawal::Request::KIND,
        &operation_request.target(),
        ADMISSION_TIMEOUT,
        false,
    )
    .map_err(|error| Busy(format!("{error:#}")))?;
    let warnings = match withdrawal::decide(node, &operation_request)? {
        withdrawal::Method::NotInNodeList => Vec::new(),
        _ => {
            ensure_allowed(node, peer_request)?;
            perform(node, operation_request)?.warnings
        }
    };
    Ok(Reply { ok: true, warnings, ..Reply::default() })
}

fn append_audit_entry(
    node: &Node,
    cluster: &str,
    operation: &str,
    method: &str,
    credential: Option<String>,
    subject: &str,
) -> anyhow::Result<()> {
    let entry = Entry {
        node: names::own_name(node).unwrap_or_default(),
        cluster: cluster.to_owned(),
        operation: operation.to_owned(),
        method: Some(method.to_owned()),
        credential,
        subjects: vec![subject.to_owned()],
        caller: Origin::detect(node),
        result: "succeeded".to_owned(),
        ..Entry::default()
    };
    audit::append(node, entry)
}
