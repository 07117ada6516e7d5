//! `/storage`: directory and ZFS storages, and pools and file systems of the cluster's own Ceph. The emulator never mounts
//! them.

use serde_json::{Value, json};

use super::schema::{self, Kind, Param, is_set, optional, required};
use super::user_cfg::list;
use super::{ApiError, ApiResult, Params, Request, digest};
use crate::ceph::{self, Storage};
use crate::host::Host;
use crate::modelled;

const SCHEMA: [Param; 14] = [
    required("storage", Kind::Format(name_error)),
    optional("type", Kind::Text),
    optional("path", Kind::Format(path_error)),
    optional("content", Kind::Format(content_error)),
    optional("nodes", Kind::Text),
    optional("shared", Kind::Boolean),
    optional("disable", Kind::Boolean),
    optional("prune-backups", Kind::Text),
    optional("is_mountpoint", Kind::Text),
    optional("pool", Kind::Text),
    optional("sparse", Kind::Boolean),
    optional("krbd", Kind::Boolean),
    optional("fs-name", Kind::Text),
    optional("delete", Kind::Text),
];
const FLAGS: [&str; 4] = ["disable", "shared", "krbd", "sparse"];
/// Each content type with its subdirectory in a directory storage.
const CONTENT_DIRECTORIES: [(&str, &str); 8] = [
    ("backup", "dump"),
    ("images", "images"),
    ("import", "import"),
    ("iso", "template/iso"),
    ("none", ""),
    ("rootdir", "private"),
    ("snippets", "snippets"),
    ("vztmpl", "template/cache"),
];

pub fn call(request: &Request<'_>, id: Option<&str>) -> ApiResult {
    let (host, caller) = (request.host, &request.caller);
    let storages = ceph::storages(host);
    if let ("GET", None) = (request.method, id) {
        let privileges = ["Datastore.Audit", "Datastore.AllocateSpace"];
        let visible = storages.iter().filter(|storage| {
            caller.require_any(host, &format!("/storage/{}", storage.name), &privileges).is_ok()
        });
        let matching =
            visible.filter(|storage| request.params.get("type").is_none_or(|kind| *kind == storage.kind));
        return Ok(matching.map(|storage| to_json(host, storage)).collect::<Value>().into());
    }
    let path = id
        .filter(|_| request.method == "GET")
        .map_or_else(|| "/storage".to_owned(), |id| format!("/storage/{id}"));
    caller.require(host, &path, "Datastore.Allocate")?;
    let mut params = request.params_with("storage", id);
    schema::verify(&SCHEMA, &params)?;
    let id = params.remove("storage").unwrap_or_default();
    let prefix = format!("{} storage failed", request.verb());
    let not_found_error = || ApiError::die(format!("storage '{id}' does not exist\n"));
    let kind = match (request.method, storages.iter().find(|storage| storage.name == id)) {
        ("POST", _) => add(host, &id, params)?,
        ("GET", existing) => return Ok(to_json(host, existing.ok_or_else(not_found_error)?).into()),
        (_, None) => return Err(not_found_error().with_prefix(&prefix)),
        ("PUT", Some(existing)) => {
            let deleted = params.remove("delete").unwrap_or_default();
            let mut settings = existing.settings();
            settings.retain(|key, _| !list(&deleted).contains(key.as_str()));
            settings.extend(params);
            ceph::set_storage(host, &id, &lines(&settings)).map_err(|error| error.with_prefix(&prefix))?;
            existing.kind.clone()
        }
        _ => {
            return ceph::remove_storage(host, &id)
                .map(|()| Value::Null.into())
                .map_err(|error| error.with_prefix(&prefix));
        }
    };
    Ok(json!({"storage": id, "type": kind}).into())
}

