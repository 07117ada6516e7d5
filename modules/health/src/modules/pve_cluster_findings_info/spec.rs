//! The table of `pve_cluster_findings_info`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use std::collections::BTreeMap;

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use formats::finding::Finding;
use membership::modules::pve_inventory_info::spec::HostEntry;
use module_support::limits;
use module_support::shared_spec::{AUTHOR, CLUSTER_NAME, MSG, REQUIRES_ROOT, TIMEOUT_RANGE};
use serde::Deserialize;

use crate::validate::View;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The hosts of the inventory group, as M(sddc.pve.pve_inventory_info) takes them.
    #[option(most = limits::NODES)]
    pub hosts: Vec<HostEntry>,
    /// What M(sddc.pve.pve_cluster_validate) returned with O(sddc.pve.pve_cluster_validate#module:report_only) on each
    /// host, by its name in the inventory: C(checks), C(view), C(ok) and C(msg). Of a host that did not answer, C(msg)
    /// says why. A host that is missing here was outside of C(--limit).
    pub seen: BTreeMap<String, Reported>,
    /// Findings that are accepted, by id. They are silent, with what follows from them, except for lost quorum and data
    /// of Ceph that can't be used.
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// Return what is wrong instead of failing for it.
    #[option(default = false)]
    pub report_only: bool,
    /// Seconds within which the members must agree.
    #[option(default = 5, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// What came of looking at a host.
#[derive(Clone, Deserialize, Default)]
#[serde(default)]
pub struct Reported {
    pub checks: Vec<Finding>,
    pub view: Option<View>,
    pub ok: bool,
    pub msg: String,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reads only, so check mode makes no difference."],
    examples: EXAMPLES,
    returns: &[
        Ret::new("ok", Kind::Bool, &["Whether nothing is wrong except for warnings."]),
        Ret::new(
            "findings",
            Kind::List,
            &["What is wrong: causes only, errors before warnings, each once."],
        )
        .elements(Kind::Dict)
        .contains(&[
            Ret::new(
                "id",
                Kind::Str,
                &["The check that found it; V(node-off), V(node-unreachable) or V(not-proven) where it takes all nodes to see it."],
            ),
            Ret::new("severity", Kind::Str, &["V(error), V(warning) or V(info)."]),
            Ret::new("finding", Kind::Str, &["What is wrong."]),
            Ret::new("hint", Kind::Str, &["What to do about it."]),
            Ret::new("seen_by", Kind::List, &["The nodes that see it."]).elements(Kind::Str),
            Ret::new("follows", Kind::List, &["What is only wrong because of it, in the same form."])
                .elements(Kind::Dict),
        ]),
        Ret::new("checks", Kind::Dict, &["All checks of each node, by its name."]),
        Ret::new("passed", Kind::List, &["Nodes that answered, and failed no check but for warnings."]).elements(Kind::Str),
        Ret::new("shown", Kind::Str, &["The lines that are shown on the screen."]),
        Ret::new("nodes", Kind::List, &["As M(sddc.pve.pve_inventory_info) returns it."]).elements(Kind::Dict),
        Ret::new("node_of", Kind::Dict, &["As M(sddc.pve.pve_inventory_info) returns it."]),
        Ret::new("name_of", Kind::Dict, &["As M(sddc.pve.pve_inventory_info) returns it."]),
        Ret::new("host_of", Kind::Dict, &["As M(sddc.pve.pve_inventory_info) returns it."]),
        MSG,
    ],
    notes: &[
        "A failure has its reasons on the screen above it, and C(msg) alone as a result.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_validate", "Runs the checks, on every member."),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    former_name: Some("pve_cluster_findings"),
    ..Spec::new(
        "pve_cluster_findings_info",
        "Report what is wrong with a Proxmox VE cluster, causes first",
        &[
            "Takes what every node found, compares on one member what they see, and reports each cause once: with \
             the nodes that see it, what to do, and what follows from it. So a node without power is one finding, \
             and not one for each of its links, monitors and disks.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Check the cluster from every node
  sddc.pve.pve_cluster_validate:
    cluster_name: sddc-cluster
    report_only: true
  register: look
  ignore_unreachable: true

- name: Report what is wrong
  sddc.pve.pve_cluster_findings_info:
    cluster_name: sddc-cluster
    hosts:
      - host: node1
        info: "{{ hostvars['node1'].look.info | default(omit) }}"
      - host: node2
        info: "{{ hostvars['node2'].look.info | default(omit) }}"
    seen:
      node1: "{{ hostvars['node1'].look | dict2items | selectattr('key', 'in', ['checks', 'view', 'ok', 'msg']) | items2dict }}"
      node2: "{{ hostvars['node2'].look | dict2items | selectattr('key', 'in', ['checks', 'view', 'ok', 'msg']) | items2dict }}"
  run_once: true
"#;
