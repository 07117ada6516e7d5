//! Tests the forecast on a fake member, from the files of Proxmox VE to the words.

mod changes;

use std::time::Duration;

use fake::Fake;
use formats::capacity::NodeCapacity;
use formats::corosync_conf::{ConfNode, CorosyncConf, LinkAddress, NewCluster};
use formats::facts::Address;
use observe::gather::gather;
use serde_json::{Value, json};

use super::*;

const STORAGES: &str = "nfs: nas\n\tserver x\n\nzfspool: tank\n\tpool tank\n\tnodes pve1,pve2\n\nrbd: vms\n\tpool vms\n\nrbd: fast\n\tpool fast\n";
const SHARED_DISK: &str = "memory: 1024\nscsi0: nas:a.qcow2\n";

/// Returns pve1 in a cluster with these votes, and with link `n` in the network 10.(88+n).0.0/24.
fn member_with(votes: &[u32], link_count: u8, edit: impl Fn(String) -> String) -> Fake {
    let address = |link: u8, node: u32| format!("10.{}.0.{}", 88 + link, 10 + node);
    let links =
        (0..link_count).map(|number| LinkAddress { number, address: address(number, 1), priority: None });
    let mut conf = CorosyncConf::create(&NewCluster {
        cluster_name: "oracle".into(),
        node: "pve1".into(),
        nodeid: 1,
        votes: votes[0],
        links: links.collect(),
        token_coefficient: None,
    });
    for (nodeid, votes) in (2..).zip(&votes[1..]) {
        let links = (0..link_count).map(|link| (link, address(link, nodeid))).collect();
        conf.upsert_node(&ConfNode { name: format!("pve{nodeid}"), nodeid, votes: *votes, links });
    }
    let fake = Fake::member("pve1", "10.88.0.11", &edit(conf.render()));
    let second = Address { address: "10.89.0.11".into(), ..fake.machine().addresses[0].clone() };
    fake.machine().addresses.push(second);
    fake.write("/etc/pve/storage.cfg", STORAGES);
    fake
}

fn member(votes: &[u32]) -> Fake {
    member_with(votes, 2, |conf| conf)
}

/// Returns one of two nodes with a quorum device, whose daemon also runs on the other node.
fn pair_with_device(link_count: u8, qnetd_host: &str) -> Fake {
    let device = format!(
        "quorum {{\n  device {{\n    model: net\n    net {{\n      algorithm: ffsplit\n      host: {qnetd_host}\n    }}\n    votes: 1\n  }}"
    );
    let fake = member_with(&[1, 1], link_count, |conf| conf.replace("quorum {", &device));
    fake.write("/etc/corosync/qdevice/net/nssdb/Cluster Cert", "");
    fake.machine().install_qdevice();
    fake.machine().start("corosync-qdevice.service");
    fake.machine().qdevice_members.insert("pve2".into());
    fake
}

/// Adds VMs as HA resources. Each is given by its ID, node and configuration.
fn add_resources(fake: &Fake, guests: &[(u32, &str, &str)]) {
    let mut resources = String::new();
    for (vmid, node, config) in guests {
        fake.machine().put_guest(*vmid, "qemu", node, config);
        resources += &format!("vm: {vmid}\n\n");
    }
    fake.write("/etc/pve/ha/resources.cfg", resources);
}

fn read(fake: &Fake, memory: &[u64]) -> Cluster {
    let capacity = |(number, memory): (u32, &u64)| {
        // The node itself reads the state of its replicas, unless it has reported its storages.
        let storages = (number > 1)
            .then(|| ["nas", "tank", "vms", "fast"].map(|id| (id.to_owned(), Default::default())).into());
        (format!("pve{number}"), NodeCapacity { memory: Some(*memory), storages, ..NodeCapacity::default() })
    };
    let facts = gather(&fake.node(), Duration::from_secs(9));
    Cluster::read(&fake.node(), &facts, (1..).zip(memory).map(capacity).collect(), Scope::Cluster).unwrap()
}

