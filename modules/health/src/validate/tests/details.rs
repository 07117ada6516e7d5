//! Tests of individual checks: corosync 2 output, certificates, clocks, pmxcfs replication and leftovers from former
//! members.

use formats::finding::Severity;

use super::*;

#[test]
fn corosync_2_output_is_understood() {
    let fake = healthy_member("pve1", "10.88.0.11");
    let ring_status = |state: &str| {
        format!(
            "Printing ring status.\nLocal node ID 1\nRING ID 0\n\tid\t= 10.88.0.11\n\tstatus\t= {state}\n"
        )
    };
    fake.answer("corosync-cfgtool -s", 0, &ring_status("ring 0 active with no faults"));
    assert!(fatal_findings(&fake, &expected(&ALL_NODES)).is_empty());
    fake.answer("corosync-cfgtool -s", 0, &ring_status("Marking ringid 0 interface 10.88.0.11 FAULTY"));
    assert!(fatal_findings(&fake, &expected(&ALL_NODES)).contains_key("links-connected"));
}

#[test]
fn timed_out_commands_are_reported_as_could_not_check() {
    let fake = healthy_member("pve1", "10.88.0.11");
    fake.on(|_, cmd| {
        let is_slow = ["corosync-quorumtool", "corosync-cfgtool"].contains(&cmd.program.as_str());
        let (line, timeout) = (cmd.line(), cmd.timeout);
        is_slow.then(|| Err(host::RunError::TimedOut { line, timeout, tail: String::new() }))
    });
    let failures = fatal_findings(&fake, &expected(&ALL_NODES));
    assert_eq!(failures.keys().collect::<Vec<_>>(), ["links-connected", "members-complete", "quorate"]);
    assert!(failures.values().all(|text| text.starts_with("could not check: ")), "{failures:?}");
}

#[test]
fn unknown_membership_is_not_a_difference_between_views() {
    let view = |names: &[&str]| View {
        members: names.iter().map(|name| (*name).to_owned()).collect(),
        ..View::default()
    };
    assert_eq!(view(&["pve1", "pve2"]).differences(&view(&["pve2"])), ["members"]);
    assert!(view(&["pve1", "pve2"]).differences(&view(&[])).is_empty());
    assert!(view(&[]).differences(&view(&["pve1", "pve2"])).is_empty());
}

#[test]
fn truncated_corosync_key_is_detected_while_corosync_is_still_running() {
    assert_fails(
        |fake, _| fake.write("/etc/corosync/authkey", "broken"),
        "config-current",
        "/etc/corosync/authkey has only 6 bytes, so corosync can neither start nor load a new corosync.conf",
    );
}

#[test]
fn foreign_or_expired_certificate_is_detected() {
    assert_fails(
        |fake, _| {
            let line = format!("openssl verify -CAfile {}", fake.path("/etc/pve/pve-root-ca.pem").display());
            fake.answer(&line, 2, "");
        },
        "certificates",
        "the certificate is not signed by this cluster's CA: ",
    );
    assert_fails(
        |fake, _| {
            for seconds in ["0", "2592000"] {
                fake.answer(&format!("openssl x509 -noout -checkend {seconds}"), 1, "");
            }
        },
        "certificates",
        "the certificate expired on Nov 22 15:00:00 2028 GMT",
    );
}

#[test]
fn certificate_without_the_announced_address_is_a_warning_unless_a_custom_one_is_served() {
    // This certificate was issued for 10.88.0.11.
    let pem =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../base/fake/samples/certificates/node.pem"));
    let fake = healthy_member("pve1", "10.88.0.11");
    let run_check =
        || filtered_findings(&fake, &expected(&ALL_NODES), Finding::is_unmet).remove("certificates");
    fake.write("/etc/pve/nodes/pve1/pve-ssl.pem", pem);
    assert_eq!(run_check(), None);
    let members = fake.machine().read("/etc/pve/.members").replace("10.88.0.11", "10.88.0.21");
    fake.machine().members = Some(members);
    assert_eq!(
        run_check().as_deref(),
        Some("the certificate was not issued for the node's address 10.88.0.21")
    );
    assert!(!fatal_findings(&fake, &expected(&ALL_NODES)).contains_key("certificates"));
    fake.write("/etc/pve/nodes/pve1/pveproxy-ssl.pem", pem);
    assert_eq!(run_check(), None);
}

