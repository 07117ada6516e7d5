//! Makes the configuration of the Proxmox VE firewall follow a move. While a node has both addresses, each rule and IP set
//! entry with the old address has a copy with the new one.

use std::collections::BTreeSet;
use std::net::IpAddr;

use formats::etc_pve::{self, Syntax};
use formats::firewall_file::{FirewallFile, Heading, Scope, Section};
use host::Node;
use tools::pve_firewall;

use super::Move;
use crate::edit::Edit;
use formats::text;

/// The comment of the entries that are added to the IP set `management`.
pub const MARKER: &str = "# added by sddc.pve.readdress";

/// The addresses for which the firewall is configured.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    Both,
    NewOnly,
    OldOnly,
}

/// Returns an edit for each firewall file.
pub fn edits<'a>(node: &Node, moves: &'a [Move], stage: Stage) -> anyhow::Result<Vec<Edit<'a>>> {
    let edit = |path: String| {
        let is_cluster_wide = path == pve_firewall::PATH;
        Edit::new(path, move |text| rewrite(text, moves, stage, is_cluster_wide))
    };
    let paths = observe::etc_pve::files(node)?.into_iter();
    Ok(paths.filter(|path| etc_pve::syntax(path) == Syntax::Firewall).map(edit).collect())
}

fn rewrite(text: &str, moves: &[Move], stage: Stage, is_cluster_wide: bool) -> String {
    // Moving one end of a range could make it cover a large part of the internet.
    let translate =
        |line: &str| if has_range(line) { line.to_owned() } else { super::translate(moves, line) };
    let file = FirewallFile::parse(Scope::Cluster, text);
    let rewrite_section = |section: &Section<'_>| match stage {
        Stage::NewOnly => text::keep_only_translations(section.text, translate),
        // These have unique names.
        _ if matches!(section.heading, Heading::Aliases | Heading::Options) => section.text.to_owned(),
        Stage::Both => text::add_translations(section.text, translate),
        Stage::OldOnly => text::remove_translations(section.text, translate),
    };
    let mut sections: Vec<_> = file.sections.iter().map(rewrite_section).collect();
    if is_cluster_wide {
        update_management(&file, &mut sections, moves, stage);
    }
    sections.concat()
}

fn has_range(line: &str) -> bool {
    let is_range =
        |field: &str| field.split_once('-').is_some_and(|(first, _)| first.parse::<IpAddr>().is_ok());
    line.split([' ', '\t', ',']).any(is_range)
}

/// Allows management access from both the old and the new network. Unless the alias `local_network` is defined, each node
/// allows only the network of its own address (PVE/Firewall.pm, `compile_ipsets`), so a move would lock clients out.
fn update_management(file: &FirewallFile<'_>, sections: &mut Vec<String>, moves: &[Move], stage: Stage) {
    const HEADER: &str = "[IPSET management]";
    let leaving = moves.iter().filter(|change| change.changes_network());
    let networks: BTreeSet<_> =
        leaving.flat_map(|change| [&change.from, &change.to].map(|it| it.cidr().trunc())).collect();
    if networks.is_empty() || file.aliases().contains_key("local_network") || !file.is_enabled() {
        return;
    }
    let heading = Heading::IpSet("management".to_owned());
    let position = file.sections.iter().rposition(|section| section.heading == heading);
    let section = position.map_or(format!("{HEADER}\n\n"), |position| sections[position].clone());
    let (header, entries) = section.split_once('\n').unwrap_or((&section, ""));
    let is_listed = |network: &&ipnet::IpNet| {
        entries.lines().any(|line| line.split_whitespace().next() == Some(&network.to_string()))
    };
    let new_section = if stage == Stage::OldOnly {
        let is_added =
            |line: &str| networks.iter().any(|network| line.trim_end() == format!("{network} {MARKER}"));
        format!(
            "{header}\n{}",
            entries.split_inclusive('\n').filter(|line| !is_added(line)).collect::<String>()
        )
    } else {
        let missing = networks.iter().filter(|network| !is_listed(network));
        format!(
            "{header}\n{}{entries}",
            missing.map(|network| format!("{network} {MARKER}\n")).collect::<String>()
        )
    };
    match position {
        Some(position) if new_section == format!("{HEADER}\n\n") && new_section != section => {
            drop(sections.remove(position))
        }
        Some(position) => sections[position] = new_section,
        // Rules may refer to the set, so it comes first.
        None if stage != Stage::OldOnly => sections.insert(1, new_section),
        None => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address::example;

    const BEFORE: &str = "[OPTIONS]\nenable: 1\n\n[ALIASES]\nfirst 10.0.0.11\n\n[IPSET nodes]\n10.0.0.11 # pve1\n\n\
        [RULES]\nIN ACCEPT -dest 10.0.0.11 -p tcp -dport 80\nIN ACCEPT -source 10.0.0.11-10.0.0.13\n";

    #[test]
    fn rules_apply_to_both_addresses_until_the_move_ends() {
        let moves = [example("pve1", "10.0.0.11/24", "10.0.0.21/24")];
        let both = rewrite(BEFORE, &moves, Stage::Both, true);
        let expected = BEFORE
            .replace("# pve1\n", "# pve1\n10.0.0.21 # pve1\n")
            .replace("80\n", "80\nIN ACCEPT -dest 10.0.0.21 -p tcp -dport 80\n");
        assert_eq!(both, expected);
        assert_eq!(rewrite(&both, &moves, Stage::Both, true), both);
        assert_eq!(rewrite(&both, &moves, Stage::OldOnly, true), BEFORE);
        let range_stays = BEFORE.replace("10.0.0.11", "10.0.0.21").replace("10.0.0.21-", "10.0.0.11-");
        assert_eq!(rewrite(&both, &moves, Stage::NewOnly, true), range_stays);
    }

    #[test]
    fn both_networks_keep_management_access() {
        let moves = [example("pve1", "10.0.0.11/24", "10.9.0.11/24")];
        let entries = format!("10.0.0.0/24 {MARKER}\n10.9.0.0/24 {MARKER}\n");
        let both = rewrite("[OPTIONS]\nenable: 1\n", &moves, Stage::Both, true);
        assert_eq!(both, format!("[IPSET management]\n{entries}\n[OPTIONS]\nenable: 1\n"));
        assert_eq!(rewrite(&both, &moves, Stage::NewOnly, true), both);
        assert_eq!(rewrite(&both, &moves, Stage::OldOnly, true), "[OPTIONS]\nenable: 1\n");

        let own_set = "[OPTIONS]\nenable: 1\n[ipset management] # ours\n10.0.0.0/24\n";
        let both = rewrite(own_set, &moves, Stage::Both, true);
        assert_eq!(both, own_set.replace("ours\n", &format!("ours\n10.9.0.0/24 {MARKER}\n")));
        assert_eq!(rewrite(&both, &moves, Stage::OldOnly, true), own_set);

        for text in ["[OPTIONS]\nenable: 0\n", "[OPTIONS]\nenable: 1\n[ALIASES]\nlocal_network 10.0.0.0/28\n"]
        {
            assert_eq!(rewrite(text, &moves, Stage::Both, true), text);
        }
    }
}
