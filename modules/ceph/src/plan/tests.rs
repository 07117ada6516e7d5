//! Plans for Ceph, from what three and four nodes report.

use formats::ceph::{GlobalConf, Disk};
use formats::facts::Address;
use formats::finding::fatal_lines;

use super::*;

fn disk(name: &str) -> Disk {
    let path = format!("/dev/disk/by-id/{name}");
    Disk { device: format!("/dev/{name}"), names: vec![path.clone()], path, size: 8 << 30, ..Disk::default() }
}

fn host(number: u8) -> Host {
    let address = format!("10.88.0.1{number}");
    let own = |address: &str| Address {
        address: address.to_owned(),
        prefix: 24,
        interface: "eno1".into(),
        mtu: None,
    };
    let facts = CephFacts {
        node: format!("pve{number}"),
        missing: vec!["ceph-osd".to_owned()],
        addresses: vec![own(&address), own(&format!("10.89.0.1{number}"))],
        clock_offset: Some(0.001),
        memory: 64 << 10,
        disks: vec![disk("a"), Disk { fault: Some("it is mounted".into()), ..disk("b") }],
        ..CephFacts::default()
    };
    let osds = vec![DesiredOsd { device: "/dev/disk/by-id/a".to_owned(), ..DesiredOsd::default() }];
    Host { name: facts.node.clone(), address, facts: Some(facts), osds }
}

fn wanted(count: u8) -> Wanted {
    let pool = DesiredPool { name: "vm".to_owned(), ..DesiredPool::default() };
    Wanted { hosts: (1..=count).map(host).collect(), pools: vec![pool], ..Wanted::default() }
}

fn facts(wanted: &mut Wanted, index: usize) -> &mut CephFacts {
    wanted.hosts[index].facts.as_mut().unwrap()
}

#[test]
fn fresh_nodes_get_all_of_it() {
    let plan = plan(&wanted(4));
    assert!(fatal_lines(&plan.checks).is_empty(), "{:?}", plan.checks);
    assert_eq!((plan.network.as_str(), plan.first.as_deref()), ("10.88.0.0/24", Some("pve1")));
    assert_eq!(plan.services.len(), 3);
    assert_eq!(plan.osd_hosts.len(), 4);
    assert_eq!(
        plan.steps[0],
        "pve1 gets Ceph's packages, a monitor, a manager, an OSD on /dev/disk/by-id/a (8.6 GB)"
    );
    assert_eq!(
        plan.disks[..3],
        [
            "  pve1:",
            "    - /dev/disk/by-id/a  # 8.6 GB",
            "    # not /dev/disk/by-id/b (8.6 GB): it is mounted"
        ]
    );
}

#[test]
fn managers_are_where_the_monitors_are_and_those_that_exist_stay() {
    let names = |numbers: &[u8]| Vec::from_iter(numbers.iter().map(|number| format!("pve{number}")));
    let wanted = Wanted { monitors: Some(names(&[1, 2, 3])), ..wanted(5) };
    for (there, expected) in [(&[][..], [1, 2, 3]), (&[5], [1, 2, 5])] {
        let mut chosen = services(&wanted, &Status { managers: names(there), ..Status::default() });
        chosen.retain(|_, services| services.contains(&Service::Mgr));
        assert_eq!(Vec::from_iter(chosen.into_keys()), names(&expected));
    }
}

