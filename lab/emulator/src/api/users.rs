//! `/access/users` and `/access/domains`.

use serde_json::{Value, json};

use super::passwords::{SHADOW_CFG, edit_lines, name_of, set_password};
use super::schema::{self, Kind, Param, is_set, optional, required};
use super::user_cfg::{Line, UserCfg, encoded, field, list};
use super::{Answer, ApiError, Params, Request, tokens};

const SCHEMA: [Param; 10] = [
    required("userid", Kind::Format(wrong_user)),
    optional("password", Kind::Password),
    optional("comment", Kind::Text),
    optional("email", Kind::Format(wrong_mail)),
    optional("enable", Kind::Boolean),
    optional("expire", Kind::Integer(0)),
    optional("firstname", Kind::Text),
    optional("lastname", Kind::Text),
    optional("groups", Kind::Text),
    optional("append", Kind::Boolean),
];
/// Where a user's line has its texts.
const TEXTS: [(usize, &str); 4] = [
    (field::USER_FIRSTNAME, "firstname"),
    (field::USER_LASTNAME, "lastname"),
    (field::USER_EMAIL, "email"),
    (field::USER_COMMENT, "comment"),
];

pub fn call(request: &Request<'_>, rest: &[&str]) -> Answer {
    let (host, caller) = (request.host, &request.caller);
    let may_see = || caller.require_any(host, "/access/groups", &["User.Modify", "Sys.Audit"]);
    match (request.method, rest) {
        (_, [user, "token", rest @ ..]) => tokens::call(request, user, rest.first().copied()),
        ("GET", []) => {
            let cfg = UserCfg::load(host);
            let seen = cfg.all("user").filter(|line| may_see().is_ok() || line.get(field::ID) == caller.user);
            Ok(Value::from_iter(seen.map(|line| listed(&cfg, line, is_set(&request.params, "full")))).into())
        }
        ("GET", [user]) => {
            may_see()?;
            let mut cfg = UserCfg::load(host);
            let line = cfg.known("user", user)?.clone();
            let mut shown = fields(&line);
            // Perl drops only the empty fields at the end of a line.
            if !line.get(field::USER_COMMENT).is_empty() {
                shown["email"] = line.get(field::USER_EMAIL).into();
            }
            let tokens: serde_json::Map<_, _> = tokens::of(&cfg, user).collect();
            shown["tokens"] = json!(Some(tokens).filter(|tokens| !tokens.is_empty()));
            shown["groups"] = cfg.groups_of(user).into();
            Ok(shown.into())
        }
        _ => change(request, &request.with("userid", rest.first().copied())),
    }
}

/// `GET /access/domains`: the two that a node is installed with.
pub fn realms() -> Answer {
    let realm = |name: &str, comment: &str| json!({"comment": comment, "realm": name, "type": name});
    Ok(json!([
        realm("pam", "Linux PAM standard authentication"),
        realm("pve", "Proxmox VE authentication server")
    ])
    .into())
}

fn change(request: &Request<'_>, params: &Params) -> Answer {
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
            _ => cfg.known("user", user)?,
        };
        if params.contains_key("enable") {
            line.set(field::USER_ENABLE, if is_set(params, "enable") { "1" } else { "0" });
        }
        for (at, key) in TEXTS.into_iter().chain([(field::USER_EXPIRE, "expire")]) {
            params.get(key).into_iter().for_each(|value| line.set(at, &encoded(value)));
        }
        if let Some(groups) = params.get("groups").map(|groups| list(groups)) {
            if let Some(unknown) = groups.iter().find(|group| cfg.find("group", group).is_none()) {
                return Err(ApiError::die(format!("no such group '{unknown}'\n")));
            }
            for group in cfg.all_mut("group") {
                let stays = is_set(params, "append") && group.list(field::GROUP_USERS).contains(user);
                group.set_listed(field::GROUP_USERS, user, stays || groups.contains(group.get(field::ID)));
            }
        }
        params.get("password").map(|password| set_password(host, user, password)).transpose()?;
        Ok(Value::Null.into())
    })
}

/// One that is not there is no error.
fn remove(request: &Request<'_>, cfg: &mut UserCfg, user: &str) -> Answer {
    let names: Vec<String> = tokens::of(cfg, user).map(|(name, _)| name).collect();
    names.iter().try_for_each(|name| tokens::remove(request.host, cfg, &format!("{user}!{name}")))?;
    cfg.remove("user", user, field::ACL_SUBJECT, user);
    cfg.all_mut("group").for_each(|group| group.set_listed(field::GROUP_USERS, user, false));
    if realm_of(user) == "pve" {
        edit_lines(request.host, SHADOW_CFG, |line| !line.starts_with(&format!("{}:", name_of(user))), None)?;
    }
    Ok(Value::Null.into())
}

fn fields(line: &Line) -> Value {
    let number = |at: usize| line.get(at).parse().unwrap_or(0u64);
    let mut shown = json!({"enable": number(field::USER_ENABLE), "expire": number(field::USER_EXPIRE)});
    for (at, key) in TEXTS.into_iter().filter(|(at, _)| !line.get(*at).is_empty()) {
        shown[key] = line.text(at).into();
    }
    shown
}

fn listed(cfg: &UserCfg, line: &Line, is_full: bool) -> Value {
    let (user, mut shown) = (line.get(field::ID), fields(line));
    shown["userid"] = user.into();
    if ["pam", "pve"].contains(&realm_of(user)) {
        shown["realm-type"] = realm_of(user).into();
    }
    if is_full {
        shown["groups"] = cfg.groups_of(user).join(",").into();
        shown["tokens"] = json!(Some(tokens::listed(cfg, user)).filter(|tokens| !tokens.is_empty()));
    }
    shown
}

fn realm_of(user: &str) -> &str {
    user.rsplit('@').next().unwrap_or_default()
}

fn wrong_user(text: &str) -> Option<String> {
    let is_name = text.rsplit_once('@').is_some_and(|(name, realm)| !name.is_empty() && realm.len() > 1);
    (!is_name || text.contains([' ', ':', '/', '\n']))
        .then(|| format!("value '{text}' does not look like a valid user name"))
}

fn wrong_mail(text: &str) -> Option<String> {
    let is_address = text.split_once('@').is_some_and(|(name, host)| !name.is_empty() && !host.is_empty());
    (!text.is_empty() && (!is_address || text.contains([' ', ':'])))
        .then(|| "value does not look like a valid email address".to_owned())
}
