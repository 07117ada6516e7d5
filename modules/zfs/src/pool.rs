//! Decides whether a node's pool is adopted, imported or created, and does so.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::disk::{Disk, format_size};
use host::{Cmd, Node, RunError};
use tools::disks;
use tools::pvesh::{self, Change};
use tools::zpool::{self, Device, Pool};

use crate::layout;

/// The directories of which `zpool import` omits the name when it lists a pool's disks.
const DEVICE_DIRS: [&str; 4] = ["", "/dev/disk/by-id/", "/dev/disk/by-path/", "/dev/"];
/// The file whose presence shows that Ceph's tool for wiping disks is installed.
const CEPH_VOLUME: &str = "/usr/sbin/ceph-volume";

/// The error of `zpool create` if udev, on a busy node, is still working on the partitions that it has just made. The disks
/// were empty until then, so those partitions are removed for the next attempt.
const PARTITIONS_NOT_READY: &str = "one or more devices is currently unavailable";
const CREATION_ATTEMPTS: usize = 3;

/// The pool that a node should have.
pub(crate) struct Request<'a> {
    pub(crate) own_name: &'a str,
    pub(crate) name: &'a str,
    /// The disks for a new pool, as the user has named them.
    pub(crate) listed: &'a [String],
    /// The disks that are listed for the other nodes.
    pub(crate) listed_elsewhere: BTreeMap<&'a str, Vec<String>>,
    pub(crate) raid: Option<&'a str>,
    pub(crate) ashift: u8,
    pub(crate) timeout: Duration,
}

/// What happens to the pool.
pub(crate) enum Action {
    /// The node has no such pool, and gets none.
    Skip,
    Adopt(Pool),
    Import(Pool),
    Create {
        level: &'static str,
        disks: Vec<Disk>,
    },
}

impl Request<'_> {
    /// Chooses the action, or fails with the reason why there is no safe one.
    pub(crate) fn plan(&self, node: &Node, all_disks: &[Disk]) -> anyhow::Result<Action> {
        zpool::ensure_none_suspended(node)?;
        let imported = match zpool::imported(node) {
            Err(error) if matches!(error.downcast_ref(), Some(RunError::NotFound { .. })) => {
                ensure!(self.listed.is_empty(), "ZFS is not installed: install the package zfsutils-linux");
                return Ok(Action::Skip);
            }
            imported => imported?,
        };
        if let Some(pool) = imported.into_iter().find(|pool| pool.name == self.name) {
            return Ok(Action::Adopt(pool));
        }
        let mut importable = zpool::importable(node)?;
        importable.retain(|pool| pool.name == self.name);
        ensure!(
            importable.len() < 2,
            "the disks hold several pools named {}: \"zpool import\" lists them. Import the right one by its ID",
            self.name
        );
        match importable.pop() {
            Some(pool) => self.ensure_importable(node, &pool, all_disks).map(|()| Action::Import(pool)),
            None if self.listed.is_empty() => Ok(Action::Skip),
            None => self.plan_creation(node, all_disks),
        }
    }

    /// Fails unless the pool is intact, is on the listed disks, and was last used by this node. A pool on shared disks that
    /// another host has imported would be destroyed by a second import.
    fn ensure_importable(&self, node: &Node, pool: &Pool, all_disks: &[Disk]) -> anyhow::Result<()> {
        let name = self.name;
        ensure!(
            ["ONLINE", "DEGRADED"].contains(&pool.state.as_str()),
            "the disks hold a pool {name} that cannot be imported, because it is {}: \"zpool import\" shows the details. \
             Connect its missing disks, or wipe the others if its data is no longer needed",
            pool.state
        );
        ensure!(
            self.listed.is_empty() || self.foreign_disks(node, pool, all_disks).len() < self.listed.len(),
            "there already is a pool {name} on other disks, which is not imported: list its disks instead, or choose another name"
        );
        if pool.is_foreign() {
            // ZFS keeps its label in the first partition of a whole disk.
            let devices = pool.disks().filter_map(|disk| device_of(node, disk));
            let candidates =
                devices.flat_map(|device| ["", "1", "p1"].map(|suffix| format!("{device}{suffix}")));
            let mut hosts = candidates
                .filter(|path| node.exists(path))
                .filter_map(|path| zpool::last_host(node, &path).transpose());
            let host = hosts.next().transpose()?.unwrap_or_default();
            ensure!(
                host.split('.').next() == Some(self.own_name),
                "pool {name} was last used by the host {host:?}, and was not exported: if you are sure that no other host \
                 is using it, run \"zpool import -f {name}\""
            );
        }
        Ok(())
    }

    /// Returns the listed disks that are not part of the pool.
    fn foreign_disks(&self, node: &Node, pool: &Pool, all_disks: &[Disk]) -> Vec<&str> {
        let members = Vec::from_iter(pool.disks().filter_map(|disk| device_of(node, disk)));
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
            Action::Skip | Action::Adopt(_) => None,
            Action::Import(_) => Some(format!("import the existing pool {name}")),
            Action::Create { level, disks } => {
                let disks = disks.iter().map(|disk| format!("{} ({})", disk.path, format_size(disk.size)));
                let note = if *level == "single" { ", without redundancy" } else { "" };
                Some(format!("create pool {name} ({level}{note}) on {}", Vec::from_iter(disks).join(", ")))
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
            Action::Skip | Action::Adopt(_) => return Ok(()),
            Action::Import(pool) => {
                zpool::import(node, pool).with_context(|| format!("cannot import pool {name}"))?;
                "see \"zpool import\"".to_owned()
            }
            Action::Create { level, disks } => self.create(node, level, disks, warnings)?,
        };
        ensure!(
            zpool::imported(node)?.iter().any(|pool| pool.name == name),
            "pool {name} is still missing: {reason}"
        );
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
        let devices = Vec::from_iter(disks.iter().map(|disk| disk.path.as_str())).join(",");
        let change = Change::new("create the pool", "create", format!("/nodes/{}/disks/zfs", self.own_name));
        let change = change.with("name", self.name).with("raidlevel", level).with("devices", &devices);
        let change = change.with("ashift", self.ashift.to_string());
        let mut reason = String::new();
        for _ in 0..CREATION_ATTEMPTS {
            let output = change.run_within(node, self.timeout)?;
            reason = pvesh::reason(&output);
            if !format!("{}{}", output.stdout, output.stderr).contains(PARTITIONS_NOT_READY) {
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

/// Returns the kernel's name of a pool's disk or partition, unless it is missing.
fn device_of(node: &Node, disk: &Device) -> Option<String> {
    DEVICE_DIRS
        .iter()
        .map(|dir| format!("{dir}{}", disk.name))
        .filter(|path| path.starts_with('/'))
        .find_map(|path| node.canonicalize(&path))
}
