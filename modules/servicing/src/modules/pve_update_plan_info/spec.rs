//! The table of `pve_update_plan_info`.

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::shared_spec::{AUTHOR, MSG};
use serde::Deserialize;
use serde_json::{Map, Value};

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The result of M(sddc.pve.pve_update) on each node, by the node's name.
    pub updates: Map<String, Value>,
    /// Whether nodes that need a reboot get one.
    #[option(default = true)]
    pub reboot: bool,
    /// The node on which Ansible runs, if any. The plan is refused if it has to reboot.
    pub controller: Option<String>,
    /// Refusals of M(sddc.pve.pve_maintenance) that you accept, by id.
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// Nodes that have their own O(reboot), O(controller) and O(ignore).
    #[option(default = [])]
    #[serde(default)]
    pub settings: Vec<Settings>,
}

/// What a node has of its own.
#[derive(Clone, Deserialize, Options)]
pub struct Settings {
    /// Node name.
    pub name: String,
    /// As O(reboot).
    #[option(default = true)]
    pub reboot: bool,
    /// Whether Ansible runs on it.
    #[option(default = false)]
    pub is_controller: bool,
    /// As O(ignore).
    #[option(default = [])]
    pub ignore: Vec<String>,
}

impl Args {
    /// What counts for a node.
    pub(super) fn settings_of(&self, name: &str) -> Settings {
        self.settings.iter().find(|own| own.name == name).cloned().unwrap_or_else(|| Settings {
            name: name.to_owned(),
            reboot: self.reboot,
            is_controller: self.controller.as_deref() == Some(name),
            ignore: self.ignore.clone(),
        })
    }
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Changes nothing in either mode."],
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("order", Kind::List, &["The nodes with anything to do, in their order."])
            .elements(Kind::Str)
            .sample(r#"["node2", "node1"]"#),
        Ret::new(
            "ignore",
            Kind::Dict,
            &[
                "For each node, the refusals that M(sddc.pve.pve_maintenance) ignores before its C(packages) and its C(reboot).",
            ],
        ),
        Ret::new("may_reboot", Kind::List, &["Nodes that get a reboot if they need one after their update."])
            .elements(Kind::Str),
        Ret::new("report", Kind::List, &["What will be done, a line for each node."]).elements(Kind::Str),
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_update", "Looks for updates, and installs them.")],
    author: AUTHOR,
    former_name: Some("pve_update_plan"),
    ..Spec::new(
        "pve_update_plan_info",
        "Plan the rolling update of a Proxmox VE cluster",
        &[
            "A node that an earlier run left out of service goes first, then those with a Ceph monitor, then the others.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Plan from what sddc.pve.pve_update returned on each node
  sddc.pve.pve_update_plan_info:
    updates:
      node1: {is_due: false}
      node2: {is_due: true, packages: [{name: pve-manager}]}
  run_once: true
  register: update
"#;
