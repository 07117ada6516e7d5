//! The table of `pve_start`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{
    ATTACHED, AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, OPERATION, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS,
};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// Ids of guests that stay off. Their HA resources get the state C(stopped).
    #[option(default = [])]
    pub skip: Vec<String>,
    /// With V(false), the node starts its guests in the background. Run that on all members first if there are more of them than
    /// Ansible has forks, since members wait for each other to keep the startup order.
    #[option(default = true)]
    pub wait: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds to wait for quorum, and then for members, OSDs and storages. Without quorum it fails; without the others it goes on.
    #[option(default = 600, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Names the guests that would start, and those that lack a disk. It waits for nothing.",
    ],
    supports_diff: false,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("started", Kind::List, &["Ids of the guests that this run has started."])
            .elements(Kind::Int),
        ATTACHED,
        OPERATION,
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Run it on every member. A node that holds no guests is left as it is.",
        "It fails unless all of the guests run in the end. HA is armed only when no member has an HA guest left to start.",
        "After a shutdown each node does the same by itself at its boot; the module then only waits for that.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_shutdown", "Shuts the cluster down.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    version_added: "1.1.0",
    ..Spec::new(
        "pve_start",
        "Start the guests that a Proxmox VE node holds back",
        &[
            "After a shutdown, starts the guests that ran before, clears Ceph's flag C(noout), and arms high availability.",
            "After a restore or a new installation, starts the guests with C(onboot), and names those that lack a disk.",
            "After a restore, also releases HA, the scheduled jobs, and each replication job whose target has no newer copy.",
        ],
    )
};

const EXAMPLES: &str = r"- name: Start the guests
  sddc.pve.pve_start:
    cluster_name: sddc-cluster
";
