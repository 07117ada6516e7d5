//! Tests parsing, rendering and editing of corosync.conf against recorded and synthetic files.

use fake::golden;
use proptest::prelude::*;

use super::*;

fn conf(case: &str) -> (String, CorosyncConf) {
    let text = golden::file_in(case);
    let parsed = CorosyncConf::parse(&text).unwrap();
    (text, parsed)
}

#[test]
fn rendering_reproduces_proxmox_ve_files_byte_for_byte() {
    for case in [
        "05-single-node/files/corosync-conf-pve",
        "12-three-nodes/pve1-files/corosync-conf-pve",
        "30-dual-link/02-conf",
        "30-dual-link/10-conf",
        "03-create-errors/link1-dup-address--after-conf",
    ] {
        let (text, parsed) = conf(case);
        assert!(text.starts_with("logging {\n") && text.ends_with("}\n\n"), "{case}");
        assert_eq!(parsed.render(), text, "{case}");
    }
}

#[test]
fn nodes_votes_and_link_priorities_are_parsed() {
    let (_, parsed) = conf("30-dual-link/10-conf");
    assert_eq!(parsed.cluster_name(), Some("oracle"));
    assert_eq!(parsed.config_version(), Some(3));
    let node = parsed.node("pve3").unwrap();
    assert_eq!((node.nodeid, node.votes), (7, 2));
    assert_eq!(node.links, BTreeMap::from([(0, "10.88.0.13".into()), (1, "10.89.0.13".into())]));
    assert_eq!(parsed.nodes().iter().map(|node| node.nodeid).collect::<Vec<_>>(), [1, 2, 7]);
    assert_eq!(
        parsed.links(),
        [ConfLink { number: 0, priority: Some(20) }, ConfLink { number: 1, priority: Some(10) }]
    );
    assert_eq!((parsed.expected_votes(), parsed.free_nodeid()), (4, 3));
    assert!(parsed.problems().is_empty(), "{:?}", parsed.problems());
}

#[test]
fn new_configuration_matches_pvecm_create() {
    let (text, _) = conf("30-dual-link/02-conf");
    let link = |number: u8, address: &str, priority| LinkAddress {
        number,
        address: address.to_owned(),
        priority: Some(priority),
    };
    let conf = CorosyncConf::create(&NewCluster {
        cluster_name: "oracle".to_owned(),
        node: "pve1".to_owned(),
        nodeid: 1,
        votes: 1,
        links: vec![link(0, "10.88.0.11", 20), link(1, "10.89.0.11", 10)],
        token_coefficient: Some(125),
    });
    assert_eq!(conf.render(), text);
}

#[test]
fn adding_nodes_matches_proxmox_ve_and_increments_the_version() {
    let (_, mut growing) = conf("05-single-node/files/corosync-conf-pve");
    let (expected, _) = conf("12-three-nodes/pve1-files/corosync-conf-pve");
    for (name, address) in [("pve2", "10.88.0.12"), ("pve3", "10.88.0.13")] {
        let nodeid = growing.free_nodeid();
        growing.upsert_node(&ConfNode {
            name: name.to_owned(),
            nodeid,
            votes: 1,
            links: BTreeMap::from([(0, address.to_owned())]),
        });
        growing.increment_version();
    }
    assert_eq!(growing.render(), expected);
    assert!(growing.remove_node("pve3") && !growing.remove_node("pve3"));
    assert_eq!(growing.nodes().len(), 2);
}

#[test]
fn unknown_settings_are_preserved() {
    let text = "logging {\n  debug: off\n  logger_subsys {\n    subsys: KNET\n  }\n}\n\nnodelist {\n  node {\n    \
                name: a\n    nodeid: 1\n    ring0_addr: 10.0.0.1\n    site: east\n  }\n}\n\nquorum {\n  device {\n    \
                model: net\n    net {\n      host: 10.0.0.9\n    }\n  }\n  provider: corosync_votequorum\n}\n\n";
    let mut parsed = CorosyncConf::parse(text).unwrap();
    assert_eq!(parsed.render(), text);
    assert!(parsed.has_qdevice());
    let node = parsed.node("a").unwrap();
    parsed.upsert_node(&ConfNode { votes: 3, ..node });
    assert!(parsed.render().contains("    ring0_addr: 10.0.0.1\n    site: east\n"));
    assert_eq!(parsed.node("a").unwrap().votes, 3);
}

