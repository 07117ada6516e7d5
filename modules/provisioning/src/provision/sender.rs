//! Verifies which NIC a request came from. Anyone who can read the installation medium has its token, and the MAC
//! address in a request body can be forged. If others can read the medium, the sender's MAC address is therefore taken
//! from the kernel's neighbour table.

use std::net::IpAddr;

use host::Node;

use super::job::InstallJob;
use super::machine;

/// The ARP table, which maps IPv4 addresses to MAC addresses. Reading it does not need netlink, which the service's
/// unit blocks.
const ARP_TABLE: &str = "/proc/net/arp";

/// Returns why a request is not accepted as coming from the job's machine, or `None` if it is accepted. A serial number
/// is sufficient evidence, because a machine does not reveal it to the network. A UUID is not, because firmware
/// broadcasts it during a network boot.
pub fn rejection_reason(node: &Node, job: &InstallJob, peer: IpAddr) -> anyhow::Result<Option<String>> {
    if !job.is_medium_public || job.serial.as_ref().is_some_and(|serial| !machine::is_uuid(serial)) {
        return Ok(None);
    }
    let sender_mac = peer_mac(node, peer)?;
    if sender_mac.is_some() && sender_mac == job.mac {
        return Ok(None);
    }
    let origin = match sender_mac {
        Some(sender_mac) => format!("from the NIC {sender_mac}"),
        None if peer.is_ipv6() => "over IPv6, which does not reveal the NIC".to_owned(),
        None => "through a router".to_owned(),
    };
    let expected = job.mac.as_deref().map_or_else(String::new, |mac| format!(", not from {mac}"));
    Ok(Some(format!(
        "{peer} was refused because others can read the installation medium and the request came {origin}{expected}: if \
         this is the right machine, set pve_install_serial to its serial number, run sddc.pve.provision again, and \
         restart the machine"
    )))
}

/// Returns the MAC address of a peer, if the peer is on the same network as the service.
pub fn peer_mac(node: &Node, peer: IpAddr) -> anyhow::Result<Option<String>> {
    Ok(mac_in_table(&node.read(ARP_TABLE)?.unwrap_or_default(), peer))
}

/// Looks up a peer in the ARP table, whose columns are IP address, type, flags, MAC address, mask and device
/// (proc_net(5)).
fn mac_in_table(table: &str, peer: IpAddr) -> Option<String> {
    let lines = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let mut entries =
        lines.filter(|columns| columns.first().is_some_and(|address| address.parse() == Ok(peer)));
    machine::normalise_mac(entries.next()?.get(3)?)
}
