//! The turns of one node with a Ceph whose daemons get the new release when they restart.

use fake::harness::{run_module, fields, invocation};
use fake::{Fake, Machine, golden};
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

const KINDS: [&str; 4] = ["mon", "mgr", "osd", "mds"];

/// Each change goes into `/did`.
fn answer(machine: &mut Machine, words: &[&str]) -> Option<Value> {
    let did = machine.read("/did");
    let version = |kind: &str| {
        format!(
            "ceph version {}.2.3 (x)",
            if did.contains(&format!("restart ceph-{kind}@")) { 19 } else { 18 }
        )
    };
    let required = if did.contains("require-osd-release squid") { "squid" } else { "reef" };
    let flags =
        if did.contains(" set-group") && !did.contains("unset-group") { vec!["noout"] } else { vec![] };
    Some(match words {
        ["versions", ..] => KINDS.iter().map(|kind| (*kind, json!({version(kind): 1}))).collect(),
        [kind, "metadata", ..] => json!({"ceph_version": version(kind)}),
        ["osd", "dump", ..] => json!({"require_osd_release": required, "crush_node_flags": {"pve3": flags}}),
        ["fs", "dump", ..] => json!({"filesystems": [{"mdsmap": {"fs_name": "files", "max_mds": 2}}]}),
        ["mgr", "stat", ..] => json!({"available": true}),
        ["status" | "health" | "reset-failed" | "config-key", ..] | [_, "ok-to-stop", ..] => json!({}),
        ["restart" | "osd" | "fs", ..] => {
            machine.write("/did", format!("{did}{}\n", words.join(" ")));
            json!({})
        }
        _ => return None,
    })
}

/// A member with the packages of Squid, and one daemon of each kind that runs Reef.
fn member() -> Fake {
    let fake =
        Fake::member("pve3", "10.88.0.13", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    fake.write("/etc/pve/ceph.conf", "[global]\n\tmon_host = 10.88.0.13\n");
    let status = fake.machine().read("/var/lib/dpkg/status");
    let ceph = "Package: ceph-common\nStatus: install ok installed\nVersion: 19.2.3-pve1\n\n";
    fake.write("/var/lib/dpkg/status", format!("{ceph}{status}"));
    fake.write("/did", "");
    for kind in KINDS {
        fake.write(&format!("/var/lib/ceph/{kind}/ceph-3/keyring"), "");
        let show = format!("systemctl show --property=Id,ActiveState,UnitFileState ceph-{kind}@3.service");
        fake.answer(&show, 0, "ActiveState=active\n");
    }
    fake.on(|machine, cmd| {
        let skipped = [("ceph", 4), ("systemctl", 0)].iter().find(|(program, _)| *program == cmd.program)?.1;
        let words: Vec<&str> = cmd.args.iter().skip(skipped).map(String::as_str).collect();
        let stdout = answer(machine, &words)?.to_string();
        Some(Ok(Output { code: Some(0), stdout, stderr: String::new() }))
    });
    fake
}

fn call(fake: &Fake, part: &str) -> Map<String, Value> {
    let args = json!({"cluster_name": "oracle", "to": 19, "part": part, "timeout": 60});
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
}

#[test]
fn each_part_is_done_once_and_all_settings_are_put_back() {
    let fake = member();
    for part in ["mon", "mgr", "osd", "mds", "require"] {
        let first = call(&fake, part);
        assert_eq!(first.get("changed"), Some(&json!(true)), "{first:?}");
        assert_eq!(call(&fake, part)["changed"], false, "{part}");
    }
    assert_eq!(
        fake.machine().read("/did").lines().collect::<Vec<_>>(),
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
fn nothing_restarts_out_of_order_or_while_ceph_needs_it() {
    let fake = member();
    let refusal = |part: &str| call(&fake, part)["msg"].to_string();
    assert!(refusal("osd").contains("shows a mon older than 19"));
    assert!(refusal("require").contains("shows a mon older than 19"));
    fake.answer(
        "ceph --conf /etc/pve/ceph.conf --connect-timeout 25 mon ok-to-stop 3",
        16,
        "no quorum without it",
    );
    assert!(refusal("mon").contains("no quorum without it"));
    assert_eq!(fake.machine().read("/did"), "");
}
