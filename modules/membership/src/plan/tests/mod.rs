//! Tests of plans, using facts gathered from states that were recorded on real nodes.

use std::time::Duration;

use fake::{Fake, golden};
use formats::facts::{Guest, Ha, UnfinishedOperation};
use observe::gather::gather;

use super::*;

mod batches;
mod device;
mod links;
mod separate_clusters;
mod votes;

const THREE_NODE_CONF: &str = "12-three-nodes/pve1-files/corosync-conf-pve";

fn gather_facts(fake: &Fake) -> Option<Box<NodeFacts>> {
    Some(Box::new(gather(&fake.node(), Duration::from_secs(1))))
}

fn address(name: &str) -> String {
    format!("10.88.0.1{}", name.trim_start_matches("pve"))
}

fn node(name: &str, info: Option<Box<NodeFacts>>) -> DesiredNode {
    DesiredNode { name: name.to_owned(), address: address(name), info, ..DesiredNode::default() }
}

fn fresh(name: &str) -> DesiredNode {
    node(name, gather_facts(&Fake::standalone(name, &address(name))))
}

fn member(name: &str, conf: &str, online: Option<&[&str]>) -> DesiredNode {
    let fake = Fake::member(name, &address(name), conf);
    fake.machine().online = online.map(|names| names.iter().map(|name| (*name).to_owned()).collect());
    // All members of a cluster share one CA.
    fake.write(
        "/etc/pve/pve-root-ca.pem",
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../base/fake/samples/certificates/chain.pem")),
    );
    // Running any command makes the fake pmxcfs show the new state.
    gather_facts(&fake);
    node(name, gather_facts(&fake))
}

/// Returns the node with an additional address on its first interface.
fn with_address(mut node: DesiredNode, address: &str) -> DesiredNode {
    let facts = node.info.as_mut().unwrap();
    let extra_address = formats::facts::Address { address: address.to_owned(), ..facts.addresses[0].clone() };
    facts.addresses.push(extra_address);
    node
}

fn unreachable_node(name: &str) -> DesiredNode {
    node(name, None)
}

fn conf_without(names: &[&str]) -> String {
    let mut conf = CorosyncConf::parse(&golden::file_in(THREE_NODE_CONF)).unwrap();
    for name in names {
        assert!(conf.remove_node(name));
    }
    conf.render()
}

fn request(nodes: Vec<DesiredNode>) -> Request {
    Request { cluster_name: "oracle".to_owned(), nodes, ..Request::default() }
}

fn actions(plan: &Plan) -> Vec<Action> {
    plan.decisions.iter().map(|(_, decision)| decision.action).collect()
}

fn reason<'a>(plan: &'a Plan, name: &str) -> &'a str {
    &plan.decisions.iter().find(|(node_name, _)| node_name == name).unwrap().1.reason
}

use Action::{Create, Join, None as Nothing, Refuse};

#[test]
fn first_of_three_fresh_nodes_creates_the_cluster_and_the_others_join() {
    let plan = plan(&request(vec![fresh("pve1"), fresh("pve2"), fresh("pve3")]));
    assert_eq!(actions(&plan), [Create, Join, Join]);
    assert_eq!((plan.primary.as_deref(), plan.members.len()), (Some("pve1"), 0));
    assert_eq!(plan.joins, ["pve2", "pve3"]);
    assert_eq!((plan.conf_before.as_str(), plan.config_version), ("", 0));
    // The real cluster had this file after one creation and two joins. Its version is higher because pvecm adds one
    // node at a time.
    assert_eq!(
        plan.conf_after,
        golden::file_in(THREE_NODE_CONF).replace("config_version: 3", "config_version: 2")
    );
    let quorate: Vec<bool> = plan.forecast.iter().map(|step| step.quorate_meanwhile).collect();
    assert_eq!(quorate, [true, false]);
    assert_eq!(
        lines(&plan),
        [
            "pve1  create  no cluster exists yet: will create it",
            "pve2  join    not in a cluster: will join",
            "pve3  join    not in a cluster: will join",
            "pve1 creates the cluster: 0 of 0 votes, quorum 0, survives 0 failures -> 1 of 1 votes, quorum 1, \
             survives 0 failures",
            "batch 1: pve2, pve3 join together: 1 of 1 votes, quorum 1, survives 0 failures -> 3 of 3 votes, quorum \
             2, survives 1 failure, without quorum until pve2 or pve3 is online",
            "note: the cluster has only one link, so every node loses quorum if that network fails: add a second \
             link on a separate network (sddc.pve.links)",
        ]
    );
}

