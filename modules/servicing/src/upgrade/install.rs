//! Installs the next release on this node. Until all packages have been downloaded, a failure restores the old package
//! sources. After that point a rollback is impossible, and a failed or interrupted upgrade is resumed.

use anyhow::{Context, ensure};
use formats::check::Check;
use formats::finding::{Finding, fatal_lines};
use host::{Cmd, Node};
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use tools::apt::{self, Change};
use tools::upgrade_checklist::Level;
use tools::{boot_tool, efi, nic_names, packages, reboot_required, systemd_boot};

use super::dist_upgrade::{install_remaining, version_mismatch};
use super::record::{Record, Stage};
use super::releases::{self, Release};
use super::{TOOL_TIMEOUT, ceph, checklist, conffiles, sources};
use crate::maintenance::update;
use crate::resumable::resumable;

/// The ID of the check that fails if a copy of GRUB is still outdated before the reboot.
pub(super) const OLD_LOADER: &str = "old-efi-loader";

/// Describes the check that can block the reboot after the installation, for the documentation.
pub const REFUSALS: &[Check] = &[Check::error(
    "old-efi-loader",
    "After the packages are installed, every copy of GRUB on an EFI partition is the new version.",
    "[Copy the new boot loader](upgrade.md#the-boot-loader) over the old one, \
         or remove the old one. Accept this finding only if the firmware never starts that boot loader.",
    (),
)];

/// The requested upgrade of one node.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub own: String,
    /// The target major release.
    pub to: u32,
    /// IDs of the findings that the administrator has accepted.
    pub accepted: Vec<String>,
}

/// Returns the target of the operation, as recorded in its journal.
pub fn target(own_name: &str) -> String {
    format!("Proxmox VE on {own_name}")
}

operation::register!(Request);

impl Operation for Request {
    type Output = ();

    resumable!(kind: "upgrade", target: target, run: upgrade);

    /// Resumes the upgrade if dpkg had already started. Otherwise the upgrade is rolled back, so that the cluster is
    /// checked again before the point of no return.
    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<()>> {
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
        Record::remove(run.node)?;
        if let Err(error) = apt::refresh(run.node, run.deadline.remaining(run.node)) {
            run.warn(format!(
                "the old package sources were restored, but APT cannot refresh their package lists: {error:#}"
            ));
        }
        Ok(true)
    }
}

fn upgrade(run: &mut Run<'_>, request: &Request) -> anyhow::Result<()> {
    let release = releases::find(request.to)?;
    let mut record = match Record::load(run.node)? {
        Some(record) => record,
        None => Record { to: request.to, sources: sources::read(run.node)?, ..Record::default() },
    };
    record.accepted = request.accepted.clone();
    if record.stage == Stage::Fetching {
        prepare(run, release, &mut record)?;
    }
    install(run, release, &mut record)
}

/// Returns the reasons why these changes would not result in a complete installation of the release.
pub(super) fn package_problems(
    node: &Node,
    release: &Release,
    changes: &[Change],
) -> anyhow::Result<Vec<String>> {
    let mut problems: Vec<String> =
        update::essential_removals(changes).iter().map(|name| format!("APT would remove {name}")).collect();
    let mut required =
        vec![("proxmox-ve", release.major), ("pve-manager", release.major), ("base-files", release.debian)];
    if ceph::has_daemons(node)? {
        required.push((ceph::PACKAGE, release.ceph));
    }
    for (name, major) in required {
        problems.extend(version_mismatch(node, name, major, changes)?);
    }
    Ok(problems)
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
        let problems = package_problems(run.node, release, &changes)?;
        ensure!(problems.is_empty(), "{}", problems.join("; "));
        apt::download_updates(run.node, run.deadline.remaining(run.node))?;
        Ok(((), format!("{} packages will change", changes.len())))
    })?;
    run.step("pass the point of no return", |run| {
        record.save(run.node, Stage::Installing).map(|()| ((), String::new()))
    })
}

