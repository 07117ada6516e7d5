//! Runs the modules on clusters that were broken in ways that administrators have reported: `recover` must name the
//! cause, and no module may start a change that cannot succeed.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::Duration;

use ansible_module::AnyModule;
use fake::fixtures::{assert_unchanged, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, golden};
use formats::corosync_conf::{CorosyncConf, LOCAL_CONF, SHARED_CONF};
use formats::facts::{Address, ClusterState, Quorum};
use formats::inventory::DesiredNode;
use membership::modules::{pve_cluster_member, pve_cluster_plan_info};
use observe::gather::gather;
use repair::modules::{pve_cluster_links, pve_cluster_recover, pve_qdevice};
use repair::recovery;
use serde_json::{Map, Value, json};

const NAMES: [&str; 3] = ["pve1", "pve2", "pve3"];

fn three_nodes() -> String {
    golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve")
}

fn two_nodes() -> String {
    let mut conf = CorosyncConf::parse(&three_nodes()).unwrap();
    conf.remove_node("pve3");
    conf.render()
}

fn address(name: &str) -> String {
    format!("10.88.0.1{}", &name[3..])
}

/// Returns a member that is connected to the `online` nodes.
fn member(name: &str, conf: &str, online: &[&str]) -> Fake {
    let fake = Fake::member(name, &address(name), conf);
    fake.machine().online = Some(online.iter().map(|name| (*name).to_owned()).collect());
    let pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    fake.write("/etc/pve/pve-root-ca.pem", pem);
    for node in CorosyncConf::parse(conf).unwrap().nodes() {
        fake.write(&format!("/etc/pve/nodes/{}/pve-ssl.pem", node.name), pem);
    }
    fake
}

fn add_address(fake: &Fake, address: &str) {
    let address = Address { interface: "vmbr1".into(), address: address.into(), prefix: 24, mtu: Some(1500) };
    fake.machine().addresses.push(address);
}

fn entry(fake: &Fake) -> Value {
    let facts = gather(&fake.node(), Duration::from_secs(1));
    json!({"name": facts.node, "address": facts.addresses[0].address, "info": facts})
}

fn arguments(
    module: &dyn AnyModule<host::Node>,
    mut args: Value,
    check_mode: bool,
) -> ansible_module::Invocation {
    args["cluster_name"] = json!("oracle");
    with_check_mode(invocation(module, args), check_mode)
}

fn recover(on: &Fake, nodes: &[&Fake], apply: bool) -> Map<String, Value> {
    let args = json!({"nodes": nodes.iter().map(|fake| entry(fake)).collect::<Vec<_>>(), "apply": apply});
    fields(run_module(
        pve_cluster_recover::run,
        &on.node(),
        &arguments(&pve_cluster_recover::MODULE, args, false),
    ))
}

/// Returns each diagnosis as `NODE [ID] REMEDY`, where the remedy is cut down to its command if it has one.
fn advice(nodes: &[&Fake]) -> Vec<String> {
    let result = recover(nodes[0], nodes, false);
    let line = |problem: &Value| {
        let [node, id, remedy] = ["node", "id", "remedy"].map(|key| problem[key].as_str().unwrap());
        let start = remedy.rfind(": run ").max(remedy.rfind(": on ")).map_or(0, |index| index + 2);
        format!("{node} [{id}] {}", &remedy[start..])
    };
    result["diagnoses"].as_array().unwrap().iter().map(line).collect()
}

/// Returns two members whose only link, on 10.89.0.0/24, is down.
fn cut_pair() -> [Fake; 2] {
    let conf = two_nodes().replace("10.88.0.", "10.89.0.");
    ["pve1", "pve2"].map(|name| {
        let fake = member(name, &conf, &[]);
        add_address(&fake, &address(name).replace("88", "89"));
        fake
    })
}

fn reconnect(on: &Fake, nodes: &[Value], networks: Value, check_mode: bool) -> Map<String, Value> {
    let hosts: Vec<_> =
        nodes.iter().map(|node| json!({"host": node["name"], "info": node["info"]})).collect();
    let args = json!({"hosts": hosts, "link_networks": networks, "reconnect": true});
    fields(run_module(
        pve_cluster_links::run,
        &on.node(),
        &arguments(&pve_cluster_links::MODULE, args, check_mode),
    ))
}

