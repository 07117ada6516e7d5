//! Name resolution on the node, and the node's own name and address. If /etc/hosts comes first in the lookup order, it
//! is read directly, so that no DNS server has to respond. Other lookups use `getent`, because a static binary cannot
//! use NSS.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::Context;
use formats::hosts_file;
use formats::inventory::node_name;
use host::{Cmd, Node};

/// Resolves a name to its distinct addresses, with the preferred one first. The list is empty if the name does not
/// resolve.
pub fn resolve(node: &Node, name: &str, timeout: Duration) -> anyhow::Result<Vec<String>> {
    if is_hosts_file_first(&node.read("/etc/nsswitch.conf")?.unwrap_or_default()) {
        let addresses = hosts_file::addresses(&node.read("/etc/hosts")?.unwrap_or_default(), name);
        if !addresses.is_empty() {
            return Ok(addresses);
        }
    }
    let output = node.run(&Cmd::new("getent", ["ahosts", name], timeout))?;
    // Exit code 2 means that the name is unknown. Any other non-zero code means that the lookup itself failed.
    anyhow::ensure!(
        matches!(output.code, Some(0 | 2)),
        "cannot resolve {name:?}: getent exited with {:?}: {}",
        output.code,
        output.tail()
    );
    Ok(parse(&output.stdout))
}

/// Whether /etc/hosts is consulted before any server (nsswitch.conf(5)). This is assumed if there is no `hosts` line.
fn is_hosts_file_first(nsswitch: &str) -> bool {
    let hosts = nsswitch.lines().find_map(|line| line.trim_start().strip_prefix("hosts:"));
    hosts.is_none_or(|sources| sources.split_whitespace().next() == Some("files"))
}

/// Parses the output of `getent ahosts`, which has one line per address and socket type.
pub fn parse(text: &str) -> Vec<String> {
    let mut seen = std::collections::BTreeSet::new();
    let addresses = text.lines().filter_map(|line| line.split_whitespace().next());
    addresses.filter(|address| seen.insert(*address)).map(str::to_owned).collect()
}

/// Returns this node's name, which is its host name without the domain.
pub fn own_name(node: &Node) -> anyhow::Result<String> {
    let hostname = node.read("/proc/sys/kernel/hostname")?.unwrap_or_default();
    let name = node_name(&hostname).to_owned();
    anyhow::ensure!(!name.is_empty(), "the node has no host name: see /proc/sys/kernel/hostname");
    Ok(name)
}

/// Returns the address of this node's own API. As in Proxmox VE, this is the address that the node's name resolves to.
pub fn own_address(node: &Node) -> anyhow::Result<IpAddr> {
    let name = own_name(node)?;
    let addresses = resolve(node, &name, Duration::from_secs(10))?;
    let address = addresses.iter().find_map(|text| text.parse().ok());
    address.with_context(|| {
        format!("the node's own name {name:?} does not resolve to an address: add it to /etc/hosts")
    })
}

/// Fails unless this process runs as root.
pub fn ensure_root(node: &Node) -> anyhow::Result<()> {
    let status = node.read("/proc/self/status")?.unwrap_or_default();
    let uids = status.lines().find_map(|line| line.strip_prefix("Uid:")).unwrap_or_default();
    let effective = uids.split_whitespace().nth(1);
    anyhow::ensure!(effective == Some("0"), "this module must run as root: set \"become: true\"");
    Ok(())
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn each_address_is_listed_once() {
        // The output of glibc 2.41.
        let text = "10.88.0.12      STREAM pve2.oracle.test\n10.88.0.12      DGRAM  \n10.88.0.12      RAW    \n\
                    fd00::12        STREAM \nfd00::12        DGRAM  \nfd00::12        RAW    \n";
        assert_eq!(parse(text), ["10.88.0.12", "fd00::12"]);
    }

    #[test]
    fn unknown_name_resolves_to_no_addresses() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let resolve = |name: &str| resolve(&fake.node(), name, Duration::from_secs(1)).unwrap();
        assert_eq!(resolve("pve1"), ["10.88.0.11"]);
        assert!(resolve("pve9").is_empty());
    }

    #[test]
    fn name_in_etc_hosts_is_resolved_without_a_server() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/etc/hosts", "10.88.0.12 pve2\n");
        let resolve = |name: &str| resolve(&fake.node(), name, Duration::from_secs(1)).unwrap();
        assert_eq!(resolve("pve2"), ["10.88.0.12"]);
        assert!(fake.calls().is_empty());
        fake.write("/etc/nsswitch.conf", "passwd: files\nhosts: dns [NOTFOUND=return] files\n");
        assert!(resolve("pve2").is_empty());
        assert_eq!(fake.calls(), ["getent ahosts pve2"]);
    }
}
