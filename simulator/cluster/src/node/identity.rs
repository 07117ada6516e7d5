//! A node's name and addresses: how it gets them from its files, and the programs that show and change them.

use std::io;
use std::net::IpAddr;

use host::{FileKind, FileSystem};
use serde_json::{Value, json};

use crate::process::Process;
use crate::world::World;

pub const INTERFACES_FILE: &str = "/etc/network/interfaces";
const STAGED_FILE: &str = "/etc/network/interfaces.new";

/// Returns the interfaces file that the installer writes, plus the second network.
pub fn interfaces_file(addresses: &[IpAddr]) -> String {
    format!(
        "auto lo\niface lo inet loopback\n\nauto vmbr0\niface vmbr0 inet static\n\taddress {}/24\n\tgateway 10.88.0.1\n\
         \tbridge-ports eno1\n\nauto eno2\niface eno2 inet static\n\taddress {}/24\n",
        addresses[0], addresses[1]
    )
}

impl World {
    /// Looks a name up in a node's /etc/hosts.
    pub fn address_of(&self, node: usize, name: &str) -> Option<String> {
        let hosts = self.text(node, "/etc/hosts")?;
        let mut lines = hosts
            .lines()
            .map(|line| line.split('#').next().unwrap_or_default().split_whitespace().collect::<Vec<_>>());
        Some(lines.find(|fields| fields.contains(&name))?[0].to_owned())
    }

    pub fn set_host_name(&mut self, node: usize, name: &str) {
        name.clone_into(&mut self.nodes[node].name);
        // The file belongs to the kernel, so it changes even if the disk is full.
        let is_full = std::mem::take(&mut self.nodes[node].disk.is_full);
        self.put(node, "/proc/sys/kernel/hostname", FileKind::File, &format!("{name}\n"));
        self.nodes[node].disk.is_full = is_full;
    }

    /// Gives a node the addresses and the gateway in its interfaces file. All networks have 24 bits, and are routed.
    pub fn load_interfaces(&mut self, node: usize) {
        let text = self.text(node, INTERFACES_FILE).unwrap_or_default();
        let values = |prefixes: &[&str]| {
            let value = |line: &str| {
                let rest = prefixes.iter().find_map(|prefix| line.trim().strip_prefix(prefix))?;
                rest.split('/').next()?.parse::<IpAddr>().ok()
            };
            text.lines().filter_map(value).collect::<Vec<_>>()
        };
        self.nodes[node].addresses = values(&["address ", "post-up ip address replace "]);
        self.nodes[node].gateway = values(&["gateway "]).pop();
        self.update_rings();
    }
}

/// `ifreload -a`
pub fn reload(process: &Process) -> io::Result<()> {
    process.effect("ifreload".to_owned())?.load_interfaces(process.node);
    Ok(())
}

/// The API call that applies the pending network changes (PVE/API2/Network.pm, `reload_network_config`).
pub fn apply_staged(process: &Process) -> io::Result<()> {
    process.rename(STAGED_FILE, INTERFACES_FILE)?;
    reload(process)
}

/// `ip -json`. Returns `None` if the arguments are not modelled.
pub fn ip(process: &Process, args: &[&str]) -> io::Result<Option<Value>> {
    let world = process.enter()?;
    let (addresses, gateway) = (&world.nodes[process.node].addresses, world.nodes[process.node].gateway);
    let link = |name: &str, addresses: &[IpAddr]| {
        let describe =
            |address| json!({"family": "inet", "local": address, "prefixlen": 24, "scope": "global"});
        json!({"ifname": name, "flags": ["BROADCAST", "UP"], "operstate": "UP", "mtu": 1500,
            "addr_info": addresses.iter().map(describe).collect::<Vec<_>>()})
    };
    let default_route = json!({"dst": "default", "gateway": gateway, "dev": "vmbr0"});
    let (on_bridge, second) = addresses.split_at(addresses.len().saturating_sub(1));
    Ok(Some(match args {
        ["address", ..] | ["-details", "address"] => {
            json!([link("vmbr0", on_bridge), link("eno2", second), link("eno1", &[])])
        }
        ["-4", "route"] | ["route", "get", _] => json!([default_route]),
        ["-6", "route"] => json!([]),
        // Each network has a router at its first address.
        ["neighbour"] => {
            let router = |address: &IpAddr| {
                let network = address.to_string().rsplit_once('.').map(|(network, _)| network.to_owned());
                json!({"dst": network.unwrap_or_default() + ".1", "dev": "vmbr0", "state": ["REACHABLE"]})
            };
            on_bridge.iter().map(router).collect()
        }
        _ => return Ok(None),
    }))
}
