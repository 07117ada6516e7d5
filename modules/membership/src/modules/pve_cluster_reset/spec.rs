//! Options, return values and documentation of `pve_cluster_reset`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use module_support::limits;
use module_support::session::SessionOutput;
use module_support::shared_spec::{REQUIRES_ROOT, TIMEOUT_RANGE};
use serde::Deserialize;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// Name of the cluster that this node should leave. The module refuses to leave any other cluster.
    pub confirm: String,
    /// V(node) refuses the reset while other members are online, because they would still count this node's vote.
    ///
    /// V(leaving) declares that a member removes this node from the cluster immediately afterwards, with
    /// M(sddc.pve.pve_cluster_member). The reset is refused if the other members would have no quorum in the meantime.
    ///
    /// V(cluster) declares that every member is being reset, so the state of the other members is not checked.
    #[option(default = "node")]
    pub scope: Scope,
    /// IDs of the guests that are allowed on this node. They stay on it and keep running. The module refuses to reset a
    /// node that has any other guest.
    ///
    /// This includes guests whose configuration is stored under a former name of this node. They are moved to its
    /// current name.
    ///
    /// With O(scope=cluster), it also includes guests of nodes that are offline or not in corosync.conf. Their
    /// configuration is deleted, and remains only in the backup copy.
    #[option(default = [], max_items = limits::GUESTS)]
    pub guests: Vec<u32>,
    /// IDs of the guests that the caller moves to other nodes first. Used only in check mode.
    #[option(internal, default = [], max_items = limits::GUESTS)]
    pub moving_guests: Vec<u32>,
    /// Checks to ignore.
    ///
    /// V(ceph-services): this node has Ceph daemons, which the cluster could no longer manage.
    ///
    /// V(shared-storages): a guest in O(guests) would lose a disk on a storage that the other nodes continue to use. If
    /// this is ignored, the node keeps all shared storages, but no longer shares locks with the cluster. That is
    /// harmless if it rejoins immediately. With O(scope=cluster), every node keeps the storages, with a warning.
    ///
    /// V(ha-active), in check mode only: HA is active, but will be disarmed with M(sddc.pve.pve_ha_disarm) before the
    /// reset.
    #[option(choices = ["ceph-services", "shared-storages", "ha-active"], default = [])]
    pub ignore: Vec<String>,
    /// Timeout for the whole operation, in seconds. Completed steps are not rolled back, and the next run resumes the
    /// operation.
    #[option(default = 180, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// Which nodes are being reset, and what happens to the rest of the cluster.
#[derive(Clone, Copy, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Scope {
    Node,
    Leaving,
    Cluster,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// Name of this node.
    pub node: String,
    /// Name of the cluster that the node left.
    #[result(returned = "when the node left a cluster")]
    pub cluster: Option<String>,
    /// Members that are online, including this node.
    #[result(returned = "in check mode, on a member", sample = ["node1", "node2"])]
    pub members: Option<Vec<String>>,
    /// Path, on this node, of a backup copy of /etc/pve from before the reset. Only root can read it. It contains the
    /// cluster's keys. The ten newest copies are kept.
    #[result(returned = "when the node left a cluster")]
    pub copy: Option<String>,
    /// SHA-256 fingerprint of the certificate that the node's API serves.
    #[result(returned = "when the node is not in a cluster afterwards")]
    pub fingerprint: Option<String>,
}

/// The module's specification, from which its documentation is generated.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Runs all checks, and shows the configuration that would be removed."],
    supports_diff: true,
    examples: EXAMPLES,
    notes: &[
        "Follows the procedure in pvecm(1) for separating a node without reinstalling, and removes what that \
         procedure leaves behind: the cluster's CA and keys, and the files, SSH keys and host keys of the other \
         nodes.",
        "Guests and their HA resources, local storages, users, C(datacenter.cfg) and a custom certificate \
         (C(pveproxy-ssl.pem)) are kept. HA rules and groups, and the HA resources of other nodes' guests, are \
         removed.",
        "With O(scope=leaving) and O(scope=node), the storages that the other nodes continue to use (NFS, CIFS, \
         iSCSI, PBS and other shared storages) are removed from the node and unmounted. The cluster's own storage \
         list is not changed.",
        "With O(scope=leaving), a node that has neither Ceph daemons nor guests loses its access to the cluster's \
         Ceph: the storages, C(ceph.conf) and the keys.",
        "Runs as a transient systemd unit with a journal in C(/var/lib/sddc-pve/operations). A reset is never rolled \
         back: the next run resumes an interrupted reset.",
        "The reset is refused while HA is active, because the node would be fenced when it loses quorum. It is also \
         refused while a task such as a backup is running on a quorate node.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_member", "Removes a node from its cluster."),
        SeeAlso::Module("sddc.pve.pve_cluster_join", "Makes the node a member again."),
        SeeAlso::Link(
            "pvecm(1)",
            "https://pve.proxmox.com/pve-docs/pvecm.1.html",
            "Separate a node without reinstalling.",
        ),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_cluster_reset",
        "Separate a Proxmox VE node from its cluster",
        &[
            "Separates this node from its cluster, and leaves it ready to create or join a cluster immediately, with \
             the same name and address.",
            "A node that is not in a cluster and has no leftovers from one is not changed.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Dissolve the whole cluster
  sddc.pve.pve_cluster_reset:
    confirm: prod
    scope: cluster
"#;
