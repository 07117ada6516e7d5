//! Tests the reset on a fake node: idempotence, check mode, recovery from interruptions, what remains afterwards, and
//! the checks that prevent a reset.

use fake::fixtures::{CONTROLLER_KEY, assert_unchanged, fresh_node, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, read_tree, run_module};
use fake::{Fake, golden};
use operation::Journal;
use serde_json::{Value, json};

use super::*;

const THREE_NODE_CONF: &str = "12-three-nodes/pve1-files/corosync-conf-pve";

/// The authorized_keys entry that lets the holder of a join token request a join.
const TOKEN_KEY: &str = "restrict,command=\"/usr/local/lib/sddc-pve/0.1.0/pve __token k3x9mqp2ab\" ssh-ed25519 AAAAtoken sddc-pve-token-k3x9mqp2ab";

fn args() -> Value {
    json!({ "confirm": "oracle", "scope": "cluster" })
}

fn call(fake: &Fake, args: Value) -> serde_json::Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
}

/// Returns pve1 of a three-node cluster, with files and keys from the other nodes.
fn member() -> Fake {
    let fake = Fake::member("pve1", "10.88.0.11", &golden::file_in(THREE_NODE_CONF));
    fake.write("/etc/ssh/sshd_config", "PermitRootLogin yes\n");
    fake.write("/root/.ssh/id_rsa.pub", "ssh-rsa AAAApve1 root@pve1\n");
    fake.write(
        "/etc/pve/priv/authorized_keys",
        format!("ssh-rsa AAAApve1 root@pve1\nssh-rsa AAAApve2 root@pve2\n{CONTROLLER_KEY}\n{TOKEN_KEY}\n"),
    );
    fake.write("/etc/pve/priv/sddc-pve/tokens/k3x9mqp2ab/token.json", "{}");
    fake.write("/etc/pve/priv/known_hosts", "pve1 ssh-rsa A\n10.88.0.12 ssh-rsa B\npve3 ssh-rsa C\n");
    fake.write("/etc/pve/nodes/pve2/pve-ssl.pem", "of pve2");
    fake.write("/etc/pve/priv/authkey.key", "the cluster's");
    fake.write("/etc/pve/cluster-id", "abcdefghijklmnopqrst\n");
    fake.write("/var/lib/corosync/ringid_1", "1");
    let (keys, link) = ("/etc/pve/priv/authorized_keys", fake.path("/root/.ssh/authorized_keys"));
    std::os::unix::fs::symlink(keys, link).unwrap();
    fake
}

#[test]
fn a_stale_lock_on_the_ticket_key_does_not_stop_the_reset() {
    let fake = member();
    let lock = fake.path("/etc/pve/priv/lock/authkey");
    std::fs::create_dir_all(&lock).unwrap();
    fake.on(move |_, cmd| {
        let stderr = "cfs-lock 'authkey' error: got lock request timeout\n".to_owned();
        (cmd.line().starts_with("pvecm updatecerts") && lock.exists()).then_some(Ok(host::Output {
            code: Some(0),
            stdout: String::new(),
            stderr,
        }))
    });
    let result = call(&fake, args());
    assert_eq!(result.get("failed"), None, "{result:?}");
    assert_eq!(fake.calls().iter().filter(|line| line.starts_with("pvecm updatecerts")).count(), 2);
}

