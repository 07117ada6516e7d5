//! Tests the validation of a node's facts and join data. The tests for `pve_cluster_join` cover complete joins.

use fake::{Fake, golden};
use formats::facts::{Address, ClusterState, NodeFacts, PveVersion};

use super::*;
use crate::credential::seal::{AuthKey, JoinData};

fn facts() -> NodeFacts {
    NodeFacts {
        node: "pve2".into(),
        version: Some(PveVersion { manager: "9.1.10".into(), major: 9, ..PveVersion::default() }),
        state: ClusterState::Standalone,
        addresses: vec![Address {
            interface: "vmbr0".into(),
            address: "10.88.0.12".into(),
            prefix: 24,
            mtu: None,
        }],
        name_addresses: vec!["10.88.0.12".into()],
        pmxcfs: formats::facts::Pmxcfs { mounted: true, ..Default::default() },
        ..NodeFacts::default()
    }
}

fn link(number: u8, address: &str) -> LinkAddress {
    LinkAddress { number, address: address.into(), priority: None }
}

#[test]
fn healthy_node_may_join_and_every_problem_is_reported() {
    let links = [link(0, "10.88.0.12")];
    assert_eq!(check::node_problems(&facts(), &links, false), Vec::<String>::new());
    let mut broken = facts();
    broken.version = None;
    broken.name_addresses = vec!["127.0.1.1".into(), "10.88.0.12".into()];
    broken.guests = vec![formats::facts::Guest { vmid: 100, kind: "qemu".into() }];
    let problems = check::node_problems(&broken, &[link(0, "10.88.0.12"), link(0, "10.88.0.13")], false);
    let text = problems.join("\n");
    for reason in [
        "not installed",
        "guests (100)",
        "127.0.1.1",
        "not configured on any interface",
        "link 0 is specified twice",
    ] {
        assert!(text.contains(reason), "expected {reason} in {text}");
    }
    assert!(!check::node_problems(&broken, &links, true).join("\n").contains("guests"));
}

#[test]
fn join_data_must_match_the_cluster_and_list_the_node_with_its_links() {
    let fake = Fake::standalone("pve2", "10.88.0.12");
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let join_data = |name: &str| {
        let key = AuthKey::new(vec![7; 256]).unwrap();
        JoinData::new(&fake.node(), "oracle", name, &conf, 3, key)
    };
    let links = [link(0, "10.88.0.12")];
    assert!(check::validate_join_data(&join_data("pve2"), "oracle", &links).is_ok());
    let error_of = |join_data: &JoinData, cluster: &str, links: &[LinkAddress]| {
        check::validate_join_data(join_data, cluster, links).unwrap_err().to_string()
    };
    assert!(error_of(&join_data("pve2"), "prod", &links).contains("is for cluster \"oracle\", not \"prod\""));
    assert!(error_of(&join_data("pve9"), "oracle", &links).contains("does not list node \"pve9\""));
    let other_links = [link(0, "10.88.0.12"), link(1, "10.89.0.12")];
    assert!(error_of(&join_data("pve2"), "oracle", &other_links).contains("lists this node with links"));
}

#[test]
fn password_is_serialised_for_the_unit_but_hidden_from_debug_output() {
    let method = JoinMethod::Api {
        credential: None,
        secret: ApiSecret::Password,
        peer: "10.88.0.11".parse().unwrap(),
        fingerprint: Fingerprint([7; 32]),
        password: "Very-Secret-9!".into(),
        nodeid: None,
        votes: None,
    };
    assert!(!format!("{method:?}").contains("Very-Secret"));
    let text = serde_json::to_string(&method).unwrap();
    assert!(text.contains("Very-Secret-9!"));
    let JoinMethod::Api { password, .. } = serde_json::from_str(&text).unwrap() else { panic!() };
    assert_eq!(secrecy::ExposeSecret::expose_secret(&password), "Very-Secret-9!");
}
