//! What a look at a node found, in the words of Prometheus (its manual, "Exposition formats" and "Metric and label naming"). Pure.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use formats::dates;
use formats::facts::{ClusterState, NodeFacts};
use formats::finding::{Severity, Status};

use crate::validate::Look;

/// All metrics as a text.
#[derive(Default)]
struct Page(String);

impl Page {
    /// One metric, with a value for each set of labels.
    fn add<'l>(
        &mut self,
        name: &str,
        help: &str,
        values: impl IntoIterator<Item = (Vec<(&'l str, String)>, f64)>,
    ) {
        let mut lines = String::new();
        for (labels, value) in values {
            let labels: Vec<String> =
                labels.iter().map(|(name, value)| format!("{name}=\"{}\"", escaped(value))).collect();
            let labels = if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
            let _ = writeln!(lines, "sddc_pve_{name}{labels} {value}");
        }
        if !lines.is_empty() {
            let _ = write!(self.0, "# HELP sddc_pve_{name} {help}\n# TYPE sddc_pve_{name} gauge\n{lines}");
        }
    }

    fn one(&mut self, name: &str, help: &str, value: f64) {
        self.add(name, help, [(Vec::new(), value)]);
    }
}

fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

fn number(is_so: bool) -> f64 {
    f64::from(u8::from(is_so))
}

/// The whole file. `serviced` names the nodes that are out of service.
pub(super) fn render(
    look: &Look,
    serviced: &BTreeSet<String>,
    offset: Option<f64>,
    took: Duration,
    now: SystemTime,
) -> String {
    let mut page = Page::default();
    let facts = &look.facts;
    let now = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
    page.one("last_look_timestamp_seconds", "When the node was checked.", now.floor());
    page.one("look_duration_seconds", "How long that took.", took.as_secs_f64());
    page.one(
        "member",
        "Whether the node is a member of its cluster that has quorum.",
        number(facts.state == ClusterState::Member),
    );
    if let Some(votes) = &facts.quorum {
        let spare = f64::from(votes.total_votes) - f64::from(votes.quorum);
        page.one("votes_expected", "Votes of all nodes that the cluster lists.", votes.expected_votes.into());
        page.one("votes_present", "Votes that are present.", votes.total_votes.into());
        page.one("votes_needed", "Votes needed for quorum.", votes.quorum.into());
        page.one("votes_spare", "Votes that can still be lost.", spare);
    }
    members(&mut page, facts, serviced);
    let checks = look.checks.iter().filter(|check| check.status != Status::Skipped);
    let failed = checks.map(|check| {
        let severity = if check.severity == Severity::Error { "error" } else { "warning" };
        (vec![("check", check.id.clone()), ("severity", severity.to_owned())], number(check.is_unmet()))
    });
    page.add("check_failed", "Checks of pve_cluster_validate, 1 where one fails.", failed);
    let shown = look.checks.iter().filter(|check| check.is_unmet());
    let shown = shown.map(|check| {
        let text = |text: &String| text.split_whitespace().collect::<Vec<_>>().join(" ");
        let (finding, hint) = (text(&check.finding), text(&check.hint));
        (vec![("check", check.id.clone()), ("finding", finding), ("hint", hint)], 1.0)
    });
    page.add("finding", "What a check that fails has found, and what to do.", shown);
    let services =
        facts.services.iter().map(|(name, unit)| (vec![("service", name.clone())], number(unit.is_active())));
    page.add("service_active", "Services of a member.", services);
    let ends = facts.certificates.iter().filter_map(|certificate| {
        let ends = dates::parse_utc(certificate.ends.as_deref()?)?;
        Some((vec![("file", certificate.file.clone())], ends as f64))
    });
    page.add("certificate_end_timestamp_seconds", "When a certificate expires.", ends);
    if let Some(offset) = offset {
        page.one("clock_offset_seconds", "How far the clock is off its reference.", offset);
    }
    page.one("ha_active", "Whether the node is fenced when it loses quorum.", number(facts.ha.active));
    page.one(
        "ha_resources",
        "Resources of high availability in the cluster.",
        facts.ha.resources.len() as f64,
    );
    page.0
}

fn members(page: &mut Page, facts: &NodeFacts, serviced: &BTreeSet<String>) {
    let Some(cluster) = &facts.cluster else { return };
    let in_maintenance = cluster.nodes.iter().map(|node| {
        let is_serviced = serviced.contains(&node.name);
        (vec![("peer", node.name.clone())], number(is_serviced))
    });
    let help = "Nodes of the cluster, this one too, 1 where one is out of service for maintenance.";
    page.add("in_maintenance", help, in_maintenance);
    page.one("config_version", "Version of corosync.conf.", cluster.config_version as f64);
    let others = cluster.nodes.iter().filter(|node| node.name != facts.node);
    // A node whose corosync did not answer knows nothing of the others.
    let online = others.filter_map(|node| Some((vec![("peer", node.name.clone())], number(node.online?))));
    page.add("peer_online", "Other nodes of the cluster, 1 where corosync has them.", online);
    let name = |id: u32| cluster.nodes.iter().find(|node| node.nodeid == id).map(|node| node.name.clone());
    let (mut up, mut latency) = (Vec::new(), Vec::new());
    for link in &facts.links {
        for peer in link.peers.iter().filter(|peer| name(peer.nodeid).as_ref() != Some(&facts.node)) {
            let labels =
                vec![("link", link.number.to_string()), ("peer", name(peer.nodeid).unwrap_or_default())];
            latency.extend(peer.latency.map(|micros| (labels.clone(), f64::from(micros) / 1e6)));
            up.push((labels, number(peer.connected)));
        }
    }
    page.add("link_up", "Links of corosync to each other node.", up);
    page.add("link_latency_seconds", "Round trip of a link.", latency);
}

#[cfg(test)]
mod tests {
    use formats::facts::{Certificate, ClusterConfig, ClusterNode, Link, LinkPeer, Quorum};
    use formats::finding::Finding;

