//! The brokered way in: a member has listed this node and sealed corosync.conf and authkey to it; nothing but
//! corosync speaks between the nodes. What PVE does at the same point: `PVE::Cluster::Setup::finish_join`.

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::{AUTHKEY, LOCAL_CONF};
use host::FileMode;
use operation::Run;
use operation::snapshot::Snapshot;
use tools::services;

use super::finish::{self, Api};
use super::{DATABASE, Request, backup, check, ensure_no_guests, watch};
use crate::credential::seal::JoinData;
use crate::guests::staging;

const SERVICE_TIME: Duration = Duration::from_secs(60);

pub(super) fn run(run: &mut Run<'_>, request: &Request, sealed: &str, api: Api) -> anyhow::Result<()> {
    let material = JoinData::open(run.node, &request.node, sealed)?;
    check::material_faults(&material, &request.cluster_name, &request.links)?;
    // knet needs two seconds to find the others, and pmxcfs nearly as long to end. One that runs without a cluster never speaks to
    // corosync. The database of a node with guests may outlive a join that is cut off, and must not boot beside the cluster's files.
    if request.with_guests {
        staging::export(run, &request.node)?;
        clear_database(run)?;
        place_configuration(run, material)?;
    } else {
        ensure_no_guests(run.node, &request.node)?;
        place_configuration(run, material)?;
        clear_database(run)?;
    }
    // corosync first, where the units' order is the other way round: a pmxcfs that finds none tries again only
    // seconds later (pmxcfs: loop.c).
    run.step("start corosync", |run| {
        let node = run.node;
        services::systemctl(node, &["start", "corosync"], run.deadline.remaining(node))
            .map_err(|error| watch::exited(node).context(format!("{error:#}")))?;
        Ok(((), String::new()))
    })?;
    run.step("start pve-cluster", |run| {
        services::systemctl(run.node, &["start", "pve-cluster"], run.deadline.remaining(run.node))?;
        Ok(((), String::new()))
    })?;
    finish::wait_for_membership(run, &request.cluster_name, &request.node)?;
    finish::complete(run, &request.node, api)
}

/// And has corosync begin to start.
fn place_configuration(run: &mut Run<'_>, material: JoinData) -> anyhow::Result<()> {
    run.step("place corosync's configuration", |run| {
        run.mark("pmxcfs", "stopped")?;
        run.node.create_public_dir("/etc/corosync")?;
        run.node.write(AUTHKEY, material.authkey.expose(), FileMode::PrivateReadOnly)?;
        run.node.write(LOCAL_CONF, material.corosync_conf.as_bytes(), FileMode::Public)?;
        services::systemctl(run.node, &["start", "--no-block", "corosync"], SERVICE_TIME)?;
        Ok(((), format!("config version {}", material.config_version)))
    })
}

fn clear_database(run: &mut Run<'_>) -> anyhow::Result<()> {
    run.step("stop pve-cluster", |run| {
        run.mark("pmxcfs", "stopped")?;
        services::systemctl(run.node, &["stop", "pve-cluster"], SERVICE_TIME)?;
        Ok(((), String::new()))
    })?;
    run.step("back up and remove the database", |run| {
        let id = run.id().to_owned();
        let mut snapshot = Snapshot::open(run.node, &id)?.context("the snapshot is gone")?;
        snapshot.take(&DATABASE)?;
        ensure!(run.node.exists(DATABASE[0]), "{:?} is missing, so this is not a PVE node", DATABASE[0]);
        let backup = backup::of_database(run.node)?;
        for path in DATABASE {
            run.node.remove(path)?;
        }
        Ok(((), backup))
    })
}