fn install(run: &mut Run<'_>, release: &Release, record: &mut Record) -> anyhow::Result<()> {
    let fix_sources = |node: &Node| {
        sources::write(node, &sources::disable_new_enterprise_sources(&sources::read(node)?, &record.sources))
            .map(drop)
    };
    run.step("pin the names of the network cards", |run| Ok(((), nic_names::pin(run.node)?.join(", "))))?;
    run.step("install the packages", |run| {
        install_remaining(run, fix_sources, |node, changes| package_problems(node, release, changes))
            .context("do not reboot this node. Fix the cause, then run sddc.pve.upgrade again")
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
        let advice = "do not reboot this node. Fix the following problem, then run sddc.pve.upgrade again";
        let detail = ensure_bootable(run.node, release).context(advice)?;
        if let Some(checklist_error) =
            verify_boot_loaders(run.node, release, &record.accepted).context(advice)?
        {
            run.warn(checklist_error);
        }
        // The upgrade restarts services, and the node must have rejoined the cluster before it is rebooted.
        observe::wait_until_writable(run.node, run.deadline)?;
        Ok(((), detail))
    })?;
    record.save(run.node, Stage::Installed)?;
    Ok(())
}

/// Verifies that the node will boot and accept SSH logins afterwards. Returns the detail text for the journal step.
fn ensure_bootable(node: &Node, release: &Release) -> anyhow::Result<String> {
    let unfinished = packages::unfinished(node)?;
    ensure!(unfinished.is_empty(), "these packages are not configured: {}", unfinished.join(", "));
    let problems = package_problems(node, release, &[])?;
    ensure!(problems.is_empty(), "{}", problems.join("; "));
    node.run_ok(&Cmd::new("sshd", ["-t"], TOOL_TIMEOUT))?;
    let kernel = reboot_required::next_kernel(node)?.context("there is no Proxmox VE kernel in /boot")?;
    ensure!(node.exists(&format!("/boot/initrd.img-{kernel}")), "kernel {kernel} has no initramfs in /boot");
    if node.exists(boot_tool::LIST) {
        // The firmware may boot from any of these partitions.
        node.run_ok(&Cmd::new("proxmox-boot-tool", ["refresh"], 5 * TOOL_TIMEOUT))?;
    }
    // The tool succeeds even if it has skipped every partition.
    boot_tool::ensure_a_disk_can_boot(node)?;
    Ok(format!("the next boot will use kernel {kernel}"))
}

/// Checks for problems that only appear with the new packages: an outdated boot loader, and boot-related failures in
/// the checklist. If the checklist did not complete and that finding is accepted, returns the reason.
fn verify_boot_loaders(
    node: &Node,
    release: &Release,
    accepted: &[String],
) -> anyhow::Result<Option<String>> {
    let program = release.checklist;
    let result = tools::upgrade_checklist::run(node, program, false, 5 * TOOL_TIMEOUT);
    let mut checklist_error =
        result.as_ref().err().map(|error| format!("{program} did not run to completion: {error:#}"));
    let blocking_error = checklist_error.take_if(|_| !accepted.iter().any(|id| id == "checklist"));
    let mut messages = result.unwrap_or_default();
    messages.retain(|message| {
        let text = message.text.to_lowercase();
        message.level == Level::Fail && (text.contains("boot") || text.contains("grub"))
    });
    let mut findings = checklist::findings(release, program, &messages, accepted);
    findings.extend(blocking_error.map(|text| Finding::error("checklist", text)));
    if !accepted.iter().any(|id| id == OLD_LOADER) {
        let lines = match efi::outdated_loaders(node) {
            Ok(loaders) => loaders.iter().map(|loader| {
                format!(
                    "{loader} is not the new version of GRUB: replace it with the new version, or remove it"
                )
            }).collect::<Vec<_>>(),
            Err(error) => vec![format!("could not check the EFI partitions: {error:#}")],
        };
        findings.extend(lines.iter().map(|line| Finding::error(OLD_LOADER, line)));
    }
    let fatal = fatal_lines(&findings);
    ensure!(
        fatal.is_empty(),
        "{}. If the node can boot despite a finding, add its ID to pve_ignore_checks",
        fatal.join("; ")
    );
    Ok(checklist_error)
}
