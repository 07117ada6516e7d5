//! The options, return values and documentation of `pve_backup`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use host::SecretString;
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The password for the archive, with at least 12 characters. The archive cannot be opened without it. Put it in
    /// quotes, because YAML changes unquoted numbers. Leading or trailing white space, and characters that cannot be
    /// seen or typed, are rejected.
    #[option(kind = Str, no_log)]
    pub password: SecretString,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// How many seconds to wait for two consecutive reads of C(/etc/pve) to be identical.
    #[option(default = 120, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The archive, as text to be written to a file.
    #[result(returned = "except in check mode")]
    pub content: String,
    /// A suggested file name, which contains the cluster name and the time.
    #[result(returned = "except in check mode", sample = "sddc-cluster-20261229T101500Z.tar.gz.age")]
    pub name: String,
}

/// The module's options and documentation.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    examples: EXAMPLES,
    check_mode_details: &[
        "Checks the password and that the node has quorum, but does not return an archive.",
    ],
    notes: &[
        "Run this module on one member that has quorum. It changes nothing on that member except the audit log.",
        "The archive is encrypted on the node. To extract it, run C(age --decrypt FILE | tar xz).",
        "The archive does not contain guest disks or Ceph data.",
        "To restore an archive, use the P(sddc.pve.restore#role) role.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_backup_info", "Lists the contents of an archive.")],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.1.0",
    ..Spec::new(
        "pve_backup",
        "Create an encrypted archive of a Proxmox VE cluster's configuration",
        &[
            "Returns a consistent snapshot of C(/etc/pve), the corosync key, and the network and package settings of \
             each member.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Create an archive
  sddc.pve.pve_backup:
    cluster_name: prod
    password: "{{ pve_archive_password }}"
  run_once: true
  register: archive

- name: Store the archive on the controller
  ansible.builtin.copy:
    content: "{{ archive.content }}"
    dest: /srv/archives/{{ archive.name }}
    mode: "0600"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true
  when: not ansible_check_mode
"#;
