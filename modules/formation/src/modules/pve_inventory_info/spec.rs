//! The options, return values and documentation of `pve_inventory_info`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formats::corosync_conf::LinkAddress;
use formats::facts::NodeFacts;
use formats::inventory::DesiredNode;
use formats::inventory::hosts::Host;
use module_support::limits;
use module_support::shared_spec::LINK;
use serde::Deserialize;
use serde_json::{Map, Value};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The name of the cluster. Defaults to the name of the cluster that the hosts are in.
    pub cluster_name: Option<String>,
    /// If O(cluster_name) is not set, accept hosts that are in different clusters. By default, the task then fails.
    #[option(default = false)]
    pub may_be_in_different_clusters: bool,
    /// The hosts of the inventory group, in inventory order.
    #[option(max_items = limits::HOSTS)]
    pub hosts: Vec<HostEntry>,
    /// The nodes to look up, each given as a node name, fully qualified host name, inventory name or address. Case is
    /// ignored. If an entry matches no node, the task fails with a message that lists the nodes.
    pub find: Option<Vec<String>>,
    /// Treat an unknown node name in O(find) as a removed node that may have leftovers. It is returned unchanged in
    /// RV(found), and in RV(unknown).
    #[option(default = false)]
    pub may_be_gone: bool,
    /// Fail unless every node in O(find) is reachable and is a quorate member.
    #[option(default = false)]
    pub must_be_members: bool,
    /// Fail if the cluster has a member that is not in O(hosts). By default, such a member causes a warning, unless it
    /// is in O(find).
    #[option(default = false)]
    pub must_be_complete: bool,
}

/// A host as specified in the inventory. Its node ID, votes and links have not been validated yet.
#[derive(Clone, Deserialize, Options)]
pub struct HostEntry {
    /// The host's name in the inventory.
    pub host: String,
    /// The name or address that Ansible connects to (C(ansible_host)).
    pub reached_at: Option<String>,
    /// The node name, if the inventory specifies one.
    pub name: Option<String>,
    /// The address at which the other nodes reach this node, if the inventory specifies one.
    pub address: Option<String>,
    /// The node's corosync links. If link 0 is not specified, it uses the node's address, even if other links are
    /// specified. As with C(pvecm), an address may be followed by C(,priority=N).
    #[option(options = LINK)]
    pub links: Option<Vec<LinkAddress>>,
    /// The corosync node ID. Defaults to the lowest free ID.
    pub nodeid: Option<String>,
    /// The node's number of quorum votes. Defaults to 1.
    pub votes: Option<String>,
    /// The facts that M(sddc.pve.pve_cluster_info) returned for the host, if it was reachable.
    #[option(kind = Dict)]
    pub info: Option<Box<NodeFacts>>,
}

impl TryFrom<HostEntry> for Host {
    /// The message for an invalid node ID, number of votes or link.
    type Error = String;

    fn try_from(entry: HostEntry) -> Result<Self, String> {
        let invalid = |name: &str, text: &str, remedy: &str| {
            format!("host {:?} has {name}={text}: specify {remedy}", entry.host)
        };
        let number = |name: &str, text: Option<String>, minimum: u32| {
            let parse = |text: String| {
                let number = text.parse().ok().filter(|number| *number >= minimum);
                number.ok_or_else(|| invalid(name, &text, &format!("a whole number of at least {minimum}")))
            };
            text.map(parse).transpose()
        };
        let link = |given: LinkAddress| match LinkAddress::parse(given.number, &given.address) {
            Some(link) => Ok(LinkAddress { priority: link.priority.or(given.priority), ..link }),
            None => Err(invalid(
                &format!("pve_link{}", given.number),
                &given.address,
                "an address, optionally followed by \",priority=\" and a whole number from 0 to 255",
            )),
        };
        Ok(Self {
            nodeid: number("pve_nodeid", entry.nodeid, 1)?,
            votes: number("pve_votes", entry.votes, 0)?,
            links: entry.links.map(|links| links.into_iter().map(link).collect()).transpose()?,
            host: entry.host,
            connection_address: entry.reached_at,
            name: entry.name,
            address: entry.address,
            info: entry.info,
        })
    }
}

/// The module's result.
#[derive(Returns)]
pub struct Output {
    #[result(flatten)]
    pub nodes: Nodes,
    /// The name of the cluster. It is empty if none was specified and no host is in a cluster.
    pub cluster_name: String,
    /// The node name for each entry in O(find).
    #[result(sample = r#"{"NODE1": "node1"}"#)]
    pub found: Map<String, Value>,
    /// The names in O(find) that match no node, each with a message that lists the known nodes.
    #[result(sample = r#"{"node9": "there is no node \"node9\": the nodes are node1, node2"}"#)]
    pub unknown: Map<String, Value>,
    /// Run time of the module on the node, in seconds.
    #[result(sample = 0.041)]
    pub elapsed: f64,
}

/// The result fields that list the nodes and map between hosts and nodes.
#[derive(Returns)]
pub struct Nodes {
    /// The nodes, in the format of O(sddc.pve.pve_cluster_plan_info#module:nodes).
    #[result(kind = Dict)]
    #[result(
        sample = r#"[{"name": "node1", "address": "10.10.1.21", "links": [{"number": 0, "address": "10.10.1.21"}]}]"#
    )]
    pub nodes: Vec<DesiredNode>,
    /// The node for each host, in the format of RV(nodes) with an additional C(host) field.
    pub node_of: Map<String, Value>,
    /// The node name for each host.
    #[result(sample = r#"{"node1.example.com": "node1"}"#)]
    pub name_of: Map<String, Value>,
    /// The host for each node name.
    #[result(sample = r#"{"node1": "node1.example.com"}"#)]
    pub host_of: Map<String, Value>,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The module is read-only, so it behaves the same in check mode."],
    notes: &[
        "The result depends only on the arguments, so the module needs to run only once, on any host of the play.",
        "Values that are missing from the inventory are taken from the node: its name if the host is specified by \
         address, and its address if the host is specified by name. An inventory value that contradicts the node is \
         kept, so that M(sddc.pve.pve_cluster_plan_info) refuses it.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_info", "Gathers the facts for O(hosts[].info)."),
        SeeAlso::Module("sddc.pve.pve_cluster_plan_info", "Plans the action for each of the returned nodes."),
    ],
    former_name: Some("pve_inventory"),
    ..Spec::new(
        "pve_inventory_info",
        "Convert inventory hosts to the nodes of a Proxmox VE cluster",
        &[
            "Combines the hosts in the inventory with the facts of each node, and returns them as nodes with a name, \
             an address and links.",
        ],
    )
}
.strip_docs();
