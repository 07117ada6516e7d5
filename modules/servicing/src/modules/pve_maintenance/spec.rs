//! Options and documentation of `pve_maintenance`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, LONG_TIMEOUT_RANGE, NODE, REQUIRES_ROOT};
use operation::maintenance_record::{MovedGuest, StoppedGuest};
use serde::{Deserialize, Serialize};

/// The IDs of the checks that can be ignored.
pub(crate) const IGNORABLE: [&str; 12] = [
    "quorum-forecast",
    "maintenance-forecast",
    "ceph-forecast",
    "memory-forecast",
    "release-forecast",
    "space-forecast",
    "processor-forecast",
    "unknown-settings",
    "tasks-running",
    "pending-network",
    "guest-off",
    "zfs-forecast",
];

/// Validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// Name of the node to take out of service or return to service.
    pub node: String,
    /// V(present) moves all running guests off the node. It must run on the node itself.
    ///
    /// On the node itself, V(absent) ends HA maintenance mode and starts the guests that were shut down. On any other
    /// member, it migrates back the guests that were moved there for the node's maintenance.
    #[option(default = "present")]
    pub state: State,
    /// All nodes with their facts, which describe the resources that each node provides to guests: memory, bridges,
    /// snippets and CPU. Storages are only checked if they were requested from M(sddc.pve.pve_cluster_info).
    #[option(options = &NODE, default = [], max_items = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// IDs of guests that may be shut down if they cannot be migrated.
    #[option(default = [], max_items = limits::GUESTS)]
    pub shutdown: Vec<u32>,
    /// Whether the node stays powered on for now. If so, the guests in O(shutdown) keep running unless HA manages them.
    /// Run the module again without this option before you reboot the node.
    #[option(default = false)]
    pub stays_on: bool,
    /// Whether the node is out of service only for the work of this play, such as an update. If so, O(state=absent)
    /// reverts only what O(state=present) did with this option. A node that was already in maintenance stays in it.
    #[option(default = false)]
    pub temporary: bool,
    /// In check mode, the nodes that are updated before this one. The prediction assumes that any temporary maintenance
    /// of theirs has ended.
    #[option(internal, default = [], max_items = limits::NODES)]
    pub after: Vec<String>,
    /// Whether disks on local storages may be copied to the target node. This takes time and uses space on the target.
    /// A container is stopped while its disks are copied.
    #[option(default = false)]
    pub local_disks: bool,
    /// Whether O(state=absent) migrates the guests back to the node. If so, O(state=present) also checks that they can
    /// return. HA always moves its own guests back.
    #[option(default = true, aliases = &["bring_home"])]
    pub migrate_back: bool,
    /// IDs of the checks to ignore.
    #[option(choices = IGNORABLE, default = [])]
    pub ignore: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds to wait for backups and other tasks. The same limit applies again to the rest of the operation.
    /// Migrations do not count towards the limit as long as they make progress. Neither do guest shutdowns, which are
    /// limited by the C(down) value of the guest's C(startup) option, or to three minutes.
    #[option(default = 3600, range = LONG_TIMEOUT_RANGE)]
    pub timeout: u64,
    /// Seconds after which an interim result is returned. The action plugin shows it as progress.
    #[option(internal, range = LONG_TIMEOUT_RANGE)]
    pub interim: Option<u64>,
    /// The state returned by the previous interim result.
    #[option(internal, kind = Dict)]
    pub resume: Option<Resume>,
}

/// State that lets the next call continue after an interim result.
#[derive(Clone, Deserialize, Serialize)]
pub struct Resume {
    /// ID of the operation that was started.
    pub operation: Option<String>,
    /// Time at which to stop waiting for tasks, in seconds since 1970.
    pub until: Option<u64>,
}

#[derive(Clone, Copy, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    Absent,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// What happens to each guest, one line per guest.
    #[result(returned = "on success")]
    #[result(sample = ["VM 100 (web) migrates to node1", "container 101 (dns) is moved by HA"])]
    pub report: Option<Vec<String>>,
    /// Reasons why the request was refused, each with an ID: V(no-quorum), V(quorum-forecast), V(maintenance-forecast),
    /// V(ceph-forecast), V(ha-disarmed), V(guest-stays), V(memory-forecast), V(tasks-running), V(pending-network).
    #[result(returned = "on refusal")]
    pub refusals: Option<Vec<String>>,
    /// Guests that were migrated or remain to be migrated back.
    #[result(returned = "when the operation has finished")]
    #[result(sample = r#"[{"vmid": 100, "kind": "qemu", "to": "node1"}]"#)]
    pub moved: Option<Vec<MovedGuest>>,
    /// Guests that were shut down.
    #[result(returned = "when the operation has finished")]
    pub stopped: Option<Vec<StoppedGuest>>,
    /// The value of O(resume) for the next call.
    #[result(internal, kind = Dict, returned = "in an interim result")]
    pub resume: Option<Resume>,
}

/// Specification of the module.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reports what would happen to each guest."],
    examples: EXAMPLES,
    notes: &[
        "If a guest cannot be migrated and is not listed in O(shutdown), the module changes nothing. It reports all \
         such guests, each with the reason.",
        "HA guests are moved by HA maintenance mode (C(ha-manager crm-command node-maintenance)). Every other guest \
         is migrated to the suitable node with the most available memory. Containers are restarted on the target \
         node. Stopped guests stay where they are.",
        "Guests are shut down and started in the order given by their C(startup) option. A guest that does not shut \
         down is never forced off. If a guest remains on the node, the node returns to its previous state and the next run \
         starts over.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_cluster_info", "Gathers the facts for O(nodes[].info).")],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_maintenance",
        "Take a Proxmox VE node out of service or return it to service",
        &[
            "Moves all running guests off a node so that it can be powered off or updated, and migrates them back \
             afterwards.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Take a node out of service
  sddc.pve.pve_maintenance:
    cluster_name: prod
    node: node3
  when: inventory_hostname == 'node3'

- name: Return it to service
  sddc.pve.pve_maintenance:
    cluster_name: prod
    node: node3
    state: absent
  when: inventory_hostname == 'node3'

- name: Migrate its guests back from the other members
  sddc.pve.pve_maintenance:
    cluster_name: prod
    node: node3
    state: absent
  when: inventory_hostname != 'node3'
"#;
