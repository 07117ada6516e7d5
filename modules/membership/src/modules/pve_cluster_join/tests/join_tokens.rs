//! Tests the README's play: `pve_preflight` on each node, `pve_cluster_create` on the first, and the join.

use fake::fixtures::fresh_node;

use super::credentials::{connect, member};
use super::*;
use crate::credential::issue;
use crate::modules::{pve_cluster_create, pve_preflight};

const HOST_KEY: &str = "/etc/ssh/ssh_host_ed25519_key";

fn preflight(fake: &Fake) -> Value {
    let call = invocation(&pve_preflight::MODULE, json!({"cluster_name": "oracle"}));
    fields(run_module(pve_preflight::run, &fake.node(), &call)).into()
}

fn create(fake: &Fake, results: &[Value], check_mode: bool) -> Map<String, Value> {
    let args = json!({"cluster_name": "oracle", "preflight_results": results});
    let call = with_check_mode(invocation(&pve_cluster_create::MODULE, args), check_mode);
    fields(run_module(pve_cluster_create::run, &fake.node(), &call))
}

fn node_with_host_key() -> Fake {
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

    let mut result = preflight(&node_with_host_key());
    result["is_member"] = json!(true);
    let member = self::member();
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
