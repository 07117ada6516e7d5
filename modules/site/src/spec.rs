//! The options, return values and documentation of `pve_site`.

use std::collections::BTreeMap;

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use formation::modules::pve_inventory_info::spec::HostEntry;
use formats::excerpts::{ComparedFacts, PublicFacts};
use formats::inventory::NodeWithFacts;
use ha::forecast::Protection;
use health::validate::View;
use host::SecretString;
use module_support::limits;
use module_support::shared_spec::REQUIRES_ROOT;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::admit::{Admission, Admitted};
use super::deployment::Deployment;
use super::fields::Forwarded;
use super::plan::{Plan, Tasks};

/// The name of a step.
#[derive(Clone, Copy, Deserialize, Choices)]
#[serde(rename_all = "snake_case")]
pub(crate) enum StepName {
    CheckInventory,
    InspectNode,
    ComputePlan,
    DisarmHa,
    RecoverOperation,
    ArmHa,
    TestSourcesAndPassword,
    EvaluateChecks,
    PrepareNode,
    UpdateStaleMember,
    LockNode,
    MeasureLinks,
    ReinspectNode,
    RenewLockAndKey,
    AdmitBatch,
    RecoverFailedJoin,
    FinishBatch,
    UnlockNode,
    MaintainMember,
    RepairTrust,
    CompareViews,
    CompareInventory,
    SummariseRun,
    ShowSummary,
    WriteLibrary,
}

/// The validated module arguments.
#[derive(Deserialize, Options)]
pub(crate) struct Args {
    /// The step to run.
    pub step: StepName,
    /// For the V(check_inventory) step, the node groups that the inventory defines.
    pub node_groups: Option<Vec<String>>,
    /// For the V(show_summary) step, the contents of the summary. All keys are optional.
    ///
    /// C(modules) lists the modules whose messages are quoted. C(imports) lists the imported playbooks that are
    /// included. C(results_from) has patterns for the names of the registered results of Ansible's own modules, and
    /// C(results_are) describes their changes if these are not on the hosts.
    ///
    /// C(changes) lists further changes, and may contain empty texts. C(state) replaces the modules' description of
    /// the resulting state. C(next) and C(next_after_check) are the next step after a real run and after check mode.
    /// C(stopped) is set by a role whose rolling step has failed, because the playbook's own summary does not run then.
    /// C(is_partial) is set by a preview that lacks its later parts, and so cannot say what stays unprotected.
    ///
    /// C(differences) lists what the playbook leaves to other playbooks. With C(fails_on_drift), the predicted changes
    /// are listed too, and the step fails if there are any of either.
    pub summary: Option<Map<String, Value>>,
    /// For the V(write_library) step, the C(directory) on the controller, the C(modules) to write to it, and the
    /// names that are C(available) in this release.
    pub library: Option<Map<String, Value>>,
    /// The RV(full_plan) of the latest plan, or this host's entry in RV(plan_by_host).
    #[option(kind = Dict)]
    pub plan: Option<Plan>,
    /// For the steps that prepare a node or repair its keys, the RV(nodes) of the latest plan.
    #[option(kind = Dict, max_items = limits::NODES)]
    pub nodes: Option<Vec<NodeWithFacts<PublicFacts>>>,
    /// For the V(reinspect_node) step, the RV(peers) of the latest plan.
    #[option(kind = Dict, max_items = limits::NODES)]
    pub peers: Option<Vec<NodeWithFacts<ComparedFacts>>>,
    /// For planning, the inventory hosts in the format of O(sddc.pve.pve_inventory_info#module:hosts).
    #[option(max_items = limits::NODES)]
    pub hosts: Option<Vec<HostEntry>>,
    /// For inspecting a node, the path of the marker file that records that the user's script has run.
    pub script_marker: Option<String>,
    /// For inspecting a node, whether Ansible runs on the node itself.
    #[option(default = false)]
    pub is_local: bool,
    /// For inspecting a node, whether the C(node_prepare) role has already run.
    #[option(default = false)]
    pub is_prepared: bool,
    /// For planning, whether the run has just reinstated or restored members, and is holding back their guests.
    #[option(default = false)]
    pub is_reinstating: bool,
    /// For the V(summarise_run) step, what M(sddc.pve.pve_protection_info) has predicted for the joins.
    #[option(kind = Dict)]
    pub predicted: Option<Protection>,
    /// For the V(summarise_run) step, what that module has found to be at risk before the joins.
    #[option(max_items = limits::GUESTS)]
    pub risks_before: Option<Vec<String>>,
    /// The names of the nodes that join in the current batch.
    pub batch: Option<Vec<String>>,
    /// The RV(shared_data) of the V(admit_batch) step.
    pub admissions: Option<BTreeMap<String, Admission>>,
    /// The root password on the member, which is tested before a join needs it.
    #[option(kind = Str, no_log)]
    pub password: Option<SecretString>,
    /// The roles whose variables the controller validates and sends as O(variables).
    pub roles: Option<Vec<String>>,
    /// The names of the registered results that the controller collects from each host and sends as O(results).
    pub results_from: Option<Vec<String>>,
    /// Whether the controller sends only this host's results.
    #[option(default = false)]
    pub only_this_host: bool,
    /// Whether the controller sends C(pve_join_password) as O(password).
    #[option(default = false)]
    pub test_login: bool,
    /// Whether the controller closes its connection after this step.
    #[option(default = false)]
    pub disconnect: bool,
    /// Set by the controller. See O(roles).
    pub variables: Option<Map<String, Value>>,
    /// Set by the controller. See O(results_from).
    pub results: Option<BTreeMap<String, String>>,
    /// Set by the controller. The fields that the cluster views of all members have in common. They are omitted from
    /// O(results).
    pub common_view: Option<Map<String, Value>>,
    /// Set by the controller. The inventory name of the host.
    pub host: Option<String>,
    /// Set by the controller. The name under which this run locks nodes.
    pub run_id: Option<String>,
    /// Set by the controller. The key for this run's link probe, and for the digests that nodes use to compare secrets.
    #[option(kind = Str, no_log)]
    pub key: Option<SecretString>,
    /// Set by the controller. The number of new connections that this step has requested so far.
    #[option(default = 0)]
    pub reconnect_count: u32,
}

