//! Tests of the root cause analysis, using the findings of a three-node cluster.

use formats::facts::{ClusterConfig, ClusterNode, Link, LinkPeer, Quorum};
use formats::finding::Finding;

use super::*;

const NODES: [&str; 3] = ["pve1", "pve2", "pve3"];

/// Returns a healthy cluster with three nodes and two links.
fn cluster() -> Vec<NodeObservation> {
    let nodes = || NODES.iter().zip(1..);
    let listed = nodes().map(|(name, nodeid)| ClusterNode {
        name: (*name).to_owned(),
        nodeid,
        online: Some(true),
        ..ClusterNode::default()
    });
    let cluster = ClusterConfig { name: "prod".into(), nodes: listed.collect(), ..ClusterConfig::default() };
    let links = |own: u32| {
        let peers = || {
            let peer = |nodeid| LinkPeer { nodeid, connected: true, ..LinkPeer::default() };
            (1..4).filter(|id| *id != own).map(peer).collect()
        };
        (0..2).map(|number| Link { number, peers: peers(), ..Link::default() }).collect()
    };
    let votes = Quorum { quorate: true, ..Quorum::default() };
    let node = |(name, id): (&&str, u32)| NodeObservation {
        node: (*name).to_owned(),
        facts: Some(NodeFacts {
            node: (*name).to_owned(),
            cluster: Some(cluster.clone()),
            quorum: Some(votes.clone()),
            links: links(id),
            ..NodeFacts::default()
        }),
        ..NodeObservation::default()
    };
    nodes().map(node).collect()
}

fn add_failure(node: &mut NodeObservation, id: &str, finding: &str, about: &[&str]) {
    let about = about.iter().map(|name| (*name).to_owned()).collect();
    node.checks.push(Finding::from_check(id, Severity::Error, Finding::failed_by(finding, "do it", about)));
}

/// Returns a cluster whose last node does not respond and is offline for the other members.
fn cluster_with_last_node_off() -> Vec<NodeObservation> {
    let mut observed = cluster();
    let [first, second, last] = &mut observed[..] else { unreachable!() };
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
    add_failure(&mut observed[0], "views-complete", "no view was supplied for pve3", &["pve3"]);
    observed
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
    for (unit, own, on_other_nodes) in [
        (
            "pve-cluster",
            &["quorate", "certificates", "pmxcfs-writable", "ha-services"][..],
            &["members-complete", "views-agree"][..],
        ),
        ("pveproxy", &["certificates"], &[]),
    ] {
        let mut observed = cluster();
        let down = formats::facts::Service { active: "inactive".into(), ..Default::default() };
        observed[1].facts.as_mut().unwrap().services.insert(unit.to_owned(), down);
        own.iter().chain(&["services-enabled"]).for_each(|id| add_failure(&mut observed[1], id, "here", &[]));
        on_other_nodes.iter().for_each(|id| add_failure(&mut observed[0], id, "of pve2", &["pve2"]));
        assert_eq!(ids(&problems(&observed, &[])), ["services-enabled"], "{unit}");
        add_failure(&mut observed[1], "time-synchronised", "it is not", &[]);
        assert_eq!(ids(&problems(&observed, &[])), ["services-enabled", "time-synchronised"], "{unit}");
    }
}

#[test]
fn missing_ha_manager_is_a_consequence_of_its_stopped_service() {
    for (finding, count) in
        [("no HA manager is active", 1), ("HA cannot run vm:100 (error)", 2)]
    {
        let mut observed = cluster();
        add_failure(&mut observed[0], "ha-manager", finding, &[]);
        add_failure(&mut observed[1], "ha-services", "pve-ha-crm is inactive", &[]);
        assert_eq!(problems(&observed, &[]).len(), count, "{finding}");
    }
}

#[test]
fn node_that_is_off_explains_all_findings_about_it() {
    let found = problems(&cluster_with_last_node_off(), &[]);
    assert_eq!(
        lines(&found, 2),
        [
            "ERROR pve3 is powered off or disconnected from the network: No route to host [node-off]",
            "  Remedy: power on any node that is off; otherwise read \"journalctl -b -p err\" on its console",
            "  Consequences: ceph-copies, ceph-monitors, ceph-osds, ha-links, ha-manager and 3 more",
        ]
    );
    let page = include_str!("../../../../docs/trouble.md").replace("node3", "pve3");
    assert!(page.contains(&lines(&found, 2).join("\n")), "the example in docs/trouble.md differs from the actual output");
}

