//! The brokered join. A member has added this node to the node list and encrypted corosync.conf and the authkey for it,
//! so the nodes communicate only through corosync. The equivalent in PVE is `PVE::Cluster::Setup::finish_join`.

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::{AUTHKEY, LOCAL_CONF};
use host::pmxcfs::DATABASE;
use host::{Cmd, FileMode, Node, RunError};
use operation::Run;
use operation::snapshot::Snapshot;
use tools::services;

use super::finish::{self, ApiRestart};
use super::{Request, backup, check, ensure_no_guests, watch};
use crate::credential::seal::JoinData;
use crate::guests::staging;

const SERVICE_TIMEOUT: Duration = Duration::from_secs(60);
/// pmxcfs stops two threads in turn, and each of them checks once a second whether it should (pmxcfs: server.c, loop.c).
const PMXCFS_STOP_TIME: Duration = Duration::from_secs(3);

pub(super) fn run(
    run: &mut Run<'_>,
    request: &Request,
    encrypted: &str,
    api_restart: ApiRestart,
) -> anyhow::Result<()> {
    let join_data = JoinData::open(run.node, &request.node, encrypted)?;
    check::validate_join_data(&join_data, &request.cluster_name, &request.links)?;
    // knet needs two seconds to find the other nodes, and pmxcfs takes almost as long to stop, so both are done in
    // parallel. This is safe because a standalone pmxcfs never connects to corosync. A node with guests uses the
    // opposite order: its database may survive an interrupted join, and the node must not boot with both that database
    // and the cluster's files.
    if request.with_guests {
        staging::export(run, &request.node)?;
        clear_database(run)?;
        install_configuration(run, join_data)?;
    } else {
        ensure_no_guests(run.node, &request.node)?;
        install_configuration(run, join_data)?;
        clear_database(run)?;
    }
    // corosync is started first, contrary to the unit ordering, because a pmxcfs that cannot reach corosync only
    // retries seconds later (pmxcfs: loop.c).
    run.step("start corosync", |run| {
        let node = run.node;
        services::systemctl(node, &["start", "corosync"], run.deadline.remaining(node))
            .map_err(|error| watch::exit_error(node).context(format!("{error:#}")))?;
        Ok(((), String::new()))
    })?;
    run.step("start pve-cluster", |run| {
        services::systemctl(run.node, &["start", "pve-cluster"], run.deadline.remaining(run.node))?;
        Ok(((), String::new()))
    })?;
    finish::wait_for_membership(run, &request.cluster_name, &request.node)?;
    finish::complete(run, &request.node, api_restart)
}

/// Writes corosync's configuration and authkey, and starts corosync without waiting for it.
fn install_configuration(run: &mut Run<'_>, join_data: JoinData) -> anyhow::Result<()> {
    run.step("place corosync's configuration", |run| {
        run.mark("pmxcfs", "stopped")?;
        run.node.create_public_dir("/etc/corosync")?;
        run.node.write(AUTHKEY, join_data.authkey.expose(), FileMode::PrivateReadOnly)?;
        run.node.write(LOCAL_CONF, join_data.corosync_conf.as_bytes(), FileMode::Public)?;
        services::systemctl(run.node, &["start", "--no-block", "corosync"], SERVICE_TIMEOUT)?;
        Ok(((), format!("config version {}", join_data.config_version)))
    })
}

fn clear_database(run: &mut Run<'_>) -> anyhow::Result<()> {
    run.step("stop pve-cluster", |run| {
        run.mark("pmxcfs", "stopped")?;
        Ok(((), stop_pmxcfs(run.node)?))
    })?;
    run.step("back up and remove the database", |run| {
        let id = run.id().to_owned();
        let mut snapshot = Snapshot::open(run.node, &id)?.context("the snapshot is missing")?;
        snapshot.take(&DATABASE)?;
        ensure!(
            run.node.exists(DATABASE[0]),
            "{:?} is missing, so this is not a Proxmox VE node",
            DATABASE[0]
        );
        let backup = backup::dump_database(run.node)?;
        for path in DATABASE {
            run.node.remove(path)?;
        }
        Ok(((), backup))
    })
}

/// Stops pmxcfs, and returns a note if it had to be killed. It sometimes hangs after it has unmounted /etc/pve, and systemd
/// would only kill it after ten seconds. By then it accepts no more writes.
fn stop_pmxcfs(node: &Node) -> anyhow::Result<String> {
    let stop = |timeout| services::systemctl(node, &["stop", "pve-cluster"], timeout);
    match stop(PMXCFS_STOP_TIME) {
        Err(error) if matches!(error.downcast_ref(), Some(RunError::TimedOut { .. })) => {}
        result => return result.map(|()| String::new()),
    }
    // The command fails if pmxcfs has exited in the meantime.
    let kill = Cmd::new("systemctl", ["kill", "--signal=KILL", "pve-cluster"], SERVICE_TIMEOUT);
    let was_killed = !node.is_pmxcfs_mounted() && node.run(&kill)?.is_success();
    stop(SERVICE_TIMEOUT)?;
    Ok(if was_killed { "pmxcfs did not exit after unmounting /etc/pve, and was killed" } else { "" }
        .to_owned())
}