fn forecast(fake: &Fake) -> Forecast {
    predict(&read(fake, &[9999; 5]))
}

/// Returns the cause and the guests of each obstacle.
fn obstacles(outcome: &Outcome) -> Value {
    outcome.obstacles.iter().map(|obstacle| json!([obstacle.cause, obstacle.guests])).collect()
}

#[test]
fn cluster_without_guests_is_judged_by_its_votes_without_running_a_command() {
    for (votes, summary) in [
        (&[1, 1][..], "no node failure (2 of 2 votes, 2 needed)"),
        (&[1, 1, 1], "the failure of any 1 node (3 of 3 votes, 2 needed)"),
        (&[1; 5], "the failure of any 2 nodes (5 of 5 votes, 3 needed)"),
        (&[3, 1, 1], "not the failure of pve1 (5 of 5 votes, 3 needed)"),
    ] {
        let fake = member(votes);
        fake.write("/etc/pve/ceph.conf", "[global]\n\tmon_host = 10.88.0.11\n");
        let facts = gather(&fake.node(), Duration::from_secs(9));
        let calls = fake.calls();
        let forecast =
            predict(&Cluster::read(&fake.node(), &facts, BTreeMap::new(), Scope::Cluster).unwrap());
        assert_eq!((forecast.summary.as_str(), forecast.details(), fake.calls()), (summary, vec![], calls));
    }
}

#[test]
fn pair_without_a_quorum_device_resets_its_other_node_only_if_that_has_ha_guests() {
    let fake = member(&[1, 1]);
    add_resources(&fake, &[(100, "pve1", SHARED_DISK)]);
    fake.machine().put_guest(105, "lxc", "pve1", "");
    fake.machine().put_guest(900, "qemu", "pve1", "template: 1\n");
    let forecast = forecast(&fake);
    assert_eq!(forecast.summary, "no node failure: vm:100 could stay down (2 of 2 votes, 2 needed)");
    assert_eq!([&forecast.nodes[0].reset_nodes[..], &forecast.nodes[1].reset_nodes], [&[][..], &["pve1"]]);
    assert_eq!(
        forecast.details(),
        [
            "If pve1 fails, vm:100 could stay down: quorum is lost.",
            "If pve2 fails, vm:100 could stay down: quorum is lost, and HA resets pve1.",
            "Remedy: add a quorum device (sddc.pve.qdevice) or a third node (sddc.pve.site)",
            "Without HA, and so down while their node is: ct:105.",
        ]
    );
}

#[test]
fn quorum_device_helps_only_the_nodes_that_get_its_vote() {
    let fake = pair_with_device(2, "10.88.0.30");
    assert!(forecast(&fake).is_protected);
    fake.machine().qdevice_members.clear();
    let forecast = forecast(&fake);
    assert_eq!(
        forecast.summary,
        "not the failure of pve1 (3 of 3 votes, 2 needed; the quorum device is not voting on pve2)"
    );
    assert!(forecast.nodes[0].obstacles[0].remedy.starts_with("run sddc.pve.qdevice"));
}

#[test]
fn offline_node_leaves_no_failure_to_spare() {
    let fake = member(&[1, 1, 1]);
    fake.machine().online = Some(["pve2".to_owned()].into());
    fake.write("/etc/pve/nodes/pve3/pve-ssl.pem", "");
    let forecast = forecast(&fake);
    assert_eq!((forecast.nodes.len(), forecast.is_protected), (2, false));
    assert_eq!(forecast.nodes[0].obstacles[0].remedy, "bring pve3 online");
}

/// Returns a member of three nodes with a guest on `tank`, which pve3 lacks, and a current replica on pve2.
fn replicated_guest() -> Fake {
    let fake = member(&[1, 1, 1]);
    add_resources(&fake, &[(100, "pve1", "scsi0: tank:vm-100-disk-0\n")]);
    fake.write("/etc/pve/replication.cfg", "local: 100-0\n\ttarget pve2\n");
    let now = fake.node().now().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs();
    fake.write(formats::replication::STATES, json!({"100": {"local/pve2": {"last_sync": now}}}).to_string());
    fake
}

