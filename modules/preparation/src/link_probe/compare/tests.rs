//! Tests the findings for small meshes that each have one defect.

use formats::finding::Status;

use super::*;
use crate::link_probe::{CorosyncLink, ProbeCount, RoundTrip, SilenceReason};

const LIMITS: Limits = Limits { latency: 10.0, loss: 10.0 };

fn path(to: &str) -> Path {
    let round_trip = RoundTrip { fastest: 0.1, median: 0.2, p99: 0.5, jitter: 0.1 };
    Path {
        link: 0,
        to: to.to_owned(),
        address: format!("10.88.0.1{}", &to[3..]),
        port: 5405,
        sent: 20,
        answered: 20,
        round_trip: Some(round_trip),
        path_mtu: Some(1500),
        interface_mtu: Some(1500),
        ..Path::default()
    }
}

/// Returns three nodes on one healthy link.
fn healthy_mesh() -> Mesh {
    let names = ["pve1", "pve2", "pve3"];
    let peers_of = |own_name: &str| names.into_iter().filter(|name| *name != own_name).collect::<Vec<_>>();
    let rows = names.map(|own_name| Row {
        node: own_name.to_owned(),
        paths: peers_of(own_name).into_iter().map(path).collect(),
        corosync: None,
    });
    let listeners = names.map(|own_name| {
        let count_from = |node: &str| ProbeCount { node: node.to_owned(), link: 0, count: 20 };
        let counts = peers_of(own_name).into_iter().map(count_from).collect();
        Listener { node: own_name.to_owned(), probe_counts: counts, ..Listener::default() }
    });
    Mesh { rows: rows.into(), listeners: listeners.into(), limits: LIMITS }
}

fn path_mut<'m>(mesh: &'m mut Mesh, from: &str, to: &str) -> &'m mut Path {
    let row = mesh.rows.iter_mut().find(|row| row.node == from).unwrap();
    row.paths.iter_mut().find(|path| path.to == to).unwrap()
}

fn set_probe_count(mesh: &mut Mesh, receiver: &str, from: &str, count: u32) {
    let listener = mesh.listeners.iter_mut().find(|listener| listener.node == receiver).unwrap();
    listener.probe_counts.retain(|entry| entry.node != from);
    if count > 0 {
        listener.probe_counts.push(ProbeCount { node: from.to_owned(), link: 0, count });
    }
}

/// Simulates probes that never arrive and therefore get no reply.
fn block(mesh: &mut Mesh, from: &str, to_node: &str, reason: Option<SilenceReason>) {
    drop_replies(path_mut(mesh, from, to_node), reason);
    set_probe_count(mesh, to_node, from, 0);
}

fn drop_replies(path: &mut Path, reason: Option<SilenceReason>) {
    *path = Path {
        answered: 0,
        loss: 100.0,
        round_trip: None,
        path_mtu: None,
        silence_reason: reason,
        ..path.clone()
    };
}

/// Returns the unmet checks, one line each and without the hint.
fn unmet_checks(mesh: &Mesh) -> Vec<String> {
    let checks = compare(mesh, &[]).unwrap().checks.into_iter().filter(|check| check.is_unmet());
    checks
        .map(|check| {
            assert!(!check.hint.is_empty());
            format!("{:?} {} {}", check.severity, check.id, check.finding)
        })
        .collect()
}

#[test]
fn healthy_mesh_yields_a_table_and_no_problems() {
    let mut mesh = healthy_mesh();
    path_mut(&mut mesh, "pve2", "pve3").round_trip.as_mut().unwrap().median = 0.4;
    assert_eq!(unmet_checks(&mesh), [""; 0]);
    let report = compare(&mesh, &[]).unwrap().report;
    assert_eq!(
        report,
        [
            "NODE             LINK PEERS   MEDIAN    P99       JITTER    LOSS   MTU   GRADE",
            "pve1             0    2/2     0.20 ms   0.50 ms   0.10 ms   0 %    1500  good",
            "pve2             0    2/2     0.40 ms   0.50 ms   0.10 ms   0 %    1500  good",
            "pve3             0    2/2     0.20 ms   0.50 ms   0.10 ms   0 %    1500  good",
        ]
    );
}

