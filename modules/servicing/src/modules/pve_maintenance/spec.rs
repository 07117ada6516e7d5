//! The table of `pve_maintenance`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Choices, Kind, Options, OrDefault, Ret, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{
    LONG_TIMEOUT_RANGE, ATTACHED, AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, NODE, OPERATION, REQUIRES_ROOT, STEPS,
};
use serde::{Deserialize, Serialize};

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// Name of the node that goes out of service, or comes back.
    pub node: String,
    /// V(present) moves all running guests off the node. Runs on the node itself.
    ///
    /// V(absent) gives the node back to high availability and starts the guests that were shut down, where this runs on
    /// the node itself. On every other member it sends back the guests that came from the node for its maintenance.
    #[option(default = "present")]
    pub state: State,
    /// All nodes with their facts, which say what each has for guests: memory, bridges, snippets, processor. Storages are
    /// judged only if M(sddc.pve.pve_cluster_info) was asked for them.
    #[option(options = &NODE, default = [], most = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// IDs of guests that may be shut down where they can't move.
    #[option(default = [], most = limits::GUESTS)]
    pub shutdown: Vec<u32>,
    /// The node is not switched off yet: the guests of O(shutdown) keep running, unless high availability manages them.
    /// Run the module again without this before a reboot.
    #[option(default = false)]
    pub stays_on: bool,
    /// Whether disks on local storages may be copied to the other node, which takes time, and space there. A container is
    /// off meanwhile.
    #[option(default = false)]
    pub local_disks: bool,
    /// Whether O(state=absent) migrates the guests back to the node. If so, O(state=present) also checks that they can return.
    /// HA moves the guests that it manages back in any case.
    #[option(default = true)]
    pub migrate_back: OrDefault<bool>,
    /// Former name of O(migrate_back). Ignored if that option is given.
    #[option(default = true)]
    pub bring_home: bool,
    /// Refusals to ignore, by id.
    #[option(choices = [
        "quorum-forecast", "maintenance-forecast", "ceph-forecast", "memory-forecast", "release-forecast",
        "space-forecast", "processor-forecast", "unknown-settings", "tasks-running", "guest-off",
    ])]
    #[option(default = [])]
    pub ignore: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds to wait for backups and other tasks, and as many for all that follows. The time of a migration does not count
    /// while it makes progress, nor that of a shutdown, for which a guest gets the C(down) of its option C(startup), or three minutes.
    #[option(default = 3600, range = LONG_TIMEOUT_RANGE)]
    pub timeout: u64,
    /// Internal: seconds after which an interim result is returned. The action plugin shows it as progress.
    #[option(range = LONG_TIMEOUT_RANGE)]
    pub interim: Option<u64>,
    /// Internal: what an interim result has returned.
    #[option(kind = Dict)]
    pub resume: Option<Resume>,
}

/// Where a call goes on that has returned an interim result.
#[derive(Clone, Deserialize, Serialize)]
pub struct Resume {
    /// The operation that it has begun.
    pub operation: Option<String>,
    /// When it stops waiting for tasks, in seconds since 1970.
    pub until: Option<u64>,
}

#[derive(Clone, Copy, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Present,
    Absent,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Says what would happen to each guest."],
    supports_diff: false,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("report", Kind::List, &["What happens to each guest, one line each."])
            .elements(Kind::Str)
            .sample(
                r#"["VM 100 (web) migrates to node1", "container 101 (dns) is moved by high availability"]"#,
            ),
        Ret::new(
            "refusals",
            Kind::List,
            &["What prevents it, each with an id: V(no-quorum), V(quorum-forecast), \
                                            V(maintenance-forecast), V(ceph-forecast), V(ha-disarmed), \
                                            V(guest-stays), V(memory-forecast), V(tasks-running)."],
        )
        .elements(Kind::Str)
        .returned("on refusal"),
        Ret::new(
            "moved",
            Kind::List,
            &["Guests that migrated, or are to move back: C(vmid), C(kind), C(to)."],
        )
        .elements(Kind::Dict)
        .sample(r#"[{"vmid": 100, "kind": "qemu", "to": "node1"}]"#),
        Ret::new("stopped", Kind::List, &["Guests that were shut down: C(vmid), C(kind)."])
            .elements(Kind::Dict),
        Ret::new("resume", Kind::Dict, &["Internal: O(resume) for the next call."])
            .returned("in an interim result"),
        ATTACHED,
        OPERATION,
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Nothing is done where a guest can't move and is not named in O(shutdown): all such guests are listed, each with the reason.",
        "Guests of high availability leave by its maintenance mode (C(ha-manager crm-command node-maintenance)), all \
         others migrate to the node with the most memory left that has what they need. A container is restarted on \
         the other node. Guests that are off stay.",
        "Guests stop and start in the order of their option C(startup). One that does not shut down is not powered off. Where one stays, the node comes back into service, and \
         the next run starts over.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_cluster_info", "Gathers what O(nodes[].info) takes.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_maintenance",
        "Take a Proxmox VE node out of service, and back",
        &[
            "Moves all running guests off a node, so that it can be switched off or updated, and brings them back \
           afterwards.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Take a node out of service
  sddc.pve.pve_maintenance:
    cluster_name: sddc-cluster
    node: node3

- name: Return it to service
  sddc.pve.pve_maintenance:
    cluster_name: sddc-cluster
    node: node3
    state: absent
"#;