#[test]
fn the_first_run_separates_the_node_and_the_second_changes_nothing() {
    let fake = member();
    let first = call(&fake, args());
    assert_eq!(first["msg"], "node \"pve1\" left cluster \"oracle\" and can join again", "{first:?}");
    for removed_path in [
        "/etc/pve/corosync.conf",
        "/etc/corosync/corosync.conf",
        "/etc/corosync/authkey",
        "/etc/pve/nodes/pve2",
        "/etc/pve/cluster-id",
        "/etc/pve/priv/authkey.key",
        "/etc/pve/priv/sddc-pve/tokens",
        "/var/lib/corosync/ringid_1",
    ] {
        assert!(!fake.node().exists(removed_path), "{removed_path}");
    }
    let machine = fake.machine();
    assert_eq!(machine.read("/etc/pve/priv/known_hosts"), "pve1 ssh-rsa A\n");
    let keys = format!("ssh-rsa AAAApve1 root@pve1\n{CONTROLLER_KEY}\n");
    assert_eq!(machine.read("/etc/pve/priv/authorized_keys"), keys);
    assert_eq!(machine.read("/root/.ssh/authorized_keys2"), format!("{CONTROLLER_KEY}\n"));
    assert_eq!(machine.read(first["copy"].as_str().unwrap()), "a copy");
    drop(machine);
    let after = state(&fake);
    let second = call(&fake, args());
    assert_eq!(second["changed"], false, "{second:?}");
    assert_unchanged(&fake, &after);
}

#[test]
fn only_the_ten_newest_backup_copies_are_kept() {
    let fake = member();
    for second in 10..22 {
        fake.write(&format!("/var/lib/sddc-pve/resets/10000000{second}-000-reset-1.tar.gz"), "older");
    }
    let backup_path = call(&fake, args())["copy"].as_str().unwrap().to_owned();
    let backups = fake.node().list("/var/lib/sddc-pve/resets").unwrap();
    assert_eq!((backups.len(), backups[0].as_str()), (10, "1000000013-000-reset-1.tar.gz"), "{backups:?}");
    assert!(backup_path.ends_with(&backups[9]), "{backups:?}");
}

#[test]
fn check_mode_shows_what_would_be_removed_and_changes_nothing() {
    let fake = member();
    let before = read_tree(&fake.path("/"));
    let outcome = run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args()), true)).unwrap();
    assert!(outcome.changed && outcome.diff[0].before.as_ref().unwrap().as_str().unwrap().contains("pve3"));
    assert!(outcome.diff[1].after.as_ref().unwrap().as_str().unwrap().contains("gets a new CA"));
    assert_eq!(read_tree(&fake.path("/")), before);
}

#[test]
fn a_rerun_finishes_the_reset_after_a_kill_at_any_command() {
    for number in 1.. {
        let fake = member();
        let has_completed =
            killed_at(&fake, number, |node| run_module(run, node, &invocation(&MODULE, args()))).is_some();
        let rerun = call(&fake, args());
        assert!(!rerun.contains_key("failed"), "killed at command {number}: {rerun:?}");
        let facts = observe::gather::gather(&fake.node(), std::time::Duration::from_secs(1));
        assert_eq!(facts.state, formats::facts::ClusterState::Standalone, "killed at command {number}");
        assert_eq!(call(&fake, args())["changed"], false);
        if has_completed {
            assert!(number > 5, "only {number} kill points were tested");
            break;
        }
    }
}

#[test]
fn a_failed_reset_is_retried_even_if_the_node_has_no_cluster_leftovers() {
    let fake = member();
    let is_broken = std::sync::Arc::new(std::sync::atomic::AtomicBool::new(true));
    let broken = is_broken.clone();
    fake.on(move |_, cmd| {
        let should_fail =
            cmd.line().starts_with("pvecm updatecerts") && broken.load(std::sync::atomic::Ordering::Relaxed);
        should_fail.then(|| Ok(host::Output { code: Some(0), ..host::Output::default() }))
    });
    let first = call(&fake, args());
    assert!(first["msg"].as_str().unwrap().contains("did not create a certificate"), "{first:?}");
    is_broken.store(false, std::sync::atomic::Ordering::Relaxed);
    let second = call(&fake, args());
    assert_eq!(second["msg"], "node \"pve1\" left cluster \"oracle\" and can join again", "{second:?}");
    assert!(fake.node().exists("/etc/pve/nodes/pve1/pve-ssl.pem"));
    assert_eq!(call(&fake, args())["changed"], false);
}

