//! Options and documentation of `pve_update_plan_info`.

use std::collections::BTreeMap;

use ansible_module::{Options, Returns, SeeAlso, Spec};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::plan::IgnoredChecks;

/// Validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The result of M(sddc.pve.pve_update) for each node, keyed by node name.
    pub updates: Map<String, Value>,
    /// Whether to reboot the nodes that need it.
    #[option(default = true)]
    pub reboot: bool,
    /// The node on which Ansible runs, if any. The plan is refused if this node would have to be rebooted.
    pub controller: Option<String>,
    /// IDs of the M(sddc.pve.pve_maintenance) checks to ignore.
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// Per-node overrides of O(reboot), O(controller) and O(ignore).
    #[option(default = [])]
    #[serde(default)]
    pub settings: Vec<Settings>,
}

/// Settings for a single node.
#[derive(Clone, Deserialize, Options)]
pub struct Settings {
    /// Name of the node.
    pub name: String,
    /// Overrides O(reboot) for this node.
    #[option(default = true)]
    pub reboot: bool,
    /// Whether the node is rebooted even if nothing requires it.
    #[option(default = false)]
    #[serde(default)]
    pub always_reboot: bool,
    /// Whether the node keeps its guests unless it is rebooted.
    #[option(default = false)]
    #[serde(default)]
    pub keeps_guests: bool,
    /// Whether Ansible runs on this node.
    #[option(default = false)]
    pub is_controller: bool,
    /// Overrides O(ignore) for this node.
    #[option(default = [])]
    pub ignore: Vec<String>,
}

impl Args {
    /// Returns the effective settings for a node.
    pub(super) fn settings_of(&self, name: &str) -> Settings {
        self.settings.iter().find(|entry| entry.name == name).cloned().unwrap_or_else(|| Settings {
            name: name.to_owned(),
            reboot: self.reboot,
            always_reboot: false,
            keeps_guests: false,
            is_controller: self.controller.as_deref() == Some(name),
            ignore: self.ignore.clone(),
        })
    }
}

/// The module's result.
#[derive(Debug, Returns)]
pub struct Output {
    /// The nodes that need work, in the order in which they are updated.
    #[result(sample = ["node2", "node1"])]
    pub order: Vec<String>,
    /// The nodes in RV(order) whose guests are migrated away before the packages are updated.
    pub evacuated: Vec<String>,
    /// The nodes in RV(evacuated) that would keep their guests with O(settings[].keeps_guests).
    pub could_keep_guests: Vec<String>,
    /// For each node, the checks that M(sddc.pve.pve_maintenance) ignores before the package update (C(packages)) and
    /// before the reboot (C(reboot)).
    pub ignore: BTreeMap<String, IgnoredChecks>,
    /// Nodes that are rebooted if their update requires it.
    pub may_reboot: Vec<String>,
    /// Nodes that are rebooted in any case.
    pub must_reboot: Vec<String>,
    /// The planned actions, one line per node.
    pub report: Vec<String>,
}

/// Specification of the module.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Changes nothing in either mode."],
    seealso: &[SeeAlso::Module("sddc.pve.pve_update", "Finds and installs updates.")],
    former_name: Some("pve_update_plan"),
    ..Spec::new(
        "pve_update_plan_info",
        "Plan the rolling update of a Proxmox VE cluster",
        &[
            "A node that an earlier run left out of service is updated first, followed by the nodes with a Ceph \
             monitor, and then the rest. If only some of the nodes have pve-manager 9.2.33 or later, the others go \
             before them, because Proxmox VE does not migrate a guest with a unique ID to an older node.",
        ],
    )
}
.strip_docs();