#[test]
fn complete_cluster_needs_no_changes() {
    let conf = golden::file_in(THREE_NODE_CONF);
    let plan = plan(&request(["pve1", "pve2", "pve3"].map(|name| member(name, &conf, None)).into()));
    assert_eq!(actions(&plan), [Nothing, Nothing, Nothing]);
    assert!(!plan.has_work() && plan.forecast.is_empty() && plan.batches.is_empty());
    assert_eq!((plan.members.len(), plan.config_version), (3, 3));
    assert_eq!(plan.conf_after, plan.conf_before);
}

#[test]
fn fourth_node_joins_through_a_quorate_member() {
    let conf = golden::file_in(THREE_NODE_CONF);
    let mut nodes: Vec<DesiredNode> = ["pve1", "pve2", "pve3"].map(|name| member(name, &conf, None)).into();
    nodes.insert(0, fresh("pve4"));
    let plan = plan(&request(nodes));
    assert_eq!(actions(&plan), [Join, Nothing, Nothing, Nothing]);
    assert_eq!((plan.primary.as_deref(), plan.joins.len()), (Some("pve1"), 1));
    assert!(plan.conf_after.contains("nodeid: 4\n") && plan.conf_after.contains("config_version: 4\n"));
    assert!(plan.forecast[0].quorate_meanwhile);
}

#[test]
fn cluster_is_not_created_while_a_host_is_unchecked() {
    let plan = plan(&request(vec![fresh("pve1"), unreachable_node("pve2"), fresh("pve3")]));
    assert_eq!(actions(&plan), [Refuse, Refuse, Refuse]);
    assert_eq!(
        reason(&plan, "pve1"),
        "no cluster is known, but pve2 could not be checked and may already belong to one: make every host reachable \
         and run on the whole group at once (without --limit or serial), or remove the unchecked hosts from the group"
    );
    assert_eq!((plan.joins, plan.conf_after), (vec![], String::new()));
}

#[test]
fn unreachable_host_does_not_block_joins_to_an_existing_cluster() {
    let plan = plan(&request(vec![
        member("pve1", &conf_without(&["pve2", "pve3"]), None),
        unreachable_node("pve2"),
        fresh("pve3"),
    ]));
    assert_eq!(actions(&plan), [Nothing, Nothing, Join]);
    assert!(reason(&plan, "pve2").starts_with("could not be checked"));
    assert_eq!(plan.notes[0], "pve2 could not be checked: run again when it is reachable");
}

#[test]
fn node_in_another_cluster_is_refused_and_prevents_creation() {
    let mut plan_request =
        request(vec![member("pve1", &conf_without(&["pve2", "pve3"]), None), fresh("pve2")]);
    plan_request.cluster_name = "prod".to_owned();
    let plan = plan(&plan_request);
    assert_eq!(actions(&plan), [Refuse, Refuse]);
    assert!(
        reason(&plan, "pve1").starts_with("the node belongs to cluster \"oracle\": correct cluster_name")
    );
    assert_eq!(
        reason(&plan, "pve2"),
        "the cluster will not be created, because pve1 cannot take part: see the reason given for each refused node"
    );
}

#[test]
fn two_clusters_with_the_same_name_are_detected() {
    let other = Fake::member("pve2", "10.88.0.12", &conf_without(&["pve1", "pve3"]));
    let nodes =
        vec![member("pve1", &conf_without(&["pve2", "pve3"]), None), node("pve2", gather_facts(&other))];
    let plan = plan(&request(nodes));
    assert_eq!(actions(&plan), [Refuse, Refuse]);
    assert!(reason(&plan, "pve1").contains("2 separate clusters are named"));
}

