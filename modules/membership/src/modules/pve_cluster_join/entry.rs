//! The checks of each method before anything is changed: the material opened, or the password proved and the
//! cluster looked at under the pinned certificate.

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
use crate::credential::client::{self, SshAccess, Refused};
use crate::credential::question::Question;
use crate::credential::seal::JoinData;
use crate::credential::token::Token;
use crate::join::{self, ApiSecret, How, SshJoin, TokenJoin, check};

/// What is known of the cluster before the join.
#[derive(Default)]
pub(super) struct Forecast {
    /// corosync.conf as it will be, where the material shows it.
    pub(super) corosync_conf: Option<String>,
    /// Nodes that the cluster has.
    pub(super) nodes_before: usize,
}

/// Checks the way in; `None` for it in check mode, where material may be absent. Links that were not given become those that
/// the cluster needs.
pub(super) fn check(
    session: &mut Session<'_>,
    is_check: bool,
    args: Args,
    links: &mut Vec<LinkAddress>,
    what: &str,
) -> Result<(Option<How>, Forecast), Failure> {
    match args.method.value {
        Method::Brokered => brokered(session, is_check, args, links, what),
        Method::Api => password(session, is_check, args, links, what, ApiSecret::Password),
        Method::Expect => password(session, is_check, args, links, what, ApiSecret::Dialogue),
        Method::Ticket => ticket(session, is_check, args, links, what),
        Method::Token => token(session, is_check, args, links, what),
        Method::Ssh => ssh(session, is_check, args, links, what),
    }
}

fn brokered(
    session: &mut Session<'_>,
    is_check: bool,
    args: Args,
    links: &mut Vec<LinkAddress>,
    what: &str,
) -> Result<(Option<How>, Forecast), Failure> {
    let own = Own::of(session, &args);
    let Some(material) = args.material.filter(|text| !text.is_empty()) else {
        if is_check {
            return Ok((None, Forecast::default()));
        }
        let fault = "method brokered needs material: pass join_material of this node from pve_cluster_member, run on a member with its public_key";
        return Err(session.refusal(what, &[fault.to_owned()]));
    };
    let name = session.facts.node.clone();
    let cluster_name = args.cluster_name;
    let forecast = session.inspect("open the join material", |node| {
        let opened = JoinData::open(node, &name, &material)?;
        let conf = CorosyncConf::parse(&opened.corosync_conf)?;
        own.adapt(links, &conf.node(&name).unwrap_or_default().links);
        check::material_faults(&opened, &cluster_name, links)?;
        let nodes_before = conf.nodes().len().saturating_sub(1);
        Ok(Forecast { corosync_conf: Some(opened.corosync_conf), nodes_before })
    })?;
    Ok((Some(How::Brokered { material }), forecast))
}

/// With root's password, which is given or, for one join, sealed in a credential.
fn password(
    session: &mut Session<'_>,
    is_check: bool,
    args: Args,
    links: &mut Vec<LinkAddress>,
    what: &str,
    secret: ApiSecret,
) -> Result<(Option<How>, Forecast), Failure> {
    let (password, id) = match (args.password.clone(), given(&args.credential)) {
        (Some(password), _) => (password, None),
        (None, Some(sealed)) => {
            let opened = opened(session, credential::Kind::TemporaryPassword, &args.cluster_name, &sealed)?;
            (opened.secret, Some(opened.id))
        }
        (None, None) => {
            return without(session, is_check, what, "this method needs password or credential");
        }
    };
    over_api(session, is_check, args, links, secret, Login { password, credential: id })
}

fn ticket(
    session: &mut Session<'_>,
    is_check: bool,
    args: Args,
    links: &mut Vec<LinkAddress>,
    what: &str,
) -> Result<(Option<How>, Forecast), Failure> {
    let Some(sealed) = given(&args.credential) else {
        return without(
            session,
            is_check,
            what,
            "method ticket needs credential: pass credential of pve_join_credential",
        );
    };
    let ticket = opened(session, credential::Kind::Ticket, &args.cluster_name, &sealed)?;
    over_api(
        session,
        is_check,
        args,
        links,
        ApiSecret::Ticket,
        Login { password: ticket.secret, credential: Some(ticket.id) },
    )
}

