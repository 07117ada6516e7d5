//! The options, return values and documentation of `pve_ha`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Kind, Opt, Options, Returns, SeeAlso, Spec};
use formats::finding::Finding;
use formats::ha_config::DesiredRule;
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, NODE, REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::forecast::HaChange;
use crate::replication::first_copy::Waiting;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The guests to manage. Each is either a resource ID such as V(vm:100) or V(ct:101), or a mapping with C(name) and
    /// any of C(state), C(max_restart) (the number of restart attempts on a node), C(max_relocate) (the number of other
    /// nodes to try after that), C(failback) (whether the guest returns to a preferred node) and C(comment).
    ///
    /// C(state) is V(started), V(stopped), V(disabled), V(ignored) or V(absent). V(absent) removes the guest from HA
    /// without stopping it. Omitted settings are left unchanged, or take the Proxmox VE default for a new resource.
    #[option(default = [], max_items = limits::GUESTS)]
    pub resources: Vec<Value>,
    /// The HA rules. Each is either a node affinity rule with O(rules[].nodes), or a resource affinity rule with
    /// O(rules[].affinity).
    #[option(options = RULE, default = [])]
    pub rules: Vec<DesiredRule>,
    /// What happens to the resources of a node that is shut down or rebooted (C(datacenter.cfg)).
    #[option(choices = ["freeze", "failover", "conditional", "migrate"])]
    pub shutdown_policy: Option<String>,
    /// Whether each HA guest on local ZFS gets a replication job to every node on which HA may start it. This includes
    /// resources that are not in O(resources). The module waits for the first copy before it changes the HA configuration.
    /// Existing jobs keep their settings, and one that has failed is retried and waited for. If a guest's copy fails, the
    /// module makes the changes that do not depend on that guest, and then fails.
    #[option(default = false, version_added = "1.3.0")]
    pub replicate: bool,
    /// The schedule of new replication jobs, as a calendar event.
    #[option(default = "*/15", version_added = "1.3.0")]
    pub replication_schedule: String,
    /// The rate limit of new replication jobs, in megabytes per second. By default there is none.
    #[option(range = 1..=1_000_000, version_added = "1.3.0")]
    pub replication_rate: Option<u32>,
    /// All nodes with their facts, which show whether each node was reachable and what capacity it has for guests.
    #[option(options = &NODE, default = [], max_items = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// The IDs of checks whose failure is ignored.
    #[option(choices = [
        "ha-nodes", "ha-votes", "ha-links", "ha-networks", "ha-timeouts", "ha-services", "ha-rules",
        "ha-guests", "ha-memory", "ha-mail",
    ])]
    #[option(default = [])]
    pub ignore: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout in seconds for all changes. Each change takes one or two seconds. The first copy of a guest may take
    /// longer, but not go without progress for this long.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
    /// Seconds after which an interim result is returned. The action plugin shows it as progress.
    #[option(internal, range = TIMEOUT_RANGE)]
    pub interim: Option<u64>,
    /// The state returned by the previous interim result.
    #[option(internal, kind = Dict)]
    pub resume: Option<Resume>,
}

/// State that lets the next call continue to wait for replication.
#[derive(Clone, Default, Deserialize, Serialize)]
pub struct Resume {
    /// The changes that the first call has planned.
    pub did: Vec<String>,
    /// The progress and the failures so far.
    pub waiting: Waiting,
    /// The changes that have been made, for the message of a failure.
    pub done: Vec<String>,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The changes that were made, or would be made in check mode, one per line.
    #[result(returned = "success")]
    #[result(
        sample = r#"["add vm:100 with max_restart 2", "add rule near: vm:100 preferably on node1:2, node2"]"#
    )]
    pub did: Option<Vec<String>>,
    /// Whether a change gives HA another guest to recover, or adds or alters a rule.
    #[result(returned = "success")]
    pub extends: Option<bool>,
    /// The result of every check.
    pub checks: Vec<Finding>,
    /// The problems that prevent HA from working, each with its remedy.
    #[result(sample = [])]
    pub refusals: Vec<String>,
    /// How much data a failover can lose, according to the longest interval of a replication job.
    #[result(returned = "if an HA guest is replicated", version_added = "1.3.0")]
    #[result(sample = "a failover can lose 15 minutes of data, plus the duration of one replication run")]
    pub data_loss: Option<String>,
    /// The validated request, for the forecast.
    #[result(internal, kind = Dict, returned = "success")]
    pub change: Option<HaChange>,
    /// The value of O(resume) for the next call.
    #[result(internal, kind = Dict, returned = "in an interim result")]
    pub resume: Option<Resume>,
}

const RULE: &[Opt] = &[
    Opt::new("name", Kind::Str, &["The name of the rule."]).required(),
    Opt::new("resources", Kind::List, &["The resources to which the rule applies."]).elements(Kind::Str).default("[]"),
    Opt::new("nodes", Kind::List, &[
        "The nodes on which the resources should run. If priorities are given, as in V(node1:2), the online node \
         with the highest priority is used.",
    ])
    .elements(Kind::Str)
    .default("[]"),
    Opt::new("strict", Kind::Bool, &["Whether the resources are restricted to these nodes. If so, they are stopped when none of O(rules[].nodes) \
         is online."])
        .default("false"),
    Opt::new("affinity", Kind::Str, &["V(positive) keeps the resources on the same node, and V(negative) keeps them on separate nodes.",
        "In combination with O(rules[].nodes), V(negative) specifies nodes to avoid. This requires pve-manager 9.2.6 \
         or later."])
        .choices(&["positive", "negative"]),
    Opt::new("comment", Kind::Str, &["A single-line comment. An empty string removes the comment."]),
    Opt::new("state", Kind::Str, &["Whether the rule should exist."]).default_text("present").choices(&["present", "absent"]),
];

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Runs all checks and reports what would be changed."],
    supports_diff: true,
    examples: EXAMPLES,
    notes: &[
        "Resources and rules that are not specified are left unchanged.",
        "A node with active resources fences itself when it loses quorum, so nothing is enabled if a check fails. If \
         resources and rules are only removed, or nothing needs to change, failed checks are reported as warnings.",
        "Each node checks its own services, links and mail program. Run the module in check mode on every member \
         first, as the role C(sddc.pve.ha) does.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_validate", "Runs the same checks on a cluster that uses HA."),
        SeeAlso::Module("sddc.pve.pve_maintenance", "Takes a node out of service."),
        SeeAlso::Link(
            "ha-manager(1)",
            "https://pve.proxmox.com/pve-docs/ha-manager.1.html",
            "High availability in Proxmox VE.",
        ),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_ha",
        "Manage high availability for guests of a Proxmox VE cluster",
        &[
            "Adds, changes and removes high availability (HA) resources and rules, and sets what happens to the \
             resources when a node is shut down.",
            "Checks whether HA would work before applying the changes, and changes nothing if a check fails.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Recover guests on another node if their node fails
  sddc.pve.pve_ha:
    cluster_name: prod
    resources:
      - ct:100
      - name: ct:101
        max_restart: 2
        comment: the name server
    rules:
      - name: near-the-disks
        resources: [ct:100]
        nodes: [node1:2, node2]
  run_once: true
"#;
