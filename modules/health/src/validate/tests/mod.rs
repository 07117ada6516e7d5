//! Tests of the validation against fake members.

use std::collections::BTreeMap;

use fake::{Fake, golden};
use operation::{Journal, State};

use super::*;

mod details;
mod each;
mod guests;
mod states;
mod true_causes;
mod usable;

const THREE_NODE_CONF: &str = "12-three-nodes/pve1-files/corosync-conf-pve";

fn healthy_member(name: &str, address: &str) -> Fake {
    member(name, address, &golden::file_in(THREE_NODE_CONF))
}

/// Returns a member with all the files that a completed join creates.
fn member(name: &str, address: &str, conf: &str) -> Fake {
    let fake = Fake::member(name, address, conf);
    let pem = |body: &str| format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n");
    for (index, node) in ["pve1", "pve2", "pve3"].iter().enumerate() {
        fake.write(&format!("/etc/pve/nodes/{node}/pve-ssl.pem"), pem(&"AAAA".repeat(index + 1)));
        fake.write(&format!("/etc/pve/nodes/{node}/pve-ssl.key"), "key");
    }
    fake.write("/etc/pve/pve-root-ca.pem", pem("BBBB"));
    link_root_keys(&fake);
    fake
}

/// Links root's keys to the shared file, as Proxmox VE does.
pub(crate) fn link_root_keys(fake: &Fake) {
    std::fs::create_dir_all(fake.path("/root/.ssh")).unwrap();
    std::os::unix::fs::symlink(formats::root_keys::SHARED, fake.path(tools::sshd::AUTHORIZED_KEYS)).unwrap();
}

/// Stops the other members, and lowers the expected votes.
fn force_quorum(fake: &Fake) {
    fake.machine().online = Some(Default::default());
    fake.node().run_ok(&host::Cmd::new("pvecm", ["expected", "1"], Duration::from_secs(1))).unwrap();
}

fn expected(names: &[&str]) -> Expected {
    Expected {
        cluster_name: "oracle".to_owned(),
        nodes: Some(names.iter().map(|name| (*name).to_owned()).collect()),
        ..Expected::default()
    }
}

const ALL_NODES: [&str; 3] = ["pve1", "pve2", "pve3"];

fn fatal_findings(fake: &Fake, expected: &Expected) -> BTreeMap<String, String> {
    filtered_findings(fake, expected, Finding::is_fatal)
}

fn filtered_findings(
    fake: &Fake,
    expected: &Expected,
    is_reported: fn(&Finding) -> bool,
) -> BTreeMap<String, String> {
    let inspection = inspect(&fake.node(), expected, Duration::from_secs(1));
    inspection.checks.into_iter().filter(is_reported).map(|check| (check.id, check.finding)).collect()
}

fn assert_fails(inject_fault: impl FnOnce(&Fake, &mut Expected), id: &str, finding: &str) {
    let fake = healthy_member("pve1", "10.88.0.11");
    let mut expected = expected(&ALL_NODES);
    inject_fault(&fake, &mut expected);
    assert_eq!(fatal_findings(&fake, &expected), BTreeMap::from([(id.to_owned(), finding.to_owned())]));
}

#[test]
fn healthy_cluster_passes_and_returns_a_view() {
    let fake = healthy_member("pve1", "10.88.0.11");
    let inspection = inspect(&fake.node(), &expected(&ALL_NODES), Duration::from_secs(1));
    assert!(inspection.is_healthy(), "{:?}", inspection.checks);
    let view = inspection.view.unwrap();
    assert_eq!((view.members, view.config_version), (ALL_NODES.map(str::to_owned).to_vec(), 3));
    assert_eq!(view.link_addresses["pve2"][&0], "10.88.0.12");
    assert_eq!(inspection.checks.len(), CHECKS.len());
    assert!(
        inspection
            .checks
            .iter()
            .zip(CHECKS)
            .all(|(result, check)| result.id == check.id && result.severity == check.severity)
    );
}

