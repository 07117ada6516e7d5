//! `/access/ticket`: user authentication.

use serde_json::{Value, json};

use super::schema::{self, Kind, Param, optional, required};
use super::{ApiError, ApiResult, Request};
use crate::{auth, corosync};

const TICKET_SCHEMA: [Param; 6] = [
    required("username", Kind::Text),
    required("password", Kind::Text),
    optional("realm", Kind::Text),
    optional("new-format", Kind::Boolean),
    optional("otp", Kind::Text),
    optional("tfa-challenge", Kind::Text),
];

/// `POST /access/ticket`: authenticates a user with a password, or with a ticket in place of the password.
pub fn login(request: &Request<'_>) -> ApiResult {
    schema::verify(&TICKET_SCHEMA, &request.params)?;
    let mut user = request.params["username"].clone();
    if let Some(realm) = request.params.get("realm") {
        user = format!("{user}@{realm}");
    }
    let password = &request.params["password"];
    if !auth::check_password(request.host, &user, password) {
        return Err(ApiError::status(401, "authentication failure\n"));
    }
    let to_api_error = |error: String| ApiError::die(format!("{error}\n"));
    if auth::needs_second_factor(request.host, &user, password) {
        // A partial ticket is valid only for the second authentication step, which no client in the lab performs.
        let ticket =
            auth::issue_ticket(request.host, "!tfa!%7B%22totp%22%3Atrue%7D").map_err(to_api_error)?;
        let csrf = auth::csrf_token(request.host, &user).map_err(to_api_error)?;
        let partial_response =
            json!({ "username": user, "ticket": ticket, "CSRFPreventionToken": csrf, "NeedTFA": 1 });
        return Ok(partial_response.into());
    }
    let ticket = auth::issue_ticket(request.host, &user).map_err(to_api_error)?;
    let csrf = auth::csrf_token(request.host, &user).map_err(to_api_error)?;
    let mut response = json!({
        "username": user,
        "ticket": ticket,
        "CSRFPreventionToken": csrf,
        "cap": capabilities(),
    });
    if let Some(state) = corosync::cluster_state(request.host) {
        response["clustername"] = state.name.into();
    }
    Ok(response.into())
}

/// Returns root's capabilities as they are listed in the login response.
fn capabilities() -> Value {
    let privilege_set = |names: &[&str]| -> Value {
        names
            .iter()
            .map(|name| ((*name).to_owned(), Value::from(1)))
            .collect::<serde_json::Map<_, _>>()
            .into()
    };
    json!({
        "access": privilege_set(&["Group.Allocate", "Permissions.Modify", "User.Modify"]),
        "dc": privilege_set(&["SDN.Allocate", "SDN.Audit", "SDN.Use", "Sys.Audit", "Sys.Modify"]),
        "mapping": privilege_set(&["Mapping.Audit", "Mapping.Modify", "Mapping.Use", "Permissions.Modify"]),
        "nodes": privilege_set(&[
            "Permissions.Modify", "Sys.AccessNetwork", "Sys.Audit", "Sys.Console", "Sys.Incoming",
            "Sys.Modify", "Sys.PowerMgmt", "Sys.Syslog",
        ]),
        "sdn": privilege_set(&["Permissions.Modify", "SDN.Allocate", "SDN.Audit", "SDN.Use"]),
        "storage": privilege_set(&[
            "Datastore.Allocate", "Datastore.AllocateSpace", "Datastore.AllocateTemplate", "Datastore.Audit",
            "Permissions.Modify",
        ]),
        "vms": privilege_set(&[
            "Permissions.Modify", "VM.Allocate", "VM.Audit", "VM.Backup", "VM.Clone", "VM.Config.CDROM",
            "VM.Config.CPU", "VM.Config.Cloudinit", "VM.Config.Disk", "VM.Config.HWType", "VM.Config.Memory",
            "VM.Config.Network", "VM.Config.Options", "VM.Console", "VM.GuestAgent.Audit",
            "VM.GuestAgent.FileRead", "VM.GuestAgent.FileSystemMgmt", "VM.GuestAgent.FileWrite",
            "VM.GuestAgent.Unrestricted", "VM.Migrate", "VM.PowerMgmt", "VM.Replicate", "VM.Snapshot",
            "VM.Snapshot.Rollback",
        ]),
    })
}
