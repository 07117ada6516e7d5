//! High availability is set up over a fake `ha-manager`, which keeps its configuration as the real one does.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use fake::harness::{run_module, fields, invocation};
use fake::fixtures::{assert_unchanged, with_check_mode, killed_at, state};
use fake::{Fake, Machine, golden};
use formats::ha_config::{Section, parse};
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

/// `ha-manager` and `pvesh`, as far as they write.
fn manage(machine: &mut Machine, words: &[&str]) {
    let (path, kind, id, rest) = match words {
        ["pvesh", "set", "/cluster/options", "--ha", value] => {
            return machine.write(formats::pmxcfs::DATACENTER, format!("keyboard: en-us\nha: {value}\n"));
        }
        ["ha-manager", "rules", "add" | "set", kind, id, rest @ ..] => (crate::RULES, *kind, *id, Some(rest)),
        ["ha-manager", "rules", "remove", id] => (crate::RULES, "", *id, None),
        ["ha-manager", "add" | "set", sid, rest @ ..] => {
            let (kind, id) = sid.split_once(':').unwrap();
            (crate::RESOURCES, kind, id, Some(rest))
        }
        ["ha-manager", "remove", sid] => (crate::RESOURCES, "", sid.split_once(':').unwrap().1, None),
        other => panic!("{other:?}"),
    };
    let mut sections = parse(machine.read(path).as_bytes());
    let there = sections.iter().position(|section| section.id == id).map(|at| sections.remove(at));
    if let Some(rest) = rest {
        let new = || Section { kind: kind.to_owned(), id: id.to_owned(), values: BTreeMap::new() };
        let mut section = there.unwrap_or_else(new);
        for pair in rest.chunks(2) {
            match pair[0] {
                "--delete" => pair[1].split(',').for_each(|key| drop(section.values.remove(key))),
                key => drop(section.values.insert(key[2..].to_owned(), pair[1].to_owned())),
            }
        }
        sections.push(section);
    }
    machine.write(path, render(&sections));
}

/// A member of a cluster of three with two guests, whose `ha-manager` can refuse everything.
fn member() -> (Fake, Arc<AtomicBool>) {
    let fake =
        Fake::member("pve1", "10.88.0.11", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    fake.answer("sendmail -bp", 0, "Mail queue is empty\n");
    fake.write("/etc/pve/storage.cfg", "dir: local\n\tpath /a\n\nnfs: nas\n\tserver x\n");
    fake.machine().put_guest(100, "qemu", "pve1", "memory: 2048\nscsi0: nas:100/a.qcow2\n");
    fake.machine().put_guest(101, "lxc", "pve2", "memory: 512\nrootfs: nas:101/a.raw\n");
    let refuses = Arc::new(AtomicBool::new(false));
    let is_refusing = refuses.clone();
    fake.on(move |machine, cmd| {
        let words: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
        let ["LC_ALL=C.UTF-8", words @ ..] = words.as_slice() else { return None };
        if is_refusing.load(Ordering::SeqCst) {
            let stderr = "create resource failed: cfs-lock 'domain-ha' error: no quorum!\n".to_owned();
            return Some(Ok(Output { code: Some(0), stdout: String::new(), stderr }));
        }
        manage(machine, words);
        Some(Ok(Output { code: Some(0), ..Output::default() }))
    });
    // The first program lets pmxcfs show what follows from the files.
    let _ = gather(&fake.node(), Duration::from_secs(1));
    (fake, refuses)
}

fn all() -> Value {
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
fn all_of_it_is_set_up_once() {
    let (fake, _) = member();
    let before = state(&fake);
    let foretold = run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, all()), true)).unwrap();
    assert!(foretold.changed);
    let paths: Vec<_> = foretold.diff.iter().filter_map(|diff| diff.after_header.as_deref()).collect();
    assert_eq!(paths, [crate::RESOURCES, crate::RULES, formats::pmxcfs::DATACENTER]);
    assert_unchanged(&fake, &before);

    let result = call(&fake, all());
    let did = json!([
        "set the shutdown policy to migrate",
        "add vm:100",
        "add ct:101 with comment Müllers – DNS: 100 %, max_restart 2",
        "add rule apart: ct:101, vm:100 on a node each"
    ]);
    assert_eq!(result["did"], did, "{result:?}");
    let trail = std::fs::read_to_string(fake.path("/var/log/pve-cluster-audit.jsonl")).unwrap();
    assert!(trail.contains("\"high_availability\""), "{trail}");
    let again = call(&fake, all());
    assert_eq!(
        (&again["changed"], &again["msg"]),
        (&json!(false), &json!("high availability is as configured"))
    );
}

