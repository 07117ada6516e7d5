//! The machine's own name, on a real address: pmxcfs starts on no other.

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

/// What the node is called.
#[derive(Debug)]
pub(super) struct Name {
    pub(super) short: String,
    /// With its domain, where there is one.
    pub(super) full: String,
    pub(super) address: IpAddr,
}

impl Name {
    /// The name that is asked for, on the address that is asked for if the machine has it, else on that of the connection.
    pub(super) fn find(node: &Node, request: &Request) -> anyhow::Result<Self> {
        let given = request.name.clone().filter(|name| name.parse::<IpAddr>().is_err());
        let given = given.map_or_else(|| names::own_name(node), Ok)?;
        let (short, domain) =
            given.split_once('.').map_or((&*given, None), |(short, rest)| (short, Some(rest)));
        let domain = request.domain.as_deref().or(domain);
        let full = domain.map_or(short.to_owned(), |domain| format!("{short}.{domain}"));
        ensure!(full.split('.').all(is_node_name), "{full:?} is not a valid host name");
        let connection = audit::ssh_connection(node).unwrap_or_default();
        let preferred = request.address.as_deref().into_iter().chain(connection.split(' ').nth(2));
        let own: Vec<IpAddr> =
            links::links(node)?.iter().flat_map(|link| &link.addresses).map(|one| one.addr()).collect();
        let address = preferred.filter_map(|text| text.parse().ok()).find(|address| own.contains(address));
        let address = address.or(own.first().copied()).context("the machine has no address")?;
        Ok(Self { short: short.to_owned(), full, address })
    }

    /// Gives it to the machine.
    pub(super) fn apply(&self, node: &Node, cluster: &str) -> anyhow::Result<()> {
        // It would write both files again at the next boot, whatever /etc/cloud says. What it has set up stays.
        if cloud_init::read(node)?.is_some() {
            node.write("/etc/cloud/cloud-init.disabled", b"", FileMode::Public)?;
        }
        node.rewrite(HOSTS, self.hosts(&node.read(HOSTS)?.unwrap_or_default(), cluster).as_bytes())?;
        node.write("/etc/hostname", format!("{}\n", self.short).as_bytes(), FileMode::Public)?;
        node.run_ok(&Cmd::new("hostname", [&self.short], Duration::from_secs(10))).map(drop)
    }

    fn hosts(&self, text: &str, cluster: &str) -> String {
        let Self { short, full, address } = self;
        let own = [NodeEntry { name: short.clone(), address: address.to_string(), other_addresses: Vec::new() }];
        let text = hosts_file::with_nodes(text, cluster, short, &own);
        match hosts_file::addresses(&text, full).contains(&own[0].address) {
            true => text,
            // The first name on the first line is what programs take for the full one.
            false => format!("{address} {full} {short}\n{text}"),
        }
    }
}
