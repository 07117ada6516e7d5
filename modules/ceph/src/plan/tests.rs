//! Tests Ceph planning with the facts of small clusters.

use formats::ceph::GlobalConf;
use formats::disk::Disk;
use formats::facts::Address;
use formats::finding::fatal_lines;

use super::*;

fn disk(name: &str) -> Disk {
    let path = format!("/dev/disk/by-id/{name}");
    Disk { device: format!("/dev/{name}"), names: vec![path.clone()], path, size: 8 << 30, ..Disk::default() }
}

fn host(number: u8) -> Host {
    let address = format!("10.88.0.1{number}");
    let interface_address = |address: &str| Address {
        address: address.to_owned(),
        prefix: 24,
        interface: "eno1".into(),
        mtu: None,
    };
    let facts = CephFacts {
        node: format!("pve{number}"),
        missing_packages: vec!["ceph-osd".to_owned()],
        addresses: vec![interface_address(&address), interface_address(&format!("10.89.0.1{number}"))],
        clock_offset: Some(0.001),
        memory: 64 << 10,
        disks: vec![disk("a"), Disk { problem: Some("it is mounted".into()), ..disk("b") }],
        ..CephFacts::default()
    };
    let osds = vec![DesiredOsd { device: "/dev/disk/by-id/a".to_owned(), ..DesiredOsd::default() }];
    Host { name: facts.node.clone(), address, facts: Some(facts), osds }
}

fn fresh_cluster(count: u8) -> DesiredState {
    let pool = DesiredPool { name: "vm".to_owned(), ..DesiredPool::default() };
    DesiredState { hosts: (1..=count).map(host).collect(), pools: vec![pool], ..DesiredState::default() }
}

fn facts(desired: &mut DesiredState, index: usize) -> &mut CephFacts {
    desired.hosts[index].facts.as_mut().unwrap()
}

#[test]
fn fresh_nodes_get_packages_daemons_and_osds() {
    let plan = plan(&fresh_cluster(4));
    assert!(fatal_lines(&plan.checks).is_empty(), "{:?}", plan.checks);
    assert_eq!((plan.network.as_str(), plan.first_monitor_host.as_deref()), ("10.88.0.0/24", Some("pve1")));
    assert_eq!(plan.services.len(), 3);
    assert_eq!(plan.osd_hosts.len(), 4);
    assert_eq!(
        plan.steps[0],
        "pve1: add the Ceph packages, a monitor, a manager, an OSD on /dev/disk/by-id/a (8.6 GB)"
    );
    assert_eq!(
        plan.disks[..3],
        [
            "  pve1:",
            "    - /dev/disk/by-id/a  # 8.6 GB",
            "    # unusable: /dev/disk/by-id/b (8.6 GB): it is mounted"
        ]
    );
}

#[test]
fn managers_are_placed_with_the_monitors_and_existing_ones_are_kept() {
    let names = |numbers: &[u8]| numbers.iter().map(|number| format!("pve{number}")).collect::<Vec<_>>();
    let desired = DesiredState { monitors: Some(names(&[1, 2, 3])), ..fresh_cluster(5) };
    for (existing, expected) in [(&[][..], [1, 2, 3]), (&[5], [1, 2, 5])] {
        let mut assigned = services(&desired, &Status { managers: names(existing), ..Status::default() });
        assigned.retain(|_, services| services.contains(&Service::Mgr));
        assert_eq!(assigned.into_keys().collect::<Vec<_>>(), names(&expected));
    }
}

