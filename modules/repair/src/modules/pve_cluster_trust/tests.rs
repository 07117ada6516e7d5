//! Tests that each problem is detected and repaired once, that nothing else is changed, and that check mode changes
//! nothing.

mod cloud_init;

use std::fs;
use std::os::unix::fs::symlink;

use fake::fixtures::{assert_unchanged, killed_at, records, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, golden};
use formats::base64;
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

/// The host keys of pve2 and pve3, and a key that belongs to no node.
const KEYS: [&str; 3] = [
    "AAAAC3NzaC1lZDI1NTE5AAAAILuifwWjZ6DD9Tp0VPU59ant5B6/8093zPofdoTfb+JR",
    "AAAAC3NzaC1lZDI1NTE5AAAAICLVWHPjk1JdyQdmfQXwktDJzhXLQ30QV4N9U9N7zVoF",
    "AAAAC3NzaC1lZDI1NTE5AAAAIJNxVvpQaBZkViBHsX1VnKvm8NhgLOghiZiwIZI26E94",
];
const OWN_PEM: &str = "/etc/pve/nodes/pve1/pve-ssl.pem";
const OWN_KEY: &str = "/etc/pve/nodes/pve1/pve-ssl.key";
const SHARED_KEYS: &str = "/etc/pve/priv/authorized_keys";

fn pem(label: &str) -> String {
    format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", base64::encode(label.as_bytes()))
}

/// Returns pve1 of a three-node cluster, as set up by Proxmox VE. The fake openssl bases its verdict on the label that
/// a certificate or key contains.
fn member() -> Fake {
    let fake =
        Fake::member("pve1", "10.88.0.11", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    fake.on(|machine, cmd| {
        let has_label = |label: &str| cmd.input().contains(&base64::encode(label.as_bytes()));
        let line = cmd.line();
        let failure_output = |stdout: &str, stderr: &str| {
            Some(Ok(Output { code: Some(1), stdout: stdout.to_owned(), stderr: stderr.to_owned() }))
        };
        let success_output =
            |text: &str| Some(Ok(Output { code: Some(0), stdout: text.to_owned(), stderr: String::new() }));
        match cmd.program.as_str() {
            "systemctl" if line == "systemctl reload-or-restart pveproxy" => {
                machine.served_fingerprint = None;
                None
            }
            "openssl" if has_label("garbage") => failure_output("", "Could not find certificate"),
            "openssl" if has_label("ended") && line.contains("-checkend") => {
                failure_output("notAfter=Jan  1 00:00:00 2026 GMT\n", "")
            }
            "openssl" if has_label("soon") && line.contains("-checkend 2592000") => failure_output("", ""),
            "openssl" if has_label("foreign") && line.contains("verify") => {
                failure_output("", "error 20 at 0 depth lookup")
            }
            "openssl" if has_label("of another") && line.contains("-checkhost") => {
                success_output("notAfter=x\nHostname pve1 does NOT match certificate\n")
            }
            "openssl" if line == "openssl pkey -pubout" && cmd.input() == "broken" => {
                failure_output("", "no key")
            }
            "openssl" if line == "openssl pkey -pubout" && cmd.input() == "another" => {
                success_output("another")
            }
            _ => None,
        }
    });
    fake.write("/root/.ssh/id_rsa.pub", "ssh-rsa AAAAown root@pve1\n");
    fake.write(SHARED_KEYS, "ssh-rsa AAAAown root@pve1\nssh-rsa AAAAtwo root@pve2\n");
    symlink(SHARED_KEYS, fake.path("/root/.ssh/authorized_keys")).unwrap();
    let own_host_key = fake.machine().read("/etc/ssh/ssh_host_ed25519_key.pub");
    let own_host_key = own_host_key.rsplit_once(' ').unwrap().0;
    fake.write("/etc/pve/nodes/pve1/ssh_known_hosts", format!("pve1 {own_host_key}"));
    for (name, key) in [("pve2", KEYS[0]), ("pve3", KEYS[1])] {
        fake.write(&format!("/etc/pve/nodes/{name}/ssh_known_hosts"), format!("{name} ssh-ed25519 {key}"));
        fake.write(&format!("/etc/pve/nodes/{name}/pve-ssl.pem"), pem("garbage"));
        fake.write(&format!("/etc/pve/nodes/{name}/pve-ssl.key"), "broken");
    }
    symlink("/etc/pve/priv/known_hosts", fake.path("/etc/ssh/ssh_known_hosts")).unwrap();
    // Running a first command makes the fake pmxcfs update its state from the files.
    let _ = observe::gather::gather(&fake.node(), Duration::from_secs(1));
    fake
}

fn args() -> Value {
    let node = |name: &str, address: &str, key: Option<&str>| {
        let keys: Vec<Value> = key
            .iter()
            .map(|key| json!({"algorithm": "ssh-ed25519", "key": key, "fingerprint": "SHA256:x"}))
            .collect();
        json!({"name": name, "address": address, "info": {"node": name, "host_keys": keys}})
    };
    json!({"cluster_name": "oracle", "nodes": [
        node("pve1", "10.88.0.11", None),
        node("pve2", "10.88.0.12", Some(KEYS[0])),
        node("pve3", "10.88.0.13", Some(KEYS[1])),
    ]})
}

fn call(fake: &Fake, check_mode: bool) -> Map<String, Value> {
    let mut result = run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args()), check_mode));
    let diff = result.as_mut().map(|outcome| std::mem::take(&mut outcome.diff)).unwrap_or_default();
    let mut fields = fields(result);
    let diff: Vec<Value> =
        diff.iter().map(|diff| json!([diff.before_header, diff.before, diff.after])).collect();
    fields.insert("diff".to_owned(), diff.into());
    fields
}