#[test]
fn warnings_are_listed_by_id_only_if_there_is_an_error() {
    let warning = |observed: &mut [NodeObservation]| {
        let finding = Finding::failed("one link carries all", "add a second");
        observed[0].checks.push(Finding::from_check("ha-networks", Severity::Warning, finding));
    };
    let mut observed = cluster();
    warning(&mut observed);
    let shown = ["WARNING one link carries all [ha-networks, seen by pve1]", "  Remedy: add a second"];
    assert_eq!(lines(&problems(&observed, &[]), 3), shown);
    let mut observed = cluster_with_last_node_off();
    warning(&mut observed);
    let shown = lines(&problems(&observed, &[]), 2);
    assert_eq!(shown.last().unwrap(), "Warnings (details are shown once all errors are fixed): ha-networks");
    assert!(!shown.concat().contains("one link carries all"), "{shown:?}");
}

#[test]
fn unrelated_findings_remain_separate_problems() {
    let mut observed = cluster_with_last_node_off();
    // An OSD on a responding node is down as well.
    add_failure(&mut observed[0], "ceph-osds", "OSD_DOWN: 2 osds down", &["pve2", "pve3"]);
    for node in &mut observed[..2] {
        add_failure(node, "time-synchronised", "the clock is not synchronised", &[]);
        add_failure(node, "clocks-agree", "the clock is off", &[]);
    }
    let found = problems(&observed, &[]);
    assert_eq!(ids(&found), ["node-off", "time-synchronised", "ceph-osds"]);
    assert_eq!(
        (&found[1].seen_by[..], ids(&found[1].follows)),
        (&["pve1".into(), "pve2".into()][..], vec!["clocks-agree"])
    );
}

#[test]
fn lost_quorum_is_reported_as_a_consequence_of_the_missing_nodes() {
    let mut observed = cluster_with_last_node_off();
    (observed[1].facts, observed[1].connection_error, observed[1].checks) =
        (None, "x: No route to host".into(), Vec::new());
    observed[0].checks.clear();
    observed[0].facts.as_mut().unwrap().cluster.as_mut().unwrap().nodes[1].online = Some(false);
    add_failure(&mut observed[0], "quorate", "no quorum: 1 of 3 votes, quorum 2", &["pve2", "pve3"]);
    add_failure(&mut observed[0], "pmxcfs-writable", "permission denied", &[]);
    let found = problems(&observed, &[]);
    assert_eq!(ids(&found), ["node-off"]);
    assert!(found[0].finding.starts_with("pve2, pve3 are powered off"), "{found:?}");
    assert_eq!(ids(&found[0].follows), ["quorate", "pmxcfs-writable"]);
}

#[test]
fn failed_link_is_reported_once_with_the_node_at_its_end() {
    let mut observed = cluster();
    for (node, peers) in [(0, vec![3]), (1, vec![3]), (2, vec![1, 2])] {
        let names: Vec<&str> = peers.iter().map(|id| NODES[*id as usize - 1]).collect();
        add_failure(&mut observed[node], "links-connected", &format!("link 1 to {}", names.join(" ")), &names);
        add_failure(&mut observed[node], "ha-links", &format!("not connected: {}", names.join(" ")), &names);
        let facts = observed[node].facts.as_mut().unwrap();
        for peer in facts.links[1].peers.iter_mut().filter(|peer| peers.contains(&peer.nodeid)) {
            peer.connected = false;
        }
    }
    let found = problems(&observed, &[]);
    assert_eq!(ids(&found), ["links-connected"]);
    assert_eq!((found[0].finding.as_str(), found[0].seen_by.len()), ("link 1 of pve3 is down", 3));
    // A single failed connection cannot be attributed to either node.
    for node in [1, 2] {
        for link in &mut observed[node].facts.as_mut().unwrap().links {
            link.peers.iter_mut().filter(|peer| peer.nodeid != 1).for_each(|peer| peer.connected = true);
        }
    }
    assert_eq!(problems(&observed, &[])[0].finding, "link 1 is down between pve1 and pve3");
}

