//! The table of `pve_access`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Opt, Options, Ret, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS};
use serde::Deserialize;

use crate::access::Login;

/// Who uses a login.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Tool {
    Ansible,
    Opentofu,
    Packer,
}

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// Logins that the cluster must have.
    #[option(kind = Dict, options = LOGIN, default = [])]
    pub logins: Vec<ToolLogin>,
    /// Names among O(logins) that get a new secret in each run. The former one stops working at once.
    #[option(default = [])]
    pub rotate: Vec<String>,
    /// Names of logins whose token, user and role are removed, also if they are among O(logins).
    #[option(default = [])]
    pub revoke: Vec<String>,
    /// Name or address of the API in RV(usage). Default is the cluster's address, else this node's.
    pub api_host: Option<String>,
    /// Where RV(usage) expects C(NAME.token) and C(authority.pem). The module writes neither.
    #[option(default = ".")]
    pub directory: String,
    /// Whether RV(usage) expects that Ansible Vault has encrypted C(NAME.token).
    #[option(default = false)]
    pub vault: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for all changes. A new login takes about six.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// A login, and who uses it.
#[derive(Clone, Deserialize)]
pub struct ToolLogin {
    #[serde(flatten)]
    pub login: Login,
    pub tool: Option<Tool>,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const LOGIN: &[Opt] = &[
    Opt::new("name", Kind::Str, &["Makes the user C(NAME@pve), its role C(sddc-NAME) and its token C(NAME@pve!api)."]).required(),
    Opt::new("purposes", Kind::List, &[
        "What the login is for, in the whole cluster. C(--diff) shows the privileges.",
        "Default is V(read), but a login that exists and has no O(logins[].privileges) named keeps what it may do.",
        "V(read) lists nodes, guests, storages and their settings. It sees no backups.",
        "V(storages) adds, changes and removes storages. Proxmox VE lets it delete what lies on them, too.",
        "V(guests) makes, clones, changes, starts, moves and removes guests, and uploads images.",
        "V(templates) is what Packer needs, which is V(guests), V(storages) and the guests' consoles.",
        "V(downloads) lets nodes download images from a URL. Deleting or replacing one needs V(storages).",
        "V(backups) makes, restores and deletes backups. To restore a guest that is gone, it may create and remove guests.",
    ])
    .elements(Kind::Str)
    .choices(&["read", "storages", "guests", "templates", "downloads", "backups"]),
    Opt::new("privileges", Kind::List, &["Further privileges as pveum(1) names them, such as V(VM.Snapshot)."])
        .elements(Kind::Str)
        .default("[]"),
    Opt::new("tool", Kind::Str, &["For whom RV(usage) is written. Default is the tool that has the login's name, else V(ansible)."])
        .choices(&["ansible", "opentofu", "packer"]),
];

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("did", Kind::List, &["What was changed, or would be in check mode, one line each."])
            .elements(Kind::Str)
            .sample(r#"["make the role sddc-ansible", "make the user ansible@pve"]"#),
        Ret::new("names", Kind::List, &["Names of O(logins), without those that are revoked."])
            .elements(Kind::Str),
        Ret::new("revoked", Kind::List, &["Names of O(revoke), one by one."]).elements(Kind::Str),
        Ret::new("usage", Kind::Str, &["What to paste so that each tool uses its login. It has no secret."]),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Logins that are not named stay as they are. A user that this module has not made is never changed.",
        "Rights that somebody has given to a login by hand stay, with a warning.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_access_info", "Returns the secrets and the cluster's authority."),
        SeeAlso::Link(
            "pveum(1)",
            "https://pve.proxmox.com/pve-docs/pveum.1.html",
            "Users and privileges of Proxmox VE.",
        ),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_access",
        "Manage logins for tools that use the API of a Proxmox VE cluster",
        &[
            "Gives each tool a user without a password, a role with just the privileges that its purposes need, and a token.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Let Ansible add storages, and OpenTofu make guests
  sddc.pve.pve_access:
    cluster_name: sddc-cluster
    logins:
      - name: ansible
        purposes: [read, storages]
      - name: opentofu
        purposes: [guests]
        privileges: [VM.Snapshot]
  run_once: true
"#;
