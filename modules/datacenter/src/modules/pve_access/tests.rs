//! Tests of `pve_access` against a fake `pvesh` that maintains user.cfg and token.cfg like the real one.

use ansible_module::Invocation;
use fake::fixtures::{assert_unchanged, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, Machine, golden};
use host::Output;
use serde_json::{Map, Value, json};

use super::*;
use crate::modules::pve_access_info;

const EXISTING_USERS: &str = "user:root@pam:1:0:::::\nuser:jane@pve:1:0::::a person::\n";

fn edit(machine: &mut Machine, path: &str, removed: &str, added: &str) {
    let text = machine.read(path);
    let remaining = text.lines().filter(|line| removed.is_empty() || !line.contains(removed));
    machine.write(path, remaining.map(|line| format!("{line}\n")).collect::<String>() + added);
}

/// Emulates a `pvesh` call. Returns its error output, which is empty on success.
fn pvesh(machine: &mut Machine, verb: &str, path: &str, options: &[&str]) -> &'static str {
    let value = |key: &str| options.chunks(2).find(|pair| pair[0][2..] == *key).unwrap()[1];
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
            (String::new(), format!("acl:1:{}:{}:{}:\n", value("path"), value("users"), value("roles")))
        }
        ("create", ["users", user, "token", id]) => {
            edit(machine, access::SECRETS_FILE, "", &format!("{user}!{id} SECRET-{}\n", machine.calls.len()));
            (String::new(), format!("token:{user}!{id}:0:{}::\n", value("privsep")))
        }
        ("delete", ["users", user, "token", id]) => {
            edit(machine, access::SECRETS_FILE, &format!("{user}!{id} "), "");
            (format!(":{user}!{id}:"), String::new())
        }
        other => panic!("{other:?}"),
    };
    edit(machine, access::USERS_FILE, &removed, &added);
    ""
}

fn member() -> Fake {
    let fake = Fake::member("pve1", "10.88.0.11", &golden::file_in("05-single-node/files/corosync-conf-pve"));
    fake.write(access::USERS_FILE, EXISTING_USERS);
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
    assert_eq!(fake.machine().read(access::USERS_FILE), format!("{EXISTING_USERS}{created}"), "{result:?}");
    let audit_log = fake.machine().read("/var/log/pve-cluster-audit.jsonl");
    assert!(audit_log.contains("create token ansible@pve!api"), "{audit_log}");
    assert!(!format!("{result:?}{audit_log}").contains("SECRET"));
    assert_eq!(call(&fake, json!({}))["changed"], false);

    let reduced =
        call(&fake, json!({"logins": [{"name": "ansible", "purposes": [], "privileges": ["VM.Audit"]}]}));
    assert_eq!(reduced["did"], json!(["update role sddc-ansible"]));
    assert!(fake.machine().read(access::USERS_FILE).contains("role:sddc-ansible:VM.Audit:\n"));
}

#[test]
fn login_without_purposes_keeps_its_privileges_or_defaults_to_read() {
    let fake = member();
    call(&fake, json!({}));
    call(&fake, json!({"logins": [{"name": "ansible"}, {"name": "new"}], "rotate": ["ansible"]}));
    let users = fake.machine().read(access::USERS_FILE);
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
    assert_eq!(
        rotated["did"],
        json!(["revoke token ansible@pve!api", "create token ansible@pve!api"]),
        "{rotated:?}"
    );
    let new_secret = secret_of(&fake, "ansible", true);
    assert!(new_secret != old_secret && new_secret.as_str().unwrap().starts_with("SECRET-"));

    assert_eq!(call(&fake, json!({"revoke": ["ansible"]}))["names"], json!([]));
    assert_eq!(
        [access::USERS_FILE, access::SECRETS_FILE].map(|path| fake.machine().read(path)),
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
    edit(&mut fake.machine(), access::USERS_FILE, "", "group:ops:ansible@pve::\nacl:1:/vms:@ops:PVEAdmin:\n");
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
            assert!(kill_point > 9);
            break;
        }
        let result = call(&fake, overrides);
        assert!(result.get("failed").is_none(), "killed at {kill_point}: {result:?}");
        assert!(
            ["old", "new"].iter().all(|name| secret_of(&fake, name, true).to_string().contains("SECRET-"))
        );
        assert!(!fake.machine().read(access::USERS_FILE).contains("gone"), "killed at {kill_point}");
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
        result["warnings"][0].as_str().unwrap().starts_with("Python 3.13 and later reject"),
        "{result:?}"
    );
    assert!(result["usage"].as_str().unwrap().contains("# macOS ignores SSL_CERT_FILE"), "{result:?}");
}
