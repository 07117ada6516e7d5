//! Tests joins over SSH as the dedicated user, between two fake nodes. The joining node's `ssh` calls the command that
//! sudo allows on the member. The interaction with the real pvecm, sshd and sudo is tested in the lab.

use std::sync::Arc;

use host::Output;

use super::credentials::member;
use super::*;
use crate::answer;
use crate::modules::pve_join_credential;

pub(super) const HOST_KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICLVWHPjk1JdyQdmfQXwktDJzhXLQ30QV4N9U9N7zVoF";
const KEY: &str = "/etc/sddc-pve/admin/key";

fn sudo_args() -> Value {
    json!({"cluster_name": "oracle", "method": "ssh", "peer": "10.88.0.11", "host_keys": [HOST_KEY],
           "ssh_user": "clusteradmin", "ssh_key": KEY, "links": [{"number": 0, "address": "10.88.0.12"}]})
}

fn install_key(joiner: &Fake) {
    use std::os::unix::fs::PermissionsExt;
    joiner.write(KEY, "secret");
    std::fs::set_permissions(joiner.path(KEY), std::fs::Permissions::from_mode(0o600)).unwrap();
}

fn connect(joiner: &Fake, member: &Arc<Fake>) {
    let member = member.clone();
    joiner.on(move |joiner, cmd| {
        if cmd.program != "ssh" || cmd.args.first().is_none_or(|first| first == "-V") {
            return None;
        }
        assert!(cmd.args.contains(&format!("IdentityFile={KEY}")));
        let known_hosts_path =
            cmd.args.iter().find_map(|arg| arg.strip_prefix("UserKnownHostsFile=")).unwrap();
        assert_eq!(joiner.read(known_hosts_path), format!("10.88.0.11 {HOST_KEY}\n"));
        let expected = ["clusteradmin@10.88.0.11", "sudo -n /usr/local/lib/sddc-pve/admin/pve admit"];
        assert!(cmd.args.ends_with(&expected.map(str::to_owned)), "{:?}", cmd.args);
        let reply = answer::respond_to_admin_request(&member.node(), cmd.input());
        let (code, stdout) = (i32::from(!reply.ok), format!("{}\n", json!(reply)));
        Some(Ok(Output { code: Some(code), stdout, stderr: String::new() }))
    });
}

#[test]
fn dedicated_user_admits_a_node_and_leaves_no_key_files_behind() {
    let (member, joiner) = (member(), joiner());
    install_key(&joiner);
    connect(&joiner, &member);
    let before = (read_tree(&member.path("/")), read_tree(&joiner.path("/")));
    let result =
        fields(run_module(run, &joiner.node(), &with_check_mode(invocation(&MODULE, sudo_args()), true)));
    assert_eq!(result["changed"], true, "{result:?}");
    assert_eq!((read_tree(&member.path("/")), read_tree(&joiner.path("/"))), before);

    let result = call(&joiner, sudo_args());
    assert_eq!(result["members"], json!(["pve1", "pve2"]), "{result:?}");
    assert_eq!(call(&joiner, sudo_args())["changed"], false);
    let audit = member.machine().read("/var/log/pve-cluster-audit.jsonl");
    assert!(audit.contains("\"operation\":\"admit_by_sudo\""), "{audit}");
    let remaining = joiner.node().list("/run/sddc-pve").unwrap();
    assert!(!remaining.iter().any(|name| name.contains("key") || name.contains("hosts")), "{remaining:?}");
    assert!(joiner.path(KEY).exists());
    assert!(!joiner.path("/var/lib/sddc-pve/asker-key.json").exists());
}

#[test]
fn name_of_an_offline_member_cannot_be_taken_over() {
    let member = member();
    let try_join = || {
        let joiner = joiner();
        install_key(&joiner);
        connect(&joiner, &member);
        member.machine().online = Some(["pve1".to_owned()].into());
        call(&joiner, sudo_args())
    };
    assert!(!try_join().contains_key("failed"));
    // The node is in the node list but was never online, so a repeated request gets the join data again. Every request
    // is audited.
    assert!(!try_join().contains_key("failed"));
    let audit = member.machine().read("/var/log/pve-cluster-audit.jsonl");
    assert_eq!(audit.matches("\"operation\":\"admit_by_sudo\"").count(), 2, "{audit}");

    member.write("/etc/pve/nodes/pve2/pve-ssl.pem", "a certificate");
    let refused = try_join();
    let text = refused["msg"].as_str().unwrap();
    assert!(text.contains("node \"pve2\" is an existing member that is offline"), "{text}");
}

#[test]
fn admission_by_the_dedicated_user_is_withdrawn_when_the_join_fails() {
    let (member, joiner) = (member(), joiner());
    install_key(&joiner);
    connect(&joiner, &member);
    let before = state(&joiner);
    joiner.machine().online = Some(std::collections::BTreeSet::new());
    let result = call(&joiner, sudo_args());
    assert_eq!(result["rolled_back"], true, "{result:?}");
    assert!(result["msg"].as_str().unwrap().contains("the cluster does not list this node"), "{result:?}");
    assert_unchanged(&joiner, &before);
    assert!(!member.machine().read("/etc/pve/corosync.conf").contains("pve2"));
}

