//! Brings Ceph to its next release, in the order of its manual ("Upgrading non-cephadm clusters"): packages everywhere, then monitors,
//! managers, OSDs and metadata servers, one node at a time. Each turn looks at what runs, so it may be repeated.

pub mod checks;
mod look;
pub mod releases;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ::ceph::release;
use anyhow::{Context, ensure};
use host::paths::CEPH_UPGRADE;
use host::{FileMode, Node, Progress};
use operation::audit::Entry;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tools::apt::{self, Change};
use tools::{ceph, packages, services};

use super::dist_upgrade::{complete, unreached};
use super::sources;
use crate::maintenance::update;
use look::{filesystems, json_of, oldest_of, release_of, required};
pub use look::{has_source, installed, is_here, newest, oldest, unpacked};

/// Every node with Ceph has it, and all daemons have its version.
pub(super) const PACKAGE: &str = "ceph-common";
/// Without one of these a node's daemons would not start again.
const OF_DAEMONS: [&str; 5] = ["ceph-mon", "ceph-mgr", "ceph-osd", "ceph-mds", "ceph-volume"];
/// They have Ceph's library loaded.
const CLIENTS: [&str; 3] = ["pvedaemon.service", "pveproxy.service", "pvestatd.service"];
const REALLY: &str = "--yes-i-really-mean-it";
/// The mark that holds the request.
const MARK: &str = "ceph_upgrade";
const LOOK: Duration = Duration::from_secs(2);
/// OSDs report their placement groups every five seconds: until then Ceph looks as well as it was before.
const STEADY: Duration = Duration::from_secs(10);
const ASK: Duration = Duration::from_secs(30);

/// The parts of an upgrade, in their order.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    /// Sources and packages of a node. Its daemons go on with the old release.
    #[default]
    Packages,
    /// Its monitor.
    Mon,
    /// Its manager.
    Mgr,
    /// Its OSDs.
    Osd,
    /// Its metadata servers.
    Mds,
    /// Once for all: no older OSD may join any more.
    Require,
}

/// The parts that are daemons, each by Ceph's word.
pub const DAEMONS: [(Part, &str); 4] =
    [(Part::Mon, "mon"), (Part::Mgr, "mgr"), (Part::Osd, "osd"), (Part::Mds, "mds")];

/// One node's turn.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub own: String,
    /// The release of Ceph that it leads to.
    pub to: u32,
    /// What is done.
    pub part: Part,
    /// Daemons restart though Ceph can't do without them meanwhile.
    pub may_pause: bool,
}

/// Settings of Ceph that were changed for the upgrade, and are put back.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
struct Changed {
    /// Form of this file.
    version: u32,
    /// Nodes that were given `noout`.
    waits_for: BTreeSet<String>,
    /// `max_mds` and `allow_standby_replay` of file systems, as they were.
    filesystems: BTreeMap<String, (u64, bool)>,
}

/// Why these changes would not bring that release of Ceph, and nothing worse.
fn faults(node: &Node, to: u32, changes: &[Change]) -> anyhow::Result<Vec<String>> {
    let removed = changes.iter().filter(|change| change.to.is_none()).map(|change| change.name.as_str());
    let lost =
        update::essential_removals(changes).into_iter().chain(removed.filter(|name| OF_DAEMONS.contains(name)));
    let mut faults: Vec<String> = lost.map(|name| format!("apt would remove {name}")).collect();
    faults.extend(unreached(node, PACKAGE, to, changes)?);
    if let Some(Change { from: Some(from), to: Some(offered), .. }) =
        changes.iter().find(|one| one.name == PACKAGE)
    {
        for (since, least) in releases::find(to)?.successors {
            if packages::is_at_least(node, from, since)? && !packages::is_at_least(node, offered, least)? {
                faults.push(format!(
                    "{PACKAGE} would be {offered}, and only {least} or later can follow {from}"
                ));
            }
        }
    }
    Ok(faults)
}

/// What a person should see to when Ceph has its new release.
pub fn left(node: &Node) -> anyhow::Result<Vec<String>> {
    let guests = "Running VMs keep the old library of Ceph until they migrate, or are stopped and started.";
    Ok([guests].into_iter().chain(old_keys(node)?).map(str::to_owned).collect())
}

/// Says so where Ceph asks for keys of a newer type.
pub(super) fn old_keys(node: &Node) -> anyhow::Result<Option<&'static str>> {
    let text = "Ceph calls its keys insecure: sddc.pve.check says how to replace them.";
    Ok(ceph::has_old_keys(node)?.then_some(text))
}

