//! Checks of the underlying host: disks, packages, repositories and subscription.

use formats::finding::Finding;
use host::Cmd;
use tools::{apt, packages};

use super::Context;

/// The paths that a cluster writes to during normal operation, for its database, the journals and the task list.
const WRITABLE_PATHS: [&str; 3] = ["/", "/var/lib/pve-cluster", "/var/log"];
/// Free space in KiB below which the check fails, because the node cannot keep working for long. Below `LOW_SPACE_KIB`,
/// the check only warns.
const MIN_SPACE_KIB: u64 = 100 << 10;
const LOW_SPACE_KIB: u64 = 1 << 20;

pub(super) fn disks_writable(context: &Context<'_>) -> anyhow::Result<Finding> {
    let text = context.node.read("/proc/self/mounts")?.unwrap_or_default();
    anyhow::ensure!(!text.is_empty(), "/proc/self/mounts is empty");
    let is_read_only = |line: &&str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [_, mount_point, _, options, ..] = fields[..] else { return false };
        WRITABLE_PATHS.contains(&mount_point) && options.split(',').any(|option| option == "ro")
    };
    let read_only: Vec<&str> =
        text.lines().filter(is_read_only).filter_map(|line| line.split_whitespace().nth(1)).collect();
    if read_only.is_empty() {
        return Finding::passed("all required file systems are writable");
    }
    Finding::failed(
        format!("mounted read-only: {}", read_only.join(", ")),
        "find the cause in \"dmesg\", repair the file system, then run mount -o remount,rw PATH",
    )
}

pub(super) fn disk_space(context: &Context<'_>) -> anyhow::Result<Finding> {
    let args = ["--portability", "--block-size=1024", "--"].into_iter().chain(WRITABLE_PATHS);
    let output = context.node.run(&Cmd::new("df", args, context.timeout))?;
    let free: Vec<(&str, u64)> = output
        .stdout
        .lines()
        .skip(1)
        .filter_map(|line| {
            let fields: Vec<&str> = line.split_whitespace().collect();
            Some((*fields.get(5)?, fields.get(3)?.parse().ok()?))
        })
        .collect();
    anyhow::ensure!(!free.is_empty(), "df did not list any file system: {}", output.tail());
    let (mount_point, free_kib) = free.into_iter().min_by_key(|(_, free_kib)| *free_kib).unwrap_or(("/", 0));
    let finding = format!("{} MiB left on {mount_point}", free_kib >> 10);
    match free_kib {
        0..MIN_SPACE_KIB => Finding::failed(
            finding,
            "free up disk space, because pmxcfs cannot write its database to a full disk",
        ),
        MIN_SPACE_KIB..LOW_SPACE_KIB => Finding::warned(
            finding,
            "free up disk space soon. To find the largest directories, run du -xh / | sort -h | tail",
        ),
        _ => Finding::passed(finding),
    }
}

pub(super) fn no_pending_upgrade(context: &Context<'_>) -> anyhow::Result<Finding> {
    let unfinished = packages::unfinished(context.node)?;
    if !unfinished.is_empty() {
        return Finding::failed(
            format!("some packages are not fully configured: {}", unfinished.join(", ")),
            "run dpkg --configure -a, then apt-get -f install",
        );
    }
    let os_release = context.node.read("/etc/os-release")?.unwrap_or_default();
    let installed = os_release.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="));
    let Some(installed) = installed.map(|codename| codename.trim_matches('"')).and_then(release_index) else {
        return Finding::skipped("the Debian release is not known");
    };
    let sources = apt::sources(context.node)?;
    let suites = sources.iter().flat_map(|source| &source.suites);
    let newer: Vec<&str> = suites
        .filter_map(|suite| release_index(suite))
        .filter(|index| *index > installed)
        .map(release_name)
        .collect();
    match newer.first() {
        None => Finding::passed(format!("the packages are from Debian {}", release_name(installed))),
        Some(newer) => Finding::warned(
            format!("the repositories are for Debian {newer}, but the node runs {}", release_name(installed)),
            "finish upgrading the node first, or revert the repositories",
        ),
    }
}

/// The Debian releases on which Proxmox VE 7 and later are based, oldest first.
const RELEASES: [&str; 4] = ["bullseye", "bookworm", "trixie", "forky"];

fn release_index(suite: &str) -> Option<usize> {
    let base = suite.split(['-', '/']).next().unwrap_or(suite);
    RELEASES.iter().position(|release| *release == base)
}

fn release_name(index: usize) -> &'static str {
    RELEASES[index]
}

/// Checks that APT can read its sources. A single unreadable source prevents all installations and updates.
pub(super) fn apt_usable(context: &Context<'_>) -> anyhow::Result<Finding> {
    let count = apt::sources(context.node)?.len();
    match apt::sources_error(context.node, context.timeout)? {
        None => Finding::passed(format!("APT can read all {count} package sources")),
        Some(reason) => Finding::failed(
            format!("APT cannot read its package sources: {reason}"),
            "correct the reported entry in /etc/apt, then run apt-get update",
        ),
    }
}

pub(super) fn subscription(context: &Context<'_>) -> anyhow::Result<Finding> {
    let has_subscription = apt::has_subscription(context.node)?;
    let uses_enterprise_repository =
        apt::sources(context.node)?.iter().any(|source| source.uses_host(apt::ENTERPRISE_HOST));
    match (has_subscription, uses_enterprise_repository) {
        (true, _) => Finding::passed("the node has a subscription"),
        (false, true) => Finding::failed(
            "the enterprise repository is enabled, but APT cannot read it without a subscription",
            "run sddc.pve.site with -e pve_repository=no-subscription, or enter the subscription key under \
             Subscription in the web interface",
        ),
        (false, false) => Finding::passed("the node has no subscription, and no repository requires one"),
    }
}

pub(super) fn repository_configured(context: &Context<'_>) -> anyhow::Result<Finding> {
    let sources = apt::sources(context.node)?;
    let pve_uris: Vec<&str> = sources
        .iter()
        .flat_map(|source| &source.uris)
        .map(String::as_str)
        .filter(|uri| uri.contains("proxmox.com") && uri.contains("/pve"))
        .collect();
    match pve_uris.first() {
        Some(first) => Finding::passed(format!(
            "{} repositories are enabled, and Proxmox VE packages come from {first}",
            sources.len()
        )),
        None => Finding::failed(
            format!(
                "none of the {} repositories provides Proxmox VE, so the node receives no updates",
                sources.len()
            ),
            "add the enterprise or the no-subscription repository, and use the same one on all nodes",
        ),
    }
}
