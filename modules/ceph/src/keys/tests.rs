//! Tests the three key migration steps against recorded output of Ceph 20 and a fake migration tool that follows the
//! Proxmox source.

use fake::Fake;
use fake::ceph::{Answers, member};
use fake::fixtures::with_check_mode;
use fake::harness::{fields, invocation, run_module};
use serde_json::{Map, Value, json};

use super::*;
use crate::modules::pve_ceph_keys::{MODULE, run};

/// Sets the type of the current or pending key of each selected entity.
fn set_key_type(answers: &mut Value, key: &str, kind: &str, is_selected: impl Fn(&Value) -> bool) {
    for secret in answers["auth dump-keys"]["data"]["secrets"].as_array_mut().unwrap() {
        if is_selected(secret) {
            secret["auth"][key]["type_str"] = json!(kind);
        }
    }
}

fn cluster() -> (Fake, Answers) {
    let (fake, answers) = member(20);
    let status = fake.machine().read("/var/lib/dpkg/status").replace("Version: 9.1.10", "Version: 9.2.20");
    fake.write("/var/lib/dpkg/status", status);
    fake.write(MIGRATION_TOOL, "");
    let ceph = answers.clone();
    fake.on(move |machine, cmd| {
        let mut ceph = ceph.lock().ok().filter(|_| cmd.program == MIGRATION_TOOL)?;
        assert!(!cmd.grace.is_zero(), "the tool needs a grace period to release its locks");
        let is_admin = |secret: &Value| secret["entity"]["id"] == "admin";
        for option in &cmd.args {
            match option.as_str() {
                "--rotate-cluster-keys" => {
                    set_key_type(&mut ceph, "key", "aes256k", |secret| {
                        !is_admin(secret) && secret["entity"]["id"] != "k8s"
                    });
                    ceph["mon dump"]["auth_service_cipher"]["name"] = json!("aes256k");
                    machine.write(JOURNAL, r#"{"live_swap": {}, "noout_owned": []}"#);
                }
                "--rotate-admin-key" => {
                    set_key_type(&mut ceph, "pending_key", "aes256k", is_admin);
                    machine.write(
                        JOURNAL,
                        r#"{"staged": {"client.admin": {}}, "client_refresh": {"client.admin": {}}}"#,
                    );
                }
                "--confirm-all-clients-refreshed" => {
                    set_key_type(&mut ceph, "key", "aes256k", is_admin);
                    machine.write(
                        JOURNAL,
                        r#"{"staged": {}, "client_refresh": {"client.admin": {"cleared": 7}}}"#,
                    );
                }
                "--restrict-ciphers" => {
                    ceph["mon dump"]["auth_allowed_ciphers"] = json!([{"name": "aes256k"}])
                }
                _ => {}
            }
        }
        Some(Ok(Output { code: Some(0), ..Output::default() }))
    });
    (fake, answers)
}

fn call(fake: &Fake, step: &str, check_mode: bool) -> Map<String, Value> {
    let args = json!({"cluster_name": "oracle", "step": step});
    fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args), check_mode)))
}

fn refusal(fake: &Fake, step: &str) -> String {
    let result = call(fake, step, false);
    assert!(result.contains_key("failed"), "{result:?}");
    result["msg"].as_str().unwrap().to_owned()
}

/// Returns the options of each call to the migration tool.
fn tool_options(fake: &Fake) -> Vec<String> {
    let prefix = format!("{MIGRATION_TOOL} --apply --assume-yes ");
    fake.calls()
        .iter()
        .filter(|line| line.starts_with(MIGRATION_TOOL))
        .map(|line| line.replace(&prefix, ""))
        .collect()
}

