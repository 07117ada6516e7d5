//! Collects everything that a standalone node imports into a cluster for its guests, and everything that the guests
//! require of the cluster.

use std::collections::{BTreeMap, BTreeSet};

use formats::firewall_file::{self, FirewallFile};
use formats::guest_config::{self, Volume};
use formats::guest_file::{GuestFile, Heading, Part};
use formats::storages::{CONTAINER_VOLUME, Storage, Storages, VM_DISK, VM_STATE};
use host::Node;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tools::guests::Kind;

use super::definitions::{self, Definitions, Dependency};
use super::leases::{self, Lease};
use super::properties::Properties;
use super::secrets::{self, Scope};
use super::{STORAGES, firewall, jobs, obstacles, read, storages};
use crate::guests::local_config::{self, Settings};

/// The guests, storages and backup jobs that a node imports into the cluster. Files are listed by path, without their
/// content.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct GuestImport {
    /// The name of the joining node.
    pub node: String,
    /// The files of each guest: its firewall rules, then its configuration, which includes its snapshots.
    pub guests: BTreeMap<u32, Vec<String>>,
    /// The storages that guests and jobs need, by ID.
    pub(super) storages: BTreeMap<String, RequiredStorage>,
    /// The digests of these storages' secret files, by path.
    pub(super) secrets: BTreeMap<String, String>,
    /// Sections for the cluster's `jobs.cfg`, by ID.
    pub(super) jobs: BTreeMap<String, String>,
    /// Lines for the cluster's `vzdump.cron`.
    pub(super) cron: Vec<String>,
    /// The line numbers of the `cron` entries in the node's own file.
    pub(super) cron_line_numbers: Vec<usize>,
    pub(super) vzdump_defaults: Properties,
    /// The cluster-wide objects that guests refer to, by name.
    pub(super) dependencies: BTreeMap<String, Dependency>,
    /// The form in which release 1.1.0 stored the dependencies: only their names, each with the ID of a guest that uses
    /// it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(rename = "names")]
    pub(super) legacy_dependencies: BTreeMap<String, u32>,
    pub(super) leases: Vec<Lease>,
    /// The guests' entries in SDN's MAC address cache.
    pub(super) cached_macs: BTreeMap<String, Value>,
    /// Problems that prevent the node from importing its guests into any cluster.
    #[serde(rename = "faults")]
    pub problems: Vec<String>,
    /// Warnings that apply regardless of which cluster the node joins.
    pub warnings: BTreeSet<String>,
}

/// A storage that a guest or a job uses.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub(super) struct RequiredStorage {
    /// The storage's section in `storage.cfg`.
    pub section: String,
    /// The content types that are used, such as `images`.
    pub contents: BTreeSet<String>,
    /// The paths of the storage's password and key files.
    pub secrets: Vec<String>,
    /// Whether a path or another storage depends on the storage.
    pub has_other_users: bool,
}

/// The working state while an import is collected from a node.
struct Reader {
    import: GuestImport,
    storage_list: Storages,
    secrets: BTreeMap<String, String>,
    definitions: Definitions,
    macs: BTreeSet<String>,
}

impl GuestImport {
    /// Collects the import from a standalone node.
    pub fn read(node: &Node, name: &str, scope: Scope<'_>) -> anyhow::Result<Self> {
        let tasks = tools::tasks::running(node)?;
        let defaults =
            String::from_utf8_lossy(&node.read_bytes(jobs::DEFAULTS)?.unwrap_or_default()).into_owned();
        let mut reader = Reader {
            import: Self {
                node: name.to_owned(),
                problems: obstacles::node_obstacles(node, name, &tasks)?,
                vzdump_defaults: jobs::defaults(&defaults),
                ..Self::default()
            },
            storage_list: Storages::parse(&storages::for_scope(&read(node, STORAGES)?, scope)),
            secrets: secrets::digests(node, scope)?,
            definitions: definitions::read_all(node, scope)?,
            macs: BTreeSet::new(),
        };
        for guest in observe::all_guests(node)?.remove(name).unwrap_or_default() {
            reader.add_guest(node, guest.vmid, Kind::from_vmlist(&guest.kind), &tasks)?;
        }
        reader.add_jobs(node, &defaults)?;
        leases::collect(node, &mut reader.import, &reader.macs)?;
        Ok(reader.import)
    }

