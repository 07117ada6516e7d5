//! Which keys of Ceph are of the old type, and how far Proxmox's program has come with them. Reads no secret from Ceph.

use anyhow::{Context, anyhow};
use formats::section_config::sections;
use host::Node;
use serde_json::Value;

use crate::ceph_json;

/// Where Proxmox's program notes its progress (PVE/Ceph/KeyMigration.pm). It stays after the end, and has old secrets.
pub(crate) const JOURNAL: &str = "/etc/pve/priv/cephx-key-migration.json";
/// The old type.
const OLD: &str = "aes";
/// The prefix of the client that unlocks an encrypted OSD. The OSD's uuid follows.
const LOCKBOX: &str = "client.osd-lockbox.";
/// Clients that are part of the cluster, by how they begin.
const OWN: [&str; 2] = ["client.bootstrap-", LOCKBOX];
const CRASH: &str = "client.crash";
const ADMIN: &str = "client.admin";
/// Entries of the journal that are there only while the program is at work.
const AT_WORK: [&str; 4] = ["live_swap", "lockbox", "noout_owned", "preferred_cipher_was"];

/// The state of the keys.
#[derive(Debug, Default)]
pub(super) struct Keys {
    /// A daemon or one of the cluster's own clients has an old key, or tickets are made with one.
    pub(super) has_old_daemons: bool,
    /// The program was cut off.
    pub(super) is_interrupted: bool,
    /// Users of Proxmox VE's storages that have only an old key.
    pub(super) of_storages: Vec<String>,
    /// Other clients that have only an old key.
    pub(super) of_others: Vec<String>,
    /// Old lockbox keys of OSDs that no longer exist. `pveceph osd destroy` leaves them, and the program does not replace them.
    pub(super) orphans: Vec<String>,
    /// Clients with a new key, of which nobody has said yet that all use it.
    pub(super) unconfirmed: Vec<String>,
    /// A CephFS was busy when it should have been mounted with its new key.
    pub(super) has_stale_mounts: bool,
    /// Monitors let old keys in.
    pub(super) allows_old: bool,
}

impl Keys {
    /// `None` where the monitors know only one type.
    pub(super) fn look(node: &Node) -> anyhow::Result<Option<Self>> {
        let map = ceph_json(node, &["mon", "dump"])?;
        let Some(tickets) = map["auth_service_cipher"]["name"].as_str() else { return Ok(None) };
        let (journal, users) =
            (journal(node)?, users(&node.pmxcfs().read("/etc/pve/storage.cfg")?.unwrap_or_default()));
        let is_open = |name: &&String| journal["client_refresh"][name]["cleared"].is_null();
        let mut keys = Self {
            has_old_daemons: tickets == OLD,
            is_interrupted: AT_WORK.iter().any(|key| is_filled(&journal[key]))
                || has_unfinished(&journal)
                || is_filled(&journal["mon_keyring"]) && !is_filled(&journal["mon_key_complete"]),
            unconfirmed: names(&journal["client_refresh"]).iter().filter(is_open).cloned().collect(),
            has_stale_mounts: has_stale_mounts(&journal),
            allows_old: map["auth_allowed_ciphers"]
                .as_array()
                .into_iter()
                .flatten()
                .any(|one| one["name"] == OLD),
            ..Self::default()
        };
        let (dump, osds) = (ceph_json(node, &["auth", "dump-keys"])?, ceph_json(node, &["osd", "dump"])?);
        let osds = osds["osds"].as_array().context("Ceph's OSD map has no list of OSDs")?;
        let osd_uuids = Vec::from_iter(osds.iter().filter_map(|osd| osd["uuid"].as_str()));
        for secret in dump["data"]["secrets"].as_array().context("Ceph lists no keys")? {
            let text = |key: &str| secret["entity"][key].as_str().unwrap_or_default();
            let name = format!("{}.{}", text("type_str"), text("id"));
            if secret["auth"]["key"]["type_str"] != OLD
                || keys.unconfirmed.contains(&name) && is_staged(secret)
            {
                continue;
            }
            if let Some(uuid) = name.strip_prefix(LOCKBOX)
                && !osd_uuids.contains(&uuid)
            {
                keys.orphans.push(name);
            } else if text("type_str") != "client"
                || name == CRASH
                || OWN.iter().any(|own| name.starts_with(own))
            {
                keys.has_old_daemons = true;
            } else if users.contains(&name) {
                keys.of_storages.push(name);
            } else {
                keys.of_others.push(name);
            }
        }
        Ok(Some(keys))
    }

    pub(super) fn are_daemons_due(&self) -> bool {
        self.has_old_daemons || self.is_interrupted
    }
}

/// Clients that have a new key beside the old one. Costs a look for a file.
pub(crate) fn staged(node: &Node) -> anyhow::Result<Vec<String>> {
    Ok(names(&journal(node)?["staged"]))
}

fn journal(node: &Node) -> anyhow::Result<Value> {
    let Some(text) = node.pmxcfs().read(JOURNAL)? else { return Ok(Value::Null) };
    serde_json::from_str(&text).map_err(|error| anyhow!("{JOURNAL} is damaged in line {}", error.line()))
}

/// The administrator, and those that storages of the cluster's own Ceph name. The program leaves out a storage with `monhost`.
fn users(storages: &str) -> Vec<String> {
    let own = sections(storages)
        .filter(|one| ["rbd", "cephfs"].contains(&one.kind) && one.value("monhost").is_none());
    let named = own.filter_map(|one| one.value("username")).map(|name| format!("client.{name}"));
    named.chain([ADMIN.to_owned()]).collect()
}

/// Whether the key of a daemon was saved or replaced after it was last done (PVE/Ceph/KeyMigration.pm, `unfinished_entities`).
fn has_unfinished(journal: &Value) -> bool {
    let begun = [names(&journal["rotated"]), names(&journal["previous_keys"])].concat();
    begun.iter().filter(|name| ["mgr.", "mds.", "osd."].iter().any(|kind| name.starts_with(kind))).any(
        |name| {
            let began =
                journal["rotated"][name].as_u64().max(journal["previous_keys"][name]["saved"].as_u64());
            journal["done"][name].as_u64().is_none_or(|done| Some(done) < began)
        },
    )
}

/// Whether a CephFS mount is still to be refreshed. A client's record stays after success; `pending` lists the nodes of each storage
/// that are left, and `finished` is set at the end (PVE/Ceph/KeyMigration.pm, `mount_refresh_pending` and `mount_refresh_required`).
fn has_stale_mounts(journal: &Value) -> bool {
    journal["mount_refresh"].as_object().into_iter().flatten().any(|(client, record)| {
        let mut pending = record["pending"].as_object().into_iter().flatten();
        pending.any(|(_, nodes)| is_filled(nodes))
            || record["finished"].is_null() && !journal["staged"][client].is_null()
    })
}

fn is_staged(secret: &Value) -> bool {
    secret["auth"]["pending_key"]["type_str"].as_str().is_some_and(|kind| kind != "none")
}

fn names(map: &Value) -> Vec<String> {
    map.as_object().into_iter().flatten().map(|(name, _)| name.clone()).collect()
}

/// The program leaves empty lists and mappings behind.
fn is_filled(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Array(list) => !list.is_empty(),
        Value::Object(map) => !map.is_empty(),
        _ => true,
    }
}