#[test]
fn each_check_fails_with_the_expected_finding() {
    type Mutation = fn(&mut DesiredState);
    let cases: [(&str, Mutation, &str); 11] = [
        (
            "ceph-reinstalled",
            |desired| {
                facts(desired, 1).status = Some(Status { monitors: vec!["pve2".into()], ..Status::default() })
            },
            "pve2 has lost its monitor",
        ),
        ("ceph-nodes", |desired| desired.hosts[1].facts = None, "pve2 could not be checked"),
        (
            "ceph-networks",
            |desired| desired.network = Network::parse_list("10.90.0.0/24").unwrap(),
            "pve1 has no address in the public",
        ),
        (
            "ceph-networks",
            |desired| {
                let conf = GlobalConf {
                    public_network: "10.89.0.0/24".into(),
                    cluster_network: "10.89.0.0/24".into(),
                    ..GlobalConf::default()
                };
                desired
                    .hosts
                    .iter_mut()
                    .for_each(|host| host.facts.as_mut().unwrap().conf = Some(conf.clone()));
                desired.network = Network::parse_list("10.88.0.7/24").unwrap();
            },
            "the Ceph public network is 10.89.0.0/24, not 10.88.0.0/24",
        ),
        (
            "ceph-clocks",
            |desired| facts(desired, 2).clock_offset = Some(-0.08),
            "the clock of pve3 is off by 80 ms",
        ),
        (
            "ceph-clocks",
            |desired| facts(desired, 0).clock_offset = None,
            "the clock of pve1 is not synchronised",
        ),
        (
            "ceph-hosts",
            |desired| desired.hosts[0].osds.clear(),
            "pool vm needs 3 replicas on different nodes, but only 2 would have OSDs",
        ),
        (
            "ceph-disks",
            |desired| facts(desired, 0).disks[0].osds = vec![7],
            "pve1: /dev/disk/by-id/a holds osd.7, which Ceph does not list",
        ),
        (
            "ceph-disks",
            |desired| desired.hosts[0].osds[0].device = "/dev/disk/by-id/b".into(),
            "pve1: /dev/disk/by-id/b is not empty",
        ),
        (
            "ceph-disks",
            |desired| desired.hosts[0].osds[0].device = "/dev/a".into(),
            "pve1: /dev/a may refer to a different disk after a reboot",
        ),
        (
            "ceph-disks",
            |desired| desired.hosts[0].osds = vec![desired.hosts[0].osds[0].clone(); 2],
            "is specified twice",
        ),
    ];
    for (id, break_state, expected) in cases {
        let mut desired = fresh_cluster(3);
        break_state(&mut desired);
        let find_check =
            |desired: &DesiredState| plan(desired).checks.into_iter().find(|check| check.id == id).unwrap();
        let check = find_check(&desired);
        assert!(check.is_fatal() && check.finding.contains(expected), "{id}: {check:?}");
        desired.ignore = vec![id.to_owned()];
        assert_eq!(find_check(&desired).is_fatal(), id == "ceph-disks");
    }
    let mut low_memory = fresh_cluster(3);
    facts(&mut low_memory, 1).memory = 2048;
    let check = plan(&low_memory).checks.into_iter().find(|check| check.id == "ceph-memory").unwrap();
    assert!(check.is_unmet() && !check.is_fatal());
}

#[test]
fn check_can_be_ignored_for_one_node() {
    let is_refused = |desired: &DesiredState| {
        plan(desired).checks.iter().any(|check| check.id == "ceph-clocks" && check.is_fatal())
    };
    let mut desired = fresh_cluster(3);
    desired.ignore = vec!["ceph-clocks:pve3".to_owned()];
    facts(&mut desired, 2).clock_offset = None;
    assert!(!is_refused(&desired));
    facts(&mut desired, 0).clock_offset = None;
    assert!(is_refused(&desired));
}

#[test]
fn existing_daemons_are_kept_and_a_new_node_gets_only_its_osds() {
    let mut desired = fresh_cluster(4);
    let names = |count: u8| -> Vec<String> { (1..=count).map(|number| format!("pve{number}")).collect() };
    let osds = names(3).into_iter().zip([vec![0], vec![1], vec![2]]).collect();
    let status =
        Status { quorum: names(3), monitors: names(3), managers: names(3), osds, ..Status::default() };
    let conf = GlobalConf {
        fsid: "x".into(),
        public_network: "10.88.0.0/24".into(),
        cluster_network: "10.88.0.0/24".into(),
        monitors: names(3),
    };
    for number in 0..4 {
        let facts = facts(&mut desired, number);
        (facts.conf, facts.status) = (Some(conf.clone()), Some(status.clone()));
        if number < 3 {
            facts.missing_packages.clear();
            facts.daemons =
                vec![format!("mon.{}", facts.node), format!("mgr.{}", facts.node), format!("osd.{number}")];
            facts.disks[0].osds = vec![u32::try_from(number).unwrap()];
        }
    }
    let plan = plan(&desired);
    assert!(fatal_lines(&plan.checks).is_empty(), "{:?}", plan.checks);
    assert_eq!((plan.first_monitor_host, plan.osd_hosts), (None, vec!["pve4".to_owned()]));
    assert_eq!(
        plan.steps,
        [
            "pve4: add the Ceph packages, an OSD on /dev/disk/by-id/a (8.6 GB)",
            "if the creation of an OSD fails, wipe its disk again"
        ]
    );
}

/// Returns a running cluster of four nodes with one OSD each and monitors on three of them.
fn running_cluster() -> DesiredState {
    let mut desired = fresh_cluster(4);
    let names = |count: u8| -> Vec<String> { (1..=count).map(|number| format!("pve{number}")).collect() };
    let osds = names(4).into_iter().zip([vec![0], vec![1], vec![2], vec![3]]).collect();
    let status =
        Status { quorum: names(3), monitors: names(3), managers: names(3), osds, ..Status::default() };
    let conf = GlobalConf {
        fsid: "x".into(),
        public_network: "10.88.0.0/24".into(),
        cluster_network: "10.88.0.0/24".into(),
        monitors: names(3),
    };
    for number in 0..4 {
        let facts = facts(&mut desired, number);
        (facts.conf, facts.status) = (Some(conf.clone()), Some(status.clone()));
        facts.missing_packages.clear();
        facts.daemons = vec![format!("osd.{number}")];
        if number < 3 {
            facts.daemons.extend([format!("mon.{}", facts.node), format!("mgr.{}", facts.node)]);
        }
        facts.disks[0].osds = vec![u32::try_from(number).unwrap()];
    }
    desired
}

