//! What three members say of each other, and what is reported about it.

use formats::facts::{ClusterConfig, ClusterNode, Link, LinkPeer, Quorum};
use formats::finding::Finding;

use super::*;

const NODES: [&str; 3] = ["pve1", "pve2", "pve3"];

/// Three nodes with two links, all well.
fn cluster() -> Vec<Observed> {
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
    let node = |(name, id): (&&str, u32)| Observed {
        node: (*name).to_owned(),
        facts: Some(NodeFacts {
            node: (*name).to_owned(),
            cluster: Some(cluster.clone()),
            quorum: Some(votes.clone()),
            links: links(id),
            ..NodeFacts::default()
        }),
        ..Observed::default()
    };
    nodes().map(node).collect()
}

fn fails(node: &mut Observed, id: &str, finding: &str, about: &[&str]) {
    let about = about.iter().map(|name| (*name).to_owned()).collect();
    node.checks.push(Finding::of_check(id, Severity::Error, Finding::failed_by(finding, "do it", about)));
}

/// The last node does not answer, and the others do not have it either.
fn without_last() -> Vec<Observed> {
    let mut observed = cluster();
    let [first, second, last] = &mut observed[..] else { unreachable!() };
    (last.facts, last.silence) = (
        None,
        "Failed to connect to the host via ssh: ssh: connect to host 10.88.0.13 port 22: No route to host"
            .into(),
    );
    for node in [first, second] {
        node.facts.as_mut().unwrap().cluster.as_mut().unwrap().nodes[2].online = Some(false);
        for link in &mut node.facts.as_mut().unwrap().links {
            link.peers.last_mut().unwrap().connected = false;
        }
        fails(node, "members-complete", "offline: pve3", &["pve3"]);
        fails(node, "links-connected", "link 0 to pve3 is disconnected", &["pve3"]);
        fails(node, "ceph-monitors", "MON_DOWN: 1/3 mons down", &["pve3"]);
        fails(node, "ceph-osds", "OSD_DOWN: 1 osds down", &["pve3"]);
        fails(node, "ceph-copies", "PG_DEGRADED: degraded", &["pve3"]);
        fails(node, "ha-links", "not connected: link 0 to pve3", &["pve3"]);
        fails(node, "ha-manager", "it can't run vm:100 (recovery)", &["pve3"]);
    }
    fails(&mut observed[0], "views-complete", "no view of pve3", &["pve3"]);
    observed
}

fn ids(problems: &[Problem]) -> Vec<&str> {
    problems.iter().map(|problem| problem.id.as_str()).collect()
}

#[test]
fn a_healthy_cluster_has_no_problem() {
    assert_eq!(problems(&cluster(), &[]), []);
}

#[test]
fn a_service_that_is_down_is_one_problem() {
    for (unit, own, of_others) in [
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
        own.iter().chain(&["services-enabled"]).for_each(|id| fails(&mut observed[1], id, "here", &[]));
        of_others.iter().for_each(|id| fails(&mut observed[0], id, "of pve2", &["pve2"]));
        assert_eq!(ids(&problems(&observed, &[])), ["services-enabled"], "{unit}");
        fails(&mut observed[1], "time-synchronised", "it is not", &[]);
        assert_eq!(ids(&problems(&observed, &[])), ["services-enabled", "time-synchronised"], "{unit}");
    }
}

#[test]
fn a_manager_that_is_missing_follows_from_its_service() {
    for (finding, count) in
        [("no manager of high availability is active", 1), ("it can't run vm:100 (error)", 2)]
    {
        let mut observed = cluster();
        fails(&mut observed[0], "ha-manager", finding, &[]);
        fails(&mut observed[1], "ha-services", "pve-ha-crm is inactive", &[]);
        assert_eq!(problems(&observed, &[]).len(), count, "{finding}");
    }
}

#[test]
fn a_node_that_is_off_explains_all_that_the_others_miss_of_it() {
    let found = problems(&without_last(), &[]);
    assert_eq!(
        lines(&found, 2),
        [
            "ERROR pve3 is off, or cut off from the network: No route to host [node-off]",
            "  To do: switch on what is off; where it is on, \"journalctl -b -p err\" at its console says more",
            "  Follows from it: ceph-copies, ceph-monitors, ceph-osds, ha-links, ha-manager and 3 more",
        ]
    );
    let page = include_str!("../../../../docs/trouble.md").replace("node3", "pve3");
    assert!(page.contains(&lines(&found, 2).join("\n")), "docs/trouble.md shows something else");
}

