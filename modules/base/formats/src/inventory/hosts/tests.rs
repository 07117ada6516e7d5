//! Tests how typical inventories are resolved into nodes.

use serde_json::{Value, json};

use super::*;
use crate::inventory::problems;

/// Returns the facts that a node reports.
fn info(name: &str, index: u8) -> Value {
    let address = format!("10.88.0.1{index}");
    json!({
        "node": name,
        "address": address,
        "addresses": [
            {"interface": "vmbr0", "address": address, "prefix": 24},
            {"interface": "vmbr1", "address": format!("10.89.0.1{index}"), "prefix": 24},
        ],
    })
}

fn resolve(hosts: Value) -> Vec<DesiredNode> {
    nodes(&serde_json::from_value::<Vec<Host>>(hosts).unwrap(), "prod")
}

fn describe(nodes: &[DesiredNode]) -> Vec<String> {
    let line = |node: &DesiredNode| format!("{} {} {:?}", node.name, node.address, node.addresses());
    nodes.iter().map(line).collect()
}

#[test]
fn name_and_address_come_from_the_facts_regardless_of_the_inventory_name() {
    let expected = [r#"pve1 10.88.0.11 {0: "10.88.0.11"}"#];
    for host in ["pve1", "PVE1", "pve1.home.example", "10.88.0.11", "localhost", "10.89.0.11"] {
        let resolved =
            resolve(json!([{"host": host, "reached_at": "first.by.ssh.config", "info": info("pve1", 1)}]));
        assert_eq!(describe(&resolved), expected, "{host}");
        assert_eq!(problems(&resolved), [] as [&str; 0], "{host}");
    }
}

#[test]
fn address_that_only_the_controller_uses_is_not_the_node_address() {
    let forwarded = resolve(json!([{"host": "pve1", "reached_at": "127.0.0.1", "info": info("pve1", 1)}]));
    assert_eq!(describe(&forwarded), [r#"pve1 10.88.0.11 {0: "10.88.0.11"}"#]);
    let other_nic = resolve(json!([{"host": "pve1", "reached_at": "10.89.0.11", "info": info("pve1", 1)}]));
    assert_eq!(describe(&other_nic), [r#"pve1 10.89.0.11 {0: "10.89.0.11"}"#]);
}

#[test]
fn members_and_new_nodes_use_the_private_network_of_the_cluster() {
    let conf_entry = |id: u8| {
        let address = format!("10.89.0.1{id}");
        json!({"name": format!("pve{id}"), "nodeid": id, "votes": 1, "links": {"0": address}, "address": address})
    };
    let mut member = info("pve1", 1);
    member["cluster"] = json!({"name": "prod", "nodes": [conf_entry(1), conf_entry(2)]});
    member["name_addresses"] = json!(["10.89.0.11"]);
    let mut hosts = json!([
        {"host": "pve1", "reached_at": "10.88.0.11", "info": member},
        {"host": "pve2", "reached_at": "10.88.0.12"},
        {"host": "pve3", "reached_at": "10.88.0.13", "info": info("pve3", 3)},
    ]);
    let private = [1, 2, 3].map(|id| format!(r#"pve{id} 10.89.0.1{id} {{0: "10.89.0.1{id}"}}"#));
    assert_eq!(describe(&resolve(hosts.clone())), private);
    hosts[0]["address"] = json!("10.88.0.11");
    assert_eq!(describe(&resolve(hosts))[0], r#"pve1 10.88.0.11 {0: "10.89.0.11"}"#);
}

#[test]
fn link_0_is_added_unless_the_cluster_was_created_without_it() {
    let links = json!([{"number": 1, "address": "10.89.0.11"}]);
    let hosts =
        json!([{"host": "pve1", "reached_at": "10.88.0.11", "links": links, "info": info("pve1", 1)}]);
    assert_eq!(describe(&resolve(hosts.clone())), [r#"pve1 10.88.0.11 {0: "10.88.0.11", 1: "10.89.0.11"}"#]);

    // A cluster that was created with only link 1 stays that way, and new nodes get the same links.
    let mut member = info("pve2", 2);
    let conf_nodes =
        json!([{"name": "pve2", "nodeid": 1, "votes": 1, "links": {"1": "10.89.0.12"}, "online": true}]);
    member["cluster"] = json!({"name": "prod", "nodes": conf_nodes});
    let mut hosts = hosts.as_array().unwrap().clone();
    hosts.push(json!({"host": "pve2", "links": [{"number": 1, "address": "10.89.0.12"}], "info": member}));
    assert_eq!(
        describe(&resolve(hosts.into())),
        [r#"pve1 10.88.0.11 {1: "10.89.0.11"}"#, r#"pve2 10.88.0.12 {1: "10.89.0.12"}"#]
    );
}

#[test]
fn explicit_inventory_values_take_precedence() {
    let links = json!([{"number": 0, "address": "10.89.0.11"}]);
    let hosts =
        json!([{"host": "a", "name": "pve1", "address": "pve1.example", "links": links, "nodeid": 7}]);
    let resolved = resolve(hosts);
    assert_eq!(describe(&resolved), [r#"pve1 pve1.example {0: "10.89.0.11"}"#]);
    assert_eq!((resolved[0].nodeid, resolved[0].host.as_deref()), (Some(7), Some("a")));
}

#[test]
fn offline_node_is_resolved_from_the_node_list_of_a_member() {
    let mut member = info("pve1", 1);
    let conf_entry = |name: &str, id: u32| json!({"name": name, "nodeid": id, "votes": 1, "links": {"0": format!("10.88.0.1{id}")}, "online": id == 1});
    member["cluster"] = json!({"name": "prod", "nodes": [conf_entry("pve1", 1), conf_entry("pve2", 2), conf_entry("pve3", 3)]});
    let resolved = resolve(json!([
        {"host": "pve1", "info": member},
        {"host": "10.88.0.12"},
        {"host": "PVE3.home.example", "reached_at": "third.by.ssh.config"},
    ]));
    assert_eq!(
        describe(&resolved)[1..],
        [r#"pve2 10.88.0.12 {0: "10.88.0.12"}"#, r#"pve3 10.88.0.13 {0: "10.88.0.13"}"#]
    );
}

#[test]
fn mismatched_names_and_addresses_are_reported_rather_than_corrected() {
    let resolved = resolve(json!([
        {"host": "pve1", "reached_at": "10.88.0.12", "info": info("pve2", 2)},
        {"host": "pve2", "reached_at": "10.88.0.11", "info": info("pve1", 1)},
        {"host": "pev3", "reached_at": "10.88.0.13", "info": info("pve3", 3)},
        {"host": "pve4", "reached_at": "10.88.0.14", "links": [{"number": 0, "address": "10.88.0.19"}], "info": info("pve4", 4)},
    ]));
    let mismatches: Vec<String> = resolved.iter().filter_map(|node| node.mismatch(&resolved)).collect();
    assert_eq!(
        mismatches,
        [
            "its address reaches node \"pve2\", which is also in the inventory: either the addresses of the two \
             hosts are swapped, or one host is listed twice",
            "its address reaches node \"pve1\", which is also in the inventory: either the addresses of the two \
             hosts are swapped, or one host is listed twice",
            "the host is named \"pve3\", but the inventory calls it \"pev3\": correct the name in the inventory \
             (pve_node_name)",
            "link 0 is set to 10.88.0.19, but the node only has 10.88.0.14, 10.89.0.14: correct the address in the \
             inventory, or configure it on the node",
        ]
    );
}

#[test]
fn swapped_links_are_reported_for_the_affected_node() {
    let host = |index: u8, nets: [u8; 2]| {
        let link =
            |number: usize| json!({"number": number, "address": format!("10.{}.0.1{index}", nets[number])});
        json!({"host": format!("pve{index}"), "links": [link(0), link(1)], "info": info(&format!("pve{index}"), index)})
    };
    let resolved = resolve(json!([host(1, [88, 89]), host(2, [88, 89]), host(3, [89, 88])]));
    let mismatches: Vec<String> = resolved
        .iter()
        .filter_map(|node| Some(format!("{}: {}", node.name, node.mismatch(&resolved)?)))
        .collect();
    assert_eq!(
        mismatches,
        [
            "pve3: its addresses on link 0 and link 1 are swapped: 10.89.0.13 is in the network that the other nodes \
             use for link 1"
        ]
    );
}

#[test]
fn host_listed_twice_is_reported_with_both_inventory_names() {
    let resolved = resolve(json!([
        {"host": "pve1", "reached_at": "10.88.0.11", "info": info("pve1", 1)},
        {"host": "10.88.0.11", "info": info("pve1", 1)},
    ]));
    assert_eq!(
        problems(&resolved)[0],
        "node \"pve1\" is listed twice, as pve1 and 10.88.0.11 (pve_node_name)"
    );
}

#[test]
fn node_is_found_by_any_of_its_names() {
    let nodes = resolve(json!([
        {"host": "pve1.home.example", "reached_at": "10.88.0.11", "info": info("pve1", 1)},
        {"host": "10.88.0.12", "info": info("pve2", 2)},
    ]));
    let conf_nodes = [ConfNode { name: "old".to_owned(), ..ConfNode::default() }];
    for (query, name) in [
        ("pve1", "pve1"),
        ("PVE1", "pve1"),
        ("pve1.home.example", "pve1"),
        ("pve2.other.example", "pve2"),
        ("10.88.0.12", "pve2"),
        ("old", "old"),
    ] {
        assert_eq!(find(query, &nodes, &conf_nodes).as_deref(), Ok(name), "{query}");
    }
    assert_eq!(
        find("pve9", &nodes, &conf_nodes).unwrap_err(),
        "there is no node \"pve9\": the nodes are pve1 (pve1.home.example in the inventory), pve2 (10.88.0.12 in the \
         inventory), old"
    );
}

#[test]
fn cluster_of_the_hosts_is_that_of_a_member_with_quorum() {
    let host = |index: u8, state: &str, name: &str| {
        let mut facts = info(&format!("pve{index}"), index);
        (facts["state"], facts["cluster"]) = (json!(state), json!({"name": name, "nodes": []}));
        json!({"host": format!("pve{index}"), "info": facts})
    };
    let standalone = json!({"host": "pve3", "info": info("pve3", 3)});
    let hosts =
        json!([host(1, "no_quorum", "test"), host(2, "member", "prod"), standalone, {"host": "pve4"}]);
    let hosts: Vec<Host> = serde_json::from_value(hosts).unwrap();
    let name = |hosts: &[Host]| cluster(hosts).map(|cluster| cluster.name.clone());
    assert_eq!(
        [name(&hosts), name(&hosts[..1]), name(&hosts[2..])],
        [Some("prod".into()), Some("test".into()), None]
    );
    assert_eq!(different_clusters(&hosts).unwrap(), "pve1 in test, pve2 in prod");
    assert_eq!(different_clusters(&hosts[1..]), None);
}