/// Breaks a healthy member, then asserts that check mode reports `expected` without changing anything, that a real run
/// repairs exactly that, and that a further run has nothing to do.
fn assert_repairs(break_node: impl FnOnce(&Fake), expected: &[&str]) -> Fake {
    let fake = member();
    assert_eq!(call(&fake, false)["changed"], false, "a healthy member needs no repairs");
    break_node(&fake);
    let before = state(&fake);
    let planned = call(&fake, true);
    assert_eq!((&planned["changed"], &planned["mended"]), (&json!(true), &json!(expected)), "{planned:?}");
    assert!(!planned["diff"].as_array().unwrap().is_empty());
    assert_unchanged(&fake, &before);
    let repaired = call(&fake, false);
    assert_eq!((&repaired["changed"], &repaired["mended"]), (&json!(true), &json!(expected)), "{repaired:?}");
    let after = state(&fake);
    let rerun = call(&fake, false);
    assert_eq!(
        (&rerun["changed"], &rerun["mended"], &rerun["diff"]),
        (&json!(false), &json!([]), &json!([]))
    );
    assert_unchanged(&fake, &after);
    fake
}

#[test]
fn wrong_host_keys_are_replaced_in_every_file_and_other_lines_are_kept() {
    let text = |key: &str| {
        format!(
            "# kept\npve9 ssh-ed25519 {0}\n10.88.0.12 ssh-ed25519 {key} x\npve? ssh-ed25519 {0}\n",
            KEYS[2]
        )
    };
    for path in [
        "/etc/pve/priv/known_hosts",
        "/etc/ssh/ssh_known_hosts2",
        "/root/.ssh/known_hosts",
        "/root/.ssh/known_hosts2",
        "/etc/pve/nodes/pve3/ssh_known_hosts",
    ] {
        let line = format!("{path} line 3: wrong ssh-ed25519 key for pve2");
        let fake = assert_repairs(|fake| fake.write(path, text(KEYS[2])), &[&line]);
        assert_eq!(fake.machine().read(path), text(KEYS[0]));
        assert!(!fake.calls().iter().any(|call| call.starts_with("pvecm")), "this repair must not run pvecm");
    }
}

#[test]
fn published_host_key_of_another_member_is_corrected() {
    let path = "/etc/pve/nodes/pve2/ssh_known_hosts";
    let line = format!("{path} line 1: wrong ssh-ed25519 key for pve2");
    let fake = assert_repairs(|fake| fake.write(path, format!("pve2 ssh-ed25519 {}", KEYS[2])), &[&line]);
    assert_eq!(fake.machine().read(path), format!("pve2 ssh-ed25519 {}", KEYS[0]));
}

