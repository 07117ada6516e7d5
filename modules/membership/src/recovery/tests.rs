//! Each stuck state as its facts show it, after the golden files where there are some.

use fake::{Fake, golden};
use formats::corosync_conf::{ConfNode, CorosyncConf};
use formats::facts::{Quorum, UnfinishedOperation};
use observe::gather::gather;

use super::*;

const THREE: &str = "12-three-nodes/pve1-files/corosync-conf-pve";

fn conf(version: u64, names: &[&str]) -> String {
    let mut conf = CorosyncConf::parse(&golden::file_in(THREE)).unwrap();
    for listed in conf.nodes() {
        conf.remove_node(&listed.name);
    }
    for (index, name) in names.iter().enumerate() {
        let links = [(0, format!("10.88.0.1{}", &name[3..]))].into();
        conf.put_node(&ConfNode { name: (*name).to_owned(), nodeid: index as u32 + 1, votes: 1, links });
    }
    while conf.config_version() < Some(version) {
        conf.increase_version();
    }
    conf.render()
}

/// A member that sees these others.
fn member(name: &str, text: &str, online: &[&str]) -> NodeFacts {
    let fake = Fake::member(name, &format!("10.88.0.1{}", &name[3..]), text);
    fake.machine().online = Some(online.iter().map(|name| (*name).to_owned()).collect());
    gather(&fake.node(), std::time::Duration::from_secs(1))
}

fn fresh(name: &str) -> NodeFacts {
    let fake = Fake::standalone(name, &format!("10.88.0.1{}", &name[3..]));
    gather(&fake.node(), std::time::Duration::from_secs(1))
}

fn found(facts: Vec<NodeFacts>, silent: &[&str]) -> Vec<(&'static str, String, Action)> {
    let picture = picture(facts, silent);
    picture.diagnoses.into_iter().map(|found| (&*found.id.leak(), found.node, found.action)).collect()
}

fn picture(facts: Vec<NodeFacts>, silent: &[&str]) -> Picture {
    let known = facts.into_iter().map(|facts| DesiredNode {
        name: facts.node.clone(),
        info: Some(Box::new(facts)),
        ..DesiredNode::default()
    });
    let silent = silent.iter().map(|name| DesiredNode { name: (*name).to_owned(), ..DesiredNode::default() });
    diagnose("oracle", &known.chain(silent).collect::<Vec<_>>())
}

fn is(id: &'static str, node: &str, action: Action) -> (&'static str, String, Action) {
    (id, node.to_owned(), action)
}

#[test]
fn a_healthy_cluster_and_fresh_nodes_have_nothing() {
    let text = golden::file_in(THREE);
    let all = ["pve1", "pve2", "pve3"];
    assert!(found(all.iter().map(|name| member(name, &text, &all)).collect(), &[]).is_empty());
    assert!(found(vec![fresh("pve1"), fresh("pve2")], &[]).is_empty());
}

/// 14-one-down, 17-delnode, 19-rejoin-same-name.
#[test]
fn one_down_one_removed_one_installed_again() {
    let text = golden::file_in(THREE);
    let two = ["pve1", "pve2"];
    let here = || two.iter().map(|name| member(name, &text, &two)).collect::<Vec<_>>();
    assert_eq!(found(here(), &["pve3"]), [is("unreachable", "pve3", Action::Person)]);
    assert_eq!(found(here(), &[]), [is("unknown-node", "pve3", Action::Person)]);
    let mut reinstalled = here();
    reinstalled.push(fresh("pve3"));
    assert_eq!(found(reinstalled, &[]), [is("half-member", "pve3", Action::Withdraw)]);
    // Whose join may be under way is nobody's to take off the list.
    let mut joining = here();
    joining.push(NodeFacts { operation: Some(UnfinishedOperation::default()), ..fresh("pve3") });
    assert_eq!(found(joining, &[]), [is("unfinished-operation", "pve3", Action::Settle)]);
    // While high availability is active nothing is undone that costs a member its quorum.
    let pair = conf(2, &["pve1", "pve3"]);
    let mut first = member("pve1", &pair, &["pve1", "pve3"]);
    first.ha.active = true;
    let operation = UnfinishedOperation { kind: "join".to_owned(), ..UnfinishedOperation::default() };
    let joining = NodeFacts { operation: Some(operation), ..fresh("pve3") };
    assert_eq!(found(vec![first, joining], &[]), [is("unfinished-operation", "pve3", Action::Person)]);
    let mut placed = here();
    let starting = Fake::standalone("pve3", "10.88.0.13");
    starting.write("/etc/corosync/authkey", "key");
    placed.push(gather(&starting.node(), std::time::Duration::from_secs(1)));
    let of_placed = found(placed, &[]);
    assert!(of_placed.contains(&is("half-member", "pve3", Action::Person)), "{of_placed:?}");
    let newer = conf(11, &two);
    let mut removed: Vec<NodeFacts> = two.iter().map(|name| member(name, &newer, &two)).collect();
    removed.push(member("pve3", &text, &[]));
    assert_eq!(found(removed, &[]), [is("removed", "pve3", Action::Person)]);
}