#[test]
fn quorum_device_is_added_as_by_pvecm_and_removed_completely() {
    let (text, mut conf) = conf("12-three-nodes/pve1-files/corosync-conf-pve");
    conf.set_qdevice("10.88.0.30");
    let device = "quorum {\n  device {\n    model: net\n    net {\n      algorithm: ffsplit\n      host: 10.88.0.30\n      \
                  tls: on\n    }\n    votes: 1\n  }\n  provider: corosync_votequorum\n}\n";
    assert!(conf.render().contains(device), "{}", conf.render());
    assert_eq!((conf.qdevice_host(), conf.qdevice_votes()), (Some("10.88.0.30"), 1));
    assert!(conf.problems().is_empty());
    assert!(conf.remove_qdevice() && !conf.remove_qdevice());
    assert_eq!((conf.render(), conf.qdevice_votes()), (text, 0));
}

#[test]
fn syntax_errors_are_reported_with_their_line_number() {
    let error = |text: &str| CorosyncConf::parse(text).unwrap_err().to_string();
    assert_eq!(error("garbage\n"), "corosync.conf, line 1: missing ':' after key \"garbage\"");
    assert_eq!(error("totem {\n  version: 2\n"), "corosync.conf, line 2: section \"totem\" is not closed");
    assert_eq!(error("}\n"), "corosync.conf, line 1: '}' has no matching '{'");
    assert_eq!(
        error("totem {\n}\ntotem {\n}\n"),
        "corosync.conf, line 4: section \"totem\" is defined twice"
    );
    assert_eq!(error("totem {\nversion:\n}\n"), "corosync.conf, line 2: no value for \"version\"");
}

#[test]
fn configurations_that_corosync_rejects_are_reported() {
    let problems = |text: &str| CorosyncConf::parse(text).unwrap().problems();
    let (text, parsed) = conf("12-three-nodes/pve1-files/corosync-conf-pve");
    assert!(parsed.problems().is_empty());
    assert_eq!(
        problems(&text.replace("nodeid: 2", "nodeid: 1")),
        ["nodes \"pve1\" and \"pve2\" both have node ID 1"]
    );
    assert_eq!(
        problems(&text.replace("  config_version: 3\n", "")),
        ["totem.config_version is missing or is not a number"]
    );
    assert_eq!(
        problems(&text.replacen("    ring0_addr: 10.88.0.12\n", "", 1)),
        ["node \"pve2\" has no address on link 0"]
    );
    let (_, duplicate) = conf("03-create-errors/link1-dup-address--after-conf");
    assert_eq!(
        duplicate.problems(),
        ["address 10.88.0.13 of node \"pve3\" on link 1 is already used by \"pve3\""]
    );
    assert_eq!(
        problems(""),
        ["the totem section is missing", "the node list is empty", "no link is configured"]
    );
}

/// corosync runs with each of these files, but `parse_conf` in PVE/Corosync.pm fails on them.
#[test]
fn lines_that_proxmox_ve_cannot_parse_are_reported_with_a_fix() {
    let (text, _) = conf("12-three-nodes/pve1-files/corosync-conf-pve");
    let problems =
        |from: &str, to: &str| CorosyncConf::parse(&text.replacen(from, to, 1)).unwrap().problems();
    let describe = |line: &str, content: &str, fix: &str| {
        vec![format!(
            "line {line}, \"{content}\": corosync accepts this, but the Proxmox VE tools cannot parse it: write \
             {fix} instead"
        )]
    };
    let address = "ring0_addr: 10.88.0.11";
    assert_eq!(
        problems(address, "ring0_addr:10.88.0.11"),
        describe("11", "ring0_addr:10.88.0.11", "\"ring0_addr: 10.88.0.11\"")
    );
    assert_eq!(
        problems(address, "ring0_addr : 10.88.0.11"),
        describe("11", "ring0_addr : 10.88.0.11", "\"ring0_addr: 10.88.0.11\"")
    );
    assert_eq!(problems("node {", "node{"), describe("7", "node{", "\"node {\""));
    assert_eq!(
        problems("oracle", "Home Lab"),
        describe("32", "cluster_name: Home Lab", "a value without spaces")
    );
    let repeated_section =
        "  logger_subsys {\n    subsys: KNET\n  }\n  logger_subsys {\n    subsys: QUORUM\n  }\n}\n";
    assert_eq!(
        problems("}\n", repeated_section),
        describe("9", "logger_subsys", "only one section with that name")
    );
    // Proxmox VE can parse the following variations.
    for (from, to) in [
        ("  interface {\n    linknumber: 0", "  interface {\n    bindnetaddr: 10.88.0.0\n    ringnumber: 0"),
        ("    name: pve1\n", ""),
        ("debug: off", "debug: off # not now"),
        ("\n", "\r\n"),
        ("to_syslog: yes", "\tto_syslog:\t  yes"),
        ("quorum {", "service {\n}\n\nquorum {"),
    ] {
        assert!(problems(from, to).is_empty(), "{to:?}: {:?}", problems(from, to));
    }
}

