//! The table of `pve_backup_info`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use host::SecretString;
use module_support::shared_spec::{AUTHOR, ELAPSED, MSG, STEPS};
use serde::Deserialize;

use crate::modules::CONTENT;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CONTENT)]
    pub content: String,
    /// The archive's password.
    #[option(kind = Str, no_log)]
    pub password: SecretString,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    examples: EXAMPLES,
    check_mode_details: &["It only reads."],
    supports_diff: false,
    returns: &[
        MSG,
        Ret::new("cluster", Kind::Str, &["Name of the cluster."]),
        Ret::new("created", Kind::Str, &["When it was taken, in UTC."]).sample(r#""2026-12-29T10:15:00Z""#),
        Ret::new("pve_manager", Kind::Str, &["Version of Proxmox VE on the member that took it."]),
        Ret::new("members", Kind::List, &["Names of the nodes that the cluster listed."]).elements(Kind::Str),
        Ret::new("guests", Kind::List, &["Ids of its guests."]).elements(Kind::Int),
        STEPS,
        ELAPSED,
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_backup", "Takes an archive.")],
    author: AUTHOR,
    version_added: "1.1.0",
    ..Spec::new(
        "pve_backup_info",
        "Open an archive of a Proxmox VE cluster, and say what is in it",
        &["Fails for an archive that is damaged, or that the password does not open. It runs on any host."],
    )
};

const EXAMPLES: &str = r#"- name: Check an archive that was read with slurp
  sddc.pve.pve_backup_info:
    content: "{{ file.content | default('') }}"
    password: a long sentence from your vault
"#;
