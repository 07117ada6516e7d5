//! Plans the changes that give the cluster the desired logins. This module performs no I/O.

use formats::dates::format_utc;
use formats::user_config::Token;
use secrecy::ExposeSecret;
use tools::pvesh::Change;

use super::{
    Config, DesiredLogins, Login, MARKER, TOKEN_NAME, replace_secret, replacement_advice, role, token, user,
};

/// How many seconds before a token expires a warning is shown.
const EXPIRY_NOTICE: u64 = 14 * 24 * 3600;

/// Returns the changes in the order in which they must be applied. A requested rotation is planned only while the login
/// still has the secret that it had in `before`.
pub fn plan(current: &Config, before: &Config, desired: &DesiredLogins) -> Vec<Change> {
    let revocations = desired.revoked.iter().flat_map(|name| revoke(current, name));
    // Roles are created first. Proxmox VE rejects a role with an unknown privilege, and this order ensures that no
    // incomplete user is left behind.
    let role_changes = desired.logins.iter().filter_map(|login| plan_role(current, login, desired.version));
    let needs_secret = |name: &String| {
        let [current_secret, original_secret] =
            [current, before].map(|config| config.secret(name).ok().map(ExposeSecret::expose_secret));
        current_secret.is_none() || (desired.rotated.contains(name) && current_secret == original_secret)
    };
    let names = desired.logins.iter().map(|login| &login.name);
    let grants = names.clone().flat_map(|name| grant(current, name, needs_secret(name), desired.now));
    // Secrets are replaced last, so that the tools keep working if another change fails.
    let rotations = names.filter(|name| needs_secret(name)).flat_map(|name| rotate(current, name, desired));
    revocations.chain(role_changes).chain(grants).chain(rotations).collect()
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
        warnings.extend(expiry_warning(current, name, desired));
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

fn grant(current: &Config, name: &str, needs_secret: bool, now: u64) -> Vec<Change> {
    let (user, role) = (user(name), role(name));
    let mut changes = Vec::new();
    if !current.users.users.contains_key(&user) {
        let create = Change::new(format!("create user {user}"), "create", "/access/users");
        changes.push(create.with("userid", &user).with("comment", MARKER));
    }
    let assign = |grantee: &str, parameter| {
        let change = Change::new(format!("assign {grantee} its role"), "set", "/access/acl");
        change.with("path", "/").with(parameter, grantee).with("roles", &role)
    };
    let grants = &current.users.grants;
    if !grants
        .iter()
        .any(|grant| grant.grantee == user && grant.role == role && grant.path == "/" && grant.propagates)
    {
        changes.push(assign(&user, "users"));
    }
    let (id, existing) = (token(name), current.token(name));
    let new_settings = current.policy.settings(existing, now);
    if existing.is_none() {
        // The user exists only for this token, so the token inherits the user's permissions if the policy allows that.
        let description = format!("create token {id}{}", validity(new_settings));
        changes.push(with_settings(Change::new(description, "create", token_path(name)), new_settings));
    }
    // Permissions that the administrator has granted to the token itself are not extended.
    let settings = existing.filter(|_| !needs_secret).unwrap_or(new_settings);
    if current.policy.requires_separate_privileges
        && settings.has_separate_privileges
        && (existing.is_none() || grants.iter().all(|grant| grant.grantee != id))
    {
        changes.push(assign(&id, "tokens"));
    }
    changes
}

/// Returns the changes that give an existing token a new secret. The token is never deleted, so the old secret works
/// until the new one does.
fn rotate(current: &Config, name: &str, desired: &DesiredLogins) -> Vec<Change> {
    let Some(existing) = current.token(name) else { return Vec::new() };
    let (id, settings) = (token(name), current.policy.settings(Some(existing), desired.now));
    let update =
        |description: String| with_settings(Change::new(description, "set", token_path(name)), settings);
    let description = format!("replace the secret of token {id}{}", validity(settings));
    if desired.can_regenerate {
        return vec![update(description).with("regenerate", "1")];
    }
    let settings_change = (settings != existing).then(|| update(format!("update token {id}")));
    settings_change.into_iter().chain([Change::without_api(description, replace_secret, id)]).collect()
}

fn with_settings(change: Change, settings: Token) -> Change {
    change
        .with("privsep", u8::from(settings.has_separate_privileges).to_string())
        .with("expire", settings.expires.unwrap_or(0).to_string())
}

fn validity(settings: Token) -> String {
    settings.expires.map(|time| format!(" (valid until {})", format_utc(time))).unwrap_or_default()
}

/// Returns a warning if a login's token will have expired soon after this run.
fn expiry_warning(current: &Config, name: &String, desired: &DesiredLogins) -> Option<String> {
    let existing = current.token(name);
    let is_fixed = current.policy.fixed_expiry(existing).is_some();
    let time = existing?.expires.filter(|time| *time < desired.now + EXPIRY_NOTICE)?;
    let remedy = match is_fixed {
        true => replacement_advice(name),
        false if desired.rotated.contains(name) => return None,
        false => format!("run sddc.pve.access with pve_access_rotate={name}"),
    };
    let verb = if time > desired.now { "expires" } else { "expired" };
    Some(format!("token {} {verb} at {}: {remedy}", token(name), format_utc(time)))
}

fn revoke(current: &Config, name: &str) -> Vec<Change> {
    let (user, role) = (user(name), role(name));
    // The token is removed explicitly, because removing a user leaves the secrets of its tokens behind.
    let mut changes = Vec::from_iter(remove_token(current, name));
    if current.users.users.contains_key(&user) {
        changes.push(Change::new(format!("remove user {user}"), "delete", format!("/access/users/{user}")));
    }
    let is_other = |grantee: &String| *grantee != user && *grantee != token(name);
    let is_in_use = current.users.grants.iter().any(|grant| grant.role == role && is_other(&grant.grantee));
    if current.users.roles.contains_key(&role) && !is_in_use {
        changes.push(Change::new(format!("remove role {role}"), "delete", format!("/access/roles/{role}")));
    }
    changes
}

fn remove_token(current: &Config, name: &str) -> Option<Change> {
    current
        .token(name)
        .map(|_| Change::new(format!("revoke token {}", token(name)), "delete", token_path(name)))
}

fn token_path(name: &str) -> String {
    format!("/access/users/{}/token/{TOKEN_NAME}", user(name))
}
