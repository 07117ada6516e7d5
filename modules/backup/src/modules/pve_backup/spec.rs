//! The options, return values and documentation of `pve_backup`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use host::SecretString;
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{
    AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, REQUIRES_ROOT, STEPS, TIMEOUT_RANGE,
};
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

/// The module's options and documentation.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    examples: EXAMPLES,
    check_mode_details: &[
        "Checks the password and that the node has quorum, but does not return an archive.",
    ],
    supports_diff: false,
    returns: &[
        MSG,
        Ret::new("content", Kind::Str, &["The archive, as text to be written to a file."])
            .returned("except in check mode"),
        Ret::new(
            "name",
            Kind::Str,
            &["A suggested file name, which contains the cluster name and the time."],
        )
        .returned("except in check mode")
        .sample(r#""sddc-cluster-20261229T101500Z.tar.gz.age""#),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Run this module on one member that has quorum. It changes nothing on that member except the audit log.",
        "The archive is encrypted on the node. To extract it, run C(age --decrypt FILE | tar xz).",
        "The archive does not contain guest disks or Ceph data.",
        "To restore an archive, use the P(sddc.pve.restore#role) role.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_backup_info", "Lists the contents of an archive.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    version_added: "1.1.0",
    ..Spec::new(
        "pve_backup",
        "Create an encrypted archive of a Proxmox VE cluster's configuration",
        &[
            "Returns a consistent snapshot of C(/etc/pve), the corosync key, and the network and package settings of \
             each member.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Create an archive
  sddc.pve.pve_backup:
    cluster_name: sddc-cluster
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
