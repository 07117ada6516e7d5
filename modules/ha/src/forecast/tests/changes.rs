//! Tests the comparison of the forecast before and after a change, through the module `pve_protection_info`.

use fake::harness::{fields, invocation, run_module};

use super::*;
use crate::modules::pve_protection_info::{MODULE, run};

/// Runs the module, with facts in which every node has this much memory and all storages.
fn call_with_memory(fake: &Fake, memory: u64, mut args: Value) -> Value {
    let storages = json!({"nas": {"total": 9, "free": 9}, "tank": {"total": 9, "free": 9}});
    let facts =
        |number| json!({"node": format!("pve{number}"), "memory_available": memory, "storages": storages});
    args["nodes"] = (1..=4).map(facts).collect();
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args))).into()
}

fn call(fake: &Fake, args: Value) -> Value {
    call_with_memory(fake, 9999, args)
}

fn after(fake: &Fake, change: &Value) -> Value {
    let result = call(fake, json!({"change": change}));
    assert_eq!(result["shown"].is_string(), result["protection"]["is_lowered"] == true, "{result}");
    result["protection"].clone()
}

fn joining(number: u32) -> Value {
    let links = json!({"0": format!("10.88.0.1{number}"), "1": format!("10.89.0.1{number}")});
    json!([{"name": format!("pve{number}"), "nodeid": number, "votes": 1, "links": links}])
}

fn with_guests(fake: Fake) -> Fake {
    add_resources(&fake, &[(100, "pve1", SHARED_DISK), (101, "pve3", SHARED_DISK)]);
    fake
}

#[test]
fn removal_that_leaves_an_armed_pair_is_refused_unless_accepted_or_a_device_is_added() {
    let fake = with_guests(member(&[1, 1, 1]));
    let change = json!({"leaving": ["pve3"], "moves": {"101": "pve2"}});
    let refused = call(&fake, json!({"change": change}));
    assert_eq!(refused["failed"], true);
    assert_eq!(
        refused["msg"],
        "the change was not started, because afterwards, if pve1 fails, vm:100, vm:101 could stay down: quorum is lost, \
         and HA resets pve2. To prevent that, add a quorum device (sddc.pve.qdevice) or a third node (sddc.pve.site). To \
         accept it, add ha-votes to pve_ignore_checks"
    );

    let accepted = call(&fake, json!({"change": change, "accept_resets": true}));
    assert_eq!(accepted["protection"]["unprotected"].as_array().unwrap().len(), 2);
    assert!(accepted["protection"]["advice"].as_str().unwrap().contains("sddc.pve.qdevice"), "{accepted}");

    let with_device = after(&fake, &json!({"leaving": ["pve3"], "has_quorum_device": true}));
    let survives = "the failure of any 1 node (3 of 3 votes, 2 needed; the quorum device is voting)";
    assert_eq!(
        with_device,
        json!({"survives": survives, "unprotected": [], "is_lowered": false, "advice": ""})
    );
}

#[test]
fn removal_of_a_dead_node_is_not_refused_because_it_lowers_nothing() {
    let fake = member(&[1, 1, 1]);
    add_resources(&fake, &[(100, "pve1", SHARED_DISK), (101, "pve2", SHARED_DISK)]);
    fake.machine().online = Some(["pve2".to_owned()].into());
    let protection = after(&fake, &json!({"leaving": ["pve3"]}));
    assert_eq!(protection["is_lowered"], false);
    assert!(protection["unprotected"][0].as_str().unwrap().contains("HA resets pve2"), "{protection}");
}

#[test]
fn cluster_without_ha_is_told_only_what_the_change_has_lowered() {
    let lowered = after(&member(&[1, 1, 1]), &json!({"leaving": ["pve3"]}));
    assert_eq!(
        lowered["unprotected"],
        json!(["if pve1 fails, quorum is lost", "if pve2 fails, quorum is lost"])
    );

    let pair = member(&[1, 1]);
    let unprotected = |args| call(&pair, args)["protection"]["unprotected"].as_array().unwrap().len();
    assert_eq!(unprotected(json!({})), 0);
    assert_eq!(unprotected(json!({"risks_before": ["quorum"]})), 0);
    assert_eq!(unprotected(json!({"risks_before": []})), 2);
}

