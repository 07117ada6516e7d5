//! The table of `pve_cluster_reset`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Choices, Kind, Options, Ret, SeeAlso, Spec};
use module_support::limits;
use module_support::shared_spec::{
    ATTACHED, AUTHOR, ELAPSED, FINGERPRINT, MSG, OPERATION, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS,
};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// Name of the cluster that this node should leave. Anything else is refused.
    pub confirm: String,
    /// V(node) refuses while other members are online: they would still count the vote of this node.
    ///
    /// V(leaving) says that a member removes this node from the cluster right after, with M(sddc.pve.pve_cluster_member).
    /// It refuses where the others would be without quorum meanwhile.
    ///
    /// V(cluster) says that every member is reset, and asks nothing of the others.
    #[option(default = "node")]
    pub scope: Scope,
    /// IDs of the guests that may be on this node. They stay and keep running; other guests make the module refuse.
    ///
    /// A guest whose configuration is under a former name of this node counts, and is moved to the present one.
    ///
    /// With O(scope=cluster), also those below the name of a node that is off or that the cluster does not list: their
    /// configuration goes, and only the copy has it.
    #[option(default = [], most = limits::GUESTS)]
    pub guests: Vec<u32>,
    /// Refusals to ignore.
    ///
    /// V(ceph-services): Ceph has daemons on this node, and the cluster can't manage them any more.
    ///
    /// V(shared-storages): a guest in O(guests) has a disk on a storage that the other nodes keep using, and would lose
    /// it. Ignored, this node keeps all shared storages, without common locks. Where it joins the cluster again at once,
    /// that harms nobody. With O(scope=cluster) every node keeps them, with a warning.
    ///
    /// V(ha-active), in check mode only: high availability is active, and M(sddc.pve.pve_ha_disarm) disarms it before
    /// this is done.
    #[option(choices = ["ceph-services", "shared-storages", "ha-active"], default = [])]
    pub ignore: Vec<String>,
    /// Seconds for the whole operation. What is done by then stays done; a rerun continues.
    #[option(default = 180, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// What is taken apart.
#[derive(Clone, Copy, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Scope {
    Node,
    Leaving,
    Cluster,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Runs all checks, and shows the configuration that would be removed."],
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("node", Kind::Str, &["Name of this node."]),
        Ret::new("cluster", Kind::Str, &["Name of the cluster that it left."]).returned("when it left one"),
        Ret::new("members", Kind::List, &["Members that are online, this one included."])
            .elements(Kind::Str)
            .sample(r#"["node1", "node2"]"#)
            .returned("in check mode, on a member"),
        Ret::new(
            "copy",
            Kind::Str,
            &["Path on this node of a copy of /etc/pve from before, for root only. It holds the cluster's keys. The newest \
               ten copies stay."],
        )
        .returned("when it left a cluster"),
        FINGERPRINT,
        ATTACHED,
        OPERATION,
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Does what pvecm(1) describes as separating a node without reinstalling, and removes what that leaves behind: \
         the certificate authority and keys of the cluster, files, ssh keys and host keys of the other nodes.",
        "Guests with their HA resources, local storages, users and C(datacenter.cfg) stay. A custom certificate \
         (C(pveproxy-ssl.pem)) stays. HA rules and groups, and HA resources of other nodes' guests, go.",
        "With O(scope=leaving) and O(scope=node), the node loses the storages that the other nodes keep using (NFS, CIFS, \
         iSCSI, PBS and others that are shared), and what is mounted of them. The cluster's own list stays as it is.",
        "With O(scope=leaving), a node without any part of Ceph and without guests loses its access to the cluster's Ceph: storages, \
         C(ceph.conf) and keys.",
        "Runs as a transient systemd unit with a journal in C(/var/lib/sddc-pve/operations). Nothing of it is undone: one \
         that was interrupted is continued by the next run.",
        "Refuses while high availability is active, since losing quorum would fence the node.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_member", "Removes a node from its cluster."),
        SeeAlso::Module("sddc.pve.pve_cluster_join", "Makes the node a member again."),
        SeeAlso::Link("pvecm(1)", "https://pve.proxmox.com/pve-docs/pvecm.1.html", "Separate a node without reinstalling."),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_cluster_reset",
        "Separate a Proxmox VE node from its cluster",
        &[
            "Takes this node out of its cluster and leaves it as one that can create or join a cluster at once, under \
             the same name and address.",
            "A node that is not in a cluster and has no traces of one is left as it is.",
        ],
    )
};

const EXAMPLES: &str = r"- name: Take the whole cluster apart
  sddc.pve.pve_cluster_reset:
    confirm: sddc-cluster
    scope: cluster

- name: Clean a node that was removed from its cluster while it was off
  sddc.pve.pve_cluster_reset:
    confirm: sddc-cluster
";
