//! Installs the next release on this node. Until all packages are fetched, a failure gives the node its old sources again. After that
//! there is only the way forward: what failed or was cut off goes on.

use anyhow::{Context, ensure};
use formats::check::Check;
use formats::finding::{Finding, fatal_lines};
use host::{Cmd, Node};
use operation::audit::Entry;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tools::apt::{self, Change};
use tools::upgrade_checklist::Level;
use tools::{nic_names, efi, packages, reboot_required, systemd_boot};

use super::dist_upgrade::{complete, unreached};
use super::record::{Record, Stage};
use super::releases::{self, Release};
use super::{TOOL_TIMEOUT, ceph, checklist, conffiles, sources};
use crate::maintenance::update;

/// The mark that holds the request.
const MARK: &str = "upgrade";
/// The id of a GRUB that is still the old one when the reboot is due.
pub(super) const OLD_LOADER: &str = "old-efi-loader";

/// Describes the refusal to reboot after the installation, for the documentation.
pub const REFUSALS: &[Check] = &[Check::error(
    "old-efi-loader",
    "After the packages are installed, every copy of GRUB on an EFI partition is the new version.",
    "[Copy the new boot loader](../collection/roles/upgrade/README.md#the-boot-loader) over the old one, \
         or remove the old one. Accept this finding only if the firmware never starts that boot loader.",
    (),
)];

/// The upgrade that is wanted.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub own: String,
    /// The release that it leads to.
    pub to: u32,
    /// Ids of findings that a person accepts.
    pub accepted: Vec<String>,
}

/// What the operation is about.
pub fn target(own: &str) -> String {
    format!("Proxmox VE on {own}")
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = "upgrade";
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        target(&self.own)
    }

    fn audit_entry(&self) -> Entry {
        Entry::about(&self.cluster_name, vec![self.own.clone()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        run.mark(MARK, &serde_json::to_string(&self)?)?;
        let release = releases::find(self.to)?;
        let mut record = match Record::load(run.node)? {
            Some(record) => record,
            None => Record { to: self.to, sources: sources::read(run.node)?, ..Record::default() },
        };
        record.accepted = self.accepted;
        if record.stage == Stage::Fetching {
            prepare(run, release, &mut record)?;
        }
        install(run, release, &mut record)
    }

    /// Goes on where dpkg had begun. Before that it is undone, so that the cluster is checked again before there is no way back.
    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
        match Record::load(run.node)?.filter(|record| record.stage != Stage::Fetching) {
            Some(mut record) => install(run, releases::find(record.to)?, &mut record).map(Some),
            None => Ok(None),
        }
    }

    fn roll_back(run: &mut Run<'_>) -> anyhow::Result<bool> {
        let Some(record) = Record::load(run.node)? else { return Ok(true) };
        if record.stage != Stage::Fetching {
            return Ok(false);
        }
        sources::write(run.node, &record.sources)?;
        Record::forget(run.node)?;
        if let Err(error) = apt::refresh(run.node, run.deadline.remaining(run.node)) {
            run.warn(format!("apt has its old sources again, and can't read their lists: {error:#}"));
        }
        Ok(true)
    }
}

/// Why these changes would not leave a node of that release.
pub(super) fn faults(node: &Node, release: &Release, changes: &[Change]) -> anyhow::Result<Vec<String>> {
    let mut faults: Vec<String> =
        update::essential_removals(changes).iter().map(|name| format!("apt would remove {name}")).collect();
    let mut wanted =
        vec![("proxmox-ve", release.major), ("pve-manager", release.major), ("base-files", release.debian)];
    if ceph::is_here(node)? {
        wanted.push((ceph::PACKAGE, release.ceph));
    }
    for (name, major) in wanted {
        faults.extend(unreached(node, name, major, changes)?);
    }
    Ok(faults)
}

fn prepare(run: &mut Run<'_>, release: &Release, record: &mut Record) -> anyhow::Result<()> {
    run.step("switch the package sources", |run| {
        record.save(run.node, Stage::Fetching)?;
        let changed = sources::write(run.node, &sources::for_release(&record.sources, release))?;
        Ok(((), changed.join(", ")))
    })?;
    run.step("fetch the packages", |run| {
        apt::refresh(run.node, run.deadline.remaining(run.node))?;
        let (changes, _) = apt::pending_updates(run.node, TOOL_TIMEOUT)?;
        let faults = faults(run.node, release, &changes)?;
        ensure!(faults.is_empty(), "{}", faults.join("; "));
        apt::download_updates(run.node, run.deadline.remaining(run.node))?;
        Ok(((), format!("{} packages change", changes.len())))
    })?;
    run.step("pass the point of no return", |run| {
        record.save(run.node, Stage::Installing).map(|()| ((), String::new()))
    })
}

