//! Unit tests for the admission decision: the quorum limits and each kind of conflict between nodes.

use formats::votequorum::Options;

use super::*;
use crate::credential::seal::JoinData;

fn node(number: u8) -> ConfNode {
    ConfNode {
        name: format!("pve{number}"),
        nodeid: u32::from(number),
        votes: 1,
        links: BTreeMap::from([(0, format!("10.88.0.{}", 10 + number))]),
    }
}

fn new_node(number: u8) -> NewNode {
    let node = node(number);
    NewNode { name: node.name, links: node.links, nodeid: None, votes: None }
}

/// Returns a cluster of `nodes` nodes, of which the first `online` are online.
fn cluster(nodes: u8, online: u8) -> MembershipState {
    MembershipState {
        nodes: (1..=nodes).map(node).collect(),
        online: (1..=online).map(|number| node(number).name).collect(),
        is_quorate: online > nodes / 2,
        ..MembershipState::default()
    }
}

#[test]
fn batch_size_is_limited_to_what_quorum_allows() {
    // Each pair is the number of members and the largest batch that they can admit.
    for (members, max_batch) in [(1, 2), (2, 1), (3, 2), (4, 3), (5, 4), (8, 7), (16, 15)] {
        for batch in 1..=max_batch + 1 {
            let nodes: Vec<NewNode> = (members + 1..=members + batch).map(new_node).collect();
            let decision = decide(&cluster(members, members), &nodes);
            assert_eq!(
                decision.is_ok(),
                batch <= max_batch,
                "{batch} nodes added to {members}: {decision:?}"
            );
        }
    }
}

#[test]
fn a_second_node_with_more_than_one_vote_is_refused() {
    let two_vote_node = NewNode { votes: Some(2), ..new_node(2) };
    assert!(decide(&cluster(1, 1), &[two_vote_node]).is_err());
    assert!(decide(&cluster(1, 1), &[NewNode { votes: Some(1), ..new_node(2) }]).is_ok());
}

#[test]
fn a_member_may_be_offline_if_the_others_have_enough_votes() {
    let decision = decide(&cluster(4, 3), &[new_node(5)]).unwrap();
    assert_eq!(decision.offline_members, ["pve4"]);
    let problems = decide(&cluster(3, 2), &[new_node(4)]).unwrap_err();
    assert_eq!(
        problems,
        [
            "adding 1 vote(s) now would break quorum until the new nodes are online (currently online: 2 of 3 votes): \
             bring pve3 online first, or admit fewer nodes at a time; if an offline member is running, run \
             sddc.pve.recover"
        ]
    );
    let problems = decide(&cluster(5, 4), &[new_node(6), new_node(7), new_node(8)]).unwrap_err();
    assert!(problems[0].contains("online: 4 of 5 votes"), "{problems:?}");
}

#[test]
fn admission_is_refused_with_an_unfinished_admission_or_a_quorum_device() {
    let joining = MembershipState { pending: ["pve4".to_owned()].into(), ..cluster(4, 3) };
    let problems = decide(&joining, &[new_node(5)]).unwrap_err();
    assert!(
        problems[0].starts_with(
            "the join of pve4 is unfinished (admitted, but never online). If another node is admitted"
        ),
        "{problems:?}"
    );
    let with_qdevice = MembershipState { has_qdevice: true, ..cluster(3, 3) };
    assert!(decide(&with_qdevice, &[new_node(4)]).unwrap_err().join("\n").contains("quorum device"));
}

#[test]
fn two_node_is_removed_for_a_third_node_unless_a_member_is_offline() {
    let with_options =
        |options: Options, membership: MembershipState| MembershipState { options, ..membership };
    let two_node = || Options { two_node: true, ..Options::default() };
    assert_eq!(
        decide(&with_options(two_node(), cluster(2, 2)), &[new_node(3)]).unwrap().incompatible_options,
        ["two_node"]
    );
    assert!(
        decide(&with_options(two_node(), cluster(1, 1)), &[new_node(2)])
            .unwrap()
            .incompatible_options
            .is_empty()
    );
    let problems = decide(&with_options(two_node(), cluster(4, 3)), &[new_node(5)]).unwrap_err();
    assert!(problems[0].starts_with("pve4 would come back online with two_node"), "{problems:?}");
    // With these two options and an odd number of nodes, corosync does not start on any node, and there is no way to
    // tell which option the administrator wants to keep.
    let tie_breaker =
        Options { auto_tie_breaker: Some("lowest".into()), last_man_standing: true, ..Options::default() };
    assert!(
        decide(&with_options(tie_breaker.clone(), cluster(2, 2)), &[new_node(3)]).unwrap_err()[0]
            .contains("last_man_standing: 1")
    );
    assert!(
        decide(&with_options(Options { wait_for_all: true, ..tie_breaker }, cluster(2, 2)), &[new_node(3)])
            .is_ok()
    );
}

