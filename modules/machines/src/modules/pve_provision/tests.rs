//! Nodes are armed over a fake host, which runs the service as far as systemd reports.

use fake::harness::{run_module, fields, invocation};
use fake::fixtures::{assert_unchanged, with_check_mode, state};
use fake::{Fake, Port};
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA admin";

/// A host in the nodes' network. What systemd starts listens.
fn host() -> Fake {
    let fake = Fake::standalone("deploy1", "10.10.1.10");
    fake.write("/usr/share/zoneinfo/zone.tab", "AT\t+4813+01620\tEurope/Vienna\nUS\t+1\tAmerica/New_York\n");
    fake.write("/usr/local/lib/sddc-pve/0.1.0/pve", "\x7fELF");
    let mut is_running = false;
    fake.on(move |machine, cmd| {
        let line = cmd.line();
        if !line.contains(unit::NAME) && line != "systemctl daemon-reload" {
            return None;
        }
        let stdout = match line.starts_with("systemctl show") {
            true if is_running => "ActiveState=active\nUnitFileState=enabled\n",
            true => "ActiveState=inactive\nUnitFileState=\n",
            false => "",
        };
        if line.contains(" restart ") {
            is_running = true;
            for port in [8080, 8443] {
                machine.ports.insert(([10, 10, 1, 10], port).into(), Port::Open);
            }
        }
        is_running &= !line.contains(" disable ");
        Some(Ok(Output { code: Some(0), stdout: stdout.to_owned(), stderr: String::new() }))
    });
    fake
}

fn node(number: u8) -> Value {
    json!({
        "name": format!("node{number}"), "address": format!("10.10.1.2{number}"), "host": format!("node{number}.example.com"),
        "mac": format!("52:54:00:12:00:0{number}"), "network": "10.10.1.0/24", "gateway": "10.10.1.1", "dns": "10.10.1.1",
        "disks": ["sda", "sdb"], "filesystem": "zfs", "raid": "raid1", "mail": "admin@example.com", "ssh_keys": [KEY],
        "password_hash": format!("$6$salt${}", "h".repeat(86)),
    })
}

fn wanted() -> Value {
    json!({"cluster_name": "oracle", "reinstall": ["node1", "node2"], "nodes": [node(1), node(2), node(3)]})
}

fn call(fake: &Fake, args: Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
}

#[test]
fn named_nodes_are_armed_and_their_answers_kept_from_everybody() {
    let fake = host();
    let before = state(&fake);
    let foretold = run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, wanted()), true)).unwrap();
    assert!(foretold.changed && foretold.msg.contains("node1, node2"), "{}", foretold.msg);
    assert_unchanged(&fake, &before);
    assert!(!unit::is_there(&fake.node()));
    // A medium that was prepared for a certificate of check mode would be refused.
    assert!(!foretold.data.contains_key("prepare"));

    let result = call(&fake, wanted());
    assert_eq!(
        (&result["changed"], &result["armed"]),
        (&json!(true), &json!(["node1", "node2"])),
        "{result:?}"
    );
    let prepare = result["prepare"].as_str().unwrap();
    assert!(prepare.contains("--url https://10.10.1.10:8443/answer --cert-fingerprint "), "{prepare}");
    let orders = unit::orders(&fake.node()).unwrap();
    assert_eq!(orders.len(), 2);
    let (hash, shown) = ("h".repeat(86), serde_json::to_string(&result).unwrap());
    let file = fake.machine().read("/var/lib/sddc-pve/provision/nodes/node1.json");
    assert!(
        file.contains(&hash) && file.contains("node1.example.com") && file.contains("10.10.1.21/24"),
        "{file}"
    );
    let token = fake.machine().read(unit::TOKEN);
    assert!(!shown.contains(&hash) && !shown.contains(&token), "{shown}");

    // Whoever names nobody has nobody installed.
    let unnamed = json!({"cluster_name": "oracle", "nodes": [node(1), node(2)]});
    let again = call(&fake, unnamed.clone());
    assert_eq!((&again["disarmed"], &again["prepare"]), (&json!(["node1", "node2"]), &result["prepare"]));
    let now = order::now(&fake.node());
    let left = unit::orders(&fake.node()).unwrap();
    assert!(left.iter().all(|order| order.phase(now) == Phase::Failed && order.answer.is_none()));
    assert_eq!(call(&fake, unnamed)["changed"], false);
}

