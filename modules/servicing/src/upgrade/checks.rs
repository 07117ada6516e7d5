//! The pre-checks for upgrading this node: this collection's own checks and those of the Proxmox upgrade checklist.
//! They change nothing except APT's package lists.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, bail};
use formats::apt_sources::{host_and_path, host_of};
use formats::check::{self, Check, Selection};
use formats::finding::Finding;
use formats::inventory::DesiredNode;
use host::Node;
use tools::apt::{self, Change};
use tools::upgrade_checklist::Message;
use tools::{efi, grub, nic_names, packages, reboot_required};

use super::releases::Release;
use super::sources::{self, Files};
use super::{TOOL_TIMEOUT, ceph, checklist, install};
use crate::maintenance::{self, update};

/// The parameters of the pre-checks.
#[derive(Clone, Copy)]
pub struct Parameters<'a> {
    /// The target release.
    pub release: &'static Release,
    /// The target Ceph release, if only Ceph is upgraded and Proxmox VE keeps its release.
    pub only_ceph: Option<u32>,
    /// IDs of the findings that the administrator has accepted.
    pub accepted: &'a [String],
    /// All nodes, each with its capacity for guests.
    pub nodes: &'a [DesiredNode],
    /// The request with which this node would be taken out of service.
    pub maintenance: &'a maintenance::Request,
    /// Timeout for each program that uses the network or inspects guests.
    pub timeout: Duration,
}

/// The data that the checks evaluate.
pub struct Subject<'a> {
    node: &'a Node,
    parameters: Parameters<'a>,
    sources: Files,
    /// The package changes from a dry run of the upgrade, or the error that APT reported.
    dry_run: anyhow::Result<Vec<Change>>,
    /// The messages of each Proxmox upgrade checklist.
    checklist_results: Vec<(&'static str, anyhow::Result<Vec<Message>>)>,
}

type CheckFn = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// The IDs of the [`CHECKS`] that also apply to a Ceph-only upgrade, because it installs all pending updates.
const PACKAGE_CHECKS: [&str; 3] = ["up-to-date", "held-packages", "space"];

/// This collection's own checks.
const CHECKS: &[Check<CheckFn>] = &[
    Check::mandatory(
        "release",
        "The node runs a Proxmox VE version from which the upgrade is supported.",
        "Run `update` first, and upgrade one major release at a time.",
        has_supported_version,
    ),
    Check::error(
        "up-to-date",
        "The node has all updates for its current release.",
        "Run `update` first.",
        is_up_to_date,
    ),
    Check::error(
        "held-packages",
        "No package is on hold.",
        "Release each package with `apt-mark unhold`.",
        has_no_holds,
    ),
    Check::error(
        "space",
        "At least 5 GiB are free for packages and 300 MiB for the kernel. An upgrade of Ceph alone needs 1 \
         GiB.",
        "Free up disk space with `apt-get autoremove --purge` and `apt-get clean`.",
        has_space,
    ),
    Check::error(
        "third-party-sources",
        "All package sources belong to Debian or Proxmox.",
        "Ask the vendor whether its packages work with the new release. If you accept this finding, the \
         source is switched to the new release too.",
        has_known_sources,
    ),
    Check::mandatory(
        "new-packages",
        "With the new sources, APT would install the new release without removing essential packages.",
        "Add or correct the source given in the message, or remove the conflicting package.",
        installs_new_release,
    ),
    Check::warning(
        "removed-packages",
        "The upgrade would remove only libraries.",
        "Review the list, and make sure that you do not need these packages.",
        removes_nothing,
    ),
    Check::error(
        "kernel",
        "No kernel is pinned, and the Debian kernel is not installed.",
        "Unpin the kernel, or remove the Debian kernel package.",
        boots_new_kernel,
    ),
    Check::error(
        "grub-disks",
        "The GRUB package for BIOS has its boot disks configured.",
        "Select the disks with `dpkg-reconfigure grub-pc`. On a cloud image, prevent that package from being \
         installed, as the message describes.",
        has_grub_disks,
    ),
    Check::error(
        "efi-loaders",
        "UEFI cannot start a copy of GRUB that the upgrade would leave outdated.",
        "Mirror the EFI partitions, or remove the boot loader. Alternatively, accept this finding and [copy \
         the new boot loader](upgrade.md#the-boot-loader) before the reboot.",
        updates_efi_loaders,
    ),
    Check::error(
        "backup-server",
        "Proxmox Backup Server is not installed on the node. It would be upgraded too.",
        "Prepare the Backup Server according to its own upgrade guide, keep a copy of your backups \
         elsewhere, and accept this finding.",
        has_no_backup_server,
    ),
    Check::error(
        "card-names",
        "The name of each NIC in use can be pinned.",
        "Pin the names as described under \"Overriding Network Device Names\" in the Proxmox VE manual, and \
         reboot. A custom `.link` file must set `Name=` and must not set `NamePolicy=`.",
        keeps_nic_names,
    ),
    Check::error(
        "network-at-boot",
        "The next boot will bring up the network configuration that is currently active.",
        "Apply or revert pending changes under System → Network and Datacenter → SDN, or correct the line given in the message.",
        keeps_network,
    ),
    Check::mandatory(
        "guests",
        "The node's guests can be moved, and the cluster can operate without the node.",
        "See the checks of [`maintenance`](#maintenance).",
        can_enter_maintenance,
    ),
    Check::warning(
        "ha-groups",
        "No HA groups exist. The upgrade converts them to rules.",
        "Do not change any group during the upgrade, and adapt scripts that manage groups.",
        has_no_groups,
    ),
    Check::error(
        "checklist",
        "The Proxmox upgrade checklist, such as C(pve8to9), runs to completion. Each warning or failure that \
         it reports is an error with its own ID.",
        "Run `pve8to9 --full` on the node, and fix what it reports.",
        checklists_completed,
    ),
];