#[test]
fn admission_is_refused_if_proxmox_ve_cannot_parse_corosync_conf() {
    let membership = MembershipState { unparsable: vec!["line 7, \"node{\"".to_owned()], ..cluster(3, 3) };
    assert_eq!(decide(&membership, &[new_node(4)]).unwrap_err(), ["corosync.conf, line 7, \"node{\""]);
}

#[test]
fn a_configured_offline_node_is_pending_only_if_its_addresses_and_id_match() {
    let decision = decide(&cluster(2, 1), &[new_node(2)]).unwrap();
    assert_eq!((decision.pending, decision.to_admit), (vec!["pve2".to_owned()], vec![]));
    let other_address = NewNode { links: BTreeMap::from([(0, "10.88.0.99".to_owned())]), ..new_node(2) };
    assert!(decide(&cluster(2, 1), &[other_address]).unwrap_err()[0].contains("an unfinished admission"));
    let other_id = NewNode { nodeid: Some(7), ..new_node(2) };
    assert!(decide(&cluster(2, 1), &[other_id]).unwrap_err()[0].contains("node ID 2, not 7"));
}

#[test]
fn nodes_in_one_batch_must_not_conflict_with_each_other() {
    let same_address = NewNode { name: "other".into(), ..new_node(4) };
    let problems = decide(&cluster(4, 4), &[new_node(4).clone(), same_address]).unwrap_err().join("\n");
    assert!(problems.contains("address 10.88.0.14 of link 0 of \"other\""), "{problems}");
    let same_id_nodes = [new_node(5), new_node(6)].map(|node| NewNode { nodeid: Some(9), ..node });
    assert!(
        decide(&cluster(4, 4), &same_id_nodes)
            .unwrap_err()
            .join("\n")
            .contains("node ID 9 of \"pve6\" is taken by \"pve5\"")
    );
}

#[test]
fn different_spellings_of_an_address_count_as_the_same_address() {
    let mut membership = cluster(1, 1);
    membership.nodes[0].links.insert(0, "fd00::11".into());
    let duplicate = NewNode { links: BTreeMap::from([(0, "fd00:0:0::11".to_owned())]), ..new_node(2) };
    assert!(
        decide(&membership, &[duplicate])
            .unwrap_err()
            .join("\n")
            .contains("is already used by link 0 of \"pve1\"")
    );
}

/// Another process changes the node list during the wait. A joining node with the older list would hang.
#[test]
fn join_data_contains_the_node_list_that_every_member_has_loaded() {
    let text = fake::golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let member = fake::Fake::member("pve1", "10.88.0.11", &text);
    let mut polls = 0;
    member.on(move |machine, cmd| {
        polls += u32::from(cmd.program == "corosync-cmapctl");
        if cmd.program == "corosync-cmapctl" && polls == 1 {
            let newer =
                machine.read("/etc/pve/corosync.conf").replace("config_version: 3", "config_version: 4");
            machine.write("/etc/pve/corosync.conf", &newer);
            machine.write("/etc/corosync/corosync.conf", &newer);
        }
        None
    });
    let joining_node = fake::Fake::standalone("pve3", "10.88.0.13");
    let join_request = crate::credential::seal::request(&joining_node.node(), "pve3").unwrap();
    let encrypted = encrypted_join_data(&member.node(), "pve3", &join_request.public_key).unwrap();
    let decrypted = JoinData::open(&joining_node.node(), "pve3", &encrypted).unwrap();
    assert_eq!(decrypted.config_version, 4);
}

#[test]
fn only_writes_that_pmxcfs_refuses_are_retried_and_only_for_a_limited_time() {
    use nix::errno::Errno;
    for (errno, fails_until, succeeds, expected_seconds) in
        [(Errno::EACCES, 5, true, 5), (Errno::EACCES, 99, false, 20), (Errno::EIO, 5, false, 0)]
    {
        let fake = fake::Fake::standalone("pve1", "10.88.0.11");
        let elapsed_seconds = || fake.machine().clock.as_secs();
        let result = join_lock::retry_until_quorate(&fake.node(), || {
            if elapsed_seconds() < fails_until {
                Err(anyhow::Error::new(std::io::Error::from(errno)).context("cannot consume the token"))
            } else {
                Ok(())
            }
        });
        assert_eq!((result.is_ok(), elapsed_seconds()), (succeeds, expected_seconds), "{errno}");
    }
}

#[test]
fn a_cluster_does_not_grow_beyond_the_limit() {
    assert!(decide(&cluster(127, 127), &[new_node(128)]).is_ok());
    let problems = decide(&cluster(128, 128), &[new_node(129)]).unwrap_err().concat();
    assert!(problems.contains("129 nodes, but at most 128 are supported"), "{problems}");
}
