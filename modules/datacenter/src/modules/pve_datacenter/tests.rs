//! Tests of `pve_datacenter` against a fake `pvesh` that maintains its configuration files like the real one.

use std::time::{Duration, UNIX_EPOCH};

use ansible_module::Invocation;
use fake::fixtures::{assert_unchanged, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, Machine, Port, golden};
use formats::pmxcfs::DATACENTER;
use host::Output;
use serde_json::{Map, Value, json};

use super::*;
use crate::overdue;

const DAY: u64 = 86400;
const PASSWORD: &str = "--pä ss";
/// While this file exists, the mail server rejects every message.
const REJECT_MAIL_FILE: &str = "/refusing";

/// Creates, updates or removes a section. A parameter replaces all lines with the same key.
fn edit_section(machine: &mut Machine, path: &str, header: &str, verb: &str, pairs: &[(&str, &str)]) {
    let text = machine.read(path);
    let (matching, others): (Vec<&str>, Vec<&str>) =
        text.split_terminator("\n\n").partition(|block| block.lines().next() == Some(header));
    assert_eq!(matching.is_empty(), verb == "create", "{verb} {header}");
    let is_kept = |line: &&str| {
        let key = line.trim().split(' ').next().unwrap();
        !pairs.iter().any(|pair| pair.0 == key || *pair == ("delete", key))
    };
    let mut lines = vec![header.to_owned()];
    lines.extend(matching.iter().flat_map(|block| block.lines().skip(1)).filter(is_kept).map(str::to_owned));
    let is_stored = |key: &str| {
        !["id", "name", "delete"].contains(&key) && (key == "password") == (path == mail::PASSWORDS_FILE)
    };
    lines.extend(
        pairs.iter().filter(|(key, _)| is_stored(key)).map(|(key, value)| format!("\t{key} {value}")),
    );
    let edited = lines.join("\n");
    let sections = others.into_iter().chain((verb != "delete").then_some(&*edited));
    machine.write(path, sections.map(|block| format!("{block}\n\n")).collect::<String>());
}

fn pvesh(machine: &mut Machine, args: &[&str]) -> Result<String, &'static str> {
    let pairs: Vec<(&str, &str)> = args[2..].chunks(2).map(|pair| (&pair[0][2..], pair[1])).collect();
    let value = |key: &str| pairs.iter().find(|pair| pair.0 == key).unwrap().1;
    match args[1].split('/').collect::<Vec<_>>()[1..] {
        ["cluster", "options"] => machine.write(DATACENTER, format!("migration: {}\n", value("migration"))),
        ["cluster", "backup", ..] => {
            edit_section(machine, formats::jobs::PATH, "vzdump: sddc-nightly", args[0], &pairs)
        }
        ["cluster", _, "matchers", ..] => {
            edit_section(machine, mail::NOTIFICATIONS_FILE, "matcher: sddc-all", args[0], &pairs)
        }
        ["cluster", _, "endpoints", ..] => {
            edit_section(machine, mail::NOTIFICATIONS_FILE, "smtp: sddc-mail", args[0], &pairs);
            edit_section(machine, mail::PASSWORDS_FILE, "smtp: sddc-mail", args[0], &pairs);
        }
        ["cluster", _, "targets", ..] if machine.path(REJECT_MAIL_FILE).exists() => {
            return Err("535 bad login\n");
        }
        ["cluster", _, "targets", ..] => {}
        ["nodes", _, "storage", "gone", _] => return Err("storage 'gone' is not online\n"),
        ["nodes", node, "storage", id, _] => {
            return Ok(format!("[{}]", machine.read(&format!("/backups/{node}-{id}"))));
        }
        ref other => panic!("{other:?}"),
    }
    Ok(String::new())
}

/// Emulates the calendar event parser, treating every valid schedule as daily at midnight.
fn calendar(args: &[&str]) -> Result<String, &'static str> {
    let number = |arg: &str| arg.parse::<u64>().unwrap();
    let next_event = |timestamp: &&str| format!("{}\n", (number(timestamp) / DAY + number(args[1])) * DAY);
    if args[0] == "nightly" {
        Err("unable to parse\n")
    } else {
        Ok(args[2..].iter().map(next_event).collect())
    }
}

