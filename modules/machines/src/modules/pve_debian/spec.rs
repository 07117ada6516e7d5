//! The table of `pve_debian`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{
    ATTACHED, AUDIT, AUTHOR, CHECKS, CLUSTER_NAME, ELAPSED, MSG, OPERATION, TIMEOUT_RANGE, STEPS,
};
use serde::Deserialize;

use crate::debian::Request;
use crate::modules::pve_network::INTERFACE;
use crate::network::Wanted;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The node's host name, short or full. Without it, or with an address, it keeps its own.
    pub name: Option<String>,
    /// Its domain. Default is that of O(name).
    pub domain: Option<String>,
    /// The address that the name stands for, if the machine has it. Default is that of this connection.
    pub address: Option<String>,
    /// Where Proxmox's packages come from: the URL above C(pve/dists).
    #[option(default = "http://download.proxmox.com/debian")]
    pub mirror: String,
    /// URL of the key that signs them. Default is Proxmox's, in O(mirror).
    #[option(not_secret)]
    pub key: Option<String>,
    /// SHA-256 of a key of your own. Default is the sum in Proxmox's manual.
    #[option(not_secret)]
    pub key_checksum: Option<String>,
    /// What M(sddc.pve.pve_network) is given afterwards. It is only checked here.
    #[option(options = INTERFACE, default = [], most = limits::INTERFACES)]
    pub interfaces: Vec<Wanted>,
    /// Likewise.
    pub first_bridge: Option<String>,
    /// Checks that may fail, by id.
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// Seconds after the packages, and after a reboot, in which this must run again, or the machine goes back.
    #[option(default = 300, range = 20..=3600)]
    pub undo_after: u64,
    /// Only shows the machine that a new connection gets in. The collection does so by itself after the packages.
    #[option(default = false)]
    pub confirm: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds until the next reboot.
    #[option(default = 3600, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

impl Args {
    /// The installation that these ask for.
    pub(super) fn request(&self) -> Request {
        let Self { cluster_name, name, domain, address, mirror, key, key_checksum, undo_after, .. } =
            self.clone();
        Request { cluster_name, name, domain, address, mirror, key, key_checksum, undo_after }
    }
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const AT_FIRST: &str = "before the first reboot";
const MEANWHILE: &str = "until Proxmox VE is installed";

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Runs all checks, and shows C(/etc/network/interfaces) as it will be in the end."],
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("reboot", Kind::Bool, &["Whether the machine must be rebooted now, and this run again."]),
        Ret::new("is_installed", Kind::Bool, &["Whether nothing is left to do."]),
        Ret::new(
            "is_from_debian",
            Kind::Bool,
            &["Whether the node gets or got Proxmox VE from this module."],
        ),
        Ret::new("is_member", Kind::Bool, &["Whether it is in a cluster."]),
        Ret::new(
            "is_at_work",
            Kind::Bool,
            &["Whether packages are still being installed, so that this must be repeated."],
        )
        .returned("with O(confirm)"),
        CHECKS.returned(AT_FIRST),
        Ret::new("services", Kind::List, &["Services of the machine, with their ports. They stay."])
            .elements(Kind::Str)
            .returned(AT_FIRST)
            .sample(r#"["nginx (80, 443)"]"#),
        Ret::new("data", Kind::List, &["Usual places for data that have some. It stays."])
            .elements(Kind::Str)
            .returned(AT_FIRST)
            .sample(r#"["/home", "/srv"]"#),
        ATTACHED.returned(MEANWHILE),
        OPERATION,
        STEPS.returned(MEANWHILE),
        ELAPSED.returned(MEANWHILE),
    ],
    notes: &[
        "It takes three calls with a reboot between them, as the role C(sddc.pve.debian) makes them. Each goes on without \
         its connection, and the next call continues one that was interrupted.",
        "The first sets the name, switches cloud-init off, updates all packages, and installs Proxmox's kernel for one boot. \
         The second writes the running network into C(/etc/network/interfaces), and installs Proxmox VE. The third removes \
         Debian's kernels and C(os-prober).",
        "A package may cut the machine off. With C(async), or with the module in a role's C(library), reboot or run the task \
         again within O(undo_after), or the machine goes back and reboots.",
        "A node that has Proxmox VE already is left alone.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_network", "Adds the first bridge afterwards.")],
    requirements: &["Runs as root on Debian 12 or 13 (C(become: true)); needs no Python there."],
    author: AUTHOR,
    ..Spec::new(
        "pve_debian",
        "Install Proxmox VE on a machine that runs Debian",
        &[
            "Installs Proxmox VE in the order of Proxmox's guide, after checking that this can end well. Does not reboot.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Install Proxmox VE, as far as that goes without a reboot
  sddc.pve.pve_debian:
    cluster_name: sddc-cluster
    name: "{{ inventory_hostname }}"
    mirror: http://mirror.example.com/proxmox/debian
  register: installed
"#;
