//! Each reason alone, and which of them may be ignored.

use formats::corosync_conf::ConfNode;
use observe::membership_state::MembershipState;

use super::*;

fn listed(number: u32) -> ConfNode {
    let links = [(0, format!("10.88.0.1{number}"))].into();
    ConfNode { name: format!("pve{number}"), nodeid: number, votes: 1, links }
}

/// pve4 of four is off, and nothing prevents its removal.
fn facts() -> Facts {
    let online = ["pve1", "pve2", "pve3"].map(str::to_owned).into();
    let nodes = (1..=4).map(listed).collect();
    let standing = MembershipState { nodes, online, is_quorate: true, ..MembershipState::default() };
    Facts { listed: Some(listed(4)), standing, ..Facts::default() }
}

fn request() -> Request {
    Request {
        cluster_name: "oracle".into(),
        own_name: "pve1".into(),
        name: "pve4".into(),
        ..Request::default()
    }
}

fn ids(facts: &Facts, request: &Request) -> Vec<String> {
    refusals(facts, request).into_iter().map(|fault| fault.id).collect()
}

#[test]
fn each_reason_has_its_id_and_only_some_may_be_ignored() {
    assert!(ids(&facts(), &request()).is_empty());
    type Change = fn(&mut Facts);
    let cases: [(&str, Change); 10] = [
        ("guests", |facts| facts.guests = vec![100]),
        ("no-quorum", |facts| facts.standing.is_quorate = false),
        ("node-online", |facts| facts.connected = vec![1]),
        ("node-answers", |facts| facts.answers = vec!["10.88.0.14 port 22".into()]),
        ("ha-resources", |facts| facts.ha_placed = vec!["vm:100".into()]),
        ("ha-active", |facts| facts.is_ha_armed = true),
        ("ceph-services", |facts| facts.ceph = vec!["osd.3".into(), "mon.pve4".into()]),
        ("replication", |facts| facts.replication = vec!["100-0".into()]),
        ("qdevice", |facts| facts.standing.has_qdevice = true),
        ("pending-admission", |facts| facts.pending = vec!["pve5".into()]),
    ];
    for (id, change) in cases {
        let mut facts = facts();
        change(&mut facts);
        assert_eq!(ids(&facts, &request()), [id]);
        let ignoring = Request { ignore: vec![id.to_owned()], ..request() };
        assert_eq!(ids(&facts, &ignoring).is_empty(), IGNORABLE.contains(&id), "{id}");
    }
}

#[test]
fn an_online_node_is_refused_and_so_is_quorum_that_hangs_on_it() {
    let mut facts = facts();
    facts.standing.online.insert("pve4".into());
    assert_eq!(ids(&facts, &request()), ["node-online"]);
    // Of four, two are left with it.
    facts.standing.online.remove("pve2");
    assert_eq!(ids(&facts, &request()), ["quorum-forecast", "node-online"]);
}

#[test]
fn named_guests_may_go_and_proof_disarms_high_availability() {
    let mut facts = facts();
    (facts.guests, facts.is_ha_armed) = (vec![100, 101], true);
    let named = Request { guests: vec![100], is_proven_stopped: true, ..request() };
    let faults = refusals(&facts, &named);
    assert_eq!(faults.len(), 1, "{faults:?}");
    assert!(
        faults[0].to_string().starts_with("[guests] node \"pve4\" has guests (101): migrate them"),
        "{}",
        faults[0]
    );
    facts.ha_placed = vec!["vm:100".into()];
    let all = Request { guests: vec![100, 101], ..named };
    assert_eq!(ids(&facts, &all), ["ha-resources"]);
}

#[test]
fn a_member_can_not_remove_itself() {
    let own = Request { name: "pve1".into(), ..request() };
    assert_eq!(ids(&facts(), &own), ["own-node", "node-online"]);
}

#[test]
fn without_quorum_nothing_is_refused_where_nothing_is_to_do() {
    let mut gone = facts();
    (gone.listed, gone.standing.is_quorate) = (None, false);
    assert!(ids(&gone, &request()).is_empty());
    gone.leftovers.nonce = Some("/etc/pve/priv/sddc-pve-seen/pve4".into());
    assert_eq!(ids(&gone, &request()), ["no-quorum"]);
}

#[test]
fn what_the_cluster_has_only_not_noticed_yet_is_worth_a_wait() {
    let seconds = Duration::from_secs;
    let will_end = |facts: &Facts, waited| will_end(facts, &request(), &refusals(facts, &request()), waited);
    let mut facts = Facts { addresses: vec!["10.88.0.14".into()], ..facts() };
    assert!(!will_end(&facts, seconds(0)), "there is nothing to wait for");
    facts.standing.online.insert("pve4".into());
    assert!(will_end(&facts, seconds(0)));
    assert!(!will_end(&facts, seconds(45)), "it stays online");
    facts.answers = vec!["10.88.0.14 port 22".into()];
    assert!(!will_end(&facts, seconds(0)), "it is on");
    facts.answers.clear();
    facts.standing.online.remove("pve4");
    (facts.is_ha_armed, facts.is_ha_silent) = (true, true);
    (facts.ha_placed, facts.is_ha_recovering) = (vec!["vm:100".into()], true);
    assert!(will_end(&facts, seconds(100)));
    facts.guests = vec![100];
    assert!(will_end(&facts, seconds(100)), "it goes with the resource");
    facts.is_ha_recovering = false;
    assert!(!will_end(&facts, seconds(0)), "a resource in error stays");
    (facts.ha_placed, facts.guests) = (Vec::new(), vec![101]);
    assert!(!will_end(&facts, seconds(0)), "guests don't go by themselves");
}

#[test]
fn a_job_to_a_node_that_is_off_goes_only_by_force() {
    let mut facts = Facts { replication: vec!["100-0".into()], ..facts() };
    let advice = |facts: &Facts| replication(facts, &request()).unwrap().finding;
    assert!(advice(&facts).contains("(pvesr delete JOB --force)"));
    facts.standing.online.insert(request().name);
    assert!(advice(&facts).contains("(pvesr delete JOB)"));
}

#[test]
fn guests_of_a_lost_node_can_be_given_up_by_the_variable_that_is_named() {
    let refusal = refusals(&Facts { guests: vec![100], ..facts() }, &request()).remove(0).to_string();
    assert!(refusal.contains("has guests (100)") && refusal.contains("pve_leave_guests"), "{refusal}");
}
