//! Tests the retirement of pve3, one of three nodes. One fake plays both the remaining member and the leaving node.

use fake::fixtures::{assert_unchanged, killed_at, state};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, golden};
use formats::replication::{self, JOBS, STATES};
use serde_json::{Map, Value, json};

use super::*;

const STORAGES: &str = "nfs: nas\n\tserver x\n\tcontent images,rootdir\n\nzfspool: tank\n\tpool tank\n\nlvmthin: thin\n\tvgname \
                        pve\n";
const ON_ZFS: &str = "scsi0: tank:vm-100-disk-0\n";
const SETTINGS: &str = "\tcomment by%3A hand\n\trate 7.5\n\tschedule */2\n";
const SYNCED: &str = r#"{"last_sync":4000000000}"#;

fn cluster() -> Fake {
    let fake =
        Fake::member("pve3", "10.88.0.13", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    fake.write("/etc/pve/storage.cfg", STORAGES);
    set_state(&fake, SYNCED);
    fake.on(|machine, cmd| {
        let stdout = match cmd.args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
            [.., STATES] => machine.read(STATES),
            [.., "schedule-now", _] => String::new(),
            [.., "qm" | "pct", "list"] if cmd.program == "ssh" => {
                machine.guests.running.iter().map(|vmid| format!("{vmid} running 1 1 1\n")).collect()
            }
            ["migrate", sid @ "vm:100", to] => {
                machine.guests.managed.insert(sid.to_owned(), to.to_owned());
                machine.put_guest(100, "qemu", to, "");
                String::new()
            }
            _ => return None,
        };
        Some(Ok(host::Output { code: Some(0), stdout, stderr: String::new() }))
    });
    fake
}

fn set_state(fake: &Fake, state: &str) {
    fake.write(
        STATES,
        format!(r#"{{"100":{{"local/pve1":{state},"local/pve2":{state},"local/pve3":{state}}}}}"#),
    );
}

/// Returns a cluster whose VM 100 is on `owner`, with one job to `target`. pve2 lists its datasets as in a recording.
fn replicated(owner: &str, target: &str, on_pve2: &str) -> Fake {
    let fake = cluster();
    fake.machine().put_guest(100, "qemu", owner, ON_ZFS);
    fake.write(JOBS, format!("local: 100-0\n\ttarget {target}\n{SETTINGS}\tsource {owner}\n"));
    fake::zfs::replay_datasets(&fake, &[("pve3", "replicated"), ("pve1", "replicated"), ("pve2", on_pve2)]);
    fake
}

fn put_stopped(fake: &Fake, vmid: u32, kind: &str, config: &str) {
    let mut machine = fake.machine();
    machine.put_guest(vmid, kind, "pve3", config);
    machine.guests.running.retain(|running| *running != vmid);
}

fn manage(fake: &Fake, sid: &str) {
    fake.write("/etc/pve/ha/resources.cfg", format!("{}\n", sid.replace(':', ": ")));
    fake.machine().guests.managed.insert(sid.to_owned(), "pve3".to_owned());
}

fn args(step: &str, mut extra: Value) -> Value {
    extra["cluster_name"] = json!("oracle");
    extra["step"] = json!(step);
    extra["leave"] = json!(["pve3"]);
    extra
}

fn call(fake: &Fake, step: &str, extra: Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args(step, extra))))
}

fn refusal(fake: &Fake, extra: Value) -> String {
    let before = state(fake);
    let result = call(fake, "plan", extra);
    assert_unchanged(fake, &before);
    assert_eq!(result.get("failed"), Some(&json!(true)), "{result:?}");
    result["msg"].as_str().unwrap().to_owned()
}

fn guests_left(fake: &Fake) -> Vec<u32> {
    observe::guests(&fake.node(), "pve3").unwrap()
}

fn mixed_guests() -> Fake {
    let fake = cluster();
    fake.machine().put_guest(100, "qemu", "pve3", "memory: 512\nscsi0: nas:100/a\n");
    fake.machine().put_guest(101, "lxc", "pve3", "memory: 64\nrootfs: thin:vm-101-disk-0\n");
    put_stopped(&fake, 102, "qemu", "vga: std,clipboard=vnc\nscsi0: nas:102/a\n");
    put_stopped(&fake, 103, "qemu", "template: 1\nscsi0: thin:base-103-disk-0\n");
    fake
}

