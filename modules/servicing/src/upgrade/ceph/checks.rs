//! The pre-checks for upgrading Ceph on this node, either on its own or ahead of a Proxmox VE upgrade. They change
//! nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use ::ceph::release;
use anyhow::Context;
use formats::check::Check;
use formats::finding::Finding;
use formats::inventory::DesiredNode;
use host::Node;
use tools::apt::Change;
use tools::{ceph, names, packages};

use super::releases::{self, Release, display_name};
use super::{PACKAGE, has_daemons, has_source, inspect, installed_release, package_problems};
use crate::upgrade::{self, sources};

/// The IDs of the checks that fail if a restart would pause guest I/O: the first for a monitor or metadata server, the
/// second for OSDs.
pub const PAUSE_IDS: [&str; 2] = ["ceph-pauses", "ceph-min-size"];

/// The data that the checks evaluate.
pub struct Subject<'a> {
    /// This node.
    pub node: &'a Node,
    /// The target Ceph release.
    pub to: u32,
    /// Whether only Ceph is upgraded and Proxmox VE keeps its release. In that case nodes without daemons are upgraded
    /// too.
    pub is_ceph_only: bool,
    /// All nodes of the cluster.
    pub nodes: &'a [DesiredNode],
    /// Timeout for each refresh of the package lists.
    pub timeout: Duration,
}

type CheckFn = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// The checks that run before a Ceph upgrade.
pub const CHECKS: &[Check<CheckFn>] = &[
    Check::mandatory(
        "ceph-next",
        "The target Ceph release is available for the node's Proxmox VE version, and the installed Ceph can \
         be upgraded to it.",
        "Follow the message: update the node, upgrade Proxmox VE, or replace the OSDs that use FileStore.",
        is_upgrade_supported,
    ),
    Check::mandatory(
        "ceph-packages",
        "The package sources provide every Ceph release on the upgrade path.",
        "Correct the Ceph package source, or add the release to your mirror.",
        has_packages,
    ),
    Check::error(
        "ceph-elsewhere",
        "No Ceph daemon runs on a host outside the cluster.",
        "Upgrade those daemons yourself. The playbook stops when Ceph's upgrade order requires them to be \
         upgraded.",
        has_no_external_daemons,
    ),
    Check::error(
        "ceph-modules",
        "No Ceph manager module that the new release lacks is in use.",
        "Replace anything that depends on the module, then accept this finding. The upgrade disables the \
         module.",
        uses_no_removed_module,
    ),
    Check::error(
        PAUSE_IDS[0],
        "Ceph stays available while the node's monitor and metadata server restart.",
        "Add a monitor or a standby metadata server, or accept that guest I/O pauses during the restart.",
        |subject| stays_available(subject, &["mon", "mds"], "add a monitor or a standby metadata server"),
    ),
    Check::error(
        PAUSE_IDS[1],
        "No placement group falls below its C(min_size) while the node's OSDs restart.",
        "Give the pool more replicas on more nodes, or accept that guest I/O pauses while the node's OSDs restart.",
        |subject| stays_available(subject, &["osd"], "give the pool more replicas on more nodes"),
    ),
];

impl Subject<'_> {
    /// Returns the releases through which this node's packages have to be upgraded.
    fn package_upgrade_path(&self) -> anyhow::Result<Vec<&'static Release>> {
        let is_affected = has_daemons(self.node)? || self.is_ceph_only && has_source(self.node)?;
        match installed_release(self.node)? {
            Some(current_release) if is_affected => releases::upgrade_path(current_release, self.to),
            _ => Ok(Vec::new()),
        }
    }

    /// Returns the releases through which the cluster's daemons have to be upgraded. The list is empty on a node
    /// without daemons.
    fn daemon_upgrade_path(&self) -> anyhow::Result<Vec<&'static Release>> {
        super::oldest_release(self.node)?
            .map_or(Ok(Vec::new()), |oldest| releases::upgrade_path(oldest, self.to))
    }
}

fn is_upgrade_supported(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let (node, path) = (subject.node, subject.package_upgrade_path()?);
    let Some(first_release) = path.first() else {
        return Finding::skipped("the node's Ceph packages do not need an upgrade");
    };
    if let Err(error) = upgrade::ensure_not_in_progress(node) {
        return Finding::failed(error.to_string(), "do not set pve_upgrade_ceph for that run");
    }
    let pve_version = packages::pve_version(node)?.context("pve-manager is not installed")?;
    let mut requirements = Vec::new();
    for release in &path {
        let Some((_, minimum)) = release.proxmox.iter().find(|(major, _)| *major == pve_version.major) else {
            let finding = format!(
                "Ceph {} is not available for Proxmox VE {}",
                display_name(release.number),
                pve_version.major
            );
            return Finding::failed(
                finding,
                "to upgrade to the next Proxmox VE release, run sddc.pve.upgrade without pve_upgrade_ceph",
            );
        };
        requirements.push(format!("pve-manager>={minimum}"));
    }
    let current_release = installed_release(node)?;
    let matching = first_release.from.iter().filter(|(number, _)| Some(*number) == current_release);
    requirements.extend(matching.map(|(_, minimum)| format!("{PACKAGE}>={minimum}")));
    let missing = packages::missing(node, &requirements)?;
    if !missing.is_empty() {
        let finding = format!("Ceph {} requires {}", display_name(subject.to), missing.join(", "));
        return Finding::failed(finding, "run sddc.pve.update first");
    }
    match path.iter().find(|release| !release.has_filestore) {
        Some(release) if has_daemons(node)? && inspect::filestore_count(node)? > 0 => Finding::failed(
            format!("Ceph {} does not support OSDs that use FileStore", display_name(release.number)),
            "find them with \"ceph osd metadata\", and replace each one by running sddc.pve.ceph -e \
             pve_ceph_replace=ID",
        ),
        _ => Finding::passed(""),
    }
}