    /// Returns a summary of the import for use in messages.
    pub fn describe(&self) -> String {
        let cron = self.cron.first().map(|_| "vzdump.cron".to_owned());
        let lists = [
            ("guests", self.guests.keys().map(u32::to_string).collect::<Vec<_>>()),
            ("storages", self.storages.keys().cloned().collect()),
            ("backup jobs", self.jobs.keys().cloned().chain(cron).collect()),
            ("SDN leases", self.leases.iter().map(|lease| lease.address.clone()).collect()),
        ];
        let lists = lists.iter().filter(|(_, names)| !names.is_empty());
        lists.map(|(kind, names)| format!("{kind} {}", names.join(", "))).collect::<Vec<_>>().join("; ")
    }

    /// Returns the paths of all files that are imported unchanged.
    pub(super) fn files(&self) -> impl Iterator<Item = &String> {
        self.guests.values().flatten().chain(self.storages.values().flat_map(|storage| &storage.secrets))
    }

    /// Returns the subset of `settings` that is not imported.
    pub fn not_imported(&self, settings: &Settings) -> Settings {
        let mut imported: BTreeSet<_> = self.files().map(|path| format!("file {path}")).collect();
        imported.extend(self.storages.keys().map(|id| format!("storage {id}")));
        imported.extend(self.jobs.keys().map(|id| format!("job {id}")));
        imported.extend(self.cron_line_numbers.iter().copied().map(local_config::cron_job));
        let mut remaining = settings.clone();
        remaining.retain(|name, _| !imported.contains(name));
        remaining
    }
}

impl Reader {
    fn add_guest(
        &mut self,
        node: &Node,
        vmid: u32,
        kind: Kind,
        tasks: &[tools::tasks::Task],
    ) -> anyhow::Result<()> {
        let path = format!("/etc/pve/nodes/{}/{}/{vmid}.conf", self.import.node, kind.directory());
        let file = GuestFile::parse(kind, &read(node, &path)?);
        let referrer = format!("its guest {vmid}");
        let lock = file.current().value("lock");
        self.import.problems.extend(lock.and_then(|lock| obstacles::lock_obstacle(vmid, kind, lock, tasks)));
        for part in file.parts() {
            let names = definitions::references(part.settings());
            match &part.heading {
                Heading::Current | Heading::Pending => self.depend_on(names, &referrer, false),
                Heading::Special => continue,
                // A snapshot cannot be edited and matters only after a rollback, so a mismatch is only a warning.
                Heading::Snapshot(snapshot) => {
                    self.depend_on(names, &format!("the snapshot {snapshot} of {referrer}"), true)
                }
            }
            self.add_volumes(kind, part);
            for (_, value) in part.settings() {
                self.add_paths(value, &referrer);
            }
        }
        let firewall_path = firewall_file::guest_path(vmid);
        let rules = read(node, &firewall_path)?;
        let rules = FirewallFile::parse(firewall_file::Scope::Guest, &rules);
        self.depend_on(firewall::references(&rules), &referrer, false);
        if rules.is_enabled() {
            self.depend_on([firewall::DATACENTER.to_owned()], &referrer, false);
            self.depend_on(firewall::IMPLICIT.map(str::to_owned), &referrer, true);
        }
        let firewall_path = node.pmxcfs().exists(&firewall_path)?.then_some(firewall_path);
        self.import.guests.insert(vmid, firewall_path.into_iter().chain([path]).collect());
        Ok(())
    }

    /// Adds the storages and MAC addresses that one section of a guest's configuration uses.
    fn add_volumes(&mut self, kind: Kind, part: &Part) {
        let config = guest_config::interpret(part);
        let disk_content = if kind == Kind::Lxc { CONTAINER_VOLUME } else { VM_DISK };
        for Volume { storage, is_image, .. } in config.volumes.iter().chain(&config.inactive_volumes) {
            self.require(storage, Some(if *is_image { "iso" } else { disk_content }));
        }
        let storage_of = |volume: &'_ str| volume.split(':').next().unwrap_or_default().to_owned();
        for file in config.snippets.iter().chain(&config.hook_script) {
            self.require(&storage_of(file), Some("snippets"));
        }
        for (_, value) in part.settings().filter(|(key, _)| ["vmstate", "vmstatestorage"].contains(key)) {
            self.require(&storage_of(value), Some(VM_STATE));
        }
        self.macs.extend(config.addresses);
    }

