//! The return values and documentation of `pve_join_credential_info`.

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::shared_spec::{AUTHOR, ELAPSED, MSG, REQUIRES_ROOT};
use serde::Deserialize;

/// The module's arguments. It has no options.
#[derive(Clone, Deserialize, Options)]
pub struct Args {}

/// The module's specification.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("tokens", Kind::List, &["Every token that is registered or whose key is authorised."])
            .elements(Kind::Dict)
            .contains(&[
                Ret::new("id", Kind::Str, &["ID of the token."]),
                Ret::new("node", Kind::Str, &["The only node that may use the token, or null if any node may use it."]),
                Ret::new("issued", Kind::Str, &["Time at which the token was issued, in UTC."]),
                Ret::new("expires", Kind::Str, &["Time at which the token expires, in UTC."]),
                Ret::new("issued_on", Kind::Str, &["Member that issued the token."]),
                Ret::new(
                    "state",
                    Kind::Str,
                    &["V(unspent), V(spent), V(half_spent) (the member was interrupted while accepting the token) \
                         or V(expired)."],
                ),
                Ret::new("spent_by", Kind::Str, &["Node that used the token."]),
                Ret::new("is_authorised", Kind::Bool, &["Whether the token's key is authorised for SSH on the members."]),
            ]),
        Ret::new("temporary_password", Kind::Dict, &["The temporary root password on this node, or null if there is none."])
            .contains(&[
                Ret::new("id", Kind::Str, &["ID of the temporary password."]),
                Ret::new("expires", Kind::Str, &["Time at which the temporary password expires, in UTC."]),
            ]),
        ELAPSED,
    ],
    notes: &["Tickets are not stored, so they cannot be listed. The audit log records which tickets were issued."],
    seealso: &[SeeAlso::Module("sddc.pve.pve_join_credential", "Issues and revokes join credentials.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_join_credential_info",
        "List the credentials for joining a Proxmox VE cluster",
        &["Lists the join tokens and their state. The module can run on any member. It returns no secrets, because \
             none are stored."],
    )
};

const EXAMPLES: &str = r#"- name: List the tokens of the cluster
  sddc.pve.pve_join_credential_info:
  register: credentials
"#;
