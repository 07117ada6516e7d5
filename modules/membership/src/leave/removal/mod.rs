//! Takes a node that has been a member off the cluster's list, and removes what it leaves on this member and in
//! /etc/pve. What prevents it is `refusals`; what is left of it is `leftovers`. A node that was admitted and never
//! came up is `withdrawal`'s.
//!
//! Every phase may be repeated, so a removal that was cut off is taken up where it stood; nothing of it is undone.

mod keys;
mod leftovers;
mod look;
mod refusals;

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::{CorosyncConf, LOCAL_CONF};
use host::Progress;
use operation::audit::Entry;
use operation::cluster_lock::ClusterLock;
use operation::{Operation, Run, safety_copy};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tools::quorumtool;

use crate::admission::LOCK;
use crate::leave::delist;
use crate::reload;
pub use keys::Keys;
pub use leftovers::{Edit, Leftovers};
pub use look::{Facts, answers, look};
pub use refusals::{IGNORABLE, REFUSALS, refusals, will_end};

/// Where copies of a removed node's directory are kept.
const COPIES: &str = "/var/lib/sddc-pve/removed";
/// The mark that holds the request.
const MARK: &str = "remove";
const LOCK_TIME: Duration = Duration::from_secs(30);
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// The node to remove.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub own_name: String,
    /// The other node's name.
    pub name: String,
    /// Its addresses, as far as the caller knows them; those that the cluster lists are added.
    pub addresses: Vec<String>,
    /// The other node's own connection has shown that its corosync is stopped and its configuration gone.
    pub is_proven_stopped: bool,
    /// Other nodes of which the same has been shown.
    pub also_stopped: Vec<String>,
    /// Guests that may be on it.
    pub guests: Vec<u32>,
    /// Refusals that are to be none.
    pub ignore: Vec<String>,
    /// Fingerprints of root's keys on it, as far as the caller knows them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub root_keys: Vec<String>,
    /// Fingerprints of root's keys on the remaining members.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub member_keys: Vec<String>,
    /// It joins again at once, so `root_keys` stay authorised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rejoins: bool,
}

impl Request {
    fn directory(&self) -> String {
        format!("/etc/pve/nodes/{}", self.name)
    }
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = "remove";
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        format!("{} from {:?}", self.name, self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        Entry::about(&self.cluster_name, vec![self.name.clone()])
    }

    fn run(mut self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        let facts = look(run.node, &self)?;
        // Once it is not listed any more, nothing shows its addresses.
        self.addresses.clone_from(&facts.addresses);
        run.mark(MARK, &serde_json::to_string(&self)?)?;
        phases(run, &self)
    }

    /// Goes on with a removal whose process was killed.
    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
        let Some(text) = run.mark_value(MARK) else { return Ok(None) };
        let request: Request = serde_json::from_str(text).context("the journal's mark \"remove\"")?;
        phases(run, &request).map(Some)
    }
}

fn phases(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
    let deadline = run.deadline.within(run.node, LOCK_TIME);
    let lock = ClusterLock::acquire_for(run, LOCK, deadline)?;
    // What was seen before the lock was held may be over.
    let facts = look(run.node, request)?;
    let faults: Vec<String> = refusals(&facts, request).into_iter().map(|fault| fault.to_string()).collect();
    ensure!(faults.is_empty(), "{}", faults.join("; "));
    let copy = run.step("keep a copy of its files", |run| {
        let dir = request.directory();
        // After a crash the first copy is there, whatever is left of the directory.
        let kept = match run.node.exists(&dir) || run.node.exists(&safety_copy::path(run, COPIES)) {
            true => Some(safety_copy::create(run, COPIES, &dir)?),
            false => None,
        };
        Ok((kept.clone(), kept.unwrap_or_else(|| "there are none".to_owned())))
    })?;
    if facts.listed.is_some() {
        run.step(&format!("remove {} from the cluster", request.name), |run| take_off(run, request))?;
    }
    lock.renew_for(run)?;
    run.step("remove what it leaves", |run| {
        let cleaned = leftovers::clean(run.node, request, run.deadline)?;
        Ok(((), cleaned.join(", ")))
    })?;
    drop(lock);
    let observed = look(run.node, request)?;
    ensure!(
        observed.listed.is_none() && observed.leftovers.is_clean(),
        "something of {:?} has come back meanwhile: {}: run again",
        request.name,
        observed.leftovers.paths().join(", ")
    );
    let version = observe::shared_conf(run.node)?.and_then(|conf| conf.config_version());
    Ok(json!({ "removed": request.name, "copy": copy, "config_version": version }))
}

/// `pvecm delnode`, believed when corosync of this node counts the node's vote no more. Where another pvecm was killed, PVE's
/// own lock lets nobody in for 120 s: it is tried again until the deadline.
fn take_off(run: &mut Run<'_>, request: &Request) -> anyhow::Result<((), String)> {
    let (node, name) = (run.node, &request.name);
    loop {
        let message = delist::remove(run, name)?;
        match wait_until_off(run, name) {
            Ok(()) => {
                reload::wait_until_loaded(node, run.deadline.within(node, LOCK_TIME))?;
                return Ok(((), message));
            }
            Err(_) if message.contains("lock") && !run.deadline.is_expired(node) => {}
            Err(error) => return Err(error.context(format!("pvecm delnode did not remove it: {message}"))),
        }
    }
}

fn wait_until_off(run: &Run<'_>, name: &str) -> anyhow::Result<()> {
    let node = run.node;
    let what = format!("the cluster to remove {name:?} from its list");
    let deadline = run.deadline.within(node, Duration::from_secs(10));
    deadline.wait(node, &what, Duration::from_millis(150), || {
        let conf = observe::shared_conf(node)?.unwrap_or_default();
        if conf.node(name).is_some() {
            return Ok(Progress::Pending("it is listed".to_owned()));
        }
        let local = node.read(LOCAL_CONF)?.and_then(|text| CorosyncConf::parse(&text).ok());
        if local.and_then(|local| local.config_version()) != conf.config_version() {
            return Ok(Progress::Pending("corosync does not have the new file yet".to_owned()));
        }
        let quorum = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default().quorum;
        Ok(match quorum.quorate && quorum.expected_votes == conf.expected_votes() {
            true => Progress::Done(()),
            false => Progress::Pending(format!(
                "corosync has {} of {} expected votes, quorate: {}",
                quorum.total_votes, quorum.expected_votes, quorum.quorate
            )),
        })
    })
}
