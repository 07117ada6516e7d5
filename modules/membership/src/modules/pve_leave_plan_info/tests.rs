//! Tests plans for a four-node cluster in which pve1 to pve3 respond and pve4 is offline.

use fake::harness::{fields, invocation};
use serde_json::{Map, Value, json};

use super::*;

fn nodes() -> Value {
    let configured =
        (1..=4).map(|id| json!({"name": format!("pve{id}"), "nodeid": id, "votes": 1, "links": {}}));
    let cluster = json!({"name": "prod", "nodes": configured.collect::<Vec<_>>()});
    let node = |id: u8| {
        let name = format!("pve{id}");
        let info = (id < 4).then(|| json!({"node": name, "state": "member", "cluster": cluster}));
        json!({"name": name, "host": format!("host{id}"), "address": format!("10.88.0.1{id}"), "info": info})
    };
    (1..=4).map(node).collect()
}

fn call(nodes: &Value, mut args: Value) -> Map<String, Value> {
    args["cluster_name"] = "prod".into();
    args["nodes"] = nodes.clone();
    fields(run(invocation(&MODULE, args).args().unwrap()))
}

#[test]
fn a_reachable_node_separates_itself_and_a_remaining_member_removes_it() {
    let plan = call(&nodes(), json!({"leave": ["pve1", "pve1"]}));
    let node = json!({"name": "pve1", "address": "10.88.0.11", "links": null, "retires": true});
    assert_eq!(plan["turns"], json!([{"name": "pve1", "host": "host1", "node": node}]));
    assert_eq!((&plan["separated"], &plan["members"]), (&json!(["host1"]), &json!(["host2", "host3"])));
    assert_eq!(plan["staying"], json!(["pve2", "pve3", "pve4"]));
    assert_eq!(plan["foreseen"], json!(["node-online", "node-answers", "ha-active", "replication"]));
    assert_eq!((&plan["lost"], &plan["removal_ignores"]), (&json!([]), &json!([])));
}

#[test]
fn an_unreachable_node_clears_no_checks_of_the_separation_and_is_removed_from_ceph() {
    let plan = call(&nodes(), json!({"leave": ["pve4"]}));
    assert_eq!((&plan["separated"], &plan["foreseen"]), (&json!([]), &json!(["replication"])));
    assert_eq!((&plan["lost"], &plan["removal_ignores"]), (&json!(["pve4"]), &json!(["ceph-services"])));
    // The Ceph daemons of the reachable node still count.
    let both = call(&nodes(), json!({"leave": ["pve3", "pve4"]}));
    assert_eq!((&both["foreseen"], &both["removal_ignores"]), (&json!(["replication"]), &json!([])));
}

/// Returns the nodes, of which pve1 sees only the first `online` ones, and pve2 and pve3 have been separated by hand.
fn separated_by_hand(online: usize) -> Value {
    let mut nodes = nodes();
    for index in 0..4 {
        nodes[0]["info"]["cluster"]["nodes"][index]["online"] = json!(index < online);
    }
    (1..3).for_each(|index| nodes[index]["info"]["state"] = "standalone".into());
    nodes
}

#[test]
fn reachable_offline_nodes_are_separated_first_only_if_the_others_have_no_majority() {
    let first =
        |online: usize, args: Value| call(&separated_by_hand(online), args)["separated_first"].clone();
    assert_eq!(first(1, json!({"leave": ["pve9", "pve2", "pve3", "pve4"]})), json!(["pve2", "pve3"]));
    assert_eq!(first(1, json!({"leave": ["pve2", "pve3"], "excluded": ["host3"]})), json!([]));
    assert_eq!(first(2, json!({"leave": ["pve2", "pve3"]})), json!([]));
    assert_eq!(first(4, json!({"leave": ["pve2", "pve3"]})), json!([]));
}

#[test]
fn a_member_with_a_forced_quorum_does_not_dissolve_the_majority() {
    let mut nodes = separated_by_hand(1);
    nodes[2]["info"]["state"] = "member".into();
    nodes[2]["info"]["cluster"]["nodes"][0]["online"] = json!(false);
    let refused = call(&nodes, json!({"leave": ["pve2", "pve3"]}));
    assert!(refused["msg"].as_str().unwrap().starts_with("pve3 belongs to the majority"), "{refused:?}");
}

#[test]
fn an_unknown_name_does_not_prevent_other_nodes_from_leaving() {
    let plan = call(&nodes(), json!({"leave": ["pve3", "pve9"], "unknown": ["pve9"]}));
    assert_eq!(
        plan["turns"][1],
        json!({"name": "pve9", "host": null, "node": {"name": "pve9", "retires": true}})
    );
    assert_eq!(plan["foreseen"][0], "node-online");
}

