//! The pre-checks of each join method, which run before anything is changed. They decrypt the join data, or verify the
//! credential and query the cluster with the peer's identity pinned.

use ansible_module::Failure;
use formats::corosync_conf::{ConfNode, CorosyncConf, LinkAddress, by_number};
use formats::facts::NodeFacts;
use formats::network::addresses_equal;
use host::SecretString;
use module_support::session::Session;
use tools::api::Peer;

use super::links::LinkChoice;
use super::spec::{Args, Method, Output};
use super::{play_token, report};
use crate::admission::NewNode;
use crate::credential::client::{self, SshAccess};
use crate::credential::protocol::PeerRequest;
use crate::credential::seal::JoinData;
use crate::credential::token::Token;
use crate::credential::{self, Kind};
use crate::guests::local_config::{self, References, Settings};
use crate::guests::{GuestImport, Scope};
use crate::join::{self, ApiSecret, JoinMethod, SshJoin, TokenJoin, check};
use crate::preflight::link_networks::MemberLinks;
use crate::preflight::newer_release;

/// A join that has passed its pre-checks.
pub(super) struct Change {
    /// The method and its parameters, or a description of what the arguments lack. A preview can do without them, because
    /// the task that issues join data and credentials does not return them in check mode.
    pub(super) method: Result<JoinMethod, String>,
    pub(super) links: Vec<LinkAddress>,
    /// Number of nodes in the cluster before the join.
    pub(super) nodes_before: usize,
    pub(super) effects: Effects,
}

/// What a join does to the node.
#[derive(Default)]
pub(super) struct Effects {
    /// Whether only the last steps of an earlier join remain.
    pub(super) is_already_member: bool,
    /// The corosync.conf that this node will use, if the join data contains it.
    pub(super) corosync_conf: Option<String>,
    /// What is imported with the node's guests.
    pub(super) import: GuestImport,
    /// The node's own settings that the cluster's replace.
    pub(super) lost_settings: Settings,
    pub(super) references: References,
}

impl Change {
    /// Describes the completion of an interrupted join, which needs no pre-checks.
    pub(super) fn finish(links: Vec<LinkAddress>) -> Self {
        let effects = Effects { is_already_member: true, ..Effects::default() };
        Self { method: Ok(JoinMethod::Finish), links, nodes_before: 0, effects }
    }
}

/// What the pre-checks of one method have established.
struct Access {
    method: Result<JoinMethod, String>,
    corosync_conf: Option<String>,
    nodes_before: usize,
}

type Checked = Result<Access, Failure<Output>>;

fn passed(method: JoinMethod, nodes_before: usize) -> Checked {
    Ok(Access { method: Ok(method), corosync_conf: None, nodes_before })
}

fn missing(problem: &str) -> Checked {
    Ok(Access { method: Err(problem.to_owned()), corosync_conf: None, nodes_before: 0 })
}

/// Runs the pre-checks of the chosen method. `links` is completed with the cluster's other links.
pub(super) fn run(
    session: &mut Session<'_, Output>,
    args: &Args,
    links: Vec<LinkAddress>,
    check_mode: bool,
) -> Result<Change, Failure<Output>> {
    let node = session.node;
    let import = guest_import(session, args)?;
    if let Some(problem) = method_problem(&session.facts, args) {
        return Err(report::refusal(session, args, &[problem]));
    }
    let choice = LinkChoice::new(&session.facts, args, links);
    let name = session.facts.node.clone();
    let mut precheck = Precheck { session, check_mode, args, choice, name, cluster: &args.cluster_name };
    let Access { method, corosync_conf, nodes_before } = match args.method() {
        Method::Brokered => precheck.brokered(),
        Method::Api => precheck.password(ApiSecret::Password),
        Method::Expect => precheck.password(ApiSecret::InteractivePassword),
        Method::Ticket => precheck.ticket(),
        Method::Token => precheck.token(),
        Method::Ssh => precheck.ssh(),
    }?;
    let effects = Effects {
        is_already_member: false,
        corosync_conf,
        lost_settings: import.not_imported(&local_config::settings_with_digests(node)?),
        references: local_config::references(node)?,
        import,
    };
    precheck.session.warnings.append(&mut precheck.choice.warnings);
    Ok(Change { method, links: precheck.choice.links, nodes_before, effects })
}

/// Returns the reason why this node cannot use the chosen method, if there is one.
fn method_problem(facts: &NodeFacts, args: &Args) -> Option<String> {
    match args.method() {
        // Proxmox VE omits `quorum_votes` if it is 0, and corosync then assumes 1 (PVE/API2/ClusterConfig.pm, `addnode`).
        Method::Api | Method::Expect | Method::Ticket => (args.votes == Some(0)).then(|| {
            "the option \"votes\" is 0, but the API of Proxmox VE would give this node one vote: use method=brokered"
                .to_owned()
        }),
        Method::Ssh if args.ssh_user == "root" => None,
        Method::Ssh | Method::Brokered | Method::Token => newer_release::join_problem(facts),
    }
}

