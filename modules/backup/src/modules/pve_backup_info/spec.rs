//! The options, return values and documentation of `pve_backup_info`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use host::SecretString;
use module_support::steps::Timing;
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

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The name of the archived cluster.
    pub cluster: String,
    /// When the archive was created, in UTC.
    #[result(sample = "2026-12-29T10:15:00Z")]
    pub created: String,
    /// The Proxmox VE version of the member on which the archive was created.
    pub pve_manager: String,
    /// The names of the nodes in the archived cluster's node list.
    pub members: Vec<String>,
    /// The IDs of the archived guests.
    pub guests: Vec<u32>,
}

/// The module's options and documentation.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    examples: EXAMPLES,
    check_mode_details: &["The module never changes anything."],
    seealso: &[SeeAlso::Module("sddc.pve.pve_backup", "Creates an archive.")],
    version_added: "1.1.0",
    ..Spec::new(
        "pve_backup_info",
        "Open an archive of a Proxmox VE cluster and report its contents",
        &["Fails if the archive is damaged or the password is wrong. This module can run on any host."],
    )
}
.strip_docs();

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