#[test]
fn steps_run_once_in_order_and_only_the_last_revokes_keys() {
    let (fake, _) = cluster();
    assert!(refusal(&fake, "clients").contains("the daemon keys must be replaced first"));
    assert!(refusal(&fake, "clients-refreshed").contains("the daemon keys must be replaced first"));
    for (step, next) in [
        ("daemons", "=clients,"),
        ("clients", "locks out"),
        ("clients-refreshed", "All keys have been replaced"),
    ] {
        let before = tool_options(&fake);
        assert_eq!((&call(&fake, step, true)["changed"], tool_options(&fake)), (&json!(true), before));
        let result = call(&fake, step, false);
        assert!(result["changed"] == true && result["next"].to_string().contains(next), "{result:?}");
        assert_eq!(call(&fake, step, false)["changed"], false, "{step}");
        if step == "daemons" {
            assert!(refusal(&fake, "clients-refreshed").contains("there is no new key for client.admin yet"));
        }
        assert_eq!(staged(&fake.node()).unwrap().len(), usize::from(step == "clients"));
    }
    assert_eq!(
        tool_options(&fake),
        [
            "--rotate-cluster-keys",
            "--rotate-all-storage-keys --rotate-admin-key",
            "--confirm-all-clients-refreshed --restrict-ciphers"
        ]
    );
}

#[test]
fn old_key_type_stays_allowed_while_an_external_client_uses_it() {
    let (fake, answers) = cluster();
    let external_client =
        json!({"entity": {"type_str": "client", "id": "k8s"}, "auth": {"key": {"type_str": "aes"}}});
    answers.lock().unwrap()["auth dump-keys"]["data"]["secrets"]
        .as_array_mut()
        .unwrap()
        .push(external_client);
    let results = ["daemons", "clients", "clients-refreshed"].map(|step| call(&fake, step, false));
    assert_eq!(tool_options(&fake)[2], "--confirm-all-clients-refreshed");
    assert!(results[2]["next"].to_string().contains("No storage in this cluster uses client.k8s"));
    // The user of a storage on an external Ceph cluster is not migrated.
    let storages = "rbd: far\n\tmonhost 10.0.0.9\n\tusername k8s\n";
    fake.write("/etc/pve/storage.cfg", storages);
    assert_eq!(call(&fake, "clients", true)["changed"], false);
    fake.write("/etc/pve/storage.cfg", storages.replace("\tmonhost 10.0.0.9\n", ""));
    assert!(call(&fake, "clients", true)["msg"].to_string().contains("give client.k8s a new key"));
}

/// Writes a journal with a staged key and the given record of its CephFS mounts.
fn write_mount_journal(fake: &Fake, record: Value) {
    let for_admin = |value: Value| json!({"client.admin": value});
    let journal = json!({"staged": for_admin(json!({})), "client_refresh": for_admin(json!({})), "mount_refresh": for_admin(record)});
    fake.write(JOURNAL, journal.to_string());
}

#[test]
fn refreshed_mounts_do_not_block_the_last_step() {
    for pending in [json!({}), json!({"cephfs": {}})] {
        let (fake, _) = cluster();
        for step in ["daemons", "clients"] {
            call(&fake, step, false);
        }
        // The tool was interrupted before it inspected the mounts.
        write_mount_journal(&fake, json!({"pending": pending}));
        assert_eq!(call(&fake, "clients", true)["changed"], true);
        write_mount_journal(&fake, json!({"pending": pending, "finished": 7}));
        assert_eq!(call(&fake, "clients", false)["changed"], false);
        let result = call(&fake, "clients-refreshed", false);
        assert!(result["next"].to_string().contains("All keys have been replaced"), "{result:?}");
    }
}

