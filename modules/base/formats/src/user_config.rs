//! Parses the users, API tokens, roles, permissions and pools in /etc/pve/user.cfg (PVE/AccessControl.pm,
//! `parse_user_config`).

use std::collections::{BTreeMap, BTreeSet};

use crate::list;
use crate::setting_line::{is_name, is_space};

/// The path of the file.
pub const PATH: &str = "/etc/pve/user.cfg";
const ROOT: &str = "root@pam";

/// The parsed content of user.cfg.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserConfig {
    /// The users by ID, such as `ansible@pve`.
    pub users: BTreeMap<String, User>,
    /// The API tokens by ID, such as `ansible@pve!api`.
    pub tokens: BTreeMap<String, Token>,
    /// The groups by name.
    pub groups: BTreeMap<String, Group>,
    /// The privileges of each custom role.
    pub roles: BTreeMap<String, BTreeSet<String>>,
    /// The access control entries.
    pub grants: Vec<Grant>,
    /// The guests in each pool.
    pub pools: BTreeMap<String, BTreeSet<String>>,
}

/// A Proxmox VE user account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// Whether the user is allowed to log in.
    pub is_enabled: bool,
    /// The Unix time at which the account expires, or `None` if it never does.
    pub expires: Option<u64>,
    /// The comment in its stored form, with `%3A` for a colon.
    pub comment: String,
}

/// A group of users.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    /// The IDs of the users.
    pub members: BTreeSet<String>,
    /// The comment in its stored form.
    pub comment: String,
}

/// The settings of an API token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token {
    /// The Unix time at which the token expires, or `None` if it never does.
    pub expires: Option<u64>,
    /// Whether the token has only the permissions that were granted to the token itself.
    pub has_separate_privileges: bool,
}

/// An access control entry, which grants a role on a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The grantee: a user, an API token, or a group name prefixed with `@`.
    pub grantee: String,
    /// The granted role.
    pub role: String,
    /// The path that the role applies to.
    pub path: String,
    /// Whether the role also applies to subpaths.
    pub propagates: bool,
}

/// Splits a line into its type and its other fields.
pub fn fields(line: &str) -> Vec<&str> {
    line.split(':').map(|field| field.trim_matches(is_space)).collect()
}

impl UserConfig {
    /// Parses user.cfg. Like Proxmox VE, it skips a malformed line, and one that needs a user, token or role that no
    /// earlier line defines. root@pam always exists.
    pub fn parse(text: &str) -> Self {
        let mut config = Self::default();
        config
            .users
            .insert(ROOT.to_owned(), User { is_enabled: true, expires: None, comment: String::new() });
        let mut grants = BTreeMap::new();
        let mut pooled_guests = BTreeSet::new();
        for fields in text.lines().map(fields) {
            let field = |index: usize| fields.get(index).copied().unwrap_or_default();
            let items = |index: usize| list::items(field(index));
            let is_on = |index: usize| !["", "0"].contains(&field(index));
            let id = field(1).to_owned();
            match field(0) {
                "user" if is_user_id(&id) => {
                    let Some(expires) = expiry(field(3)) else { continue };
                    // A second definition also discards the user's tokens.
                    if config.users.contains_key(&id) {
                        config
                            .tokens
                            .retain(|token, _| token.rsplit_once('!').is_none_or(|(user, _)| user != id));
                    }
                    config
                        .users
                        .insert(id, User { is_enabled: is_on(2), expires, comment: field(7).to_owned() });
                }
                "token"
                    if id.rsplit_once('!').is_some_and(|(user, name)| {
                        config.users.contains_key(user) && is_name(name, ".-_")
                    }) =>
                {
                    let Some(expires) = expiry(field(2)) else { continue };
                    config.tokens.insert(id, Token { expires, has_separate_privileges: is_on(3) });
                }
                "group" if is_id(&id) => {
                    let group = config.groups.entry(id).or_default();
                    group.members.extend(items(2).filter(|user| is_user_id(user)).map(str::to_owned));
                    if is_on(3) {
                        field(3).clone_into(&mut group.comment);
                    }
                }
                "role" if is_id(&id) => {
                    config.roles.entry(id).or_default().extend(items(2).map(str::to_owned))
                }
                "pool" if id.split('/').all(is_id) => {
                    // A guest belongs to the first pool that lists it.
                    let guests = items(3)
                        .filter_map(|id| id.parse::<u32>().ok())
                        .filter(|id| pooled_guests.insert(*id));
                    config.pools.entry(id).or_default().extend(guests.map(|id| id.to_string()));
                }
                "acl" => {
                    let Some(path) = normalise_path(field(2)) else { continue };
                    for grantee in items(3).filter(|grantee| config.is_grantee(grantee)) {
                        let roles = items(4).filter(|role| config.is_role(role));
                        grants.extend(
                            roles.map(|role| ((path.clone(), grantee.to_owned(), role.to_owned()), is_on(1))),
                        );
                    }
                }
                _ => {}
            }
        }
        config.grants = grants
            .into_iter()
            .map(|((path, grantee, role), propagates)| Grant { grantee, role, path, propagates })
            .collect();
        config
    }

