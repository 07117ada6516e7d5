//! Tests of the root cause analysis, using the findings of a three-node cluster.

use formats::facts::{ClusterConfig, ClusterNode, Link, LinkPeer, Quorum};
use formats::finding::Finding;

use super::*;

const NODES: [&str; 3] = ["pve1", "pve2", "pve3"];

/// Returns a healthy cluster with three nodes and two links.
fn cluster() -> Vec<NodeObservation> {
    let nodes = || NODES.iter().zip(1..);
    let cluster_nodes = nodes().map(|(name, nodeid)| ClusterNode {
        name: (*name).to_owned(),
        nodeid,
        votes: 1,
        online: Some(true),
        ..ClusterNode::default()
    });
    let cluster =
        ClusterConfig { name: "prod".into(), nodes: cluster_nodes.collect(), ..ClusterConfig::default() };
    let links = |own_id: u32| {
        let peers = || {
            let peer = |nodeid| LinkPeer { nodeid, connected: true, ..LinkPeer::default() };
            (1..4).filter(|id| *id != own_id).map(peer).collect()
        };
        (0..2).map(|number| Link { number, peers: peers(), ..Link::default() }).collect()
    };
    let quorum = Quorum { quorate: true, ..Quorum::default() };
    let node = |(name, id): (&&str, u32)| NodeObservation {
        node: (*name).to_owned(),
        facts: Some(NodeFacts {
            node: (*name).to_owned(),
            cluster: Some(cluster.clone()),
            quorum: Some(quorum.clone()),
            links: links(id),
            ..NodeFacts::default()
        }),
        ..NodeObservation::default()
    };
    nodes().map(node).collect()
}

fn add_failure(node: &mut NodeObservation, id: &str, finding: &str, caused_by: &[&str]) {
    let caused_by = caused_by.iter().map(|name| (*name).to_owned()).collect();
    node.checks.push(Finding::from_check(
        id,
        Severity::Error,
        Finding::failed_due_to(finding, "do it", caused_by),
    ));
}

/// Returns a cluster whose last node does not respond and is seen as offline by the other members.
fn cluster_with_last_node_off() -> Vec<NodeObservation> {
    let mut observations = cluster();
    let [first, second, last] = &mut observations[..] else { unreachable!() };
    (last.facts, last.connection_error) = (
        None,
        "Failed to connect to the host via ssh: ssh: connect to host 10.88.0.13 port 22: No route to host"
            .into(),
    );
    for node in [first, second] {
        node.facts.as_mut().unwrap().cluster.as_mut().unwrap().nodes[2].online = Some(false);
        for link in &mut node.facts.as_mut().unwrap().links {
            link.peers.last_mut().unwrap().connected = false;
        }
        add_failure(node, "members-complete", "offline: pve3", &["pve3"]);
        add_failure(node, "links-connected", "link 0 to pve3 is disconnected", &["pve3"]);
        add_failure(node, "ceph-monitors", "MON_DOWN: 1/3 mons down", &["pve3"]);
        add_failure(node, "ceph-osds", "OSD_DOWN: 1 osds down", &["pve3"]);
        add_failure(node, "ceph-copies", "PG_DEGRADED: degraded", &["pve3"]);
        add_failure(node, "ha-links", "not connected: link 0 to pve3", &["pve3"]);
        add_failure(node, "ha-manager", "HA cannot run vm:100 (recovery)", &["pve3"]);
    }
    add_failure(&mut observations[0], "views-complete", "no view was supplied for pve3", &["pve3"]);
    observations
}

fn ids(problems: &[Problem]) -> Vec<&str> {
    problems.iter().map(|problem| problem.id.as_str()).collect()
}

#[test]
fn healthy_cluster_has_no_problems() {
    assert_eq!(problems(&cluster(), &[]), []);
}

