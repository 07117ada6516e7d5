//! Tests the plans and refusals of both modules on the first of two fake members. The simulator tests the changes.

use std::time::Duration;

use fake::Fake;
use fake::fixtures::{assert_unchanged, conf_with_second_node, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use host::paths::MAINTENANCE;
use observe::gather::gather;
use serde_json::{Map, Value, json};

use super::{pve_readdress, pve_rename};
use crate::address::example;
use crate::record::{ADDRESS_CHANGES, NAME_CHANGES};

mod used_nodes;

const INTERFACES: &str = "auto vmbr0\niface vmbr0 inet static\n\taddress 10.88.0.11/24\n\tgateway 10.88.0.1\n\tbridge-ports nic0\n";

struct Cluster {
    first: Fake,
    hosts: Value,
}

impl Cluster {
    fn new() -> Self {
        let members = [1, 2]
            .map(|id| Fake::member(&format!("pve{id}"), &format!("10.88.0.1{id}"), &conf_with_second_node()));
        let host = |fake: &Fake| {
            let facts = gather(&fake.node(), Duration::from_secs(1));
            json!({"host": facts.node, "info": facts})
        };
        let hosts = members.iter().map(host).collect();
        let [first, _] = members;
        first.write("/etc/hosts", "10.88.0.11 pve1.example.com pve1\n10.88.0.12 pve2\n");
        first.write("/etc/network/interfaces", INTERFACES);
        let packages = first.node().read("/var/lib/dpkg/status").unwrap().unwrap();
        first.write(
            "/var/lib/dpkg/status",
            packages + "\nPackage: ifupdown2\nStatus: install ok installed\nVersion: 3.3\n\n",
        );
        for command in ["neighbour", "-details address", "-4 route", "-6 route"] {
            first.answer(&format!("ip -json {command}"), 0, "[]");
        }
        Self { first, hosts }
    }

    fn arguments(&self, option: &str, values: Value) -> Value {
        json!({"cluster_name": "oracle", "step": "inspect", "hosts": self.hosts, option: values})
    }

    fn readdress(&self, addresses: Value) -> Map<String, Value> {
        let before = state(&self.first);
        let call =
            with_check_mode(invocation(&pve_readdress::MODULE, self.arguments("addresses", addresses)), true);
        let result = fields(run_module(pve_readdress::run, &self.first.node(), &call));
        assert_unchanged(&self.first, &before);
        result
    }

    fn rename(&self, names: Value) -> Map<String, Value> {
        let before = state(&self.first);
        let call = with_check_mode(invocation(&pve_rename::MODULE, self.arguments("names", names)), true);
        let result = fields(run_module(pve_rename::run, &self.first.node(), &call));
        assert_unchanged(&self.first, &before);
        result
    }
}

#[track_caller]
fn assert_refused(result: &Map<String, Value>, reason: &str) {
    let message = result["msg"].as_str().unwrap();
    assert!(
        message.starts_with("nothing was changed") && message.contains(reason),
        "{reason:?} is not in {message:?}"
    );
}

#[test]
fn preview_of_a_move_lists_the_new_links_and_every_mention() {
    let cluster = Cluster::new();
    cluster.first.write("/etc/exports", "/data 10.88.0.11(rw)\n/other 10.88.0.111(rw)\n");
    let result = cluster.readdress(json!({"pve1": "10.88.0.21"}));
    assert_eq!(result["msg"], "pve1 moves from 10.88.0.11/24 to 10.88.0.21/24 on vmbr0");
    assert_eq!(result["link_hosts"][0]["links"], json!([{"number": 0, "address": "10.88.0.21"}]));
    assert_eq!(result["link_hosts"][1]["links"], json!([{"number": 0, "address": "10.88.0.12"}]));
    let shown = result["shown"].as_str().unwrap();
    for row in ["will be changed  /etc/hosts, line 1\n", "will be changed  /etc/network/interfaces, line 3\n"]
    {
        assert!(shown.contains(row), "{shown}");
    }
    assert!(
        shown.ends_with("\n  yours to check   /etc/exports, line 1") && shown.matches("yours").count() == 1,
        "{shown}"
    );
}

#[test]
fn member_that_has_its_requested_address_or_name_is_not_changed() {
    let mut cluster = Cluster::new();
    let result = cluster.readdress(json!({"pve1": "10.88.0.11/24"}));
    assert_eq!((&result["changed"], &result["is_due"]), (&json!(false), &json!(false)));
    cluster.hosts[0]["host"] = json!("former-name");
    let result = cluster.rename(json!({"former-name": "pve1"}));
    assert_eq!((&result["changed"], &result["is_due"]), (&json!(false), &json!(false)));
}

#[test]
fn unusable_addresses_are_refused() {
    let cluster = Cluster::new();
    for (addresses, reason) in [
        (json!({}), "no host has pve_new_address"),
        (json!({"pve1": "pve9"}), "specify an address such as"),
        (json!({"pve1": "10.88.0.12"}), "10.88.0.12 is in use by pve2"),
        (json!({"pve1": "10.88.0.255"}), "an address that a host can have"),
        (json!({"pve1": "10.88.0.11/16"}), "only the prefix length"),
        (json!({"pve1": "fd00::11/64"}), "of the same family"),
        (json!({"pve1": "10.90.0.11"}), "add the prefix length"),
        (json!({"pve1": "10.90.0.11/24"}), "set pve_new_gateway"),
        (json!({"pve1": "10.88.0.21", "pve2": "10.88.0.21"}), "would both get 10.88.0.21"),
        (json!({"pve7": "10.88.0.21"}), "pve7 is not a member"),
    ] {
        assert_refused(&cluster.readdress(addresses), reason);
    }
    cluster.first.answer(
        "ip -json neighbour",
        0,
        r#"[{"dst": "10.88.0.21", "dev": "vmbr0", "state": ["REACHABLE"]}]"#,
    );
    assert_refused(&cluster.readdress(json!({"pve1": "10.88.0.21"})), "another host responds at 10.88.0.21");
}

#[test]
fn unusable_names_are_refused() {
    let cluster = Cluster::new();
    cluster.first.write("/etc/pve/nodes/former/config", "");
    for (names, reason) in [
        (json!({}), "no host has pve_new_name"),
        (json!({"pve1": "pve9.example.com"}), "without a domain"),
        (json!({"pve1": 7}), "without a domain"),
        (json!({"pve1": "PVE2"}), "the name pve2 is in use"),
        (json!({"pve1": "former"}), "is left from a former member"),
        (json!({"pve1": "pve9", "pve2": "pve9"}), "would both be named pve9"),
    ] {
        assert_refused(&cluster.rename(names), reason);
    }
}

#[test]
fn offline_missing_and_confused_members_are_refused() {
    let change = |edit: fn(&mut Value), reason: &str| {
        let mut cluster = Cluster::new();
        edit(&mut cluster.hosts);
        assert_refused(&cluster.readdress(json!({"pve1": "10.88.0.21"})), reason);
        assert_refused(&cluster.rename(json!({"pve1": "pve9"})), reason);
    };
    change(
        |hosts| hosts[0]["info"]["cluster"]["nodes"][1]["online"] = json!(false),
        "offline or have no quorum (pve2)",
    );
    change(|hosts| drop(hosts.as_array_mut().unwrap().pop()), "has 2 members, but the group lists 1");
    change(|hosts| hosts[1]["host"] = json!("pve3"), "that host is named \"pve2\"");
}

#[test]
fn ceph_daemons_prevent_a_new_name_and_a_new_address_in_their_network() {
    let cluster = Cluster::new();
    cluster.first.write("/var/lib/ceph/mon/ceph-pve1/keyring", "");
    cluster.first.write("/etc/pve/ceph.conf", "[global]\npublic_network = 10.88.0.11/24\n");
    assert_refused(&cluster.readdress(json!({"pve1": "10.88.0.21"})), "(mon.pve1) are bound to 10.88.0.11");
    cluster.first.write("/etc/pve/ceph.conf", "[global]\npublic_network = 10.89.0.11/24\n");
    assert_eq!(cluster.readdress(json!({"pve1": "10.88.0.21"}))["is_due"], true);
    assert_refused(&cluster.rename(json!({"pve1": "pve9"})), "(mon.pve1) are bound to its name");
}

#[test]
fn frozen_ha_resources_prevent_a_new_name() {
    let cluster = Cluster::new();
    cluster
        .first
        .write("/etc/pve/ha/manager_status", r#"{"disarm": {"mode": "freeze", "state": "disarmed"}}"#);
    assert_refused(&cluster.rename(json!({"pve1": "pve9"})), "HA is disarmed with frozen resources");
}

#[test]
fn interrupted_move_is_finished_or_reversed_but_not_redirected() {
    let cluster = Cluster::new();
    // corosync.conf lacks link 2, because the run was interrupted while that link moved.
    let links = |address| json!([{"number": 0, "address": "10.5.0.11"}, {"number": 2, "address": address, "priority": 9}]);
    let moves = [example("pve1", "10.88.0.11/24", "10.88.0.21/24")];
    cluster
        .first
        .write(ADDRESS_CHANGES, json!({"moves": moves, "links": {"pve1": links("10.88.0.11")}}).to_string());
    let result = cluster.readdress(json!({"pve1": "10.88.0.21"}));
    assert_eq!(result["link_hosts"][0]["links"], links("10.88.0.21"));
    assert_eq!(
        (&result["is_resuming"], &result["is_cancellable"]),
        (&json!(true), &json!(true)),
        "{result:?}"
    );
    let result = cluster.readdress(json!({"pve1": "10.88.0.11"}));
    assert_eq!(result["link_hosts"][0]["links"], links("10.88.0.11"));
    assert_eq!(
        (&result["old_addresses"], &result["is_cancellable"]),
        (&json!(["10.88.0.21"]), &json!(false)),
        "{result:?}"
    );
    for addresses in [json!({}), json!({"pve1": "10.88.0.31"})] {
        assert_refused(&cluster.readdress(addresses), "began to move pve1 from 10.88.0.11 to 10.88.0.21");
    }
    assert_refused(
        &cluster.readdress(json!({"pve1": "10.88.0.21", "pve2": "10.88.0.22"})),
        "has not finished moving pve1",
    );
    assert_refused(&cluster.rename(json!({"pve1": "pve9"})), "run sddc.pve.readdress to finish");
}

#[test]
fn maintenance_record_prevents_renaming_but_its_temporary_file_does_not() {
    let cluster = Cluster::new();
    cluster.first.write(&format!("{MAINTENANCE}/.pve2.json.sddc.x7Gk2a"), "");
    assert_eq!(cluster.rename(json!({"pve1": "pve9"}))["msg"], "pve1 becomes pve9");
    cluster.first.write(&format!("{MAINTENANCE}/pve2.json"), "{}");
    assert_refused(&cluster.rename(json!({"pve1": "pve9"})), "a node is in maintenance");
}

#[test]
fn interrupted_renaming_must_be_finished() {
    let cluster = Cluster::new();
    cluster
        .first
        .write(NAME_CHANGES, r#"[{"from": "pve1", "to": "pve9", "arms_ha": true, "is_applied": false}]"#);
    cluster.first.write("/etc/pve/nodes/pve9/config", "");
    assert_eq!(cluster.rename(json!({"pve1": "pve9"}))["is_resuming"], true);
    assert_refused(&cluster.rename(json!({"pve1": "pve8"})), "set the pve_new_name of pve1 to pve9");
    assert_refused(&cluster.readdress(json!({"pve1": "10.88.0.21"})), "run sddc.pve.rename to finish");
}