#[test]
fn warnings_are_only_named_beside_an_error() {
    let warning = |observed: &mut [Observed]| {
        let finding = Finding::failed("one link carries all", "add a second");
        observed[0].checks.push(Finding::of_check("ha-networks", Severity::Warning, finding));
    };
    let mut observed = cluster();
    warning(&mut observed);
    let shown = ["WARNING one link carries all [ha-networks, seen by pve1]", "  To do: add a second"];
    assert_eq!(lines(&problems(&observed, &[]), 3), shown);
    let mut observed = without_last();
    warning(&mut observed);
    let shown = lines(&problems(&observed, &[]), 2);
    assert_eq!(shown.last().unwrap(), "Warnings, shown once no error is left: ha-networks");
    assert!(!shown.concat().contains("one link carries all"), "{shown:?}");
}

#[test]
fn what_else_is_wrong_stays_a_problem_of_its_own() {
    let mut observed = without_last();
    // An OSD of a node that answers is down as well.
    fails(&mut observed[0], "ceph-osds", "OSD_DOWN: 2 osds down", &["pve2", "pve3"]);
    for node in &mut observed[..2] {
        fails(node, "time-synchronised", "the clock is not synchronised", &[]);
        fails(node, "clocks-agree", "the clock is off", &[]);
    }
    let found = problems(&observed, &[]);
    assert_eq!(ids(&found), ["node-off", "time-synchronised", "ceph-osds"]);
    assert_eq!(
        (&found[1].seen_by[..], ids(&found[1].follows)),
        (&["pve1".into(), "pve2".into()][..], vec!["clocks-agree"])
    );
}

#[test]
fn without_quorum_the_missing_nodes_are_reported_and_not_what_needs_it() {
    let mut observed = without_last();
    (observed[1].facts, observed[1].silence, observed[1].checks) =
        (None, "x: No route to host".into(), Vec::new());
    observed[0].checks.clear();
    observed[0].facts.as_mut().unwrap().cluster.as_mut().unwrap().nodes[1].online = Some(false);
    fails(&mut observed[0], "quorate", "no quorum: 1 of 3 votes, quorum 2", &["pve2", "pve3"]);
    fails(&mut observed[0], "pmxcfs-writable", "permission denied", &[]);
    let found = problems(&observed, &[]);
    assert_eq!(ids(&found), ["node-off"]);
    assert!(found[0].finding.starts_with("pve2, pve3 are off"), "{found:?}");
    assert_eq!(ids(&found[0].follows), ["quorate", "pmxcfs-writable"]);
}

#[test]
fn a_link_that_is_cut_is_reported_once_with_the_node_at_its_end() {
    let mut observed = cluster();
    for (node, peers) in [(0, vec![3]), (1, vec![3]), (2, vec![1, 2])] {
        let names: Vec<&str> = peers.iter().map(|id| NODES[*id as usize - 1]).collect();
        fails(&mut observed[node], "links-connected", &format!("link 1 to {}", names.join(" ")), &names);
        fails(&mut observed[node], "ha-links", &format!("not connected: {}", names.join(" ")), &names);
        let facts = observed[node].facts.as_mut().unwrap();
        for peer in facts.links[1].peers.iter_mut().filter(|peer| peers.contains(&peer.nodeid)) {
            peer.connected = false;
        }
    }
    let found = problems(&observed, &[]);
    assert_eq!(ids(&found), ["links-connected"]);
    assert_eq!((found[0].finding.as_str(), found[0].seen_by.len()), ("link 1 of pve3 is down", 3));
    // One path is not a node's fault.
    for node in [1, 2] {
        for link in &mut observed[node].facts.as_mut().unwrap().links {
            link.peers.iter_mut().filter(|peer| peer.nodeid != 1).for_each(|peer| peer.connected = true);
        }
    }
    assert_eq!(problems(&observed, &[])[0].finding, "link 1 is down between pve1 and pve3");
}

