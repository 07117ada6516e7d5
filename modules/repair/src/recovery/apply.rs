//! Applies remedies on this node. Each remedy is self-contained and can be repeated, so if one is interrupted, the next
//! run simply diagnoses the problem again.

use std::time::Duration;

use anyhow::{Context, ensure};
use formation::conf_change::{conf_guard, reload};
use formats::corosync_conf::{CorosyncConf, LOCAL_CONF, SHARED_CONF};
use host::{Deadline, FileMode, Node, Progress};
use operation::PreviousOperation;
use operation::cluster_lock::{COROSYNC_CONF_LOCK, ClusterLock};
use tools::services::{self, MEMBER_UNITS};
use tools::{cmapctl, names, quorumtool};

use super::{Action, BROKEN_CONFIGURATION, DUPLICATE_NODEID, Problem};

const SERVICE_TIMEOUT: Duration = Duration::from_secs(120);
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for corosync to find the other members. It either finds them within seconds or does not find them
/// at all.
const COROSYNC_TIMEOUT: Duration = Duration::from_secs(20);

/// Applies the remedy for a diagnosis of this node, and returns a description of the result.
pub fn apply(
    node: &Node,
    diagnosis: &Problem,
    newest_conf: Option<&str>,
    deadline: Deadline,
) -> anyhow::Result<String> {
    match (diagnosis.action, newest_conf) {
        (Action::RecoverOperation, _) => recover_operation(node, deadline),
        (Action::SyncConfig, Some(corrected)) if diagnosis.id == BROKEN_CONFIGURATION => {
            let is_quorate = install_conf(node, &CorosyncConf::parse(corrected)?, deadline)?;
            let state = if is_quorate { "quorate" } else { "not quorate yet" };
            Ok(format!("corosync is running with the corrected corosync.conf, {state}"))
        }
        (Action::SyncConfig, Some(newest_conf)) => {
            let outcome = replace_local_conf(node, newest_conf, deadline)?;
            // Without quorum, the file is written later by the member whose vote restores quorum.
            if diagnosis.id == DUPLICATE_NODEID && is_quorate(node)? {
                write_shared_conf(node, newest_conf, deadline)?;
            }
            Ok(outcome)
        }
        (Action::Reload, _) => {
            let version = reload::reload(node, deadline.within(node, COROSYNC_TIMEOUT))?;
            Ok(format!("corosync is running with config version {version} on every member"))
        }
        (Action::ShareConfig, _) => share_local_conf(node, deadline),
        (Action::RestartCorosync, _) => restart_corosync(node, deadline),
        (Action::Start, _) => start_services(node, deadline),
        (Action::Restart, _) => {
            services::systemctl(node, &["restart", "pve-cluster"], SERVICE_TIMEOUT)?;
            if is_quorate(node)? {
                observe::wait_until_writable(node, deadline.within(node, SERVICE_TIMEOUT))?;
            }
            Ok("pve-cluster was restarted".to_owned())
        }
        _ => Ok("this module cannot apply this remedy".to_owned()),
    }
}

fn recover_operation(node: &Node, deadline: Deadline) -> anyhow::Result<String> {
    let has_finished = "the operation has finished in the meantime".to_owned();
    Ok(match operation::recover_previous(node, "", "", deadline.remaining(node), false)? {
        PreviousOperation::Finished(report, text) => [vec![text], report.warnings].concat().join("; "),
        PreviousOperation::Attached(report) => [vec![has_finished], report.warnings].concat().join("; "),
        PreviousOperation::Recovered(text) | PreviousOperation::Unfinished(text) => text,
        PreviousOperation::Clear => has_finished,
    })
}

/// Makes `conf` the configuration of this node, whether or not it has quorum. Returns whether the node has quorum
/// afterwards, which may require other nodes to do the same. In that case the file is in /etc/pve too.
pub(crate) fn install_conf(node: &Node, conf: &CorosyncConf, deadline: Deadline) -> anyhow::Result<bool> {
    let text = conf.render();
    // A faster node may restore this node's quorum at any moment.
    if !is_loaded(node, conf)?
        && let Err(error) = replace_local_conf(node, &text, deadline)
        && !is_quorate(node)?
    {
        return Err(error);
    }
    if !is_quorate(node)? {
        return Ok(false);
    }
    write_shared_conf(node, &text, deadline)?;
    reload::wait_until_loaded(node, deadline).map(|_| true)
}

/// Returns whether corosync is running, and `conf` is its file.
pub(crate) fn is_loaded(node: &Node, conf: &CorosyncConf) -> anyhow::Result<bool> {
    let local_conf = node.read(LOCAL_CONF)?.and_then(|text| CorosyncConf::parse(&text).ok());
    Ok(local_conf.is_some_and(|local_conf| local_conf.render() == conf.render())
        && quorumtool::query(node, TOOL_TIMEOUT)?.is_some())
}

