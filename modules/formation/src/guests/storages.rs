//! Compares a joining node's storage with the cluster's storage with the same ID, and adds it to the cluster. Performs
//! no I/O.
//!
//! All properties and secret files must match, with these exceptions: `nodes` and `content` are extended, differences
//! in the [`TUNING`] properties are only reported, and different spellings of the same value count as equal.

use std::collections::{BTreeMap, BTreeSet};

use formats::section_file::{self, Dialect, SectionFile};
use formats::storages::{Storage, Storages, allows_content, generic_content};

use super::import::RequiredStorage;
use super::properties::{self, Difference, Properties};
use super::secrets::{self, Scope};
use super::{ClusterResources, GuestImport, aliases, jobs};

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
    let Some(own_section) = &Storage::parse(&required.section) else { return Ok(Vec::new()) };
    let id = own_section.id.as_str();
    let name = import.node.as_str();
    let secrets_in = |digests: &BTreeMap<String, String>| {
        let storage_secrets = digests.iter().filter(|(path, _)| secrets::belongs_to(path, own_section));
        storage_secrets.map(|(path, digest)| (path.clone(), digest.clone())).collect::<Properties>()
    };
    let own_secrets = secrets_in(&import.secrets);
    let cluster_secrets = secrets_in(&cluster.secrets);
    let secret_differences = properties::differences(&own_secrets, &cluster_secrets);
    let cluster_storages = Storages::parse(&cluster.storages);
    let Some(existing) = cluster_storages.get(id) else {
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
        let mut restricted = own_section.clone();
        restricted.0.set("nodes", name);
        upsert(cluster, restricted);
        return Ok(Vec::from_iter(alias));
    };

    let [own_properties, cluster_properties] =
        [own_section, existing].map(|section| canonical(section, import));
    let holds_backups = required.contents.contains("backup")
        || own_section.contents().is_none_or(|contents| contents.contains("backup"));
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
            tuning.iter().map(describe).collect::<Vec<_>>().join("; ")
        ));
    }
    if let (Some(before), Some(after)) = (own_section.contents(), extended.contents()) {
        let missing = before.into_iter().filter(|content| !allows_content(after.iter().copied(), content));
        let missing = missing.collect::<Vec<_>>().join(", ");
        warnings.extend((!missing.is_empty()).then(|| {
            format!(
                "the cluster's storage {id} lacks the content types {missing}: existing files of these types are \
                 kept, but are not listed until you add the types"
            )
        }));
    }
    if extended != *existing {
        upsert(cluster, extended);
    }
    Ok(warnings)
}

fn upsert(cluster: &mut ClusterResources, storage: Storage) {
    let mut file = SectionFile::parse(Dialect::Storage, &cluster.storages);
    file.upsert(storage.0);
    cluster.storages = file.to_string();
}

fn describe_conflict(id: &str, settings: &[Difference<'_>], secrets: &[Difference<'_>]) -> String {
    let descriptions: Vec<_> =
        settings.iter().map(describe).chain(secrets.iter().map(Difference::describe_key)).collect();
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
    existing: &Storage,
    own_section: &Storage,
    name: &str,
    required: &BTreeSet<String>,
) -> Storage {
    let mut storage = existing.clone();
    if let Some(nodes) = existing.nodes().filter(|nodes| !nodes.contains(&name)) {
        storage.0.set("nodes", &[&nodes[..], &[name]].concat().join(","));
    }
    let has_content_setting = existing.value("content").or(own_section.value("content")).is_some();
    let Some(mut contents) = existing.contents().filter(|_| has_content_setting) else { return storage };
    let missing = required.iter().filter(|content| !allows_content(contents.iter().copied(), content));
    let missing: Vec<_> = missing.map(String::as_str).collect();
    if missing.is_empty() {
        return storage;
    }
    // Only a storage that already has a specific type shows that all members know these types.
    let is_restricted = contents.iter().any(|content| generic_content(content) != *content);
    contents.extend(
        missing.into_iter().map(|content| if is_restricted { content } else { generic_content(content) }),
    );
    storage.0.set("content", &Vec::from_iter(contents).join(","));
    storage
}

/// Returns the properties of a storage.
pub(super) fn settings(storage: &Storage) -> Properties {
    // `is_mountpoint` may also be a path.
    properties::of(storage, |key| is_switch(key) && key != "is_mountpoint")
}

fn is_switch(key: &str) -> bool {
    contains_key(OFF_BY_DEFAULT, key) || contains_key(ON_BY_DEFAULT, key)
}

/// Returns the properties to compare, with normalised values and without defaults.
pub(super) fn canonical(storage: &Storage, import: &GuestImport) -> Properties {
    let mut settings = settings(storage);
    let retention = jobs::retention(&[&settings, &import.vzdump_defaults]);
    settings.retain(|key, value| {
        *value = match key.as_str() {
            key if contains_key(LISTS, key) => properties::sorted(value),
            key if is_switch(key) => properties::boolean(value).to_owned(),
            "path" | "mountpoint" | "export" | "subdir" if value.len() > 1 => {
                value.trim_end_matches('/').to_owned()
            }
            "fingerprint" | "server" => value.to_lowercase(),
            _ => value.clone(),
        };
        !contains_key("nodes content maxfiles", key) && !is_default(storage, key, value)
    });
    settings.extend([("type".to_owned(), storage.kind.clone()), (RETENTION.to_owned(), retention)]);
    settings
}

fn is_default(storage: &Storage, key: &str, value: &str) -> bool {
    match (storage.kind.as_str(), key) {
        // Some storage types are always shared, which makes the flag redundant.
        (_, "shared") => value == "0" || storage.is_always_shared(),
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
    if values.into_iter().flatten().all(|value| is_public(difference.key, value)) {
        difference.describe()
    } else {
        difference.describe_key()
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
    let redact_line = |line: &str| match section_file::setting(line) {
        _ if line.trim_start().starts_with('#') => "# (hidden)".to_owned(),
        Some((key, value)) if !is_public(key, value) => format!("\t{key} {}", replacement(value)),
        // Proxmox VE ignores an indented line with a carriage return in its value, but the value may still be secret.
        None if line.trim().contains('\r') => "# (hidden)".to_owned(),
        _ => line.to_owned(),
    };
    storage_cfg.split('\n').map(redact_line).collect::<Vec<_>>().join("\n")
}

fn contains_key(keys: &str, key: &str) -> bool {
    keys.split_whitespace().any(|candidate| candidate == key)
}