#[test]
fn certificate_without_the_announced_address_is_renewed() {
    let move_node = |fake: &Fake| {
        // This certificate was issued for 10.88.0.11.
        fake.write(
            OWN_PEM,
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../base/fake/samples/certificates/node.pem")),
        );
        assert_eq!(call(fake, true)["changed"], false);
        let members = fake.machine().read("/etc/pve/.members").replace("10.88.0.11", "10.88.0.21");
        fake.write("/etc/pve/.members", &members);
        fake.machine().members = Some(members);
    };
    let fake =
        assert_repairs(move_node, &["the certificate was not issued for the node's address 10.88.0.21"]);
    assert!(fake.calls().contains(&"pvecm updatecerts --force".to_owned()));
}

#[test]
fn each_certificate_problem_renews_only_the_local_certificate() {
    let foreign_ca = "the certificate is not signed by this cluster's CA: error 20 at 0 depth lookup";
    for (label, expected) in [
        ("garbage", "openssl cannot read /etc/pve/nodes/pve1/pve-ssl.pem: Could not find certificate"),
        ("ended", "the certificate expired on Nov 22 15:00:00 2028 GMT"),
        ("soon", "the certificate expires on Nov 22 15:00:00 2028 GMT"),
        ("foreign", foreign_ca),
        ("of another", "the certificate was not issued for \"pve1\""),
    ] {
        let fake = assert_repairs(
            |fake| {
                fake.write("/etc/pve/nodes/pve1/pveproxy-ssl.pem", pem("garbage"));
                fake.machine().served_fingerprint =
                    Some(formats::certificate::fingerprint_of_pem(&pem("garbage")).unwrap());
                fake.write(OWN_PEM, pem(label));
                // Once the certificate is valid, the one that the API serves is checked too.
                fs::remove_file(fake.path("/etc/pve/nodes/pve1/pveproxy-ssl.pem")).unwrap();
            },
            &[expected],
        );
        assert!(!fake.machine().read(OWN_PEM).contains(&base64::encode(label.as_bytes())));
        assert_eq!(fake.machine().served_fingerprint, None, "the API was not reloaded");
        for other in ["pve2", "pve3"] {
            assert_eq!(fake.machine().read(&format!("/etc/pve/nodes/{other}/pve-ssl.pem")), pem("garbage"));
            assert_eq!(fake.machine().read(&format!("/etc/pve/nodes/{other}/pve-ssl.key")), "broken");
        }
        assert_eq!(fake.calls().iter().filter(|call| *call == "pvecm updatecerts --force").count(), 1);
        assert!(records(&fake).contains("\"operation\":\"mend_trust\""));
    }
}

#[test]
fn missing_certificate_and_unusable_key_are_repaired() {
    let delete = |path: &'static str| move |fake: &Fake| fs::remove_file(fake.path(path)).unwrap();
    assert_repairs(delete(OWN_PEM), &["/etc/pve/nodes/pve1/pve-ssl.pem is missing"]);
    assert_repairs(delete(OWN_KEY), &["the certificate's key, pve-ssl.key, is missing"]);
    let corrupt_key = |fake: &Fake| fake.write(OWN_KEY, "broken");
    let fake = assert_repairs(corrupt_key, &["openssl cannot read the certificate's key, pve-ssl.key"]);
    assert_eq!(fake.machine().read(OWN_KEY), "key");
}

#[test]
fn readable_key_that_does_not_match_is_kept_and_gets_a_new_certificate() {
    let fake = member();
    fake.write(OWN_KEY, "another");
    // Proxmox VE issues a certificate for the existing key.
    fake.on(|machine, cmd| {
        (cmd.line() == "pvecm updatecerts --force").then(|| machine.write("/signed", "yes"));
        let is_signed = machine.path("/signed").exists() && cmd.line().contains("-checkhost");
        let text = "notAfter=x\nanother\n".to_owned();
        is_signed.then(|| Ok(Output { code: Some(0), stdout: text, stderr: String::new() }))
    });
    assert_eq!(call(&fake, false)["mended"], json!(["the certificate does not match the key pve-ssl.key"]));
    assert_eq!(fake.machine().read(OWN_KEY), "another");
    assert_eq!(call(&fake, false)["changed"], false);
}