#[test]
fn each_check_fails_for_its_reason() {
    type Spoil = fn(&mut Wanted);
    let cases: [(&str, Spoil, &str); 11] = [
        (
            "ceph-reinstalled",
            |wanted| {
                facts(wanted, 1).status = Some(Status { monitors: vec!["pve2".into()], ..Status::default() })
            },
            "pve2 has lost its monitor",
        ),
        ("ceph-nodes", |wanted| wanted.hosts[1].facts = None, "pve2 could not be checked"),
        (
            "ceph-networks",
            |wanted| wanted.network = Network::parse_list("10.90.0.0/24").unwrap(),
            "pve1 has no address in the public",
        ),
        (
            "ceph-networks",
            |wanted| {
                let conf = GlobalConf {
                    public_network: "10.89.0.0/24".into(),
                    cluster_network: "10.89.0.0/24".into(),
                    ..GlobalConf::default()
                };
                wanted
                    .hosts
                    .iter_mut()
                    .for_each(|host| host.facts.as_mut().unwrap().conf = Some(conf.clone()));
                wanted.network = Network::parse_list("10.88.0.7/24").unwrap();
            },
            "the public network of Ceph is 10.89.0.0/24, not 10.88.0.0/24",
        ),
        (
            "ceph-clocks",
            |wanted| facts(wanted, 2).clock_offset = Some(-0.08),
            "the clock of pve3 is 80 ms off",
        ),
        (
            "ceph-clocks",
            |wanted| facts(wanted, 0).clock_offset = None,
            "the clock of pve1 is not synchronized",
        ),
        (
            "ceph-hosts",
            |wanted| wanted.hosts[0].osds.clear(),
            "pool vm needs 3 copies on different nodes, and 2 have OSDs",
        ),
        (
            "ceph-disks",
            |wanted| facts(wanted, 0).disks[0].osds = vec![7],
            "pve1: /dev/disk/by-id/a has osd.7, which this Ceph does not know",
        ),
        (
            "ceph-disks",
            |wanted| wanted.hosts[0].osds[0].device = "/dev/disk/by-id/b".into(),
            "pve1: /dev/disk/by-id/b is not empty",
        ),
        (
            "ceph-disks",
            |wanted| wanted.hosts[0].osds[0].device = "/dev/a".into(),
            "pve1: /dev/a may be another disk after a boot",
        ),
        (
            "ceph-disks",
            |wanted| wanted.hosts[0].osds = vec![wanted.hosts[0].osds[0].clone(); 2],
            "is named twice",
        ),
    ];
    for (id, spoil, text) in cases {
        let mut wanted = wanted(3);
        spoil(&mut wanted);
        let found = |wanted: &Wanted| plan(wanted).checks.into_iter().find(|check| check.id == id).unwrap();
        let check = found(&wanted);
        assert!(check.is_fatal() && check.finding.contains(text), "{id}: {check:?}");
        wanted.ignore = vec![id.to_owned()];
        assert_eq!(found(&wanted).is_fatal(), id == "ceph-disks");
    }
    let mut poor = wanted(3);
    facts(&mut poor, 1).memory = 2048;
    let check = plan(&poor).checks.into_iter().find(|check| check.id == "ceph-memory").unwrap();
    assert!(check.is_unmet() && !check.is_fatal());
}

#[test]
fn what_is_there_stays_and_a_new_node_gets_its_osds_only() {
    let mut wanted = wanted(4);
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
        let facts = facts(&mut wanted, number);
        (facts.conf, facts.status) = (Some(conf.clone()), Some(status.clone()));
        if number < 3 {
            facts.missing.clear();
            facts.daemons =
                vec![format!("mon.{}", facts.node), format!("mgr.{}", facts.node), format!("osd.{number}")];
            facts.disks[0].osds = vec![u32::try_from(number).unwrap()];
        }
    }
    let plan = plan(&wanted);
    assert!(fatal_lines(&plan.checks).is_empty(), "{:?}", plan.checks);
    assert_eq!((plan.first, plan.osd_hosts), (None, vec!["pve4".to_owned()]));
    assert_eq!(plan.steps, ["pve4 gets Ceph's packages, an OSD on /dev/disk/by-id/a (8.6 GB)"]);
}

/// Four nodes with an OSD each, monitors on three.
fn running() -> Wanted {
    let mut wanted = wanted(4);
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
        let facts = facts(&mut wanted, number);
        (facts.conf, facts.status) = (Some(conf.clone()), Some(status.clone()));
        facts.missing.clear();
        facts.daemons = vec![format!("osd.{number}")];
        if number < 3 {
            facts.daemons.extend([format!("mon.{}", facts.node), format!("mgr.{}", facts.node)]);
        }
        facts.disks[0].osds = vec![u32::try_from(number).unwrap()];
    }
    wanted
}

