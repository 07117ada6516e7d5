//! The table of `pve_network`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Opt, Options, Ret, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, REQUIRES_ROOT, STEPS};
use serde::Deserialize;

use crate::network::Wanted;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// Interfaces that the node should have. What you leave out stays as it is.
    #[option(options = INTERFACE, most = limits::INTERFACES)]
    pub interfaces: Vec<Wanted>,
    /// A node that would have no bridge gets one of this name, over the interface with its gateway.
    pub first_bridge: Option<String>,
    /// Seconds in which ifupdown2 must load the change, and a new connection get in.
    #[option(default = 45, range = 20..=3600)]
    pub undo_after: u64,
    /// Set by the collection, so that a change that was undone is not tried again.
    #[option(default = "")]
    pub attempt: String,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const ROUTE: &[Opt] = &[
    Opt::new("to", Kind::Str, &["A network, as in V(10.20.0.0/16), or an address."]).required(),
    Opt::new("via", Kind::Str, &["The next hop. Without it, the destination is on the link."]),
];

/// Options of an interface.
pub(crate) const INTERFACE: &[Opt] = &[
    Opt::new(
        "name",
        Kind::Str,
        &["That of a network card, a bridge such as V(vmbr1), a bond such as V(bond0), or a VLAN such as V(bond0.20)."],
    )
    .required(),
    Opt::new("state", Kind::Str, &["V(absent) removes it. A network card loses its settings."])
        .default_text("present")
        .choices(&["present", "absent"]),
    Opt::new("ports", Kind::List, &["Cards, bonds or VLANs of a bridge. An empty list makes a bridge without any."])
        .elements(Kind::Str),
    Opt::new("vlan_aware", Kind::Bool, &["Whether the bridge passes on VLANs. A new one does not."]),
    Opt::new("vlans", Kind::List, &["VLANs that the bridge passes on, as in V([20, 100-200]). A new one has all."])
        .elements(Kind::Str),
    Opt::new("slaves", Kind::List, &["Network cards of a bond."]).elements(Kind::Str),
    Opt::new(
        "mode",
        Kind::Str,
        &["Mode of a bond. A new one has V(active-backup), which needs nothing of the switch. V(lacp) is V(802.3ad), \
           and gets the fast rate that corosync needs."],
    )
    .choices(&[
        "active-backup", "lacp", "802.3ad", "balance-rr", "balance-xor", "broadcast", "balance-tlb", "balance-alb",
    ]),
    Opt::new("primary", Kind::Str, &["The slave that V(active-backup) prefers."]),
    Opt::new("hash_policy", Kind::Str, &["How V(lacp) and V(balance-xor) choose a slave."])
        .choices(&["layer2", "layer2+3", "layer3+4"]),
    Opt::new("parent", Kind::Str, &["The interface below a VLAN whose name has no dot, such as V(vlan20)."]),
    Opt::new("vlan_id", Kind::Int, &["The id of a VLAN whose name does not have it."]).range(1..=4094),
    Opt::new(
        "address",
        Kind::Str,
        &["Its one address of IPv4 or of IPv6, as in V(10.10.2.21/24). Those of the other family stay."],
    ),
    Opt::new("addresses", Kind::List, &["All of its addresses, of both families. An empty list removes them."])
        .elements(Kind::Str),
    Opt::new("gateway", Kind::Str, &["The default gateway over it. An empty text removes it. Those of other interfaces stay."]),
    Opt::new("gateway6", Kind::Str, &["The same for IPv6."]),
    Opt::new("routes", Kind::List, &["All further routes over it. Their lines in the file end with C(# sddc.pve); lines of your own stay."])
        .elements(Kind::Dict)
        .options(ROUTE),
    Opt::new("mtu", Kind::Int, &["Longest packet in bytes. What it is built on is raised to that. A new bridge or bond has that of its cards."]).range(576..=65520),
];

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Says which interfaces would change, and shows the file."],
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new(
            "on_trial",
            Kind::Int,
            &["Seconds within which the node undoes the change; 0 once it stays."],
        ),
        Ret::new(
            "is_due",
            Kind::Bool,
            &["Whether a real run has work: a change, or the end of an earlier one's trial."],
        )
        .returned("in check mode"),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "A card that becomes a port or a slave gives its addresses, gateways and routes to the interface on top. An \
         address that moves to another interface on the same cards takes them along too. Several interfaces may have one address.",
        "Only the lines that differ change. The former file is kept as C(/etc/network/interfaces.before-sddc-pve).",
        "The node undoes a change that does not come up, that lets no new connection in, or that costs corosync a link. \
         It needs no controller for that. With the module in a role's C(library), reset the connection and run the task again.",
        "Refused is a change that removes the address of this connection, of the node's name, of corosync or of a monitor \
         of Ceph; the network of OSDs, of migrations or of a mounted storage; a bridge with guests; what a line of your own \
         needs; and corosync's interfaces while high availability is active on the node.",
    ],
    seealso: &[SeeAlso::Module(
        "sddc.pve.pve_preflight",
        "Checks that bridges are up, and that bonds suit corosync.",
    )],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_network",
        "Manage bonds, VLANs, bridges, addresses and routes of a Proxmox VE node",
        &[
            "Changes the interfaces that are named in C(/etc/network/interfaces), and applies the file by Proxmox VE's API.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Add a second bridge for guests, and corosync's second network
  sddc.pve.pve_network:
    cluster_name: sddc-cluster
    interfaces:
      - name: vmbr1
        ports: [eno2]
        vlan_aware: true
      - name: eno3
        address: 10.10.2.21/24

- name: Put the management bridge on a bond, and add a VLAN for storage
  sddc.pve.pve_network:
    cluster_name: sddc-cluster
    interfaces:
      - name: bond0
        slaves: [eno1, eno2]
        mode: lacp
      - name: vmbr0
        ports: [bond0]
      - name: bond0.30
        addresses: [10.10.3.21/24, "fd00:3::21/64"]
        mtu: 9000
        routes:
          - to: 10.20.0.0/16
            via: 10.10.3.1
"#;