/// Returns the Ceph status in the facts of each node.
fn statuses(desired: &mut DesiredState) -> impl Iterator<Item = &mut Status> {
    desired.hosts.iter_mut().flat_map(|host| &mut host.facts).flat_map(|facts| &mut facts.status)
}

#[test]
fn monitor_of_a_drained_node_is_moved_to_another_node() {
    let mut desired = running_cluster();
    desired.drain = vec!["pve2".to_owned()];
    let plan = plan(&desired);
    assert!(fatal_lines(&plan.checks).is_empty(), "{:?}", plan.checks);
    assert_eq!(
        plan.steps,
        [
            "pve2: remove osd.1, the manager, the monitor",
            "pve2: wipe the data of osd.1 on /dev/disk/by-id/a",
            "pve4: add a monitor, a manager"
        ]
    );
    desired.drain = vec!["pve9".to_owned()];
    let errors = fatal_lines(&super::plan(&desired).checks).concat();
    assert!(errors.contains("no node or OSD named pve9: it has pve1 (osd.0), pve2 (osd.1)"), "{errors}");
    statuses(&mut desired).for_each(|status| status.removed = vec!["pve9".to_owned()]);
    assert_eq!(super::plan(&desired).already_removed, ["pve9"]);
    // Draining one of three nodes leaves too few nodes for three replicas.
    desired.hosts.truncate(3);
    desired.drain = vec!["pve4".to_owned(), "pve3".to_owned()];
    assert!(
        fatal_lines(&super::plan(&desired).checks)
            .iter()
            .any(|line| line.contains("but only 2 would have OSDs"))
    );
}

#[test]
fn draining_a_listed_monitor_without_a_successor_is_reported() {
    let warnings = |monitors: &[&str], drained: &str| {
        let mut desired = running_cluster();
        desired.monitors = Some(monitors.iter().map(|name| (*name).to_owned()).collect());
        desired.drain = vec![drained.to_owned()];
        formats::finding::warning_lines(&plan(&desired).checks).concat()
    };
    for monitors in [&["pve1", "pve2", "pve3"][..], &["pve1", "pve3"], &[]] {
        let warning = warnings(monitors, "pve2");
        let expected =
            "monitors drops from 3 to 2, because pve_ceph_monitors names no successor such as pve4";
        assert!(warning.contains(expected), "{warning}");
    }
    assert_eq!(warnings(&["pve1", "pve3", "pve4"], "pve2"), "");
    assert_eq!(warnings(&["pve1", "pve2", "pve3"], "pve4"), "");
}

#[test]
fn sizes_of_existing_pools_are_checked_before_any_node_is_drained() {
    let mut desired = running_cluster();
    for number in 0..4 {
        let facts = facts(&mut desired, number);
        facts.pools = vec!["vm".to_owned(), "old".to_owned()];
        facts.replicas = [("vm".to_owned(), 2), ("old".to_owned(), 3)].into();
    }
    assert!(fatal_lines(&plan(&desired).checks).is_empty());
    desired.drain = vec!["pve3".to_owned(), "pve4".to_owned()];
    let message = fatal_lines(&plan(&desired).checks).concat();
    assert!(
        message.contains("pool old needs 3 replicas on different nodes, but only 2 would have OSDs"),
        "{message}"
    );
    assert!(!message.contains("pool vm"), "{message}");
}

