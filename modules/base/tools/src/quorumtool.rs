//! `corosync-quorumtool -s`: votes and members. Only node IDs are taken from the membership table, because the names in
//! it are resolved by corosync and are not node names. A quorum device has its own row.

use std::time::Duration;

use formats::facts::Quorum;
use host::{Cmd, Node};

use crate::corosync_query;

/// The parsed output of `corosync-quorumtool -s`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuorumStatus {
    /// The vote counts and the IDs of the members.
    pub quorum: Quorum,
    /// The ID of the node on which the command ran.
    pub nodeid: u32,
    /// The ring ID, such as `1.d`, which changes with every new membership.
    pub ring_id: String,
    /// The values of the `Flags:` line, such as `Quorate`, `Qdevice` and `2Node`.
    pub flags: Vec<String>,
    /// The votes of each member, by node ID.
    pub votes: Vec<(u32, u32)>,
    /// The votes of the quorum device, if there is one.
    pub qdevice_votes: Option<u32>,
    /// The device flags of each member that runs corosync-qdevice, by node ID. For example, `A,V,NMW` means alive,
    /// voting, and "master wins" not set.
    pub qdevices: Vec<(u32, String)>,
}

/// Queries the quorum status. Returns `None` if corosync is not running (exit code 1, `Cannot initialize CMAP
/// service`).
pub fn query(node: &Node, timeout: Duration) -> anyhow::Result<Option<QuorumStatus>> {
    Ok(parse(&corosync_query::run(node, &Cmd::new("corosync-quorumtool", ["-s"], timeout))?))
}

/// Parses the output of `-s` (not `-l`), with decimal or hexadecimal (`-H`) node IDs. Returns `None` if it has no
/// `Quorate:` line.
pub fn parse(text: &str) -> Option<QuorumStatus> {
    let mut status = QuorumStatus::default();
    let mut has_quorate_line = false;
    for line in text.lines() {
        if let Some((key, value)) = line.split_once(':') {
            let value = value.trim();
            let first_token = value.split_whitespace().next().unwrap_or_default();
            match key.trim() {
                "Quorate" => {
                    has_quorate_line = true;
                    status.quorum.quorate = first_token == "Yes";
                }
                "Node ID" => status.nodeid = number(first_token)?,
                "Ring ID" => status.ring_id = value.to_owned(),
                "Expected votes" => status.quorum.expected_votes = number(first_token)?,
                "Total votes" => status.quorum.total_votes = number(first_token)?,
                "Quorum" => status.quorum.quorum = number(first_token)?,
                "Flags" => status.flags = value.split_whitespace().map(str::to_owned).collect(),
                _ => parse_member_row(line, &mut status),
            }
        } else {
            parse_member_row(line, &mut status);
        }
    }
    status.quorum.members.sort();
    status.votes.sort();
    has_quorate_line.then_some(status)
}

/// Parses a row of the form `nodeid votes [qdevice flags] name [(local)]`. The name may be an IPv6 address, and so may
/// contain colons.
fn parse_member_row(line: &str, status: &mut QuorumStatus) {
    let mut columns = line.split_whitespace();
    let leading_columns = (columns.next().and_then(number), columns.next().and_then(number), columns.next());
    let (Some(nodeid), Some(votes), Some(third_column)) = leading_columns else { return };
    if nodeid == 0 {
        // Node ID 0 is votequorum's QDEVICE_NODEID.
        status.qdevice_votes = Some(votes);
    } else {
        status.quorum.members.push(nodeid);
        status.votes.push((nodeid, votes));
        // Only the flags of a registered device contain a comma; neither `NR` (not registered) nor a node name does.
        if third_column.contains(',') {
            status.qdevices.push((nodeid, third_column.to_owned()));
        }
    }
}

fn number(token: &str) -> Option<u32> {
    match token.strip_prefix("0x") {
        Some(hex) => u32::from_str_radix(hex, 16).ok(),
        None => token.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use fake::golden;

    use super::*;

    fn status(case: &str) -> QuorumStatus {
        parse(&golden::stdout(case)).unwrap()
    }

    #[test]
    fn parses_votes_and_members_in_every_state() {
        let three_nodes = status("12-three-nodes/pve3/quorumtool-s");
        let expected =
            Quorum { quorate: true, expected_votes: 3, total_votes: 3, quorum: 2, members: vec![1, 2, 3] };
        assert_eq!(
            (three_nodes.quorum, three_nodes.nodeid, three_nodes.ring_id.as_str()),
            (expected, 3, "1.d")
        );
        let one_node_down = status("14-one-down/quorumtool-s").quorum;
        assert_eq!(
            (one_node_down.quorate, one_node_down.total_votes, one_node_down.members),
            (true, 2, vec![1, 2])
        );
    }

    #[test]
    fn quorum_is_parsed_when_activity_is_blocked() {
        let no_quorum = status("15-no-quorum/quorumtool-s");
        let expected =
            Quorum { quorate: false, expected_votes: 3, total_votes: 1, quorum: 2, members: vec![1] };
        assert_eq!((no_quorum.quorum, no_quorum.flags), (expected, vec![]));
    }

    #[test]
    fn hexadecimal_and_non_consecutive_ids_are_parsed() {
        for state in ["05-single-node", "09-two-nodes", "15-no-quorum", "30-dual-link/10-healthy-pve3"] {
            let (decimal, hex) =
                (status(&format!("{state}/quorumtool-s")), status(&format!("{state}/quorumtool-siH")));
            assert_eq!(decimal, hex, "{state}");
        }
        let non_consecutive = status("30-dual-link/10-healthy-pve3/quorumtool-s");
        assert_eq!((non_consecutive.nodeid, non_consecutive.votes), (7, vec![(1, 1), (2, 1), (7, 2)]));
    }

    #[test]
    fn quorum_device_and_ipv6_names_are_parsed() {
        let text = "Quorate:          Yes\nFlags:            Quorate Qdevice \n\n    Nodeid      Votes    Qdevice \
                    Name\n         1          1    A,V,NMW fd00::11 (local)\n         5          1         NR \
                    node5.example.org\n         0          1            Qdevice\n";
        let status = parse(text).unwrap();
        assert_eq!((status.quorum.members, status.qdevice_votes), (vec![1, 5], Some(1)));
        assert_eq!(status.flags, ["Quorate", "Qdevice"]);
        assert_eq!(status.qdevices, [(1, "A,V,NMW".to_owned())]);
    }

    #[test]
    fn status_is_none_when_corosync_is_not_running() {
        assert_eq!(parse(&golden::stdout("01-standalone/quorumtool-s")), None);
    }
}
