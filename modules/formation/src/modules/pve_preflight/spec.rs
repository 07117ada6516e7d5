//! The options, return values and documentation of `pve_preflight`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Kind, Opt, Options, Returns, SeeAlso, Spec};
use formats::corosync_conf::LinkAddress;
use formats::excerpts::JoiningFacts;
use formats::finding::Finding;
use formats::inventory::DesiredNode;
use module_support::limits;
use module_support::shared_spec::{CLUSTER_NAME, NODE, PORTS, REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;

use crate::preflight::{Purpose, RequiredFile, Requirements};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// All nodes of the desired cluster, including this node and any that the play does not reach. An element may be
    /// just a name or an address, so an inventory group can be passed directly. If omitted, this node is checked on its
    /// own.
    ///
    /// If addresses are given, the nodes must also be able to reach each other, and their links are compared.
    #[option(options = NAMED_NODE, shorthand = "name", max_items = limits::NODES)]
    pub nodes: Option<Vec<DesiredNode>>,
    /// This node's address on corosync link 0, such as V(10.10.1.21) or V(10.10.1.21,priority=20), or the network in which
    /// it has that address, such as V(10.10.1.0/24). The result passes the links on to M(sddc.pve.pve_cluster_create) and
    /// M(sddc.pve.pve_cluster_join).
    ///
    /// By default, a joining node uses its address in the network of each of the cluster's links, and a new cluster has
    /// link 0 on the addresses that the nodes' names resolve to.
    #[option(version_added = "1.4.0")]
    pub link0: Option<String>,
    /// Like O(link0), for link 1.
    #[option(version_added = "1.4.0")]
    pub link1: Option<String>,
    /// Like O(link0), for link 2.
    #[option(version_added = "1.4.0")]
    pub link2: Option<String>,
    /// Like O(link0), for link 3.
    #[option(version_added = "1.4.0")]
    pub link3: Option<String>,
    /// Like O(link0), for link 4.
    #[option(version_added = "1.4.0")]
    pub link4: Option<String>,
    /// Like O(link0), for link 5.
    #[option(version_added = "1.4.0")]
    pub link5: Option<String>,
    /// Like O(link0), for link 6.
    #[option(version_added = "1.4.0")]
    pub link6: Option<String>,
    /// Like O(link0), for link 7.
    #[option(version_added = "1.4.0")]
    pub link7: Option<String>,
    /// This node's name in O(nodes). Defaults to the host name up to the first dot.
    #[option(internal)]
    pub node: Option<String>,
    /// The node's intended role. V(join) requires that the node has no guests. V(create), for the first node of a
    /// cluster, and V(member) do not. V(member) also does not require corosync to be stopped.
    ///
    /// If this option is omitted, the node is checked for V(join), but guests cause only a warning unless O(nodes)
    /// contains addresses. A node that is already in O(cluster_name) is always checked as a member.
    #[option(choices = ["join", "create", "member"])]
    pub purpose: Option<Purpose>,
    /// The join method, as in O(sddc.pve.pve_cluster_join#module:method). V(auto) is the method of the role
    /// P(sddc.pve.cluster#role) that uses a temporary password. If this option is omitted, the checks of the C(root@pam)
    /// account are skipped.
    #[option(choices = ["brokered", "ticket", "api", "expect", "token", "ssh", "auto"])]
    pub method: Option<String>,
    /// Whether the node imports its guests when it joins. See O(sddc.pve.pve_cluster_join#module:with_guests).
    #[option(default = false)]
    pub with_guests: bool,
    /// The bridges that must exist and be up. If this option is omitted, C(vmbr0) is checked, but a problem with it
    /// causes only a warning unless O(nodes) contains addresses.
    pub bridges: Option<Vec<String>>,
    /// The TCP ports that must be reachable on every other node. Connections are made in parallel, each with a timeout
    /// of 3 seconds.
    #[option(default = [22, 8006], range = PORTS)]
    pub ports: Vec<u16>,
    /// The packages that must be installed.
    #[option(default = [])]
    pub packages: Vec<String>,
    /// The files that must have specific content.
    #[option(internal, kind = Dict, options = FILE, default = [])]
    pub files: Vec<RequiredFile>,
    /// IDs of checks whose failure is known and accepted. They still run and are returned, but cause neither a failure
    /// nor a warning. The mandatory checks V(not-in-foreign-cluster), V(no-name-clash) and V(no-guests) protect data
    /// and cannot be ignored.
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// IDs of checks to skip. Mandatory checks always run.
    #[option(default = [])]
    pub skip: Vec<String>,
    /// IDs of the only checks to run. By default, all checks run.
    pub only: Option<Vec<String>>,
    /// Return the findings without failing or warning. This is intended for a play that repairs the problems it finds.
    #[option(default = false)]
    pub report_only: bool,
    /// The timeout in seconds for each command and each connection. All checks run in parallel, so this is also roughly
    /// the limit for the whole task. On a healthy node, the task takes less than a second.
    #[option(default = 15, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

impl From<Args> for Requirements {
    fn from(args: Args) -> Self {
        Self {
            cluster_name: args.cluster_name,
            own_name: args.node.unwrap_or_default(),
            bridges: args.bridges.unwrap_or_else(|| vec!["vmbr0".to_owned()]),
            ports: args.ports,
            packages: args.packages,
            files: args.files,
            method: args.method,
            with_guests: args.with_guests,
            ignore: args.ignore,
            skip: args.skip,
            only: args.only,
            ..Self::default()
        }
    }
}

/// The module's result.
#[derive(Default, Deserialize, Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The result of every check.
    pub checks: Vec<Finding>,
    /// V(false) if a check of severity V(error) failed and was not ignored, otherwise V(true).
    pub ok: bool,
    /// Whether the node is already a member of O(cluster_name).
    pub is_member: bool,
    /// Name of this node.
    #[result(version_added = "1.3.0")]
    pub node: String,
    /// The key for which M(sddc.pve.pve_cluster_create) encrypts this node's join token. It is derived from the node's
    /// private SSH host key, and is C(null) if that cannot be read.
    #[result(version_added = "1.3.0")]
    pub public_key: Option<String>,
    /// The links that O(link0) and the following options specify.
    #[serde(default)]
    #[result(sample = r#"[{"number": 1, "address": "10.10.2.21"}]"#, version_added = "1.4.0")]
    pub links: Vec<LinkAddress>,
    /// The facts with which M(sddc.pve.pve_cluster_create) plans the node's join.
    #[result(internal, kind = Dict)]
    pub facts: Option<JoiningFacts>,
    /// The IDs in O(ignore) and O(skip), which also apply to the comparisons of M(sddc.pve.pve_cluster_create).
    #[serde(default)]
    #[result(internal)]
    pub ignored: Vec<String>,
}

