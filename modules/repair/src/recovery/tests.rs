//! Tests the diagnosis of each broken state from its facts, which are based on the golden files where available.

use fake::{Fake, golden};
use formats::corosync_conf::{ConfNode, CorosyncConf};
use formats::facts::{Quorum, UnfinishedOperation};
use observe::gather::gather;

use super::*;

const THREE_NODE_CONF: &str = "12-three-nodes/pve1-files/corosync-conf-pve";

fn conf(version: u64, names: &[&str]) -> String {
    let mut conf = CorosyncConf::parse(&golden::file_in(THREE_NODE_CONF)).unwrap();
    for conf_node in conf.nodes() {
        conf.remove_node(&conf_node.name);
    }
    for (index, name) in names.iter().enumerate() {
        let links = [(0, format!("10.88.0.1{}", &name[3..]))].into();
        conf.upsert_node(&ConfNode { name: (*name).to_owned(), nodeid: index as u32 + 1, votes: 1, links });
    }
    while conf.config_version() < Some(version) {
        conf.increment_version();
    }
    conf.render()
}

/// Returns the facts of a member that is connected to the `online` nodes.
fn member(name: &str, text: &str, online: &[&str]) -> NodeFacts {
    let fake = Fake::member(name, &format!("10.88.0.1{}", &name[3..]), text);
    fake.machine().online = Some(online.iter().map(|name| (*name).to_owned()).collect());
    gather(&fake.node(), std::time::Duration::from_secs(1))
}

fn standalone(name: &str) -> NodeFacts {
    let fake = Fake::standalone(name, &format!("10.88.0.1{}", &name[3..]));
    gather(&fake.node(), std::time::Duration::from_secs(1))
}

fn problems(facts: Vec<NodeFacts>, unreachable: &[&str]) -> Vec<(&'static str, String, Action)> {
    let diagnosis = diagnose_facts(facts, unreachable);
    diagnosis.diagnoses.into_iter().map(|finding| (finding.id, finding.node, finding.action)).collect()
}

fn diagnose_facts(facts: Vec<NodeFacts>, unreachable: &[&str]) -> Diagnosis {
    let reachable = facts.into_iter().map(|facts| DesiredNode {
        name: facts.node.clone(),
        address: facts.addresses.first().map(|local| local.address.clone()).unwrap_or_default(),
        info: Some(Box::new(facts)),
        ..DesiredNode::default()
    });
    let unreachable =
        unreachable.iter().map(|name| DesiredNode { name: (*name).to_owned(), ..DesiredNode::default() });
    diagnose("oracle", &reachable.chain(unreachable).collect::<Vec<_>>())
}

fn problem(id: &'static str, node: &str, action: Action) -> (&'static str, String, Action) {
    (id, node.to_owned(), action)
}

#[test]
fn healthy_cluster_and_fresh_nodes_have_no_problems() {
    let text = golden::file_in(THREE_NODE_CONF);
    let all_names = ["pve1", "pve2", "pve3"];
    assert!(problems(all_names.iter().map(|name| member(name, &text, &all_names)).collect(), &[]).is_empty());
    assert!(problems(vec![standalone("pve1"), standalone("pve2")], &[]).is_empty());
}

