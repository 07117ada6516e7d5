//! Tests for reinstating reinstalled members.

use std::collections::BTreeSet;

use tools::sshd::OWN_KEYS;

use super::*;
use crate::modules::pve_reinstate::{MODULE, run};
use crate::reinstate::{Request, plan};

/// Returns the nodes that join, as planned on pve1 while the nodes in `online` are online.
fn planned_joins(
    online: &[&str],
    nodes: &[&Fake],
    names: &[&str],
    forks: usize,
) -> Result<Vec<String>, String> {
    let fake = member();
    fake.machine().online = Some(online.iter().map(|name| (*name).to_owned()).collect());
    fake.machine().start("pve-cluster.service");
    let (member_nodes, names) =
        (desired_nodes(&[&fake]), names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>());
    let request = Request { nodes: &desired_nodes(nodes), names: &names, forks };
    let planned = plan(member_nodes[0].facts().unwrap(), &BTreeSet::from(["pve5".to_owned()]), &request);
    planned
        .map(|joins| joins.into_iter().map(|join| join.name).collect())
        .map_err(|problems| problems.join("\n"))
}

#[test]
fn configured_member_rejoins_even_when_it_is_needed_for_quorum() {
    assert_eq!(planned_joins(&["pve1", "pve3"], &[&fresh_node(2)], &["pve2"], 5).unwrap(), ["pve2"]);
    assert_eq!(
        planned_joins(&["pve1"], &[&fresh_node(2), &fresh_node(3)], &["pve2", "pve3"], 1).unwrap(),
        ["pve2", "pve3"]
    );
    assert!(planned_joins(&["pve1", "pve3"], &[&fresh_node(5)], &["pve5"], 5).unwrap().is_empty());
}

#[test]
fn member_that_missed_a_ca_renewal_is_not_in_another_cluster() {
    let fakes = [member(), Fake::member("pve2", "10.88.0.12", &three_node_conf())];
    for (fake, ca) in fakes.iter().zip(fake::fixtures::RENEWED_CA) {
        fake.write("/etc/pve/pve-root-ca.pem", ca);
    }
    let nodes = desired_nodes(&[&fakes[0], &fakes[1]]);
    let request = Request { nodes: &nodes[1..], names: &["pve2".to_owned()], forks: 5 };
    assert!(plan(nodes[0].facts().unwrap(), &BTreeSet::new(), &request).unwrap().is_empty());
}

#[test]
fn unsuitable_node_is_refused_with_the_specific_reason() {
    let (with_guests, foreign) = (fresh_node(2), Fake::member("pve2", "10.88.0.12", &three_node_conf()));
    with_guests.machine().put_guest(900, "qemu", "pve2", "");
    for (online, node, name, reason) in [
        ("pve2", &fresh_node(2), "pve2", "the previous installation of pve2 is still online"),
        ("pve3", &fresh_node(3), "pve2", "pve2 does not respond"),
        ("pve3", &fresh_node(4), "pve4", "pve4 was never a member"),
        ("pve3", &with_guests, "pve2", "900"),
        ("pve3", &foreign, "pve2", "pve2 is in another cluster"),
        ("pve3", &fake::fixtures::fresh_node("pve2", "10.88.0.22"), "pve2", "10.88.0.12"),
    ] {
        let refusal = planned_joins(&["pve1", online], &[node], &[name], 5).unwrap_err();
        assert!(refusal.contains(reason), "{reason}: {refusal}");
    }
}

#[test]
fn link_with_a_host_name_is_refused_with_the_edit_that_helps() {
    let conf = three_node_conf().replace("ring0_addr: 10.88.0.12", "ring0_addr: corosync2");
    let fake = Fake::member("pve1", "10.88.0.11", &conf);
    fake.machine().online = Some(["pve1", "pve3"].map(str::to_owned).into());
    fake.machine().start("pve-cluster.service");
    let nodes = desired_nodes(&[&fake, &fresh_node(2)]);
    let request = Request { nodes: &nodes, names: &["pve2".to_owned()], forks: 5 };
    let problems = plan(nodes[0].facts().unwrap(), &BTreeSet::new(), &request).unwrap_err();
    assert_eq!(problems.len(), 1, "{problems:?}");
    assert!(problems[0].contains("host name \"corosync2\" for its link 0"), "{problems:?}");
}

