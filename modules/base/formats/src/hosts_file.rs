//! Looks up names in the content of /etc/hosts (hosts(5)) and rewrites it so that every node name resolves to the right
//! address.
//!
//! Only node names are moved. Everything else on a line, including comments and spacing, is preserved.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::network::addresses_equal;

/// A node name and the address that it must resolve to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeEntry {
    /// The node name.
    pub name: String,
    /// The address that the name must resolve to.
    pub address: String,
    /// The node's other known addresses. The name may also resolve to any of these that are in the other address
    /// family.
    pub other_addresses: Vec<String>,
}

/// Returns all addresses that the file lists for a name, in file order. Names are compared case-insensitively.
pub fn addresses(text: &str, name: &str) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let matching = text.lines().filter_map(|line| {
        let mut fields = strip_comment(line).split_whitespace();
        let address = fields.next()?;
        fields.any(|hostname| hostname.eq_ignore_ascii_case(name)).then_some(address)
    });
    matching.filter(|address| seen.insert(*address)).map(str::to_owned).collect()
}

/// Returns the text updated so that every node name resolves to its address. Correct entries are kept, node names are
/// removed from wrong addresses, and a managed block lists all nodes.
///
/// `local_node` is the node that the file belongs to. Its address replaces 127.0.1.1, so that its other names stay on
/// the same line. If a node's address changes, its fully qualified names move with it.
pub fn with_nodes(text: &str, cluster: &str, local_node: &str, nodes: &[NodeEntry]) -> String {
    let moves = moves(text, local_node, nodes);
    let mut lines: Vec<String> = Vec::new();
    let mut block_position = None;
    let mut is_in_block = false;
    for line in text.lines() {
        if is_block_marker(line, "BEGIN") {
            (is_in_block, block_position) = (true, block_position.or(Some(lines.len())));
        } else if is_in_block {
            is_in_block = !is_block_marker(line, "END");
        } else {
            let parts = move_names(line, &moves).unwrap_or_else(|| vec![line.to_owned()]);
            lines.extend(parts.iter().filter_map(|part| repair_line(part, local_node, nodes)));
        }
    }
    let mut block = vec![format!("# BEGIN cluster {cluster} (sddc.pve)")];
    block.extend(nodes.iter().map(|node| format!("{} {}", node.address, node.name)));
    block.push(format!("# END cluster {cluster} (sddc.pve)"));
    let block_position = block_position.unwrap_or(lines.len());
    lines.splice(block_position..block_position, block);
    lines.join("\n") + "\n"
}

/// Returns whether a line is the first or last line of the managed block. The cluster name is ignored, because a node
/// belongs to at most one cluster.
fn is_block_marker(line: &str, keyword: &str) -> bool {
    line.strip_prefix("# ")
        .and_then(|rest| rest.strip_prefix(keyword))
        .is_some_and(|rest| rest.starts_with(" cluster ") && rest.trim_end().ends_with(" (sddc.pve)"))
}

fn strip_comment(line: &str) -> &str {
    line.split('#').next().unwrap_or_default()
}

/// Returns the nodes whose address changes, each with its former address. For the local node, that is the first entry
/// for its name. For other nodes, only the managed block counts: any other entry may be a name in a second network,
/// which corosync or a storage relies on.
fn moves<'a>(text: &str, local_node: &str, nodes: &'a [NodeEntry]) -> Vec<(&'a NodeEntry, String)> {
    let from_block = text.lines().skip_while(|line| !is_block_marker(line, "BEGIN"));
    let block = from_block.take_while(|line| !is_block_marker(line, "END")).collect::<Vec<_>>().join("\n");
    let mut moves = Vec::new();
    for node in nodes {
        let listed = addresses(if node.name == local_node { text } else { &block }, &node.name);
        let is_same_family = |address: &&String| address.contains(':') == node.address.contains(':');
        let former = listed.iter().find(is_same_family).or(listed.first());
        // The line of 127.0.1.1 moves as a whole.
        if let Some(former) = former.filter(|former| *former != "127.0.1.1" && !may_resolve_to(node, former))
        {
            moves.push((node, former.clone()));
        }
    }
    moves
}

/// Moves a node's short and fully qualified names from its former address to its new one. Returns the lines that
/// replace this line, or `None` if it does not have both kinds of name at a former address.
fn move_names(line: &str, moves: &[(&NodeEntry, String)]) -> Option<Vec<String>> {
    let fields: Vec<&str> = strip_comment(line).split_whitespace().collect();
    let (&address, names) = fields.split_first()?;
    let (node, _) = moves.iter().find(|(node, former)| {
        former == address && names.iter().any(|name| name.eq_ignore_ascii_case(&node.name))
    })?;
    let is_own =
        |name: &str| name.split('.').next().is_some_and(|label| label.eq_ignore_ascii_case(&node.name));
    let own_names: Vec<&str> = names.iter().copied().filter(|name| is_own(name)).collect();
    if !own_names.iter().any(|name| name.contains('.')) {
        return None;
    }
    Some(match without_names(line, is_own) {
        None => vec![line.replacen(address, &node.address, 1)],
        Some(rest) => vec![format!("{} {}", node.address, own_names.join(" ")), rest],
    })
}

/// Removes from a line any node names that belong to another address. Returns `None` if no names remain.
fn repair_line(line: &str, local_node: &str, nodes: &[NodeEntry]) -> Option<String> {
    let mut fields = strip_comment(line).split_whitespace();
    let Some(address) = fields.next() else { return Some(line.to_owned()) };
    let is_misplaced = |hostname: &str| {
        nodes.iter().any(|node| node.name.eq_ignore_ascii_case(hostname) && !may_resolve_to(node, address))
    };
    if !fields.clone().any(is_misplaced) {
        return Some(line.to_owned());
    }
    let local_entry = nodes.iter().find(|node| node.name == local_node);
    if let Some(local_entry) = local_entry.filter(|_| address == "127.0.1.1")
        && fields.clone().any(|hostname| hostname.eq_ignore_ascii_case(local_node))
    {
        return Some(line.replacen(address, &local_entry.address, 1));
    }
    without_names(line, is_misplaced)
}