#[test]
fn the_separation_fails_if_the_configuration_reappears() {
    let fake = member();
    let conf = fake.machine().read("/etc/pve/corosync.conf");
    fake.on(move |machine, cmd| {
        if cmd.line() == "systemctl start pve-cluster" {
            machine.write("/etc/corosync/corosync.conf", &conf);
        }
        None
    });
    let result = call(&fake, args());
    let text = result["msg"].as_str().unwrap();
    assert!(text.contains("/etc/corosync/corosync.conf reappeared because the pmxcfs database"), "{text}");
}

#[test]
fn pmxcfs_is_restarted_even_if_a_file_cannot_be_removed() {
    let fake = member();
    // A directory in place of the file makes the removal fail.
    std::fs::remove_file(fake.path("/etc/pve/priv/authkey.key")).unwrap();
    fake.write("/etc/pve/priv/authkey.key/x", "");
    let result = call(&fake, args());
    assert!(result["msg"].as_str().unwrap().contains("authkey.key"), "{result:?}");
    assert!(fake.machine().is_active("pve-cluster.service"));
}

#[test]
fn cluster_data_is_kept_if_the_node_could_still_reconnect() {
    let fake = member();
    // A directory in place of the file makes the removal fail.
    std::fs::remove_file(fake.path("/etc/corosync/authkey")).unwrap();
    fake.write("/etc/corosync/authkey/x", "");
    let result = call(&fake, args());
    assert!(result["msg"].as_str().unwrap().contains("/etc/corosync/authkey"), "{result:?}");
    assert!(
        fake.path("/etc/pve/nodes/pve2/pve-ssl.pem").exists(),
        "pmxcfs would replicate the deletion to the other nodes"
    );
}

#[test]
fn a_rerun_finds_the_other_nodes_without_the_configuration() {
    let fake = member();
    std::fs::create_dir_all(fake.path("/etc/pve/priv/authkey.key.old/x")).unwrap();
    assert!(call(&fake, args()).contains_key("failed"));
    assert!(!fake.path("/etc/pve/corosync.conf").exists());
    std::fs::remove_dir_all(fake.path("/etc/pve/priv/authkey.key.old")).unwrap();
    fake.write("/etc/pve/nodes/pve2/pve-ssl.pem", "of pve2, which could not be removed");
    let rerun = call(&fake, args());
    assert!(!rerun.contains_key("failed"), "{rerun:?}");
    let read = |path: &str| fake.machine().read(path);
    let keys = [read("/etc/pve/priv/authorized_keys"), read("/root/.ssh/authorized_keys2")].concat();
    assert!(!keys.contains("root@pve2") && keys.contains(CONTROLLER_KEY), "{keys}");
    assert!(!fake.path("/etc/pve/nodes/pve2").exists());
}

#[test]
fn a_reset_stopped_by_sigterm_is_resumed_by_the_next_run() {
    let fake = member();
    let mut is_first = true;
    fake.on(move |machine, cmd| {
        machine.is_terminating |= is_first && cmd.line() == "systemctl stop pve-cluster corosync";
        is_first &= !machine.is_terminating;
        None
    });
    let result = call(&fake, args());
    assert!(result["msg"].as_str().unwrap().contains("SIGTERM"), "{result:?}");
    assert!(operation::unfinished(&fake.node()).unwrap().is_some());
    fake.machine().is_terminating = false;
    let rerun = call(&fake, args());
    assert!(!rerun.contains_key("failed"), "{rerun:?}");
    assert!(fake.machine().is_active("pve-cluster.service"));
    assert!(!fake.path("/etc/pve/corosync.conf").exists());
}

