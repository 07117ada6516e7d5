//! Checks of the machine below: disks, packages, repositories, subscription.

use formats::finding::Finding;
use host::Cmd;
use tools::{apt, packages};

use super::Context;

/// What a cluster writes without asking: the database, journals, the list of tasks.
const WRITTEN: [&str; 3] = ["/", "/var/lib/pve-cluster", "/var/log"];
/// Below the first nothing works for long, below the second it is worth a word. KiB.
const LITTLE: u64 = 100 << 10;
const SCARCE: u64 = 1 << 20;

pub(super) fn disks_writable(context: &Context<'_>) -> anyhow::Result<Finding> {
    let text = context.node.read("/proc/self/mounts")?.unwrap_or_default();
    anyhow::ensure!(!text.is_empty(), "/proc/self/mounts is empty");
    let is_read_only = |line: &&str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [_, at, _, options, ..] = fields[..] else { return false };
        WRITTEN.contains(&at) && options.split(',').any(|option| option == "ro")
    };
    let read_only: Vec<&str> =
        text.lines().filter(is_read_only).filter_map(|line| line.split_whitespace().nth(1)).collect();
    if read_only.is_empty() {
        return Finding::passed("no file system that is written to is read-only");
    }
    Finding::failed(
        format!("{} mounted read-only", read_only.join(", ")),
        "see \"dmesg\" for the reason, repair the file system, then mount -o remount,rw PATH",
    )
}

pub(super) fn disk_space(context: &Context<'_>) -> anyhow::Result<Finding> {
    let args = ["--portability", "--block-size=1024", "--"].into_iter().chain(WRITTEN);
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
    anyhow::ensure!(!free.is_empty(), "df lists no file system: {}", output.tail());
    let (at, left) = free.into_iter().min_by_key(|(_, left)| *left).unwrap_or(("/", 0));
    let finding = format!("{} MiB left on {at}", left >> 10);
    match left {
        0..LITTLE => {
            Finding::failed(finding, "free disk space: pmxcfs can't write its database on a full disk")
        }
        LITTLE..SCARCE => Finding::warned(finding, "free disk space soon: du -xh / | sort -h | tail"),
        _ => Finding::passed(finding),
    }
}

pub(super) fn no_pending_upgrade(context: &Context<'_>) -> anyhow::Result<Finding> {
    let unfinished = packages::unfinished(context.node)?;
    if !unfinished.is_empty() {
        return Finding::failed(
            format!("packages are not configured: {}", unfinished.join(", ")),
            "dpkg --configure -a, then apt-get -f install",
        );
    }
    let release = context.node.read("/etc/os-release")?.unwrap_or_default();
    let own = release.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="));
    let Some(own) = own.map(|word| word.trim_matches('"')).and_then(rank) else {
        return Finding::skipped("the release of Debian is not known");
    };
    let sources = apt::sources(context.node)?;
    let suites = sources.iter().flat_map(|source| &source.suites);
    let newer: Vec<&str> = suites.filter_map(|suite| rank(suite)).filter(|it| *it > own).map(name).collect();
    match newer.first() {
        None => Finding::passed(format!("packages are those of {}", name(own))),
        Some(newer) => Finding::warned(
            format!("the repositories are those of {newer}, the node is {}", name(own)),
            "finish the upgrade of the node first, or revert the repositories",
        ),
    }
}

/// Debian's releases that PVE 7 and later are made of, in their order.
const RELEASES: [&str; 4] = ["bullseye", "bookworm", "trixie", "forky"];

fn rank(suite: &str) -> Option<usize> {
    let base = suite.split(['-', '/']).next().unwrap_or(suite);
    RELEASES.iter().position(|release| *release == base)
}

fn name(rank: usize) -> &'static str {
    RELEASES[rank]
}

/// Whether apt works at all: one source that it can't read is enough, and it installs nothing and updates nothing.
pub(super) fn apt_usable(context: &Context<'_>) -> anyhow::Result<Finding> {
    let count = apt::sources(context.node)?.len();
    match apt::objection(context.node, context.timeout)? {
        None => Finding::passed(format!("apt reads {count} package sources")),
        Some(why) => Finding::failed(
            format!("apt reads no package source: {why}"),
            "correct the entry in /etc/apt that it names, then apt-get update",
        ),
    }
}

pub(super) fn subscription(context: &Context<'_>) -> anyhow::Result<Finding> {
    let has_one = apt::has_subscription(context.node)?;
    let enterprise = apt::sources(context.node)?.iter().any(|source| source.is_on(apt::ENTERPRISE));
    match (has_one, enterprise) {
        (true, _) => Finding::passed("the node has a subscription"),
        (false, true) => Finding::failed(
            "the enterprise repository is in use without a subscription: apt can't read it",
            "run sddc.pve.site with -e pve_repository=no-subscription, or enter the key in the web interface, under Subscription",
        ),
        (false, false) => Finding::passed("no subscription, and no repository that needs one"),
    }
}

pub(super) fn repositories_set(context: &Context<'_>) -> anyhow::Result<Finding> {
    let all = apt::sources(context.node)?;
    let of_pve: Vec<&str> = all
        .iter()
        .flat_map(|source| &source.uris)
        .map(String::as_str)
        .filter(|address| address.contains("proxmox.com") && address.contains("/pve"))
        .collect();
    match of_pve.first() {
        Some(first) => Finding::passed(format!("{} repositories, Proxmox VE from {first}", all.len())),
        None => Finding::failed(
            format!("none of {} repositories is Proxmox VE's: it gets no updates", all.len()),
            "add the enterprise or the no-subscription repository, the same on all nodes",
        ),
    }
}
