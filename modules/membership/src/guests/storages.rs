//! Compares a joining node's storage with the cluster's storage with the same ID, and adds it to the cluster. Performs
//! no I/O.
//!
//! All properties and secret files must match, with these exceptions: `nodes` and `content` are extended, differences
//! in the [`TUNING`] properties are only reported, and different spellings of the same value count as equal.

use std::collections::{BTreeMap, BTreeSet};

use formats::section_config::{Section, find, upsert, with_value};
use formats::storages::{allows_content, generic_content};

use super::import::RequiredStorage;
use super::properties::{self, Difference, Properties};
use super::secrets::{self, Scope};
use super::{ClusterResources, GuestImport, aliases, jobs};

/// The definition of `local` that Proxmox VE assumes if `storage.cfg` has none (PVE/Storage/Plugin.pm, `parse_config`).
const LOCAL: &str = "dir: local\n\tpath /var/lib/vz\n\tcontent backup,images,iso,rootdir,snippets,vztmpl\n\tprune-backups keep-all=1";
/// Properties that affect only speed, limits or the layout of new volumes.
const TUNING: &str = "blocksize bwlimit format max-protected-backups nocow preallocation saferemove-stepsize \
                      saferemove_throughput sparse";
/// Properties that a node uses for authentication or encryption.
const CREDENTIALS: &str = "domain encryption-key master-pubkey username";
/// The remaining non-secret properties of Proxmox VE's own plugins. Any unlisted property may be secret, because
/// third-party plugins store passwords in `storage.cfg`.
const OTHER_PUBLIC: [&str; 4] = [
    "authsupported base comstar_hg comstar_tg content content-dirs data-pool datastore export fingerprint",
    "fs-name iscsiprovider lio_tpg maxfiles monhost mountpoint namespace nodes options path pool port portal",
    "prune-backups server server2 share smbversion subdir target thinpool transport type vgname volume",
    "zfs-base-path",
];
const LISTS: &str = "bwlimit content-dirs monhost options";
const OFF_BY_DEFAULT: &str = "disable fuse is_mountpoint krbd nocow nowritecache saferemove shared skip-cert-verification \
                              snapshot-as-volume-chain sparse tagged_only";
const ON_BY_DEFAULT: &str = "create-base-path create-subdirs mkdir";
const RETENTION: &str = "prune-backups";

/// Finds the section for a storage, including the implicit `local`.
pub(super) fn section<'t>(storage_cfg: &'t str, id: &str) -> Option<Section<'t>> {
    find(storage_cfg, id).or(Section::parse(LOCAL).filter(|local| local.id == id))
}

/// Prepares `storage.cfg` for use in `scope`. For a plan, values that may be secret are replaced with digests.
pub(super) fn for_scope(storage_cfg: &str, scope: Scope<'_>) -> String {
    match scope {
        Scope::Local => storage_cfg.to_owned(),
        Scope::Shared(_) => {
            replace_secrets(storage_cfg, |value| format!("secret:{}", scope.digest(value.as_bytes())))
        }
    }
}

/// Returns `storage.cfg` with possible secrets hidden, for use in a diff.
pub(super) fn redacted(storage_cfg: &str) -> String {
    replace_secrets(storage_cfg, |_| "(hidden)".to_owned())
}

