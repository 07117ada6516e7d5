//! Makes a node's pool available as a storage. Replication needs a storage of the same ID on every node, so each node adds
//! itself to one shared definition.

use std::time::Duration;

use anyhow::{bail, ensure};
use formats::storages::{Storage, Storages};
use host::{Cmd, Deadline, Node};
use tools::pvesh::{self, Change};

/// The pool and the dataset for guests that the Proxmox VE installer creates.
const INSTALLER_POOL: (&str, &str) = ("rpool", "rpool/data");
const TIMEOUT: Duration = Duration::from_secs(60);

/// The storage that a node should have.
pub(crate) struct Request<'a> {
    pub(crate) own_name: &'a str,
    pub(crate) pool: &'a str,
    /// The storage's ID, if the user has chosen one.
    pub(crate) id: Option<&'a str>,
}

/// What is missing.
pub(crate) struct Plan {
    /// The storage's ID.
    pub(crate) id: String,
    /// A dataset that the storage needs, and that does not exist yet.
    dataset: Option<String>,
    change: Option<Change>,
    /// Whether the administrator has disabled the storage.
    pub(crate) is_disabled: bool,
}

impl Plan {
    pub(crate) fn descriptions(&self) -> Vec<String> {
        let dataset = self.dataset.iter().map(|dataset| format!("create dataset {dataset}"));
        dataset.chain(self.change.iter().map(|change| change.description.clone())).collect()
    }
}

impl Request<'_> {
    fn is_on_pool(&self, storage: &Storage) -> bool {
        storage.zfs_pool().and_then(|dataset| dataset.split('/').next()) == Some(self.pool)
    }

    fn includes_node(&self, storage: &Storage) -> bool {
        storage.nodes().is_none_or(|nodes| nodes.contains(&self.own_name))
    }

    /// Returns the existing storage to use, or `None` if there is none yet.
    fn select<'s>(&self, storages: &'s Storages) -> anyhow::Result<Option<&'s Storage>> {
        let on_pool = Vec::from_iter(storages.iter().filter(|storage| self.is_on_pool(storage)));
        let named = storages.get(self.id.unwrap_or(self.pool));
        if self.id.is_none() && !on_pool.is_empty() {
            let own = on_pool.iter().copied().find(|storage| self.includes_node(storage));
            let only = on_pool.first().copied().filter(|_| on_pool.len() == 1);
            return match own.or(only).or(named.filter(|storage| self.is_on_pool(storage))) {
                None => bail!(
                    "pool {} has several storages: set pve_zfs_storage to the one that this node should use",
                    self.pool
                ),
                storage => Ok(storage),
            };
        }
        if let Some(storage) = named.filter(|storage| !self.is_on_pool(storage)) {
            bail!(
                "the storage {} exists, but is not on pool {}: set pve_zfs_storage to another ID",
                storage.id,
                self.pool
            );
        }
        Ok(named)
    }

    /// Plans the changes. `has_dataset` tells whether a dataset below the pool will exist once the pool is there.
    pub(crate) fn plan(
        &self,
        node: &Node,
        has_dataset: impl Fn(&str) -> anyhow::Result<bool>,
    ) -> anyhow::Result<Plan> {
        let (storages, own_name) = (observe::storage_list(node)?, self.own_name);
        let Some(storage) = self.select(&storages)? else {
            let id = self.id.unwrap_or(self.pool);
            let is_installed = self.pool == INSTALLER_POOL.0 && has_dataset(INSTALLER_POOL.1)?;
            let change = Change::new(format!("add {own_name} to the new storage {id}"), "create", "/storage");
            let change = change.with("storage", id).with("type", "zfspool");
            let change = change.with("pool", if is_installed { INSTALLER_POOL.1 } else { self.pool });
            let change = change.with("content", "images,rootdir").with("sparse", "1").with("nodes", own_name);
            return Ok(Plan { id: id.to_owned(), dataset: None, change: Some(change), is_disabled: false });
        };
        let (id, dataset) = (storage.id.clone(), storage.zfs_pool().unwrap_or(self.pool));
        let change = storage.nodes().filter(|_| !self.includes_node(storage)).map(|nodes| {
            let change =
                Change::new(format!("add {own_name} to storage {id}"), "set", format!("/storage/{id}"));
            change.with("nodes", [&nodes[..], &[own_name]].concat().join(","))
        });
        let dataset = (dataset != self.pool && !has_dataset(dataset)?).then(|| dataset.to_owned());
        Ok(Plan { id, dataset, change, is_disabled: !storage.is_enabled() })
    }

    /// Makes the changes that are missing now that the pool exists.
    pub(crate) fn apply(&self, node: &Node, deadline: Deadline) -> anyhow::Result<()> {
        let plan = || self.plan(node, |dataset| exists(node, dataset));
        if let Some(dataset) = plan()?.dataset {
            node.run_ok(&Cmd::new("zfs", ["create", "-p", &dataset], TIMEOUT))?;
        }
        // Another node may be adding itself at the same time, and each writes the whole list of nodes.
        let _lock = operation::cluster_lock::ClusterLock::acquire(node, "sddc-pve-zfs-storage", deadline)?;
        pvesh::apply(node, deadline, || Ok(Vec::from_iter(plan()?.change)))
    }
}

/// Returns whether a dataset exists on this node.
pub(crate) fn exists(node: &Node, dataset: &str) -> anyhow::Result<bool> {
    let output = node.run(&Cmd::new("zfs", ["list", "-H", "-o", "name", dataset], TIMEOUT))?;
    ensure!(
        output.is_success() || output.stderr.contains("does not exist"),
        "cannot look up {dataset}: {}",
        output.tail()
    );
    Ok(output.is_success())
}
