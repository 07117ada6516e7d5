//! Issues, lists, revokes and prunes tokens. Runs on a member with quorum.

use std::time::Duration;

use anyhow::ensure;
use formats::facts::HostKey;
use formats::pmxcfs::certificate_path;
use host::{Cmd, Node};
use operation::Run;
use operation::audit::Entry;
use result_docs::Documented;
use secrecy::{ExposeSecret, SecretString};
use serde::Serialize;
use tools::{names, ssh_keys, sshd};

use super::issuing::{self, PendingToken};
use super::registry::{self, RegisteredToken, Spender, TokenState};
use super::sshd_rules::{self, Login};
use super::token::pin::Pin;
use super::token::{Context, Member, Token};
use super::{Kind, authorized_keys, unix_time};

/// The first OpenSSH version that accepts an expiry time in UTC (OpenSSH 9.1 release notes).
const MIN_OPENSSH_VERSION: (u32, u32) = (9, 1);
/// Maximum length of a token. With a label, it must fit on one line of terminal input (termios(3), canonical mode: 4095
/// characters). If the token would be longer, members are dropped from the end of its list.
const MAX_TOKEN_LENGTH: usize = 4000;
/// The file in which the `node_prepare` role may have stored the host keys of all nodes, of every key type.
const KNOWN_HOSTS: &str = "/etc/ssh/ssh_known_hosts2";

/// The parameters of a new token.
#[derive(Clone, Debug, Default)]
pub struct TokenOptions {
    /// The name of the cluster.
    pub cluster_name: String,
    /// The only node that may use the token, if it is restricted to one.
    pub node: Option<String>,
    /// The lifetime of the token, in seconds.
    pub ttl: u64,
    /// The source addresses from which sshd accepts the token's key. If empty, any address is accepted.
    pub from: Vec<String>,
    /// Whether the key is intended for `pvecm add --use_ssh`.
    pub for_pvecm: bool,
    /// Whether the token may be used even if the audit log cannot be written.
    pub is_audit_optional: bool,
    /// See [`RegisteredToken::recipient`].
    pub recipient: Option<String>,
}

/// A newly issued token. It counts as undelivered until [`Issued::mark_delivered`] is called.
pub struct Issued<'a> {
    /// The token ID.
    pub id: String,
    /// The complete token, including its secret.
    pub text: SecretString,
    /// The expiry time, as a Unix timestamp.
    pub expires: u64,
    pending: PendingToken<'a>,
}

impl Issued<'_> {
    /// Marks the token as delivered to the caller, so that a later run does not revoke it as a leftover.
    pub fn mark_delivered(self) -> anyhow::Result<()> {
        self.pending.finish()
    }

    /// Revokes the token because a later step failed and the caller will never receive it. Returns whether it was
    /// revoked, and `error` with that outcome added as context.
    pub fn revoke(self, node: &Node, error: anyhow::Error) -> (bool, anyhow::Error) {
        revoke_undelivered(node, self.pending, error)
    }
}

/// A token as it appears in listings, without its secret.
#[derive(Clone, Debug, Serialize, Documented)]
pub struct TokenInfo {
    /// ID of the token.
    pub id: String,
    /// The only node that may use the token, or null if any node may use it.
    pub node: Option<String>,
    /// Time at which the token was issued, in UTC.
    pub issued: String,
    /// Time at which the token expires, in UTC.
    pub expires: String,
    /// Member that issued the token.
    pub issued_on: String,
    /// V(unspent), V(spent), V(half_spent) (the member was interrupted while accepting the token) or V(expired).
    pub state: &'static str,
    /// Node that used the token.
    pub spent_by: Option<String>,
    /// Whether the token's key is authorised for SSH on the members.
    pub is_authorised: bool,
}

