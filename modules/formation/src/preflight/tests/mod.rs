//! Tests the finding, severity and hint of each check on fake nodes.

use std::collections::BTreeMap;

use fake::{Fake, Port, golden};
use formats::finding::{Severity, Status};
use observe::gather::gather;

use super::*;

mod access;
mod details;
mod each;

const TIMEOUT: Duration = Duration::from_secs(1);

fn requirements_for(names: &[&str]) -> Requirements {
    let node = |(index, name): (usize, &&str)| DesiredNode {
        name: (*name).to_owned(),
        address: format!("10.88.0.{}", 11 + index),
        ..DesiredNode::default()
    };
    Requirements {
        cluster_name: "prod".to_owned(),
        nodes: names.iter().enumerate().map(node).collect(),
        own_name: names[0].to_owned(),
        bridges: vec!["vmbr0".to_owned()],
        ports: vec![22, 8006],
        ..Requirements::default()
    }
}

/// Returns a fresh node with healthy peers.
fn healthy() -> (Fake, Requirements) {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    for (name, address) in [("pve2", "10.88.0.12"), ("pve3", "10.88.0.13")] {
        fake.machine().names.insert(name.to_owned(), vec![address.to_owned()]);
        for port in [22, 8006] {
            fake.machine().ports.insert(SocketAddr::new(address.parse().unwrap(), port), Port::Open);
        }
    }
    (fake, requirements_for(&["pve1", "pve2", "pve3"]))
}

use std::net::SocketAddr;

/// Fakes the sshd settings for a root login as a function of the source address.
fn fake_sshd(fake: &Fake, settings: impl Fn(&str) -> String + Send + 'static) {
    fake.on(move |_, cmd| {
        let login = cmd.args.last().filter(|_| cmd.program == "sshd")?;
        let source = login.split(',').find_map(|field| field.strip_prefix("addr="))?;
        Some(Ok(host::Output { code: Some(0), stdout: settings(source), stderr: String::new() }))
    });
}

fn check(fake: &Fake, requirements: &Requirements) -> BTreeMap<String, Finding> {
    check_for(fake, requirements, Purpose::Join)
}

fn check_for(fake: &Fake, requirements: &Requirements, purpose: Purpose) -> BTreeMap<String, Finding> {
    let node = fake.node();
    let reports = run(&node, &gather(&node, TIMEOUT), requirements, purpose, TIMEOUT).unwrap();
    reports.into_iter().map(|report| (report.id.clone(), report)).collect()
}

fn fatal(reports: &BTreeMap<String, Finding>) -> Vec<&str> {
    reports.values().filter(|report| report.is_fatal()).map(|report| report.id.as_str()).collect()
}

#[test]
fn healthy_fresh_node_passes_all_applicable_checks() {
    let (fake, requirements) = healthy();
    let reports = check(&fake, &requirements);
    assert_eq!(reports.len(), CHECKS.len());
    assert_eq!(fatal(&reports), Vec::<&str>::new());
    let skipped: Vec<&str> = reports
        .values()
        .filter(|report| report.status == Status::Skipped)
        .map(|report| report.id.as_str())
        .collect();
    let expected_skipped =
        ["files-current", "firewall-open", "no-name-clash", "packages-installed", "versions-match"];
    assert!(expected_skipped.iter().all(|id| skipped.contains(id)), "{skipped:?}");
    let unmet: Vec<&str> =
        reports.values().filter(|report| report.is_unmet()).map(|report| report.id.as_str()).collect();
    assert_eq!(unmet, Vec::<&str>::new());
}

/// Breaks a healthy node and asserts that only the check `id` fails, with the given finding.
fn assert_only_failure(break_node: impl FnOnce(&Fake, &mut Requirements), id: &str, finding: &str) {
    let (fake, mut requirements) = healthy();
    break_node(&fake, &mut requirements);
    let reports = check(&fake, &requirements);
    assert_eq!(fatal(&reports), [id]);
    assert_eq!(reports[id].finding, finding);
    assert!(!reports[id].hint.is_empty());
}

#[test]
fn duplicate_node_ids_are_reported() {
    assert_only_failure(
        |_, requirements| {
            requirements.nodes[1].nodeid = Some(4);
            requirements.nodes[2].nodeid = Some(4);
        },
        "inventory-consistent",
        "nodes \"pve2\" and \"pve3\" both have node ID 4",
    );
}

