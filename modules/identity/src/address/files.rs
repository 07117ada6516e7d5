//! The files in which the old addresses are replaced, apart from the firewall's configuration and the network interfaces.

use std::collections::BTreeSet;

use formats::etc_pve::{self, Subject};
use formats::facts::NodeFacts;
use formats::known_hosts;
use host::Node;
use ipnet::IpNet;

use super::{Move, translate};
use crate::admin_user;
use crate::edit::{self, Edit};
use formats::text;

pub const PROXY_SETTINGS: &str = "/etc/default/pveproxy";
pub const DATACENTER: &str = "/etc/pve/datacenter.cfg";

/// Returns the edits of the node's own files and of those in /etc/pve.
pub fn edits<'a>(node: &Node, moves: &'a [Move]) -> anyhow::Result<Vec<Edit<'a>>> {
    let paths =
        ["/etc/hosts", "/etc/issue", PROXY_SETTINGS, admin_user::KNOWN_HOSTS, admin_user::AUTHORIZED_KEYS];
    // A new address may already have lines of its own.
    let edit =
        |path| Edit::new(path, |text| text::keep_only_translations(text, |line| translate(moves, line)));
    let settings = edit::of_mentions(node, Subject::Address, move |value| {
        let network = value.parse().ok().and_then(|network| new_network(moves, network));
        Some(network.map_or_else(|| translate(moves, value), |network| network.to_string()))
    })?;
    Ok(paths.into_iter().chain(known_hosts::FILES).map(edit).chain(settings).collect())
}

fn leaving(moves: &[Move], network: IpNet) -> impl Iterator<Item = &Move> {
    moves.iter().filter(move |change| network.contains(&change.from.ip) && !network.contains(&change.to.ip))
}

/// Returns the network that replaces `network`, if the nodes that leave it all move to the same one.
fn new_network(moves: &[Move], network: IpNet) -> Option<IpNet> {
    let mut targets: BTreeSet<_> = leaving(moves, network).map(|change| change.to.cidr().trunc()).collect();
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
    let mentions = etc_pve::mentions(DATACENTER, datacenter, &[Subject::Address]);
    let network = mentions.iter().filter_map(|mention| mention.value.parse().ok()).find(is_broken)?;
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
        let preview =
            edits(&fake.node(), &moves).unwrap().pop().unwrap().preview(&fake.node()).unwrap().unwrap();
        assert_eq!(preview.after, SETTINGS.replace("10.0.0.12/24", "10.9.0.0/24"));
    }

    #[test]
    fn dedicated_user_knows_and_accepts_the_new_address() {
        let (fake, moves) =
            (Fake::standalone("pve1", "10.0.0.11"), [example("pve2", "10.0.0.12/24", "10.9.0.12/24")]);
        let files = [
            (admin_user::KNOWN_HOSTS, "pve2,@,10.5.0.12 ssh-rsa AAAA\n"),
            (admin_user::AUTHORIZED_KEYS, "restrict,from=\"@,10.5.0.12\" ssh-rsa AAAA admin from pve2\n"),
        ];
        files.iter().for_each(|(path, text)| fake.write(path, text.replace('@', "10.0.0.12")));
        let previews = edit::preview_all(&fake.node(), &edits(&fake.node(), &moves).unwrap()).unwrap();
        for (path, text) in files {
            let preview = previews.iter().find(|preview| preview.path == path).unwrap();
            assert_eq!(preview.after, text.replace('@', "10.9.0.12"));
        }
    }
}