    use super::*;

    fn look() -> Look {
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
                ends: Some("1970-01-02T00:00:00Z".into()),
            }],
            ..NodeFacts::default()
        };
        let failed = Finding::failed("it is\n\"broken\"", "mend it").unwrap();
        Look {
            facts,
            view: None,
            checks: vec![
                Finding::of_check("quorate", Severity::Error, Finding::passed("")),
                Finding::of_check("no-former-members", Severity::Warning, Ok(failed)),
            ],
        }
    }

    #[test]
    fn a_look_becomes_metrics() {
        let serviced = BTreeSet::from(["pve3".to_owned()]);
        let now = UNIX_EPOCH + Duration::from_secs(100);
        let text = render(&look(), &serviced, Some(-0.004), Duration::from_millis(250), now);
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
            assert!(text.lines().any(|own| own == line), "{line}:\n{text}");
        }
        // Each metric once, with its help and its type before its values.
        let names: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")).collect();
        let once: std::collections::BTreeSet<&&str> = names.iter().collect();
        assert_eq!(names.len(), once.len());
    }

    #[test]
    fn who_has_no_answer_of_corosync_calls_nobody_off() {
        let mut look = look();
        for node in &mut look.facts.cluster.as_mut().unwrap().nodes {
            node.online = None;
        }
        let text = render(&look, &BTreeSet::new(), None, Duration::ZERO, UNIX_EPOCH);
        assert!(!text.contains("sddc_pve_peer_online"), "{text}");
    }

    #[test]
    fn text_of_others_stays_text() {
        let mut page = Page::default();
        page.add("x", "X.", [(vec![("name", "a\"} 1\nb\\".to_owned())], 1.0)]);
        assert_eq!(page.0.lines().last(), Some(r#"sddc_pve_x{name="a\"} 1\nb\\"} 1"#));
    }
}
