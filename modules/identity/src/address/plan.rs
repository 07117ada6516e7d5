//! Derives the address changes from the inventory, the members' facts and the record of an interrupted run. Every member
//! computes the same result. Performs no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;

use formats::corosync_conf::{CorosyncConf, LinkAddress};
use formats::facts::NodeFacts;
use formats::inventory::DesiredNode;
use ipnet::IpNet;

use super::{Address, MemberLinks, Move, Record};
use crate::members::{Member, Members};

/// Returns the moves that remain to be made, or all problems with the request. `requested` maps hosts to their
/// `pve_new_address`.
pub fn moves(
    members: &Members,
    requested: &BTreeMap<String, String>,
    recorded: &[Move],
) -> Result<Vec<Move>, Vec<String>> {
    let (mut moves, mut problems) =
        (Vec::new(), members.non_member_problems(requested.keys(), "pve_new_address"));
    for member in &members.list {
        problems.extend(member.mismatch());
        let requested = requested.get(&member.host).map(|text| text.trim());
        let planned = match recorded.iter().find(|begun| begun.node == member.facts.node) {
            Some(begun) => resume(begun, requested).map(Some),
            None => requested.map_or(Ok(None), |text| begin(member, text)),
        };
        match planned {
            Ok(planned) => moves.extend(planned),
            Err(problem) => problems.push(problem),
        }
    }
    for (index, change) in moves.iter().enumerate() {
        let (name, address) = (&change.node, change.to.ip);
        if !recorded.is_empty() && recorded.iter().all(|begun| begun.node != *name) {
            problems.push(format!(
                "an earlier run has not finished moving {}: remove the pve_new_address of {name} until it has",
                recorded[0].node
            ));
        }
        let all_facts = members.list.iter().map(|member| &member.facts);
        let mut other_facts = all_facts.chain(members.others.iter().filter_map(DesiredNode::facts));
        if let Some(owner) =
            other_facts.find(|facts| facts.node != *name && facts.has_address(&address.to_string()))
        {
            problems
                .push(format!("{address} is in use by {}: choose another address for {name}", owner.node));
        } else if let Some(other) = moves[..index].iter().find(|other| other.to.ip == address) {
            problems.push(format!(
                "{} and {name} would both get {address}: set pve_new_address for each host separately",
                other.node
            ));
        }
    }
    if problems.is_empty() { Ok(moves) } else { Err(problems) }
}

/// Parses `pve_new_address`, in which the prefix length is optional.
pub fn parse(text: &str) -> Option<(IpAddr, Option<u8>)> {
    match text.trim().parse::<IpNet>() {
        Ok(cidr) => Some((cidr.addr(), Some(cidr.prefix_len()))),
        Err(_) => Some((text.trim().parse().ok()?, None)),
    }
}

/// Continues a move that an earlier run began. Requesting the old address reverses it.
fn resume(begun: &Move, requested: Option<&str>) -> Result<Move, String> {
    let Move { node, from, to, .. } = begun.clone();
    match requested.and_then(parse).map(|(address, _)| address) {
        Some(address) if address == to.ip => Ok(begun.clone()),
        Some(address) if address == from.ip => Ok(Move { node, from: to, to: from, is_preconfigured: true }),
        _ => Err(format!(
            "an earlier run began to move {node} from {} to {}: set its pve_new_address to {} to finish that, or to {} \
             to go back",
            from.ip,
            to.ip,
            to.cidr(),
            from.cidr()
        )),
    }
}