fn member() -> Fake {
    let fake =
        Fake::member("pve1", "10.88.0.11", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    let storages = "dir: local\n\tpath /var/lib/vz\n\tcontent backup\n\nnfs: nas\n\tcontent backup\n\nnfs: \
                    gone\n\tcontent backup\n\nnfs: far\n\tcontent backup\n\tnodes pve2\n\nlvm: disks\n\tcontent images\n";
    fake.write("/etc/pve/storage.cfg", storages);
    fake.write(DATACENTER, "migration: insecure\n");
    fake.machine().ports.insert("10.88.0.25:587".parse().unwrap(), Port::Open);
    fake.on(|machine, cmd| {
        let args: Vec<&str> =
            cmd.args.iter().map(String::as_str).chain(cmd.input().split_terminator('\0')).collect();
        let response = match (cmd.program.as_str(), args.as_slice()) {
            ("env", [_, "pvesh", args @ ..] | [_, "perl", "-e", _, "--", args @ ..]) | ("pvesh", args) => {
                pvesh(machine, args)
            }
            ("perl", ["-MPVE::CalendarEvent", "-e", _, "--", args @ ..]) => calendar(args),
            _ => return None,
        };
        Some(Ok(match response {
            Ok(stdout) => Output { code: Some(0), stdout, stderr: String::new() },
            Err(stderr) => Output { code: Some(255), stdout: String::new(), stderr: stderr.to_owned() },
        }))
    });
    // Running any command makes the fake pmxcfs derive its state from the files.
    let _ = observe::gather::gather(&fake.node(), Duration::from_secs(1));
    fake
}

fn invocation_with(overrides: Value) -> Invocation {
    let mail = json!({
        "to": ["b@example.org", "a@example.org"], "sender": "pve@example.org", "server": "10.88.0.25", "port": 587,
        "mode": "starttls", "login": "jane", "password": PASSWORD,
    });
    let mut args = json!({"cluster_name": "oracle", "migration_network": "10.88.0.11/24", "mail": mail, "backup_storage": "nas"});
    args.as_object_mut().unwrap().extend(overrides.as_object().unwrap().clone());
    invocation(&MODULE, args)
}

fn call(fake: &Fake, overrides: Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation_with(overrides)))
}

fn files(fake: &Fake) -> [String; 4] {
    [DATACENTER, formats::jobs::PATH, mail::NOTIFICATIONS_FILE, mail::PASSWORDS_FILE]
        .map(|path| fake.machine().read(path))
}

#[test]
fn settings_are_applied_once_and_the_password_is_never_on_a_command_line() {
    let fake = member();
    let before = state(&fake);
    let predicted =
        run_module(run, &fake.node(), &with_check_mode(invocation_with(json!({})), true)).unwrap();
    let diff = format!("{:?}", predicted.diff);
    assert!(predicted.changed && diff.contains("backup prune-backups: keep-daily=7,keep-weekly=4"), "{diff}");
    assert_unchanged(&fake, &before);

    let result = call(&fake, json!({}));
    let expected_changes = json!([
        "migrate guests over 10.88.0.0/24",
        "send Proxmox VE notifications to b@example.org, a@example.org via 10.88.0.25",
        "route notifications to the target sddc-mail",
        "back up all guests to nas at 02:00",
        "send a test message from pve1",
    ]);
    assert_eq!(result.get("did"), Some(&expected_changes), "{result:?}");
    let [options, jobs, _, passwords] = files(&fake);
    assert_eq!(options, "migration: type=insecure,network=10.88.0.0/24\n");
    assert!(
        jobs.contains("\tall 1\n") && jobs.contains("\tnotification-mode notification-system\n"),
        "{jobs}"
    );
    assert!(passwords.contains(PASSWORD));
    assert!(!format!("{diff}{result:?}{:?}", fake.calls()).contains(PASSWORD));
    assert_eq!(call(&fake, json!({}))["changed"], false);
}

