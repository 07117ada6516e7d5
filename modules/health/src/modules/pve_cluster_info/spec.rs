//! The options, return values and documentation of `pve_cluster_info`.

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formats::facts::NodeFacts;
use module_support::shared_spec::{REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// Also return the round-trip time of each link, which corosync measures continuously. This runs one more short
    /// command.
    #[option(default = false)]
    pub link_latency: bool,
    /// Whether to gather RV(info.storages), RV(info.stale_replicas) and RV(info.zfs_problems), which takes a second or more.
    #[option(default = false)]
    pub storages: bool,
    /// Timeout for each command, in seconds. On a healthy node, a command takes a few hundredths of a second. A command
    /// that times out is reported in a warning and in C(info.problems), and the remaining facts are still returned.
    #[option(default = 10, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// All facts. Every key is always present, and unknown values are C(null).
    pub info: NodeFacts,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The module is read-only, so it behaves the same in check mode."],
    examples: EXAMPLES,
    notes: &[
        "The module uses neither C(pvesh) nor C(pvecm), which take a second or two each. Its sources are \
         C(/etc/pve/corosync.conf), C(/etc/pve/.members) and C(/etc/pve/.vmlist) (written by C(src/pmxcfs/status.c) \
         in pve-cluster), C(/etc/corosync), the certificates, C(corosync-quorumtool -s), C(corosync-cfgtool -s), \
         C(corosync-cmapctl), C(systemctl show), C(ip -json address), C(getent) and dpkg's status \
         file.",
        "The module never fails on a healthy node, whether or not the node is in a cluster.",
        "The module does not read any secrets.",
    ],
    seealso: &[
        SeeAlso::Module(
            "sddc.pve.pve_cluster_validate",
            "Checks the health of a cluster instead of describing it.",
        ),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_cluster_info",
        "Gather facts about a Proxmox VE node and its cluster",
        &[
            "Returns the state of a node (not installed, standalone, standalone with leftovers from an earlier \
             cluster, member, or member without quorum) and its view of the cluster: nodes, votes, links, \
             certificates, host keys, guests, HA and services.",
            "A run takes about 50 milliseconds.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Gather the facts of a node
  sddc.pve.pve_cluster_info:
  register: node

- name: Stop unless the node is a member with quorum
  ansible.builtin.assert:
    that: node.info.state == 'member'
    fail_msg: "{{ node.msg }}"

- name: Show the nodes that are online
  ansible.builtin.debug:
    msg: "{{ node.info.cluster.nodes | selectattr('online') | map(attribute='name') | list }}"
  when: node.info.cluster is not none

- name: Gather the links with their round-trip times
  sddc.pve.pve_cluster_info:
    link_latency: true
  register: node
"#;