#[test]
fn stopped_service_is_reported_as_one_problem() {
    for (unit, on_own_node, on_other_nodes) in [
        (
            "pve-cluster",
            &["quorate", "certificates", "pmxcfs-writable", "ha-services"][..],
            &["members-complete", "views-agree"][..],
        ),
        ("pveproxy", &["certificates"], &[]),
    ] {
        let mut observations = cluster();
        let stopped_service = formats::facts::Service { active: "inactive".into(), ..Default::default() };
        observations[1].facts.as_mut().unwrap().services.insert(unit.to_owned(), stopped_service);
        on_own_node
            .iter()
            .chain(&["services-enabled"])
            .for_each(|id| add_failure(&mut observations[1], id, "here", &[]));
        on_other_nodes.iter().for_each(|id| add_failure(&mut observations[0], id, "of pve2", &["pve2"]));
        assert_eq!(ids(&problems(&observations, &[])), ["services-enabled"], "{unit}");
        add_failure(&mut observations[1], "time-synchronised", "it is not", &[]);
        assert_eq!(ids(&problems(&observations, &[])), ["services-enabled", "time-synchronised"], "{unit}");
    }
}

#[test]
fn unreachable_api_is_a_consequence_of_a_certificate_error_on_that_node() {
    for (severity, expected) in [
        (Severity::Error, &["certificates"][..]),
        (Severity::Warning, &["api-reachable", "certificates"][..]),
    ] {
        let mut observations = cluster();
        add_failure(&mut observations[0], "api-reachable", "of pve3", &["pve3"]);
        add_failure(&mut observations[2], "certificates", "here", &[]);
        observations[2].checks[0].severity = severity;
        assert_eq!(ids(&problems(&observations, &[])), expected);
    }
}

#[test]
fn missing_ha_manager_is_a_consequence_of_its_stopped_service() {
    for (finding, count) in [("no HA manager is active", 1), ("HA cannot run vm:100 (error)", 2)] {
        let mut observations = cluster();
        add_failure(&mut observations[0], "ha-manager", finding, &[]);
        add_failure(&mut observations[1], "ha-services", "pve-ha-crm is inactive", &[]);
        assert_eq!(problems(&observations, &[]).len(), count, "{finding}");
    }
}

#[test]
fn node_that_is_off_explains_all_findings_about_it() {
    let causes = problems(&cluster_with_last_node_off(), &[]);
    assert_eq!(
        lines(&causes, 2),
        [
            "ERROR pve3 is powered off or disconnected from the network: No route to host [node-off]",
            "  Remedy: power on any node that is off; otherwise read \"journalctl -b -p err\" on its console",
            "  Consequences: ceph-copies, ceph-monitors, ceph-osds, ha-links, ha-manager and 3 more",
        ]
    );
    let page = include_str!("../../../../docs/check-cluster.md").replace("node3", "pve3");
    assert!(
        page.contains(&lines(&causes, 2).join("\n")),
        "the example in docs/check-cluster.md differs from the actual output"
    );
}

#[test]
fn warnings_are_listed_by_id_only_if_there_is_an_error() {
    let add_warning = |observations: &mut [NodeObservation]| {
        let finding = Finding::failed("one link carries all", "add a second");
        observations[0].checks.push(Finding::from_check("ha-networks", Severity::Warning, finding));
    };
    let mut observations = cluster();
    add_warning(&mut observations);
    let expected = ["WARNING one link carries all [ha-networks, seen by pve1]", "  Remedy: add a second"];
    assert_eq!(lines(&problems(&observations, &[]), 3), expected);
    let mut observations = cluster_with_last_node_off();
    add_warning(&mut observations);
    let output = lines(&problems(&observations, &[]), 2);
    assert_eq!(output.last().unwrap(), "Warnings (details are shown once all errors are fixed): ha-networks");
    assert!(!output.concat().contains("one link carries all"), "{output:?}");
}

#[test]
fn unrelated_findings_remain_separate_problems() {
    let mut observations = cluster_with_last_node_off();
    // An OSD on a responding node is down as well.
    add_failure(&mut observations[0], "ceph-osds", "OSD_DOWN: 2 osds down", &["pve2", "pve3"]);
    for node in &mut observations[..2] {
        add_failure(node, "time-synchronised", "the clock is not synchronised", &[]);
        add_failure(node, "clocks-agree", "the clock is off", &[]);
    }
    let causes = problems(&observations, &[]);
    assert_eq!(ids(&causes), ["node-off", "time-synchronised", "ceph-osds"]);
    assert_eq!(
        (&causes[1].seen_by[..], ids(&causes[1].consequences)),
        (&["pve1".into(), "pve2".into()][..], vec!["clocks-agree"])
    );
}