/// What Ceph says of itself, on each node.
fn statuses(wanted: &mut Wanted) -> impl Iterator<Item = &mut Status> {
    wanted.hosts.iter_mut().flat_map(|host| &mut host.facts).flat_map(|facts| &mut facts.status)
}

#[test]
fn a_node_that_is_emptied_hands_its_monitor_on_first() {
    let mut wanted = running();
    wanted.drain = vec!["pve2".to_owned()];
    let plan = plan(&wanted);
    assert!(fatal_lines(&plan.checks).is_empty(), "{:?}", plan.checks);
    assert_eq!(plan.steps, ["pve2 loses osd.1, its manager, its monitor", "pve4 gets a monitor, a manager"]);
    wanted.drain = vec!["pve9".to_owned()];
    let mistyped = fatal_lines(&super::plan(&wanted).checks).concat();
    assert!(mistyped.contains("nothing called pve9: it has pve1 (osd.0), pve2 (osd.1)"), "{mistyped}");
    statuses(&mut wanted).for_each(|status| status.gone = vec!["pve9".to_owned()]);
    assert_eq!(super::plan(&wanted).unknown, ["pve9"]);
    // Three nodes are too few for three copies when one of them goes.
    wanted.hosts.truncate(3);
    wanted.drain = vec!["pve4".to_owned(), "pve3".to_owned()];
    assert!(fatal_lines(&super::plan(&wanted).checks).iter().any(|line| line.contains("and 2 have OSDs")));
}

#[test]
fn what_the_pools_have_counts_before_the_first_node_is_emptied() {
    let mut wanted = running();
    for number in 0..4 {
        let facts = facts(&mut wanted, number);
        facts.pools = vec!["vm".to_owned(), "old".to_owned()];
        facts.copies = [("vm".to_owned(), 2), ("old".to_owned(), 3)].into();
    }
    assert!(fatal_lines(&plan(&wanted).checks).is_empty());
    wanted.drain = vec!["pve3".to_owned(), "pve4".to_owned()];
    let message = fatal_lines(&plan(&wanted).checks).concat();
    assert!(message.contains("pool old needs 3 copies on different nodes, and 2 have OSDs"), "{message}");
    assert!(!message.contains("pool vm"), "{message}");
}

#[test]
fn the_place_of_an_osd_waits_for_the_next_disk_or_gets_it_at_once() {
    let mut wanted = running();
    facts(&mut wanted, 0).disks[0].names.push("/dev/disk/by-id/first".to_owned());
    for asked in ["2", "osd.2", "/dev/disk/by-id/first"] {
        wanted.replace = vec![asked.to_owned()];
        let plan = plan(&wanted);
        let (name, id) = if asked.starts_with('/') { ("pve1", 0) } else { ("pve3", 2) };
        assert_eq!(
            plan.steps,
            [format!("{name} loses osd.{id}, whose place is kept for the next disk")],
            "{asked}"
        );
    }
    wanted.replace = vec!["2".to_owned()];
    facts(&mut wanted, 2).disks[1].fault = None;
    wanted.hosts[2].osds[0].device = "/dev/disk/by-id/b".to_owned();
    for facts in wanted.hosts.iter_mut().flat_map(|host| &mut host.facts) {
        facts.status.iter_mut().for_each(|status| status.working = vec![0, 1, 2]);
    }
    let plan = super::plan(&wanted);
    // It works: the new disk is filled first. One that has failed is no help.
    assert_eq!(plan.leaving["pve3"].successor, Successor::There);
    assert_eq!(plan.osds["pve3"][0].device, "/dev/disk/by-id/b");
    let mut dead = wanted.clone();
    let facts = dead.hosts.iter_mut().flat_map(|host| &mut host.facts);
    facts.flat_map(|facts| &mut facts.status).for_each(|status| status.working.retain(|id| *id != 2));
    assert_eq!(super::plan(&dead).leaving["pve3"].successor, Successor::Now);
    // Somebody has marked it out before: it runs, and has the data until the new one has.
    statuses(&mut dead).for_each(|status| status.idle = vec![2]);
    assert_eq!(super::plan(&dead).leaving["pve3"].successor, Successor::There);
    wanted.replace = vec!["7".to_owned()];
    assert!(fatal_lines(&super::plan(&wanted).checks)[0].contains("there is no OSD 7"));
    wanted.replace = vec!["/dev/disk/by-id/a".to_owned()];
    let refused = fatal_lines(&super::plan(&wanted).checks).concat();
    assert!(
        refused.contains("osd.0 of pve1 and of osd.1 of pve2") && refused.contains("by its number"),
        "{refused}"
    );
    // Its place is kept already.
    wanted.replace = vec!["7".to_owned()];
    wanted.hosts.iter_mut().flat_map(|host| &mut host.facts).flat_map(|facts| &mut facts.status).for_each(
        |status| {
            status.kept = vec![7];
            status.working = vec![2];
        },
    );
    assert!(fatal_lines(&super::plan(&wanted).checks).is_empty());
    // Run again when all is done, it must not take out the new disk.
    wanted.replace = vec!["2".to_owned()];
    wanted.hosts[2].osds[0].device = "/dev/disk/by-id/a".to_owned();
    assert!(fatal_lines(&super::plan(&wanted).checks)[0].contains("all is done"));
}

