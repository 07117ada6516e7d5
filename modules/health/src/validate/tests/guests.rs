//! Tests of what guests and scheduled jobs depend on: a real majority, storages and services.

use std::time::UNIX_EPOCH;

use fake::harness::{fields, invocation, run_module};
use serde_json::{Value, json};

use super::*;
use crate::causes::{self, NodeObservation};
use crate::modules::pve_cluster_validate;

const STORAGES: &str = "dir: local\n\tpath /var/lib/vz\n\nnfs: nas\n\tserver 10.88.0.9\n\nacme: san\n\npbs: off\n\tdisable\n\n\
                        lvm: theirs\n\tnodes pve2\n\ndir: usb\n\tpath /mnt/usb\n";

/// Runs the module, which must not fail, and returns the finding of one check.
fn run_check(fake: &Fake, args: Value, id: &str) -> Finding {
    let call = invocation(&pve_cluster_validate::MODULE, args);
    let result = fields(run_module(pve_cluster_validate::run, &fake.node(), &call));
    assert!(!result.contains_key("failed"), "{result:?}");
    let checks: Vec<Finding> = serde_json::from_value(result["checks"].clone()).unwrap();
    checks.into_iter().find(|check| check.id == id).expect(id)
}

/// Returns a member on which the script prints `output`.
fn member_with_storages(config: &str, output: &'static str) -> Fake {
    let fake = healthy_member("pve1", "10.88.0.11");
    fake.write("/etc/pve/storage.cfg", config);
    fake.on(move |_, cmd| {
        let answer = host::Output { code: Some(0), stdout: output.to_owned(), stderr: String::new() };
        cmd.line().starts_with("perl -MPVE::Storage").then_some(Ok(answer))
    });
    fake
}

/// Returns the storages that each run of the script has tested.
fn tested_storages(fake: &Fake) -> Vec<String> {
    fake.calls().iter().filter_map(|call| Some(call.rsplit_once(" -- 20 ")?.1.to_owned())).collect()
}

#[test]
fn forced_quorum_is_reported_even_if_the_missing_nodes_may_be_off() {
    let fake = healthy_member("pve1", "10.88.0.11");
    force_quorum(&fake);
    let ignore = ["node-off:pve2", "node-off:pve3"].map(str::to_owned).to_vec();
    let report = Expected { ignore: ignore.clone(), is_report: true, ..expected(&ALL_NODES) };
    let Inspection { facts, checks, .. } = inspect(&fake.node(), &report, Duration::from_secs(1));
    let mut observations = ALL_NODES.map(|name| NodeObservation { node: name.into(), ..Default::default() });
    (observations[0].facts, observations[0].checks) = (Some(facts), checks);
    let [problem] = &causes::problems(&observations, &ignore)[..] else { panic!("{observations:?}") };
    assert_eq!((problem.id.as_str(), problem.severity), ("quorum-majority", Severity::Error));
    assert!(
        problem.finding.contains("from 3 to 1") && problem.hint.ends_with("pve_gone=pve2,pve3"),
        "{problem:?}"
    );
    assert!(!run_check(&fake, json!({"ignore": ignore}), "quorum-majority").is_fatal());
}

#[test]
fn each_unusable_storage_of_this_node_is_named() {
    let output = "local active 2097152 1048576\nsan inactive unsupported type 'acme'\nnas inactive storage 'nas' is not online\n";
    let fake = member_with_storages(STORAGES, output);
    let report =
        run_check(&fake, json!({"storages": true, "report_only": true, "timeout": 1}), "storages-usable");
    let problems = "storage nas is not usable: storage 'nas' is not online; storage san is not usable: unsupported type \
                    'acme'; storage usb is not usable: no response within 20 s";
    assert_eq!((report.is_fatal(), report.finding.as_str()), (true, problems));
    let warning = run_check(&fake, json!({"storages": true}), "storages-usable");
    assert_eq!((warning.is_fatal(), warning.finding), (false, format!("on pve1, {problems}")));
    assert_eq!(tested_storages(&fake), ["local nas san usb", "nas san usb"]);
}

#[test]
fn remedy_for_a_zfs_storage_includes_importing_its_pool() {
    let fake = member_with_storages(
        "zfspool: tank\n\tpool tank\n",
        "local active 9 9\ntank inactive no such pool\n",
    );
    let finding = run_check(&fake, json!({"storages": true}), "storages-usable");
    assert!(finding.hint.contains("import its ZFS pool"), "{finding:?}");
}

