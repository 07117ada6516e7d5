//! Takes this node off the cluster's list after its join was undone here, by the way that it came: a member is asked over ssh,
//! or its API. Until that is done, the journal says that something is left of the join.

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::LinkAddress;
use host::{Deadline, Progress};
use operation::Run;
use secrecy::SecretString;
use tools::api::Peer;

use super::api::Options;
use super::{How, Request, SshJoin, TokenJoin, check, stopped_proof, token, turn};
use crate::credential::client::{self, SshAccess};
use crate::credential::question::{Action, Question};
use crate::credential::token::Token;

const TIME: Duration = Duration::from_secs(60);
/// The same where a member has listed the node before its join.
pub(super) const IS_LISTED: &str = "the cluster still lists it: join with new material, or remove it on a member with pve_cluster_member state=absent";

/// What undoing needs to know.
pub struct Withdrawal {
    cluster_name: String,
    node: String,
    links: Vec<LinkAddress>,
    how: Asked,
}

/// How a member was asked.
enum Asked {
    Token(TokenJoin),
    Ssh(SshJoin),
    Api(Options, SecretString),
}

impl Withdrawal {
    /// Nothing where the node has no way to a member.
    pub(crate) fn of(request: &Request) -> Option<Self> {
        let how = match &request.how {
            How::Token(how) => Asked::Token(how.clone()),
            How::Ssh(how) => Asked::Ssh(how.clone()),
            how => how.api().map(|(options, password)| Asked::Api(options, password.clone()))?,
        };
        let (cluster_name, node) = (request.cluster_name.clone(), request.node.clone());
        Some(Self { cluster_name, node, links: request.links.clone(), how })
    }

    /// Undoes the admission, if a member was asked for one; says so when the cluster does not list this node afterwards.
    pub(crate) fn run(&self, run: &mut Run<'_>) -> Option<String> {
        run.mark_value(token::ASKED).or(run.mark_value(turn::TAKEN))?;
        let withdrawn = run.step("undo the admission", |run| {
            let (node, name) = (run.node, self.node.as_str());
            let deadline = run.deadline.within(node, TIME);
            let (door, asked) = match &self.how {
                Asked::Token(how) => {
                    let token = Token::parse(&how.token)?;
                    (SshAccess::from_token(&token), token::question(node, &token, name, &self.links, false)?)
                }
                Asked::Ssh(how) => {
                    (how.door()?, how.question(node, &self.cluster_name, name, &self.links, false)?)
                }
                Asked::Api(options, password) => {
                    let peer = options.login(node, password)?;
                    return self.over_the_api(run, &peer, deadline).map(|()| ((), String::new()));
                }
            };
            let proof = stopped_proof(node, name)?;
            let is_stopped = proof.is_corosync_stopped && proof.is_configuration_gone;
            let question = Question { action: Action::Withdraw, is_stopped, ..asked };
            let reply = client::send(node, &door, &question, deadline)?;
            reply.warnings.into_iter().for_each(|warning| run.warn(warning));
            Ok(((), String::new()))
        });
        match withdrawn {
            Ok(()) => {
                run.set_remote_leftovers(None);
                Some("the cluster does not list this node".to_owned())
            }
            // Nobody was asked to list it.
            Err(_) if !run.has_remote_leftovers() => None,
            Err(error) => {
                run.set_remote_leftovers(Some(&format!("the cluster may still list it: {error:#}")));
                None
            }
        }
    }

    fn over_the_api(&self, run: &mut Run<'_>, peer: &Peer<'_>, deadline: Deadline) -> anyhow::Result<()> {
        // Where the entry stays, so does the turn: nobody else may join beside it.
        if run.has_remote_leftovers() {
            self.remove(run, peer, deadline)?;
        }
        if let Err(error) = turn::end(peer, &self.node) {
            run.warn(format!("other nodes wait until this node's turn is obsolete: {error:#}"));
        }
        Ok(())
    }

    fn remove(&self, run: &Run<'_>, peer: &Peer<'_>, deadline: Deadline) -> anyhow::Result<()> {
        let name = &self.node;
        let look = || peer.cluster()?.context("the peer is not in a cluster any more");
        let cluster =
            deadline.wait(run.node, "the cluster to miss this node", Duration::from_secs(1), || {
                let cluster = look()?;
                let is_online = cluster.online.contains(name);
                Ok(if is_online {
                    Progress::Pending("it is online".to_owned())
                } else {
                    Progress::Done(cluster)
                })
            })?;
        if !cluster.has_node(name) {
            return Ok(());
        }
        check::ensure_removable(peer.address(), &cluster, name)?;
        peer.remove_node(name)?;
        ensure!(
            !look()?.has_node(name),
            "the member did not remove it: use pve_cluster_member state=absent there"
        );
        Ok(())
    }
}
