//! Makes a node's pool available as a storage. Replication needs a storage of the same ID on every node, so each node adds
//! itself to one shared definition.

use std::time::Duration;

use anyhow::{bail, ensure};
use formats::storages::{Storage, Storages};
use host::{Cmd, Deadline, Node};
use tools::pvesh::{self, Change};
use tools::zpool::{self, import::PoolDataset};

use crate::layout;

/// The pool and the dataset for guests that the Proxmox VE installer creates.
pub(crate) const INSTALLER_POOL: (&str, &str) = ("rpool", "rpool/data");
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
    /// The dataset below which the storage keeps its volumes.
    pub(crate) dataset: String,
    lacks_dataset: bool,
    change: Option<Change>,
    /// Whether the administrator has disabled the storage.
    pub(crate) is_disabled: bool,
}

impl Plan {
    pub(crate) fn descriptions(&self) -> Vec<String> {
        let dataset = self.lacks_dataset.then(|| format!("create dataset {}", self.dataset));
        dataset.into_iter().chain(self.change.iter().map(|change| change.description.clone())).collect()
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
        let on_pool: Vec<_> = storages.iter().filter(|storage| self.is_on_pool(storage)).collect();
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

    /// Plans the changes, given the datasets that exist once the pool is there.
    pub(crate) fn plan(&self, storages: &Storages, datasets: &[PoolDataset]) -> anyhow::Result<Plan> {
        let own_name = self.own_name;
        let has_dataset =
            |name: &str| name == self.pool || datasets.iter().any(|dataset| dataset.name == name);
        let Some(storage) = self.select(storages)? else {
            let id = self.id.unwrap_or(self.pool);
            ensure!(
                layout::ensure_valid_name(id).is_ok(),
                "Proxmox VE does not accept {id:?} as the ID of a storage: set pve_zfs_storage to another ID"
            );
            let is_installed = self.pool == INSTALLER_POOL.0 && has_dataset(INSTALLER_POOL.1);
            let dataset = if is_installed { INSTALLER_POOL.1 } else { self.pool };
            let change = Change::new(format!("add {own_name} to the new storage {id}"), "create", "/storage");
            let change = change.with("storage", id).with("type", "zfspool").with("pool", dataset);
            let change = change.with("content", "images,rootdir").with("sparse", "1").with("nodes", own_name);
            return Ok(Plan {
                id: id.to_owned(),
                dataset: dataset.to_owned(),
                lacks_dataset: false,
                change: Some(change),
                is_disabled: false,
            });
        };
        let (id, dataset) = (storage.id.clone(), storage.zfs_pool().unwrap_or(self.pool));
        let change = storage.nodes().filter(|_| !self.includes_node(storage)).map(|nodes| {
            let change =
                Change::new(format!("add {own_name} to storage {id}"), "set", format!("/storage/{id}"));
            change.with("nodes", [&nodes[..], &[own_name]].concat().join(","))
        });
        Ok(Plan {
            id,
            dataset: dataset.to_owned(),
            lacks_dataset: !has_dataset(dataset),
            change,
            is_disabled: !storage.is_enabled(),
        })
    }

    /// Makes the changes that are missing now that the pool exists.
    pub(crate) fn apply(&self, node: &Node, deadline: Deadline) -> anyhow::Result<()> {
        let datasets = zpool::import::datasets(node, self.pool)?;
        let plan = || self.plan(&observe::storage_list(node)?, &datasets);
        if let Plan { lacks_dataset: true, dataset, .. } = plan()? {
            node.run_ok(&Cmd::new("zfs", ["create", "-p", &dataset], TIMEOUT))?;
        }
        // Another node may be adding itself at the same time, and each writes the whole list of nodes.
        let _lock = operation::cluster_lock::ClusterLock::acquire(node, "sddc-pve-zfs-storage", deadline)?;
        pvesh::apply(node, deadline, || Ok(Vec::from_iter(plan()?.change)))
    }
}