#[test]
fn a_plan_that_would_not_work_changes_nothing() {
    let cases: [(&str, Value, &str); 4] = [
        ("resources", json!(["vm:100", "vm:777"]), "[ERROR ha-rules] there is no guest vm:777"),
        (
            "rules",
            json!([{"name": "a1", "resources": ["vm:100"], "nodes": ["pve9"]}]),
            "names pve9, which is not in the cluster",
        ),
        (
            "nodes",
            json!([{"name": "pve1", "address": "10.88.0.11", "info": {"node": "pve1"}}]),
            "pve2, pve3 could not",
        ),
        (
            "resources",
            json!(["vm:100", "ct:101", "vm:102"]),
            "vm:102 can't start on pve1, pve2 without scsi0 on local",
        ),
    ];
    for (key, value, text) in cases {
        let (fake, _) = member();
        fake.machine().put_guest(102, "qemu", "pve3", "scsi0: local:102/a.qcow2\n");
        let before = state(&fake);
        let mut args = all();
        args[key] = value;
        let msg = call(&fake, args)["msg"].as_str().unwrap().to_owned();
        assert!(
            msg.starts_with("nothing was changed: high availability would not work\n") && msg.contains(text),
            "{msg}"
        );
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn what_makes_no_sense_is_reported_before_anything_is_looked_at() {
    let (fake, _) = member();
    for (key, value, text) in [
        ("resources", json!(["100"]), "\"100\" is not a resource"),
        ("resources", json!(["vm:100", "vm:100"]), "named twice"),
        ("resources", json!([{"name": "vm:100", "state": "absent"}]), "rule apart names it"),
        ("rules", json!([{"name": "a1", "resources": ["vm:100"]}]), "needs either nodes"),
    ] {
        let mut args = all();
        args[key] = value;
        let msg = call(&fake, args)["msg"].as_str().unwrap().to_owned();
        assert!(msg.contains(text), "{msg}");
    }
}

#[test]
fn a_check_that_is_ignored_is_a_warning_and_taking_away_needs_none() {
    let (fake, _) = member();
    fake.machine().units.remove("watchdog-mux.service");
    let mut args = all();
    assert_eq!(call(&fake, args.clone())["failed"], true);
    args["ignore"] = json!(["ha-services"]);
    let done = call(&fake, args);
    let warnings = done["warnings"].to_string();
    assert!(warnings.contains("ignored: [ERROR ha-services] watchdog-mux is not installed"), "{warnings}");
    let gone = json!([{"name": "vm:100", "state": "absent"}, {"name": "ct:101", "state": "absent"}]);
    let done = call(&fake, json!({"cluster_name": "oracle", "resources": gone}));
    assert_eq!(done["did"], json!(["remove vm:100", "remove ct:101"]), "{done:?}");
    assert!(done["warnings"].to_string().contains("[ERROR ha-services]"));
}

#[test]
fn what_was_not_written_is_reported_whatever_ha_manager_ends_with() {
    let (fake, refuses) = member();
    refuses.store(true, Ordering::SeqCst);
    let msg = call(&fake, json!({"cluster_name": "oracle", "resources": ["vm:100"]}))["msg"].to_string();
    assert!(msg.contains("Proxmox VE failed to add vm:100: create resource failed: cfs-lock"), "{msg}");
}

#[test]
fn killed_at_any_program_the_next_run_ends_as_one_that_was_not() {
    let (whole, _) = member();
    call(&whole, all());
    let wanted = state(&whole);
    for number in 1.. {
        let (fake, _) = member();
        if killed_at(&fake, number, |node| run_module(run, node, &invocation(&MODULE, all()))).is_some() {
            assert!(number > 4);
            break;
        }
        let result = call(&fake, all());
        assert!(result.get("failed").is_none(), "killed at {number}: {result:?}");
        let text = |state: &BTreeMap<std::path::PathBuf, String>| -> Vec<String> {
            state
                .iter()
                .filter(|(path, _)| path.to_string_lossy().contains("/ha/"))
                .map(|(_, text)| text.clone())
                .collect()
        };
        assert_eq!(text(&state(&fake)), text(&wanted), "killed at {number}");
    }
}

#[test]
fn nodes_to_avoid_are_not_given_to_a_manager_that_would_prefer_them() {
    let (fake, _) = member();
    let rule = json!({"name": "away", "resources": ["vm:100"], "nodes": ["pve2"], "affinity": "negative"});
    let args = json!({"cluster_name": "oracle", "resources": ["vm:100"], "rules": [rule]});
    let call = || fields(run_module(run, &fake.node(), &invocation(&MODULE, args.clone())));
    assert!(call()["msg"].as_str().unwrap().contains("needs pve-manager 9.2.6, and pve1 has 9.1.10"));
    let packages = fake.machine().read("/var/lib/dpkg/status");
    fake.write("/var/lib/dpkg/status", packages.replace("9.1.10", "9.2.11"));
    assert_eq!(call()["did"][1], "add rule away: vm:100 preferably not on pve2");
    assert_eq!(call()["changed"], false);
}
