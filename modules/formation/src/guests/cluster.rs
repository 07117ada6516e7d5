//! The cluster resources that a joining node's guests could conflict with, and their state after an import. The plan
//! and the join itself use the same function to detect conflicts.

use std::collections::BTreeMap;

use formats::etc_pve::{self, Mention, Subject};
use host::Node;
use serde::{Deserialize, Serialize};

use super::id_policy::IdPolicy;
use super::leases::{self, IPAM, MAC_CACHE};
use super::properties::Properties;
use super::secrets::{self, Scope};
use super::{CRON, GuestImport, JOBS, STORAGES, definitions, jobs, read, storages};

/// The resources of a cluster, or of the node that will create the cluster.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct ClusterResources {
    /// The node that owns each guest, by guest ID.
    pub(super) guests: BTreeMap<u32, String>,
    /// HA resources, replication jobs and firewall files that refer to unused guest IDs. They would apply to a new
    /// guest with that ID.
    pub(super) orphans: BTreeMap<u32, Vec<String>>,
    /// Permissions, pool memberships and HA rules that refer to unused guest IDs.
    pub(super) grants: BTreeMap<u32, Vec<String>>,
    /// The restrictions on the IDs of new guests, if the cluster enforces any.
    pub(super) id_policy: Option<IdPolicy>,
    /// The content of `storage.cfg`.
    pub(super) storages: String,
    /// The digests of the storages' secret files, by path.
    pub(super) secrets: BTreeMap<String, String>,
    /// The content of `jobs.cfg`.
    pub(super) jobs: String,
    /// The content of `vzdump.cron`.
    pub(super) cron: String,
    /// The state of SDN's built-in IPAM.
    pub(super) ipam: String,
    /// SDN's MAC address cache.
    pub(super) mac_cache: String,
    /// The objects that guests can refer to, by name.
    pub(super) definitions: BTreeMap<String, Properties>,
}

/// The outcome of comparing an import with a cluster.
#[derive(Debug, Default)]
pub struct Assessment {
    /// Reasons to refuse the join, each with its remedy.
    pub conflicts: Vec<String>,
    /// Consequences of the import that do not prevent the join.
    pub warnings: Vec<String>,
    /// Jobs that were added disabled because of a conflict.
    pub(super) disabled_jobs: Vec<String>,
}

impl ClusterResources {
    /// Reads the resources from this node's `/etc/pve`.
    pub fn read(node: &Node, scope: Scope<'_>) -> anyhow::Result<Self> {
        let mut guests = BTreeMap::new();
        for (name, node_guests) in observe::all_guests(node)? {
            guests.extend(node_guests.into_iter().map(|guest| (guest.vmid, name.clone())));
        }
        let definitions = definitions::read_all(node, scope)?.into_iter();
        let [orphans, grants] = guest_settings(node)?.map(|settings| by_unused_id(settings, &guests));
        Ok(Self {
            orphans,
            grants,
            guests,
            id_policy: IdPolicy::read(node)?,
            storages: storages::for_scope(&read(node, STORAGES)?, scope),
            secrets: secrets::digests(node, scope)?,
            jobs: read(node, JOBS)?,
            cron: read(node, CRON)?,
            ipam: read(node, IPAM)?,
            mac_cache: read(node, MAC_CACHE)?,
            definitions: definitions.map(|(name, definition)| (name, definition.properties)).collect(),
        })
    }