#[test]
fn another_operation_resumes_a_reset_only_if_the_separation_has_begun() {
    let mut case_counts = [0, 0];
    for number in 1.. {
        let fake = member();
        let has_completed =
            killed_at(&fake, number, |node| run_module(run, node, &invocation(&MODULE, args()))).is_some();
        let unfinished = operation::unfinished(&fake.node()).unwrap();
        if let Some(unfinished) = unfinished {
            let has_begun = unfinished.marks.contains_key("separating");
            case_counts[usize::from(has_begun)] += 1;
            let timeout = std::time::Duration::from_secs(60);
            operation::recover_previous(&fake.node(), "admit", "pve4 into \"oracle\"", timeout, false)
                .unwrap();
            let is_member = fake.path("/etc/pve/corosync.conf").exists();
            assert_eq!(is_member, !has_begun, "killed at command {number}");
        }
        if has_completed {
            break;
        }
    }
    assert!(case_counts.iter().all(|count| *count > 0), "{case_counts:?}");
}

#[test]
fn a_node_that_was_never_in_a_cluster_is_not_changed() {
    let fake = fresh_node("pve1", "10.88.0.11");
    let before = state(&fake);
    assert_eq!(call(&fake, args())["changed"], false);
    assert_unchanged(&fake, &before);
}

