//! Decides whether a node's pool is adopted, imported or created, and does so.

use anyhow::{Context, bail, ensure};
use formats::disk::{Disk, format_size};
use host::{Cmd, Node, RunError};
use tools::disks;
use tools::pvesh::{self, Change};
use tools::zpool::import::PoolDataset;
use tools::zpool::{self, Pool};

use crate::import::{self, Import};
use crate::request::Request;
use crate::{layout, mount_points};

/// The file whose presence shows that Ceph's tool for wiping disks is installed.
pub(crate) const CEPH_VOLUME: &str = "/usr/sbin/ceph-volume";

pub(crate) const CREATION_ATTEMPTS: usize = 3;

/// Returns whether ZFS has failed because udev, on a busy node, was still working on the partitions that ZFS had just made.
/// The disks were empty until then, so those partitions are removed for the next attempt.
pub(crate) fn has_lost_race_with_udev(output: &str) -> bool {
    // ZFS prints the last message if the partition's link is missing when the kernel opens it.
    [
        "one or more devices is currently unavailable",
        "failed to detect device partitions",
        "no such pool or dataset",
    ]
    .iter()
    .any(|error| output.contains(error))
}

/// What happens to the pool.
pub(crate) enum Action {
    /// The node has no such pool, and gets none.
    Skip,
    Adopt {
        pool: Pool,
        datasets: Vec<PoolDataset>,
    },
    Import(Import),
    Create {
        level: &'static str,
        disks: Vec<Disk>,
    },
}

impl Action {
    /// Returns the datasets that the pool has already.
    pub(crate) fn datasets(&self) -> &[PoolDataset] {
        match self {
            Self::Adopt { datasets, .. } | Self::Import(Import { datasets, .. }) => datasets,
            Self::Skip | Self::Create { .. } => &[],
        }
    }
}

