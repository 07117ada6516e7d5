//! Checks that nothing else on the lab host uses the lab's subnets. Docker creates a network even if another interface
//! already has its subnet, and connections to the nodes then go to that interface.

use std::fs;
use std::net::Ipv4Addr;

use anyhow::{Context, Result, bail};

use crate::engine;
use crate::layout::Link;

/// The kernel's IPv4 routing table.
const ROUTES: &str = "/proc/net/route";
/// The netmask of each of the lab's subnets.
const NETMASK: u32 = 0xffff_ff00;

/// Fails if the network of a link has yet to be created, and the lab host routes its subnet to another interface.
pub fn check_free(link: Link) -> Result<()> {
    let routes = fs::read_to_string(ROUTES).with_context(|| format!("can't read {ROUTES}"))?;
    match competing_interface(&routes, link)? {
        // The interface of an existing Podman network has a name that Podman has chosen.
        Some(interface) if !engine::exists("network", &link.network()) => bail!(
            "the lab requires the subnet {}, but the interface {interface} of this host is using it: use a different \
             lab number, or, if the interface belongs to a lab in the other container engine, take that lab down",
            link.subnet()
        ),
        _ => Ok(()),
    }
}

/// Returns an interface, other than the link's bridge, that has a route to the link's subnet or to a part of it. Routes
/// to larger networks do not count, because the more specific route of the lab takes precedence.
fn competing_interface(routes: &str, link: Link) -> Result<Option<&str>> {
    let network = u32::from(link.address(0).parse::<Ipv4Addr>()?);
    for line in routes.lines().skip(1) {
        let [interface, destination, _, _, _, _, _, mask, ..] =
            line.split_whitespace().collect::<Vec<_>>()[..]
        else {
            bail!("{ROUTES} has an unexpected line: {line}");
        };
        // The kernel prints the bytes of an address, which are in network order, as a native integer.
        let parse = |hex: &str| u32::from_str_radix(hex, 16).map(u32::from_be).context(ROUTES);
        if parse(mask)? >= NETMASK && parse(destination)? & NETMASK == network && interface != link.bridge() {
            return Ok(Some(interface));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_route_within_the_subnet_on_another_interface_competes() {
        for (interface, destination, mask, competes) in [
            ("podman1", "0000580A", "00FFFFFF", true),
            ("tun0", "0B00580A", "FFFFFFFF", true),
            ("sddc-pve-br0", "0000580A", "00FFFFFF", false),
            ("podman0", "0000580A", "0000FFFF", false),
            ("eth1", "0001580A", "00FFFFFF", false),
        ] {
            let routes = format!(
                "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n\
                 eth0\t00000000\t010200C0\t0003\t0\t0\t0\t00000000\t0\t0\t0\n\
                 {interface}\t{destination}\t00000000\t0001\t0\t0\t0\t{mask}\t0\t0\t0\n"
            );
            assert_eq!(competing_interface(&routes, Link(0)).unwrap(), competes.then_some(interface));
        }
    }
}
