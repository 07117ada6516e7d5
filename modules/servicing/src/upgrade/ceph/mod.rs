//! Brings Ceph to its next release, in the order of its manual ("Upgrading non-cephadm clusters"): packages everywhere, then monitors,
//! managers, OSDs and metadata servers, one node at a time. Each turn looks at what runs, so it may be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ::ceph::release;
use anyhow::{Context, ensure};
use formats::inventory::node_name;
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

/// Every node with Ceph has it, and all daemons have its version.
pub(super) const PACKAGE: &str = "ceph-common";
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

/// Whether this node has a daemon.
pub fn is_here(node: &Node) -> anyhow::Result<bool> {
    Ok(!ceph::here(node)?.is_empty())
}

/// The release of this node's packages.
pub(super) fn installed(node: &Node) -> anyhow::Result<Option<u32>> {
    Ok(packages::versions(node, &[PACKAGE])?.get(PACKAGE).and_then(|version| packages::major(version)))
}

/// The oldest release that a daemon runs or that the cluster admits; `None` where no daemon is here.
pub fn oldest(node: &Node) -> anyhow::Result<Option<u32>> {
    if !is_here(node)? {
        return Ok(None);
    }
    let versions = json_of(node, &["versions"])?;
    let running = DAEMONS.iter().filter_map(|(_, kind)| oldest_of(&versions, kind));
    Ok(running.chain([required(node)?]).chain(installed(node)?).min())
}

/// Names of all hosts with a daemon.
pub(super) fn hosts(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    let listed = json_of(node, &["node", "ls"])?;
    let hosts =
        DAEMONS.iter().filter_map(|(_, kind)| listed[kind].as_object()).flat_map(|hosts| hosts.keys());
    Ok(hosts.map(|host| node_name(host).to_owned()).collect())
}

/// Why these changes would not bring that release of Ceph, and nothing worse.
pub(super) fn faults(node: &Node, to: u32, changes: &[Change]) -> anyhow::Result<Vec<String>> {
    let lost = update::vital_losses(changes).into_iter().map(|name| format!("apt would remove {name}"));
    Ok(lost.chain(unreached(node, PACKAGE, to, changes)?).collect())
}

/// What the operation is about.
pub fn target(own: &str) -> String {
    format!("Ceph on {own}")
}

impl Request {
    /// Whether this turn has anything to do.
    pub fn is_due(&self, node: &Node) -> anyhow::Result<bool> {
        release::name(self.to)
            .with_context(|| format!("this collection knows no release {} of Ceph", self.to))?;
        if !is_here(node)? {
            return Ok(false);
        }
        Ok(match self.part {
            Part::Packages => installed(node)? < Some(self.to) || !packages::unfinished(node)?.is_empty(),
            Part::Require => required(node)? < self.to || node.exists(CEPH_UPGRADE),
            Part::Osd if Changed::load(node)?.waits_for.contains(&self.own) => true,
            _ => !self.outdated(node)?.is_empty(),
        })
    }

    fn kind(&self) -> &'static str {
        DAEMONS.iter().find(|(part, _)| *part == self.part).map_or("", |(_, kind)| kind)
    }

    /// Ids of this node's daemons of the turn's kind that run an older release. One that is stopped starts with the new one.
    fn outdated(&self, node: &Node) -> anyhow::Result<Vec<String>> {
        let (kind, here) = (self.kind(), ceph::here(node)?);
        let mut found = Vec::new();
        for id in here.iter().filter_map(|daemon| daemon.strip_prefix(kind)?.strip_prefix('.')) {
            let unit = format!("ceph-{kind}@{id}");
            if services::query(node, &[&unit], ASK)?[&unit].is_active()
                && release_of(node, kind, id)? < self.to
            {
                found.push(id.to_owned());
            }
        }
        Ok(found)
    }
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = "ceph_upgrade";
    const GOES_ON_AFTER_A_CRASH: bool = true;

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
        let request: Option<Self> = run.marked(MARK).map(read).transpose()?;
        request.map(|request| phases(run, &request)).transpose()
    }
}

fn phases(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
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
                if !ceph::waits_for(run.node, &request.own)? {
                    changed.waits_for.insert(request.own.clone());
                    changed.save(run.node)?;
                    ceph::set_waits_for(run.node, &request.own, true)?;
                }
                Ok(((), String::new()))
            })?;
            restart(run, request, &request.outdated(run.node)?)?;
            run.step("stop Ceph from waiting for the node", |run| {
                let mut changed = Changed::load(run.node)?;
                if changed.waits_for.remove(&request.own) {
                    ceph::set_waits_for(run.node, &request.own, false)?;
                    changed.save(run.node)?;
                }
                Ok(((), String::new()))
            })?;
        }
        _ => restart(run, request, &request.outdated(run.node)?)?,
    }
    Ok(Value::Null)
}