/// Returns the descriptions of all checks, including the Ceph checks.
pub fn all() -> Vec<Check> {
    [check::describe(CHECKS), check::describe(ceph::checks::CHECKS)].concat()
}

/// Fails if an accepted ID is unknown, because a misspelt ID would silently accept nothing.
pub fn ensure_known(release: &Release, accepted: &[String]) -> anyhow::Result<()> {
    let is_builtin = |id: &&String| !checklist::has_id(release, id) && *id != install::OLD_LOADER;
    let builtin_ids: Vec<String> = accepted.iter().filter(is_builtin).cloned().collect();
    Selection::ignoring(&builtin_ids).ensure_known(&all())
}

/// Runs all applicable checks and returns their findings.
pub fn evaluate(node: &Node, parameters: Parameters<'_>) -> anyhow::Result<Vec<Finding>> {
    let Parameters { release, only_ceph, accepted, nodes, timeout, .. } = parameters;
    let (to, is_ceph_only) = (only_ceph.unwrap_or(release.ceph), only_ceph.is_some());
    let ceph_findings = Selection::ignoring(accepted)
        .run(ceph::checks::CHECKS, &ceph::checks::Subject { node, to, is_ceph_only, nodes, timeout });
    let sources = sources::read(node)?;
    if is_ceph_only {
        let only = PACKAGE_CHECKS.map(str::to_owned);
        let subject =
            Subject { node, parameters, sources, dry_run: Ok(Vec::new()), checklist_results: Vec::new() };
        let selection = Selection { only: Some(&only), ..Selection::ignoring(accepted) };
        return Ok([selection.run(CHECKS, &subject), ceph_findings].concat());
    }
    let dry_run = sources::simulate_upgrade(node, &sources::for_release(&sources, release), timeout);
    let run_checklist = |program| (program, tools::upgrade_checklist::run(node, program, true, timeout));
    let checklist_results = super::checklists(node, release)?.into_iter().map(run_checklist).collect();
    let subject = Subject { node, parameters, sources, dry_run, checklist_results };
    let mut findings = [Selection::ignoring(accepted).run(CHECKS, &subject), ceph_findings].concat();
    for (program, messages) in &subject.checklist_results {
        findings.extend(checklist::findings(
            release,
            program,
            messages.as_deref().unwrap_or_default(),
            accepted,
        ));
    }
    Ok(findings)
}

fn has_supported_version(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Release { major, min_manager_version: minimum, .. } = subject.parameters.release;
    let version = packages::pve_version(subject.node)?.context("pve-manager is not installed")?;
    let finding = format!(
        "pve-manager {} is installed, and the upgrade to Proxmox VE {major} requires at least {minimum}",
        version.manager
    );
    if version.major + 1 < *major {
        return Finding::failed(finding, "upgrade one major release at a time");
    }
    if packages::missing(subject.node, &[format!("pve-manager>={minimum}")])?.is_empty() {
        Finding::passed(finding)
    } else {
        Finding::failed(finding, "run sddc.pve.update first")
    }
}