#[test]
fn each_fault_fails_only_its_own_check() {
    assert_fails(
        |_, expected| expected.nodes.as_mut().unwrap().push("pve4".to_owned()),
        "members-complete",
        "missing from the node list: pve4",
    );
    assert_fails(
        |_, expected| expected.nodes = Some(vec!["pve1".to_owned(), "pve2".to_owned()]),
        "members-complete",
        "in the node list but not expected: pve3",
    );
    assert_fails(
        |_, expected| (expected.nodes, expected.node_count) = (None, Some(4)),
        "members-complete",
        "the cluster has 3 nodes instead of the expected 4",
    );
    assert_fails(
        |fake, _| _ = fake.machine().down_links.insert((0, 3)),
        "links-connected",
        "link 0 to pve3 is disconnected",
    );
    assert_fails(
        |_, expected| expected.links = Some(vec![0, 1]),
        "links-connected",
        "link 1 is not configured",
    );
    assert_fails(
        |fake, _| std::fs::remove_file(fake.path("/etc/pve/nodes/pve3/pve-ssl.pem")).unwrap(),
        "certificates",
        "no certificate exists for pve3",
    );
    assert_fails(
        |fake, _| fake.machine().units.get_mut("corosync.service").unwrap().enabled = "disabled".to_owned(),
        "services-enabled",
        "corosync is disabled",
    );
    assert_fails(
        |fake, _| fake.machine().synchronised = Some(false),
        "time-synchronised",
        "the clock is not synchronised according to chrony",
    );
}

#[test]
fn api_that_still_serves_an_old_certificate_is_detected() {
    let old = "00:".repeat(31) + "00";
    assert_fails(
        |fake, _| fake.machine().served_fingerprint = Some("00:".repeat(31) + "00"),
        "certificates",
        &format!("the API on 10.88.0.11 serves {old}, which is not the node's certificate"),
    );
}

#[test]
fn member_accepts_the_absence_of_the_named_node_only() {
    let failures = |online: &[&str], ignore: &[&str]| -> Vec<String> {
        let fake = healthy_member("pve1", "10.88.0.11");
        fake.machine().online = Some(online.iter().map(|name| (*name).to_owned()).collect());
        let ignore = ignore.iter().map(|entry| (*entry).to_owned()).collect();
        fatal_findings(&fake, &Expected { ignore, ..expected(&ALL_NODES) }).into_keys().collect()
    };
    assert_eq!(failures(&["pve2"], &["node-off:pve3"]), Vec::<String>::new());
    assert_eq!(failures(&["pve3"], &["node-off:pve3"]), ["links-connected", "members-complete"]);
    assert!(failures(&[], &["node-off:pve3"]).contains(&"members-complete".to_owned()));
    assert!(failures(&[], &["node-off:pve2", "node-off:pve3"]).contains(&"quorate".to_owned()));
}

#[test]
fn entry_for_one_node_accepts_a_local_finding_only_on_that_node() {
    let fake = healthy_member("pve1", "10.88.0.11");
    fake.machine().synchronised = Some(false);
    for (entry, count) in [("time-synchronised:pve1", 0), ("time-synchronised:pve2", 1)] {
        let expected = Expected { ignore: vec![entry.to_owned()], ..expected(&ALL_NODES) };
        assert_eq!(fatal_findings(&fake, &expected).len(), count, "{entry}");
    }
}

#[test]
fn lost_quorum_is_reported_with_the_missing_nodes_and_links() {
    let fake = healthy_member("pve1", "10.88.0.11");
    fake.machine().online = Some(Default::default());
    let failures = fatal_findings(&fake, &expected(&ALL_NODES));
    assert_eq!(failures["quorate"], "no quorum: 1 of 3 votes, quorum 2");
    assert_eq!(failures["members-complete"], "offline: pve2, pve3");
    assert_eq!(failures["links-connected"], "link 0 to pve2 is disconnected; link 0 to pve3 is disconnected");
}

