//! Tests the README's play: `pve_preflight` on each node, `pve_cluster_create` on the first, and the join.

use fake::fixtures::fresh_node;

use super::credentials::{connect, member};
use super::*;
use crate::credential::issue;
use crate::modules::{pve_cluster_create, pve_preflight};

const HOST_KEY: &str = "/etc/ssh/ssh_host_ed25519_key";

pub(super) fn preflight(fake: &Fake) -> Value {
    preflight_with(fake, json!({}))
}

pub(super) fn preflight_with(fake: &Fake, mut args: Value) -> Value {
    args["cluster_name"] = json!("oracle");
    let call = invocation(&pve_preflight::MODULE, args);
    fields(run_module(pve_preflight::run, &fake.node(), &call)).into()
}

pub(super) fn create(fake: &Fake, results: &[Value], check_mode: bool) -> Map<String, Value> {
    create_with(fake, json!({"preflight_results": results}), check_mode)
}

pub(super) fn create_with(fake: &Fake, mut args: Value, check_mode: bool) -> Map<String, Value> {
    args["cluster_name"] = json!("oracle");
    let call = with_check_mode(invocation(&pve_cluster_create::MODULE, args), check_mode);
    fields(run_module(pve_cluster_create::run, &fake.node(), &call))
}

pub(super) fn node_with_host_key() -> Fake {
    let fake = joiner();
    fake.write(HOST_KEY, "private key of pve2");
    fake
}

#[test]
fn node_joins_with_its_encrypted_token_and_then_gets_no_other() {
    let (member, joiner) = (member(), node_with_host_key());
    connect(&joiner, &member);
    let created = create(&member, &[preflight(&joiner)], false);
    assert_eq!(created["changed"], true, "{created:?}");
    assert!(!json!(created).to_string().contains("proxmox."), "{created:?}");
    let tokens = issue::list(&member.node()).unwrap();
    assert_eq!((tokens.len(), tokens[0].node.as_deref()), (1, Some("pve2")));

    let args = json!({"cluster_name": "oracle", "join_tokens": created["join_tokens"]});
    let joined = call(&joiner, args.clone());
    assert_eq!((&joined["changed"], &joined["cluster_name"]), (&json!(true), &json!("oracle")), "{joined:?}");
    assert_eq!(call(&joiner, args)["changed"], false);

    let result = preflight(&joiner);
    let member = Fake::member("pve1", "10.88.0.11", &conf_with_second_node());
    let again = create(&member, &[result], false);
    assert_eq!((&again["changed"], &again["join_tokens"]), (&json!(false), &json!({})));
}

#[test]
fn token_is_useless_without_the_host_key_of_its_node() {
    let (member, joiner) = (member(), node_with_host_key());
    let created = create(&member, &[preflight(&joiner)], false);
    joiner.write(HOST_KEY, "another private key");
    for (tokens, expected) in
        [(&created["join_tokens"], "not encrypted for this node"), (&json!({}), "has no token for this node")]
    {
        let refused = call(&joiner, json!({"cluster_name": "oracle", "join_tokens": tokens}));
        assert!(refused["msg"].as_str().unwrap().contains(expected), "{refused:?}");
    }
}

#[test]
fn check_mode_issues_no_token_and_predicts_a_join_only_for_the_other_nodes() {
    let first = fresh_node("pve1", "10.88.0.11");
    let before = state(&first);
    let predicted = create(&first, &[preflight(&node_with_host_key())], true);
    assert!(
        predicted["msg"].as_str().unwrap().ends_with("would issue join tokens for pve2"),
        "{predicted:?}"
    );
    assert_eq!(predicted["join_tokens"], json!({"pve2": ""}));
    let args = json!({"cluster_name": "oracle", "join_tokens": predicted["join_tokens"]});
    for (fake, joins) in [(&first, false), (&joiner(), true)] {
        let call = with_check_mode(invocation(&MODULE, args.clone()), true);
        assert_eq!(run_module(run, &fake.node(), &call).unwrap().changed, joins);
    }
    assert_unchanged(&first, &before);
}