/// Based on the golden files in 14-one-down, 17-delnode and 19-rejoin-same-name.
#[test]
fn offline_removed_and_reinstalled_nodes_are_diagnosed() {
    let text = golden::file_in(THREE_NODE_CONF);
    let online_names = ["pve1", "pve2"];
    let survivors = || online_names.iter().map(|name| member(name, &text, &online_names)).collect::<Vec<_>>();
    assert_eq!(problems(survivors(), &["pve3"]), [problem("unreachable", "pve3", Action::Manual)]);
    assert_eq!(problems(survivors(), &[]), [problem("unknown-node", "pve3", Action::Manual)]);
    let mut reinstalled = survivors();
    reinstalled.push(standalone("pve3"));
    assert_eq!(problems(reinstalled, &[]), [problem("half-member", "pve3", Action::Withdraw)]);
    // A node whose join may be in progress must not be removed from the node list.
    let mut joining = survivors();
    joining.push(NodeFacts { operation: Some(UnfinishedOperation::default()), ..standalone("pve3") });
    assert_eq!(problems(joining, &[]), [problem("unfinished-operation", "pve3", Action::RecoverOperation)]);
    // While HA is active, an operation is not rolled back if that would cost a member its quorum.
    let two_node_conf = conf(2, &["pve1", "pve3"]);
    let mut first = member("pve1", &two_node_conf, &["pve1", "pve3"]);
    first.ha.active = true;
    let operation = UnfinishedOperation { kind: "join".to_owned(), ..UnfinishedOperation::default() };
    let joining = NodeFacts { operation: Some(operation), ..standalone("pve3") };
    assert_eq!(
        problems(vec![first, joining], &[]),
        [problem("unfinished-operation", "pve3", Action::Manual)]
    );
    let mut configured = survivors();
    let starting = Fake::standalone("pve3", "10.88.0.13");
    starting.write("/etc/corosync/authkey", "key");
    configured.push(gather(&starting.node(), std::time::Duration::from_secs(1)));
    let configured_problems = problems(configured, &[]);
    assert!(
        configured_problems.contains(&problem("half-member", "pve3", Action::Manual)),
        "{configured_problems:?}"
    );
    let newer = conf(11, &online_names);
    let mut removed: Vec<NodeFacts> =
        online_names.iter().map(|name| member(name, &newer, &online_names)).collect();
    removed.push(member("pve3", &text, &[]));
    assert_eq!(problems(removed, &[]), [problem("removed", "pve3", Action::Manual)]);
}

/// Based on the golden files in 22-concurrent-join: pve4 received config version 3, but the cluster has 4.
#[test]
fn stuck_join_with_an_outdated_configuration_gets_the_current_one() {
    let (newest, older) = (conf(4, &["pve1", "pve2", "pve3", "pve4"]), conf(3, &["pve1", "pve2", "pve4"]));
    let online_names = ["pve1", "pve2", "pve3"];
    let mut facts: Vec<NodeFacts> =
        online_names.iter().map(|name| member(name, &newest, &online_names)).collect();
    let mut stuck = member("pve4", &older, &[]);
    facts.push(stuck.clone());
    let diagnosis = diagnose_facts(facts.clone(), &[]);
    assert_eq!(diagnosis.nodes(Action::SyncConfig), ["pve4"]);
    assert_eq!((diagnosis.diagnoses.len(), diagnosis.newest_conf.as_deref()), (1, Some(newest.as_str())));
    stuck.ha.active = true;
    facts[3] = stuck;
    assert_eq!(problems(facts, &[]), [problem("older-configuration", "pve4", Action::Manual)]);
}

/// The member received the reload request while the ring was changing.
#[test]
fn member_that_missed_a_reload_is_reloaded() {
    let text = golden::file_in(THREE_NODE_CONF);
    let all_names = ["pve1", "pve2", "pve3"];
    let mut facts: Vec<NodeFacts> = all_names.iter().map(|name| member(name, &text, &all_names)).collect();
    for node_facts in &mut facts {
        node_facts.cluster.as_mut().unwrap().nodes[1].config_version = Some(2);
    }
    assert_eq!(problems(facts, &[]), [problem("not-reloaded", "pve2", Action::Reload)]);
}