#[test]
fn stopped_corosync_explains_the_findings_of_the_other_members() {
    let mut observed = cluster();
    observed[2].facts.as_mut().unwrap().quorum = None;
    observed[2].facts.as_mut().unwrap().links.clear();
    add_failure(&mut observed[2], "services-enabled", "corosync is inactive", &[]);
    add_failure(&mut observed[2], "quorate", "corosync does not respond", &[]);
    for node in &mut observed[..2] {
        node.facts.as_mut().unwrap().links.iter_mut().for_each(|link| link.peers[1].connected = false);
        add_failure(node, "members-complete", "offline: pve3", &["pve3"]);
        add_failure(node, "links-connected", "link 0 to pve3 is disconnected", &["pve3"]);
    }
    let found = problems(&observed, &[]);
    assert_eq!(ids(&found), ["services-enabled"]);
    assert_eq!(found[0].seen_by, ["pve3"]);
}

#[test]
fn node_that_only_the_controller_cannot_reach_is_not_reported_as_off() {
    let mut observed = cluster();
    (observed[2].facts, observed[2].connection_error) = (None, "pve3: Permission denied (publickey).".into());
    add_failure(&mut observed[0], "views-complete", "no view was supplied for pve3", &["pve3"]);
    let found = problems(&observed, &[]);
    assert_eq!(ids(&found), ["node-unreachable"]);
    assert!(
        found[0].finding.ends_with("the controller cannot log in: Permission denied (publickey)."),
        "{found:?}"
    );
}

#[test]
fn ignored_cause_is_omitted_together_with_its_consequences() {
    assert_eq!(problems(&cluster_with_last_node_off(), &["node-off".into()]), []);
    assert_eq!(ids(&problems(&cluster_with_last_node_off(), &["ceph-osds".into()])), ["node-off"]);
}

#[test]
fn finding_ignored_on_a_node_hides_its_consequences_unless_they_are_critical() {
    let mut observed = cluster();
    add_failure(&mut observed[0], "ceph-osds", "OSD_DOWN: 1 osds down", &[]);
    observed[0].checks[0].status = Status::Ignored;
    add_failure(&mut observed[0], "ceph-copies", "PG_DEGRADED: degraded", &[]);
    assert_eq!(problems(&observed, &["ceph-osds".into()]), []);
    add_failure(&mut observed[0], "ceph-data", "PG_AVAILABILITY: 3 pgs inactive", &[]);
    assert_eq!(ids(&problems(&observed, &["ceph-osds".into()])), ["ceph-data"]);
}

#[test]
fn remedy_for_a_removed_node_is_to_delete_it_from_the_inventory() {
    let mut observed = cluster();
    for node in &mut observed[..2] {
        node.facts.as_mut().unwrap().cluster.as_mut().unwrap().nodes.pop();
    }
    (observed[2].facts, observed[2].connection_error) =
        (None, "ssh: connect to host pve3 port 22: No route to host".into());
    add_failure(&mut observed[0], "members-complete", "missing from the node list: pve3", &["pve3"]);
    let found = problems(&observed, &[]);
    assert_eq!(ids(&found), ["node-off"]);
    assert!(found[0].finding.starts_with("pve3 is in the inventory but not in the cluster"), "{found:?}");
    assert!(found[0].hint.starts_with("remove former nodes from the inventory"), "{found:?}");
}

#[test]
fn only_the_last_line_of_an_ssh_error_is_reported() {
    let mut observed = cluster();
    let ssh_error = "Failed to connect to the host via ssh: @@@@@\r\nOffending key in /root/.ssh/known_hosts: 7\r\nremove it\r\n\
                Host key verification failed.\r\n";
    (observed[2].facts, observed[2].connection_error) = (None, ssh_error.into());
    let found = problems(&observed, &[]);
    assert!(found[0].finding.ends_with("cannot log in: Host key verification failed."), "{found:?}");
}

#[test]
fn reinstate_is_suggested_for_a_reinstalled_member_but_not_for_a_new_node() {
    for was_member in [true, false] {
        let mut observed = cluster();
        observed[0].facts.as_mut().unwrap().cluster.as_mut().unwrap().nodes[2].has_certificate = was_member;
        observed[2].facts.as_mut().unwrap().cluster = None;
        add_failure(&mut observed[2], "in-cluster", "the node is not in a cluster", &[]);
        let hint = problems(&observed, &[]).remove(0).hint;
        assert_eq!(hint.contains("sddc.pve.reinstate -e pve_reinstate=pve3"), was_member, "{hint}");
    }
}
