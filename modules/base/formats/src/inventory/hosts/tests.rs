//! Inventories as people write them, and the nodes that come of them.

use serde_json::{Value, json};

use super::*;
use crate::inventory::findings;

/// What a node says of itself.
fn info(name: &str, last: u8) -> Value {
    let address = format!("10.88.0.1{last}");
    json!({
        "node": name,
        "address": address,
        "addresses": [
            {"interface": "vmbr0", "address": address, "prefix": 24},
            {"interface": "vmbr1", "address": format!("10.89.0.1{last}"), "prefix": 24},
        ],
    })
}

fn read(hosts: Value) -> Vec<WantedNode> {
    nodes(&serde_json::from_value::<Vec<Host>>(hosts).unwrap(), "prod")
}

fn describe(nodes: &[WantedNode]) -> Vec<String> {
    let line = |node: &WantedNode| format!("{} {} {:?}", node.name, node.address, node.addresses());
    nodes.iter().map(line).collect()
}

#[test]
fn whatever_a_host_is_called_the_node_says_who_and_where_it_is() {
    let expected = [r#"pve1 10.88.0.11 {0: "10.88.0.11"}"#];
    for host in ["pve1", "PVE1", "pve1.home.example", "10.88.0.11", "localhost", "10.89.0.11"] {
        let found =
            read(json!([{"host": host, "reached_at": "first.by.ssh.config", "info": info("pve1", 1)}]));
        assert_eq!(describe(&found), expected, "{host}");
        assert_eq!(findings(&found), [] as [&str; 0], "{host}");
    }
}

#[test]
fn an_address_that_only_the_controller_knows_is_not_the_node_s() {
    let forwarded = read(json!([{"host": "pve1", "reached_at": "127.0.0.1", "info": info("pve1", 1)}]));
    assert_eq!(describe(&forwarded), [r#"pve1 10.88.0.11 {0: "10.88.0.11"}"#]);
    let second = read(json!([{"host": "pve1", "reached_at": "10.89.0.11", "info": info("pve1", 1)}]));
    assert_eq!(describe(&second), [r#"pve1 10.89.0.11 {0: "10.89.0.11"}"#]);
}

#[test]
fn a_cluster_on_a_private_network_stays_there_and_gets_new_nodes_there() {
    let listed = |id: u8| {
        let address = format!("10.89.0.1{id}");
        json!({"name": format!("pve{id}"), "nodeid": id, "votes": 1, "links": {"0": address}, "address": address})
    };
    let mut member = info("pve1", 1);
    member["cluster"] = json!({"name": "prod", "nodes": [listed(1), listed(2)]});
    member["name_addresses"] = json!(["10.89.0.11"]);
    let mut hosts = json!([
        {"host": "pve1", "reached_at": "10.88.0.11", "info": member},
        {"host": "pve2", "reached_at": "10.88.0.12"},
        {"host": "pve3", "reached_at": "10.88.0.13", "info": info("pve3", 3)},
    ]);
    let private = [1, 2, 3].map(|id| format!(r#"pve{id} 10.89.0.1{id} {{0: "10.89.0.1{id}"}}"#));
    assert_eq!(describe(&read(hosts.clone())), private);
    hosts[0]["address"] = json!("10.88.0.11");
    assert_eq!(read(hosts)[0].address, "10.88.0.11");
}

#[test]
fn a_second_link_comes_beside_the_first() {
    let links = json!([{"number": 1, "address": "10.89.0.11"}]);
    let hosts =
        json!([{"host": "pve1", "reached_at": "10.88.0.11", "links": links, "info": info("pve1", 1)}]);
    assert_eq!(describe(&read(hosts.clone())), [r#"pve1 10.88.0.11 {0: "10.88.0.11", 1: "10.89.0.11"}"#]);

    // A cluster that was formed with link 1 alone stays so, and new nodes have what it has.
    let mut member = info("pve2", 2);
    let listed =
        json!([{"name": "pve2", "nodeid": 1, "votes": 1, "links": {"1": "10.89.0.12"}, "online": true}]);
    member["cluster"] = json!({"name": "prod", "nodes": listed});
    let mut hosts = hosts.as_array().unwrap().clone();
    hosts.push(json!({"host": "pve2", "links": [{"number": 1, "address": "10.89.0.12"}], "info": member}));
    assert_eq!(
        describe(&read(hosts.into())),
        [r#"pve1 10.88.0.11 {1: "10.89.0.11"}"#, r#"pve2 10.88.0.12 {1: "10.89.0.12"}"#]
    );
}

#[test]
fn what_somebody_wrote_down_holds() {
    let links = json!([{"number": 0, "address": "10.89.0.11"}]);
    let given =
        json!([{"host": "a", "name": "pve1", "address": "pve1.example", "links": links, "nodeid": 7}]);
    let found = read(given);
    assert_eq!(describe(&found), [r#"pve1 pve1.example {0: "10.89.0.11"}"#]);
    assert_eq!((found[0].nodeid, found[0].host.as_deref()), (Some(7), Some("a")));
}

#[test]
fn of_a_node_that_is_off_the_members_know() {
    let mut member = info("pve1", 1);
    let listed = |name: &str, id: u32| json!({"name": name, "nodeid": id, "votes": 1, "links": {"0": format!("10.88.0.1{id}")}, "online": id == 1});
    member["cluster"] =
        json!({"name": "prod", "nodes": [listed("pve1", 1), listed("pve2", 2), listed("pve3", 3)]});
    let found = read(json!([
        {"host": "pve1", "info": member},
        {"host": "10.88.0.12"},
        {"host": "PVE3.home.example", "reached_at": "third.by.ssh.config"},
    ]));
    assert_eq!(
        describe(&found)[1..],
        [r#"pve2 10.88.0.12 {0: "10.88.0.12"}"#, r#"pve3 10.88.0.13 {0: "10.88.0.13"}"#]
    );
}

#[test]
fn another_name_than_the_node_has_is_not_guessed_away() {
    let found = read(json!([
        {"host": "pve1", "reached_at": "10.88.0.12", "info": info("pve2", 2)},
        {"host": "pve2", "reached_at": "10.88.0.11", "info": info("pve1", 1)},
        {"host": "pev3", "reached_at": "10.88.0.13", "info": info("pve3", 3)},
        {"host": "pve4", "reached_at": "10.88.0.14", "links": [{"number": 0, "address": "10.88.0.19"}], "info": info("pve4", 4)},
    ]));
    let misfits: Vec<String> = found.iter().filter_map(|node| node.misfit(&found)).collect();
    assert_eq!(
        misfits,
        [
            "its address leads to the node \"pve2\", which the inventory lists as well: the addresses of the two are mixed up, or \
             one host is listed twice",
            "its address leads to the node \"pve1\", which the inventory lists as well: the addresses of the two are mixed up, or \
             one host is listed twice",
            "the host calls itself \"pve3\", the inventory calls it \"pev3\": correct its name there (pve_node_name)",
            "link 0 is 10.88.0.19, which the node does not have: it has 10.88.0.14, 10.89.0.14: correct the address in the \
             inventory, or configure it",
        ]
    );
}

#[test]
fn links_that_are_swapped_on_one_node_are_named_there() {
    let host = |last: u8, nets: [u8; 2]| {
        let link =
            |number: usize| json!({"number": number, "address": format!("10.{}.0.1{last}", nets[number])});
        json!({"host": format!("pve{last}"), "links": [link(0), link(1)], "info": info(&format!("pve{last}"), last)})
    };
    let found = read(json!([host(1, [88, 89]), host(2, [88, 89]), host(3, [89, 88])]));
    let misfits: Vec<String> =
        found.iter().filter_map(|node| Some(format!("{}: {}", node.name, node.misfit(&found)?))).collect();
    assert_eq!(
        misfits,
        [
            "pve3: its addresses of link 0 and link 1 are swapped: 10.89.0.13 is in the network of the others' link 1"
        ]
    );
}

#[test]
fn one_machine_under_two_names_is_named_by_both() {
    let found = read(json!([
        {"host": "pve1", "reached_at": "10.88.0.11", "info": info("pve1", 1)},
        {"host": "10.88.0.11", "info": info("pve1", 1)},
    ]));
    assert_eq!(findings(&found)[0], "node \"pve1\" is listed twice: as pve1 and 10.88.0.11 (pve_node_name)");
}

#[test]
fn a_node_is_found_by_each_of_its_names() {
    let nodes = read(json!([
        {"host": "pve1.home.example", "reached_at": "10.88.0.11", "info": info("pve1", 1)},
        {"host": "10.88.0.12", "info": info("pve2", 2)},
    ]));
    let listed = [ConfNode { name: "old".to_owned(), ..ConfNode::default() }];
    for (asked, name) in [
        ("pve1", "pve1"),
        ("PVE1", "pve1"),
        ("pve1.home.example", "pve1"),
        ("pve2.other.example", "pve2"),
        ("10.88.0.12", "pve2"),
        ("old", "old"),
    ] {
        assert_eq!(find(asked, &nodes, &listed).as_deref(), Ok(name), "{asked}");
    }
    assert_eq!(
        find("pve9", &nodes, &listed).unwrap_err(),
        "there is no node \"pve9\": the nodes are pve1 (pve1.home.example of the inventory), pve2 (10.88.0.12 of the inventory), \
         old"
    );
}
