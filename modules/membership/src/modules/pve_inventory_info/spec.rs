//! The table of `pve_inventory_info`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use formats::facts::NodeFacts;
use formats::inventory::WantedLink;
use formats::inventory::hosts::Host;
use module_support::limits;
use module_support::vocabulary::{AUTHOR, CLUSTER_NAME, ELAPSED, LINK, MSG};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The hosts of the inventory group, in its order.
    #[option(most = limits::NODES)]
    pub hosts: Vec<Written>,
    /// Names that somebody has given for nodes: node names, full host names, names of the inventory or addresses, in
    /// whatever case. One that no node has fails the task, and the message lists the nodes.
    pub find: Option<Vec<String>>,
    /// Treat an unknown node name in O(find) as a removed node that may have leftovers. It is returned unchanged in
    /// RV(found), and in RV(unknown).
    #[option(default = false)]
    pub may_be_gone: bool,
    /// Fail unless each node of O(find) has answered, and is a quorate member.
    #[option(default = false)]
    pub must_be_members: bool,
}

/// A host as somebody has written it down: a number may be anything yet.
#[derive(Clone, Deserialize, Options)]
pub struct Written {
    /// Its name in the inventory.
    pub host: String,
    /// Name or address at which Ansible reaches it: C(ansible_host).
    pub reached_at: Option<String>,
    /// Its node name, where the inventory says it.
    pub name: Option<String>,
    /// The address at which the other nodes reach it, where the inventory says it.
    pub address: Option<String>,
    /// Its corosync links. Link 0 on its address where none is given, and beside others that are.
    #[option(options = LINK)]
    pub links: Option<Vec<WantedLink>>,
    /// corosync's node id for it. The lowest free one when not given.
    pub nodeid: Option<String>,
    /// Its votes in the quorum. 1 when not given.
    pub votes: Option<String>,
    /// What M(sddc.pve.pve_cluster_info) returned for it, where it could be reached.
    #[option(kind = Dict)]
    pub info: Option<Box<NodeFacts>>,
}

/// What is wrong with the numbers of a host.
pub fn fault(host: &Written) -> Option<String> {
    let wrong = |name: &str, text: &Option<String>, least: u32| {
        let text = text.as_ref().filter(|text| !text.parse::<u32>().is_ok_and(|number| number >= least))?;
        Some(format!("host {:?} has {name}={text}: give a whole number from {least}", host.host))
    };
    wrong("pve_nodeid", &host.nodeid, 1).or_else(|| wrong("pve_votes", &host.votes, 0))
}

impl From<Written> for Host {
    fn from(host: Written) -> Self {
        let number = |text: Option<String>| text.and_then(|text| text.parse().ok());
        Self {
            host: host.host,
            reached_at: host.reached_at,
            name: host.name,
            address: host.address,
            links: host.links,
            nodeid: number(host.nodeid),
            votes: number(host.votes),
            info: host.info,
        }
    }
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reads only, so check mode makes no difference."],
    examples: EXAMPLES,
    returns: &[
        Ret::new("nodes", Kind::List, &["The nodes, in the form that O(sddc.pve.pve_cluster_plan_info#module:nodes) has."])
            .elements(Kind::Dict)
            .sample(r#"[{"name": "node1", "address": "10.10.1.21", "links": [{"number": 0, "address": "10.10.1.21"}]}]"#),
        Ret::new("node_of", Kind::Dict, &["The node of each host, as in RV(nodes) and with C(host)."]),
        Ret::new("name_of", Kind::Dict, &["The node name of each host."]).sample(r#"{"node1.example.com": "node1"}"#),
        Ret::new("host_of", Kind::Dict, &["The host of each node name."]).sample(r#"{"node1": "node1.example.com"}"#),
        Ret::new("found", Kind::Dict, &["The node name of each text in O(find)."]).sample(r#"{"NODE1": "node1"}"#),
        Ret::new("unknown", Kind::Dict, &["Names in O(find) that no node has, each with a sentence that says so and names the nodes."])
            .sample(r#"{"node9": "there is no node \"node9\": the nodes are node1, node2"}"#),
        MSG,
        ELAPSED,
    ],
    notes: &[
        "Looks at nothing but its arguments, so it may run on any host of the play, once.",
        "What the inventory does not say comes from the node: its name where the host is given by an address, and the address \
         where the host is given by a name. A value that contradicts the node is kept, so that M(sddc.pve.pve_cluster_plan_info) \
         refuses it.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_info", "Gathers what O(hosts[].info) takes."),
        SeeAlso::Module("sddc.pve.pve_cluster_plan_info", "Takes the nodes, and says what becomes of them."),
    ],
    author: AUTHOR,
    former_name: Some("pve_inventory"),
    ..Spec::new(
        "pve_inventory_info",
        "Read the hosts of an inventory as the nodes of a Proxmox VE cluster",
        &[
            "Takes the hosts as the inventory has them, with what each node says of itself, and returns them as nodes with name, \
             address and links.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Gather the facts of all nodes
  sddc.pve.pve_cluster_info:
  register: node

- name: Read the hosts as nodes
  sddc.pve.pve_inventory_info:
    cluster_name: sddc-cluster
    hosts:
      - host: node1
        info: "{{ hostvars['node1'].node.info | default(omit) }}"
      - host: node2
        info: "{{ hostvars['node2'].node.info | default(omit) }}"
  run_once: true
  register: inventory
"#;