/// Writes the local corosync.conf to /etc/pve, provided that every online member is running with its version.
fn share_local_conf(node: &Node, deadline: Deadline) -> anyhow::Result<String> {
    let text = node.read(LOCAL_CONF)?.with_context(|| format!("{LOCAL_CONF} does not exist"))?;
    let conf = CorosyncConf::parse(&text)?;
    let version = conf.config_version().unwrap_or_default();
    let running = cmapctl::loaded(node, TOOL_TIMEOUT)?.config_versions;
    ensure!(
        running.values().all(|loaded| *loaded == version),
        "{LOCAL_CONF} was changed after corosync loaded it: correct it, and run this again"
    );
    ensure!(conf.problems().is_empty(), "{LOCAL_CONF} is invalid: {}", conf.problems().join("; "));
    write_shared_conf(node, &text, deadline)?;
    Ok(format!("corosync.conf in /etc/pve has config version {version}"))
}

fn restart_corosync(node: &Node, deadline: Deadline) -> anyhow::Result<String> {
    if is_quorate(node)? {
        let members = observe::gather::cluster(node, TOOL_TIMEOUT)?.unwrap_or_default().nodes;
        for member in members.iter().filter(|member| member.online == Some(true)) {
            let is_armed = observe::gather::is_ha_active(node, &member.name)?;
            ensure!(!is_armed, "HA has become active on {} in the meantime: run this again", member.name);
        }
    }
    services::systemctl(node, &["restart", "corosync"], SERVICE_TIMEOUT)?;
    Ok(format!("corosync was restarted, {}", await_quorum(node, deadline)))
}

/// Waits briefly for quorum after corosync has started, and describes the result. Quorum may depend on other remedies.
fn await_quorum(node: &Node, deadline: Deadline) -> String {
    match observe::wait_for_corosync_quorum(node, deadline.within(node, COROSYNC_TIMEOUT)) {
        Ok(_) => wait_until_started(node, deadline.within(node, SERVICE_TIMEOUT))
            .map_or_else(|error| format!("quorate; {error:#}"), |()| "quorate".to_owned()),
        Err(_) => "not quorate yet".to_owned(),
    }
}

/// Replaces the local corosync.conf with `newest_conf` and restarts corosync.
///
/// corosync is stopped first, so an interruption at any point leaves it stopped, with either the old or the new file.
fn replace_local_conf(node: &Node, newest_conf: &str, deadline: Deadline) -> anyhow::Result<String> {
    let own_name = names::own_name(node)?;
    let conf = CorosyncConf::parse(newest_conf)?;
    let defects = conf_guard::defects(&conf).join("; ");
    ensure!(defects.is_empty(), "the new corosync.conf is invalid: {defects}: run sddc.pve.recover");
    let is_in_nodelist = conf.node(&own_name).is_some();
    let local_conf =
        node.read(LOCAL_CONF)?.and_then(|text| CorosyncConf::parse(&text).ok()).unwrap_or_default();
    ensure!(
        is_in_nodelist
            && local_conf.cluster_name() == conf.cluster_name()
            && local_conf.config_version() <= conf.config_version(),
        "this node's corosync.conf belongs to another cluster or is newer: run this again"
    );
    ensure!(!is_quorate(node)?, "this node has regained quorum in the meantime: run this again");
    services::systemctl(node, &["stop", "corosync"], SERVICE_TIMEOUT)?;
    node.write(LOCAL_CONF, newest_conf.as_bytes(), FileMode::Public)?;
    // After repeated failures, systemd refuses to start the unit until it is reset.
    let _ = services::systemctl(node, &["reset-failed", "corosync"], TOOL_TIMEOUT);
    services::systemctl(node, &["start", "corosync"], SERVICE_TIMEOUT)?;
    let version = conf.config_version().unwrap_or_default();
    Ok(format!("corosync is running with config version {version}, {}", await_quorum(node, deadline)))
}

fn is_quorate(node: &Node) -> anyhow::Result<bool> {
    Ok(quorumtool::query(node, TOOL_TIMEOUT)?.is_some_and(|status| status.quorum.quorate))
}

