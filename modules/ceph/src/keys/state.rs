//! Determines which Ceph keys are of the old type and how far the Proxmox migration tool has progressed. Reads no
//! secrets from Ceph.

use anyhow::{Context, anyhow};
use formats::storages::Storages;
use host::Node;
use serde_json::Value;

use crate::ceph_json;

/// The file in which the migration tool records its progress (PVE/Ceph/KeyMigration.pm). The file remains after the
/// migration and contains old secrets.
pub(crate) const JOURNAL: &str = "/etc/pve/priv/cephx-key-migration.json";
/// The old, insecure key type.
const OLD_KEY_TYPE: &str = "aes";
/// The name prefix of the client that unlocks an encrypted OSD. It is followed by the UUID of the OSD.
const LOCKBOX_PREFIX: &str = "client.osd-lockbox.";
/// The name prefixes of the clients that are part of the Ceph cluster itself.
const INTERNAL_CLIENT_PREFIXES: [&str; 2] = ["client.bootstrap-", LOCKBOX_PREFIX];
const CRASH_CLIENT: &str = "client.crash";
const ADMIN_CLIENT: &str = "client.admin";
/// The journal entries that have a value only while the tool is running.
const IN_PROGRESS_ENTRIES: [&str; 4] = ["live_swap", "lockbox", "noout_owned", "preferred_cipher_was"];

/// The state of the key migration.
#[derive(Debug, Default)]
pub(super) struct Keys {
    /// Whether a daemon or an internal client has an old key, or service tickets use the old type.
    pub(super) has_old_daemon_keys: bool,
    /// Whether the migration tool was interrupted.
    pub(super) is_interrupted: bool,
    /// The users of Proxmox VE storages that have only an old key.
    pub(super) storage_users: Vec<String>,
    /// The other clients that have only an old key.
    pub(super) other_clients: Vec<String>,
    /// Old lockbox keys of OSDs that no longer exist. `pveceph osd destroy` leaves them behind, and the tool does not
    /// replace them.
    pub(super) orphans: Vec<String>,
    /// The clients that have been given a new key, but for which the administrator has not yet confirmed that the key
    /// is in use.
    pub(super) unconfirmed: Vec<String>,
    /// Whether a CephFS was busy and could not be remounted with its new key.
    pub(super) has_stale_mounts: bool,
    /// Whether the monitors still accept keys of the old type.
    pub(super) allows_old_key_type: bool,
}

impl Keys {
    /// Reads the state from Ceph and the journal. Returns `None` if the monitors support only one key type.
    pub(super) fn read(node: &Node) -> anyhow::Result<Option<Self>> {
        let monitor_map = ceph_json(node, &["mon", "dump"])?;
        let Some(ticket_cipher) = monitor_map["auth_service_cipher"]["name"].as_str() else {
            return Ok(None);
        };
        let (journal, users) = (journal(node)?, users(&observe::storage_list(node)?));
        let is_unconfirmed = |name: &&String| journal["client_refresh"][name]["cleared"].is_null();
        let mut keys = Self {
            has_old_daemon_keys: ticket_cipher == OLD_KEY_TYPE,
            is_interrupted: IN_PROGRESS_ENTRIES.iter().any(|key| has_content(&journal[key]))
                || has_unfinished_rotation(&journal)
                || has_content(&journal["mon_keyring"]) && !has_content(&journal["mon_key_complete"]),
            unconfirmed: names(&journal["client_refresh"]).iter().filter(is_unconfirmed).cloned().collect(),
            has_stale_mounts: has_stale_mounts(&journal),
            allows_old_key_type: monitor_map["auth_allowed_ciphers"]
                .as_array()
                .into_iter()
                .flatten()
                .any(|cipher| cipher["name"] == OLD_KEY_TYPE),
            ..Self::default()
        };
        let (dump, osds) = (ceph_json(node, &["auth", "dump-keys"])?, ceph_json(node, &["osd", "dump"])?);
        let osds = osds["osds"].as_array().context("the Ceph OSD map contains no list of OSDs")?;
        let osd_uuids: Vec<_> = osds.iter().filter_map(|osd| osd["uuid"].as_str()).collect();
        for secret in dump["data"]["secrets"].as_array().context("Ceph did not return a list of keys")? {
            let entity_field = |key: &str| secret["entity"][key].as_str().unwrap_or_default();
            let name = format!("{}.{}", entity_field("type_str"), entity_field("id"));
            if secret["auth"]["key"]["type_str"] != OLD_KEY_TYPE
                || keys.unconfirmed.contains(&name) && is_staged(secret)
            {
                continue;
            }
            if let Some(uuid) = name.strip_prefix(LOCKBOX_PREFIX)
                && !osd_uuids.contains(&uuid)
            {
                keys.orphans.push(name);
            } else if entity_field("type_str") != "client"
                || name == CRASH_CLIENT
                || INTERNAL_CLIENT_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
            {
                keys.has_old_daemon_keys = true;
            } else if users.contains(&name) {
                keys.storage_users.push(name);
            } else {
                keys.other_clients.push(name);
            }
        }
        Ok(Some(keys))
    }

