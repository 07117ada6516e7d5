//! Tests arming nodes on a fake host, on which systemd only pretends to run the service.

use fake::fixtures::{assert_unchanged, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, Port};
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA admin";

/// Returns a host in the nodes' network. Starting the unit opens the service's ports.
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

fn default_args() -> Value {
    json!({"cluster_name": "oracle", "reinstall": ["node1", "node2"], "nodes": [node(1), node(2), node(3)]})
}

fn call(fake: &Fake, args: Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
}

#[test]
fn requested_nodes_are_armed_and_their_secrets_stay_out_of_the_result() {
    let fake = host();
    let before = state(&fake);
    let predicted =
        run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, default_args()), true)).unwrap();
    assert!(predicted.changed && predicted.msg.contains("node1, node2"), "{}", predicted.msg);
    assert_unchanged(&fake, &before);
    assert!(!unit::exists(&fake.node()));
    // A medium prepared for a certificate from check mode would not work with the real service.
    assert!(!predicted.fields().contains_key("prepare"));

    let result = call(&fake, default_args());
    assert_eq!(
        (&result["changed"], &result["armed"]),
        (&json!(true), &json!(["node1", "node2"])),
        "{result:?}"
    );
    let prepare = result["prepare"].as_str().unwrap();
    assert!(prepare.contains("--url https://10.10.1.10:8443/answer --cert-fingerprint "), "{prepare}");
    let jobs = unit::jobs(&fake.node()).unwrap();
    assert_eq!(jobs.len(), 2);
    let (hash, serialised) = ("h".repeat(86), serde_json::to_string(&result).unwrap());
    let file = fake.machine().read("/var/lib/sddc-pve/provision/nodes/node1.json");
    assert!(
        file.contains(&hash) && file.contains("node1.example.com") && file.contains("10.10.1.21/24"),
        "{file}"
    );
    let token = fake.machine().read(unit::TOKEN);
    assert!(!serialised.contains(&hash) && !serialised.contains(&token), "{serialised}");

    // A run that lists no nodes disarms those that are waiting.
    let without_reinstall = json!({"cluster_name": "oracle", "nodes": [node(1), node(2)]});
    let second_run = call(&fake, without_reinstall.clone());
    assert_eq!(
        (&second_run["disarmed"], &second_run["prepare"]),
        (&json!(["node1", "node2"]), &result["prepare"])
    );
    let now = job::now(&fake.node());
    let remaining = unit::jobs(&fake.node()).unwrap();
    assert!(remaining.iter().all(|job| job.phase(now) == Phase::Failed && job.answer.is_none()));
    assert_eq!(call(&fake, without_reinstall)["changed"], false);
}

#[test]
fn prepare_command_includes_the_first_boot_script_before_any_node_is_armed() {
    let fake = host();
    let mut with_script = node(1);
    with_script["answer"] = json!("[first-boot]\nsource = \"from-iso\"\n");
    let result = call(&fake, json!({"cluster_name": "oracle", "nodes": [with_script, node(2)]}));
    assert!(result["prepare"].as_str().unwrap().ends_with(" --on-first-boot SCRIPT"), "{result:?}");
}

#[test]
fn mac_address_copied_from_another_node_is_refused() {
    let fake = host();
    let mut args = default_args();
    args["reinstall"] = json!(["node1"]);
    args["nodes"][2]["mac"] = args["nodes"][0]["mac"].clone();
    let msg = call(&fake, args)["msg"].to_string();
    assert!(msg.contains("node1: node3 has the same MAC address or serial number"), "{msg}");
    assert!(!unit::exists(&fake.node()));
}

#[test]
fn all_problems_are_reported_together_and_nothing_is_changed() {
    let fake = host();
    fake.machine().ports.insert("10.10.1.22:22".parse().unwrap(), Port::Open);
    let before = state(&fake);
    let mut args = default_args();
    args["reinstall"] = json!(["node1", "node2", "node3", "node9"]);
    args["nodes"][0]["gateway"] = json!("198.51.100.1");
    args["nodes"][2]["mac"] = json!("52-54-00-12-00-01");
    args["nodes"][2].as_object_mut().unwrap().remove("mail");
    let msg = call(&fake, args)["msg"].as_str().unwrap().to_owned();
    for text in [
        "node1: gateway \"198.51.100.1\" is outside the node's network 10.10.1.0/24",
        "node2: the machine is running (port 22 responds)",
        "node3: node1 has the same MAC address or serial number",
        "node3: no email address is set for root: set pve_install_mail",
        "node9: there is no such node",
    ] {
        assert!(msg.contains(text), "{text}: {msg}");
    }
    assert_unchanged(&fake, &before);
    assert!(!unit::exists(&fake.node()));
}

#[test]
fn running_installation_is_left_alone_and_failed_one_is_armed_again() {
    let fake = host();
    call(&fake, default_args());
    let mut job = unit::jobs(&fake.node()).unwrap().remove(0);
    job.fetched_at = Some(job::now(&fake.node()));
    job.save(&fake.node()).unwrap();
    let result = call(&fake, default_args());
    assert_eq!((&result["running"], &result["armed"]), (&json!(["node1"]), &json!(["node2"])), "{result:?}");
    let msg = call(&fake, json!({"cluster_name": "oracle", "state": "absent"}))["msg"].to_string();
    assert!(msg.contains("node1 is being installed"), "{msg}");
    fake.machine().clock += Duration::from_secs(3601);
    assert_eq!(call(&fake, default_args())["armed"], json!(["node1", "node2"]));
    let removed = call(&fake, json!({"cluster_name": "oracle", "state": "absent"}));
    assert!(removed["changed"] == true && !unit::exists(&fake.node()), "{removed:?}");
    assert_eq!(call(&fake, json!({"cluster_name": "oracle", "state": "absent"}))["changed"], false);
}

