//! What prevents the upgrade of Ceph on this node, be it for its own sake or before a release of Proxmox VE. Changes nothing.

use std::time::Duration;

use ::ceph::release;
use anyhow::Context;
use formats::check::Check;
use formats::finding::Finding;
use formats::inventory::DesiredNode;
use host::Node;
use tools::{ceph, names, packages};

use super::releases::{self, Release, title};
use super::{PACKAGE, faults, has_source, installed, is_here, look};
use crate::upgrade::{self, sources};

/// The ids of the findings that guests would have to wait: for a monitor or a metadata server, and for OSDs.
pub const PAUSES: [&str; 2] = ["ceph-pauses", "ceph-min-size"];

/// What the checks look at.
pub struct Subject<'a> {
    /// This node.
    pub node: &'a Node,
    /// The release that is wanted.
    pub to: u32,
    /// Whether Proxmox VE keeps its release. Then a node without daemons takes part too.
    pub is_alone: bool,
    /// All nodes.
    pub nodes: &'a [DesiredNode],
    /// For each reading of package lists.
    pub limit: Duration,
}

type Look = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// All of them.
pub const CHECKS: &[Check<Look>] = &[
    Check::mandatory(
        "ceph-next",
        "The target Ceph release is available for the node's Proxmox VE version, and the installed Ceph can \
         be upgraded to it.",
        "Follow the message: update the node, upgrade Proxmox VE, or replace the OSDs that use FileStore.",
        is_reached,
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
        has_all_daemons,
    ),
    Check::error(
        "ceph-modules",
        "No Ceph manager module is in use that the new release lacks.",
        "Replace anything that depends on the module, then accept this finding. The upgrade disables the \
         module.",
        misses_no_module,
    ),
    Check::error(
        PAUSES[0],
        "Ceph stays available while the node's monitor and metadata server restart.",
        "Add a monitor or a standby metadata server, or accept that guest I/O pauses during the restart.",
        |subject| goes_on(subject, &["mon", "mds"], "add a monitor, or a standby metadata server"),
    ),
    Check::error(
        PAUSES[1],
        "No placement group falls below its C(min_size) while the node's OSDs restart.",
        "Give the pool more copies on more nodes, or accept that guest I/O pauses while the node's OSDs \
         restart.",
        |subject| goes_on(subject, &["osd"], "give the pool more copies, on more nodes"),
    ),
];

impl Subject<'_> {
    /// The releases that this node's packages have before them.
    fn way(&self) -> anyhow::Result<Vec<&'static Release>> {
        let takes_part = is_here(self.node)? || self.is_alone && has_source(self.node)?;
        match installed(self.node)? {
            Some(own) if takes_part => releases::way(own, self.to),
            _ => Ok(Vec::new()),
        }
    }

    /// The releases that the daemons of the cluster have before them; none on a node that has no daemon to ask.
    fn way_of_daemons(&self) -> anyhow::Result<Vec<&'static Release>> {
        super::oldest(self.node)?.map_or(Ok(Vec::new()), |oldest| releases::way(oldest, self.to))
    }
}

fn is_reached(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let (node, way) = (subject.node, subject.way()?);
    let Some(first) = way.first() else { return Finding::skipped("its packages need no other release") };
    if let Err(error) = upgrade::ensure_not_under_way(node) {
        return Finding::failed(error.to_string(), "leave pve_upgrade_ceph out for that");
    }
    let proxmox = packages::pve_version(node)?.context("pve-manager is not installed")?;
    let mut needs = Vec::new();
    for release in &way {
        let Some((_, least)) = release.proxmox.iter().find(|(major, _)| *major == proxmox.major) else {
            let finding =
                format!("there is no Ceph {} for Proxmox VE {}", title(release.number), proxmox.major);
            return Finding::failed(
                finding,
                "sddc.pve.upgrade without pve_upgrade_ceph leads to the next Proxmox VE",
            );
        };
        needs.push(format!("pve-manager>={least}"));
    }
    let own = installed(node)?;
    let least = first.from.iter().filter(|(number, _)| Some(*number) == own);
    needs.extend(least.map(|(_, least)| format!("{PACKAGE}>={least}")));
    let missing = packages::missing(node, &needs)?;
    if !missing.is_empty() {
        let finding = format!("Ceph {} needs {}", title(subject.to), missing.join(", "));
        return Finding::failed(finding, "run sddc.pve.update first");
    }
    match way.iter().find(|release| !release.has_filestore) {
        Some(release) if is_here(node)? && look::filestores(node)? > 0 => Finding::failed(
            format!("Ceph {} can't run OSDs with FileStore", title(release.number)),
            "\"ceph osd metadata\" shows them: replace each, as sddc.pve.ceph -e pve_ceph_replace=ID does",
        ),
        _ => Finding::passed(""),
    }
}