#[test]
fn a_stopped_corosync_explains_what_the_others_miss() {
    let mut observed = cluster();
    observed[2].facts.as_mut().unwrap().quorum = None;
    observed[2].facts.as_mut().unwrap().links.clear();
    fails(&mut observed[2], "services-enabled", "corosync is inactive", &[]);
    fails(&mut observed[2], "quorate", "corosync does not answer", &[]);
    for node in &mut observed[..2] {
        node.facts.as_mut().unwrap().links.iter_mut().for_each(|link| link.peers[1].connected = false);
        fails(node, "members-complete", "offline: pve3", &["pve3"]);
        fails(node, "links-connected", "link 0 to pve3 is disconnected", &["pve3"]);
    }
    let found = problems(&observed, &[]);
    assert_eq!(ids(&found), ["services-enabled"]);
    assert_eq!(found[0].seen_by, ["pve3"]);
}

#[test]
fn a_node_that_only_the_controller_misses_is_not_called_off() {
    let mut observed = cluster();
    (observed[2].facts, observed[2].silence) = (None, "pve3: Permission denied (publickey).".into());
    fails(&mut observed[0], "views-complete", "no view of pve3", &["pve3"]);
    let found = problems(&observed, &[]);
    assert_eq!(ids(&found), ["node-unreachable"]);
    assert!(
        found[0].finding.ends_with("the controller can't log in: Permission denied (publickey)."),
        "{found:?}"
    );
}

#[test]
fn what_is_accepted_is_silent_with_all_that_follows_from_it() {
    assert_eq!(problems(&without_last(), &["node-off".into()]), []);
    assert_eq!(ids(&problems(&without_last(), &["ceph-osds".into()])), ["node-off"]);
}

#[test]
fn what_each_node_was_asked_to_accept_still_explains_the_rest_but_nothing_grave() {
    let mut observed = cluster();
    fails(&mut observed[0], "ceph-osds", "OSD_DOWN: 1 osds down", &[]);
    observed[0].checks[0].status = Status::Ignored;
    fails(&mut observed[0], "ceph-copies", "PG_DEGRADED: degraded", &[]);
    assert_eq!(problems(&observed, &["ceph-osds".into()]), []);
    fails(&mut observed[0], "ceph-data", "PG_AVAILABILITY: 3 pgs inactive", &[]);
    assert_eq!(ids(&problems(&observed, &["ceph-osds".into()])), ["ceph-data"]);
}

#[test]
fn a_node_that_was_removed_is_not_to_be_switched_on() {
    let mut observed = cluster();
    for node in &mut observed[..2] {
        node.facts.as_mut().unwrap().cluster.as_mut().unwrap().nodes.pop();
    }
    (observed[2].facts, observed[2].silence) =
        (None, "ssh: connect to host pve3 port 22: No route to host".into());
    fails(&mut observed[0], "members-complete", "not listed: pve3", &["pve3"]);
    let found = problems(&observed, &[]);
    assert_eq!(ids(&found), ["node-off"]);
    assert!(found[0].finding.starts_with("pve3 is in the inventory and not in the cluster"), "{found:?}");
    assert!(found[0].hint.starts_with("remove former nodes from the inventory"), "{found:?}");
}

#[test]
fn of_a_page_that_ssh_writes_the_last_line_is_reported() {
    let mut observed = cluster();
    let page = "Failed to connect to the host via ssh: @@@@@\r\nOffending key in /root/.ssh/known_hosts: 7\r\nremove it\r\n\
                Host key verification failed.\r\n";
    (observed[2].facts, observed[2].silence) = (None, page.into());
    let found = problems(&observed, &[]);
    assert!(found[0].finding.ends_with("can't log in: Host key verification failed."), "{found:?}");
}

#[test]
fn a_reinstalled_member_is_sent_to_reinstate_and_a_new_node_is_not() {
    for was_member in [true, false] {
        let mut observed = cluster();
        observed[0].facts.as_mut().unwrap().cluster.as_mut().unwrap().nodes[2].has_certificate = was_member;
        observed[2].facts.as_mut().unwrap().cluster = None;
        fails(&mut observed[2], "in-cluster", "the node is not in a cluster", &[]);
        let hint = problems(&observed, &[]).remove(0).hint;
        assert_eq!(hint.contains("sddc.pve.reinstate -e pve_reinstate=pve3"), was_member, "{hint}");
    }
}