#[test]
fn replaced_osd_waits_for_a_new_disk_or_is_replaced_immediately() {
    let mut desired = running_cluster();
    facts(&mut desired, 0).disks[0].names.push("/dev/disk/by-id/first".to_owned());
    for requested in ["2", "osd.2", "/dev/disk/by-id/first"] {
        desired.replace = vec![requested.to_owned()];
        let plan = plan(&desired);
        let (name, id) = if requested.starts_with('/') { ("pve1", 0) } else { ("pve3", 2) };
        assert_eq!(
            plan.steps,
            [
                format!("{name}: remove osd.{id} (reserving the OSD ID for a replacement disk)"),
                format!("{name}: wipe the data of osd.{id} on /dev/disk/by-id/a")
            ],
            "{requested}"
        );
    }
    desired.replace = vec!["2".to_owned()];
    facts(&mut desired, 2).disks[1].problem = None;
    desired.hosts[2].osds[0].device = "/dev/disk/by-id/b".to_owned();
    for facts in desired.hosts.iter_mut().flat_map(|host| &mut host.facts) {
        facts.status.iter_mut().for_each(|status| status.up_in = vec![0, 1, 2]);
    }
    let plan = super::plan(&desired);
    // A running OSD stays until its data has moved to the new disk. A failed OSD is removed first.
    assert_eq!(plan.leaving["pve3"].successor, Successor::Existing);
    assert_eq!(plan.osds["pve3"][0].device, "/dev/disk/by-id/b");
    let mut failed = desired.clone();
    let facts = failed.hosts.iter_mut().flat_map(|host| &mut host.facts);
    facts.flat_map(|facts| &mut facts.status).for_each(|status| status.up_in.retain(|id| *id != 2));
    assert_eq!(super::plan(&failed).leaving["pve3"].successor, Successor::Now);
    // An OSD that was already marked out is still running, and stays until its data has moved to the new OSD.
    statuses(&mut failed).for_each(|status| status.up_out = vec![2]);
    assert_eq!(super::plan(&failed).leaving["pve3"].successor, Successor::Existing);
    desired.replace = vec!["7".to_owned()];
    assert!(fatal_lines(&super::plan(&desired).checks)[0].contains("OSD 7 does not exist"));
    desired.replace = vec!["/dev/disk/by-id/a".to_owned()];
    let errors = fatal_lines(&super::plan(&desired).checks).concat();
    assert!(errors.contains("osd.0 on pve1 and osd.1 on pve2") && errors.contains("by its ID"), "{errors}");
    // The ID is already reserved.
    desired.replace = vec!["7".to_owned()];
    desired.hosts.iter_mut().flat_map(|host| &mut host.facts).flat_map(|facts| &mut facts.status).for_each(
        |status| {
            status.destroyed = vec![7];
            status.up_in = vec![2];
        },
    );
    assert!(fatal_lines(&super::plan(&desired).checks).is_empty());
    // A rerun after the replacement is complete must not remove the new disk.
    desired.replace = vec!["2".to_owned()];
    desired.hosts[2].osds[0].device = "/dev/disk/by-id/a".to_owned();
    assert!(fatal_lines(&super::plan(&desired).checks)[0].contains("the replacement is complete"));
}

#[test]
fn disk_with_two_osds_is_only_replaced_as_a_whole() {
    let mut desired = running_cluster();
    facts(&mut desired, 2).disks[0].osds = vec![2, 9];
    let statuses =
        desired.hosts.iter_mut().flat_map(|host| &mut host.facts).flat_map(|facts| &mut facts.status);
    statuses.for_each(|status| drop(status.osds.insert("pve3".to_owned(), vec![2, 9])));
    desired.replace = vec!["2".to_owned()];
    assert!(fatal_lines(&plan(&desired).checks)[0].contains("also holds osd.9"));
    desired.replace = vec!["2".to_owned(), "osd.9".to_owned()];
    let plan = plan(&desired);
    assert!(fatal_lines(&plan.checks).is_empty(), "{:?}", plan.checks);
    assert_eq!(plan.leaving["pve3"].osds, [2, 9]);
}

#[test]
fn missing_disk_does_not_prevent_replacing_its_osd() {
    let mut desired = running_cluster();
    facts(&mut desired, 2).disks.clear();
    assert!(fatal_lines(&plan(&desired).checks)[0].contains("there is no disk"));
    desired.replace = vec!["2".to_owned()];
    let plan = plan(&desired);
    assert!(fatal_lines(&plan.checks).is_empty(), "{:?}", plan.checks);
    assert_eq!(plan.leaving["pve3"].successor, Successor::Later);
    // In the next run, before the new disk is added, the ID is reserved and Ceph no longer lists a daemon for it.
    for status in
        desired.hosts.iter_mut().flat_map(|host| &mut host.facts).flat_map(|facts| &mut facts.status)
    {
        status.osds.remove("pve3");
        status.destroyed = vec![2];
        status.destroyed_by_host = [("pve3".to_owned(), vec![2])].into();
    }
    let rerun = super::plan(&desired);
    assert!(fatal_lines(&rerun.checks).is_empty(), "{:?}", rerun.checks);
    assert!(rerun.leaving.is_empty() && rerun.create_osds_sequentially);
}

