//! The options, return values and documentation of `pve_debian`.

#![allow(missing_docs, reason = "shared options and choices are documented by the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formats::finding::Finding;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, TIMEOUT_RANGE};
use serde::Deserialize;

use crate::debian::Request;
use crate::modules::pve_network::INTERFACE;
use crate::network::DesiredInterface;

/// The validated arguments of the module.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The node's host name, either short or fully qualified. If this is omitted or is an IP address, the host keeps
    /// its current name.
    pub name: Option<String>,
    /// The node's domain. Defaults to the domain in O(name).
    pub domain: Option<String>,
    /// The address that the host name resolves to. It is used only if the host has this address. Defaults to the host's
    /// address in the current connection.
    pub address: Option<String>,
    /// The base URL of the Proxmox package repository, that is, the part before C(pve/dists).
    #[option(default = "http://download.proxmox.com/debian")]
    pub mirror: String,
    /// The URL of the repository's signing key. Defaults to the Proxmox key in O(mirror).
    #[option(not_secret)]
    pub key: Option<String>,
    /// The SHA-256 checksum of a custom signing key. Defaults to the checksum published in the Proxmox VE manual.
    #[option(not_secret)]
    pub key_checksum: Option<String>,
    /// The interfaces that will be passed to M(sddc.pve.pve_network) after the installation. This module only validates
    /// them.
    #[option(options = INTERFACE, default = [], max_items = limits::INTERFACES)]
    pub interfaces: Vec<DesiredInterface>,
    /// The name of the first bridge, which will be created after the installation. This module only validates it.
    pub first_bridge: Option<String>,
    /// The IDs of checks whose failure is ignored.
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// The number of seconds within which the module must run again after the packages are installed and after each
    /// reboot. Otherwise the host rolls back.
    #[option(default = 300, range = 20..=3600)]
    pub undo_after: u64,
    /// Only confirm that a new connection can reach the host. The collection does this automatically after the packages
    /// are installed.
    #[option(internal, default = false)]
    pub confirm: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// The timeout in seconds for one stage, that is, for the work up to the next reboot.
    #[option(default = 3600, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

impl Args {
    /// Builds the installation request from the arguments.
    pub(super) fn request(&self) -> Request {
        let Self { cluster_name, name, domain, address, mirror, key, key_checksum, undo_after, .. } =
            self.clone();
        Request { cluster_name, name, domain, address, mirror, key, key_checksum, undo_after }
    }
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = SessionOutput, returned = UNTIL_INSTALLED)]
pub struct Output {
    /// Whether the host must be rebooted now and the module run again.
    #[result(returned = "success")]
    pub reboot: Option<bool>,
    #[result(flatten, returned = "success")]
    pub host: Option<HostState>,
    /// Whether packages are still being installed, in which case the confirmation must be repeated.
    #[result(internal, returned = "with O(confirm)")]
    pub is_at_work: Option<bool>,
    /// The result of every check.
    #[result(returned = BEFORE_FIRST_REBOOT)]
    pub checks: Option<Vec<Finding>>,
    /// The services running on the host, with their ports. The installation keeps them.
    #[result(returned = BEFORE_FIRST_REBOOT, sample = ["nginx (80, 443)"])]
    pub services: Option<Vec<String>>,
    /// The common data directories that contain data. The installation keeps the data.
    #[result(returned = BEFORE_FIRST_REBOOT, sample = ["/home", "/srv"])]
    pub data: Option<Vec<String>>,
}

/// The state of the host after the task.
#[derive(Returns)]
pub struct HostState {
    /// Whether the installation is complete.
    pub is_installed: bool,
    /// Whether Proxmox VE is being installed, or was installed, by this module.
    pub is_from_debian: bool,
    /// Whether Ansible runs on this host, regardless of the connection type. A reboot would then end the play.
    pub is_controller: bool,
    /// Whether the node is a member of a cluster.
    pub is_member: bool,
}

const BEFORE_FIRST_REBOOT: &str = "before the first reboot";
const UNTIL_INSTALLED: &str = "until Proxmox VE is installed";

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Runs all checks. Shows the final content of C(/etc/network/interfaces), the host name and the pinned NIC \
         names, and lists the changes to APT's sources and to GRUB's menu.",
    ],
    supports_diff: true,
    examples: EXAMPLES,
    notes: &[
        "The installation takes three calls with reboots between them, which the role C(sddc.pve.debian) performs. \
         Each call keeps running if the connection is lost, and the next call resumes an interrupted one.",
        "The first call sets the host name, disables cloud-init, updates all packages, and installs the Proxmox \
         kernel and selects it for one boot. The second writes the running network configuration to \
         C(/etc/network/interfaces) and installs Proxmox VE. The third removes the Debian kernels and C(os-prober).",
        "Installing a package can make the host unreachable. If you use C(async), or run the module from a role's \
         C(library), reboot the host or run the task again within O(undo_after) seconds. Otherwise the host rolls \
         back and reboots.",
        "A node that already has Proxmox VE is not changed.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_network", "Creates the first bridge after the installation.")],
    requirements: &[
        "Must run as root (C(become: true)) on Debian 12 or 13. Python is not required on the host.",
    ],
    ..Spec::new(
        "pve_debian",
        "Install Proxmox VE on a Debian host",
        &[
            "Checks that the installation can succeed, then installs Proxmox VE in the order given in the Proxmox \
             guide. The module does not reboot the host.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Install Proxmox VE up to the next required reboot
  sddc.pve.pve_debian:
    cluster_name: prod
    name: "{{ inventory_hostname }}"
    domain: example.com
    mirror: http://mirror.example.com/proxmox/debian
  register: installed
"#;