#[test]
fn only_a_recent_status_of_this_node_saves_the_test() {
    let fake = member_with_storages(STORAGES, "");
    let now = fake.node().now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let published = format!(
        "pve-storage-9.0/pve1/nas:{}:9:1\npve-storage-9.0/pve2/san:{now}:9:1\npve2-storage/pve1/usb:{now}:9:1\n\0",
        now - 60
    );
    fake.write("/etc/pve/.rrd", published);
    test_storages(&fake.node(), &expected(&ALL_NODES)).unwrap().unwrap();
    fake.write("/etc/pve/storage.cfg", "dir: usb\n\tpath /mnt/usb\n");
    test_storages(&fake.node(), &expected(&ALL_NODES)).unwrap().unwrap();
    assert_eq!(tested_storages(&fake), ["nas san"]);
}

#[test]
fn storage_on_ceph_is_not_blamed_for_an_outage_of_ceph() {
    let fake = member_with_storages("rbd: vm\n\tpool vm\n", "");
    let states = test_storages(&fake.node(), &expected(&ALL_NODES)).unwrap().unwrap();
    let status = |is_ceph_down| states.evaluate("", is_ceph_down, false).unwrap().status;
    assert_eq!((status(false), status(true)), (Status::Failed, Status::Skipped));
}

#[test]
fn stopped_service_is_reported_where_it_is_needed_and_blocks_no_change() {
    type Need = fn(&Fake);
    let cases: [(&str, Need); 4] = [
        ("qmeventd", |fake| fake.machine().put_guest(100, "qemu", "pve1", "")),
        ("pve-firewall", |fake| fake.write(tools::pve_firewall::PATH, "[OPTIONS]\nenable: 1\n")),
        ("cron", |fake| fake.write("/etc/pve/vzdump.cron", "0 1 * * * root vzdump --all 1\n")),
        ("pve-guests", |fake| fake.machine().put_guest(100, "lxc", "pve1", "")),
    ];
    for (name, need) in cases {
        let fake = healthy_member("pve1", "10.88.0.11");
        let mut unit = fake.machine().units["pvescheduler.service"].clone();
        (unit.active, unit.enabled) = ("inactive".into(), "disabled".into());
        fake.machine().units.insert(format!("{name}.service"), unit);
        assert_eq!(run_check(&fake, json!({}), "guest-services").status, Status::Passed, "{name}");
        need(&fake);
        let finding = run_check(&fake, json!({}), "guest-services");
        assert!(finding.finding.starts_with(&format!("on pve1, {name} is ")), "{finding:?}");
        assert_eq!(finding.hint.contains("--now"), name != "pve-guests", "{finding:?}");
    }
}

#[test]
fn failure_to_start_the_guests_at_boot_is_reported_with_a_reboot_as_the_remedy() {
    let finding = |active: &str| {
        let fake = healthy_member("pve1", "10.88.0.11");
        fake.machine().put_guest(100, "lxc", "pve1", "");
        let mut unit = fake.machine().units["pvescheduler.service"].clone();
        unit.active = active.into();
        fake.machine().units.insert("pve-guests.service".into(), unit);
        run_check(&fake, json!({}), "guest-services")
    };
    assert_eq!(finding("activating").status, Status::Passed);
    let failed = finding("failed");
    assert!(failed.finding.starts_with("on pve1, pve-guests has failed, so guests do not"), "{failed:?}");
    assert!(failed.hint.ends_with("reboot the node") && !failed.hint.contains("systemctl"), "{failed:?}");
}

#[test]
fn scheduler_that_is_held_or_waits_for_the_guests_is_not_reported() {
    let status = |change: fn(&Fake)| {
        let fake = healthy_member("pve1", "10.88.0.11");
        fake.machine().units.get_mut("pvescheduler.service").unwrap().active = "inactive".into();
        change(&fake);
        run_check(&fake, json!({}), "guest-services").status
    };
    assert_eq!(status(|_| {}), Status::Failed);
    assert_eq!(
        status(|fake| operation::hold::Hold::default().activate(&fake.node()).unwrap()),
        Status::Passed
    );
    let queue = |fake: &Fake| {
        fake.answer(
            "systemctl show --property=ActiveState,Job pvescheduler",
            0,
            "ActiveState=inactive\nJob=7\n",
        )
    };
    assert_eq!(status(queue), Status::Passed);
}
