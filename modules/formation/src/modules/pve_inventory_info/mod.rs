//! `pve_inventory_info`: converts inventory hosts to cluster nodes. The result depends only on the arguments.

pub mod spec;

use std::net::IpAddr;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use formats::corosync_conf::ConfNode;
use formats::facts::{ClusterState, NodeFacts};
use formats::inventory::hosts::{self, Host};
use formats::inventory::{DesiredNode, is_node_name, node_name};
use host::Node;
use module_support::steps::Steps;
use serde_json::{Map, Value, json};

use spec::{Args, Nodes, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, _check_mode: bool) -> ModuleResult<Output> {
    let steps = Steps::start(node);
    let hosts = hosts(args.hosts)?;
    let cluster_name = match (args.cluster_name, hosts::different_clusters(&hosts)) {
        (Some(name), _) => name,
        (None, Some(clusters)) if !args.may_be_in_different_clusters => {
            return Err(Failure::new(format!(
                "nothing was changed: the nodes of the inventory group are in different clusters ({clusters}). Keep \
                 the nodes of only one cluster in the group"
            )));
        }
        (None, _) => hosts::cluster(&hosts).map(|cluster| cluster.name.clone()).unwrap_or_default(),
    };
    let nodes = hosts::nodes(&hosts, &cluster_name);
    let conf_nodes = configured_nodes(&hosts, &cluster_name);
    let mut found = Map::new();
    let mut unknown = Map::new();
    let mut errors = Vec::new();
    for requested in args.find.unwrap_or_default() {
        match hosts::find(&requested, &nodes, &conf_nodes) {
            Ok(name) => {
                errors.extend(
                    membership_problem(&name, &nodes, &cluster_name).filter(|_| args.must_be_members),
                );
                found.insert(requested, name.into());
            }
            Err(reason) if args.may_be_gone && is_name(&requested) => {
                unknown.insert(node_name(&requested).to_owned(), reason.into());
                found.insert(requested.clone(), node_name(&requested).into());
            }
            Err(reason) => errors.push(reason),
        }
    }
    if !errors.is_empty() {
        return Err(Failure::new(errors.join("; ")));
    }
    // A node that is being removed, for example, does not have to be in the inventory.
    let named: Vec<_> = found.values().filter_map(Value::as_str).filter(|_| !args.must_be_complete).collect();
    let missing = missing_members_problem(&nodes, &cluster_name, &named);
    if let Some(problem) = missing.as_ref().filter(|_| args.must_be_complete) {
        return Err(Failure::new(format!("nothing was changed, because {problem}")));
    }
    let output = Output {
        nodes: node_fields(&hosts, &nodes),
        cluster_name,
        found,
        unknown,
        elapsed: steps.elapsed(node),
    };
    Ok(missing
        .into_iter()
        .fold(Outcome::unchanged(format!("{} nodes", nodes.len())).returning(output), Outcome::warn))
}

/// Converts the host arguments to hosts. Fails if a node ID, a number of votes or a link is invalid.
pub fn hosts(entries: Vec<spec::HostEntry>) -> anyhow::Result<Vec<Host>> {
    let mut hosts = Vec::new();
    let mut problems = Vec::new();
    for entry in entries {
        match Host::try_from(entry) {
            Ok(host) => hosts.push(host),
            Err(problem) => problems.push(problem),
        }
    }
    anyhow::ensure!(problems.is_empty(), problems.join("; "));
    Ok(hosts)
}

/// Returns the result fields that list the nodes and map between hosts and nodes.
pub fn node_fields(hosts: &[Host], nodes: &[DesiredNode]) -> Nodes {
    // Not every module accepts the inventory host name as part of a node, so it is returned separately.
    let without_host: Vec<DesiredNode> =
        nodes.iter().map(|node| DesiredNode { host: None, ..node.clone() }).collect();
    let pairs = || hosts.iter().zip(nodes);
    let node_of: Map<String, Value> = pairs().map(|(host, node)| (host.host.clone(), json!(node))).collect();
    let name_of: Map<String, Value> =
        pairs().map(|(host, node)| (host.host.clone(), node.name.clone().into())).collect();
    let host_of: Map<String, Value> =
        pairs().rev().map(|(host, node)| (node.name.clone(), host.host.clone().into())).collect();
    Nodes { nodes: without_host, node_of, name_of, host_of }
}

/// Whether the node is in the middle of a rename to `name`, which corosync.conf gets before the host does.
fn is_becoming(facts: &NodeFacts, name: &str) -> bool {
    let operation = facts.operation.as_ref();
    operation
        .is_some_and(|operation| operation.kind == "rename" && operation.target == format!("node {name:?}"))
}

