//! Tests batching, advice and the selection of link addresses by network.

use super::*;

/// Returns the node names for an inclusive range of numbers.
fn names(from: u8, to: u8) -> Vec<String> {
    (from..=to).map(|number| format!("pve{number}")).collect()
}

fn fresh_nodes(count: u8) -> Vec<DesiredNode> {
    let fresh_node = |number: u8| {
        let (name, address) = (format!("pve{number}"), format!("10.88.0.{}", 10 + number));
        let info = gather_facts(&Fake::standalone(&name, &address));
        DesiredNode { name, address, info, ..DesiredNode::default() }
    };
    (1..=count).map(fresh_node).collect()
}

#[test]
fn batches_double_in_size_and_only_the_first_costs_quorum() {
    let plan = plan(&request(fresh_nodes(17)));
    assert_eq!(plan.batches, [names(2, 3), names(4, 5), names(6, 9), names(10, 17)]);
    assert_eq!(plan.joins, names(2, 17));
    let stays_quorate: Vec<bool> = plan.forecast.iter().map(|step| step.quorate_meanwhile).collect();
    assert_eq!(stays_quorate, [true, false, true, true, true]);
    let tolerated_failures: Vec<usize> =
        plan.forecast.iter().map(|step| step.after.tolerated_failures).collect();
    assert_eq!(tolerated_failures, [0, 1, 2, 4, 8]);
    assert!(plan.conf_after.contains("config_version: 5\n"));
}

#[test]
fn batch_limit_of_one_joins_nodes_one_at_a_time() {
    let mut plan_request = request(fresh_nodes(5));
    plan_request.batch_limit = Some(1);
    assert_eq!(plan(&plan_request).batches, [["pve2"], ["pve3"], ["pve4"], ["pve5"]]);
}

#[test]
fn batch_size_is_limited_by_votes_rather_than_nodes() {
    let mut nodes = fresh_nodes(5);
    nodes[0].votes = Some(3);
    nodes[4].votes = Some(3);
    // With 3 of 3 votes online, 2 more votes can be admitted. With 5 of 5 online, the limit is 4, which fits the last
    // two nodes with 1 and 3 votes.
    let weighted = plan(&request(nodes));
    assert_eq!(weighted.batches, [names(2, 3), names(4, 5)]);
    assert!(weighted.forecast.iter().all(|step| step.quorate_meanwhile));
    // With 3, 1, 1, 1 and 3 votes, either node with 3 votes can fail, but not both.
    assert_eq!(weighted.forecast[2].after.tolerated_failures, 1);
}

#[test]
fn interrupted_batch_is_completed_before_other_nodes_join() {
    let mut conf = CorosyncConf::parse(&golden::file_in(THREE_NODE_CONF)).unwrap();
    for number in [4, 5] {
        let links = BTreeMap::from([(0, format!("10.88.0.1{number}"))]);
        let name = format!("pve{number}");
        conf.upsert_node(&formats::corosync_conf::ConfNode { name, nodeid: number, votes: 1, links });
    }
    let conf = conf.render();
    let online: &[&str] = &["pve1", "pve2", "pve3"];
    let nodes = vec![member("pve1", &conf, Some(online)), fresh("pve6"), fresh("pve4"), fresh("pve5")];
    let plan = plan(&request(nodes));
    assert_eq!(plan.batches, [names(4, 5), names(6, 6)], "{:?}", plan.decisions);
}

#[test]
fn refused_node_does_not_block_the_others() {
    let mut nodes = fresh_nodes(5);
    nodes[3].info.as_mut().unwrap().guests = vec![Guest { vmid: 100, kind: "qemu".into() }];
    nodes[0].info.as_mut().unwrap().guests = vec![Guest { vmid: 101, kind: "qemu".into() }];
    let mut plan_request = request(nodes);
    plan_request.primary = Some("pve1".into());
    assert_eq!(plan(&plan_request).batches, [names(2, 3), names(5, 5)]);
}

#[test]
fn advice_is_reported_as_notes() {
    let notes_of = |count: u8| plan(&request(fresh_nodes(count))).notes.join("\n");
    assert!(notes_of(2).starts_with("the cluster has only two nodes, so if one fails"), "{}", notes_of(2));
    assert!(notes_of(4).starts_with("4 nodes have 4 votes, and an even number"), "{}", notes_of(4));
    assert!(
        notes_of(3).starts_with("the cluster has only one link, so every node loses quorum"),
        "{}",
        notes_of(3)
    );
    assert_eq!(notes_of(1), "");
}

#[test]
fn link_addresses_are_chosen_by_network() {
    let with_second_address = |number: u8| {
        let mut node = fresh_nodes(number).remove(usize::from(number) - 1);
        node.info.as_mut().unwrap().addresses.push(formats::facts::Address {
            interface: "eno2".into(),
            address: format!("10.89.0.{}", 10 + number),
            prefix: 24,
            mtu: None,
        });
        node
    };
    let networks = || Vec::from([(0, "10.88.0.0/24".parse().unwrap()), (1, "10.89.0.0/24".parse().unwrap())]);
    let mut plan_request = request((1..=3).map(with_second_address).collect());
    plan_request.link_networks = networks();
    let planned = plan(&plan_request);
    assert_eq!(actions(&planned), [Create, Join, Join]);
    let chosen = BTreeMap::from([(0, "10.88.0.12".to_owned()), (1, "10.89.0.12".to_owned())]);
    assert_eq!(planned.nodes[1].addresses(), chosen);
    assert!(planned.conf_after.contains("ring1_addr: 10.89.0.13"));

    plan_request.nodes[1].info.as_mut().unwrap().addresses.pop();
    let missing = plan(&plan_request);
    assert!(
        reason(&missing, "pve2")
            .starts_with("it has no address in 10.89.0.0/24, the network of link 1 (its addresses are")
    );
    let facts = plan_request.nodes[2].info.as_mut().unwrap();
    facts.addresses.push(formats::facts::Address {
        interface: "eno3".into(),
        address: "10.89.0.77".into(),
        prefix: 24,
        mtu: None,
    });
    assert!(reason(&plan(&plan_request), "pve3").contains("(10.89.0.13, 10.89.0.77): specify which one"));
    let link =
        formats::corosync_conf::LinkAddress { number: 1, address: "10.89.0.77".into(), priority: None };
    plan_request.nodes[2].links = Some(vec![link]);
    assert_eq!(plan(&plan_request).nodes[2].addresses()[&1], "10.89.0.77");
}
