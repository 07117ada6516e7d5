//! The table of `pve_cluster_info`.

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::shared_spec::{AUTHOR, ELAPSED, MSG, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// Also return the round trip of each link, which corosync measures all the time. Costs one more small program.
    #[option(default = false)]
    pub link_latency: bool,
    /// Whether to ask for RV(info.storages) and RV(info.stale_replicas), which takes a second or more.
    #[option(default = false)]
    pub storages: bool,
    /// Seconds that each of the small programs asked may take. A healthy node answers in a few hundredths of a second; a
    /// program that runs into the limit is named in a warning and in C(info.problems), and the rest is returned anyway.
    #[option(default = 10, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reads only, so check mode makes no difference."],
    examples: EXAMPLES,
    returns: &[INFO, MSG, ELAPSED, STEPS],
    notes: &[
        "Takes neither C(pvesh) nor C(pvecm), which cost a second or two each. Sources are C(/etc/pve/corosync.conf), \
         C(/etc/pve/.members) and C(/etc/pve/.vmlist) (written by C(src/pmxcfs/status.c) of pve-cluster), \
         C(/etc/corosync), certificates, C(corosync-quorumtool -s), C(corosync-cfgtool -s), \
         C(corosync-cmapctl runtime.members), C(systemctl show), C(ip -json address), C(getent) and dpkg's status file.",
        "Never fails on a healthy node, whether it is in a cluster or not.",
        "No secret is read.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_plan_info", "Takes what this module returns from every node."),
        SeeAlso::Module("sddc.pve.pve_cluster_validate", "Judges a cluster instead of describing it."),
    ],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_cluster_info",
        "Facts of a Proxmox VE node and its cluster",
        &[
            "Returns what a node is (not installed, standalone, with traces of an earlier cluster, member, member \
             without quorum) and what its cluster looks like from it: nodes, votes, links, certificates, host keys, \
             guests, high availability and services.",
            "Takes about 50 milliseconds.",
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

- name: Show who is online
  ansible.builtin.debug:
    msg: "{{ node.info.cluster.nodes | selectattr('online') | map(attribute='name') | list }}"
  when: node.info.cluster is not none

- name: Look at the links, with their round trips
  sddc.pve.pve_cluster_info:
    link_latency: true
  register: node
"#;

const INFO: Ret = Ret::new("info", Kind::Dict, &["All facts. A key is always there; what is not known is C(null)."])
    .contains(&[
        Ret::new("node", Kind::Str, &["Node name: the host name up to the first dot, as Proxmox VE takes it."])
            .sample("\"pve1\""),
        Ret::new("hostname", Kind::Str, &["Host name as the kernel has it."]).sample("\"pve1\""),
        Ret::new("machine_id", Kind::Str, &["Content of C(/etc/machine-id)."]),
        Ret::new("version", Kind::Dict, &["Installed versions; C(null) without Proxmox VE."]).contains(&[
            Ret::new("manager", Kind::Str, &["pve-manager."]).sample("\"9.1.10\""),
            Ret::new("major", Kind::Int, &["Its first number."]).sample("9"),
            Ret::new("pve_cluster", Kind::Str, &["pve-cluster."]).sample("\"9.1.6\""),
            Ret::new("corosync", Kind::Str, &["corosync."]).sample("\"3.1.10-pve3\""),
        ]),
        Ret::new(
            "state",
            Kind::Str,
            &["V(not_installed), V(standalone), V(remnants) (in no cluster, but with traces of one), V(member) \
               (quorate, and pmxcfs says so too) or V(no_quorum) (in a cluster, but without quorum, or with \
               corosync or pmxcfs down)."],
        )
        .sample("\"member\""),
        Ret::new("addresses", Kind::List, &["Addresses of all interfaces, loopback apart."])
            .elements(Kind::Dict)
            .sample(r#"[{"interface": "vmbr0", "address": "10.10.1.21", "prefix": 24}]"#),
        Ret::new("name_addresses", Kind::List, &["What the node's own name resolves to, on the node."])
            .elements(Kind::Str)
            .sample(r#"["10.10.1.21"]"#),
        Ret::new("address", Kind::Str, &["The address at which others reach the node, as far as it knows: what its name \
                                          resolves to, else where the connection came in, else that of the default route; \
                                          C(null) where it has none."])
            .sample("\"10.10.1.21\""),
        Ret::new("cluster", Kind::Dict, &["The cluster's configuration; C(null) on a node in no cluster."]).contains(&[
            Ret::new("name", Kind::Str, &["Cluster name."]).sample("\"sddc-cluster\""),
            Ret::new("config_version", Kind::Int, &["C(totem.config_version) of corosync.conf."]).sample("3"),
            Ret::new("digest", Kind::Str, &["SHA-256 of corosync.conf as Proxmox VE writes it."]),
            Ret::new("nodes", Kind::List, &["Nodes, by node id."]).elements(Kind::Dict).contains(&[
                Ret::new("name", Kind::Str, &["Node name."]),
                Ret::new("nodeid", Kind::Int, &["corosync's node id. There may be gaps."]),
                Ret::new("votes", Kind::Int, &["Its votes."]),
                Ret::new("links", Kind::Dict, &["Its address on each link."]).sample(r#"{"0": "10.10.1.21"}"#),
                Ret::new("online", Kind::Bool, &["Whether corosync has it in the membership; C(null) when \
                                                  corosync does not answer."]),
                Ret::new("config_version", Kind::Int, &["The config version that its corosync runs with; C(null) \
                                                         where it is not in the membership."]),
                Ret::new("has_certificate", Kind::Bool, &["Whether the cluster has a certificate of it: without one \
                                                           its join is unfinished."]),
                Ret::new("address", Kind::Str, &["The address of its name: as its pmxcfs announces it, else as C(/etc/hosts) has it."]),
            ]),
            Ret::new("qdevice", Kind::Bool, &["Whether a quorum device is configured."]),
            Ret::new("qdevice_host", Kind::Str, &["The QNetd host that it asks; C(null) without one."]),
            Ret::new("qdevice_votes", Kind::Int, &["Votes that it casts for this node's part of the cluster, as \
                                                    corosync has it; C(null) where it reports none."]),
            Ret::new("qdevice_paused", Kind::Str, &["The QNetd host of a device that was taken out while nodes join or \
                                                     leave, and is not back yet; else C(null)."]),
            Ret::new("text", Kind::Str, &["corosync.conf itself. It holds no secret."]),
        ]),
        Ret::new("quorum", Kind::Dict, &["Votes; C(null) when corosync does not answer."])
            .sample(r#"{"quorate": true, "expected_votes": 3, "total_votes": 3, "quorum": 2, "members": [1, 2, 3]}"#),
        Ret::new("links", Kind::List, &["corosync's links as this node sees them. C(latency) is the round trip in \
                                         microseconds; C(null) without O(link_latency), and of a link that is not up."])
            .elements(Kind::Dict)
            .sample(
                r#"[{"number": 0, "address": "10.10.1.21",
                     "peers": [{"nodeid": 2, "connected": true, "status": "connected", "latency": 412}]}]"#,
            ),
        Ret::new("pmxcfs", Kind::Dict, &["The cluster file system: whether it is mounted, what it says of quorum, \
                                          the nodes on which it is online, the address that it announces for \
                                          this one, and files in its way while it is not mounted."])
            .sample(r#"{"mounted": true, "quorate": true, "online": ["pve1", "pve2"], "address": "10.10.1.21", "in_the_way": []}"#),
        Ret::new("fingerprint", Kind::Str, &["SHA-256 fingerprint of the certificate that the API serves: \
                                              C(pveproxy-ssl.pem), else C(pve-ssl.pem)."]),
        Ret::new("ca_fingerprint", Kind::Str, &["SHA-256 fingerprint of C(/etc/pve/pve-root-ca.pem). Members of \
                                                 one cluster have the same."]),
        Ret::new("certificates", Kind::List, &["This node's certificates, and that of the cluster's authority: \
                                                C(pveproxy-ssl.pem), which the API serves where it is there, \
                                                C(pve-ssl.pem), C(pve-root-ca.pem); each with its fingerprint and \
                                                the time when it expires, in UTC."])
            .elements(Kind::Dict)
            .sample(r#"[{"file": "pve-ssl.pem", "fingerprint": "9A:0B:…", "ends": "2028-11-22T15:00:00Z"}]"#),
        Ret::new("host_keys", Kind::List, &["Public ssh host keys with their fingerprints."])
            .elements(Kind::Dict)
            .sample(r#"[{"algorithm": "ssh-ed25519", "key": "AAAAC3…", "fingerprint": "SHA256:lWpe…"}]"#),
        Ret::new("forced_keys", Kind::Dict, &["Keys that C(/etc/pve/priv/authorized_keys) lets run one command only, by \
                                               fingerprint, with the number of their line; none of tokens or cloud-init."])
            .sample(r#"{"SHA256:lWpe…": 3}"#),
        Ret::new("root_keys", Kind::List, &["Fingerprints of C(/root/.ssh/id_rsa.pub), and of other keys there that root generated on this node."])
            .elements(Kind::Str)
            .sample(r#"["SHA256:lWpe…"]"#),
        Ret::new("root_pam_problem", Kind::Str, &["Why root@pam cannot log in to the API; C(null) if it can."])
            .sample(r#""root@pam is disabled""#),
        Ret::new("guests", Kind::List, &["Guests of this node."])
            .elements(Kind::Dict)
            .sample(r#"[{"vmid": 100, "kind": "qemu"}]"#),
        Ret::new("memory_available", Kind::Int, &["MiB of memory that guests could still take."]).sample("24576"),
        Ret::new("huge_pages", Kind::Int, &["MiB of huge pages that are free, beside that."]).sample("0"),
        Ret::new("storages", Kind::Dict, &["Storages that are active, with their sizes in MiB; C(null) without O(storages)."])
            .sample(r#"{"local": {"total": 96189, "free": 87342}}"#),
        Ret::new("stale_replicas", Kind::Dict, &["Replication jobs of its guests whose replicas can't be relied on, each with the \
                                                  reason; C(null) without O(storages)."])
            .sample(r#"{"100-0": "has made no replica yet"}"#),
        Ret::new("interfaces", Kind::List, &["Network interfaces that guests can be plugged into."])
            .elements(Kind::Str)
            .sample(r#"["eno1", "lo", "vmbr0"]"#),
        Ret::new("hook_scripts", Kind::List, &["Hook scripts and other snippets on storages that the node shares with no other."])
            .elements(Kind::Str)
            .sample(r#"["local:snippets/start.sh"]"#),
        Ret::new("processor", Kind::List, &["The processor's maker, and the sets of instructions that programs use."])
            .elements(Kind::Str)
            .sample(r#"["GenuineIntel", "aes", "avx2"]"#),
        Ret::new("cpus", Kind::Int, &["How many CPUs the node has."]).sample("32"),
        Ret::new("id_ranges", Kind::List, &["IDs that root may give to containers, by C(/etc/subuid) and C(/etc/subgid)."])
            .elements(Kind::Str)
            .sample(r#"["u:100000:65536", "g:100000:65536"]"#),
        Ret::new("ha", Kind::Dict, &["High availability: C(active) says whether losing quorum would fence this node \
                                      (its local resource manager holds the watchdog); C(resources) are those \
                                      configured in the cluster."])
            .sample(r#"{"active": false, "resources": []}"#),
        Ret::new("authkey_bytes", Kind::Int, &["Size of C(/etc/corosync/authkey), which is the same on all members; C(null) \
                                                where it is missing."])
            .sample("256"),
        Ret::new("services", Kind::Dict, &["State of the units of Proxmox VE, corosync, ssh and time. C(enabled) is \
                                            empty where the unit is not installed."])
            .sample(r#"{"corosync": {"active": "active", "enabled": "enabled"}}"#),
        Ret::new("remnants", Kind::List, &["Traces of an earlier cluster or of an unfinished join: V(corosync-conf), \
                                            V(authkey), V(pmxcfs-corosync-conf), V(foreign-nodes), V(former-name) \
                                            (with guests of this node below), V(not-listed), V(unfinished-operation)."])
            .elements(Kind::Dict)
            .sample(r#"[{"id": "authkey", "path": "/etc/corosync/authkey",
                         "detail": "the key of a cluster this node is not in"}]"#),
        Ret::new("operation", Kind::Dict, &["An operation of this collection that is unfinished: it is still running, or its \
                                             process was killed. C(null) otherwise."])
            .sample(r#"{"id": "1795359600-123-join-7", "kind": "join", "target": "pve2 into \"sddc-cluster\""}"#),
        Ret::new("cluster_problem", Kind::Str, &["Why RV(info.cluster) can't be read; C(null) where it can. It is one of \
                                                  RV(info.problems)."]),
        Ret::new("problems", Kind::List, &["What could not be read, with the reason; empty on a healthy node."])
            .elements(Kind::Str),
        Ret::new("unknown", Kind::Dict, &["Facts that a program or pmxcfs did not return, as on a busy node, each with the \
                                           reason: nothing follows from what is missing."])
            .sample(r#"{"quorum": "\"corosync-quorumtool -s\" did not finish within 10 s"}"#),
    ]);