/// Returns a message that lists the members that are not among `nodes`, if there are any. The members in `excepted` are
/// not listed.
pub fn missing_members_problem(
    nodes: &[DesiredNode],
    cluster_name: &str,
    excepted: &[&str],
) -> Option<String> {
    let clusters = nodes.iter().filter_map(|node| node.facts()?.cluster.as_ref());
    // A node that was offline or has been removed may have an outdated node list.
    let cluster = clusters
        .filter(|cluster| cluster.name == cluster_name)
        .max_by_key(|cluster| cluster.config_version)?;
    let is_listed = |name: &str| {
        nodes.iter().any(|node| {
            node.name == name
                || node.facts().is_some_and(|facts| facts.node == name || is_becoming(facts, name))
        })
    };
    let members = cluster.nodes.iter().map(|member| member.name.as_str());
    let missing: Vec<_> = members.filter(|name| !is_listed(name) && !excepted.contains(name)).collect();
    // A host that is known only by its address has not responded, and could be any member.
    let unidentified = nodes.iter().filter(|node| !is_name(&node.name)).count();
    (missing.len() > unidentified).then(|| {
        format!(
            "the node group lacks members of {cluster_name} ({}): add them to the inventory",
            missing.join(", ")
        )
    })
}

/// Returns the reason why a node cannot currently act as a member, if there is one.
fn membership_problem(name: &str, nodes: &[DesiredNode], cluster_name: &str) -> Option<String> {
    let problem = match nodes.iter().find(|node| node.name == name).and_then(DesiredNode::facts) {
        Some(facts) if facts.state == ClusterState::Member => return None,
        Some(_) => format!("is not a quorate member of {cluster_name}"),
        None => "is unreachable".to_owned(),
    };
    Some(format!("{name} {problem}, so nothing was changed: run sddc.pve.recover to diagnose the problem"))
}

/// Whether the text is a valid node name or host name, rather than an address.
fn is_name(requested: &str) -> bool {
    requested.parse::<IpAddr>().is_err() && is_node_name(node_name(requested))
}

