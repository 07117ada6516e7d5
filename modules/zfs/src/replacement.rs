//! The replacement of one disk of a pool, and how far it has come. The plan is kept in the journal of its operation. What
//! remains to be done is always derived from the pool and the disks, so any run can continue after any interruption.

pub(crate) mod apply;
mod boot_layout;
pub(crate) mod new_disk;
pub(crate) mod old_disk;

use anyhow::{bail, ensure};
use host::Node;
use operation::{Journal, Operation};
use serde::{Deserialize, Serialize};
use tools::block_devices::{BlockDevice, BlockDevices};
use tools::boot_tool;
use tools::zpool::identity::without_partition;
use tools::zpool::{self, Device, Pool};

use boot_layout::Boot;
use new_disk::NewDisk;

/// The mark that holds the plan. It is set just before the first write to the new disk.
const PLAN_MARK: &str = "plan";

/// The plan of a replacement. Later releases must be able to read it.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Replacement {
    pub(crate) pool: String,
    pool_id: u64,
    /// The ID of the old disk in the pool.
    pub(crate) old_id: String,
    /// The name of the old disk in messages.
    pub(crate) old_name: String,
    /// All names of the old disk, which the user or the inventory may use.
    pub(crate) old_names: Vec<String>,
    /// The model and the serial number of the old disk, if it was still connected.
    pub(crate) old_identity: Option<String>,
    pub(crate) new: NewDisk,
    ashift: u32,
    /// How the new disk becomes bootable, if it must.
    pub(crate) boot: Option<Boot>,
}

/// A change that remains to be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Attach,
    MakeBootable,
    /// Removes these EFI partitions from the list of proxmox-boot-tool.
    Forget(Vec<String>),
    ReleaseSpare {
        id: String,
        name: String,
    },
}

