//! Tests of `pve_ha` against a fake `ha-manager` that maintains its configuration like the real one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use fake::fixtures::{assert_unchanged, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, Machine, golden};
use formats::ha_config::{self, Section};
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

/// Emulates the `ha-manager` and `pvesh` commands that change the configuration.
fn emulate_command(machine: &mut Machine, args: &[&str]) {
    let (path, kind, id, options) = match args {
        ["pvesh", "set", "/cluster/options", "--ha", value] => {
            return machine.write(formats::pmxcfs::DATACENTER, format!("keyboard: en-us\nha: {value}\n"));
        }
        ["ha-manager", "rules", "add" | "set", kind, id, options @ ..] => {
            (crate::RULES_FILE, *kind, *id, Some(options))
        }
        ["ha-manager", "rules", "remove", id] => (crate::RULES_FILE, "", *id, None),
        ["ha-manager", "add" | "set", sid, options @ ..] => {
            let (kind, id) = sid.split_once(':').unwrap();
            (crate::RESOURCES_FILE, kind, id, Some(options))
        }
        ["ha-manager", "remove", sid] => (crate::RESOURCES_FILE, "", sid.split_once(':').unwrap().1, None),
        other => panic!("{other:?}"),
    };
    let parse = if path == crate::RULES_FILE { ha_config::rules } else { ha_config::resources };
    let mut sections = parse(machine.read(path).as_bytes());
    let existing = sections.iter().position(|section| section.id == id).map(|index| sections.remove(index));
    if let Some(options) = options {
        let new_section = || Section { kind: kind.to_owned(), id: id.to_owned(), values: BTreeMap::new() };
        let mut section = existing.unwrap_or_else(new_section);
        for pair in options.chunks(2) {
            match pair[0] {
                "--delete" => pair[1].split(',').for_each(|key| drop(section.values.remove(key))),
                key => drop(section.values.insert(key[2..].to_owned(), pair[1].to_owned())),
            }
        }
        sections.push(section);
    }
    machine.write(path, render(&sections));
}

/// Returns a member of a three-node cluster with two guests, and a flag that makes its `ha-manager` reject every
/// command.
fn member() -> (Fake, Arc<AtomicBool>) {
    let fake =
        Fake::member("pve1", "10.88.0.11", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    fake.answer("sendmail -bp", 0, "Mail queue is empty\n");
    fake.write("/etc/pve/storage.cfg", "dir: local\n\tpath /a\n\nnfs: nas\n\tserver x\n");
    fake.machine().put_guest(100, "qemu", "pve1", "memory: 2048\nscsi0: nas:100/a.qcow2\n");
    fake.machine().put_guest(101, "lxc", "pve2", "memory: 512\nrootfs: nas:101/a.raw\n");
    let reject_commands = Arc::new(AtomicBool::new(false));
    let is_refusing = reject_commands.clone();
    fake.on(move |machine, cmd| {
        let args: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
        let ["LC_ALL=C.UTF-8", args @ ..] = args.as_slice() else { return None };
        if is_refusing.load(Ordering::SeqCst) {
            let stderr = "create resource failed: cfs-lock 'domain-ha' error: no quorum!\n".to_owned();
            return Some(Ok(Output { code: Some(0), stdout: String::new(), stderr }));
        }
        emulate_command(machine, args);
        Some(Ok(Output { code: Some(0), ..Output::default() }))
    });
    // Running any command makes the fake pmxcfs derive its state from the files.
    let _ = gather(&fake.node(), Duration::from_secs(1));
    (fake, reject_commands)
}

fn full_args() -> Value {
    json!({
        "cluster_name": "oracle",
        "resources": ["vm:100", {"name": "ct:101", "comment": "Müllers – DNS: 100 %", "max_restart": 2}],
        "rules": [{"name": "apart", "resources": ["vm:100", "ct:101"], "affinity": "negative"}],
        "shutdown_policy": "migrate",
    })
}

fn call(fake: &Fake, args: Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
}

#[test]
fn resources_rules_and_policy_are_applied_once() {
    let (fake, _) = member();
    let before = state(&fake);
    let predicted =
        run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, full_args()), true)).unwrap();
    assert!(predicted.changed);
    let paths: Vec<_> = predicted.diff.iter().filter_map(|diff| diff.after_header.as_deref()).collect();
    assert_eq!(paths, [crate::RESOURCES_FILE, crate::RULES_FILE, formats::pmxcfs::DATACENTER]);
    assert_unchanged(&fake, &before);

    let result = call(&fake, full_args());
    let expected_changes = json!([
        "set the shutdown policy to migrate",
        "add vm:100",
        "add ct:101 with comment Müllers – DNS: 100 %, max_restart 2",
        "add rule apart: ct:101, vm:100 on separate nodes"
    ]);
    assert_eq!(result["did"], expected_changes, "{result:?}");
    let audit_log = std::fs::read_to_string(fake.path("/var/log/pve-cluster-audit.jsonl")).unwrap();
    assert!(audit_log.contains("\"high_availability\""), "{audit_log}");
    let rerun = call(&fake, full_args());
    assert_eq!(
        (&rerun["changed"], &rerun["msg"]),
        (&json!(false), &json!("the HA configuration is up to date"))
    );
}

