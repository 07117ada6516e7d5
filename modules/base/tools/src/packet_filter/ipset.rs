//! Reads `ipset save` (ipset(8)): which addresses a set has.

use std::collections::BTreeMap;

use formats::network::Network;

use super::network;

/// Sets of addresses and networks, by name.
pub(super) type Sets = BTreeMap<String, Vec<Network>>;

/// A set that also has exceptions, ports or interfaces is left out: what it matches is not known.
pub(super) fn parse(text: &str) -> Sets {
    let mut sets: BTreeMap<String, Option<Vec<Network>>> = BTreeMap::new();
    for line in text.lines() {
        match line.split_whitespace().collect::<Vec<_>>().as_slice() {
            ["create", name, ..] => {
                sets.insert((*name).to_owned(), Some(Vec::new()));
            }
            ["add", name, entry, rest @ ..] => {
                let known = network(entry).filter(|_| !rest.contains(&"nomatch"));
                let set = sets.entry((*name).to_owned()).or_default();
                *set = set.take().zip(known).map(|(mut all, one)| {
                    all.push(one);
                    all
                });
            }
            _ => {}
        }
    }
    sets.into_iter().filter_map(|(name, set)| Some((name, set?))).collect()
}
