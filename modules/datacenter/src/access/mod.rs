//! Manages logins for tools that use the cluster's API. A login consists of a user without a password, a dedicated
//! role, and one API token.

mod plan;
mod policy;
mod purposes;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::pmxcfs::DATACENTER;
use formats::user_config::{self, Token, UserConfig};
use host::{Deadline, FileMode, Node};
use operation::cluster_lock::ClusterLock;
use secrecy::SecretString;
use serde::Deserialize;
use zeroize::Zeroizing;

pub use plan::{plan, warnings};
use policy::TokenPolicy;
pub use purposes::Purpose;

/// The file that holds the token secrets in plain text (PVE/TokenConfig.pm).
pub const SECRETS_FILE: &str = "/etc/pve/priv/token.cfg";
/// The certificate of the cluster CA, which signs the nodes' API certificates.
pub const CA_CERTIFICATE: &str = "/etc/pve/pve-root-ca.pem";
/// The name of the API token, which is the same for every login.
pub const TOKEN_NAME: &str = "api";
/// The comment that marks a user as a managed login. Users without this comment are never changed.
const MARKER: &str = "Login of a tool by sddc.pve";
/// The lock under which Proxmox VE changes [`SECRETS_FILE`] (PVE/Cluster.pm, `cfs_lock_file`).
const SECRETS_LOCK: &str = "file-priv_token_cfg";
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// The current access configuration of the cluster.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// The users, roles and permissions.
    pub users: UserConfig,
    /// The token secrets, by token ID.
    secrets: BTreeMap<String, SecretString>,
    policy: TokenPolicy,
}

impl Config {
    /// Reads the configuration from `/etc/pve`.
    pub fn read(node: &Node) -> anyhow::Result<Self> {
        let users =
            String::from_utf8_lossy(&node.pmxcfs().read_bytes(user_config::PATH)?.unwrap_or_default())
                .into_owned();
        let secrets = Zeroizing::new(node.pmxcfs().read(SECRETS_FILE)?.unwrap_or_default());
        let secrets = secrets.lines().filter_map(|line| line.split_once(' '));
        let secrets = secrets.map(|(id, secret)| (id.to_owned(), secret.into())).collect();
        let policy = TokenPolicy::parse(&node.pmxcfs().read(DATACENTER)?.unwrap_or_default());
        Ok(Self { users: UserConfig::parse(&users), secrets, policy })
    }

    /// Returns the settings of a login's API token, if it has one.
    fn token(&self, name: &str) -> Option<Token> {
        self.users.tokens.get(&token(name)).copied()
    }

    /// Returns the names of the managed logins.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let managed = self.users.users.iter().filter(|(_, user)| user.comment == MARKER);
        managed.filter_map(|(id, _)| id.strip_suffix("@pve"))
    }

    /// Returns the secret of a login's API token.
    pub fn secret(&self, name: &str) -> anyhow::Result<&SecretString> {
        let id = token(name);
        let exists =
            self.names().any(|managed_name| managed_name == name) && self.users.tokens.contains_key(&id);
        let secret = self.secrets.get(&id).filter(|_| exists);
        secret.with_context(|| format!("the cluster has no login {name:?} with an API token"))
    }
}

/// The desired state of a login.
#[derive(Clone, Debug, Deserialize)]
pub struct Login {
    /// The name from which the user, role and token IDs are derived.
    pub name: String,
    /// What the login is used for. The default is read-only access.
    pub purposes: Option<Vec<Purpose>>,
    /// Additional privileges, by their names in Proxmox VE.
    pub privileges: Vec<String>,
}

impl Login {
    /// If the login already exists and neither purposes nor privileges are specified, returns it with its current
    /// privileges. Without this, rotating a secret from the command line would remove the tool's privileges.
    #[must_use]
    pub fn or_existing_privileges(&self, current: &Config) -> Self {
        match current.users.roles.get(&role(&self.name)) {
            Some(existing) if self.purposes.is_none() && self.privileges.is_empty() => {
                let privileges = existing.iter().cloned().collect();
                Self { name: self.name.clone(), purposes: Some(Vec::new()), privileges }
            }
            _ => self.clone(),
        }
    }
}

/// The desired logins. No other logins are changed.
#[derive(Clone, Debug, Default)]
pub struct DesiredLogins {
    /// The logins that must exist.
    pub logins: Vec<Login>,
    /// The names of the logins in `logins` that get a new secret.
    pub rotated: Vec<String>,
    /// The names of the logins that must not exist.
    pub revoked: Vec<String>,
    /// The major version of Proxmox VE.
    pub version: u32,
    /// Whether the API can give an existing token a new secret.
    pub can_regenerate: bool,
    /// The Unix time from which the lifetime of new secrets is counted.
    pub now: u64,
}

