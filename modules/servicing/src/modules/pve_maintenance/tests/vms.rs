//! Tests maintenance with VMs that are slow, paused, being backed up or replicated.

use formats::replication::{JOBS, STATES};
use host::Output;

use super::*;

/// Returns pve3 with one VM per configuration, numbered from 201.
fn member_with_vms(configs: &[&str]) -> Fake {
    let fake =
        Fake::member("pve3", "10.88.0.13", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    fake.write("/etc/pve/storage.cfg", NAS);
    for (vmid, config) in (201..).zip(configs) {
        fake.machine().put_guest(vmid, "qemu", "pve3", config);
    }
    fake
}

fn call_with(fake: &Fake, overrides: Value) -> Map<String, Value> {
    let mut arguments = args("present");
    arguments.as_object_mut().unwrap().extend(overrides.as_object().unwrap().clone());
    call(fake, arguments)
}

fn failed(stdout: &str, stderr: &str) -> Option<Result<Output, host::RunError>> {
    Some(Ok(Output { code: Some(255), stdout: stdout.to_owned(), stderr: stderr.to_owned() }))
}

fn commands_starting_with(fake: &Fake, prefix: &str) -> Vec<String> {
    fake.calls().into_iter().filter(|line| line.starts_with(prefix)).collect()
}

const PCI_PASSTHROUGH: &str = "hostpci0: 0000:01:00.0\n";

#[test]
fn guests_stop_and_start_with_their_configured_order_and_delays() {
    let fake = member_with_vms(&[
        &format!("{PCI_PASSTHROUGH}memory: 4096\nstartup: order=1,up=50,down=600\n"),
        PCI_PASSTHROUGH,
        &format!("{PCI_PASSTHROUGH}startup: order=2\n"),
    ]);
    call_with(&fake, json!({"shutdown": [201, 202, 203], "timeout": 10}));
    assert_eq!(
        commands_starting_with(&fake, "qm shutdown"),
        ["qm shutdown 202 --timeout 180", "qm shutdown 203 --timeout 180", "qm shutdown 201 --timeout 600"]
    );
    let before = fake.machine().clock;
    assert_eq!(call_with(&fake, json!({"state": "absent", "timeout": 10}))["changed"], true);
    assert_eq!(fake.machine().guests.running, [201, 203, 202]);
    assert_eq!((fake.machine().clock - before).as_secs(), 50);
}

#[test]
fn guest_that_powers_off_after_the_run_is_started_by_the_next_run() {
    let fake = member_with_vms(&[PCI_PASSTHROUGH]);
    fake.on(|machine, cmd| {
        cmd.line().starts_with("qm shutdown").then(|| machine.clock += Duration::from_secs(180))?;
        failed("", "VM quit/powerdown failed - got timeout")
    });
    let result = call_with(&fake, json!({"shutdown": [201]}));
    assert!(!result["msg"].as_str().unwrap().contains("rolled back"), "{result:?}");
    assert!(
        result["warnings"][0]
            .as_str()
            .unwrap()
            .contains("VM 201 was asked to shut down and may still power off")
    );
    fake.machine().guests.running.clear();
    call(&fake, args("absent"));
    assert_eq!(fake.machine().guests.running, [201]);
    assert_eq!(call(&fake, args("absent"))["changed"], false);
}

#[test]
fn guest_that_fails_to_start_is_retried_until_it_starts_or_is_ignored() {
    let fake = member_with_vms(&[PCI_PASSTHROUGH]);
    call_with(&fake, json!({"shutdown": [201]}));
    fake.on(|_, cmd| (cmd.line() == "qm start 201").then(|| failed("", "no PCI device"))?);
    for _ in 0..2 {
        assert!(call(&fake, args("absent"))["msg"].as_str().unwrap().contains("no PCI device"));
    }
    assert_eq!(call_with(&fake, json!({"state": "absent", "ignore": ["guest-off"]}))["changed"], true);
    assert_eq!(call(&fake, args("absent"))["changed"], false);
}

#[test]
fn shutdown_of_a_paused_vm_is_refused_without_waiting() {
    let fake = member_with_vms(&[PCI_PASSTHROUGH]);
    fake.machine().guests.paused = vec![201];
    let refused = call_with(&fake, json!({"shutdown": [201]}));
    assert!(refused["msg"].as_str().unwrap().ends_with("run \"qm resume 201\" first"), "{refused:?}");
    // The VM is paused only after the plan has been made.
    fake.answer("qm list --full", 0, "");
    let result = call_with(&fake, json!({"shutdown": [201]}));
    assert!(result["msg"].as_str().unwrap().contains("is still running: VM is paused"), "{result:?}");
    assert!(fake.machine().clock < Duration::from_secs(10));
}

#[test]
fn after_a_late_migration_error_a_vm_is_resumed_unless_it_was_paused_before() {
    for was_paused in [true, false] {
        let fake = member_with_vms(&["scsi0: nas:201/a\n"]);
        fake.machine().guests.paused = Vec::from_iter(was_paused.then_some(201));
        fake.on(|machine, cmd| {
            cmd.line().starts_with("qm migrate").then(|| machine.put_guest(201, "qemu", "pve1", ""))?;
            (machine.guests.running, machine.guests.paused) = (Vec::new(), vec![201]);
            failed("", "migration problems")
        });
        let result = call(&fake, args("present"));
        assert!(
            result["changed"] == true && result["warnings"].to_string().contains("manual cleanup"),
            "{result:?}"
        );
        assert_eq!(fake.machine().guests.paused.is_empty(), !was_paused);
    }
}

#[test]
fn backup_is_reported_and_awaited_even_without_running_guests() {
    let fake = member_with_vms(&[]);
    fake.machine().begin_task(7, "vzdump", "100");
    let refused = call_with(&fake, json!({"timeout": 100}));
    assert!(
        refused["refusals"][0]
            .as_str()
            .unwrap()
            .starts_with("[tasks-running] the backup of guest 100 did not finish")
    );
    let interim = call_with(&fake, json!({"timeout": 50, "interim": 30}));
    assert_eq!(
        (&interim["msg"], &interim["changed"]),
        (&json!("pve3 is waiting for the backup of guest 100"), &json!(false))
    );
    let resume_args = json!({"timeout": 50, "interim": 30, "resume": interim["resume"]});
    assert_eq!(call_with(&fake, resume_args.clone())["failed"], true);
    fake.machine().end_task(7);
    assert_eq!(call_with(&fake, resume_args)["msg"], "pve3 is out of service");
}

#[test]
fn check_mode_accepts_the_lock_of_a_running_backup() {
    let fake = member_with_vms(&["lock: backup\n"]);
    fake.machine().begin_task(7, "vzdump", "");
    let predicted =
        fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args("present")), true)));
    assert_eq!(predicted["report"], json!(["VM 201 migrates to pve1"]), "{predicted:?}");
    assert_eq!(predicted["warnings"], json!(["pve3 is waiting for a backup"]));
}