#[test]
fn a_disk_with_two_osds_goes_as_a_whole() {
    let mut wanted = running();
    facts(&mut wanted, 2).disks[0].osds = vec![2, 9];
    let statuses =
        wanted.hosts.iter_mut().flat_map(|host| &mut host.facts).flat_map(|facts| &mut facts.status);
    statuses.for_each(|status| drop(status.osds.insert("pve3".to_owned(), vec![2, 9])));
    wanted.replace = vec!["2".to_owned()];
    assert!(fatal_lines(&plan(&wanted).checks)[0].contains("also has osd.9"));
    wanted.replace = vec!["2".to_owned(), "osd.9".to_owned()];
    let plan = plan(&wanted);
    assert!(fatal_lines(&plan.checks).is_empty(), "{:?}", plan.checks);
    assert_eq!(plan.leaving["pve3"].osds, [2, 9]);
}

#[test]
fn a_dead_disk_does_not_keep_its_osd_from_being_replaced() {
    let mut wanted = running();
    facts(&mut wanted, 2).disks.clear();
    assert!(fatal_lines(&plan(&wanted).checks)[0].contains("there is no disk"));
    wanted.replace = vec!["2".to_owned()];
    let plan = plan(&wanted);
    assert!(fatal_lines(&plan.checks).is_empty(), "{:?}", plan.checks);
    assert_eq!(plan.leaving["pve3"].successor, Successor::Later);
    // The next run, before the new disk is there: the number waits, and Ceph lists no daemon of it any more.
    for status in wanted.hosts.iter_mut().flat_map(|host| &mut host.facts).flat_map(|facts| &mut facts.status)
    {
        status.osds.remove("pve3");
        status.kept = vec![2];
        status.kept_by_host = [("pve3".to_owned(), vec![2])].into();
    }
    let again = super::plan(&wanted);
    assert!(fatal_lines(&again.checks).is_empty(), "{:?}", again.checks);
    assert!(again.leaving.is_empty() && again.osds_in_turn);
}

