//! The options and documentation of `pve_start`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, REQUIRES_ROOT, TIMEOUT_RANGE};
use serde::Deserialize;

/// The module's validated arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// IDs of guests that should not be started. Their HA resources are set to the state C(stopped).
    #[option(default = [])]
    pub skip: Vec<String>,
    /// With V(false), the node starts its guests in the background. If the cluster has more members than Ansible has
    /// forks, run the module with V(false) on all members first, because members wait for each other to keep the
    /// startup order.
    #[option(default = true)]
    pub wait: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Time in seconds to wait for quorum, and then for members, OSDs and storages. The module fails without quorum,
    /// but continues if any of the others are missing.
    #[option(default = 600, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// IDs of the guests that this run started.
    pub started: Vec<u32>,
}

/// The module's specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Lists the guests that would be started and those with a missing disk. Does not wait for anything.",
    ],
    examples: EXAMPLES,
    notes: &[
        "Run the module on every member. A node without held guests is not changed.",
        "The module fails unless all the guests are running at the end. HA is armed only when no member has an HA \
         guest left to start.",
        "After a shutdown, each node starts its guests automatically at boot. In that case the module only waits for \
         the result.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_shutdown", "Shuts the cluster down.")],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.1.0",
    ..Spec::new(
        "pve_start",
        "Start the guests that are held back on a Proxmox VE node",
        &[
            "After a shutdown, starts the guests that were running before, clears the Ceph flag C(noout), and arms \
             HA.",
            "After a restore or a reinstallation, starts the guests with C(onboot) and reports those with a missing \
             disk.",
            "After a restore, also releases HA, the scheduled jobs, and each replication job whose target has no newer copy.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r"- name: Wait until the nodes have booted
  ansible.builtin.wait_for_connection:

- name: Start the guests on every member, however few forks Ansible has
  sddc.pve.pve_start:
    cluster_name: prod
    wait: false

- name: Wait until the guests are running
  sddc.pve.pve_start:
    cluster_name: prod
";