#[test]
fn missing_bridge_and_overlong_cluster_name_are_reported() {
    assert_only_failure(
        |_, requirements| requirements.bridges.push("vmbr1".into()),
        "bridge-up",
        "bridge vmbr1 does not exist",
    );
    assert_only_failure(
        |_, requirements| requirements.cluster_name = "a-name-that-is-too-long".into(),
        "cluster-name-valid",
        "cluster name \"a-name-that-is-too-long\" has 23 characters, but at most 15 are allowed",
    );
}

#[test]
fn unresolvable_own_name_or_address_fails_and_other_names_only_warn() {
    let (fake, requirements) = healthy();
    fake.machine().names.insert("pve2".into(), vec!["10.88.0.99".into()]);
    fake.machine().names.remove("pve3");
    let reports = check(&fake, &requirements);
    assert_eq!((fatal(&reports).len(), reports["names-resolve"].status), (0, Status::Failed));
    assert_eq!(
        reports["names-resolve"].finding,
        "\"pve2\" resolves to 10.88.0.99 instead of 10.88.0.12; \"pve3\" does not resolve"
    );
    let (fake, mut requirements) = healthy();
    requirements.nodes[1].address = "pve2.example.org".into();
    assert!(fatal(&check(&fake, &requirements)).contains(&"names-resolve"));
    let (fake, requirements) = healthy();
    fake.machine().names.insert("pve1".into(), vec!["127.0.1.1".into()]);
    let reports = check(&fake, &requirements);
    assert_eq!(fatal(&reports), ["own-name-resolves"]);
    assert_eq!(reports["own-name-resolves"].finding, "\"pve1\" resolves to the loopback address 127.0.1.1");
    fake.machine().names.insert("pve1".into(), vec!["10.88.0.77".into()]);
    let finding = &check(&fake, &requirements)["own-name-resolves"].finding;
    assert_eq!(finding, "\"pve1\" resolves to 10.88.0.77, which is not an address of this node");
}

#[test]
fn unreachable_port_is_reported_with_the_reason() {
    assert_only_failure(
        |fake, _| {
            let mut machine = fake.machine();
            machine.ports.remove(&"10.88.0.12:8006".parse().unwrap());
            machine.ports.insert("10.88.0.13:22".parse().unwrap(), Port::Silent);
        },
        "peer-ports-reachable",
        "pve2 10.88.0.12:8006: refused; pve3 10.88.0.13:22: no response within 1 s",
    );
}

#[test]
fn node_in_another_cluster_fails_a_check_that_cannot_be_ignored() {
    let conf = golden::file_in("05-single-node/files/corosync-conf-pve");
    let (_, mut requirements) = healthy();
    requirements.nodes.truncate(1);
    requirements.ignore = vec!["not-in-foreign-cluster".into(), "corosync-not-running".into()];
    let reports = check(&Fake::member("pve1", "10.88.0.11", &conf), &requirements);
    assert_eq!(fatal(&reports), ["not-in-foreign-cluster"]);
    let mandatory = &reports["not-in-foreign-cluster"];
    assert_eq!(mandatory.finding, "the node is in cluster \"oracle\", not \"prod\"");
    assert!(mandatory.hint.ends_with("this check cannot be ignored"), "{}", mandatory.hint);
    assert_eq!(reports["corosync-not-running"].status, Status::Ignored);
}

#[test]
fn name_used_by_another_host_in_the_cluster_is_a_clash() {
    let (fake, mut requirements) = healthy();
    requirements.cluster_name = "oracle".into();
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let member = Fake::member("pve2", "10.88.0.12", &conf);
    member.write("/etc/machine-id", "fedcba9876543210fedcba9876543210\n");
    requirements.nodes[1].info = Some(Box::new(gather(&member.node(), TIMEOUT)));
    let reports = check(&fake, &requirements);
    assert_eq!(fatal(&reports), ["no-name-clash"]);
    assert!(
        reports["no-name-clash"]
            .finding
            .starts_with("cluster \"oracle\" already has a different node named \"pve1\"")
    );
}