/// Returns the cluster's node list as reported by a reachable member.
fn configured_nodes(hosts: &[Host], cluster_name: &str) -> Vec<ConfNode> {
    let clusters = hosts.iter().filter_map(|host| host.info.as_ref()?.cluster.as_ref());
    let cluster = clusters.into_iter().find(|cluster| cluster.name == cluster_name);
    let nodes = cluster.map(|cluster| cluster.nodes.as_slice()).unwrap_or_default();
    nodes.iter().map(formats::facts::ClusterNode::to_conf_node).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use fake::Fake;
    use fake::harness::{fields, invocation, run_module};
    use observe::gather::gather;

    use super::*;

    fn call(args: Value) -> Map<String, Value> {
        let fake = Fake::standalone("any", "10.88.0.1");
        let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
        assert!(fake.calls().is_empty());
        result
    }

    fn hosts() -> Value {
        let info = gather(&Fake::standalone("pve1", "10.88.0.11").node(), Duration::from_secs(1));
        json!([
            {"host": "10.88.0.11", "reached_at": "10.88.0.11", "name": null, "info": info},
            {"host": "pve2.home.example", "reached_at": "10.88.0.12", "votes": 2},
        ])
    }

    #[test]
    fn a_link_may_have_a_priority_and_no_other_option() {
        let with_link = |text: &str| {
            let host = json!({"host": "pve1", "links": [{"number": 0, "address": text}]});
            call(json!({"cluster_name": "oracle", "hosts": [host]}))
        };
        assert_eq!(
            with_link("10.88.0.11,priority=20")["nodes"][0]["links"],
            json!([{"number": 0, "address": "10.88.0.11", "priority": 20}])
        );
        for option in ["priority=high", "priority=256", "priority=", "prio=1", "priority=1,mode=x"] {
            let result = with_link(&format!("10.88.0.11,{option}"));
            let expected = format!("host \"pve1\" has pve_link0=10.88.0.11,{option}: specify an address");
            assert!(result["msg"].as_str().unwrap().starts_with(&expected), "{result:?}");
        }
    }

    #[test]
    fn hosts_are_converted_to_nodes_and_mapped_in_both_directions() {
        let result = call(json!({"cluster_name": "prod", "hosts": hosts(), "find": ["PVE2"]}));
        let link = |last_digit: u8| json!([{"number": 0, "address": format!("10.88.0.1{last_digit}")}]);
        assert_eq!(
            result["nodes"],
            json!([
                {"name": "pve1", "address": "10.88.0.11", "links": link(1)},
                {"name": "pve2", "address": "10.88.0.12", "links": link(2), "votes": 2},
            ])
        );
        assert_eq!(result["name_of"], json!({"10.88.0.11": "pve1", "pve2.home.example": "pve2"}));
        assert_eq!(result["host_of"], json!({"pve1": "10.88.0.11", "pve2": "pve2.home.example"}));
        assert_eq!(result["found"], json!({"PVE2": "pve2"}));
        assert_eq!(
            result["node_of"]["10.88.0.11"],
            json!({"name": "pve1", "address": "10.88.0.11", "links": link(1), "host": "10.88.0.11"})
        );
    }

    #[test]
    fn must_be_members_requires_a_reachable_quorate_member() {
        let mut hosts = hosts();
        let find = |hosts: &Value, name: &str| {
            let args =
                json!({"cluster_name": "prod", "hosts": hosts, "find": [name], "must_be_members": true});
            call(args)["msg"].as_str().unwrap().to_owned()
        };
        assert!(find(&hosts, "pve1").starts_with("pve1 is not a quorate member of prod,"));
        assert!(find(&hosts, "PVE2").starts_with("pve2 is unreachable,"));
        hosts[0]["info"]["state"] = "member".into();
        assert_eq!(find(&hosts, "pve1"), "2 nodes");
    }

    #[test]
    fn may_be_gone_accepts_an_unknown_node_name() {
        let find = json!(["PVE2", "pve9.home.example"]);
        let result =
            call(json!({"cluster_name": "prod", "hosts": hosts(), "find": find, "may_be_gone": true}));
        assert_eq!(result["found"], json!({"PVE2": "pve2", "pve9.home.example": "pve9"}));
        let message = result["unknown"]["pve9"].as_str().unwrap();
        assert!(
            message.starts_with("there is no node \"pve9.home.example\": the nodes are pve1 (10.88.0.11 in"),
            "{message}"
        );
        for invalid_name in ["10.88.0.99", "../..", ""] {
            let result = call(
                json!({"cluster_name": "prod", "hosts": hosts(), "find": [invalid_name], "may_be_gone": true}),
            );
            assert!(result["msg"].as_str().unwrap().starts_with("there is no node"), "{result:?}");
        }
    }

    /// Returns pve1, which is in the cluster "oracle" with pve2, followed by other hosts.
    fn member_and(other_hosts: &[Value]) -> Value {
        let fake = Fake::member("pve1", "10.88.0.11", &fake::fixtures::conf_with_second_node());
        let member = json!({"host": "pve1", "info": gather(&fake.node(), Duration::from_secs(1))});
        [member].iter().chain(other_hosts).cloned().collect()
    }

    #[test]
    fn member_that_is_not_in_the_inventory_causes_a_warning() {
        let warnings = |other_hosts: &[Value], find: &[&str]| {
            let args = json!({"cluster_name": "oracle", "hosts": member_and(other_hosts), "find": find});
            call(args).remove("warnings")
        };
        let expected = json!(["the node group lacks members of oracle (pve2): add them to the inventory"]);
        assert_eq!(warnings(&[], &[]), Some(expected.clone()));
        assert_eq!(warnings(&[json!({"host": "pve3"})], &[]), Some(expected));
        assert_eq!(warnings(&[json!({"host": "PVE2.home.example"})], &[]), None);
        // An unreachable host that is known only by an address may be the member.
        assert_eq!(warnings(&[json!({"host": "192.0.2.12"})], &[]), None);
        // A node that is being removed does not have to be in the inventory.
        assert_eq!(warnings(&[], &["pve2"]), None);

        let mut renamed = member_and(&[])[0].clone();
        (renamed["host"], renamed["info"]["node"]) = (json!("old"), json!("old"));
        renamed["info"]["operation"] = json!({"id": "1", "kind": "rename", "target": "node \"pve2\""});
        assert_eq!(warnings(&[renamed], &[]), None);
    }

    #[test]
    fn cluster_name_defaults_to_the_one_cluster_that_the_hosts_are_in() {
        assert_eq!(call(json!({"hosts": hosts()}))["cluster_name"], "");
        let mut hosts = member_and(&[]);
        assert_eq!(call(json!({"hosts": hosts}))["cluster_name"], "oracle");
        let mut other = hosts[0].clone();
        (other["host"], other["info"]["cluster"]["name"]) = (json!("pve2"), json!("test"));
        hosts.as_array_mut().unwrap().push(other);
        let message = call(json!({"hosts": hosts}))["msg"].to_string();
        assert!(message.contains("different clusters (pve1 in oracle, pve2 in test)"), "{message}");
        assert_eq!(
            call(json!({"hosts": hosts, "may_be_in_different_clusters": true}))["cluster_name"],
            "oracle"
        );
    }

    #[test]
    fn must_be_complete_requires_every_member() {
        let message = |other_hosts: &[Value]| {
            let args =
                json!({"cluster_name": "oracle", "hosts": member_and(other_hosts), "must_be_complete": true});
            call(args)["msg"].clone()
        };
        assert_eq!(
            message(&[]),
            "nothing was changed, because the node group lacks members of oracle (pve2): add them to the inventory"
        );
        assert_eq!(message(&[json!({"host": "pve2"})]), "2 nodes");
    }

    #[test]
    fn unknown_name_fails_and_lists_the_known_nodes() {
        let result = call(json!({"cluster_name": "prod", "hosts": hosts(), "find": ["pve2", "pve3"]}));
        assert_eq!(
            result["msg"],
            "there is no node \"pve3\": the nodes are pve1 (10.88.0.11 in the inventory), pve2 (pve2.home.example in the inventory)"
        );
    }
}
