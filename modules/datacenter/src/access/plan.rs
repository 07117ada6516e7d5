//! Plans the changes that give the cluster the desired logins. This module performs no I/O.

use secrecy::ExposeSecret;
use tools::pvesh::Change;

use super::{Config, DesiredLogins, Login, MARKER, TOKEN_NAME, role, token, user};

/// Returns the changes in the order in which they must be applied. A requested rotation is planned only while the login
/// still has the secret that it had in `before`.
pub fn plan(current: &Config, before: &Config, desired: &DesiredLogins) -> Vec<Change> {
    let revocations = desired.revoked.iter().flat_map(|name| revoke(current, name));
    // Roles are created first. Proxmox VE rejects a role with an unknown privilege, and this order ensures that no
    // incomplete user is left behind.
    let role_changes = desired.logins.iter().filter_map(|login| plan_role(current, login, desired.version));
    let grants = desired.logins.iter().flat_map(|Login { name, .. }| {
        let [current_secret, original_secret] =
            [current, before].map(|config| config.secret(name).ok().map(ExposeSecret::expose_secret));
        grant(
            current,
            name,
            current_secret.is_none() || (desired.rotated.contains(name) && current_secret == original_secret),
        )
    });
    revocations.chain(role_changes).chain(grants).collect()
}

/// Returns warnings about manual changes to the logins (such changes are preserved), and about requests to revoke
/// logins that do not exist.
pub fn warnings(current: &Config, desired: &DesiredLogins) -> Vec<String> {
    let mut warnings = Vec::new();
    for Login { name, .. } in &desired.logins {
        let user = user(name);
        let additional = current.users.grants_of(&user).filter(|grant| grant.role != role(name));
        let additional: Vec<String> =
            additional.map(|grant| format!("{} on {}", grant.role, grant.path)).collect();
        if !additional.is_empty() {
            warnings.push(format!(
                "{user} has more permissions than its purposes require: it also has {}",
                additional.join(", ")
            ));
        }
        if current.users.users.get(&user).is_some_and(|user| !user.is_enabled) {
            warnings.push(format!(
                "user {user} is disabled: its API token will not work until the user is enabled"
            ));
        }
    }
    for name in desired.revoked.iter().filter(|name| revoke(current, name).is_empty()) {
        let names: Vec<&str> = current.names().collect();
        let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        warnings.push(format!(
            "cannot revoke login {name:?} because it does not exist (existing logins: {names})"
        ));
    }
    warnings
}

fn plan_role(current: &Config, login: &Login, version: u32) -> Option<Change> {
    let (role, privileges) = (role(&login.name), login.effective_privileges(version));
    let change = match current.users.roles.get(&role) {
        Some(existing) if *existing == privileges => return None,
        Some(_) => Change::new(format!("update role {role}"), "set", format!("/access/roles/{role}")),
        None => Change::new(format!("create role {role}"), "create", "/access/roles").with("roleid", role),
    };
    Some(change.with("privs", Vec::from_iter(privileges).join(",")))
}

fn grant(current: &Config, name: &str, needs_secret: bool) -> Vec<Change> {
    let (user, role) = (user(name), role(name));
    let mut changes = Vec::new();
    if !current.users.users.contains_key(&user) {
        let create = Change::new(format!("create user {user}"), "create", "/access/users");
        changes.push(create.with("userid", &user).with("comment", MARKER));
    }
    let mut grants = current.users.grants.iter();
    if !grants
        .any(|grant| grant.grantee == user && grant.role == role && grant.path == "/" && grant.propagates)
    {
        let assign = Change::new(format!("assign {user} its role"), "set", "/access/acl");
        changes.push(assign.with("path", "/").with("users", &user).with("roles", role));
    }
    if needs_secret {
        changes.extend(remove_token(current, name));
        // The user exists only for this token, so the token inherits the user's permissions.
        let create = Change::new(format!("create token {}", token(name)), "create", token_path(name));
        changes.push(create.with("privsep", "0"));
    }
    changes
}

fn revoke(current: &Config, name: &str) -> Vec<Change> {
    let (user, role) = (user(name), role(name));
    // The token is removed explicitly, because removing a user leaves the secrets of its tokens behind.
    let mut changes = Vec::from_iter(remove_token(current, name));
    if current.users.users.contains_key(&user) {
        changes.push(Change::new(format!("remove user {user}"), "delete", format!("/access/users/{user}")));
    }
    let is_in_use = current.users.grants.iter().any(|grant| grant.role == role && grant.grantee != user);
    if current.users.roles.contains_key(&role) && !is_in_use {
        changes.push(Change::new(format!("remove role {role}"), "delete", format!("/access/roles/{role}")));
    }
    changes
}

fn remove_token(current: &Config, name: &str) -> Option<Change> {
    let id = token(name);
    current
        .users
        .tokens
        .contains(&id)
        .then(|| Change::new(format!("revoke token {id}"), "delete", token_path(name)))
}

fn token_path(name: &str) -> String {
    format!("/access/users/{}/token/{TOKEN_NAME}", user(name))
}
