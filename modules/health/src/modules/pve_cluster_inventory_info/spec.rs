//! The options, return values and documentation of `pve_cluster_inventory_info`.

use ansible_module::{Options, Returns, SeeAlso, Spec};
use module_support::shared_spec::{PORTS, REQUIRES_ROOT, TIMEOUT_RANGE};
use serde::Deserialize;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The account that Ansible logs in with. For any account other than root, C(ansible_become) is set.
    #[option(default = "root")]
    pub user: String,
    /// The SSH port of the nodes, which is written as C(ansible_port).
    #[option(range = PORTS)]
    pub port: Option<u16>,
    /// Timeout for each command, in seconds.
    #[option(default = 60, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Returns)]
pub struct Output {
    /// The inventory in INI format.
    pub inventory: String,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The module is read-only, so it behaves the same in check mode."],
    examples: EXAMPLES,
    notes: &[
        "Anything that cannot be expressed in the inventory is omitted with a warning. The playbooks keep whatever \
         the inventory does not mention.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_cluster_info", "Reports the facts of one node.")],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.1.0",
    ..Spec::new(
        "pve_cluster_inventory_info",
        "Generate an inventory from a running Proxmox VE cluster",
        &[
            "Queries one member for the nodes, links, quorum device, Ceph and HA configuration of its cluster, \
             regardless of how the cluster was created.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r"- name: Generate an inventory from the cluster
  sddc.pve.pve_cluster_inventory_info:
  run_once: true
  register: cluster
";
