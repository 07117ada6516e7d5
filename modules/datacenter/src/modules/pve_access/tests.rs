//! Tests of `pve_access` against a fake `pvesh` that maintains user.cfg and token.cfg like the real one.

use ansible_module::Invocation;
use fake::fixtures::{assert_unchanged, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, Machine, golden};
use formats::user_config;
use host::Output;
use serde_json::{Map, Value, json};

use super::*;
use crate::modules::pve_access_info;

const EXISTING_USERS: &str = "user:root@pam:1:0:::::\nuser:jane@pve:1:0::::a person::\n";

/// Puts `added` in place of the lines that contain `removed`, or at the end. Later lines may depend on it.
fn edit(machine: &mut Machine, path: &str, removed: &str, added: &str) {
    let text = machine.read(path);
    let is_kept = |line: &&str| removed.is_empty() || !line.contains(removed);
    let mut lines: Vec<_> = text.split_inclusive('\n').filter(is_kept).collect();
    lines.insert(text.split_inclusive('\n').take_while(is_kept).count(), added);
    machine.write(path, lines.concat());
}

/// Emulates a `pvesh` call. Returns its error output, which is empty on success.
fn pvesh(machine: &mut Machine, verb: &str, path: &str, options: &[&str]) -> &'static str {
    let value = |key: &str| options.chunks(2).find(|pair| pair[0][2..] == *key).unwrap()[1];
    let has = |key: &str| options.chunks(2).any(|pair| pair[0][2..] == *key);
    let token_line = |id: &str| {
        let expire = if has("expire") { value("expire") } else { "0" };
        format!("token:{id}:{expire}:{}::\n", value("privsep"))
    };
    let (removed, added) = match (verb, &path.split('/').collect::<Vec<_>>()[2..]) {
        (_, ["roles", ..]) if options.concat().contains("VM.Monitor") => {
            return "400 Parameter verification failed.\nprivs: invalid format - invalid privilege 'VM.Monitor'\n\npvesh create <api_path>\n";
        }
        ("create", ["roles"]) => (String::new(), format!("role:{}:{}:\n", value("roleid"), value("privs"))),
        ("set", ["roles", id]) => (format!("role:{id}:"), format!("role:{id}:{}:\n", value("privs"))),
        ("delete", ["roles" | "users", id]) => (format!(":{id}:"), String::new()),
        ("create", ["users"]) => {
            (String::new(), format!("user:{}:1:0::::{}::\n", value("userid"), value("comment")))
        }
        ("set", ["acl"]) => {
            let grantee = value(if has("tokens") { "tokens" } else { "users" });
            (String::new(), format!("acl:1:{}:{grantee}:{}:\n", value("path"), value("roles")))
        }
        ("create", ["users", user, "token", id]) => {
            edit(machine, access::SECRETS_FILE, "", &format!("{user}!{id} SECRET-{}\n", machine.calls.len()));
            (String::new(), token_line(&format!("{user}!{id}")))
        }
        ("set", ["users", user, "token", id]) => {
            let (id, secret) = (format!("{user}!{id}"), format!("SECRET-{}", machine.calls.len()));
            if has("regenerate") {
                edit(machine, access::SECRETS_FILE, &format!("{id} "), &format!("{id} {secret}\n"));
            }
            (format!("token:{id}:"), token_line(&id))
        }
        ("delete", ["users", user, "token", id]) => {
            edit(machine, access::SECRETS_FILE, &format!("{user}!{id} "), "");
            (format!(":{user}!{id}:"), String::new())
        }
        other => panic!("{other:?}"),
    };
    edit(machine, user_config::PATH, &removed, &added);
    ""
}

