//! The options, return values and documentation of `pve_cluster_links`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::collections::{BTreeMap, BTreeSet};

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formation::modules::pve_inventory_info::spec::HostEntry;
use formats::corosync_conf::LinkAddress;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, REQUIRES_ROOT, TIMEOUT_RANGE};
use serde::Deserialize;
use serde_json::{Map, Value};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// All members, each with its links. A link that is not specified for any member is removed, except for link 0. An
    /// address or priority that is not specified is left unchanged, and priority 0 removes the priority. If
    /// O(hosts[].info) is given, an address that is not configured on the member is refused.
    #[option(max_items = limits::NODES)]
    pub hosts: Vec<HostEntry>,
    /// The network of each link, keyed by link number, for example V({1: 10.10.2.0/24}). Each member uses its only
    /// address in that network, according to O(hosts[].info).
    pub link_networks: Option<Map<String, Value>>,
    /// Whether to add the new links even if the members are not connected to each other, as when their only link has
    /// failed. This requires O(hosts[].info) for every member. If RV(reconnects) is returned in check mode, run the
    /// module on every member with the same arguments, and afterwards once more with new facts for any other changes.
    #[option(default = false)]
    pub reconnect: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout for all changes, in seconds. When it expires, the changes are rolled back.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// The changes to corosync.conf, in order.
    #[result(sample = ["remove link 0", "add link 0"])]
    pub changes: Vec<String>,
    /// Whether changes are still pending, which is only the case in check mode.
    pub is_due: bool,
    /// The links that are added to each member, including temporary ones, by node name.
    #[result(internal, sample = r#"{"node1": [{"number": 0, "address": "10.10.3.21"}]}"#)]
    pub new_links: BTreeMap<String, Vec<LinkAddress>>,
    /// All addresses of the previous and the new links.
    pub addresses: BTreeSet<String>,
    /// Whether the members are not connected, so that O(reconnect) takes effect.
    pub reconnects: bool,
    /// The numbers of the links that work after the change. This excludes a link that is down and is not moved.
    #[result(returned = "unless RV(reconnects) is true")]
    pub expected_links: Option<Vec<u8>>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Queries the links of every member, and shows the changes and the resulting corosync.conf.",
    ],
    supports_diff: true,
    examples: EXAMPLES,
    notes: &[
        "Run this module on one member. It queries the other members over the SSH access that Proxmox VE sets up \
         between them.",
        "Except with O(reconnect), the module refuses to change links while a member is offline or HA is armed. See M(sddc.pve.pve_ha_disarm).",
        "The operation runs in a transient systemd unit with a journal, so it is completed or rolled back even if \
         the connection is lost.",
        "The role P(sddc.pve.links#role) also opens the ports, measures the new links first and disarms HA.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_network", "Configures the addresses on the nodes.")],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.1.0",
    ..Spec::new(
        "pve_cluster_links",
        "Change the corosync links of a running Proxmox VE cluster",
        &[
            "Adds, removes and moves links, and changes their priorities, without restarting corosync. A working \
             link remains at all times, and each change is verified on every member before the next one is made.",
            "corosync does not accept a new address for an active link, so a link is moved by removing it and adding \
             it again. If it is the only link, a temporary link carries the traffic in the meantime.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Add a second link
  sddc.pve.pve_cluster_links:
    cluster_name: prod
    hosts:
      - host: node1
        links: [{number: 1, address: 10.10.2.21}]
      - host: node2
        links: [{number: 1, address: 10.10.2.22}]
      - host: node3
        links: [{number: 1, address: 10.10.2.23}]
  run_once: true
"#;
