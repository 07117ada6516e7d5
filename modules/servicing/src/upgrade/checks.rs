//! What prevents the upgrade of this node: our own checks, and those of Proxmox's checklist. Changes nothing but apt's lists.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, bail};
use formats::apt_sources::{host_of, host_and_path};
use formats::check::{self, Check, Selection};
use formats::finding::Finding;
use formats::inventory::DesiredNode;
use host::Node;
use tools::apt::{self, Change};
use tools::upgrade_checklist::Message;
use tools::{nic_names, efi, grub, packages, reboot_required};

use super::releases::Release;
use super::sources::{self, Files};
use super::{TOOL_TIMEOUT, ceph, checklist, install};
use crate::maintenance::{self, update};

/// What is asked.
#[derive(Clone, Copy)]
pub struct Question<'a> {
    /// The release that is wanted.
    pub release: &'static Release,
    /// The release of Ceph that is wanted in its place, where Proxmox VE stays as it is.
    pub only_ceph: Option<u32>,
    /// Ids of findings that a person accepts.
    pub accepted: &'a [String],
    /// All nodes, with what each has for guests.
    pub nodes: &'a [DesiredNode],
    /// How this node would go out of service.
    pub leaving: &'a maintenance::Request,
    /// For each program that reads from the network or looks into guests.
    pub limit: Duration,
}

/// What the checks look at.
pub struct Subject<'a> {
    node: &'a Node,
    asked: Question<'a>,
    sources: Files,
    /// What the upgrade would change, or why apt can't say.
    rehearsed: anyhow::Result<Vec<Change>>,
    /// What each of Proxmox's checklists says.
    listed: Vec<(&'static str, anyhow::Result<Vec<Message>>)>,
}

type Look = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// Those of [`CHECKS`] that an upgrade of Ceph alone needs too: it installs whatever apt has.
const OF_PACKAGES: [&str; 3] = ["up-to-date", "held-packages", "space"];

/// Our own checks.
const CHECKS: &[Check<Look>] = &[
    Check::mandatory(
        "release",
        "The node runs a Proxmox VE version from which the upgrade is supported.",
        "Run `update` first, and upgrade one major release at a time.",
        is_recent,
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
        would_arrive,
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
         the new boot loader](../collection/roles/upgrade/README.md#the-boot-loader) before the reboot.",
        keeps_loaders,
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
        keeps_names,
    ),
    Check::error(
        "network-at-boot",
        "The next boot will bring up the network configuration that is currently active.",
        "Apply or revert pending changes under System → Network, or correct the line given in the message.",
        keeps_network,
    ),
    Check::mandatory(
        "guests",
        "The node's guests can be moved, and the cluster can operate without the node.",
        "See the refusals of [`maintenance`](#maintenance).",
        can_leave,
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
        has_listed,
    ),
];

/// What is checked, Ceph included.
pub fn all() -> Vec<Check> {
    [check::describe(CHECKS), check::describe(ceph::checks::CHECKS)].concat()
}

/// Fails for an id that nothing has: a misspelt one would accept nothing.
pub fn ensure_known(release: &Release, accepted: &[String]) -> anyhow::Result<()> {
    let is_own = |id: &&String| !checklist::has_id(release, id) && *id != install::OLD_LOADER;
    let own: Vec<String> = accepted.iter().filter(is_own).cloned().collect();
    Selection::ignoring(&own).ensure_known(&all())
}

/// All findings.
pub fn look(node: &Node, asked: Question<'_>) -> anyhow::Result<Vec<Finding>> {
    let Question { release, only_ceph, accepted, nodes, limit, .. } = asked;
    let (to, is_alone) = (only_ceph.unwrap_or(release.ceph), only_ceph.is_some());
    let of_ceph = Selection::ignoring(accepted)
        .run(ceph::checks::CHECKS, &ceph::checks::Subject { node, to, is_alone, nodes, limit });
    let sources = sources::read(node)?;
    if is_alone {
        let only = OF_PACKAGES.map(str::to_owned);
        let subject = Subject { node, asked, sources, rehearsed: Ok(Vec::new()), listed: Vec::new() };
        let selection = Selection { only: Some(&only), ..Selection::ignoring(accepted) };
        return Ok([selection.run(CHECKS, &subject), of_ceph].concat());
    }
    let rehearsed = sources::rehearse(node, &sources::for_release(&sources, release), limit);
    let list = |program| (program, tools::upgrade_checklist::run(node, program, true, limit));
    let listed = super::checklists(node, release)?.into_iter().map(list).collect();
    let subject = Subject { node, asked, sources, rehearsed, listed };
    let mut found = [Selection::ignoring(accepted).run(CHECKS, &subject), of_ceph].concat();
    for (program, messages) in &subject.listed {
        found.extend(checklist::findings(
            release,
            program,
            messages.as_deref().unwrap_or_default(),
            accepted,
        ));
    }
    Ok(found)
}

