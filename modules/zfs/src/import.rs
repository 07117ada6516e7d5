//! Decides whether a pool on the node's disks is the node's own, and imports it without covering any directory of the system.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{bail, ensure};
use host::Node;
use tools::guests::Kind;
use tools::zpool::Pool;
use tools::zpool::import::{self as zpool, Label, PoolDataset, STAGING_ROOT};
use tools::{disks, names, zfs};

use crate::mount_points;
use crate::request::Request;

/// The directories of which `zpool import` omits the name when it lists a pool's disks (OpenZFS `zutil_import_os.c`).
const DEVICE_DIRS: [&str; 10] = [
    "",
    "/dev/disk/by-vdev/",
    "/dev/mapper/",
    "/dev/disk/by-partlabel/",
    "/dev/disk/by-partuuid/",
    "/dev/disk/by-label/",
    "/dev/disk/by-uuid/",
    "/dev/disk/by-id/",
    "/dev/disk/by-path/",
    "/dev/",
];

/// Marks a refusal after which a reinstalled node must not join, because Proxmox VE would then do what was refused.
#[derive(Debug)]
pub(crate) struct UnsafeToJoin(pub(crate) &'static str);

impl fmt::Display for UnsafeToJoin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.0)
    }
}

/// The import of the node's own pool.
pub(crate) struct Import {
    pub(crate) pool: Pool,
    pub(crate) datasets: Vec<PoolDataset>,
    /// The names of the datasets that are encrypted.
    pub(crate) encrypted: BTreeSet<String>,
    id: String,
    origin: Origin,
    /// The datasets that must not be mounted, each with the directory that it would cover.
    covering: Vec<(String, String)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Exported,
    /// The pool is still marked as in use, so the import needs `-f`.
    Abandoned,
    /// The pool is imported below [`STAGING_ROOT`], by the administrator on our advice or by a run that was interrupted.
    Staged,
}

/// A pool of the requested name that is not imported.
struct Candidate {
    pool: Pool,
    /// The newest label of its disks. The status that `zpool import` prints is no substitute, because it names only the most
    /// urgent problem (OpenZFS `libzfs_status.c`, `check_status`).
    label: Option<Label>,
    /// The guest that has one of its disks.
    guest: Option<String>,
    /// Whether the user has listed one of its disks.
    is_listed: bool,
}

/// Plans the import of the node's own pool. Returns `None` if there is none, and no other pool is in the way.
pub(crate) fn plan(
    node: &Node,
    request: &Request<'_>,
    is_listed: impl Fn(&Pool) -> bool,
    notes: &mut Vec<String>,
) -> anyhow::Result<Option<Import>> {
    let mut candidates = Vec::new();
    for pool in zpool::importable(node)?.into_iter().filter(|pool| pool.name == request.name) {
        let label = newest_label(node, &pool)?;
        let guest = guest_of(node, request.own_name, &pool)?;
        candidates.push(Candidate { is_listed: is_listed(&pool), pool, label, guest });
    }
    // Proxmox VE imports the pool of a storage by its name and without force (ZFSPoolPlugin.pm, `activate_storage`).
    let host_id = zpool::own_host_id(node)?;
    let is_exposed = matches!(&candidates[..], [only] if only.is_importable_without_force(host_id));
    let import = choose(request, candidates, notes).and_then(|own| {
        own.map(|Candidate { pool, label, .. }| {
            let is_exported = label.is_some_and(|label| label.is_exported);
            let origin = if is_exported { Origin::Exported } else { Origin::Abandoned };
            let (datasets, encrypted) = preview(node, &pool)?;
            Import::new(node, pool.id().to_owned(), pool, origin, datasets, encrypted)
        })
        .transpose()
    });
    match import {
        Err(error) if is_exposed && request.has_storage => {
            Err(error.context(UnsafeToJoin("Proxmox VE would import this pool for the node's storage")))
        }
        import => import,
    }
}

/// Returns the node's own pool, or fails with the reason why it cannot be imported or created.
fn choose(
    request: &Request<'_>,
    candidates: Vec<Candidate>,
    notes: &mut Vec<String>,
) -> anyhow::Result<Option<Candidate>> {
    let name = request.name;
    let (mut own, others): (Vec<_>, Vec<_>) =
        candidates.into_iter().partition(|candidate| candidate.belongs_to(request.own_name));
    if own.iter().any(|candidate| candidate.is_listed) {
        own.retain(|candidate| candidate.is_listed);
    }
    if let [first, _, ..] = &own[..] {
        bail!(
            "the disks hold several pools named {name}: choose one from the list of \"zpool import\", run {} with its ID, \
             and run this again",
            claim(first.pool.id(), false)
        );
    }
    let Some(own) = own.pop() else {
        return refuse_others(request, &others, notes).map(|()| None);
    };
    ensure!(
        !own.pool.may_lack_only_log(),
        "pool {name} lacks a device: connect it. If it is a log device and is lost, give up the last seconds of writes with \
         {}, and run this again",
        claim(own.pool.id(), true)
    );
    ensure!(
        own.is_intact(),
        "the disks hold a pool {name} that cannot be imported, because it is {}: \"zpool import\" shows the details. \
         Connect its missing disks, or wipe the others if its data is no longer needed",
        own.pool.state
    );
    ensure!(
        request.listed.is_empty() || own.is_listed,
        "there already is a pool {name} on other disks, which is not imported: list its disks instead, or choose another name"
    );
    Ok(Some(own))
}

