//! Computes the desired links from the inventory. A link that is retained keeps any address or setting that the
//! inventory does not specify. Performs no I/O.

use std::collections::BTreeSet;
use std::net::IpAddr;

use formation::preflight::link_networks::links_of;
use formats::corosync_conf::LinkAddress;
use formats::corosync_conf::{ClusterLink, CorosyncConf, Links};
use formats::inventory::DesiredNode;
use formats::network::{Network, addresses_equal};

/// Returns the desired links, or all problems found in the inventory. The `links` of each node must contain only
/// explicitly specified links, without defaults.
pub fn desired_links(
    conf: &CorosyncConf,
    running: &Links,
    nodes: &[DesiredNode],
    networks: &[(u8, Network)],
) -> Result<Links, Vec<String>> {
    let (mut specified, mut problems) = (Vec::new(), Vec::new());
    for member in conf.nodes() {
        let Some(node) = nodes.iter().find(|node| node.name == member.name) else {
            problems.push(format!("member {} is not in the inventory: add it", member.name));
            continue;
        };
        match links_of(node, networks) {
            Ok(links) => specified.push((node, links)),
            Err(reason) => problems.push(format!("{}: {reason}", node.name)),
        }
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    let mut numbers: BTreeSet<u8> =
        specified.iter().flat_map(|(_, links)| links).map(|link| link.number).collect();
    if numbers.is_empty() && running.keys().any(|number| *number != 0) {
        return Err(vec![format!(
            "the inventory specifies no links, but the cluster has links {:?}: specify the links to keep, with \
             pve_link0 and so on",
            running.keys().collect::<Vec<_>>()
        )]);
    }
    // Link 0 is kept even if the inventory does not specify it.
    numbers.extend(running.contains_key(&0).then_some(0));
    let mut links = Links::new();
    for number in numbers {
        let link = desired_link(number, running.get(&number), &specified, &mut problems);
        problems.extend(address_family_problem(conf, number, &link));
        links.insert(number, link);
    }
    let mut new_conf = conf.clone();
    new_conf.set_links(&links);
    if problems.is_empty() {
        problems = new_conf.problems();
    }
    if problems.is_empty() { Ok(links) } else { Err(problems) }
}

fn desired_link(
    number: u8,
    current_link: Option<&ClusterLink>,
    specified: &[(&DesiredNode, Vec<LinkAddress>)],
    problems: &mut Vec<String>,
) -> ClusterLink {
    let mut link = current_link.cloned().unwrap_or_default();
    let mut priorities = BTreeSet::new();
    for (node, links) in specified {
        let name = &node.name;
        let Some(node_link) = links.iter().find(|link| link.number == number) else {
            problems.extend(
                current_link
                    .is_none()
                    .then(|| format!("{name} has no address on link {number}: set its pve_link{number}")),
            );
            continue;
        };
        priorities.extend(node_link.priority);
        let address = &node_link.address;
        if link.addresses.get(name).is_some_and(|current_address| addresses_equal(current_address, address)) {
            continue;
        }
        if address.parse::<IpAddr>().is_err() {
            problems.push(format!("link {number} of {name} is set to {address:?}: use an IP address"));
        } else if node.facts().is_some_and(|facts| !facts.has_address(address)) {
            problems.push(format!(
                "{name} does not have {address}, its address for link {number}: first configure it in addition to \
                 the old address (see sddc.pve.network)"
            ));
        }
        link.addresses.insert(name.clone(), address.clone());
        // `bindnetaddr` is the network of the previous addresses, and knet does not use it.
        link.settings.retain(|key, _| key != "bindnetaddr");
    }
    match Vec::from_iter(priorities)[..] {
        [] => {}
        [priority @ ..=255] => link.set_priority(priority),
        ref conflicting => problems.push(format!(
            "link {number} has priorities {conflicting:?}: use the same priority on all nodes, at most 255"
        )),
    }
    link
}

/// Returns a problem with the address family of a link, if there is one. A link uses a single family, and `ip_version`
/// cannot change while corosync is running (corosync.conf(5)).
fn address_family_problem(conf: &CorosyncConf, number: u8, link: &ClusterLink) -> Option<String> {
    let addresses = link.addresses.values().filter_map(|address| address.parse::<IpAddr>().ok());
    let families: BTreeSet<_> =
        addresses.map(|address| if address.is_ipv4() { "ipv4" } else { "ipv6" }).collect();
    let ip_version = conf.totem()?.value("ip_version").filter(|version| ["ipv4", "ipv6"].contains(version));
    match (Vec::from_iter(families).as_slice(), ip_version) {
        ([_, _], _) => Some(format!(
            "link {number} mixes IPv4 and IPv6 addresses: use the same address family on all nodes"
        )),
        ([family], Some(ip_version)) if *family != ip_version => Some(format!(
            "link {number} has {family} addresses, but corosync is running with ip_version {ip_version}: use addresses of \
             that family"
        )),
        _ => None,
    }
}
