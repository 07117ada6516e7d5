//! Checks that involve only this node: the current user, installed packages, required files and time synchronisation.

use formats::certificate;
use formats::facts::PveVersion;
use formats::finding::Finding;
use formats::package_version;
use tools::packages::{self, NEWEST_KNOWN_RELEASE, SUPPORTED_MAJORS};
use tools::time_sync;

use super::Context;
use crate::preflight::newer_release::NATIVE_JOIN;

const TESTED_MAJOR_VERSION: u32 = 9;

pub(super) fn running_as_root(context: &Context<'_>) -> anyhow::Result<Finding> {
    let status = context.node.read("/proc/self/status")?.unwrap_or_default();
    let ids = status.lines().find_map(|line| line.strip_prefix("Uid:"));
    // The line lists the real, effective, saved and file system user IDs (proc_pid_status(5)).
    match ids.and_then(|ids| ids.split_whitespace().nth(1)) {
        Some("0") => Finding::passed("runs as root"),
        Some(uid) => Finding::failed(
            format!("runs as user ID {uid}"),
            "run the module as root, for example with become",
        ),
        None => anyhow::bail!("/proc/self/status does not contain a user ID"),
    }
}

pub(super) fn pve_installed(context: &Context<'_>) -> anyhow::Result<Finding> {
    match &context.facts.version {
        Some(version) => Finding::passed(format!("pve-manager {}", version.manager)),
        None => Finding::failed(
            "pve-manager is not installed",
            "install Proxmox VE, or remove the host from the inventory group",
        ),
    }
}

pub(super) fn pve_version_supported(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(PveVersion { manager, major, .. }) = &context.facts.version else {
        return Finding::skipped("Proxmox VE is not installed");
    };
    let range = format!("{} to {}", SUPPORTED_MAJORS.start(), SUPPORTED_MAJORS.end());
    let [known_major, known_minor] = NEWEST_KNOWN_RELEASE;
    let minor = package_version::minor(manager).unwrap_or(0);
    let newer = format!(
        "version {manager} is newer than {known_major}.{known_minor}, the newest release that this collection knows"
    );
    match *major {
        major if major > known_major => Finding::failed(
            newer,
            format!(
                "update the collection, or set pve_ignore_checks=pve-version-supported and {NATIVE_JOIN}"
            ),
        ),
        major if major == known_major && minor > known_minor => {
            Finding::warned(newer, "check whether a newer version of the collection is available")
        }
        TESTED_MAJOR_VERSION => Finding::passed(format!("version {manager}")),
        major if SUPPORTED_MAJORS.contains(&major) => Finding::passed(format!(
            "version {manager} has no known problems, but only version {TESTED_MAJOR_VERSION} is tested"
        )),
        _ => Finding::failed(
            format!("version {manager} is not supported (supported versions: {range})"),
            "upgrade Proxmox VE",
        ),
    }
}

pub(super) fn packages_installed(context: &Context<'_>) -> anyhow::Result<Finding> {
    let required = &context.requirements.packages;
    if required.is_empty() {
        return Finding::skipped("no packages are required");
    }
    let missing = packages::missing(context.node, required)?;
    if missing.is_empty() {
        return Finding::passed(format!("{} packages are installed", required.len()));
    }
    Finding::failed(
        format!("not installed: {}", missing.join(", ")),
        format!("run apt-get install {}", missing.join(" ")),
    )
}

pub(super) fn files_current(context: &Context<'_>) -> anyhow::Result<Finding> {
    let files = &context.requirements.files;
    if files.is_empty() {
        return Finding::skipped("no files are required");
    }
    let mut differing = Vec::new();
    for file in files {
        match context.node.read_bytes(&file.path)? {
            None => differing.push(format!("{} is missing", file.path)),
            Some(content) if certificate::digest(&content) != file.sha256.to_ascii_lowercase() => {
                differing.push(format!("{} does not have the expected content", file.path));
            }
            Some(_) => {}
        }
    }
    if differing.is_empty() {
        return Finding::passed(format!("{} files are correct", files.len()));
    }
    Finding::failed(differing.join(", "), "run sddc.pve.node_prepare, which writes these files")
}

pub(super) fn pmxcfs_running(context: &Context<'_>) -> anyhow::Result<Finding> {
    let state =
        context.facts.services.get("pve-cluster").map_or("in an unknown state", |unit| unit.active.as_str());
    if context.facts.pmxcfs.mounted {
        return Finding::passed("/etc/pve is mounted");
    }
    if context.facts.is_in_transition() {
        return Finding::skipped(super::cluster::IN_TRANSITION);
    }
    Finding::failed(
        format!("/etc/pve is not mounted, and pve-cluster.service is {state}"),
        "see journalctl -u pve-cluster, then run systemctl restart pve-cluster",
    )
}

pub(super) fn time_synchronised(context: &Context<'_>) -> anyhow::Result<Finding> {
    let hint = "install and start chrony, and configure a time server that the node can reach";
    match time_sync::query(context.node, context.timeout)? {
        None => Finding::failed("neither chrony nor systemd reports whether the clock is synchronised", hint),
        Some(sync) if !sync.is_synchronised => {
            Finding::failed(format!("the clock is not synchronised according to {}", sync.source), hint)
        }
        Some(sync) if sync.is_local_reference => {
            Finding::passed("chrony uses the node's own clock as the reference (local stratum)")
        }
        Some(sync) => Finding::passed(match sync.offset {
            Some(offset) => format!(
                "{} reports an offset of {:.3} ms from the reference",
                sync.source,
                offset.abs() * 1000.0
            ),
            None => format!("{} reports that the clock is synchronised", sync.source),
        }),
    }
}
