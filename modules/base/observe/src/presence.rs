//! Tests whether a node that is not in the corosync membership is still running. Its corosync links alone do not show that,
//! because their failure may be the very reason why it has left.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use formats::corosync_conf::CorosyncConf;
use formats::hosts_file;
use host::Node;
use tools::{names, pmxcfs};

/// The SSH and API ports. A running host immediately either accepts or refuses a connection to them.
const PROBED_PORTS: [u16; 2] = [22, 8006];
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);

/// The addresses that this member knows for another node.
#[derive(Debug, Default)]
pub struct KnownAddresses {
    addresses: BTreeSet<IpAddr>,
    /// Why the silence of these addresses does not show that the node is off, with a remedy.
    pub gap: Option<String>,
}

impl KnownAddresses {
    /// Collects the addresses from corosync.conf, pmxcfs, /etc/hosts and the caller. DNS is asked for the node's name only
    /// if these have no management address. Addresses of other members are left out.
    pub fn collect(
        node: &Node,
        conf: &CorosyncConf,
        name: &str,
        supplied: &[String],
    ) -> anyhow::Result<Self> {
        let members = pmxcfs::members_if_mounted(node)?.map(|members| members.nodelist).unwrap_or_default();
        let mut taken: Vec<String> = Vec::new();
        for other in conf.nodes().into_iter().filter(|other| other.name != name) {
            taken.extend(members.get(&other.name).and_then(|member| member.ip.clone()));
            taken.extend(other.links.into_values());
        }
        let taken = parse(&taken);
        let is_usable = |address: &IpAddr| !address.is_loopback() && !taken.contains(address);

        let mut listed = hosts_file::addresses(&node.read("/etc/hosts")?.unwrap_or_default(), name);
        listed.extend(members.get(name).and_then(|member| member.ip.clone()));
        let mut known = Self { addresses: parse(&listed), gap: None };
        for host in supplied.iter().filter(|host| !host.is_empty()) {
            known.add(node, host);
        }
        if !known.addresses.iter().any(is_usable) {
            known.add(node, name);
        }
        for link in conf.node(name).into_iter().flat_map(|entry| entry.links.into_values()) {
            if !known.add(node, &link) {
                known.gap.get_or_insert(format!(
                    "the address of its link {link:?} is unknown: add that name to /etc/hosts on this member"
                ));
            }
        }
        known.addresses.retain(is_usable);
        if known.addresses.is_empty() {
            known.gap.get_or_insert(format!(
                "no address is known for it: add {name} to /etc/hosts on this member"
            ));
        }
        Ok(known)
    }

    /// Leaves out addresses that are known to belong to another host.
    pub fn without(mut self, addresses: &[String]) -> Self {
        self.addresses = &self.addresses - &parse(addresses);
        self
    }

    /// Returns the addresses at which a host responds, each with the port. A refused connection counts as a response.
    pub fn responding(&self, node: &Node) -> Vec<String> {
        let endpoint = |address: &IpAddr| {
            let responds =
                |port: &&u16| match node.connect(SocketAddr::new(*address, **port), CONNECT_TIMEOUT) {
                    Ok(_) => true,
                    Err(error) => error.kind() == std::io::ErrorKind::ConnectionRefused,
                };
            PROBED_PORTS.iter().find(responds).map(|port| format!("{address} port {port}"))
        };
        self.addresses.iter().filter_map(endpoint).collect()
    }

    /// Adds an address, or the addresses of a name. Returns whether there were any.
    fn add(&mut self, node: &Node, host: &str) -> bool {
        let addresses = match host.parse() {
            Ok(address) => BTreeSet::from([address]),
            Err(_) => names::resolve(node, host, LOOKUP_TIMEOUT).map(|found| parse(&found)).unwrap_or_else(
                |error| {
                    self.gap.get_or_insert(format!("{error:#}: add {host} to /etc/hosts on this member"));
                    BTreeSet::new()
                },
            ),
        };
        self.addresses.extend(&addresses);
        !addresses.is_empty()
    }
}

/// Returns where a host responds, of these addresses and of the names that resolve. An empty result is no proof that a node
/// is off: use [`KnownAddresses`] for that.
pub fn responding_addresses(node: &Node, hosts: &[String]) -> Vec<String> {
    let mut known = KnownAddresses::default();
    for host in hosts {
        known.add(node, host);
    }
    known.responding(node)
}

fn parse(addresses: &[String]) -> BTreeSet<IpAddr> {
    addresses.iter().filter_map(|address| address.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use fake::{Fake, golden};

    use super::*;

    /// Returns pve1, and a corosync.conf in which the first link of pve3 is `link`.
    fn member(link: &str) -> (Fake, CorosyncConf) {
        let text = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
        let fake = Fake::member("pve1", "10.88.0.11", &text);
        (fake, CorosyncConf::parse(&text.replace("10.88.0.13", link)).unwrap())
    }

    fn addresses(known: &KnownAddresses) -> Vec<String> {
        known.addresses.iter().map(IpAddr::to_string).collect()
    }

    #[test]
    fn addresses_come_from_links_pmxcfs_the_hosts_file_and_the_caller() {
        let (fake, conf) = member("pve3-ring");
        fake.machine().names.insert("pve3-ring".into(), vec!["10.90.0.13".into()]);
        fake.write("/etc/hosts", "10.91.0.13 pve3\n127.0.1.1 pve3\n10.88.0.12 pve3\n");
        let known = KnownAddresses::collect(&fake.node(), &conf, "pve3", &["10.92.0.13".into()]).unwrap();
        assert_eq!(addresses(&known), ["10.88.0.13", "10.90.0.13", "10.91.0.13", "10.92.0.13"]);
        assert_eq!(known.gap, None);
    }

    #[test]
    fn a_link_that_does_not_resolve_or_the_lack_of_any_address_is_a_gap() {
        let (fake, conf) = member("pve3-ring");
        for (name, expected) in
            [("pve3", "its link \"pve3-ring\" is unknown"), ("pve9", "no address is known")]
        {
            let gap = KnownAddresses::collect(&fake.node(), &conf, name, &[]).unwrap().gap.unwrap();
            assert!(gap.contains(expected), "{gap}");
        }
        fake.machine().names.insert("pve9".into(), vec!["10.88.0.19".into()]);
        assert_eq!(
            addresses(&KnownAddresses::collect(&fake.node(), &conf, "pve9", &[]).unwrap()),
            ["10.88.0.19"]
        );
    }
}
