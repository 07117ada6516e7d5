//! Tests that a failed join restores the joining node exactly: the content, mode, owner and link target of every file.
//! The tests cover every method and the most critical moments, when the node is already in the cluster's node list and
//! its own database has been removed.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;

use super::credentials::{connect, issue, member};
use super::*;

/// Paths that a rollback deliberately leaves changed: the records of an operation, and PVE's own database backups.
const RECORDS: [&str; 6] = [
    "/var/lib/sddc-pve",
    "/run/sddc-pve",
    "/var/log",
    "/.pmxcfs",
    "/etc/pve/.members",
    "/var/lib/pve-cluster/backup",
];

fn collect_entries(fake: &Fake, dir: &Path, entries: &mut BTreeMap<String, String>) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let (path, meta) = (entry.path(), entry.path().symlink_metadata().unwrap());
        if RECORDS.iter().any(|record| path.starts_with(fake.path(record))) {
            continue;
        }
        let content = match (meta.is_symlink(), meta.is_dir()) {
            (true, _) => format!("-> {}", fs::read_link(&path).unwrap().display()),
            (_, true) => String::new(),
            _ => format!("{:?}", String::from_utf8_lossy(&fs::read(&path).unwrap())),
        };
        // The real pmxcfs enforces fixed modes for its files, but the fake does not.
        let has_fixed_mode = path.starts_with(fake.path("/etc/pve")) || meta.is_symlink();
        let mode = if has_fixed_mode { 0 } else { meta.mode() };
        entries
            .insert(path.display().to_string(), format!("{mode:o} {}:{} {content}", meta.uid(), meta.gid()));
        if meta.is_dir() {
            collect_entries(fake, &path, entries);
        }
    }
}

fn listing(fake: &Fake) -> BTreeMap<String, String> {
    let mut entries = BTreeMap::new();
    collect_entries(fake, &fake.path("/"), &mut entries);
    entries
}

fn assert_same(fake: &Fake, before: &BTreeMap<String, String>, context: &str) {
    let after = listing(fake);
    let paths = before.keys().chain(after.keys()).filter(|path| before.get(*path) != after.get(*path));
    let differing: Vec<_> = paths.map(|path| (path, before.get(path), after.get(path))).collect();
    assert!(differing.is_empty(), "{context}: {differing:#?}");
}

/// Creates every file that a join is designed to touch, each with a specific mode.
fn with_files(fake: &Fake) {
    let files = [
        ("/etc/corosync/uidgid.d/own", "uidgid {}\n", 0o640),
        ("/etc/ssh/sshd_config", "PermitRootLogin prohibit-password\n", 0o600),
        ("/etc/ssh/ssh_known_hosts", "other ssh-ed25519 AAAA\n", 0o644),
        ("/root/.ssh/known_hosts", "10.0.0.1 ssh-ed25519 AAAA\n", 0o600),
        ("/root/.ssh/config", "Ciphers aes128-ctr\n", 0o640),
        ("/root/.ssh/id_rsa", "private\n", 0o600),
        ("/etc/pve/priv/known_hosts", "pve2 ssh-ed25519 AAAA\n", 0o600),
        ("/etc/pve/pve-root-ca.pem", "its own authority\n", 0o640),
        ("/etc/pve/nodes/pve2/pve-ssl.key", "its own key\n", 0o640),
        ("/var/lib/pve-cluster/config.db", "SQLite format 3: its own\n", 0o600),
        ("/var/lib/pve-cluster/config.db-wal", "written ahead\n", 0o600),
    ];
    for (path, text, mode) in files {
        fake.write(path, text);
        fs::set_permissions(fake.path(path), fs::Permissions::from_mode(mode)).unwrap();
    }
    fs::create_dir_all(fake.path("/run")).unwrap();
    symlink("known_hosts", fake.path("/root/.ssh/known_hosts.old")).unwrap();
}

/// Returns a joining node that has not been admitted yet, and the arguments for its join with the given method.
fn prepare_join(method: &str) -> (Fake, Value) {
    let (member, joiner) = (member(), api_joiner());
    with_files(&joiner);
    let issue_encrypted = |kind: &str| {
        let requested = call(&joiner, json!({"cluster_name": "oracle", "state": "requested"}));
        issue(
            &member,
            json!({"type": kind, "node": "pve2", "public_key": requested["join_request"]["public_key"]}),
        )
    };
    let args_with = |extra_args: Value| {
        let mut args = json!({"cluster_name": "oracle", "links": [{"number": 0, "address": "10.88.0.12"}]});
        args.as_object_mut().unwrap().extend(extra_args.as_object().unwrap().clone());
        args
    };
    let args = match method {
        "brokered" => brokered_args(&joiner),
        "api" => api_args(),
        "expect" => {
            joiner.machine().peer_certificate = FINGERPRINT.into();
            args_with(
                json!({"method": "expect", "peer": "10.88.0.11", "fingerprint": FINGERPRINT, "password": PASSWORD}),
            )
        }
        "ticket" => {
            args_with(json!({"method": "ticket", "credential": issue_encrypted("ticket")["credential"],
                                "peer": "10.88.0.11", "fingerprint": FINGERPRINT}))
        }
        "token" => {
            connect(&joiner, &member);
            args_with(json!({"method": "token", "token": issue(&member, json!({}))["join_string"]}))
        }
        "ssh" => {
            connect(&joiner, &member);
            args_with(
                json!({"method": "ssh", "credential": issue_encrypted("ssh_key")["credential"], "peer": "10.88.0.11",
                        "host_keys": [ssh::HOST_KEY]}),
            )
        }
        _ => unreachable!("{method}"),
    };
    (joiner, args)
}