#[test]
fn only_the_old_keys_of_the_specified_members_are_revoked() {
    let fake = member();
    let remaining_keys =
        "ssh-rsa AAAAnew root@pve2\nssh-rsa AAAAother root@pve22\nssh-ed25519 AAAAadmin admin@pve2\n";
    let files = ["/etc/pve/priv/authorized_keys", OWN_KEYS];
    for path in files {
        fake.write(path, format!("ssh-rsa AAAAold root@pve2\n{remaining_keys}"));
    }
    let revoke = |keys: Value| {
        let args = json!({"cluster_name": "oracle", "step": "revoke", "names": ["pve2"], "root_keys": keys});
        fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
    };
    assert_msg_contains(&revoke(json!([])), "the current keys would be revoked too");
    assert_eq!(revoke(json!(["AAAAnew"]))["changed"], true);
    assert_eq!(files.map(|path| fake.machine().read(path)), [remaining_keys; 2]);
    assert_eq!(revoke(json!(["AAAAnew"]))["changed"], false);
}

fn run_step(fake: &Fake, mut args: Value) -> Map<String, Value> {
    args["cluster_name"] = json!("oracle");
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
}

#[test]
fn key_of_a_lost_member_is_revoked_in_every_file_whatever_its_comment() {
    let fake = member();
    fake.write("/etc/pve/priv/authorized_keys", "ssh-rsa AAAAgone root@pve3\n");
    let known_keys = run_step(&fake, json!({"step": "plan", "gone": ["pve3"]}))["known_keys"].clone();
    // Another member has cleaned up the shared file in the meantime.
    fake.write("/etc/pve/priv/authorized_keys", "");
    fake.write("/root/.ssh/authorized_keys", "no-pty ssh-rsa AAAAgone backup\nssh-rsa AAAAadmin admin\n");
    run_step(
        &fake,
        json!({"step": "revoke", "gone": ["pve3"], "known_keys": known_keys, "root_keys": ["AAAAnew"]}),
    );
    assert_eq!(fake.machine().read("/root/.ssh/authorized_keys"), "ssh-rsa AAAAadmin admin\n");
}

#[test]
fn plan_reports_an_existing_member_and_a_restored_cluster() {
    let fake = member();
    let plan =
        || run_step(&fake, json!({"step": "plan", "names": ["pve1"], "nodes": [inventory_entry(&fake)]}));
    assert_msg_contains(&plan(), "pve1 is already a member");
    assert!(plan()["warnings"].to_string().contains("pve3 is not part of this run, so its local key files"));
    assert_eq!(plan()["is_restored"], false);
    fake.write("/etc/pve/priv/sddc-pve/held-jobs/jobs.cfg", "");
    assert_eq!(plan()["is_restored"], true);
}

#[test]
fn plan_reports_the_join_and_the_ceph_packages() {
    let (fake, _) = fake::ceph::member(18);
    fake.machine().online = Some(["pve1", "pve3"].into_iter().map(str::to_owned).collect());
    fake.machine().start("pve-cluster.service");
    let nodes = [inventory_entry(&fake), inventory_entry(&fresh_node(2))];
    let plan = run_step(&fake, json!({"step": "plan", "names": ["pve2"], "nodes": nodes}));
    assert_msg_contains(&plan, "joins with its previous node ID 2 (link 0: 10.88.0.12");
    assert_msg_contains(&plan, "gets the packages of Ceph reef");
}

#[test]
fn plan_refuses_while_a_host_responds_at_an_address_that_the_new_installation_lacks() {
    let fake = member();
    fake.machine().online = Some(["pve1", "pve3"].into_iter().map(str::to_owned).collect());
    fake.machine().start("pve-cluster.service");
    fake.write("/etc/hosts", "10.88.0.11 pve1\n10.90.0.12 pve2\n");
    fake.machine().ports.insert("10.90.0.12:22".parse().unwrap(), fake::Port::Open);
    let nodes = [inventory_entry(&fake), inventory_entry(&fresh_node(2))];
    let plan = run_step(&fake, json!({"step": "plan", "names": ["pve2"], "nodes": nodes}));
    assert_msg_contains(&plan, "may still be running, because a host responds at 10.90.0.12 port 22:");
}

