//! The files in which the old addresses are replaced, apart from the firewall's configuration and the network interfaces.

use std::collections::BTreeSet;

use formats::facts::NodeFacts;
use formats::known_hosts;
use ipnet::IpNet;

use super::{Move, translate, vxlan};
use crate::edit::Edit;
use formats::text;

pub const PROXY_SETTINGS: &str = "/etc/default/pveproxy";
pub const DATACENTER: &str = "/etc/pve/datacenter.cfg";

/// Returns the edits of the node's own files and of those in /etc/pve.
pub fn edits(moves: &[Move]) -> Vec<Edit<'_>> {
    let paths = ["/etc/hosts", "/etc/issue", PROXY_SETTINGS].into_iter().chain(known_hosts::FILES);
    // A new address may already have lines of its own.
    let edit =
        |path| Edit::new(path, |text| text::keep_only_translations(text, |line| translate(moves, line)));
    let datacenter = Edit::new(DATACENTER, |text| {
        text::replace_lines(text, |line| {
            let network = transfer_network(line)?;
            match new_network(moves, network) {
                Some(new) => Some(line.replace(&network.to_string(), &new.to_string())),
                None => Some(translate(moves, line)),
            }
        })
    });
    paths.map(edit).chain(vxlan::shared_edits(moves)).chain([datacenter.with_file_lock()]).collect()
}

/// Returns the network in a line of `datacenter.cfg` that configures migration or replication.
fn transfer_network(line: &str) -> Option<IpNet> {
    let value = line.strip_prefix("migration:").or(line.strip_prefix("replication:"))?;
    value.split(',').find_map(|property| property.trim().strip_prefix("network=")?.parse().ok())
}

fn leaving(moves: &[Move], network: IpNet) -> impl Iterator<Item = &Move> {
    moves.iter().filter(move |change| network.contains(&change.from.ip) && !network.contains(&change.to.ip))
}

/// Returns the network that replaces `network`, if the nodes that leave it all move to the same one.
fn new_network(moves: &[Move], network: IpNet) -> Option<IpNet> {
    let mut targets = BTreeSet::from_iter(leaving(moves, network).map(|change| change.to.cidr().trunc()));
    targets.pop_first().filter(|_| targets.is_empty())
}

/// Returns a problem if the members would no longer share the network for migration or replication.
pub fn transfer_network_problem<'f>(
    datacenter: &str,
    moves: &[Move],
    members: impl Iterator<Item = &'f NodeFacts> + Clone,
) -> Option<String> {
    let is_broken = |network: &IpNet| {
        let is_in = |facts: &NodeFacts, new: IpNet| {
            let addresses =
                facts.addresses.iter().filter_map(|local| translate(moves, &local.address).parse().ok());
            addresses.into_iter().any(|address: std::net::IpAddr| new.contains(&address))
        };
        leaving(moves, *network).next().is_some()
            && !new_network(moves, *network).is_some_and(|new| members.clone().all(|facts| is_in(facts, new)))
    };
    let network = datacenter.lines().filter_map(transfer_network).find(is_broken)?;
    Some(format!(
        "{DATACENTER} uses {network} for migration or replication, and the members would no longer share a network for \
         that: move all of them to the same network in one run, or remove that setting"
    ))
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;
    use crate::address::example;

    const SETTINGS: &str =
        "keyboard: de\nmigration: network=10.0.0.12/24,type=secure\nreplication: network=10.5.0.0/24\n";

    #[test]
    fn migration_network_follows_if_all_members_leave_it() {
        let moves = [
            example("pve1", "10.0.0.11/24", "10.9.0.11/24"),
            example("pve2", "10.0.0.12/24", "10.9.0.12/24"),
        ];
        let facts = ["10.0.0.11", "10.0.0.12"].map(|address| {
            let addresses = serde_json::json!([{"interface": "vmbr0", "address": address, "prefix": 24}]);
            NodeFacts { addresses: serde_json::from_value(addresses).unwrap(), ..NodeFacts::default() }
        });
        assert_eq!(transfer_network_problem(SETTINGS, &moves, facts.iter()), None);
        let problem = transfer_network_problem(SETTINGS, &moves[..1], facts.iter()).unwrap();
        assert!(problem.contains("uses 10.0.0.12/24 for migration"), "{problem}");

        let fake = Fake::standalone("pve1", "10.0.0.11");
        fake.write(DATACENTER, SETTINGS);
        let preview = edits(&moves).last().unwrap().preview(&fake.node()).unwrap().unwrap();
        assert_eq!(preview.after, SETTINGS.replace("10.0.0.12/24", "10.9.0.0/24"));
    }
}
