//! Parses the users, API tokens, roles, permissions and pools in /etc/pve/user.cfg (PVE/AccessControl.pm,
//! `write_user_config`).

use std::collections::{BTreeMap, BTreeSet};

/// The parsed content of user.cfg.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserConfig {
    /// The users by ID, such as `ansible@pve`.
    pub users: BTreeMap<String, User>,
    /// The API tokens by ID, such as `ansible@pve!api`.
    pub tokens: BTreeMap<String, Token>,
    /// The members of each group.
    pub groups: BTreeMap<String, BTreeSet<String>>,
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
    /// The comment in its stored form, with `%3A` for a colon.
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

impl UserConfig {
    /// Parses user.cfg. Like Proxmox VE, it ignores lines of other types.
    pub fn parse(text: &str) -> Self {
        let split_list = |text: &str| crate::list::items(text).map(str::to_owned).collect::<BTreeSet<_>>();
        let mut config = Self::default();
        for line in text.lines() {
            let fields: Vec<&str> = line.split(':').map(str::trim).collect();
            let field = |index: usize| fields.get(index).copied().unwrap_or_default();
            let id = field(1).to_owned();
            match field(0) {
                "user" => {
                    config
                        .users
                        .insert(id, User { is_enabled: field(2) == "1", comment: field(7).to_owned() });
                }
                "token" => {
                    let expires = field(2).parse().ok().filter(|time| *time != 0);
                    config.tokens.insert(id, Token { expires, has_separate_privileges: field(3) == "1" });
                }
                "group" => drop(config.groups.insert(id, split_list(field(2)))),
                "role" => drop(config.roles.insert(id, split_list(field(2)))),
                "pool" => drop(config.pools.insert(id, split_list(field(3)))),
                "acl" => {
                    for (path, grantee) in split_list(field(2))
                        .iter()
                        .flat_map(|path| split_list(field(3)).into_iter().map(move |grantee| (path, grantee)))
                    {
                        let grant = |role| Grant {
                            grantee: grantee.clone(),
                            role,
                            path: path.clone(),
                            propagates: id == "1",
                        };
                        config.grants.extend(split_list(field(4)).into_iter().map(grant));
                    }
                }
                _ => {}
            }
        }
        config
    }

    /// Returns the grants of a user, including those inherited from groups.
    pub fn grants_of<'c>(&'c self, user: &'c str) -> impl Iterator<Item = &'c Grant> {
        self.grants.iter().filter(move |grant| match grant.grantee.strip_prefix('@') {
            Some(group) => self.groups.get(group).is_some_and(|members| members.contains(user)),
            None => grant.grantee == user,
        })
    }
}

/// Returns the reason why root@pam cannot log in at the Unix time `now`, if any (PVE/AccessControl.pm,
/// `check_user_enabled`). If the file has no entry for root@pam, it can log in.
pub fn root_login_problem(text: &str, now: u64) -> Option<&'static str> {
    let entry = text.lines().find_map(|line| line.trim_start().strip_prefix("user:root@pam:"))?;
    let mut fields = entry.split(':').map(str::trim);
    if matches!(fields.next(), None | Some("" | "0")) {
        return Some("root@pam is disabled");
    }
    let expires: u64 = fields.next()?.parse().ok()?;
    (1..now).contains(&expires).then_some("root@pam has expired")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disabled_or_expired_root_account_is_detected() {
        let problem = |entry: &str| root_login_problem(&format!("user:a@pve:0:0:::\n{entry}\n"), 100);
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
        assert_eq!(config.users["a@pve"], User { is_enabled: false, comment: "mine".to_owned() });
        assert!(config.tokens.contains_key("a@pve!api") && config.pools["web"].contains("101"));
        assert_eq!(Vec::from_iter(&config.roles["own"]), ["Sys.Audit", "VM.Audit"]);
    }
}
