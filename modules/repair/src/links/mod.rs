//! The operation that changes the corosync links of a running cluster.
//!
//! It makes one change to corosync.conf at a time and verifies it on every member before the next. A rollback uses the
//! same procedure with the previous links as the target.

mod desired;
mod inspect;
mod order;
pub mod reconnect;

use std::time::Duration;

use anyhow::{Context, ensure};
use formation::conf_change::{conf_guard, reload};
use formats::corosync_conf::{CorosyncConf, Links};
use host::{Node, Progress};
use operation::audit::Entry;
use operation::cluster_lock::{COROSYNC_CONF_LOCK, ClusterLock, NODELIST_LOCK};
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::json;

pub use desired::desired_links;
pub use inspect::{LinkStatus, inspect};
pub use order::{ActiveLinks, Change};

/// Timeout for a link to connect. knet considers a link connected after a few pings, which it sends four times per
/// token timeout.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(45);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Names of the journal marks for the request and for the last config version that this operation wrote or was about to
/// write.
const REQUEST_MARK: &str = "links";
const VERSION_MARK: &str = "config_version";

/// A request to change the links of a cluster.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Request {
    /// The name of the cluster.
    pub cluster_name: String,
    /// The links in use before the change.
    #[serde(rename = "former")]
    pub previous: Links,
    /// The desired links.
    #[serde(rename = "wanted")]
    pub desired: Links,
    /// The config version from which both sets of links were derived.
    pub config_version: u64,
}

/// Returns the target under which the journal records a link change in this cluster.
pub fn target(cluster_name: &str) -> String {
    format!("cluster {cluster_name:?}")
}

/// Returns the members on which HA is active, which would fence themselves if they lost quorum.
pub fn ha_armed_members(node: &Node, conf: &CorosyncConf) -> anyhow::Result<Vec<String>> {
    let mut armed = Vec::new();
    for conf_node in conf.nodes() {
        armed.extend(observe::gather::is_ha_active(node, &conf_node.name)?.then_some(conf_node.name));
    }
    Ok(armed)
}

/// Returns why the links of this cluster cannot be changed, if it does not use knet.
pub(crate) fn transport_problem(conf: &CorosyncConf) -> Option<String> {
    let transport = conf.totem()?.value("transport").filter(|transport| *transport != "knet")?;
    Some(format!(
        "corosync uses the transport {transport}, but links can only be changed at runtime with knet"
    ))
}

/// Fails if a member would not receive a new corosync.conf. A file that corosync has rejected is no obstacle, because
/// the changes are based on the links in use.
fn ensure_deliverable(node: &Node) -> anyhow::Result<()> {
    let mut refusals = conf_guard::query(node, &[])?;
    refusals
        .retain(|refusal| ![conf_guard::RELOAD_REJECTED, conf_guard::INVALID].contains(&refusal.id.as_str()));
    conf_guard::ensure_none(&refusals)
}

/// The result of a change of the links.
#[derive(Debug, Deserialize, Serialize)]
pub struct LinksChanged {
    /// The version of corosync.conf afterwards.
    pub config_version: Option<u64>,
}

operation::register!(Request);

impl Operation for Request {
    type Output = LinksChanged;

    const KIND: &'static str = "links";

