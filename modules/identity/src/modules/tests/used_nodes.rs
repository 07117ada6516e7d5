//! Tests with nodes that have SDN, storages, jobs and running tasks.

use host::{Deadline, Output};
use tools::sdn::{APPLIED, GENERATED};

use super::*;
use crate::address::steps;
use crate::name::running_services;

const ZONES: &str = "/etc/pve/sdn/zones.cfg";
/// The files of a VXLAN zone and a subnet with SNAT, in which `@` stands for the address of pve2.
const SDN: [(&str, &str); 3] = [
    (ZONES, "vxlan: vx\n\tpeers 10.88.0.11;@,10.88.0.99\n\nsimple: pending\n"),
    (
        APPLIED,
        r#"{"version":3,"zones":{"ids":{"vx":{"peers":"10.88.0.11;@,10.88.0.99"}}},"vnets":{"ids":{"v":{"zone":"vx"}}}}"#,
    ),
    (
        GENERATED,
        "#version:3\n\nauto nat\niface nat\n\tpost-up iptables -t nat -A POSTROUTING -s '10.50.0.0/24' -o vmbr0 -j SNAT \
         --to-source 10.88.0.11\n\nauto vxlan_v\niface vxlan_v\n\tvxlan-id 7\n\tvxlan_remoteip @\n\tvxlan_remoteip 10.88.0.99\n",
    ),
];

fn with_sdn() -> Cluster {
    let cluster = Cluster::new();
    SDN.iter().for_each(|(path, text)| cluster.first.write(path, text.replace('@', "10.88.0.12")));
    let packages = cluster.first.machine().read("/var/lib/dpkg/status");
    cluster.first.write(
        "/var/lib/dpkg/status",
        packages + "Package: conntrack\nStatus: install ok installed\nVersion: 1.4\n\n",
    );
    cluster
        .first
        .write("/etc/network/interfaces", format!("{INTERFACES}source /etc/network/interfaces.d/*\n"));
    cluster
}

#[test]
fn preview_of_a_move_includes_snat_and_vxlan() {
    let result = with_sdn().readdress(json!({"pve1": "10.88.0.21", "pve2": "10.88.0.22"}));
    let shown = result.get("shown").and_then(Value::as_str).unwrap_or_else(|| panic!("{result:?}"));
    for row in [
        "will be changed  the SNAT rule for 10.50.0.0/24;",
        "will restart     pve-cluster",
        "will be changed  /etc/network/interfaces.d/sdn, lines 5, 10\n",
        "will be changed  /etc/pve/sdn/.running-config, line 1\n",
        "will be changed  /etc/pve/sdn/zones.cfg, line 2\n",
        "yours to check   the VXLAN peer 10.88.0.99 must accept 10.88.0.21 before the run",
    ] {
        assert!(shown.contains(row), "{row:?} is not in {shown}");
    }
    assert_eq!((shown.matches("yours").count(), &result["has_tunnels"]), (1, &json!(true)), "{shown}");
}

#[test]
fn own_end_of_a_tunnel_moves_only_if_its_zone_lists_it_as_a_peer() {
    for (name, is_moved) in [("vxlan_v", true), ("vxlan_evpn", false)] {
        let cluster = with_sdn();
        let tunnel = format!("auto {name}\niface {name}\n\tvxlan-local-tunnelip 10.88.0.11\n");
        cluster.first.write(GENERATED, &tunnel);
        let result = json!(cluster.readdress(json!({"pve1": "10.88.0.21"}))).to_string();
        assert_eq!(result.contains("interfaces.d/sdn, line 3"), is_moved, "{result}");
        assert_eq!(result.contains("depends on 10.88.0.11"), !is_moved, "{result}");
    }
}

#[test]
fn own_end_is_moved_in_the_tunnels_that_exist() {
    let fake = with_sdn().first;
    let tunnel = |name| format!("auto {name}\niface {name}\n\tvxlan-local-tunnelip 10.88.0.21\n");
    fake.write(GENERATED, ["vxlan_absent", "vxlan_v"].map(tunnel).join("\n"));
    fake.write("/sys/class/net/vxlan_v/flags", "0x1002\n");
    let command = "ip link set dev vxlan_v type vxlan local 10.88.0.21";
    fake.answer(command, 0, "");
    let earlier = fake.calls().len();
    for address in ["10.88.0.31", "10.88.0.21"] {
        crate::address::vxlan::move_own_end(&fake.node(), address.parse().unwrap()).unwrap();
    }
    assert_eq!(fake.calls()[earlier..], [command]);
}

