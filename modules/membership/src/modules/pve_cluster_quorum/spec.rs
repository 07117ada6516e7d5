//! The table of `pve_cluster_quorum`.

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
    /// Names of the members that are gone for good.
    pub gone: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for this node's part.
    #[option(default = 180, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Refuses as a real run does, and shows corosync.conf as it would be."],
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("survivors", Kind::List, &["Names of the nodes that the cluster lists afterwards."])
            .elements(Kind::Str),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Run it on every survivor, first in check mode: each tries the addresses of those that are gone.",
        "B(A node that is only cut off looks the same.) If it runs on, both parts start the same guests.",
        "The files of those nodes stay in C(/etc/pve/nodes), with the configuration of their guests. A quorum device is taken out.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_cluster_member", "Removes a node while there is quorum.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    version_added: "1.1.0",
    ..Spec::new(
        "pve_cluster_quorum",
        "Give the survivors of a Proxmox VE cluster their quorum back",
        &[
            "Takes members that are gone for good out of a cluster that has no quorum without them. It refuses if one of them \
           answers, or if another member does not.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Gather the facts of the survivor
  sddc.pve.pve_cluster_info:
  register: node

- name: Go on without the two others
  sddc.pve.pve_cluster_quorum:
    cluster_name: sddc-cluster
    nodes:
      - name: node1
        address: 10.10.1.21
        info: "{{ hostvars['node1'].node.info }}"
    gone: [node2, node3]
"#;
