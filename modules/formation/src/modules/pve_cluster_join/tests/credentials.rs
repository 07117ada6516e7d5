//! Tests joins with credentials, from the member that issues them to the joining node that uses them. Both are fake
//! nodes, and the joining node's `ssh` calls the member's request handler, as sshd's forced command would.

use std::sync::Arc;
use std::time::Duration;

use host::{Output, paths};

use super::*;
use crate::answer;
use crate::credential::registry::{self, TokenState};
use crate::modules::{pve_join_credential, pve_join_credential_info};

/// Returns pve1 as the only member of its cluster.
pub(super) fn member() -> Arc<Fake> {
    let fake = Fake::member("pve1", "10.88.0.11", &golden::file_in("05-single-node/files/corosync-conf-pve"));
    fake.write("/etc/pve/priv/authorized_keys", "ssh-rsa AAAAcluster root@pve1\n");
    link_root_keys(&fake);
    Arc::new(fake)
}

/// Makes sshd read the cluster's keys, as Proxmox VE does.
pub(super) fn link_root_keys(fake: &Fake) {
    std::fs::create_dir_all(fake.path("/root/.ssh")).unwrap();
    std::os::unix::fs::symlink(formats::root_keys::SHARED, fake.path(tools::sshd::AUTHORIZED_KEYS)).unwrap();
}

pub(super) fn issue(member: &Fake, extra_args: Value) -> Map<String, Value> {
    let mut args = json!({"cluster_name": "oracle", "type": "token"});
    args.as_object_mut().unwrap().extend(extra_args.as_object().unwrap().clone());
    let module = &pve_join_credential::MODULE;
    fields(run_module(pve_join_credential::run, &member.node(), &invocation(module, args)))
}

#[test]
fn token_is_issued_for_the_cluster_of_the_member_if_no_name_is_given() {
    let (member, call) = (member(), invocation(&pve_join_credential::MODULE, json!({"type": "token"})));
    let result = fields(run_module(pve_join_credential::run, &member.node(), &call));
    assert_eq!(result.get("failed"), None, "{result:?}");
    assert_eq!(result["changed"], true);
}

/// Routes the joining node's `ssh` to the member. Like sshd, the member runs the key's forced command as long as the
/// key is authorised.
pub(super) fn connect(joiner: &Fake, member: &Arc<Fake>) {
    let member = member.clone();
    joiner.on(move |joiner, cmd| {
        if cmd.program != "ssh" || cmd.args.first().is_none_or(|first| first == "-V") {
            return None;
        }
        let read_option_file = |name: &str| {
            let value =
                cmd.args.iter().find_map(|arg| arg.strip_prefix(&format!("{name}=")).map(str::to_owned));
            joiner.read(&value.unwrap())
        };
        assert!(read_option_file("IdentityFile").contains("OPENSSH PRIVATE KEY"));
        assert!(read_option_file("UserKnownHostsFile").starts_with("10.88.0.11 ssh-ed25519 AAAA"));
        let failure = |code: i32, stderr: &str| {
            Some(Ok(Output { code: Some(code), stdout: String::new(), stderr: stderr.to_owned() }))
        };
        let keys = member.machine().read("/etc/pve/priv/authorized_keys");
        let Some(line) = keys.lines().find(|line| line.starts_with("restrict,expiry-time=")) else {
            return failure(255, "root@10.88.0.11: Permission denied (publickey).");
        };
        let command = line.split('"').nth(3).unwrap();
        let id = command.strip_prefix("/usr/local/lib/sddc-pve/0.1.0/pve __token ").unwrap();
        let started = member.machine().clock;
        let reply = answer::respond_to_token_request(&member.node(), id, cmd.input());
        joiner.clock += member.machine().clock - started;
        let code = i32::from(!reply.ok);
        Some(Ok(Output { code: Some(code), stdout: format!("{}\n", json!(reply)), stderr: String::new() }))
    });
}

fn with_token(issued: &Map<String, Value>) -> Value {
    json!({"cluster_name": "oracle", "method": "token", "token": issued["join_string"],
           "links": [{"number": 0, "address": "10.88.0.12"}]})
}

pub(super) fn list_tokens(fake: &Fake) -> Vec<Value> {
    let module = &pve_join_credential_info::MODULE;
    let result =
        fields(run_module(pve_join_credential_info::run, &fake.node(), &invocation(module, json!({}))));
    result["tokens"].as_array().unwrap().clone()
}

