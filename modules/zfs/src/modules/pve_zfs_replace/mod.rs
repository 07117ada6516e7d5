//! `pve_zfs_replace`: replaces a disk of a mirror or a RAID-Z, and waits for the resilver.

mod plan;
pub mod spec;

use std::time::Duration;

use ansible_module::{Module, ModuleResult};
use anyhow::bail;
use formats::disk::Disk;
use host::{Deadline, Node};
use module_support::session::Session;
use operation::Operation;
use tools::zpool::replace;
use tools::{disks, names};

use crate::replacement::apply::Request;
use crate::replacement::{Replacement, Stage};
use crate::request::inventory_disks;
use plan::Plan;
use spec::{Args, Output, Resume};

const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let mut session = match args.resume {
        Some(_) => Session::follow_only(node, args.timeout),
        None => Session::begin(node, args.timeout, check_mode, Request::KIND, |_| args.disk.clone())?,
    };
    session.audit = args.audit;
    let own_name = names::own_name(node)?;
    let listed =
        inventory_disks(args.inventory_disks.as_ref(), args.hosts.as_ref())?.remove(own_name.as_str());
    let (listed, mut notes) = (listed.unwrap_or_default(), Vec::from_iter(session.unfinished.take()));
    let plan = session.inspect("plan the replacement", |node| {
        let plan = plan::plan(node, &own_name, &args, &listed, &mut notes);
        plan.or_else(|error| bail!("nothing was changed on {own_name}: {error:#}"))
    })?;
    session.warnings.extend(notes.iter().map(|note| format!("{own_name}: {note}")));
    let call = |replacement, is_resumed| Call {
        args: &args,
        own_name: &own_name,
        listed: &listed,
        replacement,
        is_resumed,
    };
    let call = match plan {
        Plan::Start(replacement) => call(replacement, false),
        Plan::Continue(replacement) => call(replacement, true),
        Plan::Nothing(state) => {
            let output = Output { is_finished: true, ..Output::default() };
            return Ok(session.outcome(false, format!("{own_name}: {state}")).returning(output));
        }
        Plan::Choose { old, disks } => return offer_disks(&mut session, &own_name, &old, &disks, check_mode),
    };
    if check_mode { call.preview(&mut session) } else { call.replace(&mut session) }
}

/// Lists the disks that could be used. A real run fails, because it was asked to replace a disk and cannot.
fn offer_disks(
    session: &mut Session<'_, Output>,
    own_name: &str,
    old: &str,
    all_disks: &[Disk],
    check_mode: bool,
) -> ModuleResult<Output> {
    let usable = all_disks.iter().filter(|disk| disk.problem.is_none() && disk.osds.is_empty());
    let candidates: Vec<String> = usable.map(|disk| disk.path.clone()).collect();
    let advice = match &candidates[..] {
        [] => "no disk can replace it yet: connect an empty one".to_owned(),
        [only] => format!("to replace it, add -e pve_zfs_new_disk={only}"),
        _ => "to replace it, add -e pve_zfs_new_disk=DISK with one of the listed disks".to_owned(),
    };
    let msg = format!("{own_name}: {old}; {advice}");
    let lines = disks::candidates(own_name, all_disks).join("\n");
    let output = Output { candidates, shown: Some(format!("{msg}\n{lines}")), ..Output::default() };
    if check_mode {
        Ok(session.outcome(false, msg).returning(output))
    } else {
        Err(session.refusal("nothing was changed", &[msg]).returning(output))
    }
}

/// A call that has a replacement to work on.
struct Call<'a> {
    args: &'a Args,
    own_name: &'a str,
    /// The disks that the inventory lists for the node.
    listed: &'a [String],
    replacement: Replacement,
    is_resumed: bool,
}

