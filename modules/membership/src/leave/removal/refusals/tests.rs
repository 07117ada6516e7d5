//! Tests each removal check in isolation, and which checks can be ignored.

use formats::corosync_conf::ConfNode;
use observe::membership_state::MembershipState;

use super::*;

fn conf_node(number: u32) -> ConfNode {
    let links = [(0, format!("10.88.0.1{number}"))].into();
    ConfNode { name: format!("pve{number}"), nodeid: number, votes: 1, links }
}

/// Returns the facts for pve4, the offline node in a four-node cluster. Nothing prevents its removal.
fn facts() -> Facts {
    let online = ["pve1", "pve2", "pve3"].map(str::to_owned).into();
    let nodes = (1..=4).map(conf_node).collect();
    let membership = MembershipState { nodes, online, is_quorate: true, ..MembershipState::default() };
    Facts { conf_entry: Some(conf_node(4)), membership, ..Facts::default() }
}

fn request() -> Request {
    Request {
        cluster_name: "oracle".into(),
        own_name: "pve1".into(),
        name: "pve4".into(),
        ..Request::default()
    }
}

fn finding_ids(facts: &Facts, request: &Request) -> Vec<String> {
    refusals(facts, request).into_iter().map(|finding| finding.id).collect()
}

#[test]
fn each_check_has_an_id_and_only_some_can_be_ignored() {
    assert!(finding_ids(&facts(), &request()).is_empty());
    type Change = fn(&mut Facts);
    let cases: [(&str, Change); 12] = [
        ("guests", |facts| facts.guests = vec![100]),
        ("no-quorum", |facts| facts.membership.is_quorate = false),
        ("forced-quorum", |facts| facts.is_quorum_forced = true),
        ("node-online", |facts| facts.connected_links = vec![1]),
        ("node-answers", |facts| facts.responding_addresses = vec!["10.88.0.14 port 22".into()]),
        ("node-answers", |facts| facts.address_gap = Some("no address is known for it".into())),
        ("ha-resources", |facts| facts.ha_resources = vec!["vm:100".into()]),
        ("ha-active", |facts| facts.is_ha_armed = true),
        ("ceph-services", |facts| facts.ceph_daemons = vec!["osd.3".into(), "mon.pve4".into()]),
        ("replication", |facts| facts.replication_jobs = vec!["100-0".into()]),
        ("qdevice", |facts| facts.membership.has_qdevice = true),
        ("pending-admission", |facts| facts.other_pending_nodes = vec!["pve5".into()]),
    ];
    for (id, change) in cases {
        let mut facts = facts();
        change(&mut facts);
        assert_eq!(finding_ids(&facts, &request()), [id]);
        let with_ignore = Request { ignore: vec![id.to_owned()], ..request() };
        assert_eq!(finding_ids(&facts, &with_ignore).is_empty(), IGNORABLE.contains(&id), "{id}");
    }
}

#[test]
fn an_online_node_also_fails_the_quorum_check_if_quorum_depends_on_it() {
    let mut facts = facts();
    facts.membership.online.insert("pve4".into());
    assert_eq!(finding_ids(&facts, &request()), ["node-online"]);
    // Without pve4, only two of the four nodes would be online.
    facts.membership.online.remove("pve2");
    assert_eq!(finding_ids(&facts, &request()), ["quorum-forecast", "node-online"]);
}

#[test]
fn a_member_of_a_pair_is_only_told_to_dissolve_the_cluster() {
    for has_qdevice in [false, true] {
        let (nodes, online) = ([1, 4].map(conf_node).into(), ["pve1", "pve4"].map(str::to_owned).into());
        let membership = MembershipState { nodes, online, has_qdevice, ..facts().membership };
        let findings = refusals(&Facts { membership, guests: vec![100], ..facts() }, &request());
        let [finding] = &findings[..] else { panic!("{findings:?}") };
        let advice = finding.finding.lines().next().unwrap();
        assert!(advice.contains("sddc.pve.reset -e pve_reset_confirm=oracle"), "{finding}");
        assert!(!finding.finding.contains("sddc.pve.remove"), "{finding}");
    }
}

#[test]
fn listed_guests_are_accepted_and_a_verified_stop_clears_ha_active() {
    let mut facts = facts();
    (facts.guests, facts.is_ha_armed) = (vec![100, 101], true);
    let one_guest_listed = Request { guests: vec![100], is_verified_stopped: true, ..request() };
    let findings = refusals(&facts, &one_guest_listed);
    assert_eq!(findings.len(), 1, "{findings:?}");
    assert!(
        findings[0].to_string().starts_with("[guests] node \"pve4\" has guests (101): migrate them"),
        "{}",
        findings[0]
    );
    facts.ha_resources = vec!["vm:100".into()];
    let all_guests_listed = Request { guests: vec![100, 101], ..one_guest_listed };
    assert_eq!(finding_ids(&facts, &all_guests_listed), ["ha-resources"]);
}

#[test]
fn a_member_cannot_remove_itself() {
    let self_removal = Request { name: "pve1".into(), ..request() };
    assert_eq!(finding_ids(&facts(), &self_removal), ["own-node", "node-online"]);
}

#[test]
fn quorum_is_not_required_if_there_is_nothing_to_remove() {
    let mut already_removed = facts();
    (already_removed.conf_entry, already_removed.membership.is_quorate) = (None, false);
    assert!(finding_ids(&already_removed, &request()).is_empty());
    already_removed.leftovers.records = vec!["/etc/pve/priv/sddc-pve-seen/pve4".into()];
    assert_eq!(finding_ids(&already_removed, &request()), ["no-quorum"]);
}

