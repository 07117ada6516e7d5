//! Logins for tools that use the cluster's API: each is a user without a password, a role of its own, and one token.

mod plan;
mod purposes;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use formats::user_config::UserConfig;
use host::Node;
use secrecy::SecretString;
use serde::Deserialize;

pub use plan::{plan, warnings};
pub use purposes::Purpose;

/// Users, roles and rights.
pub const USERS: &str = "/etc/pve/user.cfg";
/// The secrets of tokens, in clear text (PVE/TokenConfig.pm).
pub const SECRETS: &str = "/etc/pve/priv/token.cfg";
/// Who signs the certificates of the nodes' APIs.
pub const AUTHORITY: &str = "/etc/pve/pve-root-ca.pem";
/// The name of each login's token.
pub const TOKEN: &str = "api";
/// The comment by which a user is known to be such a login. No other user is changed.
const MARK: &str = "Login of a tool by sddc.pve";

/// What the cluster has.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// Users, roles and rights.
    pub users: UserConfig,
    /// By the id of their token.
    secrets: BTreeMap<String, SecretString>,
}

impl Config {
    /// Reads it.
    pub fn read(node: &Node) -> anyhow::Result<Self> {
        let users =
            String::from_utf8_lossy(&node.pmxcfs().read_bytes(USERS)?.unwrap_or_default()).into_owned();
        let secrets = zeroize::Zeroizing::new(node.pmxcfs().read(SECRETS)?.unwrap_or_default());
        let secrets = secrets.lines().filter_map(|line| line.split_once(' '));
        let secrets = secrets.map(|(id, secret)| (id.to_owned(), secret.into())).collect();
        Ok(Self { users: UserConfig::parse(&users), secrets })
    }

    /// Names of the logins that there are.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let ours = self.users.users.iter().filter(|(_, user)| user.comment == MARK);
        ours.filter_map(|(id, _)| id.strip_suffix("@pve"))
    }

    /// The secret of a login's token.
    pub fn secret(&self, name: &str) -> anyhow::Result<&SecretString> {
        let id = token(name);
        let is_there = self.names().any(|known| known == name) && self.users.tokens.contains(&id);
        let secret = self.secrets.get(&id).filter(|_| is_there);
        secret.with_context(|| format!("the cluster has no login {name:?} with a token"))
    }
}

/// A login as it is wanted.
#[derive(Clone, Debug, Deserialize)]
pub struct Login {
    /// Its name.
    pub name: String,
    /// What it is for; without that it reads.
    pub purposes: Option<Vec<Purpose>>,
    /// What it may do beside that, as Proxmox VE names it.
    pub privileges: Vec<String>,
}

impl Login {
    /// One that is only named keeps what it may do: a rotation from the command line must not take a tool's rights away.
    #[must_use]
    pub fn or_as_in(&self, there: &Config) -> Self {
        match there.users.roles.get(&role(&self.name)) {
            Some(has) if self.purposes.is_none() && self.privileges.is_empty() => {
                let privileges = has.iter().cloned().collect();
                Self { name: self.name.clone(), purposes: Some(Vec::new()), privileges }
            }
            _ => self.clone(),
        }
    }
}

/// What is wanted. Nothing else is touched.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    /// Logins that there must be.
    pub logins: Vec<Login>,
    /// Names of those among them that get a new secret.
    pub rotated: Vec<String>,
    /// Names of logins that there must not be.
    pub revoked: Vec<String>,
    /// Major version of Proxmox VE.
    pub version: u32,
}

impl Wanted {
    /// What is wrong with it, as it is written or for this cluster.
    pub fn check(&self, there: &Config) -> anyhow::Result<()> {
        let mut seen = BTreeSet::new();
        for name in self.logins.iter().map(|login| &login.name).chain(&self.revoked) {
            let is_plain = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter));
            ensure!(
                is_plain && name.len() <= 32 && name.starts_with(|letter: char| letter.is_ascii_alphabetic()),
                "{name:?} can't name a login: begin with a letter, and use up to 32 letters, digits, - and _"
            );
            ensure!(seen.insert(name), "the login {name:?} is named twice");
            ensure!(
                !there.users.users.contains_key(&user(name)) || there.names().any(|known| known == name),
                "the user {} exists, and is not a login of sddc.pve: choose another name",
                user(name)
            );
        }
        for login in &self.logins {
            let name = &login.name;
            ensure!(!login.may(self.version).is_empty(), "the login {name:?} has no purpose: name one");
            let is_one =
                |word: &&String| word.chars().all(|letter| letter.is_ascii_alphabetic() || letter == '.');
            if let Some(word) = login.privileges.iter().find(|word| word.is_empty() || !is_one(word)) {
                anyhow::bail!(
                    "{word:?} is not a privilege: give a list of names, as in [VM.Snapshot, Pool.Allocate]"
                );
            }
        }
        for name in &self.rotated {
            ensure!(
                self.logins.iter().any(|login| login.name == *name),
                "{name:?} can't be rotated, since it is not among the logins that are named"
            );
        }
        Ok(())
    }
}

/// The id of a login's user.
pub fn user(name: &str) -> String {
    format!("{name}@pve")
}

/// The id of its token.
pub fn token(name: &str) -> String {
    format!("{}!{TOKEN}", user(name))
}

/// The id of its role. Those that begin with PVE are reserved.
pub fn role(name: &str) -> String {
    format!("sddc-{name}")
}
