//! Tests how credentials reach the joining node: encrypted for its key by a member, or in a file that was provisioned
//! with the node.

use std::time::Duration;

use super::credentials::{connect, issue, member};
use super::*;

/// Generates a key on the joining node, and issues a credential of the given kind that is encrypted for that key.
fn issue_encrypted(member: &Fake, joiner: &Fake, kind: &str) -> Map<String, Value> {
    let requested = call(joiner, json!({"cluster_name": "oracle", "state": "requested"}));
    issue(
        member,
        json!({"type": kind, "node": "pve2", "public_key": requested["join_request"]["public_key"]}),
    )
}

fn with_credential(method: &str, issued: &Map<String, Value>) -> Value {
    let mut args = json!({"cluster_name": "oracle", "method": method, "credential": issued["credential"],
                          "links": [{"number": 0, "address": "10.88.0.12"}]});
    if method != "token" {
        args["peer"] = json!("10.88.0.11");
        args["fingerprint"] = json!(FINGERPRINT);
    }
    args
}

#[test]
fn ticket_is_encrypted_for_the_node_and_passed_to_pvecm_on_standard_input_only() {
    let (member, joiner) = (member(), api_joiner());
    let issued = issue_encrypted(&member, &joiner, "ticket");
    let result = call(&joiner, with_credential("ticket", &issued));
    assert_eq!(
        (&result["changed"], &result["members"]),
        (&json!(true), &json!(["pve1", "pve2"])),
        "{result:?}"
    );
    assert_eq!(joiner.machine().passwords, ["PVE:root@pam:6A61F1E0::TICKET-SECRET==\n"]);
    let recorded_text =
        records(&joiner) + &records(&member) + &joiner.calls().join("\n") + &format!("{result:?}{issued:?}");
    assert!(!recorded_text.contains("TICKET-SECRET"), "{recorded_text}");
    let audit = joiner.machine().read("/var/log/pve-cluster-audit.jsonl");
    assert!(audit.contains("\"method\":\"ticket\""), "{audit}");
    assert_eq!(call(&joiner, with_credential("ticket", &issued))["changed"], false);
}

#[test]
fn credential_is_valid_only_for_its_node_kind_cluster_and_lifetime() {
    let (member, joiner) = (member(), api_joiner());
    let assert_refused = |args: Value, reason: &str| {
        let result = call(&joiner, args);
        assert!(result["msg"].as_str().unwrap_or_default().contains(reason), "{reason}: {result:?}");
    };
    let issued = issue_encrypted(&member, &joiner, "ticket");
    assert_refused(with_credential("token", &issued), "is a ticket, not a token");
    let mut wrong_cluster = with_credential("ticket", &issued);
    wrong_cluster["cluster_name"] = json!("prod");
    assert_refused(wrong_cluster, "is for cluster \"oracle\", not \"prod\"");
    let token = issue_encrypted(&member, &joiner, "token");
    assert_refused(with_credential("ticket", &token), "is a token, not a ticket");
    let requested = call(&joiner, json!({"cluster_name": "oracle", "state": "requested"}));
    let for_other_node = issue(
        &member,
        json!({"type": "ticket", "node": "pve3", "public_key": requested["join_request"]["public_key"]}),
    );
    assert_refused(with_credential("ticket", &for_other_node), "is for node \"pve3\", but this is \"pve2\"");
    let stale = issue(
        &member,
        json!({"type": "token", "node": "pve2", "ttl": 60, "public_key": requested["join_request"]["public_key"]}),
    );
    joiner.machine().booted += Duration::from_secs(500);
    assert_refused(with_credential("token", &stale), "the credential expired");
    connect(&joiner, &member);
    joiner.machine().booted -= Duration::from_secs(500);
    assert_eq!(call(&joiner, with_credential("token", &token))["changed"], true);
}

