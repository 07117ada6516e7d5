//! The pre-checks of each join method, which run before anything is changed. They decrypt the join data, or verify the
//! credential and query the cluster with the peer's identity pinned.

use std::collections::BTreeMap;

use ansible_module::Failure;
use formats::corosync_conf::{CorosyncConf, LinkAddress, by_number};
use formats::facts::NodeFacts;
use host::{Deadline, Node, SecretString};
use module_support::session::Session;
use tools::api::Peer;

use super::spec::{Args, Method};
use crate::admission::NewNode;
use crate::credential;
use crate::credential::client::{self, Refused, SshAccess};
use crate::credential::protocol::PeerRequest;
use crate::credential::seal::JoinData;
use crate::credential::token::Token;
use crate::join::{self, ApiSecret, JoinMethod, SshJoin, TokenJoin, check};
use crate::newer_release;

/// What the pre-checks found out about the cluster.
#[derive(Default)]
pub(super) struct Preview {
    /// The corosync.conf that this node will use, if the join data contains it.
    pub(super) corosync_conf: Option<String>,
    /// Number of nodes in the cluster before the join.
    pub(super) nodes_before: usize,
}

/// Runs the pre-checks of the chosen method and returns its parameters. In check mode the join data or credential may
/// be absent, and the parameters are then `None`. If no links were specified, `links` is adapted to the cluster's
/// links.
pub(super) fn check(
    session: &mut Session<'_>,
    check_mode: bool,
    args: Args,
    links: &mut Vec<LinkAddress>,
    summary: &str,
) -> Result<(Option<JoinMethod>, Preview), Failure> {
    // Proxmox VE omits `quorum_votes` if it is 0, and corosync then assumes 1 (PVE/API2/ClusterConfig.pm, `addnode`).
    if args.votes == Some(0) && matches!(args.method.value, Method::Api | Method::Expect | Method::Ticket) {
        let problem = "the option \"votes\" is 0, but the API of Proxmox VE would give this node one vote: use method=brokered";
        return Err(session.refusal(summary, &[problem.to_owned()]));
    }
    let runs_pvecm = match args.method.value {
        Method::Api | Method::Expect | Method::Ticket => true,
        Method::Ssh => args.ssh_user == "root",
        Method::Brokered | Method::Token => false,
    };
    if let Some(problem) = newer_release::join_problem(&session.facts).filter(|_| !runs_pvecm) {
        return Err(session.refusal(summary, &[problem]));
    }
    match args.method.value {
        Method::Brokered => check_brokered(session, check_mode, args, links, summary),
        Method::Api => check_password(session, check_mode, args, links, summary, ApiSecret::Password),
        Method::Expect => {
            check_password(session, check_mode, args, links, summary, ApiSecret::InteractivePassword)
        }
        Method::Ticket => check_ticket(session, check_mode, args, links, summary),
        Method::Token => check_token(session, check_mode, args, links, summary),
        Method::Ssh => check_ssh(session, check_mode, args, links, summary),
    }
}

fn check_brokered(
    session: &mut Session<'_>,
    check_mode: bool,
    args: Args,
    links: &mut Vec<LinkAddress>,
    summary: &str,
) -> Result<(Option<JoinMethod>, Preview), Failure> {
    let selector = LinkSelector::new(session, &args);
    let Some(material) = args.material.filter(|text| !text.is_empty()) else {
        if check_mode {
            return Ok((None, Preview::default()));
        }
        let problem = "method=brokered requires the option \"material\": run pve_cluster_member on a member with this node's \
             public_key, and pass the join_material that it returns for this node";
        return Err(session.refusal(summary, &[problem.to_owned()]));
    };
    let name = session.facts.node.clone();
    let cluster_name = args.cluster_name;
    let preview = session.inspect("decrypt the join data", |node| {
        let join_data = JoinData::open(node, &name, &material)?;
        let conf = CorosyncConf::parse(&join_data.corosync_conf)?;
        selector.adapt(links, &conf.node(&name).unwrap_or_default().links);
        check::validate_join_data(&join_data, &cluster_name, links)?;
        let nodes_before = conf.nodes().len().saturating_sub(1);
        Ok(Preview { corosync_conf: Some(join_data.corosync_conf), nodes_before })
    })?;
    Ok((Some(JoinMethod::Brokered { material }), preview))
}

/// Checks a join with root's password, which is either passed directly or encrypted in a credential for a single join.
fn check_password(
    session: &mut Session<'_>,
    check_mode: bool,
    args: Args,
    links: &mut Vec<LinkAddress>,
    summary: &str,
    secret: ApiSecret,
) -> Result<(Option<JoinMethod>, Preview), Failure> {
    let (password, id) = match (args.password.clone(), non_empty(&args.credential)) {
        (Some(password), _) => (password, None),
        (None, Some(encrypted)) => {
            let decrypted = decrypt_credential(
                session,
                credential::Kind::TemporaryPassword,
                &args.cluster_name,
                &encrypted,
            )?;
            (decrypted.secret, Some(decrypted.id))
        }
        (None, None) => {
            return missing_credential(
                session,
                check_mode,
                summary,
                "this method requires the option \"password\" or \"credential\"",
            );
        }
    };
    check_api_login(session, check_mode, args, links, secret, Login { password, credential: id })
}

