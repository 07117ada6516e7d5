//! What names resolve to on the node: by /etc/hosts where it goes first, which needs no DNS server to answer; else by
//! `getent`, since a static binary has no NSS of its own.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::Context;
use formats::hosts_file;
use formats::inventory::node_name;
use host::{Cmd, Node};

/// The addresses of a name, each once, the first the one that is taken; none when it does not resolve.
pub fn resolve(node: &Node, name: &str, timeout: Duration) -> anyhow::Result<Vec<String>> {
    if is_file_first(&node.read("/etc/nsswitch.conf")?.unwrap_or_default()) {
        let known = hosts_file::addresses(&node.read("/etc/hosts")?.unwrap_or_default(), name);
        if !known.is_empty() {
            return Ok(known);
        }
    }
    let output = node.run(&Cmd::new("getent", ["ahosts", name], timeout))?;
    // 2: the name is not known. Anything else is no answer.
    anyhow::ensure!(
        matches!(output.code, Some(0 | 2)),
        "cannot resolve {name:?}: getent ended with {:?}: {}",
        output.code,
        output.tail()
    );
    Ok(parse(&output.stdout))
}

/// Whether /etc/hosts is asked before any server (nsswitch.conf(5)); so it is where nothing is said.
fn is_file_first(nsswitch: &str) -> bool {
    let hosts = nsswitch.lines().find_map(|line| line.trim_start().strip_prefix("hosts:"));
    hosts.is_none_or(|sources| sources.split_whitespace().next() == Some("files"))
}

/// Reads `getent ahosts`: a line for each address and socket type.
pub fn parse(text: &str) -> Vec<String> {
    let mut seen = std::collections::BTreeSet::new();
    let addresses = text.lines().filter_map(|line| line.split_whitespace().next());
    addresses.filter(|address| seen.insert(*address)).map(str::to_owned).collect()
}

/// This node's name.
pub fn own_name(node: &Node) -> anyhow::Result<String> {
    let hostname = node.read("/proc/sys/kernel/hostname")?.unwrap_or_default();
    let name = node_name(&hostname).to_owned();
    anyhow::ensure!(!name.is_empty(), "the node has no host name: see /proc/sys/kernel/hostname");
    Ok(name)
}

/// The address at which this node's own API is asked: the one that its name stands for, as PVE takes it.
pub fn own_address(node: &Node) -> anyhow::Result<IpAddr> {
    let name = own_name(node)?;
    let addresses = resolve(node, &name, Duration::from_secs(10))?;
    let address = addresses.iter().find_map(|text| text.parse().ok());
    address.with_context(|| {
        format!("the node's own name {name:?} resolves to no address: put it into /etc/hosts")
    })
}

/// An error unless this process is root.
pub fn is_root(node: &Node) -> anyhow::Result<()> {
    let status = node.read("/proc/self/status")?.unwrap_or_default();
    let uids = status.lines().find_map(|line| line.strip_prefix("Uid:")).unwrap_or_default();
    let effective = uids.split_whitespace().nth(1);
    anyhow::ensure!(effective == Some("0"), "this must run as root: use become");
    Ok(())
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn each_address_is_named_once() {
        // glibc 2.41
        let text = "10.88.0.12      STREAM pve2.oracle.test\n10.88.0.12      DGRAM  \n10.88.0.12      RAW    \n\
                    fd00::12        STREAM \nfd00::12        DGRAM  \nfd00::12        RAW    \n";
        assert_eq!(parse(text), ["10.88.0.12", "fd00::12"]);
    }

    #[test]
    fn an_unknown_name_resolves_to_nothing() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let resolve = |name: &str| resolve(&fake.node(), name, Duration::from_secs(1)).unwrap();
        assert_eq!(resolve("pve1"), ["10.88.0.11"]);
        assert!(resolve("pve9").is_empty());
    }

    #[test]
    fn what_etc_hosts_knows_is_not_asked_of_a_server() {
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