#[test]
fn renewed_ca_certificate_belongs_to_the_same_cluster() {
    let conf = golden::file_in(THREE_NODE_CONF);
    let member_with = |name: &str, address: &str, ca: &str| {
        let fake = Fake::member(name, address, &conf);
        fake.write("/etc/pve/pve-root-ca.pem", ca);
        node(name, gather_facts(&fake))
    };
    let [old, renewed] = fake::fixtures::RENEWED_CA;
    let plan = plan(&request(vec![
        member_with("pve1", "10.88.0.11", renewed),
        member_with("pve2", "10.88.0.12", old),
    ]));
    assert_eq!(actions(&plan), [Nothing, Nothing], "{:?}", plan.decisions);
}

#[test]
fn member_that_missed_a_ca_rotation_is_sent_to_recover() {
    let conf = golden::file_in(THREE_NODE_CONF);
    let mut facts = gather_facts(&Fake::member("pve2", "10.88.0.12", &conf)).unwrap();
    (facts.state, facts.ca_key_digest) = (formats::facts::ClusterState::NoQuorum, Some("old".to_owned()));
    let plan = plan(&request(vec![member("pve1", &conf, None), node("pve2", Some(facts))]));
    let text = reason(&plan, "pve1");
    assert!(
        text.contains("pve2 has no quorum, so it may have missed a rotation: run sddc.pve.recover"),
        "{text}"
    );
}

#[test]
fn conflicts_are_refused_with_a_remedy() {
    let conf = golden::file_in(THREE_NODE_CONF);
    let pve1 = member("pve1", &conf, None);
    let refusal_reason = |joiner: DesiredNode| {
        let plan = plan(&request(vec![pve1.clone(), joiner]));
        assert_eq!(actions(&plan), [Nothing, Refuse], "{:?}", plan.decisions);
        plan.decisions[1].1.reason.clone()
    };
    // The name belongs to an online member.
    let text = refusal_reason(fresh("pve3"));
    assert!(text.contains("a different host is already online in the cluster as \"pve3\""), "{text}");
    // The address belongs to a member.
    let mut joiner = with_address(fresh("pve4"), "10.88.0.12");
    joiner.address = "10.88.0.12".to_owned();
    let text = refusal_reason(joiner);
    assert!(
        text.contains("address 10.88.0.12 of link 0 of \"pve4\" is already used by link 0 of \"pve2\""),
        "{text}"
    );
    // The address is not configured on any interface of the node.
    let mut joiner = fresh("pve4");
    joiner.address = "10.88.0.19".to_owned();
    assert_eq!(
        refusal_reason(joiner),
        "link 0 is set to 10.88.0.19, but the node only has 10.88.0.14: correct the address in the inventory, or \
         configure it on the node"
    );
    // The node ID is already taken.
    let text = refusal_reason(DesiredNode { nodeid: Some(2), ..fresh("pve4") });
    assert!(text.contains("node ID 2 of \"pve4\" is taken by \"pve2\""), "{text}");
}

#[test]
fn admitted_node_that_is_offline_blocks_joins_but_not_a_rerun() {
    let pve1 = || member("pve1", &golden::file_in(THREE_NODE_CONF), Some(&["pve2"]));
    let rerun = plan(&request(vec![pve1(), unreachable_node("pve3")]));
    assert_eq!(actions(&rerun), [Nothing, Nothing]);
    let joining = plan(&request(vec![pve1(), fresh("pve4")]));
    assert_eq!(actions(&joining), [Nothing, Refuse]);
    let text = reason(&joining, "pve4");
    assert!(text.contains("the join of pve3 is unfinished (admitted, but never online)"), "{text}");
    assert!(text.contains(": finish that join"), "{text}");
}

#[test]
fn admitted_node_that_never_came_online_joins_first() {
    let nodes = vec![
        member("pve1", &golden::file_in(THREE_NODE_CONF), Some(&["pve2"])),
        fresh("pve4"),
        fresh("pve3"),
    ];
    let plan = plan(&request(nodes));
    assert_eq!(actions(&plan), [Nothing, Join, Join]);
    assert_eq!(plan.joins, ["pve3", "pve4"]);
    assert_eq!(reason(&plan, "pve3"), "was admitted but never came online: will complete its join");
    assert_eq!(plan.batches, [["pve3"], ["pve4"]]);
    let (before, after) = (plan.forecast[0].before, plan.forecast[0].after);
    assert_eq!((before.expected_votes, before.online_votes), (3, 2));
    assert_eq!((after.expected_votes, after.online_votes), (3, 3));
    assert!(plan.conf_after.contains("config_version: 4\n"));
}

