//! The return values and documentation of `pve_join_credential_info`.

use ansible_module::{Options, Returns, SeeAlso, Spec};
use module_support::shared_spec::REQUIRES_ROOT;
use serde::Deserialize;

use crate::credential::issue::TokenInfo;
use crate::credential::password::PasswordInfo;

/// The module's arguments. It has no options.
#[derive(Clone, Deserialize, Options)]
pub struct Args {}

/// The module's result.
#[derive(Returns)]
pub struct Output {
    /// Every token that is registered or whose key is authorised.
    pub tokens: Vec<TokenInfo>,
    /// The temporary root password on this node, or null if there is none.
    pub temporary_password: Option<PasswordInfo>,
    /// Run time of the module on the node, in seconds.
    #[result(sample = 0.041)]
    pub elapsed: f64,
}

/// The module's specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    examples: EXAMPLES,
    notes: &[
        "Tickets are not stored, so they cannot be listed. The audit log records which tickets were issued.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_join_credential", "Issues and revokes join credentials.")],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_join_credential_info",
        "List the credentials for joining a Proxmox VE cluster",
        &[
            "Lists the join tokens and their state. The module can run on any member. It returns no secrets, because \
             none are stored.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: List the tokens of the cluster
  sddc.pve.pve_join_credential_info:
  register: credentials
"#;