#[test]
fn api_serving_another_certificate_is_reloaded_without_renewal() {
    let served = formats::certificate::fingerprint_of_pem(&pem("before")).unwrap();
    let message = format!("the API serves {served}, which is not the node's certificate");
    let fake = assert_repairs(|fake| fake.machine().served_fingerprint = Some(served.clone()), &[&message]);
    assert!(!fake.calls().iter().any(|call| call.starts_with("pvecm")));
}

#[test]
fn api_that_is_reloading_is_not_waited_for() {
    let fake = member();
    fake.machine().served_fingerprint =
        Some(formats::certificate::fingerprint_of_pem(&pem("before")).unwrap());
    fake.machine().units.get_mut("pveproxy.service").unwrap().active = "reloading".to_owned();
    let result = call(&fake, false);
    assert_eq!((&result["changed"], &result["notes"]), (&json!(false), &json!([])));
}

#[test]
fn custom_certificate_is_never_touched() {
    let fake = member();
    let custom = "/etc/pve/nodes/pve1/pveproxy-ssl.pem";
    fake.write(custom, pem("ended"));
    fake.machine().served_fingerprint =
        Some(formats::certificate::fingerprint_of_pem(&pem("ended")).unwrap());
    assert_eq!(call(&fake, false)["changed"], false);
    assert_eq!(fake.machine().read(custom), pem("ended"));
}

#[test]
fn root_keys_are_restored_to_the_proxmox_ve_setup_without_losing_access() {
    let link = "/root/.ssh/authorized_keys";
    let message =
        "/root/.ssh/authorized_keys is a regular file instead of a symlink to /etc/pve/priv/authorized_keys";
    let fake = assert_repairs(
        |fake| {
            fs::remove_file(fake.path(link)).unwrap();
            fake.write(link, "ssh-ed25519 AAAAdesk me@desk\nssh-rsa AAAAtwo root@pve2\n");
        },
        &[message],
    );
    assert_eq!(fs::read_link(fake.path(link)).unwrap().to_str(), Some(SHARED_KEYS));
    assert!(fake.machine().read("/root/.ssh/authorized_keys.before-sddc-pve").contains("AAAAtwo"));
    // The node's own keys are not added to the cluster's shared keys, although Proxmox VE would do that.
    assert!(
        !fake.machine().read(SHARED_KEYS).contains("AAAAdesk"),
        "a node's own key must not grant root access on all nodes"
    );
    // The cluster's keys are not copied to this node's own key file, where they would outlive the nodes that they
    // belong to.
    assert_eq!(fake.machine().read("/root/.ssh/authorized_keys2"), "ssh-ed25519 AAAAdesk me@desk\n");
    let message = "the root key of pve1 is not in /etc/pve/priv/authorized_keys";
    let fake = assert_repairs(|fake| fake.write(SHARED_KEYS, "ssh-rsa AAAAtwo root@pve2\n"), &[message]);
    assert_eq!(fake.machine().read(SHARED_KEYS), "ssh-rsa AAAAtwo root@pve2\nssh-rsa AAAAown root@pve1\n");
    assert!(
        !fake.path("/root/.ssh/authorized_keys2").exists(),
        "a symlink has no node-specific keys to preserve"
    );
    let path = "/etc/pve/nodes/pve1/ssh_known_hosts";
    assert_repairs(|fake| fs::remove_file(fake.path(path)).unwrap(), &[&format!("{path} is missing")]);
}

