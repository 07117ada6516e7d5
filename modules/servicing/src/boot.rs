//! What a node does when it boots: when it is ready for guests, and which of them Proxmox VE and HA start.

use std::collections::BTreeSet;
use std::time::Duration;

use formats::ha_config::Section;
use host::{Deadline, Node, Progress};
use operation::hold;
use operation::maintenance_record::StoppedGuest;
use tools::guests::{self, Kind};
use tools::lrm::ManagerStatus;

const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// Waits until this node has quorum and has finished booting.
pub fn await_node(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    deadline.wait(node, "this node to be ready for guests", POLL_INTERVAL, || {
        Ok(not_ready_reason(node)?.map_or(Progress::Done(()), |reason| Progress::Pending(reason.to_owned())))
    })
}

/// Returns the reason why this node cannot start guests yet. The node must not be released before pve-guests.service
/// has run in this boot, because that unit would then start all guests with `onboot`.
fn not_ready_reason(node: &Node) -> anyhow::Result<Option<&'static str>> {
    let is_standalone = node.is_pmxcfs_mounted() && observe::shared_conf(node)?.is_none();
    if !is_standalone && !observe::is_pmxcfs_quorate(node)? {
        return Ok(Some("the node has no quorum"));
    }
    Ok(hold::is_booting(node)?.then_some("the node is still booting"))
}

/// Returns the guests that pve-guests.service starts. It leaves HA guests to HA (PVE/API2/Nodes.pm, `startall`).
pub(crate) fn guests_started_at_boot(node: &Node, own_name: &str) -> anyhow::Result<Vec<StoppedGuest>> {
    let (managed, mut started) = (managed_guests(node)?, Vec::new());
    for guest in observe::all_guests(node)?.remove(own_name).unwrap_or_default() {
        let guest = StoppedGuest { vmid: guest.vmid, kind: Kind::from_vmlist(&guest.kind) };
        if !managed.contains(&guest.vmid) && starts_on_boot(node, own_name, &guest)? {
            started.push(guest);
        }
    }
    Ok(started)
}

/// A template keeps the `onboot` setting of the guest that it was made from, but cannot start.
pub(crate) fn starts_on_boot(node: &Node, own_name: &str, guest: &StoppedGuest) -> anyhow::Result<bool> {
    let config = guests::config(node, own_name, guest.kind, guest.vmid)?;
    Ok(config.starts_on_boot && !config.is_template)
}

/// Returns the guests for which `qm` and `pct` currently forward requests to HA (PVE/HA/Config.pm, `vm_is_ha_managed`).
pub(crate) fn managed_guests(node: &Node) -> anyhow::Result<BTreeSet<u32>> {
    let manager = ManagerStatus::read(node)?;
    if manager.is_disarmed() && !manager.is_frozen() {
        return Ok(BTreeSet::new());
    }
    Ok(guest_ids(&ha::Config::read(node)?.resources, |state| state != "ignored"))
}

pub(crate) fn guest_ids(resources: &[Section], matches: impl Fn(&str) -> bool) -> BTreeSet<u32> {
    resources
        .iter()
        .filter(|resource| matches(resource.state()))
        .filter_map(|resource| resource.id.parse().ok())
        .collect()
}
