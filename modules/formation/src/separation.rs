//! Implements "Separate a node without reinstalling" from pvecm(1), the only procedure by which a node detaches itself
//! from a cluster. Running pmxcfs in local mode allows the shared configuration to be removed without quorum. The
//! caller decides what else is removed.

use std::time::Duration;

use anyhow::ensure;
use formats::corosync_conf::{AUTHKEY, LOCAL_CONF, SHARED_CONF};
use host::{Cmd, Node, Progress};
use operation::Run;
use tools::services;

const SERVICE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const MEMBERS_FILE: &str = "/etc/pve/.members";

/// The kind of the operation that resets a node. It may follow a join that could not be rolled back.
pub const RESET: &str = "reset";

/// Returns the operation target that identifies the reset of a node.
pub fn reset_target(node: &str, cluster_name: &str) -> String {
    format!("{node} out of {cluster_name:?}")
}

/// Stops corosync and pmxcfs, removes the cluster configuration, and starts pmxcfs again. `cleanup` runs while pmxcfs
/// is in local mode, so its changes to /etc/pve affect only this node. Safe to repeat after an interruption at any
/// point.
pub fn separate(run: &mut Run<'_>, cleanup: impl FnOnce(&Node) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let node = run.node;
    services::systemctl(node, &["stop", "pve-cluster", "corosync"], SERVICE_TIMEOUT)?;
    if node.exists(MEMBERS_FILE) {
        // An interrupted attempt has left a pmxcfs process that belongs to no systemd unit.
        stop_local_pmxcfs(run)?;
    }
    // pmxcfs continues in the background and may keep the output streams open. It is ready once /etc/pve is mounted.
    node.run_ok(&Cmd::new("pmxcfs", ["-l"], Duration::from_secs(3)))?;
    run.deadline.wait(node, "pmxcfs in local mode", POLL_INTERVAL, || {
        Ok(if node.exists(MEMBERS_FILE) {
            Progress::Done(())
        } else {
            Progress::Pending("/etc/pve is empty".to_owned())
        })
    })?;
    // The files that make this node a member are removed first. If pmxcfs found the configuration, it would reconnect
    // to the cluster, and the deletions made here could spread to the other members, because the newer database wins
    // (pmxcfs: dcdb.c).
    let removal_result = [AUTHKEY, LOCAL_CONF, SHARED_CONF]
        .into_iter()
        .try_for_each(|path| node.remove(path).map(drop))
        .and_then(|()| cleanup(node));
    // Restart the service even if the removal failed. The local pmxcfs exits with the operation, which would leave
    // /etc/pve unmounted.
    let restart_result = stop_local_pmxcfs(run).and_then(|()| start_pmxcfs(run));
    removal_result?;
    restart_result?;
    let reappeared: Vec<&str> =
        [SHARED_CONF, LOCAL_CONF].into_iter().filter(|path| node.exists(path)).collect();
    ensure!(
        reappeared.is_empty(),
        "{} reappeared because the pmxcfs database could not be written: check that /var/lib/pve-cluster has free \
         space, and run this again",
        reappeared.join(", ")
    );
    Ok(())
}

/// Starts pve-cluster on a node that is in no cluster, and waits until /etc/pve is mounted.
pub(crate) fn start_pmxcfs(run: &Run<'_>) -> anyhow::Result<()> {
    let node = run.node;
    // The unit may have been started more often in the last few seconds than systemd allows (systemd.unit(5),
    // StartLimitBurst).
    let _ = services::systemctl(node, &["reset-failed", "pve-cluster"], SERVICE_TIMEOUT);
    services::systemctl(node, &["start", "pve-cluster"], SERVICE_TIMEOUT)?;
    // This only clears the "failed" state. If corosync never failed, there is nothing to reset.
    let _ = services::systemctl(node, &["reset-failed", "corosync"], SERVICE_TIMEOUT);
    run.deadline.wait(node, "pmxcfs to be mounted again", POLL_INTERVAL, || {
        Ok(match node.read(MEMBERS_FILE)? {
            Some(_) => Progress::Done(()),
            None => Progress::Pending("/etc/pve is empty".to_owned()),
        })
    })
}

fn stop_local_pmxcfs(run: &Run<'_>) -> anyhow::Result<()> {
    run.node.run_ok(&Cmd::new("killall", ["pmxcfs"], SERVICE_TIMEOUT))?;
    run.deadline.wait(run.node, "pmxcfs in local mode to exit", POLL_INTERVAL, || {
        Ok(if run.node.exists(MEMBERS_FILE) {
            Progress::Pending("/etc/pve is still mounted".to_owned())
        } else {
            Progress::Done(())
        })
    })
}