#[test]
fn lockbox_key_of_a_destroyed_osd_only_delays_the_cipher_restriction() {
    let (fake, answers) = cluster();
    call(&fake, "daemons", false);
    let with_lockbox = |uuid: &str| {
        let mut answers = answers.lock().unwrap();
        let secrets = answers["auth dump-keys"]["data"]["secrets"].as_array_mut().unwrap();
        secrets.retain(|secret| !secret["entity"]["id"].to_string().contains("lockbox"));
        let entity = json!({"type_str": "client", "id": format!("osd-lockbox.{uuid}")});
        secrets.extend(
            (!uuid.is_empty()).then(|| json!({"entity": entity, "auth": {"key": {"type_str": "aes"}}})),
        );
    };
    let existing = answers.lock().unwrap()["osd dump"]["osds"][0]["uuid"].as_str().unwrap().to_owned();
    with_lockbox(&existing);
    assert_eq!(call(&fake, "daemons", true)["changed"], true);
    with_lockbox("1234");
    assert_eq!(call(&fake, "daemons", true)["changed"], false);
    for step in ["clients", "clients-refreshed"] {
        let result = call(&fake, step, false);
        assert!(result["next"].to_string().contains("ceph auth rm client.osd-lockbox.1234"), "{result:?}");
    }
    assert_eq!(tool_options(&fake)[2], "--confirm-all-clients-refreshed");
    with_lockbox("");
    call(&fake, "clients-refreshed", false);
    assert_eq!(tool_options(&fake)[3], "--restrict-ciphers");
}

#[test]
fn busy_mount_is_reported_and_keeps_the_old_key_valid() {
    let (fake, _) = cluster();
    for step in ["daemons", "clients"] {
        call(&fake, step, false);
    }
    write_mount_journal(&fake, json!({"pending": {"cephfs": {"pve2": 1}}}));
    let rerun = call(&fake, "clients", false);
    assert!(rerun["next"][0].to_string().contains("eject its ISOs"), "{rerun:?}");
    assert!(refusal(&fake, "clients-refreshed").contains("a CephFS is busy"));
}

#[test]
fn exit_status_is_not_trusted_and_a_failure_reports_its_reason() {
    let (fake, _) = cluster();
    let line = format!("{MIGRATION_TOOL} --apply --assume-yes --rotate-cluster-keys");
    fake.answer(&line, 0, "INFO: This cluster is not ready for the migration yet\n");
    assert!(refusal(&fake, "daemons").contains("did not replace the keys"));
    fake.answer(&line, 1, "INFO: Collecting cluster info.\nFAIL: Restart these daemons first:\n  osd.2\n");
    assert!(refusal(&fake, "daemons").contains("failed: FAIL: Restart these daemons first: | osd.2."));
}

#[test]
fn interrupted_migration_resumes_even_if_it_left_a_daemon_stopped() {
    let (fake, answers) = cluster();
    answers.lock().unwrap()["health"]["checks"]["OSD_DOWN"] = json!({"summary": {"message": "1 osds down"}});
    assert!(refusal(&fake, "daemons").contains("Ceph is not healthy: OSD_DOWN"));
    for (journal, resumes) in [
        (r#"{"rotated": {"osd.1": 5}, "done": {"osd.1": 6}}"#, false),
        (r#"{"noout_owned": [1]}"#, true),
        (r#"{"previous_keys": {"osd.1": {"saved": 7}}, "done": {"osd.1": 6}}"#, true),
        (r#"{"rotated": {"osd.1": 5}}"#, true),
    ] {
        fake.write(JOURNAL, journal);
        assert_eq!(!call(&fake, "daemons", false).contains_key("failed"), resumes, "{journal}");
    }
    fake.write(JOURNAL, r#"{"previous_keys": {"osd.1": {"key": "AQsecret" x"#);
    let message = refusal(&fake, "daemons");
    assert!(message.contains("is corrupt") && !message.contains("AQsecret"), "{message}");
}

#[test]
fn migration_is_refused_with_old_ceph_without_the_tool_or_during_a_restart() {
    assert!(refusal(&member(18).0, "daemons").contains("They need Ceph 19.2.6 or 20.2.4"));
    assert!(refusal(&member(20).0, "daemons").contains("needs pve-manager>=9.2.19"));
    let (fake, answers) = cluster();
    let lock = json!({"pve/ceph-bulk-restart/lock/cluster-osd": json!({"timestamp": u32::MAX}).to_string()});
    answers.lock().unwrap()["config-key dump pve/ceph-bulk-restart/"] = lock;
    assert!(refusal(&fake, "daemons").contains("Proxmox VE is restarting Ceph daemons"));
    assert!(tool_options(&fake).is_empty());
}