#[test]
fn blocked_port_is_reported_with_the_affected_senders() {
    let mut mesh = healthy_mesh();
    for from in ["pve1", "pve2"] {
        block(&mut mesh, from, "pve3", Some(SilenceReason::Dropped));
    }
    assert_eq!(
        unmet_checks(&mesh),
        [
            "Error links-pass link 0: no packets from pve1, pve2 reach pve3 (10.88.0.13, UDP 5405), although the \
             opposite direction works"
        ]
    );
}

#[test]
fn only_the_blocked_direction_is_reported() {
    // All packets from pve2 to pve1 are dropped, including replies. The probes from pve1 arrive, but pve1 receives
    // nothing.
    let mut mesh = healthy_mesh();
    block(&mut mesh, "pve2", "pve1", Some(SilenceReason::Dropped));
    drop_replies(path_mut(&mut mesh, "pve1", "pve2"), Some(SilenceReason::Dropped));
    assert_eq!(
        unmet_checks(&mesh),
        [
            "Error links-pass link 0: no packets from pve2 reach pve1 (10.88.0.11, UDP 5405), although the opposite \
             direction works"
        ]
    );
}

#[test]
fn blocked_fallback_port_is_only_a_warning() {
    let mut mesh = healthy_mesh();
    block(&mut mesh, "pve1", "pve2", Some(SilenceReason::Dropped));
    let path = path_mut(&mut mesh, "pve1", "pve2");
    (path.is_fallback_port, path.port) = (true, 5412);
    assert_eq!(
        unmet_checks(&mesh),
        ["Warning links-pass link 0: no packets from pve1 reach pve2 (10.88.0.12, UDP 5412), although the \
             opposite direction works: only the fallback port was tested, so the corosync port may still be open"]
    );
}

#[test]
fn dead_host_is_distinguished_from_a_firewall_and_a_cut_cable() {
    let mut mesh = healthy_mesh();
    for (from, reason) in [("pve1", SilenceReason::HostUnreachable), ("pve2", SilenceReason::HostUnreachable)]
    {
        block(&mut mesh, from, "pve3", Some(reason));
    }
    let unreachable_prefix =
        "Error links-pass link 0: no host responds to pve1, pve2 at 10.88.0.13, the address of pve3: ";
    mesh.rows.retain(|row| row.node != "pve3");
    for listener in &mut mesh.listeners {
        listener.probe_counts.retain(|entry| entry.node != "pve3");
    }
    assert_eq!(
        unmet_checks(&mesh),
        [format!("{unreachable_prefix}the node is up, so its cable, VLAN or address is wrong")]
    );
    mesh.listeners.retain(|listener| listener.node != "pve3");
    assert_eq!(
        unmet_checks(&mesh),
        [format!(
            "{unreachable_prefix}the node did not take part in the probe, so it is down or disconnected"
        )]
    );
    for from in ["pve1", "pve2"] {
        path_mut(&mut mesh, from, "pve3").silence_reason = Some(SilenceReason::Unknown);
    }
    let silent_prefix = "Error links-pass link 0: no packets from pve1, pve2 reach pve3 (10.88.0.13, UDP 5405), which did not take \
         part in the probe";
    assert_eq!(
        unmet_checks(&mesh),
        [format!("{silent_prefix} and does not respond at all: it is down or disconnected")]
    );
    for from in ["pve1", "pve2"] {
        path_mut(&mut mesh, from, "pve3").silence_reason = Some(SilenceReason::Dropped);
    }
    assert_eq!(unmet_checks(&mesh), [format!("{silent_prefix} although it is up")]);
}