/// The module's result.
#[derive(Default, Returns)]
pub struct Output {
    /// The plan as the roles read it.
    #[result(flatten, returned = "with a plan")]
    pub tasks: Option<Tasks>,
    /// The joins of one batch.
    #[result(flatten, returned = "by the V(admit_batch) step")]
    pub admitted: Option<Admitted>,
    /// How the cluster differs from the inventory.
    #[result(flatten, returned = "by the V(compare_inventory) step")]
    pub deployment: Option<Deployment>,
    /// The data that the next step needs from this host. Large values are encoded as JSON.
    #[result(returned = "by steps that gather data")]
    pub shared_data: Option<Value>,
    /// The facts of the node that later plays need.
    #[result(kind = Dict, returned = "by the steps that inspect a node")]
    pub info: Option<Value>,
    /// The same as RV(sddc.pve.pve_cluster_validate#module:view).
    #[result(kind = Dict, returned = "by the V(maintain_member) step, if the member is healthy")]
    pub view: Option<Option<View>>,
    /// Whether every member has shared its view of the cluster.
    #[result(returned = "by the V(compare_views) step")]
    pub has_all_views: Option<bool>,
    /// The message to fail with if no new connection can be made.
    #[result(returned = "when the controller must run the step again over a new connection")]
    pub reconnect_failure_msg: Option<String>,
    /// The lines to display to the user.
    #[result(returned = "by the V(compute_plan), V(summarise_run) and V(show_summary) steps")]
    pub shown: Option<String>,
    /// The fields of the module that the step has called.
    #[result(flatten)]
    pub forwarded: Option<Forwarded>,
}

/// The module's options and documentation.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The plan contains only what can be predicted, and no step changes anything."],
    supports_diff: true,
    notes: &[REQUIRES_ROOT],
    seealso: &[SeeAlso::Module(
        "sddc.pve.pve_cluster_plan_info",
        "Decides which node creates the cluster and which nodes join it.",
    )],
    ..Spec::new(
        "pve_site",
        "Run one step of the cluster and node_prepare roles",
        &[
            "The V(compute_plan) step turns the facts and variables of all nodes into one document that \
             specifies what each node does, and in what order. The other steps do the work between the role's tasks \
             that check, create, join and validate.",
            "Every playbook starts with the V(check_inventory) step, which does not connect to any host. In this \
             step, the controller warns about misspelt variables. It fails if C(-e) has truncated a value at a \
             space, or if O(node_groups) leaves no node to work on.",
            "The other playbooks that change something end with the V(show_summary) step, which does not connect \
             to any host either. It summarises what the modules have reported during the playbook.",
            "A step that calls another module may also return the result fields of that module.",
            "This module is only for these two roles and the collection's playbooks. Its options and results may \
             change in any release. In your own roles, use the other modules.",
        ],
    )
}
.strip_docs();