#[test]
fn disk_swapped_in_the_same_bay_replaces_the_failed_osd() {
    let mut desired = running_cluster();
    facts(&mut desired, 1).disks[0].osds.clear();
    statuses(&mut desired).for_each(|status| status.up_in = vec![0, 2, 3]);
    let plan = super::plan(&desired);
    assert!(fatal_lines(&plan.checks).is_empty(), "{:?}", plan.checks);
    assert_eq!(
        plan.steps,
        [
            "pve2: add an OSD on /dev/disk/by-id/a (8.6 GB)",
            "pve2: remove osd.1 (reusing the OSD ID for the new disk)",
            "if the creation of an OSD fails, wipe its disk again"
        ]
    );
    // An OSD is not replaced merely because its daemon is not running.
    facts(&mut desired, 1).disks[0].osds = vec![1];
    assert!(super::plan(&desired).leaving.is_empty());
    // Proxmox VE does not list the disk of a running OSD, so the disk of another OSD may also be present but unlisted.
    facts(&mut desired, 1).disks[0].osds.clear();
    statuses(&mut desired).for_each(|status| status.osds.get_mut("pve2").unwrap().push(9));
    statuses(&mut desired).for_each(|status| status.up_in.push(9));
    assert!(super::plan(&desired).leaving.is_empty());
    statuses(&mut desired).for_each(|status| status.osds.get_mut("pve2").unwrap().retain(|id| *id != 9));
    // The OSD is on a type of disk that is never listed, so its disk may be present.
    facts(&mut desired, 1).unlisted_osds = vec![1];
    assert!(super::plan(&desired).leaving.is_empty());
    facts(&mut desired, 1).unlisted_osds.clear();
    statuses(&mut desired).for_each(|status| status.up_out = vec![1]);
    assert!(super::plan(&desired).leaving.is_empty());
    statuses(&mut desired).for_each(|status| status.up_out.clear());
    // The disk is missing and has no replacement yet.
    facts(&mut desired, 1).disks.clear();
    let errors = fatal_lines(&super::plan(&desired).checks).concat();
    assert!(errors.contains("-e pve_ceph_replace=1") && errors.contains("pve_ceph_drain=osd.1"), "{errors}");
}

#[test]
fn single_osd_or_reserved_id_can_be_removed_permanently() {
    let mut desired = running_cluster();
    desired.hosts[2].osds.clear();
    desired.drain = vec!["osd.2".to_owned()];
    let drain_plan = super::plan(&desired);
    assert_eq!(drain_plan.leaving["pve3"], Leaving { osds: vec![2], ..Leaving::default() });
    assert!(fatal_lines(&drain_plan.checks).is_empty(), "{:?}", drain_plan.checks);
    statuses(&mut desired).for_each(|status| {
        status.osds.remove("pve3");
        status.destroyed = vec![2];
        status.destroyed_by_host = [("pve3".to_owned(), vec![2])].into();
    });
    facts(&mut desired, 2).disks[0].osds.clear();
    assert_eq!(super::plan(&desired).steps, ["pve3: remove osd.2"]);
    statuses(&mut desired).for_each(|status| {
        (status.destroyed, status.destroyed_by_host) = Default::default();
        status.removed = vec!["osd.2".to_owned()];
    });
    let rerun = super::plan(&desired);
    assert_eq!((rerun.already_removed, rerun.steps.is_empty()), (vec!["osd.2".to_owned()], true));
}

#[test]
fn a_finished_replacement_can_be_repeated() {
    let mut desired = running_cluster();
    desired.replace = vec!["7".to_owned()];
    assert!(fatal_lines(&super::plan(&desired).checks).concat().contains("OSD 7 does not exist"));
    statuses(&mut desired).for_each(|status| status.removed = vec!["osd.7".to_owned()]);
    let rerun = super::plan(&desired);
    assert!(fatal_lines(&rerun.checks).is_empty() && rerun.leaving.is_empty(), "{:?}", rerun.checks);
    assert_eq!(rerun.already_removed, ["osd.7"]);
}

#[test]
fn lost_node_is_removed_from_ceph() {
    let mut desired = running_cluster();
    desired.hosts.truncate(3);
    desired.drain = vec!["pve4".to_owned()];
    let plan = super::plan(&desired);
    assert!(fatal_lines(&plan.checks).is_empty(), "{:?}", plan.checks);
    assert_eq!((&plan.lost, plan.leaving.len()), (&vec!["pve4".to_owned()], 0));
    assert_eq!(plan.steps, ["remove the lost node pve4 from Ceph"]);
    // The OSDs of a lost node cannot be specified individually, because their loss cannot be verified.
    desired.drain = vec!["osd.3".to_owned()];
    assert!(
        fatal_lines(&super::plan(&desired).checks)[0].contains("osd.3 is on pve4, which was not checked")
    );
}

