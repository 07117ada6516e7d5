//! The table of `pve_site`.

use std::collections::BTreeMap;

use ansible_module::{Choices, Kind, Options, Ret, SeeAlso, Spec};
use formats::excerpts::{ComparedFacts, PublicFacts};
use formats::inventory::NodeWithFacts;
use host::SecretString;
use membership::modules::pve_inventory_info::spec::HostEntry;
use module_support::limits;
use module_support::shared_spec::{AUTHOR, MSG, REQUIRES_ROOT};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::admit::Admission;
use super::plan::Plan;

/// A step.
#[derive(Clone, Copy, Deserialize, Choices)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Name {
    Begin,
    Look,
    Plan,
    Disarm,
    Settle,
    Arm,
    Try,
    Judge,
    Prepare,
    Return,
    Claim,
    Measure,
    Recheck,
    Renew,
    Admit,
    Stop,
    Close,
    Release,
    Keep,
    Trust,
    Compare,
    Summarise,
}

/// Checked arguments.
#[derive(Deserialize, Options)]
pub(crate) struct Args {
    /// The step.
    pub step: Name,
    /// For the step V(begin): the groups of nodes that the inventory names.
    pub node_groups: Option<Vec<String>>,
    /// RV(document) of the latest plan, or what RV(own) has for this host.
    #[option(kind = Dict)]
    pub plan: Option<Plan>,
    /// For steps that prepare a node or repair its keys: RV(nodes) of that plan.
    #[option(kind = Dict, most = limits::NODES)]
    pub nodes: Option<Vec<NodeWithFacts<PublicFacts>>>,
    /// For the step V(recheck): RV(peers) of that plan.
    #[option(kind = Dict, most = limits::NODES)]
    pub peers: Option<Vec<NodeWithFacts<ComparedFacts>>>,
    /// For a plan: as O(sddc.pve.pve_inventory_info#module:hosts).
    #[option(most = limits::NODES)]
    pub hosts: Option<Vec<HostEntry>>,
    /// For a look: the file that says that the user's script has run.
    pub script_mark: Option<String>,
    /// For a look: Ansible runs on the node itself.
    #[option(default = false)]
    pub is_local: bool,
    /// For a look: the role C(node_prepare) has run before.
    #[option(default = false)]
    pub is_prepared: bool,
    /// Names of the nodes that join now.
    pub wave: Option<Vec<String>>,
    /// RV(share) of the step V(admit).
    pub admissions: Option<BTreeMap<String, Admission>>,
    /// Root's password on the member, to be tried before a join needs it.
    #[option(kind = Str, no_log)]
    pub password: Option<SecretString>,
    /// The controller checks the variables of these roles, and sends them as O(variables).
    pub roles: Option<Vec<String>>,
    /// The controller sends what each host has registered by these names as O(results).
    pub after: Option<Vec<String>>,
    /// It sends only those of this host.
    #[option(default = false)]
    pub only_own: bool,
    /// The controller sends C(pve_join_password) as O(password).
    #[option(default = false)]
    pub logs_in: bool,
    /// The controller closes its connection after this step.
    #[option(default = false)]
    pub disconnect: bool,
    /// Set by the controller: see O(roles).
    pub variables: Option<Map<String, Value>>,
    /// Set by the controller: see O(after).
    pub results: Option<BTreeMap<String, String>>,
    /// Set by the controller: the fields of a view that O(results) leave out where they are the same.
    pub common_view: Option<Map<String, Value>>,
    /// Set by the controller: the inventory name of the host.
    pub host: Option<String>,
    /// Set by the controller: the name under which this run claims nodes.
    pub run_id: Option<String>,
    /// Set by the controller: the key of this run's link probe, and of the digests by which nodes compare secrets.
    #[option(kind = Str, no_log)]
    pub key: Option<SecretString>,
    /// Set by the controller: how many new connections this step has asked for.
    #[option(default = 0)]
    pub connection: u32,
}

/// Its options and documentation.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The plan then has only what can be foretold, and no step changes anything."],
    supports_diff: true,
    examples: EXAMPLES,
    returns: RETURNS,
    notes: &[REQUIRES_ROOT],
    seealso: &[SeeAlso::Module(
        "sddc.pve.pve_cluster_plan_info",
        "Decides who creates the cluster and who joins it.",
    )],
    author: AUTHOR,
    ..Spec::new(
        "pve_site",
        "Run one step of the roles cluster and node_prepare",
        &[
            "The step V(plan) makes one document of the facts and variables of all nodes: who acts, and in which order. \
             The other steps do what lies between the role's tasks that check, create, join and validate.",
            "Every playbook begins with the step V(begin), which reaches no host: the controller warns of misspelt variables, and \
             fails if C(-e) has truncated a value at a space, or O(node_groups) leaves no node to work on.",
            "For these two roles and the collection's playbooks only: options and results may change in any release. In a role of your own, use the other modules.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Gather the facts of the nodes for a plan
  sddc.pve.pve_site:
    step: look
  register: look
"#;

const RETURNS: &[Ret] = &[
    Ret::new("document", Kind::Str, &["The plan, as JSON."])
        .returned("by steps that make or change the plan"),
    Ret::new("own", Kind::Dict, &["For each host, as much of the plan as its steps need, as JSON."])
        .returned("with a plan"),
    Ret::new("nodes", Kind::List, &["Each node with its names, addresses and host keys, as JSON."])
        .elements(Kind::Str)
        .returned("with a plan"),
    Ret::new("peers", Kind::List, &["Each node with what checks compare between nodes, as JSON."])
        .elements(Kind::Str)
        .returned("with a plan"),
    Ret::new(
        "phase",
        Kind::Str,
        &["What is next: V(resume), V(ready), V(device), V(form), V(sources) or V(keep)."],
    )
    .returned("with a plan"),
    Ret::new("acts", Kind::Dict, &["The hosts that act in each step."]).returned("with a plan"),
    Ret::new("waves", Kind::List, &["As RV(sddc.pve.pve_cluster_plan_info#module:waves)."])
        .elements(Kind::List)
        .returned("with a plan"),
    Ret::new("share", Kind::Raw, &["What the next step needs of this host, as JSON where it is large."])
        .returned("by steps that find something out"),
    Ret::new("is_proven", Kind::Bool, &["False where a member has shared no view."])
        .returned("by the step V(compare)"),
    Ret::new("shown", Kind::Str, &["The lines that are shown on the screen."])
        .returned("by the steps V(plan) and V(summarise)"),
    MSG,
];
