//! Tests which states count as separate clusters, and which cluster is kept.

use formats::corosync_conf::{ConfNode, CorosyncConf};
use formats::facts::{ClusterState, Guest, NodeFacts};
use formats::inventory::DesiredNode;
use observe::gather::gather;
use repair::recovery::separate_clusters::{ID, are_whole_clusters, diagnose};
use repair::recovery::{self, Command, Problem};

use crate::plan;

/// Returns the nodes `online`, which are connected to each other, of a cluster with the nodes `listed`.
fn cluster(ca: &str, version: u64, listed: &[u32], online: &[u32]) -> Vec<DesiredNode> {
    let name = |number: &u32| format!("pve{number}");
    let address = |number: &u32| format!("10.88.0.1{number}");
    let mut conf =
        CorosyncConf::parse(&fake::golden::file_in("05-single-node/files/corosync-conf-pve")).unwrap();
    conf.remove_node("pve1");
    for number in listed {
        let links = [(0, address(number))].into();
        conf.upsert_node(&ConfNode { name: name(number), nodeid: *number, votes: 1, links });
    }
    while conf.config_version() < Some(version) {
        conf.increment_version();
    }
    let member = |number: &u32| {
        let fake = fake::Fake::member(&name(number), &address(number), &conf.render());
        fake.machine().online = Some(online.iter().map(name).collect());
        // Running any command makes the fake pmxcfs show the new state.
        let gather_facts = || gather(&fake.node(), std::time::Duration::from_secs(1));
        gather_facts();
        let facts = NodeFacts { ca_key_digest: Some(ca.to_owned()), ..gather_facts() };
        DesiredNode {
            name: name(number),
            address: address(number),
            info: Some(Box::new(facts)),
            ..DesiredNode::default()
        }
    };
    online.iter().map(member).collect()
}

fn single(ca: &str, number: u32) -> Vec<DesiredNode> {
    cluster(ca, 1, &[number], &[number])
}

fn with_guest(mut nodes: Vec<DesiredNode>) -> Vec<DesiredNode> {
    nodes[0].info.as_mut().unwrap().guests.push(Guest { vmid: 100, kind: "qemu".to_owned() });
    nodes
}

/// Returns the only problem that `recover` reports, after checking that `site` refuses every node for the same reason.
fn only_problem(clusters: &[Vec<DesiredNode>]) -> Problem {
    let nodes = clusters.concat();
    let problems = recovery::diagnose("oracle", &nodes).diagnoses;
    let [problem] = problems.as_slice() else { panic!("{problems:#?}") };
    assert_eq!(problem.id, ID, "{problem:?}");
    let request = plan::Request { cluster_name: "oracle".to_owned(), nodes, ..plan::Request::default() };
    let plan = plan::plan(&request);
    let reasons: Vec<&str> = plan.refusals().into_iter().map(|(_, reason)| reason).collect();
    assert_eq!(reasons, vec![format!("{}: {}", problem.finding, problem.remedy()); request.nodes.len()]);
    problem.clone()
}

fn reset(hosts: &str) -> Option<Command> {
    Some(Command::Playbook(format!("sddc.pve.reset --limit {hosts} -e pve_reset_confirm=oracle")))
}

#[test]
fn cluster_with_the_guests_is_kept_whatever_its_size_and_position() {
    let problem = only_problem(&[with_guest(single("a", 1)), single("b", 2)]);
    assert_eq!(problem.finding, "2 separate clusters are named \"oracle\": pve1 (1 guest), pve2 (no guests)");
    assert_eq!(
        problem.remedy(),
        "keep the cluster of pve1, which has the guests. Before sddc.pve.site can join the other nodes, dissolve their \
         cluster: run sddc.pve.reset --limit pve2 -e pve_reset_confirm=oracle"
    );
    let pair = cluster("a", 2, &[1, 2], &[1, 2]);
    assert_eq!(
        only_problem(&[pair, with_guest(single("b", 3)), single("c", 4)]).command,
        reset("pve1,pve2,pve4")
    );
}

#[test]
fn without_guests_the_largest_cluster_is_kept_and_then_the_first() {
    let problem = only_problem(&[single("a", 1), cluster("b", 2, &[2, 3], &[2, 3])]);
    assert!(
        problem.hint.starts_with("keep the cluster of pve2+pve3, which has the most nodes"),
        "{problem:?}"
    );
    assert_eq!(problem.command, reset("pve1"));
    assert_eq!(only_problem(&[single("c", 1), single("b", 2), single("a", 3)]).command, reset("pve2,pve3"));
}

