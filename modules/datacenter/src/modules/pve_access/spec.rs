//! The options, return values and documentation of `pve_access`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Kind, Opt, Options, Returns, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;

use crate::access::Login;

/// The tool that uses a login.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Tool {
    Ansible,
    Opentofu,
    Packer,
}

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The logins that must exist in the cluster.
    #[option(kind = Dict, options = LOGIN, default = [])]
    pub logins: Vec<ToolLogin>,
    /// The names of logins in O(logins) that get a new secret on every run. The previous secret stops working
    /// at the moment when the new one starts to work. If Proxmox VE refuses the rotation, the previous secret stays valid.
    #[option(default = [])]
    pub rotate: Vec<String>,
    /// The names of logins whose token, user and role are removed, even if they are listed in O(logins).
    #[option(default = [])]
    pub revoke: Vec<String>,
    /// The host name or address of the API to use in RV(usage). Defaults to the cluster address if there is one,
    /// otherwise to the address of this node.
    pub api_host: Option<String>,
    /// The directory in which RV(usage) expects the files C(NAME.token) and C(authority.pem). The module does not write
    /// them.
    #[option(default = ".")]
    pub directory: String,
    /// Whether RV(usage) expects C(NAME.token) to be encrypted with Ansible Vault.
    #[option(default = false)]
    pub vault: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout in seconds for all changes. Creating a login takes about six seconds.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// A login and the tool that uses it.
#[derive(Clone, Deserialize)]
pub struct ToolLogin {
    #[serde(flatten)]
    pub login: Login,
    pub tool: Option<Tool>,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The changes that were made or, in check mode, would be made.
    #[result(sample = ["create role sddc-ansible", "create user ansible@pve"])]
    pub did: Vec<String>,
    /// The names of the logins in O(logins), except those that were revoked.
    pub names: Vec<String>,
    /// The login names specified in O(revoke).
    pub revoked: Vec<String>,
    /// Configuration snippets that make each tool use its login. They contain no secrets.
    pub usage: String,
}

const LOGIN: &[Opt] = &[
    Opt::new("name", Kind::Str, &["The name of the login. The module creates the user C(NAME@pve), the role C(sddc-NAME) and the API token \
         C(NAME@pve!api)."]).required(),
    Opt::new("purposes", Kind::List, &[
        "What the login is used for. The privileges apply to the whole cluster, and C(--diff) shows them.",
        "Defaults to V(read). However, an existing login keeps its current privileges if neither this option nor \
         O(logins[].privileges) is specified.",
        "V(read) allows listing nodes, guests, storages and their settings, but not backups.",
        "V(storages) allows adding, changing and removing storages. In Proxmox VE, this also allows deleting their \
         content.",
        "V(guests) allows creating, cloning, changing, starting, migrating and removing guests, and uploading \
         images.",
        "V(templates) allows what Packer needs: V(guests), V(storages) and access to the guest consoles.",
        "V(downloads) allows downloading images from a URL to a node. Deleting or replacing an image requires \
         V(storages).",
        "V(backups) allows creating, restoring and deleting backups. It also allows creating and removing guests, \
         which is required to restore a guest that no longer exists.",
    ])
    .elements(Kind::Str)
    .choices(&["read", "storages", "guests", "templates", "downloads", "backups"]),
    Opt::new("privileges", Kind::List, &["Additional privileges, by their names in pveum(1), such as V(VM.Snapshot)."])
        .elements(Kind::Str)
        .default("[]"),
    Opt::new("tool", Kind::Str, &["The tool for which RV(usage) is written. Defaults to the tool with the same name as the login, otherwise to \
         V(ansible)."])
        .choices(&["ansible", "opentofu", "packer"]),
];

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    supports_diff: true,
    examples: EXAMPLES,
    notes: &[
        "Logins that are not specified are left unchanged. A user that this module did not create is never changed.",
        "Permissions that were granted to a login manually are preserved, and cause a warning.",
        "New and rotated tokens comply with C(token-policy) in C(datacenter.cfg). If it requires an expiry date, they \
         get the maximum lifetime, or one year if the policy has no maximum.",
    ],
    seealso: &[
        SeeAlso::Module(
            "sddc.pve.pve_access_info",
            "Returns the token secrets and the cluster's CA certificate.",
        ),
        SeeAlso::Link(
            "pveum(1)",
            "https://pve.proxmox.com/pve-docs/pveum.1.html",
            "User and permission management in Proxmox VE.",
        ),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_access",
        "Manage logins for tools that use the API of a Proxmox VE cluster",
        &["For each tool, creates a user without a password, a role with only the privileges that the tool \
             requires, and an API token."],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Allow Ansible to add storages and OpenTofu to create guests
  sddc.pve.pve_access:
    cluster_name: prod
    logins:
      - name: ansible
        purposes: [read, storages]
      - name: opentofu
        purposes: [guests]
        privileges: [VM.Snapshot]
  run_once: true
"#;