#[test]
fn reinstalled_former_member_is_reported_as_such() {
    let mut pve1 = member("pve1", &golden::file_in(THREE_NODE_CONF), Some(&["pve2"]));
    pve1.info.as_mut().unwrap().cluster.as_mut().unwrap().nodes[2].has_certificate = true;
    let plan = plan(&request(vec![pve1, fresh("pve3")]));
    assert_eq!(actions(&plan), [Nothing, Join]);
    assert_eq!(
        reason(&plan, "pve3"),
        "former member that has been reinstalled: will join with its previous node ID. To also revoke its old keys \
         and restore its Ceph daemons, run sddc.pve.reinstate -e pve_reinstate=pve3"
    );
}

#[test]
fn plan_attaches_to_a_running_join() {
    let mut joiner = fresh("pve2");
    start_operation(&mut joiner, "join");
    joiner.info.as_mut().unwrap().state = ClusterState::Leftovers;
    let plan = plan(&request(vec![member("pve1", &conf_without(&["pve3"]), Some(&[])), joiner]));
    assert_eq!(plan.decisions[1].1.action, Join);
    assert!(reason(&plan, "pve2").starts_with("an earlier run left an operation unfinished"));
}

#[test]
fn join_that_finishes_while_facts_are_gathered_is_not_a_name_clash() {
    let mut joiner = fresh("pve3");
    start_operation(&mut joiner, "join");
    let plan = plan(&request(vec![member("pve1", &golden::file_in(THREE_NODE_CONF), None), joiner]));
    assert_eq!(actions(&plan), [Nothing, Join], "{:?}", plan.decisions);
}

#[test]
fn interrupted_join_of_the_second_node_is_completed_despite_lost_quorum() {
    let pve1 = member("pve1", &conf_without(&["pve3"]), Some(&[]));
    let completed = plan(&request(vec![pve1.clone(), fresh("pve2")]));
    assert_eq!((actions(&completed), completed.primary.as_deref()), (vec![Nothing, Join], Some("pve1")));
    assert_eq!(reason(&completed, "pve1"), "already a member, but has no quorum until pve2 is online");
    let (before, after) = (completed.forecast[0].before, completed.forecast[0].after);
    assert_eq!((before.online_votes, before.quorum, after.online_votes), (1, 2, 2));
    let with_third = plan(&request(vec![pve1, fresh("pve2"), fresh("pve3")]));
    assert_eq!((actions(&with_third), with_third.joins.len()), (vec![Nothing, Join, Join], 2));
}

#[test]
fn member_without_a_certificate_completes_its_join() {
    let conf = conf_without(&["pve3"]);
    let mut without_certificate = member("pve1", &conf, None);
    without_certificate.info.as_mut().unwrap().fingerprint = None;
    let plan = plan(&request(vec![without_certificate, member("pve2", &conf, None)]));
    assert_eq!((actions(&plan), plan.primary.as_deref()), (vec![Join, Nothing], Some("pve2")));
    assert_eq!((plan.joins.as_slice(), plan.config_version), (&["pve1".to_owned()][..], 3));
}

fn start_operation(node: &mut DesiredNode, kind: &str) {
    let operation = UnfinishedOperation { kind: kind.to_owned(), ..UnfinishedOperation::default() };
    node.info.as_mut().unwrap().operation = Some(operation);
}

#[test]
fn plan_attaches_to_a_running_creation_instead_of_treating_it_as_a_cluster() {
    let mut creator = member("pve2", &conf_without(&["pve1", "pve3"]), None);
    creator.info.as_mut().unwrap().state = ClusterState::NoQuorum;
    start_operation(&mut creator, "create");
    let plan = plan(&request(vec![fresh("pve1"), creator]));
    assert_eq!((actions(&plan), plan.primary.as_deref()), (vec![Join, Create], Some("pve2")));
    assert!(reason(&plan, "pve2").starts_with("an earlier run is still creating the cluster"));
}