impl Request<'_> {
    /// Chooses the action, or fails with the reason why there is no safe one.
    pub(crate) fn plan(
        &self,
        node: &Node,
        all_disks: &[Disk],
        notes: &mut Vec<String>,
    ) -> anyhow::Result<Action> {
        let imported = match zpool::imported(node, self.name) {
            Err(error) if matches!(error.downcast_ref(), Some(RunError::NotFound { .. })) => {
                ensure!(self.listed.is_empty(), "ZFS is not installed: install the package zfsutils-linux");
                return Ok(Action::Skip);
            }
            imported => imported?,
        };
        if let Some(pool) = imported {
            return Ok(match zpool::import::staged_id(node, self.name)? {
                Some(id) => Action::Import(Import::of_staged(node, pool, id)?),
                None => Action::Adopt { datasets: zpool::import::datasets(node, self.name)?, pool },
            });
        }
        let is_listed = |pool: &Pool| self.foreign_disks(node, pool, all_disks).len() < self.listed.len();
        match import::plan(node, self, is_listed, notes)? {
            Some(import) => Ok(Action::Import(import)),
            None if self.listed.is_empty() => Ok(Action::Skip),
            None => self.plan_creation(node, all_disks),
        }
    }

    /// Returns the reasons not to put a storage on a pool that somebody else has imported.
    pub(crate) fn objections(&self, node: &Node, action: &Action) -> anyhow::Result<Vec<String>> {
        let Action::Adopt { pool, datasets } = action else { return Ok(Vec::new()) };
        let name = self.name;
        let guest = import::guest_of(node, self.own_name, pool)?.map(|guest| {
            format!(
                "pool {name} is imported, although {guest} has its disks, and using both destroys it: run \
                 \"zpool export {name}\", or take the disks away from the guest"
            )
        });
        let covering =
            mount_points::covering_system(node, datasets)?.into_iter().map(|(dataset, directory)| {
                format!(
                    "ZFS would mount {dataset} over {directory}: run \"zfs set canmount=noauto {dataset}\""
                )
            });
        Ok(guest.into_iter().chain(covering).collect())
    }

    /// Returns the listed disks that are not part of the pool.
    fn foreign_disks(&self, node: &Node, pool: &Pool, all_disks: &[Disk]) -> Vec<&str> {
        let members = import::devices(node, pool);
        let is_member = |name: &str| {
            disks::find(all_disks, name)
                .is_ok_and(|disk| members.iter().any(|member| disks::is_part_of(member, &disk.device)))
        };
        self.listed.iter().map(String::as_str).filter(|name| !is_member(name)).collect()
    }

    fn plan_creation(&self, node: &Node, all_disks: &[Disk]) -> anyhow::Result<Action> {
        let (mut selected, mut problems) = (Vec::<&Disk>::new(), Vec::new());
        for name in self.listed {
            match self.select(node, all_disks, name) {
                Ok(disk) if selected.contains(&disk) => problems.push(format!("{name} is specified twice")),
                Ok(disk) => selected.push(disk),
                Err(error) => problems.push(format!("{error:#}")),
            }
        }
        ensure!(problems.is_empty(), problems.join("\n"));
        let (level, mount_point) =
            (layout::raid_level(self.name, self.raid, &selected)?, format!("/{}", self.name));
        ensure!(
            !node.exists(&mount_point) || node.list(&mount_point).is_ok_and(|entries| entries.is_empty()),
            "the pool would be mounted at {mount_point}, which is not an empty directory: choose another name for the pool"
        );
        Ok(Action::Create { level, disks: selected.into_iter().cloned().collect() })
    }

    fn select<'d>(&self, node: &Node, all_disks: &'d [Disk], name: &str) -> anyhow::Result<&'d Disk> {
        let disk = disks::find(all_disks, name)?;
        disks::ensure_empty(disk, name, node.exists(CEPH_VOLUME))?;
        let is_shared = |names: &Vec<String>| names.iter().any(|name| disks::is_shared_name(disk, name));
        if let Some((other, _)) = self.listed_elsewhere.iter().find(|(_, names)| is_shared(names)) {
            bail!(
                "{name} is also listed for {other}, and a pool needs disks of its own: specify it for only one node"
            );
        }
        Ok(disk)
    }

    /// Describes how an existing pool differs from the request.
    pub(crate) fn differences(&self, node: &Node, pool: &Pool, all_disks: &[Disk]) -> Vec<String> {
        let mut differences = Vec::from_iter(pool.risk());
        let foreign = self.foreign_disks(node, pool, all_disks);
        if !foreign.is_empty() {
            differences.push(format!(
                "pool {} stays as it is, and does not include {}: correct pve_zfs_disks",
                self.name,
                foreign.join(", ")
            ));
        }
        let group = match self.raid {
            Some("raid10") => Some("mirror"),
            Some("raidz") => Some("raidz1"),
            level => level,
        };
        // The second row is the first group, such as `raidz1-0`, or else the first disk.
        let first_row = pool.devices.get(1).and_then(|row| row.name.split_once('-')).map(|(kind, _)| kind);
        let actual = first_row
            .filter(|kind| *kind == "mirror" || kind.starts_with("raidz") || kind.starts_with("draid"));
        let actual = actual.unwrap_or("single");
        if let Some(requested) = self.raid.filter(|_| group != Some(actual)) {
            differences
                .push(format!("pool {} stays {actual}, although pve_zfs_raid is {requested}", self.name));
        }
        differences
    }

    /// Describes the change, if there is one.
    pub(crate) fn describe(&self, action: &Action) -> Option<String> {
        let name = self.name;
        match action {
            Action::Skip | Action::Adopt { .. } => None,
            Action::Import(import) => Some(import.describe()),
            Action::Create { level, disks } => {
                let disks = disks.iter().map(|disk| format!("{} ({})", disk.path, format_size(disk.size)));
                let note = if *level == "single" { ", without redundancy" } else { "" };
                Some(format!(
                    "create pool {name} ({level}{note}) on {}",
                    disks.collect::<Vec<_>>().join(", ")
                ))
            }
        }
    }

    /// Makes the change, and verifies that ZFS has the pool afterwards.
    pub(crate) fn apply(
        &self,
        node: &Node,
        action: &Action,
        warnings: &mut Vec<String>,
    ) -> anyhow::Result<()> {
        let name = self.name;
        let reason = match action {
            Action::Skip | Action::Adopt { .. } => return Ok(()),
            Action::Import(import) => {
                import.apply(node).with_context(|| format!("cannot import pool {name}"))?;
                "see \"zpool import\"".to_owned()
            }
            Action::Create { level, disks } => self.create(node, level, disks, warnings)?,
        };
        ensure!(zpool::imported(node, name)?.is_some(), "pool {name} is still missing: {reason}");
        Ok(())
    }

    /// Asks Proxmox VE to create the pool, and returns its error message in case that has not worked.
    fn create(
        &self,
        node: &Node,
        level: &str,
        disks: &[Disk],
        warnings: &mut Vec<String>,
    ) -> anyhow::Result<String> {
        let devices = disks.iter().map(|disk| disk.path.as_str()).collect::<Vec<_>>().join(",");
        let change = Change::new("create the pool", "create", format!("/nodes/{}/disks/zfs", self.own_name));
        let change = change.with("name", self.name).with("raidlevel", level).with("devices", &devices);
        let change = change.with("ashift", self.ashift.to_string());
        let mut reason = String::new();
        for _ in 0..CREATION_ATTEMPTS {
            let output = change.run_within(node, self.timeout)?;
            reason = pvesh::reason(&output);
            if !has_lost_race_with_udev(&format!("{}{}", output.stdout, output.stderr)) {
                break;
            }
            warnings.push(format!(
                "{}: ZFS could not open the partitions that it had just created, so they were removed from {devices}",
                self.own_name
            ));
            for disk in disks {
                disks::clear(node, disk)?;
                node.run_ok(&Cmd::new("udevadm", ["settle"], self.timeout))?;
                node.run_ok(&Cmd::new("blockdev", ["--rereadpt", &disk.device], self.timeout))?;
            }
            node.run_ok(&Cmd::new("udevadm", ["settle"], self.timeout))?;
        }
        Ok(reason)
    }
}