#[test]
fn removal_of_the_quorum_device_or_of_a_link_lowers_the_protection() {
    let without_device = after(&pair_with_device(2, "10.88.0.30"), &json!({"has_quorum_device": false}));
    assert_eq!(without_device["survives"], "no node failure (2 of 2 votes, 2 needed)");
    assert_eq!(without_device["is_lowered"], true);

    let fake = member(&[1, 1, 1]);
    let one_link = after(&fake, &json!({"link_numbers": [0]}));
    assert_eq!(one_link["unprotected"], json!(["if the network 10.88.0.0/24 fails, quorum is lost"]));
    let link = |host: u8| json!([{"number": 2, "address": format!("10.89.0.2{host}")}]);
    let moved =
        json!({"link_numbers": [0, 2], "new_links": {"pve1": link(1), "pve2": link(2), "pve3": link(3)}});
    assert_eq!(after(&fake, &moved)["is_lowered"], false);
}

#[test]
fn second_node_is_refused_without_a_device_even_if_the_cluster_is_created_in_the_same_run() {
    let standalone = Fake::standalone("pve1", "10.88.0.11");
    standalone.write("/etc/pve/storage.cfg", STORAGES);
    for (fake, joining) in [(member(&[1]), joining(2)), (standalone, json!([joining(1)[0], joining(2)[0]]))] {
        add_resources(&fake, &[(100, "pve1", SHARED_DISK)]);
        let refused = call(&fake, json!({"change": {"joining": joining}}));
        assert!(refused["msg"].as_str().unwrap().contains("HA resets pve1"), "{refused}");
        let with_device = after(&fake, &json!({"joining": joining, "has_quorum_device": true}));
        assert_eq!(with_device["unprotected"], json!([]));
    }
}

/// Returns a pair with a quorum device, and a guest that is replicated to the other node.
fn replicating_pair() -> Fake {
    let fake = pair_with_device(2, "10.88.0.30");
    add_resources(&fake, &[(100, "pve1", "scsi0: tank:vm-100-disk-0\n")]);
    fake.write("/etc/pve/replication.cfg", "local: 100-0\n\ttarget pve2\n");
    fake
}

#[test]
fn new_node_without_disks_waits_and_lowers_nothing() {
    let protection = after(&replicating_pair(), &json!({"joining": joining(3), "has_quorum_device": false}));
    assert_eq!(protection["unprotected"], json!([]));
    assert_eq!(
        protection["advice"],
        "HA keeps pve3 in maintenance mode until the disks of its guests are there: give the node the guests' storages \
         (sddc.pve.zfs), and run sddc.pve.ha."
    );
}

#[test]
fn waiting_node_protects_once_it_has_a_replica_and_is_not_released_without() {
    let fake = member(&[1, 1, 1]);
    fake.write("/etc/pve/storage.cfg", "zfspool: tank\n\tpool tank\n");
    add_resources(&fake, &[(100, "pve1", "scsi0: tank:vm-100-disk-0\n")]);
    let requests = json!({"pve2": {"maintenance": 1}, "pve3": {"maintenance": 1}});
    fake.write("/etc/pve/ha/manager_status", json!({"node_request": requests}).to_string());
    fake.write(&format!("{}/pve3", host::paths::AWAITING_DISKS), "");
    assert_eq!(
        call(&fake, json!({}))["protection"]["unprotected"],
        json!([
            "if pve1 fails, vm:100 could stay down: HA may not use pve3 before the guests' disks are there"
        ])
    );

    let replicated =
        after(&fake, &json!({"ha": {"resources": [], "rules": [], "replication_schedule": "*/5"}}));
    assert_eq!((&replicated["unprotected"], &replicated["advice"]), (&json!([]), &json!("")));

    let released = after(&fake, &json!({"ending_maintenance": ["pve3"]}));
    assert!(released["unprotected"][0].as_str().unwrap().contains("HA may not use pve3"), "{released}");
}

