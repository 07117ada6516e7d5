//! What is to be changed so that the cluster has the logins that are wanted. Pure.

use secrecy::ExposeSecret;
use tools::pvesh::Change;

use super::{Config, Login, MARK, TOKEN, Wanted, role, token, user};

/// The changes, in their order. A login is rotated while it has the secret that it had `before`.
pub fn plan(there: &Config, before: &Config, wanted: &Wanted) -> Vec<Change> {
    let revoked = wanted.revoked.iter().flat_map(|name| revoke(there, name));
    // Roles first: Proxmox VE refuses one with a privilege that it does not know, and then no user is left half made.
    let roles = wanted.logins.iter().filter_map(|login| role_of(there, login, wanted.version));
    let rest = wanted.logins.iter().flat_map(|Login { name, .. }| {
        let [now, former] =
            [there, before].map(|config| config.secret(name).ok().map(ExposeSecret::expose_secret));
        grant(there, name, now.is_none() || (wanted.rotated.contains(name) && now == former))
    });
    revoked.chain(roles).chain(rest).collect()
}

/// What somebody has done to the logins by hand. It stays.
pub fn warnings(there: &Config, wanted: &Wanted) -> Vec<String> {
    let mut found = Vec::new();
    for Login { name, .. } in &wanted.logins {
        let user = user(name);
        let further = there.users.grants_of(&user).filter(|grant| grant.role != role(name));
        let further: Vec<String> = further.map(|grant| format!("{} on {}", grant.role, grant.path)).collect();
        if !further.is_empty() {
            found.push(format!(
                "{user} may do more than its purposes need: it also has {}",
                further.join(", ")
            ));
        }
        if there.users.users.get(&user).is_some_and(|user| !user.is_enabled) {
            found.push(format!(
                "somebody has disabled {user}: its token does not work until the user is enabled"
            ));
        }
    }
    for name in wanted.revoked.iter().filter(|name| revoke(there, name).is_empty()) {
        let names: Vec<&str> = there.names().collect();
        let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        found.push(format!("there is no login {name:?} to revoke: the cluster has {names}"));
    }
    found
}

fn role_of(there: &Config, login: &Login, version: u32) -> Option<Change> {
    let (role, may) = (role(&login.name), login.may(version));
    let change = match there.users.roles.get(&role) {
        Some(has) if *has == may => return None,
        Some(_) => Change::new(format!("change the role {role}"), "set", format!("/access/roles/{role}")),
        None => Change::new(format!("make the role {role}"), "create", "/access/roles").with("roleid", role),
    };
    Some(change.with("privs", Vec::from_iter(may).join(",")))
}

fn grant(there: &Config, name: &str, needs_secret: bool) -> Vec<Change> {
    let (user, role) = (user(name), role(name));
    let mut changes = Vec::new();
    if !there.users.users.contains_key(&user) {
        let make = Change::new(format!("make the user {user}"), "create", "/access/users");
        changes.push(make.with("userid", &user).with("comment", MARK));
    }
    let mut grants = there.users.grants.iter();
    if !grants.any(|grant| grant.to == user && grant.role == role && grant.path == "/" && grant.propagates) {
        let give = Change::new(format!("give {user} its role"), "set", "/access/acl");
        changes.push(give.with("path", "/").with("users", &user).with("roles", role));
    }
    if needs_secret {
        changes.extend(remove_token(there, name));
        // The user has no other use, so the token has just its rights.
        let make = Change::new(format!("make the token {}", token(name)), "create", token_path(name));
        changes.push(make.with("privsep", "0"));
    }
    changes
}

fn revoke(there: &Config, name: &str) -> Vec<Change> {
    let (user, role) = (user(name), role(name));
    // By itself: the removal of a user leaves the secrets of its tokens behind.
    let mut changes = Vec::from_iter(remove_token(there, name));
    if there.users.users.contains_key(&user) {
        changes.push(Change::new(
            format!("remove the user {user}"),
            "delete",
            format!("/access/users/{user}"),
        ));
    }
    let is_in_use = there.users.grants.iter().any(|grant| grant.role == role && grant.to != user);
    if there.users.roles.contains_key(&role) && !is_in_use {
        changes.push(Change::new(
            format!("remove the role {role}"),
            "delete",
            format!("/access/roles/{role}"),
        ));
    }
    changes
}

fn remove_token(there: &Config, name: &str) -> Option<Change> {
    let id = token(name);
    there
        .users
        .tokens
        .contains(&id)
        .then(|| Change::new(format!("revoke the token {id}"), "delete", token_path(name)))
}

fn token_path(name: &str) -> String {
    format!("/access/users/{}/token/{TOKEN}", user(name))
}