/// 22-concurrent-join: pve4 was given config version 3, the cluster has 4.
#[test]
fn a_join_that_hangs_with_an_older_configuration_gets_the_clusters() {
    let (newest, older) = (conf(4, &["pve1", "pve2", "pve3", "pve4"]), conf(3, &["pve1", "pve2", "pve4"]));
    let three = ["pve1", "pve2", "pve3"];
    let mut facts: Vec<NodeFacts> = three.iter().map(|name| member(name, &newest, &three)).collect();
    let mut stuck = member("pve4", &older, &[]);
    facts.push(stuck.clone());
    let picture = picture(facts.clone(), &[]);
    assert_eq!(picture.nodes(Action::Adopt), ["pve4"]);
    assert_eq!((picture.diagnoses.len(), picture.newest.as_deref()), (1, Some(newest.as_str())));
    stuck.ha.active = true;
    facts[3] = stuck;
    assert_eq!(found(facts, &[]), [is("older-configuration", "pve4", Action::Person)]);
}

/// A member that was told to read the file while the ring changed.
#[test]
fn a_corosync_that_did_not_read_the_file_is_to_read_it_again() {
    let text = golden::file_in(THREE);
    let all = ["pve1", "pve2", "pve3"];
    let mut facts: Vec<NodeFacts> = all.iter().map(|name| member(name, &text, &all)).collect();
    for of in &mut facts {
        of.cluster.as_mut().unwrap().nodes[1].config_version = Some(2);
    }
    assert_eq!(found(facts, &[]), [is("not-reloaded", "pve2", Action::Reload)]);
}

/// 15-no-quorum: what is newest is certain only when all were asked.
#[test]
fn without_quorum_the_newest_configuration_counts_only_when_no_node_is_silent() {
    let (newest, older) = (conf(12, &["pve1", "pve2", "pve3"]), conf(11, &["pve1", "pve2", "pve3"]));
    let facts = || vec![member("pve1", &newest, &[]), member("pve2", &older, &[])];
    let partly = picture(facts(), &["pve3"]);
    assert_eq!((partly.newest, partly.diagnoses.len()), (None, 3));
    let text = &partly.diagnoses[0];
    assert_eq!((text.id.as_str(), text.action), ("no-quorum", Action::Person));
    let commands = "sddc.pve.recover -e pve_recover=apply -e pve_gone=pve2,pve3";
    assert!(text.hint.ends_with(commands), "{text:?}");
    assert_eq!(partly.diagnoses[2].action, Action::Person);
    let mut all = facts();
    all.push(member("pve3", &older, &[]));
    let all = picture(all, &[]);
    assert_eq!(all.nodes(Action::Adopt), ["pve2", "pve3"]);
}

/// A network that is cut: nobody may be given anything.
#[test]
fn a_partition_is_reported_and_left_to_a_person() {
    let text = golden::file_in(THREE);
    let facts =
        [member("pve1", &text, &["pve2"]), member("pve2", &text, &["pve1"]), member("pve3", &text, &[])];
    let mut cut = facts[2].clone();
    cut.links[0].peers.iter_mut().for_each(|peer| peer.connected = false);
    assert_eq!(
        found(vec![facts[0].clone(), facts[1].clone(), cut], &[]),
        [is("cut-off", "pve3", Action::Person)]
    );
    let mut other = facts[2].clone();
    other.state = ClusterState::Member;
    let two = picture(vec![facts[0].clone(), facts[1].clone(), other], &[]);
    assert_eq!(two.diagnoses[0].id, "two-quorate-parts");
}

