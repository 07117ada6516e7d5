//! `/pools`: groups of guests and storages that share permissions.

use serde_json::{Value, json};

use super::schema::{self, Kind, Param, is_set, optional, required};
use super::user_cfg::{Line, UserCfg, encode_field, field, list};
use super::{ApiError, ApiResult, Params, Request, resources, with_comment};
use crate::modelled;

const SCHEMA: [Param; 6] = [
    required("poolid", Kind::Format(name_error)),
    optional("comment", Kind::Text),
    optional("vms", Kind::Text),
    optional("storage", Kind::Text),
    optional("allow-move", Kind::Boolean),
    optional("delete", Kind::Boolean),
];

pub fn call(request: &Request<'_>, path_id: Option<&str>) -> ApiResult {
    let (host, params) = (request.host, request.params_with("poolid", path_id));
    let require = |id: &str, privilege: &str| request.caller.require(host, &format!("/pool/{id}"), privilege);
    let to_json =
        |pool: &Line| with_comment(json!({"poolid": pool.get(field::ID)}), pool.text(field::POOL_COMMENT));
    let mut cfg = UserCfg::load(host);
    if request.method == "GET" && !params.contains_key("poolid") {
        return Ok(cfg
            .entries("pool")
            .filter(|pool| require(pool.get(field::ID), "Pool.Audit").is_ok())
            .map(to_json)
            .collect::<Value>()
            .into());
    }
    if params.get("poolid").is_some_and(|id| id.contains('/')) {
        return Err(modelled::not_modelled_error(
            host,
            &format!("{} /pools with a nested pool", request.method),
        ));
    }
    schema::verify(&SCHEMA, &params)?;
    let id = params["poolid"].as_str();
    if request.method == "GET" {
        require(id, "Pool.Audit")?;
        let pool = cfg.existing("pool", id)?;
        let mut entry = to_json(pool);
        entry["members"] = members(request, pool).into();
        return Ok(if path_id.is_some() { entry } else { json!([entry]) }.into());
    }
    require(id, "Pool.Allocate")?;
    let prefix = if request.method == "PUT" {
        "update pools failed".to_owned()
    } else {
        format!("{} pool failed", request.verb())
    };
    UserCfg::change(host, &prefix, |cfg| {
        let pool = if request.method == "POST" { cfg.add(&["pool", id])? } else { cfg.existing("pool", id)? };
        params
            .get("comment")
            .into_iter()
            .for_each(|comment| pool.set(field::POOL_COMMENT, &encode_field(comment)));
        if request.method != "DELETE" {
            return change_members(request, cfg, &params);
        }
        if let Some(member) = members(request, pool).first() {
            let member_label = member["vmid"].as_u64().map_or_else(
                || format!("storage '{}'", member["storage"].as_str().unwrap_or_default()),
                |id| format!("VM {id}"),
            );
            return Err(ApiError::die(format!("pool '{id}' is not empty (contains {member_label})\n")));
        }
        cfg.remove("pool", id, field::ACL_PATH, &format!("/pool/{id}"));
        Ok(Value::Null.into())
    })
}

/// Adds or removes pool members. Like PVE, it accepts guests and storages that do not exist.
fn change_members(request: &Request<'_>, cfg: &mut UserCfg, params: &Params) -> ApiResult {
    let (id, is_adding) = (params["poolid"].as_str(), !is_set(params, "delete"));
    for (key, column, label, privilege) in [
        ("vms", field::POOL_GUESTS, "VM", "VM.Allocate"),
        ("storage", field::POOL_STORAGES, "Storage", "Datastore.Allocate"),
    ] {
        for name in params.get(key).into_iter().flat_map(|names| list(names)) {
            request.caller.require_any(
                request.host,
                &format!("/{key}/{name}"),
                &["Permissions.Modify", privilege],
            )?;
            let is_member = cfg.existing("pool", id)?.list(column).contains(name);
            let other_pool =
                cfg.entries("pool").find(|pool| key == "vms" && pool.list(column).contains(name));
            let problem = match (is_adding, is_member, other_pool) {
                (true, true, _) => "is already a pool member".to_owned(),
                (false, false, _) => "is not a pool member".to_owned(),
                (true, _, Some(other_pool)) if !is_set(params, "allow-move") => {
                    format!(
                        "belongs already to pool '{}' and 'allow-move' is not set",
                        other_pool.get(field::ID)
                    )
                }
                _ => {
                    cfg.entries_mut("pool")
                        .filter(|_| key == "vms")
                        .for_each(|pool| pool.set_membership(column, name, false));
                    cfg.existing("pool", id)?.set_membership(column, name, is_adding);
                    continue;
                }
            };
            return Err(ApiError::die(format!("{label} {name} {problem}\n")));
        }
    }
    Ok(Value::Null.into())
}

fn members(request: &Request<'_>, pool: &Line) -> Vec<Value> {
    let mut guests = resources::guests(request.host);
    guests.retain(|guest| pool.list(field::POOL_GUESTS).contains(guest["vmid"].to_string().as_str()));
    for guest in guests.iter_mut().filter_map(Value::as_object_mut) {
        guest.retain(|key, _| key != "tags" && key != "pool");
    }
    let storages = resources::storages(request.host);
    let pool_storages = pool
        .list(field::POOL_STORAGES)
        .into_iter()
        .filter_map(|name| storages.iter().find(|storage| storage["storage"] == name).cloned());
    guests.into_iter().chain(pool_storages).collect()
}

fn name_error(text: &str) -> Option<String> {
    (!schema::is_id(text)).then(|| format!("pool name '{text}' contains invalid characters"))
}
