//! Tests the cluster-related checks: certificate, corosync key, quorum device, HA and second factors.

use super::*;

#[test]
fn invalid_and_expiring_certificates_are_reported() {
    let answer = |line: &'static str, code: i32, text: &'static str| {
        move |fake: &Fake, _: &mut Requirements| fake.answer(line, code, text)
    };
    let expired = |fake: &Fake, _: &mut Requirements| {
        for seconds in ["0", "2592000"] {
            fake.answer(&format!("openssl x509 -noout -checkend {seconds}"), 1, "Certificate will expire\n");
        }
    };
    assert_reports(
        expired,
        "certificate-valid",
        Severity::Error,
        "the certificate expired on Nov 22 15:00:00 2028 GMT",
    );
    let expires_soon = answer("openssl x509 -noout -checkend 2592000", 1, "Certificate will expire\n");
    assert_reports(
        expires_soon,
        "certificate-valid",
        Severity::Warning,
        "the certificate expires on Nov 22 15:00:00 2028 GMT",
    );
    let wrong_name = answer(
        "openssl x509 -noout -enddate -checkhost pve1 -pubkey",
        0,
        "notAfter=x\nHostname pve1 does NOT match certificate\n",
    );
    assert_reports(
        wrong_name,
        "certificate-valid",
        Severity::Error,
        "the certificate was not issued for \"pve1\"",
    );
    let foreign_ca = |fake: &Fake, _: &mut Requirements| {
        let line = format!("openssl verify -CAfile {}", fake.path("/etc/pve/pve-root-ca.pem").display());
        fake.answer(&line, 2, "");
    };
    let finding = "the certificate is not signed by this cluster's CA: ";
    assert_reports(foreign_ca, "certificate-valid", Severity::Error, finding);
    let other_key = |fake: &Fake, _: &mut Requirements| {
        fake.write("/etc/pve/nodes/pve1/pve-ssl.key", "key");
        fake.answer(
            "openssl pkey -pubout",
            0,
            "-----BEGIN PUBLIC KEY-----\nother\n-----END PUBLIC KEY-----\n",
        );
    };
    let finding = "the certificate does not match the key pve-ssl.key";
    assert_reports(other_key, "certificate-valid", Severity::Error, finding);
    let missing = |fake: &Fake, _: &mut Requirements| {
        std::fs::remove_file(fake.path("/etc/pve/nodes/pve1/pve-ssl.pem")).unwrap();
    };
    let finding = "/etc/pve/nodes/pve1/pve-ssl.pem is missing";
    assert_reports(missing, "certificate-valid", Severity::Error, finding);
}

