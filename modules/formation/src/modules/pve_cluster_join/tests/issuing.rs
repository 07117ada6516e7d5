//! Tests what happens to a token when issuing it, or a later step, fails or is interrupted. The caller never receives
//! the token, so it is revoked.

use std::time::Duration;

use super::credentials::{issue, list_tokens, member};
use super::*;
use crate::modules::pve_join_credential;

const LOG: &str = operation::audit::LOG;
const LOCK: &str = "/etc/pve/priv/lock/sddc-pve-authorized-keys";
const KEYS: &str = "/etc/pve/priv/authorized_keys";

fn ids(member: &Fake) -> Vec<Value> {
    list_tokens(member).into_iter().map(|token| token["id"].clone()).collect()
}

/// Makes the audit log unwritable as soon as the given command runs.
fn break_audit_log_at(member: &Fake, program: &'static str) {
    break_audit_log_when(member, move |_, command_line| command_line.starts_with(program));
}

fn break_audit_log_when(member: &Fake, condition: impl Fn(&fake::Machine, &str) -> bool + Send + 'static) {
    member.on(move |member, cmd| {
        let log = member.path(LOG);
        if !log.is_dir() && condition(member, &cmd.line()) {
            let _ = std::fs::remove_file(&log);
            std::fs::create_dir_all(&log).unwrap();
        }
        None
    });
}

#[test]
fn next_run_cleans_up_after_issuing_is_killed_at_any_command() {
    let is_killed_with_a_token = |number: usize| {
        let member = member();
        let old_token = issue(&member, json!({}));
        let args = json!({"cluster_name": "oracle", "type": "token", "replaces": [old_token["id"]]});
        let finished = killed_at(&member, number, |node| {
            run_module(pve_join_credential::run, node, &invocation(&pve_join_credential::MODULE, args))
        });
        if finished.is_some() {
            return None;
        }
        let leftovers: Vec<Value> = ids(&member).into_iter().filter(|id| *id != old_token["id"]).collect();
        let pruned = issue(&member, json!({"state": "pruned"}));
        assert_eq!(pruned["changed"], !leftovers.is_empty(), "killed at {number}: {pruned:?}");
        for id in &leftovers {
            assert!(pruned["warnings"].to_string().contains(id.as_str().unwrap()), "{pruned:?}");
            let revoked = format!("\"operation\":\"revoke_token\",\"method\":\"token\",\"credential\":{id}");
            assert!(member.machine().read(LOG).contains(&revoked), "{id} is not in the audit log");
        }
        assert!(ids(&member).iter().all(|id| *id == old_token["id"]), "killed at {number}");
        assert!(member.node().list("/var/lib/sddc-pve/issuing").unwrap().is_empty());
        assert_eq!(issue(&member, json!({"state": "pruned"}))["changed"], false);
        Some(!leftovers.is_empty())
    };
    let had_leftovers: Vec<bool> = (1..).map_while(is_killed_with_a_token).collect();
    assert!(
        had_leftovers.contains(&true) && had_leftovers.contains(&false),
        "expected kills both before and after the token was created: {had_leftovers:?}"
    );
}

#[test]
fn token_being_issued_by_another_process_is_not_treated_as_a_leftover() {
    let member = member();
    let issued = issue(&member, json!({}));
    // This simulates another process that is still issuing the token.
    let marker_file = format!("/var/lib/sddc-pve/issuing/{}", issued["id"].as_str().unwrap());
    member.write(&marker_file, "");
    let node = member.node();
    let lock = node.lock(&marker_file, host::Deadline::after(&node, Duration::from_secs(1))).unwrap();
    assert_eq!(issue(&member, json!({"state": "pruned"}))["changed"], false);
    assert_eq!(ids(&member), [issued["id"].clone()]);
    drop(lock);
    assert_eq!(issue(&member, json!({"state": "pruned"}))["changed"], true);
    assert!(ids(&member).is_empty());
}

#[test]
fn rotation_that_cannot_be_audited_keeps_the_old_token() {
    let member = member();
    let old_token = issue(&member, json!({}));
    break_audit_log_at(&member, "ssh -V");
    let failed = issue(&member, json!({"replaces": [old_token["id"]]}));
    assert!(
        failed["msg"].as_str().unwrap().contains("was revoked because it was never delivered"),
        "{failed:?}"
    );
    // The revocation is missing from the audit log too.
    assert!(failed["warnings"].to_string().contains("not audited"), "{failed:?}");
    assert_eq!(ids(&member), [old_token["id"].clone()]);
    let keys = member.machine().read(KEYS);
    assert_eq!((keys.lines().count(), keys.contains(old_token["id"].as_str().unwrap())), (2, true), "{keys}");
    // With best-effort auditing, the caller gets the token and a warning.
    let rotated = issue(&member, json!({"replaces": [old_token["id"]], "audit": "best_effort"}));
    assert!(rotated["warnings"].to_string().contains("not audited"), "{rotated:?}");
    assert_eq!(ids(&member), [rotated["id"].clone()]);
}