#[test]
fn running_nodes_without_a_working_link_are_advised_a_new_link() {
    let [first, second] = cut_pair();
    assert_eq!(
        advice(&[&first, &second]),
        [" [no-quorum] run sddc.pve.links -e '{pve_links: {1: 10.88.0.0/24}}'"]
    );
}

#[test]
fn only_nodes_that_do_not_respond_are_offered_as_lost() {
    let conf = three_nodes();
    let advice = advice(&[&member("pve1", &conf, &[]), &member("pve2", &conf, &[])]);
    assert_eq!(advice[0], " [no-quorum] run sddc.pve.recover -e pve_recover=apply -e pve_gone=pve3");
}

#[test]
fn link_is_added_without_quorum() {
    let pair = cut_pair();
    let (nodes, networks) = (pair.each_ref().map(entry), json!({"1": "10.88.0.0/24"}));
    let before = state(&pair[0]);
    let preview = reconnect(&pair[0], &nodes, networks.clone(), true);
    assert_eq!(preview["changes"], json!(["add link 1"]), "{preview:?}");
    let moved = reconnect(&pair[0], &nodes, json!({"0": "10.88.0.0/24"}), true);
    assert!(
        moved["msg"].to_string().contains("Afterwards: remove link 0, add link 0, remove link 1"),
        "{moved:?}"
    );
    assert_unchanged(&pair[0], &before);
    // The first node stays alone. The second one finds it, and can then write to /etc/pve.
    pair[1].on(|machine, cmd| {
        if cmd.line() == "systemctl start corosync" {
            machine.online = None;
        }
        None
    });
    for fake in &pair {
        let result = reconnect(fake, &nodes, networks.clone(), false);
        assert_eq!(result["changed"], true, "{result:?}");
    }
    let files = [(0, LOCAL_CONF), (1, LOCAL_CONF), (1, SHARED_CONF)]
        .map(|(index, path)| pair[index].machine().read(path));
    assert!(files[0].contains("ring1_addr: 10.88.0.12") && files[0].contains("ring0_addr: 10.89.0.12"));
    assert!(files.iter().all(|file| *file == files[0]), "{files:?}");
}

#[test]
fn interrupted_reconnection_gives_all_members_a_higher_version() {
    let pair = cut_pair();
    let networks = json!({"1": "10.88.0.0/24"});
    reconnect(&pair[0], &pair.each_ref().map(entry), networks.clone(), false);
    let nodes = pair.each_ref().map(entry);
    for fake in &pair {
        reconnect(fake, &nodes, networks.clone(), false);
        let conf = CorosyncConf::parse(&fake.machine().read(LOCAL_CONF)).unwrap();
        assert_eq!((conf.config_version(), conf.cluster_links().len()), (Some(5), 2));
    }
}

#[test]
fn link_is_not_added_without_quorum_unless_every_member_takes_part() {
    let pair = cut_pair();
    let [first, second] = pair.each_ref().map(entry);
    let before = state(&pair[0]);
    let silent = json!({"name": "pve2", "info": null});
    let result = reconnect(&pair[0], &[first.clone(), silent], json!({"1": "10.88.0.0/24"}), false);
    assert!(result["msg"].to_string().contains("pve2 does not respond as a member"), "{result:?}");
    let result = reconnect(&pair[0], &[first, second], json!({}), false);
    assert!(result["msg"].to_string().contains("the inventory has no new link"), "{result:?}");
    assert_unchanged(&pair[0], &before);
}

/// Returns a cluster in which the address of pve3 was edited in corosync.conf, and only pve3 restarted corosync.
fn edited_address() -> [Fake; 3] {
    let conf = three_nodes().replace("10.88.0.13", "10.88.0.33");
    let [first, second] = ["pve1", "pve2"].map(|name| {
        let fake = member(name, &conf, &["pve1", "pve2"]);
        fake.machine().stale_addresses.insert("10.88.0.33".into(), "10.88.0.13".into());
        fake
    });
    let third = member("pve3", &conf, &[]);
    third.machine().addresses[0].address = "10.88.0.33".into();
    [first, second, third]
}

