//! The options, return values and documentation of `pve_cluster_info`.

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::shared_spec::{AUTHOR, ELAPSED, MSG, REQUIRES_ROOT, STEPS, TIMEOUT_RANGE};
use serde::Deserialize;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// Also return the round-trip time of each link, which corosync measures continuously. This runs one more short
    /// command.
    #[option(default = false)]
    pub link_latency: bool,
    /// Whether to gather RV(info.storages) and RV(info.stale_replicas), which takes a second or more.
    #[option(default = false)]
    pub storages: bool,
    /// Timeout for each command, in seconds. On a healthy node, a command takes a few hundredths of a second. A command
    /// that times out is reported in a warning and in C(info.problems), and the remaining facts are still returned.
    #[option(default = 10, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module specification.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The module is read-only, so it behaves the same in check mode."],
    examples: EXAMPLES,
    returns: &[INFO, MSG, ELAPSED, STEPS],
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
            "sddc.pve.pve_cluster_plan_info",
            "Computes a plan from the facts that this module returns for each node.",
        ),
        SeeAlso::Module(
            "sddc.pve.pve_cluster_validate",
            "Checks the health of a cluster instead of describing it.",
        ),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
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
};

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

const INFO: Ret = Ret::new("info", Kind::Dict, &["All facts. Every key is always present, and unknown values are C(null)."])
    .contains(&[
        Ret::new("node", Kind::Str, &["The node name. As in Proxmox VE, this is the host name up to the first dot."])
            .sample("\"pve1\""),
        Ret::new("hostname", Kind::Str, &["The host name that the kernel reports."]).sample("\"pve1\""),
        Ret::new("machine_id", Kind::Str, &["The contents of C(/etc/machine-id)."]),
        Ret::new("version", Kind::Dict, &["The installed versions, or C(null) if Proxmox VE is not installed."]).contains(&[
            Ret::new("manager", Kind::Str, &["The version of pve-manager."]).sample("\"9.1.10\""),
            Ret::new("major", Kind::Int, &["The major version of pve-manager."]).sample("9"),
            Ret::new("pve_cluster", Kind::Str, &["The version of pve-cluster."]).sample("\"9.1.6\""),
            Ret::new("corosync", Kind::Str, &["The version of corosync."]).sample("\"3.1.10-pve3\""),
        ]),
        Ret::new(
            "state",
            Kind::Str,
            &["V(not_installed), V(standalone), V(remnants) (not in a cluster, but with leftovers from one), \
                 V(member) (both corosync and pmxcfs have quorum) or V(no_quorum) (in a cluster, but without quorum \
                 or with corosync or pmxcfs down)."],
        )
        .sample("\"member\""),
        Ret::new("addresses", Kind::List, &["The addresses of all interfaces except loopback."])
            .elements(Kind::Dict)
            .sample(r#"[{"interface": "vmbr0", "address": "10.10.1.21", "prefix": 24}]"#),
        Ret::new("loopback_addresses", Kind::List, &["The routable addresses on the loopback interface."]).elements(Kind::Str),
        Ret::new("name_addresses", Kind::List, &["The addresses that the node resolves its own name to."])
            .elements(Kind::Str)
            .sample(r#"["10.10.1.21"]"#),
        Ret::new("address", Kind::Str, &["The address at which other hosts can reach the node, as far as the node can tell. This is the address \
             that its name resolves to, failing that the address on which the connection arrived, and failing that \
             the address of the default route. C(null) if the node has none."])
            .sample("\"10.10.1.21\""),
        Ret::new("cluster", Kind::Dict, &["The cluster configuration, or C(null) if the node is not in a cluster."]).contains(&[
            Ret::new("name", Kind::Str, &["The cluster name."]).sample("\"sddc-cluster\""),
            Ret::new("config_version", Kind::Int, &["The value of C(totem.config_version) in corosync.conf."]).sample("3"),
            Ret::new("digest", Kind::Str, &["The SHA-256 hash of corosync.conf in the format that Proxmox VE writes."]),
            Ret::new("nodes", Kind::List, &["The configured nodes, sorted by node ID."]).elements(Kind::Dict).contains(&[
                Ret::new("name", Kind::Str, &["The node name."]),
                Ret::new("nodeid", Kind::Int, &["The corosync node ID. IDs are not necessarily consecutive."]),
                Ret::new("votes", Kind::Int, &["The number of votes that the node has."]),
                Ret::new("links", Kind::Dict, &["The node's address on each link."]).sample(r#"{"0": "10.10.1.21"}"#),
                Ret::new("online", Kind::Bool, &["Whether the node is in the corosync membership, or C(null) if corosync does not respond."]),
                Ret::new("config_version", Kind::Int, &["The configuration version that the node's corosync is running with, or C(null) if the node is \
                     not in the membership."]),
                Ret::new("has_certificate", Kind::Bool, &["Whether the cluster has a certificate for the node. If not, the node's join is unfinished."]),
                Ret::new("address", Kind::Str, &["The address that the node's name resolves to, as announced by its pmxcfs or, failing that, as \
                     listed in C(/etc/hosts)."]),
                Ret::new("lacks_pmxcfs", Kind::Bool, &["Whether the node is in the corosync membership but not online in pmxcfs. Such a node votes, \
                     but does not receive changes to C(/etc/pve)."]),
                Ret::new("stale_links", Kind::Dict, &["The addresses that the local corosync still uses for the node, on the links where \
                     corosync.conf has different ones."]),
            ]),
            Ret::new("qdevice", Kind::Bool, &["Whether a quorum device is configured."]),
            Ret::new("qdevice_host", Kind::Str, &["The QNetd host of the quorum device, or C(null) if there is none."]),
            Ret::new("qdevice_votes", Kind::Int, &["The votes that the quorum device casts for this node's partition, or C(null) if corosync reports \
                 none."]),
            Ret::new("qdevice_paused", Kind::Str, &["The QNetd host of a quorum device that was removed temporarily while nodes join or leave, and has \
                 not been restored yet. Otherwise C(null)."]),
            Ret::new("text", Kind::Str, &["The contents of corosync.conf, which holds no secrets."]),
        ]),
        Ret::new("quorum", Kind::Dict, &["The vote counts, or C(null) if corosync does not respond."])
            .sample(r#"{"quorate": true, "expected_votes": 3, "total_votes": 3, "quorum": 2, "members": [1, 2, 3]}"#),
        Ret::new("links", Kind::List, &["The corosync links as this node sees them. C(latency) is the round-trip time in microseconds. It is \
             C(null) without O(link_latency) and for a link that is down."])
            .elements(Kind::Dict)
            .sample(
                r#"[{"number": 0, "address": "10.10.1.21",
                     "peers": [{"nodeid": 2, "connected": true, "status": "connected", "latency": 412}]}]"#,
            ),
        Ret::new("pmxcfs", Kind::Dict, &["The state of the cluster file system: whether it is mounted, whether it has quorum, the nodes on which \
             it is online, the address that it announces for this node, and any files that block its mount point \
             while it is unmounted."])
            .sample(r#"{"mounted": true, "quorate": true, "online": ["pve1", "pve2"], "address": "10.10.1.21", "in_the_way": []}"#),
        Ret::new("fingerprint", Kind::Str, &["The SHA-256 fingerprint of the certificate that the API serves: C(pveproxy-ssl.pem) if it exists, \
             otherwise C(pve-ssl.pem)."]),
        Ret::new("ca_fingerprint", Kind::Str, &["The SHA-256 fingerprint of C(/etc/pve/pve-root-ca.pem), which is the same on all members of a cluster."]),
        Ret::new("ca_key_digest", Kind::Str, &["The SHA-256 digest of the cluster CA's public key, in hexadecimal. Unlike the fingerprint, it \
             stays the same when Proxmox VE renews the CA certificate."]),
        Ret::new("certificates", Kind::List, &["This node's certificates and the cluster CA certificate, each with its fingerprint and its expiry time \
             in UTC: C(pveproxy-ssl.pem) (which the API serves if it exists), C(pve-ssl.pem) and C(pve-root-ca.pem)."])
            .elements(Kind::Dict)
            .sample(r#"[{"file": "pve-ssl.pem", "fingerprint": "9A:0B:…", "ends": "2028-11-22T15:00:00Z"}]"#),
        Ret::new("host_keys", Kind::List, &["The public SSH host keys and their fingerprints."])
            .elements(Kind::Dict)
            .sample(r#"[{"algorithm": "ssh-ed25519", "key": "AAAAC3…", "fingerprint": "SHA256:lWpe…"}]"#),
        Ret::new("forced_keys", Kind::Dict, &["The keys in C(/etc/pve/priv/authorized_keys) that are restricted to a forced command, as a mapping from \
             fingerprint to line number. Keys that belong to tokens or cloud-init are excluded."])
            .sample(r#"{"SHA256:lWpe…": 3}"#),
        Ret::new("root_keys", Kind::List, &["The fingerprints of C(/root/.ssh/id_rsa.pub) and of any other keys in that directory that root \
             generated on this node."])
            .elements(Kind::Str)
            .sample(r#"["SHA256:lWpe…"]"#),
        Ret::new("root_pam_problem", Kind::Str, &["Why root@pam cannot log in to the API, or C(null) if it can."])
            .sample(r#""root@pam is disabled""#),
        Ret::new("guests", Kind::List, &["The guests on this node."])
            .elements(Kind::Dict)
            .sample(r#"[{"vmid": 100, "kind": "qemu"}]"#),
        Ret::new("memory_available", Kind::Int, &["The memory that is still available for guests, in MiB."]).sample("24576"),
        Ret::new("huge_pages", Kind::Int, &["The free huge pages in MiB, in addition to the available memory."]).sample("0"),
        Ret::new("storages", Kind::Dict, &["The active storages with their sizes in MiB, or C(null) without O(storages)."])
            .sample(r#"{"local": {"total": 96189, "free": 87342}}"#),
        Ret::new("stale_replicas", Kind::Dict, &["The replication jobs of this node's guests whose replicas are unreliable, each with the reason. C(null) \
             without O(storages)."])
            .sample(r#"{"100-0": "has not created a replica yet"}"#),
        Ret::new("interfaces", Kind::List, &["The network interfaces that guests can be attached to."])
            .elements(Kind::Str)
            .sample(r#"["eno1", "lo", "vmbr0"]"#),
        Ret::new("hook_scripts", Kind::List, &["The hook scripts and other snippets on storages that are not shared with other nodes."])
            .elements(Kind::Str)
            .sample(r#"["local:snippets/start.sh"]"#),
        Ret::new("processor", Kind::List, &["The CPU vendor, and the CPU flags for instruction set extensions that software may depend on."])
            .elements(Kind::Str)
            .sample(r#"["GenuineIntel", "aes", "avx2"]"#),
        Ret::new("cpus", Kind::Int, &["The number of CPUs."]).sample("32"),
        Ret::new("id_ranges", Kind::List, &["The ID ranges that root may assign to containers, according to C(/etc/subuid) and C(/etc/subgid)."])
            .elements(Kind::Str)
            .sample(r#"["u:100000:65536", "g:100000:65536"]"#),
        Ret::new("ha", Kind::Dict, &["The HA state. C(active) indicates whether losing quorum would fence this node, which is the case while \
             its local resource manager holds the watchdog. C(resources) lists the HA resources that are configured \
             in the cluster."])
            .sample(r#"{"active": false, "resources": []}"#),
        Ret::new("authkey_bytes", Kind::Int, &["The size of C(/etc/corosync/authkey), which is the same on all members, or C(null) if the file is \
             missing."])
            .sample("256"),
        Ret::new("services", Kind::Dict, &["The state of the systemd units for Proxmox VE, corosync, SSH and time synchronisation. C(enabled) is \
             empty if the unit is not installed."])
            .sample(r#"{"corosync": {"active": "active", "enabled": "enabled"}}"#),
        Ret::new("remnants", Kind::List, &["Leftovers from an earlier cluster or an unfinished join: V(corosync-conf), V(authkey), \
             V(pmxcfs-corosync-conf), V(foreign-nodes), V(former-name) (a directory under a former name that holds \
             guests of this node), V(not-listed) or V(unfinished-operation)."])
            .elements(Kind::Dict)
            .sample(r#"[{"id": "authkey", "path": "/etc/corosync/authkey",
                         "detail": "the key of a cluster this node is not in"}]"#),
        Ret::new("operation", Kind::Dict, &["An unfinished operation of this collection, which is either still running or was killed. C(null) if \
             there is none."])
            .sample(r#"{"id": "1795359600-123-join-7", "kind": "join", "target": "pve2 into \"sddc-cluster\""}"#),
        Ret::new("cluster_problem", Kind::Str, &["Why RV(info.cluster) could not be read, or C(null) if it could. The reason also appears in \
             RV(info.problems)."]),
        Ret::new("problems", Kind::List, &["The facts that could not be read, each with the reason. The list is empty on a healthy node."])
            .elements(Kind::Str),
        Ret::new("unknown", Kind::Dict, &["The facts that a command or pmxcfs did not return, for example on a busy node, each with the reason. Do \
             not draw conclusions from the absence of these facts."])
            .sample(r#"{"quorum": "\"corosync-quorumtool -s\" did not finish within 10 s"}"#),
    ]);