/// 03-create-errors/link0-not-local, 07-add-errors/nodeid-taken, 30-dual-link/07, 40-pmxcfs.
#[test]
fn what_pve_accepts_and_then_breaks_is_named() {
    let text = golden::file_in(THREE);
    let all = ["pve1", "pve2", "pve3"];
    let one = |change: &dyn Fn(&mut NodeFacts)| {
        let mut facts: Vec<NodeFacts> = all.iter().map(|name| member(name, &text, &all)).collect();
        change(&mut facts[0]);
        found(facts, &[])
    };
    let strange = one(&|facts| facts.addresses[0].address = "10.88.0.77".into());
    assert_eq!(strange, [is("address-not-local", "pve1", Action::Person)]);
    let incomplete = one(&|facts| facts.fingerprint = None);
    assert_eq!(incomplete, [is("incomplete-member", "pve1", Action::Repair)]);
    let garbage = one(&|facts| {
        facts.cluster_problem = Some("cannot read \"/etc/pve/corosync.conf\": line 1".into());
    });
    assert_eq!(garbage, [is("broken-configuration", "pve1", Action::Person)]);
    let down = one(&|facts| facts.services.get_mut("pveproxy").unwrap().active = "failed".into());
    assert_eq!(down, [is("service-down", "pve1", Action::Start)]);
    let unended =
        one(&|facts| facts.operation = Some(UnfinishedOperation { kind: "admit".into(), ..Default::default() }));
    assert_eq!(unended, [is("unfinished-operation", "pve1", Action::Settle)]);
    let foreign = one(&|facts| facts.cluster.as_mut().unwrap().name = "prod".into());
    assert!(foreign.contains(&is("other-cluster", "pve1", Action::Person)), "{foreign:?}");
    let twice = one(&|facts| {
        let conf = facts.cluster.as_mut().unwrap();
        (conf.nodes[2].nodeid, conf.config_version) = (1, 99);
    });
    assert!(twice.contains(&is("duplicate-nodeid", "pve3", Action::Person)), "{twice:?}");
}

/// /etc was restored from a backup that has no /etc/corosync/authkey.
#[test]
fn a_member_that_lost_corosyncs_key_gets_it_from_another() {
    let text = conf(2, &["pve1", "pve2"]);
    let mut without = member("pve2", &text, &[]);
    (without.quorum, without.authkey_bytes) = (None, None);
    without.services.get_mut("corosync").unwrap().active = "failed".into();
    let diagnosis = picture(vec![member("pve1", &text, &[]), without.clone()], &[]);
    let ids: Vec<(&str, &str)> =
        diagnosis.diagnoses.iter().map(|found| (found.id.as_str(), found.node.as_str())).collect();
    assert_eq!(ids, [("no-quorum", ""), ("authkey-differs", "pve2")]);
    assert_eq!(diagnosis.diagnoses[0].finding, "no member is quorate; those that see each other: pve1");
    assert_eq!(
        diagnosis.diagnoses[1].hint,
        "on pve1: scp -p /etc/corosync/authkey root@10.88.0.12:/etc/corosync/authkey && ssh root@10.88.0.12 'systemctl \
         reset-failed corosync; systemctl restart corosync'"
    );
    // corosync runs with a key of its own.
    let (text, two) = (golden::file_in(THREE), ["pve1", "pve2"]);
    let mut facts: Vec<NodeFacts> = two.iter().map(|name| member(name, &text, &two)).collect();
    facts.push(NodeFacts { authkey_bytes: Some(128), ..member("pve3", &text, &[]) });
    let diagnosis = picture(facts, &[]);
    let finding = "/etc/corosync/authkey has 128 bytes, on pve2 it has 256: corosync accepts only members with the same key";
    assert_eq!(diagnosis.diagnoses[0].finding, finding);
}