const METHODS: [&str; 6] = ["brokered", "api", "expect", "ticket", "token", "ssh"];

#[test]
fn every_method_restores_the_node_exactly_when_there_is_no_quorum() {
    for method in METHODS {
        let (joiner, args) = prepare_join(method);
        let before = listing(&joiner);
        joiner.machine().online = Some(std::collections::BTreeSet::new());
        let result = call(&joiner, args);
        assert_eq!(result["rolled_back"], true, "{method}: {result:?}");
        assert_same(&joiner, &before, method);
        let snapshots = joiner.node().list("/var/lib/sddc-pve/snapshots").unwrap();
        assert!(snapshots.is_empty(), "{method} leaves a copy of the keys behind: {snapshots:?}");
    }
}

#[test]
fn every_method_restores_the_node_after_a_kill_at_any_command_and_a_failed_rerun() {
    METHODS.into_iter().for_each(assert_restored_after_any_kill);
}

fn assert_restored_after_any_kill(method: &str) {
    for number in 1.. {
        let (joiner, mut args) = prepare_join(method);
        // The timeout is short because each run polls for quorum until it expires.
        args["timeout"] = json!(5);
        let before = listing(&joiner);
        joiner.machine().online = Some(std::collections::BTreeSet::new());
        let finished =
            killed_at(&joiner, number, |node| run_module(run, node, &invocation(&MODULE, args.clone())))
                .is_some();
        // The next run rolls the join back, and then its own join fails too.
        let result = call(&joiner, args);
        let context = format!("{method}, killed at command {number}: {:?}", result["msg"]);
        assert_same(&joiner, &before, &context);
        if finished {
            assert!(number > 3, "{method}: the join was killed at only {number} commands");
            assert!(context.contains("to have quorum"), "{context}");
            return;
        }
    }
}

#[test]
fn sigterm_rolls_back_immediately_or_on_the_next_run_if_the_node_is_shutting_down() {
    for is_shutting_down in [false, true] {
        let fake = joiner();
        let args = brokered_args(&fake);
        let before = state(&fake);
        fake.on(move |machine, cmd| {
            if cmd.line() == "systemctl start corosync" {
                machine.is_terminating = true;
            }
            let is_state_query = is_shutting_down && cmd.line() == "systemctl is-system-running";
            let stdout = "stopping\n".to_owned();
            is_state_query.then_some(Ok(host::Output { code: Some(1), stdout, stderr: String::new() }))
        });
        let result = call(&fake, args);
        let msg = result["msg"].as_str().unwrap();
        assert!(msg.contains("it was stopped (SIGTERM)"), "{msg}");
        if is_shutting_down {
            assert!(operation::unfinished(&fake.node()).unwrap().is_some());
            fake.machine().online = Some(std::collections::BTreeSet::new());
            // Another SIGTERM during the recovery leaves the operation unfinished.
            let next_args = json!({"cluster_name": "oracle", "material": "x"});
            assert!(call(&fake, next_args.clone())["msg"].to_string().contains("SIGTERM"));
            assert!(operation::unfinished(&fake.node()).unwrap().is_some());
            fake.machine().is_terminating = false;
            assert!(call(&fake, next_args)["warnings"].to_string().contains("this node was restored first"));
        } else {
            assert_eq!(result["rolled_back"], true, "{result:?}");
        }
        assert_unchanged(&fake, &before);
        assert!(!fake.machine().is_active("corosync.service"));
    }
}

#[test]
fn node_that_kept_using_its_own_database_keeps_its_guests_and_stops_voting() {
    let fake = joiner();
    let args = brokered_args(&fake);
    let mut is_first = true;
    fake.on(move |_, cmd| {
        assert!(cmd.line() != "systemctl stop pve-cluster" || !std::mem::take(&mut is_first), "killed");
        None
    });
    let killed = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| call(&fake, args.clone())));
    assert!(killed.is_err() && fake.machine().is_active("corosync.service"));
    fake.machine().put_guest(100, "qemu", "pve2", "memory: 512\n");
    let result = call(&fake, args);
    assert!(result["msg"].to_string().contains("this node has guests (100)"), "{result:?}");
    let warnings = result["warnings"].to_string();
    assert!(
        warnings.contains("its corosync was stopped") && !warnings.contains("remain in place"),
        "{warnings}"
    );
    assert!(warnings.contains("sddc.pve.site -e pve_join_with_guests=pve2"), "{warnings}");
    assert!(!fake.machine().is_active("corosync.service") && !fake.path("/etc/corosync/authkey").exists());
    assert!(fake.path("/etc/pve/nodes/pve2/qemu-server/100.conf").exists());
}