    fn target(&self) -> String {
        target(&self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        let nodes = self.desired.values().take(1).flat_map(|link| link.addresses.keys().cloned());
        Entry::for_cluster(&self.cluster_name, nodes.collect())
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<LinksChanged> {
        run.mark(REQUEST_MARK, &json!(self).to_string())?;
        self.apply_changes(run, Direction::Forward)
    }

    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<LinksChanged>> {
        Self::resumable_request(run)?
            .map(|request| request.apply_changes(run, Direction::Forward))
            .transpose()
    }

    fn roll_back(run: &mut Run<'_>) -> anyhow::Result<bool> {
        if run.mark_value(VERSION_MARK).is_none() {
            return Ok(true);
        }
        let rollback = Self::resumable_request(run).and_then(|resumable| {
            resumable.map(|request| request.apply_changes(run, Direction::Rollback)).transpose()
        });
        // Even after a failed rollback the cluster has a working link, so the next run can continue from there.
        let reason = match rollback {
            Ok(Some(_)) => return Ok(true),
            Ok(None) => "corosync.conf has changed in the meantime, or HA is armed".to_owned(),
            Err(error) => format!("{error:#}"),
        };
        run.warn(format!(
            "the previous links were not restored: {reason}; run sddc.pve.links to continue from the links that are \
             currently in use"
        ));
        Self::report_removed_settings(run)?;
        Ok(false)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Forward,
    Rollback,
}

impl Request {
    /// Returns the request from the journal, and the cluster's corosync.conf.
    fn with_current_conf(run: &Run<'_>) -> anyhow::Result<Option<(Self, CorosyncConf)>> {
        let (Some(text), Some(conf)) = (run.mark_value(REQUEST_MARK), observe::shared_conf(run.node)?) else {
            return Ok(None);
        };
        let request =
            serde_json::from_str(text).context("the link request in the journal cannot be parsed")?;
        Ok(Some((request, conf)))
    }

    /// Warns about the settings of each link that was removed in order to be moved. A later run adds such a link from
    /// the inventory, which does not have its settings.
    fn report_removed_settings(run: &mut Run<'_>) -> anyhow::Result<()> {
        let Some((request, conf)) = Self::with_current_conf(run)? else { return Ok(()) };
        let current = conf.cluster_links();
        for (number, link) in &request.previous {
            if request.desired.contains_key(number)
                && !current.contains_key(number)
                && !link.settings.is_empty()
            {
                let settings: Vec<_> =
                    link.settings.iter().map(|(key, value)| format!("{key}: {value}")).collect();
                run.warn(format!(
                    "link {number} was removed together with its settings ({}): once the link has been added again, \
                     make sure that its interface section in /etc/pve/corosync.conf has them",
                    settings.join(", ")
                ));
            }
        }
        Ok(())
    }

    /// Returns the request from the journal if it is still safe to continue. The operation may have been interrupted
    /// long ago.
    fn resumable_request(run: &Run<'_>) -> anyhow::Result<Option<Self>> {
        let Some((request, conf)) = Self::with_current_conf(run)? else { return Ok(None) };
        Ok((request.has_no_external_changes(run, &conf) && ha_armed_members(run.node, &conf)?.is_empty())
            .then_some(request))
    }

    /// Returns whether only this operation has changed corosync.conf. Each version is recorded before it is written, so
    /// the file may be one version behind the journal.
    fn has_no_external_changes(&self, run: &Run<'_>, conf: &CorosyncConf) -> bool {
        let version = conf.config_version().unwrap_or_default();
        match run.mark_value(VERSION_MARK).and_then(|recorded| recorded.parse::<u64>().ok()) {
            Some(recorded) => version == recorded || version + 1 == recorded,
            None => version == self.config_version,
        }
    }

    fn apply_changes(&self, run: &mut Run<'_>, direction: Direction) -> anyhow::Result<LinksChanged> {
        let target_links = if direction == Direction::Forward { &self.desired } else { &self.previous };
        if run.mark_value(VERSION_MARK).is_some() {
            // The last write may still be propagating. If it was rejected or a member is offline, the inspection below
            // detects that.
            let _ = reload::wait_until_loaded(run.node, run.deadline.within(run.node, CONNECT_TIMEOUT));
        }
        let mut status = self.wait_for(run, "every member to report its links", |_| None)?;
        loop {
            let (step_name, links, added_link) = match status.running.next_change(target_links)? {
                Some(change @ Change::Add(number, _)) => {
                    (change.to_string(), status.running.after(&change).links, Some(number))
                }
                Some(change) => (change.to_string(), status.running.after(&change).links, None),
                None if status.is_rejected => {
                    ("write the links that run".to_owned(), target_links.clone(), None)
                }
                None => return Ok(LinksChanged { config_version: status.conf.config_version() }),
            };
            let version = run.step(&step_name, |run| {
                let version = self.write(run, &status, &links)?;
                Ok((version, format!("config version {version}")))
            })?;
            status = run.step("prove it on every member", |run| {
                reload::wait_until_loaded(run.node, run.deadline.within(run.node, CONNECT_TIMEOUT))?;
                // In a rollback, a restored link need not connect, because it may not have worked before.
                let verified =
                    self.verify(run, &links, added_link.filter(|_| direction == Direction::Forward))?;
                let detail =
                    format!("config version {version}, working links {:?}", verified.running.working);
                Ok((verified, detail))
            })?;
            if let Some(number) = added_link.filter(|number| !status.running.working.contains(number)) {
                status =
                    self.verify(run, &links, Some(number)).or_else(|_| self.verify(run, &links, None))?;
            }
        }
    }

    fn write(&self, run: &mut Run<'_>, status: &LinkStatus, links: &Links) -> anyhow::Result<u64> {
        let deadline = run.deadline;
        let _locks = [
            ClusterLock::acquire_for(run, NODELIST_LOCK, deadline)?,
            ClusterLock::acquire_for(run, COROSYNC_CONF_LOCK, deadline)?,
        ];
        // Inspect the links again, because acquiring the locks may have taken a while. A member that misses a change
        // cannot rejoin the cluster.
        let current = inspect(run.node, &self.cluster_name)?;
        ensure!(
            current.conf == status.conf && self.has_no_external_changes(run, &current.conf),
            "corosync.conf was changed by another process in the meantime: run this again"
        );
        ensure!(
            links.keys().any(|number| current.running.working.contains(number)),
            "none of the links to be kept still connects all members: run sddc.pve.check to find the problem"
        );
        let mut conf = current.conf;
        conf.set_links(links);
        let version = conf.config_version().unwrap_or_default() + 1;
        run.mark(VERSION_MARK, &version.to_string())?;
        // A node may temporarily have the same address on two links.
        let mut existing_problems = conf.problems();
        existing_problems.retain(|problem| problem.starts_with("address "));
        reload::write_next_version(run.node, conf, &existing_problems)?;
        Ok(version)
    }

    /// Waits until every member uses `links`, and `added_link` connects all members. If no link was added, any working
    /// link is enough.
    fn verify(&self, run: &Run<'_>, links: &Links, added_link: Option<u8>) -> anyhow::Result<LinkStatus> {
        let subject = added_link.map_or("a link".to_owned(), |number| format!("link {number}"));
        self.wait_for(run, &format!("{subject} to connect all members"), |status| {
            let working = &status.running.working;
            if status.running.links != *links {
                return Some("a member is using links that differ from corosync.conf".to_owned());
            }
            let failures =
                status.failures.iter().filter(|(link, _)| added_link.is_none_or(|number| number == *link));
            let is_connected = added_link.map_or(!working.is_empty(), |number| working.contains(&number));
            (!is_connected)
                .then(|| failures.map(|(_, failure)| failure.as_str()).collect::<Vec<_>>().join("; "))
        })
    }

    fn wait_for(
        &self,
        run: &Run<'_>,
        condition: &str,
        pending_reason: impl Fn(&LinkStatus) -> Option<String>,
    ) -> anyhow::Result<LinkStatus> {
        run.deadline.within(run.node, CONNECT_TIMEOUT).wait(run.node, condition, POLL_INTERVAL, || {
            Ok(match inspect(run.node, &self.cluster_name) {
                Ok(status) => pending_reason(&status).map_or(Progress::Done(status), Progress::Pending),
                Err(error) => Progress::Pending(format!("{error:#}")),
            })
        })
    }
}

#[cfg(test)]
mod tests;