#[test]
fn outdated_local_corosync_conf_is_detected() {
    let fake = healthy_member("pve1", "10.88.0.11");
    // Without quorum, pmxcfs does not copy the file, so corosync keeps its old one.
    fake.machine().online = Some(Default::default());
    let old = golden::file_in(THREE_NODE_CONF).replace("config_version: 3", "config_version: 2");
    fake.write("/etc/corosync/corosync.conf", old);
    let failures = fatal_findings(&fake, &expected(&ALL_NODES));
    assert_eq!(
        failures["config-current"],
        "/etc/corosync/corosync.conf has version 2, but /etc/pve/corosync.conf has version 3"
    );
    fake.write(
        "/etc/corosync/corosync.conf",
        golden::file_in(THREE_NODE_CONF).replace("secauth: on", "secauth: off"),
    );
    assert_eq!(
        fatal_findings(&fake, &expected(&ALL_NODES))["config-current"],
        "/etc/corosync/corosync.conf differs from /etc/pve/corosync.conf, although both have version 3"
    );
}

#[test]
fn corosync_that_did_not_reload_is_detected_from_any_member() {
    assert_fails(
        |fake, _| _ = fake.machine().stale_config_versions.insert(2, 2),
        "config-current",
        "corosync.conf has version 3, but corosync on pve2 is running with version 2",
    );
}

/// An operation cannot release its lock while /etc/pve is read-only.
#[test]
fn locks_of_finished_operations_are_released_once_pmxcfs_is_writable() {
    const LOCK: &str = "/etc/pve/priv/lock/sddc-pve-nodelist";
    let fake = healthy_member("pve1", "10.88.0.11");
    std::fs::create_dir_all(fake.path(LOCK)).unwrap();
    let locked_at = std::fs::metadata(fake.path(LOCK)).unwrap().modified().unwrap();
    let locked_at = locked_at.duration_since(std::time::UNIX_EPOCH).unwrap().as_secs();
    let mut journal = Journal { id: "1-admit".into(), state: State::Running, ..Journal::default() };
    journal.marks.insert(operation::cluster_lock::MARK.into(), format!("sddc-pve-nodelist {locked_at}"));
    for (state, is_kept) in [(State::Running, true), (State::Failed, false)] {
        journal.state = state;
        journal.save(&fake.node()).unwrap();
        inspect(
            &fake.node(),
            &Expected { is_read_only: true, ..expected(&ALL_NODES) },
            Duration::from_secs(1),
        );
        assert!(fake.path(LOCK).exists(), "the lock was released in check mode");
        inspect(&fake.node(), &expected(&ALL_NODES), Duration::from_secs(1));
        assert_eq!(fake.path(LOCK).exists(), is_kept, "{state:?}");
    }
}

#[test]
fn node_in_another_cluster_or_in_none_is_reported_immediately() {
    let fake = healthy_member("pve1", "10.88.0.11");
    let mut other = expected(&ALL_NODES);
    other.cluster_name = "prod".to_owned();
    assert_eq!(
        fatal_findings(&fake, &other)["in-cluster"],
        "the node is in cluster \"oracle\", not in \"prod\""
    );
    let standalone = Fake::standalone("pve9", "10.88.0.19");
    let deadline = Deadline::after(&standalone.node(), Duration::from_secs(60));
    let WaitResult { inspection, attempts, .. } =
        wait_until_healthy(&standalone.node(), &expected(&ALL_NODES), Duration::ZERO, deadline).unwrap();
    assert_eq!((inspection.is_healthy(), attempts, inspection.checks.len()), (false, 1, 1));
}

