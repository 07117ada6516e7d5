//! The options, return values and documentation of `pve_failover`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::collections::BTreeMap;

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The names of the lost members. Each is either powered off, or was reinstalled and has lost the disks of guests.
    #[option(max_items = limits::NODES)]
    pub nodes: Vec<String>,
    /// The IDs of the guests to start from their newest replica. Everything that a guest wrote after that replica is lost.
    /// An entry such as V(105@node2) chooses the replica on that node, and accepts the shortcomings that the module reports
    /// for it. Without guests, the module only reports.
    #[option(default = [], max_items = limits::GUESTS)]
    pub guests: Vec<String>,
    /// The playbook's operation. With V(remove), the guests' jobs to the nodes are replaced afterwards. V(reinstate), in check
    /// mode, predicts the result before the nodes have joined.
    #[option(internal)]
    pub during: Option<During>,
    /// The inventory's addresses of each node, which are probed in addition to those that the cluster knows.
    #[option(internal)]
    pub addresses: Option<BTreeMap<String, Vec<String>>>,
    /// The checks that the removal ignores. With V(node-answers), the nodes are not probed.
    #[option(internal, default = [])]
    pub ignore: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout in seconds for starting one guest.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum During {
    Remove,
    Reinstate,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// One entry for each replicated guest of the nodes that HA does not recover, with its newest replica and that replica's
    /// age. If no replica is safe to start, the entry says what is wrong with each, and how to continue.
    #[result(sample = ["VM 101 has its newest replica on node2 from 2026-11-22T15:00:01Z (9 minutes old)"])]
    pub replicas: Vec<String>,
    /// The changes that were made, or would be made in check mode.
    #[result(sample = ["start VM 101 on node2"])]
    pub did: Vec<String>,
    /// The IDs of the requested guests that are, or would be, on another node afterwards.
    #[result(internal)]
    pub guests: Vec<u32>,
    /// The node of each of those guests.
    #[result(internal)]
    pub targets: BTreeMap<String, String>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Compares the replicas, and reports which guests would be started."],
    examples: EXAMPLES,
    notes: &[
        "Run the module on one of the remaining members.",
        "A guest is refused unless one replica has all its disks from a single replication run, and all the data of the \
         other copies. If you choose another replica by name, the jobs that would overwrite the other copies are disabled.",
        "A guest that needs a disk, directory or device which the new node lacks is always refused.",
        "A template, or an HA resource in the state V(disabled), is moved but not started.",
        "An offline node must not respond at any address that corosync.conf, pmxcfs or /etc/hosts has for it. A node that \
         is cut off from all networks still runs its guests, and the module cannot detect this, so make sure that the node \
         is powered off.",
        "When the node returns, replication overwrites its copy of the guest's disks.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_ha", "Recovers guests automatically.")],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.3.0",
    ..Spec::new(
        "pve_failover",
        "Start the replicated guests of a lost Proxmox VE node on other nodes",
        &[
            "Names the replicated guests of a lost node that HA does not manage, with the newest replica of each and its age.",
            "On request, moves a guest's configuration to the node with that replica, and starts the guest there.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r"- name: Start guest 101 from its newest replica, because node3 has failed
  sddc.pve.pve_failover:
    nodes: [node3]
    guests: [101]
  run_once: true
";