#[test]
fn ssh_join_without_a_pinned_host_key_or_a_private_key_is_refused() {
    let assert_refused = |key: &str, value: Value, reason: &str| {
        let (member, joiner) = (member(), joiner());
        install_key(&joiner);
        connect(&joiner, &member);
        let mut args = sudo_args();
        args[key] = value;
        let before = state(&joiner);
        let result = call(&joiner, args);
        assert!(result["msg"].as_str().unwrap_or_default().contains(reason), "{reason}: {result:?}");
        assert_unchanged(&joiner, &before);
    };
    assert_refused("host_keys", json!([]), "nothing would be pinned");
    assert_refused("host_keys", json!(["ssh-ed25519 nonsense"]), "is not a key");
    assert_refused(
        "ssh_key",
        json!("/etc/sddc-pve/admin/other"),
        "is missing or readable by users other than root",
    );
    assert_refused("ssh_user", json!("root"), "requires the option \"credential\"");
    assert_refused("cluster_name", json!("prod"), "is in cluster \"oracle\", not \"prod\"");
}

#[test]
fn pvecm_key_is_bound_to_its_node_and_cannot_request_join_data() {
    let (member, joiner) = (member(), joiner());
    let key = seal::request(&joiner.node(), "pve2").unwrap().public_key;
    let issue = |extra_args: Value| {
        let mut args = json!({"cluster_name": "oracle", "type": "ssh_key"});
        args.as_object_mut().unwrap().extend(extra_args.as_object().unwrap().clone());
        fields(run_module(
            pve_join_credential::run,
            &member.node(),
            &invocation(&pve_join_credential::MODULE, args),
        ))
    };
    let issued = issue(json!({"node": "pve2", "public_key": key, "from": ["10.88.0.12", "fd00::12"]}));
    let keys = member.machine().read("/etc/pve/priv/authorized_keys");
    let line = keys.lines().last().unwrap();
    assert!(line.starts_with("restrict,expiry-time=\"20261122151500Z\",command=\""), "{line}");
    assert!(line.contains("\",from=\"10.88.0.12,fd00::12\" ssh-ed25519 AAAA"), "{line}");
    assert!(issued.contains_key("credential") && !issued.contains_key("join_string"), "{issued:?}");
    let id = issued["id"].as_str().unwrap();
    let request = |node: &str, action: &str| {
        json!({"action": action, "cluster_name": "oracle", "node": node, "public_key": key,
               "links": [{"number": 0, "address": "10.88.0.12"}]})
        .to_string()
    };
    let reply = answer::respond_to_token_request(&member.node(), id, &request("pve2", "look"));
    assert!(reply.ok, "{reply:?}");
    for (node, action, reason) in
        [("pve2", "join", "is only valid for \"pvecm add\""), ("pve3", "look", "for node \"pve2\" only")]
    {
        let reply = answer::respond_to_token_request(&member.node(), id, &request(node, action));
        assert!(reply.error.as_deref().unwrap_or_default().contains(reason), "{reply:?}");
    }
    assert_eq!(issue(json!({"state": "absent", "id": id}))["revoked"], json!([id]));
    assert!(!member.machine().read("/etc/pve/priv/authorized_keys").contains("restrict"));
    for (args, reason) in [
        (json!({"node": "pve2"}), "only returned encrypted"),
        (json!({"node": "pve2", "public_key": key, "from": ["10.0.0.0/8\""]}), "is not an IP address"),
        (json!({"node": "pve2", "public_key": key, "ttl": 7200}), "must be from 60 to 3600"),
        (json!({"state": "absent"}), "requires the option \"id\""),
    ] {
        let msg = issue(args)["msg"].as_str().unwrap().to_owned();
        assert!(msg.contains(reason), "{reason}: {msg}");
    }
}

#[test]
fn shared_user_key_can_only_withdraw_the_admission_of_its_own_node() {
    let (member, joiner) = (member(), joiner());
    install_key(&joiner);
    connect(&joiner, &member);
    member.machine().online = Some(["pve1".to_owned()].into());
    assert_eq!(call(&joiner, sudo_args())["changed"], true);
    // pve2 is in the node list and is starting. Another node with the same SSH key claims that it was stopped.
    let conf_before = member.machine().read("/etc/pve/corosync.conf");
    let request = |node: &str, key: &str| {
        json!({"action": "withdraw", "cluster_name": "oracle", "node": node, "public_key": key, "is_stopped": true})
            .to_string()
    };
    let other_key = seal::sample_request(&host::Node::real(), "pve2").public_key;
    let refused = answer::respond_to_admin_request(&member.node(), &request("pve2", &other_key));
    assert!(
        refused.error.as_deref().unwrap_or_default().contains("this key did not request the admission of"),
        "{refused:?}"
    );
    assert_eq!(member.machine().read("/etc/pve/corosync.conf"), conf_before);
    let unknown_node = answer::respond_to_admin_request(&member.node(), &request("pve7", &other_key));
    assert!(unknown_node.ok, "{unknown_node:?}");
}