/// Determines what is imported with the node's guests. Fails if the node's own state prevents the import.
fn guest_import(session: &mut Session<'_, Output>, args: &Args) -> Result<GuestImport, Failure<Output>> {
    if !args.with_guests || session.facts.guests.is_empty() {
        return Ok(GuestImport::default());
    }
    let name = session.facts.node.clone();
    let mut import = session.inspect("determine what to import with the guests", |node| {
        GuestImport::read(node, &name, Scope::Local)
    })?;
    if !matches!(args.method(), Method::Brokered) {
        import.problems.push("guests can only be imported with method=brokered: use that method".to_owned());
    }
    if import.problems.is_empty() {
        Ok(import)
    } else {
        Err(report::refusal(session, args, &import.problems))
    }
}

/// What the pre-checks of all methods need.
struct Precheck<'a, 'n> {
    session: &'a mut Session<'n, Output>,
    check_mode: bool,
    args: &'a Args,
    choice: LinkChoice,
    /// The name of this node.
    name: String,
    cluster: &'a str,
}

impl Precheck<'_, '_> {
    fn brokered(&mut self) -> Checked {
        let Some(material) = self.args.join_data.clone().filter(|text| !text.is_empty()) else {
            return missing(
                "there is nothing to join with: pass \"join_tokens\" from pve_cluster_create, or, for method=brokered, \
                 \"join_data\" from pve_cluster_member",
            );
        };
        self.session.inspect("decrypt the join data", |node| {
            let join_data = JoinData::open(node, &self.name, &material)?;
            let conf = CorosyncConf::parse(&join_data.corosync_conf)?;
            let admitted = conf.node(&self.name).unwrap_or_default().links.into_iter();
            self.choice.accept(
                admitted.map(|(number, address)| LinkAddress { number, address, priority: None }).collect(),
            );
            check::validate_join_data(&join_data, self.cluster, &self.choice.links)?;
            let nodes_before = conf.nodes().len().saturating_sub(1);
            let method = Ok(JoinMethod::Brokered { material });
            Ok(Access { method, corosync_conf: Some(join_data.corosync_conf), nodes_before })
        })
    }

    /// Checks a join with root's password, which is either passed directly or encrypted in a credential for a single join.
    fn password(&mut self, secret: ApiSecret) -> Checked {
        if let Some(password) = self.args.password.clone() {
            return self.api_login(secret, password, None);
        }
        match self.decrypt(Kind::TemporaryPassword)? {
            Some(decrypted) => self.api_login(secret, decrypted.secret, Some(decrypted.id)),
            None => missing("this method requires the option \"password\" or \"credential\""),
        }
    }

    fn ticket(&mut self) -> Checked {
        match self.decrypt(Kind::Ticket)? {
            Some(ticket) => self.api_login(ApiSecret::Ticket, ticket.secret, Some(ticket.id)),
            None => missing(
                "method=ticket requires the option \"credential\": pass the credential returned by pve_join_credential",
            ),
        }
    }

    /// Runs the checks that are common to all joins through a member's API. `password` is root's password or a ticket, and
    /// `credential` is the ID of the credential that contained it.
    fn api_login(
        &mut self,
        secret: ApiSecret,
        password: SecretString,
        credential: Option<String>,
    ) -> Checked {
        let session = &mut *self.session;
        let &Args { nodeid, votes, .. } = self.args;
        let (Some(peer), Some(fingerprint)) = (&self.args.peer, &self.args.fingerprint) else {
            let problem = "a join with a password requires the options \"peer\" and \"fingerprint\": pve_cluster_create returns \
                 their values as \"address\" and \"fingerprint\"";
            return Err(session.failure(anyhow::anyhow!(problem)));
        };
        let fingerprint = fingerprint.parse().map_err(|error| session.failure(anyhow::Error::new(error)))?;
        let address = session.inspect("resolve the peer", |node| join::peer_address(node, peer))?;
        let node = session.node;
        let (step, secret_name) = match secret {
            ApiSecret::Password | ApiSecret::InteractivePassword => {
                ("check root's password with the peer", "password")
            }
            ApiSecret::Ticket => ("check the ticket with the peer", "ticket"),
        };
        let api =
            session.inspect(step, |_| Peer::login(node, address, fingerprint, &password, secret_name))?;
        let cluster =
            session.inspect("query the peer's cluster", |node| check::stable_cluster(node, &api))?;
        if self.check_mode && cluster.is_none() {
            // In a real run, an earlier task would have created the cluster.
            let problem = format!("peer {address} is not in cluster {:?} yet", self.cluster);
            session.warnings.push(format!("check mode: {problem}"));
            return missing(&problem);
        }
        let listed_nodes = cluster.as_ref().map_or(&[][..], |cluster| &cluster.nodes);
        let peer = address.to_string();
        let is_peer = |member: &&ConfNode| member.links.values().any(|link| addresses_equal(link, &peer));
        let links =
            listed_nodes.iter().find(is_peer).or(listed_nodes.first()).map(|member| member.links.clone());
        let member = MemberLinks { links: links.unwrap_or_default(), management_addresses: vec![peer] };
        let readiness = session.inspect("check whether the cluster accepts this node", |_| {
            self.choice.complete(&member)?;
            let new_node =
                NewNode { name: self.name.clone(), links: by_number(&self.choice.links), nodeid, votes };
            check::readiness(address, cluster.as_ref(), self.cluster, &new_node)
        })?;
        if let (true, check::Readiness::WaitingFor(blocking_nodes)) = (self.check_mode, readiness) {
            let names = blocking_nodes.join(", ");
            session.warnings.push(format!("a real run would wait for the join of {names} to finish"));
        }
        let method =
            JoinMethod::Api { secret, peer: address, fingerprint, credential, password, nodeid, votes };
        passed(method, listed_nodes.len())
    }

