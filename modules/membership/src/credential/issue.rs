//! Issuing, listing, revoking and pruning tokens, on a member with quorum.

use std::time::Duration;

use anyhow::ensure;
use formats::facts::HostKey;
use host::{Cmd, Node};
use operation::Run;
use secrecy::{ExposeSecret, SecretString};
use serde::Serialize;
use tools::{names, ssh_keys, sshd};

use super::issuing::{self, Issuing};
use super::registry::{self, Registered, Spender, Standing};
use super::token::pin::Pin;
use super::token::{Context, Member, Token};
use super::{authorized_keys, seconds};

/// The first sshd that reads an expiry in UTC (release notes of OpenSSH 9.1).
const OLDEST_SSHD: (u32, u32) = (9, 1);
/// What a terminal takes as one line, with room for a label (termios(3), canonical mode: 4095). A token for more members names the
/// first of them.
const LONGEST: usize = 4000;
/// Where the host keys of all nodes may be, of every type (the role `node_prepare`).
const KNOWN_HOSTS: &str = "/etc/ssh/ssh_known_hosts2";

/// What a new token must be.
#[derive(Clone, Debug, Default)]
pub struct Order {
    /// Cluster name.
    pub cluster_name: String,
    /// The only node that may use it.
    pub node: Option<String>,
    /// Seconds that it is good for.
    pub ttl: u64,
    /// The only addresses that sshd takes its key from; any where none is given.
    pub from: Vec<String>,
    /// For `pvecm add --use_ssh`.
    pub for_pvecm: bool,
    /// An audit trail that can't be written keeps nobody from using it.
    pub is_audit_optional: bool,
}

/// A token that was issued, and is whoever's it was issued for as soon as that is said.
pub struct Issued<'a> {
    /// Its name.
    pub id: String,
    /// The whole of it.
    pub text: SecretString,
    /// Seconds since 1970.
    pub expires: u64,
    issuing: Issuing<'a>,
}

impl Issued<'_> {
    /// Its text is handed over.
    pub fn hand_over(self) -> anyhow::Result<()> {
        self.issuing.end()
    }

    /// What came after its issue failed: it goes again, since nobody gets its text. Returns whether it went, and the error
    /// with what became of it.
    pub fn revoke(self, node: &Node, error: anyhow::Error) -> (bool, anyhow::Error) {
        revoked(node, self.issuing, error)
    }
}

/// A token as it is shown to people.
#[derive(Clone, Debug, Serialize)]
pub struct Listed {
    /// Its name.
    pub id: String,
    /// The only node that may use it.
    pub node: Option<String>,
    /// When it was issued, in UTC.
    pub issued: String,
    /// When it ends, in UTC.
    pub expires: String,
    /// Member that issued it.
    pub issued_on: String,
    /// `unspent`, `spent`, `half_spent` or `expired`.
    pub state: &'static str,
    /// Node that used it.
    pub spent_by: Option<String>,
    /// Its key is among those that let root in.
    pub is_authorised: bool,
}

/// What keeps this token from working here; empty when nothing does.
pub fn faults(node: &Node, order: &Order) -> anyhow::Result<Vec<String>> {
    let mut faults = Vec::new();
    let own = sshd::own_address(node);
    let mut refused = Vec::new();
    let origins = origins(node, order, &own)?;
    for from in &origins {
        match sshd::settings(node, from, &own)? {
            None => {
                return Ok(vec!["there is no sshd on this member, and a token needs ssh".to_owned()]);
            }
            Some(settings) if settings.root_login == "no" => refused.push(from.as_str()),
            Some(_) => {}
        }
    }
    // It may come from any of them.
    if refused.len() == origins.len() {
        faults.push(format!(
            "sshd of this member does not let root in from {} (PermitRootLogin no), and a token is a key of root: set it to \
             forced-commands-only or prohibit-password, if only for the nodes (Match Address)",
            refused.join(", ")
        ));
    }
    let output = node.run(&Cmd::new("ssh", ["-V"], Duration::from_secs(10)))?;
    if let Some(version) = sshd_version(&output.stderr)
        && version < OLDEST_SSHD
    {
        faults.push(format!(
            "OpenSSH {}.{} of this member knows no expiry in UTC, which came with 9.1: use method brokered",
            version.0, version.1
        ));
    }
    Ok(faults)
}

