//! Carries remedies out on this node. Each is whole in itself and may be repeated: one that was cut off is diagnosed again.

use std::time::Duration;

use anyhow::ensure;
use formats::corosync_conf::{CorosyncConf, LOCAL_CONF, SHARED_CONF};
use formats::finding::{Action, Finding};
use host::{Deadline, FileMode, Node, Progress};
use operation::PreviousOperation;
use operation::cluster_lock::{ClusterLock, COROSYNC_CONF_LOCK};
use tools::services::{self, MEMBER_UNITS};
use tools::{names, quorumtool};

use super::DUPLICATE;
use crate::reload;

const SERVICE_TIME: Duration = Duration::from_secs(120);
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);
/// corosync finds the others within seconds, or not by itself.
const PATIENCE: Duration = Duration::from_secs(20);

/// Carries out the remedy of a diagnosis of this node; returns what was done.
pub fn apply(
    node: &Node,
    found: &Finding,
    newest: Option<&str>,
    deadline: Deadline,
) -> anyhow::Result<String> {
    match (found.action, newest) {
        (Action::Settle, _) => settle(node, deadline),
        (Action::Adopt, Some(newest)) => {
            let outcome = adopt(node, newest, deadline)?;
            // Without quorum, that is left to the member whose vote completes it.
            if found.id == DUPLICATE && is_quorate(node)? {
                share(node, newest, deadline)?;
            }
            Ok(outcome)
        }
        (Action::Reload, _) => {
            let version = reload::reload(node, deadline.within(node, PATIENCE))?;
            Ok(format!("corosync of every member runs with config version {version}"))
        }
        (Action::Start, _) => start(node),
        (Action::Restart, _) => {
            services::systemctl(node, &["restart", "pve-cluster"], SERVICE_TIME)?;
            observe::wait_until_writable(node, deadline.within(node, SERVICE_TIME))?;
            Ok("pve-cluster was restarted".to_owned())
        }
        _ => Ok("left to others".to_owned()),
    }
}

fn settle(node: &Node, deadline: Deadline) -> anyhow::Result<String> {
    Ok(match operation::recover_previous(node, "", "", deadline.remaining(node), false)? {
        PreviousOperation::Finished(_, text) | PreviousOperation::Recovered(text) | PreviousOperation::Unfinished(text) => text,
        PreviousOperation::Clear | PreviousOperation::Attached(_) => "it has finished meanwhile".to_owned(),
    })
}

/// corosync is stopped first: cut off anywhere, it is down, or has the new file and is to be started.
pub(super) fn adopt(node: &Node, newest: &str, deadline: Deadline) -> anyhow::Result<String> {
    let own = names::own_name(node)?;
    let conf = CorosyncConf::parse(newest)?;
    let is_listed = conf.node(&own).is_some();
    let has = node.read(LOCAL_CONF)?.and_then(|text| CorosyncConf::parse(&text).ok()).unwrap_or_default();
    ensure!(
        is_listed
            && has.cluster_name() == conf.cluster_name()
            && has.config_version() <= conf.config_version(),
        "this node's corosync.conf belongs to another cluster or is newer: run this again"
    );
    ensure!(!is_quorate(node)?, "this node is quorate by now: run this again");
    services::systemctl(node, &["stop", "corosync"], SERVICE_TIME)?;
    node.write(LOCAL_CONF, newest.as_bytes(), FileMode::Public)?;
    // A start that failed often enough is refused until this.
    let _ = services::systemctl(node, &["reset-failed", "corosync"], TOOL_TIMEOUT);
    services::systemctl(node, &["start", "corosync"], SERVICE_TIME)?;
    let version = conf.config_version().unwrap_or_default();
    let outcome = match observe::wait_for_corosync_quorum(node, deadline.within(node, PATIENCE)) {
        Ok(_) => wait_until_started(node, deadline.within(node, SERVICE_TIME))
            .map_or_else(|error| format!("quorate; {error:#}"), |()| "quorate".to_owned()),
        Err(_) => "not quorate yet".to_owned(),
    };
    Ok(format!("corosync runs with config version {version}, {outcome}"))
}

pub(super) fn is_quorate(node: &Node) -> anyhow::Result<bool> {
    Ok(quorumtool::query(node, TOOL_TIMEOUT)?.is_some_and(|status| status.quorum.quorate))
}