#[test]
fn a_reset_that_risks_data_or_quorum_is_refused_before_anything_changes() {
    let assert_refused = |change: &dyn Fn(&Fake), args: Value, reason: &str| {
        let fake = member();
        change(&fake);
        let before = state(&fake);
        let result = call(&fake, args);
        assert!(result["msg"].as_str().unwrap().contains(reason), "{reason}: {result:?}");
        assert_unchanged(&fake, &before);
        assert!(Journal::all(&fake.node()).unwrap().is_empty());
    };
    let no_change = |_: &Fake| {};
    assert_refused(
        &no_change,
        json!({"confirm": "prod", "scope": "cluster"}),
        "it is in cluster \"oracle\", not in \"prod\": set pve_reset_confirm",
    );
    assert_refused(
        &no_change,
        json!({"confirm": "oracle"}),
        "pve2, pve3 would still count its vote: run sddc.pve.remove -e pve_remove=pve1",
    );
    let take_pve3_offline = |fake: &Fake| fake.machine().online = Some(["pve2".to_owned()].into());
    assert_refused(
        &take_pve3_offline,
        json!({"confirm": "oracle", "scope": "leaving"}),
        "pve2 would be left without quorum (1 of 3 votes)",
    );
    let arm_ha = |fake: &Fake| fake.write("/etc/pve/nodes/pve1/lrm_status", r#"{"state":"active"}"#);
    assert_refused(&arm_ha, args(), "high availability is active");
    let add_guest = |fake: &Fake| {
        let vmlist = r#"{"version": 1, "ids": {"100": {"node": "pve1", "type": "qemu", "version": 1}}}"#;
        fake.write("/etc/pve/.vmlist", vmlist);
    };
    assert_refused(&add_guest, args(), "it has guests (100)");
    for (scope, variable) in [("cluster", "pve_reset_guests"), ("leaving", "pve_leave_guests")] {
        assert_refused(&add_guest, json!({"confirm": "oracle", "scope": scope}), variable);
    }
}

#[test]
fn the_quorum_device_is_removed_but_a_qnetd_host_keeps_its_ca() {
    let fake = member();
    fake.machine().install_qdevice();
    fake.machine().start("corosync-qdevice.service");
    fake.machine().units.get_mut("corosync-qdevice.service").unwrap().enabled = "enabled".to_owned();
    fake.write("/etc/corosync/qdevice/net/nssdb/cert9.db", "");
    fake.write("/etc/corosync/qnetd/nssdb/qnetd-cacert.crt", "of others");
    let result = call(&fake, args());
    assert_eq!(result["changed"], true, "{result:?}");
    assert!(!fake.node().exists("/etc/corosync/qdevice"));
    assert_eq!(fake.machine().read("/etc/corosync/qnetd/nssdb/qnetd-cacert.crt"), "of others");
    let daemon = fake.machine().units["corosync-qdevice.service"].clone();
    assert_eq!((daemon.active.as_str(), daemon.enabled.as_str()), ("inactive", "disabled"));
}

#[test]
fn listed_guests_may_stay_on_the_node() {
    let fake = member();
    let vmlist = r#"{"version": 1, "ids": {"100": {"node": "pve1", "type": "qemu", "version": 1}}}"#;
    fake.write("/etc/pve/.vmlist", vmlist);
    let result = call(&fake, json!({"confirm": "oracle", "scope": "cluster", "guests": [100]}));
    assert_eq!(result["changed"], true, "{result:?}");
}

#[test]
fn a_node_may_leave_if_the_other_members_keep_quorum() {
    let result = call(&member(), json!({"confirm": "oracle", "scope": "leaving"}));
    assert_eq!(result["changed"], true, "{result:?}");
}

/// The host was named "pve" when its guest was created.
#[test]
fn guests_under_a_former_node_name_must_be_listed_and_are_kept() {
    let renamed = || {
        let fake = fresh_node("pve1", "10.88.0.11");
        fake.write("/etc/pve/nodes/pve/qemu-server/100.conf", "name: nas");
        let vmlist = r#"{"version": 1, "ids": {"100": {"node": "pve", "type": "qemu", "version": 1}}}"#;
        fake.write("/etc/pve/.vmlist", vmlist);
        fake
    };
    let fake = renamed();
    let before = state(&fake);
    let refused = call(&fake, args());
    let text = refused["msg"].as_str().unwrap();
    assert!(text.contains("it has guests (100)"), "{text}");
    assert!(
        text.contains("mv /etc/pve/nodes/pve/qemu-server/*.conf /etc/pve/nodes/pve1/qemu-server/"),
        "{text}"
    );
    assert_unchanged(&fake, &before);
    let with_guests_listed = json!({"confirm": "oracle", "scope": "cluster", "guests": [100]});
    let result = call(&fake, with_guests_listed);
    assert_eq!(result["changed"], true, "{result:?}");
    assert_eq!(fake.machine().read("/etc/pve/nodes/pve1/qemu-server/100.conf"), "name: nas");
    assert!(!fake.path("/etc/pve/nodes/pve").exists());
}

/// pve3 is permanently lost, and pve1 has the last copy of its guests' configuration.
#[test]
fn guests_of_an_offline_node_must_be_listed_to_dissolve_the_cluster() {
    let fake = member();
    fake.machine().online = Some(["pve2".to_owned()].into());
    let vmlist = r#"{"version": 1, "ids": {"200": {"node": "pve2", "type": "qemu", "version": 1},
                                         "300": {"node": "pve3", "type": "qemu", "version": 1}}}"#;
    fake.write("/etc/pve/.vmlist", vmlist);
    // pve3 refuses connections, so it is still running. It may have just been separated, in which case it keeps its own
    // guests.
    let fake_node = fake.node();
    let facts = observe::gather::gather(&fake_node, std::time::Duration::from_secs(1));
    assert!(dependents::find(&fake_node, &facts, false).unwrap().orphans.is_empty());
    for port in [22, 8006] {
        let address = std::net::SocketAddr::from(([10, 88, 0, 13], port));
        fake.machine().ports.insert(address, fake::Port::Silent);
    }
    let refused = call(&fake, args());
    assert!(refused["msg"].as_str().unwrap().contains("(300 in /etc/pve/nodes/pve3)"), "{refused:?}");
    let with_guests_listed = json!({"confirm": "oracle", "scope": "cluster", "guests": [300]});
    assert_eq!(call(&fake, with_guests_listed)["changed"], true);
}

