//! Chooses the links with which this node joins, once a member has shown the cluster's.

use anyhow::bail;
use formats::corosync_conf::{LinkAddress, by_number};
use formats::facts::NodeFacts;
use host::{Deadline, Node};

use super::spec::Args;
use crate::credential::client::{self, Refused, SshAccess};
use crate::credential::protocol::PeerRequest;
use crate::preflight::link_networks::{self, MemberLinks};

/// The links of the joining node.
pub(super) struct LinkChoice {
    facts: NodeFacts,
    /// The links that were specified, which are never replaced.
    requested: Vec<LinkAddress>,
    /// Whether the requested links are complete and have been accepted by the caller.
    is_checked: bool,
    /// The links to join with. Until the cluster's are known, these are the requested ones or the default.
    pub(super) links: Vec<LinkAddress>,
    pub(super) warnings: Vec<String>,
}

impl LinkChoice {
    pub(super) fn new(facts: &NodeFacts, args: &Args, links: Vec<LinkAddress>) -> Self {
        let requested = args.links.clone().unwrap_or_default();
        Self {
            facts: facts.clone(),
            requested,
            is_checked: args.are_links_checked,
            links,
            warnings: Vec::new(),
        }
    }

    /// Uses the links that a member has planned or admitted, unless the task specifies its own. Links with an address that
    /// this node does not have are not used.
    pub(super) fn accept(&mut self, planned: Vec<LinkAddress>) {
        let is_usable =
            !planned.is_empty() && planned.iter().all(|link| self.facts.has_address(&link.address));
        if self.requested.is_empty() && is_usable {
            self.links.clone_from(&planned);
            self.requested = planned;
        }
    }

    /// Adds this node's address in the network of each link that was not specified. Fails if it has none, or if the links
    /// are crossed.
    pub(super) fn complete(&mut self, member: &MemberLinks) -> anyhow::Result<()> {
        if self.is_checked || member.links.is_empty() {
            return Ok(());
        }
        let (links, gaps) = link_networks::complete(&self.facts, &self.requested, member);
        if let Some(gap) = gaps.first() {
            bail!(gap.describe("this node", "the option \"links\""));
        }
        self.warnings = link_networks::evaluate(&self.facts, &by_number(&links), &member.links)
            .map_err(anyhow::Error::msg)?;
        self.links = links;
        Ok(())
    }

    /// Asks a member for its links and whether it would admit this node. Returns the number of nodes in its node list.
    pub(super) fn query_member(
        &mut self,
        node: &Node,
        access: &SshAccess,
        request: PeerRequest,
        deadline: Deadline,
    ) -> anyhow::Result<usize> {
        let reply = client::send(node, access, &request, deadline);
        let links = match &reply {
            Ok(reply) => reply.links.clone(),
            Err(error) => {
                error.downcast_ref::<Refused>().map(|refused| refused.links.clone()).unwrap_or_default()
            }
        };
        let management_addresses = access.members.iter().map(|member| member.address.to_string()).collect();
        self.complete(&MemberLinks { links, management_addresses })?;
        if self.links == request.links {
            return Ok(reply?.nodes);
        }
        Ok(client::send(node, access, &PeerRequest { links: self.links.clone(), ..request }, deadline)?.nodes)
    }
}