#[test]
fn guests_and_templates_move_whether_they_run_or_not() {
    let fake = mixed_guests();
    let before = state(&fake);
    let plan = call(&fake, "plan", json!({"guests": [100, 101, 102, 103]}));
    assert_unchanged(&fake, &before);
    let expected = [
        "migrate VM 100 to pve1",
        "migrate container 101, with a restart, to pve1, and copy its disks on thin",
        "migrate VM 102, which is stopped, to pve1",
        "migrate VM 103, a template, to pve1, and copy its disks on thin",
    ];
    assert_eq!(plan["report"], json!(expected), "{plan:?}");
    let moves = json!({"moves": plan["moves"]});
    let result = call(&fake, "migrate", moves.clone());
    assert_eq!(
        (&result["msg"], &result["report"][3]),
        (&json!("4 guests left pve3"), &json!("VM 103 is on pve1"))
    );
    assert!(guests_left(&fake).is_empty() && !fake.calls().iter().any(|line| line.contains("qm start")));
    assert_eq!(call(&fake, "migrate", moves)["changed"], false);
}

#[test]
fn a_maintenance_that_cannot_be_ended_after_a_failure_is_reported_with_its_remedy() {
    let fake = mixed_guests();
    manage(&fake, "vm:100");
    let moves = json!({"moves": call(&fake, "plan", json!({"guests": [100, 101, 102, 103]}))["moves"]});
    fake.answer("ha-manager crm-command node-maintenance enable pve3", 255, "the cause");
    fake.answer("ha-manager crm-command node-maintenance disable pve3", 255, "the second failure");
    let result = call(&fake, "migrate", moves);
    let msg = result["msg"].as_str().unwrap();
    let remedy = "pve3 may still be in maintenance mode: run the playbook again, or end it with \
                  \"ha-manager crm-command node-maintenance disable pve3\"";
    assert!(["the cause", "the second failure", remedy].iter().all(|text| msg.contains(text)), "{msg}");
}

#[test]
fn a_run_that_is_killed_at_any_command_is_finished_by_the_next() {
    let moves =
        json!({"moves": call(&mixed_guests(), "plan", json!({"guests": [100, 101, 102, 103]}))["moves"]});
    for count in 0.. {
        let fake = mixed_guests();
        let invocation = invocation(&MODULE, args("migrate", moves.clone()));
        if killed_at(&fake, count, |node| run_module(run, node, &invocation)).is_some() {
            break;
        }
        let result = call(&fake, "migrate", moves.clone());
        assert!(!result.contains_key("failed") && guests_left(&fake).is_empty(), "{count}: {result:?}");
    }
}

#[test]
fn a_stopped_guest_is_not_started_after_a_migration_with_errors() {
    let fake = mixed_guests();
    fake.machine().guests.unstartable_elsewhere.push(102);
    let moves = json!({"moves": call(&fake, "plan", json!({"guests": [102]}))["moves"]});
    let result = call(&fake, "migrate", moves);
    assert!(result["warnings"].to_string().contains("VM 102 is on pve1, but"), "{result:?}");
    assert_eq!(guests_left(&fake), [100, 101, 103]);
}