#[test]
fn joining_node_with_leftovers_or_guests_is_refused_with_a_remedy() {
    let pve1 = || member("pve1", &conf_without(&["pve2", "pve3"]), None);
    let mut joiner = fresh("pve2");
    joiner.info.as_mut().unwrap().guests = vec![Guest { vmid: 100, kind: "qemu".into() }];
    let with_guests = plan(&request(vec![pve1(), joiner]));
    assert_eq!(actions(&with_guests), [Nothing, Refuse]);
    assert!(reason(&with_guests, "pve2").starts_with("the node has guests (100), and joining would replace"));
    let fake = Fake::standalone("pve2", "10.88.0.12");
    fake.write("/etc/corosync/authkey", "key");
    let with_leftovers = plan(&request(vec![pve1(), node("pve2", gather_facts(&fake))]));
    assert_eq!(actions(&with_leftovers), [Nothing, Refuse]);
    assert!(reason(&with_leftovers, "pve2").ends_with(formats::facts::SEPARATE_NODE_REMEDY));
}

#[test]
fn the_only_node_with_guests_creates_the_cluster() {
    let mut with_guests = fresh("pve2");
    with_guests.info.as_mut().unwrap().guests = vec![Guest { vmid: 100, kind: "lxc".into() }];
    let plan = plan(&request(vec![fresh("pve1"), with_guests]));
    assert_eq!((actions(&plan), plan.primary.as_deref()), (vec![Join, Create], Some("pve2")));
}

#[test]
fn preferred_primary_creates_the_cluster_or_admits_nodes() {
    let mut plan_request = request(vec![fresh("pve1"), fresh("pve2")]);
    plan_request.primary = Some("pve2".to_owned());
    assert_eq!(actions(&plan(&plan_request)), [Join, Create]);
    let conf = conf_without(&["pve3"]);
    let mut plan_request = request(vec![member("pve1", &conf, None), member("pve2", &conf, None)]);
    plan_request.primary = Some("pve2".to_owned());
    assert_eq!(plan(&plan_request).primary.as_deref(), Some("pve2"));
}

#[test]
fn joins_are_refused_without_quorum_and_offline_members_are_listed() {
    let plan =
        plan(&request(vec![member("pve1", &golden::file_in(THREE_NODE_CONF), Some(&[])), fresh("pve4")]));
    assert_eq!(actions(&plan), [Refuse, Refuse]);
    assert_eq!(
        reason(&plan, "pve1"),
        "the node has no quorum (1 of 3 votes): bring pve2, pve3 online; if the missing nodes are running, run \
         sddc.pve.recover"
    );
    assert!(reason(&plan, "pve4").contains("the cluster has no quorum"));
}

#[test]
fn node_that_the_cluster_no_longer_lists_is_told_to_rejoin() {
    let nodes = vec![
        member("pve1", &conf_without(&["pve3"]), None),
        member("pve3", &golden::file_in(THREE_NODE_CONF), Some(&[])),
    ];
    let plan = plan(&request(nodes));
    assert!(
        reason(&plan, "pve3").ends_with("run sddc.pve.rejoin -e pve_rejoin=pve3"),
        "{:?}",
        plan.decisions
    );
}

#[test]
fn missing_votes_of_unlisted_nodes_are_explained() {
    let mut pve1 = member("pve1", &conf_without(&["pve2", "pve3"]), None);
    let facts = pve1.info.as_mut().unwrap();
    let quorum = facts.quorum.as_mut().unwrap();
    (quorum.quorate, quorum.expected_votes, facts.state) = (false, 2, formats::facts::ClusterState::NoQuorum);
    let plan = plan(&request(vec![pve1]));
    assert!(reason(&plan, "pve1").ends_with("does not list, so run sddc.pve.recover"), "{plan:?}");
}

#[test]
fn temporary_loss_of_quorum_is_refused_while_ha_could_fence() {
    let mut pve1 = member("pve1", &conf_without(&["pve2", "pve3"]), None);
    pve1.info.as_mut().unwrap().ha.active = true;
    let plan = plan(&request(vec![pve1, fresh("pve2")]));
    assert_eq!(actions(&plan), [Nothing, Refuse]);
    assert!(reason(&plan, "pve2").starts_with("high availability is active"));
}