    /// Adds a node's import to the resources, skipping anything that conflicts or is already present.
    pub fn add(&mut self, import: &GuestImport) -> Assessment {
        let name = &import.node;
        let mut conflicts = import.problems.clone();
        let mut warnings = Vec::from_iter(import.warnings.clone());
        for vmid in import.guests.keys() {
            let id_policy = self.id_policy.as_ref().filter(|_| !self.guests.contains_key(vmid));
            conflicts.extend(id_policy.and_then(|policy| policy.conflict(*vmid)));
            if let Some(owner) = self.guests.insert(*vmid, name.clone()) {
                conflicts.push(format!(
                    "the ID of its guest {vmid} is in use on {owner}: back up one of the two guests and restore it \
                     under a free ID"
                ));
            }
            conflicts.extend(self.orphans.get(vmid).into_iter().flatten().map(|orphan| {
                format!("the cluster still has {orphan} from a former guest, which would apply to this node's guest \
                     {vmid}: remove it from the cluster")
            }));
            let grants = self.grants.get(vmid).into_iter().flatten();
            warnings.extend(
                grants.map(|grant| format!("the cluster's {grant} will apply to this node's guest {vmid}")),
            );
        }
        let mut conflicting = Vec::new();
        for (id, storage) in &import.storages {
            match storages::add(self, import, storage) {
                Ok(storage_warnings) => warnings.extend(storage_warnings),
                Err(conflict) => {
                    conflicts.push(conflict);
                    conflicting.push(id.as_str());
                }
            }
        }
        for (object, dependency) in &import.dependencies {
            let mismatch = definitions::mismatch(object, dependency, self.definitions.get(object), name);
            if dependency.is_advisory { warnings.extend(mismatch) } else { conflicts.extend(mismatch) }
        }
        for (object, vmid) in &import.legacy_dependencies {
            if !definitions::has_legacy_name(&self.definitions, object) {
                conflicts.push(format!(
                    "its guest {vmid} depends on {object}, which the cluster does not have: define it there, or change the guest"
                ));
            }
        }
        conflicts.extend(leases::add(self, import));
        warnings.extend(jobs::pruning_warnings(self, import));
        Assessment { conflicts, warnings, disabled_jobs: jobs::add(self, import, &conflicting) }
    }

    /// Returns the files that differ in `after`, each as its path, old content and new content, for use in a diff.
    /// Secrets are redacted.
    pub fn changes(&self, after: &Self) -> Vec<(&'static str, String, String)> {
        let redact = |path: &str, text: &str| match path {
            STORAGES => storages::redacted(text),
            _ => text.to_owned(),
        };
        let changed = self.files().into_iter().zip(after.files()).filter(|(before, after)| before != after);
        changed
            .map(|((path, before), (_, after))| (path, redact(path, before), redact(path, after)))
            .collect()
    }

    /// Returns the path and content of each file that an import edits.
    pub(super) fn files(&self) -> [(&'static str, &str); 5] {
        [
            (STORAGES, &self.storages),
            (IPAM, &self.ipam),
            (MAC_CACHE, &self.mac_cache),
            (JOBS, &self.jobs),
            (CRON, &self.cron),
        ]
    }
}

/// Returns the settings that refer to a guest ID but are stored outside the guest's configuration, as pairs of ID and
/// description: first those that exist only for that guest, and then those that list it.
fn guest_settings(node: &Node) -> anyhow::Result<[Vec<(String, String)>; 2]> {
    let mut own = Vec::new();
    let mut listing = Vec::new();
    // `jobs` determines what the cluster's backup jobs mean for the guests.
    for path in observe::etc_pve::files(node)?.iter().filter(|path| ![JOBS, CRON].contains(&path.as_str())) {
        let owner = etc_pve::owner(path, Subject::Guest)
            .filter(|_| etc_pve::kind(path) != Some(etc_pve::Kind::GuestConfig));
        own.extend(owner.map(|vmid| (vmid.to_owned(), format!("the file {path}"))));
        for Mention { entry, value } in observe::etc_pve::mentions(node, path, &[Subject::Guest])? {
            let (kind, id) = entry.split_once(' ').unwrap_or_default();
            match path.as_str() {
                "/etc/pve/ha/resources.cfg" => own.push((value, format!("the HA resource {kind}:{id}"))),
                formats::replication::JOBS => own.push((value, format!("the replication job {id}"))),
                formats::user_config::PATH => listing.push((value, entry)),
                _ => listing.push((value, format!("{entry} in {path}"))),
            }
        }
    }
    Ok([own, listing])
}

fn by_unused_id(
    settings: Vec<(String, String)>,
    guests: &BTreeMap<u32, String>,
) -> BTreeMap<u32, Vec<String>> {
    let mut by_id = BTreeMap::<u32, Vec<String>>::new();
    for (id, description) in settings {
        if let Some(vmid) = id.parse().ok().filter(|vmid| !guests.contains_key(vmid)) {
            by_id.entry(vmid).or_default().push(description);
        }
    }
    by_id
}
