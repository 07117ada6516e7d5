//! The package sources of a node for another release. Each entry stays in its file, with its mirror, options and remarks.

use std::collections::BTreeMap;
use std::time::Duration;

use ceph::release;
use formats::apt_sources::{self, Source, host_and_path};
use host::Node;
use tools::apt::{self, Change};
use tools::apt_dry_run::DryRun;

use super::releases::Release;

/// Texts by their paths.
pub(super) type Files = BTreeMap<String, String>;

/// Has the keys of all releases, where `proxmox-release-SUITE.gpg` has one.
const KEYRING: &str = "/usr/share/keyrings/proxmox-archive-keyring.gpg";

/// All files of sources.
pub(super) fn read(node: &Node) -> anyhow::Result<Files> {
    let mut files = Files::new();
    for path in apt::source_files(node)? {
        files.extend(node.read(&path)?.map(|text| (path, text)));
    }
    Ok(files)
}

/// Writes those that differ, and returns their paths.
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

/// The entries that are in use.
pub(super) fn entries(files: &Files) -> impl Iterator<Item = Source> {
    files.iter().flat_map(|(path, text)| apt_sources::parse(path, text)).filter(|source| source.is_enabled)
}

/// The release of Ceph that an address offers, as `…/debian/ceph-reef`.
fn ceph_of(uri: &str) -> Option<u32> {
    release::number(host_and_path(uri).rsplit('/').next()?.strip_prefix("ceph-")?)
}

/// The newest release of Ceph that an entry in use offers.
pub(super) fn of_ceph(files: &Files) -> Option<u32> {
    entries(files).flat_map(|source| source.uris).filter_map(|uri| ceph_of(&uri)).max()
}

/// With no older release of Ceph than this.
pub(super) fn for_ceph(files: &Files, number: u32) -> Files {
    let renamed = |word: &str| {
        let (old, new) = (ceph_of(word).filter(|old| *old < number)?, release::name(number)?);
        let (before, after) = word.rsplit_once(release::name(old)?)?;
        Some(format!("{before}{new}{after}"))
    };
    files.iter().map(|(path, text)| (path.clone(), apt_sources::replace_tokens(path, text, renamed))).collect()
}

/// For the next release. Backports are switched off: Proxmox does not test the upgrade with them.
pub(super) fn for_release(files: &Files, release: &Release) -> Files {
    let Release { old_suite, suite, .. } = release;
    let is_backport = |suite: &String| suite.starts_with(&format!("{old_suite}-backports"));
    let old_key = format!("/etc/apt/trusted.gpg.d/proxmox-release-{old_suite}.gpg");
    let renamed = |word: &str| {
        if let Some(rest) =
            word.strip_prefix(old_suite).filter(|rest| rest.is_empty() || rest.starts_with('-'))
        {
            // One that shares its entry with other suites goes alone.
            return Some(if rest.starts_with("-backports") {
                String::new()
            } else {
                format!("{suite}{rest}")
            });
        }
        if word.contains(&old_key) {
            return Some(word.replace(&old_key, KEYRING));
        }
        if ceph_of(word).is_none() && word.contains("://") {
            // Some vendors have the suite in the address too.
            let parts = word.split('/').map(|part| if part == *old_suite { suite } else { part });
            return Some(parts.collect::<Vec<_>>().join("/"));
        }
        release.components.iter().find(|(old, _)| *old == word).map(|(_, new)| (*new).to_owned())
    };
    let switched = |(path, text): (String, String)| {
        let text =
            without(&path, text, |source| !source.suites.is_empty() && source.suites.iter().all(is_backport));
        let text = apt_sources::replace_tokens(&path, &text, renamed);
        (path, text)
    };
    for_ceph(files, release.ceph).into_iter().map(switched).collect()
}

/// pve-manager brings a file with the enterprise repository. apt fails with it where the node has no subscription, and reads nothing at
/// all where another file has that repository with another key. So it is switched off, unless it replaces the entry that was in use.
pub(super) fn without_newcomers(now: &Files, before: &Files) -> Files {
    let places = |files: &Files| -> Vec<String> {
        entries(files).flat_map(|source| source.uris).map(|uri| host_and_path(&uri).to_owned()).collect()
    };
    let (mut old, mut new) = (now.clone(), now.clone());
    old.retain(|path, _| before.contains_key(path));
    new.retain(|path, _| !before.contains_key(path));
    let (wanted, there) = (places(before), places(&old));
    let is_needed = |uri: &String| {
        let has = |places: &[String]| places.iter().any(|place| place == host_and_path(uri));
        has(&wanted) && !has(&there)
    };
    let is_unwanted = |source: &Source| source.uses_host(apt::ENTERPRISE_HOST) && !source.uris.iter().any(is_needed);
    new.into_iter().map(|(path, text)| (path.clone(), without(&path, text, is_unwanted))).collect()
}

fn without(path: &str, mut text: String, is_unwanted: impl Fn(&Source) -> bool) -> String {
    // From the end: a line that is inserted moves those after it.
    for source in apt_sources::parse(path, &text).iter().rev() {
        if source.is_enabled && is_unwanted(source) {
            text = apt_sources::disable_entry(&text, source);
        }
    }
    text
}

/// What an upgrade with these sources would change. The node's own sources and lists stay as they are.
pub(super) fn rehearse(node: &Node, files: &Files, limit: Duration) -> anyhow::Result<Vec<Change>> {
    let rehearsal = DryRun::begin(node)?;
    for (path, text) in files {
        rehearsal.add_source_file(path, text.as_bytes())?;
    }
    rehearsal.refresh(limit)?;
    rehearsal.simulate(&["dist-upgrade"], limit)
}
