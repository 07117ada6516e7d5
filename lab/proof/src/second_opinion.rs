//! What the lab's nodes say of their cluster, asked with corosync's own tools and by reading files, never with
//! our modules: the second opinion of the demo and the tests.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context, Result};

use crate::lab::{Lab, Node};
use crate::wait;

/// Every regular file below /etc/pve as one checksum, but those that pmxcfs makes up for each node, and those that high availability writes
/// every few seconds.
const DIGEST: &str = "cd /etc/pve && find . -type f ! -name '.*' ! -name 'lrm_status*' ! -name 'manager_status*' -print0 \
     | sort -z | xargs -0 -r sha256sum | sha256sum";

/// Shell line that prints what a node in no cluster may not have. Every lab node is a quorum device's host, too, as its
/// packages make it: that is not of a cluster.
pub const OF_A_CLUSTER: &str = "find /etc/corosync /var/lib/corosync -type f -not -path '*/qnetd/*' 2>/dev/null; \
    ls /etc/pve/corosync.conf 2>/dev/null; true";

/// How one node sees the cluster.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct View {
    /// corosync says quorate.
    pub is_quorate: bool,
    /// Members that corosync sees.
    pub members: usize,
    /// Link, and how many peers it connects.
    pub links: BTreeMap<u8, usize>,
    /// One checksum over /etc/pve.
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

/// What each node sees.
pub fn look(lab: &Lab<'_>, nodes: &[Node]) -> Result<Vec<(Node, View)>> {
    let look = |node: &Node| -> Result<(Node, View)> {
        // Its exit status reports the quorum once more; the text is what counts.
        let quorum = lab.exec(*node, &["corosync-quorumtool", "-s"])?;
        let mut view = parse_quorum(&String::from_utf8_lossy(&quorum.stdout));
        let links = lab.exec(*node, &["corosync-cfgtool", "-n"])?;
        view.links = parse_links(&String::from_utf8_lossy(&links.stdout));
        let digest = lab.exec_checked(*node, &["sh", "-c", DIGEST])?;
        view.digest = digest.split_whitespace().next().context("sha256sum said nothing")?.to_owned();
        Ok((*node, view))
    };
    nodes.iter().map(look).collect()
}

/// What is wrong with these sights, if they are to be one healthy cluster over so many links.
pub fn faults(views: &[(Node, View)], links: u8) -> Vec<String> {
    let mut faults = Vec::new();
    let first = views.first().map(|(node, view)| (node, &view.digest));
    for (node, view) in views {
        if !view.is_quorate {
            faults.push(format!("{node} is not quorate"));
        }
        if view.members != views.len() {
            faults.push(format!("{node} sees {} members, not {}", view.members, views.len()));
        }
        for link in 0..links {
            let peers = view.links.get(&link).copied().unwrap_or(0);
            if peers + 1 != views.len() {
                faults.push(format!("link {link} of {node} connects {peers} peers, not {}", views.len() - 1));
            }
        }
        if let Some((other, digest)) = first
            && *digest != view.digest
        {
            faults.push(format!("/etc/pve of {node} differs from that of {other}"));
        }
    }
    faults
}

/// Waits until the nodes are one healthy cluster; returns what they see. Root must get in to each by a new ssh connection:
/// what changes a cluster changes root's keys as well, and a connection that is open already does not show it.
pub fn await_healthy(lab: &Lab<'_>, nodes: &[Node], links: u8) -> Result<Vec<(Node, View)>> {
    let views = wait::until("the cluster is healthy", || {
        let views = look(lab, nodes)?;
        let faults = faults(&views, links);
        Ok(if faults.is_empty() { Ok(views) } else { Err(faults.join("; ")) })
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

    // Recorded from corosync 3.1.10, two links, the second of node 7 cut.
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
    fn a_cut_link_counts_one_peer_less() {
        assert_eq!(parse_links(LINKS), [(0, 2), (1, 1)].into());
    }

    #[test]
    fn quorum_is_read() {
        let view = parse_quorum("Nodes:            3\nNode ID:          1\nQuorate:          Yes\n");
        assert_eq!((view.is_quorate, view.members), (true, 3));
        assert!(!parse_quorum("Nodes:            1\nQuorate:          No\n").is_quorate);
    }

    #[test]
    fn each_fault_is_seen() {
        assert!(faults(&healthy(), 2).is_empty());
        let broken = |change: fn(&mut View)| {
            let mut views = healthy();
            change(&mut views[1].1);
            faults(&views, 2)
        };
        assert_eq!(broken(|view| view.is_quorate = false), ["pve2 is not quorate"]);
        assert_eq!(broken(|view| view.members = 2), ["pve2 sees 2 members, not 3"]);
        assert_eq!(
            broken(|view| view.links = [(0, 2), (1, 1)].into()),
            ["link 1 of pve2 connects 1 peers, not 2"]
        );
        assert_eq!(broken(|view| view.digest = "b".into()), ["/etc/pve of pve2 differs from that of pve1"]);
    }
}