/// Adds a storage to the cluster, or makes the cluster's existing storage available to the node. Returns warnings on
/// success, or a description of the conflict.
pub(super) fn add(
    cluster: &mut ClusterResources,
    import: &GuestImport,
    required: &RequiredStorage,
) -> Result<Vec<String>, String> {
    let Some(own_section) = Section::parse(&required.section) else { return Ok(Vec::new()) };
    let (id, name) = (own_section.id, import.node.as_str());
    let secrets_in = |digests: &BTreeMap<String, String>| {
        let storage_secrets = digests.iter().filter(|(path, _)| secrets::belongs_to(path, own_section));
        Properties::from_iter(storage_secrets.map(|(path, digest)| (path.clone(), digest.clone())))
    };
    let (own_secrets, cluster_secrets) = (secrets_in(&import.secrets), secrets_in(&cluster.secrets));
    let secret_differences = properties::differences(&own_secrets, &cluster_secrets);
    let Some(existing) = section(&cluster.storages, id) else {
        // Proxmox VE uses a key file whenever it exists, regardless of the storage's settings
        // (PVE/Storage/PBSPlugin.pm).
        if let Some(file) = secret_differences.iter().find(|file| file.cluster.is_some()) {
            return Err(format!(
                "storage {id} would use the cluster's file {}, which is missing or different on this node: move the \
                 file away if no cluster storage needs it, or use the same file on this node",
                file.key
            ));
        }
        let alias = aliases::warning(cluster, import, own_section, required);
        cluster.secrets.extend(own_secrets);
        cluster.storages = upsert(&cluster.storages, &with_value(own_section.text, "nodes", Some(name)));
        return Ok(Vec::from_iter(alias));
    };

    let [own_properties, cluster_properties] =
        [own_section, existing].map(|section| canonical(section, import));
    let holds_backups = required.contents.contains("backup")
        || contents(own_section).is_none_or(|contents| contents.contains("backup"));
    let (tuning, conflicts): (Vec<_>, Vec<_>) =
        properties::differences(&own_properties, &cluster_properties).into_iter().partition(|difference| {
            contains_key(TUNING, difference.key) || difference.key == RETENTION && !holds_backups
        });
    if !conflicts.is_empty() || !secret_differences.is_empty() {
        return Err(describe_conflict(id, &conflicts, &secret_differences));
    }

    let extended = extended(existing, own_section, name, &required.contents);
    let mut warnings = Vec::new();
    if !tuning.is_empty() {
        warnings.push(format!(
            "the cluster's settings for storage {id} will apply to new volumes and transfers ({})",
            Vec::from_iter(tuning.iter().map(describe)).join("; ")
        ));
    }
    if let (Some(before), Some(after)) = (contents(own_section), Section::parse(&extended).and_then(contents))
    {
        let missing = before.into_iter().filter(|content| !allows_content(after.iter().copied(), content));
        let missing = Vec::from_iter(missing).join(", ");
        warnings.extend((!missing.is_empty()).then(|| {
            format!(
                "the cluster's storage {id} lacks the content types {missing}: existing files of these types are \
                 kept, but are not listed until you add the types"
            )
        }));
    }
    if extended != existing.text {
        cluster.storages = upsert(&cluster.storages, &extended);
    }
    Ok(warnings)
}

fn describe_conflict(id: &str, settings: &[Difference<'_>], secrets: &[Difference<'_>]) -> String {
    let descriptions =
        Vec::from_iter(settings.iter().map(describe).chain(secrets.iter().map(Difference::describe_key)));
    let is_same_location = settings
        .iter()
        .all(|difference| difference.key == RETENTION || contains_key(CREDENTIALS, difference.key));
    let remedy = if !is_same_location {
        "make the two definitions match, or add this node's storage under a new ID and move its disks and backup \
         jobs there"
    } else if secrets.is_empty() && settings.iter().all(|difference| difference.key == RETENTION) {
        "the cluster's backup retention would apply to this node's backups, so set the same retention on both"
    } else {
        "this node would lose its credentials or encryption key, so add its storage again under a new ID with the \
         same credentials and key file, and use that ID in its guests and backup jobs"
    };
    format!(
        "storage {id} is defined differently in the cluster ({}): {remedy}",
        properties::summary(&descriptions)
    )
}

/// Returns the cluster's section, extended with the joining node and the content types that its guests and jobs need.
pub(super) fn extended(
    existing: Section<'_>,
    own_section: Section<'_>,
    name: &str,
    required: &BTreeSet<String>,
) -> String {
    let mut text = existing.text.to_owned();
    if let Some(nodes) = existing.nodes().map(Vec::from_iter).filter(|nodes| !nodes.contains(&name)) {
        text = with_value(&text, "nodes", Some(&format!("{},{name}", nodes.join(","))));
    }
    let has_content_setting = existing.value("content").or(own_section.value("content")).is_some();
    let Some(mut contents) = contents(existing).filter(|_| has_content_setting) else { return text };
    let missing = required.iter().filter(|content| !allows_content(contents.iter().copied(), content));
    let missing = Vec::from_iter(missing.map(String::as_str));
    if missing.is_empty() {
        return text;
    }
    // Only a storage that already has a specific type shows that all members know these types.
    let is_restricted = contents.iter().any(|content| generic_content(content) != *content);
    contents.extend(
        missing.into_iter().map(|content| if is_restricted { content } else { generic_content(content) }),
    );
    with_value(&text, "content", Some(&Vec::from_iter(contents).join(",")))
}