#[test]
fn unfinished_join_is_not_blocked_by_its_own_intermediate_state() {
    let (fake, requirements) = healthy();
    fake.write("/etc/corosync/authkey", "key");
    fake.machine().stop("pve-cluster.service");
    assert_eq!(fatal(&check(&fake, &requirements)), ["no-guests", "no-remnants", "pmxcfs-running"]);
    let journal = operation::Journal {
        id: "1-join-7".to_owned(),
        kind: "join".to_owned(),
        state: operation::State::Running,
        ..Default::default()
    };
    journal.save(&fake.node()).unwrap();
    assert_eq!(fatal(&check(&fake, &requirements)), Vec::<&str>::new());
}

#[test]
fn checks_for_joining_nodes_do_not_apply_to_other_nodes() {
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let (fake, mut requirements) = healthy();
    let member = Fake::member("pve1", "10.88.0.11", &conf);
    member.machine().names.clone_from(&fake.machine().names);
    member.machine().ports.clone_from(&fake.machine().ports);
    requirements.cluster_name = "oracle".into();
    member.write("/etc/pve/.vmlist", r#"{"ids": {"100": {"node": "pve1", "type": "lxc", "version": 1}}}"#);
    assert_eq!(fatal(&check_for(&member, &requirements, Purpose::Member)), Vec::<&str>::new());
    fake.write("/etc/pve/.vmlist", r#"{"ids": {"100": {"node": "pve1", "type": "lxc", "version": 1}}}"#);
    assert_eq!(fatal(&check_for(&fake, &requirements, Purpose::Create)), Vec::<&str>::new());
}

#[test]
fn check_that_cannot_run_is_distinguished_from_a_failed_check() {
    let (fake, requirements) = healthy();
    fake.answer("getent ahosts pve2", 1, "");
    let reports = check(&fake, &requirements);
    assert_eq!(reports["names-resolve"].status, Status::CouldNotCheck);
    assert_eq!(fatal(&reports), ["names-resolve"]);
}

#[test]
fn only_and_ignore_require_known_check_ids() {
    let (fake, mut requirements) = healthy();
    requirements.only = Some(vec!["bridge-up".into()]);
    assert_eq!(check(&fake, &requirements).into_keys().collect::<Vec<_>>(), ["bridge-up"]);
    requirements.only = Some(Vec::new());
    assert!(check(&fake, &requirements).is_empty());
    requirements.ignore = vec!["brige-up".into()];
    let node = fake.node();
    let error = run(&node, &gather(&node, TIMEOUT), &requirements, Purpose::Join, TIMEOUT).unwrap_err();
    assert!(
        error.to_string().starts_with("there is no check \"brige-up\": the checks are running-as-root, ")
    );
}

#[test]
fn files_and_firewall_must_match_what_node_prepare_installed() {
    let (fake, mut requirements) = healthy();
    let sha256 = formats::certificate::digest(b"rules\n").to_uppercase();
    requirements.files = vec![RequiredFile { path: "/etc/sddc-pve/firewall.rules".into(), sha256 }];
    requirements.only = Some(vec!["files-current".into(), "firewall-open".into()]);
    assert_eq!(fatal(&check(&fake, &requirements)), ["files-current", "firewall-open"]);
    fake.write("/etc/sddc-pve/firewall.rules", "other\n");
    let unit = fake::FakeUnit { active: "active".into(), enabled: "enabled".into() };
    fake.machine().units.insert("sddc-pve-firewall.service".into(), unit);
    fake.answer("iptables -w -C INPUT -j SDDC-PVE", 1, "");
    let reports = check(&fake, &requirements);
    assert_eq!(
        reports["files-current"].finding,
        "/etc/sddc-pve/firewall.rules does not have the expected content"
    );
    assert_eq!(reports["firewall-open"].finding, "chain INPUT does not jump to SDDC-PVE");
    fake.write("/etc/sddc-pve/firewall.rules", "rules\n");
    fake.answer("iptables -w -C INPUT -j SDDC-PVE", 0, "");
    assert_eq!(fatal(&check(&fake, &requirements)), Vec::<&str>::new());
}

#[test]
fn ids_are_unique_and_kebab_case() {
    let mut ids: Vec<&str> = CHECKS.iter().map(|check| check.id).collect();
    ids.sort_unstable();
    ids.dedup();
    assert_eq!(ids.len(), CHECKS.len());
    let is_kebab = |id: &&str| id.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-');
    assert!(ids.iter().all(is_kebab));
}
