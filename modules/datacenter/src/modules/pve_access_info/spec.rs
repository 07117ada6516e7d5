//! The options, return values and documentation of `pve_access_info`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use module_support::shared_spec::{CLUSTER_NAME, REQUIRES_ROOT};
use serde::Deserialize;
use serde_json::{Map, Value};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The names of the logins whose secrets are returned. The task must set C(no_log: true).
    #[option(default = [], not_secret)]
    pub secrets_of: Vec<String>,
}

/// The module's result.
#[derive(Returns)]
pub struct Output {
    /// The names of all managed logins in the cluster.
    #[result(sample = ["ansible"])]
    pub names: Vec<String>,
    /// The token secret of each login in O(secrets_of), by login name.
    pub secrets: Map<String, Value>,
    /// The cluster's CA certificate, in PEM format.
    pub authority: String,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    examples: EXAMPLES,
    notes: &[
        "Proxmox VE stores the secrets in C(/etc/pve/priv/token.cfg), which only root can read. The secrets of other \
         users are never returned.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_access", "Creates, rotates and revokes logins.")],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_access_info",
        "List the tool logins of a Proxmox VE cluster",
        &[
            "Returns the logins created by M(sddc.pve.pve_access), the cluster's CA certificate, and the requested \
             token secrets.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: List the logins and get the cluster's CA certificate
  sddc.pve.pve_access_info:
    cluster_name: prod
  register: access
  run_once: true
"#;