/// Based on the golden files in 15-no-quorum: the newest configuration is only certain if all nodes have responded.
#[test]
fn without_quorum_the_newest_configuration_is_used_only_if_all_nodes_respond() {
    let (newest, older) = (conf(12, &["pve1", "pve2", "pve3"]), conf(11, &["pve1", "pve2", "pve3"]));
    let facts = || vec![member("pve1", &newest, &[]), member("pve2", &older, &[])];
    let partial = diagnose_facts(facts(), &["pve3"]);
    assert_eq!((partial.newest_conf, partial.diagnoses.len()), (None, 3));
    let no_quorum = &partial.diagnoses[0];
    assert_eq!((no_quorum.id, no_quorum.action), ("no-quorum", Action::Manual));
    let commands = "sddc.pve.recover -e pve_recover=apply -e pve_gone=pve3";
    assert!(no_quorum.remedy().ends_with(commands), "{no_quorum:?}");
    assert_eq!(partial.diagnoses[2].action, Action::Manual);
    let mut complete = facts();
    complete.push(member("pve3", &older, &[]));
    let complete = diagnose_facts(complete, &[]);
    assert_eq!(complete.nodes(Action::SyncConfig), ["pve2", "pve3"]);
}

/// In a partitioned network, no remedy may be applied automatically.
#[test]
fn partition_is_reported_and_left_to_the_administrator() {
    let text = golden::file_in(THREE_NODE_CONF);
    let facts =
        [member("pve1", &text, &["pve2"]), member("pve2", &text, &["pve1"]), member("pve3", &text, &[])];
    let mut isolated = facts[2].clone();
    isolated.links[0].peers.iter_mut().for_each(|peer| peer.connected = false);
    assert_eq!(
        problems(vec![facts[0].clone(), facts[1].clone(), isolated], &[]),
        [problem("cut-off", "pve3", Action::Manual)]
    );
    let mut other = facts[2].clone();
    other.state = ClusterState::Member;
    let split_brain = diagnose_facts(vec![facts[0].clone(), facts[1].clone(), other], &[]);
    assert_eq!(split_brain.diagnoses[0].id, "two-quorate-parts");
}

/// Based on the golden files in 03-create-errors/link0-not-local, 07-add-errors/nodeid-taken, 30-dual-link/07 and
/// 40-pmxcfs.
#[test]
fn broken_states_that_proxmox_ve_allows_are_diagnosed() {
    let text = golden::file_in(THREE_NODE_CONF);
    let all_names = ["pve1", "pve2", "pve3"];
    let with_first_changed = |change: &dyn Fn(&mut NodeFacts)| {
        let mut facts: Vec<NodeFacts> =
            all_names.iter().map(|name| member(name, &text, &all_names)).collect();
        change(&mut facts[0]);
        problems(facts, &[])
    };
    let not_local = with_first_changed(&|facts| facts.addresses[0].address = "10.88.0.77".into());
    assert_eq!(not_local[1..], [problem("address-not-local", "pve1", Action::Manual)]);
    let incomplete = with_first_changed(&|facts| facts.fingerprint = None);
    assert_eq!(incomplete, [problem("incomplete-member", "pve1", Action::Repair)]);
    let unparsable = with_first_changed(&|facts| {
        facts.cluster_problem = Some("cannot read \"/etc/pve/corosync.conf\": line 1".into());
    });
    assert_eq!(unparsable, [problem("broken-configuration", "pve1", Action::Manual)]);
    let down =
        with_first_changed(&|facts| facts.services.get_mut("pveproxy").unwrap().active = "failed".into());
    assert_eq!(down, [problem("service-down", "pve1", Action::Start)]);
    let worker_down = with_first_changed(&|facts| {
        facts.services.get_mut("pve-notify-worker").unwrap().enabled = "enabled".into();
    });
    assert_eq!(worker_down, down);
    let unfinished = with_first_changed(&|facts| {
        facts.operation = Some(UnfinishedOperation { kind: "admit".into(), ..Default::default() })
    });
    assert_eq!(unfinished, [problem("unfinished-operation", "pve1", Action::RecoverOperation)]);
    let foreign = with_first_changed(&|facts| facts.cluster.as_mut().unwrap().name = "prod".into());
    assert!(foreign.contains(&problem("other-cluster", "pve1", Action::Manual)), "{foreign:?}");
    let duplicate = with_first_changed(&|facts| {
        let conf = facts.cluster.as_mut().unwrap();
        (conf.nodes[2].nodeid, conf.config_version) = (1, 99);
    });
    assert!(duplicate.contains(&problem("duplicate-nodeid", "pve3", Action::Manual)), "{duplicate:?}");
}

