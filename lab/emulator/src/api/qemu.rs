//! `/nodes/NODE/qemu`: virtual machines without disks or NICs. Starting, stopping and migrating them is implemented in
//! `crate::guests` and `crate::migration`.

use serde_json::{Value, json};

use super::resources::{merged, state};
use super::schema::{self, Kind, Param, is_set, optional, required};
use super::user_cfg::{UserCfg, encode_field, field, list};
use super::{ApiError, ApiResult, Params, Reply, Request, digest, start_task};
use crate::guests::{self, Guest};
use crate::host::Host;
use crate::http::message::percent_decode;
use crate::migration::{self, Options};
use crate::tasks::{Task, epoch};
use crate::{corosync, ha, modelled};

const OS_TYPES: &[&str] = &[
    "other", "wxp", "w2k", "w2k3", "w2k8", "wvista", "win7", "win8", "win10", "win11", "l24", "l26",
    "solaris",
];
/// The supported settings, each with the privilege required to change it.
const SETTINGS: [(Param, &str); 9] = [
    (optional("name", Kind::Format(name_error)), "VM.Config.Options"),
    (optional("description", Kind::Text), "VM.Config.Options"),
    (optional("tags", Kind::Format(tags_error)), "VM.Config.Options"),
    (optional("onboot", Kind::Boolean), "VM.Config.Options"),
    (optional("ostype", Kind::OneOf(OS_TYPES)), "VM.Config.Options"),
    (optional("memory", Kind::Integer(16)), "VM.Config.Memory"),
    (optional("cores", Kind::Integer(1)), "VM.Config.CPU"),
    (optional("sockets", Kind::Integer(1)), "VM.Config.CPU"),
    (optional("kvm", Kind::Boolean), "VM.Config.HWType"),
];
/// The number of leading entries in `SETTINGS` that take effect while the VM is running. Changes to the rest would be
/// left pending.
const LIVE_SETTING_COUNT: usize = 4;
const NUMERIC_SETTINGS: [&str; 5] = ["cores", "sockets", "kvm", "onboot", "template"];

pub fn call(request: &Request<'_>, rest: &[&str]) -> ApiResult {
    let (host, mut params) = (request.host, request.params_with("vmid", rest.first().copied()));
    params.remove("node");
    let [id, rest @ ..] = rest else { return create(request, params) };
    let require = |privilege: &str| request.caller.require(host, &format!("/vms/{id}"), privilege);
    let run_task = |kind: &str, params: Params| start_task(request, kind, id, params);
    match (request.method, rest) {
        ("GET", ["config"]) => {
            let guest = require("VM.Audit").and_then(|()| guests::find(host, false, id))?;
            let mut config = json!({"digest": digest(&guest.config)});
            for (key, value) in read_settings(&guest) {
                config[&key] = value
                    .parse::<u64>()
                    .ok()
                    .filter(|_| NUMERIC_SETTINGS.contains(&key.as_str()))
                    .map_or(json!(value), Value::from);
            }
            Ok(config.into())
        }
        ("GET", ["status", "current"]) => {
            let guest = require("VM.Audit").and_then(|()| guests::find(host, false, id))?;
            let state = state(&guest, guests::is_running(host, guest.id));
            let extra = json!({"ha": {"managed": u8::from(ha::is_managed(host, &guest.sid()))}, "qmpstatus": guests::qemu_state(host, guest.id)});
            Ok(merged(state, extra).into())
        }
        ("PUT", ["config"]) => change(request, id, params),
        ("POST", ["status", verb]) => {
            require("VM.PowerMgmt").and_then(|()| guests::find(host, false, id))?;
            run_task(&format!("qm{verb}"), params)
        }
        ("POST", ["migrate"]) => {
            let guest = require("VM.Migrate").and_then(|()| guests::find(host, false, id))?;
            let target = params
                .get("target")
                .ok_or_else(|| ApiError::parameter("target", "property is missing and it is not optional"))?;
            migration::check(host, &guest, target, is_set(&params, "online"))?;
            run_task("qmigrate", params)
        }
        _ => {
            let guest = require("VM.Allocate").and_then(|()| guests::find(host, false, id))?;
            if ha::is_managed(host, &guest.sid()) {
                return Err(ApiError::die(format!(
                    "unable to remove VM {id} - used in HA resources and purge parameter not set.\n"
                )));
            }
            if guests::is_running(host, guest.id) {
                return Err(ApiError::die(format!("VM {id} is running - destroy failed\n")));
            }
            run_task("qmdestroy", params)
        }
    }
}

/// `GET /cluster/nextid`.
pub fn next_id(host: &Host) -> ApiResult {
    let used_ids: Vec<u32> = guests::cluster_guests(host).iter().map(|(_, guest)| guest.id).collect();
    Ok(json!((100..u32::MAX).find(|id| !used_ids.contains(id)).map(|id| id.to_string())).into())
}

/// Runs a VM task of the given kind.
pub fn run(host: &Host, task: &Task, kind: &str, params: &Params) -> Result<(), ApiError> {
    let id = params["vmid"].as_str();
    if kind == "qmcreate" {
        let uuid = || host.read_text("/proc/sys/kernel/random/uuid").map(|uuid| uuid.trim().to_owned());
        let generated = [
            ("boot", " ".to_owned()),
            ("meta", format!("creation-qemu=10.2.0,ctime={}", epoch())),
            ("smbios1", format!("uuid={}", uuid()?)),
            ("vmgenid", uuid()?),
        ];
        let mut settings = params.clone();
        settings.extend(generated.map(|(key, value)| (key.to_owned(), value)));
        return write_settings(host, id, settings);
    }
    let guest = guests::find(host, false, id)?;
    let output = match kind {
        "qmdestroy" => {
            host.remove(&config_path(host, id))?;
            let cleanup = UserCfg::change(host, "access permissions cleanup failed", |cfg| {
                cfg.entries_mut("pool").for_each(|pool| pool.set_membership(field::POOL_GUESTS, id, false));
                cfg.remove("", "", field::ACL_PATH, &format!("/vms/{id}"));
                Ok(Reply::default())
            });
            return cleanup.map(drop);
        }
        "qmigrate" => {
            let options = Options { with_local_disks: is_set(params, "with-local-disks"), force: false };
            return migration::request(host, &guest, &params["target"], options, &|text| task.print(text));
        }
        _ => guests::change_power_state(host, &guest, &kind[2..], params),
    };
    task.print(&output?);
    Ok(())
}