#[test]
fn node_joins_with_only_a_token() {
    let (member, joiner) = (member(), joiner());
    let issued = issue(&member, json!({}));
    connect(&joiner, &member);
    let keys = member.machine().read("/etc/pve/priv/authorized_keys");
    assert!(
        keys.starts_with("ssh-rsa AAAAcluster root@pve1\nrestrict,expiry-time=\"20261123150000Z\",command="),
        "{keys}"
    );
    assert_eq!(
        (&list_tokens(&member)[0]["state"], &list_tokens(&member)[0]["is_authorised"]),
        (&json!("unspent"), &json!(true))
    );

    let result = call(&joiner, with_token(&issued));
    assert_eq!(
        (&result["changed"], &result["members"]),
        (&json!(true), &json!(["pve1", "pve2"])),
        "{result:?}"
    );
    assert_eq!(
        (&list_tokens(&member)[0]["state"], &list_tokens(&member)[0]["spent_by"]),
        (&json!("spent"), &json!("pve2"))
    );
    assert_eq!(call(&joiner, with_token(&issued))["changed"], false);
    // Neither the key file nor the join key is left behind.
    assert!(!joiner.node().exists("/var/lib/sddc-pve/token-key.json"));
    assert_eq!(
        joiner.node().list("/run/sddc-pve").unwrap().iter().filter(|name| name.starts_with("token")).count(),
        0
    );

    let secret = issued["join_string"].as_str().unwrap().split('.').nth(2).unwrap();
    let recorded_text =
        records(&joiner) + &records(&member) + &joiner.calls().join("\n") + &format!("{result:?}") + &keys;
    assert!(!recorded_text.contains(secret));
    let audit = member.machine().read("/var/log/pve-cluster-audit.jsonl");
    let id = issued["id"].as_str().unwrap();
    for operation in ["issue_token", "spend_token", "admit"] {
        assert!(audit.contains(&format!("\"operation\":\"{operation}\"")), "expected {operation} in {audit}");
    }
    assert!(audit.contains(id) && joiner.machine().read("/var/log/pve-cluster-audit.jsonl").contains(id));
}

#[test]
fn token_that_is_invalid_for_this_node_is_refused_and_nothing_changes() {
    let assert_refused = |extra_args: Value, change: &dyn Fn(&Fake, &Fake, &mut Value), reason: &str| {
        let (member, joiner) = (member(), joiner());
        connect(&joiner, &member);
        let issued = issue(&member, extra_args);
        let mut args = with_token(&issued);
        change(&member, &joiner, &mut args);
        let before = (state(&member), state(&joiner));
        let result = call(&joiner, args);
        assert!(result["msg"].as_str().unwrap_or_default().contains(reason), "{reason}: {result:?}");
        assert!(result.contains_key("failed"));
        assert_unchanged(&member, &before.0);
        assert_unchanged(&joiner, &before.1);
    };
    let no_change = |_: &Fake, _: &Fake, _: &mut Value| {};
    let advance_clock = |fake: &Fake, seconds: u64| fake.machine().booted += Duration::from_secs(seconds);
    assert_refused(json!({"node": "pve9"}), &no_change, "the token is for node \"pve9\" only");
    assert_refused(
        json!({"ttl": 60}),
        &|member, joiner, _| {
            advance_clock(member, 400);
            advance_clock(joiner, 400);
        },
        "the token expired at",
    );
    // The joining node's clock is behind, so only the member detects the expiry.
    assert_refused(
        json!({"ttl": 60}),
        &|member, _, _| advance_clock(member, 61),
        "expired at 2026-11-22T15:01:00Z",
    );
    assert_refused(
        json!({}),
        &|_, _, args| args["cluster_name"] = json!("prod"),
        "is for cluster \"oracle\", not \"prod\"",
    );
    assert_refused(
        json!({}),
        &|member, _, _| {
            let id = list_tokens(member)[0]["id"].clone();
            let revoked = issue(member, json!({"state": "absent", "id": id}));
            assert_eq!(revoked["changed"], true, "{revoked:?}");
        },
        "refuses the key",
    );
    assert_refused(
        json!({}),
        &|_, _, args| {
            let text = args["token"].as_str().unwrap();
            let other_char = if &text[30..31] == "b" { "c" } else { "b" };
            args["token"] = json!(format!("{}{other_char}{}", &text[..30], &text[31..]));
        },
        "altered or damaged",
    );
    assert_refused(
        json!({}),
        &|member, _, _| {
            let id = list_tokens(member)[0]["id"].as_str().unwrap().to_owned();
            registry::spend(&member.node(), &id, "pve7", "AAAA").unwrap();
        },
        "was already used by node \"pve7\"",
    );
    assert_refused(
        json!({}),
        &|member, _, _| {
            let id = list_tokens(member)[0]["id"].as_str().unwrap().to_owned();
            std::fs::create_dir(member.path(&format!("{}/{id}/spent", paths::TOKENS))).unwrap();
        },
        "interrupted: issue another",
    );
}

