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