#[test]
fn a_disk_that_was_swapped_in_its_slot_takes_the_place_of_the_dead_one() {
    let mut wanted = running();
    facts(&mut wanted, 1).disks[0].osds.clear();
    statuses(&mut wanted).for_each(|status| status.working = vec![0, 2, 3]);
    let plan = super::plan(&wanted);
    assert!(fatal_lines(&plan.checks).is_empty(), "{:?}", plan.checks);
    assert_eq!(
        plan.steps,
        [
            "pve2 gets an OSD on /dev/disk/by-id/a (8.6 GB)",
            "pve2 loses osd.1, whose place the new disk takes"
        ]
    );
    // One that only has no daemon at the moment is no reason.
    facts(&mut wanted, 1).disks[0].osds = vec![1];
    assert!(super::plan(&wanted).leaving.is_empty());
    // The disk of an OSD that works is not listed: so that of another may be there, too.
    facts(&mut wanted, 1).disks[0].osds.clear();
    statuses(&mut wanted).for_each(|status| status.osds.get_mut("pve2").unwrap().push(9));
    statuses(&mut wanted).for_each(|status| status.working.push(9));
    assert!(super::plan(&wanted).leaving.is_empty());
    statuses(&mut wanted).for_each(|status| status.osds.get_mut("pve2").unwrap().retain(|id| *id != 9));
    // Its own disk is not listed either: it may be there.
    facts(&mut wanted, 1).unlisted = vec![1];
    assert!(super::plan(&wanted).leaving.is_empty());
    facts(&mut wanted, 1).unlisted.clear();
    statuses(&mut wanted).for_each(|status| status.idle = vec![1]);
    assert!(super::plan(&wanted).leaving.is_empty());
    statuses(&mut wanted).for_each(|status| status.idle.clear());
    // Its disk is gone, and there is no other one yet.
    facts(&mut wanted, 1).disks.clear();
    let refused = fatal_lines(&super::plan(&wanted).checks).concat();
    assert!(
        refused.contains("-e pve_ceph_replace=1") && refused.contains("pve_ceph_drain=osd.1"),
        "{refused}"
    );
}

#[test]
fn a_single_osd_leaves_for_good_and_so_does_a_place_that_waits() {
    let mut wanted = running();
    wanted.hosts[2].osds.clear();
    wanted.drain = vec!["osd.2".to_owned()];
    let pools = super::plan(&wanted);
    assert_eq!(pools.leaving["pve3"], Leaving { osds: vec![2], ..Leaving::default() });
    assert!(fatal_lines(&pools.checks).is_empty(), "{:?}", pools.checks);
    statuses(&mut wanted).for_each(|status| {
        status.osds.remove("pve3");
        status.kept = vec![2];
        status.kept_by_host = [("pve3".to_owned(), vec![2])].into();
    });
    assert_eq!(super::plan(&wanted).steps, ["pve3 loses osd.2"]);
    statuses(&mut wanted).for_each(|status| {
        (status.kept, status.kept_by_host) = Default::default();
        status.gone = vec!["osd.2".to_owned()];
    });
    let done = super::plan(&wanted);
    assert_eq!((done.unknown, done.steps.is_empty()), (vec!["osd.2".to_owned()], true));
}

#[test]
fn ceph_forgets_a_node_that_is_gone() {
    let mut wanted = running();
    wanted.hosts.truncate(3);
    wanted.drain = vec!["pve4".to_owned()];
    let plan = super::plan(&wanted);
    assert!(fatal_lines(&plan.checks).is_empty(), "{:?}", plan.checks);
    assert_eq!((&plan.lost, plan.leaving.len()), (&vec!["pve4".to_owned()], 0));
    assert_eq!(plan.steps, ["remove the lost node pve4 from Ceph"]);
    // Its OSDs can't be named one by one: nobody can say that they are gone.
    wanted.drain = vec!["osd.3".to_owned()];
    assert!(fatal_lines(&super::plan(&wanted).checks)[0].contains("osd.3 is on pve4, which was not checked"));
}

#[test]
fn networks_are_compared_as_networks() {
    let mut wanted = running();
    // As the wizard of the web UI leaves it.
    for facts in wanted.hosts.iter_mut().flat_map(|host| &mut host.facts) {
        let conf = facts.conf.as_mut().unwrap();
        (conf.public_network, conf.cluster_network) =
            ("10.88.0.11/24".to_owned(), "10.89.0.11/24".to_owned());
    }
    wanted.network = Network::parse_list("10.88.0.0/24").unwrap();
    wanted.cluster_network = Network::parse_list("10.89.0.7/24").unwrap();
    assert!(fatal_lines(&plan(&wanted).checks).is_empty(), "{:?}", plan(&wanted).checks);
    wanted.network = Network::parse_list("10.88.0.0/16").unwrap();
    let refused = fatal_lines(&plan(&wanted).checks).concat();
    assert!(
        refused.contains("is 10.88.0.11/24, not 10.88.0.0/16") && refused.contains("leave it out"),
        "{refused}"
    );
}

