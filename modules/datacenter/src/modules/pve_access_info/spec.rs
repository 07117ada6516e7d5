//! The table of `pve_access_info`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::shared_spec::{AUTHOR, CLUSTER_NAME, MSG, REQUIRES_ROOT};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// Names of logins whose secrets are returned. The task must have C(no_log: true).
    #[option(default = [], not_secret)]
    pub secrets_of: Vec<String>,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("names", Kind::List, &["Names of all logins of the cluster."])
            .elements(Kind::Str)
            .sample(r#"["ansible"]"#),
        Ret::new("secrets", Kind::Dict, &["The secret of each token, by the names of O(secrets_of)."]),
        Ret::new("authority", Kind::Str, &["The certificate of the cluster's authority, as PEM."]),
    ],
    notes: &[
        "Proxmox VE keeps the secrets in C(/etc/pve/priv/token.cfg), which only root reads. Those of other users are never returned.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_access", "Makes, rotates and revokes logins.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_access_info",
        "List the logins of tools in a Proxmox VE cluster",
        &[
            "Returns the logins that M(sddc.pve.pve_access) has made, the cluster's authority, and the secrets that are asked for.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: List the logins, and get the cluster's authority
  sddc.pve.pve_access_info:
    cluster_name: sddc-cluster
  register: access
  run_once: true
"#;