    pub(super) fn needs_daemon_step(&self) -> bool {
        self.has_old_daemon_keys || self.is_interrupted
    }
}

/// Returns the clients that have both a new and an old key. This is cheap because it only reads the journal file.
pub(crate) fn staged(node: &Node) -> anyhow::Result<Vec<String>> {
    Ok(names(&journal(node)?["staged"]))
}

fn journal(node: &Node) -> anyhow::Result<Value> {
    let Some(text) = node.pmxcfs().read(JOURNAL)? else { return Ok(Value::Null) };
    serde_json::from_str(&text).map_err(|error| anyhow!("{JOURNAL} is corrupt at line {}", error.line()))
}

/// Returns the admin user and the users of the storages backed by this cluster's own Ceph. Storages with `monhost` are
/// skipped, as they are by the migration tool.
fn users(storages: &Storages) -> Vec<String> {
    let local_storages = storages
        .iter()
        .filter(|section| ["rbd", "cephfs"].contains(&&*section.kind) && section.value("monhost").is_none());
    let configured_users =
        local_storages.filter_map(|section| section.value("username")).map(|name| format!("client.{name}"));
    configured_users.chain([ADMIN_CLIENT.to_owned()]).collect()
}

/// Returns whether the key of a daemon was saved or rotated after its migration last completed
/// (PVE/Ceph/KeyMigration.pm, `unfinished_entities`).
fn has_unfinished_rotation(journal: &Value) -> bool {
    let started_entities = [names(&journal["rotated"]), names(&journal["previous_keys"])].concat();
    started_entities
        .iter()
        .filter(|name| ["mgr.", "mds.", "osd."].iter().any(|kind| name.starts_with(kind)))
        .any(|name| {
            let started_at =
                journal["rotated"][name].as_u64().max(journal["previous_keys"][name]["saved"].as_u64());
            journal["done"][name].as_u64().is_none_or(|finished_at| Some(finished_at) < started_at)
        })
}

/// Returns whether a CephFS mount still has to be refreshed.
///
/// The record of a client remains after success. Its `pending` field lists the remaining nodes for each storage, and
/// `finished` is set at the end (PVE/Ceph/KeyMigration.pm, `mount_refresh_pending` and `mount_refresh_required`).
fn has_stale_mounts(journal: &Value) -> bool {
    journal["mount_refresh"].as_object().into_iter().flatten().any(|(client, record)| {
        let mut pending = record["pending"].as_object().into_iter().flatten();
        pending.any(|(_, nodes)| has_content(nodes))
            || record["finished"].is_null() && !journal["staged"][client].is_null()
    })
}

fn is_staged(secret: &Value) -> bool {
    secret["auth"]["pending_key"]["type_str"].as_str().is_some_and(|kind| kind != "none")
}

fn names(map: &Value) -> Vec<String> {
    map.as_object().into_iter().flatten().map(|(name, _)| name.clone()).collect()
}

/// Returns whether a journal entry has content. The tool leaves empty lists and mappings behind.
fn has_content(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Array(list) => !list.is_empty(),
        Value::Object(map) => !map.is_empty(),
        _ => true,
    }
}