#[test]
fn maintenance_lowers_the_protection_of_a_pair_and_of_a_cluster_with_little_memory() {
    let pair = after(&replicating_pair(), &json!({"entering_maintenance": ["pve1"]}));
    let reason = "the other nodes that HA may use are offline or in maintenance";
    assert_eq!(pair["unprotected"], json!([format!("if pve2 fails, vm:100 could stay down: {reason}")]));

    let fake = with_guests(member(&[1, 1, 1]));
    let args = json!({"change": {"entering_maintenance": ["pve3"]}});
    assert_eq!(call_with_memory(&fake, 2048, args.clone())["protection"]["is_lowered"], false);
    assert_eq!(call_with_memory(&fake, 2047, args)["protection"]["is_lowered"], true);
}

#[test]
fn moved_guest_is_protected_by_its_reversed_job() {
    let fake = member(&[1, 1, 1, 1]);
    fake.write("/etc/pve/storage.cfg", "zfspool: tank\n\tpool tank\n");
    add_resources(&fake, &[(100, "pve3", "scsi0: tank:vm-100-disk-0\n")]);
    fake.write("/etc/pve/replication.cfg", "local: 100-0\n\ttarget pve1\n\nlocal: 100-1\n\ttarget pve2\n");
    fake.write(
        "/etc/pve/ha/rules.cfg",
        "node-affinity: three\n\tnodes pve1,pve2,pve3\n\tresources vm:100\n\tstrict 1\n",
    );
    assert_eq!(
        after(&fake, &json!({"leaving": ["pve3"], "moves": {"100": "pve2"}}))["unprotected"],
        json!([])
    );
}

#[test]
fn rule_that_pins_a_guest_is_reported_only_when_it_is_added() {
    let fake = with_guests(member(&[1, 1, 1]));
    let rule = json!({"name": "home", "resources": ["vm:100"], "nodes": ["pve1"], "strict": true});
    let pinned = after(&fake, &json!({"ha": {"resources": [], "rules": [rule]}}));
    assert_eq!(
        pinned["unprotected"],
        json!(["if pve1 fails, vm:100 could stay down: a strict rule allows no other node"])
    );
    fake.write(
        "/etc/pve/ha/rules.cfg",
        "node-affinity: home\n\tnodes pve1\n\tresources vm:100\n\tstrict 1\n",
    );
    assert_eq!(call(&fake, json!({}))["protection"]["unprotected"], json!([]));
}

#[test]
fn smaller_pool_or_a_node_without_its_osd_or_monitor_lowers_the_protection_of_ceph() {
    let fake = with_ceph(&[&[0, 1, 2]], &["a", "b", "c"]);
    let without = |osds: Value, services: Value| json!({"pve2": {"osds": osds, "services": services}});
    for (pools, leaving, osd_hosts, is_lowered) in [
        (json!([{"name": "vms"}]), json!({}), json!([]), false),
        (json!([{"name": "vms", "size": 2}]), json!({}), json!([]), true),
        (json!([{"name": "vms", "min_size": 3}]), json!({}), json!([]), true),
        (json!([]), without(json!([1]), json!([])), json!([]), true),
        (json!([]), without(json!([1]), json!([])), json!(["pve2"]), false),
        (json!([]), without(json!([]), json!(["mon"])), json!([]), true),
    ] {
        let ceph =
            json!({"pools": pools, "services": {}, "osd_hosts": osd_hosts, "leaving": leaving, "lost": []});
        assert_eq!(after(&fake, &json!({"ceph": ceph}))["is_lowered"], is_lowered, "{ceph}");
    }
}

#[test]
fn missing_forecast_is_a_warning() {
    let result = call(&Fake::standalone("pve1", "10.88.0.11"), json!({}));
    assert!(result["protection"].is_null() && result["failed"] != true, "{result}");
    assert!(
        result["warnings"][0].as_str().unwrap().ends_with("because pve1 is not in a cluster"),
        "{result}"
    );
}