fn begin(member: &Member, text: &str) -> Result<Option<Move>, String> {
    let (facts, name) = (&member.facts, &member.facts.node);
    let invalid = |remedy: &str| format!("{} has pve_new_address={text}: {remedy}", member.host);
    let (address, prefix) = parse(text).ok_or_else(|| invalid("specify an address such as 10.20.0.11/24"))?;
    let announced = facts.pmxcfs.address.as_ref().and_then(|text| text.parse().ok());
    let from = announced.and_then(|announced| configured(facts, announced)).ok_or_else(|| {
        format!(
            "{name} does not have the address that it announces to the other members: run sddc.pve.recover"
        )
    })?;
    if address == from.ip {
        return if prefix.is_none_or(|prefix| prefix == from.prefix) {
            Ok(None)
        } else {
            Err(invalid("to change only the prefix length, use sddc.pve.network"))
        };
    }
    if address.is_ipv6() != from.ip.is_ipv6() {
        return Err(invalid(&format!("specify an address of the same family as {}", from.ip)));
    }
    let existing = configured(facts, address);
    let to = match (&existing, prefix) {
        (Some(existing), _) if prefix.is_none_or(|prefix| prefix == existing.prefix) => existing.clone(),
        (Some(existing), _) => return Err(invalid(&format!("the node already has {}", existing.cidr()))),
        (None, Some(prefix)) => Address { ip: address, prefix, ..from.clone() },
        (None, None) if from.cidr().contains(&address) => Address { ip: address, ..from.clone() },
        (None, None) => {
            return Err(invalid(&format!(
                "add the prefix length, because it is outside {}",
                from.cidr().trunc()
            )));
        }
    };
    let network = to.cidr();
    let is_reserved =
        address.is_ipv4() && to.prefix < 31 && [network.network(), network.broadcast()].contains(&address);
    if is_reserved || address.is_loopback() || address.is_multicast() || address.is_unspecified() {
        return Err(invalid("specify an address that a host can have"));
    }
    Ok(Some(Move { node: name.clone(), from, to, is_preconfigured: existing.is_some() }))
}

fn configured(facts: &NodeFacts, ip: IpAddr) -> Option<Address> {
    let found = facts.addresses.iter().find(|local| local.address.parse() == Ok(ip))?;
    Some(Address { interface: found.interface.clone(), ip, prefix: found.prefix })
}

/// Returns the links that the members have now.
pub fn current_links(members: &Members) -> anyhow::Result<MemberLinks> {
    let links = CorosyncConf::parse(&members.cluster.text)?.cluster_links();
    let links_of = |Member { facts, .. }: &Member| {
        let own_links = links.iter().filter_map(|(number, link)| {
            // corosync.conf may have a name in place of the address.
            let running = facts.links.iter().find(|link| link.number == *number && !link.address.is_empty());
            let address = running.map(|link| &link.address).or(link.addresses.get(&facts.node))?.clone();
            Some(LinkAddress { number: *number, address, priority: link.priority() })
        });
        (facts.node.clone(), own_links.collect())
    };
    Ok(members.list.iter().map(links_of).collect())
}

/// Returns the links that the members had before the moves began.
pub fn original_links(members: &Members, recorded: &Record) -> anyhow::Result<MemberLinks> {
    let mut links = current_links(members)?;
    for (name, own_links) in &mut links {
        recorded.links.get(name).into_iter().for_each(|original| own_links.clone_from(original));
    }
    Ok(links)
}

/// Returns the members with the addresses and links that they have after the moves.
pub fn nodes_after(members: &Members, links: &MemberLinks, moves: &[Move]) -> Vec<DesiredNode> {
    let describe = |Member { facts, .. }: &Member| {
        let moved = |link: &LinkAddress| LinkAddress {
            address: super::translate(moves, &link.address),
            ..link.clone()
        };
        DesiredNode {
            name: facts.node.clone(),
            address: super::translate(moves, facts.pmxcfs.address.as_deref().unwrap_or_default()),
            links: links.get(&facts.node).map(|links| links.iter().map(moved).collect()),
            ..DesiredNode::default()
        }
    };
    members.list.iter().map(describe).collect()
}

/// Whether nothing depends on the new addresses yet, so that removing them restores the previous state.
pub fn is_cancellable(members: &Members, moves: &[Move]) -> bool {
    members.list.iter().all(|Member { facts, .. }| {
        let links = members.cluster.node(&facts.node).into_iter().flat_map(|entry| entry.links.values());
        let mut used = links.chain(&facts.pmxcfs.address).chain(&facts.name_addresses);
        let Some(change) = moves.iter().find(|change| change.node == facts.node) else { return true };
        facts.has_address(&change.from.ip.to_string())
            && !used.any(|address| address.parse() == Ok(change.to.ip))
    })
}
