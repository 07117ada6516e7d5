//! What the decision about a node's guests rests on. Pure.

use formats::guest_config::GuestConfig;
use formats::ha_config::Section;
use ha::places::Supplies;
use observe::membership_state::MembershipState;
use tools::guests::Kind;
use tools::ha_manager::Status;
use tools::tasks::Task;

/// A guest that runs on the node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Guest {
    /// Its number.
    pub vmid: u32,
    /// What it is.
    pub kind: Kind,
    /// Its configuration.
    pub config: GuestConfig,
    /// QEMU's machine that it runs as, as in `pc-i440fx-10.1+pve0`, where that matters.
    pub machine: Option<String>,
    /// Whether its processors stand still.
    pub is_paused: bool,
}

impl Guest {
    pub(super) fn sid(&self) -> String {
        self.kind.sid(self.vmid)
    }

    pub(super) fn title(&self) -> String {
        let name = self.config.name.as_ref().map_or(String::new(), |name| format!(" ({name})"));
        format!("{} {}{name}", self.kind.label(), self.vmid)
    }
}

/// The node and its cluster, as the decision needs them.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// This node.
    pub own: String,
    /// Guests that run here.
    pub guests: Vec<Guest>,
    /// The cluster.
    pub standing: MembershipState,
    /// Nodes that are in maintenance, those among them that are back and wait for their guests.
    pub in_maintenance: Vec<String>,
    /// Nodes that may be switched off.
    pub out_of_service: Vec<String>,
    /// High availability, where it has resources.
    pub ha: Option<Status>,
    /// Rules of high availability.
    pub rules: Vec<Section>,
    /// What each node has for guests.
    pub supplies: Supplies,
    /// What Proxmox VE is doing here.
    pub tasks: Vec<Task>,
    /// Why Ceph can't do without this node.
    pub ceph: Vec<String>,
    /// Restarts of Ceph's daemons that Proxmox VE is at, where this node has a daemon.
    pub ceph_restarts: Vec<String>,
    /// IP and MAC address that Ansible comes from.
    pub controller: Vec<String>,
}

impl Facts {
    /// Whether high availability starts, stops and moves a guest.
    pub(super) fn is_managed(&self, guest: &Guest) -> bool {
        self.ha.as_ref().is_some_and(|ha| ha.manages(&guest.sid()))
    }

    /// Whether Ansible runs in a guest, or comes through it.
    pub(super) fn is_controller(&self, guest: &Guest) -> bool {
        guest.config.addresses.iter().any(|address| self.controller.contains(address))
    }
}
