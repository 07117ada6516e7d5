//! `/access/roles`: built-in and custom roles.

use serde_json::{Value, json};

use super::schema::{self, Kind, Param, is_set, optional, required};
use super::user_cfg::{UserCfg, built_in_roles, field, list};
use super::{ApiError, ApiResult, Request};

const SCHEMA: [Param; 3] = [
    required("roleid", Kind::Format(name_error)),
    optional("privs", Kind::Format(privileges_error)),
    optional("append", Kind::Boolean),
];

pub fn call(request: &Request<'_>, id: Option<&str>) -> ApiResult {
    let cfg = UserCfg::load(request.host);
    match (request.method, id) {
        ("GET", None) => {
            let custom =
                cfg.entries("role").map(|line| (line.get(field::ID), line.get(field::ROLE_PRIVILEGES), 0));
            let roles = built_in_roles()
                .map(|(name, privileges)| (name, privileges, 1))
                .collect::<Vec<_>>()
                .into_iter()
                .chain(custom);
            Ok(roles
                .map(|(name, privs, special)| json!({"privs": privs, "roleid": name, "special": special}))
                .collect::<Value>()
                .into())
        }
        ("GET", Some(id)) => {
            let privileges = cfg
                .privileges_of_role(id)
                .ok_or_else(|| ApiError::die(format!("role '{id}' does not exist\n")))?;
            Ok(privileges.into_iter().map(|name| (name, 1)).collect::<Value>().into())
        }
        _ => change(request, id),
    }
}

fn change(request: &Request<'_>, id: Option<&str>) -> ApiResult {
    request.caller.require(request.host, "/access", "Sys.Modify")?;
    let params = request.params_with("roleid", id);
    schema::verify(&SCHEMA, &params)?;
    let id = params["roleid"].as_str();
    match (request.method, built_in_roles().any(|(name, _)| name == id)) {
        ("POST", _) if id.to_uppercase().starts_with("PVE") => {
            return Err(ApiError::parameter(
                "roleid",
                "cannot use role ID starting with the (case-insensitive) 'PVE' namespace",
            ));
        }
        ("POST", true) => {
            return Err(ApiError::die(format!("create role failed: role '{id}' already exists\n")));
        }
        ("PUT", true) => {
            return Err(ApiError::die(format!("auto-generated role '{id}' cannot be modified\n")));
        }
        (_, true) => return Err(ApiError::die(format!("auto-generated role '{id}' cannot be deleted\n"))),
        _ => {}
    }
    UserCfg::change(request.host, &format!("{} role failed", request.verb()), |cfg| {
        let line = if request.method == "POST" { cfg.add(&["role", id])? } else { cfg.existing("role", id)? };
        if !is_set(&params, "append") {
            line.set(field::ROLE_PRIVILEGES, "");
        }
        params
            .get("privs")
            .into_iter()
            .flat_map(|names| list(names))
            .for_each(|name| line.set_membership(field::ROLE_PRIVILEGES, name, true));
        if request.method == "DELETE" {
            cfg.remove("role", id, field::ACL_ROLE, id);
        }
        Ok(Value::Null.into())
    })
}

fn name_error(text: &str) -> Option<String> {
    (!schema::is_id(text)).then(|| format!("role name '{text}' contains invalid characters"))
}

fn privileges_error(text: &str) -> Option<String> {
    let is_known = |name: &&str| built_in_roles().any(|(_, privileges)| list(privileges).contains(name));
    list(text).into_iter().find(|name| !is_known(name)).map(|name| format!("invalid privilege '{name}'"))
}
