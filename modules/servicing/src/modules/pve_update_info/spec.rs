//! Options and documentation of `pve_update_info`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, SeeAlso, Spec};
use module_support::shared_spec::{CLUSTER_NAME, REQUIRES_ROOT, TIMEOUT_RANGE};
use serde::Deserialize;

/// Validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// Whether the node will be rebooted in any case, so that the warnings about a reboot apply.
    #[option(internal, default = false)]
    pub will_reboot: bool,
    /// Timeout in seconds.
    #[option(default = 3600, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// Specification of the module.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    examples: EXAMPLES,
    notes: &["Refreshes apt's package lists, even in check mode."],
    seealso: &[SeeAlso::Module("sddc.pve.pve_update", "Installs the updates.")],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.0.0",
    ..Spec::new(
        "pve_update_info",
        "List the available updates for a Proxmox VE node",
        &[
            "Reports which packages have updates, and whether a new kernel, a package or a service requires a \
             reboot.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Check for updates
  sddc.pve.pve_update_info:
    cluster_name: prod
  register: updates
"#;
