//! The way back from a join that failed or was cut off, at whatever point: from the journal's marks and the
//! snapshot alone. Root's way in comes back when pmxcfs is as it was, since until then this node's own keys are what
//! lets root in; the API, which nothing of this depends on, comes last.

use std::time::Duration;

use anyhow::Context;
use formats::corosync_conf::{AUTHKEY, LOCAL_CONF, SHARED_CONF};
use host::Progress;
use operation::Run;
use operation::snapshot::{self, Snapshot};
use tools::{names, services, sshd};

use super::{ACCESS_FILES, COROSYNC_FILES, DATABASE, PVE_KEYS, SYSTEM_FILES, api, backup, finish, ssh};
use crate::guests::staging;

const SERVICE_TIME: Duration = Duration::from_secs(60);

/// Undoes the join of this operation; `true`: the node is as it was.
pub fn undo(run: &mut Run<'_>) -> anyhow::Result<bool> {
    let id = run.mark_value("snapshot").unwrap_or_default().to_owned();
    if id.is_empty() {
        // A node that was to be finished is a member still.
        return Ok(run.mark_value("api").is_none() && !staging::is_pending(run.node));
    }
    if run.mark_value(staging::IMPORT_STARTED).is_some() {
        run.warn("the node stays a member, since the cluster may have its guests: run this again to finish the join".to_owned());
        snapshot::discard(run.node, &id)?;
        return Ok(false);
    }
    let Some(snapshot) = Snapshot::open(run.node, &id)? else {
        return staging::discard(run.node).map(|()| true);
    };
    // With other guests than it has packed, it was cut off long ago and has lived on. The cluster's own files may list guests of a former
    // node of this name, which are no reason to stay half a member.
    let guests = guests_if_mounted(run.node)?;
    let is_alone = !run.node.exists(SHARED_CONF);
    let has_own_database = is_alone && staging::guests(run.node)?.iter().any(|vmid| guests.contains(vmid));
    // Before they are packed, nothing of pmxcfs has changed.
    let is_before_packing = run.mark_value("with_guests").is_some() && run.mark_value("pmxcfs").is_none();
    if !guests.is_empty() && is_alone && !has_own_database && !is_before_packing {
        // Its corosync began before its database went, and would go on giving the cluster a vote.
        if run.mark_value("pmxcfs").is_some() {
            services::systemctl(run.node, &["stop", "corosync"], SERVICE_TIME)?;
            snapshot.restore(&COROSYNC_FILES)?;
        }
        run.warn(format!(
            "the node has guests by now ({}), so it was left as it is",
            guests.iter().map(u32::to_string).collect::<Vec<_>>().join(", ")
        ));
        return Ok(false);
    }
    if run.mark_value("pvecm").is_some() {
        api::stop_what_runs(run.node);
    }
    // A killed process has left its key below /run, and its section, which goes with root's files.
    ssh::forget_files(run.node)?;
    let has_left_traces = [AUTHKEY, LOCAL_CONF].iter().any(|path| run.node.exists(path));
    let is_pmxcfs_touched =
        run.mark_value("pmxcfs").is_some() || (run.mark_value("pvecm").is_some() && has_left_traces);
    if is_pmxcfs_touched && !has_own_database {
        // Cut off in its turn, this leaves pve-cluster stopped and none of those traces.
        run.mark("pmxcfs", "restored")?;
        staging::record_reboot(run)?;
        restore_pmxcfs(run, &snapshot)?;
    } else {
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
    // They hold keys, and have served: what is left can be had without them.
    snapshot::discard(run.node, &id)?;
    staging::discard(run.node)?;
    if is_pmxcfs_touched && run.mark_value("api").is_some() {
        finish::restart_api(run, &finish::UNITS)
            .context("everything is restored, but the API does not come back: restart pveproxy")?;
    }
    Ok(true)
}

/// The join itself stops pmxcfs, so that must not prevent the rollback. A database that it replaces is kept as a backup.
fn guests_if_mounted(node: &host::Node) -> anyhow::Result<Vec<u32>> {
    let Some(list) = node.read("/etc/pve/.vmlist")? else { return Ok(Vec::new()) };
    let own = formats::pmxcfs::guests_by_node(&list)?.remove(&names::own_name(node)?);
    Ok(own.unwrap_or_default().iter().map(|guest| guest.vmid).collect())
}

fn restore_pmxcfs(run: &mut Run<'_>, snapshot: &Snapshot<'_>) -> anyhow::Result<()> {
    run.step("stop corosync and pve-cluster", |run| {
        services::systemctl(run.node, &["stop", "corosync", "pve-cluster"], SERVICE_TIME)?;
        Ok(((), String::new()))
    })?;
    run.step("restore the database and corosync's files", |run| {
        if snapshot.contains(DATABASE[0]) {
            // It may be the last copy of what has changed since: in the cluster, or here, where this was cut off long ago.
            backup::move_database(run.node)?;
            // Whatever lies beside the restored database belongs to another one.
            for path in DATABASE {
                run.node.remove(path)?;
            }
            snapshot.restore(&DATABASE)?;
        }
        snapshot.restore(&SYSTEM_FILES)?;
        Ok(((), "as before".to_owned()))
    })?;
    run.step("start pve-cluster", |run| {
        services::systemctl(run.node, &["start", "pve-cluster"], SERVICE_TIME)?;
        // Only tidies the state "failed"; a corosync that never failed has nothing to reset.
        let _ = services::systemctl(run.node, &["reset-failed", "corosync"], SERVICE_TIME);
        run.deadline.wait(run.node, "pmxcfs to be mounted again", Duration::from_millis(100), || {
            Ok(match run.node.read("/etc/pve/.members")? {
                Some(_) => Progress::Done(()),
                None => Progress::Pending("/etc/pve is empty".to_owned()),
            })
        })?;
        Ok(((), String::new()))
    })?;
    Ok(())
}