/// Where the token will be used from, as far as that can be known: the addresses it is bound to, its node's, else one in the
/// network of this member.
fn origins(node: &Node, order: &Order, own: &str) -> anyhow::Result<Vec<String>> {
    if !order.from.is_empty() {
        return Ok(order.from.clone());
    }
    let named = order.node.as_ref().map(|name| names::resolve(node, name, Duration::from_secs(10)));
    Ok(named.transpose()?.filter(|found| !found.is_empty()).unwrap_or_else(|| vec![own.to_owned()]))
}

/// Issues a token.
pub fn token<'a>(node: &'a Node, order: &Order) -> anyhow::Result<Issued<'a>> {
    let own = names::own_name(node)?;
    let program = operation::install(node)?;
    let issued = seconds(node);
    let expires = issued + order.ttl;
    let mut token = Token::new(Context {
        cluster: order.cluster_name.clone(),
        expires,
        node: order.node.clone(),
        members: members(node, &own)?,
    });
    let mut text = token.render()?;
    while text.expose_secret().len() > LONGEST && token.context.members.len() > 1 {
        token.context.members.pop();
        text = token.render()?;
    }
    let registered = Registered {
        id: token.id.clone(),
        cluster_name: order.cluster_name.clone(),
        public_key: token.public_key(),
        node: order.node.clone(),
        from: order.from.clone(),
        issued,
        expires,
        issued_on: own,
        for_pvecm: order.for_pvecm,
        is_audit_optional: order.is_audit_optional,
    };
    let issuing = Issuing::begin(node, &token.id)?;
    // The key comes last: what it asks for is there.
    let issued = registry::register(node, &registered)
        .and_then(|()| authorized_keys::add(node, &registered, &program));
    match issued {
        Ok(()) => Ok(Issued { id: token.id, text, expires, issuing }),
        Err(error) => Err(revoked(node, issuing, error).1),
    }
}

fn revoked(node: &Node, issuing: Issuing<'_>, error: anyhow::Error) -> (bool, anyhow::Error) {
    let id = issuing.id().to_owned();
    match revoke(node, std::slice::from_ref(&id)).and_then(|_| issuing.end()) {
        Ok(()) => (true, error.context(format!("token {id} was revoked, since nobody has it"))),
        Err(kept) => {
            let what = format!(
                "token {id}, which nobody has, could not be revoked ({kept:#}): the next run of pve_join_credential \
                 on this member does so, and it expires by itself"
            );
            (false, error.context(what))
        }
    }
}

/// Takes away what was being issued by processes that were killed, and calls for each what was there.
pub fn revoke_left_over(node: &Node, mut on_revoked: impl FnMut(Registered)) -> anyhow::Result<()> {
    for issuing in issuing::left_over(node)? {
        let id = issuing.id().to_owned();
        let known = registry::find(node, &id)?;
        let revoked = revoke(node, std::slice::from_ref(&id))?;
        issuing.end()?;
        if !revoked.is_empty() {
            on_revoked(known.unwrap_or(Registered { id, ..Registered::default() }));
        }
    }
    Ok(())
}

/// All tokens that are registered or authorised.
pub fn list(node: &Node) -> anyhow::Result<Vec<Listed>> {
    let authorised = authorized_keys::listed(node)?;
    let mut ids = registry::ids(node)?;
    ids.extend(authorised.iter().filter(|id| !ids.contains(id)).cloned().collect::<Vec<_>>());
    let now = seconds(node);
    let mut tokens = Vec::new();
    for id in ids {
        let known = registry::find(node, &id)?.unwrap_or_default();
        let (mut state, spender) = match registry::standing(node, &id)? {
            Standing::Unspent => ("unspent", None),
            Standing::HalfSpent => ("half_spent", None),
            Standing::Spent(Spender { node, .. }) => ("spent", Some(node)),
        };
        if known.expires <= now {
            state = "expired";
        }
        tokens.push(Listed {
            is_authorised: authorised.contains(&id),
            id,
            node: known.node,
            issued: operation::audit::utc(known.issued),
            expires: operation::audit::utc(known.expires),
            issued_on: known.issued_on,
            state,
            spent_by: spender,
        });
    }
    Ok(tokens)
}