#[test]
fn a_list_of_networks_keeps_proxmox_ve_from_making_osds() {
    let mut wanted = running();
    for facts in wanted.hosts.iter_mut().flat_map(|host| &mut host.facts) {
        facts.conf.as_mut().unwrap().cluster_network = "10.88.0.0/24, 10.89.0.0/24".to_owned();
    }
    assert!(fatal_lines(&plan(&wanted).checks).is_empty(), "{:?}", plan(&wanted).checks);
    facts(&mut wanted, 0).disks[1].fault = None;
    wanted.hosts[0].osds.push(DesiredOsd { device: "/dev/disk/by-id/b".to_owned(), ..DesiredOsd::default() });
    let refused = fatal_lines(&plan(&wanted).checks).concat();
    assert!(refused.contains("several networks for them (10.88.0.0/24, 10.89.0.0/24)"), "{refused}");
}

#[test]
fn a_node_is_asked_for_what_its_own_part_needs() {
    let mut wanted = wanted(4);
    wanted.cluster_network = Network::parse_list("10.89.0.0/24").unwrap();
    // A fourth node without disks is no part of Ceph, and a monitor needs no network of the OSDs.
    for number in [2, 3] {
        wanted.hosts[number].osds.clear();
        facts(&mut wanted, number).addresses.truncate(1);
    }
    facts(&mut wanted, 3).addresses.clear();
    facts(&mut wanted, 3).clock_offset = None;
    wanted.pools[0].size = Some(2);
    assert!(fatal_lines(&plan(&wanted).checks).is_empty(), "{:?}", plan(&wanted).checks);
    facts(&mut wanted, 1).addresses.truncate(1);
    let refused = fatal_lines(&plan(&wanted).checks).concat();
    assert!(refused.contains("pve2 has no address in the cluster network 10.89.0.0/24"), "{refused}");
}

#[test]
fn a_firewall_that_is_on_lets_ceph_in() {
    let mut wanted = running();
    assert!(plan(&wanted).steps.is_empty());
    facts(&mut wanted, 0).let_in = Some(Vec::new());
    let closed = plan(&wanted);
    assert_eq!(closed.let_in, ["10.88.0.0/24"]);
    assert_eq!(closed.steps, ["Proxmox VE's firewall lets Ceph in from 10.88.0.0/24"]);
    facts(&mut wanted, 0).let_in = Some(vec!["10.88.0.0/16".to_owned()]);
    assert!(plan(&wanted).steps.is_empty());
}

#[test]
fn a_further_node_gets_the_release_of_the_others() {
    let mut wanted = running();
    for number in 0..3 {
        facts(&mut wanted, number).version = Some("19.2.3".to_owned());
    }
    facts(&mut wanted, 3).missing = vec!["ceph-osd".to_owned()];
    assert_eq!(plan(&wanted).release.as_deref(), Some("squid"));
    wanted.release = Some("tentacle".to_owned());
    let refused = fatal_lines(&plan(&wanted).checks).concat();
    assert!(refused.contains("the other nodes have Ceph squid (19), not tentacle"), "{refused}");
    wanted.ignore = vec!["ceph-release".to_owned()];
    assert_eq!(fatal_lines(&plan(&wanted).checks).len(), 1);
    // Nothing is installed: what was asked for once says nothing of today's release.
    facts(&mut wanted, 3).missing.clear();
    assert!(fatal_lines(&plan(&wanted).checks).is_empty());
}

#[test]
fn nodes_that_lack_one_package_keep_their_release() {
    let mut wanted = running();
    for number in 0..4 {
        facts(&mut wanted, number).version = Some("19.2.3".to_owned());
        facts(&mut wanted, number).missing = vec!["ceph-volume".to_owned()];
    }
    assert_eq!(plan(&wanted).release.as_deref(), Some("squid"));
    // The monitors say it best, also where they are on other hosts.
    statuses(&mut wanted).for_each(|status| status.release = Some(18));
    assert_eq!(plan(&wanted).release.as_deref(), Some("reef"));
}

