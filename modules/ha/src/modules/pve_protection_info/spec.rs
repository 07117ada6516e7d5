//! The options, return values and documentation of `pve_protection_info`.

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formats::facts::NodeFacts;
use module_support::limits;
use module_support::shared_spec::REQUIRES_ROOT;
use serde::Deserialize;

use crate::forecast::{Change, Protection};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The facts that show each node's capacity for guests.
    #[option(kind = Dict, default = [], max_items = limits::NODES)]
    pub nodes: Vec<NodeFacts>,
    /// The change that is about to be made. Without it, the cluster is judged as it is.
    #[option(kind = Dict)]
    pub change: Option<Change>,
    /// The RV(risks_before) of the change that has been made.
    #[option(max_items = limits::GUESTS)]
    pub risks_before: Option<Vec<String>>,
    /// Whether O(change) may leave HA armed where the failure of a node would reset the others.
    #[option(default = false)]
    pub accept_resets: bool,
}

/// The module's result.
#[derive(Default, Returns)]
pub struct Output {
    /// What the cluster survives after the change.
    #[result(returned = "if there is a forecast")]
    pub protection: Option<Protection>,
    /// What is at risk before O(change).
    #[result(returned = "with O(change), if there is a forecast", sample = ["network", "vm:100"])]
    pub risks_before: Option<Vec<String>>,
    /// The lines to display to the user.
    #[result(returned = "if O(change) lowers the protection")]
    pub shown: Option<String>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The module never changes anything."],
    requirements: &[REQUIRES_ROOT],
    seealso: &[SeeAlso::Module("sddc.pve.pve_cluster_validate", "Returns the whole forecast, for your own plays.")],
    version_added: "1.4.0",
    ..Spec::new(
        "pve_protection_info",
        "Compare the failures that a Proxmox VE cluster survives before and after a change",
        &[
            "Runs on a member that stays in the cluster. The summary of the playbook shows the result.",
            "Fails if O(change) would leave HA armed where the failure of one node makes HA reset the others, and \
             that is not so already. If there is no forecast, the module only warns.",
        ],
    )
}
.strip_docs();