#[test]
fn every_guest_that_cannot_move_is_refused_in_advance() {
    let fake = mixed_guests();
    put_stopped(&fake, 104, "qemu", "scsi0: thin:base-103-disk-0/vm-104-disk-0\n");
    put_stopped(&fake, 105, "qemu", "lock: suspended\n");
    put_stopped(&fake, 106, "qemu", "hostpci0: 0000:01:00.0\n");
    fake.machine().put_guest(107, "qemu", "pve3", "");
    manage(&fake, "vm:107");
    fake.write("/etc/pve/ha/rules.cfg", "node-affinity: pin\n\tnodes pve3\n\tresources vm:107\n\tstrict 1\n");
    let text = refusal(&fake, json!({"guests": [100, 103, 104, 105, 106, 107]}));
    for expected in [
        "VM 103 cannot be migrated: it is the template of linked clones on local storage (104)",
        "VM 104 cannot be migrated: its disk scsi0 is a linked clone",
        "VM 105 cannot be migrated: it is hibernated",
        "VM 106 cannot be migrated: it uses hostpci0",
        "VM 107 cannot be migrated: the strict HA rule pin allows no remaining node",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

#[test]
fn a_node_in_maintenance_gets_neither_a_guest_nor_a_replica() {
    let fake = replicated("pve3", "pve1", "healthy");
    fake.machine().put_guest(101, "qemu", "pve3", "");
    fake.write("/etc/pve/ha/manager_status", r#"{"node_request": {"pve1": {"maintenance": 1}}}"#);
    assert_eq!(call(&fake, "plan", json!({"guests": [101]}))["moves"][0]["to"], "pve2");
    fake.write("/etc/pve/ha/manager_status", r#"{"node_status": {"pve2": "maintenance"}}"#);
    assert!(refusal(&fake, json!({"guests": [100]})).contains("no other node can take one"));
}

#[test]
fn ha_moves_its_guests_and_is_not_left_to_repeat_a_failed_migration() {
    let fake = cluster();
    fake.machine().put_guest(100, "qemu", "pve3", "");
    manage(&fake, "vm:100");
    let plan = call(&fake, "plan", json!({"guests": [100]}));
    assert_eq!(plan["report"], json!(["migrate VM 100 to pve1 or pve2 through HA"]));
    fake.machine().guests.polls_until_evacuated = u32::MAX;
    let result = call(&fake, "migrate", json!({"moves": plan["moves"], "timeout": 60}));
    assert!(result["msg"].to_string().contains("HA to move its guests off pve3"), "{result:?}");
    assert!(fake.machine().guests.maintenance.is_empty());
}

#[test]
fn a_stopped_ha_guest_joins_the_guest_that_a_rule_keeps_it_with() {
    for (affinity, expected) in [("positive", "pve2"), ("negative", "pve1")] {
        let fake = cluster();
        put_stopped(&fake, 100, "qemu", "");
        manage(&fake, "vm:100");
        fake.machine().guests.managed.insert("vm:101".to_owned(), "pve2".to_owned());
        let rule = format!("resource-affinity: two\n\taffinity {affinity}\n\tresources vm:100,vm:101\n");
        fake.write("/etc/pve/ha/rules.cfg", rule);
        let moves = json!({"moves": call(&fake, "plan", json!({"guests": [100]}))["moves"]});
        assert_eq!(call(&fake, "migrate", moves)["report"][0], format!("VM 100 is on {expected}"));
        assert_eq!(fake.machine().guests.maintenance, ["pve3"]);
    }
}

#[test]
fn a_replacement_has_the_settings_of_the_job_and_runs_before_that_job_is_removed() {
    let fake = replicated("pve1", "pve3", "healthy");
    let before = fake.machine().read(JOBS);
    let plan = call(&fake, "plan", json!({}));
    let expected = [
        "add replication job 100-1, which copies 8.5 MB of vm:100 to pve2",
        "remove replication job 100-0, and keep its copy on pve3",
    ];
    assert_eq!(plan["report"], json!(expected), "{plan:?}");
    assert_eq!(
        plan["jobs"],
        json!([{"id": "100-1", "vmid": 100, "source": "pve1", "target": "pve2", "schedule": "*/2"}])
    );

    set_state(&fake, r#"{"fail_count":1,"last_try":7,"error":"out of space"}"#);
    assert!(call(&fake, "release", json!({}))["msg"].to_string().contains("last error was: out of space"));
    let added = format!("{before}\nlocal: 100-1\n\ttarget pve2\n{SETTINGS}\tsource pve1\n\n");
    assert_eq!(fake.machine().read(JOBS), added);

    set_state(&fake, SYNCED);
    assert_eq!(call(&fake, "replicate", json!({}))["changed"], false);
    // The fake has no scheduler, which would now remove the job.
    assert!(
        call(&fake, "release", json!({"timeout": 60}))["msg"].to_string().contains("job 100-0 still exists")
    );
    assert_eq!(fake.machine().read(JOBS), added.replacen("pve1\n", "pve1\n\tremove_job local\n", 1));
}

#[test]
fn a_repeated_run_adds_no_second_replacement() {
    let fake = replicated("pve3", "pve1", "healthy");
    fake.write(JOBS, "local: 100-1\n\ttarget pve1\n");
    fake.write(&format!("{}/pve3.json", host::paths::REPLACEMENTS), r#"{"100": "100-1"}"#);
    let plan = call(&fake, "plan", json!({"guests": [100], "ignore": ["replication"]}));
    assert_eq!(plan["jobs"], json!([]), "{plan:?}");
}

#[test]
fn a_guest_that_moves_gets_its_new_replica_first_and_goes_to_a_replica() {
    let fake = replicated("pve3", "pve1", "healthy");
    let plan = call(&fake, "plan", json!({"guests": [100]}));
    let expected = [
        "add replication job 100-1, which copies 8.5 MB of vm:100 to pve2",
        "migrate VM 100 to pve1",
        "stop replicating VM 100 to pve3 once it has moved, and keep the copy there",
    ];
    assert_eq!(plan["report"], json!(expected), "{plan:?}");
    assert_eq!(call(&fake, "replicate", json!({"guests": [100]}))["msg"], "1 replication job added");
    assert_eq!(replication::jobs(fake.machine().read(JOBS).as_bytes()).len(), 2);
    assert!(fake.machine().read(&format!("{}/pve3.json", host::paths::REPLACEMENTS)).contains("100-1"));
}

#[test]
fn the_loss_of_a_last_replica_must_be_accepted() {
    for (on_pve2, reason) in [("full", "can spare only"), ("replica-written", "has data that pve1 lacks")] {
        let fake = replicated("pve1", "pve3", on_pve2);
        let text = refusal(&fake, json!({}));
        assert!(text.contains("[replication] VM 100 has no replica without its copy on pve3"), "{text}");
        assert!(text.contains(reason) && text.contains("pve_ignore_checks=replication"), "{text}");
        assert!(
            call(&fake, "release", json!({})).contains_key("failed")
                && !fake.machine().read(JOBS).contains("remove")
        );
        let accepted = call(&fake, "plan", json!({"ignore": ["replication"]}));
        assert!(
            accepted["warnings"].to_string().contains(reason) && accepted["jobs"] == json!([]),
            "{accepted:?}"
        );
    }
}

#[test]
fn a_guest_that_is_started_from_its_replica_gets_another() {
    let fake = replicated("pve3", "pve1", "healthy");
    let plan = call(&fake, "plan", json!({"recovered": {"100": "pve1"}}));
    assert_eq!((&plan["jobs"][0]["source"], &plan["jobs"][0]["target"]), (&json!("pve1"), &json!("pve2")));
}

#[test]
fn a_job_that_is_being_removed_is_waited_for_and_not_replaced() {
    let fake = replicated("pve1", "pve3", "healthy");
    let marked = "local: 100-0\n\ttarget pve3\n\tremove_job full\n";
    fake.write(JOBS, marked);
    assert_eq!(
        call(&fake, "plan", json!({}))["report"],
        json!(["wait for the removal of replication job 100-0"])
    );
    call(&fake, "release", json!({"timeout": 60}));
    assert_eq!(fake.machine().read(JOBS), marked);
}

#[test]
fn a_backup_job_that_would_lose_its_guests_is_refused() {
    let fake = mixed_guests();
    fake.write(
        "/etc/pve/jobs.cfg",
        "vzdump: here\n\tall 1\n\texclude 101\n\tnode pve3\n\nvzdump: anywhere\n\tall 1\n",
    );
    let text = refusal(&fake, json!({"guests": [100, 101]}));
    assert!(
        text.contains("[backup-job] backup job here runs only on pve3") && text.contains("(100)"),
        "{text}"
    );
    assert_eq!(call(&fake, "plan", json!({"guests": [100], "ignore": ["backup-job"]}))["changed"], true);
}

#[test]
fn a_job_to_an_offline_node_counts_as_a_replica_only_if_it_has_run() {
    let fake = replicated("pve1", "pve3", "healthy");
    fake.write(JOBS, "local: 100-0\n\ttarget pve3\n\nlocal: 100-1\n\ttarget pve2\n");
    fake.machine().online = Some(["pve1".to_owned()].into());
    assert_eq!(call(&fake, "plan", json!({}))["changed"], true);
    set_state(&fake, r#"{"fail_count":1,"last_try":7}"#);
    assert!(refusal(&fake, json!({})).contains("VM 100 has no replica without its copy on pve3"));
}