/// A node was renamed, and its guests lie below its former name.
#[test]
fn nobody_is_advised_to_remove_guests() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write("/etc/pve/nodes/pve/lxc/100.conf", "");
    fake.write(
        "/etc/pve/.vmlist",
        r#"{"version": 2, "ids": {"100": {"node": "pve", "type": "lxc", "version": 1}}}"#,
    );
    let diagnosis = picture(vec![gather(&fake.node(), std::time::Duration::from_secs(1))], &[]);
    let [found] = &diagnosis.diagnoses[..] else { panic!("{diagnosis:?}") };
    assert!(
        found.finding.ends_with("mv /etc/pve/nodes/pve/lxc/*.conf /etc/pve/nodes/pve1/lxc/"),
        "{found:?}"
    );
    assert!(!found.hint.contains("playbooks"), "{found:?}");
}

#[test]
fn a_member_that_was_renamed_is_no_removed_one() {
    let text = golden::file_in(THREE);
    let all = ["pve1", "pve2", "pve3"];
    let mut facts: Vec<NodeFacts> = all.iter().map(|name| member(name, &text, &all)).collect();
    facts[2].node = "pve-999".to_owned();
    let diagnosis = picture(facts, &[]);
    let [found] = &diagnosis.diagnoses[..] else { panic!("{diagnosis:?}") };
    assert_eq!(
        (found.id.as_str(), found.node.as_str(), found.action),
        ("renamed", "pve-999", Action::Person)
    );
    assert!(found.finding.contains("has it as pve3") && !found.hint.contains("playbooks"), "{found:?}");
}

#[test]
fn nothing_follows_from_what_a_busy_node_did_not_report() {
    let text = golden::file_in(THREE);
    let all = ["pve1", "pve2", "pve3"];
    let mut facts: Vec<NodeFacts> = all.iter().map(|name| member(name, &text, &all)).collect();
    facts[0].unknown = [("quorum".to_owned(), "\"corosync-quorumtool -s\" did not end".to_owned())].into();
    (facts[0].quorum, facts[0].services) = (None, Default::default());
    assert_eq!(found(facts, &[]), [is("not-known", "pve1", Action::Person)]);
}

#[test]
fn an_address_that_a_node_had_is_not_reported_forever() {
    let text = golden::file_in(THREE);
    let all = ["pve1", "pve2", "pve3"];
    let mut facts: Vec<NodeFacts> = all.iter().map(|name| member(name, &text, &all)).collect();
    facts[0].pmxcfs.address = Some("10.88.0.77".to_owned());
    assert_eq!(found(facts.clone(), &[]), [is("old-address", "pve1", Action::Restart)]);
    facts[0].name_addresses = vec!["10.88.0.77".to_owned()];
    assert_eq!(found(facts, &[]), [is("old-address", "pve1", Action::Person)]);
}

/// The second node was admitted and never came up.
#[test]
fn a_half_member_of_a_cluster_of_one_is_to_be_withdrawn_there() {
    let text = conf(2, &["pve1", "pve2"]);
    let picture = picture(vec![member("pve1", &text, &[]), fresh("pve2")], &[]);
    let ids: Vec<&str> = picture.diagnoses.iter().map(|found| found.id.as_str()).collect();
    assert_eq!((ids, picture.member.as_deref()), (vec!["no-quorum", "half-member"], Some("pve1")));
    assert_eq!(picture.nodes(Action::Withdraw), ["pve2"]);
}

