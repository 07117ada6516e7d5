//! The facts from which the migration of a node's guests is planned. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use formats::guest_config::GuestConfig;
use formats::ha_config::Section;
use ha::eligibility::NodeCapabilities;
use ha::forecast::votes::Votes;
use observe::controller::Controller;
use observe::membership_state::MembershipState;
use tools::guests::Kind;
use tools::ha_manager::Status;
use tools::tasks::Task;

/// A guest of the node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Guest {
    /// Guest ID.
    pub vmid: u32,
    /// Guest type: VM or container.
    pub kind: Kind,
    /// The guest's configuration.
    pub config: GuestConfig,
    /// QEMU machine version of the running VM, such as `pc-i440fx-10.1+pve0`. Only queried if it affects migration.
    pub machine_type: Option<String>,
    /// Whether the VM is paused.
    pub is_paused: bool,
    /// Whether the guest is not running. Such a guest moves only if its node is retired.
    pub is_stopped: bool,
}

impl Guest {
    pub(super) fn sid(&self) -> String {
        self.kind.sid(self.vmid)
    }

    pub(super) fn display_name(&self) -> String {
        let name = self.config.name.as_ref().map_or(String::new(), |name| format!(" ({name})"));
        format!("{} {}{name}", self.kind.label(), self.vmid)
    }
}

/// The node and cluster state that is needed to plan the maintenance.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// Name of this node.
    pub own_name: String,
    /// Guests that are running on this node.
    pub guests: Vec<Guest>,
    /// Membership and quorum of the cluster.
    pub membership: MembershipState,
    /// The online nodes that do not get the vote of the quorum device.
    pub without_device: BTreeSet<String>,
    /// Nodes in maintenance, including those that are back in service but still waiting for their guests.
    pub in_maintenance: Vec<String>,
    /// Nodes that are out of service and may be powered off.
    pub out_of_service: Vec<String>,
    /// Those of them that are new, and only lack the disks of the HA guests.
    pub awaiting_disks: BTreeSet<String>,
    /// HA status, if HA is in use.
    pub ha: Option<Status>,
    /// HA rules.
    pub rules: Vec<Section>,
    /// Whether some of the rules are in fact HA groups.
    pub has_ha_groups: bool,
    /// The resources that each node provides to guests.
    pub capabilities: NodeCapabilities,
    /// Why the cloud-init drive of a VM cannot be copied to a node, by guest ID and node name.
    pub leftover_drives: BTreeMap<(u32, String), String>,
    /// Proxmox VE tasks that are running on this node.
    pub tasks: Vec<Task>,
    /// Reasons why Ceph cannot tolerate the loss of this node.
    pub ceph_blockers: Vec<String>,
    /// Ceph daemon restarts that Proxmox VE is performing. Only gathered if this node has a Ceph daemon.
    pub ceph_restarts: Vec<String>,
    /// The problems of this node's ZFS pools.
    pub zfs_problems: Vec<String>,
    /// Descriptions of the network changes that the next boot of this node would apply.
    pub pending_network: Vec<String>,
    /// IDs of the enabled backup jobs that run only on this node.
    pub local_backup_jobs: Vec<String>,
    /// The host on which Ansible runs.
    pub controller: Controller,
}

impl Facts {
    /// Returns the votes as the forecast counts them.
    pub(super) fn votes(&self) -> Votes {
        let mut votes = Votes::from(self.membership.clone());
        votes.without_device.clone_from(&self.without_device);
        votes
    }

    /// Returns whether HA starts, stops and moves the guest.
    pub(super) fn is_managed(&self, guest: &Guest) -> bool {
        self.ha.as_ref().is_some_and(|ha| ha.manages(&guest.sid()))
    }
}
