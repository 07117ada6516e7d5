//! The table of `pve_ha`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Opt, Options, Ret, SeeAlso, Spec};
use formats::ha_config::DesiredRule;
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{
    AUDIT, AUTHOR, CHECKS, CLUSTER_NAME, ELAPSED, MSG, NODE, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS,
};
use serde::Deserialize;
use serde_json::Value;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// Guests, each by its name as in V(vm:100) or V(ct:101), or as a mapping of C(name) and any of C(state),
    /// C(max_restart) (starts that may fail on a node), C(max_relocate) (nodes that are tried then), C(failback) (whether
    /// it goes back to a node that it prefers) and C(comment).
    ///
    /// C(state) is V(started), V(stopped), V(disabled), V(ignored), or V(absent): high availability does not know the
    /// guest, which keeps running. What is not given stays, or is what Proxmox VE takes for a new one.
    #[option(default = [], most = limits::GUESTS)]
    pub resources: Vec<Value>,
    /// Rules, either about O(rules[].nodes) or with an O(rules[].affinity).
    #[option(options = RULE, default = [])]
    pub rules: Vec<DesiredRule>,
    /// What happens to the resources of a node that is shut down or rebooted (C(datacenter.cfg)).
    #[option(choices = ["freeze", "failover", "conditional", "migrate"])]
    pub shutdown_policy: Option<String>,
    /// All nodes with their facts, which say who could be reached, and what each has for guests.
    #[option(options = &NODE, default = [], most = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// Checks that may fail, by id.
    #[option(choices = [
        "ha-nodes", "ha-votes", "ha-links", "ha-networks", "ha-timeouts", "ha-services", "ha-rules",
        "ha-guests", "ha-memory", "ha-mail",
    ])]
    #[option(default = [])]
    pub ignore: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for all changes. Each takes one or two.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const RULE: &[Opt] = &[
    Opt::new("name", Kind::Str, &["Name of the rule."]).required(),
    Opt::new("resources", Kind::List, &["Resources that it is about."]).elements(Kind::Str).default("[]"),
    Opt::new("nodes", Kind::List, &[
        "Nodes on which the resources should run. With a priority, as in V(node1:2), the highest one that is online is taken.",
    ])
    .elements(Kind::Str)
    .default("[]"),
    Opt::new("strict", Kind::Bool, &["Whether the resources may run on no other node. They stop where none of O(rules[].nodes) is online."])
        .default("false"),
    Opt::new("affinity", Kind::Str, &["V(positive) keeps the resources on one node, V(negative) each on a node of its own.",
        "Beside O(rules[].nodes), V(negative) makes them the nodes to avoid. That needs pve-manager 9.2.6."])
        .choices(&["positive", "negative"]),
    Opt::new("comment", Kind::Str, &["A line of text. An empty one removes it."]),
    Opt::new("state", Kind::Str, &["Whether there is such a rule."]).default_text("present").choices(&["present", "absent"]),
];

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Runs all checks, and says what would be changed."],
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("did", Kind::List, &["What was changed, or would be in check mode, one line each."])
            .elements(Kind::Str)
            .sample(
                r#"["add vm:100 with max_restart 2", "add rule near: vm:100 preferably on node1:2, node2"]"#,
            ),
        CHECKS,
        Ret::new("refusals", Kind::List, &["What prevents high availability from working, with the remedy."])
            .elements(Kind::Str)
            .sample("[]"),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Resources and rules that are not named stay as they are.",
        "A node with active resources resets itself when it loses quorum. So nothing is switched on where a check \
         fails. Where resources and rules are only removed, or nothing is to be changed, failed checks are warnings.",
        "Each node checks its own services, links and mail program: run this in check mode on every member first, as the role \
         C(sddc.pve.ha) does.",
    ],
    seealso: &[
        SeeAlso::Module(
            "sddc.pve.pve_cluster_validate",
            "Runs the same checks of a cluster that has high availability.",
        ),
        SeeAlso::Module("sddc.pve.pve_maintenance", "Takes a node out of service."),
        SeeAlso::Link(
            "ha-manager(1)",
            "https://pve.proxmox.com/pve-docs/ha-manager.1.html",
            "High availability of Proxmox VE.",
        ),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_ha",
        "Manage high availability for guests of a Proxmox VE cluster",
        &[
            "Adds, changes and removes resources and rules of high availability, and sets what happens to them when \
             a node is shut down.",
            "Checks first whether high availability would work, and changes nothing where it would not.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Start guests on another node when theirs fails
  sddc.pve.pve_ha:
    cluster_name: sddc-cluster
    resources:
      - vm:100
      - name: ct:101
        max_restart: 2
        comment: the name server
    rules:
      - name: near-the-disks
        resources: [vm:100]
        nodes: [node1:2, node2]
      - name: apart
        resources: [ct:101, vm:102]
        affinity: negative
        state: absent
  run_once: true
"#;