#[test]
fn other_reasons_for_missing_replies_are_reported() {
    let findings_of = |reason: SilenceReason, reverse_works: bool| {
        let mut mesh = healthy_mesh();
        block(&mut mesh, "pve1", "pve2", Some(reason));
        if !reverse_works {
            block(&mut mesh, "pve2", "pve1", Some(reason));
        }
        unmet_checks(&mesh).concat()
    };
    let target = "pve2 (10.88.0.12, UDP 5405)";
    let cases = [
        (SilenceReason::NotLocal, "pve1 does not have the address specified in the inventory".to_owned()),
        (SilenceReason::NoRoute, "pve1 has no route to pve2 (10.88.0.12)".to_owned()),
        (
            SilenceReason::FilteredLocally,
            format!("pve1 cannot send to {target}: the local firewall drops the packets"),
        ),
        (SilenceReason::Refused, format!("packets from pve1 to {target} are rejected")),
    ];
    for (reason, text) in cases {
        assert_eq!(findings_of(reason, true), format!("Error links-pass link 0: {text}"));
    }
    let both_blocked = findings_of(SilenceReason::Dropped, false);
    assert!(
        both_blocked.contains(
            "no packets from pve1 reach pve2 (10.88.0.12, UDP 5405), and the opposite direction is blocked"
        ),
        "{both_blocked}"
    );
    assert!(
        both_blocked.contains(
            "no packets from pve2 reach pve1 (10.88.0.11, UDP 5405), and the opposite direction is blocked"
        ),
        "{both_blocked}"
    );
}

#[test]
fn replies_dropped_by_a_firewall_are_only_a_warning() {
    let mut mesh = healthy_mesh();
    drop_replies(path_mut(&mut mesh, "pve1", "pve2"), Some(SilenceReason::Dropped));
    assert_eq!(
        unmet_checks(&mesh),
        ["Warning link-answers link 0: pve2 receives probes from pve1, but its replies do not arrive"]
    );
}

#[test]
fn high_minimum_latency_fails_and_high_median_warns() {
    let findings_with_latency = |fastest: f64, median: f64| {
        let mut mesh = healthy_mesh();
        path_mut(&mut mesh, "pve1", "pve2").round_trip =
            Some(RoundTrip { fastest, median, ..RoundTrip::default() });
        unmet_checks(&mesh)
    };
    assert_eq!(
        findings_with_latency(10.0, 12.3),
        ["Error link-latency link 0: pve1 - pve2 10.0 ms minimum, 12.3 ms median"]
    );
    assert_eq!(
        findings_with_latency(0.3, 60.0),
        ["Warning link-latency link 0: pve1 - pve2 0.3 ms minimum, 60.0 ms median"]
    );
    assert_eq!(findings_with_latency(0.3, 5.0).len(), 1);
    assert_eq!(findings_with_latency(0.3, 4.9), [""; 0]);
}

#[test]
fn a_slow_pair_is_reported_once() {
    let mut mesh = healthy_mesh();
    for (from, peer) in [("pve1", "pve2"), ("pve2", "pve1")] {
        let round_trip = RoundTrip { fastest: 15.0, median: 15.0, p99: 30.0, jitter: 6.0 };
        path_mut(&mut mesh, from, peer).round_trip = Some(round_trip);
    }
    let findings = unmet_checks(&mesh);
    assert_eq!(
        findings,
        [
            "Error link-latency link 0: pve2 - pve1 15.0 ms minimum, 15.0 ms median",
            "Warning link-jitter link 0: pve2 - pve1 6.0 ms jitter, with round-trip times of up to 30.0 ms",
        ]
    );
}

#[test]
fn loss_is_attributed_to_one_direction() {
    // Each node sends 40 datagrams. Of those from pve2, both probes and replies, 30 percent are lost.
    let mut mesh = healthy_mesh();
    set_probe_count(&mut mesh, "pve1", "pve2", 14);
    let reverse = path_mut(&mut mesh, "pve2", "pve1");
    (reverse.answered, reverse.loss) = (14, 30.0);
    let forward = path_mut(&mut mesh, "pve1", "pve2");
    (forward.answered, forward.loss) = (14, 30.0);
    assert_eq!(
        unmet_checks(&mesh),
        ["Error link-loss link 0: 30.0 % of the packets from pve2 to pve1 are lost"]
    );
    let mut mesh = healthy_mesh();
    set_probe_count(&mut mesh, "pve1", "pve2", 19);
    let reverse = path_mut(&mut mesh, "pve2", "pve1");
    (reverse.answered, reverse.loss) = (19, 5.0);
    assert_eq!(
        unmet_checks(&mesh),
        ["Warning link-loss link 0: 2.5 % of the packets from pve2 to pve1 are lost"]
    );
    mesh.listeners.clear();
    assert_eq!(
        unmet_checks(&mesh),
        ["Warning link-loss link 0: 5.0 % of the packets from pve2 to pve1 are lost"]
    );
}