fn install(run: &mut Run<'_>, release: &Release, record: &mut Record) -> anyhow::Result<Value> {
    let settle_sources = |node: &Node| {
        sources::write(node, &sources::without_newcomers(&sources::read(node)?, &record.sources)).map(drop)
    };
    run.step("pin the names of the network cards", |run| Ok(((), nic_names::pin(run.node)?.join(", "))))?;
    run.step("install the packages", |run| {
        complete(run, settle_sources, |node, changes| faults(node, release, changes))
            .context("do not reboot this node. Remove the cause, then run sddc.pve.upgrade again")
    })?;
    run.step("take the maintainers' configuration files", |run| {
        Ok(((), conffiles::adopt(run.node, release)?.join(", ")))
    })?;
    if systemd_boot::is_removable(run.node)? {
        run.step("remove the package systemd-boot", |run| {
            systemd_boot::remove(run.node, TOOL_TIMEOUT).map(|()| ((), String::new()))
        })?;
    }
    run.step("check that the node can boot", |run| {
        let text = "do not reboot this node before that is repaired, then run sddc.pve.upgrade again";
        let detail = ensure_bootable(run.node, release).context(text)?;
        if let Some(accepted) = ensure_loaders(run.node, release, &record.accepted).context(text)? {
            run.warn(accepted);
        }
        // Updated services restart; who is to be rebooted must be a member again before.
        observe::wait_until_writable(run.node, run.deadline)?;
        Ok(((), detail))
    })?;
    record.save(run.node, Stage::Installed)?;
    Ok(Value::Null)
}

/// What a node needs to come back from its reboot, and to let somebody in.
fn ensure_bootable(node: &Node, release: &Release) -> anyhow::Result<String> {
    let unfinished = packages::unfinished(node)?;
    ensure!(unfinished.is_empty(), "packages are not configured: {}", unfinished.join(", "));
    let faults = faults(node, release, &[])?;
    ensure!(faults.is_empty(), "{}", faults.join("; "));
    node.run_ok(&Cmd::new("sshd", ["-t"], TOOL_TIMEOUT))?;
    let kernel = reboot_required::next_kernel(node)?.context("/boot has no kernel of Proxmox VE")?;
    ensure!(node.exists(&format!("/boot/initrd.img-{kernel}")), "kernel {kernel} has no initramfs in /boot");
    if node.exists("/etc/kernel/proxmox-boot-uuids") {
        // The firmware may boot from any of these partitions.
        node.run_ok(&Cmd::new("proxmox-boot-tool", ["refresh"], 5 * TOOL_TIMEOUT))?;
    }
    Ok(format!("kernel {kernel} boots next"))
}

/// What only shows with the new packages: a loader that was not renewed, and the checklist's failures about booting. Returns
/// why the checklist did not run, where that is accepted.
fn ensure_loaders(node: &Node, release: &Release, accepted: &[String]) -> anyhow::Result<Option<String>> {
    let program = release.checklist;
    let listed = tools::upgrade_checklist::run(node, program, false, 5 * TOOL_TIMEOUT);
    let mut silence =
        listed.as_ref().err().map(|error| format!("{program} did not run to its end: {error:#}"));
    let refused = silence.take_if(|_| !accepted.iter().any(|id| id == "checklist"));
    let mut messages = listed.unwrap_or_default();
    messages.retain(|message| {
        let text = message.text.to_lowercase();
        message.level == Level::Fail && (text.contains("boot") || text.contains("grub"))
    });
    let mut found = checklist::findings(release, program, &messages, accepted);
    found.extend(refused.map(|text| Finding::error("checklist", text)));
    if !accepted.iter().any(|id| id == OLD_LOADER) {
        let lines =
            match efi::outdated_loaders(node) {
                Ok(places) => Vec::from_iter(places.iter().map(|place| {
                    format!("{place} is not the new GRUB: put the new one there, or remove it")
                })),
                Err(error) => vec![format!("could not check the EFI partitions: {error:#}")],
            };
        found.extend(lines.iter().map(|line| Finding::error(OLD_LOADER, line)));
    }
    let fatal = fatal_lines(&found);
    ensure!(
        fatal.is_empty(),
        "{}. If the node boots in spite of one, add its id to pve_upgrade_accept",
        fatal.join("; ")
    );
    Ok(silence)
}