#[test]
fn a_medium_that_is_prepared_before_any_node_is_named_has_the_script_for_the_first_boot() {
    let fake = host();
    let mut with_script = node(1);
    with_script["answer"] = json!("[first-boot]\nsource = \"from-iso\"\n");
    let result = call(&fake, json!({"cluster_name": "oracle", "nodes": [with_script, node(2)]}));
    assert!(result["prepare"].as_str().unwrap().ends_with(" --on-first-boot SCRIPT"), "{result:?}");
}

#[test]
fn the_machine_of_another_node_is_not_installed_by_a_copied_line() {
    let fake = host();
    let mut args = wanted();
    args["reinstall"] = json!(["node1"]);
    args["nodes"][2]["mac"] = args["nodes"][0]["mac"].clone();
    let msg = call(&fake, args)["msg"].to_string();
    assert!(msg.contains("node1: node3 has the same machine"), "{msg}");
    assert!(!unit::is_there(&fake.node()));
}

#[test]
fn everything_that_prevents_it_is_reported_at_once_and_changes_nothing() {
    let fake = host();
    fake.machine().ports.insert("10.10.1.22:22".parse().unwrap(), Port::Open);
    let before = state(&fake);
    let mut args = wanted();
    args["reinstall"] = json!(["node1", "node2", "node3", "node9"]);
    args["nodes"][0]["gateway"] = json!("198.51.100.1");
    args["nodes"][2]["mac"] = json!("52-54-00-12-00-01");
    args["nodes"][2].as_object_mut().unwrap().remove("mail");
    let msg = call(&fake, args)["msg"].as_str().unwrap().to_owned();
    for text in [
        "node1: gateway \"198.51.100.1\" is outside of the node's network 10.10.1.0/24",
        "node2: its machine runs, since port 22 answers",
        "node3: node1 has the same machine",
        "node3: no mail address for root's mail is given: set pve_install_mail",
        "node9: there is no such node",
    ] {
        assert!(msg.contains(text), "{text}: {msg}");
    }
    assert_unchanged(&fake, &before);
    assert!(!unit::is_there(&fake.node()));
}

#[test]
fn an_installation_that_runs_is_left_alone_and_one_that_failed_is_armed_again() {
    let fake = host();
    call(&fake, wanted());
    let mut order = unit::orders(&fake.node()).unwrap().remove(0);
    order.taken = Some(order::now(&fake.node()));
    order.save(&fake.node()).unwrap();
    let result = call(&fake, wanted());
    assert_eq!((&result["running"], &result["armed"]), (&json!(["node1"]), &json!(["node2"])), "{result:?}");
    let msg = call(&fake, json!({"cluster_name": "oracle", "state": "absent"}))["msg"].to_string();
    assert!(msg.contains("node1 is being installed"), "{msg}");
    fake.machine().clock += Duration::from_secs(3601);
    assert_eq!(call(&fake, wanted())["armed"], json!(["node1", "node2"]));
    let gone = call(&fake, json!({"cluster_name": "oracle", "state": "absent"}));
    assert!(gone["changed"] == true && !unit::is_there(&fake.node()), "{gone:?}");
    assert_eq!(call(&fake, json!({"cluster_name": "oracle", "state": "absent"}))["changed"], false);
}

#[test]
fn where_others_can_read_the_medium_no_password_is_in_the_answer() {
    for open in
        [json!({"medium": "http://10.10.1.10/pve/auto.iso"}), json!({"installer_token": false}), json!({})]
    {
        let fake = host();
        let mut args = wanted();
        args.as_object_mut().unwrap().extend(open.as_object().unwrap().clone());
        assert_eq!(call(&fake, args)["changed"], true);
        let file = fake.machine().read("/var/lib/sddc-pve/provision/nodes/node1.json");
        let is_open = open != json!({});
        assert_eq!(file.contains(&"h".repeat(86)), !is_open, "{open}");
        assert_eq!(file.contains("root-password-hashed = \\\"$6$sddc.pve$"), is_open, "{open}: {file}");
    }
}

