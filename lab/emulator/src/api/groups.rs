//! `/access/groups`: user groups.

use serde_json::{Value, json};

use super::schema::{self, Kind, Param, optional, required};
use super::user_cfg::{UserCfg, encode_field, field};
use super::{ApiResult, Request, with_comment};

const SCHEMA: [Param; 2] = [required("groupid", Kind::Format(name_error)), optional("comment", Kind::Text)];

pub fn call(request: &Request<'_>, id: Option<&str>) -> ApiResult {
    let (host, caller) = (request.host, &request.caller);
    let mut cfg = UserCfg::load(host);
    match (request.method, id) {
        ("GET", None) => {
            let privileges = ["User.Modify", "Sys.Audit", "Group.Allocate"];
            let visible = cfg.entries("group").filter(|line| {
                caller
                    .require_any(host, &format!("/access/groups/{}", line.get(field::ID)), &privileges)
                    .is_ok()
            });
            Ok(visible
                .map(|line| {
                    with_comment(
                        json!({"groupid": line.get(field::ID), "users": line.get(field::GROUP_USERS)}),
                        line.text(field::GROUP_COMMENT),
                    )
                })
                .collect::<Value>()
                .into())
        }
        ("GET", Some(id)) => {
            caller.require_any(host, "/access/groups", &["Sys.Audit", "Group.Allocate"])?;
            let line = cfg.existing("group", id)?;
            Ok(with_comment(
                json!({"members": line.list(field::GROUP_USERS)}),
                line.text(field::GROUP_COMMENT),
            )
            .into())
        }
        _ => change(request, id),
    }
}

fn change(request: &Request<'_>, id: Option<&str>) -> ApiResult {
    request.caller.require(request.host, "/access/groups", "Group.Allocate")?;
    let params = request.params_with("groupid", id);
    schema::verify(&SCHEMA, &params)?;
    let id = params["groupid"].as_str();
    UserCfg::change(request.host, &format!("{} group failed", request.verb()), |cfg| {
        let line =
            if request.method == "POST" { cfg.add(&["group", id])? } else { cfg.existing("group", id)? };
        params
            .get("comment")
            .into_iter()
            .for_each(|comment| line.set(field::GROUP_COMMENT, &encode_field(comment)));
        if request.method == "DELETE" {
            cfg.remove("group", id, field::ACL_SUBJECT, &format!("@{id}"));
        }
        Ok(Value::Null.into())
    })
}

fn name_error(text: &str) -> Option<String> {
    (!schema::is_id(text)).then(|| format!("group name '{text}' contains invalid characters"))
}