#[test]
fn networks_are_compared_by_value_not_by_spelling() {
    let mut desired = running_cluster();
    // The wizard in the web UI writes the networks in this form.
    for facts in desired.hosts.iter_mut().flat_map(|host| &mut host.facts) {
        let conf = facts.conf.as_mut().unwrap();
        (conf.public_network, conf.cluster_network) =
            ("10.88.0.11/24".to_owned(), "10.89.0.11/24".to_owned());
    }
    desired.network = Network::parse_list("10.88.0.0/24").unwrap();
    desired.cluster_network = Network::parse_list("10.89.0.7/24").unwrap();
    assert!(fatal_lines(&plan(&desired).checks).is_empty(), "{:?}", plan(&desired).checks);
    desired.network = Network::parse_list("10.88.0.0/16").unwrap();
    let errors = fatal_lines(&plan(&desired).checks).concat();
    assert!(
        errors.contains("is 10.88.0.11/24, not 10.88.0.0/16") && errors.contains("correct or unset"),
        "{errors}"
    );
}

#[test]
fn new_osds_are_refused_if_ceph_conf_lists_several_osd_networks() {
    let mut desired = running_cluster();
    for facts in desired.hosts.iter_mut().flat_map(|host| &mut host.facts) {
        facts.conf.as_mut().unwrap().cluster_network = "10.88.0.0/24, 10.89.0.0/24".to_owned();
    }
    assert!(fatal_lines(&plan(&desired).checks).is_empty(), "{:?}", plan(&desired).checks);
    facts(&mut desired, 0).disks[1].problem = None;
    desired.hosts[0]
        .osds
        .push(DesiredOsd { device: "/dev/disk/by-id/b".to_owned(), ..DesiredOsd::default() });
    let errors = fatal_lines(&plan(&desired).checks).concat();
    assert!(errors.contains("several networks for OSDs (10.88.0.0/24, 10.89.0.0/24)"), "{errors}");
}

#[test]
fn node_is_checked_only_for_what_its_daemons_need() {
    let mut desired = fresh_cluster(4);
    desired.cluster_network = Network::parse_list("10.89.0.0/24").unwrap();
    // The fourth node has no disks and is not part of Ceph. A node with only a monitor does not need the cluster
    // network.
    for number in [2, 3] {
        desired.hosts[number].osds.clear();
        facts(&mut desired, number).addresses.truncate(1);
    }
    facts(&mut desired, 3).addresses.clear();
    facts(&mut desired, 3).clock_offset = None;
    desired.pools[0].size = Some(2);
    assert!(fatal_lines(&plan(&desired).checks).is_empty(), "{:?}", plan(&desired).checks);
    facts(&mut desired, 1).addresses.truncate(1);
    let errors = fatal_lines(&plan(&desired).checks).concat();
    assert!(errors.contains("pve2 has no address in the cluster network 10.89.0.0/24"), "{errors}");
}

#[test]
fn enabled_firewall_gets_a_rule_for_ceph() {
    let mut desired = running_cluster();
    assert!(plan(&desired).steps.is_empty());
    facts(&mut desired, 0).firewall_networks = Some(Vec::new());
    let blocked_plan = plan(&desired);
    assert_eq!(blocked_plan.networks_to_allow, ["10.88.0.0/24"]);
    assert_eq!(blocked_plan.steps, ["allow Ceph traffic from 10.88.0.0/24 in the Proxmox VE firewall"]);
    facts(&mut desired, 0).firewall_networks = Some(vec!["10.88.0.0/16".to_owned()]);
    assert!(plan(&desired).steps.is_empty());
}

#[test]
fn additional_node_gets_the_release_of_the_other_nodes() {
    let mut desired = running_cluster();
    for number in 0..3 {
        facts(&mut desired, number).version = Some("19.2.3".to_owned());
    }
    facts(&mut desired, 3).missing_packages = vec!["ceph-osd".to_owned()];
    assert_eq!(plan(&desired).release.as_deref(), Some("squid"));
    desired.release = Some("tentacle".to_owned());
    let errors = fatal_lines(&plan(&desired).checks).concat();
    assert!(errors.contains("the other nodes have Ceph squid (19), not tentacle"), "{errors}");
    desired.ignore = vec!["ceph-release".to_owned()];
    assert_eq!(fatal_lines(&plan(&desired).checks).len(), 1);
    // If nothing has to be installed, the requested release is not compared with the current one.
    facts(&mut desired, 3).missing_packages.clear();
    assert!(fatal_lines(&plan(&desired).checks).is_empty());
}

#[test]
fn nodes_with_one_missing_package_keep_their_release() {
    let mut desired = running_cluster();
    for number in 0..4 {
        facts(&mut desired, number).version = Some("19.2.3".to_owned());
        facts(&mut desired, number).missing_packages = vec!["ceph-volume".to_owned()];
    }
    assert_eq!(plan(&desired).release.as_deref(), Some("squid"));
    // The release that the monitors report takes precedence, even if they run on other hosts.
    statuses(&mut desired).for_each(|status| status.release = Some(18));
    assert_eq!(plan(&desired).release.as_deref(), Some("reef"));
}