/// What the operation is about.
pub fn target(own: &str) -> String {
    format!("Ceph on {own}")
}

impl Request {
    /// Whether this turn has anything to do.
    pub fn is_due(&self, node: &Node) -> anyhow::Result<bool> {
        releases::find(self.to)?;
        if !(is_here(node)? || self.part == Part::Packages && has_source(node)?) {
            return Ok(false);
        }
        Ok(match self.part {
            Part::Packages => installed(node)? < Some(self.to) || !packages::unfinished(node)?.is_empty(),
            Part::Require => required(node)? < self.to || node.pmxcfs().exists(CEPH_UPGRADE)?,
            Part::Osd if Changed::load(node)?.waits_for.contains(&self.own) => true,
            _ => !self.outdated(node)?.is_empty(),
        })
    }

    fn kind(&self) -> &'static str {
        DAEMONS.iter().find(|(part, _)| *part == self.part).map_or("", |(_, kind)| kind)
    }

    /// Ids of this node's daemons of the turn's kind that run an older release. One that is stopped starts with the new one,
    /// but a manager that has failed to start anew by itself is due.
    fn outdated(&self, node: &Node) -> anyhow::Result<Vec<String>> {
        let (kind, here) = (self.kind(), ceph::local_daemons(node)?);
        let mut found = Vec::new();
        for id in here.iter().filter_map(|daemon| daemon.strip_prefix(kind)?.strip_prefix('.')) {
            let unit = format!("ceph-{kind}@{id}");
            let service = &services::query(node, &[&unit], ASK)?[&unit];
            let has_failed = self.part == Part::Mgr && service.active == "failed";
            if has_failed || service.is_active() && release_of(node, kind, id)? < self.to {
                found.push(id.to_owned());
            }
        }
        Ok(found)
    }
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = "ceph_upgrade";
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        target(&self.own)
    }

    fn audit_entry(&self) -> Entry {
        Entry::about(&self.cluster_name, vec![self.own.clone()])
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        run.mark(MARK, &serde_json::to_string(&self)?)?;
        phases(run, &self)
    }

    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
        let read = |text| serde_json::from_str(text).context("the journal's mark \"ceph_upgrade\"");
        let request: Option<Self> = run.mark_value(MARK).map(read).transpose()?;
        request.map(|request| phases(run, &request)).transpose()
    }
}

fn phases(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
    // With packages half installed, `ceph` may not run; this was done before they began.
    if matches!(request.part, Part::Packages | Part::Mon)
        && is_here(run.node)?
        && packages::unfinished(run.node)?.is_empty()
    {
        run.step("prepare the managers", |run| Ok(((), prepare_managers(run, request.to)?)))?;
    }
    if request.part == Part::Packages {
        return install(run, request.to).map(|()| Value::Null);
    }
    run.step("check the order", |run| ensure_turn(run, request).map(|()| ((), String::new())))?;
    match request.part {
        Part::Require => require(run, request.to)?,
        Part::Mds => {
            run.step("leave each file system one metadata server", |run| Ok((reduce(run)?, String::new())))?;
            // One at a time: the other may be the standby.
            for id in request.outdated(run.node)? {
                restart(run, request, &[id])?;
            }
        }
        Part::Osd => {
            run.step("make Ceph wait for the node", |run| {
                let mut changed = Changed::load(run.node)?;
                // What somebody else has set stays.
                if !ceph::is_node_noout(run.node, &request.own)? {
                    changed.waits_for.insert(request.own.clone());
                    changed.save(run.node)?;
                    ceph::set_node_noout(run.node, &request.own, true)?;
                }
                Ok(((), String::new()))
            })?;
            restart(run, request, &request.outdated(run.node)?)?;
            run.step("stop Ceph from waiting for the node", |run| {
                let mut changed = Changed::load(run.node)?;
                if changed.waits_for.remove(&request.own) {
                    ceph::set_node_noout(run.node, &request.own, false)?;
                    changed.save(run.node)?;
                }
                Ok(((), String::new()))
            })?;
        }
        _ => restart(run, request, &request.outdated(run.node)?)?,
    }
    Ok(Value::Null)
}

