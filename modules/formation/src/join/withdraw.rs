//! Removes this node from the cluster's node list after its join was rolled back locally.
//!
//! It contacts a member in the same way as the join did, over SSH or through the API. Until the removal succeeds, the
//! journal records that the join has left something behind.

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::LinkAddress;
use host::{Deadline, Progress};
use operation::Run;
use secrecy::SecretString;
use tools::api::Peer;

use super::api::Options;
use super::{JoinMethod, Request, SshJoin, TokenJoin, check, lock, teardown_status, token};
use crate::credential::client::{self, SshAccess};
use crate::credential::protocol::{Action, PeerRequest};
use crate::credential::token::Token;

const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(60);
/// Describes what a failed join leaves in the cluster if a member admitted the node before the join began.
pub(super) const STILL_LISTED_HINT: &str = "the cluster still lists this node: join with new join data, or remove the node by running pve_cluster_member \
     state=absent on a member";

/// The data that is needed to withdraw an admission.
pub struct Withdrawal {
    cluster_name: String,
    node: String,
    links: Vec<LinkAddress>,
    channel: Channel,
}

/// How the admission was requested from a member.
enum Channel {
    Token(TokenJoin),
    Ssh(SshJoin),
    Api(Options, SecretString),
}

impl Withdrawal {
    /// Returns `None` if the join method gives the node no access to a member.
    pub(crate) fn for_request(request: &Request) -> Option<Self> {
        let channel = match &request.method {
            JoinMethod::Token(method) => Channel::Token(method.clone()),
            JoinMethod::Ssh(method) => Channel::Ssh(method.clone()),
            method => {
                method.api_options().map(|(options, password)| Channel::Api(options, password.clone()))?
            }
        };
        let cluster_name = request.cluster_name.clone();
        let node = request.node.clone();
        Some(Self { cluster_name, node, links: request.links.clone(), channel })
    }

    /// Withdraws the admission, if one was requested. Returns a note for the result if the node is not in the node list
    /// afterwards.
    pub(crate) fn run(&self, run: &mut Run<'_>) -> Option<String> {
        run.mark_value(token::REQUESTED_MARK).or(run.mark_value(lock::ACQUIRED_MARK))?;
        let outcome = run.step("undo the admission", |run| {
            let node = run.node;
            let name = self.node.as_str();
            let deadline = run.deadline.within(node, WITHDRAWAL_TIMEOUT);
            let (access, base_request) = match &self.channel {
                Channel::Token(method) => {
                    let token = Token::parse(&method.token)?;
                    (
                        SshAccess::from_token(&token),
                        token::peer_request(node, &token, name, &self.links, false)?,
                    )
                }
                Channel::Ssh(method) => (
                    method.ssh_access()?,
                    method.peer_request(node, &self.cluster_name, name, &self.links, false)?,
                ),
                Channel::Api(options, password) => {
                    let peer = options.login(node, password)?;
                    return self.withdraw_through_api(run, &peer, deadline).map(|()| ((), String::new()));
                }
            };
            let evidence = teardown_status(node, name)?;
            let is_stopped = evidence.is_corosync_stopped && evidence.is_configuration_gone;
            let peer_request = PeerRequest { action: Action::Withdraw, is_stopped, ..base_request };
            let reply = client::send(node, &access, &peer_request, deadline)?;
            for warning in reply.warnings {
                run.warn(warning);
            }
            Ok(((), String::new()))
        });
        match outcome {
            Ok(()) => {
                run.set_remote_leftovers(None);
                Some("the cluster does not list this node".to_owned())
            }
            // No member was asked to add the node.
            Err(_) if !run.has_remote_leftovers() => None,
            Err(error) => {
                run.set_remote_leftovers(Some(&format!("the cluster may still list this node: {error:#}")));
                None
            }
        }
    }

    fn withdraw_through_api(
        &self,
        run: &mut Run<'_>,
        peer: &Peer<'_>,
        deadline: Deadline,
    ) -> anyhow::Result<()> {
        // If the entry cannot be removed, the lock is kept too, because no other node may join while the entry exists.
        if run.has_remote_leftovers() {
            self.remove(run, peer, deadline)?;
        }
        if let Err(error) = lock::release(peer, &self.node) {
            run.warn(format!(
                "cannot release the join lock, so other nodes have to wait until it expires: {error:#}"
            ));
        }
        Ok(())
    }

    fn remove(&self, run: &Run<'_>, peer: &Peer<'_>, deadline: Deadline) -> anyhow::Result<()> {
        let name = &self.node;
        let query_cluster = || peer.cluster()?.context("the peer is no longer in a cluster");
        let cluster = deadline.wait(
            run.node,
            "the cluster to report this node as offline",
            Duration::from_secs(1),
            || {
                let cluster = query_cluster()?;
                let is_online = cluster.online.contains(name);
                Ok(if is_online {
                    Progress::Pending("this node is still online".to_owned())
                } else {
                    Progress::Done(cluster)
                })
            },
        )?;
        if !cluster.has_node(name) {
            return Ok(());
        }
        check::ensure_removable(peer.address(), &cluster, name)?;
        peer.remove_node(name)?;
        ensure!(
            !query_cluster()?.has_node(name),
            "the member did not remove the node: run pve_cluster_member state=absent on that member"
        );
        Ok(())
    }
}