#[test]
fn each_module_is_told_to_ignore_only_its_own_checks() {
    let plan =
        call(&nodes(), json!({"leave": ["pve4"], "ignore": "replication, shared-storages,ceph-services"}));
    assert_eq!(plan["removal_ignores"], json!(["replication", "ceph-services"]));
    assert_eq!(plan["separation_ignores"], json!(["ceph-services", "shared-storages"]));
    assert_eq!(plan["lost"], json!([]));
    let rejoin = call(&nodes(), json!({"leave": ["pve3"], "returns": true}));
    assert_eq!(rejoin["separation_ignores"], json!(["shared-storages"]));
}

#[test]
fn ha_is_disarmed_only_if_allowed_and_active_on_a_leaving_node() {
    let mut nodes = nodes();
    nodes[2]["info"]["ha"] = json!({"active": true, "resources": []});
    let plan = |name: &str, disarm: bool| call(&nodes, json!({"leave": [name], "disarm": disarm}));
    let disarmed = plan("pve3", true);
    assert_eq!((&disarmed["disarm"], &disarmed["lifetime"]), (&json!(true), &json!(480)));
    assert_eq!(disarmed["separation_ignores"], json!(["ha-active"]));
    assert_eq!(
        (&plan("pve3", false)["disarm"], &plan("pve2", true)["disarm"]),
        (&json!(false), &json!(false))
    );
    assert_eq!(call(&nodes, json!({"leave": ["pve3"], "timeout": 9000}))["lifetime"], 3600);
}

#[test]
fn only_a_quorate_member_of_this_cluster_removes_nodes() {
    let mut nodes = nodes();
    nodes[0]["info"]["state"] = "no_quorum".into();
    nodes[1]["info"]["cluster"]["name"] = "other".into();
    assert_eq!(call(&nodes, json!({"leave": ["pve4"]}))["members"], json!(["host3"]));
    let refused = call(&nodes, json!({"leave": ["pve3"]}));
    assert!(refused["msg"].as_str().unwrap().starts_with("no quorate member of prod other than pve3"));
}

#[test]
fn an_unreachable_node_is_refused_if_reachable_is_set() {
    let refused = call(&nodes(), json!({"leave": ["pve3", "pve4"], "reachable": true}));
    assert_eq!(refused["msg"], "pve4 cannot be reached, so nothing was changed");
}

#[test]
fn a_quorum_device_is_removed_if_the_others_have_a_majority_without_it() {
    let mut nodes = nodes();
    for node in &mut nodes.as_array_mut().unwrap()[..3] {
        let cluster = &mut node["info"]["cluster"];
        cluster["qdevice_host"] = json!("10.88.0.30");
        (0..3).for_each(|index| cluster["nodes"][index]["online"] = json!(true));
    }
    let device = |nodes: &Value, args: Value| call(nodes, args).get("device").cloned().unwrap_or_default();
    assert_eq!(device(&nodes, json!({"leave": ["pve4"]})), "goes");
    assert_eq!(device(&nodes, json!({"leave": ["pve4", "pve3"]})), "returns");
    assert_eq!(device(&nodes, json!({"leave": ["pve3"]})), Value::Null);
    assert_eq!(call(&nodes, json!({"leave": ["pve4"]}))["foreseen"], json!(["qdevice", "replication"]));
    nodes[1]["info"]["ha"] = json!({"active": true, "resources": []});
    assert!(call(&nodes, json!({"leave": ["pve4"]}))["msg"].to_string().contains("pve_ha_disarm=true"));
    assert_eq!(call(&nodes, json!({"leave": ["pve4"], "disarm": true}))["disarm"], true);
}

fn warnings(nodes: &Value, mut args: Value) -> String {
    args["cluster_name"] = "prod".into();
    args["nodes"] = nodes.clone();
    run(invocation(&MODULE, args).args().unwrap()).unwrap().warnings.concat()
}

#[test]
fn members_whose_keys_cannot_be_cleaned_up_are_reported() {
    let mut nodes = nodes();
    assert_eq!(warnings(&nodes, json!({"leave": ["pve4"]})), "");
    assert_eq!(warnings(&nodes, json!({"leave": ["pve3"], "returns": true})), "");
    // pve2 is not in the inventory, and pve4 is offline.
    nodes.as_array_mut().unwrap().remove(1);
    let text = warnings(&nodes, json!({"leave": ["pve3"]}));
    assert!(text.contains("on pve2, pve4") && text.contains("-e pve_remove=pve3"), "{text}");
}