#[test]
fn dependents_of_a_node_are_reported_before_it_leaves() {
    let with_dependents = || {
        let fake = member();
        fake.write(
            "/etc/pve/storage.cfg",
            "dir: local\n\tpath /var/lib/vz\n\nnfs: nas\n\tserver 10.88.0.9\n",
        );
        fake.write("/var/lib/ceph/osd/ceph-0/whoami", "0");
        fake
    };
    let fake = with_dependents();
    let before = state(&fake);
    let refused = call(&fake, json!({"confirm": "oracle", "scope": "leaving"}));
    let text = refused["msg"].as_str().unwrap();
    assert!(text.contains("[ceph-services] Ceph has osd.0 on it"), "{text}");
    assert!(!text.contains("[shared-storages]"), "{text}");
    assert_unchanged(&fake, &before);
    let ignore = ["ceph-services"];
    let result = call(&fake, json!({"confirm": "oracle", "scope": "leaving", "ignore": ignore}));
    assert_eq!(result["changed"], true, "{result:?}");
    // If the whole cluster is dissolved, no cluster remains that could conflict with this node over the shared
    // storages.
    let refused = call(&with_dependents(), args());
    let text = refused["msg"].as_str().unwrap();
    assert!(text.contains("pve_ignore_checks=ceph-services"), "{text}");
    assert!(text.contains("[ceph-services]") && !text.contains("[shared-storages]"), "{text}");
    let result = call(
        &with_dependents(),
        json!({"confirm": "oracle", "scope": "cluster", "ignore": ["ceph-services"]}),
    );
    assert_eq!(
        (&result["changed"], result["warnings"].as_array().unwrap().len()),
        (&json!(true), 2),
        "{result:?}"
    );
}

const STORAGES: &str =
    "dir: local\n\tpath /var/lib/vz\n\nnfs: nas\n\tserver 10.88.0.9\n\npbs: backup\n\tserver 10.88.0.8\n";

#[test]
fn a_leaving_node_loses_the_storages_that_the_others_continue_to_use() {
    let leaving = json!({"confirm": "oracle", "scope": "leaving"});
    let fake = member();
    fake.write("/etc/pve/storage.cfg", STORAGES);
    fake.write("/etc/pve/priv/storage/backup.pw", "secret");
    fake.write("/proc/mounts", "10.88.0.9:/a /mnt/pve/nas nfs4 rw 0 0\n");
    let before = state(&fake);
    let mut check_mode_call = invocation(&MODULE, leaving.clone());
    check_mode_call.check_mode = true;
    check_mode_call.diff_mode = true;
    let predicted = fields(run_module(run, &fake.node(), &check_mode_call));
    assert_unchanged(&fake, &before);
    assert_eq!(
        predicted["warnings"][0],
        "the node loses the cluster's shared storages nas, backup, which the other nodes continue to use"
    );
    let result = call(&fake, leaving);
    assert_eq!(result["changed"], true, "{result:?}");
    assert_eq!(fake.machine().read("/etc/pve/storage.cfg"), "dir: local\n\tpath /var/lib/vz\n\n");
    assert!(!fake.node().exists("/etc/pve/priv/storage/backup.pw"));
    // The storage is unmounted only after Proxmox VE can no longer remount it. A mount that hangs is detached.
    let calls = fake.calls();
    let position_of = |line: &str| {
        calls.iter().rposition(|call| call == line).unwrap_or_else(|| panic!("{line}: {calls:?}"))
    };
    assert!(position_of("umount /mnt/pve/nas") > position_of("systemctl try-restart pvestatd"));
    assert!(position_of("systemctl try-restart pvestatd") > position_of("systemctl start pve-cluster"));
    assert!(position_of("umount --force --lazy /mnt/pve/nas") > position_of("umount /mnt/pve/nas"));
}