/// Writes the configuration that corosync runs with to /etc/pve, unless another member has done so.
fn write_shared_conf(node: &Node, newest_conf: &str, deadline: Deadline) -> anyhow::Result<()> {
    observe::wait_until_writable(node, deadline.within(node, SERVICE_TIMEOUT))?;
    let _lock = ClusterLock::acquire(node, COROSYNC_CONF_LOCK, deadline)?;
    let shared_version = observe::shared_conf(node)?.and_then(|conf| conf.config_version());
    if shared_version < CorosyncConf::parse(newest_conf)?.config_version() {
        node.write(SHARED_CONF, newest_conf.as_bytes(), FileMode::Public)?;
    }
    Ok(())
}

/// Waits for the services that are still starting. They are not down, but have been waiting for quorum
/// (pveproxy.service first runs `pvecm updatecerts`).
fn wait_until_started(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    deadline.wait(node, "the node's services to start", Duration::from_millis(300), || {
        let services = tools::services::query(node, &MEMBER_UNITS, TOOL_TIMEOUT)?;
        let starting: Vec<&str> = services
            .iter()
            .filter(|(_, unit)| unit.active == "activating")
            .map(|(name, _)| name.as_str())
            .collect();
        if !starting.is_empty() {
            return Ok(Progress::Pending(format!("still starting: {}", starting.join(", "))));
        }
        let is_mounted = services.get("pve-cluster").is_some_and(|unit| unit.is_active());
        Ok(if is_mounted && !observe::is_pmxcfs_quorate(node)? {
            Progress::Pending("pmxcfs does not report quorum yet".to_owned())
        } else {
            Progress::Done(())
        })
    })
}

/// Empties the unmounted /etc/pve, because pmxcfs only starts on an empty directory. Earlier releases of this
/// collection left locks and markers there when they inspected a node that had just booted. Fails if it contains
/// anything else.
fn clear_mount_point(node: &Node) -> anyhow::Result<()> {
    const PRIVATE: &str = "/etc/pve/priv";
    // pmxcfs cleans up a stale mount itself.
    let Ok(entries) = node.list("/etc/pve") else { return Ok(()) };
    if entries.is_empty() || node.exists("/etc/pve/.members") {
        return Ok(());
    }
    for name in node.list(PRIVATE)?.iter().filter(|name| *name == "lock" || name.starts_with("sddc-pve")) {
        node.remove_tree(&format!("{PRIVATE}/{name}"))?;
    }
    if node.list(PRIVATE)?.is_empty() {
        node.remove_tree(PRIVATE)?;
    }
    let remaining = node.list("/etc/pve")?;
    ensure!(
        remaining.is_empty(),
        "/etc/pve is not mounted but contains {}, which prevents pmxcfs from starting: move those files out of \
         /etc/pve",
        remaining.join(", ")
    );
    Ok(())
}

fn start_services(node: &Node, deadline: Deadline) -> anyhow::Result<String> {
    let states = services::query(node, &services::UNITS, TOOL_TIMEOUT)?;
    let stopped: Vec<&str> = services::required_units(&states)
        .into_iter()
        .filter(|unit| states.get(*unit).is_none_or(|service| service.active != "active"))
        .collect();
    if stopped.is_empty() {
        return Ok("all services are already running".to_owned());
    }
    if stopped.contains(&"pve-cluster") {
        clear_mount_point(node)?;
    }
    let args_for = |verb| [&[verb], &stopped[..]].concat();
    let _ = services::systemctl(node, &args_for("reset-failed"), TOOL_TIMEOUT);
    services::systemctl(node, &args_for("start"), SERVICE_TIMEOUT)?;
    let started = format!("started {}", stopped.join(", "));
    // Until corosync and pmxcfs have connected, the next diagnosis would report the node as broken.
    Ok(if stopped.iter().any(|unit| ["corosync", "pve-cluster"].contains(unit)) {
        format!("{started}; the node is {}", await_quorum(node, deadline))
    } else {
        started
    })
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    /// Returns a node whose pmxcfs is not running and whose mount point contains these files.
    fn unmounted_with(files: &[&str]) -> Fake {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        std::fs::remove_dir_all(fake.path("/etc/pve")).unwrap();
        files.iter().for_each(|file| fake.write(file, ""));
        fake
    }

    #[test]
    fn leftovers_of_earlier_releases_are_removed_from_the_mount_point() {
        let fake = unmounted_with(&["/etc/pve/priv/sddc-pve-seen/pve1", "/etc/pve/priv/lock/x"]);
        clear_mount_point(&fake.node()).unwrap();
        assert!(fake.node().list("/etc/pve").unwrap().is_empty());
        let fake = unmounted_with(&["/etc/pve/priv/lock/x", "/etc/pve/mine"]);
        let error = clear_mount_point(&fake.node()).unwrap_err().to_string();
        assert!(error.starts_with("/etc/pve is not mounted but contains mine,"), "{error}");
    }
}
