//! Changes corosync's links while the cluster runs: one change of corosync.conf at a time, each proven on every member before the
//! next. The way back is the same walk, towards the former links.

mod look;
mod order;
mod wanted;

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::{CorosyncConf, Links};
use host::{Node, Progress};
use operation::audit::Entry;
use operation::cluster_lock::{ClusterLock, COROSYNC_CONF_LOCK};
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{admission, reload};
pub use look::{Seen, look};
pub use order::{Change, Running};
pub use wanted::wanted;

/// knet calls a link connected after a few of its pings, which it sends four times in a token's time-out.
const CONNECTING: Duration = Duration::from_secs(45);
const LOOK: Duration = Duration::from_millis(500);
/// Marks: the request, and the config version that this operation writes last.
const REQUEST: &str = "links";
const VERSION: &str = "config_version";

/// The links that are wanted.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// What runs now.
    pub former: Links,
    /// What is to run.
    pub wanted: Links,
    /// The config version that both were worked out from.
    pub config_version: u64,
}

/// What a change of a cluster's links is called.
pub fn target(cluster_name: &str) -> String {
    format!("cluster {cluster_name:?}")
}

/// Members that would reset themselves without quorum.
pub fn armed(node: &Node, conf: &CorosyncConf) -> anyhow::Result<Vec<String>> {
    let mut armed = Vec::new();
    for listed in conf.nodes() {
        armed.extend(observe::gather::is_ha_active(node, &listed.name)?.then_some(listed.name));
    }
    Ok(armed)
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = "links";

    fn target(&self) -> String {
        target(&self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        let nodes = self.wanted.values().take(1).flat_map(|link| link.addresses.keys().cloned());
        Entry::about(&self.cluster_name, nodes.collect())
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        run.mark(REQUEST, &json!(self).to_string())?;
        self.walk(run, Way::Forward)
    }

    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
        Self::still_ours(run)?.map(|request| request.walk(run, Way::Forward)).transpose()
    }

    fn roll_back(run: &mut Run<'_>) -> anyhow::Result<bool> {
        if run.mark_value(VERSION).is_none() {
            return Ok(true);
        }
        let undone = Self::still_ours(run)
            .and_then(|ours| ours.map(|request| request.walk(run, Way::Back)).transpose());
        // What it has left is a cluster with a working link, from which the next run goes on.
        let reason = match undone {
            Ok(Some(_)) => return Ok(true),
            Ok(None) => "corosync.conf has changed since, or high availability is armed".to_owned(),
            Err(error) => format!("{error:#}"),
        };
        run.warn(format!(
            "the former links were not restored: {reason}. sddc.pve.links goes on from what runs now"
        ));
        Ok(false)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Way {
    Forward,
    Back,
}

impl Request {
    /// The request of an operation, if it may go on: it may have been cut off long ago.
    fn still_ours(run: &Run<'_>) -> anyhow::Result<Option<Self>> {
        let (Some(text), Some(conf)) = (run.mark_value(REQUEST), observe::shared_conf(run.node)?) else {
            return Ok(None);
        };
        let request: Self = serde_json::from_str(text).context("the journal has no links")?;
        Ok((request.is_unchanged(run, &conf) && armed(run.node, &conf)?.is_empty()).then_some(request))
    }

    /// Whether nobody else has changed corosync.conf. A version is noted before it is written.
    fn is_unchanged(&self, run: &Run<'_>, conf: &CorosyncConf) -> bool {
        let version = conf.config_version().unwrap_or_default();
        match run.mark_value(VERSION).and_then(|noted| noted.parse::<u64>().ok()) {
            Some(noted) => version == noted || version + 1 == noted,
            None => version == self.config_version,
        }
    }

    fn walk(&self, run: &mut Run<'_>, way: Way) -> anyhow::Result<Value> {
        let goal = if way == Way::Forward { &self.wanted } else { &self.former };
        if run.mark_value(VERSION).is_some() {
            // The last write may be on its way. If it was rejected, or a member is offline, the look says so.
            let _ = reload::wait_until_loaded(run.node, run.deadline.within(run.node, CONNECTING));
        }
        let mut seen = self.awaited(run, "every member to report its links", |_| None)?;
        loop {
            let (name, links, added) = match seen.running.next(goal)? {
                Some(change @ Change::Add(number, _)) => {
                    (change.to_string(), seen.running.after(&change).links, Some(number))
                }
                Some(change) => (change.to_string(), seen.running.after(&change).links, None),
                None if seen.is_rejected => ("write the links that run".to_owned(), goal.clone(), None),
                None => return Ok(json!({ "config_version": seen.conf.config_version() })),
            };
            let version = run.step(&name, |run| {
                let version = self.write(run, &seen, &links)?;
                Ok((version, format!("config version {version}")))
            })?;
            seen = run.step("prove it on every member", |run| {
                reload::wait_until_loaded(run.node, run.deadline.within(run.node, CONNECTING))?;
                // A former link may not have worked.
                let proven = self.proven(run, &links, added.filter(|_| way == Way::Forward))?;
                let detail = format!("config version {version}, working links {:?}", proven.running.working);
                Ok((proven, detail))
            })?;
            if let Some(number) = added.filter(|number| !seen.running.working.contains(number)) {
                seen = self.proven(run, &links, Some(number)).or_else(|_| self.proven(run, &links, None))?;
            }
        }
    }

    fn write(&self, run: &mut Run<'_>, seen: &Seen, links: &Links) -> anyhow::Result<u64> {
        let deadline = run.deadline;
        let _locks = [
            ClusterLock::acquire_for(run, admission::LOCK, deadline)?,
            ClusterLock::acquire_for(run, COROSYNC_CONF_LOCK, deadline)?,
        ];
        // Once more, since locks may have been waited for: a member that misses a change stays out of the cluster.
        let now = look(run.node, &self.cluster_name)?;
        ensure!(
            now.conf == seen.conf && self.is_unchanged(run, &now.conf),
            "somebody else has changed corosync.conf meanwhile: run this again"
        );
        ensure!(
            links.keys().any(|stays| now.running.working.contains(stays)),
            "no link that stays connects all members any more: sddc.pve.check names the faults"
        );
        let mut conf = now.conf;
        conf.set_links(links);
        let version = conf.config_version().unwrap_or_default() + 1;
        run.mark(VERSION, &version.to_string())?;
        // On the way, a node may have one address on two links.
        let mut known = conf.problems();
        known.retain(|finding| finding.starts_with("address "));
        reload::write_next(run.node, conf, &known)?;
        Ok(version)
    }

    /// Waits until every member runs these links, and one of them connects all.
    fn proven(&self, run: &Run<'_>, links: &Links, added: Option<u8>) -> anyhow::Result<Seen> {
        let what = added.map_or("a link".to_owned(), |number| format!("link {number}"));
        self.awaited(run, &format!("{what} to connect all members"), |seen| {
            let working = &seen.running.working;
            if seen.running.links != *links {
                return Some("a member runs with other links than corosync.conf has".to_owned());
            }
            let gaps = seen.gaps.iter().filter(|(link, _)| added.is_none_or(|number| number == *link));
            let is_proven = added.map_or(!working.is_empty(), |number| working.contains(&number));
            (!is_proven).then(|| Vec::from_iter(gaps.map(|(_, gap)| gap.as_str())).join("; "))
        })
    }

    fn awaited(
        &self,
        run: &Run<'_>,
        what: &str,
        lack: impl Fn(&Seen) -> Option<String>,
    ) -> anyhow::Result<Seen> {
        run.deadline.within(run.node, CONNECTING).wait(run.node, what, LOOK, || {
            Ok(match look(run.node, &self.cluster_name) {
                Ok(seen) => lack(&seen).map_or(Progress::Done(seen), Progress::Pending),
                Err(error) => Progress::Pending(format!("{error:#}")),
            })
        })
    }
}

#[cfg(test)]
mod tests;
