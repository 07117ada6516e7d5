//! Tests of links that differ between a cluster and its inventory.

use super::*;

#[test]
fn cluster_without_link_0_accepts_nodes_and_gets_a_note_on_adding_it() {
    let conf = conf_without(&["pve2", "pve3"])
        .replace("ring0_addr", "ring1_addr")
        .replace("linknumber: 0", "linknumber: 1");
    let on_link_1 = |mut node: DesiredNode| {
        let address = node.address.clone();
        node.links = Some(vec![formats::corosync_conf::LinkAddress { number: 1, address, priority: None }]);
        node
    };
    let plan = plan(&request(vec![on_link_1(member("pve1", &conf, None)), on_link_1(fresh("pve2"))]));
    assert_eq!(actions(&plan), [Nothing, Join], "{:?}", plan.decisions);
    assert!(
        plan.notes[0].starts_with("the cluster has no link 0, only [1]: this is left unchanged"),
        "{:?}",
        plan.notes
    );
}

#[test]
fn links_that_differ_from_the_cluster_are_refused() {
    let link = |number: u8, address: &str| formats::corosync_conf::LinkAddress {
        number,
        address: address.to_owned(),
        priority: None,
    };
    let with_links = |node: DesiredNode, octet: u8| {
        let mut node = with_address(node, &format!("10.89.0.{octet}"));
        node.links = Some(vec![link(0, &node.address.clone()), link(1, &format!("10.89.0.{octet}"))]);
        node
    };
    let pve1 = with_links(member("pve1", &conf_without(&["pve2", "pve3"]), None), 11);
    let plan = plan(&request(vec![pve1, with_links(fresh("pve2"), 12)]));
    assert_eq!(actions(&plan), [Nothing, Refuse]);
    assert!(reason(&plan, "pve2").contains("node \"pve2\" has links [0, 1], but the cluster has [0]"));
    assert!(plan.notes[0].starts_with("pve1: its links are"), "{:?}", plan.notes);
}

/// Plans the join of `joiner` to two members that have link 1 in 10.89.0.0/24. The inventory specifies no link for them.
fn join_cluster_with_two_links(joiner: DesiredNode) -> Plan {
    let mut conf = CorosyncConf::parse(&conf_without(&["pve3"])).unwrap();
    let mut links = conf.cluster_links();
    links.insert(1, links[&0].clone());
    links
        .get_mut(&1)
        .unwrap()
        .addresses
        .values_mut()
        .for_each(|address| *address = address.replace("88", "89"));
    conf.set_links(&links);
    let member = |name| with_address(member(name, &conf.render(), None), &address(name).replace("88", "89"));
    plan(&request(vec![member("pve1"), member("pve2"), joiner, unreachable_node("pve5")]))
}

#[test]
fn joiner_takes_its_own_address_in_the_network_of_each_link() {
    let plan = join_cluster_with_two_links(with_address(fresh("pve3"), "10.89.0.13"));
    assert_eq!(actions(&plan), [Nothing, Nothing, Join, Nothing], "{:?}", plan.decisions);
    assert!(plan.conf_after.contains("ring1_addr: 10.89.0.13"));
    assert_eq!(plan.nodes[0].addresses()[&1], "10.89.0.11");
    assert!(plan.notes.iter().all(|note| !note.contains("sddc.pve.links")), "{:?}", plan.notes);
}

#[test]
fn joiner_without_one_such_address_is_told_to_set_the_link_and_then_joins() {
    let with = |addresses: &[&str]| addresses.iter().copied().fold(fresh("pve3"), with_address);
    for (mut joiner, address) in
        [(with(&["10.90.0.13"]), "10.90.0.13"), (with(&["10.89.0.13", "10.89.0.33"]), "10.89.0.33")]
    {
        let refused = join_cluster_with_two_links(joiner.clone());
        assert_eq!(actions(&refused), [Nothing, Nothing, Refuse, Nothing]);
        assert!(reason(&refused, "pve3").contains("set its pve_link1"), "{:?}", refused.decisions);
        let link = formats::corosync_conf::LinkAddress { number: 1, address: address.into(), priority: None };
        joiner.links = Some([joiner.links(), vec![link]].concat());
        assert!(join_cluster_with_two_links(joiner).conf_after.contains(&format!("ring1_addr: {address}")));
    }
}

#[test]
fn joiner_needs_no_links_in_the_inventory_if_the_cluster_lacks_link_0() {
    let conf = conf_without(&["pve2", "pve3"])
        .replace("ring0_addr", "ring1_addr")
        .replace("linknumber: 0", "linknumber: 1");
    let plan = plan(&request(vec![member("pve1", &conf, None), fresh("pve2")]));
    assert_eq!(plan.nodes[1].addresses(), [(1, address("pve2"))].into(), "{:?}", plan.decisions);
    assert_eq!(actions(&plan), [Nothing, Join]);
}