#[test]
fn replication_is_awaited_before_and_during_the_migration() {
    let fake = member_with_vms(&["scsi0: local:201/a\n"]);
    fake.write(JOBS, "local: 201-0\n\ttarget pve2\n");
    fake.write(STATES, r#"{"201":{"local/pve2":{"last_sync":4000000000,"pid":9,"ptime":42}}}"#);
    fake.machine().begin_process(9);
    assert!(
        call_with(&fake, json!({"timeout": 5}))["msg"]
            .as_str()
            .unwrap()
            .contains("replication job 201-0 did not finish")
    );
    fake.machine().end_task(9);
    let mut lock_failures = 0..3;
    fake.on(move |_, cmd| {
        cmd.line().starts_with("qm migrate").then(|| lock_failures.next())??;
        failed("", "can't lock file '/var/lock/pve-manager/pve-migrate-201' - got timeout")
    });
    assert_eq!(call(&fake, args("present"))["moved"][0]["to"], "pve2");
    assert_eq!(commands_starting_with(&fake, "qm migrate").len(), 4);
}

#[test]
fn incoming_replication_is_awaited() {
    let fake = member_with_vms(&[]);
    fake.write(JOBS, "local: 100-0\n\ttarget pve3\n\nlocal: 100-1\n\ttarget pve2\n");
    let command =
        "/usr/bin/perl /usr/sbin/pvesm import tank:vm-100-disk-0 zfs - -snapshot __replicate_100-0_17__ ";
    fake.write("/proc/9/cmdline", command.replace(' ', "\0"));
    let message = call_with(&fake, json!({"timeout": 5}))["msg"].to_string();
    assert!(message.contains("the incoming replication job 100-0 did not finish"), "{message}");
    fake.write("/proc/9/cmdline", "");
    assert_eq!(call(&fake, args("present"))["changed"], true);
}

#[test]
fn old_replica_is_no_obstacle_but_a_leftover_cloud_init_drive_is() {
    for (dataset, is_refused) in [("vm-201-disk-0", false), ("vm-201-cloudinit", true)] {
        let listing = fake::zfs::datasets("unreplicated").replace("vm-100-disk-0", dataset);
        let fake = member_with_vms(&["scsi0: data:vm-201-disk-0\nide2: data:vm-201-cloudinit,media=cdrom\n"]);
        fake.write("/etc/pve/storage.cfg", "zfspool: data\n\tpool tank\n");
        fake.write(JOBS, "local: 201-0\n\ttarget pve2\n");
        fake.write(
            STATES,
            r#"{"201":{"local/pve2":{"last_sync":7,"fail_count":1,"error":"exit code 255"}}}"#,
        );
        fake.on(move |_, cmd| {
            let output = Output { code: Some(0), stdout: listing.clone(), stderr: String::new() };
            cmd.line().contains(" zfs list ").then_some(Ok(output))
        });
        let message = call(&fake, args("present"))["msg"].to_string();
        assert_eq!(message.contains("pvesm free data:vm-201-cloudinit"), is_refused, "{message}");
        assert_eq!(commands_starting_with(&fake, "qm migrate").is_empty(), is_refused, "{message}");
    }
}

#[test]
fn migrations_may_take_longer_than_the_timeout() {
    let fake = member_with_vms(&["", ""]);
    fake.on(|machine, cmd| {
        if cmd.line().starts_with("qm migrate") {
            assert!(cmd.has_idle_timeout);
            machine.clock += Duration::from_hours(2);
        }
        None
    });
    assert_eq!(call(&fake, args("present"))["moved"].as_array().map(Vec::len), Some(2));
}

#[test]
fn vm_migrates_to_the_next_node_if_the_target_cpu_is_incompatible() {
    let fake = member_with_vms(&["cpu: Skylake-Server\n"]);
    let log = "[pve1] kvm: Host doesn't support requested features";
    fake.on(move |_, cmd| {
        cmd.line().starts_with("qm migrate 201 pve1").then(|| failed(log, "migration problems"))?
    });
    assert_eq!(call(&fake, args("present"))["moved"][0]["to"], "pve2");
    assert_eq!(call(&fake, args("absent"))["moved"][0]["to"], "pve2");
}

#[test]
fn conntrack_state_is_migrated_if_both_nodes_support_it() {
    for code in [0, 1] {
        let fake = member_with_vms(&["net0: virtio=1,bridge=vmbr0,firewall=1\n"]);
        fake.write("/usr/libexec/qemu-server/dbus-vmstate", "");
        fake.on(move |_, cmd| {
            cmd.line().contains(" test -f ").then(|| Ok(Output { code: Some(code), ..Output::default() }))
        });
        call(&fake, args("present"));
        assert_eq!(
            commands_starting_with(&fake, "qm migrate")[0].ends_with("--with-conntrack-state"),
            code == 0
        );
    }
}

#[test]
fn permission_to_copy_local_disks_also_applies_to_the_migration_back() {
    let fake = member_with_vms(&["scsi0: local:201/a\n"]);
    call_with(&fake, json!({"local_disks": true}));
    let record = fake.node().read("/etc/pve/priv/sddc-pve/maintenance/pve3.json").unwrap().unwrap();
    // Set up the same VM as if it had been migrated here from pve2.
    let target_node = member_with_vms(&["scsi0: local:201/a\n"]);
    target_node.write("/etc/pve/priv/sddc-pve/maintenance/pve2.json", record.replace("pve1", "pve3"));
    assert_eq!(call_with(&target_node, json!({"node": "pve2", "state": "absent"}))["changed"], true);
    assert_eq!(
        commands_starting_with(&target_node, "qm migrate"),
        ["qm migrate 201 pve2 --online --with-local-disks"]
    );
}

#[test]
fn failure_after_guests_have_moved_is_not_reported_as_rolled_back() {
    let fake = member_with_vms(&["", ""]);
    fake.machine().guests.stuck = vec![202];
    let result = call(&fake, args("present"));
    assert!(
        !result["msg"].as_str().unwrap().contains("rolled back") && result["rolled_back"] == false,
        "{result:?}"
    );
    assert!(result["warnings"].to_string().contains("201 on pve1"));
}

#[test]
fn backup_is_awaited_before_guests_migrate_back() {
    let fake = member_with_vms(&[""]);
    call(&fake, args("present"));
    let record = fake.node().read("/etc/pve/priv/sddc-pve/maintenance/pve3.json").unwrap().unwrap();
    let target_node = member_with_vms(&[""]);
    target_node.write("/etc/pve/priv/sddc-pve/maintenance/pve2.json", record.replace("pve1", "pve3"));
    target_node.machine().begin_task(7, "vzdump", "");
    let return_args = json!({"node": "pve2", "state": "absent", "timeout": 20});
    let refused = call_with(&target_node, return_args.clone());
    assert!(
        refused["msg"].as_str().unwrap().contains("[tasks-running] a backup did not finish"),
        "{refused:?}"
    );
    target_node.machine().end_task(7);
    call_with(&target_node, return_args);
    assert_eq!(commands_starting_with(&target_node, "qm migrate"), ["qm migrate 201 pve2 --online"]);
}

#[test]
fn ha_migration_attempts_blocked_by_replication_do_not_count_as_failures() {
    let attempt = json!({"exit_code": 1, "sid": "vm:102", "state": "migrate"});
    for (seconds, expected) in [(60, "pve3 is out of service"), (2, "2 migrations failed")] {
        let fake = member();
        fake.write(
            "/etc/pve/nodes/pve3/lrm_status",
            json!({"results": {"a": attempt, "b": attempt}}).to_string(),
        );
        fake.write(JOBS, "local: 102-0\n\ttarget pve1\n");
        let now = unix_seconds(&fake.node());
        let state = json!({"last_sync": now, "last_try": now, "duration": seconds});
        fake.write(STATES, json!({"102": {"local/pve1": state}}).to_string());
        let result = call(&fake, args("present"));
        assert!(result["msg"].as_str().unwrap().contains(expected), "{result:?}");
    }
}

#[test]
fn ha_does_not_time_out_while_its_migration_makes_progress() {
    for (increment, expected) in
        [(1, "pve3 is out of service"), (0, "no migration made progress within pve_maintenance_timeout")]
    {
        let (fake, mut copied) = (member(), 0);
        fake.machine().guests.polls_until_evacuated = 10;
        fake.on(move |machine, cmd| {
            if cmd.line() == "ha-manager status" && !machine.guests.maintenance.is_empty() {
                copied += increment;
                machine.write("/var/log/pve/tasks/active", "");
                let log = machine.begin_task(7, "qmigrate", "102");
                machine.write(&log, format!("transferred {copied} GiB\n"));
                machine.clock += Duration::from_secs(60);
            }
            None
        });
        let result = call_with(&fake, json!({"timeout": 200}));
        assert!(result["msg"].as_str().unwrap().contains(expected), "{result:?}");
    }
}

#[test]
fn ha_guest_that_was_sent_here_is_migrated_back_through_ha() {
    for (dropped_requests, expected) in
        [(0, "\"changed\":true"), (1, "\"changed\":true"), (2, "HA has not moved vm:102")]
    {
        let fake = member();
        let record = json!({"is_back": true, "moved": [{"vmid": 102, "kind": tools::guests::Kind::Qemu, "to": "pve3"}]});
        fake.write("/etc/pve/priv/sddc-pve/maintenance/pve2.json", record.to_string());
        let mut dropped = 0..dropped_requests;
        fake.on(move |machine, cmd| {
            (cmd.line() == "ha-manager migrate vm:102 pve2").then_some(())?;
            if dropped.next().is_none() {
                machine.guests.managed.insert("vm:102".to_owned(), "pve2".to_owned());
            }
            Some(Ok(Output { code: Some(0), ..Output::default() }))
        });
        let result = call_with(&fake, json!({"node": "pve2", "state": "absent"}));
        assert_eq!(result.contains_key("failed"), dropped_requests == 2, "{result:?}");
        assert!(Value::from(result).to_string().contains(expected));
        assert!(commands_starting_with(&fake, "qm migrate").is_empty());
    }
}