#[test]
fn exactly_one_of_twenty_concurrent_uses_of_a_token_succeeds() {
    let member = member();
    let issued = issue(&member, json!({}));
    let id = issued["id"].as_str().unwrap();
    let succeeded: Vec<bool> = std::thread::scope(|threads| {
        let handles: Vec<_> = (0..20)
            .map(|number| {
                let node = member.node();
                threads.spawn(move || registry::spend(&node, id, &format!("pve{number}"), "AAAA").is_ok())
            })
            .collect();
        handles.into_iter().map(|handle| handle.join().unwrap()).collect()
    });
    assert_eq!(succeeded.iter().filter(|succeeded| **succeeded).count(), 1, "{succeeded:?}");
    let TokenState::Spent(spender) = registry::state(&member.node(), id).unwrap() else { panic!() };
    assert_eq!(spender.node, format!("pve{}", succeeded.iter().position(|succeeded| *succeeded).unwrap()));
}

#[test]
fn lost_reply_is_repeated_for_the_same_node_without_writing() {
    let member = member();
    let issued = issue(&member, json!({}));
    let id = issued["id"].as_str().unwrap();
    let joiner = joiner();
    let key = seal::request(&joiner.node(), "pve2").unwrap().public_key;
    let request = |node: &str, key: &str| {
        json!({"action": "join", "cluster_name": "oracle", "node": node, "public_key": key,
               "links": [{"number": 0, "address": "10.88.0.12"}]})
        .to_string()
    };
    let first = answer::respond_to_token_request(&member.node(), id, &request("pve2", &key));
    assert!(first.ok && first.material.is_some(), "{first:?}");
    let before = read_tree(&member.path("/"));
    let second = answer::respond_to_token_request(&member.node(), id, &request("pve2", &key));
    assert!(second.ok && second.material.is_some(), "{second:?}");
    assert_eq!(read_tree(&member.path("/")), before);
    let other_key = seal::sample_request(&host::Node::real(), "pve2").public_key;
    for (node, key) in [("pve3", &key), ("pve2", &other_key)] {
        let reply = answer::respond_to_token_request(&member.node(), id, &request(node, key));
        assert!(!reply.ok && reply.error.unwrap().contains("was already used by node \"pve2\""));
    }
    for invalid_request in ["", "id", "{\"action\": \"shell\"}"] {
        assert!(!answer::respond_to_token_request(&member.node(), id, invalid_request).ok);
    }
}

#[test]
fn token_spent_during_a_second_request_is_valid_for_the_first_node_only() {
    let member = member();
    let issued = issue(&member, json!({}));
    let id = issued["id"].as_str().unwrap();
    let keys = ["pve2", "pve9"].map(|name| seal::request(&joiner().node(), name).unwrap().public_key);
    let request = json!({"action": "join", "cluster_name": "oracle", "node": "pve2", "public_key": keys[1],
                          "links": [{"number": 0, "address": "10.88.0.12"}]});
    // Another host with the same name spends the token between the token check and the cluster query.
    let spent_dir = member.path(&format!("{}/{id}/spent", paths::TOKENS));
    let spender_record = json!({"node": "pve2", "public_key": keys[0], "time": 1}).to_string();
    member.on(move |_, cmd| {
        if cmd.program == "corosync-quorumtool" && !spent_dir.exists() {
            std::fs::create_dir(&spent_dir).unwrap();
            std::fs::write(spent_dir.join("by.json"), &spender_record).unwrap();
        }
        None
    });
    let reply = answer::respond_to_token_request(&member.node(), id, &request.to_string());
    assert!(!reply.ok && reply.material.is_none(), "{reply:?}");
    assert!(reply.error.unwrap().contains("was already used by node \"pve2\""));
    assert!(!member.machine().read("/etc/pve/corosync.conf").contains("pve2"));
}

