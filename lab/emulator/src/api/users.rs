//! `/access/users` and `/access/domains`.

use serde_json::{Value, json};

use super::passwords::{SHADOW_CFG, edit_lines, name_without_realm, set_password};
use super::schema::{self, Kind, Param, is_set, optional, required};
use super::user_cfg::{Line, UserCfg, encode_field, field, list};
use super::{ApiError, ApiResult, Params, Request, tokens};

const SCHEMA: [Param; 10] = [
    required("userid", Kind::Format(user_id_error)),
    optional("password", Kind::Password),
    optional("comment", Kind::Text),
    optional("email", Kind::Format(email_error)),
    optional("enable", Kind::Boolean),
    optional("expire", Kind::Integer(0)),
    optional("firstname", Kind::Text),
    optional("lastname", Kind::Text),
    optional("groups", Kind::Text),
    optional("append", Kind::Boolean),
];
/// The free-text fields in a user's line, as pairs of field index and parameter name.
const TEXT_FIELDS: [(usize, &str); 4] = [
    (field::USER_FIRSTNAME, "firstname"),
    (field::USER_LASTNAME, "lastname"),
    (field::USER_EMAIL, "email"),
    (field::USER_COMMENT, "comment"),
];

pub fn call(request: &Request<'_>, rest: &[&str]) -> ApiResult {
    let (host, caller) = (request.host, &request.caller);
    let require_read_access = || caller.require_any(host, "/access/groups", &["User.Modify", "Sys.Audit"]);
    match (request.method, rest) {
        (_, [user, "token", rest @ ..]) => tokens::call(request, user, rest.first().copied()),
        ("GET", []) => {
            let cfg = UserCfg::load(host);
            let visible = cfg
                .entries("user")
                .filter(|line| require_read_access().is_ok() || line.get(field::ID) == caller.user);
            Ok(visible
                .map(|line| list_entry(&cfg, line, is_set(&request.params, "full")))
                .collect::<Value>()
                .into())
        }
        ("GET", [user]) => {
            require_read_access()?;
            let mut cfg = UserCfg::load(host);
            let line = cfg.existing("user", user)?.clone();
            let mut entry = fields(&line);
            // Perl drops only trailing empty fields, so an empty email address is reported if a comment follows it.
            if !line.get(field::USER_COMMENT).is_empty() {
                entry["email"] = line.get(field::USER_EMAIL).into();
            }
            let tokens: serde_json::Map<_, _> = tokens::user_tokens(&cfg, user).collect();
            entry["tokens"] = json!(Some(tokens).filter(|tokens| !tokens.is_empty()));
            entry["groups"] = cfg.groups_of(user).into();
            Ok(entry.into())
        }
        _ => change(request, &request.params_with("userid", rest.first().copied())),
    }
}

/// `GET /access/domains`: the two realms that exist on a freshly installed node.
pub fn realms() -> ApiResult {
    let realm = |name: &str, comment: &str| json!({"comment": comment, "realm": name, "type": name});
    Ok(json!([
        realm("pam", "Linux PAM standard authentication"),
        realm("pve", "Proxmox VE authentication server")
    ])
    .into())
}

fn change(request: &Request<'_>, params: &Params) -> ApiResult {
    let host = request.host;
    request.caller.require(host, "/access/groups", "User.Modify")?;
    schema::verify(&SCHEMA, params)?;
    let user = params["userid"].as_str();
    if request.method != "PUT" {
        request.caller.require(host, &format!("/access/realm/{}", realm_of(user)), "Realm.AllocateUser")?;
    }
    UserCfg::change(host, &format!("{} user failed", request.verb()), |cfg| {
        let line = match request.method {
            "DELETE" => return remove(request, cfg, user),
            "POST" => cfg.add(&["user", user, "1", "0"])?,
            _ => cfg.existing("user", user)?,
        };
        if params.contains_key("enable") {
            line.set(field::USER_ENABLE, if is_set(params, "enable") { "1" } else { "0" });
        }
        for (index, key) in TEXT_FIELDS.into_iter().chain([(field::USER_EXPIRE, "expire")]) {
            params.get(key).into_iter().for_each(|value| line.set(index, &encode_field(value)));
        }
        if let Some(groups) = params.get("groups").map(|groups| list(groups)) {
            if let Some(unknown) = groups.iter().find(|group| cfg.find("group", group).is_none()) {
                return Err(ApiError::die(format!("no such group '{unknown}'\n")));
            }
            for group in cfg.entries_mut("group") {
                let stays_member = is_set(params, "append") && group.list(field::GROUP_USERS).contains(user);
                group.set_membership(
                    field::GROUP_USERS,
                    user,
                    stays_member || groups.contains(group.get(field::ID)),
                );
            }
        }
        params.get("password").map(|password| set_password(host, user, password)).transpose()?;
        Ok(Value::Null.into())
    })
}

/// Removes a user. Removing a user that does not exist is not an error.
fn remove(request: &Request<'_>, cfg: &mut UserCfg, user: &str) -> ApiResult {
    let names: Vec<String> = tokens::user_tokens(cfg, user).map(|(name, _)| name).collect();
    names.iter().try_for_each(|name| tokens::remove(request.host, cfg, &format!("{user}!{name}")))?;
    cfg.remove("user", user, field::ACL_SUBJECT, user);
    cfg.entries_mut("group").for_each(|group| group.set_membership(field::GROUP_USERS, user, false));
    if realm_of(user) == "pve" {
        edit_lines(
            request.host,
            SHADOW_CFG,
            |line| !line.starts_with(&format!("{}:", name_without_realm(user))),
            None,
        )?;
    }
    Ok(Value::Null.into())
}

fn fields(line: &Line) -> Value {
    let number = |index: usize| line.get(index).parse().unwrap_or(0u64);
    let mut entry = json!({"enable": number(field::USER_ENABLE), "expire": number(field::USER_EXPIRE)});
    for (index, key) in TEXT_FIELDS.into_iter().filter(|(index, _)| !line.get(*index).is_empty()) {
        entry[key] = line.text(index).into();
    }
    entry
}

fn list_entry(cfg: &UserCfg, line: &Line, is_full: bool) -> Value {
    let (user, mut entry) = (line.get(field::ID), fields(line));
    entry["userid"] = user.into();
    if ["pam", "pve"].contains(&realm_of(user)) {
        entry["realm-type"] = realm_of(user).into();
    }
    if is_full {
        entry["groups"] = cfg.groups_of(user).join(",").into();
        entry["tokens"] = json!(Some(tokens::list(cfg, user)).filter(|tokens| !tokens.is_empty()));
    }
    entry
}

fn realm_of(user: &str) -> &str {
    user.rsplit('@').next().unwrap_or_default()
}

fn user_id_error(text: &str) -> Option<String> {
    let is_valid = text.rsplit_once('@').is_some_and(|(name, realm)| !name.is_empty() && realm.len() > 1);
    (!is_valid || text.contains([' ', ':', '/', '\n']))
        .then(|| format!("value '{text}' does not look like a valid user name"))
}

fn email_error(text: &str) -> Option<String> {
    let is_address = text.split_once('@').is_some_and(|(name, host)| !name.is_empty() && !host.is_empty());
    (!text.is_empty() && (!is_address || text.contains([' ', ':'])))
        .then(|| "value does not look like a valid email address".to_owned())
}