#[test]
fn settings_that_would_not_work_are_refused_without_changes() {
    let unreachable_nodes = json!([{"name": "pve2", "address": "10.88.0.12", "info": {"node": "pve2", "addresses": [
        {"interface": "nic1", "address": "10.88.0.12", "prefix": 24}
    ]}}]);
    for (overrides, expected) in [
        (
            json!({"migration_network": "10.99.0.0/24"}),
            "[ERROR migration-network] pve1 has no address in 10.99.0.0/24",
        ),
        (json!({"migration_network": "10.88.0.11"}), "is an address"),
        (
            json!({"nodes": unreachable_nodes}),
            "[ERROR migration-network] pve1 cannot reach the SSH port of pve2 at 10.88.0.12",
        ),
        (
            json!({"mail": {"to": ["a@b.c"], "server": "10.88.0.25"}}),
            "[ERROR mail-server] pve1 cannot reach the mail server",
        ),
        (json!({"mail": {"to": []}}), "no mail recipient is specified"),
        (json!({"mail": {"to": ["a@b.c"], "login": "a", "password": "b\n\tc d"}}), "cannot store a password"),
        (
            json!({"backup_storage": "nsa"}),
            "storage \"nsa\" does not exist (configure it for backups on all nodes, or choose one of: local, nas, \
             gone)",
        ),
        (json!({"backup_storage": "disks"}), "[ERROR backup-storage] storage disks does not allow backups"),
        (json!({"backup_storage": "far"}), "[ERROR backup-storage] storage far is not enabled on pve1"),
        (json!({"backup_storage": "gone"}), "pve1 cannot read storage gone: storage 'gone' is not online"),
        (json!({"backup_storage": "local"}), "[ERROR backup-kept] storage local already contains backups"),
        (
            json!({"backup_schedule": "nightly"}),
            "[ERROR backup-schedule] the schedule \"nightly\" was rejected: unable to parse (",
        ),
        (json!({"backup_keep": "7"}), "is not a valid backup retention"),
    ] {
        let fake = member();
        fake.write("/backups/pve1-local", r#"{"vmid": 100, "ctime": 1}"#);
        let before = state(&fake);
        let result = call(&fake, overrides);
        assert!(
            result.contains_key("failed") && result["msg"].as_str().unwrap().contains(expected),
            "{expected}: {}",
            result["msg"]
        );
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn existing_backups_are_pruned_only_with_an_explicit_retention() {
    let fake = member();
    fake.write("/backups/pve1-local", r#"{"vmid": 100, "ctime": 1}"#);
    let result = call(&fake, json!({"backup_storage": "local", "backup_keep": "last=3"}));
    assert!(result["warnings"][0].as_str().unwrap().starts_with("[backup-shared]"), "{result:?}");
    call(&fake, json!({"backup_storage": "local", "backup_schedule": "03:00"}));
    let jobs = fake.machine().read(formats::jobs::PATH);
    assert!(jobs.contains("\tprune-backups keep-last=3\n") && jobs.contains("\tschedule 03:00\n"), "{jobs}");
}

#[test]
fn backups_of_another_job_are_pruned_only_with_an_explicit_retention() {
    let fake = member();
    fake.write(formats::jobs::PATH, "vzdump: monthly\n\tstorage local\n");
    let refused = call(&fake, json!({"backup_storage": "local"}));
    assert!(refused["msg"].to_string().contains("is also used by backup job monthly"), "{refused:?}");
    assert_eq!(call(&fake, json!({"backup_storage": "local", "backup_keep": "monthly=12"}))["changed"], true);
}

#[test]
fn job_has_no_retention_if_the_storage_or_backup_server_controls_it() {
    for storage in ["nfs: nas\n\tcontent backup\n\tprune-backups keep-monthly=12\n", "pbs: nas\n\tserver x\n"]
    {
        let fake = member();
        fake.write("/etc/pve/storage.cfg", storage);
        let result = call(&fake, json!({"backup_storage": "nas"}));
        let jobs = fake.machine().read(formats::jobs::PATH);
        assert!(jobs.contains("sddc-nightly") && !jobs.contains("prune-backups"), "{result:?}: {jobs}");
    }
}

#[test]
fn what_an_administrator_has_disabled_selected_or_added_is_preserved() {
    let fake = member();
    call(&fake, json!({}));
    edit_section(
        &mut fake.machine(),
        formats::jobs::PATH,
        "vzdump: sddc-nightly",
        "set",
        &[("enabled", "0"), ("delete", "all"), ("vmid", "100"), ("schedule", "03:00")],
    );
    edit_section(
        &mut fake.machine(),
        mail::NOTIFICATIONS_FILE,
        "smtp: sddc-mail",
        "set",
        &[("disable", "true")],
    );
    edit_section(
        &mut fake.machine(),
        mail::NOTIFICATIONS_FILE,
        "matcher: sddc-all",
        "set",
        &[("target", "chat"), ("match-severity", "error")],
    );
    let result = call(&fake, json!({}));
    assert_eq!(result["did"].as_array().unwrap().len(), 2);
    for expected in ["sddc-mail is disabled", "sddc-nightly is disabled", "covers only the guests 100"] {
        assert!(result["warnings"].to_string().contains(expected), "{result:?}");
    }
    let [_, jobs, targets, _] = files(&fake);
    assert!(jobs.contains("\tenabled 0\n\tvmid 100\n") && !jobs.contains("\tall"), "{jobs}");
    assert!(
        targets.contains("\tmatch-severity error\n\ttarget chat\n\ttarget sddc-mail\n")
            && targets.contains("disable"),
        "{targets}"
    );
}

#[test]
fn test_message_is_sent_until_accepted_and_again_when_the_credentials_change() {
    let fake = member();
    fake.write(REJECT_MAIL_FILE, "");
    for _ in 0..2 {
        let msg = call(&fake, json!({}))["msg"].to_string();
        assert!(msg.contains("the mail server did not accept the test message: 535 bad login"), "{msg}");
    }
    std::fs::remove_file(fake.path(REJECT_MAIL_FILE)).unwrap();
    assert_eq!(call(&fake, json!({}))["did"], json!(["send a test message from pve1"]));
    let mut new_mail = invocation_with(json!({})).params["mail"].clone();
    new_mail["password"] = json!("another");
    assert_eq!(call(&fake, json!({"mail": new_mail}))["did"][1], "send a test message from pve1");
    call(&fake, json!({"mail": {"to": ["a@example.org"], "server": "10.88.0.25", "port": 587}}));
    assert!(!files(&fake).concat().contains("jane") && !files(&fake).concat().contains("another"));
}

#[test]
fn request_is_retried_when_proxmox_ve_treats_the_port_as_a_string() {
    let (fake, mut remaining_failures) = (member(), 2);
    fake.on(move |_, cmd| {
        (remaining_failures > 0 && cmd.line().contains("--port")).then(|| {
            remaining_failures -= 1;
            let stderr = "error: invalid type: string \"587\", expected u16\n".to_owned();
            Ok(Output { code: Some(255), stdout: String::new(), stderr })
        })
    });
    assert_eq!(call(&fake, json!({})).get("changed"), Some(&json!(true)));
    assert_eq!(fake.calls().iter().filter(|call| call.contains("--port")).count(), 3);
}

#[test]
fn unspecified_settings_are_preserved_and_absent_ones_are_removed() {
    let fake = member();
    call(&fake, json!({}));
    assert_eq!(
        fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({"cluster_name": "oracle"}))))["changed"],
        false
    );
    let absent =
        json!({"migration_network": "absent", "mail": {"state": "absent"}, "backup_storage": "absent"});
    assert_eq!(call(&fake, absent.clone())["changed"], true);
    assert_eq!(files(&fake), ["migration: type=insecure\n", "", "", ""]);
    assert_eq!(call(&fake, absent)["changed"], false);
}

#[test]
fn rerun_after_a_kill_at_any_command_matches_an_uninterrupted_run() {
    let uninterrupted = member();
    call(&uninterrupted, json!({}));
    for kill_point in 1.. {
        let fake = member();
        if killed_at(&fake, kill_point, |node| run_module(run, node, &invocation_with(json!({})))).is_some() {
            assert!(kill_point > 5);
            break;
        }
        assert!(call(&fake, json!({})).contains_key("changed"), "killed at {kill_point}");
        assert_eq!(files(&fake), files(&uninterrupted), "killed at {kill_point}");
    }
}

/// Returns the finding of the `backups-recent` check for a job on a node with guests 100 to 103. Each backup is given
/// as node and storage, guest ID, and age in days.
fn overdue_finding(job: &str, backups: &[(&str, u32, u64)], tasks: &str) -> Option<String> {
    let fake = member();
    (100..104).for_each(|vmid| fake.machine().put_guest(vmid, "lxc", "pve1", "memory: 64\n"));
    fake.write(
        formats::jobs::PATH,
        format!("vzdump: j\n\tschedule 00:00\n\t{}\n", job.replace(", ", "\n\t")),
    );
    fake.write("/etc/pve/user.cfg", "pool:web::101::\n");
    fake.write("/var/log/pve/tasks/active", tasks);
    fake.machine().begin_process(1);
    let today = fake.node().now().duration_since(UNIX_EPOCH).unwrap().as_secs() / DAY;
    for location in ["pve1-nas", "pve1-local", "pve2-local"] {
        let stored = backups.iter().filter(|backup| backup.0 == location);
        let stored: Vec<String> = stored
            .map(|(_, vmid, age)| json!({"vmid": vmid, "ctime": (today - age) * DAY + 5}).to_string())
            .collect();
        fake.write(&format!("/backups/{location}"), stored.join(","));
    }
    let node = fake.node();
    let result =
        overdue::check_guests(&node, &observe::gather::gather(&node, std::time::Duration::from_secs(1)))?;
    let result = formats::check::Selection::default().evaluate(&overdue::CHECK, result);
    assert_eq!(result.severity, formats::finding::Severity::Warning);
    let tokens = result.finding.split(' ');
    Some(
        tokens
            .map(|token| if token.contains("T00:00:05Z") { "DATE)" } else { token })
            .collect::<Vec<_>>()
            .join(" "),
    )
}

#[test]
fn guests_with_a_missed_backup_are_reported() {
    let backups = [("pve1-nas", 100, 0), ("pve1-nas", 100, 9), ("pve1-nas", 101, 1), ("pve1-nas", 102, 3)];
    let finding_for = |job: &str, tasks: &str| overdue_finding(job, &backups, tasks);
    let reported =
        |guests: &str| Some(format!("guests without a recent backup on nas (job j, at 00:00): {guests}"));
    let finished = "UPID:pve1:1:2:3:vzdump::root@pam: 1 6A61F1E0 OK\n";
    assert_eq!(
        finding_for("storage nas, all 1", finished),
        reported("101 (last backup DATE) 102 (last backup DATE) 103 (no backup yet)")
    );
    let running = "UPID:pve1:1:2A:3:vzdump::root@pam: 0\n";
    assert_eq!(finding_for("storage nas, all 1, exclude 103", running), reported("102 (last backup DATE)"));
    assert_eq!(finding_for("storage nas, pool web", ""), reported("101 (last backup DATE)"));
    assert_eq!(finding_for("storage nas, vmid 100,200", "").unwrap(), "");
    for job in ["storage nas, all 1, enabled 0", "storage nas, all 1, node pve2", "storage nas, vmid 200"] {
        assert_eq!(finding_for(job, ""), None, "{job}");
    }
}

#[test]
fn job_that_is_restricted_to_the_wrong_node_is_reported() {
    assert_eq!(
        overdue_finding("storage nas, vmid 100,200, node pve2", &[], "").unwrap(),
        "backup job j runs only on pve2, so it skips 100 on pve1"
    );
    assert_eq!(
        overdue_finding("storage nas, pool web, node pve9", &[], "").unwrap(),
        "backup job j runs only on pve9, which is not a member, so it skips 101 on pve1"
    );
}

#[test]
fn backups_on_another_node_count_and_an_offline_storage_is_not_treated_as_empty() {
    assert_eq!(
        overdue_finding("storage local, vmid 100", &[("pve1-local", 100, 5), ("pve2-local", 100, 0)], "")
            .unwrap(),
        ""
    );
    let expected =
        "cannot list the backups of job j: pve1 cannot read storage gone: storage 'gone' is not online";
    assert_eq!(overdue_finding("storage gone, all 1", &[], "").unwrap(), expected);
}