#[test]
fn request_with_an_invalid_name_or_address_is_refused() {
    let member = member();
    let issued = issue(&member, json!({}));
    let id = issued["id"].as_str().unwrap();
    let key = seal::sample_request(&host::Node::real(), "pve2").public_key;
    for (node, address) in [
        ("--force", "10.88.0.12"),
        ("pve2; id", "10.88.0.12"),
        (&"a".repeat(64), "10.88.0.12"),
        ("pve2", "localhost"),
        ("pve2", "10.88.0.12,priority=9"),
    ] {
        let request = json!({"action": "join", "cluster_name": "oracle", "node": node, "public_key": key,
                              "links": [{"number": 0, "address": address}]});
        let reply = answer::respond_to_token_request(&member.node(), id, &request.to_string());
        assert!(!reply.ok, "{node:?} at {address:?} was admitted");
        assert_eq!(registry::state(&member.node(), id).unwrap(), TokenState::Unspent);
    }
}

#[test]
fn token_issuer_decides_whether_the_members_audit_log_is_required() {
    for (audit, is_admitted) in [("required", false), ("best_effort", true)] {
        let (member, joiner) = (member(), joiner());
        connect(&joiner, &member);
        let issued = issue(&member, json!({"audit": audit}));
        // A directory in place of the log makes every write fail.
        let log = member.path(operation::audit::LOG);
        std::fs::remove_file(&log).unwrap();
        std::fs::create_dir(&log).unwrap();
        let result = call(&joiner, with_token(&issued));
        assert_eq!(result.get("changed") == Some(&json!(true)), is_admitted, "{result:?}");
        if is_admitted {
            continue;
        }
        assert!(result["msg"].as_str().unwrap().contains("issued with audit=best_effort"), "{result:?}");
        // An unwritable audit log never prevents revoking a credential.
        let revoke =
            json!({"cluster_name": "oracle", "type": "token", "state": "absent", "id": issued["id"]});
        let revoke = invocation(&pve_join_credential::MODULE, revoke);
        let revoked = run_module(pve_join_credential::run, &member.node(), &revoke).unwrap();
        assert!(revoked.warnings.concat().contains("not audited"), "{:?}", revoked.warnings);
    }
}

#[test]
fn failed_token_join_is_rolled_back_on_both_sides_and_can_be_retried() {
    let (member, joiner) = (member(), joiner());
    connect(&joiner, &member);
    let issued = issue(&member, json!({"ttl": 3600}));
    let before = state(&joiner);
    joiner.machine().online = Some(std::collections::BTreeSet::new());
    let result = call(&joiner, with_token(&issued));
    assert_eq!((&result["failed"], &result["rolled_back"]), (&json!(true), &json!(true)), "{result:?}");
    assert!(result["msg"].as_str().unwrap().contains("the cluster does not list this node"), "{result:?}");
    assert_unchanged(&joiner, &before);
    assert!(!member.machine().read("/etc/pve/corosync.conf").contains("pve2"));
    joiner.machine().online = None;
    member.machine().online = None;
    let retry = call(&joiner, with_token(&issued));
    assert_eq!(retry["changed"], true, "{retry:?}");
}

#[test]
fn token_join_killed_at_any_command_converges_with_the_same_token() {
    for number in 1.. {
        let (member, joiner) = (member(), joiner());
        connect(&joiner, &member);
        let issued = issue(&member, json!({}));
        let args = with_token(&issued);
        let finished =
            killed_at(&joiner, number, |node| run_module(run, node, &invocation(&MODULE, args.clone())));
        let rerun = call(&joiner, args.clone());
        assert_eq!(rerun["cluster"], "oracle", "killed at command {number}: {rerun:?}");
        assert_eq!(call(&joiner, args)["changed"], false);
        if finished.is_some() {
            assert!(number > 5, "the join was killed at only {number} commands");
            break;
        }
    }
}

