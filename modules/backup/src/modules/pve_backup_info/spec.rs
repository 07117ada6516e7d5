//! The options, return values and documentation of `pve_backup_info`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use host::SecretString;
use module_support::shared_spec::{AUTHOR, ELAPSED, MSG, STEPS};
use serde::Deserialize;

use crate::modules::CONTENT;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CONTENT)]
    pub content: String,
    /// The password for the archive.
    #[option(kind = Str, no_log)]
    pub password: SecretString,
}

/// The module's options and documentation.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    examples: EXAMPLES,
    check_mode_details: &["The module never changes anything."],
    supports_diff: false,
    returns: &[
        MSG,
        Ret::new("cluster", Kind::Str, &["The name of the archived cluster."]),
        Ret::new("created", Kind::Str, &["When the archive was created, in UTC."])
            .sample(r#""2026-12-29T10:15:00Z""#),
        Ret::new(
            "pve_manager",
            Kind::Str,
            &["The Proxmox VE version of the member on which the archive was created."],
        ),
        Ret::new("members", Kind::List, &["The names of the nodes in the archived cluster's node list."])
            .elements(Kind::Str),
        Ret::new("guests", Kind::List, &["The IDs of the archived guests."]).elements(Kind::Int),
        STEPS,
        ELAPSED,
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_backup", "Creates an archive.")],
    author: AUTHOR,
    version_added: "1.1.0",
    ..Spec::new(
        "pve_backup_info",
        "Open an archive of a Proxmox VE cluster and report its contents",
        &["Fails if the archive is damaged or the password is wrong. This module can run on any host."],
    )
};

const EXAMPLES: &str = r#"- name: Read an archive on the controller
  ansible.builtin.slurp:
    src: "{{ pve_archive }}"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true
  register: file

- name: Check the archive
  sddc.pve.pve_backup_info:
    content: "{{ file.content }}"
    password: "{{ pve_archive_password }}"
  run_once: true
"#;