impl DesiredLogins {
    /// Validates the names and privileges, and checks that no name conflicts with an unmanaged user of the cluster.
    pub fn validate(&self, current: &Config) -> anyhow::Result<()> {
        let mut seen = BTreeSet::new();
        for name in self.logins.iter().map(|login| &login.name).chain(&self.revoked) {
            let has_valid_characters =
                name.chars().all(|character| character.is_ascii_alphanumeric() || "-_".contains(character));
            ensure!(
                has_valid_characters
                    && name.len() <= 32
                    && name.starts_with(|first: char| first.is_ascii_alphabetic()),
                "{name:?} is not a valid login name: it must start with a letter and consist of at most 32 letters, \
                 digits, hyphens and underscores"
            );
            ensure!(seen.insert(name), "login {name:?} is specified more than once");
            ensure!(
                !current.users.users.contains_key(&user(name))
                    || current.names().any(|managed_name| managed_name == name),
                "user {} already exists and is not managed by sddc.pve: choose another name",
                user(name)
            );
        }
        for login in &self.logins {
            let name = &login.name;
            ensure!(
                !login.effective_privileges(self.version).is_empty(),
                "login {name:?} has no purpose: specify at least one"
            );
            let is_valid = |privilege: &&String| {
                privilege.chars().all(|character| character.is_ascii_alphabetic() || character == '.')
            };
            if let Some(privilege) =
                login.privileges.iter().find(|privilege| privilege.is_empty() || !is_valid(privilege))
            {
                anyhow::bail!(
                    "{privilege:?} is not a privilege: specify a list of names, for example [VM.Snapshot, Pool.Allocate]"
                );
            }
        }
        for name in &self.rotated {
            ensure!(
                self.logins.iter().any(|login| login.name == *name),
                "{name:?} cannot be rotated because it is not one of the specified logins"
            );
            ensure!(
                current.policy.fixed_expiry(current.token(name)).is_none_or(|time| time > self.now),
                "token {} has expired, and the datacenter's token policy does not allow a later expiry date: {}",
                token(name),
                replacement_advice(name)
            );
        }
        Ok(())
    }
}

/// Returns how to replace a token whose expiry date cannot be extended.
fn replacement_advice(name: &str) -> String {
    format!(
        "run sddc.pve.access with pve_access_revoke={name}, and then again without it to create a new token"
    )
}

/// Gives an existing token a new secret in a single write, as Proxmox VE 9.2 does when it regenerates a secret
/// (PVE/TokenConfig.pm, `generate_token`). Earlier versions can only delete a token and create it again.
fn replace_secret(node: &Node, id: &str) -> anyhow::Result<()> {
    let _lock = ClusterLock::acquire(node, SECRETS_LOCK, Deadline::after(node, LOCK_TIMEOUT))?;
    let before = Zeroizing::new(node.pmxcfs().read(SECRETS_FILE)?.unwrap_or_default());
    let own_line = Zeroizing::new(format!("{id} {}", *random_uuid(node)));
    let other_lines = before.lines().filter(|line| line.split(' ').next() != Some(id));
    let after = Zeroizing::new(other_lines.chain([own_line.as_str(), ""]).collect::<Vec<_>>().join("\n"));
    node.write(SECRETS_FILE, after.as_bytes(), FileMode::Private).map(drop)
}

/// Returns a version 4 UUID (RFC 9562). Some API clients accept a secret only in this form.
fn random_uuid(node: &Node) -> Zeroizing<String> {
    let mut bytes = Zeroizing::new([0; 16]);
    node.random().fill(&mut *bytes);
    (bytes[6], bytes[8]) = (bytes[6] & 0x0f | 0x40, bytes[8] & 0x3f | 0x80);
    let mut text = Zeroizing::new(format!("{:032x}", u128::from_be_bytes(*bytes)));
    for position in [8, 13, 18, 23] {
        text.insert(position, '-');
    }
    text
}

/// Returns the user ID of a login.
pub fn user(name: &str) -> String {
    format!("{name}@pve")
}

/// Returns the full token ID of a login.
pub fn token(name: &str) -> String {
    format!("{}!{TOKEN_NAME}", user(name))
}

/// Returns the role ID of a login. Role IDs that begin with `PVE` are reserved.
pub fn role(name: &str) -> String {
    format!("sddc-{name}")
}