/// 07-add-errors/nodeid-taken: the second node took the id of the first, and has no certificate.
#[test]
fn who_took_a_node_id_is_distinguished_from_who_had_it() {
    let text = conf(2, &["pve1", "pve2"]).replace("nodeid: 2", "nodeid: 1");
    for (joiner, holder) in [("pve2", "pve1"), ("pve1", "pve2")] {
        let (mut holding, mut joining) = (member(holder, &text, &[]), member(joiner, &text, &[]));
        holding.quorum = Some(Quorum { quorate: true, members: vec![1], ..Quorum::default() });
        (joining.quorum, joining.fingerprint, joining.state) = (None, None, ClusterState::NoQuorum);
        joining.services.get_mut("corosync").unwrap().active = "failed".into();
        let mut quorate = holding.clone();
        quorate.state = ClusterState::Member;
        let diagnosis = picture(vec![joining.clone(), quorate], &[]);
        let ids: Vec<(&str, &str)> =
            diagnosis.diagnoses.iter().map(|found| (found.id.as_str(), found.node.as_str())).collect();
        assert_eq!(ids, [("duplicate-nodeid", joiner)]);
        assert!(diagnosis.diagnoses[0].hint.starts_with(&format!("sddc.pve.rejoin -e pve_rejoin={joiner}")));
        // Its corosync was started again, and failed too.
        let mut down = holding;
        (down.quorum, down.state) = (None, ClusterState::NoQuorum);
        down.services.get_mut("corosync").unwrap().active = "failed".into();
        let diagnosis = picture(vec![joining, down], &[]);
        assert_eq!(diagnosis.nodes(Action::Person), ["", joiner], "{diagnosis:?}");
        assert!(diagnosis.nodes(Action::Start).is_empty(), "{diagnosis:?}");
        assert!(!diagnosis.diagnoses[0].hint.contains("pvecm expected"), "{diagnosis:?}");
        assert_eq!(diagnosis.nodes(Action::Adopt), [holder], "{diagnosis:?}");
    }
}

#[test]
fn a_duplicate_node_id_is_repaired_only_where_nothing_is_guessed() {
    let text = conf(2, &["pve1", "pve2"]).replace("nodeid: 2", "nodeid: 1");
    let repairs = |spoil: fn(&mut Vec<NodeFacts>)| {
        let mut nodes = vec![member("pve1", &text, &[]), member("pve2", &text, &[])];
        for facts in &mut nodes {
            (facts.quorum, facts.state) = (None, ClusterState::NoQuorum);
        }
        nodes[1].fingerprint = None;
        spoil(&mut nodes);
        picture(nodes, &[]).nodes(Action::Adopt).join(" ")
    };
    assert_eq!(repairs(|_| ()), "pve1");
    assert_eq!(repairs(|nodes| nodes.truncate(1)), "");
    assert_eq!(repairs(|nodes| nodes[0].ha.active = true), "");
    assert_eq!(repairs(|nodes| nodes[0].fingerprint = None), "");
    assert_eq!(repairs(|nodes| nodes[1].fingerprint = Some("AB".into())), "");
    assert_eq!(repairs(|nodes| nodes[1].operation = Some(UnfinishedOperation::default())), "");
}

#[test]
fn without_quorum_its_remedy_comes_first_and_remove_is_not_advised() {
    // pve2 does not answer, and pve3 is not in the inventory.
    let diagnoses = picture(vec![member("pve1", &golden::file_in(THREE), &[])], &["pve2"]).diagnoses;
    let ids = Vec::from_iter(diagnoses.iter().map(|found| found.id.as_str()));
    assert_eq!(ids, ["no-quorum", "unreachable", "unknown-node"]);
    assert!(diagnoses.iter().all(|found| !found.hint.contains("sddc.pve.remove")), "{diagnoses:?}");
}

#[test]
fn a_failed_pmxcfs_is_diagnosed_before_remedies_that_need_it() {
    let failed = |fake: Fake| {
        fake.machine().stop("pve-cluster.service");
        fake.machine().units.get_mut("pve-cluster.service").unwrap().active = "failed".into();
        gather(&fake.node(), std::time::Duration::from_secs(1))
    };
    let remnant = Fake::standalone("pve1", "10.88.0.11");
    remnant.write("/etc/corosync/authkey", "key");
    for fake in [remnant, Fake::member("pve1", "10.88.0.11", &conf(1, &["pve1"]))] {
        let diagnoses = picture(vec![failed(fake)], &[]).diagnoses;
        let first = diagnoses.iter().find(|found| found.node == "pve1").unwrap();
        assert!(
            first.id == "service-down" && first.hint.contains("mv /var/lib/pve-cluster "),
            "{diagnoses:?}"
        );
    }
}
