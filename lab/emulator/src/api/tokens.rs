//! `/access/users/USER/token`, and the token secrets in priv/token.cfg.

use serde_json::{Value, json};

use super::passwords::edit_lines;
use super::schema::{self, Kind, Param, is_set, optional, required};
use super::user_cfg::{Line, UserCfg, encode_field, field};
use super::{ApiError, ApiResult, Request};
use crate::host::Host;

const SECRETS_FILE: &str = "/etc/pve/priv/token.cfg";
const SCHEMA: [Param; 6] = [
    optional("userid", Kind::Text),
    required("tokenid", Kind::Text),
    optional("comment", Kind::Text),
    optional("expire", Kind::Integer(0)),
    optional("privsep", Kind::Boolean),
    optional("regenerate", Kind::Boolean),
];

pub fn call(request: &Request<'_>, user: &str, name: Option<&str>) -> ApiResult {
    let host = request.host;
    request.caller.require_same_user_or_privilege(host, user, "User.Modify")?;
    let mut cfg = UserCfg::load(host);
    cfg.existing("user", user)?;
    let Some(name) = name else { return Ok(Value::from(list(&cfg, user)).into()) };
    let params = request.params_with("tokenid", Some(name));
    schema::verify(&SCHEMA, &params)?;
    if name.len() < 2 || !name.starts_with(char::is_alphabetic) || !schema::is_id(name) {
        return Err(ApiError::parameter("tokenid", "value does not match the regex pattern"));
    }
    let id = format!("{user}!{name}");
    let action = match request.method {
        "POST" if cfg.find("token", &id).is_some() => {
            return Err(ApiError::parameter("tokenid", "Token already exists."));
        }
        "POST" => "generating token",
        "PUT" => cfg.existing("token", &id).and(Ok("updating token info"))?,
        _ => cfg.existing("token", &id).and(Ok("deleting token"))?,
    };
    UserCfg::change(host, &format!("{action} failed"), |cfg| {
        let line = match request.method {
            "POST" => cfg.add(&["token", &id, "0", "1"])?,
            "PUT" => cfg.existing("token", &id)?,
            _ => return remove(host, cfg, &id).map(|()| Value::Null.into()),
        };
        // The values that the request supplied are returned as strings.
        let mut info = if request.method == "PUT" { info(line) } else { json!({"privsep": 1}) };
        for (column, key) in [
            (field::TOKEN_EXPIRE, "expire"),
            (field::TOKEN_PRIVSEP, "privsep"),
            (field::TOKEN_COMMENT, "comment"),
        ] {
            let Some(value) = params.get(key) else { continue };
            let value =
                if key == "privsep" { u8::from(is_set(&params, key)).to_string() } else { value.clone() };
            line.set(column, &encode_field(&value));
            info[key] = value.into();
        }
        if request.method == "PUT" && !is_set(&params, "regenerate") {
            return Ok(info.into());
        }
        let secret = host.read_text("/proc/sys/kernel/random/uuid")?.trim().to_owned();
        let prefix = format!("{id} ");
        edit_lines(
            host,
            SECRETS_FILE,
            |line| !line.starts_with(&prefix),
            Some(&format!("{prefix}{secret}")),
        )?;
        if request.method == "PUT" {
            (info["full-tokenid"], info["value"]) = (id.as_str().into(), secret.into());
            return Ok(info.into());
        }
        Ok(json!({"full-tokenid": id, "info": info, "value": secret}).into())
    })
}

/// Checks the `user!token=secret` value of an Authorization header, and returns the token ID if the secret is correct.
pub fn check(host: &Host, text: &str) -> Option<String> {
    let (id, secret) = text.split_once('=')?;
    let line = format!("{id} {secret}");
    let is_known = !secret.is_empty()
        && host.read_text(SECRETS_FILE).ok()?.lines().any(|stored_line| stored_line == line);
    (is_known && UserCfg::load(host).is_valid(id)).then(|| id.to_owned())
}

/// Returns the name and details of each of a user's tokens.
pub(super) fn user_tokens(cfg: &UserCfg, user: &str) -> impl Iterator<Item = (String, Value)> {
    cfg.entries("token").filter_map(move |line| {
        Some((line.get(field::ID).strip_prefix(user)?.strip_prefix('!')?.to_owned(), info(line)))
    })
}

pub(super) fn list(cfg: &UserCfg, user: &str) -> Vec<Value> {
    let with_name = |(name, mut info): (String, Value)| {
        info["tokenid"] = name.into();
        info
    };
    user_tokens(cfg, user).map(with_name).collect()
}

pub(super) fn remove(host: &Host, cfg: &mut UserCfg, id: &str) -> Result<(), ApiError> {
    cfg.remove("token", id, field::ACL_SUBJECT, id);
    edit_lines(host, SECRETS_FILE, |line| !line.starts_with(&format!("{id} ")), None)
}

fn info(line: &Line) -> Value {
    let number = |column: usize| line.get(column).parse().unwrap_or(0u64);
    super::with_comment(
        json!({"expire": number(field::TOKEN_EXPIRE), "privsep": number(field::TOKEN_PRIVSEP)}),
        line.text(field::TOKEN_COMMENT),
    )
}
