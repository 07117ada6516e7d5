//! An independent view of the lab's cluster for the demo and the tests. It uses corosync's own tools and reads files,
//! and never calls our modules.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context, Result};

use crate::lab::{Lab, Node};
use crate::wait;

/// Command that computes one checksum over all regular files below /etc/pve. It excludes the files that pmxcfs
/// generates on each node and those that HA rewrites every few seconds.
const DIGEST_COMMAND: &str = "cd /etc/pve && find . -type f ! -name '.*' ! -name 'lrm_status*' ! -name 'manager_status*' -print0 \
     | sort -z | xargs -0 -r sha256sum | sha256sum";

/// Command that lists the cluster files that a standalone node must not have. It excludes the qnetd files: the
/// installed packages make every lab node a quorum device host, regardless of cluster membership.
pub const LIST_CLUSTER_FILES: &str = "find /etc/corosync /var/lib/corosync -type f -not -path '*/qnetd/*' 2>/dev/null; \
    ls /etc/pve/corosync.conf 2>/dev/null; true";

/// How one node sees the cluster.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct View {
    /// Whether corosync reports quorum.
    pub is_quorate: bool,
    /// The number of members that corosync sees.
    pub members: usize,
    /// The number of connected peers, by link number.
    pub links: BTreeMap<u8, usize>,
    /// A checksum over /etc/pve.
    pub digest: String,
}

impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quorate = if self.is_quorate { "quorate" } else { "not quorate" };
        write!(f, "{quorate}, {} members", self.members)?;
        for (link, peers) in &self.links {
            write!(f, ", link {link} to {peers} peers")?;
        }
        write!(f, ", /etc/pve {}", self.digest.get(..12).unwrap_or(&self.digest))
    }
}

/// Queries each node for its view of the cluster.
pub fn inspect(lab: &Lab<'_>, nodes: &[Node]) -> Result<Vec<(Node, View)>> {
    let inspect_node = |node: &Node| -> Result<(Node, View)> {
        // The exit status is non-zero without quorum, so ignore it and parse the output.
        let quorum = lab.exec(*node, &["corosync-quorumtool", "-s"])?;
        let mut view = parse_quorum(&String::from_utf8_lossy(&quorum.stdout));
        let links = lab.exec(*node, &["corosync-cfgtool", "-n"])?;
        view.links = parse_links(&String::from_utf8_lossy(&links.stdout));
        let digest = lab.exec_checked(*node, &["sh", "-c", DIGEST_COMMAND])?;
        view.digest = digest.split_whitespace().next().context("sha256sum printed nothing")?.to_owned();
        Ok((*node, view))
    };
    nodes.iter().map(inspect_node).collect()
}

/// Returns the reasons why these views do not show one healthy cluster with `links` links.
pub fn problems(views: &[(Node, View)], links: u8) -> Vec<String> {
    let mut problems = Vec::new();
    let first = views.first().map(|(node, view)| (node, &view.digest));
    for (node, view) in views {
        if !view.is_quorate {
            problems.push(format!("{node} is not quorate"));
        }
        if view.members != views.len() {
            problems.push(format!("{node} sees {} members, expected {}", view.members, views.len()));
        }
        for link in 0..links {
            let peers = view.links.get(&link).copied().unwrap_or(0);
            if peers + 1 != views.len() {
                problems.push(format!("link {link} of {node} reaches {peers} of {} peers", views.len() - 1));
            }
        }
        if let Some((other, digest)) = first
            && *digest != view.digest
        {
            problems.push(format!("/etc/pve differs between {node} and {other}"));
        }
    }
    problems
}

/// Waits until the nodes form one healthy cluster, and returns their views. Also verifies that root can open a new SSH
/// connection to each node: cluster changes also change root's keys, and an existing connection would hide a lockout.
pub fn await_healthy(lab: &Lab<'_>, nodes: &[Node], links: u8) -> Result<Vec<(Node, View)>> {
    let views = wait::until("the cluster is healthy", || {
        let views = inspect(lab, nodes)?;
        let found_problems = problems(&views, links);
        Ok(if found_problems.is_empty() { Ok(views) } else { Err(found_problems.join("; ")) })
    })?;
    lab.verify_root_login(nodes, "as a member")?;
    Ok(views)
}

fn parse_quorum(text: &str) -> View {
    let value = |key: &str| text.lines().find_map(|line| line.strip_prefix(key)).map(str::trim);
    View {
        is_quorate: value("Quorate:") == Some("Yes"),
        members: value("Nodes:").and_then(|count| count.parse().ok()).unwrap_or(0),
        ..View::default()
    }
}

fn parse_links(text: &str) -> BTreeMap<u8, usize> {
    let mut links = BTreeMap::new();
    for line in text.lines() {
        let Some(rest) = line.trim_start().strip_prefix("LINK: ") else { continue };
        let number = rest.split(' ').next().and_then(|number| number.parse().ok());
        if let Some(number) = number {
            *links.entry(number).or_insert(0) += usize::from(rest.split(' ').any(|word| word == "connected"));
        }
    }
    links
}

#[cfg(test)]
mod tests {
    use super::*;

    // Recorded from corosync 3.1.10 with two links. The second link to node 7 is cut.
    const LINKS: &str = "\
Local node ID 1, transport knet
nodeid: 2 reachable
   LINK: 0 udp (10.88.0.11->10.88.0.12) enabled connected mtu: 1397
   LINK: 1 udp (10.89.0.11->10.89.0.12) enabled connected mtu: 1397

nodeid: 7 reachable
   LINK: 0 udp (10.88.0.11->10.88.0.13) enabled connected mtu: 1397
   LINK: 1 udp (10.89.0.11->10.89.0.13) enabled mtu: 1397
";

    fn healthy() -> Vec<(Node, View)> {
        let view =
            || View { is_quorate: true, members: 3, links: [(0, 2), (1, 2)].into(), digest: "a".into() };
        Node::first(3).into_iter().map(|node| (node, view())).collect()
    }

    #[test]
    fn cut_link_has_one_peer_fewer() {
        assert_eq!(parse_links(LINKS), [(0, 2), (1, 1)].into());
    }

    #[test]
    fn quorum_status_is_parsed() {
        let view = parse_quorum("Nodes:            3\nNode ID:          1\nQuorate:          Yes\n");
        assert_eq!((view.is_quorate, view.members), (true, 3));
        assert!(!parse_quorum("Nodes:            1\nQuorate:          No\n").is_quorate);
    }

    #[test]
    fn every_problem_is_detected() {
        assert!(problems(&healthy(), 2).is_empty());
        let problems_after = |change: fn(&mut View)| {
            let mut views = healthy();
            change(&mut views[1].1);
            problems(&views, 2)
        };
        assert_eq!(problems_after(|view| view.is_quorate = false), ["pve2 is not quorate"]);
        assert_eq!(problems_after(|view| view.members = 2), ["pve2 sees 2 members, expected 3"]);
        assert_eq!(
            problems_after(|view| view.links = [(0, 2), (1, 1)].into()),
            ["link 1 of pve2 reaches 1 of 2 peers"]
        );
        assert_eq!(
            problems_after(|view| view.digest = "b".into()),
            ["/etc/pve differs between pve2 and pve1"]
        );
    }
}