#[test]
fn lost_quorum_is_reported_as_a_consequence_of_the_missing_nodes() {
    let mut observations = cluster_with_last_node_off();
    (observations[1].facts, observations[1].connection_error, observations[1].checks) =
        (None, "x: No route to host".into(), Vec::new());
    observations[0].checks.clear();
    observations[0].facts.as_mut().unwrap().cluster.as_mut().unwrap().nodes[1].online = Some(false);
    add_failure(&mut observations[0], "quorate", "no quorum: 1 of 3 votes, quorum 2", &["pve2", "pve3"]);
    add_failure(&mut observations[0], "pmxcfs-writable", "permission denied", &[]);
    let causes = problems(&observations, &[]);
    assert_eq!(ids(&causes), ["node-off"]);
    assert!(causes[0].finding.starts_with("pve2, pve3 are powered off"), "{causes:?}");
    assert_eq!(ids(&causes[0].consequences), ["quorate", "pmxcfs-writable"]);
}

#[test]
fn failed_link_is_reported_once_and_attributed_to_the_common_node() {
    let mut observations = cluster();
    for (node, peers) in [(0, vec![3]), (1, vec![3]), (2, vec![1, 2])] {
        let names: Vec<&str> = peers.iter().map(|id| NODES[*id as usize - 1]).collect();
        add_failure(
            &mut observations[node],
            "links-connected",
            &format!("link 1 to {}", names.join(" ")),
            &names,
        );
        add_failure(
            &mut observations[node],
            "ha-links",
            &format!("not connected: {}", names.join(" ")),
            &names,
        );
        let facts = observations[node].facts.as_mut().unwrap();
        for peer in facts.links[1].peers.iter_mut().filter(|peer| peers.contains(&peer.nodeid)) {
            peer.connected = false;
        }
    }
    let causes = problems(&observations, &[]);
    assert_eq!(ids(&causes), ["links-connected"]);
    assert_eq!((causes[0].finding.as_str(), causes[0].seen_by.len()), ("link 1 on pve3 is down", 3));
    // A single failed connection cannot be attributed to either node.
    for node in [1, 2] {
        for link in &mut observations[node].facts.as_mut().unwrap().links {
            link.peers.iter_mut().filter(|peer| peer.nodeid != 1).for_each(|peer| peer.connected = true);
        }
    }
    assert_eq!(problems(&observations, &[])[0].finding, "link 1 is down between pve1 and pve3");
}

#[test]
fn stopped_corosync_explains_the_findings_of_the_other_members() {
    let mut observations = cluster();
    observations[2].facts.as_mut().unwrap().quorum = None;
    observations[2].facts.as_mut().unwrap().links.clear();
    add_failure(&mut observations[2], "services-enabled", "corosync is inactive", &[]);
    add_failure(&mut observations[2], "quorate", "corosync does not respond", &[]);
    for node in &mut observations[..2] {
        node.facts.as_mut().unwrap().links.iter_mut().for_each(|link| link.peers[1].connected = false);
        add_failure(node, "members-complete", "offline: pve3", &["pve3"]);
        add_failure(node, "links-connected", "link 0 to pve3 is disconnected", &["pve3"]);
    }
    let causes = problems(&observations, &[]);
    assert_eq!(ids(&causes), ["services-enabled"]);
    assert_eq!(causes[0].seen_by, ["pve3"]);
}

#[test]
fn node_that_only_the_controller_cannot_reach_is_not_reported_as_off() {
    let mut observations = cluster();
    (observations[2].facts, observations[2].connection_error) =
        (None, "pve3: Permission denied (publickey).".into());
    add_failure(&mut observations[0], "views-complete", "no view was supplied for pve3", &["pve3"]);
    let causes = problems(&observations, &[]);
    assert_eq!(ids(&causes), ["node-unreachable"]);
    assert!(
        causes[0].finding.ends_with("the controller cannot log in: Permission denied (publickey)."),
        "{causes:?}"
    );
}

#[test]
fn node_whose_pmxcfs_has_stopped_is_not_reported_as_unreachable() {
    let mut observations = cluster();
    (observations[2].facts, observations[2].connection_error) = (None, pmxcfs_group::PROBLEM.into());
    add_failure(&mut observations[0], "views-complete", "no view was supplied for pve3", &["pve3"]);
    let causes = problems(&observations, &[]);
    assert_eq!(ids(&causes), ["pmxcfs-writable"]);
    assert!(causes[0].finding.starts_with("pmxcfs on pve3 could not write"), "{causes:?}");
    assert!(causes[0].hint.ends_with("\"systemctl restart pve-cluster\""), "{causes:?}");
}