#[test]
fn text_that_proxmox_ve_cannot_parse_is_preserved_verbatim() {
    let text = "totem {\n  version:2\n}\n";
    let parsed = CorosyncConf::parse(text).unwrap();
    assert_eq!(
        (parsed.render_or_original().as_str(), parsed.render().as_str()),
        (text, "totem {\n  version: 2\n}\n\n")
    );
    let spaced = CorosyncConf::parse("totem {\n\n version:   2\n}\n").unwrap();
    assert_eq!(spaced.render_or_original(), spaced.render());
}

#[test]
fn incompatible_quorum_options_can_be_removed_and_restored() {
    let (text, _) = conf("12-three-nodes/pve1-files/corosync-conf-pve");
    let quorum =
        "quorum {\n  expected_votes: 1\n  provider: corosync_votequorum\n  two_node: 1\n  wait_for_all: 0\n}";
    let handwritten = text.replace("quorum {\n  provider: corosync_votequorum\n}", quorum);
    let mut grown = CorosyncConf::parse(&handwritten).unwrap();
    assert_eq!(
        grown.problems(),
        [
            "the quorum section has \"two_node: 1\" with 3 nodes: partitions that cannot reach each other would each \
             have quorum: remove that line",
            "the quorum section has \"expected_votes: 1\" with 3 nodes: partitions that cannot reach each other \
             would each have quorum: remove that line",
        ]
    );
    let lines = grown.remove_incompatible_options();
    assert_eq!(lines, ["two_node: 1", "expected_votes: 1"]);
    assert_eq!((grown.problems(), grown.remove_incompatible_options()), (vec![], vec![]));
    assert!(grown.render().contains("provider: corosync_votequorum\n  wait_for_all: 0\n}"));
    grown.restore_quorum_options(&lines);
    assert_eq!(grown.render(), handwritten);
    grown.remove_node("pve3");
    assert_eq!((grown.problems(), grown.remove_incompatible_options()), (vec![], vec![]));
}

#[test]
fn quorum_device_defaults_to_one_vote_less_than_the_node_count() {
    let (text, _) = conf("12-three-nodes/pve1-files/corosync-conf-pve");
    let device = "quorum {\n  device {\n    model: net\n  }";
    let parsed = CorosyncConf::parse(&text.replace("quorum {", device)).unwrap();
    assert_eq!((parsed.qdevice_votes(), parsed.problems()), (2, vec![]));
}

fn section(depth: u32) -> BoxedStrategy<Section> {
    let value = "[a-zA-Z0-9._:-]{1,12}".prop_map(Entry::Value);
    let leaf = proptest::collection::btree_map("[a-z_]{1,10}", value.clone(), 0..5)
        .prop_map(|entries| Section { entries })
        .boxed();
    if depth == 0 {
        return leaf;
    }
    let children = proptest::collection::vec(section(depth - 1), 1..2).prop_map(Entry::Sections);
    proptest::collection::btree_map("[a-z_]{1,10}", prop_oneof![value, children], 0..5)
        .prop_map(|entries| Section { entries })
        .boxed()
}

proptest! {
    #[test]
    fn every_document_round_trips(root in section(3)) {
        let conf = CorosyncConf { root, ..CorosyncConf::default() };
        prop_assert_eq!(CorosyncConf::parse(&conf.render()).unwrap(), conf);
    }

    #[test]
    fn parser_never_panics(text in "[a-z:{}# \n]{0,200}") {
        let _ = CorosyncConf::parse(&text);
    }
}
