//! Removes a member from corosync.conf, and deletes its leftovers on this member and in /etc/pve.
//! `refusals` lists the conditions that prevent a removal, and `leftovers` finds what the node left behind. Nodes that
//! were admitted but never came online are handled by `withdrawal`.
//!
//! Every phase is safe to repeat, so an interrupted removal is resumed. It is never rolled back.

mod ha_state;
mod inspect;
mod keys;
mod leftovers;
mod references;
mod refusals;
mod roles;

use std::time::Duration;

use anyhow::{Context, ensure};
use formation::conf_change::{delist, reload};
use formats::corosync_conf::{CorosyncConf, LOCAL_CONF};
use host::Progress;
use operation::audit::Entry;
use operation::cluster_lock::{ClusterLock, NODELIST_LOCK};
use operation::{Operation, Run, safety_copy};
use serde::{Deserialize, Serialize};
use tools::quorumtool;

pub use inspect::{Facts, inspect};
pub use keys::NodeKeys;
pub use leftovers::{Edit, Leftovers};
pub use refusals::{IGNORABLE, REFUSALS, are_transient, refusals};

/// Directory for the backup copies of removed nodes' directories.
const BACKUP_DIR: &str = "/var/lib/sddc-pve/removed";
/// Journal mark that holds the request.
const REQUEST_MARK: &str = "remove";
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// A request to remove a node.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Request {
    /// Name of the cluster.
    pub cluster_name: String,
    /// Name of the member that performs the removal.
    pub own_name: String,
    /// Name of the node to remove.
    pub name: String,
    /// The node's addresses as supplied by the caller. Its addresses from corosync.conf are added to them.
    pub addresses: Vec<String>,
    /// Whether the caller has verified, over a direct connection to the node, that its corosync is stopped and its
    /// configuration is removed.
    #[serde(rename = "is_proven_stopped")]
    pub is_verified_stopped: bool,
    /// Other nodes that have been verified to be stopped.
    pub also_stopped: Vec<String>,
    /// IDs of the guests whose configuration may be removed with the node.
    pub guests: Vec<u32>,
    /// IDs of the checks to ignore.
    pub ignore: Vec<String>,
    /// Fingerprints of root's keys on the node, if the caller knows them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub root_keys: Vec<String>,
    /// Fingerprints of root's keys on the remaining members.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub member_keys: Vec<String>,
    /// Whether the node rejoins immediately, in which case `root_keys` stay authorised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rejoins: bool,
    /// Whether the node is also taken out of the storages, the backup jobs and the replication jobs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub retires: bool,
    /// In a preview, the guests that will have left the node before its removal.
    #[serde(skip)]
    pub moving_guests: Vec<u32>,
    /// In a preview, the nodes that will have been removed before this one.
    #[serde(skip)]
    pub removed_before: Vec<String>,
}

impl Request {
    fn directory(&self) -> String {
        format!("/etc/pve/nodes/{}", self.name)
    }
}

/// The result of a removal.
#[derive(Debug, Deserialize, Serialize)]
pub struct Removal {
    /// The name of the node.
    pub removed: String,
    /// The path of the backup of its directory, if it had one.
    pub copy: Option<String>,
    /// The version of corosync.conf afterwards.
    pub config_version: Option<u64>,
}

operation::register!(Request);

impl Operation for Request {
    type Output = Removal;

    const KIND: &'static str = "remove";
    const RESUMES_AFTER_CRASH: bool = true;

