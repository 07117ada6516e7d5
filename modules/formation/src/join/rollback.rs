//! Rolls back a join that failed or was interrupted at any point, using only the journal's marks and the snapshot.
//!
//! Root's SSH access is restored after pmxcfs, because until then only this node's own keys allow root to log in. The
//! API is restarted last, since no other step depends on it.

use std::time::Duration;

use anyhow::Context;
use formats::corosync_conf::{AUTHKEY, LOCAL_CONF, SHARED_CONF};
use host::pmxcfs::{DATABASE, MEMBERS};
use operation::Run;
use operation::snapshot::{self, Snapshot};
use tools::{names, services, sshd};

use super::{ACCESS_FILES, COROSYNC_FILES, PVE_KEYS, SYSTEM_FILES, api, backup, finish, ssh};
use crate::guests::staging;
use crate::separation::start_pmxcfs;

const SERVICE_TIMEOUT: Duration = Duration::from_secs(60);
/// The mark of a rollback after which pmxcfs has run with the node's own database again.
const STANDALONE_MARK: &str = "standalone";

/// Rolls back the join of this operation. Returns `true` if the node is back in its original state.
pub fn roll_back(run: &mut Run<'_>) -> anyhow::Result<bool> {
    let id = run.mark_value("snapshot").unwrap_or_default().to_owned();
    if id.is_empty() {
        // There is no snapshot if the join only had to be completed, and such a node remains a member.
        return Ok(run.mark_value("api").is_none() && !staging::is_pending(run.node));
    }
    if run.mark_value(staging::IMPORT_STARTED).is_some() {
        run.warn("the node remains a member, because its guests may already be in the cluster: run the join again to \
             finish it".to_owned());
        snapshot::discard(run.node, &id)?;
        return Ok(false);
    }
    let Some(snapshot) = Snapshot::open(run.node, &id)? else {
        // A join also discards its snapshot when it succeeds, and may be interrupted before it records that.
        return staging::discard(run.node).map(|()| !run.node.exists(LOCAL_CONF));
    };
    // If the node has guests other than those that it exported, the join was interrupted long ago and the node has been
    // in use since. This only applies to a standalone node: the cluster's files may list guests from a former node with
    // the same name, and those must not prevent the rollback.
    let guests = guests_if_mounted(run.node)?;
    let is_standalone = !run.node.exists(SHARED_CONF);
    let has_own_database =
        is_standalone && staging::guests(run.node)?.iter().any(|vmid| guests.contains(vmid));
    // pmxcfs is not changed until the guests have been exported.
    let is_before_export = run.mark_value("with_guests").is_some() && run.mark_value("pmxcfs").is_none();
    if !guests.is_empty() && is_standalone && !has_own_database && !is_before_export {
        // corosync was started before the database was removed, and would keep contributing a vote to the cluster.
        let mut corosync_note = "";
        if run.mark_value("pmxcfs").is_some() {
            services::systemctl(run.node, &["stop", "corosync"], SERVICE_TIMEOUT)?;
            snapshot.restore(&COROSYNC_FILES)?;
            corosync_note = ", and its corosync was stopped so that it does not vote in the cluster";
        }
        let name = names::own_name(run.node)?;
        run.abandon(format!(
            "the node has new guests ({}), so it stays standalone and keeps its current /etc/pve{corosync_note}: to \
             join it with its guests, run sddc.pve.site -e pve_join_with_guests={name}",
            guests.iter().map(u32::to_string).collect::<Vec<_>>().join(", ")
        ));
        return Ok(false);
    }
    if run.mark_value("pvecm").is_some() {
        api::kill_unit_processes(run.node);
    }
    // A killed process leaves its key under /run. Its section in the SSH configuration is removed when root's files are
    // restored.
    ssh::remove_key_files(run.node)?;
    let has_corosync_files = [AUTHKEY, LOCAL_CONF].iter().any(|path| run.node.exists(path));
    let is_pmxcfs_touched =
        run.mark_value("pmxcfs").is_some() || (run.mark_value("pvecm").is_some() && has_corosync_files);
    // An interrupted rollback may have restored root's access already, so pmxcfs must not be stopped a second time.
    if is_pmxcfs_touched && !has_own_database && run.mark_value(STANDALONE_MARK).is_none() {
        // The mark is needed because an interrupted rollback may have stopped pve-cluster and already removed the files
        // that are checked above.
        run.mark("pmxcfs", "restored")?;
        staging::record_reboot(run)?;
        restore_pmxcfs(run, &snapshot)?;
        run.mark(STANDALONE_MARK, "yes")?;
    } else {
        // pmxcfs may be down for another reason, such as a boot with a full disk.
        if !run.node.exists(MEMBERS) {
            start_pve_cluster(run)?;
        }
        snapshot.restore(&[PVE_KEYS])?;
        snapshot.restore(&SYSTEM_FILES)?;
    }
    run.step("restore root's access", |run| {
        let sshd_files = ["/etc/ssh/sshd_config", sshd::DROP_IN];
        let before = sshd_files.map(|path| run.node.read(path).ok().flatten());
        snapshot.restore(&ACCESS_FILES)?;
        if sshd_files.map(|path| run.node.read(path).ok().flatten()) != before {
            sshd::reload(run.node)?;
        }
        Ok(((), ACCESS_FILES.join(", ")))
    })?;
    // The snapshot and the staged guests contain keys, and the remaining step does not need them.
    snapshot::discard(run.node, &id)?;
    staging::discard(run.node)?;
    if is_pmxcfs_touched && run.mark_value("api").is_some() {
        finish::restart_api(run, &finish::API_UNITS)
            .context("everything was restored, but the API is not available again: restart pveproxy")?;
    }
    Ok(true)
}

/// Returns this node's guests, or none if pmxcfs is not mounted. The join itself stops pmxcfs, so that must not prevent
/// the rollback. If the rollback replaces a database, it keeps a backup.
fn guests_if_mounted(node: &host::Node) -> anyhow::Result<Vec<u32>> {
    let Some(vmlist) = node.read("/etc/pve/.vmlist")? else { return Ok(Vec::new()) };
    let own_guests = formats::pmxcfs::guests_by_node(&vmlist)?.remove(&names::own_name(node)?);
    Ok(own_guests.unwrap_or_default().iter().map(|guest| guest.vmid).collect())
}

fn restore_pmxcfs(run: &mut Run<'_>, snapshot: &Snapshot<'_>) -> anyhow::Result<()> {
    run.step("stop corosync and pve-cluster", |run| {
        services::systemctl(run.node, &["stop", "corosync", "pve-cluster"], SERVICE_TIMEOUT)?;
        Ok(((), String::new()))
    })?;
    run.step("restore the database and corosync's files", |run| {
        if snapshot.contains(DATABASE[0]) {
            // The database may hold the only copy of changes made since the snapshot, either in the cluster or, if the
            // join was interrupted long ago, on this node.
            backup::move_database(run.node)?;
            // A remaining write-ahead log or index would not match the restored database.
            for path in DATABASE {
                run.node.remove(path)?;
            }
            snapshot.restore(&DATABASE)?;
        }
        snapshot.restore(&SYSTEM_FILES)?;
        Ok(((), "restored from the snapshot".to_owned()))
    })?;
    start_pve_cluster(run)
}

fn start_pve_cluster(run: &mut Run<'_>) -> anyhow::Result<()> {
    run.step("start pve-cluster", |run| Ok((start_pmxcfs(run)?, String::new())))
}