#[test]
fn views_of_all_members_must_agree() {
    let view =
        |fake: &Fake| inspect(&fake.node(), &expected(&ALL_NODES), Duration::from_secs(1)).view.unwrap();
    let (first, second) = (healthy_member("pve1", "10.88.0.11"), healthy_member("pve2", "10.88.0.12"));
    let third = healthy_member("pve3", "10.88.0.13");
    // /etc/pve is the same on all members, except for volatile node-specific files.
    for fake in [&first, &second, &third] {
        for name in ALL_NODES {
            fake.write(
                &format!("/etc/pve/nodes/{name}/lrm_status"),
                format!("{:?}", fake.machine().hostname),
            );
        }
    }
    let mut with_views = expected(&ALL_NODES);
    let views = vec![view(&first), view(&second), view(&third)];
    for member_view in &views {
        first.write(
            &format!("/etc/pve/priv/sddc-pve-seen/{}", member_view.node),
            member_view.nonce.clone().unwrap(),
        );
    }
    with_views.views = Some(views);
    assert_eq!(fatal_findings(&first, &with_views), BTreeMap::new());
    third.write("/etc/pve/storage.cfg", "dir: local\n");
    with_views.views = Some(vec![view(&second), view(&third)]);
    assert_eq!(
        fatal_findings(&first, &with_views)["views-agree"],
        "pve1 and pve3 differ in contents of /etc/pve"
    );
    with_views.views = Some(vec![view(&second)]);
    assert_eq!(fatal_findings(&first, &with_views)["views-complete"], "no view was supplied for pve3");
}

#[test]
fn no_lock_is_left_behind_and_check_mode_writes_nothing() {
    let fake = healthy_member("pve1", "10.88.0.11");
    assert!(fatal_findings(&fake, &expected(&ALL_NODES)).is_empty());
    assert_eq!(fake.node().list("/etc/pve/priv/lock").unwrap(), Vec::<String>::new());
    std::fs::remove_dir(fake.path("/etc/pve/priv/lock")).unwrap();
    let read_only = Expected { is_read_only: true, ..expected(&ALL_NODES) };
    assert!(fatal_findings(&fake, &read_only).is_empty());
    assert!(!fake.path("/etc/pve/priv/lock").exists());
}

#[test]
fn wait_finishes_when_the_cluster_is_healthy_and_stable() {
    let fake = healthy_member("pve1", "10.88.0.11");
    fake.machine().discovery_delay = Duration::from_secs(4);
    fake.machine().start("corosync.service");
    let node = fake.node();
    let wait = |stable: u64| {
        let deadline = Deadline::after(&node, Duration::from_secs(30));
        wait_until_healthy(&node, &expected(&ALL_NODES), Duration::from_secs(stable), deadline).unwrap()
    };
    let WaitResult { inspection, attempts, .. } = wait(0);
    assert!(inspection.is_healthy() && attempts > 5, "{attempts} attempts");
    let before = node.monotonic();
    let stable = wait(3);
    assert!(stable.inspection.is_healthy() && !stable.is_unverified);
    assert!(node.monotonic() - before >= Duration::from_secs(3));
    let nonces = || {
        let text = std::fs::read_to_string(fake.path("/etc/pve/priv/sddc-pve-seen/pve1")).unwrap();
        text.lines().map(str::to_owned).collect::<Vec<_>>()
    };
    let before = nonces();
    let unverified = wait(31);
    assert!(unverified.inspection.is_healthy() && unverified.is_unverified);
    // All attempts share one nonce.
    assert!(unverified.attempts > 20, "{} attempts", unverified.attempts);
    assert_eq!(nonces()[1..], before[..before.len().min(7)]);
    assert_eq!(nonces()[0], unverified.inspection.view.unwrap().nonce.unwrap());
}

#[test]
fn recorded_stability_is_awaited_without_inspections() {
    let fake = healthy_member("pve1", "10.88.0.11");
    let node = fake.node();
    let joined_at = node.now().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs() - 4;
    let log = format!("{joined_at}.0 pve1 corosync[1]:   [QUORUM] Members[3]: 1 2 3\n");
    fake.answer("journalctl _UID=0 -t corosync -n 500 -o short-unix --no-pager -q", 0, &log);
    let (started, deadline) = (node.monotonic(), Deadline::after(&node, Duration::from_secs(60)));
    let result = wait_until_healthy(&node, &expected(&ALL_NODES), Duration::from_secs(20), deadline).unwrap();
    assert!(result.inspection.is_healthy() && !result.is_unverified);
    assert!(result.attempts <= 3, "{} attempts", result.attempts);
    assert!((15.0..=16.5).contains(&(node.monotonic() - started).as_secs_f64()));
}