/// Fails unless the pools are those of guests, on a node that is not meant to have a pool of this name.
fn refuse_others(request: &Request<'_>, others: &[Candidate], notes: &mut Vec<String>) -> anyhow::Result<()> {
    let name = request.name;
    let otherwise = if request.has_storage {
        "remove the node from the storage with \"pvesm set STORAGE --nodes NODES\" on a member"
    } else {
        "choose another name in pve_zfs_pool"
    };
    for Candidate { pool, label, guest, .. } in others {
        let Some(guest) = guest else {
            let host = label
                .as_ref()
                .map_or("an unknown host".to_owned(), |label| format!("the host {:?}", label.host));
            bail!(
                "pool {name} was last used by {host}. If it is this node's pool, and no other host or guest uses it, run {} and \
                 run this again. Otherwise, {otherwise}",
                claim(pool.id(), pool.may_lack_only_log())
            );
        };
        let text = format!("the pool {name} on its disks belongs to {guest}");
        ensure!(
            request.listed.is_empty() && !request.has_storage,
            "{text}, and Proxmox VE could take it for the node's own: rename it in the guest, or {otherwise}"
        );
        notes.push(format!("{text}, and is left alone"));
    }
    Ok(())
}

/// Returns the quoted command with which the administrator declares a pool to be the node's own. It mounts nothing.
fn claim(id: &str, lacks_log: bool) -> String {
    if lacks_log {
        format!("\"zpool import -f -m -N -R {STAGING_ROOT} {id}\"")
    } else {
        format!("\"zpool import -f -N -R {STAGING_ROOT} {id}\"")
    }
}

impl Candidate {
    /// A pool on shared disks that another host has imported would be destroyed by a second import.
    fn belongs_to(&self, own_name: &str) -> bool {
        let is_own = |label: &Label| {
            let is_last_user =
                label.host.split('.').next().is_some_and(|host| host.eq_ignore_ascii_case(own_name));
            is_last_user || label.is_exported && self.is_listed
        };
        self.guest.is_none() && self.label.as_ref().is_some_and(is_own)
    }

    fn is_intact(&self) -> bool {
        ["ONLINE", "DEGRADED"].contains(&self.pool.state.as_str()) && !self.pool.may_lack_only_log()
    }

    /// See `zfs_force_import_required` in OpenZFS's `zpool_main.c`.
    fn is_importable_without_force(&self, host_id: u32) -> bool {
        self.is_intact()
            && self.label.as_ref().is_none_or(|label| label.is_exported || label.host_id == host_id)
    }
}

impl Import {
    /// Plans the rest of the import of a staged pool.
    pub(crate) fn of_staged(node: &Node, pool: Pool, id: String) -> anyhow::Result<Self> {
        let datasets = zpool::datasets(node, &pool.name)?;
        let encrypted = encrypted(node, &datasets)?;
        Self::new(node, id, pool, Origin::Staged, datasets, encrypted)
    }

    fn new(
        node: &Node,
        id: String,
        pool: Pool,
        origin: Origin,
        datasets: Vec<PoolDataset>,
        encrypted: BTreeSet<String>,
    ) -> anyhow::Result<Self> {
        if let Some((dataset, file)) = mount_points::hidden_file(node, &datasets)? {
            bail!(
                "the dataset {dataset} would hide {file}: move the files out of its mount point, and run this again"
            );
        }
        let covering = mount_points::covering_system(node, &datasets)?;
        Ok(Self { pool, datasets, encrypted, id, origin, covering })
    }

    pub(crate) fn describe(&self) -> String {
        let text = format!("import the existing pool {}", self.pool.name);
        let covering: Vec<String> = self
            .covering
            .iter()
            .map(|(dataset, directory)| format!("{dataset} would cover {directory}"))
            .collect();
        if covering.is_empty() {
            return text;
        }
        format!("{text}, and set canmount=noauto because {}", covering.join(" and "))
    }

    /// Returns the quoted command that lets the administrator work on the pool before the import, if one is needed.
    pub(crate) fn staging_command(&self) -> Option<String> {
        (self.origin != Origin::Staged).then(|| claim(&self.id, false))
    }

    /// Returns a warning if the pool has encrypted datasets, because an import loads no key.
    pub(crate) fn locked_note(&self) -> Option<String> {
        let name = &self.pool.name;
        self.encrypted.first().map(|dataset| {
            format!("{dataset} is encrypted: after the import, unlock it with \"zfs load-key -r {name} && zfs mount -a\"")
        })
    }

