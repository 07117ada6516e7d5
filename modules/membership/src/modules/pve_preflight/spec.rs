//! The table of `pve_preflight`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Opt, Options, OrDefault, Ret, SeeAlso, Spec};
use formats::inventory::WantedNode;
use module_support::limits;
use module_support::vocabulary::{
    AUTHOR, CHECKS, CLUSTER_NAME, ELAPSED, MSG, NODE, PORTS, ROOT, SECONDS, STEPS,
};
use serde::{Deserialize, Deserializer};

use crate::preflight::{Purpose, Wanted, WantedFile};

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// All nodes of the wanted cluster, this one too, also those that are not reached by this play. An element may be
    /// just a name or an address, so an inventory's group will do. When not given, this node is checked by itself.
    ///
    /// With addresses, the nodes must also reach each other, and their links are compared.
    #[option(options = NAMED_NODE, shorthand = "name", most = limits::NODES)]
    pub nodes: Option<Vec<WantedNode>>,
    /// This node's name in O(nodes). The host name up to the first dot when not given.
    pub node: Option<String>,
    /// The node's intended role. V(join) demands that it has no guests; V(create), for the first node of a cluster, and
    /// V(member) do not. V(member) also does not demand that corosync is stopped.
    #[option(choices = ["join", "create", "member"], default = "join")]
    #[serde(deserialize_with = "purpose")]
    pub purpose: OrDefault<Purpose>,
    /// The method by which nodes should join, as O(sddc.pve.pve_cluster_join#module:method) or the role has it: some
    /// settings matter to some methods only.
    pub method: Option<String>,
    /// Whether the node takes its guests along when it joins: O(sddc.pve.pve_cluster_join#module:with_guests).
    #[option(default = false)]
    pub with_guests: bool,
    /// Bridges that must be there and up.
    #[option(default = ["vmbr0"])]
    pub bridges: OrDefault<Vec<String>>,
    /// TCP ports that must be reachable on every other node. Connections are made in parallel; each may take 3 seconds.
    #[option(default = [22, 8006], range = PORTS)]
    pub ports: Vec<u16>,
    /// Packages that must be installed.
    #[option(default = [])]
    pub packages: Vec<String>,
    /// Files that must have a certain content.
    #[option(kind = Dict, options = FILE, default = [])]
    pub files: Vec<WantedFile>,
    /// Checks whose failure is only a warning. It stays visible. Checks that guard data (V(not-in-foreign-cluster),
    /// V(no-name-clash), V(no-guests)) cannot be ignored.
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// Checks to skip. Checks that guard data always run.
    #[option(default = [])]
    pub skip: Vec<String>,
    /// The only checks to run. All when not given.
    pub only: Option<Vec<String>>,
    /// Never fail and never warn, whatever is found: for a play that repairs what it finds.
    #[option(default = false)]
    pub report_only: bool,
    /// Seconds that each program and each connection may take. All checks run in parallel, so this is about the limit of
    /// the whole. A healthy node takes less than a second.
    #[option(default = 15, range = SECONDS)]
    pub timeout: u64,
}

impl From<Args> for Wanted {
    fn from(args: Args) -> Self {
        Self {
            cluster_name: args.cluster_name,
            own: args.node.unwrap_or_default(),
            bridges: args.bridges.value,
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

fn purpose<'de, D: Deserializer<'de>>(deserializer: D) -> Result<OrDefault<Purpose>, D::Error> {
    Ok(match String::deserialize(deserializer)?.as_str() {
        "create" => Purpose::Create,
        "member" => Purpose::Member,
        _ => Purpose::Join,
    }
    .into())
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const FILE: &[Opt] = &[
    Opt::new("path", Kind::Str, &["Path of the file."]).required(),
    Opt::new("sha256", Kind::Str, &["SHA-256 of its content, in hexadecimal."]).required(),
];

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reads only, so check mode makes no difference."],
    examples: EXAMPLES,
    returns: &[
        CHECKS,
        Ret::new("ok", Kind::Bool, &["Whether no check of severity V(error) failed, ignored ones apart."]),
        Ret::new("is_member", Kind::Bool, &["Whether the node is in O(cluster_name) already."]),
        MSG,
        ELAPSED,
        STEPS,
    ],
    notes: NOTES,
    seealso: &[
        SeeAlso::Module(
            "sddc.pve.pve_cluster_plan_info",
            "Decides which node creates the cluster and which ones join.",
        ),
        SeeAlso::Module("sddc.pve.pve_cluster_info", "The facts that the checks look at."),
    ],
    requirements: &[ROOT],
    author: AUTHOR,
    former_name: Some("pve_preflight_info"),
    ..Spec::new(
        "pve_preflight",
        "Check a Proxmox VE node before it becomes part of a cluster",
        &[
            "Runs all checks, also after one has failed, and fails once with every finding and its remedy.",
            "A check that could not be made counts as failed, and says so.",
            "Unless O(nodes) has addresses, what does not keep a node from joining is only a warning: a clock that is not \
             synchronised, a missing bridge if O(bridges) is not given, and guests if O(purpose) is not given, since the \
             node may be the one that creates the cluster. M(sddc.pve.pve_cluster_join) refuses a node with guests in any case.",
            "A node that is in O(cluster_name) already is checked as a member, whatever O(purpose) says.",
        ],
    )
};

/// As other modules take a node, but its address may be left out.
const NAMED_NODE: &[Opt] = &{
    let [name, address, links, nodeid, votes, version, host, info] = NODE;
    [name, Opt { required: false, ..address }, links, nodeid, votes, version, host, info]
};

/// What stands before the table of checks.
const NOTES: &[&str] = &[
    "The checks cover what C(PVE::Cluster::Setup::assert_joinable) of pve-cluster looks at, and what it does not. Some \
     compare this node with others, by the facts in O(nodes[].info): those that are not known are left out.",
];

const EXAMPLES: &str = r#"- name: Check each node by itself
  sddc.pve.pve_preflight:
    cluster_name: sddc-cluster

- name: Check the nodes of an inventory's group
  sddc.pve.pve_preflight:
    cluster_name: sddc-cluster
    nodes: "{{ groups.proxmox_nodes }}"

- name: Check that the nodes reach each other, and that their links fit
  sddc.pve.pve_preflight:
    cluster_name: sddc-cluster
    nodes:
      - name: node1
        address: 10.10.1.21
        links: [{number: 0, address: 10.10.1.21}]
      - name: node2
        address: 10.10.1.22
        links: [{number: 0, address: 10.10.1.22}]

- name: A node with another bridge, whose time service is somebody else's concern
  sddc.pve.pve_preflight:
    cluster_name: sddc-cluster
    nodes: "{{ my_nodes }}"
    bridges: [vmbr0, vmbr1]
    ignore: [time-synchronised]

- name: Only check whether packages are missing
  sddc.pve.pve_preflight:
    cluster_name: sddc-cluster
    nodes: "{{ my_nodes }}"
    only: [packages-installed]
    packages: [chrony]
    report_only: true
  register: look
"#;