#[test]
fn nothing_is_dissolved_if_several_clusters_have_guests() {
    let problem = only_problem(&[with_guest(single("a", 1)), with_guest(single("b", 2)), single("c", 3)]);
    assert!(problem.hint.starts_with("more than one of them has guests"), "{problem:?}");
    assert_eq!(problem.command, None);
}

#[test]
fn cluster_whose_guests_are_not_known_is_never_dissolved() {
    let incomplete = || cluster("b", 3, &[2, 3, 4], &[2, 3]);
    let problem = only_problem(&[with_guest(single("a", 1)), incomplete()]);
    assert!(problem.hint.starts_with("the guests of pve4 are not known"), "{problem:?}");
    assert_eq!(problem.command, None);
    assert_eq!(only_problem(&[single("a", 1), incomplete()]).command, reset("pve1"));

    let mut unmounted = single("a", 1);
    let facts = unmounted[0].info.as_mut().unwrap();
    (facts.state, facts.pmxcfs.mounted, facts.ca_key_digest) = (ClusterState::NoQuorum, false, None);
    assert_eq!(only_problem(&[unmounted, with_guest(single("b", 2))]).command, None);
}

#[test]
fn clones_with_the_same_ca_are_separate_clusters() {
    assert_eq!(only_problem(&[single("a", 1), with_guest(single("a", 2))]).command, reset("pve1"));
}

#[test]
fn former_member_that_created_a_cluster_is_separate_although_it_is_still_listed() {
    for ca in ["a", "b"] {
        let former = with_guest(cluster("a", 3, &[1, 2, 3], &[1, 2]));
        assert_eq!(only_problem(&[former, single(ca, 3)]).command, reset("pve3"));
    }
    let without_quorum = with_guest(cluster("a", 3, &[1, 2, 3], &[1]));
    assert_eq!(
        only_problem(&[without_quorum, cluster("b", 2, &[2, 3], &[2, 3])]).command,
        reset("pve2,pve3")
    );
}

#[test]
fn limit_uses_the_names_in_the_inventory() {
    let mut aliased = single("b", 2);
    aliased[0].host = Some("server2.example.com".to_owned());
    assert_eq!(only_problem(&[single("a", 1), aliased]).command, reset("server2.example.com"));
}

#[test]
fn removed_node_is_not_a_separate_cluster() {
    let remaining = || cluster("a", 4, &[1, 2], &[1, 2]);
    let removed_nodes = [
        cluster("a", 3, &[1, 2, 3], &[3]),
        // The CA has been rotated since.
        cluster("old", 3, &[1, 2, 3], &[3]),
        // The nodes that it knows have been replaced since.
        cluster("a", 2, &[3, 4], &[3]),
    ];
    for removed in removed_nodes {
        let problems = recovery::diagnose("oracle", &[remaining(), removed].concat()).diagnoses;
        let found: Vec<(&str, &str)> =
            problems.iter().map(|problem| (problem.id, problem.node.as_str())).collect();
        assert_eq!(found, [("removed", "pve3")]);
    }
}

#[test]
fn member_that_missed_a_ca_rotation_is_not_a_separate_cluster() {
    let outdated = || cluster("old", 3, &[1, 2, 3], &[3]);
    assert_eq!(diagnose("oracle", &[cluster("a", 3, &[1, 2, 3], &[1, 2]), outdated()].concat()), None);
    assert_eq!(diagnose("oracle", &[cluster("a", 4, &[1, 2, 3, 4], &[1, 2, 4]), outdated()].concat()), None);
}

#[test]
fn only_whole_clusters_beside_another_one_are_dissolved() {
    let nodes = [single("a", 1), cluster("b", 2, &[2, 3], &[2, 3]), single("c", 4)].concat();
    let are_whole = |nodes: &[DesiredNode], hosts: &str| {
        let selected: Vec<String> = hosts.split(',').map(str::to_owned).collect();
        are_whole_clusters("oracle", nodes, &selected)
    };
    assert!(
        are_whole(&nodes, "pve2,pve3") && are_whole(&nodes, "pve2,pve3,pve4") && are_whole(&nodes, "pve4")
    );
    assert!(!are_whole(&nodes, "pve2") && !are_whole(&nodes, "pve3,pve4"));
    // The other member does not respond.
    assert!(!are_whole(&nodes[..2], "pve2"));
    assert!(!are_whole(&nodes[1..3], "pve2,pve3"));
}
