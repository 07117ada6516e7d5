//! The table of `pve_cluster_trust`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, NODE, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS};
use serde::Deserialize;

use crate::trust::Request;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The nodes of the cluster, with their facts: their host keys come over the connection to each node, which is
    /// trusted already. Nothing is changed about a member whose facts are not given.
    #[option(options = &NODE, most = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// A certificate that expires within this many days is renewed. Proxmox VE makes it for 730 days.
    #[option(default = 30, range = 0..=700)]
    pub renew_days: u32,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for everything.
    #[option(default = 120, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

impl From<Args> for Request {
    fn from(args: Args) -> Self {
        Self { cluster_name: args.cluster_name, nodes: args.nodes, renew_days: args.renew_days }
    }
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    supports_diff: true,
    check_mode_details: &["Says what would be repaired and shows the diff. Takes no lock."],
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("mended", Kind::List, &["What was wrong and is repaired now, or would be in check mode."])
            .elements(Kind::Str)
            .sample(r#"["/root/.ssh/known_hosts line 3: another ssh-ed25519 key of pve2"]"#),
        Ret::new(
            "notes",
            Kind::List,
            &["What somebody should look at and this module does not change, such as keys of nodes that left. Each is a \
               warning too."],
        )
        .elements(Kind::Str),
        Ret::new("unverified", Kind::List, &["Members whose host keys were not given."]).elements(Kind::Str),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "B(Known hosts:) C(/etc/pve/priv/known_hosts), C(ssh_known_hosts) and C(ssh_known_hosts2) in C(/etc/ssh), \
         C(known_hosts) and C(known_hosts2) in C(/root/.ssh), and C(/etc/pve/nodes/NODE/ssh_known_hosts). A key that is \
         listed under a member's exact name or address, hashed ones included, and that the member does not have, is replaced \
         by the one that it has. Patterns, markers, other ports, key types that the member has no key of, and all other \
         lines stay as they are, byte for byte.",
        "B(Root's keys:) C(/root/.ssh/authorized_keys) as a link into C(/etc/pve), root's key among the cluster's, \
         the host key where the other nodes look for it, by C(pvecm updatecerts). Keys that only this node \
         authorised stay valid here, and don't become the cluster's. Keys of nodes that left are reported, and never \
         removed. A line of cloud-init (C(Please login as the user …)) is taken out of the shared keys where the \
         same key lets root in by the node's own C(/root/.ssh/authorized_keys2): sshd takes the first line of a key. \
         Other commands of such a key are reported.",
        "B(Certificate:) C(pvecm updatecerts --force) where the node's own one is missing, unreadable, has expired \
         or soon will, or has another key, name or authority; then pveproxy is reloaded, and must show it. A key \
         that can't be read is removed before. Other nodes' certificates and C(pveproxy-ssl.pem) are never touched. \
         Where the cluster's authority itself is missing or expires within two weeks, the module fails and says what \
         to do.",
        "Fails without quorum: C(/etc/pve) can't be written then.",
        "Members are repaired one after the other, under a lock of the cluster.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_info", "Gathers each node's host keys."),
        SeeAlso::Module("sddc.pve.pve_cluster_validate", "Reports wrong certificates and keys."),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_cluster_trust",
        "Repair host keys, root's keys and the certificate of a member of a Proxmox VE cluster",
        &[
            "Runs on each member of a quorate cluster. Finds what contradicts the members' real host keys, as after \
             a reinstall, and repairs it by exact name and address.",
            "Sets up root's shared keys as Proxmox VE does, and renews the node's own certificate where it is \
             unusable.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Gather the facts of the nodes
  sddc.pve.pve_cluster_info:
  register: node

- name: Repair host keys and certificates
  sddc.pve.pve_cluster_trust:
    cluster_name: sddc-cluster
    nodes:
      - name: node1
        address: 10.10.1.21
        info: "{{ hostvars['node1'].node.info }}"
      - name: node2
        address: 10.10.1.22
        info: "{{ hostvars['node2'].node.info }}"

- name: Renew the certificate in its last three months
  sddc.pve.pve_cluster_trust:
    cluster_name: sddc-cluster
    nodes: []
    renew_days: 90
"#;