/// Returns the problems that would prevent the token from working on this member.
pub fn problems(node: &Node, options: &TokenOptions) -> anyhow::Result<Vec<String>> {
    let mut problems = Vec::new();
    let own_address = sshd::own_address(node);
    let mut refused = Vec::new();
    let mut lockouts = Vec::new();
    let sources = source_addresses(node, options, &own_address)?;
    for source in &sources {
        match sshd::settings(node, source, &own_address)? {
            None => {
                return Ok(vec!["sshd is not installed on this member, but a token requires SSH".to_owned()]);
            }
            Some(settings) if settings.root_login == "no" => refused.push(source.as_str()),
            Some(settings) => {
                let source = (*source != own_address).then_some(source.as_str());
                lockouts.extend(sshd_rules::problem(
                    node,
                    &settings,
                    &Login { source, destination: &own_address },
                )?);
            }
        }
    }
    // The joining node may connect from any of the addresses, so one permitted address is enough.
    if refused.len() == sources.len() {
        problems.push(format!(
            "sshd on this member refuses root login from {} (PermitRootLogin no), which a token requires: set the \
             option to forced-commands-only or prohibit-password, at least for the nodes (Match Address)",
            refused.join(", ")
        ));
    }
    if lockouts.len() + refused.len() == sources.len() {
        problems.extend(lockouts.into_iter().next());
    }
    let output = node.run(&Cmd::new("ssh", ["-V"], Duration::from_secs(10)))?;
    if let Some(version) = parse_openssh_version(&output.stderr)
        && version < MIN_OPENSSH_VERSION
    {
        problems.push(format!(
            "OpenSSH {}.{} on this member does not support expiry times in UTC (added in 9.1): use the join method \
             \"brokered\"",
            version.0, version.1
        ));
    }
    Ok(problems)
}

/// Returns the addresses from which the token is likely to be used: the addresses it is restricted to, otherwise those
/// of its node, otherwise this member's own address as a representative of its network.
fn source_addresses(node: &Node, options: &TokenOptions, own_address: &str) -> anyhow::Result<Vec<String>> {
    if !options.from.is_empty() {
        return Ok(options.from.clone());
    }
    let resolved = options.node.as_ref().map(|name| names::resolve(node, name, Duration::from_secs(10)));
    Ok(resolved
        .transpose()?
        .filter(|addresses| !addresses.is_empty())
        .unwrap_or_else(|| vec![own_address.to_owned()]))
}

/// Creates a token, registers it in the cluster and authorises its key.
pub fn token<'a>(node: &'a Node, options: &TokenOptions) -> anyhow::Result<Issued<'a>> {
    let own_name = names::own_name(node)?;
    let program = operation::install(node)?;
    let issued = unix_time(node);
    let expires = issued + options.ttl;
    let mut token = Token::new(
        node,
        Context {
            cluster: options.cluster_name.clone(),
            expires,
            node: options.node.clone(),
            members: members(node, &own_name)?,
        },
    );
    let mut text = token.render()?;
    while text.expose_secret().len() > MAX_TOKEN_LENGTH && token.context.members.len() > 1 {
        token.context.members.pop();
        text = token.render()?;
    }
    let registered = RegisteredToken {
        id: token.id.clone(),
        cluster_name: options.cluster_name.clone(),
        public_key: token.public_key(),
        node: options.node.clone(),
        from: options.from.clone(),
        issued,
        expires,
        issued_on: own_name,
        for_pvecm: options.for_pvecm,
        is_audit_optional: options.is_audit_optional,
        recipient: options.recipient.clone(),
    };
    let pending = PendingToken::begin(node, &token.id)?;
    // The key is authorised last, so that the registration exists by the time the key can be used.
    let result = registry::register(node, &registered)
        .and_then(|()| authorized_keys::add(node, &registered, &program));
    match result {
        Ok(()) => Ok(Issued { id: token.id, text, expires, pending }),
        Err(error) => Err(revoke_undelivered(node, pending, error).1),
    }
}

fn revoke_undelivered(node: &Node, pending: PendingToken<'_>, error: anyhow::Error) -> (bool, anyhow::Error) {
    let id = pending.id().to_owned();
    match revoke(node, std::slice::from_ref(&id)).and_then(|_| pending.finish()) {
        Ok(()) => (true, error.context(format!("token {id} was revoked because it was never delivered"))),
        Err(revoke_error) => {
            let message = format!(
                "token {id} was never delivered and could not be revoked ({revoke_error:#}): the next run of \
                 pve_join_credential on this member will revoke it, and it expires automatically"
            );
            (false, error.context(message))
        }
    }
}