#[test]
fn remedy_warns_against_wiping_a_disk_that_was_moved_with_its_data() {
    let mut desired = running_cluster();
    facts(&mut desired, 0).disks[1].osds = vec![2];
    desired.hosts[0].osds[0].device = "/dev/disk/by-id/b".to_owned();
    let errors = fatal_lines(&plan(&desired).checks).concat();
    assert!(errors.contains("Ceph lists osd.2 on pve3") && errors.contains("do not wipe it"), "{errors}");
    assert!(errors.contains("\"ceph-volume lvm activate --all\" on pve1"), "{errors}");
}

#[test]
fn unencrypted_osd_is_refused_if_all_existing_osds_are_encrypted() {
    let mut desired = running_cluster();
    statuses(&mut desired).for_each(|status| status.encrypted = 4);
    assert!(fatal_lines(&plan(&desired).checks).is_empty());
    facts(&mut desired, 0).disks[1].problem = None;
    let second = DesiredOsd { device: "/dev/disk/by-id/b".to_owned(), ..DesiredOsd::default() };
    desired.hosts[0].osds.push(second);
    let errors = fatal_lines(&plan(&desired).checks).concat();
    assert!(errors.contains("but the new OSD on /dev/disk/by-id/b would not be"), "{errors}");
    desired.hosts[0].osds[1].encrypted = true;
    assert!(fatal_lines(&plan(&desired).checks).is_empty());
    desired.hosts[0].osds[1].encrypted = false;
    statuses(&mut desired).for_each(|status| status.encrypted = 3);
    assert!(fatal_lines(&plan(&desired).checks).is_empty());
}

#[test]
fn shared_san_disk_gets_an_osd_on_only_one_node() {
    let mut desired = fresh_cluster(3);
    for number in 0..3 {
        facts(&mut desired, number).disks[0].names.push("/dev/disk/by-id/wwn-0x600".to_owned());
    }
    let errors = fatal_lines(&plan(&desired).checks).concat();
    assert!(
        errors.contains("pve2: /dev/disk/by-id/a is the same disk as one that gets an OSD on pve1"),
        "{errors}"
    );
    // The disk is the problem, so the refusal must not also report too few nodes.
    assert!(!errors.contains("ceph-hosts"), "{errors}");
}

#[test]
fn disk_cannot_hold_both_an_osd_and_the_database_of_another() {
    let mut desired = fresh_cluster(3);
    facts(&mut desired, 0).disks[1].problem = None;
    let second = DesiredOsd { device: "/dev/disk/by-id/b".to_owned(), ..DesiredOsd::default() };
    desired.hosts[0].osds[0].db_device = Some(second.device.clone());
    assert!(fatal_lines(&plan(&desired).checks).is_empty());
    desired.hosts[0].osds.push(second);
    assert!(fatal_lines(&plan(&desired).checks)[0].contains("and the database of another OSD"));
}

#[test]
fn unreachable_external_ceph_is_refused() {
    let mut desired = fresh_cluster(3);
    let conf = GlobalConf { monitors: vec!["10.0.0.5".to_owned()], ..GlobalConf::default() };
    (0..3).for_each(|number| facts(&mut desired, number).conf = Some(conf.clone()));
    let errors = fatal_lines(&plan(&desired).checks).concat();
    assert!(errors.contains("monitors that are not on any of these nodes (10.0.0.5)"), "{errors}");
    // A local monitor that is merely stopped is started again.
    facts(&mut desired, 1).daemons = vec!["mon.pve2".to_owned()];
    assert!(fatal_lines(&plan(&desired).checks).is_empty());
}

#[test]
fn configuration_file_of_another_ceph_cluster_is_refused() {
    let mut desired = fresh_cluster(3);
    facts(&mut desired, 1).has_foreign_conf = true;
    let errors = fatal_lines(&plan(&desired).checks).concat();
    assert!(errors.contains("/etc/ceph/ceph.conf on pve2 is not the link"), "{errors}");
}

#[test]
fn preview_names_the_networks_and_the_package_source_only_if_they_are_written() {
    let side_effects = plan(&fresh_cluster(3)).side_effects.concat();
    for text in ["ceph.sources", "pveproxy", "/etc/pve/ceph.conf with the public network 10.88.0.0/24"] {
        assert!(side_effects.contains(text), "{side_effects}");
    }
    assert_eq!(plan(&running_cluster()).side_effects, [""; 0]);
}

#[test]
fn monitor_name_may_differ_from_the_node_name() {
    let mut desired = running_cluster();
    facts(&mut desired, 0).daemons[1] = "mon.0".to_owned();
    assert!(plan(&desired).steps.is_empty(), "{:?}", plan(&desired).steps);
    desired.drain = vec!["pve1".to_owned()];
    assert_eq!(plan(&desired).leaving["pve1"].services, [Service::Mgr, Service::Mon]);
}