#[test]
fn node_joins_with_a_token_file_and_no_controller() {
    let (member, joiner) = (member(), joiner());
    connect(&joiner, &member);
    let issued = issue(&member, json!({}));
    let file = "/etc/sddc-pve/join-token";
    // The token is line-wrapped as in an email and encoded as Windows would save it.
    let lines = issued["join_string"].as_str().unwrap().as_bytes().chunks(76);
    let text: String = lines.map(|line| format!("{}\r\n", str::from_utf8(line).unwrap())).collect();
    joiner
        .write(file, format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>());
    let split_args = |line: &str| line.split(' ').map(str::to_owned).collect::<Vec<_>>();
    let line =
        format!("/usr/local/bin/pve pve_cluster_join --token-file {file} --link0 10.88.0.12 --timeout 90");
    let parse = |line: &str| token_file::arguments(&joiner.node(), &split_args(line));
    let error = parse(&line).unwrap().unwrap_err();
    assert!(error.contains("is readable by users other than root"), "{error}");
    use std::os::unix::fs::PermissionsExt;
    std::fs::set_permissions(joiner.path(file), std::fs::Permissions::from_mode(0o600)).unwrap();
    let args = parse(&line).unwrap().unwrap();
    assert_eq!((&args["cluster_name"], &args["timeout"]), (&json!("oracle"), &json!("90")));
    assert_eq!(call(&joiner, Value::Object(args))["changed"], true);
    assert!(parse("pve_cluster_join --token-file").unwrap().unwrap_err().contains("requires a value"));
    assert!(
        parse(&format!("pve_cluster_join --token-file {file} --force 1"))
            .unwrap()
            .unwrap_err()
            .contains("--force")
    );
    for other_command in ["pve pve_cluster_join -", "pve_cluster_join args.json", "pve --version"] {
        assert!(parse(other_command).is_none(), "{other_command}");
    }
}

#[test]
fn temporary_password_works_on_a_terminal_and_is_removed_afterwards() {
    let (member, joiner) = (member(), api_joiner());
    const BEFORE: &str = "root:$y$old:19000:0:99999:7:::\n";
    member.write("/etc/shadow", BEFORE);
    for kind in ["service", "timer"] {
        let unit = fake::FakeUnit { active: "inactive".into(), enabled: "disabled".into() };
        member.machine().units.insert(format!("sddc-pve-restore-password.{kind}"), unit);
    }
    member.answer("openssl passwd -6 -stdin", 0, "$6$new");
    joiner.machine().peer_certificate = FINGERPRINT.into();
    let issued = issue_encrypted(&member, &joiner, "temporary_password");
    assert_eq!(issued["changed"], true, "{issued:?}");
    let second = issue_encrypted(&member, &joiner, "temporary_password");
    assert!(second["msg"].as_str().unwrap().contains("only one can be set at a time"), "{second:?}");
    // This peer accepts any password. The lab verifies that the password is the correct one.
    joiner.on_https(|_, exchange| {
        let Purpose::Request { request, .. } = &exchange.purpose else { return None };
        let is_login = request.path == "/api2/json/access/ticket";
        let body =
            json!({"data": {"ticket": "PVE:root@pam:X", "CSRFPreventionToken": "6A61F1E0:csrf"}}).to_string();
        let certificate = FINGERPRINT.parse().unwrap();
        is_login.then(|| Ok(Reply { certificate, status: Some((200, "x".into())), date: None, body }))
    });
    let result = call(&joiner, with_credential("expect", &issued));
    assert_eq!(result["changed"], true, "{result:?}");
    assert!(joiner.calls().contains(&"pvecm add 10.88.0.11 --link0 10.88.0.12".to_owned()));
    let typed_password = joiner.machine().passwords[0].trim().to_owned();
    assert_eq!(typed_password.len(), 24);
    let recorded_text =
        records(&joiner) + &records(&member) + &joiner.calls().join("\n") + &format!("{result:?}{issued:?}");
    assert!(!recorded_text.contains(&typed_password));
    let revoked = issue(&member, json!({"type": "temporary_password", "state": "absent"}));
    assert_eq!(
        (&revoked["changed"], &revoked["revoked"]),
        (&json!(true), &json!([issued["id"]])),
        "{revoked:?}"
    );
    assert_eq!(member.machine().read("/etc/shadow"), BEFORE);
    assert_eq!(issue(&member, json!({"type": "temporary_password", "state": "absent"}))["changed"], false);
}

#[test]
fn wrong_certificate_on_a_terminal_is_not_confirmed_and_the_join_is_rolled_back() {
    let joiner = api_joiner();
    let before = state(&joiner);
    joiner.machine().peer_certificate = FINGERPRINT.replace("84:C2", "00:00");
    let mut args = api_args();
    args["method"] = json!("expect");
    let result = call(&joiner, args.clone());
    assert!(result["msg"].as_str().unwrap().contains("presented certificate 00:00"), "{result:?}");
    assert_eq!(result["rolled_back"], true);
    assert!(joiner.machine().passwords.is_empty());
    assert_unchanged(&joiner, &before);
    joiner.machine().peer_certificate = FINGERPRINT.into();
    assert_eq!(call(&joiner, args)["changed"], true);
    assert_eq!(joiner.machine().passwords, [format!("{PASSWORD}\n")]);
}
