//! The table of `pve_cluster_inventory_info`.

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::shared_spec::{AUTHOR, MSG, REQUIRES_ROOT, TIMEOUT_RANGE};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The account that Ansible is to log in with. Any other than root gets C(ansible_become).
    #[option(default = "root")]
    pub user: String,
    /// Seconds that each program may take.
    #[option(default = 60, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Changes nothing in either mode."],
    examples: EXAMPLES,
    returns: &[MSG, Ret::new("inventory", Kind::Str, &["The inventory, in the INI format."])],
    notes: &[
        "What it can't write down is left out with a warning. The playbooks keep what an inventory does not name.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_cluster_info", "Reports the facts of one node.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    version_added: "1.1.0",
    ..Spec::new(
        "pve_cluster_inventory_info",
        "Write down a running Proxmox VE cluster as an inventory",
        &[
            "Asks one member for the nodes, links, quorum device, Ceph and high availability of its cluster, however that was made.",
        ],
    )
};

const EXAMPLES: &str = r"- name: Write the cluster down
  sddc.pve.pve_cluster_inventory_info:
  run_once: true
  register: cluster
";
