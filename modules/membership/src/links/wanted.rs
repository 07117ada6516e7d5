//! The links that an inventory asks for. What it does not say of a link that stays is kept. Pure.

use std::collections::BTreeSet;
use std::net::IpAddr;

use formats::corosync_conf::{CorosyncConf, Links, ClusterLink};
use formats::inventory::{DesiredLink, DesiredNode};
use formats::network::{Network, addresses_equal};

use crate::plan::links::links_of;

/// The links in the end, or every reason against them. The `links` of a node are those that somebody has named, and no others.
pub fn wanted(
    conf: &CorosyncConf,
    running: &Links,
    nodes: &[DesiredNode],
    networks: &[(u8, Network)],
) -> Result<Links, Vec<String>> {
    let (mut named, mut faults) = (Vec::new(), Vec::new());
    for listed in conf.nodes() {
        let Some(node) = nodes.iter().find(|node| node.name == listed.name) else {
            faults.push(format!("the member {} is not in the inventory: add it", listed.name));
            continue;
        };
        match links_of(node, networks) {
            Ok(links) => named.push((node, links)),
            Err(reason) => faults.push(format!("{}: {reason}", node.name)),
        }
    }
    if !faults.is_empty() {
        return Err(faults);
    }
    let mut numbers: BTreeSet<u8> =
        named.iter().flat_map(|(_, links)| links).map(|link| link.number).collect();
    if numbers.is_empty() && running.keys().any(|number| *number != 0) {
        return Err(vec![format!(
            "the inventory names no link, and the cluster has the links {:?}: name those that stay, as pve_link0 and so on",
            Vec::from_iter(running.keys())
        )]);
    }
    // No inventory needs to name it.
    numbers.extend(running.contains_key(&0).then_some(0));
    let mut links = Links::new();
    for number in numbers {
        let link = link(number, running.get(&number), &named, &mut faults);
        faults.extend(family_fault(conf, number, &link));
        links.insert(number, link);
    }
    let mut after = conf.clone();
    after.set_links(&links);
    if faults.is_empty() {
        faults = after.problems();
    }
    if faults.is_empty() { Ok(links) } else { Err(faults) }
}

fn link(
    number: u8,
    before: Option<&ClusterLink>,
    named: &[(&DesiredNode, Vec<DesiredLink>)],
    faults: &mut Vec<String>,
) -> ClusterLink {
    let mut link = before.cloned().unwrap_or_default();
    let mut priorities = BTreeSet::new();
    for (node, links) in named {
        let name = &node.name;
        let Some(own) = links.iter().find(|link| link.number == number) else {
            faults.extend(
                before
                    .is_none()
                    .then(|| format!("{name} has no address on link {number}: set its pve_link{number}")),
            );
            continue;
        };
        priorities.extend(own.priority);
        let address = &own.address;
        if link.addresses.get(name).is_some_and(|kept| addresses_equal(kept, address)) {
            continue;
        }
        if address.parse::<IpAddr>().is_err() {
            faults.push(format!("link {number} of {name} is {address:?}: give an IP address"));
        } else if node
            .facts()
            .is_some_and(|facts| !facts.addresses.iter().any(|has| addresses_equal(&has.address, address)))
        {
            faults.push(format!(
                "{name} does not have {address}, its address on link {number}: configure it beside the old one first \
                 (sddc.pve.network)"
            ));
        }
        link.addresses.insert(name.clone(), address.clone());
        // The network of the former addresses, which knet does not read.
        link.settings.retain(|key, _| key != "bindnetaddr");
    }
    match Vec::from_iter(priorities)[..] {
        [] => {}
        [priority @ ..=255] => link.set_priority(priority),
        ref all => faults.push(format!(
            "link {number} has the priorities {all:?}: give all nodes the same one, up to 255"
        )),
    }
    link
}

/// A link has one family, and `ip_version` can't change while corosync runs (corosync.conf(5)).
fn family_fault(conf: &CorosyncConf, number: u8, link: &ClusterLink) -> Option<String> {
    let addresses = link.addresses.values().filter_map(|address| address.parse::<IpAddr>().ok());
    let families =
        BTreeSet::from_iter(addresses.map(|address| if address.is_ipv4() { "ipv4" } else { "ipv6" }));
    let only = conf.totem()?.value("ip_version").filter(|version| ["ipv4", "ipv6"].contains(version));
    match (Vec::from_iter(families).as_slice(), only) {
        ([_, _], _) => {
            Some(format!("link {number} has IPv4 and IPv6 addresses: give all nodes the same kind"))
        }
        ([family], Some(only)) if *family != only => Some(format!(
            "link {number} has {family} addresses, and corosync runs with ip_version {only}: use that kind"
        )),
        _ => None,
    }
}
