//! The table of `pve_network`.

use ansible_module::{Kind, Opt, SeeAlso, Spec};
use pve::prepare::interfaces::Wanted;
use serde::Deserialize;

use crate::audit::Audit;
use crate::vocabulary::{AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, ROOT, STEPS};

/// Checked arguments.
#[derive(Deserialize)]
pub(super) struct Args {
    pub(super) cluster_name: String,
    pub(super) interfaces: Vec<Wanted>,
    pub(super) audit: Audit,
}

pub(super) static SPEC: Spec = TABLE.as_sent();

const INTERFACE: &[Opt] = &[
    Opt::new("name", Kind::Str, &["Its name, as in V(vmbr1), or that of a network card."]).required(),
    Opt::new(
        "ports",
        Kind::List,
        &["Network cards of a bridge. An empty list makes a bridge without any. Not given for a card."],
    )
    .elements(Kind::Str),
    Opt::new("address", Kind::Str, &["Address of the node on it, as in V(10.10.2.21/24)."]),
    Opt::new("mtu", Kind::Int, &["Longest packet in bytes."]),
    Opt::new("vlan_aware", Kind::Bool, &["Whether the bridge passes on VLANs."]).default("false"),
];

const TABLE: Spec = Spec {
    options: &[
        CLUSTER_NAME,
        Opt::new("interfaces", Kind::List, &["Networks and bridges that the node should have."])
            .elements(Kind::Dict)
            .options(INTERFACE)
            .required(),
        AUDIT,
    ],
    supports_check_mode: true,
    check_mode_details: &["Says which of them the node would get."],
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[MSG, STEPS, ELAPSED],
    notes: &[
        "One with a different configuration is refused, since your connection to the node may use it. Others stay as \
         they are.",
        "A network that does not come up is removed again.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_preflight", "Checks that bridges are up.")],
    requirements: &[ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_network",
        "Add networks and bridges to a Proxmox VE node",
        &[
            "Adds networks and bridges to C(/etc/network/interfaces), in the form of Proxmox VE, and brings them up.",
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
"#;