#[test]
fn tunnels_follow_a_peer_without_a_reload() {
    let fake = with_sdn().first;
    let entries = json!([
        {"mac": "00:00:00:00:00:00", "ifname": "vxlan_v", "dst": "10.88.0.12"},
        {"mac": "00:00:00:00:00:00", "ifname": "vxlan_v", "dst": "10.88.0.99"},
        {"mac": "bc:24:11:00:00:01", "ifname": "vxlan_v", "dst": "10.88.0.12"},
        {"mac": "bc:24:11:00:00:01", "ifname": "vxlan_v", "master": "v"},
    ]);
    fake.on(|_, cmd| (cmd.program == "bridge").then(|| Ok(Output { code: Some(0), ..Output::default() })));
    fake.answer("bridge -json fdb show", 0, &entries.to_string());
    let (node, moves) = (fake.node(), [example("pve2", "10.88.0.12/24", "10.88.0.22/24")]);
    steps::switch(&node, "oracle", "pve1", &moves, Deadline::after(&node, Duration::from_secs(5))).unwrap();
    for (path, text) in SDN {
        assert_eq!(fake.machine().read(path), text.replace('@', "10.88.0.22"));
    }
    let commands: Vec<_> = fake.calls().into_iter().filter(|line| line.starts_with("bridge fdb")).collect();
    let expected = [
        "bridge fdb append 00:00:00:00:00:00 dev vxlan_v dst 10.88.0.22 self",
        "bridge fdb delete 00:00:00:00:00:00 dev vxlan_v dst 10.88.0.12 self",
        "bridge fdb delete bc:24:11:00:00:01 dev vxlan_v dst 10.88.0.12 self",
    ];
    assert_eq!(commands, expected);
}

#[test]
fn firewall_must_accept_the_tunnels_from_the_new_addresses() {
    let fake = with_sdn().first;
    let rules =
        "*filter\n:INPUT DROP [0:0]\n-A INPUT -s 10.88.0.0/24 -p udp --dport 4789 -j ACCEPT\nCOMMIT\n";
    fake.answer("iptables-save -t filter", 0, rules);
    fake.on(|_, cmd| (cmd.program == "ssh").then(|| Ok(Output { code: Some(0), ..Output::default() })));
    let verify =
        |to: &str| steps::verify(&fake.node(), "pve1", &[example("pve2", "10.88.0.12/24", to)], None);
    verify("10.88.0.22/24").unwrap();
    let error = format!("{:#}", verify("10.90.0.22/24").unwrap_err());
    assert!(error.contains("accepts UDP port 4789 from 10.90.0.22"), "{error}");
}

#[test]
fn move_is_refused_if_guests_would_lose_their_network_or_storage() {
    let evpn = r#"{"controllers":{"ids":{"evpn":{"peers":"10.88.0.12"}}}}"#;
    let custom = format!("{INTERFACES}\tpost-up ip route add 10.60.0.0/24 via 10.88.0.12\n");
    for (path, content, reason) in [
        (APPLIED, evpn, "the SDN controller evpn depends on 10.88.0.12"),
        ("/etc/pve/sdn/.lock", "token", "the SDN configuration is locked"),
        ("/etc/pve/storage.cfg", "pbs: own\n\tserver 10.88.0.12\n", "the storage own depends on 10.88.0.12"),
        ("/proc/mounts", "pve2:/x /mnt/x nfs4 rw,addr=10.88.0.12 0 0\n", "the mount /mnt/x of pve1 depends"),
        ("/etc/network/interfaces", &custom, "via 10.88.0.12\" in /etc/network/interfaces of pve1 depends"),
    ] {
        let cluster = with_sdn();
        cluster.first.write(path, content);
        assert_refused(&cluster.readdress(json!({"pve2": "10.88.0.22"})), reason);
    }
}