/// Removes the matching names from a line. Returns `None` if no names remain.
fn without_names(line: &str, is_removed: impl Fn(&str) -> bool) -> Option<String> {
    let (content, comment) = line.split_at(strip_comment(line).len());
    let mut repaired = String::new();
    let mut rest = content;
    let mut field_count = 0;
    while let Some(start) = rest.find(|character: char| !character.is_whitespace()) {
        let end = rest[start..].find(char::is_whitespace).map_or(rest.len(), |length| start + length);
        if repaired.is_empty() || !is_removed(&rest[start..end]) {
            repaired.push_str(&rest[..end]);
            field_count += 1;
        }
        rest = &rest[end..];
    }
    (field_count > 1).then(|| format!("{repaired}{rest}{comment}"))
}

/// Returns whether a node's name may resolve to this address.
pub fn may_resolve_to(node: &NodeEntry, address: &str) -> bool {
    let family = |text: &str| text.parse::<IpAddr>().ok().map(|ip| ip.is_ipv6());
    let is_other_family = family(address) != family(&node.address);
    addresses_equal(&node.address, address)
        || is_other_family && node.other_addresses.iter().any(|other| addresses_equal(other, address))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes() -> Vec<NodeEntry> {
        let node = |name: &str, index: u8| NodeEntry {
            name: name.to_owned(),
            address: format!("10.88.0.1{index}"),
            other_addresses: vec![format!("10.88.0.1{index}"), format!("fd00::1{index}")],
        };
        vec![node("pve1", 1), node("pve2", 2)]
    }

    const BLOCK: &str =
        "# BEGIN cluster prod (sddc.pve)\n10.88.0.11 pve1\n10.88.0.12 pve2\n# END cluster prod (sddc.pve)\n";

    #[test]
    fn lookup_ignores_case_and_comments() {
        let text = "127.0.0.1 localhost\n10.0.0.1\tPVE1.home pve1 # pve2\n#10.0.0.9 pve1\nfd00::1 pve1\n10.0.0.1 Pve1\r\n";
        assert_eq!(addresses(text, "pve1"), ["10.0.0.1", "fd00::1"]);
        assert_eq!(addresses(text, "pve2"), [] as [&str; 0]);
    }

    #[test]
    fn correct_file_only_gains_the_managed_block() {
        let text = "127.0.0.1 localhost\n10.88.0.11   pve1.home pve1\nfd00::11 pve1\n";
        assert_eq!(with_nodes(text, "prod", "pve1", &nodes()), format!("{text}{BLOCK}"));
    }

    #[test]
    fn second_run_changes_nothing_and_keeps_the_block_in_place() {
        let text = "127.0.0.1 localhost\n";
        let first_run = with_nodes(text, "prod", "pve1", &nodes()) + "192.0.2.1 nas\n";
        assert_eq!(with_nodes(&first_run, "prod", "pve1", &nodes()), first_run);
        let renamed = first_run.replace("cluster prod", "cluster former one");
        assert_eq!(with_nodes(&renamed, "prod", "pve1", &nodes()), first_run);
    }

    #[test]
    fn local_address_replaces_127_0_1_1_and_keeps_the_aliases() {
        let text = "127.0.1.1\tpve2.home.example pve2 # by the installer\n127.0.0.1 localhost\n";
        let repaired = with_nodes(text, "prod", "pve2", &nodes());
        assert_eq!(
            repaired,
            format!("10.88.0.12\tpve2.home.example pve2 # by the installer\n127.0.0.1 localhost\n{BLOCK}")
        );
    }

    #[test]
    fn only_node_names_are_removed_from_wrong_addresses() {
        let text = "10.88.0.99  pve2 nas  pve1-old # pve2\n10.88.0.98 pve2\n# 10.88.0.97 pve2\n\n  \n127.0.0.1 localhost PVE1\n";
        let repaired = with_nodes(text, "prod", "pve1", &nodes());
        assert_eq!(
            repaired,
            format!("10.88.0.99 nas  pve1-old # pve2\n# 10.88.0.97 pve2\n\n  \n127.0.0.1 localhost\n{BLOCK}")
        );
    }

    #[test]
    fn full_name_moves_with_the_node() {
        let former_block = BLOCK.replace("10.88.0.1", "10.88.0.2");
        let lines = "10.88.0.21\tpve1.home pve1 # by the installer\n10.88.0.22 pve2.home pve2 nas\n";
        let moved =
            "10.88.0.11\tpve1.home pve1 # by the installer\n10.88.0.12 pve2.home pve2\n10.88.0.22 nas\n";
        let repaired = with_nodes(&format!("{lines}{former_block}"), "prod", "pve1", &nodes());
        assert_eq!(repaired, format!("{moved}{BLOCK}"));
        assert_eq!(with_nodes(&repaired, "prod", "pve1", &nodes()), repaired);
    }

    #[test]
    fn full_name_in_another_network_stays() {
        let text = "10.88.0.11 pve1.home pve1\n10.89.0.11 pve1.ring pve1\n10.89.0.12 pve2.ring pve2\n";
        assert_eq!(
            with_nodes(text, "prod", "pve1", &nodes()),
            format!("10.88.0.11 pve1.home pve1\n10.89.0.11 pve1.ring\n10.89.0.12 pve2.ring\n{BLOCK}")
        );
    }
}
