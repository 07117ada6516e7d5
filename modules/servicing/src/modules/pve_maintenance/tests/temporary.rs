//! Tests that an update leaves a node in the state in which the administrator left it.

use super::*;

fn temporary(state: &str) -> Value {
    json!({"cluster_name": "oracle", "node": "pve3", "state": state, "temporary": true, "shutdown": [103]})
}

fn succeed(fake: &Fake, args: Value) -> Map<String, Value> {
    let result = call(fake, args);
    assert!(!result.contains_key("failed"), "{result:?}");
    result
}

fn show_ha_maintenance(fake: &Fake) {
    fake.machine().guests.maintenance = vec!["pve3".to_owned()];
    fake.write("/etc/pve/ha/manager_status", r#"{"node_request": {"pve3": {"maintenance": 1}}}"#);
}

fn record(fake: &Fake) -> Option<Record> {
    Record::load(&fake.node(), "pve3").unwrap()
}

#[test]
fn node_that_was_in_service_returns_to_service() {
    let fake = member();
    succeed(&fake, temporary("present"));
    show_ha_maintenance(&fake);
    // The evacuation before the reboot must not mistake its own maintenance mode for the administrator's.
    fake.machine().put_guest(103, "qemu", "pve3", "hostpci0: 0000:01:00.0\n");
    succeed(&fake, temporary("present"));
    assert!(!maintenance::stays_in_maintenance(&fake.node(), "pve3").unwrap());
    succeed(&fake, temporary("absent"));
    assert!(fake.machine().guests.maintenance.is_empty());
    assert_eq!(fake.machine().guests.running, [103]);
}

#[test]
fn maintenance_of_the_administrator_outlasts_an_update_and_its_reboot() {
    let fake = member();
    fake.machine().put_guest(103, "qemu", "pve3", "hostpci0: 0000:01:00.0\nonboot: 1\n");
    let mut arguments = args("present");
    arguments["shutdown"] = json!([103]);
    succeed(&fake, arguments);
    show_ha_maintenance(&fake);
    let before = record(&fake);
    assert!(!maintenance::is_interrupted(&fake.node(), "pve3").unwrap());
    succeed(&fake, temporary("present"));
    fake.machine().guests.running.push(103);
    assert_eq!(succeed(&fake, temporary("absent"))["msg"], "pve3 stays in maintenance, as before");
    assert_eq!(succeed(&fake, temporary("absent"))["changed"], false);
    assert_eq!(record(&fake), before);
    assert!(fake.machine().guests.running.is_empty());
    assert_eq!(fake.machine().guests.maintenance, ["pve3"]);
}

#[test]
fn ha_maintenance_mode_outlasts_an_update_and_only_the_other_guests_return() {
    let fake = member();
    show_ha_maintenance(&fake);
    succeed(&fake, temporary("present"));
    assert_eq!(succeed(&fake, temporary("absent"))["moved"].as_array().map(Vec::len), Some(2));
    assert_eq!(fake.machine().guests.maintenance, ["pve3"]);
}

#[test]
fn failed_evacuation_does_not_end_an_earlier_maintenance() {
    let fake = member();
    show_ha_maintenance(&fake);
    fake.machine().guests.stuck = vec![101];
    assert_eq!(call(&fake, args("present"))["failed"], true);
    assert_eq!(fake.machine().guests.maintenance, ["pve3"]);
}

#[test]
fn administrator_can_take_over_or_end_the_maintenance_of_an_interrupted_update() {
    let fake = member();
    succeed(&fake, temporary("present"));
    assert_eq!(succeed(&fake, args("present"))["changed"], true);
    assert_eq!(succeed(&fake, temporary("absent"))["changed"], false);
    show_ha_maintenance(&fake);
    succeed(&fake, temporary("present"));
    assert_eq!(succeed(&fake, args("absent"))["moved"].as_array().map(Vec::len), Some(2));
    assert!(fake.machine().guests.maintenance.is_empty());
}

#[test]
fn forecast_assumes_that_an_earlier_node_has_got_its_guests_back() {
    let fake = member();
    fake.machine().put_guest(104, "lxc", "pve3", "rootfs: local:104/a\n");
    let forecast = |record: Value| {
        fake.write("/etc/pve/priv/sddc-pve/maintenance/pve1.json", record.to_string());
        let mut arguments = temporary("present");
        (arguments["after"], arguments["ignore"]) = (json!(["pve1"]), json!(["maintenance-forecast"]));
        fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, arguments), true)))
    };
    let moved = json!([{"vmid": 104, "kind": "lxc", "to": "pve3"}]);
    let interrupted = forecast(json!({"moved": moved, "is_temporary": true}));
    assert_eq!(interrupted["report"][0], "VM 100 (web) migrates to pve1", "{interrupted:?}");
    assert!(
        forecast(json!({"moved": moved}))["msg"].to_string().contains("container 104 cannot be migrated")
    );
}

#[test]
fn pending_network_changes_block_an_update_and_are_a_warning_otherwise() {
    let fake = member();
    fake.write("/etc/network/interfaces.new", "");
    fake.write("/etc/pve/sdn/zones.cfg", "simple: z1\n");
    let zones = r#"[{"zone": "z0"}, {"zone": "z1", "state": "new"}]"#;
    fake.answer("pvesh get /cluster/sdn/zones --pending 1 --output-format json", 0, zones);
    let refusals = call(&fake, temporary("present"))["refusals"].clone();
    assert!(
        refusals[0].to_string().contains("[pending-network] the next boot of pve3 applies"),
        "{refusals}"
    );
    assert!(refusals[1].to_string().contains("SDN changes (new zone z1)"), "{refusals}");
    assert!(succeed(&fake, args("present"))["warnings"].to_string().contains("interfaces.new"));
}

#[test]
fn backup_job_that_would_skip_the_migrated_guests_is_reported() {
    let fake = member();
    let jobs = "vzdump: here\n\tnode pve3\n\nvzdump: off\n\tenabled 0\n\tnode pve3\n\nvzdump: all\n\tall 1\n";
    fake.write("/etc/pve/jobs.cfg", jobs);
    let warnings = succeed(&fake, temporary("present"))["warnings"].to_string();
    assert!(
        warnings.contains("job here runs only on pve3") && warnings.matches("backup job").count() == 1,
        "{warnings}"
    );
}