#[test]
fn a_remaining_guest_that_would_lose_a_disk_is_reported() {
    let with_guest = |disk: &str| {
        let fake = member();
        fake.write("/etc/pve/storage.cfg", STORAGES);
        fake.write(
            "/etc/pve/nodes/pve1/qemu-server/100.conf",
            format!("scsi0: {disk}:100/vm-100-disk-0.raw\n"),
        );
        let vmlist = r#"{"version": 1, "ids": {"100": {"node": "pve1", "type": "qemu", "version": 1}}}"#;
        fake.write("/etc/pve/.vmlist", vmlist);
        fake
    };
    let with_guests_listed = json!({"confirm": "oracle", "scope": "leaving", "guests": [100]});
    let fake = with_guest("nas");
    let before = state(&fake);
    let refused = call(&fake, with_guests_listed.clone());
    let text = refused["msg"].as_str().unwrap();
    assert!(text.contains("[shared-storages]") && text.contains("100 on nas"), "{text}");
    assert_unchanged(&fake, &before);
    let mut with_ignore = with_guests_listed.clone();
    with_ignore["ignore"] = json!(["shared-storages"]);
    assert_eq!(call(&fake, with_ignore)["changed"], true);
    assert_eq!(fake.machine().read("/etc/pve/storage.cfg"), STORAGES);
    assert_eq!(call(&with_guest("local"), with_guests_listed)["changed"], true);
}

/// The node was renamed while it was a member. corosync still identifies it by node ID, and its guests are stored under
/// the old name.
#[test]
fn a_member_that_was_renamed_keeps_its_guests() {
    let fake = member();
    fake.write("/proc/sys/kernel/hostname", "pve-999\n");
    let vmlist = r#"{"version": 1, "ids": {"112": {"node": "pve1", "type": "qemu", "version": 1}}}"#;
    fake.write("/etc/pve/.vmlist", vmlist);
    let before = state(&fake);
    let refused = call(&fake, json!({"confirm": "oracle", "scope": "leaving"}));
    let text = refused["msg"].as_str().unwrap();
    assert!(
        text.contains("the cluster lists it as \"pve1\", and its guests (112) are stored under that name"),
        "{text}"
    );
    assert_unchanged(&fake, &before);
}

/// The node has been drained. The other nodes continue to use the cluster's Ceph, and access to an external Ceph is not
/// affected.
#[test]
fn a_leaving_node_loses_its_access_to_the_clusters_ceph() {
    let fake = member();
    fake.write("/etc/pve/ceph.conf", "[global]\n\tmon_host = 10.88.0.12\n");
    fake.write(
        "/etc/pve/storage.cfg",
        "dir: local\n\tpath /var/lib/vz\n\nrbd: ceph-vm\n\tpool vm\n\ncephfs: files\n\tcontent iso\n\nrbd: far\n\tmonhost 10.9.0.1\n\tdisable\n",
    );
    fake.write("/proc/mounts", "/dev/sda1 / ext4 rw 0 0\nadmin@1.files=/ /mnt/pve/files ceph rw 0 0\n");
    for path in ["priv/ceph/ceph-vm.keyring", "priv/ceph/far.keyring", "priv/ceph.client.admin.keyring"] {
        fake.write(&format!("/etc/pve/{path}"), "key = a");
    }
    fake.write("/etc/ceph/ceph.client.admin.keyring", "key = of another");
    let result = call(&fake, json!({"confirm": "oracle", "scope": "leaving"}));
    assert_eq!(result["changed"], true, "{result:?}");
    assert!(
        result["warnings"][0].as_str().unwrap().contains("its storages ceph-vm, files are removed"),
        "{result:?}"
    );
    let calls = fake.calls();
    let position_of = |line: &str| {
        calls.iter().rposition(|call| call.starts_with(line)).unwrap_or_else(|| panic!("{line}: {calls:?}"))
    };
    // The storage is unmounted only after Proxmox VE can no longer remount it.
    assert!(position_of("umount /mnt/pve/files") > position_of("systemctl stop"));
    let storage_cfg = fake.machine().read("/etc/pve/storage.cfg");
    assert_eq!(storage_cfg, "dir: local\n\tpath /var/lib/vz\n\nrbd: far\n\tmonhost 10.9.0.1\n\tdisable\n");
    for (path, should_exist) in [
        ("/etc/pve/ceph.conf", false),
        ("/etc/pve/priv/ceph/ceph-vm.keyring", false),
        ("/etc/pve/priv/ceph.client.admin.keyring", false),
        ("/etc/pve/priv/ceph/far.keyring", true),
        ("/etc/ceph/ceph.client.admin.keyring", true),
    ] {
        assert_eq!(fake.node().exists(path), should_exist, "{path}");
    }
}