#[test]
fn stability_period_restarts_after_a_failure() {
    let fake = healthy_member("pve1", "10.88.0.11");
    let node = fake.node();
    let mut poll_count = 0;
    fake.on(move |machine, cmd| {
        if cmd.line() == "corosync-cfgtool -s" {
            poll_count += 1;
            // The link fails once, after two healthy inspections.
            match poll_count {
                3 => _ = machine.down_links.insert((0, 2)),
                _ => machine.down_links.clear(),
            }
        }
        None
    });
    let deadline = Deadline::after(&node, Duration::from_secs(60));
    let result = wait_until_healthy(&node, &expected(&ALL_NODES), Duration::from_secs(5), deadline).unwrap();
    assert!(result.inspection.is_healthy() && !result.is_unverified);
    // Two healthy inspections, one unhealthy one, and eleven during the five seconds.
    assert!(result.attempts >= 13, "{} attempts", result.attempts);
}

#[test]
fn every_difference_between_two_views_is_reported() {
    let first =
        inspect(&healthy_member("pve1", "10.88.0.11").node(), &expected(&ALL_NODES), Duration::from_secs(1));
    let first = first.view.unwrap();
    let differences_after = |change: fn(&mut View)| {
        let mut other = first.clone();
        change(&mut other);
        first.differences(&other)
    };
    assert_eq!(differences_after(|view| "pve2".clone_into(&mut view.node)), Vec::<&str>::new());
    assert_eq!(differences_after(|view| view.cluster.push('x')), ["cluster name"]);
    assert_eq!(differences_after(|view| view.config_version += 1), ["config version"]);
    assert_eq!(differences_after(|view| view.digest.push('0')), ["corosync.conf"]);
    assert_eq!(differences_after(|view| _ = view.members.pop()), ["members"]);
    assert_eq!(differences_after(|view| _ = view.link_addresses.pop_last()), ["addresses"]);
    assert_eq!(differences_after(|view| view.ca_fingerprint = None), ["CA"]);
    assert_eq!(differences_after(|view| _ = view.fingerprints.pop_last()), ["certificates"]);
    assert_eq!(differences_after(|view| view.pve_digest.push('0')), ["contents of /etc/pve"]);
}

#[test]
fn inspection_at_the_deadline_allows_enough_time_for_commands() {
    let fake = healthy_member("pve1", "10.88.0.11");
    fake.on(|_, cmd| {
        let is_too_short = cmd.timeout < Duration::from_secs(3);
        is_too_short.then(|| Ok(host::Output::default()))
    });
    let node = fake.node();
    let deadline = Deadline::after(&node, Duration::ZERO);
    let WaitResult { inspection, .. } =
        wait_until_healthy(&node, &expected(&ALL_NODES), Duration::ZERO, deadline).unwrap();
    assert!(inspection.is_healthy(), "{:?}", inspection.checks);
}

#[test]
fn wait_returns_the_last_inspection_at_the_deadline() {
    let fake = healthy_member("pve1", "10.88.0.11");
    fake.machine().down_links.insert((0, 2));
    let node = fake.node();
    let deadline = Deadline::after(&node, Duration::from_secs(5));
    let WaitResult { inspection, .. } =
        wait_until_healthy(&node, &expected(&ALL_NODES), Duration::ZERO, deadline).unwrap();
    assert!(!inspection.is_healthy());
    assert!(node.monotonic() < Duration::from_secs(9));
}

/// Asserts that `check` shows a node's finding in four lines, so that its output for three nodes has at most 25 lines.
pub(super) fn assert_is_brief(name: &str, finding: Finding) {
    let observation = crate::causes::NodeObservation {
        node: name.to_owned(),
        facts: Some(NodeFacts::default()),
        checks: vec![finding],
        connection_error: String::new(),
    };
    let lines = crate::causes::lines(&crate::causes::problems(&[observation], &[]), 3);
    assert!((1..=4).contains(&lines.len()), "{lines:#?}");
}