fn member() -> Fake {
    let fake = Fake::member("pve1", "10.88.0.11", &golden::file_in("05-single-node/files/corosync-conf-pve"));
    fake.write(user_config::PATH, EXISTING_USERS);
    fake.write(access::SECRETS_FILE, "");
    fake.on(|machine, cmd| {
        let args: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
        let [_, "pvesh", verb, path, options @ ..] = args.as_slice() else { return None };
        let stderr = pvesh(machine, verb, path, options).to_owned();
        Some(Ok(Output { code: Some(0), stdout: String::new(), stderr }))
    });
    // Running any command makes the fake pmxcfs derive its state from the files.
    let _ = gather(&fake.node(), Duration::from_secs(1));
    fake
}

fn invocation_with(overrides: Value) -> Invocation {
    let mut args =
        json!({"cluster_name": "oracle", "logins": [{"name": "ansible", "purposes": ["storages"]}]});
    args.as_object_mut().unwrap().extend(overrides.as_object().unwrap().clone());
    invocation(&MODULE, args)
}

fn call(fake: &Fake, overrides: Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation_with(overrides)))
}

fn secret_of(fake: &Fake, name: &str, no_log: bool) -> Value {
    let mut call =
        invocation(&pve_access_info::MODULE, json!({"cluster_name": "oracle", "secrets_of": [name]}));
    call.no_log = no_log;
    let result = fields(
        pve_access_info::ensure_no_log(&call)
            .and_then(|()| run_module(pve_access_info::run, &fake.node(), &call)),
    );
    result.get("secrets").map_or(&result["msg"], |secrets| &secrets[name]).clone()
}

#[test]
fn login_is_created_once_with_only_the_privileges_of_its_purpose() {
    let fake = member();
    let before = state(&fake);
    let predicted =
        run_module(run, &fake.node(), &with_check_mode(invocation_with(json!({})), true)).unwrap();
    assert!(predicted.changed && predicted.diff.len() == 1);
    assert_unchanged(&fake, &before);

    let result = call(&fake, json!({}));
    let created = "role:sddc-ansible:Datastore.Allocate,Datastore.Audit:\nuser:ansible@pve:1:0::::Login of a tool by sddc.pve::\n\
                acl:1:/:ansible@pve:sddc-ansible:\ntoken:ansible@pve!api:0:0::\n";
    assert_eq!(fake.machine().read(user_config::PATH), format!("{EXISTING_USERS}{created}"), "{result:?}");
    let audit_log = fake.machine().read("/var/log/pve-cluster-audit.jsonl");
    assert!(audit_log.contains("create token ansible@pve!api"), "{audit_log}");
    assert!(!format!("{result:?}{audit_log}").contains("SECRET"));
    assert_eq!(call(&fake, json!({}))["changed"], false);

    let reduced =
        call(&fake, json!({"logins": [{"name": "ansible", "purposes": [], "privileges": ["VM.Audit"]}]}));
    assert_eq!(reduced["did"], json!(["update role sddc-ansible"]));
    assert!(fake.machine().read(user_config::PATH).contains("role:sddc-ansible:VM.Audit:\n"));
}

#[test]
fn login_without_purposes_keeps_its_privileges_or_defaults_to_read() {
    let fake = member();
    call(&fake, json!({}));
    call(&fake, json!({"logins": [{"name": "ansible"}, {"name": "new"}], "rotate": ["ansible"]}));
    let users = fake.machine().read(user_config::PATH);
    assert!(users.contains("role:sddc-ansible:Datastore.Allocate,Datastore.Audit:\n"), "{users}");
    assert!(users.contains("role:sddc-new:Datastore.Audit,Mapping.Audit,"), "{users}");
}

#[test]
fn secrets_are_returned_only_with_no_log_and_only_for_managed_logins() {
    let fake = member();
    call(&fake, json!({}));
    assert!(secret_of(&fake, "ansible", true).as_str().unwrap().starts_with("SECRET-"));
    assert_eq!(
        secret_of(&fake, "ansible", false),
        "the result would contain secrets: set no_log: true on the task"
    );
    pvesh(&mut fake.machine(), "create", "/access/users/jane@pve/token/api", &["--privsep", "0"]);
    assert_eq!(secret_of(&fake, "jane", true), "the cluster has no login \"jane\" with an API token");
}