#[test]
fn corosync_with_an_outdated_address_is_restarted_and_the_network_is_not_blamed() {
    let [first, second, third] = &edited_address();
    let apply = "[stale-addresses] run sddc.pve.recover -e pve_recover=apply";
    assert_eq!(advice(&[first, second, third]), [format!("pve1 {apply}"), format!("pve2 {apply}")]);
    assert_eq!(recover(first, &[first, second, third], true)["changed"], true);
    assert_eq!(advice(&[first, second, third]), [format!("pve2 {apply}")]);
}

#[test]
fn corosync_is_not_restarted_while_ha_is_active() {
    let [first, second, third] = &edited_address();
    second.write("/etc/pve/nodes/pve2/lrm_status", r#"{"mode":"active","state":"active"}"#);
    let disarm = "pve1 [stale-addresses] on pve2, run: ha-manager crm-command disarm-ha freeze";
    assert_eq!(advice(&[first, second, third])[0], disarm);
    assert_eq!(recover(first, &[first, second, third], true)["changed"], false);
}

/// Returns the members pve1 and pve2, which count the vote of pve3 although pve3 does not run pmxcfs with them.
fn members_with_stray_voter() -> [Fake; 2] {
    ["pve1", "pve2"].map(|name| {
        let fake = member(name, &three_nodes(), &NAMES);
        fake.machine().without_pmxcfs.insert("pve3".into());
        fake
    })
}

#[test]
fn voter_without_proxmox_ve_is_reported_and_then_removed() {
    let [first, second] = &members_with_stray_voter();
    for fake in [first, second] {
        std::fs::remove_dir_all(fake.path("/etc/pve/nodes/pve3")).unwrap();
    }
    assert_eq!(
        advice(&[first, second]),
        ["pve3 [corosync-only] on pve3, run: systemctl disable --now corosync"]
    );
    for fake in [first, second] {
        fake.machine().online = Some(["pve1".to_owned(), "pve2".to_owned()].into());
    }
    assert_eq!(advice(&[first, second]), ["pve3 [unknown-node] run sddc.pve.remove -e pve_remove=pve3"]);
}

/// Returns a node that has removed corosync.conf from its /etc/pve, while corosync keeps running.
fn half_separated(name: &str, conf: &str) -> Fake {
    let fake = Fake::standalone(name, &address(name));
    fake.write(LOCAL_CONF, conf);
    fake.write("/etc/corosync/authkey", [7; 256]);
    fake.machine().start("corosync.service");
    fake.write(&format!("/etc/pve/nodes/{name}/lxc/103.conf"), "");
    fake.write("/etc/pve/.vmlist", json!({"ids": {"103": {"node": name, "type": "lxc"}}}).to_string());
    fake
}

#[test]
fn half_separated_node_is_removed_with_its_guests() {
    let [first, second] = &members_with_stray_voter();
    let third = half_separated("pve3", &three_nodes());
    assert_eq!(
        advice(&[first, second, &third]),
        ["pve3 [half-member] on pve3, run: systemctl stop corosync"]
    );
    third.machine().stop("corosync.service");
    for fake in [first, second] {
        fake.machine().online = Some(["pve1".to_owned(), "pve2".to_owned()].into());
    }
    let remove = "pve3 [half-member] run sddc.pve.remove -e pve_remove=pve3 -e pve_leave_guests=103";
    assert_eq!(advice(&[first, second, &third]), [remove]);
    // HA has recovered the guest on another member.
    second.write("/etc/pve/.vmlist", json!({"ids": {"103": {"node": "pve2", "type": "lxc"}}}).to_string());
    let advice = advice(&[first, second, &third]);
    assert!(advice[0].contains("(103) now belong to other members, and must not run twice"), "{advice:?}");
}

#[test]
fn half_separated_node_of_a_pair_is_not_sent_to_a_playbook_that_needs_quorum() {
    let (first, second) = (member("pve1", &two_nodes(), &NAMES), half_separated("pve2", &two_nodes()));
    assert_eq!(advice(&[&first, &second]), ["pve2 [half-member] on pve2, run: systemctl stop corosync"]);
    second.machine().stop("corosync.service");
    first.machine().online = Some([].into());
    assert_eq!(
        advice(&[&first, &second]),
        [" [no-quorum] follow the remedies below", "pve2 [half-member] on pve1, run: pvecm expected 1"]
    );
}

#[test]
fn separated_nodes_leave_together_while_quorum_depends_on_lowered_votes() {
    let first = member("pve1", &three_nodes(), &NAMES);
    let [second, third] = ["pve2", "pve3"].map(|name| half_separated(name, &three_nodes()));
    for fake in [&second, &third] {
        fake.machine().stop("corosync.service");
    }
    second.write("/etc/pve/.vmlist", json!({"ids": {}}).to_string());
    first.machine().online = Some([].into());
    first.machine().expected_votes = Some(1);
    let both = |command: &str| ["pve2", "pve3"].map(|name| format!("{name} [half-member] run {command}"));
    assert_eq!(
        advice(&[&first, &second, &third]),
        both("sddc.pve.remove -e pve_remove=pve2,pve3 -e pve_leave_guests=103")
    );
    third.write("/etc/pve/.vmlist", json!({"ids": {}}).to_string());
    assert_eq!(advice(&[&first, &second, &third]), both("sddc.pve.rejoin -e pve_rejoin=pve2,pve3"));
}

#[test]
fn newer_configuration_that_all_members_use_is_copied_to_pmxcfs() {
    let members = NAMES.map(|name| {
        let fake = member(name, &three_nodes(), &NAMES);
        fake.write(LOCAL_CONF, three_nodes().replace("config_version: 3", "config_version: 4"));
        fake
    });
    let nodes = members.each_ref();
    assert_eq!(advice(&nodes), ["pve3 [newer-configuration] run sddc.pve.recover -e pve_recover=apply"]);
    recover(nodes[2], &nodes, true);
    assert!(nodes[2].machine().read(SHARED_CONF).contains("config_version: 4"));
}

#[test]
fn admission_that_only_the_local_file_has_kept_is_not_blamed_on_the_network() {
    let mut reverted = CorosyncConf::parse(&two_nodes()).unwrap();
    assert!(reverted.remove_node("pve2"));
    let first = member("pve1", &reverted.render(), &[]);
    first.write(LOCAL_CONF, two_nodes().replace("config_version: 3", "config_version: 4"));
    let command = "cp /etc/pve/corosync.conf /etc/corosync/corosync.conf && systemctl restart corosync";
    assert_eq!(
        advice(&[&first, &Fake::standalone("pve2", &address("pve2"))]),
        [
            " [no-quorum] follow the remedies below",
            &format!("pve1 [newer-configuration] on pve1, run: {command}")
        ]
    );
}

#[test]
fn configuration_is_not_changed_while_another_members_pmxcfs_has_stopped() {
    let first = member("pve1", &three_nodes(), &NAMES);
    first.on(|_, cmd| {
        let stdout =
            "pve_dcdb_v1\n\t\t7\t1\n\t\t7\t2\npve_kvstore_v1\n\t\t7\t1\n\t\t7\t2\n\t\t7\t3\n".to_owned();
        (cmd.program == "corosync-cpgtool")
            .then(|| Ok(host::Output { code: Some(0), stdout, stderr: String::new() }))
    });
    let refusals = formation::conf_change::conf_guard::query(&first.node(), &[]).unwrap();
    assert!(refusals.len() == 1 && refusals[0].finding.starts_with("pve3 would miss"), "{refusals:?}");
    assert!(formation::conf_change::conf_guard::query(&first.node(), &["pve3".into()]).unwrap().is_empty());
}

#[test]
fn node_list_that_a_minority_has_edited_is_not_copied_to_pmxcfs() {
    let mut edited = CorosyncConf::parse(&three_nodes()).unwrap();
    assert!(edited.remove_node("pve1") && edited.remove_node("pve2") && edited.increment_version() == 4);
    let third = member("pve3", &three_nodes(), &[]);
    third.write(LOCAL_CONF, edited.render());
    assert_eq!(recover(&third, &[&third], true)["changed"], false);
    assert_eq!(third.machine().read(SHARED_CONF), three_nodes());
}

#[test]
fn mistyped_address_is_reverted() {
    let [first, second, third] = &edited_address();
    third.machine().addresses[0].address = "10.88.0.13".into();
    let advice = advice(&[first, second, third]);
    assert!(advice[0].starts_with("pve1 [stale-addresses] on pve1, run: perl"), "{advice:?}");
    assert_eq!(
        follow_edit(&advice[0], first),
        three_nodes().replace("config_version: 3", "config_version: 4")
    );
}

/// Returns the file that the Perl program in this advice makes of a member's corosync.conf.
#[allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "the test runs the printed program")]
fn follow_edit(advice: &str, member: &Fake) -> String {
    let program = advice.split('\'').nth(1).unwrap();
    let output =
        std::process::Command::new("perl").args(["-0pe", program]).arg(member.path(SHARED_CONF)).output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

/// The configuration of three nodes after every address was set to the new address of pve3.
fn one_address_for_all() -> String {
    let conf = three_nodes().replace("config_version: 3", "config_version: 4");
    NAMES.iter().fold(conf, |conf, name| conf.replace(&address(name), "10.88.0.23"))
}

/// Returns pve1 or pve2, which had quorum together before they received this file.
fn quorate_with(name: &str, conf: &str) -> Fake {
    let fake = member(name, &three_nodes(), &["pve1", "pve2"]);
    fake.write(SHARED_CONF, conf);
    fake
}

/// The file that corrects [`one_address_for_all`].
fn only_third_moved() -> String {
    three_nodes().replace("config_version: 3", "config_version: 5").replace("10.88.0.13", "10.88.0.23")
}

#[test]
fn duplicate_address_is_reverted_only_for_the_nodes_that_lack_it_and_is_never_copied() {
    let [first, second] = &["pve1", "pve2"].map(|name| quorate_with(name, &one_address_for_all()));
    let third = &member("pve3", &three_nodes(), &[]);
    third.machine().addresses[0].address = "10.88.0.23".into();
    let mut nodes = [first, second, third].map(entry);
    for node in &mut nodes[..2] {
        for (index, name) in NAMES.iter().enumerate() {
            node["info"]["cluster"]["nodes"][index]["stale_links"] = json!({"0": address(name)});
        }
    }
    let before = state(third);
    let call = arguments(&pve_cluster_recover::MODULE, json!({"nodes": nodes, "apply": true}), false);
    let result = fields(run_module(pve_cluster_recover::run, &third.node(), &call));
    let problem = &result["diagnoses"][0];
    assert!(problem["finding"].to_string().contains("is already used by"), "{result:?}");
    assert_eq!(follow_edit(problem["remedy"].as_str().unwrap(), second), only_third_moved());
    assert_unchanged(third, &before);
}

#[test]
fn duplicate_address_is_corrected_on_every_member_if_none_has_quorum() {
    let members = NAMES.map(|name| member(name, &one_address_for_all(), &[]));
    members[2].machine().addresses[0].address = "10.88.0.23".into();
    let nodes = members.each_ref();
    let apply = |name| format!("{name} [broken-configuration] run sddc.pve.recover -e pve_recover=apply");
    assert_eq!(advice(&nodes)[1..], NAMES.map(apply));
    recover(nodes[0], &nodes, true);
    assert_eq!(nodes[0].machine().read(LOCAL_CONF), only_third_moved());
}

#[test]
fn temporary_link_does_not_keep_the_file_from_being_copied() {
    let mut conf = CorosyncConf::parse(&three_nodes()).unwrap();
    let link = conf.cluster_links().remove(&0).unwrap();
    conf.set_links(&[(0, link.clone()), (1, link)].into());
    conf.increment_version();
    let [first, second] = &["pve1", "pve2"].map(|name| quorate_with(name, &conf.render()));
    let advice = advice(&[first, second, &member("pve3", &three_nodes(), &[])]);
    assert_eq!(
        advice.last().unwrap(),
        "pve3 [older-configuration] run sddc.pve.recover -e pve_recover=apply"
    );
}

#[test]
fn no_node_is_admitted_to_an_invalid_node_list() {
    let first = member("pve1", &three_nodes().replace("10.88.0.13", "10.88.0.12"), &NAMES);
    let refusals = formation::conf_change::conf_guard::query(&first.node(), &[]).unwrap();
    assert_eq!(refusals.iter().map(|refusal| &refusal.id).collect::<Vec<_>>(), ["invalid-configuration"]);
    assert!(formation::conf_change::conf_guard::query(&first.node(), &["pve3".into()]).unwrap().is_empty());
}

/// Returns the diagnosis for three members with these further networks, of which pve2 and pve3 cannot reach each other.
fn broken_path(networks: &[&str]) -> (String, String) {
    let members = [("pve1", &["pve3"][..]), ("pve2", &[]), ("pve3", &["pve1"])].map(|(name, online)| {
        let fake = member(name, &three_nodes(), online);
        networks.iter().for_each(|network| add_address(&fake, &network.replace('N', &name[3..])));
        let mut node = entry(&fake);
        for peer in node["info"]["links"][0]["peers"].as_array_mut().unwrap() {
            peer["connected"] = json!(name == "pve1" || peer["nodeid"] == 1);
        }
        node
    });
    let call = arguments(&pve_cluster_recover::MODULE, json!({"nodes": members}), false);
    let result =
        fields(run_module(pve_cluster_recover::run, &member("pve1", &three_nodes(), &[]).node(), &call));
    ["finding", "remedy"].map(|key| result["diagnoses"][0][key].as_str().unwrap().to_owned()).into()
}

#[test]
fn broken_path_is_located_and_bypassed_over_a_network_that_all_members_have() {
    // Every node has the same address in the first network, as on the gateway of an SDN subnet.
    let (finding, remedy) = broken_path(&["10.90.0.1", "10.89.0.1N"]);
    assert!(finding.ends_with("link 0 is down between pve2 and pve3"), "{finding}");
    assert!(remedy.ends_with("run sddc.pve.links -e '{pve_links: {1: 10.89.0.0/24}}'"), "{remedy}");
    assert!(
        !remedy.contains("10.90") && !broken_path(&["10.90.0.1"]).1.contains("sddc.pve.links"),
        "{remedy}"
    );
}

#[test]
fn forced_quorum_permits_no_removal_and_leads_to_the_lost_members() {
    let first = member("pve1", &three_nodes(), &[]);
    first.node().run(&host::Cmd::new("pvecm", ["expected", "1"], Duration::from_secs(1))).unwrap();
    let gone = "run sddc.pve.recover -e pve_recover=apply -e pve_gone=pve2,pve3";
    let advice = advice(&[&first]);
    assert_eq!(advice[0], format!(" [forced-quorum] {gone}"));
    assert!(advice.iter().all(|line| !line.contains("sddc.pve.remove")), "{advice:?}");
    let refusal = |node: Value| {
        let call = arguments(&pve_cluster_member::MODULE, json!({"state": "absent", "nodes": [node]}), true);
        fields(run_module(pve_cluster_member::run, &first.node(), &call))["msg"].to_string()
    };
    let msg = refusal(json!({"name": "pve3"}));
    assert!(msg.contains("[forced-quorum]") && msg.contains(gone), "{msg}");
    // pve2 cannot have quorum on its own.
    assert!(refusal(json!({"name": "pve3", "proven_stopped": true})).contains("would be removed"));
}

#[test]
fn refusals_that_the_separation_resolves_are_not_reported() {
    let first = member("pve1", &three_nodes(), &NAMES);
    let args = json!({"state": "absent", "nodes": [{"name": "pve3"}], "foreseen": ["node-online"]});
    let refusals = |check_mode| {
        let call = arguments(&pve_cluster_member::MODULE, args.clone(), check_mode);
        fields(run_module(pve_cluster_member::run, &first.node(), &call)).remove("refusals")
    };
    assert_eq!((refusals(true), refusals(false)), (None, Some(json!(["node-online"]))));
}

#[test]
fn lost_half_of_a_cluster_with_a_quorum_device_is_not_sent_to_remove() {
    let mut conf = CorosyncConf::parse(&two_nodes()).unwrap();
    conf.set_qdevice("10.88.0.30");
    let first = member("pve1", &conf.render(), &[]);
    let mut facts = gather(&first.node(), Duration::from_secs(1));
    facts.quorum =
        Some(Quorum { quorate: true, expected_votes: 3, total_votes: 2, quorum: 2, members: vec![1] });
    facts.state = ClusterState::Member;
    let nodes =
        [DesiredNode { name: "pve1".into(), info: Some(Box::new(facts.clone())), ..DesiredNode::default() }];
    let remedy = recovery::diagnose("oracle", &nodes).diagnoses[0].remedy();
    assert!(remedy.ends_with("-e pve_gone=pve2"), "{remedy}");
    assert!(recovery::lost_members::plan("oracle", &facts, &nodes, &["pve2".into()]).is_ok());
}

#[test]
fn mistyped_address_in_a_pair_is_corrected_with_links() {
    let conf = two_nodes().replace("10.88.0.12", "10.88.0.32");
    let pair = ["pve1", "pve2"].map(|name| member(name, &conf, &[]));
    pair[0].machine().stale_addresses.insert("10.88.0.32".into(), "10.88.0.12".into());
    assert_eq!(advice(&pair.each_ref())[1], "pve2 [address-not-local] run sddc.pve.links");
    let result = reconnect(&pair[0], &pair.each_ref().map(entry), json!({"0": "10.88.0.0/24"}), true);
    assert_eq!(result["changes"], json!(["add link 1"]), "{result:?}");
}

#[test]
fn link_that_was_added_in_vain_is_not_advised_again() {
    let pair = cut_pair();
    let nodes = pair.each_ref().map(entry);
    for fake in &pair {
        reconnect(fake, &nodes, json!({"1": "10.88.0.0/24"}), false);
    }
    let advice = advice(&pair.each_ref());
    assert!(advice.len() == 1 && advice[0].starts_with(" [no-quorum] repair the network"), "{advice:?}");
}

#[test]
fn link_that_is_configured_by_name_is_no_problem() {
    let conf = three_nodes().replace("ring0_addr: 10.88.0.1", "ring0_addr: corosync");
    let members = NAMES.map(|name| member(name, &conf, &NAMES));
    let advice = advice(&members.each_ref());
    assert!(advice.iter().all(|line| !line.contains("address-not-local")), "{advice:?}");
}

#[test]
fn no_module_changes_corosync_conf_unless_every_voter_can_load_it() {
    type Break = fn(&Fake);
    let cases: [(Break, &str); 2] = [
        (|fake| _ = fake.machine().without_pmxcfs.insert("pve3".into()), "[votes-without-pmxcfs] pve3"),
        (
            |fake| _ = fake.machine().stale_addresses.insert("10.88.0.13".into(), "10.88.0.3".into()),
            "[reload-rejected]",
        ),
    ];
    let mut conf = CorosyncConf::parse(&three_nodes()).unwrap();
    let mut fourth = conf.node("pve3").unwrap();
    (fourth.name, fourth.nodeid, fourth.links) = ("pve4".into(), 4, [(0, address("pve4"))].into());
    conf.upsert_node(&fourth);
    for (break_cluster, refusal) in cases {
        let fake = member("pve1", &conf.render(), &["pve2", "pve3", "pve4"]);
        break_cluster(&fake);
        let joiner = Fake::standalone("pve5", "10.88.0.15");
        let key = formation::credential::seal::request(&joiner.node(), "pve5").unwrap().public_key;
        let admit = json!({"nodes": [{"name": "pve5", "links": [{"number": 0, "address": "10.88.0.15"}], "public_key": key}]});
        let remove = json!({"state": "absent", "nodes": [{"name": "pve4"}]});
        let host = |id: u8| json!({"host": format!("pve{id}"), "links": [{"number": 1, "address": format!("10.89.0.1{id}")}]});
        let node = fake.node();
        for check_mode in [true, false] {
            let call = |module, args: &Value| arguments(module, args.clone(), check_mode);
            let plan = json!({"nodes": [entry(&fake), entry(&joiner)]});
            let device = json!({"state": "requested", "host": "10.88.0.30"});
            let mut results = vec![
                fields(run_module(
                    pve_cluster_plan_info::run,
                    &node,
                    &call(&pve_cluster_plan_info::MODULE, &plan),
                )),
                fields(run_module(
                    pve_cluster_member::run,
                    &node,
                    &call(&pve_cluster_member::MODULE, &admit),
                )),
                fields(run_module(
                    pve_cluster_member::run,
                    &node,
                    &call(&pve_cluster_member::MODULE, &remove),
                )),
                fields(run_module(pve_qdevice::run, &node, &call(&pve_qdevice::MODULE, &device))),
            ];
            if refusal.contains("pmxcfs") {
                let links = json!({"hosts": [host(1), host(2), host(3), host(4)]});
                results.push(fields(run_module(
                    pve_cluster_links::run,
                    &node,
                    &call(&pve_cluster_links::MODULE, &links),
                )));
            }
            for result in results {
                assert!(result["msg"].to_string().contains(refusal), "{refusal}: {result:?}");
            }
            assert_eq!(fake.machine().read(SHARED_CONF), conf.render());
        }
    }
}