/// /etc was restored from a backup that does not contain /etc/corosync/authkey.
#[test]
fn remedy_for_a_lost_corosync_key_copies_it_from_another_member() {
    let text = conf(2, &["pve1", "pve2"]);
    let mut keyless = member("pve2", &text, &[]);
    (keyless.quorum, keyless.authkey_bytes) = (None, None);
    keyless.services.get_mut("corosync").unwrap().active = "failed".into();
    let diagnosis = diagnose_facts(vec![member("pve1", &text, &[]), keyless.clone()], &[]);
    let ids: Vec<(&str, &str)> =
        diagnosis.diagnoses.iter().map(|entry| (entry.id, entry.node.as_str())).collect();
    assert_eq!(ids, [("no-quorum", ""), ("authkey-differs", "pve2")]);
    assert_eq!(diagnosis.diagnoses[0].finding, "no member has quorum; partitions: pve1");
    assert_eq!(
        diagnosis.diagnoses[1].remedy(),
        "copy the cluster's key to the node: on pve1, run: scp -p /etc/corosync/authkey \
         root@10.88.0.12:/etc/corosync/authkey && ssh root@10.88.0.12 \
         'systemctl reset-failed corosync; systemctl restart corosync'"
    );
    // corosync is running, but with a different key.
    let (text, online_names) = (golden::file_in(THREE_NODE_CONF), ["pve1", "pve2"]);
    let mut facts: Vec<NodeFacts> =
        online_names.iter().map(|name| member(name, &text, &online_names)).collect();
    facts.push(NodeFacts { authkey_bytes: Some(128), ..member("pve3", &text, &[]) });
    let diagnosis = diagnose_facts(facts, &[]);
    let finding = "/etc/corosync/authkey has 128 bytes, but the key on pve2 has 256: corosync only accepts members with the \
         same key";
    assert_eq!(diagnosis.diagnoses[0].finding, finding);
}

/// Returns the node and the remedy of each diagnosis, for connected members whose keys have the given sizes.
fn remedies_for_key_sizes(sizes: &[Option<u64>]) -> Vec<(String, String)> {
    let names = &["pve1", "pve2", "pve3"][..sizes.len()];
    let text = conf(3, names);
    let facts = names
        .iter()
        .zip(sizes)
        .map(|(name, size)| NodeFacts { authkey_bytes: *size, ..member(name, &text, names) });
    let diagnoses = diagnose_facts(facts.collect(), &[]).diagnoses;
    diagnoses.iter().map(|entry| (entry.node.clone(), entry.remedy())).collect()
}

#[test]
fn damaged_corosync_key_of_a_running_member_is_replaced_and_never_copied() {
    for size in [None, Some(0), Some(7), Some(128)] {
        for number in 1..=3 {
            let mut sizes = [Some(256); 3];
            sizes[number - 1] = size;
            let remedies = remedies_for_key_sizes(&sizes);
            let [(node, remedy)] = &remedies[..] else { panic!("{sizes:?}: {remedies:?}") };
            assert_eq!(*node, format!("pve{number}"));
            assert!(remedy.ends_with(&format!("root@10.88.0.1{number}:/etc/corosync/authkey")), "{remedy}");
        }
    }
    let remedies = remedies_for_key_sizes(&[Some(256), Some(0), Some(0)]);
    assert!(
        remedies.len() == 2 && remedies.iter().all(|(_, remedy)| remedy.contains("on pve1, run")),
        "{remedies:?}"
    );
}

#[test]
fn no_corosync_key_is_copied_if_the_right_one_is_unknown() {
    for sizes in [[Some(256), Some(128)], [Some(0), None]] {
        let remedies = remedies_for_key_sizes(&sizes);
        assert!(
            remedies.len() == 2 && remedies.iter().all(|(_, remedy)| !remedy.contains("scp")),
            "{remedies:?}"
        );
    }
}