#[test]
fn clocks_of_members_are_compared() {
    assert_fails(
        |fake, _| fake.set_peer_date("10.88.0.12", "Sun, 22 Nov 2026 14:50:00 GMT"),
        "clocks-agree",
        "the clock is at least 599.0 s ahead of that of pve2: tickets are rejected at an offset of 300 s or more",
    );
}

#[test]
fn validation_does_not_write_while_another_one_does() {
    let fake = healthy_member("pve1", "10.88.0.11");
    let node = fake.node();
    let _lock = view::lock_writes(&node, Duration::ZERO).unwrap();
    std::fs::create_dir_all(fake.path("/etc/pve/priv/lock/sddc-pve-validate-pve1")).unwrap();
    assert_eq!(inspect(&node, &expected(&ALL_NODES), Duration::from_secs(1)).view.unwrap().nonce, None);
    assert!(fake.path("/etc/pve/priv/lock/sddc-pve-validate-pve1").exists());
}

#[test]
fn nonce_of_a_member_must_be_readable_on_the_others() {
    let (first, second) = (healthy_member("pve1", "10.88.0.11"), healthy_member("pve2", "10.88.0.12"));
    let view = inspect(&second.node(), &expected(&ALL_NODES), Duration::from_secs(1)).view.unwrap();
    let nonce_path = "/etc/pve/priv/sddc-pve-seen/pve2";
    let nonce = view.nonce.clone().unwrap();
    assert_eq!(second.machine().read(nonce_path).trim(), nonce);
    let with_views = Expected { views: Some(vec![view]), ..expected(&ALL_NODES) };
    assert_eq!(
        fatal_findings(&first, &with_views)["replicated"],
        "the test file written by pve2 has not been replicated to this node"
    );
    first.write(nonce_path, format!("{nonce}\n"));
    assert!(!fatal_findings(&first, &with_views).contains_key("replicated"));
    // Another controller validates the cluster concurrently.
    for _ in 0..20 {
        inspect(&second.node(), &expected(&ALL_NODES), Duration::from_secs(1)).view.unwrap();
    }
    first.write(nonce_path, second.machine().read(nonce_path));
    assert!(!fatal_findings(&first, &with_views).contains_key("replicated"));
    assert!(!first.path("/etc/pve/priv/sddc-pve-seen/pve1").exists(), "a comparison must not write a nonce");
    // Earlier nonces prove nothing.
    let latest = inspect(&second.node(), &expected(&ALL_NODES), Duration::from_secs(1)).view.unwrap();
    let with_latest = Expected { views: Some(vec![latest]), ..expected(&ALL_NODES) };
    assert!(fatal_findings(&first, &with_latest).contains_key("replicated"));
    // The nonce files do not count as a difference between views.
    assert!(!fatal_findings(&first, &with_views).contains_key("views-agree"));
}