#[test]
fn answer_file_has_no_password_if_others_can_read_the_medium() {
    for options in
        [json!({"medium": "http://10.10.1.10/pve/auto.iso"}), json!({"installer_token": false}), json!({})]
    {
        let fake = host();
        let mut args = default_args();
        args.as_object_mut().unwrap().extend(options.as_object().unwrap().clone());
        assert_eq!(call(&fake, args)["changed"], true);
        let file = fake.machine().read("/var/lib/sddc-pve/provision/nodes/node1.json");
        let is_medium_public = options != json!({});
        assert_eq!(file.contains(&"h".repeat(86)), !is_medium_public, "{options}");
        assert_eq!(
            file.contains("root-password-hashed = \\\"$6$sddc.pve$"),
            is_medium_public,
            "{options}: {file}"
        );
    }
}

#[test]
fn service_listens_only_on_the_address_that_machines_use() {
    let fake = host();
    call(&fake, default_args());
    assert_eq!(unit::load_settings(&fake.node()).unwrap().unwrap().address, "10.10.1.10".parse().ok());
    // The address is not configured on this host, but on a device that forwards to it.
    let mut args = default_args();
    args["address"] = json!("192.0.2.1");
    fake.machine().ports.insert(([127, 0, 0, 1], 8080).into(), Port::Open);
    fake.machine().ports.insert(([127, 0, 0, 1], 8443).into(), Port::Open);
    assert_eq!(call(&fake, args)["changed"], true);
    assert_eq!(unit::load_settings(&fake.node()).unwrap().unwrap().address, None);
}

#[test]
fn ipv6_address_is_refused_in_favour_of_a_dns_name() {
    let fake = host();
    let mut args = default_args();
    args["address"] = json!("fd88::11");
    let result = call(&fake, args);
    let msg = result["msg"].as_str().unwrap();
    assert!(result["failed"] == true && msg.contains("pve_address") && msg.contains("name"), "{result:?}");
    assert!(!unit::exists(&fake.node()));
}

#[test]
fn service_can_be_removed_by_cancelling_a_stuck_installation() {
    let fake = host();
    call(&fake, default_args());
    let mut job = unit::jobs(&fake.node()).unwrap().remove(0);
    job.fetched_at = Some(job::now(&fake.node()));
    job.save(&fake.node()).unwrap();
    let msg = call(&fake, json!({"cluster_name": "oracle", "state": "absent"}))["msg"].to_string();
    assert!(msg.contains("at most 60 min") && msg.contains("pve_reinstall=node1"), "{msg}");
    let removed = call(&fake, json!({"cluster_name": "oracle", "state": "absent", "reinstall": ["node1"]}));
    assert!(removed["changed"] == true && !unit::exists(&fake.node()), "{removed:?}");
}

#[test]
fn installed_node_that_is_not_up_is_only_wiped_again_on_request() {
    let fake = host();
    call(&fake, default_args());
    let mut job = unit::jobs(&fake.node()).unwrap().remove(0);
    let now = job::now(&fake.node());
    (job.fetched_at, job.reported_at, job.token) = (Some(now), Some(now), None);
    job.save(&fake.node()).unwrap();
    fake.machine().clock += Duration::from_secs(901);
    let mut args = default_args();
    args["reinstall"] = json!(["node1"]);
    let result = call(&fake, args.clone());
    assert_eq!((&result["running"], &result["armed"]), (&json!(["node1"]), &json!([])), "{result:?}");
    let job = unit::jobs(&fake.node()).unwrap().remove(0);
    assert_eq!(job.phase(job::now(&fake.node())), Phase::Installing);
    fake.machine().clock += Duration::from_secs(901);
    args["again"] = json!(true);
    assert_eq!(call(&fake, args)["armed"], json!(["node1"]));
}

#[test]
fn selecting_a_disk_by_kernel_name_causes_a_warning() {
    let fake = host();
    let result = call(&fake, default_args());
    let warnings = result["warnings"].to_string();
    assert!(warnings.contains("node1, node2: sda may select a different disk"), "{result:?}");
    assert!(warnings.contains("ID_SERIAL_SHORT="), "{result:?}");
}

#[test]
fn service_can_be_addressed_by_a_dns_name() {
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
    let mut args = default_args();
    args["address"] = json!("nobody.example.com");
    assert!(call(&fake, args.clone())["msg"].as_str().unwrap().contains("DNS has no address"));
    args["address"] = json!("deploy1.example.com");
    let result = call(&fake, args);
    let prepare = result["prepare"].as_str().unwrap_or_default();
    assert!(prepare.contains("--url https://deploy1.example.com:8443/answer "), "{result:?}");
    assert_eq!(result["url"], "http://deploy1.example.com:8080");
    assert_eq!(unit::load_settings(&fake.node()).unwrap().unwrap().address, "10.10.1.10".parse().ok());
}