    /// Returns the grants of a user, including those inherited from groups.
    pub fn grants_of<'c>(&'c self, user: &'c str) -> impl Iterator<Item = &'c Grant> {
        self.grants.iter().filter(move |grant| match grant.grantee.strip_prefix('@') {
            Some(group) => self.groups.get(group).is_some_and(|group| group.members.contains(user)),
            None => grant.grantee == user,
        })
    }

    /// Returns the reason why root@pam cannot log in at the Unix time `now`, if any (PVE/AccessControl.pm,
    /// `check_user_enabled`).
    pub fn root_login_problem(&self, now: u64) -> Option<&'static str> {
        let root = self.users.get(ROOT)?;
        if !root.is_enabled {
            return Some("root@pam is disabled");
        }
        root.expires.is_some_and(|expires| expires < now).then_some("root@pam has expired")
    }

    fn is_grantee(&self, id: &str) -> bool {
        id.strip_prefix('@').is_some_and(is_id) || is_user_id(id) || self.tokens.contains_key(id)
    }

    /// The prefix `PVE` is reserved for built-in roles (PVE/API2/Role.pm).
    fn is_role(&self, id: &str) -> bool {
        self.roles.contains_key(id) || id.starts_with("PVE") || ["Administrator", "NoAccess"].contains(&id)
    }
}

/// Parses an expiry time, which is empty or 0 if there is none.
fn expiry(text: &str) -> Option<Option<u64>> {
    let time = if text.is_empty() { 0 } else { text.parse().ok()? };
    Some((time != 0).then_some(time))
}

fn normalise_path(path: &str) -> Option<String> {
    let parts: Vec<_> = path.split('/').filter(|part| !part.is_empty()).collect();
    (!path.is_empty() && parts.iter().all(|part| is_id(part))).then(|| format!("/{}", parts.join("/")))
}

fn is_user_id(id: &str) -> bool {
    let is_user = |name: &str| !name.is_empty() && !name.contains(is_space) && !name.contains('/');
    id.rsplit_once('@').is_some_and(|(name, realm)| is_user(name) && is_name(realm, ".-_"))
}

/// Returns whether the text can be the name of a group, role or pool.
fn is_id(text: &str) -> bool {
    !text.is_empty()
        && text.chars().all(|character| character.is_ascii_alphanumeric() || ".-_".contains(character))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disabled_or_expired_root_account_is_detected() {
        let problem =
            |entry: &str| UserConfig::parse(&format!("user:a@pve:0:0:::\n{entry}\n")).root_login_problem(100);
        assert_eq!(problem("user:root@pam:0:0:::a@example.com:::"), Some("root@pam is disabled"));
        assert_eq!(problem("user:root@pam:1:99::::::"), Some("root@pam has expired"));
        for entry in ["", "user:root@pam:1:0::::::", "user:root@pam:1:100::::::"] {
            assert_eq!(problem(entry), None, "{entry}");
        }
    }

    #[test]
    fn one_acl_line_grants_several_roles_to_several_users() {
        let config = UserConfig::parse(
            "user:a@pve:0:0::::mine::\ntoken:a@pve!api:0:0::\n\ngroup:ops:a@pve,b@pve::\n\npool:web::100,101:local:\n\n\
             role:own:VM.Audit,Sys.Audit:\n\nacl:1:/:a@pve,b@pve:own:\nacl:0:/vms:@ops,c@pve:PVEAdmin,own:\n",
        );
        let granted: Vec<_> =
            config.grants_of("a@pve").map(|grant| (&*grant.path, &*grant.role, grant.propagates)).collect();
        assert_eq!(granted, [("/", "own", true), ("/vms", "PVEAdmin", false), ("/vms", "own", false)]);
        assert_eq!(
            config.users["a@pve"],
            User { is_enabled: false, expires: None, comment: "mine".to_owned() }
        );
        assert!(config.tokens.contains_key("a@pve!api") && config.pools["web"].contains("101"));
        assert_eq!(Vec::from_iter(&config.roles["own"]), ["Sys.Audit", "VM.Audit"]);
    }
}