#[test]
fn no_certificates_are_created_while_only_joining_nodes_form_the_quorum() {
    let fake = joiner();
    let args = brokered_args(&fake);
    fake.on(|machine, cmd| {
        if cmd.line() == "systemctl start pve-cluster" {
            machine.cluster_files.retain(|path, _| !path.ends_with("pve-root-ca.pem"));
        }
        None
    });
    let result = call(&fake, args);
    assert!(result["msg"].to_string().contains("/etc/pve/pve-root-ca.pem is missing"), "{result:?}");
    assert!(result["msg"].to_string().contains("restore the CA"), "{result:?}");
    assert!(!fake.calls().iter().any(|call| call.starts_with("pvecm")));
}

#[test]
fn rollback_is_not_interrupted_by_sigterm() {
    let fake = joiner();
    let args = brokered_args(&fake);
    let before = state(&fake);
    fake.machine().online = Some(std::collections::BTreeSet::new());
    fake.on(|machine, cmd| {
        machine.is_terminating |= cmd.line() == "systemctl stop corosync pve-cluster";
        None
    });
    let result = call(&fake, args);
    assert_eq!(result["rolled_back"], true, "{result:?}");
    assert_unchanged(&fake, &before);
}

/// Kills a join at the given command. Returns the node if it was a member by then, and whether the join finished before
/// the kill.
fn interrupted_join(is_api: bool, number: usize) -> (Option<Fake>, bool) {
    let fake = if is_api { api_joiner() } else { joiner() };
    let args = if is_api { api_args() } else { brokered_args(&fake) };
    let finished =
        killed_at(&fake, number, |node| run_module(run, node, &invocation(&MODULE, args))).is_some();
    let interrupted = operation::unfinished(&fake.node()).unwrap();
    let was_member = interrupted.is_some_and(|journal| journal.marks.contains_key("member"));
    (was_member.then_some(fake), finished)
}

#[test]
fn join_that_has_discarded_its_snapshot_is_not_reported_as_rolled_back() {
    let fake = (1..).find_map(|number| interrupted_join(false, number).0).unwrap();
    let journal = operation::unfinished(&fake.node()).unwrap().unwrap();
    operation::snapshot::discard(&fake.node(), &journal.id).unwrap();
    fake.on(|_, cmd| {
        cmd.line()
            .starts_with("pvecm updatecerts")
            .then(|| Err(host::RunError::NotFound { program: "pvecm".into() }))
    });
    call(&fake, json!({"cluster_name": "oracle", "state": "recovered"}));
    assert_eq!(operation::Journal::all(&fake.node()).unwrap()[0].state, operation::State::Failed);
}

#[test]
fn interrupted_join_is_not_rolled_back_on_a_member_without_quorum() {
    for is_api in [false, true] {
        let mut refusal_count = 0;
        for number in 1.. {
            let (interrupted, finished) = interrupted_join(is_api, number);
            if let Some(fake) = interrupted {
                refusal_count += 1;
                fake.machine().online = Some(std::collections::BTreeSet::new());
                let before = state(&fake);
                let rerun = || call(&fake, json!({"cluster_name": "oracle", "material": "x"}));
                let result = rerun();
                let msg = result["msg"].as_str().unwrap();
                assert!(msg.contains("start the other members, and run again"), "command {number}: {msg}");
                assert_unchanged(&fake, &before);
                fake.machine().online = None;
                let result = rerun();
                assert_eq!(result["cluster"], "oracle", "killed at command {number}: {result:?}");
            }
            if finished {
                break;
            }
        }
        assert!(refusal_count > 0, "api {is_api}");
    }
}

#[test]
fn interrupted_join_allows_a_reset_only_for_the_same_cluster_and_without_guests() {
    let fake = (1..).find_map(|number| interrupted_join(false, number).0).unwrap();
    fake.machine().online = Some(std::collections::BTreeSet::new());
    let recover = |cluster: &str| {
        let timeout = std::time::Duration::from_secs(60);
        let target = crate::separation::reset_target("pve2", cluster);
        operation::recover_previous(&fake.node(), "reset", &target, timeout, false)
    };
    let empty_vmlist = r#"{"ids": {}}"#;
    fake.write("/etc/pve/.vmlist", empty_vmlist);
    let before = state(&fake);
    assert!(recover("another").is_err());
    fake.write("/etc/pve/.vmlist", r#"{"ids": {"107": {"node": "pve2", "type": "qemu", "version": 1}}}"#);
    assert!(recover("oracle").is_err());
    fake.write("/etc/pve/.vmlist", empty_vmlist);
    assert_unchanged(&fake, &before);
    recover("oracle").unwrap();
    assert!(!fake.path("/etc/pve/corosync.conf").exists());
    let backups = fake.node().list("/var/lib/pve-cluster/backup").unwrap();
    assert!(
        backups.iter().any(|name| name.ends_with(".db")),
        "the cluster's database was not backed up: {backups:?}"
    );
}
