//! `/cluster/ha`: HA resources, rules and status. Requests for HA groups fail, because rules have replaced groups.

use serde_json::Value;

use super::schema::{self, Kind, Param, optional, required};
use super::{ApiError, ApiResult, Request};
use crate::ha::{self, config, rules, status};

/// The states that can be requested for a resource.
const STATES: &[&str] = &["started", "stopped", "enabled", "disabled", "ignored"];
pub const RESOURCE_SCHEMA: [Param; 8] = [
    required("sid", Kind::Text),
    optional("comment", Kind::Text),
    optional("failback", Kind::Boolean),
    optional("group", Kind::Text),
    optional("max_relocate", Kind::Integer(0)),
    optional("max_restart", Kind::Integer(0)),
    optional("state", Kind::OneOf(STATES)),
    optional("type", Kind::OneOf(&["ct", "vm"])),
];
/// The parameters of a rule.
pub const RULE_SCHEMA: [Param; 9] = [
    required("type", Kind::OneOf(&["node-affinity", "resource-affinity"])),
    required("rule", Kind::Text),
    required("resources", Kind::Text),
    optional("affinity", Kind::OneOf(&["negative", "positive"])),
    optional("comment", Kind::Text),
    optional("disable", Kind::Boolean),
    optional("nodes", Kind::Text),
    optional("strict", Kind::Boolean),
    optional("digest", Kind::Text),
];
/// The additional parameters that an update accepts.
pub const UPDATE_PARAMS: [Param; 2] = [optional("delete", Kind::Text), optional("digest", Kind::Text)];

pub fn call(request: &Request<'_>, rest: &[&str]) -> ApiResult {
    let (host, params) = (request.host, &request.params);
    let privilege = if request.method == "GET" { "Sys.Audit" } else { "Sys.Console" };
    request.caller.require(host, "/", privilege)?;
    let to_reply = |result: Result<(), ApiError>| result.map(|()| Value::Null.into());
    match (request.method, rest) {
        ("GET", ["status", "current"]) => Ok(Value::from(status::rows(host)).into()),
        ("GET", ["status", "manager_status"]) => Ok(status::full_status(host).into()),
        ("POST", ["status", "disarm-ha"]) => {
            schema::verify(&[required("resource-mode", Kind::OneOf(&["freeze", "ignore"]))], params)?;
            to_reply(ha::queue_command(host, &format!("disarm-ha {}", params["resource-mode"])))
        }
        ("POST", ["status", "arm-ha"]) => to_reply(ha::queue_command(host, "arm-ha")),
        ("GET", ["resources"]) => {
            let resources = config::resources(host);
            let matching = resources
                .iter()
                .filter(|resource| params.get("type").is_none_or(|kind| *kind == resource.kind));
            Ok(matching.map(|section| config::to_api_json(host, section)).collect::<Value>().into())
        }
        ("POST", ["resources"]) => {
            schema::verify(&RESOURCE_SCHEMA, params)?;
            to_reply(config::add(host, params))
        }
        ("GET", ["resources", sid]) => {
            let sid = config::parse_sid(host, sid)?;
            let resources = config::resources(host);
            let matching_section = resources.iter().find(|section| section.sid() == sid);
            let section =
                matching_section.ok_or_else(|| ApiError::die(format!("no such resource '{sid}'\n")))?;
            Ok(config::to_api_json(host, section).into())
        }
        ("PUT", ["resources", sid]) => {
            schema::verify(&[&RESOURCE_SCHEMA[1..], &UPDATE_PARAMS[..]].concat(), params)?;
            to_reply(config::set(host, sid, params))
        }
        ("DELETE", ["resources", sid]) => to_reply(config::remove(host, sid, params)),
        ("GET", ["rules"]) => Ok(Value::from(rules::list(host, params)).into()),
        ("POST", ["rules"]) => {
            schema::verify(&RULE_SCHEMA, params)?;
            to_reply(rules::add(host, params))
        }
        ("GET", ["rules", name]) => {
            let rule = rules::list(host, params).into_iter().find(|rule| rule["rule"] == *name);
            rule.map(Into::into).ok_or_else(|| ApiError::die(format!("no such ha rule '{name}'\n")))
        }
        ("PUT", ["rules", name]) => to_reply(rules::set(host, name, params)),
        ("DELETE", ["rules", name]) => to_reply(rules::remove(host, name)),
        // The exit code is 2 because Perl's last errno comes from the missing groups file.
        ("GET", ["groups", ..]) => {
            Err(ApiError::errno("cannot index groups: ha groups have been migrated to rules\n", 2))
        }
        ("POST", ["groups"]) => {
            Err(ApiError::errno("cannot create group: ha groups have been migrated to rules\n", 2))
        }
        _ => Err(super::not_modelled(request)),
    }
}