/// Managers start anew whenever their modules change, as they also do with a new monitor, and then run what is installed. So modules
/// go before any package comes, and the managers here get their three starts back. Returns the modules that were switched off.
fn prepare_managers(run: &Run<'_>, to: u32) -> anyhow::Result<String> {
    for id in ceph::local_daemons(run.node)?.iter().filter_map(|daemon| daemon.strip_prefix("mgr.")) {
        let unit = format!("ceph-mgr@{id}");
        if services::query(run.node, &[&unit], ASK)?[&unit].is_active() {
            services::systemctl(run.node, &["reset-failed", &unit], ASK)?;
        }
    }
    let gone = look::modules(run.node, releases::find(to)?.gone_modules)?;
    for module in &gone {
        run.node.run_ok(&ceph::command(&["mgr", "module", "disable", module.name], ASK))?;
    }
    Ok(gone.iter().map(|module| module.name).collect::<Vec<_>>().join(", "))
}

fn install(run: &mut Run<'_>, to: u32) -> anyhow::Result<()> {
    run.step("switch the source of Ceph", |run| {
        let changed = sources::write(run.node, &sources::for_ceph(&sources::read(run.node)?, to))?;
        apt::refresh(run.node, run.deadline.remaining(run.node))?;
        Ok(((), changed.join(", ")))
    })?;
    run.step("install the packages of Ceph", |run| {
        complete(run, |_| Ok(()), |node, changes| faults(node, to, changes))
    })?;
    // As `pveceph install` ends.
    run.step("let Proxmox VE load the new library", |run| {
        let args = [&["try-reload-or-restart"][..], &CLIENTS].concat();
        services::systemctl(run.node, &args, run.deadline.remaining(run.node)).map(|_| ((), String::new()))
    })
}

/// Ceph supports no daemon that is newer than those before it in the order.
fn ensure_turn(run: &Run<'_>, request: &Request) -> anyhow::Result<()> {
    let to = request.to;
    ensure!(installed(run.node)? >= Some(to), "the packages of Ceph {to} are not installed on this node");
    // One that has just restarted may still be counted with its old release.
    run.deadline.within(run.node, ASK).wait(run.node, "the daemons that go first", LOOK, || {
        let versions = json_of(run.node, &["versions"])?;
        let mut before = DAEMONS.iter().filter(|(part, _)| *part < request.part);
        Ok(match before.find(|(_, kind)| oldest_of(&versions, kind).is_some_and(|oldest| oldest < to)) {
            Some((_, kind)) => Progress::Pending(format!("\"ceph versions\" shows a {kind} older than {to}")),
            None => Progress::Done(()),
        })
    })
}

fn restart(run: &mut Run<'_>, request: &Request, ids: &[String]) -> anyhow::Result<()> {
    let kind = request.kind();
    let names = ids.iter().map(|id| format!("{kind}.{id}")).collect::<Vec<_>>().join(", ");
    let has_failed = |node: &Node, id: &str| -> anyhow::Result<bool> {
        let unit = format!("ceph-{kind}@{id}");
        Ok(request.part == Part::Mgr && services::query(node, &[&unit], ASK)?[&unit].active == "failed")
    };
    // One that was broken before gets its chance, and holds nobody up if it fails again.
    let mut broken = Vec::new();
    for id in ids {
        broken.extend(has_failed(run.node, id)?.then_some(id));
    }
    if !ids.is_empty() {
        run.step(&format!("restart {names}"), |run| {
            run.deadline.wait(run.node, &format!("Ceph to be able to do without {names}"), LOOK, || {
                let mut reasons = ceph::risks(run.node)?;
                if reasons.is_empty() {
                    reasons = ceph::bulk_restarts(run.node)?;
                }
                if !request.may_pause && request.part != Part::Mgr {
                    let words: Vec<&str> =
                        [kind, "ok-to-stop"].into_iter().chain(ids.iter().map(String::as_str)).collect();
                    reasons.extend(ceph::stop_refusal(&run.node.run(&ceph::command(&words, ASK))?));
                }
                Ok(if reasons.is_empty() {
                    Progress::Done(())
                } else {
                    Progress::Pending(reasons.join("; "))
                })
            })?;
            let units: Vec<String> = ids.iter().map(|id| format!("ceph-{kind}@{id}.service")).collect();
            // Ceph's units allow three starts in half an hour.
            for verb in ["reset-failed", "restart"] {
                let args: Vec<&str> = [verb].into_iter().chain(units.iter().map(String::as_str)).collect();
                services::systemctl(run.node, &args, run.deadline.remaining(run.node))?;
            }
            Ok(((), String::new()))
        })?;
    }
    run.step("wait until Ceph has recovered", |run| {
        let mut troubled = run.node.monotonic();
        run.deadline.wait(run.node, &format!("Ceph to recover with release {}", request.to), LOOK, || {
            let mut reasons = ceph::risks(run.node)?;
            for id in ids {
                if broken.contains(&id) && has_failed(run.node, id)? {
                    continue;
                }
                // Monitors that elect do not answer, and a daemon that starts is not known.
                match release_of(run.node, kind, id) {
                    Ok(release) if release >= request.to => {}
                    Ok(release) => reasons.push(format!("{kind}.{id} runs release {release}")),
                    Err(error) => reasons.push(format!("{error:#}")),
                }
            }
            if request.part == Part::Mgr && !look::has_manager(run.node)? {
                reasons.push("no manager is at work".to_owned());
            }
            if !reasons.is_empty() {
                troubled = run.node.monotonic();
            } else if request.part == Part::Osd && run.node.monotonic().saturating_sub(troubled) < STEADY {
                reasons.push("it has only just recovered".to_owned());
            }
            Ok(match reasons.is_empty() {
                true => Progress::Done(((), String::new())),
                false => Progress::Pending(reasons.join("; ")),
            })
        })
    })
}

