//! The table of `pve_api_address`.

use ansible_module::{Kind, Opt, Ret, SeeAlso, Spec};
use pve::formats::inventory::WantedNode;
use serde::Deserialize;

use crate::audit::Audit;
use crate::vocabulary::{AUDIT, AUTHOR, CHECKS, CLUSTER_NAME, ELAPSED, MSG, NODE, ROOT, STEPS, timeout};

/// Checked arguments.
#[derive(Deserialize)]
pub(super) struct Args {
    pub(super) cluster_name: String,
    pub(super) address: String,
    pub(super) nodes: Vec<WantedNode>,
    pub(super) migration_network: Option<String>,
    pub(super) wait: bool,
    pub(super) ignore: Vec<String>,
    pub(super) audit: Audit,
    pub(super) timeout: u64,
}

pub(super) static SPEC: Spec = TABLE.as_sent();

const TABLE: Spec = Spec {
    options: &[
        CLUSTER_NAME,
        Opt::new(
            "address",
            Kind::Str,
            &["A free IPv4 address in a network that all nodes share, or V(absent)."],
        )
        .required(),
        Opt::new("nodes", Kind::List, &["All members with their facts, which have their addresses."])
            .elements(Kind::Dict)
            .options(&NODE)
            .default("[]"),
        Opt::new(
            "migration_network",
            Kind::Str,
            &["The migration network that is about to be set, which must not have the address."],
        ),
        Opt::new(
            "wait",
            Kind::Bool,
            &["Whether to wait until one member's API has answered at the address for five seconds."],
        )
        .default("false"),
        Opt::new("ignore", Kind::List, &["Checks that may fail, by id."])
            .elements(Kind::Str)
            .choices(&["address-ceph", "address-certificate"])
            .default("[]"),
        AUDIT,
        timeout("300", &["Seconds for all of it, with the installation of keepalived."]),
    ],
    supports_check_mode: true,
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new(
            "holder",
            Kind::Str,
            &["The member that answers this node at the address. It must be the same on all nodes."],
        )
        .returned("with O(wait)"),
        CHECKS.returned("unless O(address=absent)"),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "keepalived gives the address to one member that has quorum and whose API answers, and moves it within seconds when that \
         ends. The nodes send VRRP (IP protocol 112) to each other, and to nobody else.",
        "A node's own addresses, routes and packet filter stay as they are. V(absent) leaves only the package.",
        "The API shows the node's certificate with the address added, as C(pveproxy-ssl.pem), so its fingerprint changes. A timer \
         follows Proxmox VE's renewals. A certificate of your own stays.",
        "Run it on all members again when one has joined or left.",
    ],
    seealso: &[SeeAlso::Link(
        "keepalived.conf(5)",
        "https://www.keepalived.org/manpage.html",
        "The program that moves the address.",
    )],
    requirements: &[ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_api_address",
        "Give the API of a Proxmox VE cluster one address that follows a living node",
        &[
            "Runs on every member. Checks first that the address is free and harms nothing, and changes nothing where it is not.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Remove the cluster's address; the role sddc.pve.datacenter shows how it is set up
  sddc.pve.pve_api_address:
    cluster_name: sddc-cluster
    address: absent
"#;
