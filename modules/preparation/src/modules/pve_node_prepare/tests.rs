//! Tests what the module reports, writes and leaves unchanged on a fake node.

use std::time::Duration;

use fake::Fake;
use fake::harness::{fields, invocation, read_tree, run_module};
use observe::gather::gather;
use serde_json::{Map, Value, json};

use super::*;

fn args(fake: &Fake) -> Value {
    let info = gather(&fake.node(), Duration::from_secs(1));
    json!({
        "cluster_name": "prod",
        "nodes": [{"name": "pve1", "address": "10.88.0.11", "info": info}],
        "firewall": false,
    })
}

fn call(fake: &Fake, args: Value, check_mode: bool) -> Map<String, Value> {
    let mut call = invocation(&MODULE, args);
    call.check_mode = check_mode;
    fields(run_module(run, &fake.node(), &call))
}

#[test]
fn check_mode_predicts_the_changes_and_a_second_run_changes_nothing() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write("/etc/hosts", "127.0.1.1 pve1\n");
    let before = read_tree(&fake.path("/"));
    let predicted = call(&fake, args(&fake), true);
    assert_eq!(read_tree(&fake.path("/")), before);
    let files = json!(["/etc/hosts", "/etc/ssh/ssh_known_hosts2", "/etc/logrotate.d/sddc-pve"]);
    assert_eq!((&predicted["changed"], &predicted["supplied"]), (&json!(true), &files));
    assert!(predicted["msg"].as_str().unwrap().starts_with("would set up: /etc/hosts, "));

    let first = call(&fake, args(&fake), false);
    assert_eq!((&first["changed"], &first["supplied"]), (&json!(true), &files));
    let second = call(&fake, args(&fake), false);
    assert_eq!((&second["changed"], &second["supplied"]), (&json!(false), &json!([])));
}

#[test]
fn incorrect_inventory_changes_nothing() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let mut args = args(&fake);
    args["nodes"][0]["address"] = "10.88.0.99".into();
    let before = read_tree(&fake.path("/"));
    let result = call(&fake, args, false);
    assert_eq!(read_tree(&fake.path("/")), before);
    assert_eq!(
        result["msg"],
        "nothing was changed because the inventory does not match the nodes: pve1: link 0 is set to 10.88.0.99, but \
         the node only has 10.88.0.11: correct the address in the inventory, or configure it on the node"
    );
}

/// Returns a member that announces 10.88.0.11 until pve-cluster is restarted, and the arguments that move it to
/// 10.88.0.21.
fn moving_member() -> (Fake, Value) {
    let conf = fake::golden::file_in("05-single-node/files/corosync-conf-pve");
    let fake = Fake::member("pve1", "10.88.0.11", &conf);
    fake.write("/etc/hosts", "10.88.0.11 pve1.home pve1\n");
    let mut second = fake.machine().addresses[0].clone();
    "10.88.0.21".clone_into(&mut second.address);
    fake.machine().addresses.push(second);
    fake.on(|machine, cmd| {
        if cmd.line() == RESTART && machine.read("/etc/hosts").contains("10.88.0.21 pve1") {
            machine.members = Some(machine.read("/etc/pve/.members").replace("10.88.0.11", "10.88.0.21"));
        }
        None
    });
    let mut args = args(&fake);
    args["nodes"][0]["address"] = "10.88.0.21".into();
    (fake, args)
}

const RESTART: &str = "systemctl restart pve-cluster";

#[test]
fn member_announces_its_new_address() {
    let (fake, args) = moving_member();
    let restarts = || fake.calls().iter().filter(|line| *line == RESTART).count();
    let predicted = call(&fake, args.clone(), true);
    assert!(predicted["msg"].as_str().unwrap().contains("restart of pve-cluster"), "{predicted:?}");
    assert_eq!(restarts(), 0);
    // An interrupted run has already written the file.
    fake.write("/etc/hosts", "10.88.0.21 pve1.home pve1\n");
    assert_eq!(call(&fake, args.clone(), false)["changed"], true);
    assert!(fake.machine().read("/etc/pve/.members").contains("10.88.0.21"));
    assert_eq!((&call(&fake, args, false)["changed"], restarts()), (&json!(false), 1));
}