fn has_packages(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let (node, way) = (subject.node, subject.way()?);
    if way.is_empty() {
        return Finding::skipped("its packages need no other release");
    }
    let files = sources::read(node)?;
    // apt simulates nothing over packages that are half done.
    if sources::of_ceph(&files) > installed(node)? && !packages::unfinished(node)?.is_empty() {
        return Finding::skipped("an earlier run has begun to install them");
    }
    let name = installed(node)?.and_then(release::name).unwrap_or_default();
    let hint = format!(
        "the node needs a source whose address ends with ceph-{name}, and the same with the next release's name"
    );
    let mut problems = Vec::new();
    for next in way {
        match sources::rehearse(node, &sources::for_ceph(&files, next.number), subject.limit) {
            Ok(changes) => problems.extend(faults(node, next.number, &changes)?),
            Err(error) => {
                problems.push(format!("apt fails with the source of {}: {error:#}", title(next.number)))
            }
        }
    }
    Finding::failed_if_any(&problems, &hint)
}

fn has_all_daemons(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    if subject.way_of_daemons()?.is_empty() {
        return Finding::skipped("Ceph needs no other release");
    }
    let is_member = |host: &String| subject.nodes.iter().any(|node| node.name == *host);
    let hosts = look::hosts(subject.node)?.into_iter().filter(|host| !is_member(host));
    let problems: Vec<String> = hosts.map(|host| format!("Ceph has daemons on {host}")).collect();
    Finding::failed_if_any(
        &problems,
        "upgrade those yourself: the playbook stops where Ceph's order needs them",
    )
}

fn misses_no_module(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let gone: Vec<&str> =
        subject.way_of_daemons()?.iter().flat_map(|release| release.gone_modules).copied().collect();
    let on = look::modules(subject.node, &gone)?;
    let all = Vec::from_iter(on.iter().map(|module| module.name)).join(", ");
    let used = Vec::from_iter(on.iter().filter(|module| module.is_used).map(|module| module.name)).join(", ");
    let finding = format!("the upgrade switches off {all}, which the managers of {} lack", title(subject.to));
    match (on.is_empty(), used.is_empty()) {
        (true, _) => Finding::passed(""),
        (false, true) => Finding::passed(finding),
        (false, false) => Finding::failed(
            format!("{finding}; somebody uses the module {used}"),
            "move what depends on it elsewhere, and accept this",
        ),
    }
}

fn goes_on(subject: &Subject<'_>, kinds: &[&str], remedy: &str) -> anyhow::Result<Finding> {
    let node = subject.node;
    if !subject.is_alone {
        return Finding::skipped("the check \"guests\" covers it");
    }
    if !is_here(node)? {
        return Finding::skipped("no daemon of Ceph is here");
    }
    // The answer needs a manager, which may be the next to restart. Each restart asks again.
    if super::oldest(node)? < installed(node)? {
        return Finding::skipped("the upgrade has begun");
    }
    let hint = format!("{remedy}; or accept that guests wait while these restart");
    Finding::failed_if_any(&ceph::stop_blockers_for(node, &names::own_name(node)?, kinds)?, &hint)
}
