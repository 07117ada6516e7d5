//! Restarts guests after a reboot in the middle of a join.
//!
//! Proxmox VE autostarts guests only once, at boot, and at that point the node had no configuration for them. The run
//! that finishes or rolls back the join therefore starts them.

use std::time::Duration;

use host::{Deadline, Node, Progress};
use operation::Run;
use serde::{Deserialize, Serialize};
use tools::guests::{self, Kind};

use super::GuestImport;

/// The journal mark that lists the guests stopped by a reboot.
const MARK: &str = "stopped_guests";
const LIST_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Deserialize, Serialize)]
struct Guest {
    vmid: u32,
    kind: Kind,
    /// False if it is unknown whether the guest was running. Such a guest is reported but not started.
    was_running: bool,
}

/// Returns the IDs of the node's running guests, or `None` if `qm` or `pct` fails.
pub(super) fn running(node: &Node, kinds: &[Kind]) -> Option<Vec<u32>> {
    let mut vmids = Vec::new();
    for kind in [Kind::Qemu, Kind::Lxc].into_iter().filter(|kind| kinds.contains(kind)) {
        vmids.extend(guests::running(node, kind, LIST_TIMEOUT).ok()?);
    }
    Some(vmids)
}

/// Records in the journal which guests a reboot has stopped. If `running` is `None`, all imported guests are recorded.
pub(super) fn record_reboot(
    run: &mut Run<'_>,
    import: &GuestImport,
    running: Option<&[u32]>,
) -> anyhow::Result<()> {
    let stopped =
        import.guests.iter().filter(|(vmid, _)| running.is_none_or(|running| running.contains(vmid)));
    let stopped = stopped.map(|(vmid, files)| {
        let is_container = files.iter().any(|path| path.ends_with(&format!("/lxc/{vmid}.conf")));
        Guest {
            vmid: *vmid,
            kind: if is_container { Kind::Lxc } else { Kind::Qemu },
            was_running: running.is_some(),
        }
    });
    run.mark(MARK, &serde_json::to_string(&stopped.collect::<Vec<_>>())?)
}

/// Starts the recorded guests that have `onboot` set, in their startup order, and reports those that remain stopped. A
/// failure here does not fail the join.
pub(crate) fn after_reboot(run: &mut Run<'_>) {
    let Some(recorded) = run.mark_value(MARK).and_then(|text| serde_json::from_str::<Vec<Guest>>(text).ok())
    else {
        return;
    };
    let started = run.step("start the guests", |run| {
        let report = start(run, &recorded)?;
        Ok((report.clone(), report))
    });
    let report = started
        .unwrap_or_else(|error| format!("its guests may be stopped and should be checked ({error:#})"));
    if !report.is_empty() {
        run.warn(format!("this node rebooted during the join: {report}"));
    }
}

fn start(run: &Run<'_>, recorded: &[Guest]) -> anyhow::Result<String> {
    let node = run.node;
    let name = tools::names::own_name(run.node)?;
    let kinds: Vec<_> = recorded.iter().map(|guest| guest.kind).collect();
    let list_running =
        || running(node, &kinds).ok_or_else(|| anyhow::anyhow!("cannot list the running guests"));
    let before = list_running()?;
    let mut stopped = Vec::new();
    for guest in recorded.iter().filter(|guest| !before.contains(&guest.vmid)) {
        let config = guests::config(node, &name, guest.kind, guest.vmid)?;
        if guest.was_running || config.starts_on_boot {
            stopped.push((guest, config));
        }
    }
    if stopped.is_empty() {
        return Ok(String::new());
    }
    stopped.sort_by_key(|(guest, config)| config.startup.sort_key(guest.vmid));
    let mut delay = Deadline::after(node, Duration::ZERO);
    for (guest, config) in stopped.iter().filter(|(guest, config)| guest.was_running && config.starts_on_boot)
    {
        // Leave enough time to report the remaining guests.
        if run.deadline.remaining(node) < delay.remaining(node) + LIST_TIMEOUT {
            break;
        }
        delay.wait(node, "the startup delay of the previous guest", Duration::from_secs(1), || {
            Ok(if delay.is_expired(node) { Progress::Done(()) } else { Progress::Pending(String::new()) })
        })?;
        // A failed start is detected when the running guests are listed below.
        let _ = guests::start(node, guest.kind, guest.vmid, run.deadline.remaining(node));
        delay = Deadline::after(node, Duration::from_secs(config.startup.up));
    }
    let after = list_running()?;
    let ids = |is_running: bool| {
        let vmids =
            stopped.iter().map(|(guest, _)| guest.vmid).filter(|vmid| after.contains(vmid) == is_running);
        Some(vmids.map(|vmid| vmid.to_string()).collect::<Vec<_>>().join(", ")).filter(|ids| !ids.is_empty())
    };
    let parts = [
        ids(true).map(|ids| format!("guests {ids} were started")),
        ids(false).map(|ids| format!("guests {ids} are stopped: start those that should be running")),
    ];
    Ok(parts.into_iter().flatten().collect::<Vec<_>>().join("; "))
}
