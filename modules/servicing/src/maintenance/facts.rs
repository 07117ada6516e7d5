//! What the decision about a node's guests rests on. Pure.

use std::collections::BTreeMap;

use formats::guest_config::GuestConfig;
use formats::ha_config::Section;
use formats::mappings::Mappings;
use observe::standing::Standing;
use tools::guests::Kind;
use tools::ha_manager::Status;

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
}

impl Guest {
    pub(super) fn sid(&self) -> String {
        self.kind.sid(self.vmid)
    }

    pub(super) fn title(&self) -> String {
        let name = self.config.name.as_ref().map_or(String::new(), |name| format!(" ({name})"));
        format!("{} {}{name}", self.kind.word(), self.vmid)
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
    pub standing: Standing,
    /// Nodes that are in maintenance, those among them that are back and wait for their guests.
    pub in_maintenance: Vec<String>,
    /// Nodes that may be switched off.
    pub out_of_service: Vec<String>,
    /// High availability, where it has resources.
    pub ha: Option<Status>,
    /// Rules of high availability.
    pub rules: Vec<Section>,
    /// `/etc/pve/storage.cfg`.
    pub storages: String,
    /// `/etc/pve/replication.cfg`.
    pub replication: String,
    /// Devices and folders that guests know by one name on all nodes.
    pub mappings: Mappings,
    /// Why Ceph can't do without this node.
    pub ceph: Vec<String>,
    /// MiB of memory that are left on other nodes, where they are known.
    pub memory: BTreeMap<String, u64>,
    /// Network interfaces of other nodes, where they are known.
    pub interfaces: BTreeMap<String, Vec<String>>,
    /// Hook scripts on other nodes' own storages, where they are known.
    pub hook_scripts: BTreeMap<String, Vec<String>>,
    /// Maker and instructions of each node's processor, where they are known.
    pub processors: BTreeMap<String, Vec<String>>,
    /// CPUs of each node, where they are known.
    pub cpus: BTreeMap<String, u32>,
    /// Ids that containers may have on each node, where they are known.
    pub id_ranges: BTreeMap<String, Vec<String>>,
    /// The major release of Proxmox VE on each node, where it is known.
    pub releases: BTreeMap<String, u32>,
    /// IP and MAC address that Ansible comes from.
    pub controller: Vec<String>,
}

impl Facts {
    /// Whether Ansible runs in a guest, or comes through it.
    pub(super) fn is_controller(&self, guest: &Guest) -> bool {
        guest.config.addresses.iter().any(|address| self.controller.contains(address))
    }
}
