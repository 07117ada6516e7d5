//! Replays the states recorded on a real cluster, and verifies that each one fails exactly the expected checks.

use formats::corosync_conf::CorosyncConf;

use super::*;

mod recorded;

use recorded::{STATES, State};

/// Extracts the JSON of `.members` from the recorded output of a case.
fn members_in(case: &str) -> String {
    let text = golden::stdout(case);
    let start = text.find("{\n\"nodename\"").unwrap_or_else(|| panic!("{case} has no .members"));
    let end = text[start..].find("\n}\n").unwrap_or_else(|| panic!("{case} has a truncated .members"));
    text[start..start + end + 3].to_owned()
}

/// Builds the fake node for a state, with a certificate for every configured node. Also returns the names of those
/// nodes.
fn build_node(state: &State) -> (Fake, Vec<String>) {
    let (name, address) = state.node;
    let conf = (state.conf)();
    let conf_nodes = CorosyncConf::parse(&conf).unwrap().nodes();
    let fake = member(name, address, &conf);
    for other in fake.node().list("/etc/pve/nodes").unwrap() {
        if !conf_nodes.iter().any(|node| node.name == other) {
            std::fs::remove_dir_all(fake.path(&format!("/etc/pve/nodes/{other}"))).unwrap();
        }
    }
    for node in &conf_nodes {
        let pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        fake.write(&format!("/etc/pve/nodes/{}/pve-ssl.pem", node.name), pem);
        fake.write(&format!("/etc/pve/nodes/{}/pve-ssl.key", node.name), "key");
    }
    {
        let mut machine = fake.machine();
        for (number, link_address) in
            conf_nodes.iter().find(|node| node.name == name).unwrap().links.iter().skip(1)
        {
            let interface = format!("eno{number}");
            machine.addresses.push(formats::facts::Address {
                interface,
                address: link_address.clone(),
                prefix: 24,
                mtu: None,
            });
        }
        machine.members = state.members.map(members_in);
    }
    match state.quorum {
        Some(case) => fake.answer("corosync-quorumtool -s", 0, &golden::stdout(case)),
        None => fake.machine().stop("corosync.service"),
    }
    let active = if state.quorum.is_some() { "active" } else { "failed" };
    fake.machine().units.get_mut("corosync.service").unwrap().active = active.to_owned();
    match (state.links, state.quorum) {
        (Some(case), _) => fake.answer("corosync-cfgtool -s", 0, &golden::stdout(case)),
        (None, Some(_)) => {
            let quorum = recorded_quorum(state).unwrap();
            let present = conf_nodes.iter().filter(|node| quorum.members.contains(&node.nodeid));
            fake.machine().online = Some(present.map(|node| node.name.clone()).collect());
        }
        (None, None) => {}
    }
    if !recorded_quorum(state).is_some_and(|quorum| quorum.quorate) {
        recorded::refuse_locks(&fake);
    }
    (state.extra_setup)(&fake);
    (fake, conf_nodes.into_iter().map(|node| node.name).collect())
}

fn recorded_quorum(state: &State) -> Option<formats::facts::Quorum> {
    state.quorum.map(|case| tools::quorumtool::parse(&golden::stdout(case)).unwrap().quorum)
}

#[test]
fn each_recorded_state_fails_exactly_the_expected_checks() {
    let mut mismatches = Vec::new();
    for state in STATES {
        let (fake, names) = build_node(state);
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let failures = filtered_findings(&fake, &expected(&names), Finding::is_unmet);
        let ids: Vec<&str> = failures.keys().map(String::as_str).collect();
        if ids != state.failing_checks {
            mismatches.push(format!(
                "{}: expected {:?}, found {failures:#?}",
                state.description, state.failing_checks
            ));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn standalone_node_is_distinguished_from_an_unreadable_configuration() {
    // This is the state of a node after it was separated from its cluster.
    let separated = Fake::standalone("pve3", "10.88.0.13");
    separated.machine().members = Some(members_in("18-separate-node/6-state"));
    let failures = fatal_findings(&separated, &expected(&ALL_NODES));
    assert_eq!(
        failures,
        BTreeMap::from([(
            "in-cluster".to_owned(),
            "the node is not in a cluster, but should be in \"oracle\"".to_owned()
        )])
    );

    // pmxcfs accepts any content for corosync.conf.
    let unparsable = healthy_member("pve1", "10.88.0.11");
    unparsable.write("/etc/pve/corosync.conf", "garbage\n");
    let failures = fatal_findings(&unparsable, &expected(&ALL_NODES));
    assert_eq!(failures.keys().collect::<Vec<_>>(), ["in-cluster"]);
    assert!(failures["in-cluster"].contains("cannot read \"/etc/pve/corosync.conf\""), "{failures:?}");
}

#[test]
fn quorum_device_must_vote_through_this_member_and_start_at_boot() {
    let mut conf = formats::corosync_conf::CorosyncConf::parse(&golden::file_in(THREE_NODE_CONF)).unwrap();
    conf.set_qdevice("10.88.0.30");
    let fake = member("pve1", "10.88.0.11", &conf.render());
    fake.machine().install_qdevice();
    fake.write("/etc/corosync/qdevice/net/nssdb/Cluster Cert", "");
    let qdevice_failure = |fake: &Fake| fatal_findings(fake, &expected(&ALL_NODES)).remove("qdevice-votes");
    let disconnected = qdevice_failure(&fake).unwrap();
    assert_eq!(disconnected, "this node is not connected to the quorum device (pvecm status shows NR)");
    fake.machine().start("corosync-qdevice.service");
    assert_eq!(qdevice_failure(&fake).as_deref(), Some("corosync-qdevice does not start at boot"));
    fake.machine().units.get_mut("corosync-qdevice.service").unwrap().enabled = "enabled".into();
    assert_eq!(qdevice_failure(&fake), None);
    fake.machine().qnetd_votes = false;
    assert!(qdevice_failure(&fake).unwrap().contains("A,NV,NMW"));
}