/// Root's password or a ticket, and the id of the credential that it came as.
struct Login {
    password: SecretString,
    credential: Option<String>,
}

/// What both ways over the API of a member have in common.
fn over_api(
    session: &mut Session<'_>,
    is_check: bool,
    args: Args,
    links: &mut Vec<LinkAddress>,
    secret: ApiSecret,
    Login { password, credential }: Login,
) -> Result<(Option<How>, Forecast), Failure> {
    let own = Own::of(session, &args);
    let (Some(peer), Some(fingerprint)) = (args.peer, args.fingerprint) else {
        let text = "a join with a password needs peer and fingerprint: pve_cluster_create returns both, as address and fingerprint";
        return Err(session.failure(anyhow::anyhow!(text)));
    };
    let fingerprint = fingerprint.parse().map_err(|error| session.failure(anyhow::Error::new(error)))?;
    let address = session.inspect("resolve the peer", |node| crate::join::peer_address(node, &peer))?;
    let node = session.node;
    let (step, words) = match secret {
        ApiSecret::Password | ApiSecret::Dialogue => ("check root's password with the peer", "password"),
        ApiSecret::Ticket => ("check the ticket with the peer", "ticket"),
    };
    let api = session.inspect(step, |_| Peer::login(node, address, fingerprint, &password, words))?;
    let cluster = session.inspect("read the peer's cluster", |node| check::settled_cluster(node, &api))?;
    if is_check && cluster.is_none() {
        // A task before this one would have created it.
        session
            .warnings
            .push(format!("check mode: peer {address} is not in cluster {:?} yet", args.cluster_name));
        return Ok((None, Forecast::default()));
    }
    let listed = cluster.as_ref().map_or(&[][..], |cluster| &cluster.nodes);
    if let Some(member) = listed.first() {
        own.adapt(links, &member.links);
    }
    let (nodeid, votes, nodes_before) = (args.nodeid, args.votes, listed.len());
    let newcomer = NewNode { name: session.facts.node.clone(), links: by_number(links), nodeid, votes };
    let opening = session.inspect("check whether the cluster takes this node", |_| {
        check::opening(address, cluster.as_ref(), &args.cluster_name, &newcomer)
    })?;
    if let (true, check::Opening::Behind(ahead)) = (is_check, opening) {
        session
            .warnings
            .push(format!("a real run would wait for the join of {} to finish", ahead.join(", ")));
    }
    let how = How::Api { secret, peer: address, fingerprint, credential, password, nodeid, votes };
    Ok((Some(how), Forecast { corosync_conf: None, nodes_before }))
}

fn token(
    session: &mut Session<'_>,
    is_check: bool,
    args: Args,
    links: &mut Vec<LinkAddress>,
    what: &str,
) -> Result<(Option<How>, Forecast), Failure> {
    let own = Own::of(session, &args);
    let text = match (args.token, given(&args.credential)) {
        (Some(text), _) => text,
        (None, Some(sealed)) => opened(session, credential::Kind::Token, &args.cluster_name, &sealed)?.secret,
        (None, None) => {
            let fault = "method token needs token or credential: pass join_string or credential of pve_join_credential";
            return without(session, is_check, what, fault);
        }
    };
    let (name, cluster) = (session.facts.node.clone(), args.cluster_name);
    let token = session.inspect("read the token", |_| Token::parse(&text))?;
    let faults = client::problems(session.node, &token, &cluster, &name);
    if !faults.is_empty() {
        return Err(session.refusal(what, &faults));
    }
    let (nodeid, votes) = (args.nodeid, args.votes);
    let deadline = session.deadline();
    let nodes_before = session.inspect("ask a member whether it takes the token", |node| {
        let question = Question { nodeid, votes, ..join::question(node, &token, &name, links, is_check)? };
        own.look(node, &SshAccess::from_token(&token), question, links, deadline)
    })?;
    let how = How::Token(TokenJoin { token: text, nodeid, votes });
    Ok((Some(how), Forecast { corosync_conf: None, nodes_before }))
}