#[test]
fn ha_is_disarmed_if_allowed_and_quorum_is_at_risk() {
    let with_ha = |mut node: DesiredNode, active| {
        let ha = Ha { active, resources: vec!["ct:101".to_owned()] };
        node.info.as_mut().unwrap().ha = ha;
        node
    };
    let plan_with_disarm = |nodes: Vec<DesiredNode>| plan(&Request { may_disarm: true, ..request(nodes) });
    let single_member = || member("pve1", &conf_without(&["pve2", "pve3"]), None);
    for active in [true, false] {
        for (first, action) in [(single_member(), Nothing), (fresh("pve1"), Create)] {
            let plan = plan_with_disarm(vec![with_ha(first, active), fresh("pve2"), fresh("pve3")]);
            assert_eq!(actions(&plan), [action, Join, Join]);
            let notes = plan.notes.iter().filter(|note| note.contains("will be disarmed until")).count();
            assert!(plan.disarms_ha && notes == 1, "{:?}", plan.notes);
        }
    }
    assert!(!plan_with_disarm(vec![single_member(), fresh("pve2")]).disarms_ha, "HA is not in use");
    let member_of_three = member("pve1", &golden::file_in(THREE_NODE_CONF), Some(&["pve2", "pve3"]));
    assert!(
        !plan_with_disarm(vec![with_ha(member_of_three, true), fresh("pve4")]).disarms_ha,
        "the other members keep quorum"
    );
}

/// The joining node's corosync is running and its vote counts, but corosync stops if the join is rolled back.
#[test]
fn interrupted_join_that_may_be_rolled_back_also_puts_quorum_at_risk() {
    let conf = conf_without(&["pve3"]);
    let mut first = member("pve1", &conf, Some(&["pve1", "pve2"]));
    first.info.as_mut().unwrap().ha.active = true;
    let mut joining = fresh("pve2");
    joining.info.as_mut().unwrap().operation =
        Some(UnfinishedOperation { kind: "join".to_owned(), ..UnfinishedOperation::default() });
    let nodes = vec![first, joining];
    let refused = plan(&request(nodes.clone()));
    assert_eq!(actions(&refused), [Nothing, Refuse]);
    assert!(reason(&refused, "pve2").starts_with("high availability is active"), "{:?}", refused.decisions);
    let allowed = plan(&Request { may_disarm: true, ..request(nodes) });
    assert_eq!(
        (actions(&allowed), allowed.disarms_ha),
        (vec![Nothing, Join], true),
        "{:?}",
        allowed.decisions
    );
}

#[test]
fn requested_node_id_is_not_assigned_to_another_node() {
    let with_nodeid = DesiredNode { nodeid: Some(2), ..fresh("pve3") };
    let plan = plan(&request(vec![fresh("pve1"), fresh("pve2"), with_nodeid]));
    assert_eq!(
        (actions(&plan), plan.joins.clone()),
        (vec![Create, Join, Join], vec!["pve3".into(), "pve2".into()])
    );
    let conf = CorosyncConf::parse(&plan.conf_after).unwrap();
    assert_eq!(conf.nodes().iter().map(|n| n.name.as_str()).collect::<Vec<_>>(), ["pve1", "pve3", "pve2"]);
}

#[test]
fn all_nodes_are_refused_if_the_inventory_is_inconsistent() {
    let mut same_address = fresh("pve2");
    same_address.address = "10.88.0.11".to_owned();
    let plan = plan(&request(vec![fresh("pve1"), same_address]));
    assert_eq!(actions(&plan), [Refuse, Refuse]);
    assert!(reason(&plan, "pve1").starts_with("the inventory is inconsistent: address 10.88.0.11"));
}

#[test]
fn host_whose_name_differs_from_the_inventory_is_refused() {
    let mut misnamed = fresh("pve1");
    misnamed.name = "pve2".to_owned();
    let plan = plan(&request(vec![misnamed]));
    assert_eq!(
        reason(&plan, "pve2"),
        "the host is named \"pve1\", but the inventory calls it \"pve2\": correct the name in the inventory \
         (pve_node_name)"
    );
}