#[test]
fn unsafe_restart_is_only_postponed_if_the_name_has_already_moved() {
    let assert_postponed = |obstruct: fn(&Fake), fragment: &str| {
        let (fake, args) = moving_member();
        fake.write("/etc/hosts", "10.88.0.21 pve1.home pve1\n");
        obstruct(&fake);
        let result = call(&fake, args, false);
        assert!(
            !result.contains_key("failed") && result["warnings"].to_string().contains(fragment),
            "{result:?}"
        );
        assert!(!fake.calls().iter().any(|line| line == RESTART));
    };
    assert_postponed(
        |fake| fake.write("/etc/pve/nodes/pve1/lrm_status", r#"{"mode":"active","state":"active"}"#),
        "sddc.pve.maintenance -e pve_maintenance=pve1",
    );
    assert_postponed(|fake| _ = fake.machine().begin_task(7, "vzdump", "100"), "the backup of guest 100");
}

#[test]
fn name_that_a_corosync_link_uses_is_not_moved() {
    let (fake, _) = moving_member();
    let mut facts = gather(&fake.node(), Duration::from_secs(1));
    facts.links = vec![formats::facts::Link { number: 0, address: "10.88.0.11".into(), peers: Vec::new() }];
    let desired = formats::inventory::DesiredNode {
        name: "pve1".into(),
        address: "10.88.0.21".into(),
        ..Default::default()
    };
    assert!(prepare::AddressChange::plan(&desired, &facts).unwrap().is_some());
    facts.cluster.as_mut().unwrap().nodes[0].links.insert(0, "pve1.home".into());
    let error = prepare::AddressChange::plan(&desired, &facts).unwrap_err().to_string();
    assert!(error.contains("set its pve_link0 to 10.88.0.21"), "{error}");
}

#[test]
fn address_is_not_changed_while_pve_cluster_cannot_be_restarted_safely() {
    let assert_refused = |obstruct: fn(&Fake), fragment: &str| {
        let (fake, args) = moving_member();
        obstruct(&fake);
        let result = call(&fake, args, false);
        assert!(
            result.contains_key("failed") && result["msg"].as_str().unwrap().contains(fragment),
            "{result:?}"
        );
        assert_eq!(fake.machine().read("/etc/hosts"), "10.88.0.11 pve1.home pve1\n");
        assert!(!fake.calls().iter().any(|line| line == RESTART));
    };
    assert_refused(
        |fake| fake.write("/etc/pve/nodes/pve1/lrm_status", r#"{"mode":"active","state":"active"}"#),
        "sddc.pve.maintenance -e pve_maintenance=pve1",
    );
    assert_refused(|fake| _ = fake.machine().begin_task(7, "vzdump", "100"), "the backup of guest 100");
    assert_refused(|fake| fake.machine().addresses.truncate(1), "does not have that address");
}

#[test]
fn public_repository_is_configured_before_packages_are_installed() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let line = "deb https://enterprise.proxmox.com/debian/pve trixie pve-enterprise\n";
    std::fs::remove_file(fake.path("/etc/apt/sources.list.d/pve.sources")).unwrap();
    fake.write("/etc/apt/sources.list", line);
    fake.on(|machine, cmd| {
        let is_apt_get = cmd.program == "env" && cmd.line().contains(" apt-get ");
        let is_usable = machine.read("/etc/apt/sources.list").starts_with("# deb");
        if is_apt_get && cmd.args.iter().any(|arg| arg == "install") && is_usable {
            let paragraph = "Package: chrony\nStatus: install ok installed\nVersion: 4.6\n\n";
            let status = machine.read("/var/lib/dpkg/status");
            machine.write("/var/lib/dpkg/status", status + paragraph);
        }
        is_apt_get.then(|| Ok(host::Output { code: Some(0), ..host::Output::default() }))
    });
    let mut args = args(&fake);
    args["repository"] = "no-subscription".into();
    args["packages"] = json!(["chrony"]);
    let result = call(&fake, args.clone(), false);
    let supplied: Vec<&str> =
        result["supplied"].as_array().unwrap().iter().take(3).filter_map(Value::as_str).collect();
    assert_eq!(
        supplied,
        ["/etc/apt/sources.list", "/etc/apt/sources.list.d/sddc-pve.sources", "packages chrony"]
    );
    assert_eq!(call(&fake, args, false)["changed"], false);
}