const FILE: &[Opt] = &[
    Opt::new("path", Kind::Str, &["The path of the file."]).required(),
    Opt::new("sha256", Kind::Str, &["The SHA-256 digest of the expected content, in hexadecimal."])
        .required(),
];

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The module is read-only, so it behaves the same in check mode."],
    examples: EXAMPLES,
    notes: NOTES,
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_create", "Takes the results, and creates the cluster."),
        SeeAlso::Module("sddc.pve.pve_cluster_info", "Returns the facts that the checks evaluate."),
    ],
    requirements: &[REQUIRES_ROOT],
    former_name: Some("pve_preflight_info"),
    ..Spec::new(
        "pve_preflight",
        "Check a Proxmox VE node before it becomes part of a cluster",
        &[
            "Checks the node's name, addresses, clock, packages, services, guests and leftovers of a former cluster. \
             Runs all checks even if one fails, and then fails once with every finding and its remedy.",
            "A check that could not be performed is reported as such and counts as failed.",
            "Unless O(nodes) contains addresses, problems that do not prevent a join, such as an unsynchronised clock, \
             are only warnings.",
            "To form a cluster, run the module on every node, register its result, and pass it to \
             M(sddc.pve.pve_cluster_create). Only O(cluster_name) is needed for that.",
        ],
    )
}
.strip_docs();

/// The node options that other modules use, except that the address is optional.
const NAMED_NODE: &[Opt] = &{
    let [name, address, links, nodeid, votes, version, host, info] = NODE;
    [
        name,
        Opt { required: false, ..address },
        links,
        nodeid,
        votes,
        version.internal(),
        host.internal(),
        info.internal(),
    ]
};

/// The notes that precede the table of checks.
const NOTES: &[&str] = &[
    "The checks cover everything that C(PVE::Cluster::Setup::assert_joinable) in pve-cluster checks, and more. Those \
     that compare the nodes run in the role P(sddc.pve.cluster#role). In other plays, M(sddc.pve.pve_cluster_create) \
     compares the nodes' links, versions, clocks and SSH host keys.",
];

const EXAMPLES: &str = r#"- name: Check each node on its own
  sddc.pve.pve_preflight:
    cluster_name: prod
  register: checked

- name: Check each node, and choose its addresses for two corosync links
  sddc.pve.pve_preflight:
    cluster_name: prod
    link0: 10.10.1.0/24
    link1: 10.10.2.0/24

- name: Check the nodes of an inventory group
  sddc.pve.pve_preflight:
    cluster_name: prod
    nodes: "{{ groups.proxmox_nodes }}"

- name: Check that the nodes can reach each other and that their links match
  sddc.pve.pve_preflight:
    cluster_name: prod
    nodes:
      - name: node1
        address: 10.10.1.21
        links: [{number: 0, address: 10.10.1.21}]
      - name: node2
        address: 10.10.1.22
        links: [{number: 0, address: 10.10.1.22}]
      - name: node3
        address: 10.10.1.23
        links: [{number: 0, address: 10.10.1.23}]

- name: Check a node whose bridge must be up, and whose time service is managed externally
  sddc.pve.pve_preflight:
    cluster_name: prod
    bridges: [vmbr0]
    ignore: [time-synchronised]

- name: Only check whether packages are missing
  sddc.pve.pve_preflight:
    cluster_name: prod
    only: [packages-installed]
    packages: [chrony]
    report_only: true
  register: preflight
"#;