    fn token(&mut self) -> Checked {
        let text = match (&self.args.join_tokens, self.args.token.clone()) {
            (Some(_), _) => {
                let opened = self
                    .session
                    .inspect("decrypt the token", |node| play_token::open(node, self.args, &self.name))?;
                let Some(decrypted) = opened else {
                    return missing(
                        "\"join_tokens\" has no token for this node: make sure that pve_cluster_create gets its result \
                         in \"preflight_results\", and run the play again",
                    );
                };
                self.choice.accept(decrypted.links);
                Some(decrypted.secret)
            }
            (_, None) => self.decrypt(Kind::Token)?.map(|decrypted| decrypted.secret),
            (_, given) => given,
        };
        let Some(text) = text else {
            return missing(
                "method=token requires the option \"join_tokens\" from pve_cluster_create, or \"token\" or \
                 \"credential\" from pve_join_credential",
            );
        };
        let token = self.session.inspect("read the token", |_| Token::parse(&text))?;
        let problems = client::problems(self.session.node, &token, self.cluster, &self.name);
        if !problems.is_empty() {
            return Err(report::refusal(self.session, self.args, &problems));
        }
        let &Args { nodeid, votes, .. } = self.args;
        let deadline = self.session.deadline();
        let nodes_before = self.session.inspect("check the token with a member", |node| {
            let request = join::peer_request(node, &token, &self.name, &self.choice.links, self.check_mode)?;
            let request = PeerRequest { nodeid, votes, ..request };
            self.choice.query_member(node, &SshAccess::from_token(&token), request, deadline)
        })?;
        let method = JoinMethod::Token(TokenJoin { token: text, nodeid, votes });
        passed(method, nodes_before)
    }

    fn ssh(&mut self) -> Checked {
        let args = self.args;
        let node = self.session.node;
        // In check mode, the key may not have been created yet.
        let user_key = args.ssh_key.as_ref().filter(|key| !self.check_mode || node.exists(key));
        let (peer, host_keys) = self.session.inspect("check the peer, host keys and SSH key", |node| {
            user_key.map(|key| join::check_user_key(node, key)).transpose()?;
            // `required_if` in the module's specification guarantees that both options are set.
            let peer = join::peer_address(node, args.peer.as_deref().unwrap_or_default())?;
            Ok((peer, tools::ssh_keys::parse_pins(args.host_keys.as_deref().unwrap_or_default())?))
        })?;
        let user = Some(args.ssh_user.clone()).filter(|name| name != "root");
        let key = match (&user, self.credential(), &args.ssh_key) {
            (None, Some(_), None) => self.decrypt(Kind::SshKey)?.map(|decrypted| decrypted.secret),
            (Some(_), None, Some(_)) => user_key.cloned().map(Into::into),
            _ => None,
        };
        let Some(key) = key else {
            return missing(
                "method=ssh requires the option \"credential\" (from pve_join_credential type=ssh_key) if \
                 \"ssh_user\" is root, and the option \"ssh_key\" for any other user",
            );
        };
        let ssh_join = SshJoin { peer, host_keys, user, key, nodeid: args.nodeid, votes: args.votes };
        let deadline = self.session.deadline();
        let nodes_before = self.session.inspect("check whether the member accepts this node", |node| {
            let request =
                ssh_join.peer_request(node, self.cluster, &self.name, &self.choice.links, self.check_mode)?;
            self.choice.query_member(node, &ssh_join.ssh_access()?, request, deadline)
        })?;
        passed(JoinMethod::Ssh(ssh_join), nodes_before)
    }

    fn credential(&self) -> Option<String> {
        self.args.credential.clone().filter(|text| !text.is_empty())
    }

    /// Decrypts the option `credential`, if it is set.
    fn decrypt(&mut self, kind: Kind) -> Result<Option<credential::Decrypted>, Failure<Output>> {
        let Some(encrypted) = self.credential() else { return Ok(None) };
        self.session.inspect("decrypt the credential", |node| {
            credential::open(node, kind, self.cluster, &self.name, &encrypted).map(Some)
        })
    }
}