/// Revokes tokens whose issuing process was killed, and calls `on_revoked` for each one that had been registered or
/// authorised.
pub fn revoke_leftovers(node: &Node, mut on_revoked: impl FnMut(RegisteredToken)) -> anyhow::Result<()> {
    for pending in issuing::leftovers(node)? {
        let id = pending.id().to_owned();
        let registration = registry::find(node, &id)?;
        let revoked = revoke(node, std::slice::from_ref(&id))?;
        pending.finish()?;
        if !revoked.is_empty() {
            on_revoked(registration.unwrap_or(RegisteredToken { id, ..RegisteredToken::default() }));
        }
    }
    Ok(())
}

/// Returns the warning for a token that [`revoke_leftovers`] has revoked.
pub fn leftover_message(id: &str) -> String {
    format!("revoked token {id}, which was never delivered because the run that issued it was interrupted")
}

/// Returns the audit entry for issuing or revoking a token.
pub fn audit_entry(operation: &str, cluster_name: &str, id: &str, subject: Option<&str>) -> Entry {
    Entry {
        operation: operation.to_owned(),
        method: Some(Kind::Token.as_str().to_owned()),
        credential: Some(id.to_owned()),
        result: "succeeded".to_owned(),
        ..Entry::for_cluster(cluster_name, subject.map(str::to_owned).into_iter().collect())
    }
}

/// Returns the tokens that `pve_cluster_create` has issued. Any other token belongs to an administrator.
pub fn play_tokens(node: &Node) -> anyhow::Result<Vec<RegisteredToken>> {
    let mut tokens = Vec::new();
    for id in registry::ids(node)? {
        tokens.extend(registry::find(node, &id)?.filter(|token| token.recipient.is_some()));
    }
    Ok(tokens)
}

/// Returns the IDs of the tokens that have expired, or whose node has joined without them. A node that is still joining
/// needs its spent token for a rollback.
pub fn unneeded(node: &Node, tokens: &[RegisteredToken]) -> anyhow::Result<Vec<String>> {
    let conf = observe::shared_conf(node)?;
    let has_joined = |name: &String| {
        conf.as_ref().is_some_and(|conf| conf.node(name).is_some()) && node.exists(&certificate_path(name))
    };
    let mut ids = Vec::new();
    for token in tokens {
        if token.expires <= unix_time(node)
            || token.node.as_ref().is_some_and(has_joined)
                && registry::state(node, &token.id)? == TokenState::Unspent
        {
            ids.push(token.id.clone());
        }
    }
    Ok(ids)
}

/// Lists all tokens that are registered or authorised.
pub fn list(node: &Node) -> anyhow::Result<Vec<TokenInfo>> {
    let authorised = authorized_keys::token_ids(node)?;
    let mut ids = registry::ids(node)?;
    ids.extend(authorised.iter().filter(|id| !ids.contains(id)).cloned().collect::<Vec<_>>());
    let now = unix_time(node);
    let mut tokens = Vec::new();
    for id in ids {
        let registration = registry::find(node, &id)?.unwrap_or_default();
        let (mut state, spender) = match registry::state(node, &id)? {
            TokenState::Unspent => ("unspent", None),
            TokenState::HalfSpent => ("half_spent", None),
            TokenState::Spent(Spender { node, .. }) => ("spent", Some(node)),
        };
        if registration.expires <= now {
            state = "expired";
        }
        tokens.push(TokenInfo {
            is_authorised: authorised.contains(&id),
            id,
            node: registration.node,
            issued: operation::audit::format_utc(registration.issued),
            expires: operation::audit::format_utc(registration.expires),
            issued_on: registration.issued_on,
            state,
            spent_by: spender,
        });
    }
    Ok(tokens)
}

/// Revokes tokens by removing their keys first and their registrations afterwards. Returns the IDs of the tokens that
/// existed.
pub fn revoke(node: &Node, ids: &[String]) -> anyhow::Result<Vec<String>> {
    let authorised = authorized_keys::token_ids(node)?;
    authorized_keys::remove(node, ids)?;
    unregister(node, ids, &authorised)
}

/// Like [`revoke`], but within an operation, so that the lock is released even if the operation is killed while holding
/// it.
pub fn revoke_in(run: &mut Run<'_>, ids: &[String]) -> anyhow::Result<Vec<String>> {
    let authorised = authorized_keys::token_ids(run.node)?;
    authorized_keys::remove_in(run, ids)?;
    unregister(run.node, ids, &authorised)
}