#[test]
fn findings_are_transient_if_the_cluster_has_not_yet_noticed_the_outage() {
    let seconds = Duration::from_secs;
    let is_transient = |facts: &Facts, waited| are_transient(facts, &refusals(facts, &request()), waited);
    let mut facts = Facts { addresses: vec!["10.88.0.14".into()], ..facts() };
    assert!(!is_transient(&facts, seconds(0)), "there is nothing to wait for");
    facts.membership.online.insert("pve4".into());
    assert!(is_transient(&facts, seconds(0)));
    assert!(!is_transient(&facts, seconds(45)), "the node stays online");
    facts.responding_addresses = vec!["10.88.0.14 port 22".into()];
    assert!(!is_transient(&facts, seconds(0)), "the node is running");
    facts.responding_addresses.clear();
    facts.membership.online.remove("pve4");
    (facts.is_ha_armed, facts.ha_status_expires) = (true, true);
    (facts.ha_resources, facts.is_ha_recovering) = (vec!["vm:100".into()], true);
    assert!(is_transient(&facts, seconds(100)));
    facts.guests = vec![100];
    assert!(is_transient(&facts, seconds(100)), "the guest moves with its HA resource");
    facts.is_ha_recovering = false;
    assert!(!is_transient(&facts, seconds(0)), "a resource in the error state is not recovered");
    (facts.ha_resources, facts.guests) = (Vec::new(), vec![101]);
    assert!(!is_transient(&facts, seconds(0)), "guests without HA do not move automatically");
}

#[test]
fn the_advice_for_replication_jobs_deletes_no_replica() {
    let facts = Facts { replication_jobs: vec!["100-0".into()], ..facts() };
    let advice = |rejoins| check_replication(&facts, &Request { rejoins, ..request() }).unwrap().finding;
    assert!(advice(false).contains("sddc.pve.remove -e pve_remove=pve4") && !advice(false).contains("pvesr"));
    assert!(advice(true).contains("pve_ignore_checks=replication to keep these jobs"));
}

#[test]
fn the_findings_for_the_guests_of_a_working_node_name_the_request_to_move_them() {
    let mut facts = Facts { guests: vec![100, 101], ha_resources: vec!["vm:101".into()], ..facts() };
    facts.membership.online.insert(request().name);
    let request = Request { retires: true, ..request() };
    for finding in [check_guests(&facts, &request), check_ha_resources(&facts, &request)] {
        assert!(finding.unwrap().finding.contains("pve_leave_migrate=true"));
    }
}

#[test]
fn the_guests_finding_mentions_the_variable_for_discarding_them() {
    let refusal = refusals(&Facts { guests: vec![100], ..facts() }, &request()).remove(0).to_string();
    assert!(refusal.contains("has guests (100)") && refusal.contains("pve_leave_guests"), "{refusal}");
}

#[test]
fn guests_that_ha_or_a_failover_moves_are_not_offered_for_discarding() {
    let mut facts = Facts {
        guests: vec![104, 105, 106],
        ha_resources: vec!["ct:104".into(), "ct:105".into()],
        replication_jobs: vec!["105-0".into()],
        ..facts()
    };
    facts.forget_guests(&[105]);
    assert_eq!(finding_ids(&facts, &request()), ["guests", "ha-resources"]);
    let text = check_guests(&facts, &request()).unwrap().finding;
    assert!(text.contains("has guests (106)") && text.contains("pve_leave_guests=106 "), "{text}");
}

#[test]
fn the_replicated_guests_of_a_lost_node_are_referred_to_the_failover() {
    let mut facts = Facts { guests: vec![104, 105], ha_resources: vec!["ct:104".into()], ..facts() };
    let name_the_failover = |facts: &Facts| {
        [check_guests(facts, &request()), check_ha_resources(facts, &request())]
            .map(|finding| finding.unwrap().finding.contains("pve_failover_guests"))
    };
    assert_eq!(name_the_failover(&facts), [true, true]);
    facts.responding_addresses = vec!["10.88.0.14 port 22".into()];
    assert_eq!(name_the_failover(&facts), [false, false]);
}

#[test]
fn the_guests_of_a_running_node_are_not_given_a_second_owner() {
    type Change = fn(&mut Facts, &mut Request);
    let signs_of_life: [Change; 5] = [
        |facts, _| facts.membership.online.extend(["pve4".to_owned()]),
        |facts, _| facts.connected_links = vec![0],
        |facts, _| facts.responding_addresses = vec!["10.88.0.14 port 22".into()],
        |_, request| request.is_verified_stopped = true,
        |_, request| request.root_keys = vec!["SHA256:four".into()],
    ];
    for change in signs_of_life {
        let mut facts = Facts { guests: vec![103, 109], ..facts() };
        let mut request = Request { guests: vec![103, 120], ..request() };
        change(&mut facts, &mut request);
        let text = check_guests(&facts, &request).unwrap().finding;
        assert!(
            text.contains("sddc.pve.remove -e pve_remove=pve4 -e pve_leave_guests=103,109,120"),
            "{text}"
        );
        assert!(text.contains("keeps its own copy") && !text.contains("/etc/pve/nodes"), "{text}");
    }
    let text = check_guests(&Facts { guests: vec![103], ..facts() }, &request()).unwrap().finding;
    assert!(text.contains("Only if it is powered off") && text.contains("/etc/pve/nodes"), "{text}");
}

#[test]
fn the_findings_for_a_running_node_advise_the_playbook() {
    let responding_addresses = vec!["10.88.0.14 port 22".to_owned()];
    let facts = Facts { connected_links: vec![0], responding_addresses, ..facts() };
    for check in [check_offline, check_unreachable] {
        let text = check(&facts, &request()).unwrap().finding;
        assert!(text.contains("run sddc.pve.remove -e pve_remove=pve4"), "{text}");
    }
}