fn install(run: &mut Run<'_>, to: u32) -> anyhow::Result<()> {
    run.step("switch the source of Ceph", |run| {
        let changed = sources::write(run.node, &sources::for_ceph(&sources::read(run.node)?, to))?;
        apt::refresh(run.node, run.deadline.left(run.node))?;
        Ok(((), changed.join(", ")))
    })?;
    run.step("install the packages of Ceph", |run| {
        complete(run, |_| Ok(()), |node, changes| faults(node, to, changes))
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
    if !ids.is_empty() {
        run.step(&format!("restart {names}"), |run| {
            run.deadline.wait(run.node, &format!("Ceph to be able to do without {names}"), LOOK, || {
                let mut reasons = ceph::risks(run.node)?;
                if !request.may_pause && request.part != Part::Mgr {
                    let words: Vec<&str> =
                        [kind, "ok-to-stop"].into_iter().chain(ids.iter().map(String::as_str)).collect();
                    let output = run.node.run(&ceph::command(&words, ASK))?;
                    reasons.extend((!output.is_success()).then(|| output.tail().replace('\n', " | ")));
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
                services::systemctl(run.node, &args, run.deadline.left(run.node))?;
            }
            Ok(((), String::new()))
        })?;
    }
    run.step("wait until Ceph has recovered", |run| {
        let mut troubled = run.node.monotonic();
        run.deadline.wait(run.node, &format!("Ceph to recover with release {}", request.to), LOOK, || {
            let mut reasons = ceph::risks(run.node)?;
            for id in ids {
                // Monitors that elect do not answer, and a daemon that starts is not known.
                match release_of(run.node, kind, id) {
                    Ok(release) if release >= request.to => {}
                    Ok(release) => reasons.push(format!("{kind}.{id} runs release {release}")),
                    Err(error) => reasons.push(format!("{error:#}")),
                }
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
            ceph::set_waits_for(run.node, name, false)?;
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
        let Some(text) = node.read(CEPH_UPGRADE)? else { return Ok(Self::default()) };
        serde_json::from_str(&text).with_context(|| format!("{CEPH_UPGRADE:?} is damaged"))
    }

    fn save(&mut self, node: &Node) -> anyhow::Result<()> {
        self.version = 1;
        node.create_private_dir(CEPH_UPGRADE.rsplit_once('/').unwrap_or_default().0)?;
        node.write(CEPH_UPGRADE, &serde_json::to_vec(self)?, FileMode::Private).map(drop)
    }
}

fn filesystems(node: &Node) -> anyhow::Result<Vec<Value>> {
    let dump = json_of(node, &["fs", "dump"])?;
    Ok(dump["filesystems"].as_array().into_iter().flatten().map(|one| one["mdsmap"].clone()).collect())
}

fn set_filesystem(node: &Node, name: &str, (ranks, replays): (u64, bool)) -> anyhow::Result<()> {
    for (key, value) in [("allow_standby_replay", replays.to_string()), ("max_mds", ranks.to_string())] {
        node.run_ok(&ceph::command(&["fs", "set", name, key, &value], ASK))?;
    }
    Ok(())
}

fn required(node: &Node) -> anyhow::Result<u32> {
    let name = &json_of(node, &["osd", "dump"])?["require_osd_release"];
    name.as_str().and_then(release::number).with_context(|| {
        format!("Ceph admits OSDs of the release {name}, which this collection does not know: finish that upgrade of Ceph first")
    })
}

fn release_of(node: &Node, kind: &str, id: &str) -> anyhow::Result<u32> {
    let known = json_of(node, &[kind, "metadata", id])?;
    known["ceph_version"].as_str().and_then(number).with_context(|| format!("{kind}.{id} reports no version"))
}

/// `ceph versions` counts the daemons that are up: `{"mon": {"ceph version 18.2.7 (…) reef (stable)": 3}}`.
fn oldest_of(versions: &Value, kind: &str) -> Option<u32> {
    versions[kind].as_object()?.keys().filter_map(|text| number(text)).min()
}

fn number(text: &str) -> Option<u32> {
    packages::major(text.split_whitespace().nth(2)?)
}

fn json_of(node: &Node, words: &[&str]) -> anyhow::Result<Value> {
    let cmd = ceph::command(&[words, &["--format", "json"]].concat(), ASK);
    let output = node.run_ok(&cmd)?;
    serde_json::from_str(output.stdout.trim()).with_context(|| format!("{:?} prints no JSON", cmd.line()))
}