#[test]
fn the_keys_of_leaving_and_remaining_nodes_are_passed_on() {
    let mut nodes = nodes();
    nodes[0]["info"]["root_keys"] = json!(["SHA256:one"]);
    nodes[2]["info"]["root_keys"] = json!(["SHA256:three"]);
    let plan = call(&nodes, json!({"leave": ["pve3"]}));
    assert_eq!(plan["turns"][0]["node"]["root_keys"], json!(["SHA256:three"]));
    assert_eq!(plan["member_keys"], json!(["SHA256:one"]));
    let rejoin = call(&nodes, json!({"leave": ["pve3"], "returns": true}));
    assert_eq!(rejoin["turns"][0]["node"]["rejoins"], true);
}

#[test]
fn a_removal_is_optional_only_if_every_leaving_node_is_a_working_member() {
    let is_optional = |change: &dyn Fn(&mut Value), leave: &[&str]| {
        let mut nodes = nodes();
        (0..3).for_each(|index| nodes[0]["info"]["cluster"]["nodes"][index]["online"] = json!(true));
        change(&mut nodes);
        call(&nodes, json!({ "leave": leave })).get("is_optional").and_then(Value::as_bool).unwrap()
    };
    assert!(is_optional(&|_| {}, &["pve3"]));
    assert!(!is_optional(&|_| {}, &["pve3", "pve4"]));
    assert!(!is_optional(&|nodes| nodes[2]["info"]["state"] = json!("no_quorum"), &["pve3"]));
    for (field, value) in [("online", json!(false)), ("lacks_pmxcfs", json!(true)), ("nodeid", json!(2))] {
        let change = |nodes: &mut Value| nodes[0]["info"]["cluster"]["nodes"][2][field] = value.clone();
        assert!(!is_optional(&change, &["pve3"]), "{field}");
    }
}

/// Returns three working members, of which pve1 has two guests.
fn three_nodes() -> Value {
    let mut nodes = nodes();
    nodes.as_array_mut().unwrap().pop();
    for node in nodes.as_array_mut().unwrap() {
        let members = node["info"]["cluster"]["nodes"].as_array_mut().unwrap();
        members.pop();
        members.iter_mut().for_each(|member| member["online"] = json!(true));
    }
    nodes[0]["info"]["guests"] = json!([{"vmid": 100, "kind": "qemu"}, {"vmid": 101, "kind": "lxc"}]);
    nodes
}

#[test]
fn guests_move_only_on_request_and_not_if_they_stay_on_the_node() {
    let moving = |args| call(&three_nodes(), args)["moving"].clone();
    assert_eq!(moving(json!({"leave": ["pve1"]})), json!([]));
    assert_eq!(moving(json!({"leave": ["pve1"], "migrate": true, "guests": [100]})), json!([101]));
    assert_eq!(moving(json!({"leave": ["pve1"], "migrate": true, "returns": true})), json!([]));
}

#[test]
fn a_quorum_device_is_added_if_an_even_number_of_nodes_remains() {
    let mut nodes = three_nodes();
    nodes[1]["info"]["ha"] = json!({"active": true, "resources": []});
    let plan = call(&nodes, json!({"leave": ["pve1"], "has_qnetd": true, "disarm": true}));
    assert_eq!([&plan["adds_device"], &plan["has_device"], &plan["disarm"]], [true; 3]);
    let limited = json!({"leave": ["pve1"], "has_qnetd": true, "excluded": ["host3"]});
    assert!(warnings(&nodes, limited.clone()).contains("is not added without pve3"));
    for args in [
        limited,
        json!({"leave": ["pve1"]}),
        json!({"leave": ["pve1"], "has_qnetd": true, "returns": true}),
        json!({"leave": ["pve1", "pve2"], "has_qnetd": true}),
    ] {
        let plan = call(&nodes, args.clone());
        assert_eq!([&plan["adds_device"], &plan["has_device"]], [false; 2], "{args}");
    }
}

#[test]
fn a_repeated_run_adds_the_quorum_device_but_a_misspelt_name_does_not() {
    let mut nodes = three_nodes();
    nodes[0]["info"]["cluster"]["nodes"].as_array_mut().unwrap().pop();
    nodes[2]["info"] =
        json!({"node": "pve3", "state": "standalone", "ha": {"active": true, "resources": []}});
    assert_eq!(call(&nodes, json!({"leave": ["pve3"], "disarm": true}))["disarm"], false);
    assert_eq!(call(&nodes, json!({"leave": ["pve3"], "has_qnetd": true}))["adds_device"], true);
    assert_eq!(
        call(&nodes, json!({"leave": ["pve9"], "unknown": ["pve9"], "has_qnetd": true}))["adds_device"],
        false
    );
}