#[test]
fn corosync_key_of_a_member_that_is_cut_off_is_never_copied() {
    let text = conf(3, &["pve1", "pve2", "pve3"]);
    let damaged = |name| NodeFacts { authkey_bytes: Some(0), ..member(name, &text, &["pve1", "pve2"]) };
    let cut_off = NodeFacts { authkey_bytes: Some(256), ..member("pve3", &text, &["pve3"]) };
    let diagnoses = diagnose_facts(vec![damaged("pve1"), damaged("pve2"), cut_off], &[]).diagnoses;
    let about_keys: Vec<_> = diagnoses.iter().filter(|entry| entry.id == "authkey-differs").collect();
    assert_eq!(about_keys.len(), 2, "{diagnoses:?}");
    assert!(diagnoses.iter().all(|entry| !entry.remedy().contains("scp")), "{diagnoses:?}");
}

#[test]
fn corosync_key_is_required_only_if_corosync_reads_it() {
    for (settings, is_required) in
        [("secauth: off", false), ("secauth: on\n  keyfile: /root/key", false), ("crypto_hash: sha256", true)]
    {
        let text = conf(1, &["pve1"]).replace("secauth: on", settings);
        let facts = NodeFacts { authkey_bytes: None, ..member("pve1", &text, &["pve1"]) };
        assert_eq!(facts.authkey_problem().is_some(), is_required, "{settings}");
    }
}

/// The node was renamed, and its guests are still stored under its previous name.
#[test]
fn remedy_for_leftovers_never_deletes_guests() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write("/etc/pve/nodes/pve/lxc/100.conf", "");
    fake.write(
        "/etc/pve/.vmlist",
        r#"{"version": 2, "ids": {"100": {"node": "pve", "type": "lxc", "version": 1}}}"#,
    );
    let diagnosis = diagnose_facts(vec![gather(&fake.node(), std::time::Duration::from_secs(1))], &[]);
    let [finding] = &diagnosis.diagnoses[..] else { panic!("{diagnosis:?}") };
    assert!(
        finding.remedy().ends_with("run: mv /etc/pve/nodes/pve/lxc/*.conf /etc/pve/nodes/pve1/lxc/"),
        "{finding:?}"
    );
    assert!(!finding.remedy().contains("sddc.pve.remove"), "{finding:?}");
}

#[test]
fn interrupted_rename_is_only_diagnosed_as_an_unfinished_operation() {
    let text = golden::file_in(THREE_NODE_CONF);
    let all_names = ["pve1", "pve2", "pve3"];
    let mut facts: Vec<NodeFacts> = all_names.iter().map(|name| member(name, &text, &all_names)).collect();
    facts[2].node = "former".to_owned();
    facts[2].operation = Some(UnfinishedOperation { kind: "rename".into(), ..Default::default() });
    assert_eq!(problems(facts, &[]), [problem("unfinished-operation", "former", Action::RecoverOperation)]);
}

#[test]
fn renamed_member_is_not_diagnosed_as_removed() {
    let text = golden::file_in(THREE_NODE_CONF);
    let all_names = ["pve1", "pve2", "pve3"];
    let mut facts: Vec<NodeFacts> = all_names.iter().map(|name| member(name, &text, &all_names)).collect();
    facts[2].node = "pve-999".to_owned();
    let diagnosis = diagnose_facts(facts, &[]);
    let [finding] = &diagnosis.diagnoses[..] else { panic!("{diagnosis:?}") };
    assert_eq!((finding.id, finding.node.as_str(), finding.action), ("renamed", "pve-999", Action::Manual));
    assert!(
        finding.finding.contains("knows it as pve3") && !finding.remedy().contains("sddc.pve.remove"),
        "{finding:?}"
    );
}