#[test]
fn check_mode_queries_the_member_but_does_not_spend_the_token() {
    let (member, joiner) = (member(), joiner());
    connect(&joiner, &member);
    let issued = issue(&member, json!({}));
    let before = (read_tree(&member.path("/")), read_tree(&joiner.path("/")));
    let result = fields(run_module(
        run,
        &joiner.node(),
        &with_check_mode(invocation(&MODULE, with_token(&issued)), true),
    ));
    assert_eq!((&result["changed"], &result["cluster"]), (&json!(true), &json!("oracle")), "{result:?}");
    let module = &pve_join_credential::MODULE;
    for args in [
        json!({"cluster_name": "oracle", "type": "token"}),
        json!({"cluster_name": "oracle", "type": "token", "state": "absent", "id": issued["id"]}),
    ] {
        let result = fields(run_module(
            pve_join_credential::run,
            &member.node(),
            &with_check_mode(invocation(module, args), true),
        ));
        assert_eq!(result["changed"], true, "{result:?}");
        assert!(!result.contains_key("join_string"));
    }
    assert_eq!((read_tree(&member.path("/")), read_tree(&joiner.path("/"))), before);
    for method in ["token", "ticket", "expect", "api"] {
        let args = json!({"cluster_name": "oracle", "method": method, "peer": "10.88.0.11",
                          "fingerprint": FINGERPRINT});
        let result = fields(run_module(
            run,
            &joiner.node(),
            &with_check_mode(invocation(&MODULE, args.clone()), true),
        ));
        assert_eq!(result["changed"], true, "{result:?}");
        assert!(call(&joiner, args)["msg"].as_str().unwrap().contains("requires the option"));
    }
}

#[test]
fn tokens_are_rotated_revoked_and_pruned() {
    let member = member();
    let first = issue(&member, json!({"ttl": 60}));
    let second = issue(&member, json!({"replaces": [first["id"]], "ttl": 60}));
    assert_eq!(second["revoked"], json!([first["id"]]));
    let third = issue(&member, json!({}));
    assert_eq!(issue(&member, json!({"state": "pruned"}))["changed"], false);
    member.machine().booted += Duration::from_secs(61);
    let pruned = issue(&member, json!({"state": "pruned"}));
    assert_eq!(
        (&pruned["changed"], &pruned["revoked"]),
        (&json!(true), &json!([second["id"]])),
        "{pruned:?}"
    );
    let remaining = list_tokens(&member);
    assert_eq!(remaining.iter().map(|token| &token["id"]).collect::<Vec<_>>(), [&third["id"]]);
    let keys = member.machine().read("/etc/pve/priv/authorized_keys");
    assert_eq!(keys.lines().count(), 2, "{keys}");
    assert_eq!(issue(&member, json!({"state": "absent", "id": first["id"]}))["changed"], false);
    for (args, reason) in [
        (json!({"ttl": 59}), "must be from 60 to 604800"),
        (json!({"ttl": 604_801}), "must be from 60 to 604800"),
        (json!({"type": "ticket", "ttl": 60}), "does not apply to tickets"),
        (json!({"type": "ticket", "state": "pruned"}), "is not stored"),
        (json!({"type": "ticket"}), "only returned encrypted"),
        (json!({"cluster_name": "prod"}), "not \"prod\""),
        (json!({"state": "absent", "id": "../../x"}), "there is no token"),
        (json!({"replaces": ["k3x9mqp2ab"]}), "no token k3x9mqp2ab to be replaced, so none was issued"),
        (json!({"replaces": ["../../x"]}), "so none was issued"),
    ] {
        let msg = issue(&member, args)["msg"].as_str().unwrap().to_owned();
        assert!(msg.contains(reason), "{reason}: {msg}");
    }
}

#[test]
fn token_is_not_spent_on_a_cluster_whose_ca_cannot_issue_a_certificate() {
    for path in ["/etc/pve/pve-root-ca.pem", "/etc/pve/priv/pve-root-ca.key"] {
        let (member, joiner) = (member(), joiner());
        let issued = issue(&member, json!({}));
        connect(&joiner, &member);
        std::fs::remove_file(member.path(path)).unwrap();
        let before = (state(&member), state(&joiner));
        let msg = call(&joiner, with_token(&issued))["msg"].to_string();
        assert!(msg.contains(&format!("{path}, is missing")) && msg.contains("restore the CA"), "{msg}");
        assert_unchanged(&member, &before.0);
        assert_unchanged(&joiner, &before.1);
    }
}