#[test]
fn rotation_that_cannot_revoke_leaves_the_new_token_for_the_next_run_to_remove() {
    let member = member();
    let old_token = issue(&member, json!({}));
    member.on(|member, cmd| {
        // Another member acquires the lock once the new token is in place, and does not release it.
        if cmd.program == "logger" {
            std::fs::create_dir_all(member.path(LOCK)).unwrap();
        }
        None
    });
    let failed = issue(&member, json!({"replaces": [old_token["id"]]}));
    let msg = failed["msg"].as_str().unwrap();
    assert!(msg.contains("could not be revoked") && msg.contains("the next run"), "{msg}");
    assert_eq!(ids(&member).len(), 2);
    assert!(
        !member.machine().read(LOG).contains("revoke_token"),
        "a token that still exists must not be logged as revoked"
    );
    std::fs::remove_dir(member.path(LOCK)).unwrap();
    assert_eq!(issue(&member, json!({"state": "pruned"}))["changed"], true);
    assert_eq!(ids(&member), [old_token["id"].clone()]);
}

#[test]
fn join_warns_when_the_audit_log_becomes_unwritable_before_it_finishes() {
    let (member, joiner) = (member(), joiner());
    super::credentials::connect(&joiner, &member);
    let issued = issue(&member, json!({}));
    break_audit_log_when(&member, |member, _| member.read("/etc/pve/corosync.conf").contains("pve2"));
    break_audit_log_at(&joiner, "systemctl start pve-cluster");
    let args = json!({"cluster_name": "oracle", "method": "token", "token": issued["join_string"],
                      "links": [{"number": 0, "address": "10.88.0.12"}]});
    let result = call(&joiner, args);
    assert!(!result.contains_key("failed"), "{result:?}");
    // The member's warning arrives with its reply.
    let warnings = result["warnings"].to_string();
    assert_eq!(warnings.matches("not audited, except for the line").count(), 2, "{warnings}");
}

#[test]
fn other_authorised_keys_are_preserved_byte_for_byte() {
    let member = member();
    let other_keys = b"ssh-rsa AAAAcluster root@pve1\n\n# J\xf6rg\nssh-rsa AAAA J\xf6rg\n".to_vec();
    std::fs::write(member.path(KEYS), &other_keys).unwrap();
    let issued = issue(&member, json!({}));
    assert!(std::fs::read(member.path(KEYS)).unwrap().starts_with(&other_keys));
    issue(&member, json!({"state": "absent", "id": issued["id"]}));
    assert_eq!(std::fs::read(member.path(KEYS)).unwrap(), other_keys);
}

#[test]
fn rotated_token_inherits_the_node_lifetime_and_source_addresses() {
    let member = member();
    let original = issue(&member, json!({"node": "pve9", "ttl": 600, "from": ["10.88.0.19"]}));
    let rotated = issue(&member, json!({"replaces": [original["id"]]}));
    let find_token = |id: &Value| list_tokens(&member).into_iter().find(|token| token["id"] == *id).unwrap();
    let last_key_line = || member.machine().read(KEYS).lines().last().unwrap().to_owned();
    assert_eq!(find_token(&rotated["id"])["node"], "pve9");
    assert!(last_key_line().contains("from=\"10.88.0.19\""), "{}", last_key_line());
    let expiry_of = |args: Value| issue(&member, args)["expires"].clone();
    assert_eq!(rotated["expires"], expiry_of(json!({"ttl": 600})));
    let overridden = json!({"replaces": [rotated["id"]], "node": "pve8", "ttl": 60, "from": ["10.88.0.18"]});
    let overridden = issue(&member, overridden);
    assert!(last_key_line().contains("from=\"10.88.0.18\""), "{}", last_key_line());
    assert_eq!(
        (&find_token(&overridden["id"])["node"], &overridden["expires"]),
        (&json!("pve8"), &expiry_of(json!({"ttl": 60})))
    );
}

#[test]
fn token_lists_each_member_with_one_host_key() {
    const RSA: &str = "ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAAAAQA=";
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let member = Fake::member("pve1", "10.88.0.11", &conf);
    super::credentials::link_root_keys(&member);
    member.write("/etc/pve/priv/authorized_keys", "");
    member.write("/etc/ssh/ssh_host_rsa_key.pub", RSA);
    member.write("/etc/pve/nodes/pve2/ssh_known_hosts", format!("pve2 {RSA}\n"));
    let issued = issue(&member, json!({}));
    let text = issued["join_string"].as_str().unwrap();
    let token = crate::credential::token::Token::parse(&text.into()).unwrap();
    let host_key = member.machine().read("/etc/ssh/ssh_host_ed25519_key.pub");
    let host_key = host_key.trim().trim_end_matches(" root@fake");
    let members: Vec<String> = token.context.members.iter().map(|member| format!("{member:?}")).collect();
    let expected = [
        format!("Member {{ address: 10.88.0.11, port: None, pins: [Key({host_key:?})] }}"),
        // Earlier releases of the binary can only read complete keys.
        format!("Member {{ address: 10.88.0.12, port: None, pins: [Key({RSA:?})] }}"),
    ];
    assert_eq!(members, expected);
    assert!(text.len() < 643, "{}", text.len());
}