#[test]
fn low_path_mtu_is_reported() {
    let mut mesh = healthy_mesh();
    for from in ["pve1", "pve2"] {
        path_mut(&mut mesh, from, "pve3").path_mtu = Some(1400);
    }
    assert_eq!(
        unmet_checks(&mesh),
        [
            "Error path-mtu link 0: packets of more than 1400 bytes from pve1, pve2 are lost on the way to pve3, \
             although the MTU of the sending interface is 1500"
        ]
    );
}

#[test]
fn ignored_check_stays_visible_and_unknown_id_is_rejected() {
    let mut mesh = healthy_mesh();
    path_mut(&mut mesh, "pve1", "pve2").path_mtu = Some(1400);
    let comparison = compare(&mesh, &["path-mtu".to_owned()]).unwrap();
    let check = comparison.checks.iter().find(|check| check.id == "path-mtu").unwrap();
    assert_eq!((check.status, check.is_fatal()), (Status::Ignored, false));
    let error = compare(&mesh, &["path_mtu".to_owned()]).map(|_| ()).unwrap_err().to_string();
    assert!(error.starts_with("there is no check \"path_mtu\": the checks are links-pass, "), "{error}");
    let empty_mesh = Mesh { rows: Vec::new(), ..healthy_mesh() };
    assert!(compare(&empty_mesh, &[]).is_err());
}

#[test]
fn link_status_of_a_running_corosync_is_reported() {
    let mut mesh = healthy_mesh();
    mesh.rows[0].corosync = Some(vec![CorosyncLink { link: 0, connected: 1, nodes: 2 }]);
    let report = compare(&mesh, &[]).unwrap().report;
    let expected_note = "pve1 is running corosync, which reports link 0 as connected to 1 of 2 other nodes; the probe used a \
         fallback port";
    assert_eq!(report.last().map(String::as_str), Some(expected_note));
}

#[test]
fn long_lists_of_nodes_and_problems_are_truncated() {
    let mut mesh = healthy_mesh();
    let names: Vec<String> = (10..40).map(|number| format!("pve{number}")).collect();
    for name in &names {
        let mut row = Row { node: name.clone(), paths: vec![path("pve3")], corosync: None };
        drop_replies(&mut row.paths[0], Some(SilenceReason::Dropped));
        mesh.rows.push(row);
    }
    let findings = unmet_checks(&mesh).concat();
    assert!(
        findings.contains("no packets from 30 nodes (pve10, pve11, pve12, pve13, …) reach pve3"),
        "{findings}"
    );
    for name in &names {
        path_mut(&mut mesh, name, "pve3").path_mtu = Some(1000 + name.len() as u32);
        path_mut(&mut mesh, name, "pve3").round_trip =
            Some(RoundTrip { fastest: 20.0, ..RoundTrip::default() });
    }
    assert!(unmet_checks(&mesh).concat().contains("; and 22 more"), "{:?}", unmet_checks(&mesh));
}

#[test]
fn nodes_that_no_link_connects_cannot_be_ignored() {
    let is_fatal = |mesh: &Mesh| compare(mesh, &["links-pass".to_owned()]).unwrap().checks[0].is_fatal();
    let mut mesh = healthy_mesh();
    block(&mut mesh, "pve1", "pve2", Some(SilenceReason::Dropped));
    assert!(is_fatal(&mesh));
    mesh.rows[0].paths.push(Path { link: 1, ..path("pve2") });
    assert!(!is_fatal(&mesh), "another link works");
    mesh.rows[0].paths.pop();
    path_mut(&mut mesh, "pve1", "pve2").is_fallback_port = true;
    assert!(!is_fatal(&mesh), "the corosync port was not tested");
    path_mut(&mut mesh, "pve1", "pve2").silence_reason = Some(SilenceReason::NoRoute);
    assert!(is_fatal(&mesh), "a missing route affects every port");
    mesh.listeners.clear();
    assert!(!is_fatal(&mesh), "it is not known whether the probes arrived");
}