#[test]
fn guest_is_unprotected_if_ha_may_choose_a_node_without_its_disks() {
    let fake = replicated_guest();
    let unprotected = forecast(&fake);
    assert_eq!(
        unprotected.summary,
        "not the failure of pve1: vm:100 could stay down (3 of 3 votes, 2 needed)"
    );
    assert_eq!(unprotected.nodes[0].obstacles[0].reason, "HA may choose pve3, without scsi0 on tank");
    assert!(unprotected.remedy().unwrap().ends_with("run sddc.pve.zfs and then sddc.pve.ha"));

    // The manager prefers the nodes of a rule even if it is not strict, and avoids a node in maintenance.
    let in_maintenance = ("/etc/pve/ha/manager_status", r#"{"node_status": {"pve3": "maintenance"}}"#);
    for (path, text) in [
        ("/etc/pve/ha/rules.cfg", "node-affinity: first\n\tnodes pve1,pve2\n\tresources vm:100\n"),
        in_maintenance,
    ] {
        let fake = replicated_guest();
        fake.write(path, text);
        let outcome = forecast(&fake).nodes.remove(0);
        assert_eq!(json!(outcome.restarts), json!([{"guests": ["vm:100"], "nodes": ["pve2"]}]));
        assert_eq!((outcome.survives, outcome.data_loss), (Some(true), Some(900)));
    }
}

#[test]
fn resource_that_is_still_frozen_does_not_hide_a_lasting_obstacle() {
    let fake = replicated_guest();
    fake.write(
        "/etc/pve/ha/manager_status",
        r#"{"service_status": {"vm:100": {"node": "pve1", "state": "freeze"}}}"#,
    );
    let forecast = forecast(&fake);
    assert_eq!(obstacles(&forecast.nodes[0]), json!([["frozen", ["vm:100"]], ["storage", ["vm:100"]]]));
    assert!(forecast.remedy().unwrap().contains("sddc.pve.zfs"));
}

#[test]
fn replica_that_has_never_been_made_does_not_protect() {
    let fake = replicated_guest();
    fake.write(formats::replication::STATES, "{}");
    assert_eq!(
        obstacles(&forecast(&fake).nodes[0]),
        json!([["storage", ["vm:100"]], ["replica", ["vm:100"]]])
    );
}

#[test]
fn rules_and_the_managers_state_can_keep_a_guest_down() {
    const RULES: &str = "/etc/pve/ha/rules.cfg";
    const STATUS: &str = "/etc/pve/ha/manager_status";
    let apart = "resource-affinity: first\n\taffinity negative\n\tresources vm:100,vm:101\n\n";
    let prefers_pve2 = "node-affinity: second\n\tnodes pve1,pve2\n\tresources vm:100\n";
    for (path, text, cause) in [
        (RULES, apart, None),
        (RULES, &format!("{apart}{prefers_pve2}"), Some("rules")),
        (RULES, "node-affinity: second\n\tnodes pve1\n\tresources vm:100\n\tstrict 1\n", Some("pinned")),
        (STATUS, r#"{"disarm": {"mode": "freeze"}}"#, Some("ha")),
        (STATUS, r#"{"service_status": {"vm:100": {"node": "pve1", "state": "error"}}}"#, Some("ha")),
    ] {
        let fake = member(&[1, 1, 1]);
        add_resources(&fake, &[(100, "pve1", SHARED_DISK), (101, "pve2", SHARED_DISK)]);
        fake.write(path, text);
        let forecast = forecast(&fake);
        let expected: Value = cause.iter().map(|cause| json!([cause, ["vm:100"]])).collect();
        assert_eq!(obstacles(&forecast.nodes[0]), expected, "{text}");
        assert_eq!(forecast.remedy().is_some(), cause.is_some_and(|cause| cause != "pinned"));
    }
}

#[test]
fn guests_share_the_memory_of_the_other_nodes_and_unreported_memory_is_unknown() {
    let fake = member(&[1, 1, 1]);
    add_resources(&fake, &[100, 101, 102].map(|vmid| (vmid, "pve1", SHARED_DISK)));
    assert!(predict(&read(&fake, &[0, 2048, 1024])).is_protected);
    assert_eq!(obstacles(&predict(&read(&fake, &[0, 2047, 1024])).nodes[0]), json!([["memory", ["vm:102"]]]));
    let unknown = predict(&read(&fake, &[0, 0]));
    assert_eq!(
        unknown.details(),
        [
            "Unknown: the memory, bridges, CPUs and local files of pve3; whether the storages are active on pve3."
        ]
    );
    fake.write(
        "/etc/pve/ha/rules.cfg",
        "resource-affinity: one\n\taffinity positive\n\tresources vm:100,vm:101,vm:102\n",
    );
    assert!(!predict(&read(&fake, &[0, 2048, 2048])).is_protected);
}

#[test]
fn stopped_guest_does_not_keep_another_off_its_node() {
    let fake = member(&[1, 1, 1]);
    add_resources(
        &fake,
        &[(100, "pve1", SHARED_DISK), (101, "pve2", SHARED_DISK), (102, "pve3", SHARED_DISK)],
    );
    fake.write(
        "/etc/pve/ha/rules.cfg",
        "resource-affinity: apart\n\taffinity negative\n\tresources vm:100,vm:101,vm:102\n",
    );
    assert!(!forecast(&fake).is_protected);
    fake.write("/etc/pve/ha/resources.cfg", "vm: 100\n\nvm: 101\n\nvm: 102\n\tstate stopped\n");
    assert!(forecast(&fake).is_protected);
}

#[test]
fn loss_of_a_network_resets_the_nodes_that_have_no_other_link() {
    let outcomes = |fake: Fake| -> Value {
        add_resources(&fake, &[(100, "pve1", SHARED_DISK), (101, "pve2", SHARED_DISK)]);
        let networks = forecast(&fake).networks;
        networks
            .iter()
            .map(|outcome| json!([outcome.lost, outcome.keeps_quorum, outcome.reset_nodes]))
            .collect()
    };
    let (first, second) = ("10.88.0.0/24", "10.89.0.0/24");
    assert_eq!(outcomes(member(&[1, 1, 1])), json!([[first, true, []], [second, true, []]]));
    assert_eq!(outcomes(member_with(&[1, 1, 1], 1, |conf| conf)), json!([[first, false, ["pve1", "pve2"]]]));

    let swap = |conf: String| {
        conf.replace("10.88.0.12", "@").replace("10.89.0.12", "10.88.0.12").replace('@', "10.89.0.12")
    };
    assert_eq!(
        outcomes(member_with(&[1, 1, 1], 2, swap)),
        json!([[first, true, ["pve2"]], [second, true, ["pve2"]]])
    );

    let half_connected = member(&[1, 1, 1]);
    half_connected.machine().down_links.insert((1, 2));
    assert_eq!(outcomes(half_connected), json!([[first, null, []], [second, true, []]]));

    assert_eq!(outcomes(pair_with_device(1, "10.88.0.30")), json!([[first, false, ["pve1", "pve2"]]]));
    assert_eq!(outcomes(pair_with_device(1, "10.89.0.30")), json!([[first, true, ["pve2"]]]));
    assert_eq!(outcomes(pair_with_device(1, "192.0.2.1")), json!([[first, null, []]]));
}

/// Returns a member of three nodes whose pool `vms` has these placement groups, with these monitors in quorum.
fn with_ceph(acting: &[&[u32]], quorum: &[&str]) -> Fake {
    let fake = member(&[1, 1, 1]);
    add_resources(
        &fake,
        &[(100, "pve1", "scsi0: vms:vm-100-disk-0\n"), (101, "pve1", "scsi0: fast:vm-101-disk-0\n")],
    );
    fake.write("/etc/pve/ceph.conf", "[global]\n\tmon_host = 10.88.0.11\n\tpublic_network = 10.88.0.11/24\n");
    let daemons = json!({"mon": {"pve1": ["a"], "pve2": ["b"], "pve3.example": ["c"]},
                             "osd": {"pve1": [0, 3], "pve2": [1], "pve3.example": [2]}});
    let groups: Vec<Value> = acting.iter().map(|acting| json!({"pgid": "2.1f", "acting": acting})).collect();
    for (query, answer) in [
        ("status", json!({"quorum_names": quorum, "monmap": {"num_mons": 3}})),
        ("node ls", daemons),
        ("osd pool ls detail", json!([{"pool_id": 2, "pool_name": "vms", "size": 3, "min_size": 2}])),
        ("pg dump pgs_brief", json!({"pg_stats": groups})),
    ] {
        let line = format!("ceph --conf /etc/pve/ceph.conf --connect-timeout 10 {query} --format json");
        fake.answer(&line, 0, &answer.to_string());
    }
    fake
}

#[test]
fn ceph_needs_its_monitors_and_enough_replicas() {
    let with_groups = |acting: &[&[u32]], quorum: &[&str]| forecast(&with_ceph(acting, quorum));
    let writable =
        |outcomes: &[Outcome]| json!(outcomes.iter().map(|each| each.is_ceph_writable).collect::<Vec<_>>());
    let healthy = with_groups(&[&[0, 1, 2]], &["a", "b", "c"]);
    assert_eq!(
        (writable(&healthy.nodes), writable(&healthy.networks)),
        (json!([true, true, true]), json!([false, true]))
    );
    assert_eq!(writable(&with_groups(&[&[0, 1, 2]], &["b", "c"]).nodes), json!([true, false, false]));

    let two_on_one_node = with_groups(&[&[0, 1, 2], &[0, 3, 1]], &["a", "b", "c"]);
    assert_eq!(writable(&two_on_one_node.nodes), json!([false, true, true]));
    assert_eq!(obstacles(&two_on_one_node.nodes[0]), json!([["ceph", ["vm:100"]]]));
}

#[test]
fn ceph_that_does_not_answer_is_unknown() {
    let fake = member(&[1, 1, 1]);
    fake.machine().put_guest(100, "qemu", "pve1", "");
    fake.write("/etc/pve/ceph.conf", "[global]\n\tmon_host = 10.88.0.11\n");
    fake.answer("ceph --conf /etc/pve/ceph.conf --connect-timeout 10 status --format json", 1, "");
    let forecast = forecast(&fake);
    assert_eq!(forecast.nodes[0].is_ceph_writable, None);
    assert!(forecast.summary.contains("as far as is known"), "{}", forecast.summary);
    assert!(forecast.unknown[0].starts_with("whether Ceph stays writable"), "{:?}", forecast.unknown);
}

#[test]
fn large_cluster_is_described_in_a_few_lines() {
    let fake = member(&[1; 32]);
    let nodes: Vec<String> = (1..=32).map(|number| format!("pve{number}")).collect();
    let guest = |vmid: u32| {
        (vmid, nodes[vmid as usize % 32].as_str(), "scsi0: tank:a\nnet0: virtio=1,bridge=vmbr0\n")
    };
    add_resources(&fake, &(100..420).map(guest).collect::<Vec<_>>());
    let forecast = forecast(&fake);
    assert!(forecast.summary.contains("and 314 more could stay down"), "{}", forecast.summary);
    let details = forecast.details();
    assert!(details.len() <= 10 && details.iter().all(|line| line.len() < 250), "{details:#?}");
}