#[test]
fn no_conclusions_are_drawn_from_incomplete_facts() {
    let text = golden::file_in(THREE_NODE_CONF);
    let all_names = ["pve1", "pve2", "pve3"];
    let mut facts: Vec<NodeFacts> = all_names.iter().map(|name| member(name, &text, &all_names)).collect();
    facts[0].unknown = [("quorum".to_owned(), "\"corosync-quorumtool -s\" did not finish".to_owned())].into();
    (facts[0].quorum, facts[0].services) = (None, Default::default());
    assert_eq!(problems(facts, &[]), [problem("not-known", "pve1", Action::Manual)]);
}

#[test]
fn outdated_pmxcfs_address_is_diagnosed_with_a_remedy() {
    let text = golden::file_in(THREE_NODE_CONF);
    let all_names = ["pve1", "pve2", "pve3"];
    let mut facts: Vec<NodeFacts> = all_names.iter().map(|name| member(name, &text, &all_names)).collect();
    facts[0].pmxcfs.address = Some("10.88.0.77".to_owned());
    assert_eq!(problems(facts.clone(), &[]), [problem("old-address", "pve1", Action::Restart)]);
    facts[0].name_addresses = vec!["10.88.0.77".to_owned()];
    assert_eq!(problems(facts, &[]), [problem("old-address", "pve1", Action::Manual)]);
}

/// This is the state of a member whose disk was full while corosync.conf changed. A reload cannot help it.
#[test]
fn pmxcfs_that_has_missed_changes_must_be_restarted() {
    let names = ["pve1", "pve2", "pve3"];
    let mut facts = names.map(|name| member(name, &conf(if name == "pve3" { 3 } else { 4 }, &names), &names));
    for conf in facts.iter_mut().filter_map(|facts| facts.cluster.as_mut()) {
        conf.nodes[2].config_version = Some(3);
    }
    let diagnosis = diagnose_facts(facts.into(), &[]);
    let [problem] = diagnosis.diagnoses.as_slice() else { panic!("{diagnosis:?}") };
    assert_eq!(problem.id, "service-down");
    assert!(problem.remedy().ends_with("on pve3, run: systemctl restart pve-cluster"), "{problem:?}");
}

/// The second node was admitted but never came online.
#[test]
fn half_member_of_a_single_node_cluster_is_withdrawn() {
    let text = conf(2, &["pve1", "pve2"]);
    let diagnosis = diagnose_facts(vec![member("pve1", &text, &[]), standalone("pve2")], &[]);
    let ids: Vec<&str> = diagnosis.diagnoses.iter().map(|finding| finding.id).collect();
    assert_eq!((ids, diagnosis.member.as_deref()), (vec!["no-quorum", "half-member"], Some("pve1")));
    assert_eq!(diagnosis.nodes(Action::Withdraw), ["pve2"]);
}

/// Based on the golden files in 07-add-errors/nodeid-taken: the second node took the node ID of the first and has no
/// certificate.
#[test]
fn joiner_with_a_duplicate_node_id_is_distinguished_from_the_original_owner() {
    let text = conf(2, &["pve1", "pve2"]).replace("nodeid: 2", "nodeid: 1");
    for (joiner, owner) in [("pve2", "pve1"), ("pve1", "pve2")] {
        let (mut owner_facts, mut joining) = (member(owner, &text, &[]), member(joiner, &text, &[]));
        owner_facts.quorum =
            Some(Quorum { quorate: true, expected_votes: 1, total_votes: 1, quorum: 1, members: vec![1] });
        (joining.quorum, joining.fingerprint, joining.state) = (None, None, ClusterState::NoQuorum);
        joining.services.get_mut("corosync").unwrap().active = "failed".into();
        let mut quorate = owner_facts.clone();
        quorate.state = ClusterState::Member;
        let diagnosis = diagnose_facts(vec![joining.clone(), quorate], &[]);
        let ids: Vec<(&str, &str)> =
            diagnosis.diagnoses.iter().map(|finding| (finding.id, finding.node.as_str())).collect();
        assert_eq!(ids, [("duplicate-nodeid", joiner)]);
        assert!(
            diagnosis.diagnoses[0].remedy().ends_with(&format!("run sddc.pve.rejoin -e pve_rejoin={joiner}"))
        );
        // The original owner's corosync was restarted and has also failed.
        let mut down = owner_facts;
        (down.quorum, down.state) = (None, ClusterState::NoQuorum);
        down.services.get_mut("corosync").unwrap().active = "failed".into();
        let diagnosis = diagnose_facts(vec![joining, down], &[]);
        assert_eq!(diagnosis.nodes(Action::Manual), ["", joiner], "{diagnosis:?}");
        assert!(diagnosis.nodes(Action::Start).is_empty(), "{diagnosis:?}");
        assert!(!diagnosis.diagnoses[0].remedy().contains("pvecm expected"), "{diagnosis:?}");
        assert_eq!(diagnosis.nodes(Action::SyncConfig), [owner], "{diagnosis:?}");
    }
}

