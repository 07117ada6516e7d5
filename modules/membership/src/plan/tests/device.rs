//! Tests of joins to a cluster with a quorum device, and of joining nodes that have guests.

use super::*;

fn with_device(joiners: &[&str]) -> Request {
    let mut conf = CorosyncConf::parse(&fake::fixtures::conf_with_second_node()).unwrap();
    conf.set_qdevice("10.88.0.30");
    let members = ["pve1", "pve2"].map(|name| member(name, &conf.render(), None));
    let nodes = members.into_iter().chain(joiners.iter().map(|name| fresh(name))).collect();
    Request { cluster_name: "oracle".to_owned(), nodes, may_pause_device: true, ..Request::default() }
}

#[test]
fn device_is_removed_for_joins_and_restored_only_for_an_even_node_count() {
    for (joiners, device) in [
        (&["pve3"][..], Some(DeviceOutcome::Removed)),
        (&["pve3", "pve4"], Some(DeviceOutcome::Restored)),
        (&[], None),
    ] {
        let plan = plan(&with_device(joiners));
        assert_eq!((plan.refusals(), plan.device, plan.joins.len()), (vec![], device, joiners.len()));
        assert_eq!(plan.conf_after.contains("device"), joiners.is_empty());
        assert!(plan.forecast.iter().all(|step| step.quorate_meanwhile));
    }
}

#[test]
fn device_is_not_removed_if_a_member_is_missing_or_could_be_fenced() {
    let refusal = |request: &Request| plan(request).refusals().first().map(|(_, reason)| reason.to_string());
    let mut request = with_device(&["pve3"]);
    request.nodes[1].info.as_mut().unwrap().ha.active = true;
    assert!(refusal(&request).unwrap().contains("pve_ha_disarm=true"));
    request.may_disarm = true;
    assert_eq!((refusal(&request), plan(&request).disarms_ha), (None, true));
    request.nodes[1].info = None;
    assert!(refusal(&request).unwrap().contains("bring pve2 online"));
}

#[test]
fn node_in_with_guests_imports_its_guests_and_the_other_creates_the_cluster() {
    let with_guest = |name: &str| {
        let mut node = fresh(name);
        node.info.as_mut().unwrap().guests.push(Guest { vmid: 100, kind: "qemu".to_owned() });
        node
    };
    let nodes = vec![with_guest("pve1"), with_guest("pve2")];
    let mut request = Request { cluster_name: "oracle".to_owned(), nodes, ..Request::default() };
    assert!(plan(&request).refusals()[0].1.contains("-e pve_join_with_guests=pve2"));
    request.with_guests = vec!["PVE1.example.org".to_owned()];
    let planned = plan(&request);
    assert_eq!((planned.primary.unwrap(), planned.with_guests), ("pve2".to_owned(), vec!["pve1".to_owned()]));
    request.with_guests = vec!["pve7".to_owned()];
    assert!(plan(&request).refusals()[0].1.contains("pve_join_with_guests: there is no node"));
}

#[test]
fn each_refusal_lists_all_nodes_whose_guests_must_be_imported() {
    let mut request = with_device(&["pve3", "pve4", "pve5", "pve6"]);
    for node in &mut request.nodes[..5] {
        node.info.as_mut().unwrap().guests.push(Guest { vmid: 100, kind: "qemu".to_owned() });
    }
    request.with_guests = vec!["pve4".to_owned()];
    let plan = plan(&request);
    for name in ["pve3", "pve5"] {
        assert!(
            reason(&plan, name).contains("pve_join_with_guests=pve3,pve4,pve5, or"),
            "{:?}",
            plan.decisions
        );
    }
}

#[test]
fn link_missing_from_the_inventory_is_kept_regardless_of_the_node_address() {
    for (links, expects_note) in
        [(serde_json::json!([]), false), (serde_json::json!([{"number": 0, "address": "10.90.0.11"}]), true)]
    {
        let mut request = with_device(&[]);
        let info = with_address(request.nodes[0].clone(), "10.90.0.11").info;
        let host = serde_json::json!({"host": "pve1", "address": "10.90.0.11", "links": links, "info": info});
        request.nodes[0] =
            inventory::hosts::nodes(&[serde_json::from_value(host).unwrap()], "oracle").remove(0);
        let notes = plan(&request).notes;
        assert_eq!(notes.iter().any(|note| note.starts_with("pve1")), expects_note, "{notes:?}");
    }
}

#[test]
fn differing_links_or_priorities_refer_to_the_links_playbook() {
    for (address, priority, expects_note) in
        [("10.88.0.11", None, false), ("10.88.0.11", Some(5), true), ("10.90.0.11", None, true)]
    {
        let mut request = with_device(&[]);
        let link = formats::corosync_conf::LinkAddress { number: 0, address: address.to_owned(), priority };
        request.nodes[0].links = Some(vec![link]);
        let is_links_note = |note: &String| {
            note.starts_with("pve1") && note.ends_with("To change its links, run sddc.pve.links")
        };
        assert_eq!(plan(&request).notes.iter().any(is_links_note), expects_note, "{address} {priority:?}");
    }
}