#[test]
fn node_that_is_about_to_join_runs_neither_ha_guests_nor_jobs() {
    let fake = fresh_node(2);
    run_step(&fake, json!({"step": "hold"}));
    for unit in ["pve-ha-lrm.service", "pvescheduler.service"] {
        assert!(!fake.machine().is_active(unit), "{unit}");
        assert!(fake.path(&format!("/etc/systemd/system/{unit}.d/sddc-pve-held.conf")).exists(), "{unit}");
    }
}

#[test]
fn failback_is_disabled_until_the_preferred_node_is_started() {
    let fake = member();
    fake.machine().put_guest(102, "qemu", "pve2", "scsi0: tank:vm-102-disk-0\n");
    fake.machine().put_guest(104, "qemu", "pve2", "");
    fake.write("/etc/pve/ha/manager_status", r#"{"service_status": {"vm:104": {"state": "error"}}}"#);
    fake.machine().put_guest(103, "qemu", "pve2", "");
    fake.write(
        "/etc/pve/ha/resources.cfg",
        "vm: 100\n\nct: 101\n\nvm: 102\n\nvm: 104\n\nvm: 103\n\tfailback 0\n",
    );
    fake.write(
        "/etc/pve/ha/rules.cfg",
        "node-affinity: home\n\tnodes pve1:2,pve2:1\n\tresources vm:100,vm:102,vm:103,vm:104\n",
    );
    fake.on(|_, cmd| {
        (cmd.program == "ha-manager").then(|| Ok(Output { code: Some(0), ..Output::default() }))
    });
    assert_msg_contains(
        &run_step(&fake, json!({"step": "failback", "names": ["pve1"]})),
        "failback is disabled for vm:102 until pve1",
    );
    // An earlier attempt was interrupted while it wrote the record.
    fake.write("/etc/pve/priv/sddc-pve/held-failback/.pve1.sddc.x7Gk2a", "vm:102\n");
    operation::hold::Hold::default().activate(&fake.node()).unwrap();
    let start = invocation(&servicing::modules::pve_start::MODULE, json!({"cluster_name": "oracle"}));
    for (status, is_postponed) in [("", true), ("tank zfspool active 9 9 9 1%\n", false)] {
        fake.answer("pvesm status", 0, status);
        let outcome = run_module(servicing::modules::pve_start::run, &fake.node(), &start).unwrap();
        assert_eq!(
            outcome.warnings.concat().contains("stays disabled because storage tank is not active"),
            is_postponed
        );
    }
    let changes: Vec<_> =
        fake.calls().into_iter().filter(|line| line.starts_with("ha-manager set")).collect();
    assert_eq!(changes, ["ha-manager set vm:102 --failback 0", "ha-manager set vm:102 --delete failback"]);
}

#[test]
fn old_key_is_recorded_and_is_not_revoked_while_ansible_logs_in_with_it() {
    let (fake, line) = (member(), "ssh-rsa AAAAB3Nz root@pve2\n");
    fake.write("/etc/pve/priv/authorized_keys", line);
    let fingerprint = tools::ssh_keys::fingerprint_of("AAAAB3Nz").unwrap();
    let revoke = || run_step(&fake, json!({"step": "revoke", "names": ["pve2"], "root_keys": ["AAAAnew"]}));
    let mut log =
        Some(format!("Accepted publickey for root from 10.0.0.1 port 50000 ssh2: RSA {fingerprint}"));
    fake.write("/proc/self/status", "PPid:\t7\nUid:\t0\t0\t0\t0\n");
    fake.write("/proc/7/environ", "SSH_CONNECTION=10.0.0.1 50000 10.88.0.11 22\0");
    fake.on(move |_, cmd| {
        (cmd.program == "journalctl").then(|| {
            Ok(Output { code: Some(0), stdout: log.take().unwrap_or_default(), ..Output::default() })
        })
    });
    assert_msg_contains(&revoke(), "log in with a different key");
    assert_eq!(fake.machine().read("/etc/pve/priv/authorized_keys"), line);
    revoke();
    assert_eq!(
        fake.machine().read(repair::trust::revoked_keys::RECORD_PATH),
        format!("{fingerprint} pve2\n")
    );
}

#[test]
fn recorded_key_of_a_former_installation_is_revoked_unless_another_member_uses_it() {
    let fake = member();
    let remaining_keys = "ssh-rsa AAAAtwin root@template\nssh-rsa AAAAcopy root@pve1\n";
    fake.write("/etc/pve/priv/authorized_keys", format!("ssh-rsa AAAAgone root@debian\n{remaining_keys}"));
    let record = [("AAAAgone", "pve2"), ("AAAAtwin", "pve2"), ("AAAAcopy", "pve2"), ("AAAAtwin", "pve3")]
        .map(|(key, name)| format!("{} {name}\n", tools::ssh_keys::fingerprint_of(key).unwrap()));
    fake.write("/etc/pve/priv/sddc-pve/member-keys", record.concat());
    run_step(&fake, json!({"step": "revoke", "names": ["pve2"], "root_keys": ["AAAAnew"]}));
    assert_eq!(fake.machine().read("/etc/pve/priv/authorized_keys"), remaining_keys);
}

#[test]
fn subscription_is_mentioned_only_if_the_cluster_has_one() {
    let fake = member();
    fake.machine().online = Some(["pve1".to_owned(), "pve3".to_owned()].into());
    fake.machine().start("pve-cluster.service");
    let nodes = [inventory_entry(&fake), inventory_entry(&fresh_node(2))];
    let args = json!({"cluster_name": "oracle", "step": "plan", "names": ["pve2"], "nodes": nodes});
    let warnings =
        || fields(run_module(run, &fake.node(), &invocation(&MODULE, args.clone())))["warnings"].to_string();
    assert!(!warnings().contains("subscription"));
    fake.write("/etc/subscription", "pve1c-0123456789\n");
    assert!(warnings().contains("the subscription of pve2 is not restored"));
}

#[test]
fn jobs_are_scheduled_while_their_target_is_held_and_later_if_they_have_failed() {
    for (held, fail_count, is_scheduled) in
        [(json!(["pve2"]), 0, true), (json!([]), 1, true), (json!([]), 0, false)]
    {
        let fake = member();
        fake.machine().put_guest(100, "qemu", "pve1", "");
        fake.write(formats::replication::JOBS, "local: 100-0\n\ttarget pve2\n");
        let states = json!({"100": {"local/pve2": {"last_try": 5, "fail_count": fail_count}}});
        fake.write(formats::replication::STATES, states.to_string());
        let args = json!({"step": "replicate", "names": ["pve2"], "held": held});
        fake.answer("pvesr schedule-now 100-0", 0, "");
        assert_eq!(run_step(&fake, args.clone())["changed"], is_scheduled);
        fake.answer("pvesr schedule-now 100-0", 2, "");
        let result = run_step(&fake, args);
        assert_eq!((result.contains_key("failed"), result.contains_key("warnings")), (false, is_scheduled));
    }
}

#[test]
fn plan_names_the_datasets_that_another_member_encrypts() {
    let fake = member();
    fake.machine().online = Some(["pve1", "pve3"].into_iter().map(str::to_owned).collect());
    fake.machine().start("pve-cluster.service");
    fake.write("/etc/pve/storage.cfg", "zfspool: own\n\tpool rpool/data\n\nzfspool: tank\n\tpool tank\n");
    fake::zfs::answer_properties(&fake, &[["pve1", "rpool/data", "encryption", "aes-256-gcm"]]);
    let nodes = [inventory_entry(&fake), inventory_entry(&fresh_node(2))];
    let plan = run_step(&fake, json!({"step": "plan", "names": ["pve2"], "nodes": nodes}));
    assert_eq!(plan["encrypted"], json!({"rpool/data": "pve1"}), "{plan:?}");
}