    fn add_jobs(&mut self, node: &Node, defaults_file: &str) -> anyhow::Result<()> {
        let mut job_settings = jobs::collect(node, &mut self.import)?;
        let defaults = self.import.vzdump_defaults.clone();
        if !job_settings.is_empty() && !read(node, "/etc/pve/notifications.cfg")?.trim().is_empty() {
            self.import.warnings.insert(
                "its backup jobs will use the cluster's notification targets and matchers instead of this node's: \
                 check them under Datacenter, Notifications"
                    .to_owned(),
            );
        }
        // Manual backups use the defaults too.
        job_settings.extend(defaults.contains_key("storage").then(|| defaults.clone()));
        for job in job_settings {
            for (id, content) in jobs::storages_of(&job, &defaults) {
                self.require(&id, Some(content));
            }
            for value in job.values() {
                self.add_paths(value, "one of its backup jobs");
            }
        }
        self.add_paths(defaults_file, jobs::DEFAULTS);
        Ok(())
    }

    /// Checks the paths in a configuration, such as bind mounts. A path on a storage that Proxmox VE mounts makes that
    /// storage required, and a path in `/etc/pve` causes a warning.
    fn add_paths(&mut self, text: &str, referrer: &str) {
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let words = lines.flat_map(|line| line.split([' ', '\t', ',', '=', ':', '"', '\'']));
        for path in words.filter(|word| word.starts_with('/')).map(std::path::Path::new) {
            if path.starts_with("/etc/pve") {
                let path = path.display();
                self.import.warnings.insert(format!(
                    "{referrer} refers to {path}, but the join replaces /etc/pve with the cluster's: copy the required \
                     files there afterwards"
                ));
            }
            let contains_path =
                |storage: &&Storage| storage.mount_point().is_some_and(|mount| path.starts_with(mount));
            for id in self
                .storage_list
                .iter()
                .filter(contains_path)
                .map(|storage| storage.id.clone())
                .collect::<Vec<_>>()
            {
                self.require(&id, None);
            }
        }
    }

    /// Adds a storage to the import, along with any storages that it is based on.
    fn require(&mut self, id: &str, content: Option<&str>) {
        if !self.import.storages.contains_key(id) {
            // A guest may still refer to an image on a storage that has been removed.
            let Some(section) = self.storage_list.get(id).cloned() else { return };
            let mut secrets = self.secrets.clone();
            secrets.retain(|path, _| secrets::belongs_to(path, &section));
            let storage = RequiredStorage {
                section: section.to_string(),
                contents: BTreeSet::new(),
                secrets: secrets.keys().cloned().collect(),
                has_other_users: false,
            };

            self.import.storages.insert(id.to_owned(), storage);
            self.import.secrets.extend(secrets);
            if let Some(base) = section.base() {
                self.require(base, None);
            }
            self.add_paths(section.value("path").unwrap_or_default(), &format!("its storage {id}"));
            // A mounted storage contains its own path.
            self.import.storages.entry(id.to_owned()).and_modify(|storage| storage.has_other_users = false);
        }
        if let Some(storage) = self.import.storages.get_mut(id) {
            storage.contents.extend(content.map(str::to_owned));
            storage.has_other_users |= content.is_none();
        }
    }

    /// Adds objects as dependencies, along with the objects that they refer to.
    fn depend_on(&mut self, names: impl IntoIterator<Item = String>, referrer: &str, is_advisory: bool) {
        let mut pending = Vec::from_iter(names);
        while let Some(name) = pending.pop() {
            if self
                .import
                .dependencies
                .get(&name)
                .is_some_and(|existing| is_advisory || !existing.is_advisory)
            {
                continue;
            }
            let local_definition = self.definitions.get(&name);
            pending.extend(local_definition.into_iter().flat_map(|definition| definition.references.clone()));
            let definition = local_definition.map(|definition| definition.properties.clone());
            // The entry of a directory mapping contains a path, which may require a storage.
            let entry = definition
                .as_ref()
                .and_then(|properties| properties.get(&format!("map {}", self.import.node)));
            self.add_paths(entry.map_or("", String::as_str), &name);
            self.import
                .dependencies
                .insert(name, Dependency { referrer: referrer.to_owned(), definition, is_advisory });
        }
    }
}
