//! /etc/hosts (hosts(5)): which addresses it has for a name, and the text in which every node has its own. Pure: reads and
//! writes no file.
//!
//! Only the names of nodes move. Whatever else stands on a line, comments and spacing among it, stays.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::network::is_same;

/// A node's name, and the address that it must resolve to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Named {
    /// Node name.
    pub name: String,
    /// Its address.
    pub address: String,
    /// Further addresses of the node, as far as they are known: its name may stand there in another family.
    pub others: Vec<String>,
}

/// Every address that the file has for a name, in its order. Names have no case there.
pub fn addresses(text: &str, name: &str) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let lines = text.lines().filter_map(|line| {
        let mut words = content(line).split_whitespace();
        let address = words.next()?;
        words.any(|word| word.eq_ignore_ascii_case(name)).then_some(address)
    });
    lines.filter(|address| seen.insert(*address)).map(str::to_owned).collect()
}

/// The text in which each node has its address: what stands there right stays, a name on a wrong address goes, and a block
/// names them all. `own` is the node whose file it is: its address takes the place of 127.0.1.1, so that its other names keep
/// their line.
pub fn name_nodes(text: &str, cluster: &str, own: &str, nodes: &[Named]) -> String {
    let mut lines: Vec<String> = Vec::new();
    let mut place = None;
    let mut is_ours = false;
    for line in text.lines() {
        if is_mark(line, "BEGIN") {
            (is_ours, place) = (true, place.or(Some(lines.len())));
        } else if is_ours {
            is_ours = !is_mark(line, "END");
        } else {
            lines.extend(repaired(line, own, nodes));
        }
    }
    let mut block = vec![format!("# BEGIN cluster {cluster} (sddc.pve)")];
    block.extend(nodes.iter().map(|node| format!("{} {}", node.address, node.name)));
    block.push(format!("# END cluster {cluster} (sddc.pve)"));
    let place = place.unwrap_or(lines.len());
    lines.splice(place..place, block);
    lines.join("\n") + "\n"
}

/// The first and last line of a block of ours, of whatever cluster: a node is in one at most.
fn is_mark(line: &str, word: &str) -> bool {
    line.strip_prefix("# ")
        .and_then(|rest| rest.strip_prefix(word))
        .is_some_and(|rest| rest.starts_with(" cluster ") && rest.trim_end().ends_with(" (sddc.pve)"))
}

fn content(line: &str) -> &str {
    line.split('#').next().unwrap_or_default()
}

/// A line without the names that belong elsewhere; nothing where it named nobody else.
fn repaired(line: &str, own: &str, nodes: &[Named]) -> Option<String> {
    let (content, comment) = line.split_at(content(line).len());
    let mut words = content.split_whitespace();
    let Some(address) = words.next() else { return Some(line.to_owned()) };
    let strays = |word: &str| {
        nodes.iter().any(|node| node.name.eq_ignore_ascii_case(word) && !may_stand_on(node, address))
    };
    if !words.clone().any(strays) {
        return Some(line.to_owned());
    }
    let itself = nodes.iter().find(|node| node.name == own);
    if let Some(itself) = itself.filter(|_| address == "127.0.1.1")
        && words.clone().any(|word| word.eq_ignore_ascii_case(own))
    {
        return Some(line.replacen(address, &itself.address, 1));
    }
    let mut kept = String::new();
    let mut rest = content;
    let mut count = 0;
    while let Some(start) = rest.find(|letter: char| !letter.is_whitespace()) {
        let end = rest[start..].find(char::is_whitespace).map_or(rest.len(), |length| start + length);
        if kept.is_empty() || !strays(&rest[start..end]) {
            kept.push_str(&rest[..end]);
            count += 1;
        }
        rest = &rest[end..];
    }
    (count > 1).then(|| format!("{kept}{rest}{comment}"))
}

fn may_stand_on(node: &Named, address: &str) -> bool {
    let family = |text: &str| text.parse::<IpAddr>().ok().map(|ip| ip.is_ipv6());
    let is_other_family = family(address) != family(&node.address);
    is_same(&node.address, address)
        || is_other_family && node.others.iter().any(|other| is_same(other, address))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes() -> Vec<Named> {
        let node = |name: &str, last: u8| Named {
            name: name.to_owned(),
            address: format!("10.88.0.1{last}"),
            others: vec![format!("10.88.0.1{last}"), format!("fd00::1{last}")],
        };
        vec![node("pve1", 1), node("pve2", 2)]
    }

    const BLOCK: &str =
        "# BEGIN cluster prod (sddc.pve)\n10.88.0.11 pve1\n10.88.0.12 pve2\n# END cluster prod (sddc.pve)\n";

    #[test]
    fn names_are_found_whatever_their_case_and_not_in_comments() {
        let text = "127.0.0.1 localhost\n10.0.0.1\tPVE1.home pve1 # pve2\n#10.0.0.9 pve1\nfd00::1 pve1\n10.0.0.1 Pve1\r\n";
        assert_eq!(addresses(text, "pve1"), ["10.0.0.1", "fd00::1"]);
        assert_eq!(addresses(text, "pve2"), [] as [&str; 0]);
    }

    #[test]
    fn a_file_that_names_the_nodes_right_gets_the_block_only() {
        let text = "127.0.0.1 localhost\n10.88.0.11   pve1.home pve1\nfd00::11 pve1\n";
        assert_eq!(name_nodes(text, "prod", "pve1", &nodes()), format!("{text}{BLOCK}"));
    }

    #[test]
    fn the_second_time_nothing_changes_and_the_block_stays_where_it_is() {
        let text = "127.0.0.1 localhost\n";
        let once = name_nodes(text, "prod", "pve1", &nodes()) + "192.0.2.1 nas\n";
        assert_eq!(name_nodes(&once, "prod", "pve1", &nodes()), once);
        let renamed = once.replace("cluster prod", "cluster former one");
        assert_eq!(name_nodes(&renamed, "prod", "pve1", &nodes()), once);
    }

    #[test]
    fn the_own_name_leaves_127_0_1_1_with_all_that_stands_beside_it() {
        let text = "127.0.1.1\tpve2.home.example pve2 # by the installer\n127.0.0.1 localhost\n";
        let repaired = name_nodes(text, "prod", "pve2", &nodes());
        assert_eq!(
            repaired,
            format!("10.88.0.12\tpve2.home.example pve2 # by the installer\n127.0.0.1 localhost\n{BLOCK}")
        );
    }

    #[test]
    fn a_node_s_name_on_a_wrong_address_goes_and_nothing_else_does() {
        let text = "10.88.0.99  pve2 nas  pve1-old # pve2\n10.88.0.98 pve2\n# 10.88.0.97 pve2\n\n  \n127.0.0.1 localhost PVE1\n";
        let repaired = name_nodes(text, "prod", "pve1", &nodes());
        assert_eq!(
            repaired,
            format!("10.88.0.99 nas  pve1-old # pve2\n# 10.88.0.97 pve2\n\n  \n127.0.0.1 localhost\n{BLOCK}")
        );
    }
}