#[test]
fn pool_that_already_has_too_few_nodes_does_not_block_the_plan() {
    let mut desired = running_cluster();
    desired.hosts.truncate(2);
    statuses(&mut desired).for_each(|status| status.osds.retain(|name, _| name < &"pve3".to_owned()));
    for number in 0..2 {
        (facts(&mut desired, number).pools, facts(&mut desired, number).replicas) =
            (vec!["vm".to_owned()], [("vm".to_owned(), 3)].into());
    }
    assert!(fatal_lines(&plan(&desired).checks).is_empty(), "{:?}", plan(&desired).checks);
    desired.pools[0].size = Some(4);
    assert!(fatal_lines(&plan(&desired).checks)[0].contains("needs 4 replicas"));
}

#[test]
fn plan_without_specified_disks_is_flagged_but_not_refused() {
    let mut desired = fresh_cluster(3);
    desired.hosts.iter_mut().for_each(|host| host.osds.clear());
    let plan = plan(&desired);
    assert!(plan.has_no_disks && fatal_lines(&plan.checks).is_empty());
}

/// Returns `count` nodes with `osds` OSDs each, and a pool with one replica per node.
fn small_cluster(count: u8, osds: u32) -> DesiredState {
    let mut desired = fresh_cluster(count);
    desired.pools[0].size = Some(count.into());
    desired.hosts.iter_mut().for_each(|host| host.osds[0].osds = Some(osds));
    desired
}

#[test]
fn pools_that_cannot_become_healthy_are_reported_and_not_waited_for() {
    let reported = |desired: &DesiredState| {
        let plan = plan(desired);
        let check = plan.checks.iter().find(|check| check.id == "ceph-short-pools").unwrap();
        (check.finding.clone(), plan.unsatisfiable_checks, fatal_lines(&plan.checks).concat())
    };
    let (finding, unsatisfiable, errors) = reported(&small_cluster(2, 2));
    assert_eq!(
        finding,
        "Ceph cannot become healthy: the replicas of .mgr require 3 nodes with OSDs, but there would be only 2"
    );
    assert_eq!((unsatisfiable, errors.as_str()), (vec!["ceph-copies"], ""));
    assert_eq!(plan(&small_cluster(2, 2)).undersized_pools, [".mgr"]);
    assert_eq!(reported(&small_cluster(1, 3)).1, ["ceph-copies", "ceph-data"]);
    // The managers do not create their pool while there are fewer OSDs than replicas.
    assert!(reported(&small_cluster(2, 1)).1.is_empty() && reported(&small_cluster(3, 2)).1.is_empty());

    let mut repaired = small_cluster(2, 2);
    facts(&mut repaired, 0).internal_replicas.insert(".mgr".to_owned(), 2);
    assert!(reported(&repaired).1.is_empty());
    facts(&mut repaired, 0).replicas.insert("theirs".to_owned(), 3);
    assert!(reported(&repaired).0.contains("replicas of theirs require"));
    let mut with_lower_default = small_cluster(2, 2);
    facts(&mut with_lower_default, 0).default_replicas =
        formats::ceph_conf::CephConf::parse("[global]\n\tosd pool default size = 2\n").default_pool_size();
    assert!(reported(&with_lower_default).1.is_empty());

    let with_filesystem =
        |count| reported(&DesiredState { filesystem: Some("files".to_owned()), ..small_cluster(count, 1) });
    assert!(with_filesystem(2).0.contains("files_data, files_metadata") && with_filesystem(2).2.is_empty());
    assert!(with_filesystem(1).2.contains("[ERROR ceph-hosts] pool files_data needs 3 replicas"));
}

#[test]
fn pool_with_an_accepted_lack_of_nodes_is_not_waited_for() {
    for size in [Some(3), None] {
        let mut desired = small_cluster(2, 2);
        desired.pools[0].size = size;
        desired.ignore = vec!["ceph-hosts".to_owned()];
        assert_eq!(plan(&desired).undersized_pools, [".mgr", desired.pools[0].name.as_str()], "{size:?}");
    }
}

#[test]
fn no_monitor_is_added_while_a_client_has_two_keys() {
    let mut desired = fresh_cluster(3);
    for index in 0..3 {
        facts(&mut desired, index).staged_keys = vec!["client.admin".to_owned()];
        facts(&mut desired, index).daemons.extend((index < 2).then(|| format!("mon.pve{}", index + 1)));
    }
    let errors = fatal_lines(&plan(&desired).checks).concat();
    assert!(
        errors.starts_with("[ERROR ceph-staged-keys] pve3 would get a monitor while client.admin"),
        "{errors}"
    );
    desired.monitors = Some(vec!["pve1".to_owned(), "pve2".to_owned()]);
    assert!(fatal_lines(&plan(&desired).checks).is_empty());
}
