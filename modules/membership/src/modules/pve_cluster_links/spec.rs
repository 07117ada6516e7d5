//! The table of `pve_cluster_links`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{
    ATTACHED, AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, OPERATION, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS,
};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::modules::pve_inventory_info::spec::HostEntry;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// All members, each with its links. A link that no member names is removed, except link 0. An address or a priority
    /// that is not named stays as it is; the priority 0 removes one. With O(hosts[].info), an address that the member lacks is
    /// refused.
    #[option(most = limits::NODES)]
    pub hosts: Vec<HostEntry>,
    /// Network of each link by its number, as in V({1: 10.10.2.0/24}). Each member takes the one address that its
    /// O(hosts[].info) has there.
    pub link_networks: Option<Map<String, Value>>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for all changes. After that they are undone.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Asks every member for its links, and shows the changes and corosync.conf in the end.",
    ],
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("changes", Kind::List, &["The changes of corosync.conf, in their order."])
            .elements(Kind::Str)
            .sample(r#"["remove link 0", "add link 0"]"#),
        Ret::new("is_due", Kind::Bool, &["Whether anything is still to be changed, as in check mode."]),
        Ret::new(
            "new_links",
            Kind::Dict,
            &["The links that each member gets on the way, as M(sddc.pve.pve_link_probe) takes them."],
        )
        .sample(r#"{"node1": [{"number": 0, "address": "10.10.3.21"}]}"#),
        Ret::new("addresses", Kind::List, &["All addresses of the former and the new links."])
            .elements(Kind::Str),
        ATTACHED,
        OPERATION,
        Ret::new("rolled_back", Kind::Bool, &["The cluster has its former links again."])
            .returned("on failure of a change"),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Run it on one member. It asks the others over the ssh that Proxmox VE has between members.",
        "It refuses while a member is offline, and while high availability is armed: M(sddc.pve.pve_ha_disarm).",
        "Runs as a transient systemd unit with a journal, so it is finished or undone also when the connection is cut.",
        "The role P(sddc.pve.links#role) also opens the ports, measures the new links first, and disarms high availability.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_network", "Gives the nodes their addresses.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    version_added: "1.1.0",
    ..Spec::new(
        "pve_cluster_links",
        "Change corosync's links of a running Proxmox VE cluster",
        &[
            "Adds, removes and moves links, and changes their priorities, without a restart of corosync. A working link remains at \
             every moment, and each change is proven on every member before the next.",
            "corosync takes no new address on a link that runs. So a link moves by being removed and added again; the only link \
             moves beside a spare one.",
        ],
    )
};

const EXAMPLES: &str = r"- name: Add a second link
  sddc.pve.pve_cluster_links:
    cluster_name: sddc-cluster
    hosts:
      - host: node1
        links: [{number: 1, address: 10.10.2.21}]
      - host: node2
        links: [{number: 1, address: 10.10.2.22}]
  run_once: true
";
