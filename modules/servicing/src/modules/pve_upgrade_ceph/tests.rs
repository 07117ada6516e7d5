//! Tests of the upgrade steps on one node, with a fake Ceph whose daemons switch to the new release when they restart.

use fake::fixtures::killed_at;
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, Machine, golden};
use host::Output;
use host::paths::CEPH_UPGRADE;
use serde_json::{Map, Value, json};

use super::*;

const KINDS: [&str; 4] = ["mon", "mgr", "osd", "mds"];
const PARTS: [&str; 5] = ["mon", "mgr", "osd", "mds", "require"];

/// Returns the fake response to a command. Each command that makes a change is appended to `/changes`.
fn respond(machine: &mut Machine, args: &[&str]) -> Option<Value> {
    let changes = machine.read("/changes");
    let version = |kind: &str| {
        format!(
            "ceph version {}.2.3 (x)",
            if changes.contains(&format!("restart ceph-{kind}@")) { 19 } else { 18 }
        )
    };
    let required = if changes.contains("require-osd-release squid") { "squid" } else { "reef" };
    let flags = if changes.contains(" set-group") && !changes.contains("unset-group") {
        vec!["noout"]
    } else {
        vec![]
    };
    let max_mds = changes.lines().rev().find_map(|line| line.strip_prefix("fs set files max_mds "));
    let max_mds: u32 = max_mds.map_or(2, |count| count.parse().unwrap());
    Some(match args {
        ["versions", ..] => KINDS.iter().map(|kind| (*kind, json!({version(kind): 1}))).collect(),
        [kind, "metadata", ..] => json!({"ceph_version": version(kind)}),
        ["osd", "dump", ..] => json!({"require_osd_release": required, "crush_node_flags": {"pve3": flags}}),
        ["fs", "dump", ..] => json!({"filesystems": [{"mdsmap": {"fs_name": "files", "max_mds": max_mds}}]}),
        ["mgr", "stat", ..] => json!({"available": true}),
        ["status" | "health" | "reset-failed" | "config-key", ..] | [_, "ok-to-stop", ..] => json!({}),
        ["restart" | "osd" | "fs", ..] => {
            machine.write("/changes", format!("{changes}{}\n", args.join(" ")));
            json!({})
        }
        _ => return None,
    })
}

/// Returns a member with the Squid packages and one daemon of each type, all still running Reef.
fn member() -> Fake {
    let fake =
        Fake::member("pve3", "10.88.0.13", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    fake.write("/etc/pve/ceph.conf", "[global]\n\tmon_host = 10.88.0.13\n");
    let status = fake.machine().read("/var/lib/dpkg/status");
    let ceph = "Package: ceph-common\nStatus: install ok installed\nVersion: 19.2.3-pve1\n\n";
    fake.write("/var/lib/dpkg/status", format!("{ceph}{status}"));
    fake.write("/changes", "");
    for kind in KINDS {
        fake.write(&format!("/var/lib/ceph/{kind}/ceph-3/keyring"), "");
        let show_command =
            format!("systemctl show --property=Id,ActiveState,UnitFileState ceph-{kind}@3.service");
        fake.answer(&show_command, 0, "ActiveState=active\n");
    }
    fake.on(|machine, cmd| {
        let args_to_skip =
            [("ceph", 4), ("systemctl", 0)].iter().find(|(program, _)| *program == cmd.program)?.1;
        let args: Vec<&str> = cmd.args.iter().skip(args_to_skip).map(String::as_str).collect();
        let stdout = respond(machine, &args)?.to_string();
        Some(Ok(Output { code: Some(0), stdout, stderr: String::new() }))
    });
    fake
}

fn arguments(part: &str) -> Value {
    json!({"cluster_name": "oracle", "to": 19, "part": part, "timeout": 60})
}

fn call(fake: &Fake, part: &str) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, arguments(part))))
}

#[test]
fn each_part_runs_once_and_all_settings_are_restored() {
    let fake = member();
    for part in PARTS {
        let first = call(&fake, part);
        assert_eq!(first.get("changed"), Some(&json!(true)), "{first:?}");
        assert_eq!(call(&fake, part)["changed"], false, "{part}");
    }
    assert_eq!(
        fake.machine().read("/changes").lines().collect::<Vec<_>>(),
        [
            "restart ceph-mon@3.service",
            "restart ceph-mgr@3.service",
            "osd set-group noout pve3",
            "restart ceph-osd@3.service",
            "osd unset-group noout pve3",
            "fs set files allow_standby_replay false",
            "fs set files max_mds 1",
            "restart ceph-mds@3.service",
            "fs set files allow_standby_replay false",
            "fs set files max_mds 2",
            "osd require-osd-release squid",
        ]
    );
}

#[test]
fn rerun_restarts_each_daemon_once_and_restores_the_settings_after_a_kill_at_any_command() {
    for (index, killed_part) in PARTS.into_iter().enumerate() {
        for kill_point in 1.. {
            let fake = member();
            for part in &PARTS[..index] {
                assert_eq!(call(&fake, part)["changed"], true, "{part}");
            }
            let request = invocation(&MODULE, arguments(killed_part));
            if killed_at(&fake, kill_point, |node| run_module(run, node, &request)).is_some() {
                assert!(kill_point > 3, "{killed_part}: {kill_point}");
                break;
            }
            let moment = format!("{killed_part} killed at {kill_point}");
            for part in PARTS {
                let result = call(&fake, part);
                assert!(!result.contains_key("failed"), "{moment}: {result:?}");
            }
            let changes = fake.machine().read("/changes");
            let matching =
                |text: &str| changes.lines().filter(|line| line.contains(text)).collect::<Vec<_>>();
            assert_eq!(
                matching("restart"),
                KINDS.map(|kind| format!("restart ceph-{kind}@3.service")),
                "{moment}"
            );
            for (setting, last_change) in [
                ("noout", "osd unset-group noout pve3"),
                ("max_mds", "fs set files max_mds 2"),
                ("require", "osd require-osd-release squid"),
            ] {
                assert_eq!(matching(setting).pop(), Some(last_change), "{moment}");
            }
            assert!(!fake.node().exists(CEPH_UPGRADE), "{moment}");
        }
    }
}

#[test]
fn no_daemon_restarts_out_of_order_or_while_ceph_needs_it() {
    let fake = member();
    let refusal = |part: &str| call(&fake, part)["msg"].to_string();
    assert!(refusal("osd").contains("shows mon daemons older than release 19"));
    assert!(refusal("require").contains("shows mon daemons older than release 19"));
    fake.answer(
        "ceph --conf /etc/pve/ceph.conf --connect-timeout 25 mon ok-to-stop 3",
        16,
        "no quorum without it",
    );
    assert!(refusal("mon").contains("no quorum without it"));
    assert_eq!(fake.machine().read("/changes"), "");
}

#[test]
fn no_daemon_restarts_while_a_restart_by_proxmox_ve_cannot_be_ruled_out() {
    let fake = member();
    fake.on(|_, cmd| {
        cmd.line().contains("config-key dump").then(|| Ok(Output { code: Some(1), ..Output::default() }))
    });
    let result = call(&fake, "mon");
    assert_eq!(fake.machine().read("/changes"), "");
    assert!(
        result["msg"].to_string().contains("whether Proxmox VE is restarting Ceph daemons"),
        "{result:?}"
    );
}
