//! The decision on plain facts: the quorum gate by its numbers, and each clash by its name.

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

fn newcomer(number: u8) -> Newcomer {
    let node = node(number);
    Newcomer { name: node.name, links: node.links, nodeid: None, votes: None }
}

/// A cluster of so many nodes, so many of them online.
fn standing(nodes: u8, online: u8) -> MembershipState {
    MembershipState {
        nodes: (1..=nodes).map(node).collect(),
        online: (1..=online).map(|number| node(number).name).collect(),
        is_quorate: online > nodes / 2,
        ..MembershipState::default()
    }
}

#[test]
fn a_wave_is_as_large_as_quorum_allows_and_no_larger() {
    // Members, and the most that may be admitted together: 2, 2, 4, 8 in waves.
    for (members, most) in [(1, 2), (2, 1), (3, 2), (4, 3), (5, 4), (8, 7), (16, 15)] {
        for wave in 1..=most + 1 {
            let nodes: Vec<Newcomer> = (members + 1..=members + wave).map(newcomer).collect();
            let decision = decide(&standing(members, members), &nodes);
            assert_eq!(decision.is_ok(), wave <= most, "{wave} nodes beside {members}: {decision:?}");
        }
    }
}

#[test]
fn a_second_node_with_more_than_one_vote_would_never_let_the_first_be_quorate() {
    let heavy = Newcomer { votes: Some(2), ..newcomer(2) };
    assert!(decide(&standing(1, 1), &[heavy]).is_err());
    assert!(decide(&standing(1, 1), &[Newcomer { votes: Some(1), ..newcomer(2) }]).is_ok());
}

#[test]
fn a_member_may_be_off_where_the_votes_of_the_others_suffice() {
    let decision = decide(&standing(4, 3), &[newcomer(5)]).unwrap();
    assert_eq!(decision.absent, ["pve4"]);
    let faults = decide(&standing(3, 2), &[newcomer(4)]).unwrap_err();
    assert_eq!(
        faults,
        [
            "adding 1 votes now would break quorum until the new nodes are up (online: 2 of 3 votes): bring pve3 up first, or \
             admit fewer at a time"
        ]
    );
    let faults = decide(&standing(5, 4), &[newcomer(6), newcomer(7), newcomer(8)]).unwrap_err();
    assert!(faults[0].contains("online: 4 of 5 votes"), "{faults:?}");
}

#[test]
fn nobody_is_admitted_beside_an_admission_that_has_not_ended_or_a_device() {
    let joining = MembershipState { pending: ["pve4".to_owned()].into(), ..standing(4, 3) };
    let faults = decide(&joining, &[newcomer(5)]).unwrap_err();
    assert!(faults[0].starts_with("pve4 listed and never online: finish that join"), "{faults:?}");
    let device = MembershipState { has_qdevice: true, ..standing(3, 3) };
    assert!(decide(&device, &[newcomer(4)]).unwrap_err().join("\n").contains("quorum device"));
}

#[test]
fn a_third_node_ends_two_node_and_nobody_may_come_back_with_it() {
    let with = |options: Options, of: MembershipState| MembershipState { options, ..of };
    let two_node = || Options { two_node: true, ..Options::default() };
    assert_eq!(decide(&with(two_node(), standing(2, 2)), &[newcomer(3)]).unwrap().outgrown, ["two_node"]);
    assert!(decide(&with(two_node(), standing(1, 1)), &[newcomer(2)]).unwrap().outgrown.is_empty());
    let faults = decide(&with(two_node(), standing(4, 3)), &[newcomer(5)]).unwrap_err();
    assert!(faults[0].starts_with("pve4 not online, and would come back with two_node"), "{faults:?}");
    // With either of these and an odd number corosync starts nowhere, and nobody can tell which one is wanted.
    let tie =
        Options { auto_tie_breaker: Some("lowest".into()), last_man_standing: true, ..Options::default() };
    assert!(
        decide(&with(tie.clone(), standing(2, 2)), &[newcomer(3)]).unwrap_err()[0]
            .contains("last_man_standing: 1")
    );
    assert!(decide(&with(Options { wait_for_all: true, ..tie }, standing(2, 2)), &[newcomer(3)]).is_ok());
}