fn is_up_to_date(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let has_suite =
        |suite: &str| sources::entries(&subject.sources).any(|source| source.suites.contains(&suite.into()));
    let is_ceph_only = subject.parameters.only_ceph.is_some();
    let available = sources::newest_ceph(&subject.sources);
    let has_newer_ceph_source = ceph::installed_release(subject.node)?
        .is_some_and(|installed_release| available > Some(installed_release));
    let has_newer_suite = !is_ceph_only && !has_suite(subject.parameters.release.old_suite);
    if has_newer_suite || has_newer_ceph_source && (is_ceph_only || ceph::has_daemons(subject.node)?) {
        return Finding::skipped("the package sources already point to a later release");
    }
    let updates = update::find_updates(subject.node, subject.parameters.timeout)?;
    let names: Vec<&str> = updates.packages.iter().map(|change| change.name.as_str()).collect();
    if names.is_empty() {
        Finding::passed("")
    } else {
        Finding::failed(format!("updates are pending: {}", abbreviate(&names)), "run sddc.pve.update first")
    }
}

fn has_no_holds(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let held = packages::held(subject.node)?;
    let problems: Vec<String> = held.iter().map(|name| format!("{name} is on hold")).collect();
    Finding::failed_if_any(&problems, "release each package with \"apt-mark unhold PACKAGE\"")
}

/// The free space in MiB that a Ceph-only upgrade requires.
const CEPH_SPACE_MIB: [(&str, u64); 2] = [("/", 1 << 10), ("/var/cache/apt", 512)];
/// The free space in MiB that is required to download and unpack the packages, and for a kernel with its initramfs.
const SPACE_MIB: [(&str, u64); 3] = [("/", 5 << 10), ("/var/cache/apt", 2 << 10), ("/boot", 300)];

fn has_space(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut problems = Vec::new();
    let requirements = if subject.parameters.only_ceph.is_some() { &CEPH_SPACE_MIB[..] } else { &SPACE_MIB };
    for &(path, needed) in requirements {
        let free = tools::mounts::free_kib(subject.node, path)? >> 10;
        if free < needed {
            problems.push(format!("{path} has {free} MiB free, but the upgrade requires {needed} MiB"));
        }
    }
    Finding::failed_if_any(
        &problems,
        "free up space with \"apt-get autoremove --purge\" and \"apt-get clean\"",
    )
}

fn has_known_sources(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let origins = apt::origins(subject.node, TOOL_TIMEOUT)?;
    let is_known = |uri: &String| {
        let is_vendor = |origin: &String| origin.starts_with("Debian") || origin.starts_with("Proxmox");
        [".debian.org", ".proxmox.com"].iter().any(|domain| host_of(uri).ends_with(domain))
            || origins.iter().any(|(location, origin)| {
                without_credentials(location) == without_credentials(uri) && is_vendor(origin)
            })
    };
    let uris = sources::entries(&subject.sources).flat_map(|source| source.uris);
    let third_party: BTreeSet<String> =
        uris.filter(|uri| !is_known(uri)).map(|uri| without_credentials(&uri)).collect();
    let problems: Vec<String> =
        third_party.iter().map(|location| format!("{location} is a third-party package source")).collect();
    let Release { major, suite, .. } = subject.parameters.release;
    let hint = format!(
        "ask the vendor whether its packages work with Proxmox VE {major}; if you accept this finding, the source is \
         switched to {suite} too"
    );
    Finding::failed_if_any(&problems, &hint)
}

/// Returns the host and path of a URI, without any credentials.
fn without_credentials(uri: &str) -> String {
    host_and_path(uri).rsplit('@').next().unwrap_or_default().to_owned()
}

fn installs_new_release(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let release = subject.parameters.release;
    let unfinished = packages::unfinished(subject.node)?;
    if !unfinished.is_empty() {
        let finding = format!("these packages are half-configured: {}", unfinished.join(", "));
        return Finding::failed(finding, "finish their installation with \"dpkg --configure -a\"");
    }
    match &subject.dry_run {
        Ok(changes) => Finding::failed_if_any(
            &install::package_problems(subject.node, release, changes)?,
            "add the missing Debian, Proxmox VE or Ceph package source, or remove the conflicting third-party \
             package",
        ),
        Err(error) => Finding::failed(
            format!("APT fails with the package sources for {}: {error:#}", release.suite),
            "correct or disable the source given in the error",
        ),
    }
}

fn removes_nothing(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Ok(changes) = &subject.dry_run else { return Finding::skipped("APT could not simulate the upgrade") };
    let removed = changes.iter().filter(|change| change.to.is_none()).map(|change| change.name.as_str());
    let removed: Vec<&str> = removed.filter(|name| !name.starts_with("lib")).collect();
    if removed.is_empty() {
        Finding::passed(format!("{} packages will change", changes.len()))
    } else {
        Finding::failed(format!("the upgrade will remove {}", removed.join(", ")), "")
    }
}