#[test]
fn keys_of_former_nodes_and_earlier_installations_are_reported_and_kept() {
    let fake = member();
    let keys = "ssh-rsa AAAAown root@pve1\nssh-rsa AAAAold root@pve1\nssh-rsa AAAAnine root@pve9\n";
    fake.write(SHARED_KEYS, keys);
    std::fs::create_dir_all(fake.path("/etc/pve/nodes/pve9")).unwrap();
    let result = call(&fake, false);
    assert_eq!(result["changed"], false);
    let notes: Vec<&str> = result["notes"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
    assert!(
        notes[0].contains("a different key for root@pve1, probably from an earlier installation"),
        "{notes:?}"
    );
    assert!(notes[1].contains("a key for root@pve9, a node that is not in the cluster"), "{notes:?}");
    assert_eq!(fake.machine().read(SHARED_KEYS), keys);
}

#[test]
fn nothing_is_changed_without_quorum_or_with_mismatched_facts() {
    let fake = member();
    fake.write(OWN_PEM, pem("ended"));
    fake.machine().online = Some(std::collections::BTreeSet::new());
    let before = state(&fake);
    let result = call(&fake, false);
    let msg = result["msg"].as_str().unwrap();
    assert!(
        msg.contains("has no quorum on \"pve1\" (1 of 3 votes)") && msg.contains("bring its nodes online"),
        "{msg}"
    );
    assert_unchanged(&fake, &before);
    fake.machine().online = None;
    let mut args = args();
    args["nodes"][1]["info"]["node"] = json!("pve3");
    let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
    assert!(
        result["msg"].as_str().unwrap().contains("given for node \"pve2\" belong to \"pve3\""),
        "{result:?}"
    );
    let other_cluster = json!({"cluster_name": "other", "nodes": []});
    let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, other_cluster)));
    assert!(
        result["msg"].as_str().unwrap().contains("is in cluster \"oracle\", not \"other\""),
        "{result:?}"
    );
}

#[test]
fn entries_for_a_member_without_facts_are_left_unchanged() {
    let fake = member();
    let wrong_entry = format!("pve2 ssh-ed25519 {}\n", KEYS[2]);
    fake.write("/root/.ssh/known_hosts", &wrong_entry);
    let args = json!({"cluster_name": "oracle", "nodes": [{"name": "pve2", "address": "10.88.0.12"}]});
    let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
    assert_eq!((&result["changed"], &result["unverified"]), (&json!(false), &json!(["pve2", "pve3"])));
    assert_eq!(fake.machine().read("/root/.ssh/known_hosts"), wrong_entry);
}

#[test]
fn problem_that_pvecm_does_not_repair_is_reported_as_a_failure() {
    let fake = member();
    fake.write(OWN_PEM, pem("ended"));
    fake.answer("pvecm updatecerts --force", 0, "(re)generate node files\n");
    let result = call(&fake, false);
    let msg = result["msg"].as_str().unwrap();
    assert!(
        msg.starts_with("\"pvecm updatecerts --force\" did not fix these problems: the certificate expired"),
        "{msg}"
    );
    assert!(records(&fake).contains("\"result\":\"failed\""));
    fs::remove_file(fake.path("/etc/pve/pve-root-ca.pem")).unwrap();
    let result = call(&fake, false);
    assert!(
        result["msg"].as_str().unwrap().contains("pve-root-ca.pem, is missing: a new CA invalidates"),
        "{result:?}"
    );
}

#[test]
fn certificate_is_not_renewed_when_the_ca_expires_soon() {
    let expire_ca_within = |fake: &Fake, days: u32| {
        let line = format!("openssl x509 -noout -enddate -checkend {}", days * 86400);
        fake.answer(&line, 1, "notAfter=Dec  1 00:00:00 2026 GMT\n");
    };
    let fake = member();
    fake.write(OWN_PEM, pem("soon"));
    expire_ca_within(&fake, 33);
    let result = call(&fake, false);
    assert_eq!(result["changed"], false, "{result:?}");
    let note = result["notes"][0].as_str().unwrap();
    assert!(
        note.contains("expires on Nov 22")
            && note.contains("cluster CA, /etc/pve/pve-root-ca.pem, expires on Dec  1"),
        "{note}"
    );
    fake.write(OWN_PEM, pem("ended"));
    expire_ca_within(&fake, 14);
    let msg = call(&fake, false)["msg"].as_str().unwrap().to_owned();
    assert!(
        msg.contains("expires on Dec  1 00:00:00 2026 GMT, and Proxmox VE does not issue certificates"),
        "{msg}"
    );
    assert!(!fake.calls().iter().any(|call| call.starts_with("pvecm")));
}

