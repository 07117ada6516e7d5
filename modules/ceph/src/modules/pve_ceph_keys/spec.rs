//! The table of `pve_ceph_keys`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{
    LONG_TIMEOUT_RANGE, ATTACHED, AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, OPERATION, REQUIRES_ROOT, STEPS,
};
use serde::Deserialize;

use crate::keys::Step;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The step, in this order. The last one B(locks out each client that still has its old key).
    ///
    /// V(daemons) replaces the keys that only the cluster itself uses. Monitors restart in turn, and no client notices.
    ///
    /// V(clients) gives C(client.admin) and the users of Proxmox VE's storages a new key beside the old one.
    ///
    /// V(clients-refreshed) is your word that every client uses its new key. One that does not may fail only when it
    /// next connects.
    #[option(choices = ["daemons", "clients", "clients-refreshed"])]
    pub step: Step,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for the whole operation.
    #[option(default = 7200, range = LONG_TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Says what is due. Proxmox's program does not run, so its own refusals are not foreseen.",
    ],
    supports_diff: false,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("next", Kind::List, &["What you have to do next."]).elements(Kind::Str),
        Ret::new("faults", Kind::List, &["What prevents the step."])
            .elements(Kind::Str)
            .returned("on refusal"),
        ATTACHED,
        OPERATION,
        STEPS,
        ELAPSED,
    ],
    notes: &["Run it on one node that has Ceph. Each step is refused until the one before it is done."],
    seealso: &[SeeAlso::Module("sddc.pve.pve_cluster_validate", "Its check C(ceph-keys) finds old keys.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    version_added: "1.1.0",
    ..Spec::new(
        "pve_ceph_keys",
        "Replace the keys that Ceph calls insecure",
        &[
            "Has Proxmox's own program replace Ceph's keys of the type C(aes) (CVE-2025-30156), and looks at Ceph afterwards. It \
             needs pve-manager 9.2.19, and Ceph 19.2.6 or 20.2.4.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Replace the keys of Ceph's daemons
  sddc.pve.pve_ceph_keys:
    cluster_name: sddc-cluster
    step: daemons
  run_once: true
"#;