fn check_ticket(
    session: &mut Session<'_>,
    check_mode: bool,
    args: Args,
    links: &mut Vec<LinkAddress>,
    summary: &str,
) -> Result<(Option<JoinMethod>, Preview), Failure> {
    let Some(encrypted) = non_empty(&args.credential) else {
        return missing_credential(
            session,
            check_mode,
            summary,
            "method=ticket requires the option \"credential\": pass the credential returned by pve_join_credential",
        );
    };
    let ticket = decrypt_credential(session, credential::Kind::Ticket, &args.cluster_name, &encrypted)?;
    check_api_login(
        session,
        check_mode,
        args,
        links,
        ApiSecret::Ticket,
        Login { password: ticket.secret, credential: Some(ticket.id) },
    )
}

/// Root's password or a ticket, and the ID of the credential that contained it.
struct Login {
    password: SecretString,
    credential: Option<String>,
}

/// Runs the checks that are common to all joins through a member's API.
fn check_api_login(
    session: &mut Session<'_>,
    check_mode: bool,
    args: Args,
    links: &mut Vec<LinkAddress>,
    secret: ApiSecret,
    Login { password, credential }: Login,
) -> Result<(Option<JoinMethod>, Preview), Failure> {
    let selector = LinkSelector::new(session, &args);
    let (Some(peer), Some(fingerprint)) = (args.peer, args.fingerprint) else {
        let problem = "a join with a password requires the options \"peer\" and \"fingerprint\": pve_cluster_create returns \
             their values as \"address\" and \"fingerprint\"";
        return Err(session.failure(anyhow::anyhow!(problem)));
    };
    let fingerprint = fingerprint.parse().map_err(|error| session.failure(anyhow::Error::new(error)))?;
    let address = session.inspect("resolve the peer", |node| crate::join::peer_address(node, &peer))?;
    let node = session.node;
    let (step, secret_name) = match secret {
        ApiSecret::Password | ApiSecret::InteractivePassword => {
            ("check root's password with the peer", "password")
        }
        ApiSecret::Ticket => ("check the ticket with the peer", "ticket"),
    };
    let api = session.inspect(step, |_| Peer::login(node, address, fingerprint, &password, secret_name))?;
    let cluster = session.inspect("query the peer's cluster", |node| check::stable_cluster(node, &api))?;
    if check_mode && cluster.is_none() {
        // In a real run, an earlier task would have created the cluster.
        session
            .warnings
            .push(format!("check mode: peer {address} is not in cluster {:?} yet", args.cluster_name));
        return Ok((None, Preview::default()));
    }
    let listed_nodes = cluster.as_ref().map_or(&[][..], |cluster| &cluster.nodes);
    if let Some(member) = listed_nodes.first() {
        selector.adapt(links, &member.links);
    }
    let (nodeid, votes, nodes_before) = (args.nodeid, args.votes, listed_nodes.len());
    let new_node = NewNode { name: session.facts.node.clone(), links: by_number(links), nodeid, votes };
    let readiness = session.inspect("check whether the cluster accepts this node", |_| {
        check::readiness(address, cluster.as_ref(), &args.cluster_name, &new_node)
    })?;
    if let (true, check::Readiness::WaitingFor(blocking_nodes)) = (check_mode, readiness) {
        session
            .warnings
            .push(format!("a real run would wait for the join of {} to finish", blocking_nodes.join(", ")));
    }
    let method = JoinMethod::Api { secret, peer: address, fingerprint, credential, password, nodeid, votes };
    Ok((Some(method), Preview { corosync_conf: None, nodes_before }))
}

fn check_token(
    session: &mut Session<'_>,
    check_mode: bool,
    args: Args,
    links: &mut Vec<LinkAddress>,
    summary: &str,
) -> Result<(Option<JoinMethod>, Preview), Failure> {
    let selector = LinkSelector::new(session, &args);
    let token_text = match (args.token, non_empty(&args.credential)) {
        (Some(token_text), _) => token_text,
        (None, Some(encrypted)) => {
            decrypt_credential(session, credential::Kind::Token, &args.cluster_name, &encrypted)?.secret
        }
        (None, None) => {
            let problem = "method=token requires the option \"token\" or \"credential\": pass the join_string or credential \
                 returned by pve_join_credential";
            return missing_credential(session, check_mode, summary, problem);
        }
    };
    let (name, cluster) = (session.facts.node.clone(), args.cluster_name);
    let token = session.inspect("read the token", |_| Token::parse(&token_text))?;
    let problems = client::problems(session.node, &token, &cluster, &name);
    if !problems.is_empty() {
        return Err(session.refusal(summary, &problems));
    }
    let (nodeid, votes) = (args.nodeid, args.votes);
    let deadline = session.deadline();
    let nodes_before = session.inspect("check the token with a member", |node| {
        let request =
            PeerRequest { nodeid, votes, ..join::peer_request(node, &token, &name, links, check_mode)? };
        selector.query_member(node, &SshAccess::from_token(&token), request, links, deadline)
    })?;
    let method = JoinMethod::Token(TokenJoin { token: token_text, nodeid, votes });
    Ok((Some(method), Preview { corosync_conf: None, nodes_before }))
}

