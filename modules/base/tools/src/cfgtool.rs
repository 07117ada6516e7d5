//! `corosync-cfgtool -s`: the state of the corosync links, as this node sees them.

use std::time::Duration;

use formats::facts::{Link, LinkPeer};
use host::{Cmd, Node};

use crate::corosync_query;

/// The parsed output of `corosync-cfgtool -s`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LinkStatus {
    /// The ID of the node on which the command ran.
    pub nodeid: u32,
    /// The node's links.
    pub links: Vec<Link>,
    /// The number of each link and whether it is up, for versions that do not list peers (corosync 2, and early 3.0
    /// with `status = OK`).
    pub link_states: Vec<(u8, bool)>,
}

/// Queries the state of the links. Returns `None` if corosync is not running.
pub fn query(node: &Node, timeout: Duration) -> anyhow::Result<Option<LinkStatus>> {
    Ok(parse_status(&corosync_query::run(node, &Cmd::new("corosync-cfgtool", ["-s"], timeout))?))
}

/// Parses the output of `-s`. Returns `None` if it has no `Local node ID` line.
pub fn parse_status(text: &str) -> Option<LinkStatus> {
    let mut status: Option<LinkStatus> = None;
    for line in text.lines().map(str::trim) {
        if let Some(rest) = line.strip_prefix("Local node ID") {
            let id = rest.split([',', ' ']).find(|token| !token.is_empty())?;
            status.get_or_insert_default().nodeid = id.parse().ok()?;
        } else if let Some(rest) = line.strip_prefix("LINK ID").or_else(|| line.strip_prefix("RING ID")) {
            let number = rest.split_whitespace().next()?.parse().ok()?;
            status.as_mut()?.links.push(Link { number, ..Link::default() });
        } else if let Some((key, value)) = line.split_once('=')
            && !line.starts_with("nodeid")
        {
            let status = status.as_mut()?;
            let Some(link) = status.links.last_mut() else { continue };
            match key.trim() {
                "addr" | "id" => link.address = without_zone(value).to_owned(),
                "status" => status.link_states.push((link.number, is_up(value.trim()))),
                _ => {}
            }
        } else if let Some(rest) = line.strip_prefix("nodeid").or_else(|| line.strip_prefix("node ")) {
            let local_id = status.as_ref()?.nodeid;
            let link = status.as_mut()?.links.last_mut()?;
            if let Some(peer) =
                parse_peer(rest).filter(|peer| peer.nodeid != local_id && peer.status != "localhost")
            {
                link.peers.push(peer);
            }
        }
    }
    status
}

/// Strips the zone index that corosync appends to an IPv6 address, as in `fd00::12%2`.
fn without_zone(address: &str) -> &str {
    address.trim().split('%').next().unwrap_or_default()
}

/// Parses the text after `nodeid`: the ID followed by `connected`, or in corosync 3.0 by `link enabled:1` and `link
/// connected:1`.
fn parse_peer(rest: &str) -> Option<LinkPeer> {
    let (id, state) = rest.trim_start_matches(':').split_once(':')?;
    let state = state.trim();
    let connected = state == "connected" || state.ends_with("link connected:1");
    Some(LinkPeer {
        nodeid: id.trim().parse().ok()?,
        connected,
        status: state.replace('\t', " "),
        latency: None,
    })
}

/// A link is up if its status is `OK` (corosync 3.0) or `ring 0 active with no faults` (corosync 2). With `-b`, the
/// tool prints digits instead, where 3 means up.
fn is_up(status_text: &str) -> bool {
    status_text == "OK" || status_text.ends_with("active with no faults")
}

#[cfg(test)]
mod tests {
    use fake::golden;

    use super::*;

    fn status(case: &str) -> LinkStatus {
        parse_status(&golden::stdout(case)).unwrap()
    }

    fn peers(status: &LinkStatus, link: usize) -> Vec<(u32, bool)> {
        status.links[link].peers.iter().map(|peer| (peer.nodeid, peer.connected)).collect()
    }

    #[test]
    fn parses_each_link_and_its_peers_without_the_local_node() {
        let single_node = status("05-single-node/cfgtool-s");
        assert_eq!(
            (single_node.nodeid, single_node.links[0].address.as_str(), peers(&single_node, 0)),
            (1, "10.88.0.11", vec![])
        );
        let dual_link = status("30-dual-link/11-link1-of-pve3-down-pve3/cfgtool-s");
        assert_eq!((dual_link.nodeid, dual_link.links[1].address.as_str()), (7, "10.89.0.13"));
        assert_eq!(
            (peers(&dual_link, 0), peers(&dual_link, 1)),
            (vec![(1, true), (2, true)], vec![(1, false), (2, false)])
        );
        assert_eq!(peers(&status("14-one-down/cfgtool-s"), 0), [(2, true), (3, false)]);
        assert_eq!(peers(&status("15-no-quorum/cfgtool-s"), 0), [(2, false), (3, false)]);
    }

    #[test]
    fn parses_the_output_of_older_corosync_versions() {
        // The format of corosync 2.4 (udpu), taken from its corosync-cfgtool.c.
        let corosync_2 = "Printing ring status.\nLocal node ID 1\nRING ID 0\n\tid\t= 10.88.0.11\n\tstatus\t= ring 0 active \
                   with no faults\nRING ID 1\n\tid\t= 10.89.0.11\n\tstatus\t= Marking ringid 1 interface 10.89.0.11 \
                   FAULTY\n";
        let corosync_2 = parse_status(corosync_2).unwrap();
        assert_eq!((corosync_2.nodeid, corosync_2.links[0].address.as_str()), (1, "10.88.0.11"));
        assert_eq!(corosync_2.link_states, [(0, true), (1, false)]);
        let early_corosync_3 =
            "Printing link status.\nLocal node ID 1\nLINK ID 0\n\taddr\t= 10.88.0.11\n\tstatus\t= OK\n";
        assert_eq!(parse_status(early_corosync_3).unwrap().link_states, [(0, true)]);
        let verbose = "Printing link status.\nLocal node ID 1\nLINK ID 0\n\taddr\t= 10.88.0.11\n\tstatus:\n\t\tnodeid  \
                       1:\tlink enabled:1\tlink connected:1\n\t\tnodeid  2:\tlink enabled:1\tlink connected:0\n";
        assert_eq!(peers(&parse_status(verbose).unwrap(), 0), [(2, false)]);
    }

    #[test]
    fn status_is_none_when_corosync_is_not_running() {
        assert_eq!(parse_status(&golden::stdout("01-standalone/cfgtool-s")), None);
    }

    /// The output was captured from corosync 3.1.10 with IPv6 links.
    #[test]
    fn ipv6_addresses_are_reported_without_their_zone() {
        let text = "Local node ID 2, transport knet\nLINK ID 0 udp\n\taddr\t= fd00:9:1::12%2\n\tstatus:\n\t\tnodeid:          \
                    1:\tconnected\n\t\tnodeid:          2:\tlocalhost\n";
        let status = parse_status(text).unwrap();
        assert_eq!((status.links[0].address.as_str(), peers(&status, 0)), ("fd00:9:1::12", vec![(1, true)]));
    }
}