fn is_recent(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Release { major, least, .. } = subject.asked.release;
    let version = packages::pve_version(subject.node)?.context("pve-manager is not installed")?;
    let finding = format!("pve-manager is {}, and the upgrade to {major} begins at {least}", version.manager);
    if version.major + 1 < *major {
        return Finding::failed(finding, "one major release at a time");
    }
    match packages::missing(subject.node, &[format!("pve-manager>={least}")])?.is_empty() {
        true => Finding::passed(finding),
        false => Finding::failed(finding, "run sddc.pve.update first"),
    }
}

fn is_up_to_date(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let has_suite =
        |suite: &str| sources::entries(&subject.sources).any(|one| one.suites.contains(&suite.into()));
    let is_alone = subject.asked.only_ceph.is_some();
    let offered = sources::of_ceph(&subject.sources);
    let is_ceph_ahead = ceph::installed(subject.node)?.is_some_and(|own| offered > Some(own));
    let is_ahead = !is_alone && !has_suite(subject.asked.release.old_suite);
    if is_ahead || is_ceph_ahead && (is_alone || ceph::is_here(subject.node)?) {
        return Finding::skipped("its sources are those of a later release already");
    }
    let due = update::find_updates(subject.node, subject.asked.limit)?;
    let names: Vec<&str> = due.packages.iter().map(|change| change.name.as_str()).collect();
    match names.is_empty() {
        true => Finding::passed(""),
        false => {
            Finding::failed(format!("updates are pending: {}", some(&names)), "run sddc.pve.update first")
        }
    }
}

fn has_no_holds(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let held = packages::held(subject.node)?;
    let problems: Vec<String> = held.iter().map(|name| format!("{name} is held")).collect();
    Finding::failed_if_any(&problems, "\"apt-mark unhold PACKAGE\" releases one")
}

/// MiB for the packages of Ceph alone.
const SPACE_OF_CEPH: [(&str, u64); 2] = [("/", 1 << 10), ("/var/cache/apt", 512)];
/// MiB for the packages as they are fetched and unpacked, and for a kernel with its initramfs.
const SPACE: [(&str, u64); 3] = [("/", 5 << 10), ("/var/cache/apt", 2 << 10), ("/boot", 300)];

fn has_space(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut problems = Vec::new();
    let places = if subject.asked.only_ceph.is_some() { &SPACE_OF_CEPH[..] } else { &SPACE };
    for &(path, needed) in places {
        let free = tools::mounts::free_kib(subject.node, path)? >> 10;
        if free < needed {
            problems.push(format!("{free} MiB are free for {path}, and the upgrade needs {needed}"));
        }
    }
    Finding::failed_if_any(&problems, "\"apt-get autoremove --purge\" and \"apt-get clean\" make room")
}

fn has_known_sources(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let origins = apt::origins(subject.node, TOOL_TIMEOUT)?;
    let is_known = |uri: &String| {
        let is_vendor = |origin: &String| origin.starts_with("Debian") || origin.starts_with("Proxmox");
        [".debian.org", ".proxmox.com"].iter().any(|domain| host_of(uri).ends_with(domain))
            || origins.iter().any(|(place, origin)| shown(place) == shown(uri) && is_vendor(origin))
    };
    let uris = sources::entries(&subject.sources).flat_map(|source| source.uris);
    let foreign: BTreeSet<String> = uris.filter(|uri| !is_known(uri)).map(|uri| shown(&uri)).collect();
    let problems: Vec<String> = foreign.iter().map(|place| format!("{place} is a third party's")).collect();
    let Release { major, suite, .. } = subject.asked.release;
    let hint = format!(
        "ask the vendor whether its packages work with Proxmox VE {major}; an accepted source is switched to {suite} too"
    );
    Finding::failed_if_any(&problems, &hint)
}

/// Host and path, without a login.
fn shown(uri: &str) -> String {
    host_and_path(uri).rsplit('@').next().unwrap_or_default().to_owned()
}

fn would_arrive(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let release = subject.asked.release;
    let unfinished = packages::unfinished(subject.node)?;
    if !unfinished.is_empty() {
        let finding = format!("packages are half configured: {}", unfinished.join(", "));
        return Finding::failed(finding, "\"dpkg --configure -a\" finishes their installation");
    }
    match &subject.rehearsed {
        Ok(changes) => Finding::failed_if_any(
            &install::faults(subject.node, release, changes)?,
            "a source of Debian, Proxmox VE or Ceph is missing, or a package of another vendor is in the way",
        ),
        Err(error) => Finding::failed(
            format!("apt fails with the sources of {}: {error:#}", release.suite),
            "correct the source that it names, or switch it off",
        ),
    }
}