fn check_ssh(
    session: &mut Session<'_>,
    check_mode: bool,
    args: Args,
    links: &mut Vec<LinkAddress>,
    summary: &str,
) -> Result<(Option<JoinMethod>, Preview), Failure> {
    let selector = LinkSelector::new(session, &args);
    // `required_if` in the module's specification guarantees that both options are set.
    let (peer, host_keys) = (args.peer.unwrap_or_default(), args.host_keys.unwrap_or_default());
    let (peer, host_keys) = session.inspect("check the peer, host keys and SSH key", |node| {
        if let Some(key) = args.ssh_key.as_ref().filter(|key| !check_mode || node.exists(key)) {
            join::check_user_key(node, key)?;
        }
        Ok((join::peer_address(node, &peer)?, tools::ssh_keys::parse_pins(&host_keys)?))
    })?;
    let user = Some(args.ssh_user).filter(|name| name != "root");
    let key = match (&user, non_empty(&args.credential), args.ssh_key) {
        (None, Some(encrypted), None) => {
            decrypt_credential(session, credential::Kind::SshKey, &args.cluster_name, &encrypted)?.secret
        }
        // In check mode, the key may not have been created yet.
        (Some(_), None, Some(key)) if !check_mode || session.node.exists(&key) => key.into(),
        _ => {
            let problem = "method=ssh requires the option \"credential\" (from pve_join_credential type=ssh_key) if \
                 \"ssh_user\" is root, and the option \"ssh_key\" for any other user";
            return missing_credential(session, check_mode, summary, problem);
        }
    };
    let (name, cluster, deadline) = (session.facts.node.clone(), args.cluster_name, session.deadline());
    let ssh_join = SshJoin { peer, host_keys, user, key, nodeid: args.nodeid, votes: args.votes };
    let nodes_before = session.inspect("check whether the member accepts this node", |node| {
        let request = ssh_join.peer_request(node, &cluster, &name, links, check_mode)?;
        selector.query_member(node, &ssh_join.ssh_access()?, request, links, deadline)
    })?;
    Ok((Some(JoinMethod::Ssh(ssh_join)), Preview { corosync_conf: None, nodes_before }))
}

/// Chooses this node's links from its facts. Holds `None` if the links were specified explicitly.
struct LinkSelector(Option<NodeFacts>);

impl LinkSelector {
    fn new(session: &Session<'_>, args: &Args) -> Self {
        Self(args.links.as_ref().is_none_or(Vec::is_empty).then(|| session.facts.clone()))
    }

    /// Adapts the links to those of a member. By default, the node has only link 0, with the address that its name
    /// resolves to. That default is kept if the cluster uses the same link numbers. Returns whether the links were
    /// replaced.
    fn adapt(&self, links: &mut Vec<LinkAddress>, member_links: &BTreeMap<u8, String>) -> bool {
        let facts = self.0.as_ref().filter(|_| !member_links.keys().eq(by_number(links).keys()));
        facts
            .and_then(|facts| check::matching_links(member_links, facts))
            .map(|matching| *links = matching)
            .is_some()
    }

    /// Asks a member whether it would admit this node, and returns the number of nodes in its node list.
    fn query_member(
        &self,
        node: &Node,
        access: &SshAccess,
        request: PeerRequest,
        links: &mut Vec<LinkAddress>,
        deadline: Deadline,
    ) -> anyhow::Result<usize> {
        let reply = client::send(node, access, &request, deadline).or_else(|error| {
            match error.downcast_ref::<Refused>().is_some_and(|refused| self.adapt(links, &refused.links)) {
                true => {
                    client::send(node, access, &PeerRequest { links: links.clone(), ..request }, deadline)
                }
                false => Err(error),
            }
        });
        Ok(reply?.nodes)
    }
}

fn decrypt_credential(
    session: &mut Session<'_>,
    kind: credential::Kind,
    cluster_name: &str,
    encrypted: &str,
) -> Result<credential::Decrypted, Failure> {
    let name = session.facts.node.clone();
    session.inspect("decrypt the credential", |node| {
        credential::open(node, kind, cluster_name, &name, encrypted)
    })
}

fn non_empty(credential: &Option<String>) -> Option<String> {
    credential.clone().filter(|text| !text.is_empty())
}

/// Refuses a join that lacks its credential. Check mode is exempt, because the issuing task does not return a
/// credential in check mode.
fn missing_credential(
    session: &mut Session<'_>,
    check_mode: bool,
    summary: &str,
    problem: &str,
) -> Result<(Option<JoinMethod>, Preview), Failure> {
    match check_mode {
        true => Ok((None, Preview::default())),
        false => Err(session.refusal(summary, &[problem.to_owned()])),
    }
}
