//! Tests of decisions that depend on votes: growing from two nodes to three, offline members and returning members.

use super::*;

/// Returns the corosync.conf on `pve1` for a cluster of `count` nodes, with extra lines in the `quorum` section.
fn conf(count: u8, quorum: &str) -> String {
    let mut conf = CorosyncConf::parse(&conf_without(&["pve2", "pve3"])).unwrap();
    for number in 2..=count {
        let links = BTreeMap::from([(0, format!("10.88.0.1{number}"))]);
        let name = format!("pve{number}");
        conf.upsert_node(&formats::corosync_conf::ConfNode { name, nodeid: number.into(), votes: 1, links });
        conf.increment_version();
    }
    let text = conf.render().replace("quorum {\n", &format!("quorum {{\n{quorum}"));
    CorosyncConf::parse(&text).unwrap().render()
}

/// Returns a member of a cluster in which every node has completed its join.
fn established_member(name: &str, conf: &str, online: &[&str]) -> DesiredNode {
    let fake = Fake::member(name, &address(name), conf);
    fake.machine().online = Some(online.iter().map(|name| (*name).to_owned()).collect());
    fake.write(
        "/etc/pve/pve-root-ca.pem",
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../base/fake/samples/certificates/chain.pem")),
    );
    for entry in CorosyncConf::parse(conf).unwrap().nodes() {
        let path = formats::pmxcfs::certificate_path(&entry.name);
        if !fake.path(&path).exists() {
            fake.write(&path, "certificate");
        }
    }
    gather_facts(&fake);
    node(name, gather_facts(&fake))
}

#[test]
fn adding_a_third_node_removes_the_two_node_option() {
    let two_node_conf = conf(2, "  two_node: 1\n  wait_for_all: 0\n");
    let plan = plan(&request(vec![
        established_member("pve1", &two_node_conf, &["pve2"]),
        established_member("pve2", &two_node_conf, &["pve1"]),
        fresh("pve3"),
    ]));
    assert_eq!(
        (actions(&plan), plan.incompatible_options.as_slice()),
        (vec![Nothing, Nothing, Join], &["two_node: 1".to_owned()][..])
    );
    let expected = conf(3, "  wait_for_all: 0\n").replace("config_version: 5", "config_version: 6");
    assert_eq!(plan.conf_after, expected);
    assert_eq!(
        lines(&plan)[3..5],
        [
            "batch 1: pve3 joins: 2 of 2 votes, quorum 1, survives 1 failure -> 3 of 3 votes, quorum 2, survives 1 \
             failure, quorate throughout",
            "note: \"two_node: 1\" will be removed from corosync.conf before pve3 is admitted: with more than two \
             nodes, every partition of the cluster would have quorum",
        ]
    );
}

#[test]
fn two_node_option_causes_a_warning() {
    let two_node_conf = conf(2, "  two_node: 1\n");
    let plan = plan(&request(vec![
        established_member("pve1", &two_node_conf, &["pve2"]),
        established_member("pve2", &two_node_conf, &["pve1"]),
    ]));
    assert!(plan.incompatible_options.is_empty() && plan.conf_after == two_node_conf);
    assert!(
        plan.notes[0]
            .starts_with("with \"two_node: 1\", both nodes keep quorum if they lose contact with each other"),
        "{:?}",
        plan.notes
    );
}

#[test]
fn node_joins_while_a_member_is_offline_and_that_member_is_reported() {
    let four_node_conf = conf(4, "");
    let online = ["pve1", "pve2", "pve3"];
    let mut nodes: Vec<DesiredNode> =
        online.iter().map(|name| established_member(name, &four_node_conf, &online)).collect();
    nodes.extend([unreachable_node("pve4"), fresh("pve5")]);
    let plan = plan(&request(nodes.clone()));
    assert_eq!(actions(&plan), [Nothing, Nothing, Nothing, Nothing, Join]);
    assert_eq!(
        (plan.offline_members.as_slice(), plan.forecast[0].quorate_meanwhile),
        (&["pve4".to_owned()][..], true)
    );
    assert!(plan.notes[0].starts_with("the joins change corosync.conf while these members are offline: pve4. A member with the old file cannot \
         rejoin and disrupts the others: run sddc.pve.site as soon"), "{:?}", plan.notes);
    // Admitting a second node in the same batch would cost quorum until it is online.
    nodes.push(fresh("pve6"));
    assert_eq!(super::plan(&request(nodes)).batches, [["pve5"], ["pve6"]]);
}

#[test]
fn returning_member_with_an_outdated_configuration_gets_the_current_one() {
    let (older, newer) = (conf(4, ""), conf(5, ""));
    let online = ["pve1", "pve2", "pve3", "pve5"];
    let mut nodes: Vec<DesiredNode> =
        online.iter().map(|name| established_member(name, &newer, &online)).collect();
    nodes.push(established_member("pve4", &older, &[]));
    let returned = plan(&request(nodes.clone()));
    assert_eq!(
        (actions(&returned), returned.outdated_members.as_slice()),
        (vec![Nothing; 5], &["pve4".to_owned()][..])
    );
    assert_eq!(
        reason(&returned, "pve4"),
        "the node's corosync.conf is outdated (version 6, but the cluster has 7), so corosync does not accept it as a \
         member: it will receive the cluster's corosync.conf and rejoin"
    );
    assert!(returned.has_work() && !returned.has_joins());
    nodes[4].info.as_mut().unwrap().ha.active = true;
    let with_active_ha = plan(&request(nodes));
    assert_eq!((actions(&with_active_ha)[4], with_active_ha.outdated_members.len()), (Refuse, 0));
}

#[test]
fn join_is_refused_if_forming_a_new_membership_would_take_too_long_for_ha() {
    let slow_conf = conf(2, "").replace("token_coefficient: 125", "token_coefficient: 20000");
    let mut nodes = vec![
        established_member("pve1", &slow_conf, &["pve1", "pve2"]),
        established_member("pve2", &slow_conf, &["pve1", "pve2"]),
        fresh("pve3"),
    ];
    let mentions_timeout = |text: &str| text.contains("with 3 nodes, corosync needs 50 s");
    let without_ha = plan(&request(nodes.clone()));
    assert_eq!(actions(&without_ha)[2], Join);
    assert!(without_ha.notes.iter().any(|note| mentions_timeout(note)), "{:?}", without_ha.notes);
    nodes[0].info.as_mut().unwrap().ha.active = true;
    let refused = plan(&request(nodes));
    assert!(
        actions(&refused)[2] == Refuse && mentions_timeout(reason(&refused, "pve3")),
        "{}",
        reason(&refused, "pve3")
    );
}