#[test]
fn what_stops_pve_in_corosync_conf_stops_an_admission_before_it() {
    let unread = MembershipState { unparsable: vec!["line 7, \"node{\"".to_owned()], ..standing(3, 3) };
    assert_eq!(decide(&unread, &[newcomer(4)]).unwrap_err(), ["corosync.conf, line 7, \"node{\""]);
}

#[test]
fn a_listed_node_that_is_down_is_pending_with_the_same_addresses_only() {
    let decision = decide(&standing(2, 1), &[newcomer(2)]).unwrap();
    assert_eq!((decision.pending, decision.admit), (vec!["pve2".to_owned()], vec![]));
    let moved = Newcomer { links: BTreeMap::from([(0, "10.88.0.99".to_owned())]), ..newcomer(2) };
    assert!(decide(&standing(2, 1), &[moved]).unwrap_err()[0].contains("an unfinished admission"));
    let other_id = Newcomer { nodeid: Some(7), ..newcomer(2) };
    assert!(decide(&standing(2, 1), &[other_id]).unwrap_err()[0].contains("node id 2, not 7"));
}

#[test]
fn nodes_of_one_wave_must_not_clash_with_each_other() {
    let same_address = Newcomer { name: "other".into(), ..newcomer(4) };
    let faults = decide(&standing(4, 4), &[newcomer(4).clone(), same_address]).unwrap_err().join("\n");
    assert!(faults.contains("address 10.88.0.14 of link 0 of \"other\""), "{faults}");
    let ids = [newcomer(5), newcomer(6)].map(|node| Newcomer { nodeid: Some(9), ..node });
    assert!(
        decide(&standing(4, 4), &ids)
            .unwrap_err()
            .join("\n")
            .contains("node id 9 of \"pve6\" is taken by \"pve5\"")
    );
}

#[test]
fn one_address_in_two_writings_is_one_address() {
    let mut listed = standing(1, 1);
    listed.nodes[0].links.insert(0, "fd00::11".into());
    let same = Newcomer { links: BTreeMap::from([(0, "fd00:0:0::11".to_owned())]), ..newcomer(2) };
    assert!(decide(&listed, &[same]).unwrap_err().join("\n").contains("is that of link 0 of \"pve1\""));
}

/// Somebody else changes the list while it is waited for: a joiner with an older one hangs.
#[test]
fn what_is_sealed_is_the_list_that_every_corosync_runs_with() {
    let text = fake::golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let member = fake::Fake::member("pve1", "10.88.0.11", &text);
    let mut looks = 0;
    member.on(move |machine, cmd| {
        looks += u32::from(cmd.program == "corosync-cmapctl");
        if cmd.program == "corosync-cmapctl" && looks == 1 {
            let newer =
                machine.read("/etc/pve/corosync.conf").replace("config_version: 3", "config_version: 4");
            machine.write("/etc/pve/corosync.conf", &newer);
            machine.write("/etc/corosync/corosync.conf", &newer);
        }
        None
    });
    let joiner = fake::Fake::standalone("pve3", "10.88.0.13");
    let asked = crate::credential::seal::request(&joiner.node(), "pve3").unwrap();
    let sealed = sealed_material(&member.node(), "pve3", &asked.public_key).unwrap();
    let opened = JoinData::open(&joiner.node(), "pve3", &sealed).unwrap();
    assert_eq!(opened.config_version, 4);
}

#[test]
fn a_write_that_pmxcfs_refuses_is_tried_again_for_a_while_and_no_other() {
    use nix::errno::Errno;
    for (errno, until, is_written, seconds) in
        [(Errno::EACCES, 5, true, 5), (Errno::EACCES, 99, false, 20), (Errno::EIO, 5, false, 0)]
    {
        let fake = fake::Fake::standalone("pve1", "10.88.0.11");
        let now = || fake.machine().clock.as_secs();
        let written = turn::once_settled(&fake.node(), || match now() < until {
            true => Err(anyhow::Error::new(std::io::Error::from(errno)).context("the token can't be spent")),
            false => Ok(()),
        });
        assert_eq!((written.is_ok(), now()), (is_written, seconds), "{errno}");
    }
}