#[test]
fn unknown_file_is_kept_and_reported() {
    let fake = member();
    fake.write("/etc/pve/ha/future.cfg", "pve2");
    fake.write("/etc/pve/nodes/pve2/notes", "");
    let warnings = call(&fake, json!({"confirm": "oracle", "scope": "leaving"}))["warnings"].to_string();
    assert!(warnings.contains("pve1 keeps /etc/pve/ha/future.cfg, which"), "{warnings}");
    assert_eq!(fake.machine().read("/etc/pve/ha/future.cfg"), "pve2");
}

/// Otherwise the node's HA manager would consider the other nodes failed, and send mail saying that it has fenced them.
#[test]
fn ha_keeps_only_the_resources_of_guests_that_stay_on_the_node() {
    let fake = member();
    fake.write("/etc/pve/nodes/pve1/qemu-server/100.conf", "");
    let vmlist = r#"{"version": 1, "ids": {"100": {"node": "pve1", "type": "qemu", "version": 1}}}"#;
    fake.write("/etc/pve/.vmlist", vmlist);
    fake.write("/etc/pve/ha/resources.cfg", "vm: 100\n\tstate started\n\nvm: 200\n\tstate started\n\n");
    fake.write("/etc/pve/ha/manager_status", r#"{"master_node": "pve1"}"#);
    fake.write("/etc/pve/ha/rules.cfg", "node-affinity: x\n\tnodes pve2\n");
    let result = call(&fake, json!({"confirm": "oracle", "scope": "leaving", "guests": [100]}));
    assert_eq!(result["changed"], true, "{result:?}");
    assert_eq!(fake.machine().read("/etc/pve/ha/resources.cfg"), "vm: 100\n\tstate started\n\n");
    assert!(
        !fake.node().exists("/etc/pve/ha/manager_status") && !fake.node().exists("/etc/pve/ha/rules.cfg")
    );
    assert!(
        fake.calls().iter().any(|line| line == "systemctl stop pve-ha-crm"),
        "the other nodes would have to wait for the master's lock"
    );
    assert!(fake.machine().is_active("pve-ha-crm.service"));
}

#[test]
fn a_node_without_pmxcfs_gets_a_specific_remedy_and_can_be_reset_afterwards() {
    let fake = member();
    fake.machine().stop("pve-cluster.service");
    let result_msg = || call(&fake, args())["msg"].to_string();
    assert!(
        result_msg().contains("mv /var/lib/pve-cluster /var/lib/pve-cluster.damaged"),
        "{}",
        result_msg()
    );
    let hosts = fake.machine().read("/etc/hosts");
    fake.write("/etc/hosts", "127.0.1.1 pve1\n");
    assert!(result_msg().contains("/etc/hosts") && !result_msg().contains("mv "), "{}", result_msg());
    fake.write("/etc/hosts", hosts);
    fake.write("/etc/pve/stray", "");
    assert!(result_msg().contains("/etc/pve contains stray"), "{}", result_msg());
    fake.node().remove("/etc/pve/stray").unwrap();
    // pmxcfs creates a new database, and imports the local corosync.conf.
    fake.node().remove("/var/lib/pve-cluster/config.db").unwrap();
    fake.machine()
        .cluster_files
        .insert("/etc/pve/corosync.conf".into(), golden::file_in(THREE_NODE_CONF).into());
    fake.machine().start("pve-cluster.service");
    assert!(result_msg().contains("can join again"));
}

#[test]
fn reset_is_refused_while_a_task_is_running() {
    let fake = member();
    fake.machine().begin_task(7, "vzdump", "100");
    let result = call(&fake, args());
    assert!(result["msg"].to_string().contains("it is busy with the backup of guest 100"), "{result:?}");
    assert!(fake.path("/etc/pve/corosync.conf").exists());
}
