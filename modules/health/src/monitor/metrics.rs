//! Renders the result of an inspection in the Prometheus text format (Prometheus manual, "Exposition formats" and
//! "Metric and label naming"). This module performs no I/O.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use formats::check::{is_ignored, names_node};
use formats::dates;
use formats::facts::{ClusterState, NodeFacts};
use formats::finding::{Severity, Status};
use ha::forecast::{Cause, Obstacle};

use crate::ignoring::NODE_OFF;
use crate::validate::Inspection;

/// The text of the metrics file while it is being built.
#[derive(Default)]
struct MetricsText(String);

impl MetricsText {
    /// Adds a metric with one value for each label set.
    fn add<'l>(
        &mut self,
        name: &str,
        help: &str,
        values: impl IntoIterator<Item = (Vec<(&'l str, String)>, f64)>,
    ) {
        let mut lines = String::new();
        for (labels, value) in values {
            let labels: Vec<String> = labels
                .iter()
                .map(|(name, value)| format!("{name}=\"{}\"", escape_label_value(value)))
                .collect();
            let labels = if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
            let _ = writeln!(lines, "sddc_pve_{name}{labels} {value}");
        }
        if !lines.is_empty() {
            let _ = write!(self.0, "# HELP sddc_pve_{name} {help}\n# TYPE sddc_pve_{name} gauge\n{lines}");
        }
    }

    fn add_unlabelled(&mut self, name: &str, help: &str, value: f64) {
        self.add(name, help, [(Vec::new(), value)]);
    }
}

fn escape_label_value(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

fn gauge_value(flag: bool) -> f64 {
    f64::from(u8::from(flag))
}

/// Renders the complete metrics file. `out_of_service` lists the nodes that are in maintenance.
pub(super) fn render(
    inspection: &Inspection,
    out_of_service: &BTreeSet<String>,
    offset: Option<f64>,
    duration: Duration,
    now: SystemTime,
) -> String {
    let mut metrics = MetricsText::default();
    let facts = &inspection.facts;
    let now = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
    metrics.add_unlabelled("last_look_timestamp_seconds", "When the node was last checked.", now.floor());
    metrics.add_unlabelled("look_duration_seconds", "How long the last check took.", duration.as_secs_f64());
    metrics.add_unlabelled(
        "member",
        "Whether the node is a cluster member with quorum.",
        gauge_value(facts.state == ClusterState::Member),
    );
    if let Some(quorum) = &facts.quorum {
        let spare_votes = f64::from(quorum.total_votes) - f64::from(quorum.quorum);
        metrics.add_unlabelled(
            "votes_expected",
            "Total votes of all configured nodes.",
            quorum.expected_votes.into(),
        );
        metrics.add_unlabelled(
            "votes_present",
            "Votes that are currently present.",
            quorum.total_votes.into(),
        );
        metrics.add_unlabelled("votes_needed", "Votes needed for quorum.", quorum.quorum.into());
        metrics.add_unlabelled("votes_spare", "Votes that can be lost without losing quorum.", spare_votes);
    }
    add_member_metrics(&mut metrics, facts, out_of_service);
    let checks = inspection.checks.iter().filter(|check| check.status != Status::Skipped);
    let failed = checks.map(|check| {
        let severity = if check.severity == Severity::Error { "error" } else { "warning" };
        (vec![("check", check.id.clone()), ("severity", severity.to_owned())], gauge_value(check.is_unmet()))
    });
    metrics.add("check_failed", "Whether a check of pve_cluster_validate failed.", failed);
    let findings = inspection.checks.iter().filter(|check| check.is_unmet());
    let findings = findings.map(|check| {
        let normalise_whitespace = |text: &String| text.split_whitespace().collect::<Vec<_>>().join(" ");
        let (finding, hint) = (normalise_whitespace(&check.finding), normalise_whitespace(&check.hint));
        (vec![("check", check.id.clone()), ("finding", finding), ("hint", hint)], 1.0)
    });
    metrics.add("finding", "The finding and remedy of each failed check.", findings);
    let services = facts
        .services
        .iter()
        .map(|(name, unit)| (vec![("service", name.clone())], gauge_value(unit.is_active())));
    metrics.add("service_active", "Whether a cluster service is active.", services);
    let expiries = facts.certificates.iter().filter_map(|certificate| {
        let expiry = dates::parse_utc(certificate.expires.as_deref()?)?;
        Some((vec![("file", certificate.file.clone())], expiry as f64))
    });
    metrics.add("certificate_end_timestamp_seconds", "When a certificate expires.", expiries);
    if let Some(offset) = offset {
        metrics.add_unlabelled("clock_offset_seconds", "Offset of the clock from its time source.", offset);
    }
    metrics.add_unlabelled(
        "ha_active",
        "Whether the node is fenced when it loses quorum.",
        gauge_value(facts.ha.active),
    );
    metrics.add_unlabelled(
        "ha_resources",
        "Number of HA resources in the cluster.",
        facts.ha.resources.len() as f64,
    );
    metrics.0
}

/// Renders the first reason why HA guests could stay down if this node failed. The check that reports the same cause may be
/// ignored, and a guest that a rule keeps on one node is meant to stay down.
pub(super) fn render_obstacles(own_name: &str, obstacles: &[Obstacle], ignore: &[String]) -> String {
    let is_reported = |obstacle: &&Obstacle| {
        let check = match obstacle.cause {
            Cause::Pinned => return false,
            Cause::Quorum => "ha-votes",
            Cause::Ha | Cause::Frozen => "ha-manager",
            _ => "ha-guests",
        };
        !obstacle.guests.is_empty() && !is_ignored(ignore, check, [&own_name.to_owned()])
    };
    let first = obstacles.iter().find(is_reported);
    let mut metrics = MetricsText::default();
    metrics.add(
        "unprotected",
        "Whether HA guests could stay down if this node failed, with the reason and the remedy.",
        first.map(|obstacle| {
            (vec![("finding", obstacle.describe(own_name)), ("hint", obstacle.remedy.clone())], 1.0)
        }),
    );
    metrics.0
}

/// Renders the members that `ignore` allows to be off.
pub(super) fn render_accepted_absences(facts: &NodeFacts, ignore: &[String]) -> String {
    let members = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let accepted = members.filter(|node| names_node(ignore, NODE_OFF, &node.name));
    let values = accepted.map(|node| (vec![("peer", node.name.clone())], 1.0));
    let mut metrics = MetricsText::default();
    metrics.add("absence_accepted", "Whether a cluster node is allowed to be off.", values);
    metrics.0
}

/// Renders the suspended ZFS pools. Unlike the finding of `zfs-pools`, they cannot be ignored.
pub(super) fn render_suspended_pools(pools: Vec<String>) -> String {
    let mut metrics = MetricsText::default();
    let values = pools.into_iter().map(|pool| (vec![("pool", pool)], 1.0));
    metrics.add("zfs_pool_suspended", "Whether a ZFS pool has suspended its I/O.", values);
    metrics.0
}

fn add_member_metrics(metrics: &mut MetricsText, facts: &NodeFacts, out_of_service: &BTreeSet<String>) {
    let Some(cluster) = &facts.cluster else { return };
    let in_maintenance = cluster.nodes.iter().map(|node| {
        let is_out_of_service = out_of_service.contains(&node.name);
        (vec![("peer", node.name.clone())], gauge_value(is_out_of_service))
    });
    let help = "Whether a cluster node, including this one, is out of service for maintenance.";
    metrics.add("in_maintenance", help, in_maintenance);
    metrics.add_unlabelled(
        "config_version",
        "The config_version of corosync.conf.",
        cluster.config_version as f64,
    );
    let others = cluster.nodes.iter().filter(|node| node.name != facts.node);
    // If corosync did not respond, the state of the other nodes is unknown.
    let online =
        others.filter_map(|node| Some((vec![("peer", node.name.clone())], gauge_value(node.online?))));
    metrics.add("peer_online", "Whether another node is in the corosync membership.", online);
    let name_of = |id: u32| cluster.nodes.iter().find(|node| node.nodeid == id).map(|node| node.name.clone());
    let (mut link_states, mut latencies) = (Vec::new(), Vec::new());
    for link in &facts.links {
        for peer in link.peers.iter().filter(|peer| name_of(peer.nodeid).as_ref() != Some(&facts.node)) {
            let labels =
                vec![("link", link.number.to_string()), ("peer", name_of(peer.nodeid).unwrap_or_default())];
            latencies.extend(peer.latency.map(|micros| (labels.clone(), f64::from(micros) / 1e6)));
            link_states.push((labels, gauge_value(peer.connected)));
        }
    }
    metrics.add("link_up", "Whether a corosync link to another node is connected.", link_states);
    metrics.add("link_latency_seconds", "Round-trip time of a corosync link.", latencies);
}

#[cfg(test)]
mod tests {
    use formats::facts::{Certificate, ClusterConfig, ClusterNode, Link, LinkPeer, Quorum};
    use formats::finding::Finding;

    use super::*;

    #[test]
    fn only_an_obstacle_that_is_neither_intended_nor_accepted_is_rendered() {
        let render = |cause: Cause, ignore: &str| {
            let obstacle = Obstacle {
                cause,
                guests: vec!["vm:100".into()],
                reason: "a \"reason\"".into(),
                remedy: "fix it".into(),
            };
            render_obstacles("pve1", &[obstacle], &[ignore.to_owned()])
        };
        let line = r#"sddc_pve_unprotected{finding="if pve1 fails, vm:100 could stay down: a \"reason\"",hint="fix it"} 1"#;
        assert!(render(Cause::Replica, "ha-votes").contains(line));
        assert_eq!(render(Cause::Replica, "ha-guests"), "");
        assert_eq!(render(Cause::Pinned, "ha-votes"), "");
    }

    fn sample_inspection() -> Inspection {
        let node = |nodeid: u32, online: bool| ClusterNode {
            name: format!("pve{nodeid}"),
            nodeid,
            online: Some(online),
            ..ClusterNode::default()
        };
        let peer = |nodeid: u32, latency: Option<u32>| LinkPeer {
            nodeid,
            connected: latency.is_some(),
            latency,
            ..LinkPeer::default()
        };
        let facts = NodeFacts {
            node: "pve1".into(),
            state: ClusterState::Member,
            quorum: Some(Quorum {
                quorate: true,
                expected_votes: 3,
                total_votes: 2,
                quorum: 2,
                members: vec![1, 2],
            }),
            cluster: Some(ClusterConfig {
                config_version: 7,
                nodes: vec![node(1, true), node(2, true), node(3, false)],
                ..ClusterConfig::default()
            }),
            links: vec![Link {
                number: 1,
                peers: vec![peer(2, Some(250)), peer(3, None)],
                ..Link::default()
            }],
            certificates: vec![Certificate {
                file: "pve-ssl.pem".into(),
                fingerprint: String::new(),
                expires: Some("1970-01-02T00:00:00Z".into()),
            }],
            ..NodeFacts::default()
        };
        let failed = Finding::failed("it is\n\"broken\"", "mend it").unwrap();
        Inspection {
            facts,
            view: None,
            checks: vec![
                Finding::from_check("quorate", Severity::Error, Finding::passed("")),
                Finding::from_check("no-former-members", Severity::Warning, Ok(failed)),
            ],
        }
    }

    #[test]
    fn only_the_named_node_is_allowed_to_be_off() {
        let facts = sample_inspection().facts;
        let text = render_accepted_absences(&facts, &["node-off:pve3".to_owned()]);
        let values: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(values, ["sddc_pve_absence_accepted{peer=\"pve3\"} 1"]);
        assert_eq!(render_accepted_absences(&facts, &["node-off".to_owned()]), "");
    }

    #[test]
    fn inspection_is_rendered_as_metrics() {
        let out_of_service = BTreeSet::from(["pve3".to_owned()]);
        let now = UNIX_EPOCH + Duration::from_secs(100);
        let text =
            render(&sample_inspection(), &out_of_service, Some(-0.004), Duration::from_millis(250), now);
        for line in [
            "sddc_pve_last_look_timestamp_seconds 100",
            "sddc_pve_look_duration_seconds 0.25",
            "sddc_pve_votes_spare 0",
            "sddc_pve_peer_online{peer=\"pve3\"} 0",
            "sddc_pve_in_maintenance{peer=\"pve2\"} 0",
            "sddc_pve_in_maintenance{peer=\"pve3\"} 1",
            "sddc_pve_link_up{link=\"1\",peer=\"pve2\"} 1",
            "sddc_pve_link_latency_seconds{link=\"1\",peer=\"pve2\"} 0.00025",
            "sddc_pve_check_failed{check=\"quorate\",severity=\"error\"} 0",
            "sddc_pve_check_failed{check=\"no-former-members\",severity=\"warning\"} 1",
            "sddc_pve_finding{check=\"no-former-members\",finding=\"it is \\\"broken\\\"\",hint=\"mend it\"} 1",
            "sddc_pve_certificate_end_timestamp_seconds{file=\"pve-ssl.pem\"} 86400",
            "sddc_pve_clock_offset_seconds -0.004",
        ] {
            assert!(text.lines().any(|rendered| rendered == line), "{line}:\n{text}");
        }
        // Each metric appears once, with its help and type lines before its values.
        let names: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")).collect();
        let unique_names: std::collections::BTreeSet<&&str> = names.iter().collect();
        assert_eq!(names.len(), unique_names.len());
    }

    #[test]
    fn peers_are_not_reported_offline_when_corosync_does_not_respond() {
        let mut inspection = sample_inspection();
        for node in &mut inspection.facts.cluster.as_mut().unwrap().nodes {
            node.online = None;
        }
        let text = render(&inspection, &BTreeSet::new(), None, Duration::ZERO, UNIX_EPOCH);
        assert!(!text.contains("sddc_pve_peer_online"), "{text}");
    }

    #[test]
    fn label_values_are_escaped() {
        let mut metrics = MetricsText::default();
        metrics.add("x", "X.", [(vec![("name", "a\"} 1\nb\\".to_owned())], 1.0)]);
        assert_eq!(metrics.0.lines().last(), Some(r#"sddc_pve_x{name="a\"} 1\nb\\"} 1"#));
    }
}