/// Metadata servers of two releases must not serve one file system together (Ceph's manual, "Upgrading the MDS Cluster").
fn reduce(run: &Run<'_>) -> anyhow::Result<()> {
    let mut changed = Changed::load(run.node)?;
    for map in filesystems(run.node)? {
        let name = map["fs_name"].as_str().context("a file system has no name")?;
        let was = (map["max_mds"].as_u64().unwrap_or(1), map["flags_state"]["allow_standby_replay"] == true);
        if was != (1, false) {
            changed.filesystems.entry(name.to_owned()).or_insert(was);
            changed.save(run.node)?;
            set_filesystem(run.node, name, (1, false))?;
        }
    }
    run.deadline.wait(run.node, "further metadata servers to stop", LOOK, || {
        let is_shared = |map: &Value| map["info"].as_object().is_some_and(|serving| serving.len() > 1);
        Ok(match filesystems(run.node)?.iter().find(|map| is_shared(map)) {
            Some(map) => Progress::Pending(format!("{} has several", map["fs_name"])),
            None => Progress::Done(()),
        })
    })
}

fn require(run: &mut Run<'_>, to: u32) -> anyhow::Result<()> {
    run.step("put the settings of Ceph back", |run| {
        let changed = Changed::load(run.node)?;
        for (name, was) in &changed.filesystems {
            set_filesystem(run.node, name, *was)?;
        }
        for name in &changed.waits_for {
            ceph::set_node_noout(run.node, name, false)?;
        }
        run.node.remove(CEPH_UPGRADE).map(|_| ((), String::new()))
    })?;
    // Last: until then the next run knows that the upgrade has not ended.
    run.step("admit no older OSD", |run| {
        if required(run.node)? < to {
            let name = release::name(to).unwrap_or_default();
            run.node.run_ok(&ceph::command(&["osd", "require-osd-release", name], ASK))?;
        }
        let now = required(run.node)?;
        ensure!(now >= to, "Ceph still admits OSDs of release {now}");
        Ok(((), String::new()))
    })
}

impl Changed {
    fn load(node: &Node) -> anyhow::Result<Self> {
        let Some(text) = node.pmxcfs().read(CEPH_UPGRADE)? else { return Ok(Self::default()) };
        serde_json::from_str(&text).with_context(|| format!("{CEPH_UPGRADE:?} is damaged"))
    }

    fn save(&mut self, node: &Node) -> anyhow::Result<()> {
        self.version = 1;
        node.create_private_dir(CEPH_UPGRADE.rsplit_once('/').unwrap_or_default().0)?;
        node.write(CEPH_UPGRADE, &serde_json::to_vec(self)?, FileMode::Private).map(drop)
    }
}

fn set_filesystem(node: &Node, name: &str, (ranks, replays): (u64, bool)) -> anyhow::Result<()> {
    for (key, value) in [("allow_standby_replay", replays.to_string()), ("max_mds", ranks.to_string())] {
        let words = ["fs", "set", name, key, &value, REALLY];
        // Since Tentacle it asks back while a metadata server has a warning, as the lack of a standby is.
        if let Err(error) = node.run_ok(&ceph::command(&words[..5], ASK)) {
            ensure!(format!("{error:#}").contains(REALLY), error);
            node.run_ok(&ceph::command(&words, ASK))?;
        }
    }
    Ok(())
}