#[test]
fn cluster_is_not_created_unless_every_node_can_join() {
    let ready = preflight(&node_with_host_key());
    let with = |key: &str, value: Value| {
        let mut result = ready.clone();
        result[key] = value;
        vec![result]
    };
    let with_guest = node_with_host_key();
    with_guest
        .write("/etc/pve/.vmlist", r#"{"ids": {"100": {"node": "pve2", "type": "qemu", "version": 1}}}"#);
    for (results, expected) in [
        (with("is_member", json!(true)), "would create a second cluster"),
        (with("ok", json!(false)), "pve2 has failed the checks"),
        (vec![preflight(&joiner())], "pve2 has no SSH host key"),
        (vec![preflight(&with_guest)], "pve_join_with_guests"),
        (vec![ready.clone(), ready.clone()], "two nodes are named \"pve2\""),
        (
            vec![ready.clone(), json!({"unreachable": true})],
            "entry 2 of \"preflight_results\" is from a host that was unreachable",
        ),
        (vec![json!({"skipped": true})], "is not a result of pve_preflight"),
    ] {
        let first = fresh_node("pve1", "10.88.0.11");
        let before = state(&first);
        let refused = create(&first, &results, false);
        assert!(refused["msg"].as_str().unwrap().contains(expected), "{refused:?}");
        assert_unchanged(&first, &before);
    }
}

#[test]
fn first_member_does_not_fail_while_the_second_node_joins() {
    let first = Fake::member("pve1", "10.88.0.11", &conf_with_second_node());
    first.machine().online = Some(["pve1".to_owned()].into());
    first.machine().start("pve-cluster.service");
    let result = call(&first, json!({"cluster_name": "oracle", "join_tokens": {"pve2": "token"}}));
    assert_eq!((result.get("failed"), &result["changed"]), (None, &json!(false)), "{result:?}");
    assert_eq!(call(&first, json!({"cluster_name": "oracle"}))["failed"], true);
}

#[test]
fn no_token_is_issued_that_could_not_work() {
    let reinstalled = Fake::member("pve1", "10.88.0.11", &conf_with_second_node());
    reinstalled.write("/etc/pve/nodes/pve2/pve-ssl.pem", "certificate");
    let locked_out = fresh_node("pve1", "10.88.0.11");
    locked_out.on(|_, cmd| {
        let stdout = "permitrootlogin yes\npubkeyauthentication no\n".to_owned();
        (cmd.program == "sshd").then_some(Ok(host::Output { code: Some(0), stdout, stderr: String::new() }))
    });
    for (first, expected) in [(reinstalled, "sddc.pve.reinstate"), (locked_out, "PubkeyAuthentication no")] {
        let refused = create(&first, &[preflight(&node_with_host_key())], false);
        assert!(refused["msg"].as_str().unwrap().contains(expected), "{refused:?}");
    }
}

fn token_lines(fake: &Fake) -> usize {
    fake.machine()
        .read("/etc/pve/priv/authorized_keys")
        .lines()
        .filter(|line| line.starts_with("restrict,"))
        .count()
}

#[test]
fn failed_join_revokes_its_token_unless_it_is_to_be_repeated() {
    for (keep_token, remaining) in [(false, 0), (true, 1)] {
        let (member, joiner) = (member(), node_with_host_key());
        connect(&joiner, &member);
        let created = create(&member, &[preflight(&joiner)], false);
        joiner.machine().online = Some([].into());
        let args = json!({"cluster_name": "oracle", "join_tokens": created["join_tokens"], "keep_token": keep_token});
        let failed = call(&joiner, args);
        assert_eq!(failed["rolled_back"], true, "{failed:?}");
        assert_eq!(
            (token_lines(&member), issue::list(&member.node()).unwrap().len()),
            (remaining, remaining),
            "{failed:?}"
        );
    }
}

#[test]
fn next_run_revokes_the_expired_tokens_of_a_play_but_not_those_of_an_administrator() {
    let member = member();
    create(&member, &[preflight(&node_with_host_key())], false);
    super::credentials::issue(&member, json!({"ttl": 60}));
    assert_eq!(create(&member, &[preflight(&member)], false)["changed"], false);
    member.machine().booted += std::time::Duration::from_secs(4000);
    for (check_mode, verb, remaining) in [(true, "would revoke", 2), (false, "revoked", 1)] {
        let result = create(&member, &[preflight(&member)], check_mode);
        assert!(result["changed"] == true && result["msg"].as_str().unwrap().contains(verb), "{result:?}");
        assert_eq!(token_lines(&member), remaining);
    }
    assert_eq!(create(&member, &[preflight(&member)], false)["changed"], false);
}

#[test]
fn join_by_any_method_revokes_the_tokens_that_earlier_runs_issued_for_the_node() {
    let (member, joiner) = (member(), node_with_host_key());
    create(&member, &[preflight(&joiner)], false);
    let id = issue::list(&member.node()).unwrap().remove(0).id;
    for path in
        ["/etc/pve/priv/authorized_keys".to_owned(), format!("{}/{id}/token.json", host::paths::TOKENS)]
    {
        let content = member.machine().read(&path).into_bytes();
        joiner.machine().cluster_files.insert(path, content);
    }
    assert_eq!(call(&joiner, brokered_args(&joiner))["changed"], true);
    assert_eq!((token_lines(&joiner), issue::list(&joiner.node()).unwrap().len()), (0, 0));
}

#[test]
fn failure_after_the_creation_reports_the_change_and_leaves_no_token() {
    let first = fresh_node("pve1", "10.88.0.11");
    let mut damaged = preflight(&fresh_node("pve3", "10.88.0.13"));
    damaged["public_key"] = json!("not a key");
    let args = json!({"_ansible_module_name": "pve_cluster_create", "cluster_name": "oracle",
                      "preflight_results": [preflight(&node_with_host_key()), damaged]});
    let result = ansible_module::call(
        &[&pve_cluster_create::MODULE],
        &first.node(),
        args.as_object().unwrap().clone(),
    );
    assert!(
        result["msg"]
            .as_str()
            .unwrap()
            .contains("created cluster \"oracle\", but cannot issue a token for pve3"),
        "{result:?}"
    );
    assert_eq!((&result["failed"], &result["changed"]), (&json!(true), &json!(true)));
    assert_eq!((token_lines(&first), issue::list(&first.node()).unwrap().len()), (0, 0));
}

#[test]
fn clones_with_the_same_host_key_cause_a_warning() {
    let clone = fresh_node("pve3", "10.88.0.13");
    clone.write(HOST_KEY, "private key of pve2");
    let warning = "pve3 has the same SSH host key as pve2";
    let results = [preflight(&node_with_host_key()), preflight(&clone)].map(|mut result| {
        result["facts"]["host_keys"] = json!([]);
        result
    });
    let together = create(&member(), &results, true);
    assert!(together["warnings"].to_string().contains(warning), "{together:?}");
    let member = member();
    assert_eq!(create(&member, &results[..1], false).get("warnings"), None);
    let separately = create(&member, &results[1..], false);
    assert!(separately["warnings"].to_string().contains(warning), "{separately:?}");
    let mut of_member = results[0].clone();
    of_member["facts"]["host_keys"] = preflight(&member)["facts"]["host_keys"].clone();
    assert!(
        create(&member, &[of_member], true)["warnings"].to_string().contains("the same SSH host key as pve1")
    );
}

#[test]
fn obstacle_to_a_join_is_named_before_anything_changes_also_in_check_mode() {
    type Obstacle = fn(&Fake, &mut Value);
    let obstacles: [(Obstacle, &str); 4] = [
        (
            |_, result| result["facts"]["version"] = json!({"manager": "8.4.1", "major": 8}),
            "pve2 runs Proxmox VE 8.4.1",
        ),
        (
            |first, _| first.set_peer_date("10.88.0.12", "Sun, 22 Nov 2026 14:50:00 GMT"),
            "ahead of that of pve2",
        ),
        (
            |first, _| {
                first.on(|_, cmd| {
                    let stdout = "permitrootlogin yes\nauthorizedkeysfile /etc/ssh/keys/%u\n".to_owned();
                    (cmd.program == "sshd").then_some(Ok(host::Output {
                        code: Some(0),
                        stdout,
                        stderr: String::new(),
                    }))
                });
            },
            "AuthorizedKeysFile /etc/ssh/keys/%u",
        ),
        (
            |_, result| *result = json!({"unreachable": true, "msg": "Task failed: pve2: no route to host"}),
            "unreachable (pve2: no route to host)",
        ),
    ];
    for (obstacle, expected) in obstacles {
        for check_mode in [true, false] {
            let (first, mut result) = (fresh_node("pve1", "10.88.0.11"), preflight(&node_with_host_key()));
            obstacle(&first, &mut result);
            let before = state(&first);
            let refused = create(&first, &[result], check_mode);
            assert!(
                refused["failed"] == true && refused["msg"].as_str().unwrap().contains(expected),
                "{refused:?}"
            );
            assert_unchanged(&first, &before);
        }
    }
    let mut older = preflight_with(&node_with_host_key(), json!({"ignore": ["versions-match"]}));
    older["facts"]["version"] = json!({"manager": "8.4.1", "major": 8});
    assert_eq!(create(&member(), &[older], true).get("failed"), None);
}

#[test]
fn quorum_device_matters_only_if_a_node_joins() {
    let mut conf = formats::corosync_conf::CorosyncConf::parse(&conf_with_second_node()).unwrap();
    conf.set_qdevice("10.88.0.30");
    let member = Fake::member("pve1", "10.88.0.11", &conf.render());
    let checked = preflight(&member);
    assert_eq!(checked["ok"], true, "{}", checked["msg"]);
    assert_eq!(create(&member, &[checked], false)["changed"], false);
    let third = fresh_node("pve3", "10.88.0.13");
    third.write(HOST_KEY, "private key of pve3");
    let refused = create(&member, &[preflight(&third)], false);
    assert!(refused["msg"].as_str().unwrap().contains("a quorum device is configured"), "{refused:?}");
}

#[test]
fn result_of_release_1_3_is_accepted() {
    let (member, joiner) = (member(), node_with_host_key());
    connect(&joiner, &member);
    let mut result = preflight(&joiner);
    result
        .as_object_mut()
        .unwrap()
        .retain(|field, _| !["facts", "links", "ignored"].contains(&field.as_str()));
    let created = create(&member, &[result], false);
    let joined = call(&joiner, json!({"cluster_name": "oracle", "join_tokens": created["join_tokens"]}));
    assert_eq!(joined["changed"], true, "{joined:?}");
}