#[test]
fn ignored_cause_is_omitted_together_with_its_consequences() {
    assert_eq!(problems(&cluster_with_last_node_off(), &["node-off".into()]), []);
    assert_eq!(ids(&problems(&cluster_with_last_node_off(), &["ceph-osds".into()])), ["node-off"]);
}

#[test]
fn finding_ignored_on_a_node_hides_its_consequences_unless_they_are_critical() {
    let mut observations = cluster();
    add_failure(&mut observations[0], "ceph-osds", "OSD_DOWN: 1 osds down", &[]);
    observations[0].checks[0].status = Status::Ignored;
    add_failure(&mut observations[0], "ceph-copies", "PG_DEGRADED: degraded", &[]);
    assert_eq!(problems(&observations, &["ceph-osds".into()]), []);
    add_failure(&mut observations[0], "ceph-data", "PG_AVAILABILITY: 3 pgs inactive", &[]);
    assert_eq!(ids(&problems(&observations, &["ceph-osds".into()])), ["ceph-data"]);
}

#[test]
fn remedy_for_a_removed_node_is_to_delete_it_from_the_inventory() {
    let mut observations = cluster();
    for node in &mut observations[..2] {
        node.facts.as_mut().unwrap().cluster.as_mut().unwrap().nodes.pop();
    }
    (observations[2].facts, observations[2].connection_error) =
        (None, "ssh: connect to host pve3 port 22: No route to host".into());
    add_failure(&mut observations[0], "members-complete", "missing from the node list: pve3", &["pve3"]);
    let causes = problems(&observations, &[]);
    assert_eq!(ids(&causes), ["node-off"]);
    assert!(causes[0].finding.starts_with("pve3 is in the inventory but not in the cluster"), "{causes:?}");
    assert!(causes[0].hint.starts_with("remove former nodes from the inventory"), "{causes:?}");
}

#[test]
fn only_the_last_line_of_an_ssh_error_is_reported() {
    let mut observations = cluster();
    let ssh_error = "Failed to connect to the host via ssh: @@@@@\r\nOffending key in /root/.ssh/known_hosts: 7\r\nremove it\r\n\
                Host key verification failed.\r\n";
    (observations[2].facts, observations[2].connection_error) = (None, ssh_error.into());
    let causes = problems(&observations, &[]);
    assert!(causes[0].finding.ends_with("cannot log in: Host key verification failed."), "{causes:?}");
}

#[test]
fn reinstate_is_suggested_for_a_reinstalled_member_but_not_for_a_new_node() {
    for was_member in [true, false] {
        let mut observations = cluster();
        observations[0].facts.as_mut().unwrap().cluster.as_mut().unwrap().nodes[2].has_certificate =
            was_member;
        observations[2].facts.as_mut().unwrap().cluster = None;
        add_failure(&mut observations[2], "in-cluster", "the node is not in a cluster", &[]);
        let hint = problems(&observations, &[]).remove(0).hint;
        assert_eq!(hint.contains("sddc.pve.reinstate -e pve_reinstate=pve3"), was_member, "{hint}");
    }
}

fn entries(entries: &[&str]) -> Vec<String> {
    entries.iter().map(|entry| (*entry).to_owned()).collect()
}

/// Returns a cluster in which the nodes in `off` are powered off and the others keep quorum, with the findings that
/// every absence causes.
fn cluster_without(off: &[&str], voteless: &[&str]) -> Vec<NodeObservation> {
    let mut observations = cluster();
    for node in &mut observations {
        if off.contains(&node.node.as_str()) {
            (node.facts, node.connection_error) = (None, "ssh: No route to host".into());
            continue;
        }
        for member in &mut node.facts.as_mut().unwrap().cluster.as_mut().unwrap().nodes {
            member.online = Some(!off.contains(&member.name.as_str()));
            member.votes = u32::from(!voteless.contains(&member.name.as_str()));
        }
        add_failure(node, "members-complete", "offline", off);
        add_failure(node, "links-connected", "disconnected", off);
    }
    observations
}