#[test]
fn change_for_the_forecast_has_the_converted_options() {
    let (fake, _) = member();
    let rule = json!({"name": "near", "resources": "vm:100", "nodes": "pve1:2,pve2", "strict": "yes"});
    let result =
        call(&fake, json!({"cluster_name": "oracle", "resources": "vm:100,ct:101", "rules": [rule]}));
    let change: HaChange = serde_json::from_value(result["change"].clone()).unwrap();
    assert_eq!((change.resources.len(), change.rules.len()), (2, 1));
}

#[test]
fn plan_that_would_not_work_is_refused_without_changes() {
    let cases: [(&str, Value, &str); 4] = [
        ("resources", json!(["vm:100", "vm:777"]), "[ERROR ha-rules] guest vm:777 does not exist"),
        (
            "rules",
            json!([{"name": "a1", "resources": ["vm:100"], "nodes": ["pve9"]}]),
            "refers to pve9, which is not in the cluster",
        ),
        (
            "nodes",
            json!([{"name": "pve1", "address": "10.88.0.11", "info": {"node": "pve1"}}]),
            "pve2, pve3 could not",
        ),
        (
            "resources",
            json!(["vm:100", "ct:101", "vm:102"]),
            "vm:102 cannot start on pve1, pve2 without scsi0 on local",
        ),
    ];
    for (key, value, expected) in cases {
        let (fake, _) = member();
        fake.machine().put_guest(102, "qemu", "pve3", "scsi0: local:102/a.qcow2\n");
        let before = state(&fake);
        let mut args = full_args();
        args[key] = value;
        let msg = call(&fake, args)["msg"].as_str().unwrap().to_owned();
        assert!(
            msg.starts_with("nothing was changed: HA would not work\n") && msg.contains(expected),
            "{msg}"
        );
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn invalid_arguments_are_reported_before_the_node_is_inspected() {
    let (fake, _) = member();
    for (key, value, expected) in [
        ("resources", json!(["100"]), "\"100\" is not a resource"),
        ("resources", json!(["vm:100", "vm:100"]), "specified more than once"),
        ("resources", json!([{"name": "vm:100", "state": "absent"}]), "rule apart refers to it"),
        ("rules", json!([{"name": "a1", "resources": ["vm:100"]}]), "requires either the option \"nodes\""),
    ] {
        let mut args = full_args();
        args[key] = value;
        let msg = call(&fake, args)["msg"].as_str().unwrap().to_owned();
        assert!(msg.contains(expected), "{msg}");
    }
}

#[test]
fn failed_check_is_only_a_warning_when_ignored_or_when_removing_resources() {
    let (fake, _) = member();
    fake.machine().units.remove("watchdog-mux.service");
    let mut args = full_args();
    assert_eq!(call(&fake, args.clone())["failed"], true);
    args["ignore"] = json!(["ha-services"]);
    let result = call(&fake, args);
    let warnings = result["warnings"].to_string();
    assert!(warnings.contains("ignored: [ERROR ha-services] watchdog-mux is not installed"), "{warnings}");
    let removed = json!([{"name": "vm:100", "state": "absent"}, {"name": "ct:101", "state": "absent"}]);
    let result = call(&fake, json!({"cluster_name": "oracle", "resources": removed}));
    assert_eq!(result["did"], json!(["remove vm:100", "remove ct:101"]), "{result:?}");
    assert!(result["warnings"].to_string().contains("[ERROR ha-services]"));
}

#[test]
fn unapplied_change_is_reported_regardless_of_the_exit_code() {
    let (fake, reject_commands) = member();
    reject_commands.store(true, Ordering::SeqCst);
    let msg = call(&fake, json!({"cluster_name": "oracle", "resources": ["vm:100"]}))["msg"].to_string();
    assert!(msg.contains("Proxmox VE failed to add vm:100: create resource failed: cfs-lock"), "{msg}");
}

#[test]
fn rerun_after_a_kill_at_any_command_matches_an_uninterrupted_run() {
    let (uninterrupted, _) = member();
    call(&uninterrupted, full_args());
    let expected = state(&uninterrupted);
    for kill_point in 1.. {
        let (fake, _) = member();
        if killed_at(&fake, kill_point, |node| run_module(run, node, &invocation(&MODULE, full_args())))
            .is_some()
        {
            assert!(kill_point > 4);
            break;
        }
        let result = call(&fake, full_args());
        assert!(result.get("failed").is_none(), "killed at {kill_point}: {result:?}");
        let ha_files = |state: &BTreeMap<std::path::PathBuf, String>| -> Vec<String> {
            state
                .iter()
                .filter(|(path, _)| path.to_string_lossy().contains("/ha/"))
                .map(|(_, content)| content.clone())
                .collect()
        };
        assert_eq!(ha_files(&state(&fake)), ha_files(&expected), "killed at {kill_point}");
    }
}

#[test]
fn negative_node_affinity_is_refused_on_an_older_manager() {
    let (fake, _) = member();
    let rule = json!({"name": "away", "resources": ["vm:100"], "nodes": ["pve2"], "affinity": "negative"});
    let args = json!({"cluster_name": "oracle", "resources": ["vm:100"], "rules": [rule]});
    let call = || fields(run_module(run, &fake.node(), &invocation(&MODULE, args.clone())));
    assert!(call()["msg"].as_str().unwrap().contains("requires pve-manager 9.2.6, but pve1 has 9.1.10"));
    let packages = fake.machine().read("/var/lib/dpkg/status");
    fake.write("/var/lib/dpkg/status", packages.replace("9.1.10", "9.2.11"));
    assert_eq!(call()["did"][1], "add rule away: vm:100 preferably not on pve2");
    assert_eq!(call()["changed"], false);
}

mod replication;