fn has_packages(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let (node, path) = (subject.node, subject.package_upgrade_path()?);
    if path.is_empty() {
        return Finding::skipped("the node's Ceph packages do not need an upgrade");
    }
    let files = sources::read(node)?;
    // APT cannot simulate an upgrade while packages are half-installed.
    if sources::newest_ceph(&files) > installed_release(node)? && !packages::unfinished(node)?.is_empty() {
        return Finding::skipped("an earlier run has already begun to install the packages");
    }
    let name = installed_release(node)?.and_then(release::name).unwrap_or_default();
    let hint = format!(
        "the node needs a package source whose URI ends with ceph-{name}, and the same URI must exist for the next \
         release"
    );
    let (mut problems, mut others) = (Vec::new(), BTreeMap::<String, &str>::new());
    for next_release in path {
        match sources::simulate_upgrade(
            node,
            &sources::for_ceph(&files, next_release.number),
            subject.timeout,
        ) {
            Ok(changes) => {
                problems.extend(package_problems(node, next_release.number, &changes)?);
                others.extend(accompanying_changes(&changes));
            }
            Err(error) => problems.push(format!(
                "APT fails with the package source for {}: {error:#}",
                display_name(next_release.number)
            )),
        }
    }
    if !problems.is_empty() || others.is_empty() {
        return Finding::failed_if_any(&problems, &hint);
    }
    let others: Vec<String> =
        others.iter().map(|(package, effect)| format!("{package} ({effect})")).collect();
    Finding::passed(format!("other packages that change with Ceph: {}", others.join(", ")))
}

/// Returns the name and the effect of each change, except the upgrades of Ceph's own packages, which share one version.
fn accompanying_changes(changes: &[Change]) -> Vec<(String, &'static str)> {
    let ceph_version =
        changes.iter().find(|change| change.name == PACKAGE).and_then(|change| change.to.as_ref());
    let describe = |change: &Change| {
        let effect = match (&change.from, &change.to) {
            (_, None) => "removed",
            (None, Some(_)) => "new",
            (Some(_), Some(version)) if Some(version) == ceph_version => return None,
            (Some(_), Some(_)) => "upgraded",
        };
        Some((change.name.clone(), effect))
    };
    changes.iter().filter_map(describe).collect()
}

fn has_no_external_daemons(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if subject.daemon_upgrade_path()?.is_empty() {
        return Finding::skipped("Ceph does not need an upgrade");
    }
    let is_member = |host: &String| subject.nodes.iter().any(|node| node.name == *host);
    let hosts = inspect::daemon_hosts(subject.node)?.into_iter().filter(|host| !is_member(host));
    let problems: Vec<String> =
        hosts.map(|host| format!("Ceph has daemons on {host}, which is not a cluster member")).collect();
    Finding::failed_if_any(
        &problems,
        "upgrade those daemons yourself: the playbook stops when Ceph's upgrade order requires them to be upgraded",
    )
}

fn uses_no_removed_module(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let removed: Vec<&str> =
        subject.daemon_upgrade_path()?.iter().flat_map(|release| release.removed_modules).copied().collect();
    let enabled = inspect::enabled_modules(subject.node, &removed)?;
    let enabled_names = enabled.iter().map(|module| module.name).collect::<Vec<_>>().join(", ");
    let used_names = enabled
        .iter()
        .filter(|module| module.is_used)
        .map(|module| module.name)
        .collect::<Vec<_>>()
        .join(", ");
    let finding = format!(
        "the upgrade disables these manager modules: {enabled_names} (not available in {})",
        display_name(subject.to)
    );
    match (enabled.is_empty(), used_names.is_empty()) {
        (true, _) => Finding::passed(""),
        (false, true) => Finding::passed(finding),
        (false, false) => Finding::failed(
            format!("{finding}; module {used_names} is in use"),
            "replace anything that depends on the module, then accept this finding",
        ),
    }
}

fn stays_available(subject: &Subject<'_>, kinds: &[&str], remedy: &str) -> anyhow::Result<Finding> {
    let node = subject.node;
    if !subject.is_ceph_only {
        return Finding::skipped("this is covered by the check \"guests\"");
    }
    if !has_daemons(node)? {
        return Finding::skipped("this node has no Ceph daemons");
    }
    // The query requires a manager, which may be the next daemon to restart. It is repeated before each restart.
    if super::oldest_release(node)? < installed_release(node)? {
        return Finding::skipped("the upgrade has already begun");
    }
    let hint = format!("{remedy}, or accept that guest I/O pauses while these daemons restart");
    Finding::failed_if_any(&ceph::stop_blockers_for(node, &names::own_name(node)?, kinds)?, &hint)
}