#[test]
fn nobody_is_asked_to_wipe_a_disk_that_was_moved_with_its_data() {
    let mut wanted = running();
    facts(&mut wanted, 0).disks[1].osds = vec![2];
    wanted.hosts[0].osds[0].device = "/dev/disk/by-id/b".to_owned();
    let refused = fatal_lines(&plan(&wanted).checks).concat();
    assert!(
        refused.contains("this Ceph has an osd.2 on pve3") && refused.contains("do not wipe it"),
        "{refused}"
    );
    assert!(refused.contains("\"ceph-volume lvm activate --all\" on pve1"), "{refused}");
}

#[test]
fn an_osd_that_is_not_encrypted_joins_no_encrypted_ones_unasked() {
    let mut wanted = running();
    statuses(&mut wanted).for_each(|status| status.encrypted = 4);
    assert!(fatal_lines(&plan(&wanted).checks).is_empty());
    facts(&mut wanted, 0).disks[1].fault = None;
    let second = DesiredOsd { device: "/dev/disk/by-id/b".to_owned(), ..DesiredOsd::default() };
    wanted.hosts[0].osds.push(second);
    let refused = fatal_lines(&plan(&wanted).checks).concat();
    assert!(refused.contains("and the one on /dev/disk/by-id/b would not be"), "{refused}");
    wanted.hosts[0].osds[1].encrypted = true;
    assert!(fatal_lines(&plan(&wanted).checks).is_empty());
    wanted.hosts[0].osds[1].encrypted = false;
    statuses(&mut wanted).for_each(|status| status.encrypted = 3);
    assert!(fatal_lines(&plan(&wanted).checks).is_empty());
}

#[test]
fn a_disk_of_a_san_gets_one_osd() {
    let mut wanted = wanted(3);
    for number in 0..3 {
        facts(&mut wanted, number).disks[0].names.push("/dev/disk/by-id/wwn-0x600".to_owned());
    }
    let refused = fatal_lines(&plan(&wanted).checks).concat();
    assert!(
        refused.contains("pve2: /dev/disk/by-id/a is the same disk as one that pve1 gets an OSD on"),
        "{refused}"
    );
    // No word of nodes that are missing: the disk is what is wrong.
    assert!(!refused.contains("ceph-hosts"), "{refused}");
}

#[test]
fn no_disk_is_for_an_osd_and_for_the_database_of_another() {
    let mut wanted = wanted(3);
    facts(&mut wanted, 0).disks[1].fault = None;
    let second = DesiredOsd { device: "/dev/disk/by-id/b".to_owned(), ..DesiredOsd::default() };
    wanted.hosts[0].osds[0].db_device = Some(second.device.clone());
    assert!(fatal_lines(&plan(&wanted).checks).is_empty());
    wanted.hosts[0].osds.push(second);
    assert!(fatal_lines(&plan(&wanted).checks)[0].contains("and for the database of another"));
}

#[test]
fn a_ceph_that_is_elsewhere_and_silent_is_left_alone() {
    let mut wanted = wanted(3);
    let conf = GlobalConf { monitors: vec!["10.0.0.5".to_owned()], ..GlobalConf::default() };
    (0..3).for_each(|number| facts(&mut wanted, number).conf = Some(conf.clone()));
    let refused = fatal_lines(&plan(&wanted).checks).concat();
    assert!(refused.contains("monitors that are on none of these nodes (10.0.0.5)"), "{refused}");
    // One that is only stopped is started again.
    facts(&mut wanted, 1).daemons = vec!["mon.pve2".to_owned()];
    assert!(fatal_lines(&plan(&wanted).checks).is_empty());
}

#[test]
fn a_monitor_may_have_a_name_of_its_own() {
    let mut wanted = running();
    facts(&mut wanted, 0).daemons[1] = "mon.0".to_owned();
    assert!(plan(&wanted).steps.is_empty(), "{:?}", plan(&wanted).steps);
    wanted.drain = vec!["pve1".to_owned()];
    assert_eq!(plan(&wanted).leaving["pve1"].services, [Service::Mgr, Service::Mon]);
}