#[test]
fn duplicate_node_id_is_repaired_only_when_the_facts_are_unambiguous() {
    let text = conf(2, &["pve1", "pve2"]).replace("nodeid: 2", "nodeid: 1");
    let repairs = |modify: fn(&mut Vec<NodeFacts>)| {
        let mut nodes = vec![member("pve1", &text, &[]), member("pve2", &text, &[])];
        for facts in &mut nodes {
            (facts.quorum, facts.state) = (None, ClusterState::NoQuorum);
        }
        nodes[1].fingerprint = None;
        modify(&mut nodes);
        diagnose_facts(nodes, &[]).nodes(Action::SyncConfig).join(" ")
    };
    assert_eq!(repairs(|_| ()), "pve1");
    assert_eq!(repairs(|nodes| nodes.truncate(1)), "");
    assert_eq!(repairs(|nodes| nodes[0].ha.active = true), "");
    assert_eq!(repairs(|nodes| nodes[0].fingerprint = None), "");
    assert_eq!(repairs(|nodes| nodes[1].fingerprint = Some("AB".into())), "");
    assert_eq!(repairs(|nodes| nodes[1].operation = Some(UnfinishedOperation::default())), "");
}

#[test]
fn quorum_remedy_comes_first_and_remove_is_not_advised_without_quorum() {
    // pve2 does not respond, and pve3 is not in the inventory.
    let diagnoses =
        diagnose_facts(vec![member("pve1", &golden::file_in(THREE_NODE_CONF), &[])], &["pve2"]).diagnoses;
    let ids: Vec<_> = diagnoses.iter().map(|finding| finding.id).collect();
    assert_eq!(ids, ["no-quorum", "unreachable", "unknown-node"]);
    assert!(diagnoses.iter().all(|finding| !finding.remedy().contains("sddc.pve.remove")), "{diagnoses:?}");
}

#[test]
fn failed_pmxcfs_is_diagnosed_before_remedies_that_need_it() {
    let with_failed_pmxcfs = |fake: Fake| {
        fake.machine().stop("pve-cluster.service");
        fake.machine().units.get_mut("pve-cluster.service").unwrap().active = "failed".into();
        gather(&fake.node(), std::time::Duration::from_secs(1))
    };
    let with_leftover = Fake::standalone("pve1", "10.88.0.11");
    with_leftover.write("/etc/corosync/authkey", "key");
    for fake in [with_leftover, Fake::member("pve1", "10.88.0.11", &conf(1, &["pve1"]))] {
        let diagnoses = diagnose_facts(vec![with_failed_pmxcfs(fake)], &[]).diagnoses;
        let first = diagnoses.iter().find(|finding| finding.node == "pve1").unwrap();
        assert!(
            first.id == "service-down" && first.hint.contains("mv /var/lib/pve-cluster "),
            "{diagnoses:?}"
        );
    }
}