/// Returns the configured content types, or the default for the storage type (`plugindata` in each plugin). Returns
/// `None` for a third-party plugin, whose default is unknown.
fn contents(storage: Section<'_>) -> Option<BTreeSet<&str>> {
    let default = match storage.kind {
        "dir" | "btrfs" | "lvmthin" | "zfspool" => Some("images,rootdir"),
        "pbs" | "cephfs" => Some("backup"),
        "nfs" | "cifs" | "lvm" | "rbd" | "zfs" | "iscsi" | "iscsidirect" => Some("images"),
        _ => None,
    };
    let list = storage.value("content").or(default)?;
    Some(properties::items(list).filter(|content| *content != "none").collect())
}

/// Returns the properties to compare, with normalised values and without defaults.
pub(super) fn canonical(storage: Section<'_>, import: &GuestImport) -> Properties {
    let mut settings = properties::parse_section(storage.text);
    if storage.id == "local" {
        settings.entry("path".to_owned()).or_insert_with(|| "/var/lib/vz".to_owned());
    }
    let retention = jobs::retention(&[&settings, &import.vzdump_defaults]);
    settings.retain(|key, value| {
        *value = match key.as_str() {
            key if contains_key(LISTS, key) => properties::sorted(value),
            key if contains_key(OFF_BY_DEFAULT, key) || contains_key(ON_BY_DEFAULT, key) => {
                properties::boolean(value).to_owned()
            }
            "path" | "mountpoint" | "export" | "subdir" if value.len() > 1 => {
                value.trim_end_matches('/').to_owned()
            }
            "fingerprint" | "server" => value.to_lowercase(),
            _ => value.clone(),
        };
        !contains_key("nodes content maxfiles", key) && !is_default(storage, key, value)
    });
    settings.extend([("type".to_owned(), storage.kind.to_owned()), (RETENTION.to_owned(), retention)]);
    settings
}

fn is_default(storage: Section<'_>, key: &str, value: &str) -> bool {
    match (storage.kind, key) {
        // Some storage types are always shared, which makes the flag redundant.
        (_, "shared") => value == "0" || Section { text: "", ..storage }.is_shared(),
        (_, key) if contains_key(OFF_BY_DEFAULT, key) => value == "0",
        (_, key) if contains_key(ON_BY_DEFAULT, key) => value == "1",
        ("nfs" | "cifs" | "cephfs", "path") => value == format!("/mnt/pve/{}", storage.id),
        ("zfspool", "mountpoint") => value.strip_prefix('/') == storage.value("pool"),
        ("pbs", "port") => value == "8007",
        ("rbd" | "cephfs", "username") => value == "admin",
        ("rbd", "pool") => value == "rbd",
        ("cephfs", "subdir") => value == "/",
        ("cifs", "smbversion") => value == "default",
        (_, "format") => value == "raw",
        (_, "preallocation") => value == "metadata",
        _ => false,
    }
}

fn describe(difference: &Difference<'_>) -> String {
    let values = [difference.own, difference.cluster];
    match values.into_iter().flatten().all(|value| is_public(difference.key, value)) {
        true => difference.describe(),
        false => difference.describe_key(),
    }
}

/// Returns whether a property says how a storage is used, rather than where its data is.
pub(super) fn is_policy(key: &str) -> bool {
    [TUNING, CREDENTIALS, OFF_BY_DEFAULT, ON_BY_DEFAULT, RETENTION].iter().any(|keys| contains_key(keys, key))
}

/// Returns whether a storage property is known not to contain a secret.
pub(crate) fn is_public(key: &str, value: &str) -> bool {
    // Mount options can include a password.
    let has_secret = key == "options" && (value.contains("pass") || value.contains("secret"));
    let mut key_lists = [TUNING, CREDENTIALS, OFF_BY_DEFAULT, ON_BY_DEFAULT].into_iter().chain(OTHER_PUBLIC);
    !has_secret && key_lists.any(|keys| contains_key(keys, key))
}

fn replace_secrets(storage_cfg: &str, replacement: impl Fn(&str) -> String) -> String {
    let redact_line = |line: &str| match properties::entry(line) {
        _ if line.trim_start().starts_with('#') => "# (hidden)".to_owned(),
        Some((key, value)) if !is_public(key, value) => format!("\t{key} {}", replacement(value)),
        _ => line.to_owned(),
    };
    Vec::from_iter(storage_cfg.split('\n').map(redact_line)).join("\n")
}

fn contains_key(keys: &str, key: &str) -> bool {
    keys.split_whitespace().any(|candidate| candidate == key)
}