    pub(crate) fn apply(&self, node: &Node) -> anyhow::Result<()> {
        let id = self.id.as_str();
        let force: &[&str] = if self.origin == Origin::Abandoned { &["-f"] } else { &[] };
        if self.origin != Origin::Staged {
            if self.covering.is_empty() {
                return zpool::import(node, &[force, &[id]].concat());
            }
            zpool::import(node, &[force, &["-N", "-R", STAGING_ROOT, id]].concat())?;
        }
        self.covering.iter().try_for_each(|(dataset, _)| zpool::disable_mounting(node, dataset))?;
        // Only an import can change the alternative root.
        zpool::export(node, &self.pool.name)?;
        let without_log: &[&str] = if self.pool.may_lack_only_log() { &["-m"] } else { &[] };
        zpool::import(node, &[without_log, &[id]].concat())
    }
}

/// Names the pools of earlier installations, which the installer has renamed to make room for its own (pve-installer
/// `Install.pm`, `zfs_ask_existing_zpool_rename`).
pub(crate) fn predecessors(node: &Node, name: &str) -> anyhow::Result<Vec<String>> {
    if name != crate::storage::INSTALLER_POOL.0 {
        return Ok(Vec::new());
    }
    let pools =
        zpool::importable(node)?.into_iter().filter(|pool| pool.name.starts_with(&format!("{name}-OLD-")));
    let describe = |pool: Pool| {
        format!(
            "the pool {} of the previous installation is not imported, and may hold newer disks than any replica. Before you \
             start a guest from a replica, see \"The pool of the previous installation\" in the collection's docs/reinstate.md",
            pool.name
        )
    };
    Ok(pools.map(describe).collect())
}

/// Returns the kernel's names of a pool's disks or partitions, except for those that are missing.
pub(crate) fn devices(node: &Node, pool: &Pool) -> Vec<String> {
    let resolve = |name: &str| {
        let paths = DEVICE_DIRS.iter().map(|dir| format!("{dir}{name}"));
        paths.filter(|path| path.starts_with('/')).find_map(|path| node.canonicalize(&path))
    };
    pool.disks().filter_map(|disk| resolve(disk.path())).collect()
}

/// Names the VM that has one of the pool's disks, be it passed through or a volume on ZFS or LVM. A container gets a disk
/// only to monitor it, because it cannot import a pool.
pub(crate) fn guest_of(node: &Node, own_name: &str, pool: &Pool) -> anyhow::Result<Option<String>> {
    let devices = devices(node, pool);
    let overlaps = |other: &str| {
        devices.iter().any(|device| disks::is_part_of(device, other) || disks::is_part_of(other, device))
    };
    let mut passed_through = disks::guest_devices(node, own_name, &[Kind::Qemu])?.into_iter();
    let is_volume = devices.iter().any(|device| device.starts_with("/dev/zd"))
        || pool.disks().any(|disk| disk.name.contains("-vm--") && disk.name.contains("--disk--"));
    let guest = passed_through.find(|(device, _)| overlaps(device)).map(|(_, guest)| guest);
    Ok(guest.or_else(|| is_volume.then(|| "a guest".to_owned())))
}

fn newest_label(node: &Node, pool: &Pool) -> anyhow::Result<Option<Label>> {
    let mut labels = Vec::new();
    for device in devices(node, pool) {
        // ZFS keeps its label in the first partition of a whole disk.
        for path in
            ["", "1", "p1"].map(|suffix| format!("{device}{suffix}")).iter().filter(|path| node.exists(path))
        {
            labels.extend(zpool::label(node, path)?.filter(|label| label.pool_id == pool.id()));
        }
    }
    Ok(labels.into_iter().max_by_key(|label| label.transaction))
}

/// Returns the names of those of an imported pool's datasets that are encrypted.
fn encrypted(node: &Node, datasets: &[PoolDataset]) -> anyhow::Result<BTreeSet<String>> {
    let names = datasets.iter().map(|dataset| dataset.name.as_str()).collect();
    let properties = zfs::properties(node, &names::own_name(node)?, &names)?;
    Ok(properties
        .into_iter()
        .filter(|(_, properties)| properties.is_encrypted)
        .map(|(name, _)| name)
        .collect())
}

/// Returns the datasets of a pool that is not imported, and the [`encrypted`] ones. ZFS reveals them only after an import.
fn preview(node: &Node, pool: &Pool) -> anyhow::Result<(Vec<PoolDataset>, BTreeSet<String>)> {
    zpool::examine(node, pool, |temporary_name| {
        let datasets = zpool::datasets(node, temporary_name)?;
        let encrypted = encrypted(node, &datasets)?;
        let rename = |text: String| text.replacen(temporary_name, &pool.name, 1);
        let datasets = datasets.into_iter().map(|dataset| PoolDataset {
            name: rename(dataset.name),
            pending_mount: dataset.pending_mount.map(rename),
        });
        Ok((datasets.collect(), encrypted.into_iter().map(rename).collect()))
    })
}