#[test]
fn rerun_succeeds_after_a_kill_at_any_command() {
    for number in 1.. {
        let fake = member();
        fake.write(OWN_PEM, pem("ended"));
        fake.write(OWN_KEY, "broken");
        fake.write("/root/.ssh/known_hosts", format!("pve2 ssh-ed25519 {}\n", KEYS[2]));
        fs::remove_file(fake.path("/root/.ssh/authorized_keys")).unwrap();
        fake.write("/root/.ssh/authorized_keys", "ssh-ed25519 AAAAdesk me@desk\n");
        fake.machine().served_fingerprint =
            Some(formats::certificate::fingerprint_of_pem(&pem("before")).unwrap());
        let completed = killed_at(&fake, number, |node| run_module(run, node, &invocation(&MODULE, args())));
        // pmxcfs releases the lock of a dead process after 120 s.
        let _ = fs::remove_dir(fake.path("/etc/pve/priv/lock/sddc-pve-trust"));
        let result = completed.clone().unwrap_or_else(|| call(&fake, false));
        assert_eq!(result.get("failed"), None, "killed before command {number}: {result:?}");
        assert_eq!(call(&fake, false)["changed"], false, "killed before command {number}");
        assert_eq!(fake.machine().read("/root/.ssh/authorized_keys2"), "ssh-ed25519 AAAAdesk me@desk\n");
        if completed.is_some() {
            assert!(number > 10, "too few kill points were tested");
            return;
        }
    }
}

#[test]
fn failure_to_write_the_audit_log_is_reported() {
    for (audit, should_fail) in [("required", true), ("best_effort", false)] {
        let fake = member();
        fs::remove_file(fake.path(OWN_PEM)).unwrap();
        fake.write(operation::audit::LOG, "");
        // The audit log is writable when the repair starts, but not when it finishes.
        fake.on(|machine, cmd| {
            let log = machine.path(operation::audit::LOG);
            let should_break_log = cmd.program == "pvecm" && log.is_file();
            should_break_log.then(|| fs::remove_file(&log).and_then(|()| fs::create_dir(&log)).unwrap());
            None
        });
        let mut args = args();
        args["audit"] = audit.into();
        match run_module(run, &fake.node(), &invocation(&MODULE, args)) {
            Ok(outcome) => assert!(!should_fail && outcome.warnings.concat().contains("not audited")),
            Err(failure) => assert!(should_fail && failure.msg.contains("audit"), "{}", failure.msg),
        }
    }
}

#[test]
fn key_of_a_former_member_is_not_kept_as_an_administrator_key() {
    let link = "/root/.ssh/authorized_keys";
    let fake = member();
    fs::remove_file(fake.path(link)).unwrap();
    // sddc.pve.remove removed pve4, and "pvecm delnode" left the directory of pve5 behind.
    let revoked_fingerprint = tools::ssh_keys::fingerprint_of("AAAAfour").unwrap();
    fake.write("/etc/pve/priv/sddc-pve/revoked-keys", format!("{revoked_fingerprint} pve4\n"));
    fake.write("/etc/pve/nodes/pve5/pve-ssl.pem", "");
    let admin_key = "ssh-ed25519 AAAAdesk root@desk\n";
    fake.write(link, format!("no-pty ssh-rsa AAAAfour backup\n{admin_key}ssh-rsa AAAAfive root@pve5\n"));
    let preview = call(&fake, true)["notes"].to_string();
    assert_eq!(call(&fake, false)["changed"], true);
    assert_eq!(fake.machine().read("/root/.ssh/authorized_keys2"), admin_key);
    assert!(preview.contains("root@desk") && preview.contains("former members pve4, pve5"), "{preview}");
}

#[test]
fn root_key_whose_comment_does_not_identify_the_node_is_recorded_with_its_successors() {
    let (fake, mut expected) = (member(), String::new());
    for (key, comment) in [("AAAAolde", "root@template"), ("AAAAnext", "root@pve1")] {
        let fingerprint = tools::ssh_keys::fingerprint_of(key).unwrap();
        for path in ["/root/.ssh/id_rsa.pub", SHARED_KEYS] {
            fake.write(path, format!("ssh-rsa {key} {comment}\n"));
        }
        assert_eq!(call(&fake, true)["changed"], true);
        assert!(!fake.machine().read("/etc/pve/priv/sddc-pve/member-keys").contains(&fingerprint));
        assert_eq!(call(&fake, false)["changed"], true);
        expected = format!("{expected}{fingerprint} pve1\n");
        assert_eq!(fake.machine().read("/etc/pve/priv/sddc-pve/member-keys"), expected);
        assert_eq!(call(&fake, false)["changed"], false);
    }
}