#[test]
fn rotation_changes_the_secret_and_revocation_removes_everything() {
    let fake = member();
    call(&fake, json!({}));
    let old_secret = secret_of(&fake, "ansible", true);
    let rotated = call(&fake, json!({"rotate": ["ansible"]}));
    assert_eq!(rotated["did"], json!(["replace the secret of token ansible@pve!api"]), "{rotated:?}");
    let new_secret = secret_of(&fake, "ansible", true);
    let groups: Vec<_> = new_secret.as_str().unwrap().split('-').map(str::len).collect();
    assert!(new_secret != old_secret && groups == [8, 4, 4, 4, 12], "{new_secret}");

    assert_eq!(call(&fake, json!({"revoke": ["ansible"]}))["names"], json!([]));
    assert_eq!(
        [user_config::PATH, access::SECRETS_FILE].map(|path| fake.machine().read(path)),
        [EXISTING_USERS, ""]
    );
    let rerun = call(&fake, json!({"revoke": ["ansible"]}));
    assert_eq!(
        rerun["warnings"],
        json!(["cannot revoke login \"ansible\" because it does not exist (existing logins: none)"])
    );
}

#[test]
fn invalid_requests_fail_without_changes() {
    for (overrides, expected) in [
        (
            json!({"logins": [{"name": "jane"}]}),
            "user jane@pve already exists and is not managed by sddc.pve",
        ),
        (json!({"revoke": ["jane"]}), "user jane@pve already exists and is not managed by sddc.pve"),
        (json!({"revoke": ["../a"]}), "\"../a\" is not a valid login name"),
        (json!({"logins": [{"name": "a"}, {"name": "a"}]}), "specified more than once"),
        (json!({"logins": [{"name": "a", "purposes": []}]}), "has no purpose"),
        (json!({"logins": [{"name": "a", "privileges": ["VM.Audit VM.Clone"]}]}), "is not a privilege"),
        (json!({"rotate": ["ansibel"]}), "\"ansibel\" cannot be rotated"),
        (json!({"cluster_name": "other"}), "this node is in cluster \"oracle\", not in \"other\""),
        (
            json!({"logins": [{"name": "a", "privileges": ["VM.Monitor"]}]}),
            "Proxmox VE failed to create role sddc-a: privs: invalid format - invalid privilege 'VM.Monitor'",
        ),
    ] {
        let fake = member();
        let before = state(&fake);
        let result = call(&fake, overrides);
        assert!(result["failed"] == true && result["msg"].as_str().unwrap().contains(expected), "{result:?}");
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn manually_granted_permissions_are_preserved_with_a_warning() {
    let fake = member();
    call(&fake, json!({}));
    edit(&mut fake.machine(), user_config::PATH, "", "group:ops:ansible@pve::\nacl:1:/vms:@ops:PVEAdmin:\n");
    let result = call(&fake, json!({}));
    let warning = "ansible@pve has more permissions than its purposes require: it also has PVEAdmin on /vms";
    assert_eq!((&result["changed"], &result["warnings"]), (&json!(false), &json!([warning])));
}

#[test]
fn usage_snippets_refer_to_the_files_and_quote_their_paths() {
    let logins = json!([{"name": "ansible"}, {"name": "opentofu"}, {"name": "ci", "tool": "packer"}]);
    let result =
        call(&member(), json!({"logins": logins, "directory": "/home/o'neil/", "api_host": "fd00::1"}));
    let usage = r#"# ansible: add this to a play that uses community.proxmox
module_defaults:
  group/community.proxmox.proxmox:
    api_host: "[fd00::1]"
    api_user: ansible@pve
    api_token_id: api
    api_token_secret: "{{ lookup('ansible.builtin.file', \"/home/o'neil/ansible.token\") }}"
    validate_certs: true
    ca_path: "/home/o'neil/authority.pem"

# opentofu: paste this into the shell that runs OpenTofu or Terraform with the bpg/proxmox provider
export PROXMOX_VE_ENDPOINT='https://[fd00::1]:8006/'
export PROXMOX_VE_API_TOKEN='opentofu@pve!api='"$(cat '/home/o'\''neil/opentofu.token')"
export SSL_CERT_FILE='/home/o'\''neil/authority.pem'
# macOS ignores SSL_CERT_FILE: open the file in Keychain Access instead, and trust it for SSL.

# ci: paste this into the shell that runs Packer
export PROXMOX_URL='https://[fd00::1]:8006/api2/json'
export PROXMOX_USERNAME='ci@pve!api'
export PROXMOX_TOKEN="$(cat '/home/o'\''neil/ci.token')"
export SSL_CERT_FILE='/home/o'\''neil/authority.pem'
# macOS ignores SSL_CERT_FILE: open the file in Keychain Access instead, and trust it for SSL.
"#;
    assert_eq!(result["usage"], usage);
}

#[test]
fn rerun_after_a_kill_at_any_command_produces_working_logins() {
    for kill_point in 1.. {
        let fake = member();
        call(&fake, json!({"logins": [{"name": "old"}, {"name": "gone"}]}));
        let overrides =
            json!({"logins": [{"name": "old"}, {"name": "new"}], "rotate": ["old"], "revoke": ["gone"]});
        if killed_at(&fake, kill_point, |node| run_module(run, node, &invocation_with(overrides.clone())))
            .is_some()
        {
            assert!(kill_point > 7);
            break;
        }
        assert!(Config::read(&fake.node()).unwrap().secret("old").is_ok(), "killed at {kill_point}");
        let result = call(&fake, overrides);
        assert!(result.get("failed").is_none(), "killed at {kill_point}: {result:?}");
        assert!(["old", "new"].iter().all(|name| Config::read(&fake.node()).unwrap().secret(name).is_ok()));
        assert!(!fake.machine().read(user_config::PATH).contains("gone"), "killed at {kill_point}");
    }
}

#[test]
fn ca_without_key_usage_causes_a_warning_with_a_remedy() {
    let fake = member();
    fake.write(
        "/etc/pve/pve-root-ca.pem",
        include_str!("../../../../base/fake/samples/certificates/authority.pem"),
    );
    let result = call(&fake, json!({"logins": [{"name": "packer"}]}));
    assert!(
        result["warnings"][0]
            .as_str()
            .unwrap()
            .starts_with("community.proxmox on Python 3.13 or later rejects"),
        "{result:?}"
    );
    assert!(result["warnings"].to_string().contains("update the nodes to pve-cluster 9.1.8"), "{result:?}");
    assert!(result["usage"].as_str().unwrap().contains("# macOS ignores SSL_CERT_FILE"), "{result:?}");
}

const DAY: u64 = 24 * 3600;

/// Returns a member with Proxmox VE 9.3 and a login that was created before the policy was set.
fn member_with_policy(policy: &str) -> Fake {
    let fake = member();
    fake.write(
        "/var/lib/dpkg/status",
        "Package: pve-manager\nStatus: install ok installed\nVersion: 9.3.1\n",
    );
    call(&fake, json!({}));
    fake.write("/etc/pve/datacenter.cfg", format!("keyboard: de\ntoken-policy: {policy}\n"));
    fake
}

/// Returns the whole days until a login's token expires, and whether the token has privilege separation.
fn token_settings(fake: &Fake, name: &str) -> (Option<u64>, bool) {
    let token = Config::read(&fake.node()).unwrap().users.tokens[&access::token(name)];
    let days = token.expires.map(|time| (time - unix_seconds(&fake.node())).div_ceil(DAY));
    (days, token.has_separate_privileges)
}

fn set_expiry(fake: &Fake, time: u64) {
    let line = format!("token:ansible@pve!api:{time}:0::\n");
    edit(&mut fake.machine(), user_config::PATH, "token:ansible@pve!api", &line);
}

#[test]
fn rotation_without_the_api_keeps_the_secrets_of_other_tokens() {
    let fake = member();
    call(&fake, json!({}));
    edit(&mut fake.machine(), access::SECRETS_FILE, "", "ansible@pve!api2 kept\n");
    set_expiry(&fake, 1);
    let result = call(&fake, json!({"rotate": ["ansible"]}));
    let secrets = fake.machine().read(access::SECRETS_FILE);
    assert!(secrets.starts_with("ansible@pve!api2 kept\nansible@pve!api ") && !secrets.contains("SECRET"));
    assert_eq!(token_settings(&fake, "ansible"), (None, false), "{result:?}");
    assert!(!fake.calls().iter().any(|line| line.contains("delete") || line.contains("regenerate")));
}

#[test]
fn refused_rotation_keeps_the_old_secret() {
    let fake = member_with_policy("rule-of-a-later-release=1");
    let old_secret = secret_of(&fake, "ansible", true);
    fake.on(|_, cmd| {
        let refusal = Output { code: Some(255), stdout: String::new(), stderr: "against policy".to_owned() };
        (cmd.line().contains("/token/") && !cmd.line().contains("delete")).then_some(Ok(refusal))
    });
    let result = call(&fake, json!({"rotate": ["ansible"]}));
    assert!(result["msg"].to_string().contains("against policy"), "{result:?}");
    assert_eq!(secret_of(&fake, "ansible", true), old_secret);
}

#[test]
fn new_and_rotated_tokens_comply_with_the_policy() {
    for (policy, expected) in [
        ("require-expiry=0", (None, false)),
        ("require-expiry=yes", (Some(365), false)),
        ("max-lifetime=2592000,require-privilege-separation=1", (Some(30), true)),
    ] {
        let fake = member_with_policy(policy);
        assert_eq!(call(&fake, json!({}))["changed"], false, "{policy}");
        let logins = json!([{"name": "ansible"}, {"name": "new"}]);
        let result = call(&fake, json!({"logins": logins, "rotate": ["ansible"]}));
        for name in ["ansible", "new"] {
            assert_eq!(token_settings(&fake, name), expected, "{policy}: {result:?}");
            let grant = format!("acl:1:/:{name}@pve!api:sddc-{name}:");
            assert_eq!(fake.machine().read(user_config::PATH).contains(&grant), expected.1, "{policy}");
        }
        assert_eq!(call(&fake, json!({"logins": logins}))["changed"], false, "{policy}");
        let result = call(&fake, json!({"revoke": ["ansible", "new"]}));
        assert_eq!(fake.machine().read(user_config::PATH), EXISTING_USERS, "{result:?}");
    }
}

#[test]
fn rotation_extends_the_lifetime_only_if_the_policy_allows_it() {
    let fixed = "max-lifetime=2592000,disallow-expiry-extension=1";
    for (policy, remedy, days) in [
        (format!("{fixed},allow-extension-on-regenerate=1"), "pve_access_rotate=ansible", 30),
        (fixed.to_owned(), "pve_access_revoke=ansible", 2),
    ] {
        let fake = member_with_policy(&policy);
        set_expiry(&fake, unix_seconds(&fake.node()) + 2 * DAY);
        let warnings = call(&fake, json!({}))["warnings"].to_string();
        assert!(
            warnings.contains("token ansible@pve!api expires at") && warnings.contains(remedy),
            "{warnings}"
        );
        assert_eq!(call(&fake, json!({"rotate": ["ansible"]})).get("failed"), None);
        assert_eq!(token_settings(&fake, "ansible"), (Some(days), false));
    }
    let fake = member_with_policy(fixed);
    set_expiry(&fake, 1);
    let before = state(&fake);
    let result = call(&fake, json!({"rotate": ["ansible"]}));
    assert!(result["msg"].to_string().contains("does not allow a later expiry date: run"), "{result:?}");
    assert_unchanged(&fake, &before);
}
