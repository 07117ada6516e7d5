//! The table of `pve_cluster_recover`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, NODE, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// All nodes of the cluster, with the facts of those that could be asked.
    #[option(options = &NODE, most = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// Carry out those remedies that are safe, on the node that this runs on: run it on every node. Without it nothing is
    /// changed.
    #[option(default = false)]
    pub apply: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for the remedies of this node.
    #[option(default = 180, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Says which remedies would be carried out on this node."],
    supports_diff: false,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("diagnoses", Kind::List, &["What is wrong with the cluster, in the order in which to repair it."])
            .elements(Kind::Dict)
            .contains(&[
                Ret::new(
                    "id",
                    Kind::Str,
                    &["V(unreachable), V(unknown-node), V(unfinished-operation), V(broken-configuration), V(other-cluster), \
                       V(address-not-local), V(remnants), V(two-quorate-parts), V(no-quorum), V(duplicate-nodeid), \
                       V(removed), V(not-reloaded), V(half-member), V(authkey-differs), V(older-configuration), V(service-down), V(cut-off) or \
                       V(incomplete-member)."],
                ),
                Ret::new("node", Kind::Str, &["The node; empty for the cluster as a whole."]),
                Ret::new("finding", Kind::Str, &["What is wrong."]),
                Ret::new("remedy", Kind::Str, &["What to do about it."]),
                Ret::new(
                    "action",
                    Kind::Str,
                    &["What does it: V(settle), V(adopt), V(reload), V(start) and V(restart) this module on the node, V(mend) \
                       M(sddc.pve.pve_cluster_trust) on the node, V(withdraw) M(sddc.pve.pve_cluster_member) on a member, \
                       V(person) nothing: somebody must decide."],
                ),
            ]),
        Ret::new("report", Kind::List, &["The same as a table: who sees whom, what is wrong, what to do."])
            .elements(Kind::Str),
        Ret::new("apply_on", Kind::List, &["Nodes on which O(apply) has anything to do."]).elements(Kind::Str),
        Ret::new("withdraw", Kind::List, &["Nodes that never came up and are to be removed."]).elements(Kind::Str),
        Ret::new("mend", Kind::List, &["Members without a certificate."]).elements(Kind::Str),
        Ret::new("member", Kind::Str, &["The member whose configuration counts; C(null) without one."]),
        Ret::new("applied", Kind::List, &["What was done on this node."]).elements(Kind::Str),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "A quorate member's configuration is authoritative. Where none is quorate, a newer corosync.conf is distributed only \
         when every node that it lists was asked: else the silent ones may be the cluster, and the others cut off.",
        "Nothing here lowers the votes that are expected, and no member is removed: M(sddc.pve.pve_cluster_quorum) does that on your word.",
        "A failed join with a duplicate node id that has cost quorum is taken out of corosync.conf, if every listed node was asked and \
         high availability is active on none.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_info", "Gathers what O(nodes[].info) takes."),
        SeeAlso::Module("sddc.pve.pve_cluster_validate", "Proves that the cluster is healthy again."),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_cluster_recover",
        "Diagnose a broken Proxmox VE cluster, and apply safe remedies",
        &[
            "Says from the facts of all nodes what is wrong with a cluster: who sees whom, configurations that differ, \
             missing quorum, joins that hang, half members, operations that were interrupted, services that are down.",
            "With O(apply=true) it finishes or undoes operations that were interrupted, gives nodes with an older \
             corosync.conf the cluster's, makes corosync read it again where it did not, and starts services. Whatever looks \
             the same as a partition is left to a person, with the commands.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Gather the facts of all nodes
  sddc.pve.pve_cluster_info:
  register: node

- name: Diagnose the cluster
  sddc.pve.pve_cluster_recover:
    cluster_name: sddc-cluster
    nodes:
      - name: node1
        address: 10.10.1.21
        info: "{{ hostvars['node1'].node.info | default(omit) }}"
      - name: node2
        address: 10.10.1.22
        info: "{{ hostvars['node2'].node.info | default(omit) }}"
  run_once: true
  register: diagnosis
"#;