fn create(request: &Request<'_>, params: Params) -> ApiResult {
    let host = request.host;
    verify(request, &params)?;
    let id = params["vmid"].clone();
    request.caller.require(host, &format!("/vms/{id}"), "VM.Allocate")?;
    if let Some((node, guest)) =
        guests::cluster_guests(host).into_iter().find(|(_, guest)| guest.id.to_string() == id)
    {
        return Err(ApiError::die(format!(
            "unable to create VM {id} - {} already exists on node '{node}'\n",
            guest.title()
        )));
    }
    if !corosync::has_quorum(host) {
        return Err(ApiError::die(format!("unable to create VM {id} - cluster not ready - no quorum?\n")));
    }
    start_task(request, "qmcreate", &id, params)
}

fn change(request: &Request<'_>, id: &str, mut params: Params) -> ApiResult {
    let host = request.host;
    let deleted = params.remove("delete").unwrap_or_default();
    verify(request, &params)?;
    params.remove("vmid");
    let guest = guests::find(host, false, id)?;
    let allowed =
        &SETTINGS[..if guests::is_running(host, guest.id) { LIVE_SETTING_COUNT } else { SETTINGS.len() }];
    for key in params.keys().map(String::as_str).chain(list(&deleted)) {
        let Some((_, privilege)) = allowed.iter().find(|(param, _)| param.name == key) else {
            return Err(modelled::not_modelled_error(
                host,
                &format!("PUT {} with a change to {key} in the VM's current state", request.path),
            ));
        };
        request.caller.require(host, &format!("/vms/{id}"), privilege)?;
    }
    if guest.config.lines().any(|line| line.starts_with('[')) {
        return Err(modelled::not_modelled_error(
            host,
            &format!("PUT {} with snapshots or pending changes", request.path),
        ));
    }
    if let Some(lock) = guest.value("lock") {
        return Err(ApiError::die(format!("VM is locked ({lock})\n")));
    }
    let mut settings = read_settings(&guest);
    settings.retain(|key, _| !list(&deleted).contains(key.as_str()));
    settings.extend(params.clone());
    write_settings(host, id, settings)?;
    params.extend((!deleted.is_empty()).then(|| ("delete".to_owned(), deleted)));
    let arguments: String = params.iter().map(|(key, value)| format!(" -{key} {value}")).collect();
    Ok(Reply { stdout: format!("update VM {id}:{arguments}\n"), ..Reply::default() })
}

fn verify(request: &Request<'_>, params: &Params) -> Result<(), ApiError> {
    let schema = SETTINGS.iter().map(|(param, _)| *param).chain([required("vmid", Kind::Format(vmid_error))]);
    schema::verify(&schema.collect::<Vec<_>>(), params)?;
    let requested_settings = SETTINGS.iter().filter(|(param, _)| params.contains_key(param.name));
    requested_settings.into_iter().try_for_each(|(_, privilege)| {
        request.caller.require(request.host, &format!("/vms/{}", params["vmid"]), privilege)
    })
}

fn config_path(host: &Host, id: &str) -> String {
    host.node_file(&format!("qemu-server/{id}.conf"))
}

fn read_settings(guest: &Guest) -> Params {
    let current_lines = || guest.config.lines().take_while(|line| !line.starts_with('['));
    let pairs =
        current_lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(": "));
    let mut settings: Params = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    let description: Vec<String> = current_lines()
        .filter_map(|line| line.strip_prefix('#'))
        .map(|line| percent_decode(line, false))
        .collect();
    settings.extend((!description.is_empty()).then(|| ("description".to_owned(), description.join("\n"))));
    settings
}

fn write_settings(host: &Host, id: &str, mut settings: Params) -> Result<(), ApiError> {
    settings.remove("vmid");
    let description = settings.remove("description").unwrap_or_default();
    let line = |(key, value): (&String, &String)| match key.as_str() {
        "kvm" | "onboot" => format!("{key}: {}\n", u8::from(is_set(&settings, key))),
        _ => format!("{key}: {value}\n"),
    };
    let lines =
        description.lines().map(|line| format!("#{}\n", encode_field(line))).chain(settings.iter().map(line));
    Ok(host.write(&config_path(host, id), lines.collect::<String>().as_bytes(), 0o640)?)
}

fn vmid_error(text: &str) -> Option<String> {
    let is_valid =
        text.parse::<u32>().is_ok_and(|id| (100..=999_999_999).contains(&id) && id.to_string() == text);
    (!is_valid).then(|| "value does not look like a valid VM ID".to_owned())
}

fn name_error(text: &str) -> Option<String> {
    (!text.split('.').all(schema::is_node_name))
        .then(|| "value does not look like a valid DNS name".to_owned())
}

fn tags_error(text: &str) -> Option<String> {
    list(text)
        .into_iter()
        .any(|tag| !schema::is_id(&tag.replace('+', "_")))
        .then(|| "invalid characters in tag".to_owned())
}
