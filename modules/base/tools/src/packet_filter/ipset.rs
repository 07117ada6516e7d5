//! Parses the output of `ipset save` (ipset(8)) into the addresses of each set.

use std::collections::BTreeMap;

use formats::network::Network;

use super::parse_network;

/// Sets of addresses and networks, by name.
pub(super) type Sets = BTreeMap<String, Vec<Network>>;

/// Parses the sets. A set that contains exceptions, ports or interfaces is omitted, because its matches cannot be
/// modelled.
pub(super) fn parse(text: &str) -> Sets {
    let mut sets: BTreeMap<String, Option<Vec<Network>>> = BTreeMap::new();
    for line in text.lines() {
        match line.split_whitespace().collect::<Vec<_>>().as_slice() {
            ["create", name, ..] => {
                sets.insert((*name).to_owned(), Some(Vec::new()));
            }
            ["add", name, entry, rest @ ..] => {
                let parsed_network = parse_network(entry).filter(|_| !rest.contains(&"nomatch"));
                let set = sets.entry((*name).to_owned()).or_default();
                *set = set.take().zip(parsed_network).map(|(mut networks, added_network)| {
                    networks.push(added_network);
                    networks
                });
            }
            _ => {}
        }
    }
    sets.into_iter().filter_map(|(name, set)| Some((name, set?))).collect()
}
