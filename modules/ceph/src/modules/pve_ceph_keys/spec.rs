//! The options and documentation of `pve_ceph_keys`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, LONG_TIMEOUT_RANGE, REQUIRES_ROOT};
use serde::Deserialize;

use crate::keys::Step;

/// The validated arguments of the module.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// Step to run. Run the steps in the order listed. The last one B(locks out every client that still uses its old
    /// key).
    ///
    /// V(daemons) replaces the keys that only the Ceph cluster itself uses. The monitors restart one at a time, and
    /// clients are not affected.
    ///
    /// V(clients) gives C(client.admin) and the users of the Proxmox VE storages a new key, while the old one remains
    /// valid.
    ///
    /// V(clients-refreshed) confirms that every client uses its new key. A client that still uses its old key may keep
    /// working until it next connects.
    #[option(choices = ["daemons", "clients", "clients-refreshed"])]
    pub step: Step,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout for the whole operation, in seconds.
    #[option(default = 7200, range = LONG_TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// Instructions for what to do next.
    pub next: Vec<String>,
}

/// The specification of the module.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Reports the remaining actions. The Proxmox migration tool is not run, so check mode cannot predict whether \
         the tool would refuse.",
    ],
    notes: &[
        "Run the module on one node that has Ceph. Each step is refused until the previous one is complete.",
    ],
    seealso: &[SeeAlso::Module(
        "sddc.pve.pve_cluster_validate",
        "Detects old keys with its C(ceph-keys) check.",
    )],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.1.0",
    ..Spec::new(
        "pve_ceph_keys",
        "Replace the keys that Ceph reports as insecure",
        &[
            "Runs the Proxmox migration tool to replace Ceph keys of the type C(aes) (CVE-2025-30156), and verifies \
             the result in Ceph. Requires pve-manager 9.2.19, and Ceph 19.2.6 or 20.2.4.",
        ],
    )
}
.strip_docs();
