//! `/access/roles`: roles of one's own, in user.cfg.

use std::collections::BTreeSet;

use serde_json::Value;

use super::users::{Users, locked};
use super::{Answer, ApiError, Request};

/// PVE/AccessControl.pm, `$privgroups`.
const PRIVILEGES: &str = "Datastore.Allocate Datastore.AllocateSpace Datastore.AllocateTemplate Datastore.Audit Group.Allocate \
    Mapping.Audit Mapping.Modify Mapping.Use Permissions.Modify Pool.Allocate Pool.Audit Realm.Allocate Realm.AllocateUser SDN.Allocate \
    SDN.Audit SDN.Use Sys.AccessNetwork Sys.Audit Sys.Console Sys.Incoming Sys.Modify Sys.PowerMgmt Sys.Syslog User.Modify VM.Allocate \
    VM.Audit VM.Backup VM.Clone VM.Config.CDROM VM.Config.CPU VM.Config.Cloudinit VM.Config.Disk VM.Config.HWType VM.Config.Memory \
    VM.Config.Network VM.Config.Options VM.Console VM.GuestAgent.Audit VM.GuestAgent.FileRead VM.GuestAgent.FileSystemMgmt \
    VM.GuestAgent.FileWrite VM.GuestAgent.Unrestricted VM.Migrate VM.PowerMgmt VM.Replicate VM.Snapshot VM.Snapshot.Rollback";

/// Makes, changes or removes one.
pub fn change(request: &Request<'_>, id: Option<&str>) -> Answer {
    let (host, params) = (request.host, &request.params);
    request.caller.require(host, "/access", "Sys.Modify")?;
    let id = id.or(params.get("roleid").map(String::as_str)).unwrap_or_default();
    let verb = match request.method {
        "POST" => "create",
        "PUT" => "update",
        _ => "delete",
    };
    locked(host, &format!("{verb} role failed"), || {
        let mut users = Users::load(host);
        match (users.find("role", id).is_some(), verb == "create") {
            (true, true) => return Err(ApiError::die(format!("role '{id}' already exists\n"))),
            (false, false) => return Err(ApiError::die(format!("role '{id}' does not exist\n"))),
            _ => {}
        }
        let named: BTreeSet<&str> = params.get("privs").iter().flat_map(|list| list.split(',')).collect();
        if let Some(unknown) = named.iter().find(|one| !PRIVILEGES.split(' ').any(|known| known == **one)) {
            let fault = format!("invalid format - invalid privilege '{unknown}'\n");
            return Err(ApiError::parameters([("privs".to_owned(), fault)].into()));
        }
        users.lines.retain(|line| !(line[0] == "role" && line[1] == id));
        if verb != "delete" {
            users.lines.push(["role", id, &Vec::from_iter(named).join(","), ""].map(str::to_owned).to_vec());
        }
        users.save(host)?;
        Ok(Value::Null.into())
    })
}
