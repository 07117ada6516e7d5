//! Checks what the product claims against the world: that an operation was rolled back, that a cluster is healthy, or
//! that a run changed nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use crate::faults::TEMPORARY_FILE;
use crate::node::corosync::Config;
use crate::node::pmxcfs::{DATABASE, MOUNT_POINT, SHARED_CONF};
use crate::node::tree::descendants;
use crate::world::World;

const JOURNALS: &str = "/var/lib/sddc-pve/operations/";
/// Snapshots contain keys, so they must not outlive their operation.
const SNAPSHOTS: &str = "/var/lib/sddc-pve/snapshots";
/// The directories whose files make up a node's configuration, in addition to pmxcfs.
const CONFIGURATION_DIRECTORIES: [&str; 2] = ["/etc", "/root"];
/// Parts of the paths that are not configuration: locks, the markers that validations exchange, and the temporary files
/// that the tools of Proxmox VE leave behind when they are interrupted.
const TRANSIENT: [&str; 3] = ["/etc/pve/priv/lock", "/etc/pve/priv/sddc-pve-seen", ".tmp."];
/// The directory for the collection's records. It may stay after a rollback, but a new file in it may not.
const RECORDS: &str = "/etc/pve/priv/sddc-pve";

/// The content of a node's configuration files, by path.
#[derive(Clone)]
pub struct Configuration(BTreeMap<Arc<str>, Arc<[u8]>>);

impl Configuration {
    /// Returns the paths that were added, changed or removed since an earlier time.
    pub fn changes_since<'a>(&'a self, before: &'a Self) -> Vec<&'a str> {
        let removed = before.0.keys().filter(|path| !self.0.contains_key(*path));
        let written = self.0.iter().filter(|(path, data)| before.0.get(*path) != Some(data));
        written.map(|(path, _)| path).chain(removed).map(|path| &**path).collect()
    }
}

impl World {
    pub fn configuration(&self, node: usize) -> Configuration {
        let running = self.pmxcfs(node).map(|pmxcfs| &pmxcfs.database);
        let stored = running.is_none().then(|| self.database_in(&self.text(node, DATABASE)?)).flatten();
        let local = CONFIGURATION_DIRECTORIES.map(|path| descendants(&self.nodes[node].disk.tree, path));
        let shared = running.or(stored.as_ref()).map(|database| descendants(&database.tree, MOUNT_POINT));
        let entries = local.into_iter().chain(shared).flatten().filter(|(path, _)| is_configuration(path));
        Configuration(entries.map(|(path, entry)| (path.clone(), entry.data.clone())).collect())
    }

    /// Returns something that an interrupted run has left behind, and that a successful run should have cleaned up.
    pub fn leftover(&self) -> Option<String> {
        self.nodes.iter().find_map(|machine| {
            let mut journals =
                descendants(&machine.disk.tree, JOURNALS).filter(|(path, _)| path.ends_with(".json"));
            let unfinished = journals.find(|(_, entry)| state_of(&entry.text()) == "running");
            let (path, _) = unfinished.or_else(|| descendants(&machine.disk.tree, SNAPSHOTS).next())?;
            Some(format!("{path} on {} belongs to an unfinished operation", machine.name))
        })
    }

    /// Examines the summary of `site`. A cluster that it calls healthy must be so, unless a fault has struck since the
    /// validation began.
    pub fn check_summary(&mut self, node: usize, summary: &str) {
        if !summary.ends_with(" is healthy.") || self.last_fault_task >= self.last_validation_task {
            return;
        }
        let problem = match self.text(node, SHARED_CONF).as_deref().and_then(Config::parse) {
            None => Some("it has no corosync.conf".to_owned()),
            Some(config) => {
                let is_listed = |node: &usize| config.member(&self.nodes[*node].name).is_some();
                let links: Vec<_> =
                    config.members.iter().take(1).flat_map(|member| member.links.keys().copied()).collect();
                self.cluster_problem(&(0..self.nodes.len()).filter(is_listed).collect::<Vec<_>>(), &links)
            }
        };
        problem
            .into_iter()
            .for_each(|problem| self.violate(format!("the cluster was called healthy, but {problem}")));
    }

    /// Examines a file that has just been written. When the journal of an operation first says that it was rolled back,
    /// the node's configuration must be the one from before the operation.
    pub fn check_rollback(&mut self, node: usize, path: &str) {
        if !path.starts_with(JOURNALS) {
            return;
        }
        let key = (node, path.to_owned());
        if !self.before_operations.contains_key(&key) {
            self.before_operations.insert(key.clone(), self.configuration(node));
        }
        let text = self.text(node, path).unwrap_or_default();
        // Most writes only record a step, and need not be parsed.
        if text.contains("rolled_back") && state_of(&text) == "rolled_back" {
            let now = self.configuration(node);
            let changes = now.changes_since(&self.before_operations[&key]).join(", ");
            // A rollback may also remove what a failed attempt had left behind.
            let is_before_failure = self.before_operations.iter().any(|((other, journal), before)| {
                *other == node
                    && state_of(&self.text(node, journal).unwrap_or_default()) == "failed"
                    && now.changes_since(before).is_empty()
            });
            if !changes.is_empty() && !is_before_failure {
                self.violate(format!("the operation {path} was rolled back, but changed {changes}"));
            }
        }
    }
}

/// Whether a file is part of a node's configuration. The collection's temporary files are exempt only in pmxcfs, where a
/// node that has lost quorum cannot remove them.
fn is_configuration(path: &str) -> bool {
    let is_shared_temp_file = path.starts_with(MOUNT_POINT) && path.contains(TEMPORARY_FILE);
    path != RECORDS && !is_shared_temp_file && !TRANSIENT.iter().any(|part| path.contains(part))
}

fn state_of(journal: &str) -> Value {
    serde_json::from_str::<Value>(journal).unwrap_or_default()["state"].take()
}