#[test]
fn absence_of_one_node_can_be_accepted_without_hiding_another() {
    let ignore = entries(&["node-off:pve3"]);
    assert_eq!(problems(&cluster_with_last_node_off(), &ignore), []);
    assert_eq!(ids(&problems(&cluster_without(&["pve2"], &[]), &ignore)), ["node-off"]);
    for (accepted, reported) in
        [("node-off:pve3", "pve2 is powered off"), ("node-off:pve2", "pve3 is powered off")]
    {
        let causes = problems(&cluster_without(&["pve2", "pve3"], &[]), &entries(&[accepted]));
        assert_eq!(ids(&causes), ["node-off"]);
        assert!(
            causes[0].finding.starts_with(reported) && causes[0].severity == Severity::Error,
            "{causes:?}"
        );
        assert_eq!(ids(&causes[0].consequences), ["links-connected", "members-complete"]);
    }
}

#[test]
fn lost_quorum_is_reported_even_if_every_absence_is_accepted() {
    let mut observations = cluster_without(&["pve2", "pve3"], &["pve3"]);
    add_failure(&mut observations[0], "quorate", "no quorum", &["pve2", "pve3"]);
    let causes = problems(&observations, &entries(&["node-off:pve2", "node-off:pve3"]));
    assert_eq!(ids(&causes), ["quorate"]);
    // The node without a vote is not to blame.
    assert_eq!(ids(&problems(&observations, &entries(&["node-off:pve2"]))), ["quorate", "node-off"]);
}

#[test]
fn absent_node_without_a_vote_is_a_warning_unless_its_services_are_missed() {
    let severities = |observations: &[NodeObservation], ignore: &[&str]| -> Vec<Severity> {
        problems(observations, &entries(ignore)).iter().map(|problem| problem.severity).collect()
    };
    let mut observations = cluster_without(&["pve3"], &["pve3"]);
    assert_eq!(severities(&observations, &[]), [Severity::Warning]);
    assert!(problems(&observations, &[])[0].hint.contains("node-off:pve3"));
    add_failure(&mut observations[0], "ceph-osds", "OSD_DOWN: 1 osds down", &["pve3"]);
    assert_eq!(severities(&observations, &[]), [Severity::Error]);

    let mut observations = cluster_without(&["pve2", "pve3"], &["pve3"]);
    assert_eq!(severities(&observations, &[]), [Severity::Error, Severity::Warning]);
    add_failure(&mut observations[0], "ceph-osds", "OSD_DOWN: 1 osds down", &["pve2"]);
    assert_eq!(severities(&observations, &["node-off:pve2"]), [Severity::Warning]);
}

#[test]
fn entry_for_one_node_accepts_only_what_is_attributed_to_that_node() {
    let mut observations = cluster();
    for node in &mut observations[1..] {
        add_failure(node, "time-synchronised", "the clock is not synchronised", &[]);
    }
    let causes = problems(&observations, &entries(&["time-synchronised:pve3"]));
    assert_eq!(causes[0].seen_by, ["pve2"]);
    assert_eq!(problems(&observations, &entries(&["time-synchronised:pve2", "time-synchronised:pve3"])), []);

    let mut observations = cluster();
    add_failure(&mut observations[0], "migration-login", "cannot migrate to pve2", &["pve2"]);
    assert_eq!(ids(&problems(&observations, &entries(&["migration-login:pve1"]))), ["migration-login"]);
    assert_eq!(problems(&observations, &entries(&["migration-login:pve2"])), []);

    // One member evaluates this check for the whole cluster.
    let mut observations = cluster();
    add_failure(&mut observations[0], "ha-guests", "vm:100 can run only on pve2", &[]);
    assert_eq!(ids(&problems(&observations, &entries(&["ha-guests:pve1"]))), ["ha-guests"]);
}

#[test]
fn unfinished_renaming_explains_everything_but_a_loss_of_quorum() {
    let mut observations = cluster();
    for id in ["services-enabled", "ha-rules", "quorate"] {
        add_failure(&mut observations[2], id, "wrong", &[]);
    }
    add_failure(&mut observations[0], "no-remnants", UNFINISHED_RENAMING, &[]);
    let causes: Vec<_> = problems(&observations, &[]).into_iter().map(|cause| cause.id).collect();
    assert_eq!(causes, ["no-remnants", "quorate"]);
}