#[test]
fn active_ha_on_a_member_is_a_warning_only_if_a_node_is_about_to_join() {
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let fake = Fake::member("pve1", "10.88.0.11", &conf);
    fake.write("/etc/pve/nodes/pve1/lrm_status", r#"{"state":"active"}"#);
    let status = |with_address: &[&str], without_address: &[&str]| {
        let mut requirements = requirements_for(with_address);
        requirements.cluster_name = "oracle".into();
        requirements.unresolved_nodes = without_address.iter().map(|name| (*name).to_owned()).collect();
        requirements.only = Some(vec!["ha-quiet".to_owned()]);
        check_for(&fake, &requirements, Purpose::Member).remove("ha-quiet").unwrap().status
    };
    assert_eq!(status(&["pve1", "pve2", "pve3"], &[]), Status::Skipped);
    assert_eq!(status(&["pve1"], &["pve2.example.org", "10.88.0.13"]), Status::Skipped);
    assert_eq!(status(&["pve1", "pve2", "pve4"], &[]), Status::Failed);
    assert_eq!(status(&["pve1"], &["pve4"]), Status::Failed);
}

#[test]
fn cluster_related_problems_of_members_and_joining_nodes_are_reported() {
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let check_member = |break_node: &dyn Fn(&Fake)| {
        let fake = Fake::member("pve1", "10.88.0.11", &conf);
        break_node(&fake);
        let mut requirements = requirements_for(&["pve1"]);
        requirements.cluster_name = "oracle".into();
        requirements.method = Some("api".into());
        check_for(&fake, &requirements, Purpose::Member)
    };
    let finding_of = |break_node: &dyn Fn(&Fake), id: &str| {
        assert!(!check_member(&|_| {})[id].is_unmet(), "{id} fails on a healthy member");
        let report = check_member(break_node).remove(id).unwrap();
        assert!(report.is_unmet() && !report.hint.is_empty(), "{}", report.line());
        report.finding
    };
    let short_key_finding = finding_of(&|fake| fake.write("/etc/corosync/authkey", [7; 100]), "authkey-fits");
    assert_eq!(short_key_finding, "/etc/corosync/authkey has 100 bytes, but corosync requires 128 to 4096");
    let second_factor =
        |fake: &Fake| fake.write("/etc/pve/priv/tfa.cfg", r#"{"users":{"root@pam":{"totp":[{"id":"x"}]}}}"#);
    let finding = "root@pam has a second factor (totp), which the join method \"api\" cannot provide";
    assert_eq!(finding_of(&second_factor, "root-without-second-factor"), finding);
    let realm_factor = |fake: &Fake| fake.write("/etc/pve/domains.cfg", "pam: pam\n\ttfa type=oath\n");
    let finding = "root@pam has a second factor (realm pam), which the join method \"api\" cannot provide";
    assert_eq!(finding_of(&realm_factor, "root-without-second-factor"), finding);
    let damaged = |fake: &Fake| fake.write("/etc/pve/priv/tfa.cfg", "{");
    let report = &check_member(&damaged)["root-without-second-factor"];
    assert_eq!(report.status, Status::CouldNotCheck);
    assert!(report.finding.contains("cannot read \"/etc/pve/priv/tfa.cfg\""), "{}", report.finding);

    let resources = |fake: &Fake, _: &mut Requirements| {
        fake.write("/etc/pve/ha/resources.cfg", "vm: 100\n\tstate started\n")
    };
    let finding =
        "HA is configured for vm:100, and joining replaces this with the cluster's HA configuration";
    assert_reports(resources, "ha-quiet", Severity::Warning, finding);
    let jobs = |fake: &Fake, _: &mut Requirements| {
        fake.write("/etc/pve/replication.cfg", "local: 100-0\n\ttarget pve2\n")
    };
    let finding =
        "the node has replication jobs (local: 100-0), and joining replaces them with the cluster's jobs";
    assert_reports(jobs, "no-replication", Severity::Warning, finding);
}

#[test]
fn disabled_root_fails_the_methods_that_log_in_to_the_api() {
    let fails = |method: &str, conf: &str| {
        let (_, mut requirements) = with_known_peers();
        (requirements.cluster_name, requirements.method) = ("oracle".into(), Some(method.into()));
        let fake = Fake::member("pve1", "10.88.0.11", conf);
        fake.write("/etc/pve/user.cfg", "user:root@pam:0:0::::::\n");
        let node = fake.node();
        let findings =
            crate::preflight::run(&node, &gather(&node, TIMEOUT), &requirements, Purpose::Member, TIMEOUT);
        findings
            .unwrap()
            .iter()
            .any(|check| check.is_fatal() && check.finding.contains("root@pam is disabled"))
    };
    let single_node_conf = golden::file_in("05-single-node/files/corosync-conf-pve");
    for method in ["ticket", "auto", "api", "expect"] {
        assert!(fails(method, &single_node_conf), "{method}");
    }
    for method in ["brokered", "ssh", "token"] {
        assert!(!fails(method, &single_node_conf), "{method}");
    }
    assert!(
        !fails("ticket", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve")),
        "no node is about to join"
    );
}

#[test]
fn disabled_root_gets_no_ticket_and_no_temporary_password() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write("/etc/pve/user.cfg", "user:root@pam:0:0::::::\n");
    let ticket = crate::credential::ticket::mint(&fake.node()).err().map(|error| error.to_string());
    assert!(ticket.unwrap_or_default().contains("root@pam is disabled"));
    assert!(
        crate::credential::password::problems(&fake.node())
            .unwrap()
            .concat()
            .contains("root@pam is disabled")
    );
}

/// Returns the checks that stop the run on a member of a three-node cluster, with and without a node that is about to
/// join.
fn fatal_on_member(break_member: fn(&Fake)) -> [Vec<String>; 2] {
    ["pve4", "pve3"].map(|third_node| {
        let (fresh, mut requirements) = with_known_peers();
        requirements.cluster_name = "oracle".into();
        requirements.nodes[2].name = third_node.into();
        let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
        let member = Fake::member("pve1", "10.88.0.11", &conf);
        member.machine().ports.clone_from(&fresh.machine().ports);
        let before = check_for(&member, &requirements, Purpose::Member);
        break_member(&member);
        let mut after = check_for(&member, &requirements, Purpose::Member);
        after.retain(|id, finding| finding.is_fatal() && !before[id].is_fatal());
        after.into_keys().collect()
    })
}

#[test]
fn member_that_would_fail_the_validation_after_a_join_is_refused_before_it() {
    type Fault = fn(&Fake);
    let cases: [(&str, Fault); 5] = [
        ("ca-usable", |fake| std::fs::remove_file(fake.path("/etc/pve/priv/pve-root-ca.key")).unwrap()),
        ("services-enabled", |fake| fake.machine().stop("pvestatd.service")),
        ("services-enabled", |fake| {
            fake.machine().units.get_mut("corosync.service").unwrap().enabled = "disabled".into();
        }),
        ("links-connected", |fake| fake.machine().down_links = [(0, 2)].into()),
        ("no-remnants", |fake| {
            let journal = operation::Journal {
                id: "1-links-7".to_owned(),
                kind: "links".to_owned(),
                state: operation::State::Running,
                ..Default::default()
            };
            journal.save(&fake.node()).unwrap();
        }),
    ];
    for (id, fault) in cases {
        let [with_joining_node, without] = fatal_on_member(fault);
        assert_eq!(with_joining_node, [id]);
        assert!(without.is_empty(), "{id}: {without:?}");
    }
}

#[test]
fn files_that_an_unfinished_join_has_yet_to_create_are_not_required() {
    let (fake, requirements) = healthy();
    std::fs::remove_dir_all(fake.path("/etc/pve/nodes/pve1")).unwrap();
    assert_eq!(fatal(&check(&fake, &requirements)), ["certificate-valid", "local-directory-own"]);
    let (id, kind) = ("1-join-7".to_owned(), "join".to_owned());
    let journal = operation::Journal { id, kind, state: operation::State::Running, ..Default::default() };
    journal.save(&fake.node()).unwrap();
    assert_eq!(fatal(&check(&fake, &requirements)), [""; 0]);
}

#[test]
fn link_to_an_offline_member_does_not_prevent_a_join() {
    let [fatal_ids, _] = fatal_on_member(|fake| fake.machine().online = Some(["pve2".to_owned()].into()));
    assert!(fatal_ids.is_empty(), "{fatal_ids:?}");
}

#[test]
fn joining_node_whose_corosync_would_not_start_at_boot_is_refused() {
    let (fake, requirements) = with_known_peers();
    fake.machine().units.get_mut("corosync.service").unwrap().enabled = "disabled".into();
    assert_eq!(fatal(&check(&fake, &requirements)), ["services-enabled"]);
}

#[test]
fn joining_node_with_a_stopped_notification_worker_is_refused() {
    let (fake, requirements) = with_known_peers();
    let worker = fake::FakeUnit { active: "inactive".into(), enabled: "enabled".into() };
    fake.machine().units.insert("pve-notify-worker.service".into(), worker);
    assert_eq!(fatal(&check(&fake, &requirements)), ["services-enabled"]);
}
