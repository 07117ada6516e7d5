//! Rewrites a node's package sources for another release. Each entry stays in its file and keeps its mirror, options
//! and comments.

use std::collections::BTreeMap;
use std::time::Duration;

use ceph::release;
use formats::apt_sources::{self, Source, host_and_path};
use host::Node;
use tools::apt::{self, Change};
use tools::apt_dry_run::DryRun;

use super::releases::Release;

/// The content of package source files, by path.
pub(super) type Files = BTreeMap<String, String>;

/// The keyring that contains the keys for all releases. In contrast, `proxmox-release-SUITE.gpg` contains only one.
const KEYRING: &str = "/usr/share/keyrings/proxmox-archive-keyring.gpg";

/// Reads all package source files.
pub(super) fn read(node: &Node) -> anyhow::Result<Files> {
    let mut files = Files::new();
    for path in apt::source_files(node)? {
        files.extend(node.read(&path)?.map(|text| (path, text)));
    }
    Ok(files)
}

/// Writes the files whose content differs, and returns their paths.
pub(super) fn write(node: &Node, files: &Files) -> anyhow::Result<Vec<String>> {
    let mut changed = Vec::new();
    for (path, text) in files {
        if node.read(path)?.as_ref() != Some(text) {
            node.remove_temp_files(path)?;
            node.rewrite(path, text.as_bytes())?;
            changed.push(path.clone());
        }
    }
    Ok(changed)
}

/// Returns the enabled entries.
pub(super) fn entries(files: &Files) -> impl Iterator<Item = Source> {
    files.iter().flat_map(|(path, text)| apt_sources::parse(path, text)).filter(|source| source.is_enabled)
}

/// Returns the Ceph release that a URI such as `…/debian/ceph-reef` provides.
fn ceph_release_of(uri: &str) -> Option<u32> {
    release::number(host_and_path(uri).rsplit('/').next()?.strip_prefix("ceph-")?)
}

/// Returns the newest Ceph release that an enabled entry provides.
pub(super) fn newest_ceph(files: &Files) -> Option<u32> {
    entries(files).flat_map(|source| source.uris).filter_map(|uri| ceph_release_of(&uri)).max()
}

/// Returns the sources with every older Ceph release replaced by this one.
pub(super) fn for_ceph(files: &Files, number: u32) -> Files {
    let rewrite_token = |token: &str| {
        let (old, new) = (ceph_release_of(token).filter(|old| *old < number)?, release::name(number)?);
        let (before, after) = token.rsplit_once(release::name(old)?)?;
        Some(format!("{before}{new}{after}"))
    };
    files
        .iter()
        .map(|(path, text)| (path.clone(), apt_sources::replace_tokens(path, text, rewrite_token)))
        .collect()
}

/// Returns the sources for the next release. Backports are disabled, because Proxmox does not test the upgrade with
/// them.
pub(super) fn for_release(files: &Files, release: &Release) -> Files {
    let Release { old_suite, suite, .. } = release;
    let is_backport = |suite: &String| suite.starts_with(&format!("{old_suite}-backports"));
    let old_key = format!("/etc/apt/trusted.gpg.d/proxmox-release-{old_suite}.gpg");
    let rewrite_token = |token: &str| {
        if let Some(rest) =
            token.strip_prefix(old_suite).filter(|rest| rest.is_empty() || rest.starts_with('-'))
        {
            // If a backports suite shares its entry with other suites, only that suite is removed.
            return Some(if rest.starts_with("-backports") {
                String::new()
            } else {
                format!("{suite}{rest}")
            });
        }
        if token.contains(&old_key) {
            return Some(token.replace(&old_key, KEYRING));
        }
        if ceph_release_of(token).is_none() && token.contains("://") {
            // Some vendors also include the suite in the URI.
            let parts = token.split('/').map(|part| if part == *old_suite { suite } else { part });
            return Some(parts.collect::<Vec<_>>().join("/"));
        }
        release.components.iter().find(|(old, _)| *old == token).map(|(_, new)| (*new).to_owned())
    };
    let rewrite_file = |(path, text): (String, String)| {
        let text = disable_entries(&path, text, |source| {
            !source.suites.is_empty() && source.suites.iter().all(is_backport)
        });
        let text = apt_sources::replace_tokens(&path, &text, rewrite_token);
        (path, text)
    };
    for_ceph(files, release.ceph).into_iter().map(rewrite_file).collect()
}

/// Returns the newly added source files, with the enterprise repository disabled unless it replaces an entry that was
/// in use. pve-manager ships a file for that repository. APT fails on it if the node has no subscription, and reads no
/// sources at all if another file lists the same repository with a different key.
pub(super) fn disable_new_enterprise_sources(current: &Files, before: &Files) -> Files {
    let locations = |files: &Files| -> Vec<String> {
        entries(files).flat_map(|source| source.uris).map(|uri| host_and_path(&uri).to_owned()).collect()
    };
    let (mut old, mut new) = (current.clone(), current.clone());
    old.retain(|path, _| before.contains_key(path));
    new.retain(|path, _| !before.contains_key(path));
    let (used_before, still_present) = (locations(before), locations(&old));
    let is_needed = |uri: &String| {
        let is_in = |locations: &[String]| locations.iter().any(|location| location == host_and_path(uri));
        is_in(&used_before) && !is_in(&still_present)
    };
    let is_unwanted =
        |source: &Source| source.uses_host(apt::ENTERPRISE_HOST) && !source.uris.iter().any(is_needed);
    new.into_iter().map(|(path, text)| (path.clone(), disable_entries(&path, text, is_unwanted))).collect()
}

fn disable_entries(path: &str, mut text: String, is_unwanted: impl Fn(&Source) -> bool) -> String {
    // Iterate backwards, because inserting a line shifts the lines after it.
    for source in apt_sources::parse(path, &text).iter().rev() {
        if source.is_enabled && is_unwanted(source) {
            text = apt_sources::disable_entry(&text, source);
        }
    }
    text
}

/// Returns the package changes that an upgrade with these sources would make. The node's own sources and package lists
/// are not modified.
pub(super) fn simulate_upgrade(node: &Node, files: &Files, timeout: Duration) -> anyhow::Result<Vec<Change>> {
    let dry_run = DryRun::begin(node)?;
    for (path, text) in files {
        dry_run.add_source_file(path, text.as_bytes())?;
    }
    dry_run.refresh(timeout)?;
    dry_run.simulate(&["dist-upgrade"], timeout)
}
