//! Guests and storages as a tool lists them: a caller sees only the guests that it may audit.

use serde_json::{Value, json};

use super::{Answer, ApiError, Request, sections};
use crate::guests;

/// All guests, or those of one node and kind (`qemu`, `lxc`).
pub fn guests(request: &Request<'_>, only: Option<(&str, &str)>) -> Answer {
    let guest = |(sid, node): (String, String)| {
        let (kind, id) = sid.split_once(':')?;
        let kind = if kind == "ct" { "lxc" } else { "qemu" };
        request.caller.require(request.host, &format!("/vms/{id}"), "VM.Audit").ok()?;
        let vmid: u32 = id.parse().ok()?;
        let guest = json!({"id": format!("{kind}/{id}"), "node": node, "status": "unknown", "type": kind, "vmid": vmid});
        only.is_none_or(|only| only == (&node, kind)).then_some(guest)
    };
    Ok(Value::from_iter(guests::all(request.host).into_iter().filter_map(guest)).into())
}

/// `GET /storage/ID`.
pub fn storage(request: &Request<'_>, id: &str) -> Answer {
    request.caller.require(request.host, &format!("/storage/{id}"), "Datastore.Allocate")?;
    for (head, settings) in sections::read(request.host, "/etc/pve/storage.cfg") {
        if let Some(kind) = head.strip_suffix(&format!(": {id}")) {
            let mut storage = json!(settings);
            (storage["storage"], storage["type"]) = (id.into(), kind.into());
            return Ok(storage.into());
        }
    }
    Err(ApiError::die(format!("storage '{id}' does not exist\n")))
}