fn unregister(node: &Node, ids: &[String], authorised: &[String]) -> anyhow::Result<Vec<String>> {
    let mut revoked = Vec::new();
    for id in ids {
        if registry::unregister(node, id)? || authorised.contains(id) {
            revoked.push(id.clone());
        }
    }
    Ok(revoked)
}

/// Returns the members to list in a token, with their host keys. This member comes first.
fn members(node: &Node, own_name: &str) -> anyhow::Result<Vec<Member>> {
    let address = sshd::own_address(node);
    let settings = sshd::settings(node, &address, &address)?.unwrap_or_default();
    let pins = pins(&ssh_keys::served_keys(node, &settings)?);
    ensure!(!pins.is_empty(), "this node has no public host key in /etc/ssh to pin in the token");
    // The SSH port of the other members is unknown. Members are configured alike, so this member's port is assumed for
    // all.
    let port = settings.ports.first().copied().filter(|_| !settings.ports.contains(&22));
    let pmxcfs_members = tools::pmxcfs::members(node)?;
    let address_of =
        |name: &str| pmxcfs_members.nodelist.get(name).and_then(|member| member.ip.as_ref()?.parse().ok());
    let own_address = match address_of(own_name) {
        Some(address) => address,
        None => names::own_address(node)?,
    };
    let mut members = vec![Member { address: own_address, port, pins }];
    let known_hosts = node.read(KNOWN_HOSTS)?.unwrap_or_default();
    for name in pmxcfs_members.online().iter().filter(|name| *name != own_name) {
        let mut keys = published_host_keys(node, name)?;
        let all_keys = keys_of(&known_hosts, name);
        // If the known-hosts file contains the published key, its entries are current rather than left over from an
        // earlier installation of that node.
        if all_keys.iter().any(|key| keys.contains(key)) {
            keys = all_keys;
        }
        let pins = self::pins(&keys);
        if let Some(address) = address_of(name)
            && !pins.is_empty()
        {
            members.push(Member { address, port, pins });
        }
    }
    Ok(members)
}

/// Returns the host key of a member that `pvecm updatecerts` has stored in pmxcfs, as `<name> <algorithm> <key>`.
pub fn published_host_keys(node: &Node, name: &str) -> anyhow::Result<Vec<HostKey>> {
    Ok(keys_of(&node.read(&format!("/etc/pve/nodes/{name}/ssh_known_hosts"))?.unwrap_or_default(), name))
}

/// Extracts the keys of one host from text in known_hosts format.
fn keys_of(text: &str, name: &str) -> Vec<HostKey> {
    let lines = text.lines().filter_map(|line| line.trim().split_once(' '));
    let host_lines = lines.filter(|(hosts, _)| hosts.split(',').any(|host| host == name));
    host_lines.filter_map(|(_, key)| ssh_keys::parse(key)).collect()
}

/// Selects the host keys to pin in a token. If there is an ed25519 key, only that key is pinned: it is the shortest,
/// and `ssh` needs no other.
fn pins(keys: &[HostKey]) -> Vec<Pin> {
    let mut pins: Vec<Pin> = keys.iter().filter_map(Pin::complete).collect();
    match pins.iter().position(Pin::is_short) {
        Some(index) => vec![pins.swap_remove(index)],
        None => pins,
    }
}

/// Parses the major and minor version from output such as `OpenSSH_10.0p2 Debian-7, OpenSSL 3.5.1 1 Jul 2025`.
fn parse_openssh_version(text: &str) -> Option<(u32, u32)> {
    let numbers = text.trim().strip_prefix("OpenSSH_")?;
    let (major, rest) = numbers.split_once('.')?;
    let minor: String = rest.chars().take_while(char::is_ascii_digit).collect();
    Some((major.parse().ok()?, minor.parse().ok()?))
}

#[cfg(test)]
mod tests {
    #[test]
    fn openssh_version_is_parsed() {
        let version = super::parse_openssh_version;
        assert_eq!(version("OpenSSH_10.0p2 Debian-7, OpenSSL 3.5.1 1 Jul 2025\n"), Some((10, 0)));
        assert_eq!(version("OpenSSH_8.4p1 Debian-5+deb11u3, OpenSSL 1.1.1w"), Some((8, 4)));
        assert_eq!(version("dropbear"), None);
    }
}