#[test]
fn the_service_listens_where_the_machines_reach_it_and_nowhere_else() {
    let fake = host();
    call(&fake, wanted());
    assert_eq!(unit::settings(&fake.node()).unwrap().unwrap().address, "10.10.1.10".parse().ok());
    // Something before this host has the address.
    let mut args = wanted();
    args["address"] = json!("192.0.2.1");
    fake.machine().ports.insert(([127, 0, 0, 1], 8080).into(), Port::Open);
    fake.machine().ports.insert(([127, 0, 0, 1], 8443).into(), Port::Open);
    assert_eq!(call(&fake, args)["changed"], true);
    assert_eq!(unit::settings(&fake.node()).unwrap().unwrap().address, None);
}

#[test]
fn a_service_on_an_ipv6_address_has_a_name_that_the_installer_can_use() {
    let fake = host();
    let mut args = wanted();
    args["address"] = json!("fd88::11");
    let result = call(&fake, args);
    let msg = result["msg"].as_str().unwrap();
    assert!(result["failed"] == true && msg.contains("pve_address") && msg.contains("name"), "{result:?}");
    assert!(!unit::is_there(&fake.node()));
}

#[test]
fn a_service_whose_machine_is_dead_can_be_removed() {
    let fake = host();
    call(&fake, wanted());
    let mut order = unit::orders(&fake.node()).unwrap().remove(0);
    order.taken = Some(order::now(&fake.node()));
    order.save(&fake.node()).unwrap();
    let msg = call(&fake, json!({"cluster_name": "oracle", "state": "absent"}))["msg"].to_string();
    assert!(msg.contains("at most 60 min") && msg.contains("pve_reinstall=node1"), "{msg}");
    let gone = call(&fake, json!({"cluster_name": "oracle", "state": "absent", "reinstall": ["node1"]}));
    assert!(gone["changed"] == true && !unit::is_there(&fake.node()), "{gone:?}");
}

#[test]
fn who_is_installed_and_has_not_come_up_is_not_wiped_again_unasked() {
    let fake = host();
    call(&fake, wanted());
    let mut order = unit::orders(&fake.node()).unwrap().remove(0);
    let now = order::now(&fake.node());
    (order.taken, order.reported, order.token) = (Some(now), Some(now), None);
    order.save(&fake.node()).unwrap();
    fake.machine().clock += Duration::from_secs(901);
    let mut args = wanted();
    args["reinstall"] = json!(["node1"]);
    let result = call(&fake, args.clone());
    assert_eq!((&result["running"], &result["armed"]), (&json!(["node1"]), &json!([])), "{result:?}");
    let order = unit::orders(&fake.node()).unwrap().remove(0);
    assert_eq!(order.phase(order::now(&fake.node())), Phase::Installing);
    fake.machine().clock += Duration::from_secs(901);
    args["again"] = json!(true);
    assert_eq!(call(&fake, args)["armed"], json!(["node1"]));
}

#[test]
fn whoever_names_a_disk_by_a_letter_of_the_kernel_is_warned() {
    let fake = host();
    let result = call(&fake, wanted());
    let warnings = result["warnings"].to_string();
    assert!(warnings.contains("node1, node2: sda may be another disk"), "{result:?}");
    assert!(warnings.contains("ID_SERIAL_SHORT="), "{result:?}");
}

#[test]
fn over_ipv6_the_service_is_asked_by_its_name() {
    let fake = host();
    fake.on(|_, cmd| {
        let stdout = match cmd.line().as_str() {
            "getent ahosts deploy1.example.com" => {
                "10.10.1.10      STREAM deploy1.example.com\n10.10.1.10      DGRAM\n"
            }
            "getent ahosts nobody.example.com" => "",
            _ => return None,
        };
        Some(Ok(Output { code: Some(0), stdout: stdout.to_owned(), stderr: String::new() }))
    });
    let mut args = wanted();
    args["address"] = json!("nobody.example.com");
    assert!(call(&fake, args.clone())["msg"].as_str().unwrap().contains("DNS has no address"));
    args["address"] = json!("deploy1.example.com");
    let result = call(&fake, args);
    let prepare = result["prepare"].as_str().unwrap_or_default();
    assert!(prepare.contains("--url https://deploy1.example.com:8443/answer "), "{result:?}");
    assert_eq!(result["url"], "http://deploy1.example.com:8080");
    assert_eq!(unit::settings(&fake.node()).unwrap().unwrap().address, "10.10.1.10".parse().ok());
}