/// Revokes tokens: sshd refuses their keys first, then they are forgotten. Returns which there were.
pub fn revoke(node: &Node, ids: &[String]) -> anyhow::Result<Vec<String>> {
    let authorised = authorized_keys::listed(node)?;
    authorized_keys::remove(node, ids)?;
    forget(node, ids, &authorised)
}

/// The same in an operation, so that a lock which it is killed with is given back.
pub fn revoke_in(run: &mut Run<'_>, ids: &[String]) -> anyhow::Result<Vec<String>> {
    let authorised = authorized_keys::listed(run.node)?;
    authorized_keys::remove_in(run, ids)?;
    forget(run.node, ids, &authorised)
}

fn forget(node: &Node, ids: &[String], authorised: &[String]) -> anyhow::Result<Vec<String>> {
    let mut revoked = Vec::new();
    for id in ids {
        if registry::forget(node, id)? || authorised.contains(id) {
            revoked.push(id.clone());
        }
    }
    Ok(revoked)
}

/// The members that a token names, this one first, with the host keys that they show.
fn members(node: &Node, own: &str) -> anyhow::Result<Vec<Member>> {
    let address = sshd::own_address(node);
    let settings = sshd::settings(node, &address, &address)?.unwrap_or_default();
    let pins = pins(&ssh_keys::served(node, &settings)?);
    ensure!(!pins.is_empty(), "this node has no public host key in /etc/ssh, so nothing can be pinned");
    // Members are set up alike: what is not known of the others is taken for what it is here.
    let port = settings.ports.first().copied().filter(|_| !settings.ports.contains(&22));
    let listed = tools::pmxcfs::members(node)?;
    let address_of =
        |name: &str| listed.nodelist.get(name).and_then(|member| member.ip.as_ref()?.parse().ok());
    let own_address = match address_of(own) {
        Some(address) => address,
        None => names::own_address(node)?,
    };
    let mut members = vec![Member { address: own_address, port, pins }];
    let known = node.read(KNOWN_HOSTS)?.unwrap_or_default();
    for name in listed.online().iter().filter(|name| *name != own) {
        // pmxcfs has one host key of each node, as `<name> <algorithm> <key>` (updatecerts).
        let published = node.read(&format!("/etc/pve/nodes/{name}/ssh_known_hosts"))?.unwrap_or_default();
        let mut keys = keys_of(&published, name);
        let all = keys_of(&known, name);
        // A file that has the published key is not of an earlier installation.
        if all.iter().any(|key| keys.contains(key)) {
            keys = all;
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

/// The keys of a host in a text as known_hosts has it.
fn keys_of(text: &str, name: &str) -> Vec<HostKey> {
    let lines = text.lines().filter_map(|line| line.trim().split_once(' '));
    let own = lines.filter(|(hosts, _)| hosts.split(',').any(|host| host == name));
    own.filter_map(|(_, key)| ssh_keys::parse(key)).collect()
}

/// What a token says of host keys: an ed25519 key alone where there is one, since it is the shortest and ssh needs nothing else.
fn pins(keys: &[HostKey]) -> Vec<Pin> {
    let mut pins: Vec<Pin> = keys.iter().filter_map(Pin::whole).collect();
    match pins.iter().position(Pin::is_short) {
        Some(at) => vec![pins.swap_remove(at)],
        None => pins,
    }
}

/// `OpenSSH_10.0p2 Debian-7, OpenSSL 3.5.1 1 Jul 2025`.
fn sshd_version(text: &str) -> Option<(u32, u32)> {
    let numbers = text.trim().strip_prefix("OpenSSH_")?;
    let (major, rest) = numbers.split_once('.')?;
    let minor: String = rest.chars().take_while(char::is_ascii_digit).collect();
    Some((major.parse().ok()?, minor.parse().ok()?))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_version_of_ssh_is_read() {
        let version = super::sshd_version;
        assert_eq!(version("OpenSSH_10.0p2 Debian-7, OpenSSL 3.5.1 1 Jul 2025\n"), Some((10, 0)));
        assert_eq!(version("OpenSSH_8.4p1 Debian-5+deb11u3, OpenSSL 1.1.1w"), Some((8, 4)));
        assert_eq!(version("dropbear"), None);
    }
}
