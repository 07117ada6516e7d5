//! The options, return values and documentation of `pve_cluster_trust`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, NODE, REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;

use crate::trust::Request;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The nodes of the cluster, with their facts. The host keys in these facts are obtained over the already trusted
    /// connection to each node. Entries for a member whose facts are not given are left unchanged.
    #[option(options = &NODE, max_items = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// A certificate that expires within this many days is renewed. Proxmox VE issues certificates that are valid for
    /// 730 days.
    #[option(default = 30, range = 0..=700)]
    pub renew_days: u32,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout for the whole run, in seconds.
    #[option(default = 120, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

impl From<Args> for Request {
    fn from(args: Args) -> Self {
        Self { cluster_name: args.cluster_name, nodes: args.nodes, renew_days: args.renew_days }
    }
}

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The problems that were repaired, or would be repaired in check mode.
    #[result(sample = ["/root/.ssh/known_hosts line 3: wrong ssh-ed25519 key for pve2"])]
    pub mended: Vec<String>,
    /// Problems that the module does not repair and that you should review, such as keys of nodes that have left the
    /// cluster. Each is also reported as a warning.
    pub notes: Vec<String>,
    /// The members whose host keys were not given.
    pub unverified: Vec<String>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    supports_diff: true,
    check_mode_details: &["Reports what would be repaired and shows the diff. Does not take the lock."],
    notes: &[
        "B(Known hosts:) The module checks C(/etc/pve/priv/known_hosts), C(ssh_known_hosts) and C(ssh_known_hosts2) \
         in C(/etc/ssh), C(known_hosts) and C(known_hosts2) in C(/root/.ssh), and \
         C(/etc/pve/nodes/NODE/ssh_known_hosts). A wrong key under a member's exact name or address, including hashed \
         entries, is replaced with the member's actual key. Patterns, markers, other ports, key types that the member \
         does not use, and all other lines are preserved byte for byte.",
        "B(Root's keys:) The module runs C(pvecm updatecerts) to ensure that C(/root/.ssh/authorized_keys) is a \
         symlink into C(/etc/pve), that root's key is among the cluster's keys, and that the host key is published \
         for the other nodes. Keys that were only authorised on this node remain valid here and are not shared with \
         the cluster. Keys of nodes that have left are reported but never removed. A cloud-init line (C(Please login \
         as the user …)) is removed from the shared keys if the node's own C(/root/.ssh/authorized_keys2) \
         authorises the same key for root, because sshd uses the first line that matches a key. Other forced commands \
         for such a key are reported.",
        "B(Certificate:) The module runs C(pvecm updatecerts --force) if the node's certificate is missing, \
         unreadable, expired or about to expire, or has the wrong key, name or CA. It does the same if the \
         certificate lacks the address that pmxcfs announces, unless the node has a custom certificate. It then \
         reloads pveproxy and verifies that the new certificate is served. An unreadable key is removed first. The certificates of other \
         nodes and C(pveproxy-ssl.pem) are never touched. If the cluster CA itself is missing or expires within two \
         weeks, the module fails and explains what to do.",
        "The module fails if the cluster has no quorum, because C(/etc/pve) is then read-only.",
        "Members are repaired one at a time, under a cluster-wide lock.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_info", "Gathers each node's host keys."),
        SeeAlso::Module("sddc.pve.pve_cluster_validate", "Reports wrong certificates and keys."),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_cluster_trust",
        "Repair host keys, root's keys and the certificate on a Proxmox VE cluster member",
        &[
            "Runs on each member of a quorate cluster. Finds entries that contradict the members' actual host keys, \
             for example after a reinstallation, and repairs those that match a member's exact name or address.",
            "Sets up root's shared keys in the same way as Proxmox VE, and renews the node's certificate if it is \
             unusable.",
            "If the comment of root's key is not C(root@NODE), records the key's fingerprint in the cluster, so that the \
             key can be revoked when the node is lost or reinstalled.",
        ],
    )
}
.strip_docs();