fn removes_nothing(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Ok(changes) = &subject.rehearsed else { return Finding::skipped("apt can't say") };
    let removed = changes.iter().filter(|change| change.to.is_none()).map(|change| change.name.as_str());
    let removed: Vec<&str> = removed.filter(|name| !name.starts_with("lib")).collect();
    match removed.is_empty() {
        true => Finding::passed(format!("{} packages change", changes.len())),
        false => Finding::failed(format!("the upgrade removes {}", removed.join(", ")), ""),
    }
}

fn boots_new_kernel(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if let Some(pinned) = reboot_required::pinned_kernel(subject.node)? {
        let finding = format!("kernel {pinned} is pinned, and would boot the new release");
        return Finding::failed(finding, "unpin it, as \"Host Bootloader\" in the manual of Proxmox VE says");
    }
    match packages::versions(subject.node, &["linux-image-amd64"])?.is_empty() {
        true => Finding::passed(""),
        false => Finding::failed("Debian's kernel linux-image-amd64 is installed", "remove that package"),
    }
}

fn has_grub_disks(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if let Some((fault, remedy)) =
        grub::grub_pc_conflict(subject.node, subject.rehearsed.as_deref().unwrap_or_default())
    {
        return Finding::failed(fault, remedy);
    }
    Finding::failed_if_any(grub::install_device_problem(subject.node)?.as_slice(), grub::INSTALL_DEVICE_REMEDY)
}

fn keeps_loaders(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let lines = efi::unmaintained_loaders(subject.node)?;
    let hint = format!(
        "{}; or accept this, and copy the new loader when the upgrade stops before the reboot",
        efi::REMEDY
    );
    Finding::failed_if_any(&lines, &hint)
}

fn has_no_backup_server(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    match super::has_backup_server(subject.node)? {
        true => Finding::failed(
            "Proxmox Backup Server is installed here, and gets its next major release too",
            "prepare it as its own upgrade guide says, have the backups that you rely on elsewhere too, and accept this",
        ),
        false => Finding::passed(""),
    }
}

fn keeps_names(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let cards = nic_names::inspect(subject.node)?;
    if !cards.problems.is_empty() {
        let hint = "pin the names as \"Overriding Network Device Names\" in the manual of Proxmox VE says, and reboot";
        return Finding::failed_if_any(&cards.problems, hint);
    }
    let names: Vec<&str> = cards.pinnable.iter().map(|card| card.name.as_str()).collect();
    Finding::passed(if names.is_empty() { String::new() } else { format!("pins {}", names.join(", ")) })
}

fn keeps_network(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    const FILE: &str = "/etc/network/interfaces";
    let text = subject.node.read(FILE)?.unwrap_or_default();
    if subject.node.read(&format!("{FILE}.new"))?.is_some_and(|staged| staged != text) {
        let finding = format!("{FILE}.new has changes that the reboot would apply");
        return Finding::failed(finding, "apply or revert them under System, Network");
    }
    let is_stuck = |line: &str| {
        line.trim().starts_with("post-up") && line.contains("restart frr") && !line.contains("is-active")
    };
    match text.lines().any(is_stuck) {
        true => Finding::failed(
            format!("a post-up line of {FILE} restarts FRR, which then hangs the boot"),
            "let that line restart FRR only where it is active already",
        ),
        false => Finding::passed(""),
    }
}

fn can_leave(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let mut facts = maintenance::gather_facts(subject.node, subject.asked.nodes, &maintenance::Action::Leave)?;
    // Whoever is out of service now goes first, and is back by this node's turn.
    facts.in_maintenance.clear();
    facts.out_of_service.clear();
    match maintenance::plan(&facts, subject.asked.leaving) {
        Ok(plan) => Finding::passed(plan.report.join("; ")),
        Err(faults) => {
            let faults: Vec<String> = faults.iter().map(ToString::to_string).collect();
            Finding::failed_if_any(&faults, "the variables pve_maintenance_* apply")
        }
    }
}

fn has_no_groups(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let groups = ha::Config::read(subject.node)?.groups;
    if groups.is_empty() || !subject.asked.release.converts_ha_groups {
        return Finding::passed("");
    }
    let names: Vec<&str> = groups.iter().map(|group| group.id.as_str()).collect();
    Finding::failed(
        format!("the groups {} of high availability become rules after the last node", names.join(", ")),
        "change none until then; scripts that manage groups stop working",
    )
}

fn has_listed(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if let Some(error) = subject.listed.iter().find_map(|(_, messages)| messages.as_ref().err()) {
        bail!("{error:#}");
    }
    Finding::passed("")
}

/// The first few.
fn some(names: &[&str]) -> String {
    const SHOWN: usize = 8;
    match names.len().saturating_sub(SHOWN) {
        0 => names.join(", "),
        more => format!("{} and {more} more", names[..SHOWN].join(", ")),
    }
}