#[test]
fn progress_of_a_node_is_taken_from_its_addresses() {
    let fake = Cluster::new().first;
    let progress =
        |from, to| steps::describe_progress(&fake.node(), "pve1", &[example("pve1", from, to)]).unwrap();
    assert_eq!(progress("10.88.0.11/24", "10.88.0.21/24"), "only the old address");
    assert_eq!(progress("10.88.0.5/24", "10.88.0.11/24"), "only the new address");
}

#[test]
fn name_by_which_a_storage_is_reached_is_not_changed() {
    let cluster = Cluster::new();
    let rename_with = |server: &str| {
        cluster.first.write("/etc/pve/storage.cfg", format!("nfs: own\n\tserver {server}\n"));
        cluster.rename(json!({"pve1": "pve9"}))
    };
    for server in ["pve1", "pve1.example.com"] {
        assert_refused(&rename_with(server), &format!("the storage own depends on the name {server}"));
    }
    assert_eq!(rename_with("pve1.storage.example.com")["is_due"], true);
}

#[test]
fn node_of_an_sdn_fabric_is_not_renamed() {
    let cluster = Cluster::new();
    cluster.first.write("/etc/pve/sdn/fabrics.cfg", "ospf_node: mesh_pve2\n\tip 10.5.0.2\n");
    assert_refused(
        &cluster.rename(json!({"pve2": "pve9"})),
        "ospf_node mesh_pve2 in /etc/pve/sdn/fabrics.cfg is bound",
    );
    assert_eq!(cluster.rename(json!({"pve1": "pve9"}))["is_due"], true);
}

#[test]
fn any_task_and_a_running_replication_prevent_a_new_name() {
    let cluster = Cluster::new();
    cluster.first.machine().begin_task(7, "qmshutdown", "100");
    assert_refused(
        &cluster.rename(json!({"pve1": "pve9"})),
        "pve1 is busy with the start or stop of guest 100",
    );
    cluster.first.machine().end_task(7);
    cluster.first.machine().put_guest(100, "lxc", "pve1", "");
    cluster.first.machine().begin_process(8);
    cluster.first.write("/etc/pve/replication.cfg", "local: 100-0\n\ttarget pve2\n");
    cluster.first.write(formats::replication::STATES, r#"{"100":{"local/pve2":{"pid":8,"ptime":42}}}"#);
    assert_refused(&cluster.rename(json!({"pve1": "pve9"})), "pve1 is busy with the replication job 100-0");
}

#[test]
fn backup_that_the_scheduler_would_skip_prevents_a_new_name() {
    let cluster = Cluster::new();
    // The fake library takes the schedule for the number of seconds until the next event.
    cluster.first.on(|_, cmd| {
        let [.., schedule, _, time] = &cmd.args[..] else { return None };
        let next = schedule.parse::<u64>().ok()? + time.parse::<u64>().ok()?;
        (cmd.program == "perl")
            .then(|| Ok(Output { code: Some(0), stdout: format!("{next}\n"), ..Output::default() }))
    });
    let rename_with = |settings: &str| {
        cluster.first.write("/etc/pve/jobs.cfg", format!("vzdump: nightly\n\tschedule {settings}\n"));
        cluster.rename(json!({"pve1": "pve9"}))
    };
    assert_refused(&rename_with("300"), "the backup job nightly is due at");
    assert_refused(
        &rename_with("soon"),
        "the schedule \"soon\" of the backup job nightly cannot be evaluated",
    );
    for settings in ["3600", "300\n\trepeat-missed 1", "300\n\tenabled 0", "300\n\tnode pve2"] {
        assert_eq!(rename_with(settings)["is_due"], true, "{settings}");
    }
}

#[test]
fn service_that_the_administrator_has_stopped_is_not_started_again() {
    let fake = Cluster::new().first;
    fake.machine().start("pvescheduler.service");
    assert!(running_services(&fake.node()).unwrap().contains(&"pvescheduler".to_owned()));
    fake.machine().stop("pvescheduler.service");
    let running = running_services(&fake.node()).unwrap();
    assert!(running.contains(&"pvedaemon".to_owned()) && !running.contains(&"pvescheduler".to_owned()));
}