#[test]
fn a_pool_that_has_too_few_nodes_already_keeps_no_disk_away() {
    let mut wanted = running();
    wanted.hosts.truncate(2);
    statuses(&mut wanted).for_each(|status| status.osds.retain(|name, _| name < &"pve3".to_owned()));
    for number in 0..2 {
        (facts(&mut wanted, number).pools, facts(&mut wanted, number).copies) =
            (vec!["vm".to_owned()], [("vm".to_owned(), 3)].into());
    }
    assert!(fatal_lines(&plan(&wanted).checks).is_empty(), "{:?}", plan(&wanted).checks);
    wanted.pools[0].size = Some(4);
    assert!(fatal_lines(&plan(&wanted).checks)[0].contains("needs 4 copies"));
}

#[test]
fn without_named_disks_the_plan_says_which_there_are() {
    let mut wanted = wanted(3);
    wanted.hosts.iter_mut().for_each(|host| host.osds.clear());
    let plan = plan(&wanted);
    assert!(plan.is_without_disks && fatal_lines(&plan.checks).is_empty());
}

/// So many nodes with so many OSDs each, and a pool that fits.
fn small(count: u8, osds: u32) -> Wanted {
    let mut wanted = wanted(count);
    wanted.pools[0].size = Some(count.into());
    wanted.hosts.iter_mut().for_each(|host| host.osds[0].osds = Some(osds));
    wanted
}

#[test]
fn pools_that_can_never_become_healthy_are_named_and_not_waited_for() {
    let reported = |wanted: &Wanted| {
        let plan = plan(wanted);
        let found = plan.checks.iter().find(|found| found.id == "ceph-short-pools").unwrap();
        (found.finding.clone(), plan.out_of_reach, fatal_lines(&plan.checks).concat())
    };
    let (finding, out_of_reach, refusal) = reported(&small(2, 2));
    assert_eq!(
        finding,
        "Ceph can't become healthy: 3 nodes must have OSDs for the copies of .mgr, and 2 have"
    );
    assert_eq!((out_of_reach, refusal.as_str()), (vec!["ceph-copies"], ""));
    assert_eq!(reported(&small(1, 3)).1, ["ceph-copies", "ceph-data"]);
    // With fewer OSDs than copies the managers make no pool.
    assert!(reported(&small(2, 1)).1.is_empty() && reported(&small(3, 2)).1.is_empty());

    let mut repaired = small(2, 2);
    facts(&mut repaired, 0).own_copies.insert(".mgr".to_owned(), 2);
    assert!(reported(&repaired).1.is_empty());
    facts(&mut repaired, 0).copies.insert("theirs".to_owned(), 3);
    assert!(reported(&repaired).0.contains("copies of theirs,"));
    let mut by_default = small(2, 2);
    facts(&mut by_default, 0).default_copies =
        formats::ceph::default_pool_size("[global]\n\tosd pool default size = 2\n");
    assert!(reported(&by_default).1.is_empty());

    let with_files = |count| reported(&Wanted { filesystem: Some("files".to_owned()), ..small(count, 1) });
    assert!(with_files(2).0.contains("files_data, files_metadata") && with_files(2).2.is_empty());
    assert!(with_files(1).2.contains("[ERROR ceph-hosts] pool files_data needs 3 copies"));
}

#[test]
fn no_monitor_is_added_while_a_client_has_two_keys() {
    let mut wanted = wanted(3);
    for index in 0..3 {
        facts(&mut wanted, index).staged_keys = vec!["client.admin".to_owned()];
        facts(&mut wanted, index).daemons.extend((index < 2).then(|| format!("mon.pve{}", index + 1)));
    }
    let refusal = fatal_lines(&plan(&wanted).checks).concat();
    assert!(
        refusal.starts_with("[ERROR ceph-staged-keys] pve3 would get a monitor while client.admin"),
        "{refusal}"
    );
    wanted.monitors = Some(vec!["pve1".to_owned(), "pve2".to_owned()]);
    assert!(fatal_lines(&plan(&wanted).checks).is_empty());
}
