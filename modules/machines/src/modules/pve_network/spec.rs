//! The options, return values and documentation of `pve_network`.

#![allow(missing_docs, reason = "shared options and choices are documented by the option descriptions")]

use ansible_module::{Kind, Opt, Options, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, REQUIRES_ROOT};
use module_support::steps::Timing;
use serde::Deserialize;

use crate::network::DesiredInterface;

/// The validated arguments of the module.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The name of the cluster, for the audit log. If it is empty, the node's own cluster is recorded, if there is one.
    #[option(default = "")]
    pub cluster_name: String,
    /// The interfaces to configure. Interfaces and settings that you omit are left unchanged.
    #[option(options = INTERFACE, max_items = limits::INTERFACES)]
    pub interfaces: Vec<DesiredInterface>,
    /// If the node would otherwise have no bridge, a bridge of this name is created on the interface that has the
    /// default gateway.
    pub first_bridge: Option<String>,
    /// The number of seconds within which a new connection must reach the node, once ifupdown2 has applied the change.
    /// Otherwise the change is rolled back.
    #[option(default = 45, range = 20..=3600)]
    pub undo_after: u64,
    /// An ID that the collection sets so that a change is not retried after it has been rolled back.
    #[option(internal, default = "")]
    pub attempt: String,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The number of seconds within which the node rolls back the change unless it is confirmed. 0 once the change is
    /// permanent.
    pub on_trial: u64,
    /// Whether a normal run would have work to do, either applying a change or resolving an earlier one that is
    /// awaiting confirmation.
    #[result(returned = "in check mode")]
    pub is_due: Option<bool>,
}

const ROUTE: &[Opt] = &[
    Opt::new("to", Kind::Str, &["The destination network, such as V(10.20.0.0/16), or a single address."])
        .required(),
    Opt::new(
        "via",
        Kind::Str,
        &["The next hop. If omitted, the destination is directly reachable on the link."],
    ),
];

/// The suboptions of an interface.
pub(crate) const INTERFACE: &[Opt] = &[
    Opt::new(
        "name",
        Kind::Str,
        &["The name of a NIC, a bridge such as V(vmbr1), a bond such as V(bond0), or a VLAN such as V(bond0.20)."],
    )
    .required(),
    Opt::new("state", Kind::Str, &["V(absent) removes the interface. For a NIC, it removes only the settings."])
        .default_text("present")
        .choices(&["present", "absent"]),
    Opt::new("ports", Kind::List, &["The NICs, bonds or VLANs that are ports of the bridge. An empty list creates a bridge without ports."])
        .elements(Kind::Str),
    Opt::new("vlan_aware", Kind::Bool, &["Whether the bridge is VLAN-aware. A new bridge is not VLAN-aware by default."]),
    Opt::new("vlans", Kind::List, &["The VLANs that the bridge forwards, such as V([20, 100-200]). A new VLAN-aware bridge forwards all VLANs by \
         default."])
        .elements(Kind::Str),
    Opt::new("slaves", Kind::List, &["The NICs that make up the bond."]).elements(Kind::Str),
    Opt::new(
        "mode",
        Kind::Str,
        &["The bonding mode. A new bond defaults to V(active-backup), which needs no switch configuration. V(lacp) \
             is an alias for V(802.3ad), which is configured with the fast LACP rate that corosync requires."],
    )
    .choices(&[
        "active-backup", "lacp", "802.3ad", "balance-rr", "balance-xor", "broadcast", "balance-tlb", "balance-alb",
    ]),
    Opt::new("primary", Kind::Str, &["The preferred slave in V(active-backup) mode."]),
    Opt::new("hash_policy", Kind::Str, &["The policy for selecting a slave in the V(lacp) and V(balance-xor) modes."])
        .choices(&["layer2", "layer2+3", "layer3+4"]),
    Opt::new("parent", Kind::Str, &["The parent interface of a VLAN whose name contains no dot, such as V(vlan20)."]),
    Opt::new("vlan_id", Kind::Int, &["The VLAN ID, if it is not part of the name."]).range(1..=4094),
    Opt::new(
        "address",
        Kind::Str,
        &["A single IPv4 or IPv6 address, such as V(10.10.2.21/24), which replaces the interface's addresses of \
             that family. Addresses of the other family are kept."],
    ),
    Opt::new("addresses", Kind::List, &["All IPv4 and IPv6 addresses of the interface. An empty list removes all addresses."])
        .elements(Kind::Str),
    Opt::new("gateway", Kind::Str, &["The default gateway on this interface. An empty string removes it. The gateways of other interfaces are \
         kept."]),
    Opt::new("gateway6", Kind::Str, &["The IPv6 default gateway on this interface. An empty string removes it."]),
    Opt::new("routes", Kind::List, &["All additional routes on this interface. Their lines in the file end with C(# sddc.pve). Route lines that \
         you added yourself are kept."])
        .elements(Kind::Dict)
        .options(ROUTE),
    Opt::new("mtu", Kind::Int, &["The maximum packet size in bytes. The MTUs of the underlying interfaces are raised to match. A new bridge \
         or bond inherits the MTU of its NICs by default."]).range(576..=65520),
];

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reports which interfaces would change and shows the resulting file."],
    supports_diff: true,
    examples: EXAMPLES,
    notes: &[
        "When a NIC becomes a port or slave, its addresses, gateways and routes move to the topmost interface. When \
         an address moves to another interface on the same NICs, the gateways and routes move with it. Several \
         interfaces may share an address.",
        "Only the lines that differ are changed. The previous file is kept as \
         C(/etc/network/interfaces.before-sddc-pve).",
        "The node rolls back a change if an interface does not come up, if no new connection can be made, or if \
         corosync loses a link. The rollback does not depend on the controller. If you run the module from a role's \
         C(library), reset the connection and run the task again to confirm the change.",
        "The module refuses to remove an address that is used by the current connection, the node's name, corosync \
         or a Ceph monitor, or to leave a network that is used by OSDs, migrations or a mounted storage. It also \
         refuses to remove a bridge that has guests or anything that a custom line in the file depends on, and to \
         change corosync's interfaces while HA is active on the node.",
    ],
    seealso: &[SeeAlso::Module(
        "sddc.pve.pve_preflight",
        "Checks that bridges are up and that bonds are suitable for corosync.",
    )],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_network",
        "Manage bonds, VLANs, bridges, addresses and routes of a Proxmox VE node",
        &[
            "Changes the specified interfaces in C(/etc/network/interfaces) and applies the file through the Proxmox \
             VE API.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Add a bridge for guests, and an address with a route on the second NIC
  sddc.pve.pve_network:
    cluster_name: prod
    interfaces:
      - name: vmbr1
        ports: []
        mtu: 9000
      - name: nic1
        address: 10.10.2.21/24
        routes:
          - to: 198.51.100.0/24
            via: 10.10.2.1
  when: inventory_hostname == 'node1'
"#;