/// Writes the configuration that corosync runs with to /etc/pve, unless another member has done so.
pub(super) fn share(node: &Node, newest: &str, deadline: Deadline) -> anyhow::Result<()> {
    observe::wait_until_writable(node, deadline.within(node, SERVICE_TIME))?;
    let _lock = ClusterLock::acquire(node, COROSYNC_CONF_LOCK, deadline)?;
    let shared = observe::shared_conf(node)?.and_then(|conf| conf.config_version());
    if shared < CorosyncConf::parse(newest)?.config_version() {
        node.write(SHARED_CONF, newest.as_bytes(), FileMode::Public)?;
    }
    Ok(())
}

/// What starts with the node waits for quorum (pveproxy.service runs `pvecm updatecerts` first): it is not down.
fn wait_until_started(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    deadline.wait(node, "the services of the node to have started", Duration::from_millis(300), || {
        let services = tools::services::query(node, &MEMBER_UNITS, TOOL_TIMEOUT)?;
        let starting: Vec<&str> = services
            .iter()
            .filter(|(_, unit)| unit.active == "activating")
            .map(|(name, _)| name.as_str())
            .collect();
        if !starting.is_empty() {
            return Ok(Progress::Pending(format!("{} not yet", starting.join(", "))));
        }
        let is_mounted = services.get("pve-cluster").is_some_and(|unit| unit.is_active());
        Ok(match is_mounted && !observe::is_pmxcfs_quorate(node)? {
            true => Progress::Pending("pmxcfs does not know of the quorum yet".to_owned()),
            false => Progress::Done(()),
        })
    })
}

/// pmxcfs starts over an empty folder only. Earlier releases of this collection left locks and marks there, as they looked at a node that
/// had just booted.
fn clear_mount_point(node: &Node) -> anyhow::Result<()> {
    const PRIVATE: &str = "/etc/pve/priv";
    // A mount that died is pmxcfs' own to take away.
    let Ok(found) = node.list("/etc/pve") else { return Ok(()) };
    if found.is_empty() || node.exists("/etc/pve/.members") {
        return Ok(());
    }
    for name in node.list(PRIVATE)?.iter().filter(|name| *name == "lock" || name.starts_with("sddc-pve")) {
        node.remove_tree(&format!("{PRIVATE}/{name}"))?;
    }
    if node.list(PRIVATE)?.is_empty() {
        node.remove_tree(PRIVATE)?;
    }
    let left = node.list("/etc/pve")?;
    ensure!(
        left.is_empty(),
        "/etc/pve has {} although it is not mounted, and pmxcfs does not start on top of that: move it to another \
         place",
        left.join(", ")
    );
    Ok(())
}

fn start(node: &Node) -> anyhow::Result<String> {
    let stopped = tools::services::query(node, &MEMBER_UNITS, TOOL_TIMEOUT)?;
    let stopped: Vec<&str> = MEMBER_UNITS
        .into_iter()
        .filter(|unit| stopped.get(*unit).is_none_or(|service| service.active != "active"))
        .collect();
    if stopped.is_empty() {
        return Ok("all run by now".to_owned());
    }
    if stopped.contains(&"pve-cluster") {
        clear_mount_point(node)?;
    }
    let with = |verb| [&[verb], &stopped[..]].concat();
    let _ = services::systemctl(node, &with("reset-failed"), TOOL_TIMEOUT);
    services::systemctl(node, &with("start"), SERVICE_TIME)?;
    Ok(format!("started {}", stopped.join(", ")))
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    /// A node whose pmxcfs is down, with these files where it is to be mounted.
    fn with(files: &[&str]) -> Fake {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        std::fs::remove_dir_all(fake.path("/etc/pve")).unwrap();
        files.iter().for_each(|file| fake.write(file, ""));
        fake
    }

    #[test]
    fn what_earlier_releases_left_does_not_keep_pmxcfs_from_starting() {
        let fake = with(&["/etc/pve/priv/sddc-pve-seen/pve1", "/etc/pve/priv/lock/x"]);
        clear_mount_point(&fake.node()).unwrap();
        assert!(fake.node().list("/etc/pve").unwrap().is_empty());
        let fake = with(&["/etc/pve/priv/lock/x", "/etc/pve/mine"]);
        let refusal = clear_mount_point(&fake.node()).unwrap_err().to_string();
        assert!(refusal.starts_with("/etc/pve has mine although it is not mounted"), "{refusal}");
    }
}
