//! Tests that a node joins on the networks of the cluster's links.

use std::sync::Arc;

use fake::fixtures::fresh_node;
use formats::facts::Address;

use super::credentials::{connect, issue};
use super::join_tokens::{create, create_with, node_with_host_key, preflight, preflight_with};
use super::*;

fn with_address(fake: Fake, address: &str) -> Fake {
    let address = Address { address: address.into(), ..fake.machine().addresses[0].clone() };
    fake.machine().addresses.push(address);
    fake
}

fn first_node() -> Fake {
    with_address(fresh_node("pve1", "10.88.0.11"), "10.89.0.11")
}

fn second_node() -> Fake {
    with_address(node_with_host_key(), "10.89.0.12")
}

fn links(addresses: &[&str]) -> Value {
    addresses
        .iter()
        .enumerate()
        .map(|(number, address)| json!({"number": number, "address": address}))
        .collect()
}

fn cluster_on(addresses: &[&str]) -> Arc<Fake> {
    let first = first_node();
    assert_eq!(create_with(&first, json!({"links": links(addresses)}), false)["changed"], true);
    Arc::new(first)
}

fn links_of(member: &Fake, name: &str) -> Vec<String> {
    let conf = observe::shared_conf(&member.node()).unwrap().unwrap();
    conf.node(name).map(|entry| entry.links.into_values().collect()).unwrap_or_default()
}

/// Joins with a token from `pve_join_credential`, which says nothing about links.
fn join_with(member: &Arc<Fake>, joiner: &Fake, links: &Value) -> Map<String, Value> {
    connect(joiner, member);
    call(
        joiner,
        json!({"cluster_name": "oracle", "token": issue(member, json!({}))["token"], "links": links}),
    )
}

#[test]
fn node_joins_on_the_dedicated_network_unless_it_asks_for_another() {
    let member = cluster_on(&["10.89.0.11"]);
    assert_eq!(join_with(&member, &second_node(), &Value::Null).get("warnings"), None);
    assert_eq!(links_of(&member, "pve2"), ["10.89.0.12"]);

    let member = cluster_on(&["10.89.0.11"]);
    let asked = join_with(&member, &second_node(), &links(&["10.88.0.12"]));
    assert!(asked["warnings"].to_string().contains("fails if either network does"), "{asked:?}");
    assert_eq!(links_of(&member, "pve2"), ["10.88.0.12"]);

    let refused = join_with(&cluster_on(&["10.89.0.11"]), &node_with_host_key(), &Value::Null);
    assert!(
        refused["msg"].as_str().unwrap().contains("has no address in the network of link 0"),
        "{refused:?}"
    );
}

#[test]
fn crossed_links_are_refused() {
    let member = cluster_on(&["10.89.0.11", "10.88.0.11"]);
    let crossed = links(&["10.88.0.12", "10.89.0.12"]);
    let checked = preflight_with(&second_node(), json!({"link0": "10.88.0.12", "link1": "10.89.0.12"}));
    for refused in [join_with(&member, &second_node(), &crossed), create(&member, &[checked], true)] {
        assert!(
            refused["failed"] == true && refused["msg"].as_str().unwrap().contains("breaks both links"),
            "{refused:?}"
        );
    }
    assert_eq!(links_of(&member, "pve2"), [""; 0]);
}

#[test]
fn links_of_the_preflight_apply_whichever_host_creates_the_cluster() {
    let own = preflight_with(&first_node(), json!({"link1": "10.89.0.11,priority=20"}));
    let other = preflight_with(&second_node(), json!({"link1": "10.89.0.0/24,priority=20"}));
    for result in [own, other] {
        let first = first_node();
        create(&first, &[result], false);
        assert_eq!(links_of(&first, "pve1"), ["10.88.0.11", "10.89.0.11"]);
        assert!(first.calls().iter().any(|call| call.contains("--link1 10.89.0.11,priority=20")));
    }
}

#[test]
fn routed_link_of_the_preflight_reaches_the_join() {
    let (member, joiner) = (cluster_on(&["10.89.0.11"]), with_address(node_with_host_key(), "10.99.0.12"));
    let unspecified = create(&member, &[preflight(&joiner)], true);
    assert!(unspecified["warnings"].to_string().contains("if the link is routed"), "{unspecified:?}");
    let args = json!({"preflight_results": [preflight(&joiner)], "are_links_final": true});
    assert_eq!(create_with(&member, args, true)["failed"], true);
    let created = create(&member, &[preflight_with(&joiner, json!({"link0": "10.99.0.12"}))], false);
    connect(&joiner, &member);
    let joined = call(&joiner, json!({"cluster_name": "oracle", "join_tokens": created["join_tokens"]}));
    assert_eq!(links_of(&member, "pve2"), ["10.99.0.12"], "{joined:?}");
}

#[test]
fn first_node_of_a_routed_link_uses_its_own_preflight() {
    let other =
        preflight_with(&with_address(node_with_host_key(), "10.99.0.12"), json!({"link0": "10.99.0.12"}));
    let first = first_node();
    let own = json!({"ok": true, "links": links(&["10.89.0.11"])});
    let created = create_with(&first, json!({"preflight_results": [other], "own_preflight": own}), false);
    assert_eq!(links_of(&first, "pve1"), ["10.89.0.11"], "{created:?}");
}

#[test]
fn node_with_fewer_links_is_refused_before_the_cluster_is_created() {
    for check_mode in [true, false] {
        let first = first_node();
        let args = json!({"links": links(&["10.88.0.11", "10.89.0.11"]), "preflight_results": [preflight(&node_with_host_key())]});
        let refused = create_with(&first, args, check_mode);
        assert!(
            refused["failed"] == true
                && refused["msg"].as_str().unwrap().contains("pve2 has no address in the network of link 1"),
            "{refused:?}"
        );
        assert!(!first.node().exists("/etc/pve/corosync.conf"));
    }
}

#[test]
fn new_cluster_with_two_links_in_one_network_is_refused_unless_the_check_is_ignored() {
    let first = with_address(first_node(), "10.89.0.21");
    let both = json!({"link0": "10.89.0.11", "link1": "10.89.0.21"});
    let with = |option: &str, value: Value| {
        let mut args = both.clone();
        args[option] = value;
        preflight_with(&first, args)
    };
    let reason = "links 0 and 1 are both in 10.89.0.0/24";
    let checked = with("purpose", json!("create"));
    assert!(checked["ok"] == false && checked["msg"].as_str().unwrap().contains(reason), "{checked}");
    let refused = create(&first, &[with("purpose", json!("join"))], false);
    assert!(refused["failed"] == true && refused["msg"].as_str().unwrap().contains(reason), "{refused:?}");
    let created = create(&first, &[with("ignore", json!(["link-networks"]))], false);
    assert_eq!(links_of(&first, "pve1"), ["10.89.0.11", "10.89.0.21"], "{created:?}");
}

#[test]
fn invalid_link_option_is_refused() {
    for (link, expected) in [
        ("eth1", "specify an IP address or a network"),
        ("10.77.0.0/24", "has 0 addresses in 10.77.0.0/24"),
        ("10.77.0.12", "[ERROR links-local]"),
    ] {
        let refused = preflight_with(&second_node(), json!({"link1": link}));
        assert!(refused["msg"].as_str().unwrap().contains(expected), "{}", refused["msg"]);
    }
}