/// How far ZFS has come.
pub(crate) enum Stage<'p> {
    NotStarted { old: &'p Device },
    Copying { old: &'p Device },
    Replaced { new: &'p Device },
}

impl Replacement {
    /// Returns the latest replacement that was started for a disk of this name.
    pub(crate) fn started_for(node: &Node, name: &str) -> anyhow::Result<Option<Self>> {
        for journal in Journal::all(node)?.iter().rev().filter(|journal| journal.kind == apply::Request::KIND)
        {
            let Some(plan) = journal.marks.get(PLAN_MARK) else { continue };
            let plan = Self::parse(plan)?;
            if plan.old_names.iter().any(|old_name| old_name == name) {
                return Ok(Some(plan));
            }
        }
        Ok(None)
    }

    fn parse(text: &str) -> anyhow::Result<Self> {
        serde_json::from_str(text).or_else(|error| {
            bail!("cannot read the plan of an earlier replacement in {} ({error})", operation::journal::DIR)
        })
    }

    /// Fails if the pool is in a state that this replacement cannot have produced, or cannot continue from.
    pub(crate) fn stage<'p>(&self, node: &Node, pool: &'p Pool) -> anyhow::Result<Stage<'p>> {
        let (name, old_name) = (&self.pool, &self.old_name);
        let is_new = |disk: &&Device| self.new.holds(node, disk);
        let Some(old) = pool.disks().find(|disk| disk.id == self.old_id) else {
            let Some(new) = pool.disks().filter(is_new).find(|disk| disk.is_working()) else {
                bail!(
                    "{old_name} is no longer in pool {name}, but {} does not work in its place: see \"zpool status\"",
                    self.new.path
                );
            };
            return Ok(Stage::Replaced { new });
        };
        let Some(new) = pool.stand_ins(old).find(is_new) else { return Ok(Stage::NotStarted { old }) };
        ensure!(
            new.is_working(),
            "the new disk has failed too ({}): reconnect it, or run \"zpool detach {name} {}\" and replace {old_name} with \
             another disk",
            new.describe_state(),
            new.id
        );
        Ok(Stage::Copying { old })
    }

    /// Returns the changes that can be made now, in their order. Others may follow when the resilver has finished.
    pub(crate) fn changes(&self, node: &Node, pool: &Pool) -> anyhow::Result<Vec<Change>> {
        let stage = self.stage(node, pool)?;
        let mut changes = Vec::new();
        match stage {
            Stage::NotStarted { .. } => changes.push(Change::Attach),
            Stage::Copying { .. } => {}
            // ZFS releases a spare by itself, unless a second one has stood in too (`spa_vdev_resilver_done`).
            Stage::Replaced { new } => {
                let spares = pool.stand_ins(new).filter(|disk| pool.is_spare(disk));
                changes.extend(spares.map(|spare| Change::ReleaseSpare {
                    id: spare.id.clone(),
                    name: spare.short_name().to_owned(),
                }));
            }
        }
        // An old disk that works keeps its part in booting until it has left the pool. GRUB could not be configured earlier
        // either: grub-probe takes a row `replacing-0` that is online for a disk, and fails to find it.
        let keeps_old_disk =
            matches!(stage, Stage::NotStarted { old } | Stage::Copying { old } if old.is_working());
        let Some(boot) = self.boot.as_ref().filter(|_| !keeps_old_disk) else { return Ok(changes) };
        let (devices, registered) =
            (BlockDevices::list(node)?, boot_tool::registered(node)?.unwrap_or_default());
        // A partition is registered only when it boots. It is never formatted again, because it may be the last one that does.
        let is_bootable = !changes.contains(&Change::Attach)
            && self
                .efi_partition(node, &devices)?
                .uuid
                .as_ref()
                .is_some_and(|uuid| registered.contains(uuid));
        changes.extend((!is_bootable).then_some(Change::MakeBootable));
        // A partition that is missing could also be that of another disk, which may return.
        let lacks_other_disk = zpool::boot::boot_disks(node, pool, &devices)
            .iter()
            .any(|disk| !disk.is_working() && disk.id != self.old_id);
        let is_obsolete = |uuid: &String| {
            boot.old_partitions.contains(uuid) || !lacks_other_disk && devices.with_uuid(uuid).is_empty()
        };
        let obsolete: Vec<String> = registered.into_iter().filter(is_obsolete).collect();
        changes.extend((!obsolete.is_empty()).then_some(Change::Forget(obsolete)));
        Ok(changes)
    }

    /// Describes a change, for the preview and the summary.
    pub(crate) fn describe(&self, change: &Change) -> String {
        match change {
            Change::Attach => {
                format!("replace {} in pool {} with {}", self.old_name, self.pool, self.new.describe())
            }
            Change::MakeBootable => {
                let loader = self.boot.as_ref().map(|boot| boot.loader.to_string()).unwrap_or_default();
                format!("make the new disk bootable ({loader})")
            }
            Change::Forget(uuids) => format!("unregister the EFI partition {}", uuids.join(" and ")),
            Change::ReleaseSpare { name, .. } => format!("release the spare {name}"),
        }
    }

    /// Describes the changes that follow the resilver, in a preview.
    pub(crate) fn later_changes(&self, node: &Node, pool: &Pool) -> anyhow::Result<Vec<String>> {
        let (Stage::NotStarted { old } | Stage::Copying { old }) = self.stage(node, pool)? else {
            return Ok(Vec::new());
        };
        let spares = pool.stand_ins(old).filter(|disk| pool.is_spare(disk));
        let mut changes: Vec<Change> = spares
            .map(|spare| Change::ReleaseSpare { id: spare.id.clone(), name: spare.short_name().to_owned() })
            .collect();
        if let Some(boot) = self.boot.as_ref().filter(|_| old.is_working()) {
            changes.push(Change::MakeBootable);
            changes.extend(
                (!boot.old_partitions.is_empty()).then(|| Change::Forget(boot.old_partitions.clone())),
            );
        }
        Ok(changes.iter().map(|change| self.describe(change)).collect())
    }

    /// Returns the EFI partition of the new disk.
    fn efi_partition<'d>(&self, node: &Node, devices: &'d BlockDevices) -> anyhow::Result<&'d BlockDevice> {
        let disk = self.new.identify(node, devices)?;
        match devices.partitions(disk).into_iter().find(|partition| partition.is_efi_partition()) {
            Some(partition) => Ok(partition),
            None => bail!("{} has no EFI partition, so it cannot boot: see \"lsblk\"", self.new.path),
        }
    }
}

/// Returns the names by which the user may refer to a disk of a pool: as `zpool status` prints it with any of its options,
/// and without the partition.
fn names_of(disk: &Device) -> Vec<String> {
    let paths = [disk.path(), without_partition(disk.path())];
    let file_names = paths.map(|path| path.rsplit('/').next().unwrap_or(path));
    let mut names: Vec<String> =
        paths.into_iter().chain(file_names).chain([disk.id.as_str()]).map(str::to_owned).collect();
    names.sort();
    names.dedup();
    names
}