    fn target(&self) -> String {
        format!("{} from {:?}", self.name, self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        Entry::for_cluster(&self.cluster_name, vec![self.name.clone()])
    }

    fn run(mut self, run: &mut Run<'_>) -> anyhow::Result<Removal> {
        let facts = inspect(run.node, &self)?;
        // Record the addresses, because they cannot be looked up once the node is removed from corosync.conf.
        self.addresses.clone_from(&facts.addresses);
        run.mark(REQUEST_MARK, &serde_json::to_string(&self)?)?;
        run_phases(run, &self)
    }

    /// Resumes a removal whose process was killed.
    fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Removal>> {
        let Some(text) = run.mark_value(REQUEST_MARK) else { return Ok(None) };
        let request: Request =
            serde_json::from_str(text).context("cannot parse the journal mark \"remove\"")?;
        run_phases(run, &request).map(Some)
    }
}

fn run_phases(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Removal> {
    let deadline = run.deadline.within(run.node, LOCK_TIMEOUT);
    let lock = ClusterLock::acquire_for(run, NODELIST_LOCK, deadline)?;
    // The state may have changed before the lock was acquired.
    let facts = inspect(run.node, request)?;
    let problems: Vec<String> =
        refusals(&facts, request).into_iter().map(|problem| problem.to_string()).collect();
    ensure!(problems.is_empty(), "{}", problems.join("; "));
    let backup_path = run.step("keep a copy of its files", |run| {
        let dir = request.directory();
        // After a crash, the backup from the first attempt still exists, even if the directory has been partly or
        // completely deleted.
        let path = if run.node.exists(&dir) || run.node.exists(&safety_copy::path(run, BACKUP_DIR)) {
            Some(safety_copy::create(run, BACKUP_DIR, &dir)?)
        } else {
            None
        };
        Ok((path.clone(), path.unwrap_or_else(|| "no files to copy".to_owned())))
    })?;
    if facts.conf_entry.is_some() {
        run.step(&format!("remove {} from the cluster", request.name), |run| delete_node(run, request))?;
    }
    lock.renew_for(run)?;
    run.step("remove what it leaves", |run| {
        let removed_paths = leftovers::clean(run.node, request, run.deadline)?;
        Ok(((), removed_paths.join(", ")))
    })?;
    drop(lock);
    if ha_state::mentions(run.node, request)? {
        run.step("remove it from the state of HA", |run| {
            // The node is gone by now, and a repair must not stop because the HA manager is slow to hand over.
            let Err(error) = ha_state::forget(run.node, &request.name, run.deadline) else {
                return Ok(((), "removed".to_owned()));
            };
            run.warn(format!(
                "HA still remembers {name}, and could move guests to a new node of that name ({error:#}): run \
                 sddc.pve.remove -e pve_remove={name}",
                name = request.name
            ));
            Ok(((), "not removed".to_owned()))
        })?;
    }
    let facts_after = inspect(run.node, request)?;
    ensure!(
        facts_after.conf_entry.is_none() && facts_after.leftovers.is_clean(),
        "leftovers from {:?} reappeared during the removal: {}: run this again",
        request.name,
        facts_after.leftovers.paths().join(", ")
    );
    let version = observe::shared_conf(run.node)?.and_then(|conf| conf.config_version());
    Ok(Removal { removed: request.name.clone(), copy: backup_path, config_version: version })
}

/// Runs `pvecm delnode`, and verifies that corosync on this node no longer counts the removed node's vote. If another
/// pvecm process was killed, the Proxmox VE lock remains held for 120 s, so the command is retried until the deadline.
fn delete_node(run: &mut Run<'_>, request: &Request) -> anyhow::Result<((), String)> {
    let (node, name) = (run.node, &request.name);
    loop {
        let message = delist::remove(run, name)?;
        match wait_until_deleted(run, name) {
            Ok(()) => {
                reload::wait_until_loaded(node, run.deadline.within(node, LOCK_TIMEOUT))?;
                return Ok(((), message));
            }
            Err(_) if message.contains("lock") && !run.deadline.is_expired(node) => {}
            Err(error) => {
                return Err(error.context(format!("pvecm delnode did not remove the node: {message}")));
            }
        }
    }
}

fn wait_until_deleted(run: &Run<'_>, name: &str) -> anyhow::Result<()> {
    let node = run.node;
    let condition = format!("the cluster to remove {name:?} from its node list");
    let deadline = run.deadline.within(node, Duration::from_secs(10));
    deadline.wait(node, &condition, Duration::from_millis(150), || {
        let conf = observe::shared_conf(node)?.unwrap_or_default();
        if conf.node(name).is_some() {
            return Ok(Progress::Pending("the node is still in the node list".to_owned()));
        }
        let local_conf = node.read(LOCAL_CONF)?.and_then(|text| CorosyncConf::parse(&text).ok());
        if local_conf.and_then(|local_conf| local_conf.config_version()) != conf.config_version() {
            return Ok(Progress::Pending("corosync does not have the new file yet".to_owned()));
        }
        let quorum = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default().quorum;
        Ok(if quorum.quorate && quorum.expected_votes <= conf.expected_votes() {
            Progress::Done(())
        } else {
            Progress::Pending(format!(
                "corosync has {} of {} expected votes, quorate: {}",
                quorum.total_votes, quorum.expected_votes, quorum.quorate
            ))
        })
    })
}
