//! The table of `pve_site`.

use std::collections::BTreeMap;

use ansible_module::{Kind, Opt, Ret, SeeAlso, Spec};
use pve::SecretString;
use serde::Deserialize;
use serde_json::Value;

use super::join::Admission;
use super::plan::Plan;
use super::step::Fields;
use crate::vocabulary::{AUTHOR, MSG, ROOT};

/// A step.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Name {
    Begin,
    Look,
    Plan,
    Disarm,
    Settle,
    Arm,
    Check,
    Judge,
    Prepare,
    Return,
    Claim,
    Measure,
    Recheck,
    Create,
    Admit,
    Join,
    Close,
    Release,
    Keep,
    Trust,
    Validate,
    Compare,
    Summarise,
}

/// Checked arguments.
#[derive(Deserialize)]
pub(super) struct Args {
    pub step: Name,
    pub plan: Option<Plan>,
    pub host: Option<String>,
    pub hosts: Option<Vec<Value>>,
    pub variables: Option<Fields>,
    pub results: Option<Fields>,
    pub script_mark: Option<String>,
    pub is_local: bool,
    pub is_prepared: bool,
    pub wave: Option<Vec<String>>,
    pub admissions: Option<BTreeMap<String, Admission>>,
    pub password: Option<SecretString>,
    pub run_id: Option<String>,
    pub key: Option<String>,
    pub connection: u32,
}

/// Its options and documentation.
pub static SPEC: Spec = TABLE.as_sent();

const TABLE: Spec = Spec {
    options: OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "The plan then has only those jobs that can be foretold, and none of them changes anything.",
    ],
    supports_diff: true,
    examples: EXAMPLES,
    returns: RETURNS,
    notes: &[ROOT],
    seealso: &[SeeAlso::Module(
        "sddc.pve.pve_cluster_plan_info",
        "Decides who creates the cluster and who joins it.",
    )],
    author: AUTHOR,
    ..Spec::new(
        "pve_site",
        "Run one step of the roles cluster and node_prepare",
        &[
            "The step V(plan) makes one document of the facts and variables of all nodes: who acts, in which order, with which \
             arguments and deadlines. In every other step a node does its part of it, by calling other modules of this collection.",
            "Every playbook begins with the step V(begin), which reaches no host: the controller warns of misspelt variables, and \
             fails if O(node_groups) leaves no node to work on.",
            "For these two roles and the collection's playbooks only: options and results may change in any release. In a role of your own, use the other modules.",
        ],
    )
};

const OPTIONS: &[Opt] = &[
    Opt::new("step", Kind::Str, &["The step."]).required().choices(&[
        "begin",
        "look",
        "plan",
        "disarm",
        "settle",
        "arm",
        "check",
        "judge",
        "prepare",
        "return",
        "claim",
        "measure",
        "recheck",
        "create",
        "admit",
        "join",
        "close",
        "release",
        "keep",
        "trust",
        "validate",
        "compare",
        "summarise",
    ]),
    Opt::new(
        "node_groups",
        Kind::List,
        &["For the step V(begin): the groups of nodes that the inventory names."],
    )
    .elements(Kind::Str),
    Opt::new("plan", Kind::Dict, &["RV(document) of the latest plan."]),
    Opt::new("hosts", Kind::List, &["For a plan: as O(sddc.pve.pve_inventory_info#module:hosts)."])
        .elements(Kind::Dict),
    Opt::new("script_mark", Kind::Str, &["For a look: the file that says that the user's script has run."]),
    Opt::new("is_local", Kind::Bool, &["For a look: Ansible runs on the node itself."]).default("false"),
    Opt::new("is_prepared", Kind::Bool, &["For a look: the role C(node_prepare) has run before."])
        .default("false"),
    Opt::new("wave", Kind::List, &["Names of the nodes that join now."]).elements(Kind::Str),
    Opt::new("admissions", Kind::Dict, &["RV(share) of the step V(admit)."]),
    Opt::new("password", Kind::Str, &["Root's password on the member, for a join that needs it."]).no_log(),
    Opt::new(
        "roles",
        Kind::List,
        &["The controller checks the variables of these roles, and sends them as O(variables)."],
    )
    .elements(Kind::Str),
    Opt::new(
        "after",
        Kind::Str,
        &["The controller sends what each host has registered by this name as O(results)."],
    ),
    Opt::new("logs_in", Kind::Bool, &["The controller sends C(pve_join_password) as O(password)."])
        .default("false"),
    Opt::new("reconnect", Kind::Bool, &["The controller opens a new connection for this step."])
        .default("false"),
    Opt::new("variables", Kind::Dict, &["Set by the controller: see O(roles)."]),
    Opt::new("results", Kind::Dict, &["Set by the controller: see O(after)."]),
    Opt::new("host", Kind::Str, &["Set by the controller: the inventory name of the host."]),
    Opt::new("run_id", Kind::Str, &["Set by the controller: the name under which this run claims nodes."]),
    Opt::new("key", Kind::Str, &["Set by the controller: the key of this run's link probe."]).no_log(),
    Opt::new(
        "connection",
        Kind::Int,
        &["Set by the controller: how many new connections this step has asked for."],
    )
    .default("0"),
];

const EXAMPLES: &str = r#"- name: Gather the facts of the nodes for a plan
  sddc.pve.pve_site:
    step: look
  register: look
"#;

const RETURNS: &[Ret] = &[
    Ret::new("document", Kind::Str, &["The plan, as JSON."])
        .returned("by steps that make or change the plan"),
    Ret::new("phase", Kind::Str, &["What is next: V(resume), V(ready), V(form), V(sources) or V(keep)."])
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
