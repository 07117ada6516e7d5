//! Verifies that every cluster check passes on a healthy member, and fails with a finding and a remedy when its fault
//! is injected. These tests fail if a check is added without a test case.

use formats::finding::Status;

use super::*;

/// A change to a member or to the expected state of its cluster.
type Change = fn(&Fake, &mut Expected);

/// A check ID and the change that makes the check fail.
struct Case(&'static str, Change);

const CASES: &[Case] = &[
    Case("in-cluster", |_, expected| expected.cluster_name = "prod".into()),
    Case("quorate", |fake, _| fake.machine().online = Some(Default::default())),
    Case("quorum-majority", |fake, _| force_quorum(fake)),
    Case("qdevice-votes", |fake, _| {
        let mut conf =
            formats::corosync_conf::CorosyncConf::parse(&golden::file_in(THREE_NODE_CONF)).unwrap();
        conf.set_qdevice("10.88.0.30");
        for path in ["/etc/pve/corosync.conf", "/etc/corosync/corosync.conf"] {
            fake.write(path, conf.render());
        }
    }),
    Case("members-complete", |_, expected| expected.nodes.as_mut().unwrap().push("pve4".into())),
    Case("config-current", |fake, _| {
        fake.machine().online = Some(Default::default());
        let old = golden::file_in(THREE_NODE_CONF).replace("config_version: 3", "config_version: 2");
        fake.write("/etc/corosync/corosync.conf", old);
    }),
    Case("links-connected", |fake, _| _ = fake.machine().down_links.insert((0, 2))),
    Case("link-networks", |fake, _| {
        let second =
            formats::facts::Address { address: "10.89.0.11".into(), ..fake.machine().addresses[0].clone() };
        fake.machine().addresses.push(second);
        fake.write(
            "/etc/pve/corosync.conf",
            golden::file_in(THREE_NODE_CONF).replace("10.88.0.12", "10.89.0.12"),
        );
    }),
    Case("address-told", |fake, _| {
        let mut machine = fake.machine();
        let members = machine.read("/etc/pve/.members").replace("10.88.0.11", "10.88.0.77");
        machine.members = Some(members);
    }),
    Case("pmxcfs-writable", |fake, _| {
        std::fs::remove_dir_all(fake.path("/etc/pve/priv/lock")).unwrap();
        fake.write("/etc/pve/priv/lock", "not a directory");
    }),
    Case("certificates", |fake, _| {
        std::fs::remove_file(fake.path("/etc/pve/nodes/pve2/pve-ssl.pem")).unwrap();
    }),
    Case("services-enabled", |fake, _| {
        fake.machine().units.get_mut("pveproxy.service").unwrap().enabled = "disabled".into();
    }),
    Case("guest-services", |fake, _| {
        fake.machine().units.get_mut("pvescheduler.service").unwrap().active = "inactive".into();
    }),
    Case("no-remnants", |fake, _| {
        let journal = operation::Journal {
            id: "1-join-7".into(),
            kind: "join".to_owned(),
            state: operation::State::Running,
            ..Default::default()
        };
        journal.save(&fake.node()).unwrap();
    }),
    Case("no-former-members", |fake, _| {
        fake.write("/etc/pve/priv/known_hosts", "pve9 ssh-rsa EEEE\n");
        fake.write("/etc/pve/priv/authorized_keys", "ssh-rsa AAAA root@pve9\n");
    }),
    Case("root-keys-linked", |fake, _| {
        std::fs::remove_file(fake.path("/root/.ssh/authorized_keys")).unwrap()
    }),
    Case("guests-released", |fake, _| operation::hold::Hold::default().activate(&fake.node()).unwrap()),
    Case("sdn-loaded", |fake, _| {
        fake.write(tools::sdn::APPLIED, r#"{"version": 2, "vnets": {"ids": {"vn1": {}}}}"#)
    }),
    Case("time-synchronised", |fake, _| fake.machine().synchronised = Some(false)),
    Case("clocks-agree", |fake, _| fake.set_peer_date("10.88.0.12", "Sun, 22 Nov 2026 14:50:00 GMT")),
    Case("replicated", |fake, _| fake.write("/etc/pve/priv/sddc-pve-seen/pve3", "of yesterday\n")),
    Case("views-complete", |_, expected| _ = expected.views.as_mut().unwrap().pop()),
    Case("views-agree", |_, expected| expected.views.as_mut().unwrap()[0].config_version = 2),
];

/// Returns a healthy member that can query a peer's clock, and an expected state with the other members' views.
fn set_up() -> (Fake, Expected) {
    let fake = healthy_member("pve1", "10.88.0.11");
    fake.set_peer_date("10.88.0.12", "Sun, 22 Nov 2026 15:00:00 GMT");
    let mut expected = expected(&ALL_NODES);
    let mut view = inspect(&fake.node(), &expected, Duration::from_secs(1)).view.unwrap();
    let mut views = Vec::new();
    for name in ["pve2", "pve3"] {
        view.node = name.into();
        view.nonce = Some(format!("of {name}"));
        fake.write(&format!("/etc/pve/priv/sddc-pve-seen/{name}"), format!("of {name}\n"));
        views.push(view.clone());
    }
    expected.views = Some(views);
    (fake, expected)
}

fn check(fake: &Fake, expected: &Expected, id: &str) -> Finding {
    let inspection = inspect(&fake.node(), expected, Duration::from_secs(1));
    inspection.checks.into_iter().find(|check| check.id == id).unwrap()
}

#[test]
fn each_check_can_pass_and_can_fail_with_a_remedy() {
    for Case(id, fault) in CASES {
        let (fake, mut expected) = set_up();
        let report = check(&fake, &expected, id);
        assert_eq!((report.status, report.hint.as_str()), (Status::Passed, ""), "{id}: {}", report.line());
        fault(&fake, &mut expected);
        let report = check(&fake, &expected, id);
        assert_eq!(report.status, Status::Failed, "{id}: {}", report.line());
        assert!(report.finding.len() > 8, "{id} does not describe its finding: {:?}", report.finding);
        assert!(report.hint.len() > 8, "{id} gives no remedy: {:?}", report.hint);
    }
}

#[test]
fn every_check_has_a_test_case() {
    let cases: Vec<&str> = CASES.iter().map(|case| case.0).collect();
    let checks: Vec<&str> = CHECKS.iter().map(|check| check.id).collect();
    assert_eq!(cases, checks);
}