fn ssh(
    session: &mut Session<'_>,
    is_check: bool,
    args: Args,
    links: &mut Vec<LinkAddress>,
    what: &str,
) -> Result<(Option<How>, Forecast), Failure> {
    let own = Own::of(session, &args);
    // required_if of the table has seen to it that they are given.
    let (peer, host_keys) = (args.peer.unwrap_or_default(), args.host_keys.unwrap_or_default());
    let (peer, host_keys) = session.inspect("look at peer, host keys and key", |node| {
        if let Some(key) = args.ssh_key.as_ref().filter(|key| !is_check || node.exists(key)) {
            join::user_faults(node, key)?;
        }
        Ok((join::peer_address(node, &peer)?, tools::ssh_keys::parse_pins(&host_keys)?))
    })?;
    let user = Some(args.ssh_user).filter(|name| name != "root");
    let key = match (&user, given(&args.credential), args.ssh_key) {
        (None, Some(sealed), None) => {
            opened(session, credential::Kind::SshKey, &args.cluster_name, &sealed)?.secret
        }
        // In check mode the key may yet be made.
        (Some(_), None, Some(key)) if !is_check || session.node.exists(&key) => key.into(),
        _ => {
            let fault = "method ssh needs credential of pve_join_credential type=ssh_key as root, and ssh_key as another ssh_user";
            return without(session, is_check, what, fault);
        }
    };
    let (name, cluster, deadline) = (session.facts.node.clone(), args.cluster_name, session.deadline());
    let how = SshJoin { peer, host_keys, user, key, nodeid: args.nodeid, votes: args.votes };
    let nodes_before = session.inspect("ask the member whether it lets this node in", |node| {
        let question = how.question(node, &cluster, &name, links, is_check)?;
        own.look(node, &how.door()?, question, links, deadline)
    })?;
    Ok((Some(How::Ssh(how)), Forecast { corosync_conf: None, nodes_before }))
}

/// What this node's links are chosen from; nothing where they were given.
struct Own(Option<NodeFacts>);

impl Own {
    fn of(session: &Session<'_>, args: &Args) -> Self {
        Self(args.links.as_ref().is_none_or(Vec::is_empty).then(|| session.facts.clone()))
    }

    /// Link 0 on the node's name stays wherever the cluster takes it. Returns whether the links were replaced.
    fn adapt(&self, links: &mut Vec<LinkAddress>, of_member: &BTreeMap<u8, String>) -> bool {
        let facts = self.0.as_ref().filter(|_| !of_member.keys().eq(by_number(links).keys()));
        facts.and_then(|facts| check::links_like(of_member, facts)).map(|like| *links = like).is_some()
    }

    /// Asks whether a member would let this node in, and returns how many nodes it lists.
    fn look(
        &self,
        node: &Node,
        door: &SshAccess,
        question: Question,
        links: &mut Vec<LinkAddress>,
        deadline: Deadline,
    ) -> anyhow::Result<usize> {
        let reply = client::send(node, door, &question, deadline).or_else(|error| {
            match error.downcast_ref::<Refused>().is_some_and(|refused| self.adapt(links, &refused.links)) {
                true => client::send(node, door, &Question { links: links.clone(), ..question }, deadline),
                false => Err(error),
            }
        });
        Ok(reply?.nodes)
    }
}

fn opened(
    session: &mut Session<'_>,
    kind: credential::Kind,
    cluster_name: &str,
    sealed: &str,
) -> Result<credential::Decrypted, Failure> {
    let name = session.facts.node.clone();
    session.inspect("open the credential", |node| credential::open(node, kind, cluster_name, &name, sealed))
}

fn given(credential: &Option<String>) -> Option<String> {
    credential.clone().filter(|text| !text.is_empty())
}

/// In check mode the one that issues credentials has issued none.
fn without(
    session: &mut Session<'_>,
    is_check: bool,
    what: &str,
    fault: &str,
) -> Result<(Option<How>, Forecast), Failure> {
    match is_check {
        true => Ok((None, Forecast::default())),
        false => Err(session.refusal(what, &[fault.to_owned()])),
    }
}