#[test]
fn leftovers_from_former_members_cause_a_warning() {
    let fake = healthy_member("pve1", "10.88.0.11");
    let run_check = |fake: &Fake| {
        let inspection = inspect(&fake.node(), &expected(&ALL_NODES), Duration::from_secs(1));
        inspection.checks.into_iter().find(|check| check.id == "no-former-members").unwrap()
    };
    fake.write("/etc/pve/priv/authorized_keys", "ssh-rsa AAAA root@pve2\nssh-ed25519 BBBB me@desk\n");
    assert_eq!(run_check(&fake).status, formats::finding::Status::Passed);
    // The administrator's workstation was never a node.
    let keys = "ssh-rsa AAAA root@pve2\nssh-rsa CCCC root@pve9\nssh-ed25519 DDDD root@desk\n";
    fake.write("/etc/pve/priv/authorized_keys", keys);
    fake.write("/etc/pve/priv/known_hosts", "pve9,10.88.0.19 ssh-rsa EEEE\n");
    std::fs::create_dir_all(fake.path("/etc/pve/nodes/pve8")).unwrap();
    let report = run_check(&fake);
    assert_eq!((report.severity, report.is_unmet()), (Severity::Warning, true));
    assert_eq!(
        report.finding,
        "leftovers from nodes that are no longer in the cluster: /etc/pve/nodes/pve8, a key for root@pve9 in \
         /etc/pve/priv/authorized_keys"
    );
    // The remedy must not lead to a guest being removed along with the leftovers.
    fake.write("/etc/pve/.vmlist", r#"{"ids": {"100": {"node": "pve8", "type": "qemu", "version": 1}}}"#);
    let hint = run_check(&fake).hint;
    assert!(hint.starts_with("first move the guest configurations (100 in /etc/pve/nodes/pve8)"), "{hint}");
}

#[test]
fn regular_file_instead_of_the_authorized_keys_link_is_a_warning() {
    let fake = healthy_member("pve1", "10.88.0.11");
    std::fs::remove_file(fake.path("/root/.ssh/authorized_keys")).unwrap();
    fake.write("/root/.ssh/authorized_keys", "ssh-rsa AAAA root@pve2\n");
    assert!(
        filtered_findings(&fake, &expected(&ALL_NODES), Finding::is_unmet).contains_key("root-keys-linked")
    );
    assert!(fatal_findings(&fake, &expected(&ALL_NODES)).is_empty());
}

#[test]
fn revoked_key_is_found_in_any_file_unless_its_node_has_rejoined() {
    let fake = healthy_member("pve1", "10.88.0.11");
    let run_check =
        || filtered_findings(&fake, &expected(&ALL_NODES), Finding::is_unmet).remove("no-former-members");
    let fingerprint = tools::ssh_keys::fingerprint_of("AAAAgone").unwrap();
    fake.write("/etc/pve/priv/sddc-pve/revoked-keys", format!("{fingerprint} pve3\n"));
    assert_eq!(run_check(), None);
    fake.write("/root/.ssh/authorized_keys2", "no-pty ssh-rsa AAAAgone backup\n");
    assert!(
        run_check().unwrap_or_default().contains("root@pve3 in /root/.ssh/authorized_keys2"),
        "{:?}",
        run_check()
    );
    fake.write("/etc/pve/priv/authorized_keys", "ssh-rsa AAAAgone root@pve3\n");
    assert_eq!(run_check(), None);
}

#[test]
fn notification_worker_is_checked_only_where_it_is_installed() {
    let fake = healthy_member("pve1", "10.88.0.11");
    assert!(fatal_findings(&fake, &expected(&ALL_NODES)).is_empty());
    let worker = fake::FakeUnit { active: "failed".into(), enabled: "enabled".into() };
    fake.machine().units.insert("pve-notify-worker.service".into(), worker);
    let failures = fatal_findings(&fake, &expected(&ALL_NODES));
    assert!(failures["services-enabled"].contains("pve-notify-worker is failed"), "{failures:?}");
}

#[test]
fn unfinished_change_of_an_address_or_a_name_is_an_error() {
    for (record, playbook) in
        [(host::paths::ADDRESS_CHANGES, "readdress"), (host::paths::NAME_CHANGES, "rename")]
    {
        let fake = healthy_member("pve1", "10.88.0.11");
        fake.write(record, "[]");
        let checks = inspect(&fake.node(), &expected(&ALL_NODES), Duration::from_secs(1)).checks;
        let finding = checks.into_iter().find(|check| check.id == "no-remnants").unwrap();
        assert!(
            finding.is_unmet() && finding.hint.starts_with(&format!("run sddc.pve.{playbook} again")),
            "{finding:?}"
        );
    }
}

#[test]
fn held_failback_is_reported_but_the_temporary_file_of_its_record_is_not() {
    for (file, is_reported) in [("pve1", true), (".pve1.sddc.x7Gk2a", false)] {
        let fake = healthy_member("pve1", "10.88.0.11");
        fake.write(&format!("/etc/pve/priv/sddc-pve/held-failback/{file}"), "vm:102\n");
        let checks = inspect(&fake.node(), &expected(&ALL_NODES), Duration::from_secs(1)).checks;
        assert_eq!(checks.iter().any(|check| check.hint.contains("enable failback")), is_reported, "{file}");
    }
}