/// Adds a storage and returns its type.
fn add(host: &Host, id: &str, mut settings: Params) -> Result<String, ApiError> {
    let kind = settings
        .remove("type")
        .ok_or_else(|| ApiError::parameter("type", "property is missing and it is not optional"))?;
    let (default_content, unsupported): (_, &[&str]) = match kind.as_str() {
        "dir" => ("images,rootdir", &["pool", "krbd", "fs-name", "sparse"]),
        "zfspool" => ("images,rootdir", &["path", "shared", "krbd", "fs-name", "is_mountpoint"]),
        _ if !host.exists("/etc/pve/ceph.conf") => {
            return Err(modelled::not_modelled_error(
                host,
                &format!("POST /storage with type={kind} on a cluster without its own Ceph"),
            ));
        }
        "rbd" => ("images", &["path", "shared", "fs-name", "is_mountpoint", "sparse"]),
        _ => ("backup", &["pool", "krbd", "shared", "is_mountpoint", "sparse"]),
    };
    if let Some(key) = unsupported.iter().find(|key| settings.contains_key(**key)) {
        return Err(ApiError::die(format!("unexpected property '{key}'\n")));
    }
    settings.entry("content".to_owned()).or_insert_with(|| default_content.to_owned());
    let activate = || match settings.get("path") {
        Some(path) if is_set(&settings, "is_mountpoint") && !host.run(&["mountpoint", path]).succeeded() => {
            Err(ApiError::die(format!(
                "unable to activate storage '{id}' - directory is expected to be a mount point but is not mounted: '{path}'\n"
            )))
        }
        Some(path) if !is_set(&settings, "disable") => {
            let directories = CONTENT_DIRECTORIES
                .iter()
                .filter(|(content, _)| list(&settings["content"]).contains(content));
            Ok(directories
                .map(|(_, directory)| host.path(path).join(directory))
                .try_for_each(std::fs::create_dir_all)?)
        }
        _ => Ok(()),
    };
    if kind == "dir" && !settings.contains_key("path") {
        return Err(ApiError::die("missing value for required option 'path'\n"));
    }
    let lines = lines(&settings);
    let add = || {
        ceph::add_storage(
            host,
            &format!("{kind}: {id}"),
            &lines.iter().map(String::as_str).collect::<Vec<_>>(),
        )
    };
    activate().and_then(|()| add()).map_err(|error| error.with_prefix("create storage failed"))?;
    Ok(kind)
}

/// Formats the settings as lines of storage.cfg.
fn lines(settings: &Params) -> Vec<String> {
    let line = |(key, value): (&String, &String)| match key.as_str() {
        "disable" => is_set(settings, key).then(|| key.clone()),
        flag if FLAGS.contains(&flag) => Some(format!("{key} {}", u8::from(is_set(settings, key)))),
        "content" | "nodes" => Some(format!("{key} {}", Vec::from_iter(list(value)).join(","))),
        _ => Some(format!("{key} {}", value.replace('\n', " "))),
    };
    settings.iter().filter_map(line).collect()
}

fn to_json(host: &Host, storage: &Storage) -> Value {
    let settings = storage.settings();
    let mut entry = json!(settings);
    FLAGS
        .into_iter()
        .filter(|key| settings.contains_key(*key))
        .for_each(|key| entry[key] = u8::from(is_set(&settings, key)).into());
    entry["digest"] = digest(&host.read_text("/etc/pve/storage.cfg").unwrap_or_default()).into();
    (entry["storage"], entry["type"]) = (storage.name.as_str().into(), storage.kind.as_str().into());
    entry
}

fn name_error(text: &str) -> Option<String> {
    if text.len() < 2 {
        return Some(format!("storage ID '{text}' cannot be shorter than 2 characters"));
    }
    let is_valid =
        text.starts_with(char::is_alphabetic) && text.ends_with(char::is_alphanumeric) && schema::is_id(text);
    (!is_valid).then(|| format!("storage ID '{text}' contains illegal characters"))
}

fn path_error(text: &str) -> Option<String> {
    let is_valid =
        text.starts_with('/') && text.chars().all(|c| c.is_ascii_alphanumeric() || "/-_.@".contains(c));
    (!is_valid).then(|| "value does not look like a valid absolute path".to_owned())
}

fn content_error(text: &str) -> Option<String> {
    let unknown =
        list(text).into_iter().find(|name| !CONTENT_DIRECTORIES.iter().any(|(content, _)| content == name));
    unknown.map(|name| format!("invalid content type '{name}'"))
}