fn boots_new_kernel(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if let Some(pinned) = reboot_required::pinned_kernel(subject.node)? {
        let finding = format!("kernel {pinned} is pinned and would be used to boot the new release");
        return Finding::failed(
            finding,
            "unpin it as described under \"Host Bootloader\" in the Proxmox VE manual",
        );
    }
    if packages::versions(subject.node, &["linux-image-amd64"])?.is_empty() {
        Finding::passed("")
    } else {
        Finding::failed("the Debian kernel package linux-image-amd64 is installed", "remove that package")
    }
}

fn has_grub_disks(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if let Some((problem, remedy)) =
        grub::grub_pc_conflict(subject.node, subject.dry_run.as_deref().unwrap_or_default())
    {
        return Finding::failed(problem, remedy);
    }
    Finding::failed_if_any(
        grub::install_device_problem(subject.node)?.as_slice(),
        grub::INSTALL_DEVICE_REMEDY,
    )
}

fn updates_efi_loaders(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let lines = efi::unmaintained_loaders(subject.node)?;
    let hint = format!(
        "{}; or accept this finding and copy the new boot loader when the upgrade stops before the reboot",
        efi::REMEDY
    );
    Finding::failed_if_any(&lines, &hint)
}

fn has_no_backup_server(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if super::has_backup_server(subject.node)? {
        Finding::failed(
            "Proxmox Backup Server is installed on this node and would also be upgraded to its next major release",
            "prepare it according to its own upgrade guide, keep a copy of important backups elsewhere, and accept \
         this finding",
        )
    } else {
        Finding::passed("")
    }
}

fn keeps_nic_names(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let nics = nic_names::inspect(subject.node)?;
    if !nics.problems.is_empty() {
        let hint = "pin the names as described under \"Overriding Network Device Names\" in the Proxmox VE manual, and \
             reboot";
        return Finding::failed_if_any(&nics.problems, hint);
    }
    let names: Vec<&str> = nics.pinnable.iter().map(|nic| nic.name.as_str()).collect();
    Finding::passed(if names.is_empty() {
        String::new()
    } else {
        format!("these NIC names will be pinned: {}", names.join(", "))
    })
}

fn keeps_network(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    const FILE: &str = "/etc/network/interfaces";
    let text = subject.node.read(FILE)?.unwrap_or_default();
    let pending =
        maintenance::pending_network::describe(subject.node, &tools::names::own_name(subject.node)?)?;
    if !pending.is_empty() {
        return Finding::failed_if_any(&pending, "otherwise they take effect during the upgrade");
    }
    let blocks_boot = |line: &str| {
        line.trim().starts_with("post-up") && line.contains("restart frr") && !line.contains("is-active")
    };
    if text.lines().any(blocks_boot) {
        Finding::failed(
            format!("a post-up line in {FILE} restarts FRR, which would make the boot hang"),
            "change that line to restart FRR only if it is already active",
        )
    } else {
        Finding::passed("")
    }
}

fn can_enter_maintenance(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut facts =
        maintenance::gather_facts(subject.node, subject.parameters.nodes, &maintenance::Action::Evacuate)?;
    // A node that an earlier run left out of service is finished first.
    let mut earlier = maintenance::in_maintenance(subject.node)?;
    earlier.retain(|name| *name != facts.own_name);
    let migrates_back = subject.parameters.maintenance.migrates_back;
    maintenance::assume_finished(subject.node, &mut facts, &earlier, migrates_back)?;
    match maintenance::plan(&facts, subject.parameters.maintenance) {
        Ok(plan) => Finding::passed(plan.report.join("; ")),
        Err(problems) => {
            let problems: Vec<String> = problems.iter().map(ToString::to_string).collect();
            Finding::failed_if_any(
                &problems,
                "see the pve_maintenance_* variables, which also apply to the upgrade",
            )
        }
    }
}

fn has_no_groups(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let groups = ha::Config::read(subject.node)?.groups;
    if groups.is_empty() || !subject.parameters.release.converts_ha_groups {
        return Finding::passed("");
    }
    let names: Vec<&str> = groups.iter().map(|group| group.id.as_str()).collect();
    Finding::failed(
        format!(
            "the HA groups {} will be converted to rules after the last node is upgraded",
            names.join(", ")
        ),
        "do not change any group until then, and adapt scripts that manage groups, which will stop working",
    )
}

fn checklists_completed(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if let Some(error) = subject.checklist_results.iter().find_map(|(_, messages)| messages.as_ref().err()) {
        bail!("{error:#}");
    }
    Finding::passed("")
}

/// Joins the first few names and counts the rest.
fn abbreviate(names: &[&str]) -> String {
    const SHOWN: usize = 8;
    match names.len().saturating_sub(SHOWN) {
        0 => names.join(", "),
        omitted => format!("{} and {omitted} more", names[..SHOWN].join(", ")),
    }
}
