//! `/access/acl` and `/access/permissions`.

use serde_json::{Value, json};

use super::schema::{self, Kind, Param, is_set, optional, required};
use super::user_cfg::{Line, UserCfg, field, list};
use super::{ApiError, ApiResult, Request};
use crate::modelled;

const SCHEMA: [Param; 7] = [
    required("path", Kind::Text),
    required("roles", Kind::Text),
    optional("users", Kind::Text),
    optional("groups", Kind::Text),
    optional("tokens", Kind::Text),
    optional("propagate", Kind::Boolean),
    optional("delete", Kind::Boolean),
];

pub fn list_entries(request: &Request<'_>) -> ApiResult {
    let (host, caller) = (request.host, &request.caller);
    let is_visible = |line: &&Line| {
        caller
            .require(host, "/access", "Sys.Audit")
            .or_else(|_| caller.require(host, line.get(field::ACL_PATH), "Permissions.Modify"))
            .is_ok()
    };
    let to_json = |line: &Line| {
        let (kind, subject) = match line.get(field::ACL_SUBJECT).strip_prefix('@') {
            Some(group) => ("group", group),
            None => (
                if line.get(field::ACL_SUBJECT).contains('!') { "token" } else { "user" },
                line.get(field::ACL_SUBJECT),
            ),
        };
        json!({"path": line.get(field::ACL_PATH), "propagate": u8::from(line.get(field::ACL_PROPAGATE) == "1"), "roleid": line.get(field::ACL_ROLE), "type": kind, "ugid": subject})
    };
    Ok(UserCfg::load(host).entries("acl").filter(is_visible).map(to_json).collect::<Value>().into())
}

pub fn change(request: &Request<'_>) -> ApiResult {
    let (host, params) = (request.host, &request.params);
    schema::verify(&SCHEMA, params)?;
    let parts: Vec<&str> = params["path"].split('/').filter(|part| !part.is_empty()).collect();
    let path = format!("/{}", parts.join("/"));
    request.caller.require(host, &path, "Permissions.Modify")?;
    let subjects_of_kind = |kind: &'static str| {
        params.get(&format!("{kind}s")).into_iter().flat_map(|names| list(names)).map(move |id| (kind, id))
    };
    let subjects: Vec<(&str, &str)> =
        ["group", "user", "token"].into_iter().flat_map(subjects_of_kind).collect();
    if subjects.is_empty() {
        let problem =
            |key: &str| (key.to_owned(), "either 'users', 'groups' or 'tokens' is required.".to_owned());
        return Err(ApiError::parameters(["users", "groups", "tokens"].map(problem).into()));
    }
    if !is_valid_path(&parts) && !is_set(params, "delete") {
        return Err(ApiError::parameter("path", &format!("invalid ACL path '{}'", params["path"])));
    }
    let propagate = if is_set(params, "propagate") || !params.contains_key("propagate") { "1" } else { "0" };
    UserCfg::change(host, "ACL update failed", |cfg| {
        for role in list(&params["roles"]) {
            cfg.privileges_of_role(role)
                .ok_or_else(|| ApiError::die(format!("role '{role}' does not exist\n")))?;
            for (kind, id) in &subjects {
                cfg.find(kind, id).ok_or_else(|| ApiError::die(format!("{kind} '{id}' does not exist\n")))?;
                let name = if *kind == "group" { format!("@{id}") } else { (*id).to_owned() };
                cfg.lines.retain(|existing| {
                    [
                        existing.get(field::KIND),
                        existing.get(field::ACL_PATH),
                        existing.get(field::ACL_SUBJECT),
                        existing.get(field::ACL_ROLE),
                    ] != ["acl", &path, &name, role]
                });
                cfg.lines.extend(
                    (!is_set(params, "delete")).then(|| Line::new(&["acl", propagate, &path, &name, role])),
                );
            }
        }
        Ok(Value::Null.into())
    })
}

pub fn permissions(request: &Request<'_>) -> ApiResult {
    let (host, caller) = (request.host, &request.caller);
    let path = request
        .params
        .get("path")
        .ok_or_else(|| modelled::not_modelled_error(host, "GET /access/permissions without a path"))?;
    let subject = request.params.get("userid").unwrap_or(&caller.user);
    if *subject != caller.user {
        caller.require(host, "/access", "Sys.Audit")?;
    }
    let privileges = UserCfg::load(host)
        .privileges(subject, path)
        .into_iter()
        .map(|(name, propagates)| (name, u8::from(propagates)));
    Ok(json!({ path: privileges.collect::<Value>() }).into())
}

/// Returns whether the components form a valid ACL path (PVE/AccessControl.pm, `check_path`).
fn is_valid_path(parts: &[&str]) -> bool {
    let has_known_form = match parts {
        []
        | ["access" | "vms" | "sdn"]
        | ["access", "groups" | "realm"]
        | ["access", "groups" | "realm", _] => true,
        ["vms", id] => id.parse::<u32>().is_ok_and(|id| id >= 100),
        ["nodes" | "storage", rest @ ..] => rest.len() <= 1,
        ["mapping", rest @ ..] => rest.len() <= 2,
        ["pool", rest @ ..] | ["sdn", "zones", rest @ ..] => rest.len() <= 3,
        ["sdn", "controllers" | "dns" | "fabrics" | "ipams", rest @ ..] => rest.len() <= 1,
        _ => false,
    };
    has_known_form && parts.iter().all(|part| schema::is_id(part))
}
