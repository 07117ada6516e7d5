//! The operation that makes the changes of a replacement. It does not wait for the resilver, which takes hours and survives a
//! reboot, so that other operations can run on the node meanwhile.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use host::Node;
use operation::audit::Entry;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use tools::block_devices::BlockDevices;
use tools::boot_tool;
use tools::zpool::{Pool, replace};

use super::{Change, PLAN_MARK, Replacement, Stage, old_disk};
use crate::pool::{CREATION_ATTEMPTS, has_lost_race_with_udev};

/// A request to continue a replacement as far as is possible now.
#[derive(Deserialize, Serialize)]
pub(crate) struct Request {
    /// The old disk, as the user has named it.
    pub(crate) disk: String,
    pub(crate) cluster_name: String,
    pub(crate) replacement: Replacement,
    /// Whether an earlier operation may have written to the new disk.
    pub(crate) is_resumed: bool,
}

operation::register!(Request);

impl Operation for Request {
    /// The descriptions of the changes.
    type Output = Vec<String>;

    const KIND: &'static str = "zfs_replace";
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        self.disk.clone()
    }

    fn audit_entry(&self) -> Entry {
        Entry::for_cluster(&self.cluster_name, vec![self.replacement.describe(&Change::Attach)])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Vec<String>> {
        if !self.is_resumed {
            run.step("identify the new disk", |run| {
                let pool = replace::with_ids(run.node, &self.replacement.pool)?;
                self.replacement.ensure_ready(run.node, &pool, false).map(|()| ((), String::new()))
            })?;
        }
        run.mark(PLAN_MARK, &serde_json::to_string(&self.replacement)?)?;
        self.replacement.advance(run)
    }

    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Vec<String>>> {
        let Some(plan) = run.mark_value(PLAN_MARK) else { return Ok(None) };
        Replacement::parse(plan)?.advance(run).map(Some)
    }

    fn roll_back(run: &mut Run<'_>) -> anyhow::Result<bool> {
        Ok(run.mark_value(PLAN_MARK).is_none())
    }
}

impl Replacement {
    /// Fails if the new disk has yet to be attached, and that is no longer safe.
    pub(crate) fn ensure_ready(&self, node: &Node, pool: &Pool, is_resumed: bool) -> anyhow::Result<()> {
        let Stage::NotStarted { old } = self.stage(node, pool)? else { return Ok(()) };
        old_disk::ensure_replaceable(pool, old)?;
        self.new.ensure_writable(node, is_resumed.then_some((self.pool_id, self.partitions()))).map(drop)
    }

    fn partitions(&self) -> &[super::boot_layout::Partition] {
        self.boot.as_ref().map_or(&[], |boot| &boot.partitions)
    }

    /// Makes one change after the other, until none is left. Each is verified by no longer being due.
    fn advance(&self, run: &mut Run<'_>) -> anyhow::Result<Vec<String>> {
        let mut made = Vec::new();
        loop {
            let pool = replace::with_ids(run.node, &self.pool)?;
            let Some(change) = self.changes(run.node, &pool)?.into_iter().next() else {
                return Ok(made.iter().map(|change| self.describe(change)).collect());
            };
            ensure!(
                !made.contains(&change),
                "the step \"{}\" had no effect: see \"zpool status\"",
                self.describe(&change)
            );
            let name = match change {
                Change::Attach => "add the new disk to the pool",
                Change::MakeBootable => "make the new disk bootable",
                Change::Forget(_) => "unregister the old EFI partition",
                Change::ReleaseSpare { .. } => "release the spare",
            };
            run.step(name, |run| {
                let result = self.make(run.node, &pool, &change, run.deadline.remaining(run.node));
                result
                    .map(|()| ((), String::new()))
                    .or_else(|error| bail!("{error:#}. Fix the cause, and run the same command again"))
            })?;
            made.push(change);
        }
    }

    fn make(&self, node: &Node, pool: &Pool, change: &Change, timeout: Duration) -> anyhow::Result<()> {
        match change {
            Change::Attach => {
                self.ensure_ready(node, pool, true)?;
                self.attach(node, timeout)
            }
            Change::MakeBootable => self.make_bootable(node, timeout),
            Change::Forget(obsolete) => {
                let mut uuids = boot_tool::registered(node)?.unwrap_or_default();
                uuids.retain(|uuid| !obsolete.contains(uuid));
                boot_tool::set_registered(node, uuids)
            }
            Change::ReleaseSpare { id, .. } => {
                replace::release_spare(node, &self.pool, id, timeout).or_else(|error| {
                    // ZFS may have been quicker.
                    let is_due = self.changes(node, &replace::with_ids(node, &self.pool)?)?.contains(change);
                    if is_due { Err(error) } else { Ok(()) }
                })
            }
        }
    }

    fn attach(&self, node: &Node, timeout: Duration) -> anyhow::Result<()> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let disk = self.new.ensure_writable(node, Some((self.pool_id, self.partitions())))?;
            let device = self.new.prepare(node, &disk, self.partitions(), timeout)?;
            match replace::start(node, &self.pool, &self.old_id, &device, self.ashift, timeout) {
                Err(error)
                    if attempts < CREATION_ATTEMPTS && has_lost_race_with_udev(&format!("{error:#}")) =>
                {
                    tools::block_devices::rescan(node, &disk.device, timeout)?;
                }
                result => return result,
            }
        }
    }

    /// Registers the partition only when it can boot, so that a registered one is never half-finished.
    fn make_bootable(&self, node: &Node, timeout: Duration) -> anyhow::Result<()> {
        let loader = self.boot.as_ref().context("the plan has no boot loader")?.loader;
        boot_tool::install(
            node,
            &self.efi_partition(node, &BlockDevices::list(node)?)?.path,
            loader,
            timeout,
        )?;
        let devices = BlockDevices::list(node)?;
        let partition = self.efi_partition(node, &devices)?;
        let installed = boot_tool::ensure_bootable(node, partition, &boot_tool::wanted_kernel(node)?)
            .with_context(|| {
                format!("{} cannot boot after proxmox-boot-tool has initialised it", partition.path)
            })?;
        ensure!(installed == loader, "{} got {installed} instead of {loader}", partition.path);
        let mut uuids = boot_tool::registered(node)?.unwrap_or_default();
        uuids
            .push(partition.uuid.clone().with_context(|| format!("udev knows no ID of {}", partition.path))?);
        boot_tool::set_registered(node, uuids)
    }
}