impl Call<'_> {
    fn preview(&self, session: &mut Session<'_, Output>) -> ModuleResult<Output> {
        let (did, progress) = session.inspect("find the remaining changes", |node| {
            let (replacement, pool) = (&self.replacement, replace::with_ids(node, &self.replacement.pool)?);
            if self.is_resumed {
                replacement.ensure_ready(node, &pool, true)?;
            }
            let now =
                replacement.changes(node, &pool)?.into_iter().map(|change| replacement.describe(&change));
            let did: Vec<String> = now.chain(replacement.later_changes(node, &pool)?).collect();
            let progress = match replacement.stage(node, &pool)? {
                Stage::Replaced { .. } => None,
                Stage::NotStarted { .. } | Stage::Copying { .. } => Some(pool.resilver().unwrap_or_default()),
            };
            Ok((did, progress))
        })?;
        Ok(self.report(session, did, progress))
    }

    fn replace(&self, session: &mut Session<'_, Output>) -> ModuleResult<Output> {
        let mut did = self.args.resume.clone().unwrap_or_default().did;
        if let Some(report) = &session.attached {
            did.extend(report.result_of::<Request>()?.unwrap_or_default());
        }
        did.extend(self.advance(session, self.is_resumed)?);
        // The first interim result comes at once, to tell the user what is being waited for.
        let interim = self.args.interim.map(|seconds| if self.args.resume.is_some() { seconds } else { 0 });
        let limit = if self.args.wait { interim } else { Some(0) };
        let progress = self
            .wait(session.node, limit.map(Duration::from_secs))
            .map_err(|error| session.failure(error))?;
        match progress {
            Some(progress) if self.args.wait => {
                let note = if self.args.resume.is_none() {
                    ". The resilver continues if you stop waiting"
                } else {
                    ""
                };
                let output = Output { resume: Some(Resume { did }), ..Output::default() };
                return Ok(session
                    .outcome(false, format!("{}: {progress}{note}", self.own_name))
                    .returning(output));
            }
            Some(_) => {}
            None => {
                // The resilver has used up the time of this session.
                let mut last = Session::follow_only(session.node, self.args.timeout);
                last.audit = self.args.audit;
                did.extend(self.advance(&mut last, true)?);
                let pool = session
                    .inspect("verify the pool", |node| replace::with_ids(node, &self.replacement.pool))?;
                session.warnings.extend(last.warnings);
                session.warnings.extend(pool.risk().map(|risk| format!("{}: {risk}", self.own_name)));
            }
        }
        Ok(self.report(session, did, progress))
    }

    /// Runs the operation, if it has anything to do.
    fn advance(
        &self,
        session: &mut Session<'_, Output>,
        is_resumed: bool,
    ) -> Result<Vec<String>, ansible_module::Failure<Output>> {
        let replacement = self.replacement.clone();
        let changes = session.inspect("find the remaining changes", |node| {
            replacement.changes(node, &replace::with_ids(node, &replacement.pool)?)
        })?;
        if changes.is_empty() {
            return Ok(Vec::new());
        }
        let cluster_name = observe::own_cluster_name(session.node).unwrap_or_default();
        session.perform(Request { disk: self.args.disk.clone(), cluster_name, replacement, is_resumed })
    }

    /// Waits until the old disk has left the pool. Returns the progress of the resilver if `limit` passes first.
    fn wait(&self, node: &Node, limit: Option<Duration>) -> anyhow::Result<Option<String>> {
        let (name, timeout) = (&self.replacement.pool, Duration::from_secs(self.args.timeout));
        let (limit, mut idle) =
            (limit.map(|limit| Deadline::after(node, limit)), Deadline::after(node, timeout));
        loop {
            let pool = replace::with_ids(node, name)?;
            if let Stage::Replaced { .. } = self.replacement.stage(node, &pool)? {
                return Ok(None);
            }
            match pool.resilver() {
                Some(progress) if limit.is_some_and(|limit| limit.is_expired(node)) => {
                    return Ok(Some(progress));
                }
                Some(_) => idle = Deadline::after(node, timeout),
                // A resilver takes a moment to start, and the old disk a moment to leave.
                None if !idle.is_expired(node) => {}
                None => bail!(
                    "no resilver is running in pool {name}, but the replacement of {} has not ended. That happens if data could \
                     not be read: \"zpool status -v\" lists it, and \"zpool clear {name}\" tries again",
                    self.replacement.old_name
                ),
            }
            node.sleep(POLL_INTERVAL);
        }
    }

    /// `progress` describes the resilver, unless the old disk has left the pool.
    fn report(
        &self,
        session: &Session<'_, Output>,
        did: Vec<String>,
        progress: Option<String>,
    ) -> ansible_module::Outcome<Output> {
        let Replacement { pool, old_name, new, .. } = &self.replacement;
        let state = match &progress {
            Some(progress) => progress.clone(),
            None if did.is_empty() => format!("{} has replaced {old_name} in pool {pool}", new.path),
            None => String::new(),
        };
        let parts = [did.join(", then "), state].into_iter().filter(|part| !part.is_empty());
        let msg = format!("{}: {}", self.own_name, parts.collect::<Vec<_>>().join("; "));
        let next = self.next_steps(session.node, progress.is_none());
        session.outcome(!did.is_empty(), msg).returning(Output {
            did,
            is_finished: progress.is_none(),
            next,
            ..Output::default()
        })
    }

    fn next_steps(&self, node: &Node, is_finished: bool) -> Vec<String> {
        let Replacement { pool, old_names, old_identity, new, boot, .. } = &self.replacement;
        let mut steps = Vec::new();
        if self.args.inventory_pool.as_ref() == Some(pool)
            && !self.listed.iter().any(|name| new.has_name(node, name))
        {
            let missing: Vec<_> = self.listed.iter().filter(|name| !node.exists(name)).collect();
            // The inventory may have another name than the pool for a disk that is gone.
            let old = self
                .listed
                .iter()
                .find(|name| old_names.contains(name))
                .or((missing.len() == 1).then(|| missing[0]));
            steps.extend(
                old.map(|old| format!("In pve_zfs_disks, change \"- {old}\" to \"- {}\".", new.path)),
            );
        }
        let is_connected =
            || old_names.iter().any(|name| name.starts_with("/dev/disk/by-id/") && node.exists(name));
        if !is_finished {
            steps.push("When the resilver has finished, run the same command again.".to_owned());
        } else if let Some(identity) = old_identity.as_ref().filter(|_| is_connected()) {
            let when =
                if boot.is_some() { " before the next reboot, because it gets no new kernels" } else { "" };
            steps.push(format!("Remove the old disk ({identity}){when}."));
        }
        steps
    }
}

#[cfg(test)]
mod tests;
