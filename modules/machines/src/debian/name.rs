//! Sets the host name and maps it to a non-loopback address, without which pmxcfs does not start.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::hosts_file::{self, NodeEntry};
use formats::inventory::is_node_name;
use host::{Cmd, FileMode, Node};
use operation::audit;
use tools::{cloud_init, links, names};

use super::Request;

const HOSTS: &str = "/etc/hosts";
const HOSTNAME: &str = "/etc/hostname";
/// The marker file that disables cloud-init.
pub(super) const CLOUD_INIT_DISABLED: &str = "/etc/cloud/cloud-init.disabled";

/// The node's host name and the address that it resolves to.
#[derive(Debug)]
pub(super) struct HostName {
    pub(super) short: String,
    /// The name including the domain, if there is one.
    pub(super) fqdn: String,
    pub(super) address: IpAddr,
}

impl HostName {
    /// Determines the name and address from the request. Uses the requested address if the host has it, and otherwise
    /// the local address of the SSH connection.
    pub(super) fn find(node: &Node, request: &Request) -> anyhow::Result<Self> {
        let requested = request.name.clone().filter(|name| name.parse::<IpAddr>().is_err());
        let requested = requested.map_or_else(|| names::own_name(node), Ok)?;
        let (short, domain) =
            requested.split_once('.').map_or((&*requested, None), |(short, rest)| (short, Some(rest)));
        let domain = request.domain.as_deref().or(domain);
        let fqdn = domain.map_or(short.to_owned(), |domain| format!("{short}.{domain}"));
        ensure!(fqdn.split('.').all(is_node_name), "{fqdn:?} is not a valid host name");
        let connection = audit::ssh_connection(node).unwrap_or_default();
        let preferred = request.address.as_deref().into_iter().chain(connection.split(' ').nth(2));
        let local_addresses: Vec<IpAddr> =
            links::links(node)?.iter().flat_map(|link| &link.addresses).map(|net| net.addr()).collect();
        let address =
            preferred.filter_map(|text| text.parse().ok()).find(|address| local_addresses.contains(address));
        let address = address.or(local_addresses.first().copied()).context("the host has no IP address")?;
        Ok(Self { short: short.to_owned(), fqdn, address })
    }

    /// Sets the host name and updates /etc/hosts.
    pub(super) fn apply(&self, node: &Node, cluster: &str) -> anyhow::Result<()> {
        // cloud-init would rewrite both files at the next boot, regardless of the settings in /etc/cloud. Disabling it
        // keeps what it has already configured.
        if cloud_init::read(node)?.is_some() {
            node.write(CLOUD_INIT_DISABLED, b"", FileMode::Public)?;
        }
        let [(_, hosts), (_, hostname)] = self.files(node, cluster)?;
        node.rewrite(HOSTS, hosts.as_bytes())?;
        node.write(HOSTNAME, hostname.as_bytes(), FileMode::Public)?;
        node.run_ok(&Cmd::new("hostname", [&self.short], Duration::from_secs(10))).map(drop)
    }

    /// Returns the path and the new content of /etc/hosts and of /etc/hostname.
    pub(super) fn files(&self, node: &Node, cluster: &str) -> anyhow::Result<[(String, String); 2]> {
        let hosts = self.hosts(&node.read(HOSTS)?.unwrap_or_default(), cluster);
        Ok([(HOSTS.to_owned(), hosts), (HOSTNAME.to_owned(), format!("{}\n", self.short))])
    }

    fn hosts(&self, text: &str, cluster: &str) -> String {
        let Self { short, fqdn, address } = self;
        let entries =
            [NodeEntry { name: short.clone(), address: address.to_string(), other_addresses: Vec::new() }];
        let text = hosts_file::with_nodes(text, cluster, short, &entries);
        if hosts_file::addresses(&text, fqdn).contains(&entries[0].address) {
            text
        } else {
            // Programs treat the first name on the first line as the fully qualified name.
            format!("{address} {fqdn} {short}\n{text}")
        }
    }
}
